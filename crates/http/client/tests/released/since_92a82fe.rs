//! Everything that the client of the release 92a82fe offers, except the list of the fields of `Event`.
//!
//! Structs are built and matched with all fields, enums are matched without a wildcard unless they are
//! `non_exhaustive`, and every function is called. If a change breaks this file, it breaks the programs of users.

#![allow(dead_code, reason = "the compiler checks the functions")]

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures_util::{Stream, stream};
use reqwest::header::HeaderMap;
use reqwest::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;
use tidings_client::{From, *};
use tidings_event::{
    Event, Frame, Index, MARKER_SNAPSHOT_END, OwnedNewEvent, TimeText, Timestamp, TimestampError,
};

pub type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

/// Matches a struct and builds it again. That compiles only if it has exactly these fields, with these types.
macro_rules! fields {
    ($name:ident { $($field:ident: $type:ty),* $(,)? }) => {
        let _ = |$name { $($field),* }: $name| {
            $(let _: &$type = &$field;)*
            $name { $($field),* }
        };
    };
}
#[allow(unused_imports, reason = "only programs for later releases use it")]
pub(crate) use fields;

fn is_handle<T: Debug + Send + Sync + Unpin + 'static>() {}
fn is_value<T: Clone + Debug + Send + Sync + Unpin + 'static>() {}
pub fn is_data<T: Clone + Debug + Eq + Send + Sync + Unpin + 'static>() {}
pub fn is_plain<T: Copy + Debug + Eq + Send + Sync + Unpin + 'static>() {}
pub fn is_readable<T: DeserializeOwned>() {}
pub fn is_json<T: Serialize + DeserializeOwned>() {}
fn is_error<T: Error + Send + Sync + 'static>() {}
fn is_key<T: Copy + Default + Display + Hash + Ord>() {}
fn has_default<T: Default>() {}
fn has_text<T: Display>() {}

