//! Encryption keys of the pool: a query makes each member change its keyring and report the result.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use tidings_gossip::Name;
use tidings_gossip::serf::{QueryParams, ReceivedQuery, RespondError};
use tidings_gossip::wire::serf::{KeyRequest, KeyResponse, MemberStatus};
use tidings_gossip::wire::{Keyring, KeyringError};
use tracing::{error, info, warn};

use crate::node::Node;
use crate::pool::{Pool, Request};
use crate::reports::{KeyOperation, KeysError, KeysReport, QueryReplies, QueryReply};

/// Queries with this prefix are reserved for Serf itself.
const INTERNAL: &[u8] = b"_serf_";

/// An operation on the keyring of each member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyQuery {
    Install,
    Use,
    Remove,
    List,
}

impl KeyQuery {
    const ALL: [KeyQuery; 4] = [
        KeyQuery::Install,
        KeyQuery::Use,
        KeyQuery::Remove,
        KeyQuery::List,
    ];

    /// Name of the query. Wire value: append only.
    fn name(self) -> &'static str {
        match self {
            KeyQuery::Install => "_serf_install-key",
            KeyQuery::Use => "_serf_use-key",
            KeyQuery::Remove => "_serf_remove-key",
            KeyQuery::List => "_serf_list-keys",
        }
    }

    fn apply(self, ring: &mut Keyring, key: &[u8]) -> Result<(), KeyringError> {
        match self {
            KeyQuery::Install => ring.install(key),
            KeyQuery::Use => ring.use_key(key),
            KeyQuery::Remove => ring.remove(key),
            KeyQuery::List => Ok(()),
        }
    }
}

impl Pool {
    /// Installs, uses, removes or lists keys on all members. Returns when all members have responded, or when the
    /// query has ended.
    ///
    /// # Errors
    ///
    /// At least one member failed or did not respond, or the node has stopped.
    pub async fn manage_keys(&self, operation: KeyOperation) -> Result<KeysReport, KeysError> {
        let failed = |message: String| KeysError {
            message,
            report: KeysReport::default(),
        };
        let (query, key) = match operation {
            KeyOperation::Install(key) => (KeyQuery::Install, key),
            KeyOperation::Use(key) => (KeyQuery::Use, key),
            KeyOperation::Remove(key) => (KeyQuery::Remove, key),
            KeyOperation::List => (KeyQuery::List, Vec::new()),
        };
        let key = Bytes::from(key);
        let params = QueryParams {
            name: Name::from(query.name()),
            payload: KeyRequest { key }.encode(),
            ..QueryParams::default()
        };
        let members = self.members().await;
        let members = members.map_err(|error| failed(error.to_string()))?;
        let is_expected = |status| matches!(status, MemberStatus::Alive | MemberStatus::Leaving);
        let nodes = members
            .iter()
            .filter(|member| is_expected(member.status))
            .count();
        let sent = self.request(|result| Request::KeyQuery { params, result });
        let sent = sent.await.map_err(|error| failed(error.to_string()))?;
        let replies = sent.map_err(|error| failed(error.to_string()))?;
        collect_report(replies, nodes).await
    }
}

/// Collects the responses of all members.
async fn collect_report(mut replies: QueryReplies, nodes: usize) -> Result<KeysReport, KeysError> {
    let mut report = KeysReport {
        nodes,
        ..KeysReport::default()
    };
    while report.responses < nodes
        && let Some(reply) = replies.receiver.recv().await
    {
        if let QueryReply::Response(from, payload) = reply {
            report.add(from, &payload);
        }
    }
    let KeysReport {
        responses, errors, ..
    } = report;
    let message = match (errors, responses) {
        (0, all) if all >= nodes => return Ok(report),
        (0, some) => format!("{some}/{nodes} nodes reported success"),
        (errors, _) => format!("{errors}/{nodes} nodes reported failure"),
    };
    Err(KeysError { message, report })
}

