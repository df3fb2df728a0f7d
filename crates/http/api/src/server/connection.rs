use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tidings_tls::ServerTls;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Sleep, sleep};
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use crate::access::limits_by_address::ClientSlot;
use crate::metrics::{GaugeGuard, Metrics};

/// The first bytes of an HTTP/2 connection with prior knowledge (RFC 9113 §3.4).
pub(crate) const HTTP2_PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The first byte of a TLS connection: the type of a handshake record (RFC 8446 §5.1).
const TLS_FIRST_BYTE: u8 = 0x16;

/// Size of the buffer with which [`close`] discards the rest of a request.
const DISCARD_BYTES: usize = 16 << 10;

/// An accepted connection for HTTP, with or without TLS.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: Stream,
    /// Bytes that [`is_http2`](Connection::is_http2) has read and the HTTP library has not.
    prefix: [u8; HTTP2_PREFACE.len()],
    prefix_start: u8,
    prefix_end: u8,
}

/// A socket without TLS, or with it.
type Stream = Either<Socket, Box<TlsStream<Socket>>>;

/// An accepted socket, which fails when the peer stops reading.
///
/// A WebSocket takes it over, so its slot becomes free only when the socket is closed.
#[derive(Debug)]
pub(crate) struct Socket {
    tcp: TcpStream,
    stall: WriteStall,
    slot: ConnectionSlot,
}

/// One of the limited number of connections. It becomes free when this is dropped.
#[derive(Debug)]
pub(crate) struct ConnectionSlot {
    metrics: Arc<Metrics>,
    _open: GaugeGuard,
    _permit: OwnedSemaphorePermit,
    _address: Option<ClientSlot>,
}

impl ConnectionSlot {
    pub(crate) fn new(metrics: &Arc<Metrics>, permit: OwnedSemaphorePermit) -> ConnectionSlot {
        metrics.connections_accepted.increment();
        ConnectionSlot {
            metrics: Arc::clone(metrics),
            _open: GaugeGuard::new(metrics, |metrics| &metrics.connections),
            _permit: permit,
            _address: None,
        }
    }

    /// Also occupies one of the connections that the client's address may have.
    pub(crate) fn with_address(self, slot: ClientSlot) -> ConnectionSlot {
        ConnectionSlot {
            _address: Some(slot),
            ..self
        }
    }
}

/// Detects a peer that does not read although there is data to send.
///
/// The timer exists only while the socket's buffer is full, so that other connections do not pay for one.
#[derive(Debug)]
struct WriteStall {
    limit: Duration,
    timer: Option<Pin<Box<Sleep>>>,
    /// Whether the metrics include this stall already: the kernel may report it too.
    is_counted: bool,
}

impl Socket {
    pub(crate) fn new(tcp: TcpStream, write_stall: Duration, slot: ConnectionSlot) -> Socket {
        Socket {
            tcp,
            stall: WriteStall {
                limit: write_stall,
                timer: None,
                is_counted: false,
            },
            slot,
        }
    }

    /// Whether the client begins with a TLS handshake. Its bytes can still be read. The caller has to limit the time.
    ///
    /// # Errors
    /// Errors of the socket, and `UnexpectedEof` if the peer closes the connection first.
    pub(crate) async fn begins_tls(&self) -> io::Result<bool> {
        let mut first = [0];
        match self.tcp.peek(&mut first).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(first[0] == TLS_FIRST_BYTE),
        }
    }
}

impl Connection {
    /// A connection without TLS.
    pub(crate) fn plain(socket: Socket) -> Connection {
        Connection::new(Either::Left(socket))
    }

    /// Performs the TLS handshake. The caller has to limit the time.
    ///
    /// # Errors
    /// If the connection fails, or one side rejects the other.
    pub(crate) async fn encrypted(socket: Socket, tls: &ServerTls) -> io::Result<Connection> {
        let stream = tls.accept(socket).await?;
        Ok(Connection::new(Either::Right(Box::new(stream))))
    }

    fn new(stream: Stream) -> Connection {
        Connection {
            stream,
            prefix: [0; HTTP2_PREFACE.len()],
            prefix_start: 0,
            prefix_end: 0,
        }
    }

    /// Reads as many bytes as it takes to distinguish HTTP/2 from HTTP/1. The HTTP library gets them later. The
    /// caller has to limit the time.
    ///
    /// # Errors
    /// Errors of the socket, and `UnexpectedEof` if the peer closes the connection first.
    pub(crate) async fn is_http2(&mut self) -> io::Result<bool> {
        use tokio::io::AsyncReadExt;
        loop {
            let end = usize::from(self.prefix_end);
            let read = self.stream.read(&mut self.prefix[end..]).await?;
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            let end = end + read;
            // At most 24, the length of the preface.
            self.prefix_end = end as u8;
            if self.prefix[..end] != HTTP2_PREFACE[..end] {
                return Ok(false);
            }
            if end == HTTP2_PREFACE.len() {
                return Ok(true);
            }
        }
    }
}

impl WriteStall {
    /// Call this with the result of each write.
    fn check_write<T>(
        &mut self,
        cx: &mut Context<'_>,
        metrics: &Metrics,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if result.is_ready() {
            self.timer = None;
            return self.check_timeout(metrics, result);
        }
        let limit = self.limit;
        let timer = self.timer.get_or_insert_with(|| Box::pin(sleep(limit)));
        ready!(timer.as_mut().poll(cx));
        self.count(metrics);
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the peer has stopped reading",
        )))
    }

    /// Call this with the result of each read and write: the kernel times out too if the peer has vanished
    /// (`TCP_USER_TIMEOUT`).
    fn check_timeout<T>(
        &mut self,
        metrics: &Metrics,
        result: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if let Poll::Ready(Err(error)) = &result
            && error.kind() == io::ErrorKind::TimedOut
        {
            self.count(metrics);
        }
        result
    }

    fn count(&mut self, metrics: &Metrics) {
        if !self.is_counted {
            self.is_counted = true;
            metrics.connections_stalled.increment();
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.tcp).poll_read(cx, buffer);
        this.stall.check_timeout(&this.slot.metrics, result)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.tcp).poll_write(cx, bytes);
        this.stall.check_write(cx, &this.slot.metrics, result)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let result = Pin::new(&mut this.tcp).poll_write_vectored(cx, slices);
        this.stall.check_write(cx, &this.slot.metrics, result)
    }

    fn is_write_vectored(&self) -> bool {
        self.tcp.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tcp).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tcp).poll_shutdown(cx)
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (start, end) = (usize::from(self.prefix_start), usize::from(self.prefix_end));
        if start < end {
            let count = (end - start).min(buffer.remaining());
            buffer.put_slice(&self.prefix[start..start + count]);
            self.prefix_start += count as u8;
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

/// Closes a connection whose request was not read completely. Otherwise the kernel would reset it, and the client
/// would lose the response. The caller has to limit the time.
pub(crate) async fn close(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
    stream.shutdown().await?;
    let mut sink = vec![0; DISCARD_BYTES];
    while stream.read(&mut sink).await? > 0 {}
    Ok(())
}
