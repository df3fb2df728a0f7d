//! What tidings knows about causes in Kubernetes. It reads the payloads that the follower has stored.
//!
//! - `names` finds the objects of a label or a host name.
//! - `health` reads the symptoms in Pods, workloads and Events. A Pod counts for its workload.
//! - `vitals/` decides which of them need an incident, and how soon.
//! - `relations/` has what an object depends on.
//! - `effects/` judges changes, and checks what can be checked: selectors, ports, references and policies.

mod effects;
mod health;
mod kinds;
mod names;
mod relations;
mod rules;
mod selector;
mod spec;
mod status;
mod vitals;

pub use rules::KubernetesRules;
