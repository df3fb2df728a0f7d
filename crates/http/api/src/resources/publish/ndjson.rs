use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use axum::body::Body;
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures_util::future::BoxFuture;
use http::{HeaderMap, HeaderValue, header};
use http_body::{Body as HttpBody, Frame};
use tidings_api_types::ErrorCode;
use tidings_backend::{CommandResult, ProposeFailure, Submitted};
use tidings_timeline::{CommandGroup, EncodedCommands, SequenceNumber};
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use super::published::Published;
use crate::access::caller::{Caller, Revocation};
use crate::app::App;
use crate::app::request_memory::{Account, Reservation, parsing_bytes};
use crate::error::ApiError;
use crate::handling::large_body::work_on_body;
use crate::handling::request_body::decode_error;
use crate::protocol::clock;
use crate::resources::publish::transaction::CommandBuilder;
use crate::shutdown::ShutdownWatch;

/// Size at which response lines are sent before further groups are awaited.
const RESPONSE_BYTES: usize = 32 << 10;

/// Maximum number of lines per group. Rejected lines add no bytes to the group, but their errors need memory.
const GROUP_LINES_MAX: usize = 8_192;

/// Memory of the error for a rejected line, without its message.
const ERROR_BYTES: usize = 256;

/// A shorter line is parsed without a reservation: that takes at most 2 MiB, and ends at once.
const SHORT_LINE_BYTES_MAX: usize = 16 << 10;

/// `application/x-ndjson`: each line is a transaction. The response has a line for each, in order, and begins while
/// further lines arrive.
pub(crate) async fn publish(
    app: Arc<App>,
    caller: Caller,
    headers: &HeaderMap,
    sequence: Option<SequenceNumber>,
    body: Body,
) -> Response {
    let expects_continue = headers.contains_key(header::EXPECT);
    caller.will_apply();
    let mut results = LineResults::new(app, caller, sequence, body);
    if expects_continue {
        // The HTTP library sends `100 Continue` at the first read of the body, but only if the response has
        // not begun.
        std::future::poll_fn(|cx| results.poll_first(cx)).await;
    }
    let mut response = Response::new(Body::new(results));
    let headers = response.headers_mut();
    headers.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/x-ndjson"),
    );
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

/// The response body. Polling it also reads and publishes the request body.
///
/// ```text
/// request body ──lines──▶ group ──submit──▶ submitting ──▶ submitted, in order ──results──▶ response lines
/// ```
///
/// The request body is read only while the client reads the response, the timeline has room, and the limits of
/// [`PublishConfig`](crate::config::PublishConfig) permit further groups. So memory use is bounded.
struct LineResults {
    app: Arc<App>,
    /// Its time and its validators are updated with each piece of the request body.
    builder: CommandBuilder,
    revocation: Option<Box<Revocation>>,
    /// The request body; `None` once no more is read.
    incoming: Option<Body>,
    /// The beginning of an incomplete line.
    partial: BytesMut,
    account: Account,
    /// Covers [`held_bytes`](LineResults::held_bytes).
    buffered: Reservation,
    /// Memory of the errors that are not in `out` yet.
    error_bytes: usize,
    /// When the incomplete line began.
    line_began: Option<Instant>,
    /// Time limit of an incomplete line. It may be set for an earlier line, and then fires too early.
    line_timer: Option<Pin<Box<Sleep>>>,
    /// The next group to submit.
    group: CommandGroup,
    /// Size of the previous group, to allocate memory for the next one.
    group_bytes: usize,
    /// How to answer the lines of `group`.
    replies: Vec<Reply>,
    submitting: Option<SubmittingGroup>,
    submitted: VecDeque<SubmittedGroup>,
    submitted_bytes: usize,
    out: BytesMut,
    shutdown: ShutdownWatch,
}

/// How to answer one line.
enum Reply {
    /// With the next result of its group.
    Result,
    /// With this error. The line was not submitted.
    Error(Box<ApiError>),
    /// No response. Skips the next result of the group, which belongs to an event about an invalid payload.
    Skip,
}

/// A group that waits for room in the timeline's queue.
struct SubmittingGroup {
    future: BoxFuture<'static, Result<Submitted, ProposeFailure>>,
    /// For another attempt if the timeline is overloaded.
    group: EncodedCommands,
    replies: Vec<Reply>,
    since: Instant,
    retry: Option<Pin<Box<Sleep>>>,
}

/// A group whose results are pending.
struct SubmittedGroup {
    /// `None` if all its lines were rejected before.
    submitted: Option<Submitted>,
    replies: Vec<Reply>,
    bytes: usize,
    since: Instant,
}

