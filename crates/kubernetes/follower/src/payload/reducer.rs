//! Removes noise and secrets from an object.

use std::borrow::Cow;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use tidings_encoding::{
    JsonCursor, fields_of, items_of, push_json_string, push_minified, string_of, text_from_field,
};
use tidings_redaction::{Finding, Kind, Policy, Redaction, Redactor, Rules};

use super::controller_noise::{is_ignored, is_routine_check, without_heartbeats, without_noise};
use super::json::Json;
use crate::config::KubernetesConfig;
use crate::kind::ObjectKind;

/// A longer string is cut. The API server accepts an Event with a message of a megabyte.
pub(super) const STRING_BYTES_MAX: usize = 32 << 10;
/// A value that is nested more deeply is hidden. The timeline accepts 96 levels.
const DEPTH_MAX: usize = 64;
/// Once an object has this size, its further variables and files are hidden as a whole. Otherwise, a large ConfigMap would
/// exceed the limit of objects, and every server would keep it in memory.
pub(super) const READABLE_BYTES_MAX: usize = 128 << 10;

/// Fields of `metadata` that are left out. The caller adds `resourceVersion` again after it has computed the digest.
const OMITTED_METADATA: [&str; 3] = ["managedFields", "resourceVersion", "selfLink"];
/// Fields at any depth that only show that a program is alive: in conditions, and in Leases.
const HEARTBEATS: [&str; 2] = ["lastHeartbeatTime", "renewTime"];
/// Parts of the names of annotations that repeat the whole object with its secrets, or that are heartbeats.
const OMITTED_ANNOTATIONS: [&str; 6] = [
    "last-applied",
    "last-handled-configuration",
    "openshift.io/encoded-deployment-config",
    "kapp.k14s.io/original",
    "objectset.rio.cattle.io/applied",
    "control-plane.alpha.kubernetes.io/leader",
];

const CHANGE_CAUSE: &str = "kubernetes.io/change-cause";
/// The controller changes this annotation of a Deployment just after each rollout begins. It would be the latest
/// difference, instead of the image. The ReplicaSets have it too.
const REVISION: &str = "deployment.kubernetes.io/revision";

/// A value without any of these texts has no field that [`Writer::push_field`] changes, and is copied as a whole.
static MARKERS: LazyLock<Vec<Finder<'static>>> = LazyLock::new(|| {
    let markers = ["nv\"", "nvVars\"", "httpHeaders", "annotations"];
    markers
        .into_iter()
        .chain(HEARTBEATS)
        .map(Finder::new)
        .collect()
});

/// Removes noise and secrets from the objects of one cluster.
#[derive(Clone, Debug)]
pub(crate) struct Reducer {
    redactor: Redactor,
    /// For values of which only an extract is stored. It always recognises credentials, and no metric counts its work.
    pub(super) extract_redactor: Redactor,
    env_values: bool,
    config_map_values: bool,
    /// Whether objects keep what particular controllers rewrite, as in the versions without related kinds.
    pub(crate) keeps_controller_noise: bool,
    /// Whether custom resources keep their heartbeats, as in the versions without descriptions of kinds.
    pub(crate) keeps_heartbeats: bool,
    /// Whether every value is read field by field. A test compares both ways.
    pub(super) copies_nothing: bool,
}

/// An object without noise, secrets and `resourceVersion`.
pub(crate) struct Reduced {
    pub(crate) json: String,
    /// Offset of the brace that closes `metadata`.
    pub(super) metadata_end: usize,
    /// Whether a string or a deeply nested value was cut.
    pub(super) is_cut: bool,
}

struct Writer<'a> {
    reducer: &'a Reducer,
    redaction: Redaction<'a>,
    topic: &'a str,
    out: Vec<u8>,
    is_cut: bool,
}

impl Reducer {
    pub(crate) fn new(values_key: &[u8], config: &KubernetesConfig) -> Reducer {
        let rules = Rules {
            built_in: true,
            ..config.redaction.rules().clone()
        };
        let policy = Policy::new(rules).expect("a policy has these paths and patterns");
        Reducer {
            extract_redactor: Redactor::new(values_key, policy),
            redactor: Redactor::new(values_key, config.redaction.clone()),
            env_values: config.env_values,
            config_map_values: config.config_map_values,
            keeps_controller_noise: false,
            keeps_heartbeats: false,
            copies_nothing: false,
        }
    }

