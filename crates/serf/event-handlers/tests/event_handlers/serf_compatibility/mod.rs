//! Scripts receive exactly the bytes that a Serf agent passed to them (recorded by `record.sh`).

use std::time::Duration;

use bytes::Bytes;
use tempfile::TempDir;
use tidings_event_handlers::{HandlerLimits, Handlers, PoolSubscriptions};
use tidings_gossip::Name;
use tidings_gossip::serf::QueryParams;
use tidings_gossip::wire::serf::Tags;
use tidings_serf_node::{Pool, PoolConfig, QueryReply};
use tokio::time::{sleep, timeout};

/// Timeout of a test step.
const TIMEOUT: Duration = Duration::from_secs(60);

/// What a Serf agent passed to its handler. The tags of a member are sorted here; a Serf agent writes them in random
/// order.
const EXPECTED: &str = include_str!("got.txt");

/// Starts a node with handlers.
async fn node(name: &str, ip: &str, tags: &[(&str, &str)], specs: &[String]) -> (Pool, Handlers) {
    let addr = format!("{ip}:0").parse().unwrap();
    let mut config = PoolConfig::new(Name::from(name), addr);
    let tags = tags.iter();
    config.tags = Tags(
        tags.map(|(tag, value)| (Name::from(*tag), Name::from(*value)))
            .collect(),
    );
    let subscriptions = PoolSubscriptions::new(&mut config);
    let specs = specs.iter().map(|spec| spec.parse().unwrap());
    let handlers = Handlers::start(specs.collect(), HandlerLimits::default());
    let pool = Pool::start(config).await.unwrap();
    handlers.attach_to_pool(&pool, subscriptions).await.unwrap();
    (pool, handlers)
}

async fn until_runs(handlers: &Handlers, count: u64) {
    let wait = async {
        while handlers.report().handlers[0].runs < count {
            sleep(Duration::from_millis(5)).await;
        }
    };
    let run = timeout(TIMEOUT, wait).await;
    assert!(run.is_ok(), "{:?}", handlers.report());
}

async fn send_event(pool: &Pool, name: &str, payload: &'static str) {
    let sent = pool.send_event(
        Name::from(name),
        Bytes::from_static(payload.as_bytes()),
        false,
    );
    sent.await.unwrap().unwrap();
}

fn query(name: &str, payload: &'static str) -> QueryParams {
    QueryParams {
        name: Name::from(name),
        payload: Bytes::from_static(payload.as_bytes()),
        timeout: Some(TIMEOUT),
        ..QueryParams::default()
    }
}

#[tokio::test]
#[ignore = "not quick"]
async fn scripts_receive_the_same_input_as_from_serf_agents() {
    let dir = TempDir::new().unwrap();
    let log = dir.path().join("got");
    let handler = include_str!("handler.sh").lines().last().unwrap();
    let handler = format!("*=GOT={}; {handler}", log.display());
    let tags = [("role", "web"), ("data-center.1", "x y"), ("größe", "5\t6")];
    let (pool, handlers) = node("a b", "127.0.0.91", &tags, &[handler]).await;
    until_runs(&handlers, 1).await;
    send_event(&pool, "deploy", "hello").await;
    send_event(&pool, "lines", "a\nb\n").await;
    send_event(&pool, "empty", "").await;
    until_runs(&handlers, 4).await;
    pool.query(query("load", "how much?"))
        .await
        .unwrap()
        .unwrap();
    until_runs(&handlers, 5).await;
    pool.query(query("empty", "")).await.unwrap().unwrap();
    until_runs(&handlers, 6).await;

    let (other, _) = node("other", "127.0.0.92", &[], &[]).await;
    let joined = other
        .join(vec![pool.advertise_addr().to_string()], false)
        .await;
    assert_eq!(joined.unwrap().contacted, 1);
    until_runs(&handlers, 7).await;
    let set = Tags([(Name::from("x"), Name::from("1,2"))].into());
    other.change_tags(set, vec![]).await.unwrap().unwrap();
    until_runs(&handlers, 8).await;
    other.leave().await;
    until_runs(&handlers, 9).await;
    assert_eq!(std::fs::read_to_string(log).unwrap(), EXPECTED);
}

#[tokio::test]
async fn script_output_is_the_query_response() {
    let specs = [
        "query:load=echo out; echo err >&2",
        "query:fails=echo out; exit 3",
        "query:silent=true",
        "query:long=head -c 5000 /dev/zero",
    ];
    let (pool, handlers) = node("a", "127.0.0.1", &[], &specs.map(str::to_owned)).await;
    let mut replies = pool.query(query("load", "")).await.unwrap().unwrap();
    let reply = timeout(TIMEOUT, replies.receiver.recv()).await.unwrap();
    let expected = QueryReply::Response(Name::from("a"), Bytes::from_static(b"out\nerr\n"));
    assert_eq!(reply, Some(expected));
    for name in ["fails", "silent", "long"] {
        let params = QueryParams {
            timeout: Some(Duration::from_secs(1)),
            ..query(name, "")
        };
        let mut replies = pool.query(params).await.unwrap().unwrap();
        let reply = timeout(TIMEOUT, replies.receiver.recv()).await.unwrap();
        assert_eq!(reply, None, "{name}");
    }
    let is_reported = || {
        let report = handlers.report();
        report.handlers[1].failed == 1 && report.handlers[3].responses_unsent == 1
    };
    let wait = async {
        while !is_reported() {
            sleep(Duration::from_millis(5)).await;
        }
    };
    let reported = timeout(TIMEOUT, wait).await;
    assert!(reported.is_ok(), "{:?}", handlers.report());
}

#[tokio::test]
async fn tag_change_applies_to_the_next_script() {
    let dir = TempDir::new().unwrap();
    let log = dir.path().join("tags");
    let spec = format!("user=echo \"$SERF_TAG_VERSION\" >> {}", log.display());
    let (pool, handlers) = node("a", "127.0.0.1", &[("version", "0")], &[spec]).await;
    for version in 1..=5 {
        let value = Name::from(version.to_string());
        let set = Tags([(Name::from("version"), value)].into());
        pool.change_tags(set, vec![]).await.unwrap().unwrap();
        send_event(&pool, "go", "").await;
        until_runs(&handlers, version).await;
    }
    assert_eq!(std::fs::read_to_string(log).unwrap(), "1\n2\n3\n4\n5\n");
}
