use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use serde_json::{Map, Value, json};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::json::push_escaped;
use super::targets::{OpenResource, OtlpEnvelope, push_row, row_prefix};
use super::time_text::TimeText;
use crate::config::{DirectConfig, Target};

/// Bytes that end a request for Loki.
const LOKI_END: &[u8] = b"]}]}";
/// Marks a part of a line that is continued in the next one.
const CUT_FIELD: &str = "cut";

/// Lines of several log files, encoded for the target.
#[derive(Debug)]
pub(crate) struct Batch {
    encoding: Encoding,
    pub(crate) body: Vec<u8>,
    /// Largest body, in bytes. Only a single line may exceed it.
    pub(crate) bytes_max: usize,
    pub(crate) parts: Vec<FilePart>,
    line_ends: Vec<LineEnd>,
    /// The stream of the latest line, for Loki.
    open_stream: Option<OpenStream>,
    /// The same for OTLP.
    open_resource: OpenResource,
    time_text: TimeText,
}

/// The lines of one log file.
#[derive(Debug)]
pub(crate) struct FilePart {
    pub(crate) path: Arc<Path>,
    /// The previous log file with its length, if the first line begins there.
    pub(crate) previous: Option<(Arc<Path>, u64)>,
    first_line: usize,
}

#[derive(Clone, Copy, Debug)]
struct LineEnd {
    /// Position in the line's file.
    position: u64,
    /// Length of the line without its encoding, and of all lines before it.
    total_bytes: u64,
}

/// A stream in a request for Loki.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OpenStream {
    part: usize,
    is_marked: bool,
}

#[derive(Clone, Debug)]
enum Encoding {
    Lines,
    Loki { labels: Vec<String>, metadata: bool },
    Bulk { index: String },
    ClickHouse,
    Otlp,
}

/// The encoded text around the lines of one file. It is the same for all of them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Envelope {
    prefix: Vec<u8>,
    suffix: Vec<u8>,
    /// For Loki: the prefix of a stream with marked lines, and the suffix of a marked line with metadata.
    cut_prefix: Vec<u8>,
    cut_suffix: Vec<u8>,
    /// Makes the IDs of lines unique among files.
    path_hash: u128,
    /// For OTLP, instead of all other fields.
    otlp: Option<Arc<OtlpEnvelope>>,
}

/// A line without its line feed.
pub(crate) struct Line<'a> {
    pub(crate) text: &'a [u8],
    /// Its start in the file.
    pub(crate) offset: u64,
    /// The position in the file after it.
    pub(crate) end: u64,
    /// Its time, in nanoseconds since 1970.
    pub(crate) timestamp: u128,
    /// Whether the next line continues it.
    pub(crate) is_cut: bool,
}

/// Nanoseconds since 1970.
pub(crate) fn now_nanos() -> u128 {
    u128::try_from(jiff::Timestamp::now().as_nanosecond()).unwrap_or_default()
}

impl Batch {
    pub(crate) fn new(config: &DirectConfig) -> Batch {
        let encoding = match config.to {
            Target::File | Target::Stdout => Encoding::Lines,
            Target::Loki => Encoding::Loki {
                labels: config.labels.clone(),
                metadata: config.structured_metadata,
            },
            Target::Elasticsearch => Encoding::Bulk {
                index: config.index.clone(),
            },
            Target::ClickHouse => Encoding::ClickHouse,
            Target::Otlp => Encoding::Otlp,
        };
        Batch {
            encoding,
            body: Vec::with_capacity(config.batch_bytes),
            bytes_max: config.batch_bytes,
            parts: Vec::new(),
            line_ends: Vec::new(),
            open_stream: None,
            open_resource: OpenResource::default(),
            time_text: TimeText::default(),
        }
    }

