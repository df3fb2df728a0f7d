//! The settings for Gluster's events, which the timeline shares among all agents.

use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use http::{HeaderMap, Method, StatusCode};
use tidings_api::{
    Backend, ForwardRequest, ForwardResponse, GLUSTER_DENIED_HEADER, GLUSTER_SETTINGS, Timeline,
    Upstream, UpstreamFailure,
};
use tidings_gluster::Settings;
use tidings_timeline::RECORD_VALUE_BYTES_MAX;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::{debug, warn};

/// How often a server reads the settings in its state, and a relay retries while it reaches no server.
const STATE_INTERVAL: Duration = Duration::from_secs(1);
/// How often a relay requests the settings from a server.
const REQUEST_INTERVAL: Duration = Duration::from_secs(5);

/// What the servers let this agent do with Gluster's events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum ServerAccess {
    #[default]
    Permitted,
    /// The relay's token may not publish them.
    PublishDenied,
    /// The relay's token may not read the settings, or is invalid.
    SettingsDenied,
    /// No server answers the relay, for this reason.
    Unreachable(String),
}

impl ServerAccess {
    /// Why events do not reach the timeline as configured, with the remedy.
    pub(crate) fn problem(&self) -> Option<String> {
        Some(match self {
            ServerAccess::Permitted => return None,
            ServerAccess::PublishDenied => {
                "the relay's token may not publish in the namespace default, so events wait in memory; add a \
                 rule to one of its policies"
                    .to_owned()
            }
            ServerAccess::SettingsDenied => {
                "the servers reject the relay's token; give it a valid one with the right agents=write"
                    .to_owned()
            }
            ServerAccess::Unreachable(reason) => format!("events wait in the spool: {reason}"),
        })
    }
}

/// Keeps the settings up to date until the receiver is dropped. They start with the defaults, which suppress no
/// events, and stay unchanged while no server is reachable. A relay updates `access` after each request.
pub(crate) fn follow(
    backend: Backend,
    access: watch::Sender<ServerAccess>,
) -> watch::Receiver<Settings> {
    let (sender, settings) = watch::channel(Settings::default());
    tokio::spawn(async move {
        tokio::select! {
            () = sender.closed() => {}
            () = update(&backend, &sender, &access) => {}
        }
    });
    settings
}

async fn update(
    backend: &Backend,
    sender: &watch::Sender<Settings>,
    access: &watch::Sender<ServerAccess>,
) {
    let mut last = Bytes::new();
    loop {
        let json = match backend {
            Backend::Server(timeline) => Some(read_state(&**timeline)),
            Backend::Relay(upstream) => request_settings(&**upstream, access).await,
        };
        if let Some(json) = json.filter(|json| *json != last) {
            match serde_json::from_slice(&json) {
                Ok(settings) => {
                    sender.send_replace(settings);
                }
                Err(error) => {
                    warn!(%error, "cannot apply the settings for Gluster's events: another version wrote them");
                }
            }
            last = json;
        }
        // A relay that has just started finds its servers within moments.
        let is_unreachable = matches!(*access.borrow(), ServerAccess::Unreachable(_));
        sleep(match backend {
            Backend::Relay(_) if !is_unreachable => REQUEST_INTERVAL,
            _ => STATE_INTERVAL,
        })
        .await;
    }
}

/// The settings in the state, as JSON.
fn read_state(timeline: &dyn Timeline) -> Bytes {
    let view = timeline.state();
    let record = view.record(GLUSTER_SETTINGS);
    // Missing settings have their defaults.
    record.map_or(Bytes::from_static(b"{}"), |record| record.value.clone())
}

fn access_of(answer: &Result<ForwardResponse, UpstreamFailure>) -> ServerAccess {
    match answer {
        Ok(answer) if answer.headers.contains_key(GLUSTER_DENIED_HEADER) => {
            ServerAccess::PublishDenied
        }
        Ok(ForwardResponse { status, .. }) | Err(UpstreamFailure::Rejected { status, .. }) => {
            match *status {
                StatusCode::FORBIDDEN => ServerAccess::SettingsDenied,
                _ => ServerAccess::Permitted,
            }
        }
        Err(error) => ServerAccess::Unreachable(error.to_string()),
    }
}

/// Logs a new denial. The spool logs unreachable servers.
fn set_access(access: &watch::Sender<ServerAccess>, new: ServerAccess) {
    let is_denied = matches!(
        new,
        ServerAccess::PublishDenied | ServerAccess::SettingsDenied
    );
    if is_denied && *access.borrow() != new {
        warn!(reason = new.problem(), "cannot forward Gluster's events");
    }
    access.send_replace(new);
}

/// Requests the settings from a server, as JSON.
async fn request_settings(
    upstream: &dyn Upstream,
    access: &watch::Sender<ServerAccess>,
) -> Option<Bytes> {
    let request = ForwardRequest {
        method: Method::GET,
        target: "/v1/gluster/settings".to_owned(),
        headers: HeaderMap::new(),
        body: Bytes::new(),
    };
    let answer = upstream.forward(request).await;
    set_access(access, access_of(&answer));
    let mut answer = match answer {
        Ok(answer) if answer.status.is_success() => answer,
        // An older server does not have the settings.
        Ok(answer) => {
            debug!(status = %answer.status, "cannot get the settings for Gluster's events from a server");
            return None;
        }
        Err(error) => {
            debug!(%error, "cannot get the settings for Gluster's events from a server");
            return None;
        }
    };
    let mut body = Vec::new();
    while let Some(piece) = answer.body.next().await {
        body.extend_from_slice(&piece.ok()?);
        // The response is the record with a line break.
        if body.len() > RECORD_VALUE_BYTES_MAX + 1 {
            return None;
        }
    }
    Some(body.into())
}
