//! The command lines and configurations of the S3 servers.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::ports::Ports;
use super::s3::{self, ACCESS_KEY, BUCKET, REGION, SECRET_KEY};
use crate::process;

/// The flags of SeaweedFS for its ports, that of the S3 API first.
const SEAWEEDFS_PORTS: [&str; 8] = [
    "s3.port",
    "s3.port.grpc",
    "master.port",
    "master.port.grpc",
    "volume.port",
    "volume.port.grpc",
    "filer.port",
    "filer.port.grpc",
];

/// An S3 server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageProgram {
    /// Stores a body whose SHA-256 digest is wrong, accepts any region, and creates a bucket at the first upload.
    /// After each start, it delays uploads for up to 20 seconds.
    SeaweedFs,
    /// Ignores the conditions of writes.
    Garage,
}

impl StorageProgram {
    /// The environment variable with the path of the program.
    pub(super) fn variable(self) -> &'static str {
        match self {
            StorageProgram::SeaweedFs => "TIDINGS_SEAWEEDFS",
            StorageProgram::Garage => "TIDINGS_GARAGE",
        }
    }

    /// The command that runs the server with its data in `folder`.
    pub(super) fn server(self, path: &Path, folder: &Path, ports: &Ports) -> Result<Command> {
        let mut command = self.command(path, folder);
        command.arg("server");
        match self {
            StorageProgram::SeaweedFs => {
                let flags = SEAWEEDFS_PORTS.iter().zip(ports.all());
                command
                    .args(["-s3", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"])
                    .args(["-master.telemetry=false", "-s3.port.iceberg=0"])
                    .args(["-master.volumeSizeLimitMB=256", "-volume.max=1000"])
                    .args(["-filer.localSocket=filer.sock", "-s3.localSocket=s3.sock"])
                    .args(flags.map(|(flag, port)| format!("-{flag}={port}")))
                    .env("AWS_ACCESS_KEY_ID", ACCESS_KEY)
                    .env("AWS_SECRET_ACCESS_KEY", SECRET_KEY);
            }
            StorageProgram::Garage => fs::write(folder.join("garage.toml"), garage_config(ports))?,
        }
        Ok(command)
    }

    /// Creates the bucket and its key on a running server.
    pub(super) fn create_bucket(self, path: &Path, folder: &Path, ports: &Ports) -> Result<()> {
        if self == StorageProgram::SeaweedFs {
            return s3::succeed(ports.s3(), "PUT", "", &[], b"").map(drop);
        }
        let garage = |arguments: &str| {
            let output = process::output(self.command(path, folder).args(arguments.split(' ')))?;
            let errors = String::from_utf8_lossy(&output.stderr);
            ensure!(output.status.success(), "garage {arguments}: {errors}");
            Ok(String::from_utf8(output.stdout)?)
        };
        let node = garage("node id --quiet")?;
        let (node, _) = node.split_once('@').context("Garage printed no node ID")?;
        for arguments in [
            format!("layout assign --zone a --capacity 100G {node}"),
            "layout apply --version 1".to_owned(),
            format!("key import --yes {ACCESS_KEY} {SECRET_KEY}"),
            format!("bucket create {BUCKET}"),
            format!("bucket allow --read --write {BUCKET} --key {ACCESS_KEY}"),
        ] {
            garage(&arguments)?;
        }
        Ok(())
    }

    /// Removes the sockets that SeaweedFS always creates in `/tmp`.
    pub(super) fn remove_leftovers(self, ports: &Ports) {
        if self != StorageProgram::SeaweedFs {
            return;
        }
        for (flag, port) in SEAWEEDFS_PORTS.iter().zip(ports.all()) {
            if let Some(part) = flag.strip_suffix(".port.grpc") {
                // The server may not have created it yet.
                let _ = fs::remove_file(format!("/tmp/seaweedfs-{part}-grpc-{port}.sock"));
            }
        }
    }

    /// Without the user's variables, which could name proxies, keys or collectors of telemetry.
    fn command(self, path: &Path, folder: &Path) -> Command {
        let mut command = Command::new(path);
        command.current_dir(folder).env_clear().env("HOME", folder);
        match self {
            StorageProgram::SeaweedFs => command.arg("-logtostderr=true"),
            StorageProgram::Garage => command.args(["--config", "garage.toml"]),
        };
        command
    }
}

fn garage_config(ports: &Ports) -> String {
    let s3 = ports.s3();
    let rpc = format!("127.0.0.1:{}", s3.port() + 1);
    format!(
        r#"metadata_dir = "metadata"
data_dir = "data"
db_engine = "sqlite"
replication_factor = 1
compression_level = "none"
rpc_bind_addr = "{rpc}"
rpc_public_addr = "{rpc}"
rpc_secret = "{SECRET_KEY}"

[s3_api]
s3_region = "{REGION}"
api_bind_addr = "{s3}"
"#
    )
}
