//! An in-memory network: named hosts, connections that keep the order of bytes like TCP, and between any
//! two hosts one link in each direction, which can be slow or cut.
//!
//! ```text
//! write ─▶ [ bytes with arrival time ] ─▶ read
//!               a cut link delays them until it is restored, as if they were resent
//! ```
//!
//! A killed host resets its connections. A host that loses power does not: its peers only notice when it
//! is back.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::future::Future as _;
use std::io;
use std::ops::Range;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Notify, mpsc};
use tokio::time::{self, Instant, Sleep};

use super::clock_and_rng::HAS_BEGUN;
use super::rng::Rng;

/// Bytes in flight in one direction of a connection before its writer has to wait.
const WINDOW_BYTES: usize = 256 * 1024;
/// Timeout for connecting to a host that does not respond.
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(60);
/// Delay of a lost packet until TCP resends it.
const RESEND_PAUSE: Duration = Duration::from_millis(200);

/// Properties of the link from one host to another.
#[derive(Debug, Clone)]
pub struct Link {
    /// Range of the latency.
    pub delay_micros: Range<u64>,
    /// Percentage of writes that are lost and must be resent.
    pub loss_percent: u64,
    /// Whether the link is interrupted.
    pub is_cut: bool,
}

impl Default for Link {
    fn default() -> Self {
        Self {
            delay_micros: 50..500,
            loss_percent: 0,
            is_cut: false,
        }
    }
}

/// The network of a simulation.
#[derive(Debug)]
pub struct Net {
    state: Mutex<State>,
    /// Notified when a link or a host changes.
    changed: Notify,
}

#[derive(Debug)]
struct State {
    rng: Rng,
    default_link: Link,
    links: BTreeMap<(String, String), Link>,
    hosts: BTreeMap<String, Host>,
    pipes: Vec<Weak<Mutex<Pipe>>>,
    port: u16,
}

#[derive(Debug, Default)]
struct Host {
    is_up: bool,
    listeners: BTreeMap<u16, mpsc::UnboundedSender<TcpStream>>,
}

