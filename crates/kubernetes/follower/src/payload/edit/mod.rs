//! Describes an edit of an object: which fields it has changed, and which field managers have written them.

mod annotations;
mod fields;
mod managers;

use std::time::Duration;

use tidings_encoding::{Timestamp, fields_of};
use tidings_timeline::ERASED_MEMBER;

use super::json::Json;
use super::workload::has_workload_owner;
use crate::kind::{ENDPOINT_SLICE_TOPIC, EVENT_TOPIC, POD_TOPIC};
use crate::position::elapsed;
use annotations::{has_time, is_bookkeeping};
use fields::{ChangedField, Differences, Step, differing_fields};
use managers::Managers;
pub(super) use managers::latest_write;

/// The fields of a payload that describe its event. Later events of the object do not repeat them.
pub(crate) const EDIT_FIELDS: [&str; 2] = ["ChangedBy", "ChangedPaths"];
/// The field of a payload that has the result of [`latest_write`].
pub(super) const MANAGED_AT: &str = "ManagedAt";

/// Maximum number of paths in `ChangedPaths`.
const PATHS_MAX: usize = 8;
/// A longer path is left out. The name of a label has at most 317 bytes.
const PATH_BYTES_MAX: usize = 512;
/// Maximum number of names in `ChangedBy`.
const MANAGERS_MAX: usize = 4;
/// A program that replaces an annotation again within this time only keeps it up to date.
const STAMP_PAUSE_MAX: Duration = Duration::from_secs(150);

/// The step from one version of an object to the next.
#[derive(Clone, Copy)]
pub(crate) struct Edit<'a> {
    pub(crate) topic: &'a str,
    /// The stored payload. `None` if the object is new.
    pub(crate) previous: Option<&'a str>,
    pub(crate) current: &'a str,
    /// Those of the current version. Empty if it has none, as in Kubernetes 1.17.
    pub(crate) managed_fields: Json<'a>,
}

/// Whether only controllers write an object, so that its managers and its annotations are of no interest.
pub(super) fn is_derived(topic: &str, object: Json<'_>) -> bool {
    match topic {
        POD_TOPIC | EVENT_TOPIC | ENDPOINT_SLICE_TOPIC | "KubeLease" => true,
        "KubeReplicaSet" | "KubeJob" | "KubeControllerRevision" => has_workload_owner(object),
        _ => false,
    }
}

impl<'a> Edit<'a> {
    /// See [`is_derived`].
    pub(crate) fn is_of_derived_object(&self) -> bool {
        is_derived(self.topic, Json(self.current).split_at_object().1)
    }

    /// Whether an annotation has changed that is not a controller's bookkeeping.
    pub(super) fn has_edited_annotation(&self) -> bool {
        !self.edited_annotations().is_empty()
    }

    /// A payload of the current version, with [`EDIT_FIELDS`] unless they are empty.
    pub(crate) fn describe_in(&self, payload: &str) -> String {
        let changed = self.changed_fields();
        let managers = Managers::parse(self.managed_fields);
        let mut authors = match self.previous {
            Some(previous) => managers.authors_of(&changed, managed_at(previous)),
            None => managers.creators(),
        };
        authors.truncate(MANAGERS_MAX);
        let paths = changed.iter().map(|it| it.path.as_str());
        let paths = paths.filter(|it| it.len() <= PATH_BYTES_MAX);
        let lists = [authors, paths.take(PATHS_MAX).collect()];
        let (start, object) = Json(payload).split_at_object();
        let Some(start) = start.0.strip_suffix("\"Object\":") else {
            return payload.to_owned();
        };
        let mut described = start.to_owned();
        for (name, list) in EDIT_FIELDS.into_iter().zip(lists) {
            if !list.is_empty() {
                described.push_str(&format!("\"{name}\":{},", serde_json::json!(list)));
            }
        }
        described.extend(["\"Object\":", object.0, "}"]);
        described
    }

    fn objects(&self) -> Option<[Json<'a>; 2]> {
        Some([self.previous?, self.current].map(|it| Json(it).split_at_object().1))
    }

    /// Labels and annotations come last, because a new release changes many of them beside its image.
    fn changed_fields(&self) -> Vec<ChangedField<'a>> {
        let Some(objects) = self.objects() else {
            return Vec::new();
        };
        let mut differences = Differences::default();
        for (name, values) in differing_fields(objects) {
            if !matches!(&*name, "apiVersion" | "metadata" | "status") {
                differences.add_below(&[Step::Field(name)], values);
            }
        }
        let labels = objects.map(|it| it.open("metadata").get("labels"));
        differences.add_below(&["metadata", "labels"].map(Step::field), labels);
        let mut changed = differences.found;
        changed.extend(self.edited_annotations());
        changed.sort_by_key(|it| it.path.contains(".metadata."));
        changed
    }

    fn edited_annotations(&self) -> Vec<ChangedField<'a>> {
        let Some(objects) = self.objects() else {
            return Vec::new();
        };
        let annotations = objects.map(|it| it.open("metadata").get("annotations"));
        if annotations[0] == annotations[1] || self.is_of_derived_object() {
            return Vec::new();
        }
        let (managers, mut edited) = (Managers::parse(self.managed_fields), Vec::new());
        for (name, values) in differing_fields(annotations) {
            if is_bookkeeping(&name) || self.is_rewritten(values) {
                continue;
            }
            let is_stamp = !name.to_ascii_lowercase().contains("restart") && self.is_stamp(values);
            let mut differences = Differences::default();
            let [metadata, annotations] = ["metadata", "annotations"].map(Step::field);
            differences.add_below(&[metadata, annotations, Step::Field(name)], values);
            edited.extend(differences.found.into_iter().filter(|it| {
                !(managers.is_controllers(it) || (is_stamp && managers.is_annotators(it)))
            }));
        }
        edited
    }

    /// Whether a value replaces another as a heartbeat does: both are times, or the previous write was a moment ago.
    fn is_stamp(&self, [old, new]: [Json<'_>; 2]) -> bool {
        let writes = managed_at(self.previous.unwrap_or_default()).zip(managed_at(self.current));
        let is_soon = |(previous, current)| {
            previous < current && elapsed(previous, current) <= STAMP_PAUSE_MAX
        };
        old.is_set()
            && new.is_set()
            && ((has_time(&old.text()) && has_time(&new.text())) || writes.is_some_and(is_soon))
    }

    /// Whether an erasure or new rules for hiding explain why two values differ, and no manager has written since.
    fn is_rewritten(&self, [old, new]: [Json<'_>; 2]) -> bool {
        let previous = self.previous.unwrap_or_default();
        let digests = |value: Json<'_>| value.0.matches("hidden:").count();
        let is_hidden_anew = old.is_set() && new.is_set() && digests(old) != digests(new);
        let is_erased = fields_of(previous).any(|(name, _)| name == ERASED_MEMBER);
        let has_write = managed_at(previous).is_some_and(|it| managed_at(self.current) > Some(it));
        (is_hidden_anew || is_erased) && !has_write
    }
}

fn managed_at(payload: &str) -> Option<Timestamp> {
    Json(payload).split_at_object().0.get(MANAGED_AT).time()
}
