//! The program in the packages.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::platform::Platform;
use crate::commands::{output, run, succeeds, version};
use crate::workspace::Workspace;

/// The C library that the program is linked with, so that it runs on older systems than this one.
const GLIBC: &str = "2.28";

/// A program without debug information.
pub struct Program {
    pub path: PathBuf,
    pub platform: Platform,
    /// The oldest version of glibc that has all functions which the program uses; `None` without glibc.
    pub glibc: Option<(u32, u32)>,
}

/// Compiles the program as users get it. `flag` is an option of rustc for all crates.
pub fn compile(workspace: &Workspace, platform: &Platform, flag: Option<&str>) -> Result<PathBuf> {
    let mut cargo =
        workspace.cargo("rustc --locked --profile dist --package tidings --bin tidings".split(' '));
    // Cargo compiles everything again for a platform that it is given. Without one, the flag would apply to build
    // scripts, too.
    let names_target = platform.is_foreign() || platform.is_static() || flag.is_some();
    if names_target {
        cargo.args(["--target", &platform.triple]);
        set_linker(&mut cargo, platform);
    }
    if let Some(flag) = flag {
        let mut flags = std::env::var("RUSTFLAGS").unwrap_or_default();
        flags = flags.split_whitespace().collect::<Vec<_>>().join("\x1f");
        if !flags.is_empty() {
            flags.push('\x1f');
        }
        cargo.env("CARGO_ENCODED_RUSTFLAGS", flags + flag);
    }
    cargo.arg("--");
    if !platform.is_static() {
        match older_glibc(workspace, platform) {
            Ok(folder) => cargo.args(link_with(&folder)),
            Err(error) => {
                println!(
                    "the program will need the C library of this machine, or a newer one: {error:#}"
                );
                &mut cargo
            }
        };
    }
    run(&mut cargo).context("the build failed")?;
    let folder = if names_target { &platform.triple } else { "" };
    Ok(workspace.target(folder).join("dist/tidings"))
}

/// Selects the linker of another processor, unless the user has.
fn set_linker(cargo: &mut Command, platform: &Platform) {
    let triple = platform.triple.replace('-', "_").to_uppercase();
    let variable = format!("CARGO_TARGET_{triple}_LINKER");
    if platform.is_foreign() && std::env::var_os(&variable).is_none() {
        cargo.env(variable, platform.tool("gcc"));
    }
}

/// The folder with an older C library for the linker, from conda-forge.
fn older_glibc(workspace: &Workspace, platform: &Platform) -> Result<PathBuf> {
    let (name, processor) = match platform.architecture() {
        "amd64" => ("64", "x86_64"),
        _ => ("aarch64", "aarch64"),
    };
    let folder = workspace.target(&format!("tools/glibc-{processor}"));
    let system = folder.join(format!("{processor}-conda-linux-gnu/sysroot"));
    if !system.join("usr/lib64/libc.so").exists() {
        run(Command::new("micromamba")
            .args(["create", "--yes", "--quiet", "--no-deps", "--prefix"])
            .arg(&folder)
            .args(["--channel", "conda-forge"])
            .arg(format!("sysroot_linux-{name}={GLIBC}")))
        .with_context(|| format!("micromamba cannot install glibc {GLIBC} for the linker"))?;
    }
    Ok(system)
}

/// Options of rustc. Only the program itself is linked, so the libraries need not be compiled for them.
fn link_with(system: &Path) -> Vec<String> {
    let system = system.display();
    [
        format!("--sysroot={system}"),
        format!("-B{system}/usr/lib64"),
        format!("-L{system}/lib64"),
        format!("-L{system}/usr/lib64"),
        // This machine's libgcc_s uses functions of its own C library; so does every other machine's.
        "-Wl,--allow-shlib-undefined".to_owned(),
    ]
    .into_iter()
    .flat_map(|option| ["-C".to_owned(), format!("link-arg={option}")])
    .collect()
}

// === impl Program ===

