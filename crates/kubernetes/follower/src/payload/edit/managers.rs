//! Reads `metadata.managedFields`, in which the API server notes which client last wrote each field.
//!
//! An entry has its fields as a tree. `f:NAME` is a field, `k:{…}` the item of a list with these keys, and `v:…` the item
//! with this value. A node without children owns the whole value, such as a selector or a list of arguments.

use tidings_encoding::{Timestamp, fields_of};

use super::fields::{ChangedField, Step};
use crate::payload::json::Json;

/// The API server's limit.
const NAME_BYTES_MAX: usize = 128;
/// Further entries are ignored. The API server keeps 10 updaters, and any number of appliers.
const ENTRIES_MAX: usize = 64;

/// The names under which the API server merges the entries whose writers it has forgotten.
const PLACEHOLDERS: [&str; 2] = ["ancient-changes", "before-first-apply"];
/// Kubernetes' own components. K3s has all of them in one program.
const COMPONENTS: [&str; 6] = [
    "cloud-controller-manager",
    "k3s",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
];

pub(super) struct Managers<'a>(Vec<Entry<'a>>);

struct Entry<'a> {
    name: String,
    /// When it last changed a field, in whole seconds. The subresource `scale` has none.
    time: Option<Timestamp>,
    is_status: bool,
    fields: Json<'a>,
}

/// When a manager last wrote something other than the status.
pub(crate) fn latest_write(managed_fields: Json<'_>) -> Option<Timestamp> {
    let managers = Managers::parse(managed_fields);
    managers.writers().filter_map(|it| it.time).max()
}

impl<'a> Managers<'a> {
    pub(super) fn parse(managed_fields: Json<'a>) -> Managers<'a> {
        let entries = managed_fields.items().take(ENTRIES_MAX);
        Managers(entries.filter_map(Entry::parse).collect())
    }

    fn writers(&self) -> impl Iterator<Item = &Entry<'a>> {
        self.0.iter().filter(|it| !it.is_status)
    }

    /// The managers of a new object.
    pub(super) fn creators(&self) -> Vec<&str> {
        names_of(self.writers())
    }

    /// The owners of these fields. A removed field has none, so if nothing else has changed, these are the managers that
    /// have written after `previous_write`. An update that only removes fields leaves no trace in any entry.
    pub(super) fn authors_of(
        &self,
        changed: &[ChangedField<'_>],
        previous_write: Option<Timestamp>,
    ) -> Vec<&str> {
        let owners = names_of(changed.iter().flat_map(|it| self.owners_of(it)));
        if !owners.is_empty() || previous_write.is_none() {
            return owners;
        }
        names_of(self.writers().filter(|it| it.time > previous_write))
    }

    /// Whether the object's own controller, or a component of Kubernetes, has written a field.
    pub(super) fn is_controllers(&self, field: &ChangedField<'_>) -> bool {
        let writes_status = |name: &str| self.0.iter().any(|it| it.is_status && it.name == name);
        self.owners_of(field).iter().any(|owner| {
            COMPONENTS.contains(&&*owner.name)
                || (writes_status(&owner.name)
                    && !owner.name.starts_with("kubectl")
                    && !owner.fields.get("f:spec").is_set())
        })
    }

    /// Whether a program has written a field, and has nothing but annotations in the object. A deployment tool has more.
    pub(super) fn is_annotators(&self, field: &ChangedField<'_>) -> bool {
        let has_only = |node: Json<'_>, name: &str| fields_of(node.0).all(|(it, _)| it == name);
        self.owners_of(field).iter().any(|owner| {
            !owner.name.starts_with("kubectl")
                && has_only(owner.fields, "f:metadata")
                && has_only(owner.fields.get("f:metadata"), "f:annotations")
        })
    }

    /// Several appliers can share a field. The latest one has changed it, and the others have agreed before.
    fn owners_of(&self, field: &ChangedField<'_>) -> Vec<&Entry<'a>> {
        if field.is_removed {
            return Vec::new();
        }
        let rank = |entry: &Entry<'_>| Some((entry.owned_steps(&field.steps)?, entry.time));
        let ranks: Vec<_> = self.0.iter().map(rank).collect();
        let best = ranks.iter().max().filter(|it| it.is_some());
        let ranked = self.0.iter().zip(&ranks);
        let owners = ranked.filter(|(_, rank)| Some(*rank) == best);
        owners.map(|(entry, _)| entry).collect()
    }
}

impl<'a> Entry<'a> {
    fn parse(entry: Json<'a>) -> Option<Entry<'a>> {
        let [name, time, subresource, fields] =
            entry.pick(["manager", "time", "subresource", "fieldsV1"]);
        let name = name.line(NAME_BYTES_MAX);
        // Entries name their subresource since Kubernetes 1.22, and some custom resources have none.
        let is_status = subresource.is("status")
            || matches!(
                fields.pick(["f:status", "f:spec"]).map(Json::is_set),
                [true, false]
            );
        (!name.is_empty() && !PLACEHOLDERS.contains(&&*name)).then(|| Entry {
            name,
            time: time.time(),
            is_status,
            fields,
        })
    }

    /// How many steps lead to the value that it owns: all, or fewer if it owns an enclosing value as a whole.
    fn owned_steps(&self, steps: &[Step<'_>]) -> Option<usize> {
        let mut node = self.fields;
        for (taken, step) in steps.iter().enumerate() {
            if taken > 0 && fields_of(node.0).next().is_none() {
                return Some(taken);
            }
            node = Json(fields_of(node.0).find(|(key, _)| is_key_of(key, step))?.1);
        }
        Some(steps.len())
    }
}

fn is_key_of(key: &str, step: &Step<'_>) -> bool {
    match (key.split_once(':'), step) {
        (Some(("f", key)), Step::Field(name)) => key == name.as_ref(),
        (Some(("v", value)), Step::Item(_, item)) => value == item.0,
        (Some(("k", keys)), Step::Item(_, item)) => {
            let keys: serde_json::Map<_, _> = serde_json::from_str(keys).unwrap_or_default();
            let is_equal = |(name, value): (&String, &serde_json::Value)| {
                serde_json::from_str::<serde_json::Value>(item.get(name).0)
                    .is_ok_and(|it| it == *value)
            };
            !keys.is_empty() && keys.iter().all(is_equal)
        }
        _ => false,
    }
}

/// Each name once, in the order of the entries.
fn names_of<'e, 'a: 'e>(entries: impl Iterator<Item = &'e Entry<'a>>) -> Vec<&'e str> {
    let mut names = Vec::new();
    for entry in entries {
        if !names.contains(&entry.name.as_str()) {
            names.push(entry.name.as_str());
        }
    }
    names
}
