//! The three tiers of the history with real object stores: SeaweedFS, and Garage as a second opinion.

#[path = "archive/answers.rs"]
mod answers;
#[path = "archive/contract.rs"]
mod contract;
#[path = "archive/credentials.rs"]
mod credentials;
#[path = "archive/damage.rs"]
mod damage;
#[path = "archive/engines.rs"]
mod engines;
#[path = "archive/lost_cluster.rs"]
mod lost_cluster;
#[path = "archive/objects.rs"]
mod objects;
#[path = "archive/outages.rs"]
mod outages;
#[path = "archive/proxy.rs"]
mod proxy;
#[path = "archive/published.rs"]
mod published;
#[path = "archive/readers.rs"]
mod readers;
#[expect(dead_code, reason = "these tests need only a webhook that accepts")]
#[path = "delivery/receiver.rs"]
mod receiver;
#[path = "archive/servers.rs"]
mod servers;
#[path = "archive/uploads.rs"]
mod uploads;
