//! An HTTPS server that writes the bytes which a test chooses.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use tempfile::TempDir;
use tidings_kubernetes_client::{Client, Config};
use tidings_tls::{Authority, Identity, NodeRole, ServerTls, ServerTlsFiles, Validity};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// After a response that ends with this, the connection stays open.
pub const HANG: &str = "<hang>";

/// The name in the server's certificate.
const NAME: &str = "api.test";

pub struct Server {
    pub address: SocketAddr,
    folder: TempDir,
    authority: Authority,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Server {
    /// `respond` gets the head of each request, and returns the whole response.
    pub async fn start(respond: impl Fn(&str) -> Vec<u8> + Send + Sync + 'static) -> Server {
        Server::with_client_certificates(false, respond).await
    }

    pub async fn with_client_certificates(
        are_required: bool,
        respond: impl Fn(&str) -> Vec<u8> + Send + Sync + 'static,
    ) -> Server {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Server {
            address: listener.local_addr().unwrap(),
            folder: tempfile::tempdir().unwrap(),
            authority: Authority::create(Validity::Unlimited).unwrap(),
            requests: Arc::default(),
        };
        let Identity { certificate, key } = server.sign();
        let authority = server.write("ca.crt", server.authority.certificate());
        let files = ServerTlsFiles {
            cert: &server.write("server.pem", &(certificate + &key)),
            key: None,
            client_ca: are_required.then_some(authority.as_path()),
        };
        let tls = ServerTls::from_files(files, &[]).unwrap();
        let (respond, requests) = (Arc::new(respond), server.requests.clone());
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let (tls, respond, requests) = (tls.clone(), respond.clone(), requests.clone());
                tokio::spawn(async move {
                    let mut socket = tls.accept(socket).await.ok()?;
                    let head = read_head(&mut socket).await?;
                    let response = respond(&head);
                    requests.lock().unwrap().push(head);
                    let before_hang = response.strip_suffix(HANG.as_bytes());
                    socket
                        .write_all(before_hang.unwrap_or(&response))
                        .await
                        .ok()?;
                    socket.flush().await.ok()?;
                    if before_hang.is_some() {
                        std::future::pending::<()>().await;
                    }
                    socket.shutdown().await.ok()
                });
            }
        });
        server
    }

    pub fn sign(&self) -> Identity {
        let names = [NAME.to_owned()];
        let signed = self
            .authority
            .sign(NodeRole::Server, "test", &names, Validity::Unlimited);
        signed.unwrap()
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    pub fn write(&self, name: &str, content: &str) -> PathBuf {
        fs::write(self.path(name), content).unwrap();
        self.path(name)
    }

    /// A client whose kubeconfig has these fields of a user.
    pub fn client(&self, user: &str) -> Client {
        self.client_with(&Server::trust(), user)
    }

    /// The fields of a cluster with which the server's certificate is valid.
    pub fn trust() -> String {
        format!("certificate-authority: ca.crt, tls-server-name: {NAME}")
    }

    pub fn client_with(&self, cluster: &str, user: &str) -> Client {
        let text = format!(
            "current-context: a\ncontexts: [{{name: a, context: {{cluster: c, user: u}}}}]\n\
             clusters: [{{name: c, cluster: {{server: 'https://{}', {cluster}}}}}]\n\
             users: [{{name: u, user: {{{user}}}}}]\n",
            self.address
        );
        let config = Config {
            kubeconfig: Some(self.write("kubeconfig", &text)),
            ..Config::default()
        };
        Client::new(&config).unwrap()
    }

    /// The paths that were requested.
    pub fn paths(&self) -> Vec<String> {
        let requests = self.requests.lock().unwrap();
        requests.iter().map(|it| path_of(it).to_owned()).collect()
    }
}

pub async fn read_head(socket: impl AsyncRead + Unpin) -> Option<String> {
    let (mut socket, mut head) = (BufReader::new(socket), String::new());
    while !head.ends_with("\r\n\r\n") {
        socket
            .read_line(&mut head)
            .await
            .ok()
            .filter(|it| *it > 0)?;
    }
    Some(head)
}

pub fn path_of(head: &str) -> &str {
    head.split(' ').nth(1).unwrap()
}

/// A response whose body ends with the connection. Each of the `headers` ends with CRLF.
pub fn response(status: u16, headers: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\n{headers}\r\n");
    [head.as_bytes(), body.as_ref()].concat()
}
