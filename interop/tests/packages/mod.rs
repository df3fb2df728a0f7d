//! The packages of `cargo xtask dist`, and the `Dockerfile`: a small Linux system and a container run them as users would.
//!
//! Every agent runs in a network namespace of its own, so that it can use the ports of its default configuration.

mod dockerfile;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;
use tidings_interop::{installed_program, path_from_env, require_root, tidings};
use xtask::dist;
use xtask::workspace::Workspace;

/// Installs the packages, publishes and follows an event as the service would, and removes the packages again.
///
/// A script instead of systemd notes the commands that the packages give it.
const IN_CLEAN_SYSTEM: &str = r#"
ip link set lo up
cd "$1"
mount -t proc proc proc
run() { chroot . "$@"; }
mkdir -p run/systemd/system
printf '#!/bin/sh\necho "$@" >> /systemctl.log\n' > usr/bin/systemctl
chmod +x usr/bin/systemctl
has_stopped_service() {
    grep -qx "disable --now tidings.service" systemctl.log
    grep -qx "try-restart tidings.service" systemctl.log
    rm systemctl.log
}

run dpkg --install packages/tidings_*.deb
# The unit's directories.
mkdir var/lib/tidings run/tidings
chown 65534:65534 var/lib/tidings run/tidings
chroot --userspec 65534:65534 . tidings agent --config /etc/tidings &
agent=$!
until run tidings status; do kill -0 $agent; sleep 0.1; done
run tidings publish Deploy Started --key web
run tidings stream --topic Deploy --from beginning --count 1 --output json | grep '"Key":"web"'

run dpkg --install packages/tidings-compat_*.deb
run serf members
kill $agent
wait $agent

run dpkg --purge tidings-compat tidings
test ! -e usr/bin/tidings && test ! -e usr/bin/serf && test ! -e etc/tidings
test -e var/lib/tidings/history
has_stopped_service

