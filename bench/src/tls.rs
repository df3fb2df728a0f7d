//! TLS for the connections of the load generator, without tasks, like its event loop.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result};
use tokio_rustls::rustls::{ClientConfig, ClientConnection};

/// More than one read can decrypt: the rest of a record, and 4 KiB of further ones.
const PLAIN_BYTES_MAX: usize = 32 << 10;

/// The client side of a TLS connection.
pub struct TlsLink(ClientConnection);

/// Reads the authority of a server that [`agent::start_with_tls`](crate::agent::start_with_tls) has started.
pub fn client_config(authority: &Path) -> Result<Arc<ClientConfig>> {
    let authority = std::fs::read(authority).context("read the authority")?;
    let trusting = tidings_tls::trust_authority(&authority)?;
    Ok(Arc::new(trusting.with_no_client_auth()))
}

impl TlsLink {
    /// Begins a connection to this machine.
    pub fn new(config: &Arc<ClientConfig>) -> Result<Self> {
        let name = Ipv4Addr::LOCALHOST.into();
        let mut connection = ClientConnection::new(config.clone(), name)?;
        // The generator limits what is in flight.
        connection.set_buffer_limit(None);
        Ok(Self(connection))
    }

    /// Encrypts bytes, which the next [`TlsLink::write`] sends.
    pub fn push(&mut self, plain: &[u8]) -> io::Result<()> {
        self.0.writer().write_all(plain)
    }

    /// Whether there is something to send.
    pub fn wants_write(&self) -> bool {
        self.0.wants_write()
    }

    /// Sends until nothing is left (`true`) or the socket's buffer is full.
    pub fn write(&mut self, socket: &mut TcpStream) -> io::Result<bool> {
        while self.0.wants_write() {
            match self.0.write_tls(socket) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    /// Reads from the socket, and returns the number of decrypted bytes in `buffer`. `None` at the end.
    pub fn read(&mut self, socket: &mut TcpStream, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        let mut filled = 0;
        // The library reads at most 4 KiB at a time.
        while buffer.len() - filled >= PLAIN_BYTES_MAX {
            match self.0.read_tls(socket) {
                Ok(0) if filled == 0 => return Ok(None),
                Ok(0) => break,
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return Err(error),
            }
            let state = self.0.process_new_packets();
            let state = state.map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
            let plain = &mut buffer[filled..filled + state.plaintext_bytes_to_read()];
            self.0.reader().read_exact(plain)?;
            filled += plain.len();
        }
        Ok(Some(filled))
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::time::Duration;

    use tidings_tls::{Authority, NodeRole, ServerTls, ServerTlsFiles, Validity};

    use super::*;
    use crate::event_loop::{EventLoop, Handler};
    use crate::protocol::ProtocolError;

    /// Counts received bytes.
    struct Counter(usize);

    impl Handler for Counter {
        fn receive(
            &mut self,
            _token: usize,
            data: &[u8],
            _out: &mut Vec<u8>,
        ) -> Result<usize, ProtocolError> {
            assert!(data.iter().all(|byte| *byte == b'x'));
            self.0 += data.len();
            Ok(data.len())
        }
    }

    /// Accepts one connection, and returns what it receives.
    fn echo(listener: TcpListener, tls: ServerTls) {
        let mut runtime = tokio::runtime::Builder::new_current_thread();
        let runtime = runtime.enable_all().build().unwrap();
        runtime.block_on(async {
            listener.set_nonblocking(true).unwrap();
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let (socket, _) = listener.accept().await.unwrap();
            let (mut reader, mut writer) = tokio::io::split(tls.accept(socket).await.unwrap());
            // The client closes the connection without a last message.
            let _ = tokio::io::copy(&mut reader, &mut writer).await;
        });
    }

    #[test]
    fn encrypted_connection_works_in_both_directions() {
        const BYTES: usize = 3_000_000;
        let folder = tempfile::tempdir().unwrap();
        let [cert, ca] = ["cert.pem", "ca.pem"].map(|name| folder.path().join(name));
        let authority = Authority::create(Validity::Days(1)).unwrap();
        let names = ["127.0.0.1".to_owned()];
        let signed = authority.sign(NodeRole::Server, "s1", &names, Validity::Days(1));
        let signed = signed.unwrap();
        std::fs::write(&cert, signed.certificate + &signed.key).unwrap();
        std::fs::write(&ca, authority.certificate()).unwrap();
        let files = ServerTlsFiles {
            cert: &cert,
            key: None,
            client_ca: None,
        };
        let tls = ServerTls::from_files(files, &[]).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let server = std::thread::spawn(|| echo(listener, tls));

        let mut event_loop = EventLoop::new().unwrap();
        let client = client_config(&ca).unwrap();
        let token = event_loop.connect(address, Some(&client)).unwrap();
        event_loop.out(token).extend_from_slice(&vec![b'x'; BYTES]);
        event_loop.flush(token).unwrap();
        let mut received = Counter(0);
        while received.0 < BYTES {
            event_loop
                .poll(Duration::from_secs(1), &mut received)
                .unwrap();
        }
        assert_eq!(received.0, BYTES);
        drop(event_loop);
        server.join().unwrap();
    }
}
