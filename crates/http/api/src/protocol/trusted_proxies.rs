//! Reverse proxies whose `X-Forwarded-For` names the client.

use std::net::{IpAddr, SocketAddr};

use http::HeaderMap;
use ipnet::IpNet;

use crate::protocol::peer_address::PeerAddress;

/// The networks of reverse proxies that are trusted to name their clients.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedProxies(Vec<IpNet>);

impl TrustedProxies {
    /// Parses IP addresses and networks, such as `10.0.0.0/8`. `None` if a text is neither.
    pub fn parse<'a>(texts: impl IntoIterator<Item = &'a str>) -> Option<TrustedProxies> {
        let parse = |text: &str| match text.parse::<IpAddr>() {
            Ok(address) => Some(IpNet::from(address.to_canonical())),
            Err(_) => text.parse().ok(),
        };
        let networks: Option<Vec<IpNet>> = texts.into_iter().map(parse).collect();
        networks.map(TrustedProxies)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, peer: PeerAddress) -> bool {
        self.0.iter().any(|network| network.contains(&peer.0))
    }

    /// The last address that is not a trusted proxy. Each proxy appends the address that it sees, so everything before
    /// that one is only what the client claims.
    pub(crate) fn client(&self, peer: PeerAddress, headers: &HeaderMap) -> PeerAddress {
        let values = headers.get_all("x-forwarded-for").iter().rev();
        let mut hops = values.flat_map(|value| value.as_bytes().rsplit(|byte| *byte == b','));
        let mut client = peer;
        while self.contains(client)
            && let Some(previous) = hops.next().and_then(parse_hop)
        {
            client = previous;
        }
        client
    }
}

/// Some proxies add the port.
fn parse_hop(text: &[u8]) -> Option<PeerAddress> {
    let text = std::str::from_utf8(text).ok()?.trim();
    let address = match text.parse::<SocketAddr>() {
        Ok(with_port) => with_port.ip(),
        Err(_) => text.trim_matches(['[', ']']).parse().ok()?,
    };
    Some(PeerAddress(address.to_canonical()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_is_the_last_address_that_is_no_trusted_proxy() {
        let proxies = TrustedProxies::parse(["10.0.0.0/8", "::1"]).unwrap();
        for (peer, values, expected) in [
            ("10.0.0.1", &["192.0.2.1"][..], "192.0.2.1"),
            ("10.0.0.1", &["192.0.2.9, 192.0.2.1, 10.0.0.2"], "192.0.2.1"),
            (
                "::1",
                &["192.0.2.9", "192.0.2.1:4711", "10.0.0.2"],
                "192.0.2.1",
            ),
            ("10.0.0.1", &["[2001:db8::1]:80"], "2001:db8::1"),
            ("10.0.0.1", &["::ffff:192.0.2.1"], "192.0.2.1"),
            ("10.0.0.1", &["192.0.2.9, unknown"], "10.0.0.1"),
            ("10.0.0.1", &["10.0.0.3, 10.0.0.2"], "10.0.0.3"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("192.0.2.1", &["192.0.2.9"], "192.0.2.1"),
        ] {
            let mut headers = HeaderMap::new();
            for value in values {
                headers.append("x-forwarded-for", value.parse().unwrap());
            }
            let client = proxies.client(PeerAddress(peer.parse().unwrap()), &headers);
            assert_eq!(client.0.to_string(), expected, "{peer} {values:?}");
        }
        assert_eq!(TrustedProxies::parse(["proxy.example"]), None);
    }
}
