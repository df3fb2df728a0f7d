//! Converts the configuration to Serf's settings, and binds the ports.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;

use tidings_event_handlers::HandlerSpec;
use tidings_gossip::wire::serf::Tags;
use tidings_serf_agent::{AgentSockets, GoDuration, Plan, Settings};
use tidings_serf_node::PoolSockets;
use tidings_serf_rpc::LogBuffer;
use tracing::warn;

use crate::config::{Config, NodeConfig, PoolProfile, SerfConfig};
use crate::credentials::secret_file::read_serf_secrets;
use crate::error::{Port, StartError};
use crate::pool::event_clock::EventClock;
use crate::pool::tags;
use crate::process::reserved_port::bind_or_use_free_port;
use crate::roles::known_servers::MemberTrust;

/// Where the node stores its members and clocks, to rejoin its pool after a restart.
const SNAPSHOT_FILE: &str = "serf.snapshot";

/// A member that is ready to start: its ports are bound.
pub(crate) struct PoolPlan {
    pub(super) plan: Plan,
    pub(super) sockets: AgentSockets,
    /// Addresses to join.
    pub(super) seeds: Vec<String>,
    /// Whether events from before it joins are delivered.
    pub(super) replay: bool,
    pub(super) event_clock: EventClock,
    /// Address for gossip.
    bound: SocketAddr,
    /// Configured addresses that were in use, and replaced by free ports.
    pub(crate) unavailable: Vec<SocketAddr>,
}

impl PoolPlan {
    /// Reads the configuration and binds the ports. `None` if the pool is disabled.
    pub(crate) async fn make(
        config: &Config,
        data_dir: &Path,
    ) -> Result<Option<PoolPlan>, StartError> {
        if config.serf.bind.is_none() {
            return Ok(None);
        }

        let mut settings = serf_settings(config, data_dir)?;
        let secrets = read_serf_secrets(config)?;
        for warning in &secrets.warnings {
            warn!("{warning}");
        }
        settings.encrypt_key = secrets.encrypt_key.unwrap_or(settings.encrypt_key);
        settings.rpc_auth = secrets.rpc_auth.unwrap_or(settings.rpc_auth);
        let mut seeds = config.peers.join.clone();
        seeds.extend(
            settings
                .start_join
                .iter()
                .chain(&settings.retry_join)
                .cloned(),
        );
        let data_dir = data_dir.to_owned();
        // This reads files, and may resolve host names.
        let planned = tokio::task::spawn_blocking(move || {
            let snapshot = settings.snapshot_path.clone();
            let clock = EventClock::open(&data_dir)
                .and_then(|clock| match clock.write_to_snapshot(Path::new(&snapshot)) {
                    // The node learns the time from the other members.
                    Err(error) if error.kind() == io::ErrorKind::StorageFull => {
                        warn!(%error, path = snapshot, "cannot store the Lamport time of the last event");
                        Ok(clock)
                    }
                    written => written.map(|()| clock),
                })
                .map_err(|error| StartError::config(format!("cannot write in {}: {error}", data_dir.display())))?;
            let plan = settings.plan().map_err(StartError::config)?;
            Ok::<_, StartError>((plan, clock))
        });
        let (mut plan, event_clock) = planned.await.map_err(StartError::config)??;

        // A node that received events before only gets those that it missed.
        let replay = plan.settings.replay_on_join || event_clock.has_events();
        let mut unavailable = Vec::new();
        let serf = &config.serf;
        let unbound = Port::Gossip.error(plan.pool.bind);
        let pool = bind_or_use_free_port(
            plan.pool.bind,
            serf.free_port_when_taken,
            PoolSockets::bind,
            &mut unavailable,
        );
        let pool = pool.map_err(unbound)?;
        let rpc = match serf.rpc_addr {
            None => None,
            Some(_) => {
                let address = &plan.settings.rpc_addr;
                let wanted: SocketAddr = address.parse().map_err(|_| {
                    StartError::config(format!(
                        "serf.rpc_addr is \"{address}\"; it must be an IP address and a port"
                    ))
                })?;
                let listen = |address| TcpListener::bind(address);
                let rpc = bind_or_use_free_port(
                    wanted,
                    serf.free_rpc_port_when_taken,
                    listen,
                    &mut unavailable,
                );
                Some(rpc.map_err(Port::SerfRpc.error(wanted))?)
            }
        };
        let bound = pool.udp.local_addr().map_err(unbound)?;
        plan.pool.bind = bound;
        let sockets = AgentSockets { pool, rpc };
        if serf.config_file.is_some() {
            // The other configurations were checked when they were loaded.
            for sentence in sockets.open_ports(&plan) {
                warn!("{sentence}");
            }
        }
        Ok(Some(PoolPlan {
            plan,
            sockets,
            seeds,
            replay,
            event_clock,
            bound,
            unavailable,
        }))
    }

