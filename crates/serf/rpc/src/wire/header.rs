//! The headers of requests and responses.

use tidings_gossip::Name;
use tidings_gossip::wire::WireError;
use tidings_gossip::wire::msgpack::{Reader, Writer};

use super::body::WireValue;

/// A command of the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// Begins the connection, with the version of the protocol.
    Handshake,
    /// Authenticates the client, if the agent has a key.
    Auth,
    /// Sends a user event.
    Event,
    /// Marks a failed member as left.
    ForceLeave,
    /// Joins a pool.
    Join,
    /// Lists all members.
    Members,
    /// Lists the members that match a filter.
    MembersFiltered,
    /// Changes the tags of the agent.
    Tags,
    /// Streams events from now on.
    Stream,
    /// Streams the agent's log, beginning with the lines that the agent has kept.
    Monitor,
    /// Ends a `stream` or a `monitor`.
    Stop,
    /// Leaves the pool. The agent then exits.
    Leave,
    /// Sends a query to the members.
    Query,
    /// Responds to a query that was received from a `stream`.
    Respond,
    /// Installs a key on all members.
    InstallKey,
    /// Makes all members encrypt with an installed key.
    UseKey,
    /// Removes a key from all members.
    RemoveKey,
    /// Lists the keys of all members.
    ListKeys,
    /// Returns the agent's statistics.
    Stats,
    /// Returns the network coordinate of a member.
    GetCoordinate,
}

/// The commands with their names, and whether a body follows the header.
const COMMANDS: [(Command, &str, bool); 20] = [
    (Command::Handshake, "handshake", true),
    (Command::Auth, "auth", true),
    (Command::Event, "event", true),
    (Command::ForceLeave, "force-leave", true),
    (Command::Join, "join", true),
    (Command::Members, "members", false),
    (Command::MembersFiltered, "members-filtered", true),
    (Command::Tags, "tags", true),
    (Command::Stream, "stream", true),
    (Command::Monitor, "monitor", true),
    (Command::Stop, "stop", true),
    (Command::Leave, "leave", false),
    (Command::Query, "query", true),
    (Command::Respond, "respond", true),
    (Command::InstallKey, "install-key", true),
    (Command::UseKey, "use-key", true),
    (Command::RemoveKey, "remove-key", true),
    (Command::ListKeys, "list-keys", false),
    (Command::Stats, "stats", false),
    (Command::GetCoordinate, "get-coordinate", true),
];

impl Command {
    /// The command with this name.
    pub fn from_name(name: &[u8]) -> Option<Command> {
        let (command, ..) = COMMANDS
            .iter()
            .find(|(_, known, _)| known.as_bytes() == name)?;
        Some(*command)
    }

    /// Name of the command.
    pub fn name(self) -> &'static str {
        self.entry().1
    }

    /// Whether a body follows the header of the request.
    pub fn has_body(self) -> bool {
        self.entry().2
    }

    fn entry(self) -> &'static (Command, &'static str, bool) {
        // `COMMANDS` has the order of the variants, which a test checks.
        &COMMANDS[self as usize]
    }
}

/// The header of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestHeader {
    /// Name of the command.
    pub command: Name,
    /// Sequence number, which the client chooses.
    pub seq: u64,
}

impl WireValue for RequestHeader {
    fn write(&self, writer: &mut Writer) {
        writer.map(2);
        writer.key("Command").text(self.command.as_ref());
        writer.key("Seq").uint(self.seq);
    }

    fn read(reader: &mut Reader) -> Result<RequestHeader, WireError> {
        let mut header = RequestHeader::default();
        reader.fields(&mut [("Command", &mut header.command), ("Seq", &mut header.seq)])?;
        Ok(header)
    }
}

/// The header of a response or a record.
///
/// Both fields are always encoded: if one is missing, Serf's client uses its value from the previous header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ResponseHeader {
    /// Sequence number of the request.
    pub seq: u64,
    /// Why the request failed. Empty if it succeeded.
    pub error: Name,
}

impl WireValue for ResponseHeader {
    fn write(&self, writer: &mut Writer) {
        writer.map(2);
        writer.key("Error").text(self.error.as_ref());
        writer.key("Seq").uint(self.seq);
    }

    fn read(reader: &mut Reader) -> Result<ResponseHeader, WireError> {
        let mut header = ResponseHeader::default();
        reader.fields(&mut [("Seq", &mut header.seq), ("Error", &mut header.error)])?;
        Ok(header)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_have_the_order_of_their_variants() {
        for (at, (command, name, _)) in COMMANDS.iter().enumerate() {
            assert_eq!(*command as usize, at);
            assert_eq!(Command::from_name(name.as_bytes()), Some(*command));
            assert_eq!(command.name(), *name);
        }
        assert_eq!(Command::from_name(b"Members"), None);
    }
}
