//! Checks that the shipper reports the lines that it has lost, and no others.

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::Value;

use super::printer::PRINTER_JOB;
use super::timeline::Timeline;

/// The counters of `tidings logs status`, which continue after a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LostCount {
    pub files: u64,
    pub bytes: u64,
}

/// Lines whose files Nomad deleted while no shipper kept them.
#[derive(Debug)]
pub struct Loss {
    /// The task printed them between these times.
    pub begun: Timestamp,
    pub ended: Timestamp,
}

impl LostCount {
    pub fn parse(status: &Value) -> Result<LostCount> {
        let count = |name: &str| {
            let count = status["direct"][name].as_u64();
            count.with_context(|| format!("no {name} in {status}"))
        };
        Ok(LostCount {
            files: count("lost_files")?,
            bytes: count("lost")?,
        })
    }

    /// Checks that the counters have grown by a loss. The size of a file that the shipper never saw is unknown. After
    /// `kill -9`, files also count as lost if it had sent them without saving its position.
    pub fn check_growth(self, before: LostCount, lost: LostCount, was_killed: bool) -> Result<()> {
        let files = before.files + lost.files;
        let is_counted = match was_killed {
            true => self.files >= files,
            false => self.files == files && self.bytes <= before.bytes + lost.bytes,
        };
        ensure!(
            is_counted,
            "{lost:?} are lost, but the status went from {before:?} to {self:?}"
        );
        Ok(())
    }
}

/// Checks that the gap events have the time of each loss, and add up to the status.
pub fn check_gap_events(timeline: &Timeline, losses: &[Loss], counted: LostCount) -> Result<()> {
    let gaps: Vec<_> = timeline.gaps_of("logs").collect();
    let of_printer = gaps.iter().filter(|it| it.fields["JobID"] == PRINTER_JOB);
    let files = of_printer.filter_map(|it| it.fields["Files"].as_u64());
    ensure!(
        files.sum::<u64>() == counted.files,
        "the status has {counted:?}, but the gaps are {gaps:#?}"
    );
    for loss in losses {
        let is_reported = gaps.iter().any(|gap| gap.overlaps(loss.begun, loss.ended));
        ensure!(is_reported, "no gap has {loss:?}: {gaps:#?}");
    }
    Ok(())
}
