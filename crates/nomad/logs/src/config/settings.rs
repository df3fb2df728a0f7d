use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_nomad_client::Config as NomadConfig;
use tidings_text::secret_url::SecretUrl;
use tidings_vector_config::{CollectionRules, ConfigFormat, OptionalField, TableKind};

use super::direct::DirectConfig;
use super::time_span::TimeSpan;
use crate::Error;
use crate::last_lines::LastLinesConfig;
use crate::line_time::LineTime;

const DELETED_BYTES_DEFAULT: u64 = 1 << 30;

// The doc comments of the settings become docs/reference/logs-reference.md.
/// The general settings of the collector.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Nomad's directory for allocations on this node: `<data_dir>/alloc`.
    pub alloc_dir: PathBuf,
    /// `alloc_dir` as Vector sees it, if Vector runs in a container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alloc_dir_in_vector: Option<PathBuf>,
    /// Directory for Vector's configuration. Without it, Vector is not used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub out: Option<PathBuf>,
    /// Directory for the collector's own state. Each collector needs a directory of its own.
    pub data_dir: PathBuf,
    /// [Structure](../guides/logs.md#layouts) of Vector's configuration: `per-task`, `table` or `table-memory`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub layout: Layout,
    /// File format of Vector's configuration: `toml` or `yaml`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub format: ConfigFormat,
    /// Shortest time for which a finished task stays in the configuration.
    pub remove_delay: TimeSpan,
    /// How long the files of a finished task must stay unchanged before the collector assumes that Vector has read
    /// them. It applies only without `vector_data_dir`, whose checkpoints show what Vector has read.
    pub quiet: TimeSpan,
    /// How often the collector lists all allocations, in addition to following Nomad's events. If it cannot follow the
    /// events, it lists the allocations after every change, which puts more load on Nomad.
    pub refresh: TimeSpan,
    /// Shortest time between two changes of Vector's configuration. With `--watch-config`, Vector reloads only after
    /// its files have stayed unchanged for a second. For a shorter interval, set `vector_pid_file`.
    pub write_interval: TimeSpan,
    /// Vector's `data_dir`, which contains its checkpoints.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vector_data_dir: Option<PathBuf>,
    /// Runs `vector validate` before each change, if Vector is installed on this machine.
    pub check: bool,
    /// Your own configuration files of Vector, which `check` validates together with the generated ones.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub vector_config: Vec<PathBuf>,
    /// File with the process ID of Vector, which receives SIGHUP after each change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vector_pid_file: Option<PathBuf>,
    /// Directory with [templates](../guides/logs.md#templates) for additional files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub templates: Option<PathBuf>,
    /// Listen address for `/health` and `/metrics`. Without it, no port is opened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub listen: Option<String>,
    /// Allows an address in `listen` that other machines can reach.
    pub listen_insecure: bool,
    /// Addresses of Nomad, separated by commas. By default `NOMAD_ADDR`, or Nomad's API socket in a task with a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub nomad_addr: Option<SecretUrl>,
    /// File with the token for Nomad, in place of `NOMAD_TOKEN`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nomad_token_file: Option<PathBuf>,
    /// Address of a tidings agent that [follows Nomad](../guides/nomad.md), so that all nodes share one stream from Nomad. The
    /// collector sends it the token for Nomad.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub events_from: Option<SecretUrl>,
    /// Patterns for the namespaces whose tasks are collected: `team-*` includes namespaces, and `!team-a` excludes one.
    /// With an empty list, all namespaces are collected.
    pub namespaces: Vec<String>,
    /// Patterns for job IDs, as in `namespaces`.
    pub jobs: Vec<String>,
    /// Patterns for task drivers, as in `namespaces`.
    pub drivers: Vec<String>,
    /// Collects only tasks with `logs_enabled = "true"` in their `meta`.
    pub opt_in: bool,
    /// Optional fields of each line: `stream`, `job_type`, `job_version`, `parent_job`, `parent_job_name` (another name
    /// for `parent_job`), `datacenter`, `node_id`, `alloc_name`, `alloc_index`, `driver`, `tags` (of the task's
    /// services).
    #[cfg_attr(test, schemars(with = "Vec<String>"))]
    pub fields: Vec<OptionalField>,
    /// Keys of the job's `meta` to add, as `.nomad.meta.KEY`. Variables such as `${NOMAD_ALLOC_INDEX}` are replaced.
    pub meta: Vec<String>,
    /// Longest line that Vector reads, in bytes. It drops longer ones.
    pub max_line_bytes: usize,
    /// Without Vector: the format of [the time in a line](../guides/logs.md#times-of-lines), for tasks without
    /// `logs_time_format`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_format: Option<String>,
    /// A regular expression that finds the time for `time_format` in a line.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_pattern: Option<String>,
    /// Without Vector: total size of deleted files that stay open until the target has accepted them. They still use
    /// disk space.
    pub max_deleted_bytes: u64,
    /// Where the collector publishes its events about [lost lines](../guides/logs.md#lost-lines) and about the last
    /// lines of failed tasks. The value is a list of addresses of tidings agents, separated by commas, or the absolute
    /// path of an [events socket](../guides/events-socket.md). By default, the collector uses the agent that runs it,
    /// or else the one in `events_from`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub gaps_to: Option<SecretUrl>,
    /// File with the token for `gaps_to`, in place of `TIDINGS_TOKEN`. Variables such as `TIDINGS_CACERT` apply too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gaps_token_file: Option<PathBuf>,
    /// Lowest level that `tidings logs run` logs: `error`, `warn`, `info`, `debug` or `trace`.
    #[cfg_attr(test, schemars(with = "String"))]
    pub log_level: LogLevel,
    /// The collector's own allocation, whose logs are excluded. By default `NOMAD_ALLOC_ID`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub own_alloc: Option<String>,
    /// The node whose tasks are collected, if `nomad_addr` is not an agent of this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<String>,
    /// Ships the logs without Vector.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(skip))]
    pub direct: Option<DirectConfig>,
    /// Publishes the last lines of tasks that fail.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(skip))]
    pub last_lines: Option<LastLinesConfig>,
}

