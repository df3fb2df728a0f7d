//! Reads a stream of chunks as one text.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures_util::Stream;
use tokio::io::{AsyncRead, ReadBuf};

pub(crate) struct ChunkReader<S> {
    chunks: Pin<Box<S>>,
    /// What is left of the last chunk.
    chunk: Bytes,
}

impl<S> ChunkReader<S> {
    pub(crate) fn new(chunks: S) -> ChunkReader<S> {
        ChunkReader {
            chunks: Box::pin(chunks),
            chunk: Bytes::new(),
        }
    }
}

impl<S: Stream<Item = io::Result<Bytes>>> AsyncRead for ChunkReader<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.chunk.is_empty() {
            match ready!(self.chunks.as_mut().poll_next(cx)) {
                Some(chunk) => self.chunk = chunk?,
                None => return Poll::Ready(Ok(())),
            }
        }
        let length = self.chunk.len().min(buffer.remaining());
        let piece = self.chunk.split_to(length);
        buffer.put_slice(&piece);
        Poll::Ready(Ok(()))
    }
}
