//! Follows the timeline.

pub(crate) mod described_event;
pub(crate) mod frame_line;
pub(crate) mod stream;
pub(crate) mod stream_request;