/// One direction of a connection.
#[derive(Debug)]
struct Pipe {
    from: String,
    to: String,
    chunks: VecDeque<(Instant, Vec<u8>)>,
    bytes: usize,
    /// The writer closed the connection.
    writer_closed: bool,
    /// The reader closed the connection.
    reader_closed: bool,
    /// One of the hosts was killed or restarted.
    reset: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

/// Accepts connections.
#[derive(Debug)]
pub struct TcpListener {
    address: String,
    incoming: tokio::sync::Mutex<mpsc::UnboundedReceiver<TcpStream>>,
}

/// A connection.
#[derive(Debug)]
pub struct TcpStream {
    reader: OwnedReadHalf,
    writer: OwnedWriteHalf,
    other: String,
}

/// The reading half of a connection.
#[derive(Debug)]
pub struct OwnedReadHalf {
    net: Arc<Net>,
    pipe: Arc<Mutex<Pipe>>,
    sleep: Option<Pin<Box<Sleep>>>,
}

/// The writing half of a connection.
#[derive(Debug)]
pub struct OwnedWriteHalf {
    net: Arc<Net>,
    pipe: Arc<Mutex<Pipe>>,
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<Net>>> = const { RefCell::new(None) };
}

/// Sets or removes the network of this thread's simulation.
pub(super) fn set_current(net: Option<Arc<Net>>) {
    drop(CURRENT.replace(net));
}

/// The network of this thread's simulation.
pub(super) fn current() -> Arc<Net> {
    CURRENT.with_borrow(Option::clone).expect(HAS_BEGUN)
}

/// Connects `from`, an address of this host, to the address `to`.
///
/// # Errors
///
/// When no listener has this address or one of the hosts is down.
pub async fn connect(from: &str, to: &str) -> io::Result<TcpStream> {
    let net = current();
    let connected = net.connect(host_of(from), to);
    match time::timeout(CONNECT_WAIT_MAX, connected).await {
        Ok(connected) => connected,
        Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

fn host_of(address: &str) -> &str {
    address.split_once(':').map_or(address, |(host, _)| host)
}

fn reset() -> io::Error {
    io::ErrorKind::ConnectionReset.into()
}

// === impl Net ===

impl Net {
    pub(super) fn new(rng: Rng) -> Arc<Self> {
        Arc::new(Self {
            state: Mutex::new(State {
                rng,
                default_link: Link::default(),
                links: BTreeMap::new(),
                hosts: BTreeMap::new(),
                pipes: Vec::new(),
                port: 0,
            }),
            changed: Notify::new(),
        })
    }

    /// Sets the properties of all links that were not changed individually.
    pub fn set_default_link(&self, link: Link) {
        self.state.lock().default_link = link;
    }

    /// Changes the link from one host to another; the opposite direction stays as it is.
    pub fn change_link(&self, from: &str, to: &str, change: impl FnOnce(&mut Link)) {
        let mut state = self.state.lock();
        let default_link = state.default_link.clone();
        let link = state.links.entry((from.to_owned(), to.to_owned()));
        change(link.or_insert(default_link));
        drop(state);
        self.notify_changed();
    }

    /// Restores all links to the default.
    pub fn heal(&self) {
        self.state.lock().links.clear();
        self.notify_changed();
    }

    /// Starts a host. Resets the connections that peers still have from before the restart.
    pub fn start_host(&self, host: &str) {
        let mut state = self.state.lock();
        state.end_connections(host, true);
        state.hosts.entry(host.to_owned()).or_default().is_up = true;
        drop(state);
        self.notify_changed();
    }

    /// Stops a host. `resets_connections`: whether its peers notice, as after a kill but not after a
    /// power cut.
    pub fn stop_host(&self, host: &str, resets_connections: bool) {
        let mut state = self.state.lock();
        state.hosts.insert(host.to_owned(), Host::default());
        state.end_connections(host, resets_connections);
        drop(state);
        self.notify_changed();
    }

    fn notify_changed(&self) {
        self.changed.notify_waiters();
        let pipes = {
            let mut state = self.state.lock();
            state.pipes.retain(|pipe| pipe.strong_count() > 0);
            state.pipes.clone()
        };
        for pipe in pipes.iter().filter_map(Weak::upgrade) {
            pipe.lock().wake();
        }
    }

    fn link(&self, from: &str, to: &str) -> Link {
        let state = self.state.lock();
        let link = state.links.get(&(from.to_owned(), to.to_owned()));
        link.unwrap_or(&state.default_link).clone()
    }

    fn is_cut(&self, from: &str, to: &str) -> bool {
        let down = {
            let state = self.state.lock();
            let is_up = |host| state.hosts.get(host).is_some_and(|host: &Host| host.is_up);
            !is_up(from) || !is_up(to)
        };
        down || self.link(from, to).is_cut
    }

    fn delay(&self, from: &str, to: &str) -> Duration {
        let link = self.link(from, to);
        let mut state = self.state.lock();
        let mut delay = Duration::from_micros(state.rng.within(link.delay_micros));
        let mut pause = RESEND_PAUSE;
        while state.rng.percent(link.loss_percent.min(90)) {
            delay += pause;
            pause *= 2;
        }
        delay
    }

    async fn wait_for_delivery(&self, from: &str, to: &str) {
        loop {
            let changed = self.changed.notified();
            if !self.is_cut(from, to) {
                break;
            }
            changed.await;
        }
        time::sleep(self.delay(from, to)).await;
    }

    async fn connect(self: Arc<Self>, from: &str, to: &str) -> io::Result<TcpStream> {
        let (host, port) = to
            .split_once(':')
            .and_then(|(host, port)| Some((host, port.parse().ok()?)))
            .ok_or(io::ErrorKind::InvalidInput)?;
        if !self.state.lock().hosts.get(from).is_some_and(|h| h.is_up) {
            return Err(reset());
        }
        self.wait_for_delivery(from, host).await;
        let listener = {
            let state = self.state.lock();
            let host = state.hosts.get(host);
            host.and_then(|host| host.listeners.get(&port).cloned())
        };
        let Some(listener) = listener else {
            self.wait_for_delivery(host, from).await;
            return Err(io::ErrorKind::ConnectionRefused.into());
        };
        let (there, back) = (self.pipe(from, host), self.pipe(host, from));
        let stream =
            |reader: &Arc<Mutex<Pipe>>, writer: &Arc<Mutex<Pipe>>, other: &str| TcpStream {
                reader: OwnedReadHalf {
                    net: self.clone(),
                    pipe: reader.clone(),
                    sleep: None,
                },
                writer: OwnedWriteHalf {
                    net: self.clone(),
                    pipe: writer.clone(),
                },
                other: other.to_owned(),
            };
        let ours = stream(&back, &there, to);
        if listener.send(stream(&there, &back, from)).is_err() {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        self.wait_for_delivery(host, from).await;
        Ok(ours)
    }

    fn pipe(&self, from: &str, to: &str) -> Arc<Mutex<Pipe>> {
        let pipe = Arc::new(Mutex::new(Pipe {
            from: from.to_owned(),
            to: to.to_owned(),
            chunks: VecDeque::new(),
            bytes: 0,
            writer_closed: false,
            reader_closed: false,
            reset: false,
            reader: None,
            writer: None,
        }));
        self.state.lock().pipes.push(Arc::downgrade(&pipe));
        pipe
    }
}

impl State {
    /// Resets the connections of a host, if its peers are to notice that it stopped.
    fn end_connections(&mut self, host: &str, resets_connections: bool) {
        for pipe in self.pipes.iter().filter_map(Weak::upgrade) {
            let mut pipe = pipe.lock();
            if pipe.from == host || pipe.to == host {
                // A reset affects both directions. Without one, bytes in flight never arrive.
                pipe.reset |= resets_connections;
            }
        }
    }
}

// === impl Pipe ===

impl Pipe {
    fn wake(&mut self) {
        for waker in [self.reader.take(), self.writer.take()]
            .into_iter()
            .flatten()
        {
            waker.wake();
        }
    }
}

// === impl TcpListener ===

impl TcpListener {
    /// Listens at an address, `HOST:PORT`.
    ///
    /// # Errors
    ///
    /// When the address is invalid or the host is down.
    pub async fn bind(address: &str) -> io::Result<Self> {
        let net = current();
        let (host, port) = address
            .split_once(':')
            .and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)))
            .ok_or(io::ErrorKind::InvalidInput)?;
        let (sender, incoming) = mpsc::unbounded_channel();
        let mut state = net.state.lock();
        let port = match port {
            0 => {
                state.port += 1;
                state.port
            }
            port => port,
        };
        let host = state
            .hosts
            .get_mut(host)
            .filter(|host| host.is_up)
            .ok_or(io::ErrorKind::AddrNotAvailable)?;
        host.listeners.insert(port, sender);
        Ok(Self {
            address: format!("{}:{port}", host_of(address)),
            incoming: tokio::sync::Mutex::new(incoming),
        })
    }

    /// The address that it listens on.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Waits for the next connection; returns it with the address of the peer.
    ///
    /// # Errors
    ///
    /// Never fails: it waits forever once the host is down.
    pub async fn accept(&self) -> io::Result<(TcpStream, String)> {
        match self.incoming.lock().await.recv().await {
            Some(stream) => {
                let other = stream.other.clone();
                Ok((stream, other))
            }
            None => std::future::pending().await,
        }
    }
}

// === impl TcpStream ===

impl TcpStream {
    /// No effect: every write is sent immediately.
    ///
    /// # Errors
    ///
    /// Never fails.
    pub fn set_nodelay(&self, _: bool) -> io::Result<()> {
        Ok(())
    }

