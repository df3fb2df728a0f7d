//! Restricts the addresses that events are sent to.
//!
//! Without this, anyone who may add a webhook could make the servers send requests to hosts that only they can reach:
//! the metadata service of a cloud, a database without a password, an agent on loopback. So all addresses outside the
//! public internet are rejected unless the configuration allows them.
//!
//! The check applies to the resolved address, and the connection goes to exactly that address. A host name that
//! resolves differently the second time (DNS rebinding) does not get around it.
//!
//! A proxy gets the host name, because its own rules need that. So all addresses of the name must be allowed.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use http::Uri;
use hyper_util::client::proxy::matcher::Intercept;
use ipnet::IpNet;
use thiserror::Error;
use tokio::net::lookup_host;

use crate::network::outgoing_proxy::OutgoingProxy;

/// Networks, besides the public internet, that events may be sent to, and the proxy on the way. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedNetworks {
    allowed: Arc<[IpNet]>,
    proxy: Option<Arc<OutgoingProxy>>,
    /// The host that connects. Only simulated connections use it.
    #[cfg(feature = "simulated")]
    pub(crate) from: Arc<str>,
}

/// An address that events may not be sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "{address} is {kind}, to which this server may not send: allow it with delivery.allow in its configuration"
)]
pub(crate) struct AddressNotAllowed {
    pub address: IpAddr,
    /// The kind of address, such as `a private address`.
    pub kind: &'static str,
}

impl AllowedNetworks {
    fn new(allowed: impl IntoIterator<Item = IpNet>) -> AllowedNetworks {
        AllowedNetworks {
            allowed: allowed.into_iter().collect(),
            proxy: None,
            #[cfg(feature = "simulated")]
            from: Arc::default(),
        }
    }

    /// Allows the simulated host `name` to connect to all others.
    #[cfg(feature = "simulated")]
    #[must_use]
    pub fn from_host(name: &str) -> AllowedNetworks {
        AllowedNetworks {
            from: name.into(),
            ..AllowedNetworks::default()
        }
    }

    /// Parses addresses and networks such as `10.0.0.0/8`. Returns `None` if one is invalid.
    pub fn parse<'a>(allowed: impl IntoIterator<Item = &'a str>) -> Option<AllowedNetworks> {
        let read = |text: &str| {
            let address = || text.parse::<IpAddr>().ok().map(IpNet::from);
            text.parse::<IpNet>().ok().or_else(address)
        };
        let allowed: Option<Vec<IpNet>> = allowed.into_iter().map(read).collect();
        allowed.map(AllowedNetworks::new)
    }

    /// Sends HTTP requests through a proxy, whose own address need not be allowed.
    #[must_use]
    pub fn through(mut self, proxy: Option<OutgoingProxy>) -> AllowedNetworks {
        self.proxy = proxy.map(Arc::new);
        self
    }

    /// The proxy for HTTP requests, if there is one.
    pub fn proxy(&self) -> Option<&OutgoingProxy> {
        self.proxy.as_deref()
    }

    /// The proxy for a request; `None` for a direct connection.
    pub(crate) fn proxy_for(&self, target: &Uri) -> Option<Intercept> {
        self.proxy()?.intercept(target)
    }

    /// Checks the target of a request that goes through the proxy.
    ///
    /// # Errors
    /// An address of the host is not allowed, or they are unknown. The error is a sentence.
    pub(crate) async fn check_proxied(&self, target: &Uri) -> Result<(), String> {
        let host = target.host().unwrap_or_default().trim_matches(['[', ']']);
        let is_name = host.parse::<IpAddr>().is_err();
        if is_name && self.proxy().is_some_and(|proxy| proxy.resolves(host)) {
            return Ok(());
        }
        let mut found = lookup_host((host, 0)).await.map_err(|error| {
            format!(
                "cannot resolve {host} to check its address; if only the proxy can, add it to delivery.proxy_resolves: \
                 {error}"
            )
        })?;
        let checked = found.try_for_each(|address| self.check(address.ip()));
        checked.map_err(|error| error.to_string())
    }

    /// Resolves a host to its allowed addresses, for clients that connect by themselves.
    ///
    /// # Errors
    /// The host has no allowed address. The error is a sentence.
    pub(crate) async fn resolve(&self, host: &str, port: u16) -> Result<Vec<SocketAddr>, String> {
        let found = lookup_host((host, port)).await;
        let found = found.map_err(|error| format!("cannot resolve {host}: {error}"))?;
        let allowed = allowed_addresses(found, self).map_err(|error| error.to_string())?;
        Ok(allowed.collect())
    }

    /// Why no events may be sent to `host:port`. `None` if they may, or if the host cannot be resolved.
    pub(crate) async fn rejection_reason(&self, address: &str) -> Option<String> {
        let found = lookup_host(address).await.ok()?;
        let error = allowed_addresses(found, self).err();
        error.map(|error| error.to_string())
    }

    /// # Errors
    /// The configuration does not allow this address.
    pub(crate) fn check(&self, address: IpAddr) -> Result<(), AddressNotAllowed> {
        let address = address.to_canonical();
        if self
            .allowed
            .iter()
            .any(|network| network.contains(&address))
        {
            return Ok(());
        }
        match restricted_kind(address) {
            None => Ok(()),
            Some(kind) => Err(AddressNotAllowed { address, kind }),
        }
    }
}

