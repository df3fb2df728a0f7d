//! Hosts in network namespaces, connected by a switch. Each direction of a link can be cut, delayed or made lossy.
//!
//! ```text
//!  namespace 0        namespace 1        …        namespace of the test
//!   eth0 (TAP)         eth0 (TAP)                   eth0 (TAP)
//!      └──────────────────┴──── Switch, in this process ┘
//! ```
//!
//! We use our own switch instead of `netem` and a packet filter. It works the same on every kernel with TAP devices,
//! can cut a single direction, and leaves no rules behind. The namespaces have no names, so the kernel removes them
//! when this process ends, even if it is killed.

mod namespace;
mod switch;

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::missing::missing_requirement;

pub use namespace::{Namespace, NamespaceGuard};
pub use switch::Link;
use switch::{Port, Switch};

/// The first three parts of the hosts' addresses. They are not visible outside of the namespaces.
const NET: &str = "10.99.0";
/// The last part of the first host's address.
const FIRST_HOST: usize = 10;
/// Maximum number of hosts.
const HOSTS_MAX: usize = 100;
/// Large, so that a mebibyte does not take a thousand system calls.
const MTU_BYTES: u32 = 9_000;

/// Connected hosts. The last one is for the test itself.
pub struct Network {
    hosts: Vec<Arc<Namespace>>,
    switch: Switch,
}

impl Network {
    /// Creates `hosts` hosts, and one for the test.
    ///
    /// # Errors
    /// When this process may not create them. The error says what it needs.
    pub fn new(hosts: usize) -> Result<Self> {
        ensure!(hosts < HOSTS_MAX, "{hosts} hosts are too many");
        let mut namespaces = Vec::new();
        let mut ports = Vec::new();
        for number in 0..=hosts {
            let namespace = Namespace::new()?;
            ports.push(namespace.run(|| add_network_card(number))??);
            namespaces.push(Arc::new(namespace));
        }
        Ok(Self {
            hosts: namespaces,
            switch: Switch::start(ports)?,
        })
    }

    /// A host's namespace.
    pub fn host(&self, number: usize) -> Arc<Namespace> {
        self.hosts[number].clone()
    }

    /// A host's address.
    pub fn ip(&self, number: usize) -> String {
        ip_of(number)
    }

    /// The address of the test's host.
    pub fn test_ip(&self) -> String {
        ip_of(self.hosts.len() - 1)
    }

    /// Moves the calling thread to the test's host until the guard is dropped. Threads and programs that it starts
    /// meanwhile also run there.
    pub fn enter(&self) -> Result<NamespaceGuard> {
        let test = self.hosts.last().context("the network has no hosts")?;
        test.enter()
    }

    /// Drops everything that one host sends to the other. The opposite direction still works.
    pub fn cut(&self, from: usize, to: usize) {
        self.switch.change(from, to, |link| link.cut = true);
    }

    /// Cuts both directions between a host and each of `others`. The test can still connect to the host.
    pub fn isolate(&self, host: usize, others: &[usize]) {
        for other in others.iter().filter(|other| **other != host) {
            self.cut(host, *other);
            self.cut(*other, host);
        }
    }

    /// Sets the properties of all links between hosts, except those of the test's host.
    pub fn set_links(&self, link: Link) {
        let hosts = self.hosts.len() - 1;
        for from in 0..hosts {
            for to in (0..hosts).filter(|to| *to != from) {
                self.switch.change(from, to, |it| *it = link);
            }
        }
    }

    /// Resets all links.
    pub fn heal(&self) {
        self.set_links(Link::default());
    }

    /// Number of frames that cut or lossy links have dropped.
    pub fn dropped(&self) -> u64 {
        self.switch.dropped()
    }
}

impl Namespace {
    /// A host without a network. Its programs can connect only to each other, and every port is free.
    ///
    /// # Errors
    /// When this process may not create it. The error says what it needs.
    pub fn with_loopback() -> Result<Self> {
        let namespace = Self::new()?;
        namespace.run(|| ip(&["link", "set", "dev", "lo", "up"]))??;
        Ok(namespace)
    }
}

fn ip_of(number: usize) -> String {
    format!("{NET}.{}", FIRST_HOST + number)
}

