use serde_json::Value;
use tidings_api_types::Done;
use tidings_api_types::access::applications::{
    ApplicationChange, ApplicationInfo, ApplicationList,
};

use crate::error::ClientError;
use crate::received::{Received, Response};
use crate::transport::client::Client;

/// Applications: programs with a secret and a role of their own.
impl Client {
    /// Lists all applications, without their secrets.
    ///
    /// # Errors
    /// The agent does not respond, or rejects the request.
    pub async fn list_applications(&self) -> Response<ApplicationList> {
        self.get_json(&["v1", "apps"]).await
    }

    /// Like [`Client::list_applications`], with plain JSON.
    pub async fn applications(&self) -> Result<Value, ClientError> {
        self.list_applications().await.map(Received::into_json)
    }

    /// Adds an application or changes it. Fields missing in `change` keep their values.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `application_invalid`: the change is invalid.
    pub async fn set_application(
        &self,
        id: &str,
        change: &ApplicationChange,
    ) -> Response<ApplicationInfo> {
        self.put_json(&["v1", "apps", id], change).await
    }

    /// Like [`Client::set_application`], with plain JSON.
    pub async fn put_application(&self, id: &str, change: &Value) -> Result<Value, ClientError> {
        self.put_json(&["v1", "apps", id], change).await
    }

    /// Removes an application.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `no_application`: it does not exist.
    pub async fn delete_application(&self, id: &str) -> Response<Done> {
        self.delete_json(&["v1", "apps", id]).await
    }

    /// Like [`Client::delete_application`], with plain JSON.
    pub async fn remove_application(&self, id: &str) -> Result<Value, ClientError> {
        Ok(self.delete_application(id).await?.into_json())
    }
}
