use std::net::{IpAddr, Ipv6Addr, SocketAddr};

/// The address from which a request came: that of the client, or of the last proxy before this server that is not
/// trusted. Every request has it as an extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerAddress(pub(crate) IpAddr);

impl PeerAddress {
    /// The address by which limits count a client. For IPv6 it is the /64 network, because a single machine can use
    /// every address in it.
    pub(crate) fn limited(self) -> IpAddr {
        match self.0 {
            IpAddr::V4(_) => self.0,
            IpAddr::V6(address) => {
                let network = u128::from(address) & !u128::from(u64::MAX);
                match address.is_loopback() {
                    true => self.0,
                    false => Ipv6Addr::from(network).into(),
                }
            }
        }
    }
}

impl From<SocketAddr> for PeerAddress {
    fn from(peer: SocketAddr) -> PeerAddress {
        // An IPv6 socket maps the addresses of IPv4 clients.
        PeerAddress(peer.ip().to_canonical())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_of_one_machine_are_limited_together() {
        let limited = |text: &str| {
            let peer = SocketAddr::new(text.parse().unwrap(), 1);
            PeerAddress::from(peer).limited()
        };
        assert_eq!(limited("::ffff:10.0.0.1"), limited("10.0.0.1"));
        assert_ne!(limited("10.0.0.1"), limited("10.0.0.2"));
        assert_eq!(limited("2001:db8::1"), limited("2001:db8::ffff:0:0:2"));
        assert_ne!(limited("2001:db8::1"), limited("2001:db8:0:1::1"));
        assert!(limited("::1").is_loopback());
    }
}
