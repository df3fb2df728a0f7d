//! Reads every encoding that memberlist or Serf may produce.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use bytes::Bytes;

use super::{
    ARRAY16, ARRAY32, BIN8, BIN16, BIN32, DEPTH_MAX, EXT8, EXT16, EXT32, FALSE, FIXEXT1, FIXEXT16,
    FLOAT32, FLOAT64, INT8, INT16, INT32, INT64, MAP16, MAP32, NIL, RAW16, RAW32, STR8, TRUE,
    UINT8, UINT16, UINT32, UINT64,
};
use crate::name::Name;
use crate::wire::error::{WireError, check_length};

/// Maximum length of a byte string that is encoded as a list of numbers. Some peers encode versions and addresses so.
const NUMBERS_MAX: usize = 1024;

pub(super) type Result<T> = std::result::Result<T, WireError>;

/// Reads msgpack values from shared bytes.
pub struct Reader {
    rest: Bytes,
    depth: usize,
}

/// An integer before the conversion to the type of its field.
#[derive(Clone, Copy)]
enum Integer {
    Unsigned(u64),
    Negative(i64),
}

/// Identifies a field of a structure: by name in a map, by position in a list.
pub(super) enum Key {
    Name(Bytes),
    Position(usize),
}

impl Key {
    pub(super) fn is(&self, position: usize, name: &str) -> bool {
        match self {
            Key::Name(own) => own == name.as_bytes(),
            Key::Position(own) => *own == position,
        }
    }
}

impl Reader {
    /// Reads from the start of `bytes`.
    pub fn new(bytes: Bytes) -> Reader {
        Reader {
            rest: bytes,
            depth: 0,
        }
    }

    /// Returns the type byte of a message, and a reader for the rest.
    pub(crate) fn after_type(message: &Bytes) -> Result<(u8, Reader)> {
        let kind = *message.first().ok_or(WireError::Empty)?;
        Ok((kind, Reader::new(message.slice(1..))))
    }

    /// The unread bytes.
    pub fn rest(&self) -> &Bytes {
        &self.rest
    }

