//! The files that an experiment reads, and their copies in its results folder.
//!
//! Each file is read once, so the bytes that are parsed are the bytes that are hashed and copied.
//! `inputs.json` records the hashes. Results are combined only if their hashes agree.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use gossip_sim::topology::file::Release;
use serde::{Deserialize, Serialize};

use super::error::{Error, FolderError, InputKind, TopologyError};
use super::notice::Notice;
use super::text::{self, Text};
use super::topology;
use super::workload::latency_matrix;

/// The name of the [`Manifest`] in a results folder.
pub(super) const MANIFEST: &str = "inputs.json";
/// The directory of the copies in a results folder.
pub(super) const DIRECTORY: &str = "inputs";
const MANIFEST_VERSION: u32 = 1;
const MANIFEST_BYTES_MAX: u64 = 16 << 20;
/// The most bytes in all input files of an experiment.
const BYTES_MAX: u64 = 1 << 30;

impl InputKind {
    /// A verb phrase that the file's path completes.
    pub(crate) fn action(self) -> &'static str {
        match self {
            Self::Topology => "read a topology from",
            Self::Regions => "read regions from",
        }
    }

    /// Reads a file, within the size limit of this kind.
    pub(super) fn read(self, path: &Path) -> Result<Vec<u8>, Error> {
        match self {
            Self::Topology => Ok(topology::read_bytes(path)?),
            Self::Regions => text::read_bytes(path, latency_matrix::BYTES_MAX)
                .map_err(|error| Error::io(self.action(), path, error)),
        }
    }
}

/// One input file.
#[derive(Debug)]
pub(super) struct Input {
    /// Where it was read from.
    pub(super) path: PathBuf,
    pub(super) bytes: Vec<u8>,
    record: Record,
}

/// The input files of one experiment, loaded on demand.
#[derive(Debug, Default)]
pub(super) struct Inputs {
    /// The directory of the experiment file.
    directory: PathBuf,
    /// Present if `directory` is a results folder. Its copies then replace the originals.
    stored: Option<Manifest>,
    files: Vec<Input>,
    pub(super) notices: Vec<Notice>,
    /// Whether the files only describe stored runs, so that a reader may reject them.
    are_optional: bool,
    /// Whether the experiment is the copy in a results folder, which some release accepted.
    pub(super) is_stored: bool,
    /// Whether the experiment is in a results folder that may lack copies, as those of release
    /// 577b404 do. Their runs read the files from the working directory.
    pub(super) has_runs: bool,
    /// Why this release would refuse a stored input. It stays usable in its own folder only.
    refusal: Option<Error>,
}

/// What the runs in a results folder were computed from.
#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Manifest {
    version: u32,
    /// The hash of the settings that affect runs. Titles and expectations do not.
    pub(super) settings_blake3: String,
    /// Whether some runs come from a folder without a manifest, so that their inputs are assumed.
    #[serde(default)]
    pub(super) has_unverified_runs: bool,
    /// False in release 0.1.1, which ignored bare latencies of links and notes below a matrix.
    #[serde(default)]
    pub(super) reads_all_latencies: bool,
    /// False up to release 0.1.2, whose `runs.csv` had no versions.
    #[serde(default)]
    pub(super) records_versions: bool,
    files: Vec<Record>,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct Record {
    /// The path as the experiment file spells it.
    path: String,
    /// The copy, relative to the results folder. It is derived from `path` when reading, so that a
    /// manifest cannot point outside its folder.
    #[serde(skip_deserializing)]
    copy: String,
    blake3: String,
}

impl Inputs {
    /// Looks for files in `directory`.
    pub(super) fn beside(directory: &Path) -> Self {
        Self { directory: directory.into(), ..Self::default() }
    }

    /// Uses the copies in a results folder. Files that it lacks are found as by [`Self::beside`].
    pub(super) fn stored_in(folder: &Path) -> Result<Self, Error> {
        Ok(Self { stored: Manifest::read(folder)?, ..Self::beside(folder) })
    }