impl LineResults {
    fn new(
        app: Arc<App>,
        caller: Caller,
        sequence: Option<SequenceNumber>,
        body: Body,
    ) -> LineResults {
        let account = app.account_of(&caller);
        LineResults {
            revocation: caller.revocation(),
            incoming: Some(body),
            partial: BytesMut::new(),
            buffered: account.empty(),
            account,
            error_bytes: 0,
            line_began: None,
            line_timer: None,
            builder: CommandBuilder::new(&app, caller, sequence),
            group: CommandGroup::new(),
            group_bytes: 0,
            replies: Vec::new(),
            submitting: None,
            submitted: VecDeque::new(),
            submitted_bytes: 0,
            out: BytesMut::new(),
            shutdown: app.shutdown.watch(),
            app,
        }
    }

    /// Completes when the first bytes or the end of the request body has arrived.
    fn poll_first(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.incoming.is_some() && self.replies.is_empty() && self.partial.is_empty() {
            ready!(self.poll_incoming(cx));
        }
        Poll::Ready(())
    }

    /// Whether the limits permit another group.
    fn has_room(&self) -> bool {
        let config = &self.app.config.publish;
        self.submitting.is_none()
            && (self.submitted.is_empty()
                || (self.submitted.len() < config.groups_in_flight
                    && self.submitted_bytes < config.bytes_in_flight))
    }

    /// Reads from the request body. Ready if there was progress.
    fn poll_incoming(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.incoming.is_some() && self.poll_revocation(cx).is_ready() {
            return Poll::Ready(());
        }
        let Some(incoming) = &mut self.incoming else {
            return Poll::Pending;
        };
        match Pin::new(incoming).poll_frame(cx) {
            Poll::Pending => return self.poll_line_timeout(cx),
            Poll::Ready(Some(Ok(frame))) => {
                if let Ok(data) = frame.into_data() {
                    self.receive(&data);
                }
            }
            Poll::Ready(None) => {
                self.incoming = None;
                let last = self.partial.split().freeze();
                self.push_line(&last);
            }
            Poll::Ready(Some(Err(error))) => match decode_error(&error) {
                Some(error) => self.reject_rest(error),
                // The client has disconnected. The complete lines are published.
                None => self.stop_reading(),
            },
        }
        self.limit_partial();
        Poll::Ready(())
    }

    /// Ready if the caller's access has changed. Further lines get its new permissions, or are not read.
    fn poll_revocation(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if !self.revocation.as_mut().is_some_and(|it| it.poll(cx)) {
            return Poll::Pending;
        }
        match self.builder.caller.successor() {
            // A relay would take an error for the rejection of a transaction that it has acknowledged. Its next
            // request gets the error, and the transaction stays in its spool.
            _ if self.builder.sequence.is_some() => self.stop_reading(),
            Some(successor) => {
                self.revocation = successor.revocation();
                self.builder.caller = successor;
            }
            None => self.reject_rest(ApiError::unavailable(
                ErrorCode::AccessChanged,
                "the token was revoked or has expired, and the stream ends here: send the remaining lines with a valid token",
            )),
        }
        Poll::Ready(())
    }

    fn stop_reading(&mut self) {
        self.incoming = None;
        self.partial = BytesMut::new();
        self.limit_partial();
    }

    /// The memory of the incomplete line, of commands that the timeline has not accepted, and of responses.
    fn held_bytes(&self) -> usize {
        let submitting = self
            .submitting
            .as_ref()
            .map_or(0, |it| it.group.bytes_len());
        self.partial.len() + self.group.bytes_len() + submitting + self.error_bytes + self.out.len()
    }

    /// Frees what the request no longer needs of its reservation.
    fn release_memory(&mut self) {
        let bytes = self.held_bytes().min(self.buffered.bytes());
        self.buffered.try_buffer(bytes);
    }

    /// Applies the memory limit, and the time limit of the incomplete line.
    fn limit_partial(&mut self) {
        if self.partial.is_empty() {
            self.line_began = None;
        } else {
            self.line_began.get_or_insert_with(Instant::now);
        }
        if !self.buffered.try_buffer(self.held_bytes()) && self.incoming.is_some() {
            self.reject_for_memory();
        }
    }

    fn reject_for_memory(&mut self) {
        self.app.metrics.publish_overloaded.increment();
        self.reject_rest(ApiError::bodies_overloaded());
    }

    fn push_error(&mut self, error: ApiError) {
        self.error_bytes += ERROR_BYTES + error.details.message.len();
        self.replies.push(Reply::Error(Box::new(error)));
    }

