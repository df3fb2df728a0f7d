use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};

use tidings_platform::child_environment::CLIENT_VARIABLES;
use tidings_settings::{NamedInstances, RawValue, Setting, Values};

use crate::config::conflicts::conflicts;
use crate::config::origin::{Origin, Problem};
use crate::config::sections::{Config, DataDir, SECTIONS};
use crate::config::setting::{setting, settings};
use crate::config::{exposure, file};
use crate::released::defaults::apply_installation;

/// Default of `delivery.allow` with `--dev`.
const LOOPBACK: [&str; 2] = ["127.0.0.0/8", "::1/128"];

/// The sources of a configuration: defaults, files, environment variables, flags. Later layers override
/// earlier ones, setting by setting.
///
/// [`load`](Layers::load) reads the files each time, so the same layers serve for a reload.
#[derive(Clone, Debug, Default)]
pub struct Layers {
    paths: Vec<PathBuf>,
    environment: Vec<(String, String)>,
    /// Variables that other programs define: `HTTPS_PROXY`, `NOMAD_ADDR` and their like.
    foreign_variables: BTreeMap<String, String>,
    flags: Vec<(&'static str, &'static str, String)>,
    dev: bool,
    demo: bool,
    nomad: bool,
}

/// A complete and valid configuration.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// The configuration.
    pub config: Config,
    /// Risks that do not prevent the start, one sentence each.
    pub warnings: Vec<String>,
    origins: BTreeMap<String, Origin>,
}

/// Why a configuration cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// A configuration file or directory cannot be read.
    #[error("cannot read the configuration {}", path.display())]
    Read {
        /// The file or directory.
        path: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The configuration has problems, listed in the order of the layers.
    #[error("{}", lines(.problems))]
    Invalid {
        /// At least one.
        problems: Vec<Problem>,
    },
}

impl Layers {
    /// Creates layers that contain only the defaults.
    pub fn new() -> Layers {
        Layers::default()
    }

    /// Adds a file, or all `*.toml` files of a directory in alphabetical order.
    pub fn path(mut self, path: impl Into<PathBuf>) -> Layers {
        self.paths.push(path.into());
        self
    }

    /// Adds the `TIDINGS_…` variables, those that name a proxy, and those of the `nomad` command. A `TIDINGS_…`
    /// variable that matches no setting causes a warning.
    pub fn environment(mut self, variables: impl IntoIterator<Item = (String, String)>) -> Layers {
        for (name, value) in variables {
            if name.starts_with("TIDINGS_") {
                self.environment.push((name, value));
            } else if name.starts_with("NOMAD_") || name.to_ascii_uppercase().ends_with("_PROXY") {
                self.foreign_variables.insert(name, value);
            }
        }
        self
    }

    /// Adds the setting `name` with the value of a flag. `flag` includes the dashes, for error messages.
    pub fn flag(mut self, flag: &'static str, name: &'static str, value: String) -> Layers {
        self.flags.push((flag, name, value));
        self
    }

    /// Changes the defaults for trying out the agent: data in a new temporary directory, and a free port if
    /// the default one is in use. The other layers override these defaults as well.
    pub fn dev(mut self, dev: bool) -> Layers {
        self.dev = dev;
        self
    }

    /// Changes a default for the demo: no pool, whose first event would precede the demo's day but have a later time.
    /// For the same reason, incidents are tracked only once the day is stored.
    pub fn demo(mut self, demo: bool) -> Layers {
        self.demo = demo;
        self
    }

    /// Changes the defaults of `[nomad]` to the cluster that the `nomad` command would use in this environment.
    pub fn nomad(mut self, nomad: bool) -> Layers {
        self.nomad = nomad;
        self
    }

