//! The bodies of responses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use tidings_gossip::Name;
use tidings_gossip::wire::msgpack::{Reader, With, Writer};
use tidings_gossip::wire::serf::Tags;
use tidings_gossip::wire::{Versions, WireError};

use super::body::{ENTRIES_MAX, WireValue, read_name_map, write_name_map};

/// The response to [`Request::Join`](super::Request::Join), even if the join failed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JoinReport {
    /// Number of addresses that were joined successfully.
    pub joined: u32,
}

impl WireValue for JoinReport {
    fn write(&self, writer: &mut Writer) {
        writer.map(1);
        writer.key("Num").uint(self.joined);
    }

    fn read(reader: &mut Reader) -> Result<JoinReport, WireError> {
        reader.only_field("Num").map(|joined| JoinReport { joined })
    }
}

/// A member of the pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Name of the member.
    pub name: Name,
    /// IP address of the member.
    pub addr: Option<IpAddr>,
    /// Port of the member.
    pub port: u16,
    /// Tags of the member.
    pub tags: Tags,
    /// `alive`, `leaving`, `left`, `failed` or `none`.
    pub status: Name,
    /// Protocol versions of the member.
    pub versions: Versions,
}

impl WireValue for Member {
    fn write(&self, writer: &mut Writer) {
        let versions = self.versions;
        writer.map(11);
        writer.key("Addr");
        match self.addr {
            Some(IpAddr::V4(addr)) => writer.binary(&addr.octets()),
            Some(IpAddr::V6(addr)) => writer.binary(&addr.octets()),
            None => writer.nil(),
        }
        writer.key("DelegateCur").uint(versions.delegate_current);
        writer.key("DelegateMax").uint(versions.delegate_max);
        writer.key("DelegateMin").uint(versions.delegate_min);
        writer.key("Name").text(self.name.as_ref());
        writer.key("Port").uint(self.port);
        writer.key("ProtocolCur").uint(versions.protocol_current);
        writer.key("ProtocolMax").uint(versions.protocol_max);
        writer.key("ProtocolMin").uint(versions.protocol_min);
        writer.key("Status").text(self.status.as_ref());
        write_name_map(writer.key("Tags"), &self.tags.0);
    }

    fn read(reader: &mut Reader) -> Result<Member, WireError> {
        let mut member = Member::default();
        reader.fields(&mut [
            ("Name", &mut member.name),
            ("Addr", &mut member.addr),
            ("Port", &mut member.port),
            ("Tags", &mut With(&mut member.tags.0, read_name_map)),
            ("Status", &mut member.status),
            ("ProtocolMin", &mut member.versions.protocol_min),
            ("ProtocolMax", &mut member.versions.protocol_max),
            ("ProtocolCur", &mut member.versions.protocol_current),
            ("DelegateMin", &mut member.versions.delegate_min),
            ("DelegateMax", &mut member.versions.delegate_max),
            ("DelegateCur", &mut member.versions.delegate_current),
        ])?;
        Ok(member)
    }
}

/// The response to [`Request::Members`](super::Request::Members) and
/// [`Request::MembersFiltered`](super::Request::MembersFiltered).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Members(pub Vec<Member>);

impl WireValue for Members {
    fn write(&self, writer: &mut Writer) {
        writer.map(1);
        writer.key("Members").list(&self.0, Member::write);
    }

    fn read(reader: &mut Reader) -> Result<Members, WireError> {
        let mut members = Members::default();
        reader.fields(&mut [("Members", &mut With(&mut members.0, read_members))])?;
        Ok(members)
    }
}

pub(super) fn read_members(reader: &mut Reader) -> Result<Vec<Member>, WireError> {
    reader.list("members", ENTRIES_MAX, Member::read)
}

/// The response to key operations, even if they failed on some or all members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeysReport {
    /// Messages by member name.
    pub messages: BTreeMap<Name, Name>,
    /// Number of members that have each key, by the key in base64. Only in the response to `list-keys`.
    pub keys: Option<BTreeMap<Name, u32>>,
    /// Number of members in the pool.
    pub nodes: u32,
    /// Number of members that reported a failure.
    pub errors: u32,
    /// Number of members that responded.
    pub responses: u32,
}

