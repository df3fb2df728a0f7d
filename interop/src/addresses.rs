//! Unused addresses, for programs that need theirs before they start.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Result, ensure};

/// Below Linux's ephemeral ports, and below the ports of Nomad's tasks and of the S3 servers.
const PORTS: Range<u16> = 11_000..19_000;

/// Spreads the first ports of processes over [`PORTS`]. A prime, so that processes with the same IP addresses start at
/// different ports: their IDs differ by a multiple of 50,000.
const PROCESS_MODULUS: u32 = 7_993;

/// A loopback address of this process. The addresses repeat after 250 calls.
pub fn unused_ip() -> Ipv4Addr {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let process = std::process::id();
    let number = TAKEN.fetch_add(1, Ordering::Relaxed);
    // Every argument is below 256.
    let part = |number: u32| number.to_le_bytes()[0];
    Ipv4Addr::new(
        127,
        part(16 + process / 250 % 200),
        part(1 + process % 250),
        part(1 + number % 250),
    )
}

/// Port 0 at an [`unused_ip`], for an agent that restarts in place. At 127.0.0.1, another test could get its port while
/// it is down.
pub fn restartable_address() -> SocketAddr {
    SocketAddr::from((unused_ip(), 0))
}

/// An address with a port that is free for UDP and TCP. A process never gets the same port twice, whatever the IP
/// address.
///
/// # Errors
/// When there is none.
pub fn unused_address(ip: Ipv4Addr) -> Result<SocketAddr> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    let count = u32::from(PORTS.end - PORTS.start);
    let first = std::process::id() % PROCESS_MODULUS;
    loop {
        let number = TRIED.fetch_add(1, Ordering::Relaxed);
        ensure!(number < count, "{ip} has no free port");
        let port = PORTS.start + u16::try_from((first + number) % count)?;
        let address = SocketAddr::from((ip, port));
        if TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok() {
            return Ok(address);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn thousands_of_calls_give_distinct_addresses() {
        let shared = unused_ip();
        let mut addresses = BTreeSet::new();
        for _ in 0..1_500 {
            for ip in [shared, unused_ip()] {
                let address = unused_address(ip).unwrap();
                assert!(addresses.insert(address), "{address} was given twice");
            }
        }
    }
}
