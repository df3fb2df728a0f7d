//! Ports of 127.0.0.1 that stay reserved while a server is stopped.
//!
//! SeaweedFS listens on 127.0.0.1 whatever its address is, and names its sockets in `/tmp` by port. So unlike other
//! programs, it needs ports that no other test uses, and not just an address.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;

use anyhow::{Context, Result};

/// Below the ports that Linux gives to outgoing connections and to port 0.
const CANDIDATES: Range<u16> = 21_000..29_000;

/// Number of consecutive ports of a server.
const COUNT: u16 = 8;

/// Consecutive TCP ports.
pub(super) struct Ports {
    first: u16,
    /// The first port for UDP, which other processes then cannot reserve.
    _reservation: UdpSocket,
}

impl Ports {
    pub(super) fn reserve() -> Result<Ports> {
        let reserve = |first: u16| {
            let reservation = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?;
            let is_free = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
            (first..first + COUNT).all(is_free).then_some(Ports {
                first,
                _reservation: reservation,
            })
        };
        let found = CANDIDATES.step_by(COUNT.into()).find_map(reserve);
        found.context("127.0.0.1 has no free ports for an S3 server")
    }

    /// The address of the S3 API, which has the first port.
    pub(super) fn s3(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.first).into()
    }

    pub(super) fn all(&self) -> Range<u16> {
        self.first..self.first + COUNT
    }
}
