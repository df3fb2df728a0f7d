//! What the model knows about an event: enough to evaluate every query, in a few bytes.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Jobs of each team. Both teams use the same names.
pub const JOBS: usize = 1_000;

/// The owner of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Team {
    /// Reads, publishes and writes in the namespace `shop`.
    Shop,
    /// The same in the namespace `data`, and reads events about nodes.
    Data,
    /// Has the policy `management`, and publishes events about nodes and volumes.
    Platform,
}

/// The topic of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Topic {
    /// Alerts of a monitoring system.
    Alert,
    /// Nomad's allocations.
    Allocation,
    /// Connections to GlusterFS bricks.
    Client,
    /// Nomad's deployments.
    Deployment,
    /// Nomad's evaluations.
    Evaluation,
    /// Nomad's jobs.
    Job,
    /// Kubernetes' Deployments.
    KubeDeployment,
    /// Kubernetes' Events.
    KubeEvent,
    /// Kubernetes' Pods.
    KubePod,
    /// Kubernetes' ReplicaSets.
    KubeReplicaSet,
    /// Nomad's nodes.
    Node,
    /// Entries of the state.
    Service,
}

/// What searches and filters look for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Detail {
    /// Nothing special.
    #[default]
    None,
    /// An allocation that failed with "OOM Killed".
    OutOfMemory,
    /// An allocation that failed with "connection refused".
    ConnectionRefused,
    /// A node whose status is `down`.
    NodeDown,
    /// A Pod whose image cannot be pulled, or the failure of its rollout.
    ImageMissing,
    /// An Event of Kubernetes with the type `Warning`.
    WarningEvent,
    /// An alert with [`RARE_WORD`].
    RareWord,
    /// The version of a job.
    Version(u16),
}

/// Occurs in about one of 20,000 events.
pub const RARE_WORD: &str = "wombat";

/// What an event is about.
#[derive(Clone, Copy, Debug)]
pub struct Fact {
    /// The team whose token publishes the event.
    pub publisher: Team,
    /// Its `Topic`.
    pub topic: Topic,
    /// Its `Type`.
    pub kind: &'static str,
    /// The job that the key or a filter key names.
    pub job: Option<u16>,
    /// The node that the payload names.
    pub node: Option<u16>,
    /// What searches and filters look for.
    pub detail: Detail,
    /// Seconds since 1970.
    pub time: u32,
    /// See [`digest`].
    pub digest: u64,
}

impl Team {
    /// Every team.
    pub const ALL: [Team; 3] = [Team::Shop, Team::Data, Team::Platform];

    /// The namespace of its jobs and entries.
    pub fn namespace(self) -> &'static str {
        match self {
            Team::Shop => "shop",
            Team::Data => "data",
            Team::Platform => "default",
        }
    }

    /// Its share of a cluster's events.
    pub fn share_of(self, events: u64) -> u64 {
        let of_a_team = events * 45 / 100;
        match self {
            Team::Platform => events - 2 * of_a_team,
            _ => of_a_team,
        }
    }

    /// Whether its policy permits reading this event.
    pub fn may_read(self, fact: &Fact) -> bool {
        self == Team::Platform
            || self == fact.publisher
            || (self, fact.topic) == (Team::Data, Topic::Node)
    }
}

impl Topic {
    /// Every topic.
    pub const ALL: [Topic; 12] = [
        Topic::Alert,
        Topic::Allocation,
        Topic::Client,
        Topic::Deployment,
        Topic::Evaluation,
        Topic::Job,
        Topic::KubeDeployment,
        Topic::KubeEvent,
        Topic::KubePod,
        Topic::KubeReplicaSet,
        Topic::Node,
        Topic::Service,
    ];

    /// The value of `Topic`.
    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

impl Fact {
    /// The value of `Namespace`.
    pub fn namespace(&self) -> &'static str {
        match self.topic {
            Topic::Node => "",
            _ => self.publisher.namespace(),
        }
    }
}

/// No name is a part of another one, so a search for it finds exactly the events of this job.
pub fn job_name(job: u16) -> String {
    const ROLES: [&str; 5] = ["api", "worker", "cache", "cron", "gateway"];
    format!("{}-j{job:04}", ROLES[usize::from(job) % ROLES.len()])
}

/// No name is a part of another one.
pub fn node_name(node: u16) -> String {
    format!("node-{node:03}")
}

/// Identifies the content of an event.
pub fn digest(topic: &str, namespace: &str, key: &str, payload: &str) -> u64 {
    let texts = [topic, namespace, key, payload].into_iter();
    texts.fold(0, |seed, text| xxh3_64_with_seed(text.as_bytes(), seed))
}
