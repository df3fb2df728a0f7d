//! Options that select the agent for a verb, and authenticate at it.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context as _, bail};
use clap::Args;
use tidings_client::{Client, ClientConfig, TlsConfig, Token};

use crate::failure::UsageError;

/// Global options of the verbs that send requests to an agent.
#[derive(Args, Clone, Default)]
#[command(next_help_heading = "Connection")]
pub struct Connection {
    /// Address of the agent; https:// uses TLS. Several addresses of one cluster, repeated or separated by
    /// commas, are tried in turn [env: TIDINGS_ADDR] [default: http://127.0.0.1:7480]
    #[arg(long, global = true, value_name = "URL")]
    pub addr: Vec<String>,
    /// File with the token for the agent [env: TIDINGS_TOKEN_FILE]
    #[arg(long, global = true, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// Token for the agent. Other users can read it in the list of processes: prefer --token-file
    /// [env: TIDINGS_TOKEN]
    #[arg(long, global = true, value_name = "SECRET")]
    pub token: Option<String>,
    /// Namespace to publish to, follow or read; * follows all [env: TIDINGS_NAMESPACE]
    /// [default: default]
    #[arg(long, global = true, value_name = "NAME", value_parser = crate::options::object::parse_printed)]
    pub namespace: Option<String>,
    #[command(flatten)]
    pub tls: TlsArgs,
}

/// Global options for https:// addresses.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Connection")]
pub struct TlsArgs {
    /// CA certificates to trust, in PEM [env: TIDINGS_CACERT] [default: those of the system]
    #[arg(long, global = true, value_name = "FILE")]
    pub ca_cert: Option<PathBuf>,
    /// Directory of files with CA certificates to trust [env: TIDINGS_CAPATH]
    #[arg(long, global = true, value_name = "DIRECTORY")]
    pub ca_path: Option<PathBuf>,
    /// Certificate that authenticates this client, in PEM [env: TIDINGS_CLIENT_CERT]
    #[arg(long, global = true, value_name = "FILE")]
    pub client_cert: Option<PathBuf>,
    /// Private key of that certificate, unless the same file contains it [env: TIDINGS_CLIENT_KEY]
    #[arg(long, global = true, value_name = "FILE")]
    pub client_key: Option<PathBuf>,
    /// Name in the agent's certificate, if it is not the host in the address
    /// [env: TIDINGS_TLS_SERVER_NAME]
    #[arg(long, global = true, value_name = "NAME")]
    pub tls_server_name: Option<String>,
}

impl fmt::Debug for Connection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Connection")
            .field("addr", &self.addr)
            .field("token_file", &self.token_file)
            .field("token", &self.token.as_ref().map(|_| "…"))
            .field("namespace", &self.namespace)
            .field("tls", &self.tls)
            .finish()
    }
}

impl TlsArgs {
    /// The settings of the environment, overridden by the options.
    fn config(&self) -> TlsConfig {
        let mut tls = TlsConfig::from_env();
        // The authorities belong together, and so do a certificate and its key.
        if self.ca_cert.is_some() || self.ca_path.is_some() {
            (tls.ca_cert, tls.ca_path) = (self.ca_cert.clone(), self.ca_path.clone());
        }
        if self.client_cert.is_some() {
            (tls.client_cert, tls.client_key) = (self.client_cert.clone(), None);
        }
        if self.client_key.is_some() {
            tls.client_key = self.client_key.clone();
        }
        if self.tls_server_name.is_some() {
            tls.server_name = self.tls_server_name.clone();
        }
        tls
    }
}

impl Connection {
    /// Creates a client. The options override the environment.
    pub fn client(&self) -> anyhow::Result<Client> {
        let usage = |error: tidings_client::ConfigError| UsageError::new(error.to_string());
        let mut config = ClientConfig::from_env().map_err(usage)?;
        if !self.addr.is_empty() {
            config.addresses =
                ClientConfig::parse_addresses(&self.addr.join(",")).map_err(usage)?;
        }
        match (&self.token, &self.token_file) {
            (None, None) => {}
            (Some(token), None) => config.token = Some(Token::new(token.clone()).map_err(usage)?),
            (None, Some(file)) => config.token = Some(Token::from_file(file).map_err(usage)?),
            (Some(_), Some(_)) => {
                bail!(UsageError::new(
                    "use either --token-file or --token, not both"
                ));
            }
        }
        if self.namespace.is_some() {
            config.namespace = self.namespace.clone();
        }
        Ok(Client::with_tls(config, self.tls.config()).map_err(usage)?)
    }

    /// Asks the selected agent for the address of its Serf RPC, which the verbs of a pool use. `None` if no agent is
    /// selected, and none answers at the default address.
    pub async fn serf_rpc_address(&self) -> anyhow::Result<Option<String>> {
        if self.namespace.is_some() {
            bail!(UsageError::new(
                "a pool has no namespaces: omit --namespace"
            ));
        }
        let client = self.client()?;
        let is_selected = !self.addr.is_empty()
            || std::env::var_os("TIDINGS_ADDR").is_some_and(|addresses| !addresses.is_empty());
        let status = match client.get_status().await {
            Err(_) if !is_selected => return Ok(None),
            status => status.context("cannot ask the agent for the address of its Serf RPC")?,
        };
        if status.role.is_none() {
            bail!(UsageError::new(
                "this token may not see the address of the agent's Serf RPC, which this command uses: name it with \
                 --rpc-addr HOST:PORT, or add the right agents = \"read\" to a policy of the token",
            ));
        }
        match reachable_rpc_address(status.serf_rpc_address(), &client.address()) {
            Err(_) if !is_selected => Ok(None),
            address => Ok(Some(address?)),
        }
    }