    /// Whether an object is never stored.
    pub(crate) fn ignores(&self, kind: &ObjectKind, object: Json<'_>) -> bool {
        !self.keeps_controller_noise && is_ignored(&kind.topic, object)
    }

    /// Whether a watch may skip this version of an object. A list may not, because the object would count as deleted.
    pub(crate) fn skips(&self, kind: &ObjectKind, object: Json<'_>) -> bool {
        self.ignores(kind, object)
            || (!self.keeps_controller_noise && is_routine_check(&kind.topic, object))
    }

    /// `object` must be valid JSON. The result is the same for a line of a watch and for an item of a list, which lacks
    /// `kind` and `apiVersion`.
    pub(super) fn reduce(&self, kind: &ObjectKind, namespace: &str, object: Json<'_>) -> Reduced {
        self.reduce_with(self.redactor.start(namespace), kind, object)
            .0
    }

    /// Like [`Reducer::reduce`], but lists the hidden values instead of counting them.
    pub(crate) fn explain(
        &self,
        kind: &ObjectKind,
        namespace: &str,
        object: Json<'_>,
    ) -> (Reduced, Vec<Finding>) {
        self.reduce_with(self.redactor.explain(namespace), kind, object)
    }

    fn reduce_with(
        &self,
        redaction: Redaction<'_>,
        kind: &ObjectKind,
        object: Json<'_>,
    ) -> (Reduced, Vec<Finding>) {
        let topic = &*kind.topic;
        let trimmed = (!self.keeps_controller_noise)
            .then(|| without_noise(topic, object))
            .flatten()
            .or_else(|| (!self.keeps_heartbeats).then(|| without_heartbeats(topic, object))?);
        let object = trimmed.as_deref().map_or(object, Json);
        let hides_values = topic == "KubeConfigMap" && !self.config_map_values;
        let mut writer = Writer {
            reducer: self,
            redaction,
            topic,
            out: Vec::with_capacity(object.0.len()),
            is_cut: false,
        };
        let mut metadata_end = 0;
        writer.out.push(b'{');
        writer.push_name("kind");
        push_json_string(&kind.resource.kind, &mut writer.out);
        writer.push_name("apiVersion");
        push_json_string(&kind.resource.api_version(), &mut writer.out);
        for (name, value) in fields_of(object.0) {
            writer.redaction.enter_field(&name);
            match &*name {
                "kind" | "apiVersion" => {}
                "metadata" => {
                    writer.push_name(&name);
                    writer.push_object(value, |writer, name, value| {
                        if !OMITTED_METADATA.contains(&name) {
                            writer.push_field(name, value, 2);
                        }
                    });
                    metadata_end = writer.out.len() - 1;
                }
                "data" | "stringData" | "binaryData" if topic == "KubeSecret" => {
                    writer.push_name(&name);
                    writer.push_object(value, Writer::push_secret_field);
                }
                "data" | "stringData" if hides_values => {
                    writer.push_name(&name);
                    writer.push_object(value, Writer::push_variable_field);
                }
                "binaryData" if hides_values => {
                    writer.push_name(&name);
                    writer.push_object(value, Writer::push_hidden_field);
                }
                _ => writer.push_field(&name, value, 1),
            }
            writer.redaction.leave();
        }
        writer.out.push(b'}');
        let mut json = String::from_utf8(writer.out).expect("it consists of whole texts");
        // The status and the sentences are derived from the result, so they have no credentials either.
        if let Cow::Owned(hidden) = writer.redaction.json(&json) {
            json = hidden;
            if let Some(rest) = text_from_field(&json, "metadata") {
                metadata_end = json.len() - rest.len() + JsonCursor::new(rest).value().len() - 1;
            }
        }
        let reduced = Reduced {
            json,
            metadata_end,
            is_cut: writer.is_cut,
        };
        (reduced, writer.redaction.into_findings())
    }
}