/// Adds a network card to the calling thread's namespace.
fn add_network_card(number: usize) -> Result<Port> {
    let port = Port::open(number)?;
    let mac = port.mac_text();
    let (address, mtu) = (format!("{}/24", ip_of(number)), MTU_BYTES.to_string());
    ip(&["link", "set", "dev", "lo", "up"])?;
    ip(&[
        "link", "set", "dev", "eth0", "address", &mac, "mtu", &mtu, "up",
    ])?;
    ip(&["address", "add", &address, "dev", "eth0"])?;
    Ok(port)
}

fn ip(arguments: &[&str]) -> Result<()> {
    let output = Command::new("ip")
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .map_err(|_| missing_requirement("ip"))?;
    ensure!(
        output.status.success(),
        "`ip {}` failed: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

impl Link {
    /// A link that delays each frame by `delay` ± `jitter`, and drops some frames.
    pub fn slow_and_lossy(delay: Duration, jitter: Duration, drops_per_mille: u32) -> Self {
        Self {
            cut: false,
            delay,
            jitter,
            drops_per_mille,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::{TcpListener, TcpStream};
    use std::thread;
    use std::time::Instant;

    use super::*;

    const PORT: u16 = 7000;

    /// Starts an echo server on a host.
    fn echo(network: &Network, host: usize) -> Result<()> {
        let address = (network.ip(host), PORT);
        let listener = network
            .host(host)
            .run(move || TcpListener::bind(address))??;
        thread::spawn(move || {
            for socket in listener.incoming().map_while(Result::ok) {
                thread::spawn(move || {
                    let (mut from, mut to) = (socket.try_clone()?, socket);
                    std::io::copy(&mut from, &mut to)
                });
            }
        });
        Ok(())
    }

    /// Connects from one host to the other, and measures a round trip.
    fn round_trip(network: &Network, from: usize, to: usize, limit: Duration) -> Result<Duration> {
        let address = format!("{}:{PORT}", network.ip(to)).parse()?;
        network.host(from).run(move || {
            let mut socket = TcpStream::connect_timeout(&address, limit)?;
            socket.set_read_timeout(Some(limit))?;
            let sent = Instant::now();
            socket.write_all(b"ping")?;
            socket.read_exact(&mut [0; 4])?;
            Ok(sent.elapsed())
        })?
    }

    #[test]
    fn hosts_reach_each_other_until_a_link_is_cut() -> Result<()> {
        let network = Network::new(2)?;
        echo(&network, 0)?;
        echo(&network, 1)?;
        let (long, short) = (Duration::from_secs(60), Duration::from_millis(300));
        round_trip(&network, 0, 1, long)?;
        round_trip(&network, 1, 0, long)?;
        // A connection needs both directions. The test can still connect to both hosts.
        network.cut(0, 1);
        assert!(round_trip(&network, 0, 1, short).is_err());
        assert!(round_trip(&network, 1, 0, short).is_err());
        assert!(network.dropped() > 0);
        let namespace = || std::fs::read_link("/proc/thread-self/ns/net");
        let outside = namespace()?;
        let guard = network.enter()?;
        let address = format!("{}:{PORT}", network.ip(0)).parse()?;
        TcpStream::connect_timeout(&address, long)?;
        assert_ne!(namespace()?, outside);
        drop(guard);
        assert_eq!(namespace()?, outside);
        network.heal();
        round_trip(&network, 0, 1, long)?;
        Ok(())
    }

    #[test]
    fn slow_and_lossy_link_delays_and_drops_frames() -> Result<()> {
        let network = Network::new(2)?;
        echo(&network, 1)?;
        let limit = Duration::from_secs(60);
        let delay = Duration::from_millis(40);
        network.set_links(Link::slow_and_lossy(delay, Duration::ZERO, 0));
        let measured = round_trip(&network, 0, 1, limit)?;
        assert!(measured >= 2 * delay, "{measured:?}");
        network.set_links(Link::slow_and_lossy(Duration::ZERO, Duration::ZERO, 100));
        let deadline = Instant::now() + limit;
        while network.dropped() == 0 {
            assert!(Instant::now() < deadline, "the link dropped no frame");
            round_trip(&network, 0, 1, limit)?;
        }
        Ok(())
    }
}
