//! Publishes events to a NATS server, where JetStream stores them.
//!
//! JetStream ignores a message whose ID it has stored recently, so retries create no duplicates there. The ID also names
//! the webhook and the replay: another webhook's copy of an event, or one that an operator requests again, is stored.
//!
//! Several messages are sent without waiting for each acknowledgement. To keep their order, each one is stored only
//! directly after the previous one (`expected_last_message_id`): after a failure, the messages behind it fail as well.

mod connection;
mod login;
mod target;

use std::error::Error as _;
use std::time::Duration;

use async_nats::HeaderMap;
use async_nats::client::PublishErrorKind as ClientErrorKind;
use async_nats::header::NATS_MESSAGE_ID;
use async_nats::jetstream::context::{Context, PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::{self, ErrorCode};
use tokio::select;
use tokio::time::timeout;

use crate::formats;
use crate::network::allowed_networks::AllowedNetworks;
use crate::outgoing_event::OutgoingEvent;
use crate::send_report::{SendOutcome, SendReport};
use crate::sinks::http::escaped_id;
use crate::sinks::sink::{SendFuture, Sink, timeout_error};
use crate::sinks::tls::SinkTls;
use crate::webhook::{Webhook, WebhookError};

use connection::Connection;
use target::Target;

pub(crate) use target::{OPTIONS, PORT, check};

/// Publishes events to one subject, or to one for each topic or key.
pub(crate) struct NatsSink {
    /// Name of the webhook.
    webhook: String,
    target: Target,
    /// Content type of the events.
    content_type: String,
    tls: SinkTls,
    networks: AllowedNetworks,
    /// Time limit for an acknowledgement.
    ack_timeout: Duration,
    /// Limit of events without an acknowledgement.
    window: usize,
    /// Current limit: lower than `window` while others write to the stream as well.
    current_window: usize,
    connection: Option<Connection>,
}

impl NatsSink {
    /// # Errors
    /// The webhook is invalid.
    pub fn new(
        webhook: &Webhook,
        networks: &AllowedNetworks,
        tls: SinkTls,
    ) -> Result<NatsSink, WebhookError> {
        let encoder = formats::encoder(webhook)?;
        Ok(NatsSink {
            webhook: webhook.name.clone(),
            target: Target::of(webhook)?,
            content_type: encoder.content_type(false).unwrap_or_default().to_owned(),
            tls,
            networks: networks.clone(),
            ack_timeout: webhook.pace.timeout(),
            window: webhook.pace.batch,
            current_window: webhook.pace.batch,
            connection: None,
        })
    }

    async fn connect(&self) -> Result<Connection, String> {
        let (target, networks) = (&self.target, &self.networks);
        Connection::open(target, &self.tls, networks, self.ack_timeout).await
    }

    /// Publishes events in their order, and waits for their acknowledgements.
    async fn publish(&mut self, events: &[OutgoingEvent]) -> SendReport {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => match self.connect().await {
                Ok(connection) => connection,
                Err(error) => return SendReport::failed(error),
            },
        };
        let mut accepted = 0;
        let publish = async {
            match self.target.is_stored {
                true => {
                    self.publish_to_stream(&connection.context, events, &mut accepted)
                        .await
                }
                false => {
                    self.publish_to_server(&connection, events, &mut accepted)
                        .await
                }
            }
        };
        let published = select! {
            biased;
            error = connection.wait_for_error() => Err(SendOutcome::failed(error)),
            published = publish => published,
        };
        match published {
            Ok(()) => {
                self.connection = Some(connection);
                SendReport::accepted(accepted)
            }
            Err(outcome) => SendReport {
                accepted,
                ..SendReport::from(outcome)
            },
        }
    }

    /// Publishes events to JetStream. Counts the stored ones in `accepted`; the error is the outcome of the next one.
    async fn publish_to_stream(
        &mut self,
        context: &Context,
        events: &[OutgoingEvent],
        accepted: &mut usize,
    ) -> Result<(), SendOutcome> {
        while *accepted < events.len() {
            let before = *accepted;
            let end = events.len().min(before + self.current_window);
            match self.publish_window(context, &events[..end], accepted).await {
                Ok(()) => self.current_window = (self.current_window * 2).min(self.window),
                // Another publisher's message came between them, or the subjects belong to several streams.
                Err(error) if *accepted > before && is_out_of_order(&error) => {
                    self.current_window = *accepted - before;
                }
                Err(error) => return Err(self.outcome(&error)),
            }
        }
        Ok(())
    }

    /// Publishes events without JetStream. The server forwards them to the current subscribers.
    async fn publish_to_server(
        &self,
        connection: &Connection,
        events: &[OutgoingEvent],
        accepted: &mut usize,
    ) -> Result<(), SendOutcome> {
        let client = connection.context.client();
        let publish = async {
            let mut count = 0;
            for event in events {
                let (subject, headers) = (self.subject(event), self.headers(event));
                let body = event.body.clone();
                match client.publish_with_headers(subject, headers, body).await {
                    Ok(()) => count += 1,
                    Err(error) if error.kind() == ClientErrorKind::MaxPayloadExceeded => break,
                    Err(error) => return Err(error.to_string()),
                }
            }
            connection.flush().await.map(|()| count)
        };
        match timeout(self.ack_timeout, publish).await {
            Ok(Ok(count)) => {
                *accepted = count;
                match count == events.len() {
                    true => Ok(()),
                    false => Err(exceeds_max_payload()),
                }
            }
            Ok(Err(error)) => Err(SendOutcome::failed(error)),
            Err(_) => Err(SendOutcome::failed(timeout_error(self.ack_timeout))),
        }
    }

    fn outcome(&self, error: &PublishError) -> SendOutcome {
        let source = error
            .source()
            .and_then(|it| it.downcast_ref::<jetstream::Error>());
        let code = source.map(jetstream::Error::error_code);
        match error.kind() {
            _ if code == Some(ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM) => SendOutcome::Rejected {
                reason: "the event exceeds the size limit of the stream (max_msg_size)".to_owned(),
            },
            PublishErrorKind::MaxPayloadExceeded => exceeds_max_payload(),
            PublishErrorKind::StreamNotFound => SendOutcome::failed(format!(
                "no stream stores the subject {}: create one, or set the option acknowledge=received",
                self.target.subject
            )),
            _ => SendOutcome::failed(error.to_string()),
        }
    }

    /// Publishes the events after the `accepted` ones without waiting in between, then counts their acknowledgements.
    async fn publish_window(
        &self,
        context: &Context,
        events: &[OutgoingEvent],
        accepted: &mut usize,
    ) -> Result<(), PublishError> {
        let (mut acknowledgements, mut previous_id) = (Vec::new(), None);
        let mut published = Ok(());
        for event in &events[*accepted..] {
            let mut message = PublishMessage::build()
                .payload(event.body.clone())
                .headers(self.headers(event));
            if let Some(previous_id) = previous_id.replace(self.message_id(event)) {
                message = message.expected_last_message_id(previous_id);
            }
            match context.send_publish(self.subject(event), message).await {
                Ok(acknowledgement) => acknowledgements.push(acknowledgement),
                Err(error) => {
                    published = Err(error);
                    break;
                }
            }
        }
        for acknowledgement in acknowledgements {
            acknowledgement.await?;
            *accepted += 1;
        }
        published
    }

    fn subject(&self, event: &OutgoingEvent) -> String {
        self.target.subject_of(&event.topic, &event.key)
    }

    /// The same for each attempt to send an event. It includes the index, because a publisher can use an event ID again
    /// once the timeline has forgotten it.
    fn message_id(&self, event: &OutgoingEvent) -> String {
        let (webhook, index) = (&self.webhook, event.position.index);
        format!(
            "{webhook}/{}/{index}/{}",
            event.replay,
            escaped_id(&event.id)
        )
    }

    fn headers(&self, event: &OutgoingEvent) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(NATS_MESSAGE_ID, self.message_id(event));
        headers.insert("Webhook-Id", escaped_id(&event.id));
        headers.insert("Tidings-Index", event.position.index.to_string());
        headers.insert("Content-Type", self.content_type.as_str());
        headers
    }
}

fn exceeds_max_payload() -> SendOutcome {
    SendOutcome::Rejected {
        reason: "the event exceeds the size limit of the server (max_payload)".to_owned(),
    }
}

fn is_out_of_order(error: &PublishError) -> bool {
    error.kind() == PublishErrorKind::WrongLastMessageId
}

impl Sink for NatsSink {
    fn window(&self) -> usize {
        self.window
    }

    fn send<'a>(&'a mut self, events: &'a [OutgoingEvent], attempt: u32) -> SendFuture<'a> {
        // Retry one event at a time, so that no later event is stored before the one that fails.
        let count = if attempt > 1 { 1 } else { events.len() };
        Box::pin(self.publish(&events[..count]))
    }
}

#[cfg(test)]
mod tests;
