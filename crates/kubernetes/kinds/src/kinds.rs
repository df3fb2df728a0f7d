//! The descriptions of all kinds.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use crate::description::{Description, topic_of_name};
use crate::format::{File, Role};
use crate::topic::group_of;
use crate::variables::compiler;

/// The name of the description for the kinds that have none.
const CONVENTIONS: &str = "*";

macro_rules! files {
    ($($name:literal),*) => { &[$(include_str!(concat!("../descriptions/", $name, ".toml"))),*] };
}

/// A kind can be like an earlier one.
const BUILT_IN: &[&str] = files![
    "conventions",
    "workloads",
    "cluster",
    "argo-cd",
    "argo-rollouts",
    "argo-workflows",
    "cert-manager",
    "cloudnative-pg",
    "configuration",
    "external-secrets",
    "flux",
    "karpenter",
    "keda",
    "knative",
    "strimzi",
    "tekton"
];

/// The descriptions of all kinds.
#[derive(Clone, Debug, Default)]
pub struct Kinds {
    topics: BTreeMap<String, Arc<Description>>,
    /// For the other kinds of a group.
    groups: BTreeMap<String, Arc<Description>>,
    conventions: Option<Arc<Description>>,
    /// Each described topic with its role, in the order of the files.
    roles: Vec<(String, Role)>,
    followed: Vec<String>,
}

/// Why a file of descriptions is invalid.
#[derive(Debug, thiserror::Error)]
pub enum DescriptionError {
    /// It is not TOML, or has other fields than a description.
    #[error(transparent)]
    Format(#[from] toml::de::Error),
    /// A description has no names.
    #[error("`names` is empty; name a kind with its group, such as \"Rollout.argoproj.io\"")]
    NoName,
    /// `like` names a kind without a description.
    #[error("{kind} is like {like}, which has no description; describe that kind first")]
    UnknownModel {
        /// The first name of the description.
        kind: String,
        /// The value of `like`.
        like: String,
    },
    /// An expression cannot be compiled.
    #[error("the description of {kind} has an invalid expression: {problem}")]
    Expression {
        /// The first name of the description.
        kind: String,
        /// A sentence that quotes the expression.
        problem: String,
    },
}

impl Kinds {
    /// The descriptions that are part of tidings.
    pub fn built_in() -> &'static Kinds {
        static KINDS: LazyLock<Kinds> = LazyLock::new(|| {
            let mut kinds = Kinds::default();
            for file in BUILT_IN {
                kinds.add(file).expect("a test parses the descriptions");
            }
            kinds
        });
        &KINDS
    }

    /// Adds the descriptions in a file. They replace earlier ones of the same kinds.
    ///
    /// # Errors
    /// The file is invalid. Its earlier descriptions are added even so.
    pub fn add(&mut self, file: &str) -> Result<(), DescriptionError> {
        let mut compiler = compiler();
        for written in toml::from_str::<File>(file)?.kind {
            let kind = written.names.first().ok_or(DescriptionError::NoName)?;
            let like = match &written.like {
                None => self.conventions.as_ref(),
                Some(like) => Some(self.topics.get(&topic_of_name(like)).ok_or_else(|| {
                    let (kind, like) = (kind.clone(), like.clone());
                    DescriptionError::UnknownModel { kind, like }
                })?),
            };
            let compiled = Description::compile(&written, like.map(Arc::as_ref), &mut compiler);
            let description =
                Arc::new(compiled.map_err(|invalid| DescriptionError::Expression {
                    kind: kind.clone(),
                    problem: invalid.1.about(&format!("`{}`", invalid.0.trim())),
                })?);
            for name in &written.names {
                self.insert(name, Arc::clone(&description));
            }
            self.followed.extend(written.follow);
        }
        Ok(())
    }

    fn insert(&mut self, name: &str, description: Arc<Description>) {
        if name == CONVENTIONS {
            self.conventions = Some(description);
        } else if let Some(group) = name.strip_prefix("*.") {
            self.groups.insert(group.to_owned(), description);
        } else {
            let topic = topic_of_name(name);
            self.roles.retain(|(other, _)| *other != topic);
            self.roles.push((topic.clone(), description.role));
            self.topics.insert(topic, description);
        }
    }

    /// The description of a topic's kind, or else that of its group, or else the conventions.
    pub fn of(&self, topic: &str) -> &Description {
        let of_group = || self.groups.get(group_of(topic)?);
        let known = self.topics.get(topic).or_else(of_group);
        (known.or(self.conventions.as_ref())).expect("the first file has the conventions")
    }

    /// The topics of the kinds with this role.
    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &str> + Clone {
        let having = self.roles.iter().filter(move |(_, own)| *own == role);
        having.map(|(topic, _)| topic.as_str())
    }

    /// The resources that are worth following wherever they exist, such as `rollouts.argoproj.io`.
    pub fn followed(&self) -> impl Iterator<Item = &str> {
        self.followed.iter().map(String::as_str)
    }
}
