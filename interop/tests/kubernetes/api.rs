//! Sends requests to an apiserver, without the client that is under test.

use std::io::{BufReader, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tidings_interop::{Response, connect};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, StreamOwned};

pub const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

#[derive(Clone)]
pub struct Api {
    pub address: SocketAddr,
    tls: Arc<ClientConfig>,
    token: String,
}

impl Api {
    pub fn new(address: SocketAddr, authority: &str, token: &str) -> Result<Api> {
        let tls = tidings_tls::trust_authority(authority.as_bytes())?.with_no_client_auth();
        Ok(Api {
            address,
            tls: Arc::new(tls),
            token: token.to_owned(),
        })
    }

    pub fn with_token(&self, token: &str) -> Api {
        Api {
            token: token.to_owned(),
            ..self.clone()
        }
    }

    /// A `PATCH` is a JSON merge patch.
    pub fn request(&self, method: &str, path: &str, body: &Value) -> Result<Response> {
        let Api { address, token, .. } = self;
        let session = ClientConnection::new(self.tls.clone(), address.ip().into())?;
        let mut stream = StreamOwned::new(session, connect(*address)?);
        let format = if method == "PATCH" {
            "merge-patch+json"
        } else {
            "json"
        };
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: {address}\r\nAuthorization: Bearer {token}\r\n\
             Content-Type: application/{format}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes())?;
        Response::read(&mut BufReader::new(stream))
    }

    fn send(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let response = self.request(method, path, body)?;
        ensure!(
            response.status < 300,
            "{method} {path}: {}",
            response.text()
        );
        Ok(serde_json::from_slice(&response.body)?)
    }

    /// The status of a `GET`.
    pub fn status_of(&self, path: &str) -> Result<u16> {
        Ok(self.request("GET", path, &Value::Null)?.status)
    }

    pub fn get(&self, path: &str) -> Result<Value> {
        self.send("GET", path, &Value::Null)
    }

    pub fn create(&self, path: &str, object: Value) -> Result<Value> {
        self.send("POST", path, &object)
    }

    pub fn patch(&self, path: &str, changes: Value) -> Result<Value> {
        self.send("PATCH", path, &changes)
    }

    pub fn delete(&self, path: &str) -> Result<Value> {
        self.send("DELETE", path, &Value::Null)
    }

    /// Creates an object that has only a name.
    pub fn create_named(&self, path: &str, name: &str) -> Result<Value> {
        self.create(path, json!({ "metadata": { "name": name } }))
    }

    /// Lets a user list and watch these resources, through a role of the user's name.
    pub fn grant(&self, user: &str, namespace: Option<&str>, resources: &[&str]) -> Result<()> {
        let (kind, roles) = match namespace {
            Some(namespace) => ("Role", format!("{RBAC}/namespaces/{namespace}/role")),
            None => ("ClusterRole", format!("{RBAC}/clusterrole")),
        };
        let metadata = json!({ "name": user });
        self.create(
            &format!("{roles}s"),
            json!({ "metadata": metadata, "rules": rules(resources) }),
        )?;
        let binding = json!({
            "metadata": metadata,
            "roleRef": { "kind": kind, "name": user },
            "subjects": [{ "kind": "User", "name": user }],
        });
        self.create(&format!("{roles}bindings"), binding).map(drop)
    }
}

/// The rules of a role that may list and watch these resources.
pub fn rules(resources: &[&str]) -> Value {
    json!([
        { "apiGroups": ["*"], "resources": resources, "verbs": ["list", "watch"] },
        { "apiGroups": [""], "resources": ["namespaces"], "resourceNames": ["kube-system"], "verbs": ["get"] },
    ])
}
