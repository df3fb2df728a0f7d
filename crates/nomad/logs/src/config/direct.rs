use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_text::secret_url::SecretUrl;
use tracing::warn;

use super::time_span::TimeSpan;
use crate::Error;

/// With `[logs.direct]`, the collector ships lines [without Vector](../guides/logs.md#without-vector). It reloads files with
/// secrets, headers and certificates when they change.
#[derive(Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct DirectConfig {
    /// The target: `loki`, `elasticsearch` (any `_bulk` API), [`clickhouse`](../guides/logs.md#clickhouse),
    /// [`otlp`](../guides/logs.md#opentelemetry), `file` or `stdout`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub to: Target,
    /// Address of the server, such as `http://loki:3100` or `https://name:password@host`. A query string is sent with
    /// each request.
    #[serde(default)]
    #[cfg_attr(test, schemars(with = "String"))]
    pub url: SecretUrl,
    /// With `to = "file"`, lines are appended to this file. If it is moved away, a new one is created.
    #[serde(default)]
    pub path: Option<PathBuf>,
    /// Token for `Authorization: Bearer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// File with the value of `token`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_file: Option<PathBuf>,
    /// User name and password for `Authorization: Basic`, as `name:password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_auth: Option<String>,
    /// File with the value of `http_auth`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_auth_file: Option<PathBuf>,
    /// Further headers of each request: a table such as `{ x-team = "shop" }`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    /// File with further headers, one `name: value` in each line.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headers_file: Option<PathBuf>,
    /// PEM file with CA certificates, or with the target's self-signed certificate. By default, the collector trusts
    /// the system's CA certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_ca: Option<PathBuf>,
    /// PEM file with a client certificate, if the target requires one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_cert: Option<PathBuf>,
    /// PEM file with the private key, unless `tls_cert` contains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_key: Option<PathBuf>,
    /// For Loki and OTLP: sent as `X-Scope-OrgID`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// Index or data stream of Elasticsearch.
    #[serde(default = "default_index")]
    pub index: String,
    /// Table of ClickHouse, as `NAME` or `DATABASE.NAME`. By default `nomad_logs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// Fields that become labels in Loki. All others become structured metadata.
    #[serde(default = "default_labels")]
    pub labels: Vec<String>,
    /// `false` sends only labels to Loki. If Loki refuses metadata, as before version 3.0, the lines are sent without
    /// it.
    #[serde(default = "default_true")]
    pub structured_metadata: bool,
    /// Longer lines are split, and all parts except the last are marked `cut`. By default 256 KiB for Loki (its limit)
    /// and OTLP, otherwise 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_line_bytes: Option<usize>,
    /// Largest size of a request to the target, in bytes. Only a request with a single long line may exceed it. If the
    /// target rejects a request as too large, the collector sends smaller ones for a while.
    #[serde(default = "default_batch_bytes")]
    pub batch_bytes: usize,
    /// How long lines are still sent after a request to stop. In a task of Nomad, keep it below `kill_timeout`, which
    /// is 5 s by default.
    #[serde(default = "default_stop_timeout")]
    pub stop_timeout: TimeSpan,
}

impl DirectConfig {
    /// Longest line, in bytes.
    pub(crate) fn line_bytes_max(&self) -> usize {
        let default = match self.to {
            Target::Loki | Target::Otlp => LOKI_LINE_BYTES_MAX,
            _ => LINE_BYTES_MAX,
        };
        self.max_line_bytes.unwrap_or(default).max(1)
    }

    /// The files with secrets and certificates.
    pub(crate) fn credential_files(&self) -> Vec<PathBuf> {
        let all = [
            &self.token_file,
            &self.http_auth_file,
            &self.headers_file,
            &self.tls_ca,
            &self.tls_cert,
            &self.tls_key,
        ];
        all.into_iter().flatten().cloned().collect()
    }

    /// The token, from the configuration or from its file.
    pub(crate) fn read_token(&self) -> Result<Option<String>, Error> {
        secret("token", self.token.as_ref(), self.token_file.as_ref())
    }

    /// User name and password, from the configuration or from their file.
    pub(crate) fn read_http_auth(&self) -> Result<Option<String>, Error> {
        let file = self.http_auth_file.as_ref();
        secret("http_auth", self.http_auth.as_ref(), file)
    }

