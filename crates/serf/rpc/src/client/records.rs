//! Streams of events, log lines and query replies.

use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use futures_util::Stream;

use super::connection::{Connection, RecordBytes};
use super::error::ClientError;
use crate::wire::{Request, WireValue};

/// A stream of records. It ends when the connection closes. Dropping it makes the agent stop the stream.
#[derive(Debug)]
pub struct Records<R> {
    bytes: RecordBytes,
    connection: Connection,
    record_type: PhantomData<fn() -> R>,
}

impl<R> Records<R> {
    pub(super) fn new(bytes: RecordBytes, connection: Connection) -> Records<R> {
        Records {
            bytes,
            connection,
            record_type: PhantomData,
        }
    }

    /// Number of records that were dropped because the subscriber read too slowly.
    pub fn dropped(&self) -> u64 {
        self.bytes.dropped.load(Ordering::Relaxed)
    }
}

impl<R: WireValue> Stream for Records<R> {
    type Item = Result<R, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let record = ready!(self.bytes.records.poll_recv(context));
        Poll::Ready(record.map(|record| R::decode(&record).map_err(ClientError::InvalidResponse)))
    }
}

impl<R> Drop for Records<R> {
    fn drop(&mut self) {
        let seq = self.bytes.seq;
        self.connection.send_and_forget(&Request::Stop { seq });
    }
}
