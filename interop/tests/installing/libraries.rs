//! The libraries in `sdk/`.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tidings_interop::{installed_program, unused_address, unused_ip};

use super::readme::Readme;
use super::repository::{Repository, VERSION};

const GO_MODULE: &str = "tidings.example/tidings.git/sdk/go";

/// The folder of a user's project, and the README of a library. `origin` in the folder is the repository.
fn project(library: &str) -> Result<(TempDir, Readme)> {
    // npm names a project after its folder, and rejects a name that begins with a dot.
    let folder = TempDir::with_prefix("project-")?;
    let repository = Repository::create(&folder.path().join("origin"))?;
    Ok((folder, Readme::read(library, &repository)?))
}

fn check_contains(file: &Path, expected: &str) -> Result<()> {
    let text = fs::read_to_string(file)?;
    ensure!(
        text.contains(expected),
        "{} lacks {expected:?}:\n{text}",
        file.display()
    );
    Ok(())
}

/// The README builds the library first, and then installs it with another prefix.
#[test]
fn c_library_is_installed_with_make() -> Result<()> {
    installed_program("/usr/bin/pkg-config")?;
    let (folder, readme) = project("sdk/c")?;
    let home = folder.path();
    readme.check_output(
        readme
            .shell(home, "first.c", "TIDINGS_CC")?
            .env("HOME", home),
    )?;
    let description = home.join(".local/lib/pkgconfig/tidings.pc");
    let paths = format!("prefix={0}/.local\nlibdir={0}/.local/lib\n", home.display());
    check_contains(&description, &paths)?;
    check_contains(&description, &format!("Version: {VERSION}\n"))
}

#[test]
fn python_library_is_installed_with_pip() -> Result<()> {
    let (folder, mut readme) = project("sdk/python")?;
    // A virtual environment would take seconds to create.
    readme.installation = readme
        .installation
        .replace("pip install", "pip install --target installed");
    let installed = folder.path().join("installed");
    readme.check_output(
        readme
            .shell(folder.path(), "first.py", "TIDINGS_PYTHON")?
            .env("PYTHONPATH", &installed)
            .env("PIP_DISABLE_PIP_VERSION_CHECK", "1")
            // As on a terminal.
            .env("PYTHONUNBUFFERED", "1"),
    )?;
    let metadata = installed.join(format!("tidings-{VERSION}.dist-info/METADATA"));
    check_contains(&metadata, "Name: tidings\n")
}

#[test]
fn typescript_library_is_installed_with_npm() -> Result<()> {
    let (folder, readme) = project("sdk/typescript")?;
    readme.check_output(
        readme
            .shell(folder.path(), "first.mjs", "TIDINGS_NODE")?
            .env("npm_config_cache", folder.path().join("cache"))
            .env("npm_config_audit", "false")
            .env("npm_config_update_notifier", "false"),
    )?;
    let package = folder.path().join("node_modules/tidings");
    check_contains(
        &package.join("package.json"),
        &format!("\"version\": \"{VERSION}\""),
    )?;
    check_contains(&package.join("sdk/typescript/dist/index.d.ts"), "Client")
}

#[test]
fn go_library_is_fetched_by_its_module_path_and_tag() -> Result<()> {
    let (folder, readme) = project("sdk/go")?;
    check_go_program(
        folder.path(),
        &readme,
        &format!("require {GO_MODULE} v{VERSION}"),
    )
}

/// Before 1.0.0, the module's path was `tidings`. `interop/client-drivers/go` uses that path with a checkout.
#[test]
fn go_program_with_the_released_import_path_needs_no_change() -> Result<()> {
    let (folder, mut readme) = project("sdk/go")?;
    readme.program = readme.program.replace(GO_MODULE, "tidings");
    readme.installation = readme.installation.replace(
        &format!("go get {GO_MODULE}@latest"),
        &format!("go mod edit -require=tidings@v0.1.0 -replace=tidings={GO_MODULE}@v{VERSION}; go mod tidy"),
    );
    check_go_program(folder.path(), &readme, "require tidings v0.1.0")
}

/// Follows the README with settings and a cache of modules of its own, and then looks for a line in `go.mod`.
fn check_go_program(folder: &Path, readme: &Readme, requirement: &str) -> Result<()> {
    let program = folder.join("program");
    fs::create_dir(&program)?;
    // Go also asks the host of a module path whether it has a module. A proxy that does not exist keeps that local.
    let no_proxy = format!("http://{}", unused_address(unused_ip())?);
    readme.check_output(
        readme
            .shell(&program, "main.go", "TIDINGS_GO")?
            .env("GIT_CONFIG_GLOBAL", folder.join("gitconfig"))
            .env("GOENV", folder.join("goenv"))
            .env_remove("GOPRIVATE")
            .env("HTTPS_PROXY", no_proxy)
            .env("GOFLAGS", "-modcacherw")
            .env("GOMODCACHE", folder.join("modules"))
            .env("GOTMPDIR", folder),
    )?;
    check_contains(&program.join("go.mod"), requirement)
}
