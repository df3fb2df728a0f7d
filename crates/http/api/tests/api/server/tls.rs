//! The API over TLS.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tempfile::TempDir;
use tidings_tls::{
    Authority, NodeRole, ServerTls, ServerTlsFiles, Validity, trust_authority, with_identity,
};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, HandshakeKind};

use crate::support::{Connection, Response, Server, TIMEOUT, eventually};

/// The beginning of a record with a handshake message.
const HANDSHAKE_START: &[u8] = &[0x16, 3, 1, 2, 0, 1];

/// An authority that signs for server and client.
struct Certificates {
    authority: Authority,
    folder: TempDir,
}

impl Certificates {
    fn new() -> Certificates {
        Certificates {
            authority: Authority::create(Validity::Days(1)).unwrap(),
            folder: tempfile::tempdir().unwrap(),
        }
    }

    /// A new certificate for a server at `host`.
    fn server(&self, host: &str, needs_client_certificate: bool) -> ServerTls {
        let host = [host.to_owned()];
        let signed = self
            .authority
            .sign(NodeRole::Server, "s1", &host, Validity::Days(1));
        let signed = signed.unwrap();
        let [cert, ca] = ["cert.pem", "ca.pem"].map(|name| self.folder.path().join(name));
        std::fs::write(&cert, signed.certificate + &signed.key).unwrap();
        std::fs::write(&ca, self.authority.certificate()).unwrap();
        let files = ServerTlsFiles {
            cert: &cert,
            key: None,
            client_ca: needs_client_certificate.then_some(&ca),
        };
        ServerTls::from_files(files, &["h2", "http/1.1"]).unwrap()
    }

    /// A client that trusts the authority.
    fn client(&self, protocol: &str) -> ClientConfig {
        let client = trust_authority(self.authority.certificate().as_bytes()).unwrap();
        let mut client = client.with_no_client_auth();
        client.alpn_protocols = vec![protocol.as_bytes().to_vec()];
        client
    }

    /// The same with a certificate.
    fn identified_client(&self) -> ClientConfig {
        let signed = self
            .authority
            .sign(NodeRole::Agent, "n1", &[], Validity::Days(1));
        let signed = signed.unwrap();
        let client = trust_authority(self.authority.certificate().as_bytes()).unwrap();
        with_identity(client, signed.certificate.as_bytes(), signed.key.as_bytes()).unwrap()
    }
}

async fn connect(address: SocketAddr, host: &str, client: ClientConfig) -> TlsStream<TcpStream> {
    let socket = TcpStream::connect(address).await.unwrap();
    let host = ServerName::try_from(host.to_owned()).unwrap();
    let connecting = TlsConnector::from(Arc::new(client)).connect(host, socket);
    timeout(TIMEOUT, connecting).await.unwrap().unwrap()
}

async fn get(stream: TlsStream<TcpStream>, target: &str) -> Response {
    let mut connection = Connection::new(stream);
    connection.send_head("GET", target, &[], None).await;
    connection.response().await
}

async fn metrics(server: &Server, client: ClientConfig) -> String {
    let stream = connect(server.addr, "tidings.test", client).await;
    get(stream, "/v1/metrics").await.text().to_owned()
}