/// The kind of an address that is restricted by default; `None` for addresses of the public internet.
fn restricted_kind(address: IpAddr) -> Option<&'static str> {
    match address {
        IpAddr::V4(address) => restricted_kind_v4(address),
        IpAddr::V6(address) => restricted_kind_v6(address),
    }
}

// IANA: IPv4 Special-Purpose Address Registry
fn restricted_kind_v4(address: Ipv4Addr) -> Option<&'static str> {
    let [a, b, c, _] = address.octets();
    match (a, b, c) {
        (0, ..) => Some("an address of this host"),
        (127, ..) => Some("a loopback address"),
        (10, ..) | (172, 16..=31, _) | (192, 168, _) => Some("a private address"),
        (100, 64..=127, _) => Some("an address shared by customers of a provider"),
        (169, 254, _) => Some("a link-local address"),
        (192, 0, 0) | (198, 18..=19, _) | (240.., ..) => Some("a reserved address"),
        (224..=239, ..) => Some("a multicast address"),
        _ => None,
    }
}

// IANA: IPv6 Special-Purpose Address Registry
fn restricted_kind_v6(address: Ipv6Addr) -> Option<&'static str> {
    let segments = address.segments();
    let embedded_v4 = |high: u16, low: u16| {
        let ([a, b], [c, d]) = (high.to_be_bytes(), low.to_be_bytes());
        restricted_kind_v4(Ipv4Addr::new(a, b, c, d))
    };
    match segments {
        [0, 0, 0, 0, 0, 0, 0, 0] => Some("an address of this host"),
        [0, 0, 0, 0, 0, 0, 0, 1] => Some("a loopback address"),
        // Gateways translate these to the embedded IPv4 address.
        [0, 0, 0, 0, 0, 0, high, low] => embedded_v4(high, low),
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] => embedded_v4(high, low),
        [0x64, 0xff9b, 1, ..] => Some("a private address"),
        [0x2002, high, low, ..] => embedded_v4(high, low),
        [0xfc00..=0xfdff, ..] => Some("a private address"),
        [0xfe80..=0xfebf, ..] => Some("a link-local address"),
        [0xfec0..=0xfeff, ..] => Some("a private address"),
        [0xff00..=0xffff, ..] => Some("a multicast address"),
        _ => None,
    }
}

/// Filters resolved addresses. Fails if there are some and none is allowed.
pub(crate) fn allowed_addresses(
    found: impl Iterator<Item = SocketAddr>,
    networks: &AllowedNetworks,
) -> io::Result<std::vec::IntoIter<SocketAddr>> {
    let mut allowed = Vec::new();
    let mut rejected = None;
    for address in found {
        match networks.check(address.ip()) {
            Ok(()) => allowed.push(address),
            Err(error) => rejected = Some(error),
        }
    }
    match rejected {
        Some(error) if allowed.is_empty() => {
            Err(io::Error::new(io::ErrorKind::PermissionDenied, error))
        }
        _ => Ok(allowed.into_iter()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_public_addresses_are_allowed_by_default() {
        let networks = AllowedNetworks::default();
        for restricted in [
            "0.0.0.0",
            "127.0.0.1",
            "127.8.9.1",
            "10.1.2.3",
            "172.31.0.1",
            "192.168.1.1",
            "100.64.0.1",
            "169.254.169.254",
            "224.0.0.1",
            "255.255.255.255",
            "::",
            "::1",
            "::ffff:10.0.0.1",
            "::127.0.0.1",
            "64:ff9b::a9fe:a9fe",
            "2002:7f00:1::1",
            "fd00::1",
            "fe80::1",
            "ff02::1",
        ] {
            let address: IpAddr = restricted.parse().unwrap();
            assert!(networks.check(address).is_err(), "{restricted}");
        }
        for public in ["1.1.1.1", "172.32.0.1", "100.128.0.1", "2606:4700::1111"] {
            let address: IpAddr = public.parse().unwrap();
            assert_eq!(networks.check(address), Ok(()));
        }
        assert_eq!(AllowedNetworks::parse(["10.0.0.0/8", "private"]), None);
        let networks = AllowedNetworks::parse(["10.0.0.0/8", "::1"]).unwrap();
        for (address, is_allowed) in [
            ("10.1.2.3", true),
            ("::ffff:10.1.2.3", true),
            ("::1", true),
            ("192.168.0.1", false),
        ] {
            let address: IpAddr = address.parse().unwrap();
            assert_eq!(networks.check(address).is_ok(), is_allowed, "{address}");
        }
    }

    #[test]
    fn restricted_addresses_of_a_host_are_skipped() {
        let found = |texts: &[&str]| -> Vec<SocketAddr> {
            texts.iter().map(|text| text.parse().unwrap()).collect()
        };
        let networks = AllowedNetworks::default();
        let both = found(&["10.0.0.1:80", "1.1.1.1:80"]).into_iter();
        let left: Vec<_> = allowed_addresses(both, &networks).unwrap().collect();
        assert_eq!(left, found(&["1.1.1.1:80"]));
        let restricted = found(&["10.0.0.1:80"]).into_iter();
        let error = allowed_addresses(restricted, &networks).unwrap_err();
        assert!(error.to_string().contains("a private address"), "{error}");
    }
}
