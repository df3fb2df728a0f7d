//! The owner of a webhook: the caller with whose permissions it reads events.
//!
//! While the owner has no access, the webhook is paused and keeps its position. That is not stored: it follows from the
//! records of tokens, applications, issuers and policies, so all servers agree, and it ends when access returns.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidings_access::{
    ANONYMOUS_POLICY, Creator, Grants, Issuer, Permission, Token, find_policy, grants_of,
};
use tidings_event::{DEFAULT_NAMESPACE, Timestamp};
use tidings_timeline::StateView;

use crate::webhook::Webhook;

/// Prefix of the accessor IDs of applications, which are also the names of their records.
pub(crate) const APPLICATION_PREFIX: &str = "app/";
/// Prefix of the accessor IDs of callers with an issuer's token: `jwt/ISSUER/SUBJECT`.
const JWT_PREFIX: &str = "jwt/";

/// The owner of a webhook, and its current access.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Owner {
    /// The kind of caller.
    pub kind: OwnerKind,
    /// Its accessor ID; empty for [`OwnerKind::Agents`] and [`OwnerKind::Unknown`].
    pub accessor: String,
    /// The name of its token; empty if there is none.
    pub name: String,
    /// The policies that limit the events; empty if none does.
    pub policies: Vec<String>,
    /// When its token expires.
    pub expires: Option<Timestamp>,
    /// Why the webhook is paused, as a sentence; `None` while the owner has access.
    pub problem: Option<String>,
    /// What it may see; `None` for everything.
    #[serde(skip)]
    pub(crate) grants: Option<Arc<Grants>>,
}

/// The kinds of callers that can own a webhook.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum OwnerKind {
    /// The agents' own token, or any caller of servers that need none.
    Agents,
    /// A stored token.
    Token,
    /// An application.
    Application,
    /// A caller with a token of an issuer. The webhook outlasts that token, which is renewed all the time.
    Issuer,
    /// A caller without a token.
    Anonymous,
    /// An earlier version has stored only the caller's policies.
    Unknown,
}

/// What decides whether a webhook has an owner with access. Many webhooks have the same.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Ownership {
    accessor: String,
    /// The caller's policies when it became the owner.
    policies: Vec<String>,
    /// The namespace that the webhook selects; `None` for all.
    namespace: Option<String>,
    /// The topics that it selects; empty for all.
    topics: Vec<String>,
}

/// The part of an application's record that matters here.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ApplicationPolicies {
    #[serde(default)]
    policies: Vec<String>,
}

// === impl Owner ===

impl Owner {
    /// The owner of a webhook at this time.
    pub fn of(webhook: &Webhook, view: &StateView, now: Timestamp) -> Owner {
        match Ownership::of(webhook) {
            Some(ownership) => ownership.owner(view, now),
            None => Owner::new("", &[]),
        }
    }

    fn new(accessor: &str, policies: &[String]) -> Owner {
        Owner {
            kind: match accessor {
                "" if policies.is_empty() => OwnerKind::Agents,
                "" => OwnerKind::Unknown,
                ANONYMOUS_POLICY => OwnerKind::Anonymous,
                _ if accessor.starts_with(APPLICATION_PREFIX) => OwnerKind::Application,
                _ if accessor.starts_with(JWT_PREFIX) => OwnerKind::Issuer,
                _ => OwnerKind::Token,
            },
            accessor: accessor.to_owned(),
            name: String::new(),
            policies: policies.to_vec(),
            expires: None,
            problem: None,
            grants: None,
        }
    }

    /// Whether its policies permit every event, or did so while it had access.
    pub fn reads_everything(&self) -> bool {
        self.grants.is_none()
    }

    /// Why a webhook of this owner is paused and what to do, as a sentence.
    pub fn warning(&self, webhook: &str) -> Option<String> {
        let problem = self.problem.as_ref()?;
        Some(format!(
            "paused, because {problem}: to deliver the waiting events, give it a new owner with tidings webhook mod \
             {webhook} --owner self, or --owner ACCESSOR"
        ))
    }

