//! TLS configurations of sinks.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidings_platform::Instant;
use tidings_tls::{trust_authority, trust_nobody, trust_system, with_identity};
use tokio_rustls::rustls::ClientConfig;
use tracing::warn;

use crate::webhook::{Tls, WebhookError};

/// Age at which the system's CA certificates are read again for a new connection. They are many files, so not for each.
const SYSTEM_CERTIFICATES_AGE_MAX: Duration = Duration::from_secs(10);

/// The TLS configuration of a sink. It follows changes of the system's CA certificates. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SinkTls(Arc<Inner>);

struct Inner {
    settings: Tls,
    /// The configuration, and when it was created. `None` before the first connection.
    current: Mutex<Option<(ClientConfig, Instant)>>,
}

impl SinkTls {
    pub fn new(settings: &Tls) -> SinkTls {
        SinkTls(Arc::new(Inner {
            settings: settings.clone(),
            current: Mutex::new(None),
        }))
    }

    /// The configuration for a new connection.
    ///
    /// # Errors
    /// A certificate is invalid. The error is a sentence without a period.
    pub fn config(&self) -> Result<ClientConfig, String> {
        let Inner { settings, current } = &*self.0;
        let mut current = current.lock();
        if let Some((config, created)) = &*current
            && (settings.ca.is_some() || created.elapsed() < SYSTEM_CERTIFICATES_AGE_MAX)
        {
            return Ok(config.clone());
        }
        let config = webhook_config(settings)?;
        *current = Some((config.clone(), Instant::now()));
        Ok(config)
    }
}

impl fmt::Debug for SinkTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SinkTls").finish_non_exhaustive()
    }
}

/// Checks the certificates of a webhook.
///
/// # Errors
/// A certificate is invalid.
pub(crate) fn check(tls: &Tls) -> Result<(), WebhookError> {
    match tls.is_default() {
        true => Ok(()),
        false => webhook_config(tls).map(drop).map_err(WebhookError::Options),
    }
}

/// A configuration for connections without TLS, where a library requires one.
pub(crate) fn unused_config() -> ClientConfig {
    trust_nobody().with_no_client_auth()
}

/// The TLS configuration of a webhook. Without a CA certificate of its own, it trusts the system's.
fn webhook_config(tls: &Tls) -> Result<ClientConfig, String> {
    let builder = match &tls.ca {
        // Simulated hosts have no certificates.
        None if cfg!(feature = "simulated") => trust_nobody(),
        None => trust_system().unwrap_or_else(|error| {
            warn!(%error, "cannot read the system's CA certificates: webhooks with TLS need their own");
            trust_nobody()
        }),
        Some(pem) => trust_authority(pem.as_bytes()).map_err(|error| error.to_string())?,
    };
    match (&tls.certificate, &tls.key) {
        (None, None) => Ok(builder.with_no_client_auth()),
        (Some(certificate), Some(key)) => {
            with_identity(builder, certificate.as_bytes(), key.reveal().as_bytes())
                .map_err(|error| error.to_string())
        }
        _ => Err("a client certificate needs its key, and a key its certificate".into()),
    }
}
