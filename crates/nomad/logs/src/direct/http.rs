use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE, USER_AGENT};
use http::{HeaderValue, Request, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use percent_encoding::percent_decode_str;
use serde::Deserialize;
use tidings_error_chain::error_chain;
use tidings_retry_after::retry_after;
use tidings_text_file::{Watched, special_character};
use tidings_tls::{
    PemFileError, TrustedCertificates, present, read_identity, trust, trust_nobody, trust_system,
};
use tokio::time::timeout;
use url::Url;

use super::config::{DirectConfig, Target};
use crate::Error;

/// Time limit for a request, including its response.
const POST_TIMEOUT: Duration = Duration::from_secs(60);
/// Largest response, in bytes. `_bulk` responds with a few hundred bytes for each line.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// How much of an error message is kept.
const ERROR_CHARS_MAX: usize = 300;

/// The result of sending a batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SendResult {
    /// The target has stored the batch, except for some lines.
    Stored(Unstored),
    /// The batch must be sent again.
    Retry(Retry),
    /// The batch exceeds the target's size limit.
    TooLarge,
    /// The target has discarded the lines that are longer than this, in bytes.
    LinesTooLong(usize),
    /// The target does not accept structured metadata.
    MetadataRefused,
}

/// Lines that the target did not store.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Unstored {
    /// Lines that a retry would not help, by their number in the batch.
    pub(crate) rejected: Vec<usize>,
    /// Further lines of this kind, if the target does not say which.
    pub(crate) rejected_unnamed: u64,
    /// Lines that the target may accept later.
    pub(crate) waiting: Vec<usize>,
    /// Why the target did not store the last one.
    pub(crate) reason: String,
}

/// Why and when to send a batch again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Retry {
    pub(crate) reason: String,
    /// The delay that the target requested.
    pub(crate) after: Option<Duration>,
    /// Whether the target has refused the request, so that another one may succeed.
    pub(crate) is_refused: bool,
}

impl SendResult {
    pub(crate) fn stored() -> SendResult {
        SendResult::Stored(Unstored::default())
    }

    /// No response, so the cause cannot be in the batch.
    pub(crate) fn unreachable(reason: String) -> SendResult {
        SendResult::Retry(Retry {
            reason,
            after: None,
            is_refused: false,
        })
    }
}

/// Sends batches to Loki or Elasticsearch.
pub(crate) struct HttpSink {
    config: DirectConfig,
    uri: Uri,
    /// User name and password in the URL.
    login: Option<String>,
    tenant: Option<HeaderValue>,
    access: Watched<TargetAccess>,
}

/// The parts of a sink that come from files, which other programs may renew.
#[derive(Clone)]
struct TargetAccess {
    client: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    authorization: Option<HeaderValue>,
}

impl TargetAccess {
    fn read(config: &DirectConfig, login: Option<String>) -> Result<TargetAccess, Error> {
        let authorization = match (config.read_token()?, config.read_http_auth()?.or(login)) {
            (Some(token), _) => Some(header("token", &format!("Bearer {token}"))?),
            (None, Some(auth)) => Some(header(
                "http_auth",
                &format!("Basic {}", STANDARD.encode(auth)),
            )?),
            (None, None) => None,
        };
        let unusable = |error: PemFileError| Error::Settings(error_chain(&error));
        let tls = match &config.tls_ca {
            Some(path) => trust(TrustedCertificates::from_path(path).map_err(unusable)?),
            None => trust_system().unwrap_or_else(|_| trust_nobody()),
        };
        let tls = match (&config.tls_cert, &config.tls_key) {
            (None, None) => tls.with_no_client_auth(),
            (None, Some(_)) => return Err(invalid("has tls_key, and needs tls_cert too")),
            (Some(cert), key) => {
                let identity = read_identity(cert, key.as_ref().unwrap_or(cert));
                present(tls, identity.map_err(unusable)?)
            }
        };
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .build();
        Ok(TargetAccess {
            client: Client::builder(TokioExecutor::new()).build(connector),
            authorization,
        })
    }
}

fn header(setting: &str, text: &str) -> Result<HeaderValue, Error> {
    match special_character(text) {
        Some(character) => Err(invalid(&format!("has {character} in {setting}; remove it"))),
        None => HeaderValue::from_str(text)
            .map_err(|_| invalid(&format!("has invalid characters in {setting}"))),
    }
}