/// A configuration file. Other tables are ignored.
#[derive(Deserialize)]
struct ConfigFile {
    #[serde(default)]
    logs: Config,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            alloc_dir: "/opt/nomad/data/alloc".into(),
            alloc_dir_in_vector: None,
            out: None,
            data_dir: "/var/lib/tidings/logs".into(),
            layout: Layout::PerTask,
            format: ConfigFormat::Toml,
            remove_delay: TimeSpan(Duration::from_secs(60)),
            quiet: TimeSpan(Duration::from_secs(30)),
            refresh: TimeSpan(Duration::from_secs(30)),
            write_interval: TimeSpan(Duration::from_millis(1200)),
            vector_data_dir: None,
            check: false,
            vector_config: Vec::new(),
            vector_pid_file: None,
            templates: None,
            listen: None,
            listen_insecure: false,
            nomad_addr: None,
            nomad_token_file: None,
            events_from: None,
            namespaces: Vec::new(),
            jobs: Vec::new(),
            drivers: Vec::new(),
            opt_in: false,
            fields: vec![OptionalField::Stream],
            meta: Vec::new(),
            max_line_bytes: 1 << 20,
            time_format: None,
            time_pattern: None,
            max_deleted_bytes: DELETED_BYTES_DEFAULT,
            gaps_to: None,
            gaps_token_file: None,
            log_level: LogLevel::Info,
            own_alloc: None,
            node_id: None,
            direct: None,
            last_lines: None,
        }
    }
}

impl Config {
    /// Parses the table `[logs]` of a configuration file.
    ///
    /// # Errors
    /// If the TOML is invalid or has an unknown key.
    pub fn parse(text: &str) -> Result<Config, Error> {
        let file = toml::from_str::<ConfigFile>(text);
        Ok(file.map_err(|error| Error::config(text, &error))?.logs)
    }

    /// Serializes the table `[logs]`, without its heading.
    ///
    /// # Errors
    /// If a path is not UTF-8.
    pub fn to_toml(&self) -> Result<String, Error> {
        toml::to_string(self).map_err(|error| Error::Settings(error.to_string()))
    }

    /// The addresses and credentials for Nomad, from this configuration and from Nomad's own environment variables.
    ///
    /// # Errors
    /// If an address is invalid.
    pub fn nomad(&self) -> Result<NomadConfig, Error> {
        let mut nomad = NomadConfig::from_env()?;
        if let Some(addresses) = &self.nomad_addr {
            nomad.addresses = tidings_nomad_client::Address::parse_list(addresses.reveal())?;
        }
        if self.nomad_token_file.is_some() {
            nomad.token_file.clone_from(&self.nomad_token_file);
        }
        Ok(nomad)
    }

    /// Makes all paths absolute. Vector has another working directory.
    pub(crate) fn make_absolute(&mut self) -> Result<(), Error> {
        let optional = [
            &mut self.out,
            &mut self.vector_data_dir,
            &mut self.templates,
        ];
        let paths = [&mut self.alloc_dir, &mut self.data_dir].into_iter();
        let paths = paths.chain(optional.into_iter().flatten());
        for path in paths.chain(&mut self.vector_config) {
            *path = std::path::absolute(&*path).map_err(Error::file("find", path))?;
        }
        Ok(())
    }

