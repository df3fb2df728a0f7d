//! Issuers of JSON Web Tokens: their keys, their outages, and what is refused when they or policies are stored.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::join_all;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::access::{JwtIssuer, OWN, follow_with_expiring_token, guarded_server, send};
use crate::support::{Connection, Server, eventually};

/// Serves the keys of an issuer.
struct KeyServer {
    url: String,
    /// Status and body. While it is `None`, requests wait.
    response: watch::Sender<Option<(u16, Value)>>,
    requests: Arc<AtomicUsize>,
    _task: AbortOnDropHandle<()>,
}

impl KeyServer {
    async fn start(keys: Value) -> KeyServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/keys", listener.local_addr().unwrap());
        let (response, mut wanted) = watch::channel(Some((200, keys)));
        let requests = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&requests);
        let task = tokio::spawn(async move {
            while let Ok((mut socket, _)) = listener.accept().await {
                let _ = socket.read(&mut [0; 4096]).await;
                counted.fetch_add(1, Ordering::Relaxed);
                let (status, body) = wanted
                    .wait_for(Option::is_some)
                    .await
                    .unwrap()
                    .clone()
                    .unwrap();
                let text = format!("HTTP/1.1 {status} X\r\nConnection: close\r\n\r\n{body}");
                let _ = socket.write_all(text.as_bytes()).await;
            }
        });
        KeyServer {
            url,
            response,
            requests,
            _task: AbortOnDropHandle::new(task),
        }
    }

    fn respond(&self, status: u16, body: Value) {
        self.response.send_replace(Some((status, body)));
    }

    /// Requests since the last call.
    fn take_requests(&self) -> usize {
        self.requests.swap(0, Ordering::Relaxed)
    }
}

fn now() -> f64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

