use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::growth::Growth;
use crate::Error;
use crate::state_file::replace_file;

/// The journal is rewritten when it has grown by this many bytes more than its previous size.
const SURPLUS_BYTES_MAX: usize = 1 << 20;

/// Stores the growth of all log files. Each line has the state of one file and replaces earlier ones, so that saving
/// one file does not write all others.
pub(super) struct Journal {
    path: PathBuf,
    /// `None` if the journal must be rewritten, because its end may be incomplete.
    file: Option<File>,
    /// How many bytes may be appended before it is rewritten.
    room: usize,
}

/// A line of the journal. A file without growth was removed.
#[derive(Serialize, Deserialize)]
struct Record<P, G> {
    path: P,
    growth: Option<G>,
}

/// Encodes a line of the journal. Omits a path that is not UTF-8, for which saving the positions reports an error.
pub(super) fn push_record(records: &mut Vec<u8>, path: &Path, growth: Option<&Growth>) {
    if let Ok(record) = serde_json::to_vec(&Record { path, growth }) {
        records.extend(record);
        records.push(b'\n');
    }
}

impl Journal {
    /// Loads the journal. A line that a crash left incomplete is skipped: its log lines were not sent yet.
    pub(super) fn load(data_dir: &Path) -> (Journal, BTreeMap<PathBuf, Growth>) {
        let path = data_dir.join("growth.ndjson");
        let bytes = fs::read(&path).unwrap_or_default();
        let lines = bytes.split(|byte| *byte == b'\n');
        let mut files = BTreeMap::new();
        for record in lines.flat_map(serde_json::from_slice::<Record<PathBuf, Growth>>) {
            match record.growth {
                Some(growth) => files.insert(record.path, growth),
                None => files.remove(&record.path),
            };
        }
        let journal = Journal {
            path,
            file: None,
            room: 0,
        };
        (journal, files)
    }

    /// Whether the next write must contain all files.
    pub(super) fn needs_all(&self) -> bool {
        self.file.is_none()
    }

    pub(super) fn write(&mut self, records: &[u8]) -> Result<(), Error> {
        let Some(mut file) = self.file.take() else {
            replace_file(&self.path, records)?;
            let file = OpenOptions::new().append(true).open(&self.path);
            self.file = Some(file.map_err(Error::file("open", &self.path))?);
            self.room = records.len() + SURPLUS_BYTES_MAX;
            return Ok(());
        };
        let written = file.write_all(records);
        written.map_err(Error::file("write", &self.path))?;
        self.room = self.room.saturating_sub(records.len());
        self.file = (self.room > 0).then_some(file);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_complete_record_of_each_file_counts() {
        let folder = tempfile::tempdir().unwrap();
        let (mut journal, _) = Journal::load(folder.path());
        for (path, length) in [("a", Some(1)), ("b", Some(2)), ("a", Some(3)), ("b", None)] {
            let (mut record, growth) = (Vec::new(), length.map(Growth::with_length));
            push_record(&mut record, Path::new(path), growth.as_ref());
            journal.write(&record).unwrap();
        }
        journal.write(br#"{"path":"a","growth":{"mar"#).unwrap();
        let (journal, files) = Journal::load(folder.path());
        assert_eq!(files, [("a".into(), Growth::with_length(3))].into());
        assert!(journal.needs_all());
    }
}
