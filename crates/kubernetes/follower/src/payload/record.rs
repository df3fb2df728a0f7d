use bytes::Bytes;
use serde_json::json;
use tidings_encoding::Timestamp;
use tidings_kubernetes_client::Resource;
use xxhash_rust::xxh3::xxh3_64;

use super::addresses::addresses_of;
use super::edit::{MANAGED_AT, is_derived, latest_write};
use super::json::{Json, OpenObject, lossy_text};
use super::judge::status_of;
use super::reducer::Reducer;
use crate::kind::{ObjectKind, split_api_version};

/// Size above which only the identity of an object is stored. Every server keeps each object in memory.
pub(super) const OBJECT_BYTES_MAX: usize = 512 << 10;
/// Stands between the payload and the managed fields of a listed object. JSON cannot contain it.
const LISTED_SEPARATOR: char = '\0';

/// One version of an object or an Event, as it is stored.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    /// Empty if the kind has no namespaces.
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) resource_version: String,
    /// Equal for two versions that differ only in noise.
    pub(crate) digest: String,
    /// A JSON object with the fields `TooLarge` if it was cut, `Status` or `Count`, `ManagedAt`, `Addresses`, and `Object`.
    pub(crate) payload: String,
    /// They are not stored. Empty if only controllers write the object.
    pub(crate) managed_fields: String,
}

/// An object that has no name.
#[derive(Debug, thiserror::Error)]
#[error("it has no metadata.name")]
pub(crate) struct NoName;

impl Record {
    /// `object` must be valid JSON.
    pub(crate) fn new(
        reducer: &Reducer,
        kind: &ObjectKind,
        object: &str,
    ) -> Result<Record, NoName> {
        let metadata = Json(object).open("metadata");
        let name = metadata.get("name").text();
        if name.is_empty() {
            return Err(NoName);
        }
        let namespace = match kind.resource.is_namespaced {
            true => metadata.get("namespace").text(),
            false => "".into(),
        };
        let resource_version = metadata.get("resourceVersion").text();
        let reduced = reducer.reduce(kind, &namespace, Json(object));
        let (original, object) = (Json(object), Json(&reduced.json));
        let mut payload = String::with_capacity(reduced.json.len().min(OBJECT_BYTES_MAX) + 256);
        payload.push('{');
        let is_too_large = reduced.json.len() > OBJECT_BYTES_MAX;
        if reduced.is_cut || is_too_large {
            payload.push_str(&format!("\"TooLarge\":{},", original.0.len()));
        }
        if kind.is_event() {
            let [series, count] = object.pick(["series", "count"]);
            let count = series.get("count").count().max(count.count()).max(1);
            payload.push_str(&format!("\"Count\":{count},"));
        } else if let Some(status) = status_of(&kind.topic, object) {
            let status = serde_json::to_string(&status).expect("plain data is always JSON");
            payload.extend(["\"Status\":", &status, ","]);
        }
        let managed_fields = match is_derived(&kind.topic, object) {
            true => String::new(),
            false => managed_fields(reducer, &namespace, metadata),
        };
        if let Some(time) = latest_write(Json(&managed_fields)) {
            payload.push_str(&format!("\"{MANAGED_AT}\":\"{time}\","));
        }
        if !kind.is_event() {
            let addresses =
                addresses_of(&reducer.extract_redactor, &kind.topic, &namespace, original);
            if !addresses.is_empty() {
                let addresses =
                    serde_json::to_string(&addresses).expect("plain data is always JSON");
                payload.extend(["\"Addresses\":", &addresses, ","]);
            }
        }
        if is_too_large {
            payload.push_str(&format!("\"Object\":{}", identity(kind, metadata)));
        } else {
            let (start, end) = reduced.json.split_at(reduced.metadata_end);
            let version = json!(resource_version).to_string();
            payload.extend(["\"Object\":", start, ",\"resourceVersion\":", &version, end]);
        }
        payload.push('}');
        Ok(Record {
            namespace: namespace.into_owned(),
            name: name.into_owned(),
            resource_version: resource_version.into_owned(),
            digest: format!("{:016x}", xxh3_64(reduced.json.as_bytes())),
            payload,
            managed_fields,
        })
    }

