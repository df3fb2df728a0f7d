use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::config::DataDir;

/// The data directory of a running agent. Dropping this removes a temporary one.
#[derive(Debug)]
pub(crate) enum OpenDataDir {
    Permanent(PathBuf),
    Temporary(TempDir),
}

impl OpenDataDir {
    /// Creates the directory if it does not exist. Only its owner and group have access, because events may be
    /// confidential.
    pub(crate) fn create(config: &DataDir) -> io::Result<OpenDataDir> {
        match config {
            DataDir::At(path) => {
                DirBuilder::new().recursive(true).mode(0o750).create(path)?;
                Ok(OpenDataDir::Permanent(path.clone()))
            }
            DataDir::Temporary => Ok(OpenDataDir::Temporary(
                tempfile::Builder::new().prefix("tidings-dev-").tempdir()?,
            )),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            OpenDataDir::Permanent(path) => path,
            OpenDataDir::Temporary(dir) => dir.path(),
        }
    }

    /// Keeps a temporary directory, for the analysis of a failure.
    pub(crate) fn keep(self) -> PathBuf {
        match self {
            OpenDataDir::Permanent(path) => path,
            OpenDataDir::Temporary(dir) => dir.keep(),
        }
    }
}
