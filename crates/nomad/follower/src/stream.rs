use std::time::Duration;

use serde::de::IgnoredAny;
use tidings_error_chain::error_chain;
use tidings_nomad_client::{
    Client, Error, EventQuery, EventStream, Frame, Message, Query, RetryDelay,
};
use tidings_rare_warning::warn_rarely;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::SharedStatus;
use crate::listing::namespaces;
use crate::object_kind::SERVICES;

/// Time limit for the first frame. Nomad sends the requested frame immediately if it has it.
const FIRST_FRAME_TIMEOUT: Duration = Duration::from_secs(2);

/// Interval of the checks for new namespaces while the stream is limited to one.
const NAMESPACES_INTERVAL: Duration = Duration::from_secs(30);

/// What happened on the event stream.
#[derive(Debug)]
pub(crate) enum StreamUpdate {
    /// A stream from this index was opened.
    Opened(u64),
    /// Nomad sent a frame.
    Frame(Frame),
    /// Nomad sent no frame within [`FIRST_FRAME_TIMEOUT`].
    Idle,
    /// A frame exceeded the size limit and was skipped.
    FrameSkipped,
}

/// Reads the event stream, and reopens it whenever it ends. Returns when the receiver of the updates is dropped.
pub(crate) async fn read(
    client: Client,
    mut query: EventQuery,
    updates: mpsc::Sender<StreamUpdate>,
    status: SharedStatus,
) {
    let mut delay = RetryDelay::default();
    let followed = query.namespace.clone().unwrap_or_default();
    // Without another request, the stream continues sooner. Nomad buffers few events.
    let mut is_recent = followed != "*";
    loop {
        let ended = match open(&client, &followed, &mut query, &mut is_recent).await {
            Ok(stream) => tokio::select! {
                ended = read_stream(stream, &mut query.index, &updates, &status, &mut delay) => ended,
                () = namespace_added(&client, &followed, query.namespace.clone()) => {
                    // Events within a frame have other positions if the stream has more namespaces.
                    query.index += 1;
                    let _ = updates.send(StreamUpdate::FrameSkipped).await;
                    Ok(())
                }
            },
            Err(error) => Err(error),
        };
        if updates.is_closed() {
            return;
        }
        status.update(|it| {
            it.address.clear();
            it.streams_ended += 1;
            if let Err(error) = &ended {
                it.problem = error_chain(error);
            }
        });
        match ended {
            Ok(()) => info!("Nomad ended the event stream"),
            Err(error) => {
                let error = error_chain(&error);
                warn_rarely!(error, error, "cannot read Nomad's event stream; retrying");
            }
        }
        client.use_next_address();
        delay.wait().await;
    }
}

async fn open(
    client: &Client,
    followed: &str,
    query: &mut EventQuery,
    is_recent: &mut bool,
) -> Result<EventStream, Error> {
    if !*is_recent {
        *is_recent = has_services(client).await?;
        query.namespace = match is_recent {
            true => Some(followed.to_owned()),
            false => Some(sole_namespace(client).await?.unwrap_or(followed.to_owned())),
        };
    }
    client.events(query).await
}

/// The only namespace. `None` if there are several.
///
/// Nomad 1.0.0 to 1.0.11 and 1.1.0 to 1.1.5 send only events without a namespace for `*`. So if there is only one
/// namespace, versions before 1.3 receive its name.
async fn sole_namespace(client: &Client) -> Result<Option<String>, Error> {
    let mut all = namespaces(client).await?;
    Ok(all.pop().filter(|_| all.is_empty()))
}

/// Whether this is Nomad 1.3 or newer.
async fn has_services(client: &Client) -> Result<bool, Error> {
    let listed = client.list::<IgnoredAny>(SERVICES, &Query::default()).await;
    match listed {
        Err(Error::Status { status: 404, .. }) => Ok(false),
        Ok(_) | Err(Error::Status { .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

/// Waits until there are other namespaces than the one that the stream was limited to.
async fn namespace_added(client: &Client, followed: &str, streamed: Option<String>) {
    let only = streamed.unwrap_or_default();
    if only == followed {
        std::future::pending::<()>().await;
    }
    loop {
        sleep(NAMESPACES_INTERVAL).await;
        if let Ok(now) = namespaces(client).await
            && now != [only.as_str()]
        {
            return;
        }
    }
}

async fn read_stream(
    mut stream: EventStream,
    index: &mut u64,
    updates: &mpsc::Sender<StreamUpdate>,
    status: &SharedStatus,
    delay: &mut RetryDelay,
) -> Result<(), Error> {
    // Wait for the first line, because Nomad can reject a request by ending the stream. Versions before 1.1.1 send none
    // until there is an event.
    let mut next = match timeout(FIRST_FRAME_TIMEOUT, stream.next()).await {
        Ok(first) => first?,
        Err(_) => Some(Message::Heartbeat),
    };
    info!(address = stream.address(), index, "following Nomad");
    delay.reset();
    status.update(|it| {
        it.address = stream.address().to_owned();
        it.problem.clear();
    });
    let mut awaits_first_frame = true;
    let _ = updates.send(StreamUpdate::Opened(*index)).await;
    while let Some(message) = next {
        let update = match message {
            Message::Heartbeat => None,
            Message::Frame(frame) => {
                // The next stream starts with this frame again, since more frames may have its index.
                *index = (*index).max(frame.index);
                awaits_first_frame = false;
                Some(StreamUpdate::Frame(frame))
            }
            Message::FrameTooLarge { bytes } => {
                warn!(
                    bytes,
                    "skipped a frame of Nomad that exceeds the size limit; comparing all objects instead"
                );
                Some(StreamUpdate::FrameSkipped)
            }
        };
        if let Some(update) = update
            && updates.send(update).await.is_err()
        {
            return Ok(());
        }
        next = match awaits_first_frame {
            false => stream.next().await?,
            true => match timeout(FIRST_FRAME_TIMEOUT, stream.next()).await {
                Ok(next) => next?,
                Err(_) => {
                    awaits_first_frame = false;
                    let _ = updates.send(StreamUpdate::Idle).await;
                    stream.next().await?
                }
            },
        };
    }
    Ok(())
}
