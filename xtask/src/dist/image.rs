//! The container image: the program, the libraries that it loads, and the CA certificates.
//!
//! The file has the format of `docker save`. Podman reads OCI archives too, but would ignore the health check in them.
//! The layer is compressed, not the file: not every program reads compressed files.
//!
//! The repository's `Dockerfile` builds the same image from the sources. A test compares the two, so change both.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::{Value, json};

use super::program::Program;
use super::{Release, gzip, tar};
use crate::commands::{output, run};

/// User and group of the agent. No system has an account with this number.
const USER: &str = "65532";
/// Directories that belong to this user: data, and the socket for events of local programs.
const DIRECTORIES: [&str; 2] = ["var/lib/tidings", "run/tidings"];
/// Where distributions have their list of CA certificates. The first is where the program finds it.
const CERTIFICATES: [&str; 3] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
];
/// glibc before 2.34 loads these to resolve host names.
const RESOLVERS: [&str; 3] = ["libnss_files.so.2", "libnss_dns.so.2", "libresolv.so.2"];

/// Writes the image, and returns the name of its file.
pub fn write(program: &Program, release: &Release, out: &Path, name: &str) -> Result<String> {
    let folder = out.join(".image");
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    let root = folder.join("root");
    collect(program, &root)?;
    let layer = folder.join("layer.tar");
    write_layer(&root, &layer, release)?;
    let digest = sha256(&layer)?;
    gzip(&layer)?;

    let config = serde_json::to_vec(&config(&digest, release)?)?;
    fs::write(folder.join("config"), config)?;
    let config = format!("{}.json", sha256(&folder.join("config"))?);
    fs::rename(folder.join("config"), folder.join(&config))?;
    let manifest = json!([{
        "Config": config,
        "RepoTags": [format!("tidings:{}", release.version)],
        "Layers": ["layer.tar.gz"],
    }]);
    fs::write(folder.join("manifest.json"), serde_json::to_vec(&manifest)?)?;

    let file = out.join(format!("{name}-image.tar"));
    run(tar("--create", &file, release)
        .args(["--owner=0", "--group=0", "--directory"])
        .arg(&folder)
        .args([&config, "layer.tar.gz", "manifest.json"]))?;
    fs::remove_dir_all(&folder)?;
    Ok(format!("{name}-image.tar"))
}

/// Copies the files of the image into a folder.
fn collect(program: &Program, root: &Path) -> Result<()> {
    let add = |from: &Path, to: &Path| -> Result<()> {
        let to = inside(root, to);
        fs::create_dir_all(to.parent().context("the file is in a folder")?)?;
        fs::copy(from, to).with_context(|| format!("cannot copy {}", from.display()))?;
        Ok(())
    };
    add(&program.path, Path::new("usr/bin/tidings"))?;
    let libraries = program.platform.libraries();
    for library in with_resolvers(program.libraries(), &libraries) {
        add(&inside(&libraries, &library), &library)?;
    }
    let certificates = CERTIFICATES.iter().map(Path::new).find(|it| it.exists());
    let certificates =
        certificates.context("this machine has no CA certificates: install ca-certificates")?;
    add(certificates, Path::new(CERTIFICATES[0]))?;

    let user = format!("tidings:x:{USER}:{USER}::/var/lib/tidings:/sbin/nologin\n");
    fs::write(
        root.join("etc/passwd"),
        format!("root:x:0:0::/:/sbin/nologin\n{user}"),
    )?;
    fs::write(
        root.join("etc/group"),
        format!("root:x:0:\ntidings:x:{USER}:\n"),
    )?;
    fs::write(root.join("etc/nsswitch.conf"), "hosts: files dns\n")?;
    fs::create_dir(root.join("tmp"))?;
    for directory in DIRECTORIES {
        fs::create_dir_all(root.join(directory))?;
    }
    Ok(())
}

/// An absolute path within another root.
fn inside(root: &Path, path: &Path) -> PathBuf {
    root.join(path.strip_prefix("/").unwrap_or(path))
}

/// The libraries, and those next to the C library that it loads later. `root` has the files.
fn with_resolvers(mut libraries: Vec<PathBuf>, root: &Path) -> Vec<PathBuf> {
    let libc = libraries.iter().find(|it| it.ends_with("libc.so.6"));
    if let Some(folder) = libc.and_then(|it| it.parent()).map(Path::to_path_buf) {
        let resolvers = RESOLVERS.iter().map(|name| folder.join(name));
        libraries.extend(resolvers.filter(|it| inside(root, it).exists()));
    }
    libraries
}

fn write_layer(root: &Path, layer: &Path, release: &Release) -> Result<()> {
    let mut files = tar("--create", layer, release);
    files
        .args(["--owner=0", "--group=0", "--directory"])
        .arg(root);
    files.args(DIRECTORIES.map(|directory| format!("--exclude={directory}")));
    run(files.args(
        ["etc", "lib", "lib64", "run", "usr", "var"]
            .iter()
            .filter(|it| root.join(it).exists()),
    ))?;
    run(tar("--append", layer, release)
        .args([format!("--owner={USER}"), format!("--group={USER}")])
        .arg("--directory")
        .arg(root)
        .args(DIRECTORIES)
        .arg("tmp"))
}

/// The configuration of containers, in the format of Docker and OCI.
fn config(layer: &str, release: &Release) -> Result<Value> {
    const SECOND: u64 = 1_000_000_000;
    let created = output(
        Command::new("date")
            .args(["--utc", "+%FT%TZ", "--date"])
            .arg(format!("@{}", release.time)),
    )
    .context("cannot run date")?;
    Ok(json!({
        "created": created,
        "architecture": release.architecture,
        "os": "linux",
        "config": {
            "User": format!("{USER}:{USER}"),
            "Env": ["PATH=/usr/bin"],
            "Entrypoint": ["/usr/bin/tidings"],
            "Cmd": ["agent"],
            "WorkingDir": "/var/lib/tidings",
            "Volumes": { "/var/lib/tidings": {} },
            "ExposedPorts": { "7480/tcp": {}, "7481/tcp": {}, "7946/tcp": {}, "7946/udp": {} },
            "StopSignal": "SIGTERM",
            "Healthcheck": {
                "Test": ["CMD", "/usr/bin/tidings", "status", "--ready"],
                "Interval": 30 * SECOND,
                "Timeout": 10 * SECOND,
                "StartPeriod": 60 * SECOND,
                "Retries": 3,
            },
            "Labels": {
                "org.opencontainers.image.title": "tidings",
                "org.opencontainers.image.version": release.version,
                "org.opencontainers.image.licenses": "MIT OR Apache-2.0",
            },
        },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{layer}")] },
        "history": [{ "created": created, "created_by": "cargo xtask dist" }],
    }))
}

fn sha256(file: &Path) -> Result<String> {
    let line = output(Command::new("sha256sum").arg(file)).context("cannot run sha256sum")?;
    let digest = line.split_whitespace().next();
    Ok(digest.context("sha256sum prints no digest")?.to_owned())
}
