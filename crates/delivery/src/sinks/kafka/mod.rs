//! Writes events to a Kafka topic. Events with the same key go to the same partition, in order.
//!
//! Each partition gets one batch at a time, which the broker stores as a whole or not at all. So no event overtakes a
//! failed one. If an acknowledgement is lost, the retry duplicates the batch.

mod broker;
mod partition;
mod producer;
mod target;

use std::collections::{BTreeMap, BTreeSet};

use rskafka::protocol::record::{Record, RecordHeader};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::event_position::EventPosition;
use crate::formats;
use crate::network::allowed_networks::AllowedNetworks;
use crate::outgoing_event::OutgoingEvent;
use crate::send_report::{SendOutcome, SendReport};
use crate::sinks::sink::{SendFuture, Sink};
use crate::sinks::tls::SinkTls;
use crate::webhook::{Webhook, WebhookError};

use broker::BrokerSettings;
use partition::Partitioner;
use producer::Producer;
use target::Target;

pub(crate) use target::{OPTIONS, brokers, check};

/// Limit of the event bytes in a batch: half of the default limit of brokers (`message.max.bytes`). A single event may
/// exceed it.
const BATCH_BYTES_MAX: usize = 512 << 10;

/// Writes events to one topic.
pub(crate) struct KafkaSink {
    producer: Box<Producer>,
    partitioner: Partitioner,
    /// Content type of the events.
    content_type: String,
    /// Limit of events without an acknowledgement.
    window: usize,
    /// Events that were stored although an earlier one failed in another partition. They are not reported as accepted,
    /// so the dispatcher passes them again, but they are not sent again.
    stored_ahead: BTreeSet<(EventPosition, u64)>,
}

/// The events that wait for one partition.
struct PartitionQueue {
    /// Their numbers among all events, in order.
    numbers: Vec<usize>,
    /// Limit of events in a batch.
    count_max: usize,
}

impl KafkaSink {
    /// # Errors
    /// The webhook is invalid.
    pub fn new(
        webhook: &Webhook,
        networks: &AllowedNetworks,
        tls: SinkTls,
    ) -> Result<KafkaSink, WebhookError> {
        let encoder = formats::encoder(webhook)?;
        let target = Target::of(webhook)?;
        Ok(KafkaSink {
            partitioner: target.partitioner,
            producer: Box::new(Producer::new(BrokerSettings {
                target,
                networks: networks.clone(),
                tls,
                timeout: webhook.pace.timeout(),
            })),
            content_type: encoder.content_type(false).unwrap_or_default().to_owned(),
            window: webhook.pace.batch,
            stored_ahead: BTreeSet::new(),
        })
    }

    async fn write(&mut self, events: &[OutgoingEvent]) -> SendReport {
        let mut queues = match self.producer.partitions().await {
            Ok(partitions) => self.distribute(events, partitions),
            Err(error) => return SendReport::failed(error),
        };
        let mut stored = Vec::new();
        // The first event of each partition that was not stored, by its number.
        let mut failures = BTreeMap::new();
        while !queues.is_empty() {
            let batches = queues.iter().map(|(partition, queue)| {
                let numbers = (0..).zip(&queue.numbers[..queue.batch_len(events)]);
                let records = numbers.map(|(offset, &number)| self.record(&events[number], offset));
                (*partition, records.collect())
            });
            let batches = batches.collect();
            for (partition, outcome) in self.producer.produce(batches).await {
                let Some(queue) = queues.get_mut(&partition) else {
                    continue;
                };
                let count = queue.batch_len(events);
                match outcome {
                    SendOutcome::Accepted => stored.extend(queue.numbers.drain(..count)),
                    // Halves the batch until only the event that causes the error is left.
                    SendOutcome::Rejected { .. } if count > 1 => queue.count_max = count / 2,
                    outcome => {
                        failures.insert(queue.numbers[0], outcome);
                        queue.numbers.clear();
                    }
                }
            }
            queues.retain(|_, queue| !queue.numbers.is_empty());
        }
        let Some((accepted, outcome)) = failures.pop_first() else {
            return SendReport::accepted(events.len());
        };
        let ahead = stored.into_iter().filter(|&number| number > accepted);
        (self.stored_ahead).extend(ahead.map(|number| identity(&events[number])));
        SendReport {
            accepted,
            ..SendReport::from(outcome)
        }
    }

    /// Assigns the events that are not stored yet to their partitions.
    fn distribute(
        &mut self,
        events: &[OutgoingEvent],
        partitions: usize,
    ) -> BTreeMap<i32, PartitionQueue> {
        if let Some(first) = events.first() {
            self.stored_ahead = self.stored_ahead.split_off(&(first.position, 0));
        }
        let mut queues = BTreeMap::new();
        for (number, event) in events.iter().enumerate() {
            if !self.stored_ahead.is_empty() && self.stored_ahead.contains(&identity(event)) {
                continue;
            }
            let partition = self.partitioner.partition(&event.key, partitions);
            let queue = queues.entry(i32::try_from(partition).unwrap_or(i32::MAX));
            let queue = queue.or_insert_with(|| PartitionQueue {
                numbers: Vec::new(),
                count_max: usize::MAX,
            });
            queue.numbers.push(number);
        }
        queues
    }

    /// `offset_delta` is the record's position in its batch.
    fn record(&self, event: &OutgoingEvent, offset_delta: i32) -> Record {
        let headers = [
            ("Tidings-Index", event.position.index.to_string()),
            ("Webhook-Id", event.id.clone()),
            ("content-type", self.content_type.clone()),
        ];
        let headers = headers.map(|(name, value)| RecordHeader {
            key: name.to_owned(),
            value: value.into_bytes(),
        });
        Record {
            timestamp_delta: 0,
            offset_delta,
            key: (!event.key.is_empty()).then(|| event.key.clone().into_bytes()),
            value: Some(event.body.to_vec()),
            headers: headers.into(),
        }
    }
}

/// Identifies an event across retries. The position is not enough: those of the state's entries can shift.
fn identity(event: &OutgoingEvent) -> (EventPosition, u64) {
    let hash = xxh3_64_with_seed(&event.body, xxh3_64(event.key.as_bytes()));
    (event.position, hash)
}

impl PartitionQueue {
    /// Number of the first events that fit into one batch, at least one.
    fn batch_len(&self, events: &[OutgoingEvent]) -> usize {
        let mut bytes = 0;
        let first_too_many = self.numbers.iter().position(|&number| {
            bytes += events[number].body.len();
            bytes > BATCH_BYTES_MAX
        });
        let count = first_too_many.unwrap_or(self.numbers.len());
        count.clamp(1, self.count_max)
    }
}

impl Sink for KafkaSink {
    fn window(&self) -> usize {
        self.window
    }

    fn send<'a>(&'a mut self, events: &'a [OutgoingEvent], attempt: u32) -> SendFuture<'a> {
        // Retry one event at a time: while acknowledgements are lost, each retry is stored.
        let count = if attempt > 1 { 1 } else { events.len() };
        Box::pin(self.write(&events[..count]))
    }

    fn close_idle(&mut self) {
        self.producer.close_idle();
    }
}

#[cfg(test)]
mod tests;