    /// Reads all layers and checks the result.
    ///
    /// # Errors
    ///
    /// [`ConfigError::Read`] for the first file that cannot be read; otherwise [`ConfigError::Invalid`] with
    /// all problems.
    pub fn load(&self) -> Result<LoadedConfig, ConfigError> {
        let mut loading = Loading::default();
        for path in &self.paths {
            for path in config_files(path, &mut loading.warnings)? {
                loading.add_file(&path)?;
            }
        }
        self.load_environment(&mut loading);
        for (flag, name, value) in &self.flags {
            let origin = Origin::Flag((*flag).to_owned());
            match setting(name) {
                Some(setting) => loading.set(setting, &RawValue::Untyped(value.clone()), origin),
                None => loading
                    .problems
                    .push(origin.problem(format!("unknown key \"{name}\""))),
            }
        }
        loading.config.timeline.awaits_demo = self.demo;
        if self.demo && !loading.origins.contains_key("serf.bind") {
            loading.config.serf.bind = None;
        }
        if self.dev {
            if !loading.origins.contains_key("node.data_dir") {
                loading.config.node.data_dir = DataDir::Temporary;
            }
            if !loading.origins.contains_key("delivery.allow") {
                loading.config.delivery.allow = LOOPBACK.map(str::to_owned).to_vec();
            }
            loading.config.relay.own_timeline_without_servers = true;
            loading.config.http.free_port_when_taken =
                !loading.origins.contains_key("http.address");
            loading.config.peers.free_port_when_taken =
                !loading.origins.contains_key("peers.address");
            loading.config.serf.free_port_when_taken = !loading.origins.contains_key("serf.bind");
            loading.config.serf.free_rpc_port_when_taken =
                !loading.origins.contains_key("serf.rpc_addr");
        }
        let variable = |name: &str| self.foreign_variables.get(name).cloned();
        if self.nomad {
            loading.add_nomad_variables(variable);
        }
        match loading.config.delivery.read_proxy_variables(variable) {
            Ok(warning) => loading.warnings.extend(warning),
            Err(error) => {
                let origin = loading.origins.get("delivery.proxy").cloned();
                let problem = origin.unwrap_or(Origin::Default).problem(error.to_string());
                loading.problems.push(problem);
            }
        }
        loading.finish()
    }

    fn load_environment(&self, loading: &mut Loading) {
        for (name, value) in &self.environment {
            if let Some(setting) = settings().find(|setting| setting.variable() == *name) {
                loading.set(
                    setting,
                    &RawValue::Untyped(value.clone()),
                    Origin::Environment(name.clone()),
                );
            } else if !CLIENT_VARIABLES.contains(&name.as_str()) {
                // Not an error: schedulers set variables with the same prefix, such as TIDINGS_HTTP_PORT
                // for a service named tidings-http.
                let similar = file::similar_setting(
                    &name["TIDINGS_".len()..]
                        .to_ascii_lowercase()
                        .replacen('_', ".", 1),
                )
                .and_then(setting)
                .map(|setting| format!("; did you mean {}?", setting.variable()))
                .unwrap_or_default();
                loading
                    .warnings
                    .push(format!("environment variable {name} sets no key{similar}"));
            }
        }
    }
}

/// The configuration while the layers are applied.
#[derive(Default)]
struct Loading {
    config: Config,
    origins: BTreeMap<String, Origin>,
    problems: Vec<Problem>,
    warnings: Vec<String>,
}

