use std::io;
use std::net::{SocketAddr, TcpListener};

use tokio::net::TcpSocket;

/// Connections that can wait in the kernel until they are accepted. The kernel limits this to `somaxconn`.
const ACCEPT_BACKLOG: u32 = 4_096;

/// A port that is bound, but does not listen yet. So while the agent opens its data, the kernel refuses
/// connections instead of letting clients wait.
#[derive(Debug)]
pub(crate) struct ReservedPort {
    socket: TcpSocket,
    address: SocketAddr,
    /// The requested address, if its port was in use and a free one replaces it.
    pub(crate) unavailable: Vec<SocketAddr>,
}

impl ReservedPort {
    /// Binds the address. If its port is in use and `use_free_port` is set, binds a free port instead.
    pub(crate) fn bind(address: SocketAddr, use_free_port: bool) -> io::Result<ReservedPort> {
        let mut unavailable = Vec::new();
        let socket = bind_or_use_free_port(address, use_free_port, bind, &mut unavailable)?;
        Ok(ReservedPort {
            address: socket.local_addr()?,
            socket,
            unavailable,
        })
    }

    /// The bound address.
    pub(crate) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts to accept connections.
    pub(crate) fn listen(self) -> io::Result<TcpListener> {
        self.socket.listen(ACCEPT_BACKLOG)?.into_std()
    }
}

/// Binds an address. If its port is in use and `use_free_port` is set, binds a free port instead and adds the
/// address to `unavailable`.
pub(crate) fn bind_or_use_free_port<T>(
    wanted: SocketAddr,
    use_free_port: bool,
    bind: impl Fn(SocketAddr) -> io::Result<T>,
    unavailable: &mut Vec<SocketAddr>,
) -> io::Result<T> {
    match bind(wanted) {
        Err(error) if use_free_port && error.kind() == io::ErrorKind::AddrInUse => {
            unavailable.push(wanted);
            bind(SocketAddr::new(wanted.ip(), 0))
        }
        bound => bound,
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4(),
        SocketAddr::V6(_) => TcpSocket::new_v6(),
    }?;
    // Otherwise, a restart would fail while the kernel remembers connections of the previous run.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}