/// The protocols are HTTP/1, HTTP/2, WebSockets and streams.
#[tokio::test]
async fn all_protocols_work_over_tls() {
    let certificates = Certificates::new();
    let server = Server::encrypted(&certificates.server("tidings.test", false), |_| {}).await;
    server.timeline.publish_many("Job", 2);

    let client = certificates.client("http/1.1");
    let stream = connect(server.addr, "tidings.test", client.clone()).await;
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    let mut lines = Connection::new(stream);
    let target = "/v1/event/stream?index=1";
    lines.send_head("GET", target, &[], None).await;
    assert_eq!(lines.head().await.status, 200);
    assert_eq!(lines.indexes(2).await, [1, 2]);

    let stream = connect(server.addr, "tidings.test", client).await;
    let url = "wss://tidings.test/v1/events?from=beginning";
    let (mut socket, _) = tokio_tungstenite::client_async(url, stream).await.unwrap();
    let message = timeout(TIMEOUT, async {
        loop {
            let message = socket.next().await.unwrap().unwrap();
            if message.is_text() {
                return message;
            }
        }
    });
    assert!(
        message
            .await
            .unwrap()
            .to_text()
            .unwrap()
            .contains("\"Job\"")
    );

    let stream = connect(server.addr, "tidings.test", certificates.client("h2")).await;
    assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
    let (mut sender, connection) =
        hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(stream))
            .await
            .unwrap();
    tokio::spawn(connection);
    let request = hyper::Request::get("https://tidings.test/v1/event/stream?index=1");
    let request = request.body(Empty::<bytes::Bytes>::new()).unwrap();
    let mut body = sender.send_request(request).await.unwrap().into_body();
    let mut received = Vec::new();
    while !received.ends_with(b"]}\n") {
        let frame = timeout(TIMEOUT, body.frame()).await.unwrap().unwrap();
        received.extend_from_slice(frame.unwrap().data_ref().unwrap());
    }
    let received = String::from_utf8(received).unwrap();
    assert!(received.contains("{\"Index\":1"), "{received}");
}

#[tokio::test]
async fn request_without_tls_gets_the_reason() {
    let certificates = Certificates::new();
    let server = Server::encrypted(&certificates.server("tidings.test", false), |_| {}).await;
    for request in [
        "GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    ] {
        let mut plain = Connection::connect(server.addr).await;
        plain.send(request.as_bytes()).await;
        let response = plain.response().await;
        assert_eq!(
            (response.status, &*response.code()),
            (400, "https_required")
        );
        assert!(response.message().contains("https://"), "{response:?}");
        assert!(plain.rest().await.is_empty());
    }
    let metrics = metrics(&server, certificates.client("http/1.1")).await;
    assert!(
        metrics.contains("\ntidings_http_tls_failures_total 2\n"),
        "{metrics}"
    );
}

#[tokio::test]
async fn certificate_is_replaced_without_ending_streams() {
    let certificates = Certificates::new();
    let tls = certificates.server("old.test", false);
    let server = Server::encrypted(&tls, |_| {}).await;
    let client = certificates.client("http/1.1");
    let mut stream = Connection::new(connect(server.addr, "old.test", client.clone()).await);
    stream.send_head("GET", "/v1/event/stream", &[], None).await;
    assert_eq!(stream.head().await.status, 200);

    tls.replace(&certificates.server("new.test", false));
    let new = connect(server.addr, "new.test", client).await;
    assert_eq!(get(new, "/v1/health/live").await.status, 200);
    server.timeline.publish_many("Job", 1);
    assert_eq!(stream.indexes(1).await, [1]);
}

#[tokio::test]
async fn sessions_are_resumed_until_the_certificate_changes() {
    let certificates = Certificates::new();
    let tls = certificates.server("tidings.test", false);
    let server = Server::encrypted(&tls, |_| {}).await;
    // It remembers its sessions.
    let client = certificates.client("http/1.1");
    let mut handshakes = Vec::new();
    for number in 0..3 {
        if number == 2 {
            tls.replace(&certificates.server("tidings.test", false));
        }
        let stream = connect(server.addr, "tidings.test", client.clone()).await;
        handshakes.push(stream.get_ref().1.handshake_kind().unwrap());
        assert_eq!(get(stream, "/v1/health/live").await.status, 200);
    }
    assert_eq!(
        handshakes,
        [
            HandshakeKind::Full,
            HandshakeKind::Resumed,
            HandshakeKind::Full
        ]
    );
}

