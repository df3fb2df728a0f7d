//! `cargo xtask generate` writes this folder.

/// The text of each file. Two files must not have a rule for the same topic and type.
pub const FILES: &[&str] = &[
    include_str!("../tidings.json"),
    include_str!("gluster.json"),
    include_str!("inbound-mapping.json"),
    include_str!("kubernetes-follower.json"),
    include_str!("nomad-follower.json"),
    include_str!("serf-recorder.json"),
];
