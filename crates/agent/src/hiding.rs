//! What each source hides: the rules of the configuration, with the key and the default of the timeline.
//!
//! Both are records, so every server hides the same values by the same digests, whichever is the leader. The first server
//! of this version that reaches a leader writes them. Followers start only after that.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ring::rand::{SystemRandom, generate};
use tidings_api::StatusSource;
use tidings_api_types::status::AgentStatus;
use tidings_api_types::status_sections::HiddenSection;
use tidings_backup::HIDING_KEY_RECORD;
use tidings_pacing::warn_rarely;
use tidings_redaction::{Kind, Policy, Redactor, SharedRedactor};
use tidings_telemetry::prometheus::{Exposition, label};
use tidings_timeline::{CommandGroup, PayloadEditor, RecordChange, StateView, TimelineReplica};
use tokio::time::sleep;
use tracing::info;

use crate::config::{Config, HiddenSource};
use crate::error::StartError;
use crate::released::hiding_default::is_from_earlier_release;
use crate::released::installation::Installation;

/// The record with the meaning of `credentials = "auto"`, and its values. Stored: never change them.
const DEFAULT_RECORD: &str = "hiding/default";
const ON: &[u8] = b"on";
const OFF: &[u8] = b"off";
/// Interval at which a server looks for the records or a leader.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Pause after the records were refused, such as on a full disk.
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The redactors of an agent's sources.
pub(crate) struct Hiding {
    /// In the order of [`HiddenSource::ALL`].
    sources: Vec<SourceHiding>,
    installation: Installation,
    /// The key that a server proposes. A relay has no other.
    own_key: [u8; 32],
    /// Whether the operator has left `credentials` at `"auto"` everywhere.
    is_undecided: bool,
    is_server: bool,
}

struct SourceHiding {
    source: HiddenSource,
    /// The policy if the timeline's default is off, and if it is on.
    policies: [Policy; 2],
    redactor: SharedRedactor,
}

impl Hiding {
    /// `state` is that of a server.
    pub(crate) fn new(
        config: &Config,
        state: Option<&StateView>,
    ) -> Result<Arc<Hiding>, StartError> {
        let mut sources = Vec::new();
        for source in HiddenSource::ALL {
            let policy = |by_default| {
                let policy = config.hide.policy(source, by_default);
                policy.map_err(|error| StartError::config(error.to_string()))
            };
            sources.push(SourceHiding {
                source,
                policies: [policy(false)?, policy(true)?],
                redactor: SharedRedactor::default(),
            });
        }
        let mut copied =
            (HiddenSource::ALL.into_iter()).filter(|it| *it != HiddenSource::Published);
        let key = generate(&SystemRandom::new()).expect("the system provides random bytes");
        let hiding = Hiding {
            sources,
            installation: config.node.installation,
            own_key: key.expose(),
            is_undecided: copied.all(|it| config.hide.recognises_credentials(it).is_none()),
            is_server: state.is_some(),
        };
        match state {
            Some(state) => _ = hiding.adopt(state),
            None => hiding.set(&hiding.own_key, false),
        }
        Ok(Arc::new(hiding))
    }

    /// The redactor of a source.
    pub(crate) fn redactor(&self, source: HiddenSource) -> SharedRedactor {
        self.sources[source as usize].redactor.clone()
    }

    /// The editor for what programs publish. Unless the operator has rules for that, it is never called.
    pub(crate) fn published_editor(&self) -> PayloadEditor {
        let redactor = self.redactor(HiddenSource::Published);
        match redactor.get() {
            None => PayloadEditor::default(),
            Some(_) => PayloadEditor::new(move |event| redactor.hide_in_payload(event)),
        }
    }