    /// Creates the envelope for the lines of a file with these fields.
    pub(crate) fn envelope(&self, fields: &Map<String, Value>, path: &Path) -> Envelope {
        let path_hash = xxh3_128(path.as_os_str().as_encoded_bytes());
        match &self.encoding {
            Encoding::Lines | Encoding::Bulk { .. } => {
                let fields = json!({ "nomad": fields }).to_string();
                // The object continues with the message: `{"nomad":{…},"message":"`.
                let open = fields.strip_suffix('}').unwrap_or_default();
                Envelope {
                    prefix: format!("{open},\"message\":\"").into_bytes(),
                    path_hash,
                    ..Envelope::default()
                }
            }
            Encoding::Loki { labels, .. } => loki_envelope(fields, labels),
            Encoding::ClickHouse => Envelope {
                prefix: row_prefix(fields, path),
                ..Envelope::default()
            },
            Encoding::Otlp => Envelope {
                otlp: Some(Arc::new(OtlpEnvelope::new(fields, path))),
                ..Envelope::default()
            },
        }
    }

    /// Whether lines have structured metadata.
    pub(crate) fn has_metadata(&self) -> bool {
        matches!(self.encoding, Encoding::Loki { metadata: true, .. })
    }

    /// Omits structured metadata from now on.
    pub(crate) fn omit_metadata(&mut self) {
        if let Encoding::Loki { metadata, .. } = &mut self.encoding {
            *metadata = false;
        }
    }

    pub(crate) fn line_count(&self) -> usize {
        self.line_ends.len()
    }

    /// Starts the lines of a file.
    pub(crate) fn begin_part(&mut self, path: Arc<Path>, previous: Option<(Arc<Path>, u64)>) {
        self.parts.push(FilePart {
            path,
            previous,
            first_line: self.line_ends.len(),
        });
    }

    /// Adds a line to the latest part. Returns `false` if the batch has no space for it.
    pub(crate) fn push(&mut self, envelope: &Envelope, line: &Line<'_>) -> bool {
        let timestamp = line.timestamp;
        if let Some(otlp) = &envelope.otlp {
            self.open_resource.select(&mut self.body, otlp);
        }
        let length = self.body.len();
        let end = match (&self.encoding, &envelope.otlp) {
            (Encoding::Loki { .. }, _) => {
                self.push_to_loki(envelope, line, timestamp);
                LOKI_END.len()
            }
            (Encoding::ClickHouse, _) => {
                self.body.extend_from_slice(&envelope.prefix);
                push_row(&mut self.body, line.text, line.offset, line.is_cut);
                self.time_text.push(&mut self.body, timestamp);
                self.body.extend_from_slice(b"\"}\n");
                0
            }
            (_, Some(otlp)) => otlp.push(&mut self.body, line.text, timestamp, line.is_cut),
            _ => {
                self.push_object(envelope, line, timestamp);
                0
            }
        };
        if self.body.len() + end > self.bytes_max && !self.line_ends.is_empty() {
            self.body.truncate(length);
            return false;
        }
        if let Encoding::Loki { .. } = self.encoding {
            self.open_stream = Some(self.stream_of(line));
        }
        self.line_ends.push(LineEnd {
            position: line.end,
            total_bytes: self.bytes_before(self.line_ends.len()) + line.text.len() as u64,
        });
        true
    }

    fn push_to_loki(&mut self, envelope: &Envelope, line: &Line<'_>, timestamp: u128) {
        let suffix: &[u8] = match (self.has_metadata(), line.is_cut) {
            (true, true) => &envelope.cut_suffix,
            (true, false) => &envelope.suffix,
            (false, _) => b"]",
        };
        let stream = self.stream_of(line);
        let body = &mut self.body;
        match self.open_stream {
            Some(open) if open == stream => body.push(b','),
            open => {
                let separator: &[u8] = match open {
                    Some(_) => b"]},",
                    None => b"{\"streams\":[",
                };
                body.extend_from_slice(separator);
                body.extend_from_slice(match stream.is_marked {
                    true => &envelope.cut_prefix,
                    false => &envelope.prefix,
                });
            }
        }
        body.extend_from_slice(b"[\"");
        body.extend_from_slice(timestamp.to_string().as_bytes());
        body.extend_from_slice(b"\",\"");
        push_escaped(body, line.text);
        body.push(b'"');
        body.extend_from_slice(suffix);
    }

