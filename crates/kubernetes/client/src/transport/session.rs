use std::time::{Duration, SystemTime};

use http::header::{ACCEPT, ACCEPT_ENCODING, USER_AGENT};
use http::{Request, Response, StatusCode};
use kube::client::Body;
use tokio::time::timeout;

use super::body::{RESPONSE_TIMEOUT, read_body};
use crate::config::address_of;
use crate::error::{Error, cause};
use crate::status::Status;

/// Time limit for a connection, including the handshakes with a proxy and of TLS.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// How long before their expiry credentials are renewed.
const RENEWAL_MARGIN: Duration = Duration::from_secs(10);

/// Largest body of an error, in bytes.
const ERROR_BYTES_MAX: usize = 64 << 10;

/// Whether the apiserver may compress a response.
#[derive(Clone, Copy)]
pub(crate) enum Compression {
    Gzip,
    /// For watches, whose lines a compressing proxy would delay.
    Off,
}

/// The connections with one set of credentials.
pub(super) struct Session {
    client: kube::Client,
    /// The address and the proxy, for errors.
    route: String,
    expires: Option<SystemTime>,
}

impl Session {
    /// Needs a runtime. `config` must not have an exec plugin.
    pub fn new(mut config: kube::Config, expires: Option<SystemTime>) -> Result<Session, Error> {
        let mut route = address_of(&config);
        if let Some(proxy) = config.proxy_url.as_ref().and_then(|url| url.host()) {
            route += &format!(" through the proxy {proxy}");
        }
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        Ok(Session {
            client: kube::Client::try_from(config).map_err(Error::credentials)?,
            route,
            expires,
        })
    }

    pub fn is_expiring(&self) -> bool {
        self.expires
            .is_some_and(|time| time <= SystemTime::now() + RENEWAL_MARGIN)
    }

    /// Returns a response with status 200. Redirects are not followed, because they could reveal the token.
    pub async fn send(
        &self,
        path: &str,
        compression: Compression,
    ) -> Result<Response<Body>, Error> {
        let mut request = Request::get(path)
            .header(USER_AGENT, concat!("tidings/", env!("CARGO_PKG_VERSION")))
            .header(ACCEPT, "application/json");
        // Otherwise `kube` asks for gzip, unless the kubeconfig has `disable-compression`.
        if let Compression::Off = compression {
            request = request.header(ACCEPT_ENCODING, "identity");
        }
        let request = request.body(Body::empty());
        let request =
            request.map_err(|it| Error::Config(format!("cannot request {path:?}: {it}")))?;

        let after = RESPONSE_TIMEOUT;
        let response = timeout(after, self.client.send(request)).await;
        let response = response.map_err(|_| Error::Timeout { after })?;
        let response = response.map_err(|error| Error::Connect {
            address: self.route.clone(),
            source: cause(error),
        })?;
        if response.status() == StatusCode::OK {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = read_body(body, ERROR_BYTES_MAX).await.unwrap_or_default();
        Err(Error::Status(Status::from_response(
            head.status,
            &head.headers,
            &body,
        )))
    }
}
