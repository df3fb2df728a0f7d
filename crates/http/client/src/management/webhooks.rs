use reqwest::Method;
use serde_json::Value;

use crate::error::ClientError;
use crate::transport::client::Client;

/// Webhooks. The agent's `/v1/openapi.json` describes the JSON.
impl Client {
    /// Lists all webhooks with their delivery progress.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn webhooks(&self) -> Result<Value, ClientError> {
        self.item_list(&["v1", "webhooks"], &[], "Webhooks").await
    }

    /// Returns a webhook by its name or URL.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_webhook`: it does not exist.
    pub async fn webhook(&self, name: &str) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "webhooks", name], &[], None)
            .await
    }

    /// Adds a webhook or changes it. Fields missing in `change` keep their values.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `webhook_exists`: `new` is true, and the webhook exists.
    pub async fn put_webhook(
        &self,
        name: &str,
        change: &Value,
        new: bool,
    ) -> Result<Value, ClientError> {
        let query = [("new", "true")];
        let query = if new { &query[..] } else { &[] };
        let path = ["v1", "webhooks", name];
        self.request_json(Method::PUT, &path, query, Some(change))
            .await
    }

    /// Removes a webhook.
    ///
    /// # Errors
    /// As [`webhook`](Client::webhook).
    pub async fn remove_webhook(&self, name: &str) -> Result<Value, ClientError> {
        self.request_json(Method::DELETE, &["v1", "webhooks", name], &[], None)
            .await
    }

    /// Sends a test event to a webhook, and returns the result.
    ///
    /// # Errors
    /// As [`webhook`](Client::webhook).
    pub async fn test_webhook(&self, name: &str) -> Result<Value, ClientError> {
        let path = ["v1", "webhooks", name, "test"];
        self.request_json(Method::POST, &path, &[], None).await
    }

    /// Makes every server send a test event to a webhook, and returns all results.
    ///
    /// # Errors
    /// As [`webhook`](Client::webhook).
    pub async fn test_webhook_everywhere(&self, name: &str) -> Result<Value, ClientError> {
        let path = ["v1", "webhooks", name, "test"];
        let query = [("everywhere", "true")];
        self.request_json(Method::POST, &path, &query, None).await
    }

    /// Returns the delivery status of each webhook.
    ///
    /// # Errors
    /// As [`webhooks`](Client::webhooks).
    pub async fn deliveries(&self) -> Result<Value, ClientError> {
        self.item_list(&["v1", "deliveries"], &[], "Deliveries")
            .await
    }

    /// Lists the last attempts to send events to a webhook, the newest first. With `failed`, only those that failed.
    ///
    /// # Errors
    /// As [`webhook`](Client::webhook).
    pub async fn attempts(&self, name: &str, failed: bool) -> Result<Value, ClientError> {
        let path = ["v1", "webhooks", name, "attempts"];
        let query = [("failed", "true")];
        let query = if failed { &query[..] } else { &[] };
        self.request_json(Method::GET, &path, query, None).await
    }

    /// Returns an attempt by its ID.
    ///
    /// # Errors
    /// As [`webhook`](Client::webhook). [`ClientError::Refused`] with the code `no_attempt`: the log does not have it.
    pub async fn attempt(&self, name: &str, id: u64) -> Result<Value, ClientError> {
        let path = ["v1", "webhooks", name, "attempts", &id.to_string()];
        self.request_json(Method::GET, &path, &[], None).await
    }

    /// Sends the events of an attempt again, and returns their number.
    ///
    /// # Errors
    /// As [`attempt`](Client::attempt). [`ClientError::Refused`] with the code `index_gone`: the timeline no longer
    /// keeps the events.
    pub async fn resend_attempt(&self, name: &str, id: u64) -> Result<Value, ClientError> {
        let path = [
            "v1",
            "webhooks",
            name,
            "attempts",
            &id.to_string(),
            "resend",
        ];
        self.request_json(Method::POST, &path, &[], None).await
    }

    /// Lists the dead letters of a webhook.
    ///
    /// # Errors
    /// As [`webhook`](Client::webhook).
    pub async fn dead_letters(&self, name: &str) -> Result<Value, ClientError> {
        let path = ["v1", "webhooks", name, "dead"];
        self.request_json(Method::GET, &path, &[], None).await
    }

    /// Retries or deletes dead letters of a webhook: the one with this `id`, or all of them.
    ///
    /// # Errors
    /// As [`webhook`](Client::webhook). [`ClientError::Refused`] with the code `no_dead_letter`: there is no dead
    /// letter with this ID.
    pub async fn settle_dead_letters(
        &self,
        name: &str,
        id: Option<u64>,
        send_again: bool,
    ) -> Result<Value, ClientError> {
        let id = id.map(|id| id.to_string());
        let query = id.as_deref().map(|id| ("id", id));
        let path = ["v1", "webhooks", name, "dead", "retry"];
        let (method, path) = match send_again {
            true => (Method::POST, &path[..]),
            false => (Method::DELETE, &path[..4]),
        };
        self.request_json(method, path, query.as_slice(), None)
            .await
    }

    /// Tests a change of a webhook without applying it. Takes the same `change` as
    /// [`put_webhook`](Client::put_webhook), and the webhook need not exist.
    ///
    /// # Errors
    /// As [`put_webhook`](Client::put_webhook).
    pub async fn try_webhook(&self, name: &str, change: &Value) -> Result<Value, ClientError> {
        let path = ["v1", "webhooks", name, "test"];
        self.request_json(Method::POST, &path, &[], Some(change))
            .await
    }
}
