//! Opens and closes the sockets for Gluster's events, as the shared settings require.
//!
//! ```text
//!  open ── disabled or restarted ──▶ closing ── all datagrams are read ──▶ closed
//!    ▲                                                                       │
//!    └────────────── enabled, and the addresses are available ───────────────┘
//! ```

use std::net::SocketAddr;

use tidings_gluster::{
    AllowedSenders, DatagramReceiver, DatagramReceiverConfig, ReceivedDatagram, Settings,
};
use tracing::{info, warn};

use crate::sources::gluster::metrics::GlusterMetrics;

/// The sockets, and whether they should be open.
pub(crate) struct Listener {
    /// Contains the ports that were bound at the start.
    config: DatagramReceiverConfig,
    datagrams: Option<DatagramReceiver>,
    is_enabled: bool,
    /// The sockets are closed, but datagrams are left to read.
    is_closing: bool,
    /// The last value of [`Settings::restarts`].
    restarts: Option<u64>,
}

impl Listener {
    /// Creates a listener from open sockets, which accept datagrams of these senders.
    pub(crate) fn new(datagrams: DatagramReceiver, allowed_senders: AllowedSenders) -> Listener {
        Listener {
            config: DatagramReceiverConfig {
                addresses: datagrams.addresses().to_vec(),
                allowed_senders: Some(allowed_senders),
                ..DatagramReceiverConfig::default()
            },
            datagrams: Some(datagrams),
            is_enabled: true,
            is_closing: false,
            restarts: None,
        }
    }

    /// The addresses of the sockets while they are open.
    pub(crate) fn addresses(&self) -> &[SocketAddr] {
        &self.config.addresses
    }

    /// Whether [`next_batch`](Listener::next_batch) may return more.
    pub(crate) fn is_open(&self) -> bool {
        self.datagrams.is_some()
    }

    /// The next datagrams. `None` once the sockets are closed and all datagrams are read.
    ///
    /// Dropping the future loses no datagram.
    pub(crate) async fn next_batch(&mut self) -> Option<Vec<ReceivedDatagram>> {
        self.datagrams.as_mut()?.next_batch().await
    }

    /// Opens or closes the sockets, as the settings require.
    pub(crate) fn apply_settings(&mut self, settings: &Settings) {
        let before = self.restarts.replace(settings.restarts);
        let is_restart = before.is_some_and(|before| before != settings.restarts);
        if self.is_enabled == settings.stopped {
            let is_stopped = settings.stopped;
            info!(
                is_stopped,
                "the setting that stops receiving Gluster's events has changed"
            );
        }
        self.is_enabled = !settings.stopped;
        if settings.stopped || is_restart {
            self.stop();
        }
    }

    /// Closes the sockets. Datagrams that have arrived can still be read.
    pub(crate) fn stop(&mut self) {
        if let Some(datagrams) = &mut self.datagrams {
            datagrams.stop();
            self.is_closing = true;
        }
    }

    /// Closes the sockets permanently.
    pub(crate) fn end(&mut self) {
        self.is_enabled = false;
        self.stop();
    }

    /// Releases the addresses, after all datagrams are read.
    pub(crate) fn close(&mut self, metrics: &GlusterMetrics) {
        self.datagrams = None;
        self.is_closing = false;
        metrics.close();
        self.open(metrics);
    }

    /// Opens the sockets if they should be open, and updates the metrics.
    pub(crate) fn open(&mut self, metrics: &GlusterMetrics) {
        if self.is_closing {
            return;
        }
        if self.is_enabled && self.datagrams.is_none() {
            self.try_open(metrics);
        } else {
            metrics.set_error(None);
        }
        metrics.set_restarts(self.restarts.unwrap_or_default());
    }

    fn try_open(&mut self, metrics: &GlusterMetrics) {
        // All addresses are required: a daemon sends to one of them, and it is unknown to which.
        let opened =
            DatagramReceiver::bind(&self.config).and_then(|mut datagrams| {
                match datagrams.take_bind_errors().into_iter().next() {
                    Some(missed) => Err(missed),
                    None => Ok(datagrams),
                }
            });
        match opened {
            Ok(datagrams) => {
                metrics.open(datagrams.addresses(), datagrams.counters());
                self.datagrams = Some(datagrams);
            }
            Err(error) => {
                let reason = crate::error_chain(&error);
                if metrics.set_error(Some(&reason)) {
                    warn!(reason, "cannot receive Gluster's events");
                }
            }
        }
    }
}