    /// The further headers, from the configuration and from their file.
    pub(crate) fn read_headers(&self) -> Result<Vec<(String, String)>, Error> {
        let mut headers: Vec<_> = self.headers.clone().into_iter().collect();
        let text = secret("headers", None, self.headers_file.as_ref())?.unwrap_or_default();
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let (name, value) = line
                .split_once(':')
                .ok_or_else(|| invalid("needs `name: value` in each line of headers_file"))?;
            headers.push((name.trim().to_owned(), value.trim().to_owned()));
        }
        Ok(headers)
    }

    /// Rejects a setting that has no effect with the target. Combinations that earlier versions accepted remain valid.
    pub(crate) fn check_unused(&self) -> Result<(), Error> {
        let is_local = matches!(self.to, Target::File | Target::Stdout);
        let is_clickhouse = self.to == Target::ClickHouse;
        let is_strict = is_clickhouse || self.to == Target::Otlp;
        let settings = [
            ("table", self.table.is_some() && !is_clickhouse),
            ("headers", !self.headers.is_empty() && is_local),
            ("headers_file", self.headers_file.is_some() && is_local),
            ("tenant", self.tenant.is_some() && is_clickhouse),
            ("path", self.path.is_some() && is_strict),
            ("index", self.index != default_index() && is_strict),
            ("labels", self.labels != default_labels() && is_strict),
            (
                "structured_metadata",
                !self.structured_metadata && is_strict,
            ),
        ];
        match settings.into_iter().find(|(_, is_unused)| *is_unused) {
            Some((name, _)) => Err(invalid(&format!(
                "has {name}, which has no effect with this target; remove it"
            ))),
            None => Ok(()),
        }
    }
}

/// An error in this table. `what` is the rest of a sentence.
pub(crate) fn invalid(what: &str) -> Error {
    Error::Settings(format!("[logs.direct] {what}"))
}

fn secret(
    name: &str,
    given: Option<&String>,
    file: Option<&PathBuf>,
) -> Result<Option<String>, Error> {
    let Some(path) = file else {
        return Ok(given.cloned());
    };
    if given.is_some() {
        return Err(Error::Settings(format!(
            "[logs.direct] has {name} and {name}_file; keep one of them, preferably the file"
        )));
    }
    let text = tidings_text::text_file::read_secret(path).map_err(Error::file("read", path))?;
    if text.is_empty() {
        let path = path.display();
        return Err(Error::Settings(format!(
            "{path} is empty; write the secret into it, or remove {name}_file"
        )));
    }
    let mode = fs::metadata(path).map_or(0, |metadata| metadata.permissions().mode());
    if mode & 0o004 != 0 {
        let path = path.display();
        warn!("every user of this machine can read the secret in {path}; change its mode to 600");
    }
    Ok(Some(text))
}

/// Since version 3.0, Loki discards longer lines by default, also if they come over OTLP.
const LOKI_LINE_BYTES_MAX: usize = 256 << 10;
const LINE_BYTES_MAX: usize = 1 << 20;

/// Does not contain the credentials.
impl fmt::Debug for DirectConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DirectConfig")
            .field("to", &self.to)
            .field("path", &self.path)
            .field("index", &self.index)
            .finish_non_exhaustive()
    }
}

/// Type of the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Target {
    /// Grafana Loki.
    Loki,
    /// Elasticsearch, OpenSearch, and other servers with the `_bulk` API.
    Elasticsearch,
    /// A table of ClickHouse, over its HTTP interface.
    ClickHouse,
    /// A receiver of OpenTelemetry's protocol over HTTP.
    Otlp,
    /// A file with a JSON object in each line.
    File,
    /// Standard output, in the same format.
    Stdout,
}

fn default_index() -> String {
    "logs-nomad-default".to_owned()
}

/// Fields with few values, because Loki creates a stream for each combination.
fn default_labels() -> Vec<String> {
    ["namespace", "job_name", "group_name", "task_name", "stream"]
        .map(str::to_owned)
        .to_vec()
}

fn default_true() -> bool {
    true
}

fn default_stop_timeout() -> TimeSpan {
    TimeSpan(Duration::from_secs(4))
}

/// Loki's gRPC limit is 4 MB by default, and its documentation recommends batches of about 1 MB.
fn default_batch_bytes() -> usize {
    1 << 20
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_of_another_target_is_rejected() {
        let check = |to: &str, setting: &str| {
            let config: DirectConfig = toml::from_str(&format!("to = {to:?}\n{setting}")).unwrap();
            config.check_unused().map_err(|error| error.to_string())
        };
        assert_eq!(check("clickhouse", "table = 'a'"), Ok(()));
        assert_eq!(check("otlp", "tenant = 'a'"), Ok(()));
        assert_eq!(check("loki", "index = 'a'"), Ok(()));
        assert!(check("loki", "table = 'a'").unwrap_err().contains("table"));
        assert!(check("clickhouse", "index = 'a'").is_err());
        assert!(check("otlp", "labels = []").is_err());
        assert!(check("stdout", "headers.a = 'b'").is_err());
    }

    #[test]
    fn secrets_come_from_the_configuration_or_from_a_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        fs::write(&path, "a token\n").unwrap();
        let config = |more: &str| -> DirectConfig {
            toml::from_str(&format!("to = \"loki\"\n{more}")).unwrap()
        };
        let in_file = format!("token_file = {path:?}\n");
        let token = |more: &str| config(more).read_token();
        assert_eq!(token("").unwrap(), None);
        assert_eq!(token("token = \"b\"").unwrap().as_deref(), Some("b"));
        assert_eq!(token(&in_file).unwrap().as_deref(), Some("a token"));
        assert!(token(&format!("{in_file}token = \"b\"")).is_err());
        assert!(
            config("http_auth_file = \"/no/such\"")
                .read_http_auth()
                .is_err()
        );
    }
}