    /// Like [`Self::stored_in`], for an experiment that will not be run.
    pub(super) fn for_merging(folder: &Path) -> Result<Self, Error> {
        Ok(Self { are_optional: true, is_stored: true, has_runs: true, ..Self::stored_in(folder)? })
    }

    /// Calls `parse` with the rules of this release. If they refuse a stored input, it is read as
    /// an earlier release did. When merging, the result is `None` if that fails too.
    pub(super) fn parse<T>(
        &mut self,
        mut parse: impl FnMut(&mut Self, Release) -> Result<T, Error>,
    ) -> Result<Option<T>, Error> {
        let refusal = match parse(self, Release::Current) {
            Err(error) if self.is_stored => error,
            parsed => return parsed.map(Some),
        };
        let Some((file, reason)) = rejected_file(&refusal) else { return Err(refusal) };

        match parse(self, Release::V0_2_0).or_else(|_| parse(self, Release::V0_1_9)) {
            Ok(parsed) => self.excuse(refusal).map(|()| Some(parsed)),
            Err(_) if self.are_optional => {
                self.notices.push(Notice::RejectedInput { file, reason });
                Ok(None)
            }
            Err(_) => Err(refusal),
        }
    }

    /// Returns `refusal`, unless it concerns a stored input. That only bars new folders.
    pub(super) fn excuse(&mut self, refusal: Error) -> Result<(), Error> {
        let Some((file, reason)) = rejected_file(&refusal).filter(|_| self.is_stored) else {
            return Err(refusal);
        };

        let is_same =
            |notice: &Notice| matches!(notice, Notice::OldReading { file: it, .. } if *it == file);
        if !self.notices.iter().any(is_same) {
            self.notices.push(Notice::OldReading { file, reason });
        }
        self.refusal.get_or_insert(refusal);
        Ok(())
    }

    /// Fails if new runs would start the folder `out` with an input that this release refuses.
    pub(super) fn check_new_folder(&mut self, out: &Path) -> Result<(), Error> {
        self.refusal.take().filter(|_| !out.join(MANIFEST).exists()).map_or(Ok(()), Err)
    }

    /// Returns the file that the experiment calls `name`, reading it on first use.
    pub(super) fn load(&mut self, kind: InputKind, name: &str) -> Result<&Input, Error> {
        if let Some(index) = self.files.iter().position(|file| file.record.path == name) {
            return Ok(&self.files[index]);
        }

        let stored = self.stored.as_ref().and_then(|manifest| manifest.record(name));
        let (path, bytes) = match stored {
            Some(record) => {
                let path = self.directory.join(&record.copy);
                self.check_size(kind, &path)?;
                (path, record.read_copy(&self.directory)?)
            }
            None => {
                let path = self.locate(kind, Path::new(name))?;
                self.check_size(kind, &path)?;
                let bytes = kind.read(&path)?;
                (path, bytes)
            }
        };

        let index = self.files.len();
        let record =
            Record { path: name.into(), copy: copy_name(index, name), blake3: hash(&bytes) };
        self.files.push(Input { path, bytes, record });
        Ok(&self.files[index])
    }

    /// A path is relative to the experiment file, so that the working directory changes no result.
    fn locate(&self, kind: InputKind, path: &Path) -> Result<PathBuf, Error> {
        let beside = self.directory.join(path);
        match beside.exists() {
            _ if path == Path::new("-") => Ok(path.into()),
            true => Ok(beside),
            false if beside == path || (self.has_runs && path.exists()) => Ok(path.into()),
            false => Err(Error::InputNotFound { kind, path: path.into(), beside }),
        }
    }

    /// Checks that another file fits the limit for all together. One file has its own limit.
    fn check_size(&self, kind: InputKind, path: &Path) -> Result<(), Error> {
        let loaded: u64 = self.files.iter().map(|file| file.bytes.len() as u64).sum();
        let size = fs::metadata(path).map_or(0, |metadata| metadata.len());
        match loaded > 0 && loaded + size > BYTES_MAX {
            true => Err(Error::InputsTooLarge { kind, path: path.into(), bytes_max: BYTES_MAX }),
            false => Ok(()),
        }
    }

