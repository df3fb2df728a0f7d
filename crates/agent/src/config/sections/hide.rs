use std::collections::BTreeMap;

use tidings_redaction::{Policy, PolicyError, Rules};
use tidings_settings::{
    Conflict, InstanceField, InvalidValue, List, NamedInstances, OrAuto, RawValue, Switch,
    ValueFormat, section,
};

/// The table of the rules for single sources.
const SOURCES: &str = "hide.sources";
const INSTANCES: NamedInstances = NamedInstances {
    table: SOURCES,
    noun: "source",
    except: &[],
    field: &InstanceField::<HideConfig>(|c| &mut c.sources),
};
const PATHS: RuleList = RuleList {
    list: List {
        what: "paths",
        example: "**.license",
        is_valid: |_| true,
    },
    field: |rules| &mut rules.paths,
};
const PATTERNS: RuleList = RuleList {
    list: List {
        what: "regular expressions",
        example: "acme-[0-9a-f]{32}",
        is_valid: |_| true,
    },
    field: |rules| &mut rules.patterns,
};
/// The follower of Nomad reads these numbers back, so no path of an operator may hide them.
const NOMAD_VERSIONS: [&str; 2] = ["OriginIndex", "*.ModifyIndex"];
/// Traefik builds its configuration from these, so they change only if the operator asks for it.
const NOMAD_SERVICE_TAGS: &str = "Service.Tags";

section! {
    /// Which secrets the agent replaces by a digest before they reach the timeline: see `docs/operating/secrets.md`.
    /// This section applies to Kubernetes, Nomad and inboxes, and all servers need the same settings. The tables
    /// `[hide.sources.kubernetes]`, `[hide.sources.nomad]` and `[hide.sources.inboxes]` have the same settings for one
    /// source. Their lists are added to the lists of this section. Events that programs publish are changed only by
    /// `[hide.sources.published]`.
    #[section(hide, INSTANCES)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct HideConfig {
        /// Whether to recognise credentials by their form, such as passwords in URLs and private keys. `"auto"` means
        /// `true`, unless the timeline was created by an earlier version that could not recognise credentials, such as
        /// 0.3.0.
        #[setting(OrAuto(Switch))]
        credentials: Option<bool> = None,
        /// Paths below which every text and number is hidden. `*` stands for any characters of a name, and `**` for
        /// any depth.
        #[setting(PATHS)]
        paths: Vec<String> = Vec::new(),
        /// Regular expressions whose matches are hidden. If an expression has capture groups, only the text of the
        /// groups is hidden.
        #[setting(PATTERNS)]
        patterns: Vec<String> = Vec::new(),
        /// Paths below which nothing is hidden, except in Kubernetes' Secrets.
        #[setting(PATHS)]
        exempt: Vec<String> = Vec::new(),
    }
    other_fields {
        /// `[hide.sources.NAME]`. Their own `sources` are empty.
        sources: BTreeMap<String, HideConfig>,
    }
}

/// A way into the timeline that has rules of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HiddenSource {
    /// The objects and Events of Kubernetes.
    Kubernetes,
    /// The objects of Nomad.
    Nomad,
    /// The deliveries to inboxes.
    Inboxes,
    /// What programs publish themselves.
    Published,
}

/// A list of paths or patterns. An error says what is wrong with the entry.
struct RuleList {
    list: List,
    field: fn(&mut Rules) -> &mut Vec<String>,
}

impl HiddenSource {
    /// All sources, in the order of their declaration.
    pub const ALL: [HiddenSource; 4] = [
        HiddenSource::Kubernetes,
        HiddenSource::Nomad,
        HiddenSource::Inboxes,
        HiddenSource::Published,
    ];

    /// Its name in the configuration and in metrics.
    pub fn name(self) -> &'static str {
        match self {
            HiddenSource::Kubernetes => "kubernetes",
            HiddenSource::Nomad => "nomad",
            HiddenSource::Inboxes => "inboxes",
            HiddenSource::Published => "published",
        }
    }

    /// The source with this name.
    pub fn named(name: &str) -> Option<HiddenSource> {
        HiddenSource::ALL.into_iter().find(|it| it.name() == name)
    }
}

impl HideConfig {
    /// Whether credentials are recognised in a source. `None`: the timeline's default decides.
    pub fn recognises_credentials(&self, source: HiddenSource) -> Option<bool> {
        let own = self
            .sources
            .get(source.name())
            .and_then(|it| it.credentials);
        match source {
            HiddenSource::Published => own.or(Some(false)),
            _ => own.or(self.credentials),
        }
    }

    /// What to hide in a source. `by_default` is the meaning of `credentials = "auto"`.
    ///
    /// # Errors
    ///
    /// A path or a pattern is invalid, or there are too many. That is never so in a loaded configuration.
    pub fn policy(&self, source: HiddenSource, by_default: bool) -> Result<Policy, PolicyError> {
        let mut rules = Rules {
            built_in: self.recognises_credentials(source).unwrap_or(by_default),
            ..Rules::default()
        };
        let common = (source != HiddenSource::Published).then_some(self);
        for table in common.into_iter().chain(self.sources.get(source.name())) {
            rules.paths.extend_from_slice(&table.paths);
            rules.patterns.extend_from_slice(&table.patterns);
            rules.exempt.extend_from_slice(&table.exempt);
        }
        if source == HiddenSource::Nomad {
            if !rules.paths.is_empty() {
                rules.exempt.extend(NOMAD_VERSIONS.map(str::to_owned));
            }
            if (self.sources.get(source.name())).is_none_or(|it| it.credentials != Some(true)) {
                rules.exempt.push(NOMAD_SERVICE_TAGS.to_owned());
            }
        }
        Policy::new(rules)
    }

    /// Tables of unknown sources, and rules that are not valid together.
    pub(crate) fn conflicts(&self) -> Vec<Conflict> {
        let unknown = (self.sources.keys()).filter(|name| HiddenSource::named(name).is_none());
        let unknown = unknown.map(|name| {
            format!(
                "[{SOURCES}.{name}] names no source; use kubernetes, nomad, inboxes or published. The last lines of \
                 tasks have their settings in [logs.last_lines] of the collector"
            )
        });
        let invalid = HiddenSource::ALL.into_iter().find_map(|source| {
            let error = self.policy(source, true).err()?;
            Some(format!(
                "the rules of [hide] for {}: {error}",
                source.name()
            ))
        });
        let conflict = |sentence| Conflict {
            settings: vec![SOURCES],
            sentence,
        };
        unknown.chain(invalid).map(conflict).collect()
    }
}

impl ValueFormat<Vec<String>> for RuleList {
    fn parse(&self, raw: &RawValue) -> Result<Vec<String>, InvalidValue> {
        let (texts, mut rules) = (self.list.parse(raw)?, Rules::default());
        (self.field)(&mut rules).clone_from(&texts);
        Policy::new(rules).map_err(|error| InvalidValue::Other(format!("is invalid: {error}")))?;
        Ok(texts)
    }

    fn to_toml(&self, value: &Vec<String>) -> String {
        self.list.to_toml(value)
    }

    fn accepted_values(&self) -> String {
        self.list.accepted_values()
    }
}
