//! TLS for addresses that begin with `https://`.

use std::env;
use std::path::PathBuf;

use tidings_tls::{
    PemFileError, TrustedCertificates, present, read_identity, trust, trust_name, trust_nobody,
};
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::error::ConfigError;

/// Which servers a client trusts at `https://` addresses, and how it authenticates to them. All files are in PEM
/// format; the client reads them when it is created, and again within a second after they have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TlsConfig {
    /// File with trusted CA certificates, or with the self-signed certificate of the server. Without it and `ca_path`, the client trusts the system's.
    pub ca_cert: Option<PathBuf>,
    /// Directory whose files contain trusted CA certificates, in addition to `ca_cert`.
    pub ca_path: Option<PathBuf>,
    /// File with the client's certificate.
    pub client_cert: Option<PathBuf>,
    /// File with the private key of the client's certificate. Without it, `client_cert` contains the key, too.
    pub client_key: Option<PathBuf>,
    /// Name or IP address in the certificates of the servers, if it is not the host of their address.
    pub server_name: Option<String>,
}

impl TlsConfig {
    /// The settings of the environment variables `TIDINGS_CACERT`, `TIDINGS_CAPATH`, `TIDINGS_CLIENT_CERT`,
    /// `TIDINGS_CLIENT_KEY` and `TIDINGS_TLS_SERVER_NAME`, unless they are empty.
    pub fn from_env() -> TlsConfig {
        let variable = |name| env::var_os(name).filter(|value| !value.is_empty());
        let file = |name| variable(name).map(PathBuf::from);
        TlsConfig {
            ca_cert: file("TIDINGS_CACERT"),
            ca_path: file("TIDINGS_CAPATH"),
            client_cert: file("TIDINGS_CLIENT_CERT"),
            client_key: file("TIDINGS_CLIENT_KEY"),
            server_name: variable("TIDINGS_TLS_SERVER_NAME")
                .map(|name| name.to_string_lossy().into_owned()),
        }
    }

    /// The configured files and directories.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let all = [
            &self.ca_cert,
            &self.ca_path,
            &self.client_cert,
            &self.client_key,
        ];
        all.into_iter().flatten().cloned().collect()
    }

    /// Reads all files.
    pub(crate) fn load(&self) -> Result<ClientConfig, ConfigError> {
        let authorities = self.authorities()?;
        let client = match &self.server_name {
            None => trust(authorities),
            Some(name) => match ServerName::try_from(name.clone()) {
                Ok(name) => trust_name(authorities, name),
                Err(_) => return Err(ConfigError::ServerName { name: name.clone() }),
            },
        };
        let config = match (&self.client_cert, &self.client_key) {
            (None, None) => client.with_no_client_auth(),
            (None, Some(_)) => return Err(ConfigError::KeyWithoutCertificate),
            (Some(certificate), key) => {
                let key = key.as_ref().unwrap_or(certificate);
                present(client, read_identity(certificate, key).map_err(unusable)?)
            }
        };
        let mut config = with_http1(config);
        // A client asks for the certificate of a name, but never for that of an IP address (RFC 6066).
        let name = self.server_name.as_deref().map(ServerName::try_from);
        config.enable_sni = !matches!(name, Some(Ok(ServerName::IpAddress(_))));
        Ok(config)
    }

    fn authorities(&self) -> Result<TrustedCertificates, ConfigError> {
        let paths = self.ca_cert.iter().chain(&self.ca_path);
        let each: Result<Vec<_>, _> = paths.map(|it| TrustedCertificates::from_path(it)).collect();
        let each = each.map_err(unusable)?;
        match each.into_iter().reduce(TrustedCertificates::and) {
            Some(all) => Ok(all),
            None => TrustedCertificates::system().map_err(|_| ConfigError::NoAuthority),
        }
    }
}

/// For clients without `https://` addresses: trusts no server, and reads no files.
pub(crate) fn unused() -> ClientConfig {
    with_http1(trust_nobody().with_no_client_auth())
}

fn with_http1(mut config: ClientConfig) -> ClientConfig {
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    config
}

fn unusable(error: PemFileError) -> ConfigError {
    let (path, reason) = error.into_path_and_reason();
    ConfigError::File { path, reason }
}
