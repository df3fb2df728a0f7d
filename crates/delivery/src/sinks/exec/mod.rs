//! Writes events to the standard input of a command, one per line.
//!
//! The command may exit at any time, and is started again for the next event. An event counts as accepted once the
//! command has read it. Commands that must not lose events when they crash can acknowledge each one by printing a
//! line.

mod process;
mod target;

use std::time::Duration;

use crate::outgoing_event::OutgoingEvent;
use crate::send_report::SendReport;
use crate::sinks::allowed_paths::AllowedPaths;
use crate::sinks::sink::{OpenError, SendFuture, Sink, lines};
use crate::webhook::Webhook;

use process::Process;

pub(crate) use target::{OPTIONS, Target};

/// Limit of events that are written before the acknowledgements are checked. If the command crashes, up to this many
/// are repeated.
const WINDOW: usize = 100;

/// Feeds one command.
pub(crate) struct ExecSink {
    target: Target,
    /// Name of the webhook, passed to the command in an environment variable.
    webhook: String,
    /// Time limit for a single event.
    timeout: Duration,
    process: Option<Process>,
}

impl ExecSink {
    /// # Errors
    /// The webhook is invalid, or the configuration does not allow the program.
    pub fn new(webhook: &Webhook, paths: &AllowedPaths) -> Result<ExecSink, OpenError> {
        let target = Target::of(webhook)?;
        paths.check_program(&target.program)?;
        Ok(ExecSink {
            target,
            webhook: webhook.name.clone(),
            timeout: webhook.pace.timeout(),
            process: None,
        })
    }

    async fn feed(&mut self, events: &[OutgoingEvent]) -> SendReport {
        let timeout = self.timeout;
        let process = match self.running_process().await {
            Ok(process) => process,
            Err(error) => return SendReport::failed(error),
        };
        let lines = lines(events);
        let mut accepted = 0;
        let fed = process.feed(&lines, events.len(), timeout, &mut accepted);
        let Err(error) = fed.await else {
            return SendReport::accepted(events.len());
        };
        let exit = match self.process.take() {
            Some(process) => process.terminate().await,
            None => String::new(),
        };
        SendReport {
            accepted,
            ..SendReport::failed(error.unwrap_or(exit))
        }
    }

    /// The running process, or a new one. If the last one has failed, returns its error first, which causes a backoff
    /// before the next start.
    async fn running_process(&mut self) -> Result<&mut Process, String> {
        let status = self.process.as_mut().and_then(Process::exit_status);
        if let Some(status) = status
            && let Some(process) = self.process.take()
        {
            let error = process.terminate().await;
            if !status.success() {
                return Err(error);
            }
        }
        match &mut self.process {
            Some(process) => Ok(process),
            none => Ok(none.insert(Process::start(&self.target, &self.webhook)?)),
        }
    }
}

impl Sink for ExecSink {
    fn window(&self) -> usize {
        WINDOW
    }

    fn send<'a>(&'a mut self, events: &'a [OutgoingEvent], attempt: u32) -> SendFuture<'a> {
        // Retry one event at a time, to find the one that the command cannot handle.
        let count = if attempt > 1 { 1 } else { events.len() };
        Box::pin(self.feed(&events[..count]))
    }
}

impl Drop for ExecSink {
    /// Lets the command finish the events that it has read.
    fn drop(&mut self) {
        if let Some(process) = self.process.take() {
            process.finish_in_background();
        }
    }
}

#[cfg(test)]
mod tests;
