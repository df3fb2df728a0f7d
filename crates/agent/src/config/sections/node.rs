use std::fmt;
use std::path::PathBuf;

use crate::config::Installation;
use crate::config::formats::{Directory, NodeName};
use crate::config::setting::{Field, Section, Setting};

/// `[node]`: name and data directory of the agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeConfig {
    /// Name of this node, and default `Node` of events. 1 to 128 characters of `A-Z a-z 0-9 . _ -`.
    pub name: String,
    /// Directory for all stored data.
    pub data_dir: DataDir,
    /// Which release created that directory. No setting controls this.
    pub installation: Installation,
}

/// The data directory of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataDir {
    /// This directory. The agent creates it if it does not exist.
    At(PathBuf),
    /// A new temporary directory, removed at a clean exit. Only `--dev` selects it.
    Temporary,
}

/// The data directory of an agent that is not configured otherwise.
pub const DATA_DIR_DEFAULT: &str = "/var/lib/tidings";

/// Longest node name, as in Serf (`serf/config.go` NodeName).
pub(in crate::config) const NODE_NAME_BYTES_MAX: usize = 128;

impl Default for NodeConfig {
    fn default() -> NodeConfig {
        NodeConfig {
            name: host_name(),
            data_dir: DataDir::At(PathBuf::from(DATA_DIR_DEFAULT)),
            installation: Installation::default(),
        }
    }
}

/// The host's name as a node name: `-` replaces invalid characters. `tidings` if the host has no name.
fn host_name() -> String {
    let uname = rustix::system::uname();
    let name: String = uname
        .nodename()
        .to_string_lossy()
        .chars()
        .take(NODE_NAME_BYTES_MAX)
        .map(|c| if is_node_name_char(c) { c } else { '-' })
        .collect();
    if name.is_empty() {
        "tidings".to_owned()
    } else {
        name
    }
}

/// Whether a node name may contain this character.
pub(in crate::config) fn is_node_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-')
}

impl fmt::Display for DataDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DataDir::At(path) => path.display().fmt(f),
            DataDir::Temporary => f.write_str("a new temporary directory"),
        }
    }
}

pub(super) static SECTION: Section = Section {
    name: "node",
    description: "Name and data directory of this agent.",
    settings: &[
        Setting::new(
            "node.name",
            &Field::new(|c| &mut c.node.name, NodeName),
            "Name of this node. Events that are published without a `Node` get this name. 1 to \
             128 characters of `A-Z a-z 0-9 . _ -`. The default is the host's name.",
        )
        .flag("--node"),
        Setting::new(
            "node.data_dir",
            &Field::new(|c| &mut c.node.data_dir, Directory),
            "Directory for all stored data. The agent creates it if it does not exist. Only one \
             agent can use a directory: a second one does not start.",
        )
        .flag("--data-dir"),
    ],
};
