//! Sends requests with the current credentials.

mod body;
mod plugin;
mod session;

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::Response;
use kube::client::{Body, ConfigExt as _};
use kube::config::ExecConfig;
use tokio::sync::Mutex;

pub(crate) use self::body::{next_chunk, read_body};
pub(crate) use self::session::Compression;
use self::session::Session;
use crate::error::{Error, PluginError};

/// Time limit of an exec plugin. It leaves time for a login in a browser.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the failure of a plugin is reused, so that the requests that have waited for it do not each run it again.
const FAILURE_LIFETIME: Duration = Duration::from_secs(2);

/// The way to an apiserver, for one state of the files that describe it.
pub(crate) struct Transport {
    /// Without the plugin, so that `kube` never runs it.
    config: kube::Config,
    plugin: Option<ExecConfig>,
    /// Locked while the plugin runs, so that concurrent requests share one run.
    state: Mutex<State>,
}

enum State {
    Unused,
    Open(Arc<Session>),
    PluginFailed(Arc<PluginError>, Instant),
}

impl Transport {
    /// Checks the certificates.
    pub fn new(mut config: kube::Config) -> Result<Transport, Error> {
        let user = &mut config.auth_info;
        // As in kubectl, other credentials take precedence.
        let has_others =
            user.token.is_some() || user.client_key.is_some() || user.client_key_data.is_some();
        let plugin = user.exec.take().filter(|_| !has_others);
        config.rustls_client_config().map_err(Error::credentials)?;
        Ok(Transport {
            config,
            plugin,
            state: Mutex::new(State::Unused),
        })
    }

    /// Returns a response with status 200. If the apiserver rejects a plugin's credentials, this retries with new ones.
    pub async fn send(
        &self,
        path: &str,
        compression: Compression,
    ) -> Result<Response<Body>, Error> {
        let session = self.session(None).await?;
        match session.send(path, compression).await {
            Err(Error::Status(status)) if status.is_unauthorized() && self.plugin.is_some() => {
                let renewed = self.session(Some(&session)).await?;
                renewed.send(path, compression).await
            }
            result => result,
        }
    }

    async fn session(&self, rejected: Option<&Arc<Session>>) -> Result<Arc<Session>, Error> {
        let mut state = self.state.lock().await;
        match &*state {
            State::Open(session)
                if !session.is_expiring()
                    && rejected.is_none_or(|it| !Arc::ptr_eq(it, session)) =>
            {
                return Ok(session.clone());
            }
            State::PluginFailed(error, time) if time.elapsed() < FAILURE_LIFETIME => {
                return Err(Error::Plugin(error.clone()));
            }
            _ => {}
        }
        let (mut config, mut expires) = (self.config.clone(), None);
        if let Some(plugin) = &self.plugin {
            let credential = plugin::run(plugin, PLUGIN_TIMEOUT).await.map_err(|error| {
                let error = Arc::new(error);
                *state = State::PluginFailed(error.clone(), Instant::now());
                Error::Plugin(error)
            })?;
            let user = &mut config.auth_info;
            user.token = credential.token.map(Into::into);
            if let Some((certificate, key)) = credential.identity {
                user.client_certificate_data = Some(STANDARD.encode(certificate));
                user.client_key_data = Some(STANDARD.encode(key).into());
            }
            expires = credential.expires;
        }
        let session = Arc::new(Session::new(config, expires)?);
        *state = State::Open(session.clone());
        Ok(session)
    }
}
