//! `cargo xtask dist`: packages of the program, for every way of installing it.
//!
//! The same sources and the same machine give the same bytes: all files have one time, and are sorted by name.

mod contents;
mod image;
mod licences;
mod linux_packages;
mod platform;
mod profile;
mod program;
mod sbom;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, Result, bail, ensure};

use crate::commands::{output, run};
use crate::workspace::Workspace;
use contents::Contents;
use platform::Platform;
use program::Program;

/// Writes `.deb` and `.rpm` from one description, without programs of the distributions.
pub(crate) const NFPM: &str = "github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0";

const USAGE: &str = "usage: cargo xtask dist [--target TRIPLE] [--profile FILE | --no-profile | --binary FILE] [--out DIR]

  --target TRIPLE another platform, such as aarch64-unknown-linux-gnu or x86_64-unknown-linux-musl
  --profile FILE  optimize the program with this profile, instead of recording one
  --no-profile    compile only once, for a program that needs more CPU time
  --binary FILE   package this program instead of compiling one
  --out DIR       where to put the packages (default: target/dist/packages)";

/// What the command line asks for.
#[derive(Debug, Default, PartialEq)]
struct Options {
    target: Option<String>,
    profile: Option<PathBuf>,
    no_profile: bool,
    binary: Option<PathBuf>,
    out: Option<PathBuf>,
}

/// What all packages have in common.
struct Release {
    /// Such as `1.0.0`.
    version: String,
    /// As Debian and container images name it: `amd64`.
    architecture: &'static str,
    /// The time of every file, in seconds since 1970.
    time: String,
}

/// Builds the program and all packages of it.
pub fn run_command(workspace: &Workspace, arguments: &[String]) -> Result<ExitCode> {
    let options = Options::parse(arguments)?;
    ensure!(cfg!(target_os = "linux"), "packages are built on Linux");
    let platform = Platform::parse(options.target)?;
    let out = options
        .out
        .unwrap_or_else(|| workspace.target("dist/packages"));
    std::fs::create_dir_all(&out).with_context(|| format!("cannot create {}", out.display()))?;
    let out = std::path::absolute(out)?;

    let binary = match options.binary {
        Some(binary) => std::path::absolute(binary)?,
        None => {
            let profile = match options.profile {
                // This machine cannot run the program at its usual speed.
                None if options.no_profile || platform.is_foreign() => None,
                None => Some(profile::record(workspace, &platform)?),
                given => given,
            };
            if let Some(profile) = &profile {
                println!("optimizing with the profile {}", profile.display());
            }
            let flag = profile.as_deref().map(profile::usage).transpose()?;
            program::compile(workspace, &platform, flag.as_deref())?
        }
    };
    let folder = out.join(".contents");
    let program = Program::stripped(&binary, &folder, platform)?;
    let release = Release {
        version: program.version()?,
        architecture: program.platform.architecture(),
        time: source_time(workspace)?,
    };
    let mut name = format!("tidings-{}-linux-{}", release.version, release.architecture);
    if program.platform.is_static() {
        name += "-static";
    }
    let crates = sbom::linked_crates(workspace, &program.platform)?;
    let contents = Contents::collect(workspace, &program, &crates)?;

    let mut packages = vec![
        archive(&contents, &release, &out, &name)?,
        image::write(&program, &release, &out, &name)?,
        sbom::write(&crates, &release, &out, &name)?,
    ];
    // Debian and Red Hat have a C library.
    if !program.platform.is_static() {
        packages.extend(linux_packages::write(
            workspace, &contents, &program, &release, &out,
        )?);
    }
    std::fs::remove_dir_all(&folder)?;
    write_checksums(&out, &mut packages)?;

    println!("tidings {} for {}:", release.version, program.systems());
    for package in &packages {
        println!("  {}", out.join(package).display());
    }
    Ok(ExitCode::SUCCESS)
}

// === impl Options ===

impl Options {
    fn parse(arguments: &[String]) -> Result<Self> {
        let mut options = Self::default();
        let mut arguments = arguments.iter();
        while let Some(flag) = arguments.next() {
            let mut value = || {
                let value = arguments.next().cloned();
                value.with_context(|| format!("{flag} needs a value\n\n{USAGE}"))
            };
            match flag.as_str() {
                "--target" => options.target = Some(value()?),
                "--profile" => options.profile = Some(value()?.into()),
                "--no-profile" => options.no_profile = true,
                "--binary" => options.binary = Some(value()?.into()),
                "--out" => options.out = Some(value()?.into()),
                _ => bail!("unknown argument {flag:?}\n\n{USAGE}"),
            }
        }
        Ok(options)
    }
}

/// `SOURCE_DATE_EPOCH` (see reproducible-builds.org), or the time of the last commit.
fn source_time(workspace: &Workspace) -> Result<String> {
    let time = match std::env::var("SOURCE_DATE_EPOCH") {
        Ok(time) => time,
        Err(_) => output(Command::new("git").current_dir(workspace.root()).args([
            "log",
            "-1",
            "--format=%ct",
        ]))
        .context("git knows no commit here: set SOURCE_DATE_EPOCH to the time of the sources")?,
    };
    ensure!(
        time.parse::<u32>().is_ok(),
        "SOURCE_DATE_EPOCH is {time:?}, which is not a number of seconds since 1970"
    );
    Ok(time)
}

/// A tar command whose result depends only on the names, modes and bytes of the files.
fn tar(mode: &str, file: &Path, release: &Release) -> Command {
    let mut tar = Command::new("tar");
    tar.args([
        "--format=gnu",
        "--sort=name",
        "--numeric-owner",
        "--mode=u=rwX,go=rX",
    ]);
    tar.arg(format!("--mtime=@{}", release.time));
    tar.arg(mode).arg("--file").arg(file);
    tar
}

/// Compresses `FILE` to `FILE.gz`, without its name and time.
fn gzip(file: &Path) -> Result<()> {
    run(Command::new("gzip")
        .args(["--no-name", "--force"])
        .arg(file))
}

/// The archive for every Linux: the program with everything that belongs to it.
fn archive(contents: &Contents, release: &Release, out: &Path, name: &str) -> Result<String> {
    let file = out.join(format!("{name}.tar"));
    run(tar("--create", &file, release)
        .args(["--owner=0", "--group=0", "--exclude=./packaging"])
        .arg(format!("--transform=s,^\\.,{name},"))
        .arg("--directory")
        .arg(&contents.folder)
        .arg("."))?;
    gzip(&file)?;
    Ok(format!("{name}.tar.gz"))
}

/// Writes `SHA256SUMS`, as `sha256sum --check` reads it.
fn write_checksums(out: &Path, packages: &mut Vec<String>) -> Result<()> {
    packages.sort();
    let sums = output(Command::new("sha256sum").current_dir(out).args(&*packages))
        .context("cannot run sha256sum")?;
    std::fs::write(out.join("SHA256SUMS"), sums + "\n")?;
    packages.push("SHA256SUMS".into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_have_values() {
        let parse = |line: &str| {
            let arguments: Vec<_> = line.split_whitespace().map(str::to_owned).collect();
            Options::parse(&arguments).map_err(|error| error.to_string())
        };
        let options = parse("--out a --binary b --no-profile --target c").unwrap();
        assert_eq!(options.target.as_deref(), Some("c"));
        assert_eq!(options.out, Some("a".into()));
        assert_eq!(options.binary, Some("b".into()));
        assert!(options.no_profile);
        assert!(
            parse("--out")
                .unwrap_err()
                .starts_with("--out needs a value")
        );
        assert!(parse("a").unwrap_err().starts_with("unknown argument"));
    }
}
