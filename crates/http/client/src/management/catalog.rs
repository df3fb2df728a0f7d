use reqwest::Method;
use serde_json::Value;

use crate::error::ClientError;
use crate::transport::client::Client;

/// The catalog of event types. The agent's `/v1/openapi.json` describes the JSON.
impl Client {
    /// Lists the registered event types and those of GlusterFS.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn catalog(&self) -> Result<Value, ClientError> {
        self.item_list(&["v1", "catalog"], &[], "Types").await
    }

    /// Like [`Client::catalog`], but types also have their `Rules`.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn catalog_with_rules(&self) -> Result<Value, ClientError> {
        let query = [("rules", "true")];
        self.item_list(&["v1", "catalog"], &query, "Types").await
    }

    /// Registers an event type, or replaces its registration: `{"Means":…,"Schema":…,"Check":…,"Rules":…}`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `schema_invalid` or `rules_invalid`. An agent of a version without rules
    /// rejects them with `type_invalid`.
    pub async fn register_type(
        &self,
        topic: &str,
        event_type: &str,
        registered: &Value,
    ) -> Result<Value, ClientError> {
        let path = ["v1", "catalog", topic, event_type];
        self.request_json(Method::PUT, &path, &[], Some(registered))
            .await
    }

    /// Removes an event type from the catalog.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_type`: it is not registered.
    pub async fn remove_type(&self, topic: &str, event_type: &str) -> Result<Value, ClientError> {
        let path = ["v1", "catalog", topic, event_type];
        self.request_json(Method::DELETE, &path, &[], None).await
    }
}