fn invalid(what: &str) -> Error {
    Error::Settings(format!("[logs.direct] {what}"))
}

impl HttpSink {
    pub(crate) fn new(config: &DirectConfig) -> Result<HttpSink, Error> {
        let path = match config.to {
            Target::Loki => "/loki/api/v1/push",
            _ => "/_bulk",
        };
        let (url, login) = target_url(&config.url, path)
            .ok_or_else(|| invalid("needs url = \"http://host:port\""))?;
        let uri = url.as_str().parse();
        let uri: Uri = uri.map_err(|_| invalid("has an invalid url"))?;
        let has_tls_files = config.tls_ca.is_some() || config.tls_cert.is_some();
        if has_tls_files && url.scheme() != "https" {
            return Err(invalid(
                "has certificates, so its url must begin with https://",
            ));
        }
        let read = || TargetAccess::read(config, login.clone());
        let tenant = config.tenant.as_ref().map(|it| header("tenant", it));
        Ok(HttpSink {
            access: Watched::new(config.credential_files(), Duration::ZERO, read)?,
            tenant: tenant.transpose()?,
            config: config.clone(),
            uri,
            login,
        })
    }

    /// Sends a request once, without retries.
    pub(crate) async fn post(&self, body: Bytes) -> SendResult {
        let read = || TargetAccess::read(&self.config, self.login.clone());
        let access = self
            .access
            .current(|| read().map_err(|error| error_chain(&error)));
        let content_type = match self.config.to {
            Target::Loki => "application/json",
            _ => "application/x-ndjson",
        };
        let mut request = Request::post(&self.uri)
            .header(CONTENT_TYPE, content_type)
            .header(USER_AGENT, concat!("tidings/", env!("CARGO_PKG_VERSION")));
        if let Some(authorization) = &access.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some(tenant) = &self.tenant {
            request = request.header("X-Scope-OrgID", tenant);
        }
        let request = request
            .body(Full::new(body))
            .expect("new() has validated the headers");
        let exchange = async {
            let response = access
                .client
                .request(request)
                .await
                .map_err(|error| error_chain(&error))?;
            let status = response.status().as_u16();
            let after = retry_after(response.headers(), SystemTime::now());
            let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX)
                .collect()
                .await;
            let body = body.map_err(|error| error.to_string())?.to_bytes();
            Ok::<_, String>((status, after, body))
        };
        match timeout(POST_TIMEOUT, exchange).await {
            Err(_) => {
                let seconds = POST_TIMEOUT.as_secs();
                SendResult::unreachable(format!("no response within {seconds} s"))
            }
            Ok(Err(reason)) => SendResult::unreachable(reason),
            Ok(Ok((status, after, body))) => self.result(status, after, &body),
        }
    }

    fn result(&self, status: u16, after: Option<Duration>, body: &[u8]) -> SendResult {
        let text = String::from_utf8_lossy(body);
        let text = text.trim();
        match (status, self.config.to) {
            (200..=299, Target::Elasticsearch) => return bulk_result(body),
            (200..=299, _) => return SendResult::stored(),
            (413, _) => return SendResult::TooLarge,
            // The components of Loki also have a size limit for the messages between them. Their error has status 500.
            (_, Target::Loki) if text.contains("message larger than max") => {
                return SendResult::TooLarge;
            }
            (400, Target::Loki) => {
                if let Some(result) = loki_result(text) {
                    return result;
                }
            }
            _ => {}
        }
        // Retry even for an invalid token, path or tenant, so that no line is lost until the operator corrects it.
        SendResult::Retry(Retry {
            reason: format!("status {status}: {}", shortened(text)),
            after,
            is_refused: true,
        })
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(ERROR_CHARS_MAX).collect()
}

