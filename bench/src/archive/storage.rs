//! An S3 server, and copies of its objects that outlast a run.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use tidings_interop::{ObjectStorage, StorageProgram};
use xtask::workspace::Workspace;

use crate::process::SUPERVISED;

/// What is escaped to make the name of an object that of a file.
const ESCAPED: &AsciiSet = &CONTROLS.add(b'/').add(b'%');

/// A running S3 server. Each archive has a prefix of its own.
pub struct Storage(ObjectStorage);

impl Storage {
    /// Starts the program at `path` with its data in `folder`. Without a path, installs it.
    pub fn start(kind: StorageProgram, path: Option<&Path>, folder: &Path) -> Result<Storage> {
        let program = match (path, kind) {
            (Some(path), _) => std::path::absolute(path)?,
            (None, StorageProgram::SeaweedFs) => xtask::tools::seaweedfs(&Workspace::find()?)?,
            (None, StorageProgram::Garage) => xtask::tools::garage(&Workspace::find()?)?,
        };
        // Through this script, the server ends together with the bench, like the others.
        let script = folder.join("storage");
        let [bench, program] = [std::env::current_exe()?, program]
            .map(|path| path.to_string_lossy().replace('\'', r"'\''"));
        let parent = std::process::id();
        fs::write(
            &script,
            format!("#!/bin/sh\nexec '{bench}' {SUPERVISED} {parent} '{program}' \"$@\"\n"),
        )?;
        fs::set_permissions(&script, PermissionsExt::from_mode(0o700))?;
        ObjectStorage::start_program(kind, &script, Some(folder)).map(Storage)
    }

    /// The section `[archive]` of an agent. It has no snapshots: the first would seal a segment at any moment.
    pub fn settings(&self, prefix: &str) -> String {
        self.0.config(self.0.address(), prefix) + "snapshot_interval = \"off\"\n"
    }

    /// Copies the objects of an archive to a new folder.
    pub fn save(&self, prefix: &str, folder: &Path) -> Result<()> {
        fs::create_dir(folder)?;
        for name in self.0.list(&format!("{prefix}/"))? {
            let file = folder.join(utf8_percent_encode(&name, ESCAPED).to_string());
            fs::write(file, self.0.get(&name)?)?;
        }
        Ok(())
    }

    /// Uploads the objects that an earlier run has saved, unless the bucket has that archive.
    pub fn restore(&self, prefix: &str, folder: &Path) -> Result<()> {
        if !self.0.list(&format!("{prefix}/"))?.is_empty() {
            return Ok(());
        }
        for entry in fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))? {
            let entry = entry?;
            let file = entry.file_name().to_string_lossy().into_owned();
            let name = percent_decode_str(&file).decode_utf8()?;
            self.0.put(&name, &fs::read(entry.path())?)?;
        }
        Ok(())
    }

    /// Deletes the objects of an archive.
    pub fn delete(&self, prefix: &str) -> Result<()> {
        let names = self.0.list(&format!("{prefix}/"))?;
        names.iter().try_for_each(|name| self.0.delete(name))
    }
}
