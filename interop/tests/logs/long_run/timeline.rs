//! Reads markers and gap events from the timeline, and checks that no change is missing without a gap event.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::{Value, json};
use tidings_interop::Agent;

use super::workload::{MARKER_JOB, Marker};

/// The topic of the events that mark where a read ends.
const END_TOPIC: &str = "EndOfRead";

#[derive(Default)]
pub struct Timeline {
    /// The index of the last frame that was read.
    index: u64,
    /// The numbers of all markers on it.
    markers: BTreeSet<usize>,
    /// The numbers of those that came from Nomad's stream, in order.
    streamed: Vec<usize>,
    gaps: Vec<Gap>,
}

#[derive(Debug)]
pub struct Gap {
    /// Empty if it concerns several.
    namespace: String,
    from: Option<Timestamp>,
    to: Timestamp,
    /// The object `Gap` of the payload.
    pub fields: Value,
}

impl Timeline {
    /// Reads the events that were stored since the last call.
    pub fn read(&mut self, server: &Agent) -> Result<()> {
        let end = server.publish(&[json!({ "Topic": END_TOPIC, "Type": "Reached" })])?;
        let mut stream = server.stream(&format!(
            "/v1/event/stream?namespace=*&index={}&topic=Job:{MARKER_JOB}&topic=Tidings&topic={END_TOPIC}",
            self.index + 1
        ))?;
        while self.index < end {
            let frame = stream.next_frame()?;
            for event in frame["Events"].as_array().context("events")? {
                self.add(event).with_context(|| format!("in {event}"))?;
            }
            self.index = frame["Index"].as_u64().context("an index")?;
        }
        Ok(())
    }

    fn add(&mut self, event: &Value) -> Result<()> {
        let payload = &event["Payload"];
        if event["Type"] == "GapDetected" {
            let gap = Gap::parse(event)?;
            println!("       gap {}", gap.fields);
            self.gaps.push(gap);
        } else if let Some(number) = payload["Job"]["Meta"]["number"].as_str() {
            self.markers.insert(number.parse()?);
            if payload["Reconciled"] != true {
                self.streamed.push(number.parse()?);
            }
        }
        Ok(())
    }

    /// Checks that each marker is stored once and in the order of its namespace, or lies within a gap if it may be missed.
    pub fn check_markers(&self, markers: &[Marker]) -> Result<()> {
        for (number, marker) in markers.iter().enumerate() {
            // On a busy machine, a comparison can overtake the stream at any time.
            let is_allowed =
                |gap: &Gap| marker.may_be_missed || gap.fields["Reason"] == "stream_late";
            let is_in_gap = || {
                self.gaps
                    .iter()
                    .any(|gap| gap.contains(marker) && is_allowed(gap))
            };
            ensure!(
                self.markers.contains(&number) || is_in_gap(),
                "the timeline lacks marker {number}: {marker:?}\nits gaps are {:#?}",
                self.gaps
            );
        }
        for namespace in BTreeSet::from_iter(markers.iter().map(|it| &it.namespace)) {
            let numbers = self.streamed.iter();
            let numbers = numbers.filter(|it| markers[**it].namespace == *namespace);
            let numbers: Vec<_> = numbers.collect();
            ensure!(
                numbers.is_sorted_by(|one, next| one < next),
                "the markers of {namespace} are repeated or out of order: {numbers:?}"
            );
        }
        Ok(())
    }

    /// The gaps of a source, `nomad` or `logs`.
    pub fn gaps_of(&self, source: &str) -> impl Iterator<Item = &Gap> {
        self.gaps
            .iter()
            .filter(move |it| it.fields["Source"] == source)
    }
}

impl Gap {
    fn parse(event: &Value) -> Result<Gap> {
        let fields = event["Payload"]["Gap"].clone();
        for name in ["Reason", "Message"] {
            let is_given = fields[name].as_str().is_some_and(|it| !it.is_empty());
            ensure!(is_given, "the gap has no {name}");
        }
        Ok(Gap {
            namespace: event["Namespace"].as_str().unwrap_or_default().to_owned(),
            from: fields["From"].as_str().map(str::parse).transpose()?,
            to: fields["To"].as_str().context("no end")?.parse()?,
            fields,
        })
    }

    /// Whether it has a beginning, and overlaps this period.
    pub fn overlaps(&self, from: Timestamp, to: Timestamp) -> bool {
        // Gaps have times in milliseconds.
        self.from.is_some_and(|it| it <= to) && from.as_millisecond() <= self.to.as_millisecond()
    }

    fn contains(&self, marker: &Marker) -> bool {
        let index = |name: &str| self.fields[name].as_u64();
        // A restore leaves no trace of the indexes that it has undone.
        let has_index = self.fields["Reason"] == "snapshot_restored"
            || (index("FromIndex")..=index("ToIndex")).contains(&Some(marker.index));
        self.fields["Source"] == "nomad"
            && (self.namespace.is_empty() || self.namespace == marker.namespace)
            && has_index
            && self.overlaps(marker.requested_at, marker.confirmed_at)
    }
}