    /// The stream of a line in the latest part.
    fn stream_of(&self, line: &Line<'_>) -> OpenStream {
        OpenStream {
            part: self.parts.len(),
            // Without metadata, the mark is a label.
            is_marked: line.is_cut && !self.has_metadata(),
        }
    }

    fn push_object(&mut self, envelope: &Envelope, line: &Line<'_>, timestamp: u128) {
        let body = &mut self.body;
        if let Encoding::Bulk { index } = &self.encoding {
            // A line that is sent again has the same ID, so Elasticsearch does not store it twice. The text tells
            // it from another line at its offset, after the file was truncated.
            let id = envelope.path_hash
                ^ (u128::from(xxh3_64(line.text)) << 64)
                ^ u128::from(line.offset);
            let action = format!(
                "{{\"create\":{{\"_index\":{},\"_id\":\"{id:032x}\"}}}}\n",
                json!(index)
            );
            body.extend_from_slice(action.as_bytes());
        }
        body.extend_from_slice(&envelope.prefix);
        push_escaped(body, line.text);
        body.extend_from_slice(b"\",\"@timestamp\":\"");
        self.time_text.push(body, timestamp);
        if let Encoding::Bulk { .. } = self.encoding {
            // Elasticsearch stores times in milliseconds. This field orders the lines within one.
            let sequence = format!("\",\"event\":{{\"sequence\":{}}}", timestamp % 1_000_000);
            body.extend_from_slice(sequence.as_bytes());
        } else {
            body.push(b'"');
        }
        if line.is_cut {
            body.extend_from_slice(b",\"cut\":true");
        }
        body.extend_from_slice(b"}\n");
    }

    /// Completes the encoding. Call this after the last line.
    pub(crate) fn finish(&mut self) {
        if self.open_stream.is_some() {
            self.body.extend_from_slice(LOKI_END);
        }
        self.open_resource.close(&mut self.body);
    }

    pub(crate) fn clear(&mut self) {
        self.body.clear();
        self.parts.clear();
        self.line_ends.clear();
        self.open_stream = None;
        self.open_resource = OpenResource::default();
    }

    /// The lines of a part.
    pub(crate) fn lines_of(&self, part: usize) -> Range<usize> {
        let next = self.parts.get(part + 1);
        self.parts[part].first_line..next.map_or(self.line_ends.len(), |it| it.first_line)
    }

    /// The position after a line in its file.
    pub(crate) fn end_of(&self, line: usize) -> u64 {
        self.line_ends[line].position
    }

    /// Size of these lines without their encoding.
    pub(crate) fn bytes_of(&self, lines: Range<usize>) -> u64 {
        self.bytes_before(lines.end) - self.bytes_before(lines.start)
    }

    fn bytes_before(&self, line: usize) -> u64 {
        let previous = line.checked_sub(1);
        previous.map_or(0, |previous| self.line_ends[previous].total_bytes)
    }

    /// The lines that are longer than this.
    pub(crate) fn longer_than(&self, bytes: usize) -> Vec<usize> {
        (0..self.line_count())
            .filter(|&line| self.bytes_of(line..line + 1) > bytes as u64)
            .collect()
    }
}

/// Labels belong to a stream, and structured metadata to each line.
fn loki_envelope(fields: &Map<String, Value>, labels: &[String]) -> Envelope {
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let (labels, others): (Vec<_>, Vec<_>) =
        fields.iter().partition(|(name, _)| labels.contains(*name));
    let object = |pairs: &[(&String, &Value)], is_cut: bool| {
        let pairs = pairs
            .iter()
            .map(|(name, value)| ((*name).clone(), text(value).into()));
        let mark = is_cut.then(|| (CUT_FIELD.to_owned(), "true".into()));
        Value::Object(pairs.chain(mark).collect()).to_string()
    };
    let prefix = |is_cut| format!("{{\"stream\":{},\"values\":[", object(&labels, is_cut));
    let suffix = |is_cut| format!(",{}]", object(&others, is_cut));
    Envelope {
        prefix: prefix(false).into_bytes(),
        suffix: suffix(false).into_bytes(),
        cut_prefix: prefix(true).into_bytes(),
        cut_suffix: suffix(true).into_bytes(),
        ..Envelope::default()
    }
}