    /// The paths that the files were read from.
    pub(super) fn paths(&self) -> Vec<PathBuf> {
        self.files.iter().map(|file| file.path.clone()).collect()
    }

    /// Checks that the runs in `folder` were computed from these files, and that the copies that it
    /// still has are intact.
    pub(super) fn verify(&self, folder: &Path, manifest: &Manifest) -> Result<(), Error> {
        for Input { path, record, .. } in &self.files {
            let stored = manifest.record(&record.path).filter(|it| it.blake3 == record.blake3);
            let Some(stored) = stored else {
                let copy = folder.join(&record.copy);
                let error = FolderError::InputChanged { path: path.clone(), copy };
                return Err(Error::folder(folder, error));
            };
            if folder.join(&stored.copy).exists() {
                stored.read_copy(folder)?;
            }
        }
        Ok(())
    }

    /// The files to store in a results folder, by relative path. The manifest comes last, so that
    /// it never lists a copy that was not written.
    pub(super) fn into_stored(
        self,
        settings_blake3: &str,
        has_unverified_runs: bool,
    ) -> Vec<(String, Vec<u8>)> {
        let manifest = Manifest {
            version: MANIFEST_VERSION,
            settings_blake3: settings_blake3.into(),
            has_unverified_runs,
            reads_all_latencies: true,
            records_versions: true,
            files: self.files.iter().map(|file| file.record.clone()).collect(),
        };
        let json = serde_json::to_string_pretty(&manifest).expect("it holds strings and numbers");
        let copies = self.files.into_iter().map(|file| (file.record.copy, file.bytes));
        copies.chain([(MANIFEST.into(), (json + "\n").into_bytes())]).collect()
    }
}

impl Manifest {
    /// Reads the manifest of a results folder. Folders of release 577b404 have none.
    pub(super) fn read(folder: &Path) -> Result<Option<Self>, Error> {
        #[derive(Deserialize)]
        struct Versioned {
            version: u32,
        }

        let path = folder.join(MANIFEST);
        let text = match Text::read(&path, MANIFEST_BYTES_MAX) {
            Ok(text) => text.content,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(Error::io("read", path, error)),
        };

        let invalid = |error| Error::folder(folder, FolderError::InvalidManifest(error));
        let Versioned { version } = serde_json::from_str(&text).map_err(invalid)?;
        if version != MANIFEST_VERSION {
            return Err(Error::folder(folder, FolderError::ManifestVersion(version)));
        }

        let mut manifest: Self = serde_json::from_str(&text).map_err(invalid)?;
        for (index, record) in manifest.files.iter_mut().enumerate() {
            record.copy = copy_name(index, &record.path);
        }
        Ok(Some(manifest))
    }

    fn record(&self, name: &str) -> Option<&Record> {
        self.files.iter().find(|record| record.path == name)
    }
}

impl Record {
    /// Reads the copy in `folder`, and checks its hash.
    fn read_copy(&self, folder: &Path) -> Result<Vec<u8>, Error> {
        let copy = folder.join(&self.copy);
        let bytes = copy.exists().then(|| topology::read_bytes(&copy)).transpose()?;
        bytes.filter(|bytes| hash(bytes) == self.blake3).ok_or_else(|| {
            Error::folder(folder, FolderError::CopyChanged { copy, original: self.path.clone() })
        })
    }
}

/// The file and the reason, if `error` is a reader's rejection of an input.
fn rejected_file(error: &Error) -> Option<(String, String)> {
    match error {
        Error::Topology(TopologyError::Parse { file, error, .. }) => {
            Some((file.clone(), error.to_string()))
        }
        Error::Regions { path, error } => Some((path.display().to_string(), error.to_string())),
        _ => None,
    }
}

/// A copy keeps its file name, which may determine its format. The number separates equal names.
fn copy_name(index: usize, path: &str) -> String {
    let name = Path::new(path).file_name().and_then(|name| name.to_str());
    format!("{DIRECTORY}/{}/{}", index + 1, name.filter(|_| path != "-").unwrap_or("stdin"))
}

/// The BLAKE3 hash in hexadecimal, as `b3sum` prints it.
pub(super) fn hash(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex().to_string()
}
