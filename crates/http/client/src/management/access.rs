use reqwest::Method;
use serde_json::Value;

use crate::error::ClientError;
use crate::transport::client::Client;

/// Tokens, policies and issuers of tokens. The agent's `/v1/openapi.json` describes the JSON.
impl Client {
    /// Lists all tokens, without their secrets.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn tokens(&self) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "tokens"], &[], None)
            .await
    }

    /// Describes a token, which its accessor ID names; `self` is the client's own.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_token`: it does not exist.
    pub async fn token(&self, accessor: &str) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "tokens", accessor], &[], None)
            .await
    }

    /// Creates a token. Only this response contains its secret.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: the request is invalid, or the client may not create tokens.
    pub async fn create_token(&self, request: &Value) -> Result<Value, ClientError> {
        self.request_json(Method::POST, &["v1", "tokens"], &[], Some(request))
            .await
    }

    /// Revokes a token.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_token`: it does not exist.
    pub async fn revoke_token(&self, accessor: &str) -> Result<Value, ClientError> {
        self.request_json(Method::DELETE, &["v1", "tokens", accessor], &[], None)
            .await
    }

    /// Lists the names and descriptions of all policies.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn policies(&self) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "policies"], &[], None)
            .await
    }

    /// Reads a policy.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_policy`: it does not exist.
    pub async fn policy(&self, name: &str) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "policies", name], &[], None)
            .await
    }

    /// Adds or replaces a policy.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `policy_invalid`: the message says why.
    pub async fn put_policy(&self, name: &str, policy: &Value) -> Result<Value, ClientError> {
        self.request_json(Method::PUT, &["v1", "policies", name], &[], Some(policy))
            .await
    }

    /// Deletes a policy.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_policy`: it does not exist.
    pub async fn delete_policy(&self, name: &str) -> Result<Value, ClientError> {
        self.request_json(Method::DELETE, &["v1", "policies", name], &[], None)
            .await
    }

    /// Lists the systems whose JSON Web Tokens give access.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn issuers(&self) -> Result<Value, ClientError> {
        self.request_json(Method::GET, &["v1", "issuers"], &[], None)
            .await
    }

    /// Adds or replaces an issuer of tokens.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `issuer_invalid`: the message says why.
    pub async fn put_issuer(&self, name: &str, issuer: &Value) -> Result<Value, ClientError> {
        self.request_json(Method::PUT, &["v1", "issuers", name], &[], Some(issuer))
            .await
    }

    /// Deletes an issuer of tokens.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_issuer`: it does not exist.
    pub async fn delete_issuer(&self, name: &str) -> Result<Value, ClientError> {
        self.request_json(Method::DELETE, &["v1", "issuers", name], &[], None)
            .await
    }
}