impl WireValue for KeysReport {
    fn write(&self, writer: &mut Writer) {
        writer.map(5);
        writer.key("Keys");
        match &self.keys {
            None => writer.nil(),
            Some(keys) => {
                writer.map(keys.len());
                for (key, count) in keys {
                    writer.text(key.as_ref());
                    writer.uint(*count);
                }
            }
        }
        write_name_map(writer.key("Messages"), &self.messages);
        writer.key("NumErr").uint(self.errors);
        writer.key("NumNodes").uint(self.nodes);
        writer.key("NumResp").uint(self.responses);
    }

    fn read(reader: &mut Reader) -> Result<KeysReport, WireError> {
        let mut report = KeysReport::default();
        let fields = ["Messages", "Keys", "NumNodes", "NumErr", "NumResp"];
        reader.structure(&fields, |reader, field| {
            match field {
                "Messages" => report.messages = read_name_map(reader)?,
                "Keys" if reader.take_nil()? => report.keys = None,
                "Keys" => {
                    let count = |reader: &mut Reader| reader.uint("Keys");
                    let keys = reader.pairs("keys", ENTRIES_MAX, count)?;
                    report.keys = Some(keys.into_iter().collect());
                }
                "NumNodes" => report.nodes = reader.uint(field)?,
                "NumErr" => report.errors = reader.uint(field)?,
                _ => report.responses = reader.uint(field)?,
            }
            Ok(())
        })?;
        Ok(report)
    }
}

/// The response to [`Request::Stats`](super::Request::Stats): values by name, in sections by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stats(pub BTreeMap<Name, BTreeMap<Name, Name>>);

impl WireValue for Stats {
    fn write(&self, writer: &mut Writer) {
        writer.map(self.0.len());
        for (section, values) in &self.0 {
            writer.text(section.as_ref());
            write_name_map(writer, values);
        }
    }

    fn read(reader: &mut Reader) -> Result<Stats, WireError> {
        let sections = reader.pairs("sections", ENTRIES_MAX, read_name_map)?;
        Ok(Stats(sections.into_iter().collect()))
    }
}

/// The response to [`Request::GetCoordinate`](super::Request::GetCoordinate): a Vivaldi network coordinate, in seconds.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Coordinate {
    /// Whether the coordinate is known. If not, the other fields are zero.
    pub is_known: bool,
    /// Position.
    pub vec: Vec<f64>,
    /// Uncertainty of the coordinate. 0 is certain.
    pub error: f64,
    /// Correction from the last measurements.
    pub adjustment: f64,
    /// Latency of the member's own link, which applies to every other member.
    pub height: f64,
}

/// Maximum number of dimensions. Serf has 8.
const DIMENSIONS_MAX: usize = 64;

impl WireValue for Coordinate {
    fn write(&self, writer: &mut Writer) {
        writer.map(2);
        writer.key("Coord").map(4);
        writer.key("Adjustment").float(self.adjustment);
        writer.key("Error").float(self.error);
        writer.key("Height").float(self.height);
        let dimension = |value: &f64, writer: &mut Writer| writer.float(*value);
        writer.key("Vec").list_or_nil(&self.vec, dimension);
        writer.key("Ok").bool(self.is_known);
    }

    fn read(reader: &mut Reader) -> Result<Coordinate, WireError> {
        let mut coordinate = Coordinate::default();
        reader.structure(&["Coord", "Ok"], |reader, field| {
            match field {
                "Coord" => coordinate.read_fields(reader)?,
                _ => coordinate.is_known = reader.bool()?,
            }
            Ok(())
        })?;
        Ok(coordinate)
    }
}

impl Coordinate {
    fn read_fields(&mut self, reader: &mut Reader) -> Result<(), WireError> {
        let fields = ["Vec", "Error", "Adjustment", "Height"];
        reader.structure(&fields, |reader, field| {
            match field {
                "Vec" => self.vec = reader.list("dimensions", DIMENSIONS_MAX, Reader::float)?,
                "Error" => self.error = reader.float()?,
                "Adjustment" => self.adjustment = reader.float()?,
                _ => self.height = reader.float()?,
            }
            Ok(())
        })
    }
}
