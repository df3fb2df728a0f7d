use std::path::Path;

use tidings_delivery::{AllowedNetworks, InvalidProxyVariable, OutgoingProxy};
use tidings_settings::{InvalidValue, List, OrOff, RawValue, Text, Url, ValueFormat, section};
use tidings_text::secret_url::SecretUrl;

/// The value of `delivery.proxy` that stands for the usual variables.
const ENVIRONMENT: &str = "environment";

section! {
    /// What this server may access to deliver events to webhooks and other sinks: see
    /// `docs/guides/delivery.md`.
    #[section(delivery)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct DeliveryConfig {
        /// Private addresses and networks to which webhooks may send, in addition to the public internet. All other
        /// private, loopback and link-local addresses are rejected, also if a host name resolves to them: otherwise
        /// anyone who may add a webhook could reach everything that this server can reach. With `--dev`, loopback is
        /// allowed by default.
        #[setting(NETWORKS)]
        allow: Vec<String> = Vec::new(),
        /// Programs that may receive events (`exec:`), and directories of such programs. Anyone who
        /// may add a webhook can run them as the agent's user, with any arguments.
        #[setting(PROGRAMS)]
        exec: Vec<String> = Vec::new(),
        /// Directories below which events may be written to files (`file:`).
        #[setting(DIRECTORIES)]
        files: Vec<String> = Vec::new(),
        /// HTTP proxy for webhooks and for the keys of issuers (`JwksUrl`). `"environment"` uses
        /// the variables `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`, also in lower
        /// case. `delivery.allow` still applies to webhooks. NATS and Kafka are reached directly.
        #[setting(OrOff(Proxy))]
        proxy: Option<SecretUrl> = None,
        /// Hosts that are reached without the proxy. A domain includes its subdomains. Addresses
        /// and networks apply to URLs that contain an address.
        #[setting(HOSTS)]
        no_proxy: Vec<String> = Vec::new(),
        /// Domains whose names only the proxy can resolve, or `*` for all. This server cannot check their addresses
        /// against `delivery.allow`, so configure the proxy to reject private addresses.
        #[setting(DOMAINS)]
        proxy_resolves: Vec<String> = Vec::new(),
    }
    other_fields {
        /// The proxies that the variables name, if `proxy` is `environment`.
        proxy_of_environment: Option<OutgoingProxy>,
    }
}

const NETWORKS: List = List {
    what: "IP addresses and networks",
    example: "10.0.0.0/8",
    is_valid: |text| AllowedNetworks::parse([text]).is_some(),
};

const PROGRAMS: List = List {
    what: "absolute paths",
    example: "/usr/local/lib/tidings",
    is_valid: |text| Path::new(text).is_absolute(),
};

const DIRECTORIES: List = List {
    what: "absolute paths",
    example: "/var/log/tidings",
    is_valid: |text| Path::new(text).is_absolute(),
};

const HOSTS: List = List {
    what: "domains, IP addresses and networks",
    example: "corp.example",
    is_valid: |text| is_domain(text) || AllowedNetworks::parse([text]).is_some(),
};

const DOMAINS: List = List {
    what: "domains",
    example: "slack.com",
    is_valid: is_domain,
};

impl DeliveryConfig {
    /// Reads the variables that name a proxy. Returns a warning if they and `proxy` do not fit together.
    ///
    /// # Errors
    /// A variable that is needed is invalid.
    pub(crate) fn read_proxy_variables(
        &mut self,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Option<String>, InvalidProxyVariable> {
        let in_use = OutgoingProxy::variable_in_use(&variable);
        if self.proxy.as_ref().map(SecretUrl::reveal) == Some(ENVIRONMENT) {
            self.proxy_of_environment = Some(OutgoingProxy::from_environment(variable)?);
            let warning = "delivery.proxy is \"environment\", but neither HTTPS_PROXY, HTTP_PROXY nor ALL_PROXY is \
                           set: no proxy is used";
            return Ok(in_use.is_none().then(|| warning.to_owned()));
        }
        Ok(in_use.map(|name| {
            format!(
                "environment variable {name} is set, but the agent does not use it: for webhooks and the keys of \
                 issuers, set delivery.proxy = \"environment\" on the servers"
            )
        }))
    }

    /// The proxy that the settings and the variables describe.
    pub(crate) fn outgoing_proxy(&self) -> Option<OutgoingProxy> {
        let proxy = match self.proxy.as_ref().map(SecretUrl::reveal)? {
            ENVIRONMENT => self.proxy_of_environment.clone()?,
            // The configuration only contains a valid URL.
            url => OutgoingProxy::new(url).ok()?,
        };
        Some(proxy.except(&self.no_proxy).resolving(&self.proxy_resolves))
    }
}

/// The URL of a proxy, or `environment`.
struct Proxy;

impl ValueFormat<SecretUrl> for Proxy {
    fn parse(&self, raw: &RawValue) -> Result<SecretUrl, InvalidValue> {
        let text: String = Text.parse(raw)?;
        // Otherwise a misspelt word would count as a host name.
        if text != ENVIRONMENT && !text.contains(':') {
            return Err(InvalidValue::Other(format!(
                "must be a URL such as \"http://proxy.example:3128\", \"{ENVIRONMENT}\" or \"off\""
            )));
        }
        OutgoingProxy::new(&text).map_err(InvalidValue::other)?;
        Ok(text.into())
    }

    fn to_toml(&self, value: &SecretUrl) -> String {
        Url.to_toml(value)
    }

    fn accepted_values(&self) -> String {
        format!("`http://HOST:PORT`, `http://USER:PASSWORD@HOST:PORT`, `\"{ENVIRONMENT}\"`")
    }

    fn is_secret(&self, value: &SecretUrl) -> bool {
        Url.is_secret(value)
    }
}

/// Whether a text is `*`, or a domain that may begin with `.` or `*.`.
fn is_domain(text: &str) -> bool {
    let name = text.strip_prefix("*.").unwrap_or(text);
    let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
    text == "*" || !name.is_empty() && name.bytes().all(is_name_byte)
}
