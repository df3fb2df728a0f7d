//! Requests and responses in JSON.

use std::time::Duration;

use bytes::Bytes;
use reqwest::Method;
use reqwest::header::{CONTENT_TYPE, HeaderMap};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::error::ClientError;
use crate::transport::client::{Client, ServerClient};

/// Additional timeout: a test has to wait for the webhook, and a majority has to agree twice to change the servers.
const WAITING_EXTRA: Duration = Duration::from_secs(30);

impl Client {
    /// Sends a GET request, on which the server may work for `extra` longer than the request timeout.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &str,
        extra: Duration,
    ) -> Result<T, ClientError> {
        Ok(self.read_with_headers(path, query, extra).await?.1)
    }

    /// Like [`read`](Self::read), and also returns the headers of the response.
    pub(crate) async fn read_with_headers<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &str,
        extra: Duration,
    ) -> Result<(HeaderMap, T), ClientError> {
        let (server, headers, body) = self.exchange(Method::GET, path, query, None, extra).await?;
        Ok((headers, server.decode(&body)?))
    }

    pub(crate) async fn get_json<T: DeserializeOwned>(
        &self,
        path: &[&str],
    ) -> Result<T, ClientError> {
        self.request_json(Method::GET, path, "", None).await
    }

    pub(crate) async fn delete_json<T: DeserializeOwned>(
        &self,
        path: &[&str],
    ) -> Result<T, ClientError> {
        self.request_json(Method::DELETE, path, "", None).await
    }

    pub(crate) async fn put_json<T: DeserializeOwned>(
        &self,
        path: &[&str],
        body: &impl Serialize,
    ) -> Result<T, ClientError> {
        let body = json!(body);
        self.request_json(Method::PUT, path, "", Some(&body)).await
    }

    pub(crate) async fn post_json<T: DeserializeOwned>(
        &self,
        path: &[&str],
        body: &impl Serialize,
    ) -> Result<T, ClientError> {
        let body = json!(body);
        self.request_json(Method::POST, path, "", Some(&body)).await
    }

    /// Sends a request that is safe to repeat.
    pub(crate) async fn request_json<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &[&str],
        query: &str,
        body: Option<&Value>,
    ) -> Result<T, ClientError> {
        let (server, _, body) = self
            .exchange(method, path, query, body, WAITING_EXTRA)
            .await?;
        server.decode(&body)
    }

    /// Returns the server that has responded, and its response. Not generic, so that the retries are compiled once for
    /// all types of responses.
    async fn exchange(
        &self,
        method: Method,
        path: &[&str],
        query: &str,
        body: Option<&Value>,
        extra: Duration,
    ) -> Result<(ServerClient, HeaderMap, Bytes), ClientError> {
        let ask = |server: ServerClient| {
            let mut request = server.request(method.clone(), server.url(path, query));
            if let Some(body) = body {
                request = request
                    .header(CONTENT_TYPE, "application/json")
                    .body(body.to_string());
            }
            async move {
                let (headers, body) = server.exchange(request, extra).await?;
                Ok((server, headers, body))
            }
        };
        self.try_servers(ask).await
    }
}
