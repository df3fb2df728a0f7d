//! Programs publish events at a socket, which stores them in an in-memory timeline.

#![allow(clippy::unwrap_used)]

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tidings_encoding::{Index, Limits, NewEvent, Payload, Timestamp};
use tidings_events_socket::{
    Accepted, BindError, EventSink, EventsSocket, NotAccepted, Rejection, SocketConfig,
    SocketCounters, Submitted,
};
use tidings_timeline::{Batch, EncodedCommands, Outcome, Settings, StateMachine};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Timeout for events that take milliseconds unless the machine is overloaded.
const TIMEOUT: Duration = Duration::from_secs(60);

struct MemorySink {
    machine: Mutex<StateMachine>,
    frames: Mutex<Vec<String>>,
    is_full: AtomicBool,
}

impl MemorySink {
    fn new() -> Arc<MemorySink> {
        Arc::new(MemorySink {
            machine: Mutex::new(StateMachine::new(Settings::default())),
            frames: Mutex::default(),
            is_full: AtomicBool::new(false),
        })
    }

    fn frames(&self) -> Vec<String> {
        self.frames.lock().unwrap().clone()
    }
}

impl EventSink for MemorySink {
    fn submit(
        &self,
        commands: EncodedCommands,
    ) -> BoxFuture<'static, Result<Submitted, NotAccepted>> {
        if self.is_full.load(Ordering::Relaxed) {
            return Box::pin(std::future::ready(Err(NotAccepted {
                code: "overloaded".to_owned(),
                message: "too much waits".to_owned(),
                retry_after: Some(Duration::from_millis(5)),
            })));
        }
        let applied = self.machine.lock().unwrap().apply(&Batch {
            time: Timestamp::from_unix_micros(7),
            groups: vec![commands.into_bytes()],
        });
        let applied = applied.unwrap();
        if let Some(frames) = applied.frames {
            let lines = (0..frames.len()).map(|at| frames.line(at).to_vec());
            let lines = lines.map(|line| String::from_utf8(line).unwrap());
            self.frames.lock().unwrap().extend(lines);
        }
        let outcomes = applied.outcomes.into_iter().map(|outcome| match outcome {
            Outcome::Published { index } | Outcome::Duplicate { index } => {
                Ok(Accepted::Recorded(index))
            }
            other => panic!("{other:?}"),
        });
        let outcomes = outcomes.collect();
        Box::pin(async move { Ok(Box::pin(async move { Ok(outcomes) }) as Submitted) })
    }

    fn parse_text(&self, line: &str) -> Result<NewEvent<'static>, Rejection> {
        let (name, key) = line.split_once('=').ok_or_else(|| Rejection {
            code: "text".to_owned(),
            message: format!("{line:?} has no ="),
        })?;
        let json = format!(r#"{{"Topic":"Text","Type":{name:?},"Key":{key:?}}}"#);
        let event = NewEvent::parse(json.as_bytes()).unwrap();
        Ok(NewEvent {
            topic: event.topic.into_owned().into(),
            r#type: event.r#type.into_owned().into(),
            key: event.key.into_owned().into(),
            namespace: "".into(),
            filter_keys: None,
            id: None,
            time: None,
            node: None,
            source: None,
            report_key: None,
            payload: Payload::from(serde_json::value::to_raw_value(&event.payload).unwrap()),
        })
    }
}

struct Running {
    sink: Arc<MemorySink>,
    counters: SocketCounters,
    directory: tempfile::TempDir,
    stop: Option<oneshot::Sender<()>>,
    task: JoinHandle<()>,
}

fn config(path: &Path) -> SocketConfig {
    SocketConfig {
        path: path.to_owned(),
        group: None,
        node: "n1".to_owned(),
        limits: Limits::default(),
        line_bytes_max: 1 << 20,
        hold_max: TIMEOUT,
    }
}

impl Running {
    fn start() -> Running {
        Running::start_with(TIMEOUT)
    }

    fn start_with(hold_max: Duration) -> Running {
        let directory = tempfile::tempdir().unwrap();
        let socket = EventsSocket::bind(SocketConfig {
            hold_max,
            ..config(&directory.path().join("events.sock"))
        });
        let socket = socket.unwrap();
        let (stop, stopped) = oneshot::channel();
        let sink = MemorySink::new();
        Running {
            counters: socket.counters(),
            task: tokio::spawn(socket.run(sink.clone(), async {
                let _ = stopped.await;
            })),
            sink,
            directory,
            stop: Some(stop),
        }
    }

    async fn connect(&self) -> Program {
        let path = self.directory.path().join("events.sock");
        let (answers, lines) = UnixStream::connect(path).await.unwrap().into_split();
        Program {
            answers: BufReader::new(answers).lines(),
            lines,
        }
    }
}

struct Program {
    answers: Lines<BufReader<OwnedReadHalf>>,
    lines: OwnedWriteHalf,
}

impl Program {
    async fn send(&mut self, lines: &str) {
        self.lines.write_all(lines.as_bytes()).await.unwrap();
    }

