//! Restricts which programs the agent runs for webhooks, and which files it writes.
//!
//! Without this, anyone who may add a webhook could run any program with the agent's permissions, or overwrite its
//! files. So everything is forbidden except what the configuration of this server allows.

use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use crate::sinks::sink::OpenError;

/// Programs and directories that the configuration allows. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedPaths {
    programs: Arc<[PathBuf]>,
    directories: Arc<[PathBuf]>,
}

impl AllowedPaths {
    /// Allows the programs in `programs`, which can be files or directories, and files below `directories`.
    pub fn new<P: Into<PathBuf>>(
        programs: impl IntoIterator<Item = P>,
        directories: impl IntoIterator<Item = P>,
    ) -> AllowedPaths {
        AllowedPaths {
            programs: programs.into_iter().map(Into::into).collect(),
            directories: directories.into_iter().map(Into::into).collect(),
        }
    }

    /// # Errors
    /// The configuration does not allow this program.
    pub(crate) fn check_program(&self, program: &Path) -> Result<(), OpenError> {
        match is_at_or_below(program, &self.programs) {
            true => Ok(()),
            false => Err(OpenError::ProgramNotAllowed(program.to_owned())),
        }
    }

    /// # Errors
    /// The configuration does not allow this file.
    pub(crate) fn check_file(&self, file: &Path) -> Result<(), OpenError> {
        let is_directory = self.directories.iter().any(|it| it == file);
        match is_at_or_below(file, &self.directories) && !is_directory {
            true => Ok(()),
            false => Err(OpenError::FileNotAllowed(file.to_owned())),
        }
    }
}

/// Symbolic links are followed: users who can create them in an allowed directory are trusted.
fn is_at_or_below(path: &Path, allowed: &[PathBuf]) -> bool {
    let has_parent = path.components().any(|part| part == Component::ParentDir);
    path.is_absolute() && !has_parent && allowed.iter().any(|it| path.starts_with(it))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_forbidden_unless_configured() {
        let none = AllowedPaths::default();
        assert!(none.check_program(Path::new("/bin/true")).is_err());
        let paths = AllowedPaths::new(["/bin/true", "/opt/hooks"], ["/var/log/events"]);
        for (program, is_allowed) in [
            ("/bin/true", true),
            ("/bin/truely", false),
            ("/opt/hooks/notify", true),
            ("/opt/hooks/../evil", false),
            ("opt/hooks/notify", false),
            ("/var/log/events/a", false),
        ] {
            let checked = paths.check_program(Path::new(program));
            assert_eq!(checked.is_ok(), is_allowed, "{program}");
        }
        assert!(paths.check_file(Path::new("/var/log/events/a")).is_ok());
        assert!(paths.check_file(Path::new("/var/log/events")).is_err());
        assert!(paths.check_file(Path::new("/var/log/a")).is_err());
    }
}
