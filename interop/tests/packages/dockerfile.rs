//! Builds the `Dockerfile` with Buildah. `build_image.sh` replaces Rust's image, so that nothing is pulled or compiled.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tidings_interop::{installed_program, require_root, tidings};
use xtask::workspace::Workspace;

use super::{Image, find, packages, run, run_isolated, small_program};

/// The parts of an image's configuration that decide how its containers run.
const SETTINGS: [&str; 9] = [
    "Cmd",
    "Entrypoint",
    "Env",
    "ExposedPorts",
    "Healthcheck",
    "StopSignal",
    "User",
    "Volumes",
    "WorkingDir",
];
/// Files that have the same text in both images.
const SAME_FILES: [&str; 3] = ["etc/group", "etc/nsswitch.conf", "etc/passwd"];

#[test]
fn dockerfile_builds_an_image_like_that_of_dist() -> Result<()> {
    require_root()?;
    installed_program("/usr/bin/buildah")?;
    let repository = Workspace::find()?.root().canonicalize()?;
    let program = tidings()?.canonicalize()?;
    let folder = tempfile::tempdir()?;
    let folder = folder.path();
    let packages = packages(&small_program(folder, &[])?, &[])?;
    let of_dist = Image::unpack(&find(packages.path(), "-image.tar")?, &folder.join("dist"))?;

    let arguments = [repository.as_path(), program.as_path(), folder];
    run_isolated(include_str!("build_image.sh"), &arguments)?;
    check_context(&folder.join("context"), &repository, &program)?;

    let archive = folder.join("image.tar").display().to_string();
    let image = Image::unpack(&archive, &folder.join("built"))?;
    for setting in SETTINGS {
        assert_eq!(image.config[setting], of_dist.config[setting], "{setting}");
    }
    assert_eq!(owners(&image.root)?, owners(&of_dist.root)?);
    for file in SAME_FILES {
        let read = |image: &Image| fs::read_to_string(image.root.join(file));
        assert_eq!(read(&image)?, read(&of_dist)?, "{file}");
    }
    image.run()
}

/// Checks that the files which `.dockerignore` leaves are enough to compile the program.
fn check_context(context: &Path, repository: &Path, program: &Path) -> Result<()> {
    // Reads all manifests, and compares them with the lock file.
    run(Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--offline", "--package", "tidings"])
        .args(["--edges", "normal,build"])
        .current_dir(context))?;

    // Cargo lists all files that the compiler has read as a rule for `make`.
    let list = program.with_extension("d");
    let rule = fs::read_to_string(&list)
        .with_context(|| format!("cannot read {}: run `cargo build`", list.display()))?;
    let rule = rule.replace("\\ ", "\0");
    let mut checked = 0;
    for source in rule.split_whitespace().skip(1) {
        let source = Path::new(&source.replace('\0', " ")).canonicalize();
        // Git removes some of the files that the build script watches.
        let Ok(source) = source else { continue };
        let Ok(source) = source.strip_prefix(repository) else {
            continue;
        };
        if source.starts_with(".git") || source.starts_with("target") {
            continue;
        }
        ensure!(
            context.join(source).exists(),
            "the build needs {}: add it to .dockerignore",
            source.display()
        );
        checked += 1;
    }
    ensure!(checked > 100, "{} has too few sources", list.display());

    let has_head = |root: &Path| root.join(".git/HEAD").exists();
    assert_eq!(has_head(context), has_head(repository));
    ensure!(
        !context.join(".git/config").exists(),
        "the build gets git's configuration, which can contain a password"
    );
    Ok(())
}

/// The user and the group of each file and folder, except for the libraries, which depend on the program.
fn owners(root: &Path) -> Result<BTreeMap<PathBuf, (u32, u32)>> {
    let mut owners = BTreeMap::new();
    for path in glob::glob(&format!("{}/**/*", root.display()))? {
        let path = path?;
        let name = path.strip_prefix(root)?;
        if !["lib", "lib64", "usr/lib"]
            .iter()
            .any(|it| name.starts_with(it))
        {
            let metadata = fs::symlink_metadata(&path)?;
            owners.insert(name.to_owned(), (metadata.uid(), metadata.gid()));
        }
    }
    Ok(owners)
}
