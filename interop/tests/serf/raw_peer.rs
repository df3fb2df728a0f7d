//! Sends single gossip messages without being a member, and reads the answers.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

use bytes::Bytes;
use tidings_gossip::SeededRng;
use tidings_gossip::wire::{
    Message, NodeState, PushPull, StreamMessage, StreamOptions, StreamReader, decode_packet,
};
use tidings_interop::unused_ip;

/// How long to wait for an answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);

/// A UDP socket for gossip messages.
pub struct RawPeer {
    socket: UdpSocket,
}

impl RawPeer {
    /// Opens a socket at an unused address.
    pub fn new() -> Self {
        let socket = UdpSocket::bind((unused_ip(), 0)).unwrap();
        socket.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        Self { socket }
    }

    /// The address of the socket.
    pub fn address(&self) -> SocketAddr {
        self.socket.local_addr().unwrap()
    }

    /// Sends one datagram.
    pub fn send(&self, to: SocketAddr, datagram: &[u8]) {
        self.socket.send_to(datagram, to).unwrap();
    }

    /// Waits for a datagram.
    #[track_caller]
    pub fn receive_bytes(&self) -> Vec<u8> {
        let mut datagram = vec![0; 1 << 16];
        let (length, _) = self.socket.recv_from(&mut datagram).unwrap();
        datagram.truncate(length);
        datagram
    }

    /// Waits for a message.
    #[track_caller]
    pub fn receive(&self) -> Message {
        let opened = decode_packet(Bytes::from(self.receive_bytes()), None).unwrap();
        opened.messages.into_iter().next().unwrap()
    }
}

/// Sends a message over TCP. Returns the answer, or `None` if the agent closes the connection without one.
#[track_caller]
pub fn ask(agent: SocketAddr, question: &StreamMessage) -> Option<StreamMessage> {
    let mut stream = TcpStream::connect(agent).unwrap();
    stream.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
    let question = question.encode(StreamOptions::default(), &mut SeededRng::seed_from_u64(1));
    stream.write_all(&question).unwrap();
    let mut reader = StreamReader::default();
    let mut piece = [0; 4096];
    loop {
        match stream.read(&mut piece) {
            Ok(0) | Err(_) => return None,
            Ok(length) => {
                if let Some(answer) = reader.push(&piece[..length], None).unwrap() {
                    return Some(answer);
                }
            }
        }
    }
}

/// The state of a member in the SWIM layer of an agent.
#[track_caller]
pub fn state_of(agent: SocketAddr, node: &str) -> Option<NodeState> {
    match ask(agent, &StreamMessage::PushPull(PushPull::default())) {
        Some(StreamMessage::PushPull(state)) => state
            .nodes
            .into_iter()
            .find(|state| state.name.bytes() == node.as_bytes()),
        other => panic!("{agent} answers a state exchange with {other:?}"),
    }
}
