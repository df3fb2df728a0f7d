use std::collections::BTreeMap;

use tidings_api::LinkConfig;
use tidings_rules::LinkTemplate;
use tidings_settings::{
    Conflict, InstanceField, InvalidValue, List, NamedInstances, OrAuto, OrOff, RawValue, Text,
    ValueFormat, section,
};

/// The table of the named links.
const TOOLS: &str = "links.tools";

section! {
    /// Links from events to other tools, such as Grafana, Kibana or Nomad's UI. The page and
    /// `tidings explain` show them. Give all servers the same links; relays need none. Each further
    /// link has a table `[links.tools.NAME]` with the same settings.
    #[section(links, INSTANCES)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct LinksConfig {
        /// The address, with placeholders such as `{{ Key }}` and `{{ Time.shift('-15m') }}`. An event
        /// that lacks one of their values has no such link.
        #[setting(OrOff(Template))]
        url: Option<LinkTemplate> = None,
        /// The text of the link. `"auto"` uses the name of the link's table.
        #[setting(OrAuto(Text))]
        title: Option<String> = None,
        /// The topics whose events have the link. With an empty list, the events of all topics have it.
        #[setting(TOPICS)]
        topics: Vec<String> = Vec::new(),
    }
    other_fields {
        /// Further links, by name.
        tools: BTreeMap<String, LinksConfig>,
    }
}

const INSTANCES: NamedInstances = NamedInstances {
    table: TOOLS,
    noun: "link",
    except: &[],
    field: &InstanceField::<LinksConfig>(|c| &mut c.tools),
};

const TOPICS: List = List {
    what: "topics",
    example: "Allocation",
    is_valid: |topic| !topic.is_empty() && !topic.contains([':', '*']),
};

/// The format of an address with placeholders.
struct Template;

impl LinksConfig {
    /// All links, the unnamed one first.
    pub(crate) fn all(&self) -> Vec<LinkConfig> {
        let named = self.tools.iter().map(|(name, link)| (name.as_str(), link));
        let links = [("Link", self)]
            .into_iter()
            .chain(named)
            .filter_map(|(name, link)| {
                Some(LinkConfig {
                    title: link.title.as_deref().unwrap_or(name).to_owned(),
                    url: link.url.clone()?,
                    topics: link.topics.clone(),
                })
            });
        links.collect()
    }

    /// The links that have other settings, but no address.
    pub(crate) fn conflicts(&self) -> impl Iterator<Item = Conflict> {
        let named = self
            .tools
            .iter()
            .map(|(name, link)| (TOOLS, format!("{TOOLS}.{name}"), link));
        let links = [("links.title", "links".to_owned(), self)]
            .into_iter()
            .chain(named);
        let incomplete = links
            .filter(|(.., it)| it.url.is_none() && (it.title.is_some() || !it.topics.is_empty()));
        incomplete.map(|(setting, table, _)| Conflict {
            settings: vec![setting, "links.topics"],
            sentence: format!("[{table}] has no url; add one, or remove the link's other settings"),
        })
    }
}

impl ValueFormat<LinkTemplate> for Template {
    fn parse(&self, raw: &RawValue) -> Result<LinkTemplate, InvalidValue> {
        let text: String = Text.parse(raw)?;
        text.parse()
            .map_err(|error| InvalidValue::Other(format!("is not a valid link: {error}")))
    }

    fn to_toml(&self, value: &LinkTemplate) -> String {
        Text.to_toml(&value.to_string())
    }

    fn accepted_values(&self) -> String {
        "an `http` or `https` address with placeholders".to_owned()
    }

    fn is_secret(&self, value: &LinkTemplate) -> bool {
        tidings_text::secret_url::SecretUrl::has_credentials(&value.to_string())
    }
}
