//! Watches the list of variables with a blocking query. Most versions of Nomad send no events for them.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use serde::Deserialize;
use tidings_nomad_client::{Client, Error, Query};
use tidings_pacing::warn_rarely;
use tidings_text::error_chain::error_chain;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::stream::StreamUpdate;

pub(crate) const VARIABLE_TOPIC: &str = "Variable";

const QUERY_WAIT: Duration = Duration::from_secs(60);
/// The pause after each list. If Nomad has an event for the change, that arrives meanwhile.
const LIST_PAUSE: Duration = Duration::from_secs(1);
/// The further pause for each variable, because Nomad sends the whole list after each change.
const PAUSE_PER_VARIABLE: Duration = Duration::from_millis(1);
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// A variable in Nomad's list, which has no values.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedVariable {
    pub(crate) namespace: String,
    pub(crate) path: String,
    pub(crate) modify_index: u64,
    #[serde(skip)]
    pub(crate) json: Bytes,
}

impl ListedVariable {
    /// Reads an item of the list.
    ///
    /// # Errors
    /// If it is not the metadata of a variable.
    pub fn parse(json: Bytes) -> Result<ListedVariable, serde_json::Error> {
        let variable = serde_json::from_slice(&json)?;
        Ok(ListedVariable { json, ..variable })
    }
}

/// The index of a list, and the version of each namespace and path in it.
type Versions = (u64, BTreeMap<(String, String), u64>);

/// Sends the differences between each list and the previous one, until the receiver of the updates is dropped.
pub(crate) async fn watch_variables(
    client: &Client,
    namespace: &str,
    updates: &mpsc::Sender<StreamUpdate>,
) {
    let mut known = None;
    while !updates.is_closed() {
        match next_list(client, namespace, known.as_ref()).await {
            Ok((listed, changes)) => {
                sleep(LIST_PAUSE).await;
                for update in changes {
                    let _ = updates.send(update).await;
                }
                sleep(PAUSE_PER_VARIABLE * u32::try_from(listed.1.len()).unwrap_or(u32::MAX)).await;
                known = Some(listed);
            }
            // The comparisons report a list that the token may not read, or that this version of Nomad lacks.
            Err(Error::Status {
                status: 403 | 404, ..
            }) => sleep(RETRY_PAUSE).await,
            Err(error) => {
                let error = error_chain(&error);
                warn_rarely!(
                    VARIABLE_TOPIC,
                    error,
                    "cannot watch Nomad's variables; retrying"
                );
                sleep(RETRY_PAUSE).await;
            }
        }
    }
}

/// The first list has no changes: the follower's first comparison finds those.
async fn next_list(
    client: &Client,
    namespace: &str,
    known: Option<&Versions>,
) -> Result<(Versions, Vec<StreamUpdate>), Error> {
    let mut query = Query::default().with("namespace", namespace);
    if let Some((index, _)) = known {
        query = query.blocking(*index, QUERY_WAIT);
    }
    let (mut versions, mut changes) = (BTreeMap::new(), Vec::new());
    let add = |json| {
        let variable = ListedVariable::parse(json)?;
        let name = (variable.namespace.clone(), variable.path.clone());
        let is_changed =
            known.is_some_and(|(_, known)| known.get(&name) != Some(&variable.modify_index));
        versions.insert(name, variable.modify_index);
        changes.extend(is_changed.then_some(StreamUpdate::Variable(variable)));
        Ok(())
    };
    let index = client.list_each("/v1/vars", &query, add).await?;
    if known.is_some_and(|(_, known)| known.keys().any(|it| !versions.contains_key(it))) {
        changes.push(StreamUpdate::VariableMissing);
    }
    // With the index 0, the next query would not block.
    Ok(((index.max(1), versions), changes))
}