impl Program {
    /// Copies a program into a new folder, without its debug information.
    pub fn stripped(binary: &Path, folder: &Path, platform: Platform) -> Result<Self> {
        if folder.exists() {
            std::fs::remove_dir_all(folder)?;
        }
        std::fs::create_dir_all(folder)?;
        let path = folder.join("tidings");
        run(Command::new(platform.tool("strip"))
            .arg("-o")
            .arg(&path)
            .arg(binary))
        .with_context(|| format!("cannot strip {}", binary.display()))?;
        let mut objdump = Command::new(platform.tool("objdump"));
        let mut symbols = output(objdump.arg("--dynamic-syms").arg(&path));
        if platform.is_static() {
            // objdump fails if there are none.
            symbols.get_or_insert_default();
        }
        let glibc = newest_glibc(&symbols.context("objdump cannot read the program")?);
        ensure!(
            glibc.is_none() || !platform.is_static(),
            "{} needs a C library: {} is not its platform",
            binary.display(),
            platform.triple
        );
        Ok(Self {
            path,
            platform,
            glibc,
        })
    }

    /// What it prints for `--version`, without its name and its commit.
    pub fn version(&self) -> Result<String> {
        let text = self.output(&["--version"])?;
        let version = text.trim().strip_prefix("tidings ");
        Ok(version
            .and_then(|version| version.split(' ').next())
            .with_context(|| format!("no version in {text:?}"))?
            .to_owned())
    }

    /// What it prints.
    pub fn output(&self, arguments: &[&str]) -> Result<String> {
        output(self.platform.command(&self.path, &[]).args(arguments))
            .with_context(|| format!("`tidings {}` failed", arguments.join(" ")))
    }

    /// Lets it write files.
    pub fn run(&self, arguments: &[&str], folder: &Path) -> Result<()> {
        let mut command = self.platform.command(&self.path, &[]);
        let worked = succeeds(command.args(arguments).arg(folder));
        ensure!(worked, "`tidings {}` failed", arguments.join(" "));
        Ok(())
    }

    /// The libraries that it loads, as absolute paths on its platform.
    pub fn libraries(&self) -> Vec<PathBuf> {
        if self.platform.is_static() {
            return Vec::new();
        }
        // `ldd` does the same, but not for other processors.
        let list = [("LD_TRACE_LOADED_OBJECTS", "1")];
        let text = output(&mut self.platform.command(&self.path, &list)).unwrap_or_default();
        library_paths(&text)
    }

    /// The systems on which it runs.
    pub fn systems(&self) -> String {
        match self.glibc {
            None => "every Linux".into(),
            Some((major, minor)) => format!("Linux with glibc {major}.{minor} or newer"),
        }
    }
}

/// The newest version in the output of `objdump --dynamic-syms`.
fn newest_glibc(symbols: &str) -> Option<(u32, u32)> {
    let versions = symbols.split("GLIBC_").skip(1);
    versions.filter_map(version).max()
}

/// The paths in the loader's list of libraries: `libm.so.6 => /lib/libm.so.6 (0x…)` or `/lib64/ld-linux-x86-64.so.2 (0x…)`.
fn library_paths(text: &str) -> Vec<PathBuf> {
    let paths = text.lines().filter_map(|line| {
        let path = line.rsplit("=>").next()?.split_whitespace().next()?;
        path.starts_with('/').then(|| path.into())
    });
    paths.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_glibc_is_compared_by_number() {
        let symbols = "0 DF *UND* 0 (GLIBC_2.9) poll\n0 DF *UND* 0 (GLIBC_2.28) fcntl64\n0 (GLIBC_2.2.5) read";
        assert_eq!(newest_glibc(symbols), Some((2, 28)));
        assert_eq!(newest_glibc("0 DF *UND* 0 (GCC_3.0) _Unwind_Resume"), None);
    }

    #[test]
    fn libraries_are_read_from_the_loader() {
        let text = "\tlinux-vdso.so.1 (0x1)\n\tlibm.so.6 => /lib/x/libm.so.6 (0x2)\n\t/lib64/ld.so.2 (0x3)";
        let paths = ["/lib/x/libm.so.6", "/lib64/ld.so.2"];
        assert_eq!(library_paths(text), paths.map(PathBuf::from));
        assert!(library_paths("\tstatically linked").is_empty());
    }
}