impl Loading {
    fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let text =
            tidings_text::text_file::read_document(path).map_err(|source| ConfigError::Read {
                path: path.to_owned(),
                source,
            })?;
        let parsed = file::parse(path, &text);
        let before = self.problems.len();
        self.problems.extend(parsed.problems);
        for it in parsed.settings {
            match it.instance {
                None => self.set(it.setting, &it.raw_value, it.origin),
                Some((instances, name)) => {
                    self.set_in_instance(instances, &name, it.setting, &it.raw_value, it.origin);
                }
            }
        }
        // The parser sorts tables by name. Report the problems in the order of the file.
        self.problems[before..].sort_by_key(|problem| problem.origin.position());
        Ok(())
    }

    fn set(&mut self, setting: &'static Setting, raw: &RawValue, origin: Origin) {
        match setting.parse(&mut self.config, raw) {
            Ok(()) => {
                self.origins.insert(setting.name.to_owned(), origin);
            }
            Err(sentence) => self.problems.push(origin.problem(raw.explain(sentence))),
        }
    }

    /// Fills the settings of `[nomad]` that no layer has set.
    fn add_nomad_variables(&mut self, variable: impl Fn(&str) -> Option<String>) {
        let origin = Origin::Flag("--nomad".to_owned());
        let is_set = |name: &str| self.origins.contains_key(name);
        let (nomad, own_address) = (&mut self.config.nomad, self.config.http.address);
        match nomad.fill_from_variables(variable, is_set, own_address) {
            Ok(filled) => {
                for name in filled {
                    self.origins.insert(name.to_owned(), origin.clone());
                }
            }
            Err(error) => self.problems.push(origin.problem(error.to_string())),
        }
        if self.config.nomad.skips_verification {
            let warning =
                "NOMAD_SKIP_VERIFY is set, so the agent accepts any certificate from Nomad";
            self.warnings.push(warning.to_owned());
        }
    }

    /// Sets a value in the table of a named instance.
    fn set_in_instance(
        &mut self,
        instances: &NamedInstances,
        name: &str,
        setting: &Setting,
        raw: &RawValue,
        origin: Origin,
    ) {
        let full_name = instances.full_name(name, setting);
        match instances.field.parse(&mut self.config, name, setting, raw) {
            Ok(()) => {
                self.origins.insert(full_name, origin.clone());
                // A conflict between instances is reported at the last one.
                self.origins.insert(instances.table.to_owned(), origin);
            }
            Err(problem) => {
                let sentence = raw.explain(format!("{full_name} {problem}"));
                self.problems.push(origin.problem(sentence));
            }
        }
    }

    fn finish(mut self) -> Result<LoadedConfig, ConfigError> {
        // Conflicts that involve invalid values would only distract.
        if self.problems.is_empty() {
            let has_udp_from = self.origins.contains_key("gluster.udp_from");
            let kept = apply_installation(&mut self.config, has_udp_from);
            self.warnings.extend(kept);
            self.check_conflicts();
            self.warnings.extend(exposure::warnings(&self.config));
        }
        if self.problems.is_empty() {
            Ok(LoadedConfig {
                config: self.config,
                warnings: self.warnings,
                origins: self.origins,
            })
        } else {
            Err(ConfigError::Invalid {
                problems: self.problems,
            })
        }
    }

    fn check_conflicts(&mut self) {
        for conflict in conflicts(&self.config) {
            // Report the conflict where the user set one of the values.
            let origin = conflict
                .settings
                .iter()
                .find_map(|name| self.origins.get(*name))
                .cloned()
                .unwrap_or(Origin::Default);
            self.problems.push(origin.problem(conflict.sentence));
        }
    }
}

impl LoadedConfig {
    /// Writes the whole configuration in TOML, with the origin of each value in a comment. The result is a
    /// valid configuration file. It contains no secrets.
    pub fn explain(&self) -> String {
        let mut out = String::new();
        for section in SECTIONS {
            if !out.is_empty() {
                out.push('\n');
            }
            let _ = writeln!(out, "[{}]", section.name);
            for setting in section.settings {
                let is_data_dir = setting.name == "node.data_dir";
                if is_data_dir && self.config.node.data_dir == DataDir::Temporary {
                    let _ = writeln!(out, "# data_dir: {}", self.config.node.data_dir);
                    continue;
                }
                self.explain_setting(setting, setting.name, &self.config, &mut out);
            }
            let Some(instances) = &section.instances else {
                continue;
            };
            for (name, values) in instances.field.all(&self.config) {
                let _ = writeln!(out, "\n[{}.{name}]", instances.table);
                for setting in section.instance_settings() {
                    let full_name = instances.full_name(&name, setting);
                    self.explain_setting(setting, &full_name, &*values, &mut out);
                }
            }
        }
        out
    }

    fn explain_setting(
        &self,
        setting: &Setting,
        name: &str,
        values: &dyn Values,
        out: &mut String,
    ) {
        let (key, origin) = (setting.key(), self.origin(name));
        if setting.field.has_secret(values) {
            let _ = writeln!(out, "# {key}: set, but not shown ({origin})");
        } else {
            let line = format!("{key} = {}", setting.to_toml(values));
            let _ = writeln!(out, "{line:<40} # {origin}");
        }
    }

    /// Logs the warnings.
    pub fn log_warnings(&self) {
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
    }

    /// The origin of a setting's value.
    pub fn origin(&self, name: &str) -> &Origin {
        self.origins.get(name).unwrap_or(&Origin::Default)
    }
}

fn lines(problems: &[Problem]) -> String {
    problems
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join("\n")
}

