//! The servers of the cluster, and changes to them.

use std::time::Duration;

use reqwest::Method;
use serde::{Deserialize, Serialize};

use crate::error::ClientError;
use crate::transport::client::{Client, ServerClient};

/// Additional timeout: a majority has to agree twice to promote or remove a server.
const CHANGE_EXTRA: Duration = Duration::from_secs(30);

/// A server of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Server {
    /// Its ID.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Address for other servers.
    #[serde(default)]
    pub peer: String,
    /// Address for clients; empty if the server does not advertise one.
    #[serde(default)]
    pub http: String,
    /// `voter`, `learner` or `standby`.
    pub role: String,
    /// Whether it is the leader.
    pub leader: bool,
    /// Milliseconds since the responding server last received a message from it.
    #[serde(default)]
    pub last_contact_ms: Option<u64>,
    /// The last log entry that it certainly has. Only the leader knows.
    #[serde(default)]
    pub matched: Option<u64>,
}

/// All servers of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Servers {
    /// Sorted by ID.
    pub servers: Vec<Server>,
    /// Name of the leader, if known.
    #[serde(default)]
    pub leader: Option<String>,
}

/// Result of a change to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ServersChanged {
    /// Name of the leader after the change, if known.
    #[serde(default)]
    pub leader: Option<String>,
}

impl Client {
    /// Lists the servers of the cluster.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn servers(&self) -> Result<Servers, ClientError> {
        let ask = |server: ServerClient| async move {
            let url = server.url(&["v1", "servers"], &[]);
            server.exchange_json(server.request(Method::GET, url)).await
        };
        self.try_servers(ask).await
    }

    /// Makes a server a voter. `name` is its name or ID.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `servers_refused`: the change is not possible. With
    /// `change_unfinished`: it has started, and the outcome is unknown.
    pub async fn promote_server(&self, name: &str) -> Result<ServersChanged, ClientError> {
        self.change_servers(Method::POST, &["v1", "servers", name, "promote"], &[])
            .await
    }

    /// Removes a server permanently.
    ///
    /// # Errors
    /// As [`promote_server`](Client::promote_server).
    pub async fn remove_server(&self, name: &str) -> Result<ServersChanged, ClientError> {
        self.change_servers(Method::DELETE, &["v1", "servers", name], &[])
            .await
    }

    /// Makes another server the leader: `to`, or the one with the most complete log.
    ///
    /// # Errors
    /// As [`promote_server`](Client::promote_server).
    pub async fn transfer_leader(&self, to: Option<&str>) -> Result<ServersChanged, ClientError> {
        let query: Vec<(&str, &str)> = to.iter().map(|to| ("to", *to)).collect();
        self.change_servers(Method::POST, &["v1", "servers", "transfer-leader"], &query)
            .await
    }

    /// Repeating any of these changes is safe.
    async fn change_servers(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
    ) -> Result<ServersChanged, ClientError> {
        let ask = |server: ServerClient| {
            let request = server.request(method.clone(), server.url(path, query));
            async move {
                let (_, body) = server.exchange(request, CHANGE_EXTRA).await?;
                server.decode(&body)
            }
        };
        self.try_servers(ask).await
    }
}
