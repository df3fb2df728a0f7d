//! G2 with an archive: every server has each retained frame on its disk, or the bucket has it. Only the archive's
//! retention removes frames, and each segment has one object and one manifest.
//!
//! This reads the bucket as other programs do, without the catalog.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tidings_archive::{ArchivedSegment, names};

use crate::evidence::{DiskHistory, Evidence};
use crate::tiers::PlannedArchive;

pub(super) fn check(evidence: &mut Evidence, planned: &PlannedArchive) {
    let mut problems = Vec::new();
    let archived = read_objects(evidence, &mut problems);
    if planned.retention_bytes.is_none() && evidence.oldest > 1 {
        let oldest = evidence.oldest;
        problems.push(format!("the frames before {oldest} were removed"));
    }
    for history in &evidence.histories {
        let local: BTreeSet<u64> = history.lines().iter().map(|(index, _)| *index).collect();
        let mut frames = evidence.oldest.max(1)..=evidence.newest;
        let lost = frames.find(|index| !local.contains(index) && !archived.contains_key(index));
        if let Some(index) = lost {
            let server = &history.server;
            problems.insert(0, format!("frame {index} is in no tier of {server}"));
        }
    }
    for what in problems {
        evidence.report_violation("G2", what);
    }
    for (index, line) in archived {
        evidence.record_frame(index, &line, "the bucket");
    }
}

/// The retained frames in the bucket.
fn read_objects(evidence: &Evidence, problems: &mut Vec<String>) -> BTreeMap<u64, Bytes> {
    let manifests = evidence.objects.values();
    let manifests = manifests.filter_map(|json| serde_json::from_slice(json).ok());
    let described: BTreeSet<String> = manifests
        .map(|segment: ArchivedSegment| segment.object_name())
        .collect();
    let mut frames = BTreeMap::new();
    for (name, bytes) in &evidence.objects {
        // A late write can bring back an object that retention has deleted.
        let first = names::parse_segment_name(name).map(|(first, _)| first.get());
        if !name.contains("/events/") || first < Some(evidence.oldest) {
            continue;
        }
        if !described.contains(name) {
            problems.push(format!("{name} has no intact manifest"));
        }
        let Ok(lines) = zstd::decode_all(&bytes[..]) else {
            problems.push(format!("{name} is damaged"));
            continue;
        };
        let object = DiskHistory {
            server: String::new(),
            segments: vec![(name.clone(), lines.into())],
        };
        let mut lines = object.lines().into_iter();
        if lines.any(|(index, line)| frames.insert(index, line).is_some()) {
            problems.push(format!("another object also has frames of {name}"));
        }
    }
    frames
}
