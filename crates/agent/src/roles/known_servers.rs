//! The addresses of servers that this agent knows. The pool adds the servers that it discovers, and the role
//! connects to them.

use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use tidings_serf_node::DEFAULT_PORT;

/// Whether to believe a pool member that says it is a server. A false server would receive this agent's token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberTrust {
    /// Yes: the pool has an encryption key, or this agent has no token.
    Full,
    /// Only if it proves it at its peer address with a certificate.
    WithCertificate,
    /// No: only configured servers are used.
    None,
}

/// A server in the pool, as its member's tags describe it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PoolServer {
    /// Address for other servers.
    pub(crate) peer: String,
    /// Address of the HTTP API. `None` if the server does not advertise one.
    pub(crate) http: Option<String>,
    /// The end of its timeline's id. `None` while it has no timeline.
    pub(crate) timeline: Option<String>,
}

/// The servers that this agent knows.
#[derive(Debug)]
pub(crate) struct KnownServers {
    trust: MemberTrust,
    pool_has_servers: AtomicBool,
    /// HTTP addresses of trusted servers in the pool.
    http: Mutex<Vec<String>>,
    /// Configured addresses that may be those of servers.
    configured_peers: Mutex<Vec<String>>,
    /// The configured addresses and those of servers in the pool.
    discovered_peers: Mutex<Vec<String>>,
}

impl KnownServers {
    /// Starts with the configured addresses in `join`.
    pub(crate) fn new(join: &[String], has_pool: bool, trust: MemberTrust) -> KnownServers {
        let may_be_server = |address: &&String| !has_pool || !has_gossip_port(address);
        let peers = join.iter().filter(may_be_server).cloned().collect();
        KnownServers {
            trust,
            pool_has_servers: AtomicBool::new(false),
            http: Mutex::default(),
            configured_peers: Mutex::new(peers),
            discovered_peers: Mutex::default(),
        }
    }

    /// HTTP addresses of trusted servers in the pool.
    pub(crate) fn http_addresses(&self) -> Vec<String> {
        self.http.lock().clone()
    }

    /// Peer addresses to ask for the HTTP addresses of the servers.
    pub(crate) fn peers_to_ask(&self) -> Vec<String> {
        let discovered = self.discovered_peers.lock().clone();
        if discovered.is_empty() {
            self.configured_peers()
        } else {
            discovered
        }
    }

    /// Configured addresses that may be those of servers.
    pub(crate) fn configured_peers(&self) -> Vec<String> {
        self.configured_peers.lock().clone()
    }

    pub(crate) fn pool_has_servers(&self) -> bool {
        self.pool_has_servers.load(Ordering::Relaxed)
    }

    /// Why no server is known, as a sentence.
    pub(crate) fn missing_reason(&self) -> &'static str {
        match self.pool_has_servers() {
            true => {
                "the pool has servers, but any member could claim to be one; give the pool a key \
                 (serf.encrypt_key), or this agent the secret of the servers (peers.secret_file) or a \
                 certificate (peers.tls_cert), or set relay.servers"
            }
            false => {
                "no member of the pool is a server; start one with --server, or start this agent without \
                 --join to give it a timeline of its own"
            }
        }
    }

    /// Replaces the servers of the pool.
    pub(crate) fn set_pool_servers(&self, servers: &[PoolServer]) {
        self.pool_has_servers
            .store(!servers.is_empty(), Ordering::Relaxed);
        let http = servers.iter().filter_map(|server| server.http.clone());
        let http = http.filter(|_| self.trust == MemberTrust::Full);
        *self.http.lock() = http.collect();
    }

    /// Replaces the addresses that [`peers_to_ask`](KnownServers::peers_to_ask) returns, unless members are not
    /// trusted.
    pub(crate) fn set_discovered_peers(&self, peers: Vec<String>) {
        if self.trust != MemberTrust::None {
            *self.discovered_peers.lock() = peers;
        }
    }

    /// Removes a configured address that turned out to be a member's.
    pub(crate) fn remove_configured_peer(&self, address: &str) {
        self.configured_peers.lock().retain(|peer| peer != address);
    }
}

/// Whether the address has Serf's default port, which servers do not use for peers. The agent sends no requests
/// for servers there, because a real Serf agent could not read them.
pub(crate) fn has_gossip_port(address: &str) -> bool {
    let port = address.rsplit_once(':').map(|(_, port)| port);
    port.and_then(|port| port.parse().ok()) == Some(DEFAULT_PORT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_with_serf_port_is_not_a_server() {
        let join = ["a:7946", "a:7481", "b:9"].map(str::to_owned);
        let peers =
            |has_pool| KnownServers::new(&join, has_pool, MemberTrust::Full).configured_peers();
        assert_eq!(peers(true), ["a:7481", "b:9"]);
        assert_eq!(peers(false).len(), 3);
    }

    #[test]
    fn untrusted_pool_servers_are_not_used() {
        let in_pool = [PoolServer {
            peer: "192.0.2.1:7481".to_owned(),
            http: Some("192.0.2.1:7480".to_owned()),
            timeline: None,
        }];
        for (trust, count) in [
            (MemberTrust::Full, 1),
            (MemberTrust::WithCertificate, 0),
            (MemberTrust::None, 0),
        ] {
            let servers = KnownServers::new(&[], true, trust);
            assert!(
                servers
                    .missing_reason()
                    .contains("no member of the pool is a server")
            );
            servers.set_pool_servers(&in_pool);
            assert_eq!(servers.http_addresses().len(), count, "{trust:?}");
            assert!(servers.missing_reason().contains("serf.encrypt_key"));
        }
    }
}