    /// Ready if the incomplete line has timed out, which ends the stream.
    fn poll_line_timeout(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(began) = self.line_began else {
            return Poll::Pending;
        };
        let due = began + self.app.config.publish.body_timeout;
        let timer = self
            .line_timer
            .get_or_insert_with(|| Box::pin(sleep_until(due)));
        loop {
            ready!(timer.as_mut().poll(cx));
            if due <= Instant::now() {
                break;
            }
            timer.as_mut().reset(due);
        }
        let seconds = self.app.config.publish.body_timeout.as_secs();
        self.reject_rest(ApiError::body_timeout(format!(
            "the line was not complete after {seconds} s, and the stream ends here: send the remaining lines again"
        )));
        Poll::Ready(())
    }

    /// Splits received data into lines.
    fn receive(&mut self, data: &Bytes) {
        self.builder.stamper.set_time(clock::now());
        self.builder.validators = self.app.payload_validators();
        // Commands are longer than lines, because the stamper adds fields.
        self.group_bytes = self.group_bytes.max(data.len() + data.len() / 2);
        let mut rest: &[u8] = data;
        while let Some(end) = memchr::memchr(b'\n', rest) {
            self.line_began = None;
            let (line, following) = (&rest[..end], &rest[end + 1..]);
            if self.partial.is_empty() {
                self.push_line(line);
            } else {
                self.partial.extend_from_slice(line);
                // Its buffer is freed with it, because nothing reserves an empty one.
                let line = std::mem::take(&mut self.partial);
                self.push_line(&line);
            }
            if self.incoming.is_none() {
                return;
            }
            rest = following;
        }
        if self.partial.len() + rest.len() > self.app.config.publish.line_bytes {
            self.reject_long_line();
            return;
        }
        self.partial.extend_from_slice(rest);
    }

    fn push_line(&mut self, line: &[u8]) {
        if line.len() > self.app.config.publish.line_bytes {
            self.reject_long_line();
            return;
        }
        if !line.trim_ascii().is_empty() {
            work_on_body(line.len(), || self.push_transaction(line));
        }
    }

    fn push_transaction(&mut self, line: &[u8]) {
        if self.group.is_empty() {
            self.group.reserve(self.group_bytes);
        }
        let is_long = line.len() > SHORT_LINE_BYTES_MAX;
        let mut memory = is_long.then(|| self.account.empty());
        if (memory.as_mut()).is_some_and(|it| !it.try_resize(parsing_bytes(line))) {
            return self.reject_for_memory();
        }
        let limits = &self.app.config.limits;
        let mut events = self.builder.parse(line, limits);
        if let Some(memory) = &mut memory {
            let validation = self.builder.validation_bytes(&mut events, limits);
            if !memory.try_resize(memory.bytes() + validation) {
                return self.reject_for_memory();
            }
        }
        match self.builder.push(&mut self.group, events, limits) {
            Ok(is_reported) => {
                self.replies.push(Reply::Result);
                self.replies.extend(is_reported.then_some(Reply::Skip));
            }
            Err(error) => {
                self.app.metrics.publish_rejected.increment();
                self.push_error(error);
            }
        }
    }

    /// Ends the stream, because the server does not read to the end of a too long line.
    fn reject_long_line(&mut self) {
        let limit = self.app.config.publish.line_bytes;
        self.app.metrics.publish_rejected.increment();
        self.reject_rest(ApiError::new(ErrorCode::LineTooLong,
            format!(
                "the line has more than {limit} bytes, and the stream ends here: split the transaction, and send the remaining lines again"
            ),
        ));
    }

    /// Answers the incomplete line with an error, and reads no further lines.
    fn reject_rest(&mut self, error: ApiError) {
        self.push_error(error);
        self.incoming = None;
        self.partial = BytesMut::new();
        self.line_began = None;
        self.release_memory();
    }

    /// Submits the group.
    fn submit(&mut self) {
        let replies = std::mem::take(&mut self.replies);
        let since = Instant::now();
        if self.group.is_empty() {
            self.submitted.push_back(SubmittedGroup {
                submitted: None,
                replies,
                bytes: 0,
                since,
            });
            return;
        }
        self.group_bytes = self.group.bytes_len();
        let group = std::mem::take(&mut self.group).complete();
        let future = self.app.submit(self.builder.caller.team(), group.clone());
        self.submitting = Some(SubmittingGroup {
            future,
            group,
            replies,
            since,
            retry: None,
        });
    }

