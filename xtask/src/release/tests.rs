use std::path::PathBuf;

use tempfile::TempDir;

use super::*;
use crate::commands::run;

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// A copy of the files that a release reads.
fn copy_of_repository() -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    let files = COPIES.into_iter().chain([SOURCE]).map(|(file, _)| file);
    for file in files.chain(LOCK_FILES).chain([CHANGELOG, "sdk/go/go.mod"]) {
        let target = copy.path().join(file);
        fs::create_dir_all(target.parent().unwrap()).unwrap();
        fs::copy(repository().join(file), target).unwrap();
    }
    copy
}

/// A version that is higher than the current one, and has the same major version.
fn later_version() -> Version {
    format!("{}.999.0", env!("CARGO_PKG_VERSION_MAJOR"))
        .parse()
        .unwrap()
}

fn assert_version_everywhere(root: &Path, expected: Version) {
    let in_lock_files = LOCK_FILES.map(|file| (file, "\"tidings-text\"\nversion = \""));
    for place @ (file, _) in COPIES.into_iter().chain([SOURCE]).chain(in_lock_files) {
        for (_, found) in find_versions(&read(root, file).unwrap(), place).unwrap() {
            assert_eq!(found, expected, "{file}");
        }
    }
    let releases = find_versions(&read(root, CHANGELOG).unwrap(), (CHANGELOG, "\n## ")).unwrap();
    assert_eq!(releases[0].1, expected, "the newest release in {CHANGELOG}");
}

#[test]
fn all_files_name_the_version_of_the_workspace() {
    assert_version_everywhere(&repository(), env!("CARGO_PKG_VERSION").parse().unwrap());
}

#[test]
fn release_changes_every_version_and_dates_the_unreleased_changes() {
    let (copy, new) = (copy_of_repository(), later_version());
    let changelog = "# Changes\n\n## Unreleased\n\n- New.\n\n## 1.0.0 - 2026-12-29\n";
    fs::write(copy.path().join(CHANGELOG), changelog).unwrap();
    prepare(copy.path(), new, "2027-01-31").unwrap();
    assert_version_everywhere(copy.path(), new);
    assert_eq!(
        read(copy.path(), CHANGELOG).unwrap(),
        changelog.replace("- New.", &format!("## {new} - 2027-01-31\n\n- New."))
    );
}

#[test]
fn cargo_accepts_the_lock_file_of_a_release() {
    let copy = copy_of_repository();
    let members = ["bench", "crates", "interop", "xtask"].map(|it| repository().join(it));
    run(Command::new("cp").arg("-RP").args(members).arg(copy.path())).unwrap();
    prepare(copy.path(), later_version(), "2027-01-31").unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["update", "--workspace", "--locked", "--offline", "--quiet"]);
    run(cargo.current_dir(copy.path())).unwrap();
}

#[test]
fn rejected_release_changes_no_file() {
    let copy = copy_of_repository();
    let current = current_version(copy.path()).unwrap();
    let error_of = |new: &str| {
        run_command(copy.path(), new, || panic!("the tests ran"))
            .unwrap_err()
            .to_string()
    };
    assert!(error_of("v9").contains("is not a version"));
    assert!(error_of("0.9.0").contains("must be higher"));
    assert!(error_of(&current.to_string()).contains("must be higher"));
    assert!(error_of("99.0.0").contains("append /v99 to it"));

    let changelog = read(copy.path(), CHANGELOG)
        .unwrap()
        .replace(UNRELEASED, "\n");
    fs::write(copy.path().join(CHANGELOG), changelog).unwrap();
    assert!(error_of(&later_version().to_string()).contains("has no heading"));
    assert_version_everywhere(copy.path(), current);
}

#[test]
fn version_is_written_only_if_the_slow_tests_pass() {
    let (copy, new) = (copy_of_repository(), later_version());
    let current = current_version(copy.path()).unwrap();
    let error = run_command(copy.path(), &new.to_string(), || Ok(false)).unwrap_err();
    assert!(error.to_string().contains("cargo xtask test --slow"));
    assert_version_everywhere(copy.path(), current);
    run_command(copy.path(), &current.to_string(), || {
        panic!("the tests ran")
    })
    .unwrap_err();
    run_command(copy.path(), &new.to_string(), || Ok(true)).unwrap();
    assert_version_everywhere(copy.path(), new);
}
