use reqwest::Method;
use serde_json::Value;

use crate::error::ClientError;
use crate::transport::client::Client;

/// Counters of events, which `/v1/metrics` exports. The agent's `/v1/openapi.json` describes the JSON.
impl Client {
    /// Lists the counters, without their groups.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn counters(&self) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "counters"], &[], None)
            .await
    }

    /// Returns a counter with its groups.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_counter`: it does not exist.
    pub async fn counter(&self, name: &str) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "counters", name], &[], None)
            .await
    }

    /// Adds a counter or replaces it. With the same definition, it keeps its numbers.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `counter_invalid`, or with `counter_exists`: `new` is true, and the counter
    /// exists with another definition.
    pub async fn put_counter(
        &self,
        name: &str,
        definition: &Value,
        new: bool,
    ) -> Result<Value, ClientError> {
        let query = new.then_some(("new", "true"));
        let path = ["v1", "counters", name];
        self.request_json(Method::PUT, &path, query.as_slice(), Some(definition))
            .await
    }

    /// Removes a counter.
    ///
    /// # Errors
    /// As [`counter`](Client::counter).
    pub async fn remove_counter(&self, name: &str) -> Result<Value, ClientError> {
        self.request_json(Method::DELETE, &["v1", "counters", name], &[], None)
            .await
    }
}