# The names of the packages that they need are those of Red Hat.
rpm --root "$PWD" --install --nodeps packages/*.rpm
run serf version
run tidings config check --config /etc/tidings
rpm --root "$PWD" --upgrade --replacepkgs --nodeps packages/*.rpm
if grep disable systemctl.log; then exit 1; fi
rpm --root "$PWD" --erase tidings-compat tidings
test ! -e usr/bin/tidings && test ! -e usr/bin/serf && test ! -e etc/tidings && test ! -e usr/share/doc/tidings
test -e var/lib/tidings/history
has_stopped_service
"#;

/// Runs the image's command and its health check as the image's user, without anything from the host.
const IN_CONTAINER: &str = r#"
ip link set lo up
root=$1 user=$2
shift 2
cd /
enter() { env --ignore-environment /usr/sbin/chroot --userspec "$user" "$root" "$@"; }
# Not `enter`, which would be a process of its own.
env --ignore-environment /usr/sbin/chroot --userspec "$user" "$root" /usr/bin/tidings agent &
agent=$!
until enter "$@"; do kill -0 $agent; sleep 0.1; done
enter /usr/bin/tidings publish Deploy Started --key web
kill $agent
wait $agent
"#;

/// Answers as `tidings` does, but is small. The third argument is the folder for manual pages.
const SMALL_PROGRAM: &str = r#"
    #include <stdio.h>
    #include <sys/stat.h>
    #include <unistd.h>
    int main(int count, char **arguments) {
        if (count == 4)
            return mkdir(arguments[3], 0755) || chdir(arguments[3]) || !fopen("tidings.1", "w");
        puts("tidings 1.2.3 (0123456789ab)");
    }"#;

/// Compiles the small program in a folder.
fn small_program(folder: &Path, options: &[&str]) -> Result<PathBuf> {
    let (source, program) = (folder.join("small.c"), folder.join("small"));
    fs::write(&source, SMALL_PROGRAM)?;
    run(Command::new(path_from_env("TIDINGS_CC")?)
        .args(options)
        .arg(&source)
        .arg("-o")
        .arg(&program))?;
    Ok(program)
}

/// Packages of a program.
fn packages(program: &Path, options: &[&str]) -> Result<TempDir> {
    path_from_env("TIDINGS_NFPM")?;
    let folder = tempfile::tempdir()?;
    let binary = program.display().to_string();
    let out = folder.path().display().to_string();
    let arguments = [&["--binary", &binary, "--out", &out], options].concat();
    let arguments: Vec<_> = arguments.into_iter().map(str::to_owned).collect();
    dist::run_command(&Workspace::find()?, &arguments)?;
    Ok(folder)
}

/// Packages of the real program, which take long to compress. Tests that run at the same time share them.
fn real_packages() -> Result<Arc<TempDir>> {
    static SHARED: Mutex<Weak<TempDir>> = Mutex::new(Weak::new());
    let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
    let folder = match shared.upgrade() {
        Some(folder) => folder,
        None => Arc::new(packages(&tidings()?, &[])?),
    };
    *shared = Arc::downgrade(&folder);
    Ok(folder)
}

/// The file in a folder whose name ends like this.
fn find(folder: &Path, end: &str) -> Result<String> {
    let files =
        fs::read_dir(folder)?.filter_map(|file| Some(file.ok()?.path().display().to_string()));
    files
        .filter(|path| path.ends_with(end))
        .min()
        .with_context(|| format!("no file ends with {end}"))
}

/// Unpacks an archive into a folder.
fn unpack(archive: &str, folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    run(Command::new("tar").args(["-xf", archive, "-C"]).arg(folder))
}

/// Runs a shell script in new namespaces, which end with it.
fn run_isolated<S: AsRef<std::ffi::OsStr>>(script: &str, arguments: &[S]) -> Result<()> {
    installed_program("/usr/sbin/ip")?;
    run(Command::new("unshare")
        .args(["--net", "--mount", "--pid", "--fork", "--kill-child"])
        .args(["timeout", "120", "sh", "-exc", script, "sh"])
        .args(arguments))
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.stdin(Stdio::null()).output()?;
    let text = [output.stdout, output.stderr].concat();
    let text = String::from_utf8_lossy(&text);
    ensure!(output.status.success(), "{command:?} failed:\n{text}");
    Ok(())
}

/// The name of this Debian's or Ubuntu's release, such as `bookworm`: the program may need its libraries.
fn release_name() -> Result<String> {
    let text = fs::read_to_string("/etc/os-release")?;
    let mut lines = text.lines();
    let name = lines.find_map(|line| line.strip_prefix("VERSION_CODENAME="));
    Ok(name.unwrap_or("stable").to_owned())
}

/// Installs the `.deb` and the `.rpm`, publishes and follows as the service would, upgrades, and removes them.
#[test]
fn linux_packages_run_on_a_clean_system() -> Result<()> {
    require_root()?;
    let mmdebstrap = installed_program("/usr/bin/mmdebstrap")?;
    installed_program("/usr/bin/rpm")?;
    let packages = real_packages()?;
    let root = tempfile::tempdir()?;
    // With mounts of its own, it leaves none in the folder if it is killed.
    run(Command::new("unshare")
        .arg("--mount")
        .arg(mmdebstrap)
        .args(["--variant=essential", &release_name()?])
        .arg(root.path()))?;
    fs::create_dir(root.path().join("packages"))?;
    for package in fs::read_dir(packages.path())? {
        let package = package?;
        let name = package.file_name();
        let is_package = |end| name.to_string_lossy().ends_with(end);
        if is_package(".deb") || is_package(".rpm") {
            fs::copy(package.path(), root.path().join("packages").join(name))?;
        }
    }
    run_isolated(IN_CLEAN_SYSTEM, &[root.path()])
}

/// An unpacked container image with one layer.
struct Image {
    /// The configuration of its containers.
    config: Value,
    /// Its file system.
    root: PathBuf,
}

impl Image {
    /// Unpacks a file in the format of `docker save` into a folder.
    fn unpack(archive: &str, folder: &Path) -> Result<Image> {
        unpack(archive, folder)?;
        let read = |name: &str| -> Result<Value> {
            Ok(serde_json::from_slice(&fs::read(folder.join(name))?)?)
        };
        let manifest = read("manifest.json")?;
        let config = read(manifest[0]["Config"].as_str().context("no configuration")?)?;
        let root = folder.join("root");
        let layer = manifest[0]["Layers"][0].as_str().context("no layer")?;
        unpack(&folder.join(layer).display().to_string(), &root)?;
        let config = config["config"].clone();
        Ok(Image { config, root })
    }

    /// Runs its command and its health check as its user.
    fn run(&self) -> Result<()> {
        let config = &self.config;
        assert_eq!(config["Entrypoint"][0], "/usr/bin/tidings");
        assert_eq!(config["Cmd"][0], "agent");
        let user = config["User"].as_str().context("no user")?;
        let mut arguments = vec![self.root.display().to_string(), user.to_owned()];
        let health = config["Healthcheck"]["Test"]
            .as_array()
            .context("no health check")?;
        arguments.extend(
            health
                .iter()
                .skip(1)
                .filter_map(|it| Some(it.as_str()?.to_owned())),
        );
        run_isolated(IN_CONTAINER, &arguments)
    }
}

#[test]
fn image_runs_without_its_host() -> Result<()> {
    require_root()?;
    let packages = real_packages()?;
    let folder = tempfile::tempdir()?;
    Image::unpack(&find(packages.path(), "-image.tar")?, folder.path())?.run()
}

#[test]
fn same_program_gives_the_same_packages() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let program = small_program(folder.path(), &[])?;
    let sums = || -> Result<String> {
        let packages = packages(&program, &[])?;
        Ok(fs::read_to_string(packages.path().join("SHA256SUMS"))?)
    };
    let first = sums()?;
    assert!(first.contains("tidings-1.2.3-1."), "{first}");
    assert_eq!(first, sums()?);
    Ok(())
}

#[test]
fn static_program_is_packaged_without_libraries() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let program = small_program(folder.path(), &["-static"])?;
    let platform = format!("{}-unknown-linux-musl", std::env::consts::ARCH);
    let packages = packages(&program, &["--target", &platform])?;
    let sums = fs::read_to_string(packages.path().join("SHA256SUMS"))?;
    assert!(sums.contains("-static.tar.gz"), "{sums}");
    assert!(!sums.contains(".deb") && !sums.contains(".rpm"), "{sums}");

    let image = find(packages.path(), "-image.tar")?;
    let (layer, root) = (folder.path().join("layer"), folder.path().join("root"));
    unpack(&image, &layer)?;
    unpack(&layer.join("layer.tar.gz").display().to_string(), &root)?;
    assert!(root.join("usr/bin/tidings").exists());
    assert!(!root.join("lib").exists() && !root.join("lib64").exists());
    Ok(())
}