    /// Ready if the timeline has accepted or rejected the group.
    fn poll_submitting(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(submitting) = &mut self.submitting else {
            return Poll::Pending;
        };
        loop {
            if let Some(retry) = &mut submitting.retry {
                ready!(retry.as_mut().poll(cx));
                submitting.retry = None;
                submitting.future = self
                    .app
                    .submit(self.builder.caller.team(), submitting.group.clone());
            }
            let submitted = match ready!(submitting.future.as_mut().poll(cx)) {
                Err(ProposeFailure::Overloaded { retry_after }) => {
                    let wait = self.app.config.publish.overload_wait;
                    if submitting.since.elapsed() + retry_after <= wait {
                        submitting.retry = Some(Box::pin(sleep(retry_after)));
                        continue;
                    }
                    // The publisher notices the overload only now.
                    self.app.metrics.publish_overloaded.increment();
                    failed(ProposeFailure::Overloaded { retry_after })
                }
                Err(failure) => failed(failure),
                Ok(submitted) => submitted,
            };
            let bytes = submitting.group.bytes_len();
            self.submitted_bytes += bytes;
            let (replies, since) = (std::mem::take(&mut submitting.replies), submitting.since);
            self.submitting = None;
            self.submitted.push_back(SubmittedGroup {
                submitted: Some(submitted),
                replies,
                bytes,
                since,
            });
            return Poll::Ready(());
        }
    }

    /// Ready if the oldest submitted group has its results.
    fn poll_submitted(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(first) = self.submitted.front_mut() else {
            return Poll::Pending;
        };
        let results = match &mut first.submitted {
            None => Ok(Vec::new()),
            Some(submitted) => ready!(submitted.as_mut().poll(cx)),
        };
        if first.submitted.is_some() && results.is_ok() {
            let latency = first.since.elapsed();
            self.app.metrics.publish_latency.observe(latency);
        }
        self.submitted_bytes -= first.bytes;
        let replies = std::mem::take(&mut first.replies);
        self.submitted.pop_front();
        self.answer(replies, results);
        Poll::Ready(())
    }

    fn answer(&mut self, replies: Vec<Reply>, results: Result<Vec<CommandResult>, ProposeFailure>) {
        let (mut results, failure) = match results {
            Ok(results) => (results.into_iter(), None),
            Err(failure) => (Vec::new().into_iter(), Some(ApiError::from(failure))),
        };
        for reply in replies {
            let answer = match reply {
                Reply::Error(error) => {
                    self.error_bytes -= ERROR_BYTES + error.details.message.len();
                    Err(*error)
                }
                Reply::Skip => {
                    results.next();
                    continue;
                }
                Reply::Result => match (results.next(), &failure) {
                    (Some(result), _) => Published::from_result(result, &self.app.metrics),
                    (None, Some(failure)) => Err(failure.clone()),
                    (None, None) => {
                        Err(ApiError::internal("the timeline gave no result for a line"))
                    }
                },
            };
            match answer {
                Ok(published) => published.push_line(&mut self.out),
                Err(error) => {
                    let line = format!("{}\n", error.to_json());
                    self.out.extend_from_slice(line.as_bytes());
                }
            }
        }
    }
}

fn failed(failure: ProposeFailure) -> Submitted {
    Box::pin(std::future::ready(Err(failure)))
}

impl HttpBody for LineResults {
    type Data = Bytes;
    type Error = std::convert::Infallible;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = self.get_mut();
        loop {
            let mut moved = this.poll_submitting(cx).is_ready();
            while this.out.len() < RESPONSE_BYTES && this.poll_submitted(cx).is_ready() {
                moved = true;
            }
            // At shutdown, the received lines still get their results.
            if this.incoming.is_some() && this.shutdown.poll(cx) {
                this.stop_reading();
            }
            let mut is_idle = this.incoming.is_none();
            while !is_idle && this.has_room() {
                if this.group.bytes_len() >= this.app.config.publish.group_bytes
                    || this.replies.len() >= GROUP_LINES_MAX
                {
                    break;
                }
                match this.poll_incoming(cx) {
                    Poll::Ready(()) => moved = true,
                    Poll::Pending => is_idle = true,
                }
                is_idle |= this.incoming.is_none();
            }
            if !this.replies.is_empty() && this.has_room() {
                this.submit();
                moved = true;
            }
            // The response stays reserved until the next poll, which follows when the client has read it.
            this.release_memory();
            if !this.out.is_empty() {
                // A large buffer must not stay with the connection.
                let out = match this.out.len() > 2 * RESPONSE_BYTES {
                    true => std::mem::take(&mut this.out),
                    false => this.out.split(),
                };
                return Poll::Ready(Some(Ok(Frame::data(out.freeze()))));
            }
            let is_done = this.incoming.is_none()
                && this.replies.is_empty()
                && this.submitting.is_none()
                && this.submitted.is_empty();
            if is_done {
                return Poll::Ready(None);
            }
            if !moved {
                return Poll::Pending;
            }
        }
    }
}
