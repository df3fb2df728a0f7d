//! Which release created a data directory. Stricter defaults only apply to later installations.

use std::fs;
use std::io::{self, Write as _};
use std::path::Path;
use std::time::{Duration, SystemTime};

use tidings_raft::LogCompression;

use crate::listening::SPARE_FILE;

/// The file in the data directory that records the answer, because later versions change the other evidence.
const FILE: &str = "installation";
const FIRST_RELEASE: &str = "created by 92a82fe\n";
const UNTIL_THIRD_RELEASE: &str = "created after 92a82fe\n";
const BEFORE_HIDING: &str = "created after 661d00c\n";
const LATER: &str = "created with hiding of credentials\n";

/// Longest time between two files that the same start of a relay creates.
const FIRST_START_MAX: Duration = Duration::from_secs(600);

/// Why a port is open that a new installation would have to protect.
pub(crate) const BECAUSE_OF_FIRST_RELEASE: &str =
    "this is allowed only because tidings 0.1.0 created the data directory";

/// The origin of a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Installation {
    /// The release 92a82fe created it. That release opened most ports without protection.
    FirstRelease,
    /// The release a1f3115 or 661d00c created it. Those releases had no quotas for teams.
    UntilThirdRelease,
    /// A version after 661d00c created it that did not recognise credentials yet.
    BeforeHiding,
    /// A later version created it, or it is empty.
    #[default]
    Later,
}

impl Installation {
    /// Examines a data directory without changing it. `compression` is the value of `store.log_compression`.
    pub fn of(data_dir: &Path, compression: LogCompression) -> Installation {
        match fs::read_to_string(data_dir.join(FILE)).as_deref() {
            Ok(FIRST_RELEASE) => Installation::FirstRelease,
            Ok(UNTIL_THIRD_RELEASE) => Installation::UntilThirdRelease,
            Ok(BEFORE_HIDING) => Installation::BeforeHiding,
            Ok(_) => Installation::Later,
            Err(_) if has_files_of_first_release(data_dir, compression) => {
                Installation::FirstRelease
            }
            Err(_) if data_dir.join("format").exists() => Installation::UntilThirdRelease,
            Err(_) => Installation::Later,
        }
    }

    /// Whether the port that this setting opens may lack protection. The first release only checked the HTTP port.
    pub(crate) fn allows_open_port(self, setting: &str) -> bool {
        self == Installation::FirstRelease && setting != "http.address"
    }

    /// Whether teams have quotas unless `http.team_quotas` is set.
    pub(crate) fn has_team_quotas(self) -> bool {
        matches!(self, Installation::BeforeHiding | Installation::Later)
    }

    /// Whether the release that created the directory recognised credentials.
    pub fn knows_hiding(self) -> bool {
        self == Installation::Later
    }

    /// Records this origin in a data directory, unless it has a record.
    ///
    /// # Errors
    ///
    /// The file cannot be written.
    pub fn record(self, data_dir: &Path) -> io::Result<()> {
        let path = data_dir.join(FILE);
        if path.exists() {
            return Ok(());
        }
        let text = match self {
            Installation::FirstRelease => FIRST_RELEASE,
            Installation::UntilThirdRelease => UNTIL_THIRD_RELEASE,
            Installation::BeforeHiding => BEFORE_HIDING,
            Installation::Later => LATER,
        };
        // After a crash, the store removes files with this suffix.
        let temporary = path.with_extension("tmp");
        let mut file = fs::File::create(&temporary)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, &path)?;
        fs::File::open(data_dir)?.sync_all()
    }
}

/// Distinguishes the two releases that wrote no record: 92a82fe and a1f3115.
fn has_files_of_first_release(data_dir: &Path, compression: LogCompression) -> bool {
    // a1f3115 creates this file at its first start in a directory.
    let spare = fs::metadata(data_dir.join(SPARE_FILE)).ok();
    if let Ok(format) = fs::read_to_string(data_dir.join("format")) {
        // a1f3115 keeps format 1, and begins with format 2 unless compression is off.
        let is_explained = spare.is_some() && compression == LogCompression::None;
        return format == "tidings data 1\n" && !is_explained;
    }
    // The spool of a relay has the same format in both releases.
    match (fs::metadata(data_dir.join("spool")), spare) {
        (Ok(spool), Some(spare)) => is_from_earlier_start(spool.created(), spare.created()),
        (spool, _) => spool.is_ok(),
    }
}

/// Whether a file was created long before another one. False if the file system does not know.
fn is_from_earlier_start(first: io::Result<SystemTime>, second: io::Result<SystemTime>) -> bool {
    matches!((first, second), (Ok(first), Ok(second)) if first + FIRST_START_MAX < second)
}

#[cfg(test)]
mod tests {
    use super::Installation::{BeforeHiding, FirstRelease, Later, UntilThirdRelease};
    use super::*;

    #[test]
    fn origin_is_recognized_and_outlasts_the_evidence() {
        let (auto, off) = (LogCompression::Auto, LogCompression::None);
        let (one, two) = (
            ("format", "tidings data 1\n"),
            ("format", "tidings data 2\n"),
        );
        let (spool, spare) = (("spool", ""), (SPARE_FILE, ""));
        for (files, compression, expected) in [
            (&[][..], auto, Later),
            (&[one], auto, FirstRelease),
            (&[one], off, FirstRelease),
            (&[one, spare], auto, FirstRelease),
            (&[one, spare], off, UntilThirdRelease),
            (&[two, spare], auto, UntilThirdRelease),
            (&[two], auto, UntilThirdRelease),
            (
                &[two, (FILE, "created after 92a82fe\n")],
                auto,
                UntilThirdRelease,
            ),
            (
                &[two, (FILE, "created after 661d00c\n")],
                auto,
                BeforeHiding,
            ),
            (&[spool], auto, FirstRelease),
            (&[spool, spare], auto, Later),
        ] {
            let folder = tempfile::tempdir().unwrap();
            let write = |(name, text): (&str, &str)| fs::write(folder.path().join(name), text);
            files.iter().copied().try_for_each(write).unwrap();
            let found = Installation::of(folder.path(), compression);
            assert_eq!(found, expected, "{files:?} {compression:?}");
            found.record(folder.path()).unwrap();
            for format in [one, two] {
                write(format).unwrap();
                Later.record(folder.path()).unwrap();
                assert_eq!(Installation::of(folder.path(), auto), expected, "{files:?}");
            }
        }
    }

    #[test]
    fn spool_that_is_much_older_than_the_spare_file_is_from_an_earlier_start() {
        let at = |seconds| Ok(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds));
        assert!(is_from_earlier_start(at(0), at(86_400)));
        assert!(!is_from_earlier_start(at(0), at(2)));
        let unknown = Err(io::ErrorKind::Unsupported.into());
        assert!(!is_from_earlier_start(unknown, at(86_400)));
    }
}