#[tokio::test]
async fn client_needs_a_certificate_if_an_authority_is_configured() {
    let certificates = Certificates::new();
    let server = Server::encrypted(&certificates.server("tidings.test", true), |_| {}).await;
    let identified = certificates.identified_client();
    for client in [
        certificates.client("http/1.1"),
        Certificates::new().identified_client(),
    ] {
        // A stranger does not trust the server, either; only the server's decision matters here.
        let mut client = client;
        client
            .dangerous()
            .set_certificate_verifier(trusting(&certificates));
        let mut stream = connect(server.addr, "tidings.test", client).await;
        // In TLS 1.3, the client learns of the rejection when it reads.
        let _ = stream
            .write_all(b"GET /v1/status HTTP/1.1\r\nHost: x\r\n\r\n")
            .await;
        let answer = Connection::new(stream).rest().await;
        assert!(answer.is_empty(), "{}", String::from_utf8_lossy(&answer));
    }
    let metrics = metrics(&server, identified).await;
    assert!(
        metrics.contains("\ntidings_http_tls_failures_total 2\n"),
        "{metrics}"
    );
}

/// Verifies servers with the certificate of this authority.
fn trusting(
    certificates: &Certificates,
) -> Arc<dyn tokio_rustls::rustls::client::danger::ServerCertVerifier> {
    use tokio_rustls::rustls::RootCertStore;
    use tokio_rustls::rustls::client::WebPkiServerVerifier;
    use tokio_rustls::rustls::crypto::ring::default_provider;
    use tokio_rustls::rustls::pki_types::CertificateDer;
    use tokio_rustls::rustls::pki_types::pem::PemObject;
    let mut roots = RootCertStore::empty();
    let authority = certificates.authority.certificate().as_bytes();
    roots
        .add(CertificateDer::from_pem_slice(authority).unwrap())
        .unwrap();
    let provider = Arc::new(default_provider());
    WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider)
        .build()
        .unwrap()
}

#[tokio::test]
async fn g9_slow_handshake_times_out() {
    let certificates = Certificates::new();
    let tls = certificates.server("tidings.test", false);
    let server = Server::encrypted(&tls, |config| {
        config.http.header_timeout = Duration::from_millis(100);
    })
    .await;
    for beginning in [&b""[..], HANDSHAKE_START] {
        let mut slow = Connection::connect(server.addr).await;
        slow.send(beginning).await;
        assert!(slow.rest().await.is_empty());
    }
}

#[tokio::test]
async fn connections_count_from_before_the_handshake() {
    let certificates = Certificates::new();
    let tls = certificates.server("tidings.test", false);
    let server = Server::encrypted(&tls, |config| config.http.connections_max = 2).await;
    let client = certificates.client("http/1.1");
    let mut slow = Connection::connect(server.addr).await;
    slow.send(HANDSHAKE_START).await;
    let metrics = metrics(&server, client.clone()).await;
    assert!(
        metrics.contains("\ntidings_http_connections 2\n"),
        "{metrics}"
    );

    let _second = Connection::connect(server.addr).await;
    // The server gives up if the client is slow, as on a busy machine.
    eventually("a response over TLS", async || {
        let socket = TcpStream::connect(server.addr).await.unwrap();
        let host = ServerName::try_from("tidings.test").unwrap();
        let connector = TlsConnector::from(Arc::new(client.clone()));
        let Ok(stream) = connector.connect(host, socket).await else {
            return false;
        };
        let mut third = Connection::new(stream);
        third.send_head("GET", "/v1/status", &[], None).await;
        third.rest().await.starts_with(b"HTTP/1.1 503")
    })
    .await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn g8_unread_tls_connection_is_closed() {
    let certificates = Certificates::new();
    let tls = certificates.server("tidings.test", false);
    let server = Server::encrypted(&tls, |config| {
        config.http.write_stall = Duration::from_millis(300);
    })
    .await;
    let client = certificates.client("http/1.1");
    let stream = connect(server.addr, "tidings.test", client.clone()).await;
    let mut unread = Connection::new(stream);
    let target = "/v1/event/stream?index=1";
    unread.send_head("GET", target, &[], None).await;
    let payload = "x".repeat(1_000_000);
    for _ in 0..16 {
        server.timeline.publish(&format!(
            "{{\"Topic\":\"Job\",\"Type\":\"A\",\"Payload\":{{\"x\":\"{payload}\"}}}}"
        ));
    }
    eventually("the connection is closed", async || {
        let metrics = metrics(&server, client.clone()).await;
        metrics.contains("\ntidings_http_connections_stalled_total 1\n")
    })
    .await;
}
