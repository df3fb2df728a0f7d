//! Reverse proxies whose `X-Forwarded-For` names the client.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use http::HeaderMap;
use http_body_util::BodyExt as _;
use ipnet::IpNet;

use crate::app::App;
use crate::protocol::peer_address::PeerAddress;
use crate::server::router::reject_connection;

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
    fn client(&self, peer: PeerAddress, headers: &HeaderMap) -> PeerAddress {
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

/// Gives a request of a trusted proxy the address of its client. The request counts as one connection of that address
/// until its response ends.
pub(crate) async fn identify_client(
    State(app): State<Arc<App>>,
    mut request: Request,
    next: Next,
) -> Response {
    let http = &app.config.http;
    let peer = request.extensions().get::<PeerAddress>().copied();
    let client = peer.map(|peer| http.trusted_proxies.client(peer, request.headers()));
    let Some(client) = client.filter(|client| Some(*client) != peer) else {
        return next.run(request).await;
    };
    request.extensions_mut().insert(client);
    let slot = match app.limits_by_address.connect(client, http) {
        Ok(slot) => slot,
        Err(error) => return reject_connection(&app, &request, error),
    };
    next.run(request).await.map(|body| {
        Body::new(body.map_err(move |error| {
            // The body owns the slot.
            let _ = &slot;
            error
        }))
    })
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
