//! Image formats, and the file names that go with them.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use serde::Serialize;

use super::graphviz;
use crate::cli::render::word;
use crate::cli::{Error, output};
use crate::picture::{Annotations, Picture, dot};

/// An output format for drawings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    /// Graphviz source
    #[value(alias = "gv")]
    Dot,
    /// SVG image
    Svg,
    /// PNG image
    Png,
    /// JPEG image
    #[value(alias = "jpeg")]
    Jpg,
    /// GIF image
    Gif,
    /// PDF document
    Pdf,
    /// PostScript
    Ps,
    /// Encapsulated PostScript
    Eps,
}

impl Format {
    /// The format that a file's extension names, or DOT.
    pub(crate) fn of(path: &Path) -> Self {
        Self::named(path).unwrap_or(Self::Dot)
    }

    fn named(path: &Path) -> Option<Self> {
        Self::from_str(path.extension()?.to_str()?, true).ok()
    }

    /// Warns if the extension of `path` suggests other contents.
    pub(crate) fn warn_if_misnamed(self, path: &Path) {
        if path.extension().is_some() && Self::named(path) != Some(self) {
            warn_misnamed(&word(&self), path);
        }
    }

    /// Fails if the format needs Graphviz and that does not work.
    pub(crate) fn check(self) -> Result<(), Error> {
        if self == Self::Dot {
            Ok(())
        } else {
            graphviz::draw(&dot::empty_graph(), &word(&self)).map(|_| ())
        }
    }

    /// The picture in this format.
    pub(crate) fn draw(self, picture: &Picture) -> Result<Vec<u8>, Error> {
        self.draw_annotated(picture, &Annotations::default())
    }

    /// Like [`Format::draw`], with a cluster's names and remarks.
    pub(crate) fn draw_annotated(
        self,
        picture: &Picture,
        annotations: &Annotations,
    ) -> Result<Vec<u8>, Error> {
        let text = dot::to_dot(picture, annotations);
        if self == Self::Dot { Ok(text.into_bytes()) } else { graphviz::draw(&text, &word(&self)) }
    }
}

pub(super) fn warn_misnamed(format: &str, path: &Path) {
    output::warn(&format!("writing {format} to {}, despite its extension", path.display()));
}

/// The error for a file extension that does not match the contents.
pub(crate) fn wrong_extension(what: &str, path: &Path, extensions: &str) -> Error {
    Error::usage(
        format!("cannot write {what} to {}", path.display()),
        "the file extension does not match the format",
        format!("use one of these extensions: {extensions}"),
    )
}

/// The default output file.
pub(crate) fn default_file(network: &str, format: Format) -> PathBuf {
    PathBuf::from(format!("gossip-{network}.{}", word(&format)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extension_determines_the_format() {
        let of = |name| Format::of(Path::new(name));
        for (name, format) in [
            ("a.svg", Format::Svg),
            ("a.b/c.PNG", Format::Png),
            ("a.jpeg", Format::Jpg),
            ("a.eps", Format::Eps),
        ] {
            assert_eq!(of(name), format);
        }
        for other in ["a.dot", "a.gv", "svg", "-", "/dev/stdout", ".svg", "a.txt", "a.svg.gz"] {
            assert_eq!(of(other), Format::Dot, "{other}");
        }
        assert_eq!(default_file("ring", Format::Png), Path::new("gossip-ring.png"));
    }
}