    /// Splits the connection into its two halves.
    #[must_use]
    pub fn into_split(self) -> (OwnedReadHalf, OwnedWriteHalf) {
        (self.reader, self.writer)
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.reader).poll_read(context, buffer)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.writer).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.writer).poll_shutdown(context)
    }
}

impl AsyncRead for OwnedReadHalf {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let mut pipe = this.pipe.lock();
        if pipe.reset {
            return Poll::Ready(Err(reset()));
        }
        pipe.reader = Some(context.waker().clone());
        if this.net.is_cut(&pipe.from, &pipe.to) {
            return Poll::Pending;
        }
        let Some((due, _)) = pipe.chunks.front() else {
            return match pipe.writer_closed {
                true => Poll::Ready(Ok(())),
                false => Poll::Pending,
            };
        };
        if *due > Instant::now() {
            let mut sleep = Box::pin(time::sleep_until(*due));
            if sleep.as_mut().poll(context).is_pending() {
                this.sleep = Some(sleep);
                return Poll::Pending;
            }
        }
        this.sleep = None;
        if let Some((_, chunk)) = pipe.chunks.front_mut() {
            let read = chunk.len().min(buffer.remaining());
            buffer.put_slice(&chunk[..read]);
            chunk.drain(..read);
            let empty = chunk.is_empty();
            pipe.bytes -= read;
            if empty {
                pipe.chunks.pop_front();
            }
        }
        if let Some(writer) = pipe.writer.take() {
            writer.wake();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for OwnedWriteHalf {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut pipe = self.pipe.lock();
        if pipe.reset || pipe.reader_closed {
            return Poll::Ready(Err(reset()));
        }
        if pipe.writer_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if pipe.bytes >= WINDOW_BYTES {
            pipe.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        let written = bytes.len().min(WINDOW_BYTES - pipe.bytes);
        let mut due = Instant::now() + self.net.delay(&pipe.from, &pipe.to);
        if let Some((before, _)) = pipe.chunks.back() {
            due = due.max(*before);
        }
        pipe.chunks.push_back((due, bytes[..written].to_vec()));
        pipe.bytes += written;
        if let Some(reader) = pipe.reader.take() {
            reader.wake();
        }
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut pipe = self.pipe.lock();
        pipe.writer_closed = true;
        pipe.wake();
        Poll::Ready(Ok(()))
    }
}

impl Drop for OwnedReadHalf {
    fn drop(&mut self) {
        let mut pipe = self.pipe.lock();
        pipe.reader_closed = true;
        pipe.wake();
    }
}

impl Drop for OwnedWriteHalf {
    fn drop(&mut self) {
        let mut pipe = self.pipe.lock();
        pipe.writer_closed = true;
        pipe.wake();
    }
}
