use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use tokio::time::sleep;

use crate::{Client, Error, Query, RetryDelay};

/// Shortest delay between two requests for the namespaces.
const REQUEST_DELAY: Duration = Duration::from_secs(1);

/// Names of namespaces, each with the Raft index of its creation.
pub type Namespaces = BTreeMap<String, u64>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Namespace {
    name: String,
    #[serde(default)]
    create_index: u64,
}

impl Client {
    /// The namespaces that the token may read in any way. Empty if Nomad rejects the token.
    ///
    /// # Errors
    /// Like [`Client::list`].
    pub async fn namespaces(&self) -> Result<Namespaces, Error> {
        Ok(self.list_namespaces(&Query::default()).await?.0)
    }

    /// The namespaces that the server itself has, even without a leader. Its event streams have only these. They are fewer
    /// than those of the cluster while it replays its log after a start.
    ///
    /// # Errors
    /// Like [`Client::list`].
    pub async fn local_namespaces(&self) -> Result<Namespaces, Error> {
        let query = Query::default().with("stale", "true");
        Ok(self.list_namespaces(&query).await?.0)
    }

    /// Waits until the namespaces differ from `known`, and returns them. Retries failed requests.
    ///
    /// Since 1.9.6, an event stream for `*` has only the namespaces that existed when it was opened, so its reader must
    /// reopen it then. Nomad reports a new namespace immediately, and a changed permission after `wait` at most.
    pub async fn changed_namespaces(&self, known: &Namespaces, wait: Duration) -> Namespaces {
        let mut query = Query::default();
        let mut delay = RetryDelay::default();
        loop {
            match self.list_namespaces(&query).await {
                Ok((now, _)) if now != *known => return now,
                Ok((_, 0)) => sleep(wait).await,
                Ok((_, index)) => {
                    query = Query::default().blocking(index, wait);
                    delay.reset();
                }
                Err(_) => {
                    query = Query::default();
                    delay.wait().await;
                }
            }
            sleep(REQUEST_DELAY).await;
        }
    }

    async fn list_namespaces(&self, query: &Query) -> Result<(Namespaces, u64), Error> {
        match self.list::<Namespace>("/v1/namespaces", query).await {
            Ok((listed, index)) => {
                let listed = listed.into_iter().map(|it| (it.name, it.create_index));
                Ok((listed.collect(), index))
            }
            Err(error) if error.is_refusal() || error.is_unsupported() => Ok(Default::default()),
            Err(error) => Err(error),
        }
    }
}
