//! Votes on name conflicts, and the member records in them.

use std::net::IpAddr;

use bytes::Bytes;

use super::kind::{self, read_payload};
use super::tags::Tags;
use crate::name::Name;
use crate::wire::WireError;
use crate::wire::message::{Versions, write_address};
use crate::wire::msgpack::{Field, Reader, With, Writer};

/// Serf status of a member. Wire values: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum MemberStatus {
    /// Unknown.
    #[default]
    None = 0,
    /// The member is alive.
    Alive = 1,
    /// The member is about to leave.
    Leaving = 2,
    /// The member has left.
    Left = 3,
    /// The member has failed.
    Failed = 4,
}

impl MemberStatus {
    /// The name of the status in Serf's tools.
    pub fn as_str(self) -> &'static str {
        match self {
            MemberStatus::None => "none",
            MemberStatus::Alive => "alive",
            MemberStatus::Leaving => "leaving",
            MemberStatus::Left => "left",
            MemberStatus::Failed => "failed",
        }
    }
}

impl Field for MemberStatus {
    fn read_from(&mut self, reader: &mut Reader, name: &'static str) -> Result<(), WireError> {
        *self = match reader.uint::<u8>(name)? {
            0 => MemberStatus::None,
            1 => MemberStatus::Alive,
            2 => MemberStatus::Leaving,
            3 => MemberStatus::Left,
            4 => MemberStatus::Failed,
            found => {
                let what = "a member's status";
                return Err(WireError::UnknownType { what, found });
            }
        };
        Ok(())
    }
}

/// A member as the sender sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberRecord {
    /// Name of the member.
    pub name: Name,
    /// Address of the member.
    pub addr: Option<IpAddr>,
    /// Port of the member.
    pub port: u16,
    /// Tags of the member.
    pub tags: Tags,
    /// Status of the member.
    pub status: MemberStatus,
    /// Supported protocol versions.
    pub versions: Versions,
}

/// A vote on a name conflict: the member that the sender knows by the name, if any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConflictResponse(pub Option<MemberRecord>);

impl ConflictResponse {
    /// Decodes the payload of a response.
    ///
    /// # Errors
    ///
    /// The payload is invalid.
    pub fn decode(bytes: &Bytes) -> Result<ConflictResponse, WireError> {
        let what = "a conflict response";
        read_payload(bytes, kind::CONFLICT_RESPONSE, what, |reader| {
            if reader.take_nil()? {
                return Ok(ConflictResponse(None));
            }
            MemberRecord::read(reader).map(|member| ConflictResponse(Some(member)))
        })
    }

    /// Encodes the payload, including its type byte.
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer::with_type(kind::CONFLICT_RESPONSE);
        match &self.0 {
            Some(member) => member.write(&mut writer),
            None => writer.nil(),
        }
        Bytes::from(writer.into_bytes())
    }
}

impl MemberRecord {
    fn read(reader: &mut Reader) -> Result<MemberRecord, WireError> {
        let mut member = MemberRecord::default();
        reader.fields(&mut [
            ("Name", &mut member.name),
            ("Addr", &mut member.addr),
            ("Port", &mut member.port),
            ("Tags", &mut With(&mut member.tags, Tags::read)),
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

    fn write(&self, writer: &mut Writer) {
        let versions = self.versions;
        writer.map(11);
        write_address(writer.key("Addr"), self.addr);
        writer.key("DelegateCur").uint(versions.delegate_current);
        writer.key("DelegateMax").uint(versions.delegate_max);
        writer.key("DelegateMin").uint(versions.delegate_min);
        writer.key("Name").raw(self.name.as_ref());
        writer.key("Port").uint(self.port);
        writer.key("ProtocolCur").uint(versions.protocol_current);
        writer.key("ProtocolMax").uint(versions.protocol_max);
        writer.key("ProtocolMin").uint(versions.protocol_min);
        writer.key("Status").uint(self.status as u8);
        self.tags.write(writer.key("Tags"));
    }
}
