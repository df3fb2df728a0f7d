use serde_json::Value;
use tidings_api_types::Done;
use tidings_api_types::access::issuers::{Issuer, IssuerInfo, IssuerList};
use tidings_api_types::access::policies::{Policy, PolicyInfo, PolicyList};
use tidings_api_types::access::tokens::{
    CreatedToken, OwnToken, TokenInfo, TokenList, TokenRequest,
};

use crate::error::ClientError;
use crate::received::{Received, Response};
use crate::transport::client::Client;

/// Tokens, policies and issuers of tokens.
impl Client {
    /// Lists all tokens, without their secrets.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn list_tokens(&self) -> Response<TokenList> {
        self.get_json(&["v1", "tokens"]).await
    }

    /// Like [`Client::list_tokens`], with plain JSON.
    pub async fn tokens(&self) -> Result<Value, ClientError> {
        self.list_tokens().await.map(Received::into_json)
    }

    /// Describes the token with this accessor ID.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_token`: it does not exist.
    pub async fn get_token(&self, accessor: &str) -> Response<TokenInfo> {
        self.get_json(&["v1", "tokens", accessor]).await
    }

    /// Describes the client's own token.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn own_token(&self) -> Response<OwnToken> {
        self.get_json(&["v1", "tokens", "self"]).await
    }

    /// Like [`Client::get_token`], or like [`Client::own_token`] for `self`, with plain JSON.
    pub async fn token(&self, accessor: &str) -> Result<Value, ClientError> {
        self.get_json(&["v1", "tokens", accessor]).await
    }

    /// Creates a token. Only this response contains its secret.
    ///
    /// # Errors
    /// [`ClientError::Refused`]: the request is invalid, or the client may not create tokens.
    pub async fn add_token(&self, request: &TokenRequest) -> Response<CreatedToken> {
        self.post_json(&["v1", "tokens"], request).await
    }

    /// Like [`Client::add_token`], with plain JSON.
    pub async fn create_token(&self, request: &Value) -> Result<Value, ClientError> {
        self.post_json(&["v1", "tokens"], request).await
    }

    /// Revokes a token.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_token`: it does not exist.
    pub async fn delete_token(&self, accessor: &str) -> Response<Done> {
        self.delete_json(&["v1", "tokens", accessor]).await
    }

    /// Like [`Client::delete_token`], with plain JSON.
    pub async fn revoke_token(&self, accessor: &str) -> Result<Value, ClientError> {
        Ok(self.delete_token(accessor).await?.into_json())
    }

    /// Lists the names and descriptions of all policies.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn list_policies(&self) -> Response<PolicyList> {
        self.get_json(&["v1", "policies"]).await
    }

    /// Like [`Client::list_policies`], with plain JSON.
    pub async fn policies(&self) -> Result<Value, ClientError> {
        self.list_policies().await.map(Received::into_json)
    }

    /// Reads a policy.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_policy`: it does not exist.
    pub async fn get_policy(&self, name: &str) -> Response<PolicyInfo> {
        self.get_json(&["v1", "policies", name]).await
    }

    /// Like [`Client::get_policy`], with plain JSON.
    pub async fn policy(&self, name: &str) -> Result<Value, ClientError> {
        self.get_policy(name).await.map(Received::into_json)
    }

    /// Adds or replaces a policy.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `policy_invalid`: the message says why.
    pub async fn set_policy(&self, name: &str, policy: &Policy) -> Response<PolicyInfo> {
        self.put_json(&["v1", "policies", name], policy).await
    }

    /// Like [`Client::set_policy`], with plain JSON.
    pub async fn put_policy(&self, name: &str, policy: &Value) -> Result<Value, ClientError> {
        self.put_json(&["v1", "policies", name], policy).await
    }

    /// Deletes a policy.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_policy`: it does not exist.
    pub async fn remove_policy(&self, name: &str) -> Response<Done> {
        self.delete_json(&["v1", "policies", name]).await
    }

    /// Like [`Client::remove_policy`], with plain JSON.
    pub async fn delete_policy(&self, name: &str) -> Result<Value, ClientError> {
        Ok(self.remove_policy(name).await?.into_json())
    }

    /// Lists the systems whose JSON Web Tokens give access.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn list_issuers(&self) -> Response<IssuerList> {
        self.get_json(&["v1", "issuers"]).await
    }

    /// Like [`Client::list_issuers`], with plain JSON.
    pub async fn issuers(&self) -> Result<Value, ClientError> {
        self.list_issuers().await.map(Received::into_json)
    }

    /// Adds or replaces an issuer of tokens.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `issuer_invalid`: the message says why.
    pub async fn set_issuer(&self, name: &str, issuer: &Issuer) -> Response<IssuerInfo> {
        self.put_json(&["v1", "issuers", name], issuer).await
    }

    /// Like [`Client::set_issuer`], with plain JSON.
    pub async fn put_issuer(&self, name: &str, issuer: &Value) -> Result<Value, ClientError> {
        self.put_json(&["v1", "issuers", name], issuer).await
    }

    /// Deletes an issuer of tokens.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_issuer`: it does not exist.
    pub async fn remove_issuer(&self, name: &str) -> Response<Done> {
        self.delete_json(&["v1", "issuers", name]).await
    }

    /// Like [`Client::remove_issuer`], with plain JSON.
    pub async fn delete_issuer(&self, name: &str) -> Result<Value, ClientError> {
        Ok(self.remove_issuer(name).await?.into_json())
    }
}
