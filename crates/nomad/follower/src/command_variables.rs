//! The flag `--nomad`: `[nomad]` from the environment variables of the `nomad` command.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use tidings_nomad_client::{Address, Config as ClientConfig, DEFAULT_ADDRESS};
use tidings_text::secret_url::SecretUrl;

use crate::section::NomadConfig;

const ADDRESS_VARIABLE: &str = "NOMAD_ADDR";

/// Why the variables of the `nomad` command name no cluster to follow.
#[derive(Debug, thiserror::Error)]
pub enum VariablesError {
    /// An address is invalid.
    #[error("cannot use NOMAD_ADDR: {0}")]
    Invalid(tidings_nomad_client::Error),
    /// Clients of Nomad can read from tidings, so their variable may point to it.
    #[error("NOMAD_ADDR is {0}, the address of this agent; set it to the address of Nomad")]
    OwnAddress(Address),
}

impl NomadConfig {
    /// Fills in the cluster that the `nomad` command would use, and returns the names of the settings that it has
    /// filled. It keeps each setting for which `is_set` is true, and addresses unless there are none.
    ///
    /// It ignores `NOMAD_NAMESPACE`, because a cause can lie in another namespace than its failure.
    ///
    /// # Errors
    ///
    /// `NOMAD_ADDR` is invalid, or leads to `own_address`, where the agent itself serves HTTP.
    pub fn fill_from_variables(
        &mut self,
        variable: impl Fn(&str) -> Option<String>,
        is_set: impl Fn(&str) -> bool,
        own_address: SocketAddr,
    ) -> Result<Vec<&'static str>, VariablesError> {
        let needs_address = self.addresses.is_empty();
        let variable =
            |name: &str| variable(name).filter(|_| needs_address || name != ADDRESS_VARIABLE);
        let client = ClientConfig::from_variables(variable).map_err(VariablesError::Invalid)?;
        if let Some(own) = client.addresses.iter().find(|it| leads_to(it, own_address)) {
            return Err(VariablesError::OwnAddress(own.clone()));
        }
        let mut filled = Vec::new();
        if needs_address {
            // A parsed address does not show its login, so the setting gets the text.
            let list = variable(ADDRESS_VARIABLE).filter(|_| !client.addresses.is_empty());
            let texts = list.as_deref().unwrap_or(DEFAULT_ADDRESS).split(',');
            let texts = texts.map(str::trim).filter(|it| !it.is_empty());
            self.addresses = texts.map(SecretUrl::from).collect();
            filled.push("nomad.addresses");
        }
        let mut fills = |setting: &'static str, has_value: bool| {
            let is_filled = has_value && !is_set(setting);
            filled.extend(is_filled.then_some(setting));
            is_filled
        };
        let tls = client.tls;
        if fills(
            "nomad.token",
            client.token.is_some() && self.token_file.is_none(),
        ) {
            self.token = client.token;
        }
        if fills("nomad.regions", client.region.is_some()) {
            self.regions = Vec::from_iter(client.region);
        }
        if fills("nomad.tls_ca", tls.ca_cert.is_some()) {
            self.tls_ca = tls.ca_cert;
        }
        if fills("nomad.tls_cert", tls.client_cert.is_some()) {
            self.tls_cert = tls.client_cert;
        }
        if fills("nomad.tls_key", tls.client_key.is_some()) {
            self.tls_key = tls.client_key;
        }
        if fills("nomad.tls_server_name", tls.server_name.is_some()) {
            self.tls_server_name = tls.server_name;
        }
        self.http_auth = client.http_auth;
        self.skips_verification = tls.skip_verify && !is_set("nomad.tls_ca");
        Ok(filled)
    }
}

/// Whether a connection to `address` certainly reaches the socket that listens on `listening`.
fn leads_to(address: &Address, listening: SocketAddr) -> bool {
    let Address::Tcp { host, port, .. } = address else {
        return false;
    };
    let ip = match host.as_str() {
        "localhost" => Some(IpAddr::V4(Ipv4Addr::LOCALHOST)),
        host => host.parse().ok(),
    };
    let is_own =
        |ip: IpAddr| ip == listening.ip() || (ip.is_loopback() && listening.ip().is_unspecified());
    *port == listening.port() && ip.is_some_and(is_own)
}