    /// How far a relay trusts members that say they are servers.
    pub(crate) fn trust(&self, has_token: bool, has_certificate: bool) -> MemberTrust {
        let pool = &self.plan.pool;
        let has_key = !pool.keys.is_empty() || pool.keyring_file.is_some();
        match (has_token && !has_key, has_certificate) {
            (false, _) => MemberTrust::Full,
            (true, true) => MemberTrust::WithCertificate,
            (true, false) => MemberTrust::None,
        }
    }

    /// Whether the member at this address has a server in its pool.
    pub(crate) async fn has_server(&self, address: &str) -> io::Result<bool> {
        let members = self.plan.pool.list_members(address).await?;
        Ok(members.iter().any(tags::is_living_server))
    }

    /// Sets the log that the `serf` command shows.
    pub(crate) fn with_log(mut self, log: LogBuffer) -> PoolPlan {
        self.plan.log = log;
        self
    }

    /// The address at which other members reach the node, as far as it is known before the start.
    pub(super) fn advertised(&self) -> SocketAddr {
        let advertised = self.plan.pool.advertise.unwrap_or(self.bound);
        match advertised.port() {
            0 => SocketAddr::new(advertised.ip(), self.bound.port()),
            _ => advertised,
        }
    }
}

/// The settings of the pool that a reload applies.
pub(crate) struct ReloadableSettings {
    pub(super) handlers: Vec<HandlerSpec>,
    pub(super) tags: Tags,
}

/// Reads the settings that a reload applies.
pub(crate) fn reloadable_settings(config: &Config) -> Result<ReloadableSettings, StartError> {
    let mut settings = serf_settings(config, Path::new(""))?;
    if !settings.role.is_empty() {
        settings
            .tags
            .insert("role".to_owned(), settings.role.clone());
    }
    let handlers = settings.event_handlers.iter().map(|text| text.parse());
    let handlers = handlers.collect::<Result<_, tidings_event_handlers::HandlerSpecError>>();
    let tags = settings.tags.iter();
    Ok(ReloadableSettings {
        handlers: handlers.map_err(StartError::config)?,
        tags: Tags(
            tags.map(|(tag, value)| (tag.as_str().into(), value.as_str().into()))
                .collect(),
        ),
    })
}

