use std::fs::{OpenOptions, Permissions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use serde::Serialize;

/// The addresses of an agent, for other programs on this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Listening {
    /// The address of the HTTP API.
    pub http: SocketAddr,
    /// Whether the HTTP API uses TLS, so that its addresses begin with `https://`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub https: bool,
    /// The address that serves only inboxes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inboxes: Option<SocketAddr>,
    /// Address for other servers, if the agent is a server of a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer: Option<SocketAddr>,
    /// Address for gossip, over UDP and TCP.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gossip: Option<SocketAddr>,
    /// Address of the RPC interface for the `serf` command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serf_rpc: Option<SocketAddr>,
    /// Unix sockets at which local programs publish events.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sockets: Vec<PathBuf>,
    /// Addresses for events of Gluster's daemons.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gluster: Vec<SocketAddr>,
    /// Id of the agent's process.
    pub pid: u32,
    /// Name of the node.
    pub node: String,
}

impl Listening {
    /// The addresses of this process while it has only the HTTP API.
    pub(crate) fn new(node: &str, http: SocketAddr, https: bool) -> Listening {
        Listening {
            http,
            https,
            inboxes: None,
            peer: None,
            gossip: None,
            serf_rpc: None,
            sockets: Vec::new(),
            gluster: Vec::new(),
            pid: std::process::id(),
            node: node.to_owned(),
        }
    }

    /// The URL of the HTTP API.
    pub fn url(&self) -> String {
        let scheme = if self.https { "https" } else { "http" };
        format!("{scheme}://{}", self.http)
    }
}

/// Name of the file in the data directory.
pub const LISTENING_FILE: &str = "listening.json";

/// A file that occupies the space for the next `listening.json`, in case the disk is full then.
pub(crate) const SPARE_FILE: &str = "listening.spare";
/// More than the content, so that a file system allocates a block.
const SPARE_BYTES: usize = 4096;

/// The file `listening.json`, which exists as long as this value.
///
/// A rename puts it in place, so that readers never see a part of it. After a crash, the file remains: it is
/// stale if its `pid` belongs to no process, or to another program.
#[derive(Debug)]
pub(crate) struct ListeningFile {
    path: PathBuf,
    /// Where to put it instead of removing it, if it occupies the spare file.
    spare: Option<PathBuf>,
}

impl ListeningFile {
    /// Writes the file. On a full disk, it takes the place of the spare file.
    pub(crate) fn write(data_dir: &Path, listening: &Listening) -> io::Result<ListeningFile> {
        let text = serde_json::to_string(listening)? + "\n";
        match write_new(data_dir, &text) {
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                write_over_spare(data_dir, &text)
            }
            written => written,
        }
    }
}

fn write_new(data_dir: &Path, text: &str) -> io::Result<ListeningFile> {
    let path = data_dir.join(LISTENING_FILE);
    let mut file = tempfile::Builder::new()
        .prefix("listening-")
        // After a crash, the store removes files with this suffix.
        .suffix(".tmp")
        .tempfile_in(data_dir)?;
    file.write_all(text.as_bytes())?;
    file.as_file().set_permissions(permissions())?;
    file.persist(&path).map_err(|error| error.error)?;
    let spare = data_dir.join(SPARE_FILE);
    if !spare.exists() && std::fs::write(&spare, vec![b' '; SPARE_BYTES]).is_err() {
        // An incomplete one is of no use.
        let _ = std::fs::remove_file(&spare);
    }
    Ok(ListeningFile { path, spare: None })
}

/// Writes the file without using more space on the disk.
fn write_over_spare(data_dir: &Path, text: &str) -> io::Result<ListeningFile> {
    let (path, spare) = (data_dir.join(LISTENING_FILE), data_dir.join(SPARE_FILE));
    if !spare.exists() {
        // The file of an agent that has crashed on the full disk.
        std::fs::rename(&path, &spare)?;
    }
    let mut file = OpenOptions::new().write(true).open(&spare)?;
    file.write_all(text.as_bytes())?;
    file.set_len(text.len() as u64)?;
    file.set_permissions(permissions())?;
    std::fs::rename(&spare, &path)?;
    Ok(ListeningFile {
        path,
        spare: Some(spare),
    })
}

/// The port is not secret. The permissions of the directory decide who can read the file.
fn permissions() -> Permissions {
    Permissions::from_mode(0o644)
}

impl Drop for ListeningFile {
    fn drop(&mut self) {
        let removed = match &self.spare {
            Some(spare) => std::fs::rename(&self.path, spare),
            None => std::fs::remove_file(&self.path),
        };
        if let Err(error) = removed {
            tracing::warn!(path = %self.path.display(), %error, "cannot remove listening.json");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_complete_and_removed_on_drop() {
        let dir = tempfile::tempdir().unwrap();
        let listening = Listening {
            http: SocketAddr::from(([127, 0, 0, 1], 7480)),
            https: false,
            inboxes: None,
            peer: None,
            gossip: None,
            serf_rpc: None,
            sockets: Vec::new(),
            gluster: Vec::new(),
            pid: 42,
            node: "n1".to_owned(),
        };
        // A file that remained after a crash is replaced.
        std::fs::write(dir.path().join(LISTENING_FILE), "{\"http\"").unwrap();
        let file = ListeningFile::write(dir.path(), &listening).unwrap();
        let text = std::fs::read_to_string(dir.path().join(LISTENING_FILE)).unwrap();
        assert_eq!(
            text,
            "{\"http\":\"127.0.0.1:7480\",\"pid\":42,\"node\":\"n1\"}\n"
        );
        let names = || {
            let entries = std::fs::read_dir(dir.path()).unwrap();
            let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name()).collect();
            names.sort();
            names
        };
        assert_eq!(names(), [LISTENING_FILE, SPARE_FILE]);
        drop(file);
        assert_eq!(names(), [SPARE_FILE]);
        for left_by_a_crash in [false, true] {
            let file = write_over_spare(dir.path(), &text).unwrap();
            let found = std::fs::read_to_string(dir.path().join(LISTENING_FILE)).unwrap();
            assert_eq!(found, text);
            assert_eq!(names(), [LISTENING_FILE]);
            match left_by_a_crash {
                false => std::mem::forget(file),
                true => drop(file),
            }
        }
        assert_eq!(names(), [SPARE_FILE]);
        let server = Listening {
            https: true,
            peer: Some(SocketAddr::from(([127, 0, 0, 1], 7481))),
            gossip: Some(SocketAddr::from(([127, 0, 0, 1], 7946))),
            ..listening
        };
        assert_eq!(server.url(), "https://127.0.0.1:7480");
        let file = ListeningFile::write(dir.path(), &server).unwrap();
        let text = std::fs::read_to_string(dir.path().join(LISTENING_FILE)).unwrap();
        assert_eq!(
            text,
            "{\"http\":\"127.0.0.1:7480\",\"https\":true,\"peer\":\"127.0.0.1:7481\",\"gossip\":\"127.0.0.1:7946\",\"pid\":42,\"node\":\"n1\"}\n"
        );
        drop(file);
        assert_eq!(names(), [SPARE_FILE]);
    }
}
