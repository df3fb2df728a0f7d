//! Network coordinates, which nodes add to their acks.

use bytes::Bytes;

use super::kind::read_payload;
use crate::wire::WireError;
use crate::wire::msgpack::{Reader, With, Writer};

/// Number of dimensions (serf: coordinate/config.go `DefaultConfig`).
pub const COORDINATE_DIMENSIONS: usize = 8;

/// The first byte of the ack payload. Wire value: append only.
const VERSION: u8 = 1;

/// A network coordinate. All distances are in seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Coordinate {
    /// Position in the coordinate space.
    pub vec: [f64; COORDINATE_DIMENSIONS],
    /// Estimated error. 0 is certain.
    pub error: f64,
    /// Correction from recent measurements.
    pub adjustment: f64,
    /// Delay of the node's own connection, which applies to all other nodes.
    pub height: f64,
}

impl Coordinate {
    /// Decodes an ack payload.
    ///
    /// # Errors
    ///
    /// The payload is invalid, has the wrong number of dimensions, or contains a value that is not finite.
    pub fn decode(payload: &Bytes) -> Result<Coordinate, WireError> {
        read_payload(payload, VERSION, "a coordinate", Coordinate::read)
    }

    fn read(reader: &mut Reader) -> Result<Coordinate, WireError> {
        let (mut vec, mut error, mut adjustment, mut height) = (Vec::new(), 0.0, 0.0, 0.0);
        let dimensions =
            |reader: &mut Reader| reader.list("dimensions", COORDINATE_DIMENSIONS, Reader::float);
        reader.fields(&mut [
            ("Vec", &mut With(&mut vec, dimensions)),
            ("Error", &mut error),
            ("Adjustment", &mut adjustment),
            ("Height", &mut height),
        ])?;
        let field = "coordinate (8 finite dimensions)";
        let vec = vec
            .try_into()
            .map_err(|_| WireError::OutOfRange { field })?;
        let coordinate = Coordinate {
            vec,
            error,
            adjustment,
            height,
        };
        if !coordinate.is_finite() {
            return Err(WireError::OutOfRange { field });
        }
        Ok(coordinate)
    }

    /// Encodes the coordinate as an ack payload.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::with_type(VERSION);
        writer.map(4);
        writer.key("Adjustment").float(self.adjustment);
        writer.key("Error").float(self.error);
        writer.key("Height").float(self.height);
        writer.key("Vec").array(self.vec.len());
        for dimension in self.vec {
            writer.float(dimension);
        }
        Bytes::from(writer.into_bytes())
    }

    /// Whether all values are finite.
    pub fn is_finite(&self) -> bool {
        let rest = [self.error, self.adjustment, self.height];
        self.vec
            .iter()
            .chain(&rest)
            .all(|number| number.is_finite())
    }
}