/// Converts the configuration to Serf's settings. It overrides those of `serf.config_file`.
fn serf_settings(config: &Config, data_dir: &Path) -> Result<Settings, StartError> {
    let (serf, default) = (&config.serf, SerfConfig::default());
    let file = serf.config_file.as_ref();
    let mut settings = match file {
        Some(file) => Settings::read(std::slice::from_ref(file)).map_err(StartError::config)?,
        None => Settings::default(),
    };
    // A setting that is left at its default does not override the file.
    if let Some(bind) = serf
        .bind
        .filter(|_| file.is_none() || serf.bind != default.bind)
    {
        settings.bind = bind.to_string();
    }
    let rpc_addr = serf.rpc_addr;
    if let Some(rpc_addr) = rpc_addr.filter(|_| file.is_none() || rpc_addr != default.rpc_addr) {
        settings.rpc_addr = rpc_addr.to_string();
    }
    if settings.node_name.is_empty() || config.node.name != NodeConfig::default().name {
        settings.node_name.clone_from(&config.node.name);
    }
    if settings.snapshot_path.is_empty() {
        settings.snapshot_path = data_dir.join(SNAPSHOT_FILE).display().to_string();
    }
    let tags = serf.tags.iter().filter_map(|tag| tag.split_once('='));
    settings
        .tags
        .extend(tags.map(|(tag, value)| (tag.to_owned(), value.to_owned())));
    settings
        .event_handlers
        .extend(serf.event_handlers.iter().cloned());
    match serf.profile {
        PoolProfile::Lan => {}
        PoolProfile::Wan => settings.profile = "wan".to_owned(),
        PoolProfile::Local => settings.profile = "local".to_owned(),
    }
    settings.replay_on_join |= serf.replay_on_join;
    settings.rejoin_after_leave |= serf.rejoin_after_leave;
    let keyring_file = serf
        .keyring_file
        .as_ref()
        .map(|path| path.display().to_string());
    for (given, setting) in [
        (&serf.advertise, &mut settings.advertise),
        (&serf.encrypt_key, &mut settings.encrypt_key),
        (&keyring_file, &mut settings.keyring_file),
        (&serf.rpc_auth, &mut settings.rpc_auth),
        (&serf.discover, &mut settings.discover),
        (&serf.interface, &mut settings.interface),
    ] {
        if let Some(given) = given {
            setting.clone_from(given);
        }
    }
    for (given, setting) in [
        (serf.reconnect_interval, &mut settings.reconnect_interval),
        (serf.reconnect_timeout, &mut settings.reconnect_timeout),
        (serf.tombstone_timeout, &mut settings.tombstone_timeout),
    ] {
        *setting = given.map(GoDuration).or(*setting);
    }
    for (given, setting) in [
        (
            serf.user_event_size_limit,
            &mut settings.user_event_size_limit,
        ),
        (serf.query_size_limit, &mut settings.query_size_limit),
        (
            serf.query_response_size_limit,
            &mut settings.query_response_size_limit,
        ),
    ] {
        *setting = given
            .and_then(|bytes| i64::try_from(bytes).ok())
            .unwrap_or(*setting);
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changed_settings_override_the_serf_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("serf.json");
        let text = r#"{"bind":"127.0.0.9:5000","rpc_addr":"127.0.0.9:5001","node_name":"old",
            "tags":{"role":"db","dc":"east"},"event_handlers":["a.sh"],"profile":"wan"}"#;
        std::fs::write(&file, text).unwrap();
        let mut config = Config::default();
        config.serf.config_file = Some(file);
        let read = |config: &Config| serf_settings(config, Path::new("/d")).unwrap();
        let found = read(&config);
        assert_eq!(
            (&*found.bind, &*found.rpc_addr),
            ("127.0.0.9:5000", "127.0.0.9:5001")
        );
        assert_eq!((&*found.node_name, &*found.profile), ("old", "wan"));
        assert_eq!(found.snapshot_path, "/d/serf.snapshot");

        config.node.name = "new".to_owned();
        config.serf.bind = Some("127.0.0.1:0".parse().unwrap());
        config.serf.tags = vec!["role=web".to_owned()];
        config.serf.event_handlers = vec!["user=b.sh".to_owned()];
        let found = read(&config);
        assert_eq!((&*found.bind, &*found.node_name), ("127.0.0.1:0", "new"));
        let tags: Vec<_> = found
            .tags
            .iter()
            .map(|(tag, value)| format!("{tag}={value}"))
            .collect();
        assert_eq!(tags, ["dc=east", "role=web"]);
        assert_eq!(found.event_handlers, ["a.sh", "user=b.sh"]);
    }

    #[test]
    fn free_port_replaces_a_port_in_use_only_if_allowed() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = taken.local_addr().unwrap();
        let bind = |address| TcpListener::bind(address);
        let mut unavailable = Vec::new();
        assert!(bind_or_use_free_port(address, false, bind, &mut unavailable).is_err());
        let other = bind_or_use_free_port(address, true, bind, &mut unavailable).unwrap();
        assert_ne!(other.local_addr().unwrap(), address);
        assert_eq!(unavailable, [address]);
    }
}