    /// Waits until the timeline has its key and its default, and writes them if it lacks them.
    pub(crate) async fn settle(&self, replica: &impl TimelineReplica) {
        loop {
            // A server that has just joined, or was down, does not know yet how the timeline was used.
            let is_current = !has_records(&replica.state())
                && replica.has_leader()
                && replica.read_barrier().await;
            let state = replica.state();
            let by_default = self.adopt(&state);
            if has_records(&state) {
                if !by_default && self.is_undecided {
                    info!(
                        "credentials in Kubernetes, Nomad and inboxes are not recognised, because an earlier release \
                         created the timeline; set hide.credentials = true on all servers to hide them, or false to \
                         silence this hint: see docs/operating/secrets.md"
                    );
                }
                return;
            }
            // The age of a timeline is in its ID, which the first leader proposes.
            let must_propose = is_current && state.timeline.is_some();
            drop(state);
            if must_propose && let Err(error) = replica.propose(self.commands(by_default)).await {
                warn_rarely!(error.code(), %error, "cannot record the key for hidden values yet; retrying");
                sleep(RETRY_DELAY).await;
            } else if !has_records(&replica.state()) {
                sleep(CHECK_INTERVAL).await;
            }
        }
    }

    /// Uses the recorded key and default, or else those that this server would propose. Returns the default.
    fn adopt(&self, state: &StateView) -> bool {
        let by_default = match state.record(DEFAULT_RECORD) {
            Some(record) => record.value != OFF,
            None => !is_from_earlier_release(self.installation, state, SystemTime::now()),
        };
        let key = state.record(HIDING_KEY_RECORD);
        self.set(
            key.map_or(&self.own_key[..], |it| &it.value[..]),
            by_default,
        );
        by_default
    }

    fn set(&self, key: &[u8], by_default: bool) {
        for it in &self.sources {
            let policy = it.policies[usize::from(by_default)].clone();
            it.redactor.set(Redactor::new(key, policy));
        }
    }

    /// Each command is rejected if another server was first.
    fn commands(&self, by_default: bool) -> CommandGroup {
        let mut group = CommandGroup::new();
        let default = if by_default { ON } else { OFF };
        for (name, value) in [
            (DEFAULT_RECORD, default),
            (HIDING_KEY_RECORD, &self.own_key[..]),
        ] {
            let pushed = group.change_record(RecordChange { name, cas: Some(0) }, Some(value));
            debug_assert!(pushed.is_ok(), "name and value are short");
        }
        group
    }

    /// The sources whose values this agent hides itself.
    fn own_sources(&self) -> impl Iterator<Item = &SourceHiding> {
        let all = self.sources.iter();
        all.filter(|it| self.is_server || it.source == HiddenSource::Published)
    }
}

fn has_records(state: &StateView) -> bool {
    [DEFAULT_RECORD, HIDING_KEY_RECORD]
        .iter()
        .all(|name| state.record(name).is_some())
}

impl SourceHiding {
    /// The kinds of which it has hidden values, with their numbers.
    fn counts(&self) -> impl Iterator<Item = (Kind, u64)> {
        let [off, on] = self.policies.each_ref().map(Policy::counts);
        let sums = off
            .into_iter()
            .zip(on)
            .map(|(off, on)| (off.0, off.1 + on.1));
        sums.filter(|(_, count)| *count > 0)
    }
}

impl StatusSource for Hiding {
    fn add_section(&self, status: &mut AgentStatus) {
        let mut section = HiddenSection::default();
        for it in self.own_sources() {
            let name = it.source.name();
            if it.redactor.policy().rules().built_in {
                section.recognises_in.push(name.to_owned());
            }
            for (_, count) in it.counts() {
                *section.values.entry(name.to_owned()).or_default() += count;
            }
        }
        if section != HiddenSection::default() {
            status.set_section(&section);
        }
    }

    fn write_metrics(&self, text: &mut Exposition) {
        let mut values = Vec::new();
        for it in self.own_sources() {
            let source = label("source", it.source.name());
            let labelled = |(kind, count): (Kind, u64)| {
                (format!("{source},{}", label("kind", kind.as_str())), count)
            };
            values.extend(it.counts().map(labelled));
        }
        text.labelled(
            "tidings_hidden_values_total",
            "Values that were replaced by a digest before they reached the timeline.",
            &values,
        );
    }
}