/// Whether an annotation is likely a digest of a Secret, as Helm charts and Reloader add them. Readers could test guesses
/// against it.
fn is_digest(annotation: &str) -> bool {
    annotation.contains("checksum")
        || annotation.ends_with("hash")
        || annotation.ends_with("last-reloaded-from")
}

impl Writer<'_> {
    fn push_separator(&mut self) {
        if !matches!(self.out.last(), Some(b'{' | b'[')) {
            self.out.push(b',');
        }
    }

    fn push_name(&mut self, name: &str) {
        self.push_separator();
        push_json_string(name, &mut self.out);
        self.out.push(b':');
    }

    fn push_object(&mut self, object: &str, mut push_field: impl FnMut(&mut Self, &str, &str)) {
        self.out.push(b'{');
        for (name, value) in fields_of(object) {
            self.redaction.enter_field(&name);
            push_field(self, &name, value);
            self.redaction.leave();
        }
        self.out.push(b'}');
    }

    fn push_list(&mut self, list: &str, mut push_item: impl FnMut(&mut Self, &str)) {
        self.out.push(b'[');
        for (index, item) in items_of(list).enumerate() {
            self.push_separator();
            self.redaction.enter_item(index, item);
            push_item(self, item);
            self.redaction.leave();
        }
        self.out.push(b']');
    }

    /// Appends a field at any depth, so that the Pod templates of custom resources are covered too.
    fn push_field(&mut self, name: &str, value: &str, depth: usize) {
        if HEARTBEATS.contains(&name) {
            return;
        }
        self.push_name(name);
        if depth >= DEPTH_MAX {
            return self.push_value(value, depth);
        }
        let has_variables = !self.reducer.env_values
            && (matches!(name, "env" | "envVars" | "httpHeaders")
                || name.ends_with("Env")
                || name.ends_with("EnvVars"))
            && !self.redaction.is_exempt();
        match value.as_bytes().first() {
            Some(b'[') if has_variables => {
                self.push_list(value, |writer, item| writer.push_variable(item, depth + 1))
            }
            Some(b'{') if has_variables => self.push_object(value, Self::push_variable_field),
            // Variables as a text, unlike the label `env: prod`.
            Some(b'"') if has_variables && (value.contains('=') || value.contains("\\n")) => {
                self.push_harmless(name, value, |redaction, text| redaction.file(text))
            }
            Some(b'{') if name == "annotations" => {
                self.push_object(value, |writer, name, value| {
                    match OMITTED_ANNOTATIONS.iter().any(|part| name.contains(part)) {
                        true => {}
                        false if name == REVISION && writer.topic == "KubeDeployment" => {}
                        // Controllers copy tokens into the annotations of Secrets.
                        false if writer.topic == "KubeSecret" => {
                            writer.push_secret_field(name, value)
                        }
                        false if is_digest(name) => writer.push_hidden_field(name, value),
                        // `kubectl set env --record` stores its command line there.
                        false if name == CHANGE_CAUSE && writer.sets_variables(value) => {
                            writer.push_hidden_field(name, value)
                        }
                        false => writer.push_field(name, value, depth + 1),
                    }
                })
            }
            _ => self.push_value(value, depth),
        }
    }

    fn sets_variables(&self, command: &str) -> bool {
        !self.reducer.env_values && (command.contains(" env ") || command.contains(" --env"))
    }

    /// Appends `{"name":…,"value":…}`, `{"NAME":…}`, or a text such as `NAME=value`.
    fn push_variable(&mut self, variable: &str, depth: usize) {
        if !variable.starts_with('{') {
            return self.push_harmless("", variable, |redaction, text| redaction.file(text));
        }
        let variable_name = Json(variable).get("name").text();
        self.push_object(variable, |writer, name, value| match name {
            "value" => {
                writer.push_name(name);
                writer.push_variable_value(&variable_name, value);
            }
            _ if variable_name.is_empty() => writer.push_variable_field(name, value),
            _ => writer.push_field(name, value, depth + 1),
        });
    }

    fn push_value(&mut self, value: &str, depth: usize) {
        let is_long = value.len() > STRING_BYTES_MAX;
        let first = value.as_bytes().first();
        if !matches!(first, Some(b'{' | b'[')) {
            return match is_long {
                true => self.push_cut(value),
                false => self.out.extend_from_slice(value.as_bytes()),
            };
        }
        if depth >= DEPTH_MAX {
            self.is_cut = true;
            return self.push_digest(Kind::Value, "", value);
        }
        if !is_long && !self.reducer.copies_nothing && self.copy(value, depth) {
            return;
        }
        match first {
            Some(b'{') => self.push_object(value, |writer, name, value| {
                writer.push_field(name, value, depth + 1)
            }),
            _ => self.push_list(value, |writer, item| writer.push_value(item, depth + 1)),
        }
    }

    /// Appends a list or an object as a whole, if nothing in it must change. Returns whether it did.
    fn copy(&mut self, value: &str, depth: usize) -> bool {
        let start = self.out.len();
        let is_copied = MARKERS
            .iter()
            .all(|marker| marker.find(value.as_bytes()).is_none())
            && push_minified(value, DEPTH_MAX - depth, &mut self.out).is_ok();
        if !is_copied {
            self.out.truncate(start);
        }
        is_copied
    }

    /// Appends the beginning of a long string. The digest shows changes of the rest.
    fn push_cut(&mut self, value: &str) {
        let whole = Json(value).text();
        // Half of a credential would no longer be recognised.
        let text = self.redaction.text(&whole);
        let end = text.floor_char_boundary(STRING_BYTES_MAX);
        if end == text.len() {
            return push_json_string(&text, &mut self.out);
        }
        self.is_cut = true;
        let (beginning, digest) = (&text[..end], self.redaction.digest("", value));
        push_json_string(
            &format!("{beginning}… ({} bytes, {digest})", whole.len()),
            &mut self.out,
        );
    }

    fn push_variable_field(&mut self, name: &str, value: &str) {
        self.push_name(name);
        self.push_variable_value(name, value);
    }

    fn push_variable_value(&mut self, name: &str, value: &str) {
        self.push_harmless(name, value, |redaction, text| {
            redaction.variable(name, text)
        });
    }

    /// Appends what `redact` leaves of a value. Without built-in recognition, nothing is left.
    fn push_harmless(
        &mut self,
        name: &str,
        value: &str,
        redact: impl for<'t> FnOnce(&mut Redaction<'_>, &'t str) -> Cow<'t, str>,
    ) {
        let is_judged = self.reducer.redactor.policy().rules().built_in
            && !value.starts_with(['{', '['])
            && value.len() <= STRING_BYTES_MAX
            && self.out.len() <= READABLE_BYTES_MAX;
        if !is_judged {
            return self.push_hidden(name, value);
        }
        match redact(
            &mut self.redaction,
            &string_of(value).unwrap_or(Cow::Borrowed(value)),
        ) {
            Cow::Borrowed(_) => self.out.extend_from_slice(value.as_bytes()),
            // Digests are longer than short lines.
            Cow::Owned(text) if text.len() > 2 * STRING_BYTES_MAX => self.push_hidden(name, value),
            Cow::Owned(text) => push_json_string(&text, &mut self.out),
        }
    }

    fn push_hidden_field(&mut self, name: &str, value: &str) {
        self.push_name(name);
        self.push_hidden(name, value);
    }

    /// Appends the digest of a value, unless the operator has exempted it.
    fn push_hidden(&mut self, name: &str, value: &str) {
        match self.redaction.is_exempt() && !value.starts_with(['{', '[']) {
            true => self.push_value(value, 0),
            false => self.push_digest(Kind::Value, name, value),
        }
    }

    fn push_secret_field(&mut self, name: &str, value: &str) {
        self.push_name(name);
        self.push_digest(Kind::Secret, name, value);
    }

    fn push_digest(&mut self, kind: Kind, name: &str, value: &str) {
        push_json_string(&self.redaction.hide(kind, name, value), &mut self.out);
    }
}
