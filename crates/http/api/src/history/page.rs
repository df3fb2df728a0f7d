use std::time::{Duration, Instant};

use axum::extract::RawQuery;
use axum::response::Response;
use bytes::Bytes;
use tidings_event::{Filter, Index, Selected};
use tidings_timeline::{HistoryError, HistoryReader};

use super::position::Position;
use crate::app::ServerApp;
use crate::caller::Caller;
use crate::error::ApiError;
use crate::filter_parameters::parse_filter;
use crate::frame_lines::index_of;
use crate::freshness::check_has_history;
use crate::query_parameters::QueryParameters;
use crate::response::{json_text_response, set_no_store, set_timeline_header};

/// Default and maximum number of frames in a page.
const FRAMES_DEFAULT: usize = 100;
const FRAMES_MAX: usize = 1000;
/// Size of a page. A single frame may exceed it.
const PAGE_BYTES_MAX: usize = 2 << 20;
/// Size of the first read, about one screen. Each further read is twice as large, up to the maximum, which is the
/// size of the store's buffers.
const READ_BYTES_FIRST: usize = 64 << 10;
const READ_BYTES_MAX: usize = 480 << 10;
/// Bytes that one request reads if few events match: about 50 ms.
const SEARCHED_BYTES_MAX: usize = 16 << 20;
/// How long a request searches for words, which skips most lines.
const SEARCH_TIME_MAX: Duration = Duration::from_millis(100);
/// Reads per request that skip a large part of the history. Each may have to load the index of a segment, which takes a few
/// milliseconds.
const SKIPPING_READS_MAX: usize = 16;

/// The requested page.
#[derive(Clone, Copy, Debug)]
enum PageRequest {
    /// The newest frames before this position.
    Before(Position),
    /// The oldest frames after this index, or at and after this time.
    After(Position),
}

/// `GET /v1/history`.
pub(crate) async fn page(
    app: ServerApp,
    caller: Caller,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let query = QueryParameters::parse(query.as_deref());
    let request = match (query.get("before"), query.get("after")) {
        (Some(_), Some(_)) => {
            return Err(ApiError::bad_request(
                "before_and_after",
                "before and after exclude each other: use one of them",
            ));
        }
        (Some(text), None) => PageRequest::Before(Position::parse("before", text)?),
        (None, Some(text)) => PageRequest::After(Position::parse("after", text)?),
        (None, None) => PageRequest::Before(Position::Index(Index(u64::MAX))),
    };
    let limit = match query.get("limit") {
        None => FRAMES_DEFAULT,
        Some(text) => text
            .parse()
            .ok()
            .filter(|limit| (1..=FRAMES_MAX).contains(limit))
            .ok_or_else(|| {
                ApiError::bad_request(
                    "limit_invalid",
                    format!(
                        "limit is not a number from 1 to {FRAMES_MAX}: request further pages for more frames"
                    ),
                )
            })?,
    };
    let filter = parse_filter(&query, &app, &caller).await?;
    check_has_history(&app)?;
    let history = app.timeline.broker().history();
    let read = move || Page::read(&*history, request, limit, &filter);
    let page = app
        .permits
        .history_reads
        .run(read)
        .await
        .map_err(|_| ApiError::internal("the history could not be read"))?
        .map_err(|error| ApiError::internal(error.to_string()))?;
    let mut response = json_text_response(page.encode());
    set_no_store(response.headers_mut());
    set_timeline_header(response.headers_mut(), app.state().timeline);
    Ok(response)
}

/// Consecutive frames that match a filter.
#[derive(Debug, PartialEq, Eq)]
struct Page {
    oldest: Index,
    newest: Index,
    /// First frame that was searched.
    from: Index,
    /// Last frame that was searched; `from - 1` if there was none.
    to: Index,
    /// The matching frames, the oldest first.
    lines: Vec<Bytes>,
}

impl Page {
    fn read(
        history: &dyn HistoryReader,
        request: PageRequest,
        limit: usize,
        filter: &Filter,
    ) -> Result<Page, HistoryError> {
        let (oldest, newest) = (history.oldest(), history.newest());
        let end = newest.next();
        let mut page = Page {
            oldest,
            newest,
            from: end,
            to: newest,
            lines: Vec::new(),
        };
        match request {
            PageRequest::Before(position) => {
                let before = position.first_frame(history)?.clamp(oldest, end);
                (page.from, page.to) = (before, before.previous());
                page.read_backward(history, limit, filter)?;
            }
            PageRequest::After(position) => {
                let first = match position {
                    Position::Index(index) => Index(index.get().saturating_add(1)),
                    time => time.first_frame(history)?,
                };
                let first = first.clamp(oldest, end);
                (page.from, page.to) = (first, first.previous());
                page.read_forward(history, limit, filter)?;
            }
        }
        Ok(page)
    }

