use std::time::Duration;

use async_nats::Event;
use async_nats::jetstream::context::{Context, ContextBuilder};
use tokio::sync::watch;
use tokio::time::timeout;

use super::target::Target;
use crate::network::allowed_networks::AllowedNetworks;
use crate::sinks::sink::timeout_error;
use crate::sinks::tls::SinkTls;

/// Parts of the server's errors about a subscription. The connection stays open after both.
/// nats-server: client.go subPermissionViolation, processSubEx
const SUBSCRIPTION_DENIED: &str = "Permissions Violation for Subscription";
const INVALID_SUBJECT: &str = "Invalid Subject";

/// Follows the inbox prefix in the subject of probes. It is invalid, and has as many tokens as that of acknowledgements.
const PROBE_SUFFIX: &str = "probe.>.x";

/// A connection to a NATS server. After a disconnect, the client would reconnect by itself and not report which
/// messages were lost, so the caller drops the connection instead.
pub(super) struct Connection {
    pub context: Context,
    state: watch::Receiver<ConnectionState>,
    probe_subject: String,
}

/// What the server has reported about the connection.
#[derive(Default)]
struct ConnectionState {
    /// Why the connection is unusable.
    error: Option<String>,
    /// Whether the user may not subscribe to the inbox.
    is_inbox_denied: bool,
    /// Number of probes that the server has answered.
    probes: u64,
}

impl Connection {
    /// Connects to an allowed address of the host. Other servers that this one announces are ignored.
    pub async fn open(
        target: &Target,
        tls: &SinkTls,
        networks: &AllowedNetworks,
        ack_timeout: Duration,
    ) -> Result<Connection, String> {
        let addresses = networks.resolve(&target.host, target.port).await?;
        let address = addresses.first().ok_or("the host has no address")?;
        let (sender, state) = watch::channel(ConnectionState::default());
        let options = target
            .login
            .connect_options()?
            .name("tidings")
            .event_callback(move |event| {
                sender.send_modify(|state| state.handle(&event));
                async {}
            })
            .custom_inbox_prefix(&target.inbox_prefix)
            .ignore_discovered_servers()
            .connection_timeout(ack_timeout)
            .tls_client_config(tls.config()?)
            .tls_server_name(&target.host);
        let options = match target.is_tls {
            true => options.require_tls(true),
            // The server decides.
            false => options.tls_optional(),
        };
        let client = options.connect(format!("nats://{address}")).await;
        let client = client.map_err(|error| format!("cannot connect: {error}"))?;
        let context = ContextBuilder::new().ack_timeout(ack_timeout).build(client);
        let connection = Connection {
            context,
            state,
            probe_subject: format!("{}.{PROBE_SUFFIX}", target.inbox_prefix),
        };
        // Before the first event: without its acknowledgement, a stream would store it again and again.
        let probed = timeout(ack_timeout, connection.flush()).await;
        probed.map_err(|_| timeout_error(ack_timeout))??;
        if target.is_stored && connection.state.borrow().is_inbox_denied {
            return Err(format!(
                "{SUBSCRIPTION_DENIED}: the user has no permission to subscribe to {}.>, where acknowledgements arrive; \
                 permit it, or set the option inbox-prefix",
                target.inbox_prefix
            ));
        }
        Ok(connection)
    }

    /// Waits until the connection is unusable, and returns the reason.
    pub async fn wait_for_error(&self) -> String {
        let mut state = self.state.clone();
        let state = state.wait_for(|state| state.error.is_some()).await;
        let error = state.ok().and_then(|state| state.error.clone());
        error.unwrap_or("the connection was closed".to_owned())
    }

    /// Waits until the server has accepted all published messages. The client's `flush` waits only for the local socket.
    ///
    /// This sends a probe: a subscription that the server answers with an error, whatever the user may do. The server
    /// reads in order, and the client reports errors in order. So the probe's error follows those about earlier messages,
    /// which the response to a request could overtake.
    pub async fn flush(&self) -> Result<(), String> {
        let (client, mut state) = (self.context.client(), self.state.clone());
        let before = state.borrow().probes;
        let subscribed = client.subscribe(self.probe_subject.clone()).await;
        let _subscriber = subscribed.map_err(|error| error.to_string())?;
        let is_answered = |state: &ConnectionState| state.probes > before || state.error.is_some();
        let state = state.wait_for(is_answered).await;
        let state = state.map_err(|_| "the connection was closed")?;
        state.error.clone().map_or(Ok(()), Err)
    }
}

impl ConnectionState {
    fn handle(&mut self, event: &Event) {
        match event {
            Event::Disconnected | Event::Closed => {
                self.set_error("the connection broke".to_owned());
            }
            Event::ServerError(error) => match error.to_string() {
                error if error.contains(INVALID_SUBJECT) => self.probes += 1,
                error if error.contains(SUBSCRIPTION_DENIED) && error.contains(PROBE_SUFFIX) => {
                    self.probes += 1;
                    self.is_inbox_denied = true;
                }
                error => self.set_error(error),
            },
            _ => {}
        }
    }

    /// Keeps the first error, because later ones are consequences of it.
    fn set_error(&mut self, error: String) {
        self.error.get_or_insert(error);
    }
}
