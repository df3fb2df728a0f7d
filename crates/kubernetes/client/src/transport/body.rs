//! Reads the bodies of responses.

use std::time::Duration;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use kube::client::Body;
use tokio::time::timeout;

use crate::error::{Error, cause};

/// Time limit for the head of a response, and for each chunk of its body. The apiserver gives up after 60 s, and its
/// error is the better one.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(65);

/// The next data, or `None` at the end.
pub(crate) async fn next_chunk(body: &mut Body) -> Result<Option<Bytes>, Error> {
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Error::Connection(cause(error)))?;
        if let Ok(data) = frame.into_data() {
            return Ok(Some(data));
        }
    }
    Ok(None)
}

/// Reads a body that has at most `max` bytes after decompression.
pub(crate) async fn read_body(mut body: Body, max: usize) -> Result<Bytes, Error> {
    let (mut bytes, after) = (Vec::new(), RESPONSE_TIMEOUT);
    loop {
        let chunk = timeout(after, next_chunk(&mut body)).await;
        match chunk.map_err(|_| Error::Timeout { after })?? {
            Some(chunk) if bytes.len() + chunk.len() > max => return Err(Error::TooLarge { max }),
            Some(chunk) => bytes.extend_from_slice(&chunk),
            None => return Ok(bytes.into()),
        }
    }
}