impl KeysReport {
    fn add(&mut self, from: Name, payload: &Bytes) {
        self.responses += 1;
        let Ok(response) = KeyResponse::decode(payload) else {
            self.errors += 1;
            let why = Name::from("Failed to decode key query response");
            self.messages.insert(from, why);
            return;
        };
        self.errors += usize::from(!response.done);
        if !response.done || !response.message.is_empty() {
            self.messages.insert(from, response.message);
        }
        for key in response.keys {
            *self.keys.entry(key).or_default() += 1;
        }
        if !response.primary.is_empty() {
            *self.primary.entry(response.primary).or_default() += 1;
        }
    }
}

impl Node {
    /// Handles a query that is reserved for Serf itself. Returns false if the query is not.
    pub(crate) fn internal_query(&mut self, received: &ReceivedQuery) -> bool {
        let name = received.query.name.as_ref();
        if !name.starts_with(INTERNAL) {
            return false;
        }
        let known = KeyQuery::ALL.into_iter();
        let Some(query) = known
            .into_iter()
            .find(|query| query.name().as_bytes() == name)
        else {
            // Newer Serf versions may have more of these queries. Members that know them respond.
            warn!(target: "serf", "Unhandled internal query '{}'", received.query.name);
            return true;
        };
        let short = query.name().trim_start_matches("_serf_");
        info!(target: "serf", "Received {short} query");
        match query {
            KeyQuery::List => self.list_keys(received),
            change => self.change_keyring(change, received),
        }
        true
    }

    fn change_keyring(&mut self, query: KeyQuery, received: &ReceivedQuery) {
        let changed = match (
            KeyRequest::decode(&received.query.payload),
            self.machine.keyring_mut(),
        ) {
            (Err(error), _) => Err(format!("Failed to decode key request: {error}")),
            (_, None) => Err("No keyring to modify (encryption not enabled)".to_owned()),
            (Ok(request), Some(ring)) => {
                let changed = query.apply(ring, &request.key);
                let keys = || ring.keys().map(<[u8]>::to_vec).collect::<Vec<_>>();
                changed.map(|()| keys()).map_err(|error| error.to_string())
            }
        };
        match (changed, &self.keyring_file) {
            (Ok(keys), Some(file)) => {
                self.state.keyring_version += 1;
                let (file, version) = (file.clone(), self.state.keyring_version);
                let (pool, received) = (self.pool.upgrade(), received.clone());
                tokio::spawn(async move {
                    let written = tokio::task::spawn_blocking(move || file.write(version, &keys));
                    let written = written.await.unwrap_or_else(|gone| Err(gone.into()));
                    let written = written.map_err(|error| {
                        error!(target: "serf", "cannot write the keyring file: {error}");
                        format!("cannot write the keyring file: {error}")
                    });
                    if let Some(pool) = pool {
                        log_unsent(pool.respond(received, response(written)).await);
                    }
                });
            }
            (changed, _) => {
                let sent = self.respond(received.clone(), response(changed.map(|_| ())));
                log_unsent(sent);
            }
        }
    }

    /// Responds with the installed keys. If they exceed the length limit of a response, lists as many as fit.
    fn list_keys(&mut self, received: &ReceivedQuery) {
        let Some(ring) = self.machine.keyring_mut() else {
            let why = "Keyring is empty (encryption not enabled)".to_owned();
            log_unsent(self.respond(received.clone(), response(Err(why))));
            return;
        };
        let keys: Vec<_> = ring
            .keys()
            .map(|key| Name::from(STANDARD.encode(key)))
            .collect();
        let total = keys.len();
        for shown in (0..=total).rev() {
            let message = match shown < total {
                true => {
                    format!("truncated key list response, showing first {shown} of {total} keys")
                }
                false => String::new(),
            };
            let response = KeyResponse {
                done: true,
                message: Name::from(message),
                keys: keys[..shown].to_vec(),
                primary: keys[0].clone(),
            };
            match self.respond(received.clone(), response.encode()) {
                Err(RespondError::TooLong { .. }) => {}
                sent => return log_unsent(sent),
            }
        }
    }
}

fn response(changed: Result<(), String>) -> Bytes {
    let response = KeyResponse {
        done: changed.is_ok(),
        message: Name::from(changed.err().unwrap_or_default()),
        ..KeyResponse::default()
    };
    response.encode()
}

fn log_unsent(sent: Result<(), RespondError>) {
    if let Err(error) = sent {
        error!(target: "serf", "Failed to respond to key query: {error}");
    }
}