    /// Reads the next response; `None` if the connection has ended.
    async fn answer(&mut self) -> Option<String> {
        let line = tokio::time::timeout(TIMEOUT, self.answers.next_line());
        line.await.expect("an answer in time").unwrap_or(None)
    }

    async fn ask(&mut self, lines: &str) -> String {
        self.send(lines).await;
        self.answer().await.expect("an answer")
    }
}

async fn until(what: &str, is_so: impl Fn() -> bool) {
    let wait = async {
        while !is_so() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    assert!(tokio::time::timeout(TIMEOUT, wait).await.is_ok(), "{what}");
}

#[tokio::test]
async fn each_line_gets_a_response() {
    let running = Running::start();
    let mut program = running.connect().await;
    assert_eq!(program.ask("Volume.Create=gv1\n").await, "ok 1");
    let event = r#"{"Topic":"Deploy","Type":"Started","Key":"web","Payload":{"version":7}}"#;
    assert_eq!(program.ask(&format!("{event}\r\n")).await, "ok 2");
    let both = format!(r#"{{"Events":[{event},{event}]}}"#);
    assert_eq!(program.ask(&format!("\n  \n{both}\n")).await, "ok 3");
    let frames = running.sink.frames();
    assert_eq!(frames.len(), 3);
    assert!(frames[0].contains(r#""Type":"Volume.Create","Key":"gv1""#));
    assert!(frames[1].contains(r#""Payload":{"version":7}"#));
    assert!(frames[1].contains(r#""Node":"n1""#));
    assert_eq!(frames[2].matches("Deploy").count(), 2);
    // `Source` is the name of the program.
    let name = std::fs::read_to_string("/proc/self/comm").unwrap();
    let source = format!(r#""Source":"{}""#, name.trim_end());
    assert!(frames[0].contains(&source), "{source}: {}", frames[0]);
}

#[tokio::test]
async fn repeated_event_with_id_is_recorded_once() {
    let running = Running::start();
    let mut program = running.connect().await;
    for line in [
        r#"{"Topic":"A","Type":"B","Id":"1"}"#,
        r#"{"Id":"2","Line":"Volume.Create=gv1"}"#,
    ] {
        let first = program.ask(&format!("{line}\n")).await;
        let again = running.connect().await.ask(&format!("{line}\n")).await;
        assert_eq!(first, again);
    }
    // A line feed inside the text is an invalid event, not an invalid line.
    let rejection = program.ask("{\"Line\":\"Volume.Create=a\\nb\"}\n").await;
    assert!(rejection.starts_with("refused field_text"), "{rejection}");
    let frames = running.sink.frames();
    assert_eq!(frames.len(), 2, "{frames:?}");
}

#[tokio::test]
async fn invalid_lines_are_rejected_and_valid_ones_recorded() {
    let running = Running::start();
    let mut program = running.connect().await;
    program
        .send("Volume\nVolume.Create=gv1\n{\"Topic\":\"T\"}\n{]\n=\nB=2\n")
        .await;
    for expected in [
        "refused text \"Volume\" has no =",
        "ok 1",
        "refused field_missing ",
        "refused malformed_json ",
        "refused field_missing ",
        "ok 2",
    ] {
        let answer = program.answer().await.unwrap();
        assert!(answer.starts_with(expected), "{answer:?} is no {expected}");
    }
    let counts = running.counters.read();
    assert_eq!((counts.recorded, counts.rejected), (2, 4));
    assert_eq!(counts.connections, 1);
}

#[tokio::test]
async fn incomplete_last_line_is_rejected() {
    let running = Running::start();
    let mut program = running.connect().await;
    program.send("A=1\nB=").await;
    program.lines.shutdown().await.unwrap();
    assert_eq!(program.answer().await.unwrap(), "ok 1");
    let answer = program.answer().await.unwrap();
    assert!(answer.starts_with("refused line_incomplete"), "{answer}");
    assert_eq!(program.answer().await, None);
    assert_eq!(running.sink.frames().len(), 1);
}

#[tokio::test]
async fn large_line_that_arrives_too_slowly_may_be_retried() {
    let running = Running::start();
    let mut program = running.connect().await;
    program.send(&format!("A={}", "x".repeat(100_000))).await;
    // The paused clock advances to the agent's deadline.
    tokio::time::pause();
    let answer = program.answers.next_line().await.unwrap().unwrap();
    assert!(answer.starts_with("later line_timeout"), "{answer}");
    assert!(running.sink.frames().is_empty());
}

#[tokio::test]
async fn events_are_recorded_although_program_disconnects() {
    let running = Running::start();
    let mut program = running.connect().await;
    let lines: String = (0..5_000).map(|at| format!("A={at}\n")).collect();
    program.send(&lines).await;
    drop(program);
    until("all events", || running.sink.frames().len() == 5_000).await;
    let frames = running.sink.frames();
    let is_in_order = |(at, frame): (usize, &String)| frame.contains(&format!(r#""Key":"{at}""#));
    assert!(frames.iter().enumerate().all(is_in_order));
}

#[tokio::test]
async fn line_beyond_size_limit_is_rejected() {
    let running = Running::start();
    let mut program = running.connect().await;
    let line = |bytes| {
        let text = "x".repeat(bytes);
        format!(r#"{{"Topic":"A","Type":"B","Payload":{{"a":"{text}"}}}}"#)
    };
    assert_eq!(
        program.ask(&format!("{}\nA=1\n", line(900 << 10))).await,
        "ok 1"
    );
    assert_eq!(program.answer().await.unwrap(), "ok 2");
    // The agent closes the connection, so the write fails. The response may arrive before that.
    let too_long = line(3 << 20);
    let (sent, answer) = tokio::join!(
        program.lines.write_all(too_long.as_bytes()),
        program.answers.next_line()
    );
    assert!(sent.is_err());
    let answer = answer.unwrap().unwrap();
    assert!(answer.starts_with("refused line_too_long"), "{answer}");
}

#[tokio::test]
async fn busy_sink_blocks_the_program() {
    let running = Running::start();
    running.sink.is_full.store(true, Ordering::Relaxed);
    let mut program = running.connect().await;
    program.send("A=1\n").await;
    // More than the buffers of the kernel and the connection can hold.
    let many: String = (0..200_000).map(|_| "A=2\n").collect();
    let writing = program.lines.write_all(many.as_bytes());
    assert!(
        tokio::time::timeout(Duration::from_millis(50), writing)
            .await
            .is_err()
    );
    running.sink.is_full.store(false, Ordering::Relaxed);
    assert_eq!(program.answer().await.unwrap(), "ok 1");
}

#[tokio::test]
async fn program_must_retry_after_hold_time() {
    let running = Running::start_with(Duration::ZERO);
    running.sink.is_full.store(true, Ordering::Relaxed);
    let mut program = running.connect().await;
    let answer = program.ask("A=1\n").await;
    assert_eq!(answer, "later overloaded too much waits");
    running.sink.is_full.store(false, Ordering::Relaxed);
    assert_eq!(program.ask("A=1\n").await, "ok 1");
}

#[tokio::test]
async fn shutdown_disconnects_programs_and_deletes_socket() {
    let mut running = Running::start();
    let mut program = running.connect().await;
    assert_eq!(program.ask("A=1\n").await, "ok 1");
    running.stop.take().unwrap().send(()).unwrap();
    assert_eq!(program.answer().await, None);
    tokio::time::timeout(TIMEOUT, &mut running.task)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(running.directory.path().read_dir().unwrap().count(), 0);
    assert_eq!(running.counters.read().connections, 0);
}

#[tokio::test]
async fn only_stale_socket_files_are_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("run/events.sock");
    let first = EventsSocket::bind(config(&path)).unwrap();
    assert!(matches!(
        EventsSocket::bind(config(&path)),
        Err(BindError::Taken { .. })
    ));
    drop(first);
    assert!(!path.exists());
    // A crash leaves such a file.
    drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
    let second = EventsSocket::bind(config(&path)).unwrap();
    // Dropping the socket must not delete a file that has replaced it.
    std::fs::remove_file(&path).unwrap();
    std::fs::write(&path, "").unwrap();
    drop(second);
    assert!(path.exists());
    let rejection = EventsSocket::bind(config(&path)).unwrap_err();
    assert!(
        matches!(rejection, BindError::NoSocket { .. }),
        "{rejection}"
    );
}

#[tokio::test]
async fn file_mode_allows_owner_and_configured_group() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("events.sock");
    let mode = || std::fs::metadata(&path).unwrap().permissions().mode() & 0o777;
    let own = EventsSocket::bind(config(&path)).unwrap();
    assert_eq!(mode(), 0o600);
    drop(own);
    let gid = std::fs::metadata(directory.path()).unwrap().gid();
    let with_group = |group: String| SocketConfig {
        group: Some(group),
        ..config(&path)
    };
    let shared = EventsSocket::bind(with_group(gid.to_string())).unwrap();
    assert_eq!(
        (mode(), std::fs::metadata(&path).unwrap().gid()),
        (0o660, gid)
    );
    drop(shared);
    let rejection = EventsSocket::bind(with_group("no such group".to_owned())).unwrap_err();
    assert!(matches!(rejection, BindError::Group { .. }), "{rejection}");
}

#[tokio::test]
async fn programs_share_one_index_sequence() {
    let running = Running::start();
    let (mut one, mut other) = (running.connect().await, running.connect().await);
    assert_eq!(one.ask("A=1\n").await, "ok 1");
    assert_eq!(other.ask("A=2\n").await, "ok 2");
    let index = running.sink.machine.lock().unwrap().index();
    assert_eq!(index, Index(2));
    // The agent sends nothing but responses.
    drop(other.lines);
    let mut rest = String::new();
    other
        .answers
        .into_inner()
        .read_to_string(&mut rest)
        .await
        .unwrap();
    assert_eq!(rest, "");
}
