//! The section `Incidents` of the status, and its metrics.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use tidings_api::{Metric, StatusSource};
use tidings_api_types::incidents::TOPIC;
use tidings_api_types::status::AgentStatus;
use tidings_api_types::status_sections::IncidentsSection;
use tidings_encoding::{FrameView, Index, NamespaceSet, Severity, fields_of, string_of};
use tidings_incidents::Report;
use tidings_raft::Replica;
use tidings_telemetry::prometheus::{Exposition, label};
use tidings_timeline::Entry;

use super::problem::{Problem, TrackingRecord};

/// What this server knows about the tracking of incidents.
pub(super) struct Tracking {
    replica: Replica,
    is_enabled: bool,
    /// Whether this server has a tracker. A new one reads the earlier failures from the history.
    is_stepping: AtomicBool,
    local: Mutex<Local>,
}

/// What the state does not tell.
#[derive(Clone, Default)]
struct Local {
    problem: Option<Problem>,
    /// `None` unless this server leads.
    last_step: Option<Instant>,
    report: Report,
    /// The newest frame when the last step began.
    newest: Index,
}

impl Tracking {
    pub(super) fn new(replica: Replica, is_enabled: bool) -> Tracking {
        Tracking {
            replica,
            is_enabled,
            is_stepping: AtomicBool::new(false),
            local: Mutex::default(),
        }
    }

    /// Returns the previous one.
    pub(super) fn set_problem(&self, problem: Option<Problem>) -> Option<Problem> {
        std::mem::replace(&mut self.local.lock().problem, problem)
    }

    pub(super) fn begin_steps(&self) {
        self.is_stepping.store(true, Ordering::SeqCst);
    }

    pub(super) fn is_stepping(&self) -> bool {
        self.is_stepping.load(Ordering::SeqCst)
    }

    pub(super) fn note_step(&self, report: Report, newest: Index) {
        let mut local = self.local.lock();
        (local.last_step, local.report, local.newest) = (Some(Instant::now()), report, newest);
    }

    /// The frames that the tracker has not examined yet. 0 unless this server leads.
    fn lag_frames(&self) -> u64 {
        let newest = self.replica.state().index;
        let local = self.local.lock();
        let arrived = newest.get().saturating_sub(local.newest.get());
        local
            .last_step
            .map_or(0, |_| arrived + local.report.frames_behind)
    }

    pub(super) fn end_leadership(&self) {
        self.is_stepping.store(false, Ordering::SeqCst);
        let mut local = self.local.lock();
        (local.problem, local.last_step, local.report.watched) = (None, None, 0);
    }

    fn problem(&self) -> Option<Problem> {
        if !self.replica.has_leader() {
            return Some(Problem::no_leader());
        }
        let own = self.local.lock().problem.clone();
        match TrackingRecord::of(&self.replica.state()) {
            // The leader may be unable to update the record.
            Some(record) if self.replica.is_leader() => own.or(record.problem),
            Some(record) => record.problem,
            None => own.or_else(|| Some(Problem::not_begun())),
        }
    }

    /// The impact of each open incident.
    fn open_impacts(&self) -> Vec<Severity> {
        let state = self.replica.state();
        let entries = state.list(TOPIC, &NamespaceSet::All, "");
        entries.filter_map(|entry| open_impact(entry)).collect()
    }
}

/// The impact of an entry that is an open incident. Decodes only the first fields.
fn open_impact(entry: &Entry) -> Option<Severity> {
    let line = entry.stored_line();
    let frame = FrameView::parse_stored(&line).ok()?;
    let event = frame.events().first().filter(|it| it.is_about_incident())?;
    let field = |wanted: &str| {
        let (_, value) = fields_of(event.payload()).find(|(name, _)| name == wanted)?;
        string_of(value)
    };
    field("Status").filter(|status| status == "open")?;
    field("Impact")?.parse().ok()
}

impl StatusSource for Tracking {
    fn add_section(&self, status: &mut AgentStatus) {
        let (problem, report) = (self.problem(), self.local.lock().report);
        status.set_section(&IncidentsSection {
            open: problem.is_none().then(|| self.open_impacts().len() as u64),
            tracking: problem.map_or_else(|| "ok".to_owned(), |it| it.full_text()),
            watched: report.watched,
            lag_frames: self.lag_frames(),
            dropped: report.dropped,
            timeouts: report.timeouts,
        });
    }

    fn incident_tracking_problem(&self) -> Option<String> {
        self.problem().map(|problem| problem.message)
    }

    fn metrics(&self) -> Vec<Metric> {
        let is_failing = self.is_enabled && self.problem().is_some();
        let Local {
            last_step, report, ..
        } = self.local.lock().clone();
        let age = last_step.map_or(0, |it| it.elapsed().as_secs());
        #[rustfmt::skip]
        let metrics: [(_, _, u64); 5] = [
            ("tidings_incidents_not_tracked", "1 while incidents are not tracked, although this server's setting asks for it.", is_failing.into()),
            ("tidings_incidents_last_step_age_seconds", "Time since the leader last compared failures with the incidents; 0 on other servers.", age),
            ("tidings_incidents_lag_frames", "Frames that the leader has not examined for incidents yet; 0 on other servers.", self.lag_frames()),
            ("tidings_incidents_dropped_total", "Failures that were not examined, because too many different things failed at once.", report.dropped),
            ("tidings_incidents_timeouts_total", "Searches for the causes of incidents that have ended at their time limit.", report.timeouts),
        ];
        Vec::from(metrics.map(|(name, help, value)| Metric::new(name, help, value)))
    }

    fn write_metrics(&self, text: &mut Exposition) {
        if self.problem().is_some() {
            return;
        }
        let impacts = self.open_impacts();
        let series = [Severity::Warning, Severity::Error].map(|impact| {
            let count = impacts.iter().filter(|it| **it == impact).count();
            (label("impact", impact.as_str()), count)
        });
        let help = "Open incidents. Absent while incidents are not tracked.";
        text.labelled("tidings_incidents_open", help, &series);
    }
}
