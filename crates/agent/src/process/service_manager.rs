//! Notifies the service manager with systemd's protocol: a datagram of `KEY=VALUE` lines to the socket in
//! `NOTIFY_SOCKET`.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// The service manager that started the agent. Without one, notifications do nothing.
#[derive(Clone, Debug)]
pub(crate) struct ServiceManager {
    address: Option<SocketAddr>,
}

impl ServiceManager {
    /// Uses the socket in `NOTIFY_SOCKET`.
    pub(crate) fn from_environment() -> ServiceManager {
        ServiceManager::from_socket_name(std::env::var_os("NOTIFY_SOCKET").as_deref())
    }

    fn from_socket_name(socket: Option<&OsStr>) -> ServiceManager {
        let address = socket.filter(|name| !name.is_empty()).and_then(|name| {
            let address = match name.as_bytes().strip_prefix(b"@") {
                Some(name) => abstract_name(name),
                None => SocketAddr::from_pathname(name),
            };
            address
                .inspect_err(|error| tracing::warn!(?name, %error, "NOTIFY_SOCKET is not the name of a socket"))
                .ok()
        });
        ServiceManager { address }
    }

    /// The agent serves requests. `systemctl status` shows the text.
    pub(crate) fn ready(&self, status: &str) {
        self.notify(&format!("READY=1\nSTATUS={status}"));
    }

    /// The agent is shutting down.
    pub(crate) fn stopping(&self) {
        self.notify("STOPPING=1\nSTATUS=stopping");
    }

    /// A lost notification does not affect the agent, so an error is only logged.
    fn notify(&self, state: &str) {
        if let Err(error) = self.send(state) {
            tracing::warn!(%error, "cannot notify the service manager");
        }
    }

    fn send(&self, state: &str) -> io::Result<()> {
        let Some(address) = &self.address else {
            return Ok(());
        };
        let socket = UnixDatagram::unbound()?;
        // A full queue of the manager must not block the agent.
        socket.set_nonblocking(true)?;
        socket.send_to_addr(state.as_bytes(), address)?;
        Ok(())
    }
}

/// A socket without a file, which only Linux has.
fn abstract_name(name: &[u8]) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    #[cfg(not(target_os = "linux"))]
    return Err(io::Error::other(format!(
        "only Linux has names such as @{}",
        name.escape_ascii()
    )));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn received(socket: &UnixDatagram) -> String {
        let mut buffer = [0; 256];
        let length = socket.recv(&mut buffer).unwrap();
        String::from_utf8(buffer[..length].to_vec()).unwrap()
    }

    #[test]
    fn notifications_reach_paths_and_abstract_names() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("notify");
        let at_path = UnixDatagram::bind(&path).unwrap();
        let manager = ServiceManager::from_socket_name(Some(path.as_os_str()));
        manager.ready("listening");
        assert_eq!(received(&at_path), "READY=1\nSTATUS=listening");
        manager.stopping();
        assert!(received(&at_path).starts_with("STOPPING=1\n"));

        let name = format!("@tidings-test-{}", std::process::id());
        let address = abstract_name(&name.as_bytes()[1..]).unwrap();
        let abstractly = UnixDatagram::bind_addr(&address).unwrap();
        ServiceManager::from_socket_name(Some(OsStr::new(&name))).ready("x");
        assert_eq!(received(&abstractly), "READY=1\nSTATUS=x");
    }

    #[test]
    fn notifications_without_a_manager_do_nothing() {
        for name in [None, Some(OsStr::new(""))] {
            assert!(ServiceManager::from_socket_name(name).address.is_none());
            ServiceManager::from_socket_name(name).ready("x");
        }
    }
}
