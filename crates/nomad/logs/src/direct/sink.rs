use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;

use super::batch::Batch;
use super::send_result::SendResult;
use super::targets::HttpSink;
use crate::Error;
use crate::config::{DirectConfig, Target};

/// The target of batches.
pub(crate) enum Sink {
    File(FileSink),
    Stdout,
    Http(Box<HttpSink>),
}

/// A file to which batches are appended. If it is moved away, for example by log rotation, a new one is created.
pub(crate) struct FileSink {
    path: PathBuf,
    file: Option<File>,
}

impl Sink {
    pub(crate) fn new(config: &DirectConfig) -> Result<Sink, Error> {
        config.check_unused()?;
        Ok(match config.to {
            Target::Stdout => Sink::Stdout,
            Target::File => {
                let path = config.path.clone();
                let path = path.ok_or_else(|| {
                    Error::Settings("[logs.direct] needs path = \"…\"".to_owned())
                })?;
                Sink::File(FileSink { path, file: None })
            }
            Target::Loki | Target::Elasticsearch | Target::ClickHouse | Target::Otlp => {
                Sink::Http(Box::new(HttpSink::new(config)?))
            }
        })
    }

    /// Sends a batch once, without retries.
    pub(crate) async fn send(&mut self, batch: &mut Batch) -> SendResult {
        let written = match self {
            Sink::Http(sink) => {
                let body = Bytes::from(std::mem::take(&mut batch.body));
                let mut result = sink.post(body.clone()).await;
                // Keep the body for a retry. The request has ended, so this reuses the memory without a copy.
                batch.body = body.into();
                if let SendResult::Stored(unstored) = &mut result {
                    let lines = batch.line_count() as u64;
                    unstored.rejected_unnamed = unstored.rejected_unnamed.min(lines);
                }
                return result;
            }
            Sink::Stdout => io::stdout().lock().write_all(&batch.body),
            Sink::File(file) => file.append(&batch.body),
        };
        match written {
            Ok(()) => SendResult::stored(),
            Err(error) => SendResult::unreachable(error.to_string()),
        }
    }

    /// How long to collect lines after this batch.
    pub(crate) fn pause_after(&self, batch: &Batch) -> Duration {
        match self {
            Sink::Http(sink) => sink.pause_after(batch.body.len(), batch.bytes_max),
            _ => Duration::ZERO,
        }
    }

    /// Makes all accepted batches durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        match self {
            Sink::File(file) => file.sync(),
            _ => Ok(()),
        }
    }
}

impl FileSink {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            None => {
                let opened = OpenOptions::new()
                    .create(true)
                    .append(true)
                    .open(&self.path)?;
                self.file.insert(opened)
            }
        };
        let before = file.metadata()?.len();
        let written = file.write_all(bytes);
        if written.is_err() {
            // Remove the incomplete batch, because the retry writes all of it.
            let _ = file.set_len(before);
        }
        written
    }

    fn sync(&mut self) -> io::Result<()> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        file.sync_data()?;
        let opened = file.metadata()?;
        let current = fs::metadata(&self.path);
        if current.map_or(true, |current| {
            (current.dev(), current.ino()) != (opened.dev(), opened.ino())
        }) {
            self.file = None;
        }
        Ok(())
    }
}
