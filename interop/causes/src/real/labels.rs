//! What was done to a live cluster.

use serde::Deserialize;
use tidings_api_types::incidents::Incident;
use tidings_encoding::Timestamp;

#[derive(Deserialize)]
pub struct Labels {
    pub system: System,
    /// When tidings began to follow the cluster.
    pub started: Timestamp,
    pub ended: Timestamp,
    /// What was not recorded or not played.
    pub gaps: Vec<String>,
    pub faults: Vec<Fault>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum System {
    Kubernetes,
    Nomad,
}

#[derive(Deserialize)]
pub struct Fault {
    /// Also the name of its namespace.
    pub name: String,
    /// The nodes that only this fault uses.
    pub nodes: Vec<String>,
    /// Whether it was written after the rules.
    #[serde(default)]
    pub held_out: bool,
    pub began: Timestamp,
    /// When the system's own command line first showed a failure.
    pub visible: Option<Timestamp>,
    pub repaired: Timestamp,
}

impl Fault {
    /// Whether an incident lists an object of this fault.
    pub fn is_in(&self, incident: &Incident) -> bool {
        let mut objects = incident.objects.iter().map(|it| &it.object);
        objects.any(|it| {
            it.namespace == self.name || (it.namespace.is_empty() && self.nodes.contains(&it.name))
        })
    }
}