    /// The record of an object that a list has passed on.
    pub(crate) fn of_listed(
        namespace: String,
        name: String,
        digest: String,
        listed: &[u8],
    ) -> Record {
        let listed = lossy_text(listed);
        let (payload, managed_fields) =
            listed.split_once(LISTED_SEPARATOR).unwrap_or((&listed, ""));
        Record {
            namespace,
            name,
            resource_version: String::new(),
            digest,
            payload: payload.to_owned(),
            managed_fields: managed_fields.to_owned(),
        }
    }

    /// The namespace and the name, the digest, and the payload with the managed fields.
    pub(crate) fn into_listed(mut self) -> ((String, String), String, Bytes) {
        if !self.managed_fields.is_empty() {
            self.payload.push(LISTED_SEPARATOR);
            self.payload.push_str(&self.managed_fields);
        }
        let payload = self.payload.into_bytes().into_boxed_slice();
        ((self.namespace, self.name), self.digest, payload.into())
    }

    pub(crate) fn object(&self) -> Json<'_> {
        Json(&self.payload).split_at_object().1
    }

    /// Whether a part was left out because of its size.
    pub(crate) fn is_cut(&self) -> bool {
        self.payload.starts_with("{\"TooLarge\"")
    }

    /// Approximate memory use.
    pub(crate) fn bytes(&self) -> usize {
        self.payload.capacity() + self.managed_fields.len() + 256
    }

    /// Of an Event: how often it has occurred.
    pub(crate) fn count(&self) -> i64 {
        Json(&self.payload).get("Count").count()
    }

    /// Of an Event: when the API server received its first occurrence.
    pub(crate) fn creation_time(&self) -> Option<Timestamp> {
        self.object()
            .open("metadata")
            .get("creationTimestamp")
            .time()
    }

    /// Of an Event: when it last occurred. Senders set different fields.
    pub(crate) fn event_time(&self) -> Option<Timestamp> {
        let [series, last, first] = self.object().pick(["series", "lastTimestamp", "eventTime"]);
        let times = [series.get("lastObservedTime"), last, first];
        times
            .into_iter()
            .find_map(Json::time)
            .or_else(|| self.creation_time())
    }
}

/// The kind that an object names itself, without asking a cluster.
pub(crate) fn kind_of(object: Json<'_>) -> ObjectKind {
    let [kind, api_version, metadata] = object.pick(["kind", "apiVersion", "metadata"]);
    let api_version = api_version.text();
    let (group, version) = split_api_version(&api_version);
    ObjectKind::new(Resource {
        group: group.to_owned(),
        version: version.to_owned(),
        plural: String::new(),
        kind: kind.text().into_owned(),
        is_namespaced: metadata.get("namespace").is_set(),
    })
}

/// The managed fields of an object, without what the operator's rules hide.
fn managed_fields(reducer: &Reducer, namespace: &str, metadata: OpenObject<'_>) -> String {
    let entries = metadata.get("managedFields").0;
    let rules = reducer.extract_redactor.policy().rules();
    if entries.is_empty() || (rules.paths.is_empty() && rules.patterns.is_empty()) {
        return entries.to_owned();
    }
    let mut redaction = reducer.extract_redactor.start(namespace);
    redaction.enter_field("metadata");
    redaction.enter_field("managedFields");
    redaction.json(entries).into_owned()
}

/// An object with only the fields that identify it.
fn identity(kind: &ObjectKind, metadata: OpenObject<'_>) -> serde_json::Value {
    let names = ["name", "namespace", "uid", "resourceVersion"];
    let fields = names.into_iter().map(|name| (name, metadata.get(name)));
    let fields = fields.filter(|(_, value)| value.is_set());
    let metadata: serde_json::Value = fields.map(|(name, value)| (name, value.text())).collect();
    json!({ "kind": kind.resource.kind, "apiVersion": kind.resource.api_version(), "metadata": metadata })
}
