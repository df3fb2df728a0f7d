//! Writes the dialect of memberlist and Serf, and the newer string types for Serf's agent RPC.

use std::time::Duration;

use super::{
    ARRAY16, ARRAY32, BIN8, BIN16, BIN32, FALSE, FIXARRAY, FIXMAP, FIXRAW, FLOAT64, INT8, INT16,
    INT32, INT64, MAP16, MAP32, NIL, RAW16, RAW32, STR8, TRUE, UINT8, UINT16, UINT32, UINT64,
};

/// Appends msgpack values to a buffer.
#[derive(Default)]
pub struct Writer {
    out: Vec<u8>,
}

impl Writer {
    /// Starts with a type byte.
    pub fn with_type(byte: u8) -> Writer {
        Writer { out: vec![byte] }
    }

    /// Number of written bytes.
    pub(crate) fn len(&self) -> usize {
        self.out.len()
    }

    /// Reserves memory for this many more bytes.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.out.reserve(bytes);
    }

    /// Returns the written bytes.
    pub fn into_bytes(self) -> Vec<u8> {
        self.out
    }

    /// Appends bytes that are already encoded.
    pub fn verbatim(&mut self, bytes: &[u8]) {
        self.out.extend_from_slice(bytes);
    }

    /// Writes `nil`.
    pub fn nil(&mut self) {
        self.out.push(NIL);
    }

    /// Writes a boolean.
    pub fn bool(&mut self, value: bool) {
        self.out.push(if value { TRUE } else { FALSE });
    }

    /// Writes a non-negative integer in its shortest form.
    pub fn uint(&mut self, value: impl Into<u64>) {
        let value = value.into();
        let wide = value.to_be_bytes();
        match value {
            0..=0x7f => self.out.push(value as u8),
            0x80..=0xff => self.tagged(UINT8, &wide[7..]),
            0x100..=0xffff => self.tagged(UINT16, &wide[6..]),
            0x1_0000..=0xffff_ffff => self.tagged(UINT32, &wide[4..]),
            _ => self.tagged(UINT64, &wide),
        }
    }

    /// Writes an integer in its shortest form. Non-negative ones are written as unsigned.
    pub fn int(&mut self, value: i64) {
        let wide = value.to_be_bytes();
        match value {
            0.. => self.uint(value.unsigned_abs()),
            -0x20..0 => self.out.push(value as u8),
            -0x80..-0x20 => self.tagged(INT8, &wide[7..]),
            -0x8000..-0x80 => self.tagged(INT16, &wide[6..]),
            -0x8000_0000..-0x8000 => self.tagged(INT32, &wide[4..]),
            _ => self.tagged(INT64, &wide),
        }
    }

    /// Writes a timeout in nanoseconds.
    pub fn timeout(&mut self, value: Duration) {
        self.int(i64::try_from(value.as_nanos()).unwrap_or(i64::MAX));
    }

    /// Writes a floating-point number.
    pub fn float(&mut self, value: f64) {
        self.tagged(FLOAT64, &value.to_be_bytes());
    }

    /// Writes a string or a byte string. This dialect has one type for both.
    pub fn raw(&mut self, value: &[u8]) {
        match value.len() {
            short @ 0..32 => self.out.push(FIXRAW | short as u8),
            long @ 32..=0xffff => self.tagged(RAW16, &(long as u16).to_be_bytes()),
            // Never exceeds 4 GiB, because all inputs have much lower limits.
            longer => self.tagged(RAW32, &(longer as u32).to_be_bytes()),
        }
        self.out.extend_from_slice(value);
    }

    /// Writes a byte string, or `nil` if it is empty, like an empty Go slice that was never set.
    pub fn raw_or_nil(&mut self, value: &[u8]) {
        if value.is_empty() {
            self.nil();
        } else {
            self.raw(value);
        }
    }

    /// Writes a string in the newer dialect. It need not be valid UTF-8, like strings in Go.
    pub fn text(&mut self, value: &[u8]) {
        match value.len() {
            long @ 32..=0xff => {
                self.tagged(STR8, &[long as u8]);
                self.out.extend_from_slice(value);
            }
            // All other lengths have the same form in both dialects.
            _ => self.raw(value),
        }
    }

    /// Writes a byte string in the newer dialect.
    pub fn binary(&mut self, value: &[u8]) {
        match value.len() {
            short @ 0..=0xff => self.tagged(BIN8, &[short as u8]),
            long @ 0x100..=0xffff => self.tagged(BIN16, &(long as u16).to_be_bytes()),
            longer => self.tagged(BIN32, &(longer as u32).to_be_bytes()),
        }
        self.out.extend_from_slice(value);
    }

    /// Starts a list. The caller writes `length` values next.
    pub fn array(&mut self, length: usize) {
        self.container(length, FIXARRAY, ARRAY16, ARRAY32);
    }

    /// Writes a list. `write` must write exactly one value.
    pub fn list<T>(&mut self, items: &[T], write: impl Fn(&T, &mut Writer)) {
        self.array(items.len());
        for item in items {
            write(item, self);
        }
    }

    /// Writes a list, or `nil` if it is empty, like a Go slice that was never set.
    pub fn list_or_nil<T>(&mut self, items: &[T], write: impl Fn(&T, &mut Writer)) {
        match items {
            [] => self.nil(),
            _ => self.list(items, write),
        }
    }

    /// Starts a map. The caller writes `length` keys next, each followed by its value.
    pub fn map(&mut self, length: usize) {
        self.container(length, FIXMAP, MAP16, MAP32);
    }

    /// Writes the name of a field. The caller must write the fields in alphabetical order.
    pub fn key(&mut self, key: &'static str) -> &mut Writer {
        self.raw(key.as_bytes());
        self
    }

    fn container(&mut self, length: usize, fix: u8, short: u8, long: u8) {
        match length {
            tiny @ 0..16 => self.out.push(fix | tiny as u8),
            16..=0xffff => self.tagged(short, &(length as u16).to_be_bytes()),
            _ => self.tagged(long, &(length as u32).to_be_bytes()),
        }
    }

    fn tagged(&mut self, tag: u8, bytes: &[u8]) {
        self.out.push(tag);
        self.out.extend_from_slice(bytes);
    }
}

/// Writes an item of a list of byte strings or names.
pub(crate) fn write_raw(item: &impl AsRef<[u8]>, writer: &mut Writer) {
    writer.raw(item.as_ref());
}
