use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use tidings_vector_config::Files;
use xxhash_rust::xxh3::xxh3_128;

use crate::Error;
use crate::state_file::{remove_file, replace_file};

/// The directory from which Vector reads its configuration. It may contain other files, which are never changed or
/// removed.
#[derive(Debug)]
pub struct OutDir {
    path: PathBuf,
    /// Generated files by name, with their hashes. `None` for a file from before the last restart.
    written: BTreeMap<String, Option<u128>>,
}

/// A necessary change of a file in the output directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileChange {
    /// The file is missing or has other contents.
    Write(String),
    /// The file is no longer needed.
    Remove(String),
}

impl FileChange {
    /// Position in the order of changes. Vector needs a table before the configuration that uses it, and until that
    /// configuration is replaced.
    pub(crate) fn order(&self) -> u8 {
        match self {
            FileChange::Write(name) if is_table(name) => 0,
            FileChange::Remove(name) if is_table(name) => 2,
            _ => 1,
        }
    }
}

/// Whether a file contains the rows of an enrichment table.
fn is_table(name: &str) -> bool {
    name.starts_with("nomad_tasks.")
}

impl OutDir {
    /// `generated` contains the names of the files that were generated earlier.
    pub fn new(path: PathBuf, generated: &BTreeSet<String>) -> OutDir {
        OutDir {
            path,
            written: generated.iter().map(|name| (name.clone(), None)).collect(),
        }
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Names of the generated files.
    pub fn generated(&self) -> BTreeSet<String> {
        self.written.keys().cloned().collect()
    }

    /// Compares new contents with the directory.
    ///
    /// # Errors
    /// [`Error::ForeignFile`] if tidings did not write a file with one of these names.
    pub fn changes(&self, files: &Files) -> Result<Vec<FileChange>, Error> {
        let mut changes = Vec::new();
        for (name, bytes) in files {
            let is_same = match self.written.get(name) {
                Some(Some(digest)) => *digest == xxh3_128(bytes),
                known => {
                    let path = self.path.join(name);
                    match fs::read(&path) {
                        Ok(current) if current == *bytes => true,
                        Ok(current) if known.is_none() && !is_generated(name, &current) => {
                            return Err(Error::ForeignFile { path });
                        }
                        Err(error) if error.kind() != ErrorKind::NotFound => {
                            return Err(Error::file("read", &path)(error));
                        }
                        _ => false,
                    }
                }
            };
            if !is_same {
                changes.push(FileChange::Write(name.clone()));
            }
        }
        let unneeded = self
            .written
            .keys()
            .filter(|name| !files.contains_key(*name));
        changes.extend(unneeded.cloned().map(FileChange::Remove));
        Ok(changes)
    }

    /// Applies the result of [`OutDir::changes`]. Replaces each file atomically.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&mut self, files: &Files, changes: &[FileChange]) -> Result<(), Error> {
        fs::create_dir_all(&self.path).map_err(Error::file("create", &self.path))?;
        let mut ordered: Vec<_> = changes.iter().collect();
        ordered.sort_by_key(|change| (change.order(), matches!(change, FileChange::Remove(_))));
        for change in ordered {
            match change {
                FileChange::Write(name) => {
                    let bytes = &files[name];
                    replace_file(&self.path.join(name), bytes)?;
                    self.written.insert(name.clone(), Some(xxh3_128(bytes)));
                }
                FileChange::Remove(name) => {
                    remove_file(&self.path.join(name))?;
                    self.written.remove(name);
                }
            }
        }
        Ok(())
    }
}

/// Recognizes a generated file by its name or contents, in case the saved state was lost.
fn is_generated(name: &str, bytes: &[u8]) -> bool {
    is_table(name) || bytes.starts_with(b"# Written by tidings logs.")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(pairs: &[(&str, &str)]) -> Files {
        pairs
            .iter()
            .map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec()))
            .collect()
    }

    #[test]
    fn only_generated_files_are_changed_or_removed() {
        let folder = tempfile::tempdir().unwrap();
        let foreign = folder.path().join("base.toml");
        fs::write(&foreign, "foreign").unwrap();
        let mut out = OutDir::new(folder.path().to_owned(), &BTreeSet::new());
        assert!(matches!(
            out.changes(&files(&[("base.toml", "generated")])),
            Err(Error::ForeignFile { .. })
        ));

        let first = files(&[("nomad.toml", "a"), ("rows.csv", "b")]);
        let changes = out.changes(&first).unwrap();
        out.write(&first, &changes).unwrap();
        assert!(out.changes(&first).unwrap().is_empty());

        // A restart keeps the names of the generated files.
        let mut out = OutDir::new(folder.path().to_owned(), &out.generated());
        assert!(out.changes(&first).unwrap().is_empty());
        let second = files(&[("nomad.yaml", "c")]);
        let changes = out.changes(&second).unwrap();
        assert_eq!(changes.len(), 3);
        out.write(&second, &changes).unwrap();
        let mut left: Vec<_> = fs::read_dir(folder.path())
            .unwrap()
            .map(|it| it.unwrap().file_name())
            .collect();
        left.sort();
        assert_eq!(left, ["base.toml", "nomad.yaml"]);
        assert_eq!(fs::read(&foreign).unwrap(), b"foreign");
    }
}
