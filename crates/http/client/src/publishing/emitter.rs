//! Publishes events through the local socket of this machine's agent, without address or token.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;
use thiserror::Error;
use tidings_api_types::events::Published;
use tidings_encoding::Index;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout_at};

use crate::backoff::Backoff;
use crate::publishing::transaction::{Transaction, new_event_id};

/// First and longest delay before a retry.
const RETRY_DELAY: Duration = Duration::from_millis(20);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);

/// Socket of an agent that the user started, in `XDG_RUNTIME_DIR`.
const USER_SOCKET: &str = "tidings/events.sock";

/// Publishes events through the agent of this machine. Connects when needed, and keeps the connection.
#[derive(Debug)]
pub struct Emitter {
    path: PathBuf,
    retry_time: Duration,
    connection: Option<BufReader<UnixStream>>,
}

/// Why the agent of this machine did not accept an event.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum EmitError {
    /// The event is invalid. A retry would fail as well.
    #[error("{message}")]
    Refused {
        /// Stable error code.
        code: String,
        /// What is wrong and how to correct it.
        message: String,
    },
    /// The agent cannot accept events at the moment. It may have recorded this one; a retry with the same ids is safe.
    #[error("the agent at {} cannot accept the event now: {message}", path.display())]
    Busy {
        /// The agent's socket.
        path: PathBuf,
        /// The agent's explanation.
        message: String,
    },
    /// No agent responds at the socket.
    #[error("no agent responds at {}", path.display())]
    NoAgent {
        /// The socket.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
}

/// Socket of an agent that the user started without a runtime directory.
///
/// Any user can create a directory of that name in `shared`, and would then receive the events. So its owner must match.
fn private_socket(shared: &Path) -> Option<PathBuf> {
    let user = rustix::process::geteuid().as_raw();
    let directory = shared.join(format!("tidings-{user}"));
    let metadata = std::fs::symlink_metadata(&directory).ok()?;
    (metadata.is_dir() && metadata.uid() == user).then(|| directory.join("events.sock"))
}

impl Emitter {
    /// Default path of an agent's socket.
    pub const SOCKET_DEFAULT: &str = "/run/tidings/events.sock";

    /// Path from the environment variable `TIDINGS_SOCKET`, or the default. If the default does not exist, but this user
    /// has started an agent with `--dev`, the path of that: `tidings/events.sock` in `XDG_RUNTIME_DIR`, or
    /// `tidings-UID/events.sock` in `TMPDIR` or `/tmp`.
    pub fn socket_from_env() -> PathBuf {
        let variable = |name: &str| {
            let value = std::env::var_os(name).filter(|value| !value.is_empty());
            value.map(PathBuf::from)
        };
        if let Some(path) = variable("TIDINGS_SOCKET") {
            return path;
        }
        let default = PathBuf::from(Emitter::SOCKET_DEFAULT);
        if default.exists() {
            return default;
        }
        let runtime = variable("XDG_RUNTIME_DIR").map(|runtime| runtime.join(USER_SOCKET));
        let temporary = variable("TMPDIR").unwrap_or_else(|| PathBuf::from("/tmp"));
        runtime
            .into_iter()
            .chain(private_socket(&temporary))
            .find(|path| path.exists())
            .unwrap_or(default)
    }

    /// Creates an emitter that retries for `retry_time` while the agent is stopped or busy.
    pub fn new(socket: impl Into<PathBuf>, retry_time: Duration) -> Emitter {
        Emitter {
            path: socket.into(),
            retry_time,
            connection: None,
        }
    }

    /// Publishes a transaction and waits until it is on disk. The result does not reveal whether it is a duplicate.
    ///
    /// # Errors
    /// [`EmitError`]
    pub async fn emit(&mut self, transaction: &Transaction) -> Result<Published, EmitError> {
        self.send_line(transaction.line()).await
    }