/// Interprets a response of Loki with status 400. `None` if Loki has stored no line of the request.
///
/// Loki stores the valid lines, and describes the others: `7 errors like: entry for stream '…' has …; 2 errors like: …`, or
/// `total ignored: 7 out of 9`. Versions before 2.9 describe only one of them.
fn loki_result(text: &str) -> Option<SendResult> {
    // Versions before 2.9 cannot parse metadata, and name the type in which they found it.
    if text.contains("structured metadata, but this feature is disallowed")
        || text.contains("loghttp.")
    {
        return Some(SendResult::MetadataRefused);
    }
    let number_after = |marker: &str| -> Option<u64> {
        let (_, rest) = text.split_once(marker)?;
        let digits = rest.split(|char: char| !char.is_ascii_digit()).next();
        digits?.parse().ok()
    };
    // The first letter is different in some versions.
    if let Some(max) = number_after("ax entry size '") {
        return Some(SendResult::LinesTooLong(usize::try_from(max).ok()?));
    }
    // The clock of this node is ahead. Loki accepts the lines later.
    let is_about_lines = [
        "for stream",
        "stream '",
        "ignored, reason",
        "parsing labels",
    ]
    .iter()
    .any(|part| text.contains(part));
    if !is_about_lines || text.contains("timestamp too new") {
        return None;
    }
    let numbers = text.match_indices(" errors like: ").filter_map(|(at, _)| {
        let before = &text[..at];
        let digits = before.len()
            - before
                .trim_end_matches(|it: char| it.is_ascii_digit())
                .len();
        before[before.len() - digits..].parse::<u64>().ok()
    });
    let grouped = numbers.fold(0, u64::saturating_add);
    let ignored = number_after("total ignored: ").unwrap_or_default();
    Some(SendResult::Stored(Unstored {
        rejected_unnamed: grouped.max(ignored).max(1),
        reason: shortened(text),
        ..Unstored::default()
    }))
}

/// The error of a line in a response of `_bulk`.
#[derive(Default, Deserialize)]
struct BulkError {
    #[serde(default, rename = "type")]
    kind: String,
    #[serde(default)]
    reason: String,
}

impl BulkError {
    /// Whether the line itself is invalid, so that a retry would not help. Other errors with the same status concern the
    /// index: it is closed, it has an invalid name, or it cannot be created because there are too many shards.
    fn is_of_line(&self, status: u16) -> bool {
        const OF_INDEX: [&str; 3] = [
            "index_closed_exception",
            "invalid_index_name_exception",
            "validation_exception",
        ];
        status == 400
            && !OF_INDEX.contains(&self.kind.as_str())
            && !self.reason.starts_with("Validation Failed")
            && !self.reason.contains("no write index")
    }
}

/// Adds the API's path to a URL. Returns also the user name and the password that the URL contains, as `name:password`.
fn target_url(base: &str, path: &str) -> Option<(Url, Option<String>)> {
    let mut url = Url::parse(base).ok()?;
    if !matches!(url.scheme(), "http" | "https") {
        return None;
    }
    let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
    let login = (!url.username().is_empty()).then(|| {
        let password = decoded(url.password().unwrap_or_default());
        format!("{}:{password}", decoded(url.username()))
    });
    url.set_username("").ok()?;
    url.set_password(None).ok()?;
    // The query stays, because it configures the target, for example the names of its fields.
    url.set_path(&format!("{}{path}", url.path().trim_end_matches('/')));
    Some((url, login))
}