    /// Adds frames before `from`.
    fn read_backward(
        &mut self,
        history: &dyn HistoryReader,
        limit: usize,
        filter: &Filter,
    ) -> Result<(), HistoryError> {
        let digests = filter.digests();
        let mut budget = Budget::new(limit, filter);
        while self.from > self.oldest && budget.start_read() {
            let read = match history.read_backwards(self.from, budget.read_bytes(), &digests) {
                // Retention has removed the frames in the meantime.
                Err(HistoryError::Gap { .. }) => break,
                read => read?,
            };
            budget.finish_read(read.bytes.len());
            let mut end = read.bytes.len();
            self.from = read.first;
            while end > 0 {
                let start = memchr::memrchr(b'\n', &read.bytes[..end - 1]).map_or(0, |at| at + 1);
                let range = start..end;
                end = start;
                if let Some(line) = select(filter, &read.bytes[range]) {
                    let index = index_of(&line);
                    if !budget.add_line(&line) {
                        self.from = index.next();
                        break;
                    }
                    self.lines.push(line);
                    if budget.is_exhausted() {
                        self.from = index;
                        break;
                    }
                }
            }
        }
        self.lines.reverse();
        Ok(())
    }

    /// Adds frames after `to`.
    fn read_forward(
        &mut self,
        history: &dyn HistoryReader,
        limit: usize,
        filter: &Filter,
    ) -> Result<(), HistoryError> {
        let digests = filter.digests();
        let mut budget = Budget::new(limit, filter);
        while self.to < self.newest && budget.start_read() {
            let read = match history.read(self.to.next(), budget.read_bytes(), &digests) {
                Err(HistoryError::Gap { .. }) => break,
                read => read?,
            };
            budget.finish_read(read.bytes.len());
            let mut start = 0;
            self.to = read.next.previous();
            for newline in memchr::memchr_iter(b'\n', &read.bytes) {
                let range = start..newline + 1;
                start = range.end;
                if let Some(line) = select(filter, &read.bytes[range]) {
                    let index = index_of(&line);
                    if !budget.add_line(&line) {
                        self.to = index.previous();
                        break;
                    }
                    self.lines.push(line);
                    if budget.is_exhausted() {
                        self.to = index;
                        break;
                    }
                }
            }
        }
        // The last read may include frames that are newer than `newest`.
        self.newest = self.newest.max(self.to);
        Ok(())
    }

    fn encode(&self) -> Bytes {
        let lines: usize = self.lines.iter().map(Bytes::len).sum();
        let mut out = Vec::with_capacity(lines + 128);
        out.extend_from_slice(
            format!(
                "{{\"Oldest\":{},\"Newest\":{},\"From\":{},\"To\":{},\"Frames\":[",
                self.oldest, self.newest, self.from, self.to
            )
            .as_bytes(),
        );
        for (at, line) in self.lines.iter().enumerate() {
            if at > 0 {
                out.push(b',');
            }
            out.extend_from_slice(line.strip_suffix(b"\n").unwrap_or(line));
        }
        out.extend_from_slice(b"]}\n");
        out.into()
    }
}

/// What remains of a page's limits.
struct Budget {
    frames: usize,
    bytes: usize,
    searched_bytes: usize,
    deadline: Option<Instant>,
    reads: usize,
    skipping_reads: usize,
    is_empty: bool,
}

impl Budget {
    fn new(frames: usize, filter: &Filter) -> Budget {
        Budget {
            frames,
            bytes: PAGE_BYTES_MAX,
            searched_bytes: match filter.is_fast() {
                true => usize::MAX,
                false => SEARCHED_BYTES_MAX,
            },
            deadline: filter.is_fast().then(|| Instant::now() + SEARCH_TIME_MAX),
            reads: 0,
            skipping_reads: SKIPPING_READS_MAX,
            is_empty: true,
        }
    }

    /// Counts another read; returns false if the limits forbid it.
    fn start_read(&mut self) -> bool {
        self.reads += 1;
        let has_time = self
            .deadline
            .is_none_or(|deadline| Instant::now() < deadline);
        let may_read = has_time && self.skipping_reads > 0 && self.searched_bytes > 0;
        (may_read || self.reads == 1) && !self.is_exhausted()
    }

    /// Counts what was read. A read that returns much less than was requested has skipped frames.
    fn finish_read(&mut self, bytes: usize) {
        self.searched_bytes = self.searched_bytes.saturating_sub(bytes);
        self.skipping_reads -= usize::from(bytes < self.read_bytes() / 2);
    }

    fn read_bytes(&self) -> usize {
        (READ_BYTES_FIRST << (self.reads - 1).min(4)).min(READ_BYTES_MAX)
    }

    /// Counts a line; returns false if it does not fit into the page.
    fn add_line(&mut self, line: &Bytes) -> bool {
        if line.len() > self.bytes && !self.is_empty {
            self.frames = 0;
            return false;
        }
        self.is_empty = false;
        self.frames -= 1;
        self.bytes = self.bytes.saturating_sub(line.len());
        true
    }

    fn is_exhausted(&self) -> bool {
        self.frames == 0 || self.bytes == 0
    }
}

/// The line with its matching events; `None` if there are none.
fn select(filter: &Filter, line: &[u8]) -> Option<Bytes> {
    match filter.select(line) {
        // A slice would keep the whole buffer of each read in memory.
        Ok(Selected::All) => Some(Bytes::copy_from_slice(line)),
        Ok(Selected::Some(part)) => Some(part),
        Ok(Selected::None) | Err(_) => None,
    }
}
