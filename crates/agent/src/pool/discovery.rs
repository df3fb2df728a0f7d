//! Joins the pool, and finds the servers in it.
//!
//! ```text
//!  --join ──▶ a member? ── joined ──▶ the pool ──▶ tags: servers ──▶ raft, relay
//!         └─▶ a server? ─────────────────────────▶ its timeline: members ──▶ joined
//! ```
//!
//! One address of either kind is enough. The agent tries both to find out which kind it is.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidings_gossip::Name;
use tidings_gossip::serf::SerfMember;
use tidings_gossip::wire::serf::MemberStatus;
use tidings_pacing::Backoff;
use tidings_recorder::Member;
use tidings_serf_node::{Pool, PoolStopped};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use crate::pool::tags::{self, own_tags};
use crate::roles::join_report::{BACKOFF, JoinReport, RETRY_DELAY};
use crate::roles::known_servers::{KnownServers, PoolServer, has_gossip_port};
use crate::roles::{AdvertisedAddresses, Role};

/// How often the pool is checked while the agent is joining or waiting for servers, and afterwards.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
const CHECK_INTERVAL_SETTLED: Duration = Duration::from_secs(2);

/// Time limit for joining, which exchanges the state of the whole pool.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Number of missing members to join at a time. One is enough, because it knows the others.
const MISSING_MEMBERS_MAX: usize = 3;

/// What discovery needs to know at the start.
pub(super) struct DiscoveryConfig {
    /// The addresses of this agent, for its tags.
    pub(super) advertised: AdvertisedAddresses,
    /// Configured addresses to join.
    pub(super) seeds: Vec<String>,
    /// Whether events from before a join are delivered.
    pub(super) replay: bool,
}

#[derive(Clone, Copy, Debug)]
struct RetryTimer {
    next: Instant,
    backoff: Backoff,
}

/// Keeps the agent in its pool, and [`KnownServers`] up to date.
pub(super) struct Discovery {
    pool: Pool,
    role: Role,
    advertised: AdvertisedAddresses,
    replay: bool,
    servers: Arc<KnownServers>,
    report: Arc<JoinReport>,
    /// Configured addresses that were not joined yet.
    seeds: BTreeMap<String, RetryTimer>,
    /// Controls the attempts to join members that only the timeline knows.
    missing_members: RetryTimer,
    /// Those that could not be joined.
    unreachable_members: Vec<String>,
    has_warned_of_tags: bool,
    has_warned_of_timelines: bool,
}

impl RetryTimer {
    fn new(first: Duration) -> RetryTimer {
        RetryTimer {
            next: Instant::now() + first,
            backoff: BACKOFF,
        }
    }

    fn is_due(self) -> bool {
        Instant::now() >= self.next
    }

    fn back_off(&mut self) {
        self.next = Instant::now() + self.backoff.next_delay();
    }
}

impl Discovery {
    pub(super) fn new(
        pool: Pool,
        role: Role,
        config: DiscoveryConfig,
        servers: Arc<KnownServers>,
        report: Arc<JoinReport>,
    ) -> Discovery {
        let seeds = config.seeds.into_iter();
        let seeds = seeds.map(|seed| (seed, RetryTimer::new(Duration::ZERO)));
        Discovery {
            pool,
            role,
            advertised: config.advertised,
            replay: config.replay,
            servers,
            report,
            seeds: seeds.collect(),
            missing_members: RetryTimer::new(RETRY_DELAY),
            unreachable_members: Vec::new(),
            has_warned_of_tags: false,
            has_warned_of_timelines: false,
        }
    }

    pub(super) async fn run(mut self) {
        while self.check().await.is_ok() {
            let is_settled = self.seeds.is_empty() && self.role.not_ready_reason().is_none();
            sleep(match is_settled {
                true => CHECK_INTERVAL_SETTLED,
                false => CHECK_INTERVAL,
            })
            .await;
        }
    }

    async fn check(&mut self) -> Result<(), PoolStopped> {
        self.join_seeds().await?;
        let members = self.pool.members().await?;
        self.update_own_tags(&members).await?;
        self.find_servers(&members);
        self.join_missing_members(&members).await
    }

    /// Joins the configured addresses, except those that turn out to be peer addresses of servers.
    async fn join_seeds(&mut self) -> Result<(), PoolStopped> {
        let due = self.seeds.iter().filter(|(_, timer)| timer.is_due());
        let due: Vec<String> = due.map(|(seed, _)| seed.clone()).collect();
        for seed in due {
            let mut reasons = Vec::new();
            if !has_gossip_port(&seed) {
                match self.role.check_server(&seed).await {
                    Ok(()) => {
                        self.seeds.remove(&seed);
                        self.report.remove(&seed);
                        continue;
                    }
                    Err(reason) => reasons.push(format!("no server answers either: {reason}")),
                }
            }
            let failures = self.join(vec![seed.clone()]).await?;
            if failures.is_empty() {
                self.seeds.remove(&seed);
                self.report.remove(&seed);
                self.servers.remove_configured_peer(&seed);
                continue;
            }
            let failures = failures.into_iter().map(|(_, reason)| reason);
            let reasons: Vec<String> = failures.chain(reasons).collect();
            self.report.record_failure(&seed, reasons.join("; "));
            if let Some(timer) = self.seeds.get_mut(&seed) {
                timer.back_off();
            }
        }
        Ok(())
    }