    /// Rejects the options for a verb that does not use the agent's HTTP API.
    pub fn reject_options_for(&self, verb: &str) -> Result<(), UsageError> {
        let given = [
            ("--addr", !self.addr.is_empty()),
            ("--token-file", self.token_file.is_some()),
            ("--token", self.token.is_some()),
            ("--namespace", self.namespace.is_some()),
            ("--ca-cert", self.tls.ca_cert.is_some()),
            ("--ca-path", self.tls.ca_path.is_some()),
            ("--client-cert", self.tls.client_cert.is_some()),
            ("--client-key", self.tls.client_key.is_some()),
            ("--tls-server-name", self.tls.tls_server_name.is_some()),
        ];
        let Some((option, _)) = given.into_iter().find(|(_, given)| *given) else {
            return Ok(());
        };
        let hint = match (option, verb) {
            ("--addr", "agent" | "config") => "; set the agent's listen address with --http",
            _ => "",
        };
        Err(UsageError::new(format!(
            "`tidings {verb}` does not support {option}{hint}"
        )))
    }
}

/// The address at which the Serf RPC of the agent with this HTTP address can be reached.
fn reachable_rpc_address(rpc: Option<&str>, http: &str) -> Result<String, UsageError> {
    let url = tidings_client::Url::parse(http).ok();
    let host = url.as_ref().and_then(|url| url.host_str()).unwrap_or("");
    let is_here = is_this_machine(http);
    let Some(rpc) = rpc.and_then(|address| address.parse::<SocketAddr>().ok()) else {
        return Err(UsageError::new(format!(
            "the agent at {http} has no Serf RPC, which this command uses; see serf.rpc_addr"
        )));
    };
    match rpc.ip() {
        ip if ip.is_unspecified() => Ok(format!("{host}:{}", rpc.port())),
        ip if ip.is_loopback() && !is_here => Err(UsageError::new(format!(
            "the agent at {http} accepts this command only on its own machine, at {rpc}; run it there with --rpc-addr {rpc}, or change serf.rpc_addr"
        ))),
        _ => Ok(rpc.to_string()),
    }
}

/// Whether a URL leads each machine to itself.
pub fn is_this_machine(url: &str) -> bool {
    let url = tidings_client::Url::parse(url).ok();
    let host = url.as_ref().and_then(|url| url.host_str());
    host.is_some_and(|host| host == "localhost" || is_loopback(host))
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    address.is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rpc_address_is_that_of_the_selected_agent() {
        for (rpc, http, expected) in [
            (
                Some("127.0.0.1:7373"),
                "http://127.0.0.1:7480",
                Some("127.0.0.1:7373"),
            ),
            (
                Some("[::1]:7373"),
                "http://localhost:7480",
                Some("[::1]:7373"),
            ),
            (
                Some("0.0.0.0:7373"),
                "http://s1.example:7480",
                Some("s1.example:7373"),
            ),
            (
                Some("[::]:7373"),
                "http://[fd00::1]:7480",
                Some("[fd00::1]:7373"),
            ),
            (
                Some("10.0.0.1:7373"),
                "http://s1.example:7480",
                Some("10.0.0.1:7373"),
            ),
            (Some("127.0.0.1:7373"), "http://s1.example:7480", None),
            (None, "http://127.0.0.1:7480", None),
        ] {
            let found = reachable_rpc_address(rpc, http).ok();
            assert_eq!(found.as_deref(), expected, "{rpc:?} {http}");
        }
        // The user may be on that machine already.
        let error = reachable_rpc_address(Some("127.0.0.1:1"), "http://s1.example:7480");
        let error = error.unwrap_err().to_string();
        assert!(error.contains("with --rpc-addr 127.0.0.1:1"), "{error}");
    }

    #[test]
    fn debug_output_hides_the_token() {
        let connection = Connection {
            token: Some("hush".to_owned()),
            ..Connection::default()
        };
        assert!(!format!("{connection:?}").contains("hush"));
        assert!(connection.reject_options_for("agent").is_err());
    }

    #[test]
    fn addresses_are_separated_by_commas_or_repeated() {
        let client = |addr: &[&str]| {
            let connection = Connection {
                addr: addr.iter().map(ToString::to_string).collect(),
                ..Connection::default()
            };
            connection.client()
        };
        let texts = |client: Client| -> Vec<String> {
            let addresses = client.config().addresses.iter();
            addresses.map(ToString::to_string).collect()
        };
        let three = ["http://a:1/", "http://b:2/", "http://c:3/"];
        assert_eq!(texts(client(&["a:1,b:2", "c:3"]).unwrap()), three);
        assert!(client(&["a:1,,b:2"]).is_err());
    }
}