    /// Whether the collector can have events for a timeline: about lost lines, or with the last lines of a task.
    pub fn publishes_events(&self) -> bool {
        self.direct.is_some() || self.last_lines.is_some()
    }

    /// Refuses the settings for shipping without Vector if they are invalid or would have no effect.
    pub(crate) fn check_direct_settings(&self) -> Result<(), Error> {
        let refused = |text: String| Err(Error::Settings(text));
        let settings = [
            ("time_format", self.time_format.is_some()),
            ("time_pattern", self.time_pattern.is_some()),
            (
                "gaps_to",
                self.gaps_to.is_some() && !self.publishes_events(),
            ),
            (
                "gaps_token_file",
                self.gaps_token_file.is_some() && !self.publishes_events(),
            ),
            (
                "max_deleted_bytes",
                self.max_deleted_bytes != DELETED_BYTES_DEFAULT,
            ),
        ];
        if let Some((name, _)) = settings.iter().find(|it| it.1 && self.direct.is_none()) {
            return refused(format!(
                "{name} has no effect with Vector; remove it, or add [logs.direct]"
            ));
        }
        match (&self.time_format, self.time_pattern.as_deref()) {
            (None, None) => Ok(()),
            (None, Some(_)) => refused("time_pattern needs time_format".to_owned()),
            (Some(format), pattern) => match LineTime::new(format, pattern) {
                Ok(_) => Ok(()),
                Err(error) => refused(format!("invalid time_format or time_pattern: {error}")),
            },
        }
    }

    pub(crate) fn rules(&self) -> CollectionRules {
        CollectionRules {
            namespaces: self.namespaces.clone(),
            jobs: self.jobs.clone(),
            drivers: self.drivers.clone(),
            opt_in: self.opt_in,
            own_alloc: self.own_alloc.clone(),
            fields: self.fields.clone(),
            meta: self.meta.clone(),
        }
    }
}

/// Lowest level that is logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the names say it")]
pub enum LogLevel {
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

/// Structure of Vector's configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Layout {
    /// A source and a transform for each task.
    #[default]
    PerTask,
    /// One source for most tasks, with an enrichment table in a CSV file.
    Table,
    /// One source for most tasks, with an enrichment table in Vector's memory. Requires Vector 0.49.
    TableMemory,
}

impl From<Layout> for tidings_vector_config::Layout {
    fn from(layout: Layout) -> Self {
        match layout {
            Layout::PerTask => tidings_vector_config::Layout::PerTask,
            Layout::Table => tidings_vector_config::Layout::Table(TableKind::Csv),
            Layout::TableMemory => tidings_vector_config::Layout::Table(TableKind::Memory),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn logs_table_parses_and_rejects_invalid_values() {
        let config = Config::parse(
            "[http]\naddress = 'x'\n[logs]\nout = '/etc/vector/nomad'\nlayout = 'table-memory'\n\
             remove_delay = '5m'\nfields = ['job_type']\n",
        )
        .unwrap();
        assert_eq!(config.layout, Layout::TableMemory);
        assert_eq!(config.remove_delay.0, Duration::from_secs(300));
        let error = Config::parse("[logs]\nremove_delay = 'soon'").unwrap_err();
        assert!(format!("{:?}", error).contains("30s"));
        assert!(Config::parse("[logs]\nremov_delay = '5m'").is_err());
    }

    #[test]
    fn error_in_the_configuration_names_its_line_without_quoting_it() {
        let error = Config::parse("[logs]\ntoken = 'hush").unwrap_err();
        assert!(error.to_string().contains("line 2"), "{error}");
        assert!(!format!("{error:?}").contains("hush"), "{error:?}");
    }

    #[test]
    fn default_configuration_survives_serialization() {
        let text = toml::to_string(&Config::default()).unwrap();
        let parsed = Config::parse(&format!("[logs]\n{text}")).unwrap();
        assert_eq!(toml::to_string(&parsed).unwrap(), text);
    }

    #[test]
    fn relative_paths_become_absolute() {
        let mut config = Config {
            out: Some("out".into()),
            alloc_dir: "alloc".into(),
            ..Config::default()
        };
        config.make_absolute().unwrap();
        let folder = std::env::current_dir().unwrap();
        assert_eq!(config.out, Some(folder.join("out")));
        assert_eq!(config.alloc_dir, folder.join("alloc"));
    }
}
