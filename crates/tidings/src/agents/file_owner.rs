//! Keeps a data directory usable after root has changed it.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;

use anyhow::Context as _;

/// Gives files that root has created to the owner of the data directory, whose agent could not read them.
pub fn return_files_to_owner(data_dir: &Path) -> anyhow::Result<()> {
    change_owner(data_dir).with_context(|| {
        let path = data_dir.display();
        format!("cannot give the new files to the owner of {path}; do that with chown")
    })
}

fn change_owner(data_dir: &Path) -> io::Result<()> {
    let owner = fs::metadata(data_dir)?;
    if owner.uid() == 0 || !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    let mut folders = vec![data_dir.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            // Does not follow a symbolic link.
            let metadata = entry.metadata()?;
            if metadata.uid() == 0 {
                lchown(entry.path(), Some(owner.uid()), Some(owner.gid()))?;
            }
            if metadata.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    Ok(())
}
