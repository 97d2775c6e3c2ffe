//! A file system in memory, which loses, tears and reorders what has not been synced.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard};

use rand::RngExt;
use rand::rngs::Xoshiro256PlusPlus;

use crate::storage::volume::{Mode, Space, Volume, VolumeFile};
use crate::sync::lock;

const SECTOR_BYTES: usize = 512;

#[derive(Clone, Debug, Default)]
pub(super) struct Memory(Arc<Mutex<State>>);

#[derive(Debug, Default)]
pub(super) struct State {
    /// The file of each name, now and at the last sync of the directory.
    names: BTreeMap<String, usize>,
    synced_names: BTreeMap<String, usize>,
    files: Vec<File>,
    /// Changes fail once this many more have been made.
    pub(super) changes_left: Option<usize>,
    /// Whether syncs fail, while other changes succeed.
    pub(super) fails_syncs: bool,
    /// The size of the file system, and what other programs take of it.
    pub(super) total: Option<u64>,
    pub(super) taken: u64,
}

#[derive(Debug, Default)]
struct File {
    bytes: Vec<u8>,
    /// Its contents at the last sync, and after each change since.
    versions: Vec<Vec<u8>>,
}

impl State {
    fn change(&mut self) -> io::Result<()> {
        let Some(left) = &mut self.changes_left else { return Ok(()) };
        *left = left.checked_sub(1).ok_or(ErrorKind::Other)?;
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        if self.fails_syncs { Err(ErrorKind::Other.into()) } else { Ok(()) }
    }

    pub(super) fn used(&self) -> u64 {
        self.names.values().map(|file| self.files[*file].bytes.len() as u64).sum()
    }

    fn space(&self) -> Space {
        let total = self.total.unwrap_or(u64::MAX);
        Space { total, free: total.saturating_sub(self.taken + self.used()) }
    }
}

impl Memory {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    pub(super) fn with(files: BTreeMap<String, Vec<u8>>) -> Self {
        let names = BTreeMap::from_iter(files.keys().cloned().zip(0..));
        let file = |bytes: Vec<u8>| File { versions: vec![bytes.clone()], bytes };
        let files = files.into_values().map(file).collect();
        Self(Arc::new(Mutex::new(State {
            synced_names: names.clone(),
            names,
            files,
            ..State::default()
        })))
    }

    pub(super) fn files(&self) -> BTreeMap<String, Vec<u8>> {
        let state = self.state();
        state
            .names
            .iter()
            .map(|(name, file)| (name.clone(), state.files[*file].bytes.clone()))
            .collect()
    }

    /// Returns what a power failure may leave: any version of each entry, length and sector.
    pub(super) fn after_power_failure(&self, rng: &mut Xoshiro256PlusPlus) -> Self {
        let state = self.state();
        let mut files = BTreeMap::new();
        for name in state.names.keys().chain(state.synced_names.keys()) {
            let names = if rng.random() { &state.names } else { &state.synced_names };
            let Some(File { versions, .. }) = names.get(name).map(|file| &state.files[*file])
            else {
                files.remove(name);
                continue;
            };

            // Mostly the newest, or else hardly any commit would get far.
            let share = rng.random_range(0.0..1.0f64).powi(4);
            let mut any = || match rng.random_bool(share) {
                true => &versions[rng.random_range(0..versions.len())],
                false => &versions[versions.len() - 1],
            };
            let mut bytes = vec![0; any().len()];
            for (sector, start) in bytes.chunks_mut(SECTOR_BYTES).zip((0..).step_by(SECTOR_BYTES)) {
                let old = any().get(start..).unwrap_or_default();
                let len = old.len().min(sector.len());
                sector[..len].copy_from_slice(&old[..len]);
            }
            files.insert(name.clone(), bytes);
        }
        Self::with(files)
    }
}

impl Volume for Memory {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        Ok(self.files().into_iter().map(|(name, bytes)| (name, bytes.len() as u64)).collect())
    }

    fn open(&self, name: &str, mode: Mode) -> io::Result<Box<dyn VolumeFile>> {
        let mut state = self.state();
        if mode == Mode::Write && !state.names.contains_key(name) {
            state.change()?;
            let number = state.files.len();
            state.files.push(File { bytes: Vec::new(), versions: vec![Vec::new()] });
            state.names.insert(name.into(), number);
        }
        Ok(Box::new(Handle(self.clone(), *state.names.get(name).ok_or(ErrorKind::NotFound)?)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut state = self.state();
        state.change()?;
        Ok(state.names.remove(name).map(drop).ok_or(ErrorKind::NotFound)?)
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.state();
        state.sync()?;
        state.change()?;
        state.synced_names = state.names.clone();
        Ok(())
    }

    fn space(&self) -> io::Result<Space> {
        Ok(self.state().space())
    }
}

#[derive(Debug)]
struct Handle(Memory, usize);

impl Handle {
    fn change(&self, change: impl FnOnce(&mut File)) -> io::Result<()> {
        let mut state = self.0.state();
        state.change()?;
        let file = &mut state.files[self.1];
        change(file);
        file.versions.push(file.bytes.clone());
        Ok(())
    }
}

impl VolumeFile for Handle {
    fn read(&self, offset: u64, len: usize) -> io::Result<Vec<u8>> {
        let state = self.0.state();
        let rest = state.files[self.1].bytes.get(offset as usize..).unwrap_or_default();
        Ok(rest[..len.min(rest.len())].to_vec())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let range = offset as usize..offset as usize + bytes.len();
        let len = self.0.state().files[self.1].bytes.len();
        let len = if bytes.is_empty() { return Ok(()) } else { len };
        if range.end.saturating_sub(len) as u64 > self.0.state().space().free {
            return Err(ErrorKind::StorageFull.into());
        }

        self.change(|file| {
            file.bytes.resize(len.max(range.end), 0);
            file.bytes[range].copy_from_slice(bytes);
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(|file| file.bytes.resize(len as usize, 0))
    }

    fn sync(&self) -> io::Result<()> {
        self.0.state().sync()?;
        self.change(|file| file.versions.clear())
    }
}
