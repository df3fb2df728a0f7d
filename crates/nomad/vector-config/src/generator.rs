use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Contents of files by their names in the output directory.
pub type Files = BTreeMap<String, Vec<u8>>;

/// Generates Vector's configuration for tasks.
#[derive(Clone, Debug)]
pub struct Generator {
    /// Nomad's directory for allocations, as Vector sees it.
    pub alloc_dir: PathBuf,
    /// The output directory, as Vector sees it.
    pub out_dir: PathBuf,
    /// Structure of the configuration.
    pub layout: Layout,
    /// File format.
    pub format: ConfigFormat,
    /// Whether to add the field `stream` with `stdout` or `stderr`.
    pub with_stream: bool,
    /// The allocation in which the collector runs. Its logs are excluded.
    pub own_alloc: Option<String>,
    /// Longest line, in bytes. Vector drops longer ones.
    pub max_line_bytes: usize,
    /// For the table layouts: a directory with a link to the log directory of each allocation, as Vector sees it. Vector
    /// reads only these. `None`: it reads all in `alloc_dir`.
    pub links_dir: Option<PathBuf>,
    /// Whether the operator's templates may contain sinks for single tasks.
    pub has_templates: bool,
}

/// Structure of the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Layout {
    /// A source and a transform for each task. Vector changes its topology with each task.
    #[default]
    PerTask,
    /// One source for most tasks, with an enrichment table.
    Table(TableKind),
}

/// Type of the enrichment table.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TableKind {
    /// A CSV file. Vector loads it when it reloads its configuration.
    #[default]
    Csv,
    /// A table in Vector's memory, which is updated without a reload. Requires Vector 0.49.
    Memory,
}

/// File format of the configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConfigFormat {
    /// TOML, in `nomad.toml`.
    #[default]
    Toml,
    /// YAML, in `nomad.yaml`.
    Yaml,
}