fn merged(mut base: Value, change: &Value) -> Value {
    let fields = base.as_object_mut().unwrap();
    fields.extend(change.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    base
}

fn claims(change: &Value) -> Value {
    let roles = json!({ "roles": ["ops"] });
    merged(
        json!({ "sub": "web", "aud": "tidings", "exp": now() + 600.0, "realm_access": roles }),
        change,
    )
}

async fn put_policy(server: &Server, name: &str, namespace: &str) {
    let policy = json!({ "Rules": [{ "Namespace": namespace, "Permissions": ["read"] }] });
    let stored = send(server, OWN, "PUT", &format!("/v1/policies/{name}"), &policy).await;
    assert_eq!(stored["status"], 200, "{stored}");
}

async fn server_with_policy() -> Server {
    let server = guarded_server().await;
    put_policy(&server, "team", "default").await;
    server
}

async fn try_issuer(server: &Server, name: &str, change: &Value) -> Value {
    let grant = json!({ "Claims": { "realm_access.roles": "ops" }, "Policies": ["team"] });
    let issuer = merged(json!({ "Audience": "tidings", "Grants": [grant] }), change);
    send(server, OWN, "PUT", &format!("/v1/issuers/{name}"), &issuer).await
}

async fn put_issuer(server: &Server, name: &str, change: &Value) {
    let stored = try_issuer(server, name, change).await;
    assert_eq!(stored["status"], 200, "{stored}");
}

async fn own_token(server: &Server, token: &str) -> Value {
    send(server, token, "GET", "/v1/tokens/self", &Value::Null).await
}

async fn follow(server: &Server, token: &str) -> Connection {
    let headers = [("x-nomad-token", token)];
    let mut stream = server
        .follow("/v1/event/stream?from=now&topic=Job", &headers)
        .await;
    assert_eq!(stream.lines(1).await, ["{}"]);
    stream
}

#[tokio::test]
async fn keys_of_other_types_are_skipped() {
    let server = server_with_policy().await;
    let random = ring::rand::SystemRandom::new();
    let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
    let pair = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
    let pair = EcdsaKeyPair::from_pkcs8(algorithm, pair.as_ref(), &random).unwrap();
    let [x, y] = [1, 33].map(|at| URL_SAFE_NO_PAD.encode(&pair.public_key().as_ref()[at..at + 32]));
    let for_encryption = JwtIssuer::new();
    let keys = KeyServer::start(json!({ "keys": [
        { "kty": "AKP", "alg": "ML-DSA-65", "pub": x },
        { "kty": "EC", "crv": "secp256k1", "x": x, "y": y },
        { "kty": "RSA", "n": URL_SAFE_NO_PAD.encode([0xff; 256]), "e": "AQAB" },
        merged(for_encryption.public_keys()["keys"][0].clone(), &json!({ "use": "enc" })),
        7,
        { "kty": "EC", "crv": "P-256", "x": x, "y": y },
    ] }))
    .await;
    put_issuer(&server, "i", &json!({ "JwksUrl": keys.url })).await;
    let signed = [json!({ "alg": "ES256" }), claims(&json!({}))]
        .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
        .join(".");
    let signature = URL_SAFE_NO_PAD.encode(pair.sign(&random, signed.as_bytes()).unwrap());
    let own = own_token(&server, &format!("{signed}.{signature}")).await;
    assert_eq!(own["Accessor"], "jwt/i/web", "{own}");
    let token = for_encryption.sign(&claims(&json!({})));
    assert_eq!(own_token(&server, &token).await["status"], 403);
}

#[tokio::test]
#[ignore = "not quick"]
async fn token_gets_503_while_the_keys_of_its_issuer_cannot_be_read() {
    let (server, issuer) = (server_with_policy().await, JwtIssuer::new());
    let keys = KeyServer::start(Value::Null).await;
    keys.respond(502, Value::Null);
    let url = keys.url.replace("//", "//user:hush@");
    let stored = try_issuer(&server, "i", &json!({ "JwksUrl": url })).await;
    assert!(
        stored["Warning"].as_str().unwrap().contains("502"),
        "{stored}"
    );
    assert!(!stored.to_string().contains("hush"), "{stored}");
    let token = issuer.sign(&claims(&json!({})));
    assert_eq!(
        own_token(&server, &token).await["Error"]["Code"],
        "issuer_unavailable"
    );
    let stream = server
        .request("GET", "/v1/event/stream", &[("x-nomad-token", &token)], b"")
        .await;
    assert_eq!(
        (stream.status, stream.header("retry-after")),
        (503, Some("1"))
    );
    // No key could make these valid.
    for change in [json!({ "aud": "vault" }), json!({ "exp": 1 })] {
        assert_eq!(
            own_token(&server, &issuer.sign(&claims(&change))).await["status"],
            403
        );
    }
    keys.respond(200, issuer.public_keys());
    eventually("the token is accepted", async || {
        own_token(&server, &token).await["status"] == 200
    })
    .await;

    // Known keys stay in use.
    keys.respond(502, Value::Null);
    let forged = JwtIssuer::new().sign(&claims(&json!({})));
    assert_eq!(own_token(&server, &forged).await["status"], 403);
    let another = issuer.sign(&claims(&json!({ "sub": "db" })));
    assert_eq!(own_token(&server, &another).await["status"], 200);
}

#[tokio::test]
#[ignore = "not quick"]
async fn concurrent_requests_share_one_read_and_a_slow_issuer_delays_no_other() {
    let server = server_with_policy().await;
    let (slow, quick) = (JwtIssuer::new(), JwtIssuer::new());
    let slow_keys = KeyServer::start(slow.public_keys()).await;
    let quick_keys = KeyServer::start(quick.public_keys()).await;
    put_issuer(&server, "a-slow", &json!({ "JwksUrl": slow_keys.url })).await;
    put_issuer(&server, "b-quick", &json!({ "JwksUrl": quick_keys.url })).await;
    slow_keys.response.send_replace(None);
    slow_keys.take_requests();
    quick_keys.take_requests();
    let tokens: Vec<String> = (0..20)
        .map(|n| quick.sign(&claims(&json!({ "jti": n }))))
        .collect();
    for own in join_all(tokens.iter().map(|token| own_token(&server, token))).await {
        assert_eq!(own["Accessor"], "jwt/b-quick/web");
    }
    assert_eq!(quick_keys.take_requests(), 1);
    // The first read is still running: if the requests had waited for its timeout, this token would get 503.
    slow_keys.respond(200, slow.public_keys());
    let own = own_token(&server, &slow.sign(&claims(&json!({})))).await;
    assert_eq!(own["Accessor"], "jwt/a-slow/web");
    assert_eq!(slow_keys.take_requests(), 1);

    for _ in 0..8 {
        let forged = JwtIssuer::new().sign(&claims(&json!({})));
        assert_eq!(own_token(&server, &forged).await["status"], 403);
    }
    assert!(slow_keys.take_requests() <= 2);
}

#[tokio::test]
async fn new_key_works_at_once_and_a_withdrawn_key_ends_its_streams() {
    let server = server_with_policy().await;
    let (old, new) = (JwtIssuer::new(), JwtIssuer::new());
    let keys = KeyServer::start(old.public_keys()).await;
    put_issuer(&server, "i", &json!({ "JwksUrl": keys.url })).await;
    let [old_token, new_token] = [&old, &new].map(|key| key.sign(&claims(&json!({}))));
    let mut stream = follow(&server, &old_token).await;
    keys.respond(200, new.public_keys());
    assert_eq!(own_token(&server, &new_token).await["status"], 200);
    assert_eq!(stream.chunk().await, None);
    assert_eq!(own_token(&server, &old_token).await["status"], 403);
}

#[tokio::test]
async fn token_needs_the_iss_of_its_issuer_and_a_valid_time() {
    let (server, issuer) = (server_with_policy().await, JwtIssuer::new());
    put_issuer(
        &server,
        "i",
        &json!({ "Jwks": issuer.public_keys(), "Issuer": "ci" }),
    )
    .await;
    for (change, message) in [
        (json!({ "nbf": now() + 20.0 }), None),
        (json!({ "iss": null }), Some("Permission denied")),
        (json!({ "iss": "other" }), Some("Permission denied")),
        (json!({ "exp": null }), Some("ttl")),
        (json!({ "exp": now() - 1.0 }), Some("expired")),
        (json!({ "nbf": now() + 300.0 }), Some("not valid yet")),
    ] {
        let token = issuer.sign(&merged(claims(&json!({ "iss": "ci" })), &change));
        let own = own_token(&server, &token).await;
        assert_eq!(own["status"], message.map_or(200, |_| 403), "{change}");
        let found = own["Error"]["Message"].as_str().unwrap_or_default();
        assert!(found.contains(message.unwrap_or_default()), "{own}");
    }
}

#[tokio::test]
async fn streams_and_requests_of_a_token_both_end_at_its_exp() {
    let (server, issuer) = (server_with_policy().await, JwtIssuer::new());
    put_issuer(&server, "i", &json!({ "Jwks": issuer.public_keys() })).await;
    let (mut expires, mut token) = (0.0, String::new());
    let mut stream = follow_with_expiring_token(&server, async |ttl: Duration| {
        expires = now() + ttl.as_secs_f64();
        token = issuer.sign(&claims(&json!({ "exp": expires })));
        token.clone()
    })
    .await;
    assert_eq!(stream.lines(1).await, ["{}"]);
    assert_eq!(stream.chunk().await, None);
    assert!(now() >= expires);
    assert_eq!(own_token(&server, &token).await["status"], 403);
}

#[tokio::test]
async fn streams_of_a_jwt_end_only_when_its_own_permissions_change() {
    let (server, issuer) = (server_with_policy().await, JwtIssuer::new());
    let keys = KeyServer::start(issuer.public_keys()).await;
    let source = json!({ "JwksUrl": keys.url });
    put_issuer(&server, "i", &source).await;
    let token = issuer.sign(&claims(&json!({})));
    // Opened together, so that all of them wait for the keys.
    let mut streams = join_all((0..8).map(|_| follow(&server, &token))).await;
    put_policy(&server, "other", "other").await;
    put_policy(&server, "team", "default").await;
    put_issuer(&server, "i", &source).await;
    put_issuer(
        &server,
        "j",
        &json!({ "Jwks": JwtIssuer::new().public_keys() }),
    )
    .await;
    // Longer than the interval of the checks.
    tokio::time::sleep(Duration::from_millis(700)).await;
    server.timeline.publish_many("Job", 1);
    for stream in &mut streams {
        stream.frames(1).await;
    }
    put_policy(&server, "team", "*").await;
    for stream in &mut streams {
        assert_eq!(stream.chunk().await, None);
    }
    let mut stream = follow(&server, &token).await;
    put_issuer(
        &server,
        "i",
        &merged(source, &json!({ "Audience": "other" })),
    )
    .await;
    assert_eq!(stream.chunk().await, None);
}

#[tokio::test]
async fn issuer_that_could_accept_no_token_is_refused() {
    let server = server_with_policy().await;
    let discovery = KeyServer::start(json!({ "jwks_uri": "elsewhere" })).await;
    let missing = KeyServer::start(Value::Null).await;
    missing.respond(404, Value::Null);
    let key = JwtIssuer::new().public_keys()["keys"][0].clone();
    let private = merged(key, &json!({ "d": "hush" }));
    let https = discovery.url.replace("http", "https");
    for (change, expected) in [
        (json!({ "Jwks": { "nonsense": 1 } }), "no usable key"),
        (json!({ "Jwks": { "keys": [] } }), "no usable key"),
        (
            json!({ "Jwks": { "keys": [{ "kty": "RSA", "n": "AQAB", "e": "AQAB" }] } }),
            "no usable key",
        ),
        (json!({ "Jwks": { "keys": [private] } }), "private"),
        (json!({ "JwksUrl": "http://" }), "not a valid URL"),
        (json!({ "JwksUrl": discovery.url }), "not a key set"),
        (json!({ "JwksUrl": missing.url }), "404"),
        (
            json!({ "JwksUrl": https, "Ca": "ca.pem" }),
            "not the name of its file",
        ),
    ] {
        let refused = try_issuer(&server, "i", &change).await;
        assert_eq!(refused["Error"]["Code"], "issuer_invalid", "{change}");
        let message = refused["Error"]["Message"].as_str().unwrap();
        assert!(
            message.contains(expected) && !message.contains("hush"),
            "{message}"
        );
    }
}

#[tokio::test]
async fn records_that_would_have_no_effect_are_refused() {
    let server = server_with_policy().await;
    let application = json!({ "Secret": "s".repeat(32), "Policies": ["team"] });
    send(&server, OWN, "PUT", "/v1/apps/a", &application).await;
    let rule = |change: Value| json!({ "Rules": [merged(json!({ "Namespace": "a", "Permissions": ["deny"] }), &change)] });
    for (target, body, expected) in [
        ("/v1/policies/team", json!({}), "is empty"),
        (
            "/v1/policies/team",
            json!({ "Description": "d", "Rights": {} }),
            "is empty",
        ),
        (
            "/v1/policies/team",
            rule(json!({ "Topic": "Job:web" })),
            "no event can have",
        ),
        (
            "/v1/policies/team",
            rule(json!({ "Topic": "" })),
            "no event can have",
        ),
        (
            "/v1/policies/team",
            rule(json!({ "Namespace": "a\r" })),
            "control character",
        ),
        (
            "/v1/policies/team",
            rule(json!({ "KeyPrefix": "web/*" })),
            "remove the *",
        ),
        (
            "/v1/apps/a",
            json!({ "Role": "write" }),
            "instead of a role",
        ),
        (
            "/v1/catalog/T/X",
            json!({ "Topic": "Other" }),
            "differs from the path",
        ),
    ] {
        let refused = send(&server, OWN, "PUT", target, &body).await;
        let message = refused["Error"]["Message"].as_str().unwrap_or_default();
        assert!(
            refused["status"] == 400 && message.contains(expected),
            "{body}: {refused}"
        );
    }
    let kept = send(&server, OWN, "GET", "/v1/policies/team", &Value::Null).await;
    assert_eq!(kept["Rules"][0]["Namespace"], "default");
    let none = json!({ "rules": [] });
    let emptied = send(&server, OWN, "PUT", "/v1/policies/team", &none).await;
    assert_eq!(
        (&emptied["status"], &emptied["Warning"]),
        (&json!(200), &Value::Null)
    );
    let unguarded = send(
        &Server::start().await,
        "",
        "PUT",
        "/v1/policies/team",
        &none,
    )
    .await;
    assert!(
        unguarded["Warning"]
            .as_str()
            .unwrap()
            .contains("http.token_file")
    );
}

#[tokio::test]
async fn open_publisher_with_a_jwt_follows_its_policy_and_ends_with_its_issuer() {
    let (server, issuer) = (guarded_server().await, JwtIssuer::new());
    let permit = async |namespace: &str| {
        let policy = json!({ "Rules": [{ "Namespace": namespace, "Permissions": ["publish"] }] });
        send(&server, OWN, "PUT", "/v1/policies/team", &policy).await;
    };
    permit("a").await;
    put_issuer(&server, "i", &json!({ "Jwks": issuer.public_keys() })).await;
    let token = issuer.sign(&claims(&json!({})));
    let headers = [
        ("x-nomad-token", &*token),
        ("content-type", "application/x-ndjson"),
        ("transfer-encoding", "chunked"),
    ];
    let mut publisher = Connection::connect(server.addr).await;
    publisher
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    assert_eq!(publisher.head().await.status, 200);
    let mut is_accepted = async || {
        publisher
            .send_chunk(b"{\"Topic\":\"T\",\"Type\":\"X\",\"Namespace\":\"b\"}\n")
            .await;
        publisher.frames(1).await[0]["Index"].is_u64()
    };
    assert!(!is_accepted().await);
    permit("b").await;
    eventually("the new policy applies", is_accepted).await;
    send(&server, OWN, "DELETE", "/v1/issuers/i", &Value::Null).await;
    assert_eq!(
        publisher.frames(1).await[0]["Error"]["Code"],
        "access_changed"
    );
}
