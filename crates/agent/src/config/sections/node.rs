use std::fmt;
use std::path::PathBuf;

use tidings_settings::{InvalidValue, RawValue, Text, ValueFormat, parse_path, section};

use crate::released::installation::Installation;

section! {
    /// Name and data directory of this agent.
    #[section(node)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct NodeConfig {
        /// Name of this node. Events that are published without a `Node` get this name. 1 to 128
        /// characters of `A-Z a-z 0-9 . _ -`. The default is the host's name.
        #[setting(NodeName, flag("--node"))]
        name: String = host_name(),
        /// Directory for all stored data. The agent creates it if it does not exist. Only one agent
        /// can use a directory: a second one does not start.
        #[setting(Directory, flag("--data-dir"))]
        data_dir: DataDir = DataDir::At(PathBuf::from(DATA_DIR_DEFAULT)),
    }
    other_fields {
        /// Which release created that directory.
        installation: Installation,
        /// The commit that the program was built from. The program sets it, so that a commit recompiles no library.
        commit: Option<&'static str>,
    }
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
const NODE_NAME_BYTES_MAX: usize = 128;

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
fn is_node_name_char(c: char) -> bool {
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

/// The name of a node.
struct NodeName;

/// The path of a directory.
struct Directory;

impl ValueFormat<String> for NodeName {
    fn parse(&self, raw: &RawValue) -> Result<String, InvalidValue> {
        let problem = match raw.text() {
            None => format!("is {raw}"),
            Some("") => "is empty".to_owned(),
            Some(name) if name.len() > NODE_NAME_BYTES_MAX => {
                format!("is {} bytes long", name.len())
            }
            Some(name) => match name.chars().find(|c| !is_node_name_char(*c)) {
                Some(c) => format!("is {name:?}, which contains {c:?}"),
                None => return Ok(name.to_owned()),
            },
        };
        Err(InvalidValue::Other(format!(
            "{problem}; it must be 1 to {NODE_NAME_BYTES_MAX} characters of A-Z a-z 0-9 . _ -"
        )))
    }

    fn to_toml(&self, value: &String) -> String {
        Text.to_toml(value)
    }

    fn accepted_values(&self) -> String {
        "text".to_owned()
    }
}

impl ValueFormat<DataDir> for Directory {
    fn parse(&self, raw: &RawValue) -> Result<DataDir, InvalidValue> {
        parse_path(raw, "a directory, such as \"/var/lib/tidings\"").map(DataDir::At)
    }

    /// A temporary directory cannot be configured in a file: it has no TOML.
    fn to_toml(&self, value: &DataDir) -> String {
        match value {
            DataDir::At(path) => Text.to_toml(&path.display().to_string()),
            DataDir::Temporary => Text.to_toml(&String::new()),
        }
    }

    fn accepted_values(&self) -> String {
        "directory".to_owned()
    }
}