/// The path itself if it is a file. For a directory, its `*.toml` files in alphabetical order.
fn config_files(path: &Path, warnings: &mut Vec<String>) -> Result<Vec<PathBuf>, ConfigError> {
    let failed = |source| ConfigError::Read {
        path: path.to_owned(),
        source,
    };
    if !std::fs::metadata(path).map_err(failed)?.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let mut files = Vec::new();
    for entry in std::fs::read_dir(path).map_err(failed)? {
        let file = entry.map_err(failed)?.path();
        if file
            .extension()
            .is_some_and(|extension| extension == "toml")
        {
            files.push(file);
        }
    }
    files.sort();
    if files.is_empty() {
        warnings.push(format!("{} contains no *.toml file", path.display()));
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn env(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect()
    }

    fn invalid(layers: &Layers) -> String {
        match layers.load() {
            Err(error @ ConfigError::Invalid { .. }) => error.to_string(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn no_setting_for_an_address_shows_its_password() {
        let names = SECTIONS.iter().flat_map(|section| section.settings);
        let words = "addr advertise bind endpoint join origin proxies proxy servers udp url";
        let is_address = |name: &&str| words.split(' ').any(|word| name.contains(word));
        let names: Vec<&str> = names.map(|it| it.name).filter(is_address).collect();
        assert!(names.contains(&"nomad.addresses"));
        let mut shown = Vec::new();
        for name in names {
            for value in [
                "http://ops:hunter2@127.0.0.1:1",
                "ftp://ops:hunter2@127.0.0.1:1",
                "http://ops:hunter2/x@127.0.0.1:port",
                "ops:hunter2@127.0.0.1:1",
            ] {
                let text = match Layers::default().flag("--flag", name, value.into()).load() {
                    Ok(loaded) => format!("{} {:?}", loaded.explain(), loaded.warnings),
                    Err(error) => error.to_string(),
                };
                let lines = text.lines().filter(|line| line.contains("hunter2"));
                shown.extend(lines.map(|line| format!("{name}: {line}")));
            }
        }
        assert_eq!(shown, Vec::<String>::new());
    }

    #[test]
    fn later_layers_override_earlier_ones() {
        let dir = tempfile::tempdir().unwrap();
        let first = dir.path().join("first.toml");
        fs::write(
            &first,
            "[stream]\nbacklog_frames = 1\nheartbeat = \"1s\"\n[node]\nname = \"file\"\n[log]\nlevel = \"warn\"\n",
        )
        .unwrap();
        let drop_ins = dir.path().join("conf.d");
        fs::create_dir(&drop_ins).unwrap();
        // Files apply in alphabetical order, not in the order of their creation.
        fs::write(drop_ins.join("20.toml"), "[stream]\nbacklog_frames = 20\n").unwrap();
        fs::write(
            drop_ins.join("10.toml"),
            "[stream]\nbacklog_frames = 10\nheartbeat = \"10s\"\n",
        )
        .unwrap();
        fs::write(drop_ins.join("30.toml.bak"), "not TOML at all").unwrap();

        let loaded = Layers::new()
            .path(&first)
            .path(&drop_ins)
            .environment(env(&[
                ("TIDINGS_NODE_NAME", "environment"),
                ("TIDINGS_LOG_LEVEL", "error"),
                ("TIDINGS_ADDR", "http://127.0.0.1:1"),
                ("HOME", "/root"),
            ]))
            .flag("--node", "node.name", "flag".to_owned())
            .load()
            .unwrap();
        let config = &loaded.config;
        assert_eq!(config.stream.backlog_frames, 20);
        assert_eq!(config.stream.heartbeat.as_secs(), 10);
        assert_eq!(config.node.name, "flag");
        assert_eq!(config.log.level, crate::config::LogLevel::Error);
        assert_eq!(config.stream.enabled, Config::default().stream.enabled);
        assert_eq!(loaded.warnings, Vec::<String>::new());

        assert_eq!(*loaded.origin("stream.enabled"), Origin::Default);
        assert_eq!(
            *loaded.origin("node.name"),
            Origin::Flag("--node".to_owned())
        );
        assert_eq!(
            *loaded.origin("log.level"),
            Origin::Environment("TIDINGS_LOG_LEVEL".to_owned())
        );
        assert_eq!(
            *loaded.origin("stream.heartbeat"),
            Origin::File {
                path: drop_ins.join("10.toml"),
                line: 3,
                column: 1
            }
        );
    }

    #[test]
    fn exposed_http_address_needs_token_or_insecure() {
        let at = |address: &str| Layers::new().flag("--http", "http.address", address.to_owned());
        for address in [
            "0.0.0.0:7480",
            "[::]:7480",
            "192.0.2.7:1",
            "[::ffff:192.0.2.7]:1",
        ] {
            let sentence = invalid(&at(address));
            assert!(
                sentence.starts_with("flag --http: http.address "),
                "{sentence}"
            );
            assert!(sentence.contains("set http.token_file"), "{sentence}");
            assert!(sentence.contains("http.insecure = true"), "{sentence}");

            let open = at(address).environment(env(&[("TIDINGS_HTTP_INSECURE", "true")]));
            assert_eq!(open.load().unwrap().warnings.len(), 1);
            let guarded = at(address).environment(env(&[("TIDINGS_HTTP_TOKEN_FILE", "/t")]));
            assert_eq!(guarded.load().unwrap().warnings.len(), 0);
        }
        for address in [
            "127.0.0.1:0",
            "127.8.8.8:0",
            "[::1]:0",
            "[::ffff:127.0.0.1]:0",
        ] {
            at(address).load().unwrap();
        }
    }

    #[test]
    fn conflict_is_reported_where_a_value_was_set() {
        let set = |name: &str, value: &str| Layers::new().environment(env(&[(name, value)]));
        assert_eq!(
            invalid(&set("TIDINGS_LIMITS_EVENT_BYTES", "5MiB")),
            "environment TIDINGS_LIMITS_EVENT_BYTES: limits.event_bytes is \"5MiB\" and \
             limits.transaction_bytes is \"4MiB\"; limits.transaction_bytes must be at least as \
             large, because a transaction must have room for one event"
        );
        assert!(
            invalid(&set("TIDINGS_BROKER_RING_BYTES", "1MiB"))
                .starts_with("environment TIDINGS_BROKER_RING_BYTES: limits.transaction_bytes is")
        );
        assert!(invalid(&set("TIDINGS_RETENTION_BYTES", "1MiB")).contains("only whole segments"));
        set("TIDINGS_RETENTION_BYTES", "off").load().unwrap();
        set("TIDINGS_LIMITS_EVENT_BYTES", "4MiB").load().unwrap();
    }

    #[test]
    fn unknown_variable_causes_a_warning_with_suggestion() {
        let loaded = Layers::new()
            .environment(env(&[
                ("TIDINGS_HTTP_ADRESS", "x"),
                ("TIDINGS_TOKEN", "x"),
                ("TIDINGS_RETENTON_AGE", "x"),
                ("TIDINGS_QQQQ", "x"),
            ]))
            .load()
            .unwrap();
        assert_eq!(
            loaded.warnings,
            [
                "environment variable TIDINGS_HTTP_ADRESS sets no key; did you mean TIDINGS_HTTP_ADDRESS?",
                "environment variable TIDINGS_RETENTON_AGE sets no key; did you mean TIDINGS_RETENTION_AGE?",
                "environment variable TIDINGS_QQQQ sets no key",
            ]
        );
        assert_eq!(
            invalid(&Layers::new().environment(env(&[("TIDINGS_STREAM_ENABLED", "yes")]))),
            "environment TIDINGS_STREAM_ENABLED: stream.enabled is \"yes\"; it must be true or false"
        );
    }

    #[test]
    fn nomad_clusters_have_separate_tables() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("t.toml");
        let load = |text: &str| {
            fs::write(&file, text).unwrap();
            Layers::new().path(&file)
        };
        let loaded = load(
            "[nomad]\naddresses = [\"http://10.0.0.1:4646\"]\ntoken = \"a\"\n\
             [nomad.clusters.berlin]\naddresses = [\"https://b:4646\"]\ncompare_every = \"5m\"\n\
             [nomad.clusters.oslo]\naddresses = [\"https://o:4646\"]\ntoken = \"b\"\n",
        )
        .load()
        .unwrap();
        let clusters = &loaded.config.nomad.clusters;
        assert_eq!(clusters["berlin"].compare_every.as_secs(), 300);
        // A cluster does not inherit the token, which must not reach another cluster's agents.
        assert_eq!(clusters["berlin"].token, None);
        assert_eq!(clusters["oslo"].token.as_deref(), Some("b"));
        let explained = loaded.explain();
        assert!(explained.contains("[nomad.clusters.oslo]") && !explained.contains("\"b\""));
        let again = load(&explained).load().unwrap().config.nomad;
        assert_eq!(again.clusters["berlin"], clusters["berlin"]);

        for (text, sentence) in [
            (
                "[nomad.clusters.berlin]\ntopics = [\"Job\"]",
                "2:1: nomad.clusters.berlin has no addresses; add agents of that cluster",
            ),
            (
                "[nomad.clusters.berlin]\naddresses = [\"b\"]\ncompare_every = \"1ms\"",
                "3:1: nomad.clusters.berlin.compare_every is \"1ms\"; it must be between",
            ),
            (
                "[nomad.clusters.berlin]\ntask_logs = \"/l\"",
                "2:1: unknown key \"nomad.clusters.berlin.task_logs\"; a cluster has the settings",
            ),
            (
                "[nomad.clusters.\"a/b\"]\naddresses = []",
                "1:17: \"a/b\" is not a valid name for a cluster; it must be 1 to 32 characters",
            ),
            (
                "[nomad]\nregions = [\"eu\", \"us\"]\n[nomad.clusters.eu]\naddresses = [\"http://b:1\"]",
                "4:1: nomad.clusters.eu has the name of one of nomad.regions",
            ),
        ] {
            let problems = invalid(&load(text));
            assert!(problems.contains(sentence), "{problems}");
        }
    }

    #[test]
    fn dev_changes_only_defaults() {
        let dev = Layers::new().dev(true).load().unwrap().config;
        assert_eq!(dev.node.data_dir, DataDir::Temporary);
        assert!(dev.http.free_port_when_taken);
        let set = Layers::new()
            .dev(true)
            .flag("--data-dir", "node.data_dir", "/d".to_owned())
            .flag("--http", "http.address", "127.0.0.1:9".to_owned())
            .load()
            .unwrap()
            .config;
        assert_eq!(set.node.data_dir, DataDir::At(PathBuf::from("/d")));
        assert!(!set.http.free_port_when_taken);
        assert!(
            !Layers::new()
                .load()
                .unwrap()
                .config
                .http
                .free_port_when_taken
        );
    }

    #[test]
    fn problems_have_the_order_of_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("t.toml");
        fs::write(
            &file,
            "[stream]\nheartbeat = 30\n[http]\nadress = 1\n[broker]\nring_bytes = true\n",
        )
        .unwrap();
        let problems = invalid(&Layers::new().path(&file));
        let positions: Vec<&str> = problems
            .lines()
            .map(|line| {
                let line = line.strip_prefix(&format!("{}:", file.display())).unwrap();
                line.split(": ").next().unwrap()
            })
            .collect();
        assert_eq!(positions, ["2:1", "4:1", "6:1"]);
    }

    #[test]
    fn error_names_the_unreadable_file() {
        let dir = tempfile::tempdir().unwrap();
        let absent = dir.path().join("absent.toml");
        let error = Layers::new().path(&absent).load().unwrap_err();
        assert!(error.to_string().contains("absent.toml"), "{error}");
        assert!(std::error::Error::source(&error).is_some());
        let empty = Layers::new().path(dir.path()).load().unwrap();
        assert_eq!(empty.warnings.len(), 1);
    }

    #[test]
    fn explained_config_loads_as_the_same_config() {
        let layers = Layers::new().environment(env(&[
            ("TIDINGS_RETENTION_AGE", "7d"),
            ("TIDINGS_NODE_NAME", "n1"),
        ]));
        let loaded = layers.load().unwrap();
        let explained = loaded.explain();
        assert!(
            explained.contains("age = \"7d\"")
                && explained.contains("# environment TIDINGS_RETENTION_AGE"),
            "{explained}"
        );
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("t.toml");
        fs::write(&file, &explained).unwrap();
        assert_eq!(
            Layers::new().path(&file).load().unwrap().config,
            loaded.config
        );
        // A temporary directory cannot be configured in a file, so it is only a comment.
        fs::write(&file, Layers::new().dev(true).load().unwrap().explain()).unwrap();
        Layers::new().path(&file).load().unwrap();
    }
}
