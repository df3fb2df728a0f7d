//! Reads a structure from a table of its fields.

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;

use super::read::{Reader, Result};
use crate::name::Name;

/// The destination of one field of a structure.
pub trait Field {
    /// Reads exactly one value into `self`. `name` is for error messages.
    fn read_from(&mut self, reader: &mut Reader, name: &'static str) -> Result<()>;
}

impl Reader {
    /// Like [`Reader::structure`], with a destination for each field. A missing field keeps its value.
    ///
    /// The table must have the order of the Go structure, because a peer may send the fields as a list.
    pub fn fields(&mut self, fields: &mut [(&'static str, &mut dyn Field)]) -> Result<()> {
        self.entries(|reader, key| {
            let mut fields = fields.iter_mut().enumerate();
            match fields.find(|(at, (name, _))| key.is(*at, name)) {
                Some((_, (name, field))) => field.read_from(reader, name),
                None => reader.skip(),
            }
        })
    }

    /// Reads a structure that has one field.
    pub fn only_field<T: Field + Default>(&mut self, name: &'static str) -> Result<T> {
        let mut value = T::default();
        self.fields(&mut [(name, &mut value)])?;
        Ok(value)
    }
}

/// A destination with its own function to read it, such as a list with a limit.
pub struct With<'a, T>(pub &'a mut T, pub fn(&mut Reader) -> Result<T>);

impl<T> Field for With<'_, T> {
    fn read_from(&mut self, reader: &mut Reader, _: &'static str) -> Result<()> {
        (self.1)(reader).map(|value| *self.0 = value)
    }
}

/// Implements [`Field`] for types with a function that reads them.
macro_rules! impl_field {
    ($($type:ty),+ => $read:expr) => {$(
        impl Field for $type {
            fn read_from(&mut self, reader: &mut Reader, name: &'static str) -> Result<()> {
                let read: fn(&mut Reader, &'static str) -> Result<$type> = $read;
                read(reader, name).map(|value| *self = value)
            }
        }
    )+};
}

impl_field!(u8, u16, u32, u64, usize => Reader::uint);
impl_field!(Duration => Reader::timeout);
impl_field!(bool => |reader, _| reader.bool());
impl_field!(f64 => |reader, _| reader.float());
impl_field!(Bytes => |reader, _| reader.raw());
impl_field!(Name => |reader, _| reader.name());
impl_field!(Option<IpAddr> => |reader, _| reader.address());