    /// Reads the record of the token, application or issuer. The error is the owner's problem.
    fn read_credential(&mut self, view: &StateView, now: Timestamp) -> Result<(), String> {
        let accessor = &self.accessor;
        match self.kind {
            OwnerKind::Token => {
                let token = Token::find(view, accessor);
                let token = token.ok_or_else(|| format!("the token {accessor} was revoked"))?;
                let has_expired = token.has_expired(now);
                (self.name, self.expires) = (token.name, token.expires);
                if has_expired {
                    return Err(format!("the token {accessor} has expired"));
                }
            }
            OwnerKind::Application => {
                let subject = format!("the application {}", &accessor[APPLICATION_PREFIX.len()..]);
                let record = view.record(accessor);
                let found = record.and_then(|it| serde_json::from_slice(&it.value).ok());
                let ApplicationPolicies { policies } =
                    found.ok_or_else(|| format!("{subject} was removed"))?;
                // Without policies, its role applies, and every role reads all events.
                if !policies.is_empty() {
                    if let Some(lost) = self.policies.iter().find(|it| !policies.contains(it)) {
                        return Err(format!("{subject} no longer has the policy {lost}"));
                    }
                    self.policies = policies;
                }
            }
            OwnerKind::Issuer => {
                let name = accessor.split('/').nth(1).unwrap_or_default();
                let issuer = Issuer::find(view, name);
                let issuer = issuer.ok_or_else(|| format!("the issuer {name} was removed"))?;
                let is_granted = |it: &String| {
                    issuer
                        .grants
                        .iter()
                        .any(|grant| grant.policies.contains(it))
                };
                if let Some(lost) = self.policies.iter().find(|it| !is_granted(it)) {
                    return Err(format!(
                        "the issuer {name} no longer grants the policy {lost}"
                    ));
                }
            }
            OwnerKind::Agents | OwnerKind::Anonymous | OwnerKind::Unknown => {}
        }
        Ok(())
    }
}

// === impl Ownership ===

impl Ownership {
    /// `None` if the webhook belongs to the agents, whose access never ends.
    pub fn of(webhook: &Webhook) -> Option<Ownership> {
        if webhook.creator.is_none() && webhook.owner.is_empty() {
            return None;
        }
        let creator: Creator = webhook.creator.clone().unwrap_or_default();
        let topic = |text: &String| text.split(':').next().unwrap_or_default().to_owned();
        let mut topics: Vec<String> = webhook.topics.iter().map(topic).collect();
        if topics.iter().any(|topic| topic == "*") {
            topics.clear();
        }
        Some(Ownership {
            accessor: match webhook.owner.is_empty() {
                true => creator.accessor,
                false => webhook.owner.clone(),
            },
            policies: creator.policies,
            namespace: match webhook.namespace.as_str() {
                "*" => None,
                "" => Some(DEFAULT_NAMESPACE.to_owned()),
                name => Some(name.to_owned()),
            },
            topics,
        })
    }

    /// The owner at this time.
    pub fn owner(&self, view: &StateView, now: Timestamp) -> Owner {
        let mut owner = Owner::new(&self.accessor, &self.policies);
        owner.problem = owner.read_credential(view, now).err();
        if owner.policies.is_empty() {
            return owner;
        }
        let grants = grants_of(view, &owner.policies);
        if grants.is_unlimited() {
            return owner;
        }
        owner.problem = owner.problem.take().or_else(|| {
            let mut policies = owner.policies.iter();
            if let Some(deleted) = policies.find(|it| find_policy(view, it).is_none()) {
                return Some(format!("the owner's policy {deleted} was deleted"));
            }
            let sentence =
                "the owner may read none of the topics and namespaces that the webhook selects";
            (!self.is_readable(&grants)).then(|| sentence.to_owned())
        });
        owner.grants = Some(Arc::new(grants));
        owner
    }

    /// Whether the permissions include any event that the webhook selects.
    fn is_readable(&self, grants: &Grants) -> bool {
        let permits =
            |topic| grants.permits_any(Permission::Read, self.namespace.as_deref(), topic);
        match self.topics.is_empty() {
            true => permits(None),
            false => self.topics.iter().any(|topic| permits(Some(topic))),
        }
    }
}
