//! Simulated connections. Hosts are identified by their names, which are not resolved.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use tidings_platform::net::{TcpStream, connect};
use tower::Service;

use crate::network::allowed_networks::AllowedNetworks;

/// Default port of a URL.
const PORT: u16 = 80;

/// Connects to simulated hosts.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    networks: AllowedNetworks,
}

pub(crate) struct SimulatedConnection(TokioIo<TcpStream>);

impl Connector {
    pub fn new(networks: AllowedNetworks) -> Connector {
        Connector { networks }
    }
}

impl Service<Uri> for Connector {
    type Response = SimulatedConnection;
    type Error = io::Error;
    type Future = Pin<Box<dyn Future<Output = io::Result<SimulatedConnection>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let from = self.networks.from.clone();
        Box::pin(async move {
            let host = uri.host().unwrap_or_default();
            let to = format!("{host}:{}", uri.port_u16().unwrap_or(PORT));
            Ok(SimulatedConnection(TokioIo::new(
                connect(&from, &to).await?,
            )))
        })
    }
}

impl Connection for SimulatedConnection {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for SimulatedConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for SimulatedConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
