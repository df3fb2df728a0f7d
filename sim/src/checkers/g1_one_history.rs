//! G1: all servers store the same bytes under the same index, in the same files, and subscribers receive these bytes.

use crate::evidence::Evidence;

pub(super) fn check(evidence: &mut Evidence, has_archive: bool) {
    let histories = evidence.histories.clone();
    let Some((first, others)) = histories.split_first() else {
        return;
    };
    // Each server removes archived segments by itself, and a new one never gets them.
    let oldest = histories.iter().filter_map(|it| it.segments.first());
    let shared_from = oldest.map(|(name, _)| name).max().filter(|_| has_archive);
    for other in others {
        let names = |h: &crate::evidence::DiskHistory| {
            h.segments
                .iter()
                .filter(|(name, _)| Some(name) >= shared_from)
                .map(|(n, _)| n.clone())
                .collect::<Vec<_>>()
        };
        if names(first) != names(other) {
            let what = format!(
                "{} has the segments {:?}, {} has {:?}",
                first.server,
                names(first),
                other.server,
                names(other)
            );
            evidence.report_violation("G1", what);
        }
        for (name, bytes) in &first.segments {
            let theirs = other.segments.iter().find(|(theirs, _)| theirs == name);
            if let Some((_, theirs)) = theirs
                && theirs != bytes
            {
                let at = bytes.iter().zip(theirs).position(|(one, two)| one != two);
                let what = format!(
                    "segment {name} has {} bytes at {} and {} at {}; they differ at {at:?}",
                    bytes.len(),
                    first.server,
                    theirs.len(),
                    other.server
                );
                evidence.report_violation("G1", what);
            }
        }
    }
    for history in &histories {
        for (index, line) in history.lines() {
            evidence.record_frame(index, &line, &format!("the disk of {}", history.server));
        }
    }
}
