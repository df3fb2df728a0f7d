//! Turns the JSON of an object into the payload of its event. The frequent kinds are not decoded into a tree.

mod addresses;
mod controller_noise;
pub(crate) mod edit;
pub(crate) mod event_type;
pub(crate) mod failed_run;
pub(crate) mod json;
pub(crate) mod judge;
pub(crate) mod lineage;
mod pod_status;
mod quota;
pub(crate) mod record;
pub(crate) mod reducer;
mod status;
pub(crate) mod steps;
pub(crate) mod telling_line;
mod workload;

#[cfg(test)]
mod tests;
