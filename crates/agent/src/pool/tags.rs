//! The member tags by which tidings agents find each other.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use tidings_gossip::Name;
use tidings_gossip::serf::SerfMember;
use tidings_gossip::wire::serf::{MemberStatus, Tags};
use tidings_gossip::wire::{NodeState, State};
use tidings_serf_node::Pool;
use tidings_timeline::TimelineId;

use crate::roles::AdvertisedAddresses;
use crate::roles::known_servers::PoolServer;

// Members with other versions of tidings read these tags.
/// Address for other servers: `PORT` if the host is that of the gossip address, otherwise `HOST:PORT`.
const PEER: &str = "td_peer";
/// Address of the HTTP API, in the same format.
const HTTP: &str = "td_http";
/// The last characters of the timeline's id, which are the random ones.
const TIMELINE: &str = "td_of";
/// Present if the agent receives the events of Gluster's daemons.
const GLUSTER: &str = "td_gluster";

/// Number of characters in `td_of`. All tags of a member are limited to 512 bytes.
const SHORT_ID_CHARS: usize = 10;

/// The tags of this agent.
pub(super) fn own_tags(
    advertised: &AdvertisedAddresses,
    timeline: Option<TimelineId>,
    gossip: SocketAddr,
) -> Tags {
    let mut tags = BTreeMap::new();
    let mut add = |tag: &str, value: &str| tags.insert(Name::from(tag), Name::from(value));
    if let Some(peer) = &advertised.peer {
        add(PEER, port_or_address(peer, gossip));
        if let Some(timeline) = timeline {
            add(TIMELINE, &short_id(timeline));
        }
    }
    if !advertised.http.is_empty() {
        add(HTTP, port_or_address(&advertised.http, gossip));
    }
    Tags(tags)
}

/// The tag of an agent that receives the events of Gluster's daemons.
pub(super) fn gluster_tag() -> (Name, Name) {
    (Name::from(GLUSTER), Name::from("1"))
}

/// The addresses of the other members with that tag. An agent that is down counts too: its daemons may still run.
pub(crate) async fn gluster_members(pool: &Pool) -> Vec<IpAddr> {
    let members = pool.members().await.unwrap_or_default();
    let others = members.iter().filter(|member| member.name != *pool.name());
    let tagged = others.filter(|member| tag(member, GLUSTER).is_some());
    tagged.map(|member| member.addr.ip()).collect()
}

/// The part of a timeline's id that is in the tags.
pub(super) fn short_id(timeline: TimelineId) -> String {
    let text = timeline.to_string();
    text[text.len().saturating_sub(SHORT_ID_CHARS)..].to_owned()
}

fn port_or_address(address: &str, gossip: SocketAddr) -> &str {
    let parsed = address.parse::<SocketAddr>();
    match parsed {
        Ok(parsed) if parsed.ip() == gossip.ip() => {
            address.rsplit_once(':').map_or(address, |(_, port)| port)
        }
        _ => address,
    }
}

/// The server that a member describes in its tags. `None` if the member is not alive, or not a server.
pub(super) fn server(member: &SerfMember) -> Option<PoolServer> {
    if member.status != MemberStatus::Alive {
        return None;
    }
    Some(PoolServer {
        peer: address(member, PEER)?,
        http: http(member),
        timeline: tag(member, TIMELINE),
    })
}

/// The address of a member's HTTP API. `None` if the member does not advertise one.
pub(super) fn http(member: &SerfMember) -> Option<String> {
    address(member, HTTP)
}

fn address(member: &SerfMember, name: &str) -> Option<String> {
    let text = tag(member, name)?;
    match text.parse::<u16>() {
        Ok(port) => Some(SocketAddr::new(member.addr.ip(), port).to_string()),
        Err(_) => Some(text),
    }
}

fn tag(member: &SerfMember, name: &str) -> Option<String> {
    let value = member.tags.get(&Name::from(name))?;
    let value = std::str::from_utf8(value.as_ref()).ok()?;
    (!value.is_empty()).then(|| value.to_owned())
}

/// Whether a member of a pool that this agent has not joined is a server, and alive.
pub(super) fn is_living_server(member: &NodeState) -> bool {
    let tags = Tags::decode(&member.meta).unwrap_or_default();
    member.state == State::Alive && tags.get(&Name::from(PEER)).is_some()
}

/// Whether tags from the timeline are those of a server.
pub(super) fn is_server(tags: &BTreeMap<String, String>) -> bool {
    tags.contains_key(PEER)
}

#[cfg(test)]
mod tests {
    use tidings_gossip::wire::Versions;
    use tidings_gossip::wire::serf::LamportTime;

    use super::*;

    fn member(addr: &str, tags: Tags, status: MemberStatus) -> SerfMember {
        SerfMember {
            name: Name::from("s1"),
            addr: addr.parse().unwrap(),
            tags,
            versions: Versions::default(),
            status,
            status_ltime: LamportTime(1),
            gone_since: None,
        }
    }

    #[test]
    fn tags_describe_a_server() {
        let timeline = Some(TimelineId(u128::MAX / 3));
        let cases = [
            ("10.0.0.1:7946", "10.0.0.1:7481", "10.0.0.1:7480", 56),
            ("[fd00::1]:7946", "[fd00::1]:7481", "[fd00::1]:7480", 56),
            ("10.0.0.1:7946", "s1.example:7481", "10.9.0.1:80", 80),
        ];
        for (gossip, peer, http, bytes_max) in cases {
            let advertised = AdvertisedAddresses {
                peer: Some(peer.to_owned()),
                http: http.to_owned(),
            };
            let tags = own_tags(&advertised, timeline, gossip.parse().unwrap());
            assert!(tags.encode().unwrap().len() <= bytes_max, "{tags:?}");
            let found = server(&member(gossip, tags.clone(), MemberStatus::Alive)).unwrap();
            assert_eq!((&*found.peer, found.http.as_deref()), (peer, Some(http)));
            assert_eq!(found.timeline, timeline.map(short_id));
            assert_eq!(server(&member(gossip, tags, MemberStatus::Failed)), None);
        }
    }

    #[test]
    fn agent_without_peer_address_is_not_a_server() {
        let advertised = AdvertisedAddresses {
            peer: None,
            http: "127.0.0.1:7480".to_owned(),
        };
        let tags = own_tags(&advertised, None, "127.0.0.1:7946".parse().unwrap());
        assert_eq!(tags.0.len(), 1);
        assert_eq!(
            server(&member("127.0.0.1:7946", tags, MemberStatus::Alive)),
            None
        );
    }
}