/// Interprets a response of `_bulk`, which has a status for each line.
fn bulk_result(body: &[u8]) -> SendResult {
    #[derive(Deserialize)]
    struct Bulk {
        #[serde(default)]
        errors: bool,
        #[serde(default)]
        items: Vec<Item>,
    }
    #[derive(Deserialize)]
    struct Item {
        create: ItemResult,
    }
    #[derive(Deserialize)]
    struct ItemResult {
        status: u16,
        #[serde(default)]
        error: serde_json::Value,
    }
    let bulk: Bulk = match serde_json::from_slice(body) {
        Ok(bulk) => bulk,
        Err(error) => {
            return SendResult::unreachable(format!("invalid response of _bulk: {error}"));
        }
    };
    let mut unstored = Unstored::default();
    if !bulk.errors {
        return SendResult::Stored(unstored);
    }
    for (line, Item { create }) in bulk.items.into_iter().enumerate() {
        // 409: a previous request has stored the line.
        if create.status < 300 || create.status == 409 {
            continue;
        }
        unstored.reason = format!(
            "status {}: {}",
            create.status,
            shortened(&create.error.to_string())
        );
        let error: BulkError = serde_json::from_value(create.error).unwrap_or_default();
        match error.is_of_line(create.status) {
            true => unstored.rejected.push(line),
            false => unstored.waiting.push(line),
        }
    }
    SendResult::Stored(unstored)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn bulk(items: &[&str]) -> Unstored {
        let items = items.join(",");
        let response = format!("{{\"errors\":true,\"items\":[{items}]}}");
        match bulk_result(response.as_bytes()) {
            SendResult::Stored(unstored) => unstored,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn path_is_added_before_the_query() {
        let url = |base| {
            let (url, login) = target_url(base, "/_bulk")?;
            Some((url.to_string(), login))
        };
        for (base, expected, login) in [
            ("http://a:7", "http://a:7/_bulk", None),
            ("http://a?b=ü", "http://a/_bulk?b=%C3%BC", None),
            ("https://1:p%40@a/b/", "https://a/b/_bulk", Some("1:p@")),
        ] {
            let login = login.map(str::to_owned);
            assert_eq!(url(base), Some((expected.to_owned(), login)));
        }
        assert_eq!((url("a:7"), url("")), (None, None));
    }

    #[test]
    fn bulk_line_waits_unless_it_is_stored_or_invalid() {
        let item = |status: u16, kind: &str, reason: &str| {
            let error = serde_json::json!({ "type": kind, "reason": reason });
            serde_json::json!({ "create": { "status": status, "error": error } }).to_string()
        };
        let stored = item(409, "version_conflict_engine_exception", "");
        assert_eq!(bulk(&[&stored]), Unstored::default());
        let invalid = item(400, "document_parsing_exception", "failed to parse field");
        let found = bulk(&[&stored, &invalid]);
        assert_eq!((found.rejected, found.waiting), (vec![1], vec![]));
        let shards = "Validation Failed: 1: this action would add [2] shards";
        for refused in [
            item(403, "cluster_block_exception", "index read-only"),
            item(403, "security_exception", "unauthorized"),
            item(404, "index_not_found_exception", "no such index"),
            item(429, "es_rejected_execution_exception", "busy"),
            item(503, "unavailable_shards_exception", ""),
            item(400, "index_closed_exception", "closed"),
            item(400, "validation_exception", shards),
            item(400, "illegal_argument_exception", shards),
        ] {
            let found = bulk(&[&invalid, &refused, &stored]);
            assert_eq!(
                (found.rejected, found.waiting),
                (vec![0], vec![1]),
                "{refused}"
            );
        }
        assert!(matches!(bulk_result(b"<html>"), SendResult::Retry(_)));
    }

    #[test]
    fn loki_counts_lines_that_it_did_not_store() {
        let rejected = |text: &str| match loki_result(text) {
            Some(SendResult::Stored(unstored)) => Some(unstored.rejected_unnamed),
            _ => None,
        };
        // The formats of Loki 3.7, of its ingester, and of Loki 1.6.
        let old = "entry for stream '{job=\"web\"}' has timestamp too old: 2026-01-01T00:00:00Z";
        assert_eq!(rejected(old), Some(1));
        let several =
            format!("7 errors like: {old}; 12 errors like: stream '{{}}' has label name too long");
        assert_eq!(rejected(&several), Some(19));
        let ignored = "entry with timestamp 2026-01-01 ignored, reason: 'entry too far behind',\n\
                       user 'fake', total ignored: 3 out of 20 for stream: {}";
        assert_eq!(rejected(ignored), Some(3));
        // Nothing was stored.
        assert_eq!(rejected("error getting tenant id"), None);
        let new = "entry for stream '{}' has timestamp too new: 2027-01-01T00:00:00Z";
        assert_eq!(rejected(new), None);
    }

    #[test]
    fn loki_names_limit_that_a_request_exceeds() {
        let long = "2 errors like: max entry size '262144' bytes exceeded for stream '{}' while adding an entry";
        assert_eq!(loki_result(long), Some(SendResult::LinesTooLong(262_144)));
        for text in [
            "stream '{}' includes structured metadata, but this feature is disallowed. Please see",
            "loghttp.PushRequest.Streams: []*loghttp.Stream: unmarshalerDecoder: json: cannot unmarshal object",
        ] {
            assert_eq!(loki_result(text), Some(SendResult::MetadataRefused));
        }
    }
}
