//! Digests of a server's history, to compare it with other servers.

use std::time::Duration;

use reqwest::Method;
use tidings_api_types::cluster::digests::Digests;
use tidings_event::Index;

use crate::error::ClientError;
use crate::transport::client::{Client, ServerClient};

/// Additional timeout: the server may have to read a hundred megabytes from a slow disk.
const READING_EXTRA: Duration = Duration::from_secs(60);

/// A range of frames and how to digest it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DigestRequest {
    /// The first frame.
    pub from: Index,
    /// The last frame.
    pub to: Index,
    /// Frames per digest; at least 1.
    pub step: u64,
    /// Whether the server reads and verifies the lines. Otherwise it uses the checksums stored with them.
    pub reads_lines: bool,
}

impl Client {
    /// Requests digests of a server's history. They are those of the client's current server. To compare servers,
    /// create a client for each.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with the code `index_gone`: the frames are no longer retained.
    pub async fn history_digests(&self, request: DigestRequest) -> Result<Digests, ClientError> {
        let number = |number: u64| number.to_string();
        let (from, to) = (number(request.from.get()), number(request.to.get()));
        let step = number(request.step);
        let of = match request.reads_lines {
            true => "lines",
            false => "checksums",
        };
        let query = [("from", &*from), ("to", &*to), ("step", &*step), ("of", of)];
        let query = &query;
        let ask = |server: ServerClient| async move {
            let url = server.url(&["v1", "history", "digests"], query);
            let request = server.request(Method::GET, url);
            let (_, body) = server.exchange(request, READING_EXTRA).await?;
            server.decode(&body)
        };
        self.try_servers(ask).await
    }
}
