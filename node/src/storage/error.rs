//! Why a data directory cannot be opened or written.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use gossip_protocol::NodeId;

/// A data directory could not be opened or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// Another process, or another handle in this one, has the directory open. Nothing changed.
    #[error("data directory {path} is in use by another node; nothing was changed")]
    Locked {
        /// The data directory.
        path: PathBuf,
    },
    /// A file is damaged or missing. No stored data changed.
    #[error("data directory {path} is corrupt: {detail}; nothing was changed")]
    Corrupt {
        /// The data directory.
        path: PathBuf,
        /// The check that failed.
        detail: String,
    },
    /// The directory has a format that this release cannot read. Nothing changed.
    #[error("data directory {path} has the newer format {version}; nothing was changed")]
    Newer {
        /// The data directory.
        path: PathBuf,
        /// The format version of the directory.
        version: u32,
    },
    /// The path is not a directory, or holds another program's files. Nothing changed.
    #[error("{path} is neither a data directory nor an empty directory; nothing was changed")]
    Foreign {
        /// The path that was given as the data directory.
        path: PathBuf,
    },
    /// The directory belongs to a node with another number. Nothing changed.
    #[error("data directory {path} belongs to node {node}; nothing was changed")]
    OtherNode {
        /// The data directory.
        path: PathBuf,
        /// The number that is stored in it.
        node: NodeId,
    },
    /// The directory was last used with other keys or another cluster label. Nothing changed.
    #[error(
        "data directory {path} belongs to a cluster with another key or label, whose fingerprint is \
         {fingerprint}; nothing was changed"
    )]
    OtherCluster {
        /// The data directory.
        path: PathBuf,
        /// What to pass to [`Builder::adopt_data_dir`](crate::Builder::adopt_data_dir), if the
        /// directory is this cluster's after all.
        fingerprint: String,
    },
    /// The disk is full, or a quota or file size limit is reached. Earlier commits are intact.
    #[error("no space left for data directory {path}; data stored earlier is unchanged")]
    Full {
        /// The data directory.
        path: PathBuf,
    },
    /// Any other I/O error. Earlier commits are intact.
    #[error("cannot access data directory {path}; data stored earlier is unchanged")]
    Io {
        /// The data directory.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// A [`StorageError`] without its path, so that `?` can convert to it.
#[derive(Debug)]
pub(super) enum ErrorCause {
    Locked,
    Corrupt(String),
    Newer(u32),
    Foreign,
    OtherNode(NodeId),
    OtherCluster(String),
    Io(io::Error),
}

impl ErrorCause {
    pub(super) fn corrupt(detail: impl Into<String>) -> Self {
        Self::Corrupt(detail.into())
    }

    pub(super) fn at(self, path: &Path) -> StorageError {
        let path = path.to_owned();
        match self {
            Self::Locked => StorageError::Locked { path },
            Self::Corrupt(detail) => StorageError::Corrupt { path, detail },
            Self::Newer(version) => StorageError::Newer { path, version },
            Self::Foreign => StorageError::Foreign { path },
            Self::OtherNode(node) => StorageError::OtherNode { path, node },
            Self::OtherCluster(fingerprint) => StorageError::OtherCluster { path, fingerprint },
            Self::Io(source) if is_full(&source) => StorageError::Full { path },
            Self::Io(source) => StorageError::Io { path, source },
        }
    }
}

/// Whether `error` is `ENOSPC`, `EDQUOT` or `EFBIG`.
pub(super) fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge
    )
}

impl From<io::Error> for ErrorCause {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            ErrorKind::UnexpectedEof => Self::corrupt("the database file is truncated"),
            _ => Self::Io(error),
        }
    }
}

impl From<redb::Error> for ErrorCause {
    fn from(error: redb::Error) -> Self {
        match error {
            redb::Error::Io(error) => error.into(),
            // redb's wording is about its repair, which means nothing to an operator.
            redb::Error::Corrupted(reason) => {
                tracing::debug!(reason, "redb found corruption");
                Self::corrupt("a database page fails its checksum")
            }
            redb::Error::TableDoesNotExist(_) | redb::Error::TableTypeMismatch { .. } => {
                Self::corrupt(error.to_string())
            }
            _ => Self::Io(io::Error::other(error.to_string())),
        }
    }
}

macro_rules! from_redb {
    ($($error:ident),*) => {$(
        impl From<redb::$error> for ErrorCause {
            fn from(error: redb::$error) -> Self {
                redb::Error::from(error).into()
            }
        }
    )*};
}

from_redb!(
    BackendError,
    CommitError,
    CompactionError,
    DatabaseError,
    StorageError,
    TableError,
    TransactionError
);
