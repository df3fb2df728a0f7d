//! Requests and responses in JSON.

use std::time::Duration;

use reqwest::Method;
use reqwest::header::CONTENT_TYPE;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::error::ClientError;
use crate::transport::client::{Client, ServerClient};

/// Additional timeout: a test has to wait for the webhook, and a majority has to agree twice to change the servers.
const WAITING_EXTRA: Duration = Duration::from_secs(30);

impl Client {
    /// Sends a request that is safe to repeat.
    pub(crate) async fn request_json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        query: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<T, ClientError> {
        let ask = |server: ServerClient| {
            let mut request = server.request(method.clone(), server.url(path, query));
            if let Some(body) = body {
                request = request
                    .header(CONTENT_TYPE, "application/json")
                    .body(body.to_string());
            }
            async move {
                let (_, body) = server.exchange(request, WAITING_EXTRA).await?;
                server.decode(&body)
            }
        };
        self.try_servers(ask).await
    }
}