    /// Reads a structure: a map with keys in any order, or a list in the order of `fields`. Skips unknown fields.
    /// `nil` has no fields.
    ///
    /// `field` is called for each known field and must read exactly one value.
    pub fn structure(
        &mut self,
        fields: &[&'static str],
        mut field: impl FnMut(&mut Reader, &'static str) -> Result<()>,
    ) -> Result<()> {
        self.entries(|reader, key| {
            let mut fields = fields.iter().enumerate();
            match fields.find(|(at, name)| key.is(*at, name)) {
                Some((_, name)) => field(reader, name),
                None => reader.skip(),
            }
        })
    }

    /// Calls `value` for each entry of a structure. It must read exactly one value.
    pub(super) fn entries(
        &mut self,
        mut value: impl FnMut(&mut Reader, Key) -> Result<()>,
    ) -> Result<()> {
        self.nested(|reader| match reader.byte()? {
            NIL => Ok(()),
            first @ (0x80..=0x8f | MAP16 | MAP32) => (0..reader.count(first)?).try_for_each(|_| {
                let name = reader.raw()?;
                value(reader, Key::Name(name))
            }),
            first @ (0x90..=0x9f | ARRAY16 | ARRAY32) => {
                (0..reader.count(first)?).try_for_each(|at| value(reader, Key::Position(at)))
            }
            found => unexpected("a structure (map or list)", found),
        })
    }

    /// Reads a list. `nil` is an empty list. `item` must read exactly one value.
    pub fn list<T>(
        &mut self,
        what: &'static str,
        length_max: usize,
        mut item: impl FnMut(&mut Reader) -> Result<T>,
    ) -> Result<Vec<T>> {
        self.nested(|reader| {
            let first = reader.byte()?;
            let count = match first {
                NIL => 0,
                0x90..=0x9f | ARRAY16 | ARRAY32 => reader.count(first)?,
                found => return unexpected("a list", found),
            };
            check_length(what, count, length_max)?;
            // Do not reserve memory for the declared length, because the items may be missing.
            let mut items = Vec::new();
            for _ in 0..count {
                items.push(item(reader)?);
            }
            Ok(items)
        })
    }

    /// Reads a map with names as keys. `nil` is an empty map. `value` must read exactly one value.
    pub fn pairs<T>(
        &mut self,
        what: &'static str,
        length_max: usize,
        mut value: impl FnMut(&mut Reader) -> Result<T>,
    ) -> Result<Vec<(Name, T)>> {
        self.nested(|reader| {
            let first = reader.byte()?;
            let count = match first {
                NIL => 0,
                0x80..=0x8f | MAP16 | MAP32 => reader.count(first)?,
                found => return unexpected("a map", found),
            };
            check_length(what, count, length_max)?;
            let mut pairs = Vec::new();
            for _ in 0..count {
                pairs.push((reader.name()?, value(reader)?));
            }
            Ok(pairs)
        })
    }

    /// Returns whether the next value is `nil`, and skips it in this case.
    pub fn take_nil(&mut self) -> Result<bool> {
        let is_nil = self.peek()? == NIL;
        if is_nil {
            self.byte()?;
        }
        Ok(is_nil)
    }

    /// Reads a byte string in any of its forms: raw, str, bin, a list of numbers, or `nil`.
    pub fn raw(&mut self) -> Result<Bytes> {
        let first = self.byte()?;
        let length = match first {
            NIL => 0,
            0xa0..=0xbf => usize::from(first & 0x1f),
            STR8 | BIN8 => usize::from(self.byte()?),
            RAW16 | BIN16 => usize::from(u16::from_be_bytes(self.array()?)),
            RAW32 | BIN32 => u32::from_be_bytes(self.array()?) as usize,
            0x90..=0x9f | ARRAY16 | ARRAY32 => return self.numbers_as_bytes(first),
            found => return unexpected("a string", found),
        };
        self.take(length)
    }

    fn numbers_as_bytes(&mut self, first: u8) -> Result<Bytes> {
        let count = self.count(first)?;
        check_length("a byte string as a list of numbers", count, NUMBERS_MAX)?;
        let mut bytes = Vec::new();
        for _ in 0..count {
            bytes.push(self.uint("list of bytes")?);
        }
        Ok(Bytes::from(bytes))
    }

    /// Reads a name, which is a byte string.
    pub fn name(&mut self) -> Result<Name> {
        Ok(Name::new(self.raw()?))
    }

    /// Reads an address of 4, 16 or no bytes. Converts IPv4-mapped IPv6 addresses to IPv4.
    pub fn address(&mut self) -> Result<Option<IpAddr>> {
        let raw = self.raw()?;
        if raw.is_empty() {
            return Ok(None);
        }
        if let Ok(four) = <[u8; 4]>::try_from(&raw[..]) {
            return Ok(Some(Ipv4Addr::from(four).into()));
        }
        match <[u8; 16]>::try_from(&raw[..]) {
            Ok(sixteen) => Ok(Some(Ipv6Addr::from(sixteen).to_canonical())),
            Err(_) => Err(WireError::OutOfRange {
                field: "address (4 or 16 bytes)",
            }),
        }
    }

    /// Reads a boolean. `nil` is false.
    pub fn bool(&mut self) -> Result<bool> {
        match self.byte()? {
            TRUE => Ok(true),
            FALSE | NIL => Ok(false),
            found => unexpected("true or false", found),
        }
    }

    /// Reads a non-negative integer, encoded as signed or unsigned.
    pub fn uint<T: TryFrom<u64>>(&mut self, field: &'static str) -> Result<T> {
        match self.integer()? {
            Integer::Unsigned(value) => {
                T::try_from(value).map_err(|_| WireError::OutOfRange { field })
            }
            Integer::Negative(_) => Err(WireError::OutOfRange { field }),
        }
    }

    /// Reads an integer that may be negative.
    pub fn int(&mut self, field: &'static str) -> Result<i64> {
        match self.integer()? {
            Integer::Unsigned(value) => {
                i64::try_from(value).map_err(|_| WireError::OutOfRange { field })
            }
            Integer::Negative(value) => Ok(value),
        }
    }

    /// Reads a timeout in nanoseconds. A negative one counts as zero.
    pub(super) fn timeout(&mut self, field: &'static str) -> Result<Duration> {
        let nanos = u64::try_from(self.int(field)?).unwrap_or(0);
        Ok(Duration::from_nanos(nanos))
    }

    fn integer(&mut self) -> Result<Integer> {
        let first = self.byte()?;
        let signed = match first {
            NIL => return Ok(Integer::Unsigned(0)),
            0..=0x7f => return Ok(Integer::Unsigned(first.into())),
            UINT8 => return Ok(Integer::Unsigned(self.byte()?.into())),
            UINT16 => return Ok(Integer::Unsigned(u16::from_be_bytes(self.array()?).into())),
            UINT32 => return Ok(Integer::Unsigned(u32::from_be_bytes(self.array()?).into())),
            UINT64 => return Ok(Integer::Unsigned(u64::from_be_bytes(self.array()?))),
            INT8 => i64::from(i8::from_be_bytes(self.array()?)),
            INT16 => i64::from(i16::from_be_bytes(self.array()?)),
            INT32 => i64::from(i32::from_be_bytes(self.array()?)),
            INT64 => i64::from_be_bytes(self.array()?),
            0xe0..=0xff => i64::from(first as i8),
            found => return unexpected("an integer", found),
        };
        Ok(u64::try_from(signed).map_or(Integer::Negative(signed), Integer::Unsigned))
    }

    /// Reads a floating-point number or an integer.
    pub fn float(&mut self) -> Result<f64> {
        match self.peek()? {
            FLOAT64 => {
                self.byte()?;
                Ok(f64::from_be_bytes(self.array()?))
            }
            FLOAT32 => {
                self.byte()?;
                Ok(f32::from_be_bytes(self.array()?).into())
            }
            _ => Ok(self.int("float")? as f64),
        }
    }

    /// Skips one value of any type.
    pub fn skip(&mut self) -> Result<()> {
        self.nested(|reader| {
            let first = reader.byte()?;
            let length = match first {
                0x80..=0x8f | MAP16 | MAP32 => {
                    for _ in 0..reader.count(first)? {
                        reader.skip()?;
                        reader.skip()?;
                    }
                    return Ok(());
                }
                0x90..=0x9f | ARRAY16 | ARRAY32 => {
                    for _ in 0..reader.count(first)? {
                        reader.skip()?;
                    }
                    return Ok(());
                }
                0..=0x7f | 0xe0..=0xff | NIL | FALSE | TRUE => 0,
                0xa0..=0xbf => usize::from(first & 0x1f),
                UINT8 | INT8 => 1,
                UINT16 | INT16 => 2,
                UINT32 | INT32 | FLOAT32 => 4,
                UINT64 | INT64 | FLOAT64 => 8,
                STR8 | BIN8 => usize::from(reader.byte()?),
                RAW16 | BIN16 => usize::from(u16::from_be_bytes(reader.array()?)),
                RAW32 | BIN32 => u32::from_be_bytes(reader.array()?) as usize,
                // An extension has a type byte before its data.
                FIXEXT1..=FIXEXT16 => 1 + (1 << (first - FIXEXT1)),
                EXT8 => 1 + usize::from(reader.byte()?),
                EXT16 => 1 + usize::from(u16::from_be_bytes(reader.array()?)),
                EXT32 => 1 + u32::from_be_bytes(reader.array()?) as usize,
                found => return unexpected("a value", found),
            };
            reader.take(length).map(drop)
        })
    }

    /// Takes the next `length` bytes without copying.
    pub fn take(&mut self, length: usize) -> Result<Bytes> {
        if length > self.rest.len() {
            let missing = length - self.rest.len();
            return Err(WireError::Truncated { missing });
        }
        Ok(self.rest.split_to(length))
    }

    fn nested<T>(&mut self, read: impl FnOnce(&mut Reader) -> Result<T>) -> Result<T> {
        if self.depth == DEPTH_MAX {
            return Err(WireError::TooDeep { limit: DEPTH_MAX });
        }
        self.depth += 1;
        let outcome = read(self);
        self.depth -= 1;
        outcome
    }

    fn peek(&self) -> Result<u8> {
        let first = self.rest.first().copied();
        first.ok_or(WireError::Truncated { missing: 1 })
    }

    fn byte(&mut self) -> Result<u8> {
        self.array().map(|[byte]: [u8; 1]| byte)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        let missing = N.saturating_sub(self.rest.len());
        let bytes = *self
            .rest
            .first_chunk()
            .ok_or(WireError::Truncated { missing })?;
        self.rest = self.rest.slice(N..);
        Ok(bytes)
    }

    /// Reads the number of items of the map or list that starts with this byte.
    fn count(&mut self, first: u8) -> Result<usize> {
        match first {
            ARRAY16 | MAP16 => Ok(usize::from(u16::from_be_bytes(self.array()?))),
            ARRAY32 | MAP32 => Ok(u32::from_be_bytes(self.array()?) as usize),
            short => Ok(usize::from(short & 0x0f)),
        }
    }
}

fn unexpected<T>(expected: &'static str, found: u8) -> Result<T> {
    Err(WireError::Unexpected { expected, found })
}

#[cfg(test)]
mod tests {
    use super::super::Writer;
    use super::*;
    use proptest::prelude::*;

    fn reader(bytes: &[u8]) -> Reader {
        Reader::new(Bytes::copy_from_slice(bytes))
    }

    #[test]
    fn every_string_encoding_is_read() {
        for bytes in [
            &[0xa2, 0xff, b'b'][..],
            &[0xd9, 2, 0xff, b'b'],
            &[0xc4, 2, 0xff, b'b'],
            &[0xda, 0, 2, 0xff, b'b'],
            &[0xc5, 0, 2, 0xff, b'b'],
            &[0xdb, 0, 0, 0, 2, 0xff, b'b'],
            &[0xc6, 0, 0, 0, 2, 0xff, b'b'],
            &[0x92, 0xcc, 0xff, b'b'],
            &[0xdc, 0, 2, 0xd1, 0, 0xff, b'b'],
        ] {
            assert_eq!(
                reader(bytes).raw(),
                Ok(Bytes::from_static(b"\xffb")),
                "{bytes:x?}"
            );
        }
        assert_eq!(reader(&[0xc0]).raw(), Ok(Bytes::new()));
    }

    #[test]
    fn signed_and_unsigned_integers_are_range_checked() {
        for bytes in [
            &[0xcd, 0x02, 0x4c][..],
            &[0xd1, 0x02, 0x4c],
            &[0xd2, 0, 0, 2, 0x4c],
        ] {
            assert_eq!(reader(bytes).uint::<u16>("x"), Ok(588));
            assert_eq!(reader(bytes).int("x"), Ok(588));
            let out = WireError::OutOfRange { field: "x" };
            assert_eq!(reader(bytes).uint::<u8>("x"), Err(out));
        }
        assert_eq!(reader(&[0xff]).int("x"), Ok(-1));
        assert!(reader(&[0xff]).uint::<u64>("x").is_err());
        assert!(
            reader(&[0xcf, 255, 255, 255, 255, 255, 255, 255, 255])
                .int("x")
                .is_err()
        );
    }

    #[test]
    fn g9_nesting_and_declared_lengths_are_limited() {
        let deep = vec![0x91; 100_000];
        assert_eq!(
            reader(&deep).skip(),
            Err(WireError::TooDeep { limit: DEPTH_MAX })
        );
        let wide = [0xdd, 0xff, 0xff, 0xff, 0xff];
        assert!(matches!(
            reader(&wide).skip(),
            Err(WireError::Truncated { .. })
        ));
        let listed = reader(&wide).list("things", 7, |reader| reader.skip());
        assert!(matches!(listed, Err(WireError::TooLong { limit: 7, .. })));
        let raw = [0xdb, 0xff, 0xff, 0xff, 0xff, 1];
        let missing = 0xffff_fffe;
        assert_eq!(reader(&raw).raw(), Err(WireError::Truncated { missing }));
    }

    proptest! {
        #[test]
        fn written_values_are_read_back(uint: u64, int: i64, float: f64, raw: Vec<u8>, flag: bool) {
            let mut writer = Writer::default();
            writer.map(5);
            writer.key("bool").bool(flag);
            writer.key("float").float(float);
            writer.key("int").int(int);
            writer.key("raw").raw(&raw);
            writer.key("uint").uint(uint);
            let bytes = Bytes::from(writer.into_bytes());
            let mut reader = Reader::new(bytes.clone());
            let fields = ["uint", "raw", "int", "float", "bool"];
            let mut seen = 0;
            reader.structure(&fields, |reader, field| {
                seen += 1;
                match field {
                    "uint" => assert_eq!(reader.uint::<u64>("uint")?, uint),
                    "raw" => assert_eq!(reader.raw()?, raw),
                    "int" => assert_eq!(reader.int("int")?, int),
                    "float" => assert_eq!(reader.float()?.to_bits(), float.to_bits()),
                    _ => assert_eq!(reader.bool()?, flag),
                }
                Ok(())
            }).unwrap();
            assert_eq!((seen, reader.rest().len()), (5, 0));
            let mut skipping = Reader::new(bytes);
            skipping.skip().unwrap();
            assert!(skipping.rest().is_empty());
        }

        #[test]
        fn g9_arbitrary_bytes_are_skipped_or_rejected(bytes: Vec<u8>) {
            let mut skipping = reader(&bytes);
            let skipped = skipping.skip().map(|()| skipping.rest().len());
            // Skipping a string ends where reading it ends.
            let mut reading = reader(&bytes);
            if reading.raw().is_ok() {
                assert_eq!(skipped, Ok(reading.rest().len()));
            }
            let _ = reader(&bytes).pairs("pairs", 9, |reader| reader.float());
        }
    }
}
