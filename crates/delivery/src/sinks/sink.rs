use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use bytes::{BufMut as _, BytesMut};

use crate::outgoing_event::OutgoingEvent;
use crate::send_report::SendReport;
use crate::webhook::WebhookError;

/// Delivers events to one destination. Each lane has its own sink, which owns its connections, files and processes, and
/// closes them when it is dropped.
pub(crate) trait Sink: Send + Sync {
    /// Number of events that one call of [`Sink::send`] should get, if that many are pending.
    fn window(&self) -> usize;

    /// Sends events in their order. There is at least one; `attempt` is the number of attempts to send the first.
    ///
    /// A sink may stop after any event. It reports as accepted only events that the destination has, whatever happens
    /// to this process. The caller sends the others again.
    ///
    /// The future must end by itself, with an error after a timeout. It may be dropped at any `.await`.
    fn send<'a>(&'a mut self, events: &'a [OutgoingEvent], attempt: u32) -> SendFuture<'a>;

    /// Closes what has been idle for long. Called after some seconds without events.
    fn close_idle(&mut self) {}
}

/// The future of [`Sink::send`].
pub(crate) type SendFuture<'a> = Pin<Box<dyn Future<Output = SendReport> + Send + 'a>>;

/// Why a sink cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error(transparent)]
    Invalid(#[from] WebhookError),
    #[error("this server may not run {0}: allow it with delivery.exec in its configuration")]
    ProgramNotAllowed(PathBuf),
    #[error(
        "this server may not write {0}: allow its directory with delivery.files in its configuration"
    )]
    FileNotAllowed(PathBuf),
}

/// The bodies of events, one per line.
pub(super) fn lines(events: &[OutgoingEvent]) -> BytesMut {
    let mut lines = BytesMut::new();
    for event in events {
        lines.extend_from_slice(&event.body);
        lines.put_u8(b'\n');
    }
    lines
}

/// The error of a destination that did not respond in time.
pub(super) fn timeout_error(limit: Duration) -> String {
    format!("no response within {} s", limit.as_secs())
}
