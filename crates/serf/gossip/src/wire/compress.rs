//! Compressed messages, in the LZW format of Go's `compress/lzw` (least significant bit first, 8 literal bits).

use bytes::Bytes;
use weezl::BitOrder;
use weezl::LzwStatus;
use weezl::decode::Configuration;

use super::error::{WireError, check_length};
use super::message::kind;
use super::msgpack::{Reader, Writer};

/// The only supported algorithm. Wire value: append only.
const ALGORITHM_LZW: u8 = 0;
const LITERAL_BITS: u8 = 8;
/// Output buffer growth per step.
const CHUNK_BYTES: usize = 16 << 10;

/// Encodes a message as `type │ {Algo, Buf}`, with the compressed message in `Buf`.
pub(super) fn compress(message: &[u8]) -> Bytes {
    let compressed = weezl::encode::Encoder::new(BitOrder::Lsb, LITERAL_BITS)
        .encode(message)
        .expect("every byte is a literal of 8 bits");
    let mut writer = Writer::with_type(kind::COMPRESS);
    writer.map(2);
    writer.key("Algo").uint(ALGORITHM_LZW);
    writer.key("Buf").raw(&compressed);
    Bytes::from(writer.into_bytes())
}

/// Reads the fields after the type byte, and returns the compressed data.
pub(super) fn read_compressed(reader: &mut Reader) -> Result<Bytes, WireError> {
    let (mut algorithm, mut compressed) = (ALGORITHM_LZW, Bytes::new());
    reader.fields(&mut [("Algo", &mut algorithm), ("Buf", &mut compressed)])?;
    if algorithm != ALGORITHM_LZW {
        return Err(WireError::UnknownType {
            what: "compression",
            found: algorithm,
        });
    }
    Ok(compressed)
}

/// Decompresses at most `limit` bytes. The memory grows with the actual output.
pub(super) fn decompress(compressed: &[u8], limit: usize) -> Result<Bytes, WireError> {
    let mut decoder = Configuration::new(BitOrder::Lsb, LITERAL_BITS).build();
    let (mut rest, mut out) = (compressed, Vec::new());
    loop {
        let filled = out.len();
        // Allow one byte more than the limit, to detect that there is more.
        let room = CHUNK_BYTES.min(limit + 1 - filled);
        out.resize(filled + room, 0);
        let step = decoder.decode_bytes(rest, &mut out[filled..]);
        out.truncate(filled + step.consumed_out);
        rest = &rest[step.consumed_in..];
        check_length("decompressed bytes", out.len(), limit)?;
        match step.status {
            Ok(LzwStatus::Done) => return Ok(Bytes::from(out)),
            Ok(LzwStatus::Ok) => {}
            Ok(LzwStatus::NoProgress) | Err(_) => return Err(WireError::Compression),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_input_compresses_to_the_same_bytes_as_go() {
        assert_eq!(
            compress(b"")[..],
            *b"\x09\x82\xa4Algo\x00\xa3Buf\xa3\x00\x03\x02"
        );
    }

    #[test]
    fn g9_decompression_stops_at_the_limit() {
        let bomb = compress(&vec![0; 4 << 20]);
        assert!(bomb.len() < 40_000);
        let compressed = read_compressed(&mut Reader::new(bomb.slice(1..))).unwrap();
        assert_eq!(decompress(&compressed, 4 << 20).unwrap().len(), 4 << 20);
        let error = decompress(&compressed, (4 << 20) - 1);
        assert!(matches!(error, Err(WireError::TooLong { .. })), "{error:?}");
        assert_eq!(
            decompress(&compressed[..compressed.len() - 40], 4 << 20),
            Err(WireError::Compression)
        );
        assert_eq!(decompress(b"", 10), Err(WireError::Compression));
    }
}