pub fn describe(event: Event) -> String {
    let _: [&String; 7] = [
        &event.topic,
        &event.r#type,
        &event.key,
        &event.namespace,
        &event.id,
        &event.node,
        &event.source,
    ];
    let _: (Index, Option<Vec<String>>, Option<Timestamp>) =
        (event.index, event.filter_keys, event.time);
    let _: Box<RawValue> = event.payload;
    format!("{} {} {}", event.index, event.topic, event.r#type)
}

fn structs() {
    fields!(Frame { index: Index, events: Vec<Event>, marker: Option<String> });
    fields!(OwnedNewEvent {
        topic: String, r#type: String, key: String, namespace: String, filter_keys: Option<Vec<String>>,
        id: Option<String>, time: Option<Timestamp>, node: Option<String>, source: Option<String>,
        payload: Box<RawValue>,
    });
    fields!(TimestampError { text: String });
    fields!(ClientConfig {
        addresses: Vec<Url>, token: Option<Token>, namespace: Option<String>, learn_servers_every: Option<Duration>,
        connect_timeout: Duration, request_timeout: Duration, retry_time: Duration, retry_delay: Duration,
        retry_delay_max: Duration, heartbeat: Duration, line_bytes_max: usize,
    });
    fields!(DigestRequest {
        from: Index,
        to: Index,
        step: u64,
        reads_lines: bool
    });
    fields!(Digests { to: Index, digests: Vec<String>, damaged: Vec<DamagedFrame> });
    fields!(DamagedFrame {
        index: Index,
        message: String
    });
    fields!(Health { not_ready: Option<String> });
    fields!(HistoryRequest { topics: Vec<String>, namespace: Option<String>, filter: Option<String> });
    fields!(HistoryPage { oldest: Index, newest: Index, from: Index, to: Index, frames: Vec<Frame> });
    fields!(HistoryRates { from: Timestamp, step_ms: u64, exact: Vec<bool>, topics: BTreeMap<String, Vec<u64>> });
    fields!(PassedRequest {
        method: Method,
        target: String,
        headers: HeaderMap,
        body: Bytes,
        extra: Duration
    });
    fields!(Published {
        index: Index,
        duplicate: bool,
        spooled: bool
    });
    fields!(PublishStreamConfig {
        in_flight_max: usize, in_flight_bytes_max: usize, retry_time: Duration, sender: Option<SenderNumbers>,
    });
    fields!(SenderNumbers {
        id: String,
        epoch: u64,
        first: u64
    });
    fields!(Acknowledgement { sequence: u64, outcome: Result<Published, Refused> });
    fields!(Refused {
        code: String,
        message: String
    });
    fields!(Server {
        id: String, name: String, peer: String, http: String, role: String, leader: bool,
        last_contact_ms: Option<u64>, matched: Option<u64>,
    });
    fields!(Servers { servers: Vec<Server>, leader: Option<String> });
    fields!(ServersChanged { leader: Option<String> });
    fields!(SaveRequest {
        history: bool,
        freshness: SaveFreshness
    });
    fields!(StateRestored {
        index: Index,
        written: u64,
        removed: u64
    });
    fields!(Entry {
        topic: String, namespace: String, key: String, create_index: Index, modify_index: Index, time: Timestamp,
        payload: Box<RawValue>,
    });
    fields!(PutOptions { namespace: Option<String>, compare_and_set: Option<Index>, event_type: Option<String> });
    fields!(ListRequest {
        namespace: Option<String>, prefix: Option<String>, filter: Option<String>, per_page: Option<u32>,
    });
    fields!(StatePage { entries: Vec<Entry>, index: Index, next_token: Option<String> });
    fields!(StateView { index: Index, entries: Vec<Entry> });
    fields!(StreamRequest {
        topics: Vec<String>, namespace: Option<String>, from: From, filter: Option<String>, timeline: Option<String>,
        strict: bool,
    });
    let _ = (StreamClosed, Index(1_u64));
}

fn traits() {
    let _ = (
        is_handle::<Emitter>,
        is_handle::<PassedAnswer>,
        is_handle::<Acknowledgement>,
        is_handle::<TransactionSender>,
    );
    let _ = (
        is_handle::<Acknowledgements>,
        is_handle::<SnapshotPieces>,
        is_handle::<StatePages>,
        is_handle::<StateWatch>,
    );
    let _ = (is_handle::<EventStream>, is_handle::<StreamEvent>);
    let _ = (
        is_value::<Backoff>,
        is_value::<Client>,
        is_value::<ClientConfig>,
        is_value::<HistoryPage>,
    );
    let _ = (
        is_value::<HistoryRates>,
        is_value::<PassedRequest>,
        is_value::<PublishStreamConfig>,
        is_value::<Refused>,
    );
    let _ = (
        is_value::<Entry>,
        is_value::<PutOptions>,
        is_value::<ListRequest>,
        is_value::<StatePage>,
    );
    let _ = (
        is_value::<StateView>,
        is_value::<Status>,
        is_value::<StreamRequest>,
        is_value::<Transaction>,
    );
    let _ = (
        is_value::<Frame>,
        is_value::<Event>,
        is_value::<OwnedNewEvent>,
    );
    let _ = (
        is_data::<Token>,
        is_data::<Digests>,
        is_data::<DamagedFrame>,
        is_data::<TransportCause>,
    );
    let _ = (
        is_data::<Tried>,
        is_data::<FrameLine>,
        is_data::<Health>,
        is_data::<HistoryRequest>,
    );
    let _ = (
        is_data::<SenderNumbers>,
        is_data::<Server>,
        is_data::<Servers>,
        is_data::<ServersChanged>,
    );
    let _ = (is_data::<StateRestored>, <Status as PartialEq>::eq);
    let _ = (
        is_plain::<DigestRequest>,
        is_plain::<HistoryPlace>,
        is_plain::<Published>,
        is_plain::<StreamClosed>,
    );
    let _ = (
        is_plain::<SaveFreshness>,
        is_plain::<SaveRequest>,
        is_plain::<From>,
    );
    let _ = (
        is_readable::<Digests>,
        is_readable::<DamagedFrame>,
        is_readable::<HistoryPage>,
        is_readable::<HistoryRates>,
    );
    let _ = (
        is_readable::<Published>,
        is_json::<Server>,
        is_json::<Servers>,
        is_json::<ServersChanged>,
    );
    let _ = (
        is_json::<StateRestored>,
        is_json::<Entry>,
        is_json::<Frame>,
        is_json::<Event>,
    );
    let _ = (
        is_json::<OwnedNewEvent>,
        is_json::<Index>,
        is_json::<Timestamp>,
    );
    let _ = (
        is_error::<EmitError>,
        is_error::<ConfigError>,
        is_error::<ClientError>,
        is_error::<TransportCause>,
    );
    let _ = (
        is_error::<Refused>,
        is_error::<StreamClosed>,
        is_error::<TransactionError>,
        is_error::<TimestampError>,
    );
    let _ = (
        has_default::<ClientConfig>,
        has_default::<Tried>,
        has_default::<HistoryRequest>,
        has_default::<Frame>,
    );
    let _ = (
        has_default::<PublishStreamConfig>,
        has_default::<SaveFreshness>,
        has_default::<PutOptions>,
    );
    let _ = (
        has_default::<ListRequest>,
        has_default::<From>,
        has_default::<StreamRequest>,
    );
    let _ = (
        is_key::<Index>,
        is_key::<Timestamp>,
        has_text::<From>,
        has_text::<Tried>,
    );
}

fn closed_enums(from: From, place: HistoryPlace, freshness: SaveFreshness) {
    let (From::Backlog | From::Beginning | From::Now | From::Index(Index(_)) | From::Snapshot) =
        from;
    let (HistoryPlace::Newest | HistoryPlace::Before(Index(_)) | HistoryPlace::After(Index(_))) =
        place;
    let (SaveFreshness::Stale | SaveFreshness::Led | SaveFreshness::Consistent) = freshness;
}

/// Any value.
fn some<T>() -> T {
    unreachable!("no test calls this")
}

/// A variant that can be built with these fields can be matched with them too.
fn open_enums() {
    let (text, time, index) = (some::<String>, some::<Duration>, some::<Index>);
    let _ = [
        EmitError::Refused {
            code: text(),
            message: text(),
        },
        EmitError::Busy {
            path: some::<PathBuf>(),
            message: text(),
        },
        EmitError::NoAgent {
            path: some::<PathBuf>(),
            source: some::<io::Error>(),
        },
    ];
    let _ = [
        ConfigError::Address { address: text() },
        ConfigError::Encrypted,
        ConfigError::Credentials,
        ConfigError::Token,
        ConfigError::NoAddress,
        ConfigError::Setup(some::<reqwest::Error>()),
    ];
    let _ = [
        ClientError::Connect {
            address: text(),
            source: some::<TransportCause>(),
        },
        ClientError::Broken {
            address: text(),
            source: some::<TransportCause>(),
        },
        ClientError::TimedOut {
            address: text(),
            limit: time(),
        },
        ClientError::Refused {
            status: 0_u16,
            code: text(),
            message: text(),
            retry_after: Some(time()),
        },
        ClientError::Answer {
            address: text(),
            source: some::<serde_json::Error>(),
        },
        ClientError::AnswerTooLarge { limit: 0_usize },
        ClientError::LineTooLong { limit: 0_usize },
        ClientError::NotAFrame { gist: text() },
        ClientError::Ended,
        ClientError::Silent { limit: time() },
        ClientError::Gone { wanted: index() },
        ClientError::TimelineReset {
            previous: text(),
            timeline: text(),
        },
        ClientError::NoServer {
            tried: some::<Tried>(),
            last: some::<Box<ClientError>>(),
        },
        ClientError::GaveUp {
            tries: 0_u32,
            spent: time(),
            last: some::<Box<ClientError>>(),
        },
    ];
    let _ = [
        StreamEvent::Frame(some::<FrameLine>()),
        StreamEvent::Progress(index()),
        StreamEvent::Gap {
            wanted: index(),
            next: index(),
        },
        StreamEvent::SnapshotEnd(index()),
        StreamEvent::SnapshotRestart,
        StreamEvent::Reconnecting {
            error: some::<ClientError>(),
            delay: time(),
        },
        StreamEvent::Connected,
        StreamEvent::Reset {
            previous: text(),
            timeline: text(),
        },
    ];
    let _ = [
        TransactionError::Json(some::<serde_json::Error>()),
        TransactionError::Empty,
    ];
}

fn accessors(
    error: ClientError,
    cause: TransportCause,
    tried: Tried,
    line: FrameLine,
    status: Status,
) -> Outcome {
    let _: (bool, Option<Duration>) = (error.is_transient(), error.retry_after());
    let _: (Option<&str>, &ClientError) = (error.code(), error.last_try());
    let _: (Option<io::ErrorKind>, Option<(&str, &str)>) = (cause.kind(), tried.iter().next());
    let (_, _, frame): (Index, &Bytes, Frame) = (line.index(), line.line(), line.decode()?);
    let _: [bool; 2] = [frame.is_heartbeat(), frame.is_snapshot_end()];
    let _: (&Value, Option<&Value>) = (status.as_value(), status.get("/Ready"));
    Ok(())
}

fn constructors() -> Outcome {
    let _: ([&str; 3], usize) = (
        [
            DEFAULT_ADDRESS,
            Emitter::SOCKET_DEFAULT,
            MARKER_SNAPSHOT_END,
        ],
        LINE_BYTES_MAX,
    );
    let _: u64 = Index::from(1_u64)
        .next()
        .previous()
        .max(Index::ZERO)
        .max(Index::FIRST)
        .get();
    let time = Timestamp::from_unix_micros(0_i64).clamp(Timestamp::MIN, Timestamp::MAX);
    let _: (i64, u64, TimeText) = (time.as_unix_micros(), time.as_unix_millis(), time.text());
    let _: [u8; Timestamp::TEXT_BYTES] = time.text();
    let _: (Result<Timestamp, TimestampError>, Result<From, String>) = ("".parse(), "now".parse());

    let mut backoff = Backoff::new(Duration::ZERO, Duration::MAX);
    let _: Duration = backoff.next_delay();
    backoff.reset();

    let event = OwnedNewEvent::new("Job", String::new());
    let transactions: [Result<Transaction, TransactionError>; 3] = [
        Transaction::new(vec![event.clone()]),
        Transaction::try_from(event),
        Transaction::from_json("{}", Some("namespace")),
    ];
    for transaction in transactions {
        let transaction = transaction?;
        let _: Transaction =
            Transaction::from_line(transaction.line().clone(), transaction.events());
    }

    let _: [Result<Token, ConfigError>; 2] = [Token::new("secret"), Token::new(String::new())];
    let _: (Url, Vec<Url>) = (
        ClientConfig::parse_address("a:1")?,
        ClientConfig::parse_addresses("a:1,b:1")?,
    );
    let clients: [Client; 2] = [Client::new(ClientConfig::from_env()?)?, Client::from_env()?];
    let _: (&ClientConfig, String) = (clients[0].config(), clients[1].address());
    Ok(())
}

/// Programs pass these futures to `tokio::spawn`.
fn futures(client: Client) {
    fn is_send(_: impl Future<Output = Outcome> + Send) {}
    is_send(publish(&client, some()));
    is_send(follow(&client));
    is_send(state(&client));
    is_send(cluster(&client));
    is_send(json_requests(&client, some()));
}

async fn publish(client: &Client, transaction: Transaction) -> Outcome {
    let _: Published = client.publish(&transaction).await?;
    let socket: PathBuf = Emitter::socket_from_env();
    let mut emitter = Emitter::new(socket, Duration::ZERO);
    let _: Result<Published, EmitError> = emitter.emit(&transaction).await;
    let _: Result<Published, EmitError> = emitter.emit_text("Volume.Create=gv1").await;
    let (sender, mut answers): (TransactionSender, Acknowledgements) =
        client.publish_stream(PublishStreamConfig::default());
    let _: Result<(), StreamClosed> = sender.send(transaction).await;
    let _: Option<Result<Acknowledgement, ClientError>> = answers.next().await;
    Ok(())
}

fn has_items<T>(_: impl Stream<Item = T> + Send) {}

async fn follow(client: &Client) -> Outcome {
    let mut stream: EventStream = client.stream(StreamRequest::default());
    stream.open().await?;
    let _: Option<Result<StreamEvent, ClientError>> = stream.next().await;
    let _: Option<Result<Frame, ClientError>> = stream.next_frame().await;
    let _: (Option<Index>, Option<&str>) = (stream.cursor(), stream.timeline());
    has_items::<Result<StreamEvent, ClientError>>(stream.into_stream());
    let request = HistoryRequest::default();
    let _: HistoryPage = client
        .history(&request, HistoryPlace::Newest, 1_u16)
        .await?;
    let _: HistoryRates = client
        .history_rates(&request, Timestamp::MIN, Timestamp::MAX, Duration::ZERO)
        .await?;
    let _: Digests = client.history_digests(some::<DigestRequest>()).await?;
    Ok(())
}

async fn state(client: &Client) -> Outcome {
    let options = PutOptions::default();
    let _: Option<Entry> = client.state_get("Topic", "key", Some("namespace")).await?;
    let _: Index = client
        .state_put("Topic", "key", RawValue::NULL, &options)
        .await?;
    let _: Option<Index> = client.state_delete("Topic", "key", &options).await?;
    let mut pages: StatePages = client.state_list("Topic", ListRequest::default());
    let _: Option<Result<StatePage, ClientError>> = pages.next().await;
    let mut watch: StateWatch = client.state_watch("Topic", ListRequest::default());
    let _: StateView = watch.next().await?;
    Ok(())
}

async fn cluster(client: &Client) -> Outcome {
    let _: Status = client.status().await?;
    let health: Health = client.health().await?;
    let _: bool = health.is_ready();
    let _: Servers = client.servers().await?;
    let _: [ServersChanged; 3] = [
        client.promote_server("name").await?,
        client.remove_server("name").await?,
        client.transfer_leader(Some("name")).await?,
    ];
    let mut pieces: SnapshotPieces = client.save_snapshot(some::<SaveRequest>()).await?;
    let _: Option<Bytes> = pieces.next().await?;
    let body = stream::empty::<io::Result<Bytes>>;
    let _: StateRestored = client.restore_snapshot(true, body).await?;
    let _: PassedAnswer = client.pass(&some::<PassedRequest>()).await?;
    let answer: PassedAnswer = client
        .pass_stream("/v1/events", HeaderMap::new(), body())
        .await?;
    let _: (StatusCode, &HeaderMap, &String) = (answer.status(), answer.headers(), &answer.address);
    has_items::<Result<Bytes, TransportCause>>(answer.into_body());
    Ok(())
}

async fn json_requests(client: &Client, value: Value) -> Outcome {
    let _: [Value; 20] = [
        client.applications().await?,
        client.put_application("id", &value).await?,
        client.remove_application("id").await?,
        client.catalog().await?,
        client.register_type("Topic", "Type", &value).await?,
        client.remove_type("Topic", "Type").await?,
        client.reporters(Index::FIRST).await?,
        client.gluster_settings().await?,
        client.change_gluster_settings(&value).await?,
        client.peers().await?,
        client.webhooks().await?,
        client.webhook("name").await?,
        client.put_webhook("name", &value, true).await?,
        client.remove_webhook("name").await?,
        client.test_webhook("name").await?,
        client.test_webhook_everywhere("name").await?,
        client.try_webhook("name", &value).await?,
        client.deliveries().await?,
        client.dead_letters("name").await?,
        client
            .settle_dead_letters("name", Some(1_u64), true)
            .await?,
    ];
    Ok(())
}
