//! The socket's file and its permissions.

use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use socket2::{Domain, SockAddr, Socket, Type};
use thiserror::Error;

/// Length of the queue of connections that wait for `accept`.
const BACKLOG: i32 = 1024;
/// Write permission on a socket allows to connect: here only its owner and root.
const MODE_OWNER: u32 = 0o600;
/// Also the members of its group.
const MODE_GROUP: u32 = 0o660;

const GROUP_FILE: &str = "/etc/group";

/// Why the socket cannot be created.
#[derive(Debug, Error)]
pub enum BindError {
    /// Another program uses the path.
    #[error("another program answers at {}: stop it, or configure another path", path.display())]
    Taken {
        /// The path.
        path: PathBuf,
    },
    /// The path exists and is not a socket.
    #[error("{} exists and is not a socket: remove it, or configure another path", path.display())]
    NoSocket {
        /// The path.
        path: PathBuf,
    },
    /// The group does not exist.
    #[error("no group {group:?} on this machine: configure the name or number of an existing one")]
    Group {
        /// The configured group.
        group: String,
    },
    /// A system call failed.
    #[error("cannot create the socket {}", path.display())]
    Socket {
        /// The path.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

/// The socket's file. Dropping it deletes the file.
#[derive(Debug)]
pub(crate) struct SocketFile {
    path: PathBuf,
    /// Device and inode, to recognize the file if another agent has replaced it.
    identity: Option<(u64, u64)>,
}

/// Creates a socket for its owner and, if given, the members of `group`.
pub(crate) fn listen(
    path: &Path,
    group: Option<&str>,
) -> Result<(UnixListener, SocketFile), BindError> {
    let group = group.map(group_id).transpose()?;
    remove_stale(path)?;
    let bound = || -> io::Result<(UnixListener, SocketFile)> {
        if let Some(directory) = path.parent() {
            fs::create_dir_all(directory)?;
        }
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        socket.bind(&SockAddr::unix(path)?)?;
        let file = SocketFile {
            path: path.to_owned(),
            identity: identity(path),
        };
        // Set before `listen`, so that no program can connect with wrong permissions.
        if group.is_some() {
            std::os::unix::fs::chown(path, None, group)?;
        }
        let mode = group.map_or(MODE_OWNER, |_| MODE_GROUP);
        fs::set_permissions(path, fs::Permissions::from_mode(mode))?;
        socket.listen(BACKLOG)?;
        Ok((UnixListener::from(socket), file))
    };
    bound().map_err(socket_error(path))
}

/// Deletes a socket that remained after a crash. Fails if a program still uses it.
fn remove_stale(path: &Path) -> Result<(), BindError> {
    let failed = socket_error(path);
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
        Ok(metadata) if !metadata.file_type().is_socket() => {
            return Err(BindError::NoSocket {
                path: path.to_owned(),
            });
        }
        Ok(_) => {}
    }
    match UnixStream::connect(path) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => {
            fs::remove_file(path).map_err(failed)
        }
        Err(error) => Err(failed(error)),
        Ok(_) => Err(BindError::Taken {
            path: path.to_owned(),
        }),
    }
}

pub(crate) fn socket_error(path: &Path) -> impl Fn(io::Error) -> BindError {
    |source| BindError::Socket {
        path: path.to_owned(),
        source,
    }
}

fn identity(path: &Path) -> Option<(u64, u64)> {
    let metadata = fs::symlink_metadata(path).ok()?;
    Some((metadata.dev(), metadata.ino()))
}

/// The ID of a group given by name or number.
fn group_id(group: &str) -> Result<u32, BindError> {
    if let Ok(id) = group.parse() {
        return Ok(id);
    }
    // Groups of network directories such as LDAP are not in this file and need a number.
    let groups = fs::read_to_string(GROUP_FILE).unwrap_or_default();
    let id = groups.lines().find_map(|line| {
        let mut fields = line.split(':');
        (fields.next()? == group).then(|| fields.nth(1)?.parse().ok())?
    });
    id.ok_or_else(|| BindError::Group {
        group: group.to_owned(),
    })
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        if self.identity.is_some() && identity(&self.path) == self.identity {
            let _ = fs::remove_file(&self.path);
        }
    }
}