    /// Joins the pool of the members at these addresses. If none of them answers, returns the reason for each.
    async fn join(&self, addresses: Vec<String>) -> Result<Vec<(String, String)>, PoolStopped> {
        let joining = self.pool.join(addresses.clone(), self.replay);
        let Ok(outcome) = timeout(JOIN_TIMEOUT, joining).await else {
            let reason = format!("no answer within {} s", JOIN_TIMEOUT.as_secs());
            let failure = |address| (address, reason.clone());
            return Ok(addresses.into_iter().map(failure).collect());
        };
        let outcome = outcome?;
        if outcome.contacted == 0 && !outcome.failures.is_empty() {
            return Ok(outcome.failures);
        }
        info!(addresses = addresses.join(" "), "joined a pool");
        Ok(Vec::new())
    }

    /// Sets the tags again when they are incomplete: the timeline's id is not known at the start, and other
    /// members can change the tags.
    async fn update_own_tags(&mut self, members: &[SerfMember]) -> Result<(), PoolStopped> {
        let wanted = own_tags(
            &self.advertised,
            self.role.timeline_id(),
            self.pool.advertise_addr(),
        );
        let own = members
            .iter()
            .find(|member| member.name == *self.pool.name());
        let is_set =
            |(tag, value): (&Name, &Name)| own.is_some_and(|own| own.tags.get(tag) == Some(value));
        if own.is_none() || wanted.0.iter().all(is_set) || self.has_warned_of_tags {
            return Ok(());
        }
        if let Err(error) = self.pool.change_tags(wanted, Vec::new()).await? {
            warn!(%error, "cannot set the tags by which other agents find this one: shorten serf.tags");
            self.has_warned_of_tags = true;
        }
        Ok(())
    }

    fn find_servers(&mut self, members: &[SerfMember]) {
        let servers: Vec<PoolServer> = members
            .iter()
            .filter(|member| member.name != *self.pool.name())
            .filter_map(tags::server)
            .collect();
        let own_timeline = self.role.timeline_id().map(tags::short_id);
        let Some(servers) = servers_of_one_timeline(servers, own_timeline.as_deref()) else {
            if !self.has_warned_of_timelines {
                warn!(
                    "the servers in the pool have different timelines; choose one: set peers.join to the \
                     peer address of a server, or set relay.servers"
                );
            }
            self.has_warned_of_timelines = true;
            return;
        };
        self.has_warned_of_timelines = false;
        self.servers.set_pool_servers(&servers);
        let mut peers = self.servers.configured_peers();
        peers.extend(servers.into_iter().map(|server| server.peer));
        match self.role.replica() {
            Some(replica) => replica.set_join_addresses(peers),
            None => self.servers.set_discovered_peers(peers),
        }
    }

    /// Joins members that the timeline knows and the pool does not. This brings all servers of a timeline into
    /// one pool, even if they found each other through peer addresses.
    async fn join_missing_members(&mut self, members: &[SerfMember]) -> Result<(), PoolStopped> {
        // A relay only needs one server in its pool. That server joins the other members.
        let is_served_relay = self.role.replica().is_none() && self.servers.pool_has_servers();
        if is_served_relay || !self.missing_members.is_due() {
            return Ok(());
        }
        let alive: BTreeSet<SocketAddr> = members
            .iter()
            .filter(|member| member.status == MemberStatus::Alive)
            .map(|member| member.addr)
            .collect();
        let missing = missing_servers(&self.role.members_on_timeline().await, &alive);
        for address in std::mem::take(&mut self.unreachable_members) {
            if !missing.contains(&address) {
                self.report.remove(&address);
            }
        }
        if missing.is_empty() {
            self.missing_members.back_off();
            return Ok(());
        }
        let failures = self.join(missing).await?;
        match failures.is_empty() {
            true => self.missing_members = RetryTimer::new(RETRY_DELAY),
            false => self.missing_members.back_off(),
        }
        for (address, reason) in failures {
            self.report.record_failure(&address, reason);
            self.unreachable_members.push(address);
        }
        Ok(())
    }
}

/// The servers with this agent's timeline, and those without one. If this agent has no timeline, that of the
/// servers counts; `None` if they have several.
fn servers_of_one_timeline(
    servers: Vec<PoolServer>,
    own_timeline: Option<&str>,
) -> Option<Vec<PoolServer>> {
    let timelines = servers
        .iter()
        .filter_map(|server| server.timeline.as_deref());
    let timelines: BTreeSet<&str> = timelines.collect();
    let chosen = match own_timeline {
        Some(own) => Some(own.to_owned()),
        None if timelines.len() > 1 => return None,
        None => timelines.first().map(|timeline| (*timeline).to_owned()),
    };
    let fits = |server: &PoolServer| server.timeline.is_none() || server.timeline == chosen;
    Some(servers.into_iter().filter(fits).collect())
}

/// The addresses of servers that are alive on the timeline, but not in the pool.
fn missing_servers(on_timeline: &[Member], alive: &BTreeSet<SocketAddr>) -> Vec<String> {
    on_timeline
        .iter()
        .filter(|member| member.status == "alive" && tags::is_server(&member.tags))
        .filter(|member| member.addr.parse().is_ok_and(|addr| !alive.contains(&addr)))
        .map(|member| member.addr.clone())
        .take(MISSING_MEMBERS_MAX)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_servers_of_one_timeline_are_used() {
        let server = |peer: &str, timeline: Option<&str>| PoolServer {
            peer: peer.to_owned(),
            http: None,
            timeline: timeline.map(str::to_owned),
        };
        let all = [
            server("a", Some("x")),
            server("b", Some("y")),
            server("c", None),
        ];
        for (servers, own_timeline, used) in [
            (&all[..], Some("x"), Some("ac")),
            (&all[..], Some("z"), Some("c")),
            (&all[..], None, None),
            (&all[1..], None, Some("bc")),
        ] {
            let found = servers_of_one_timeline(servers.to_vec(), own_timeline);
            let peers = found.map(|found| found.into_iter().map(|it| it.peer).collect::<String>());
            assert_eq!(peers.as_deref(), used);
        }
    }
}
