use bytes::{BufMut, Bytes, BytesMut};
use tidings_event::{EventView, FrameError, FrameView, HEARTBEAT, Index, Rules, to_cloudevent};

use super::request::{Format, Transport};
use super::sse;
use crate::error::ApiError;
use crate::protocol::frame_lines::split_lines;
use crate::resources::gluster::event::gluster_message;

/// How the body of a stream is encoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Encoding {
    /// Frames as lines, without any conversion.
    Lines,
    /// A CloudEvent per line.
    CloudEvents,
    /// A frame per Server-Sent Event.
    Sse,
    /// A CloudEvent per Server-Sent Event.
    SseCloudEvents,
    /// A GlusterFS message per line. Other events are left out.
    Gluster {
        /// Whether a line with the index follows the messages of each frame.
        with_progress: bool,
    },
    /// A GlusterFS message per Server-Sent Event. Other events are left out.
    SseGluster,
}

impl Encoding {
    pub(crate) fn new(transport: Transport, format: Format, with_progress: bool) -> Encoding {
        match (transport, format) {
            (Transport::Sse, Format::CloudEvents) => Encoding::SseCloudEvents,
            (Transport::Sse, Format::Gluster) => Encoding::SseGluster,
            (Transport::Sse, Format::Frames | Format::Events) => Encoding::Sse,
            (_, Format::CloudEvents) => Encoding::CloudEvents,
            (_, Format::Gluster) => Encoding::Gluster { with_progress },
            (_, Format::Frames | Format::Events) => Encoding::Lines,
        }
    }

    pub(crate) fn content_type(self) -> &'static str {
        match self {
            // As in Nomad, although the body is a sequence of JSON lines.
            Encoding::Lines => "application/json",
            Encoding::CloudEvents | Encoding::Gluster { .. } => "application/x-ndjson",
            Encoding::Sse | Encoding::SseCloudEvents | Encoding::SseGluster => "text/event-stream",
        }
    }

    /// The last line of a stream that fails. Clients that do not know it take it for a heartbeat.
    pub(crate) fn error(self, error: &ApiError) -> Bytes {
        let json = error.to_json();
        Bytes::from(match self {
            Encoding::Lines | Encoding::CloudEvents | Encoding::Gluster { .. } => {
                format!("{json}\n")
            }
            Encoding::Sse | Encoding::SseCloudEvents | Encoding::SseGluster => {
                format!("event: error\ndata: {json}\n\n")
            }
        })
    }

    /// Encodes entries of a snapshot. Server-Sent Events have no ID here, so that a browser that loses the
    /// connection receives the whole snapshot again.
    pub(crate) fn encode_state(self, lines: Bytes) -> Result<Bytes, FrameError> {
        match self {
            Encoding::Lines | Encoding::CloudEvents => self.encode_frames(lines),
            Encoding::Gluster { .. } => Encoding::Gluster {
                with_progress: false,
            }
            .encode_frames(lines),
            Encoding::Sse => Ok(sse::encode_state(&lines)),
            Encoding::SseCloudEvents => encode_events(&lines, cloudevent, |out, _, event| {
                sse::push_message(out, None, event)
            }),
            Encoding::SseGluster => encode_events(&lines, gluster, |out, _, event| {
                sse::push_message(out, None, event)
            }),
        }
    }

    pub(crate) fn encode_frames(self, lines: Bytes) -> Result<Bytes, FrameError> {
        match self {
            Encoding::Lines => Ok(lines),
            Encoding::Sse => Ok(sse::encode_frames(&lines)),
            Encoding::CloudEvents => encode_events(&lines, cloudevent, push_line),
            Encoding::SseCloudEvents => encode_events(&lines, cloudevent, push_sse),
            Encoding::Gluster { with_progress } => {
                encode_events(&lines, gluster, |out, index, message| {
                    push_line(out, index, message);
                    if let Some(index) = index.filter(|_| with_progress) {
                        push_line(out, None, progress_line(index).as_bytes());
                    }
                })
            }
            Encoding::SseGluster => encode_events(&lines, gluster, push_sse),
        }
    }

    /// Encodes a line without events, such as the end of a snapshot.
    pub(crate) fn encode_marker(self, line: Bytes) -> Bytes {
        match self {
            Encoding::Lines | Encoding::CloudEvents | Encoding::Gluster { .. } => line,
            Encoding::Sse | Encoding::SseCloudEvents | Encoding::SseGluster => {
                sse::encode_frames(&line)
            }
        }
    }

    pub(crate) fn heartbeat(self) -> Bytes {
        match self {
            Encoding::Lines | Encoding::CloudEvents | Encoding::Gluster { .. } => {
                Bytes::from_static(HEARTBEAT)
            }
            Encoding::Sse | Encoding::SseCloudEvents | Encoding::SseGluster => {
                Bytes::from_static(sse::HEARTBEAT)
            }
        }
    }

    /// A heartbeat with the last frame that the stream has considered.
    pub(crate) fn progress(self, considered: Index) -> Bytes {
        self.encode_marker(Bytes::from(progress_line(considered) + "\n"))
    }
}

/// A line with the last frame that a stream has considered, without newline.
pub(crate) fn progress_line(considered: Index) -> String {
    format!("{{\"Index\":{considered},\"Events\":[]}}")
}

/// The lines of frames with the field `Summary` in each event.
pub(crate) fn with_summaries(lines: &[u8], rules: &Rules) -> Result<Bytes, FrameError> {
    let mut out = BytesMut::with_capacity(lines.len() + lines.len() / 2);
    for line in split_lines(lines) {
        push_line(&mut out, None, &rules.with_summaries(line)?);
    }
    Ok(out.freeze())
}

fn cloudevent(event: &EventView<'_>) -> Option<Vec<u8>> {
    Some(to_cloudevent(event))
}

fn gluster(event: &EventView<'_>) -> Option<Vec<u8>> {
    gluster_message(event).map(String::into_bytes)
}

fn push_line(out: &mut BytesMut, _: Option<Index>, event: &[u8]) {
    out.extend_from_slice(event);
    out.put_u8(b'\n');
}

fn push_sse(out: &mut BytesMut, id: Option<Index>, event: &[u8]) {
    let digits = id.map(|index| index.to_string());
    sse::push_message(out, digits.as_ref().map(String::as_bytes), event);
}

/// Converts each event and writes it with `push`. Events that `convert` returns `None` for are left out.
///
/// `push` gets the index only with the last event of a frame, because a client that resumes after an index must
/// have received the whole frame.
fn encode_events(
    lines: &Bytes,
    convert: impl Fn(&EventView<'_>) -> Option<Vec<u8>>,
    mut push: impl FnMut(&mut BytesMut, Option<Index>, &[u8]),
) -> Result<Bytes, FrameError> {
    let mut out = BytesMut::with_capacity(lines.len() * 2);
    for line in split_lines(lines) {
        let frame = FrameView::parse(line)?;
        let mut converted = frame.events().iter().filter_map(&convert).peekable();
        while let Some(event) = converted.next() {
            let id = converted.peek().is_none().then(|| frame.index());
            push(&mut out, id, &event);
        }
    }
    Ok(out.freeze())
}