    /// Publishes an event in text format, such as `Volume.Create=gv1`, and waits until it is on disk.
    ///
    /// # Errors
    /// [`EmitError`]
    pub async fn emit_text(&mut self, text: &str) -> Result<Published, EmitError> {
        let line = json!({ "Id": new_event_id(), "Line": text });
        self.send_line(line.to_string().as_bytes()).await
    }

    async fn send_line(&mut self, line: &[u8]) -> Result<Published, EmitError> {
        let deadline = Instant::now() + self.retry_time;
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        loop {
            let response = timeout_at(deadline, self.exchange(line)).await;
            let response = response.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            let failure = match response.map(|line| parse_response(&line, &self.path)) {
                Ok(Err(failure @ EmitError::Busy { .. })) => failure,
                Ok(result) => return result,
                Err(source) => {
                    self.connection = None;
                    EmitError::NoAgent {
                        path: self.path.clone(),
                        source,
                    }
                }
            };
            let delay = backoff.next_delay();
            if Instant::now() + delay >= deadline {
                return Err(failure);
            }
            sleep(delay).await;
        }
    }

    /// Sends one line and reads the response.
    async fn exchange(&mut self, line: &[u8]) -> io::Result<String> {
        // Taken out, so that a timeout closes the connection: a late response must not belong to the next line.
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => BufReader::new(UnixStream::connect(&self.path).await?),
        };
        connection.write_all(line).await?;
        connection.write_all(b"\n").await?;
        let mut response = String::new();
        connection.read_line(&mut response).await?;
        if response.pop() != Some('\n') {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.connection = Some(connection);
        Ok(response)
    }
}

fn parse_response(response: &str, path: &Path) -> Result<Published, EmitError> {
    let (word, rest) = response.split_once(' ').unwrap_or((response, ""));
    let (first, message) = rest.split_once(' ').unwrap_or((rest, ""));
    match word {
        "ok" => Ok(Published {
            index: first.parse().map_or(Index::ZERO, Index),
            duplicate: false,
            spooled: first.is_empty(),
        }),
        "refused" => Err(EmitError::Refused {
            code: first.to_owned(),
            message: message.to_owned(),
        }),
        _ => Err(EmitError::Busy {
            path: path.to_owned(),
            message: message.to_owned(),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::UnixListener;

    /// Sends each response on a new connection, and returns the received lines.
    async fn agent(listener: UnixListener, responses: &[&str]) -> Vec<String> {
        let mut received = Vec::new();
        for response in responses {
            let (stream, _) = listener.accept().await.unwrap();
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            stream.read_line(&mut line).await.unwrap();
            received.push(line);
            stream.write_all(response.as_bytes()).await.unwrap();
        }
        received
    }

    #[tokio::test]
    async fn emitter_retries_until_the_event_is_accepted() {
        let path = std::env::temp_dir().join(format!("{}.sock", ulid::Ulid::generate()));
        let listener = UnixListener::bind(&path).unwrap();
        let mut emitter = Emitter::new(&path, Duration::from_secs(60));
        let (received, published) = tokio::join!(
            agent(listener, &["", "later busy wait\n", "ok 7\n"]),
            emitter.emit_text("A.B=c")
        );
        std::fs::remove_file(&path).unwrap();
        assert_eq!(published.unwrap().index, Index(7));
        assert!(received[0].contains("\"Line\":\"A.B=c\""));
        assert!(received.iter().all(|line| *line == received[0]));
    }

    #[test]
    fn responses_parse() {
        let parse = |response| parse_response(response, Path::new("s"));
        assert!(!parse("ok 4711").unwrap().spooled);
        assert!(parse("ok").unwrap().spooled);
        let rejection = parse("refused field_text a: b").unwrap_err();
        assert_eq!(rejection.to_string(), "a: b");
        let busy = parse("later overloaded too much").unwrap_err();
        assert!(busy.to_string().ends_with("now: too much"));
    }
}
