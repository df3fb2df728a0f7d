//! Who may do what: tokens, the policies that they name, and the permissions that follow.
//!
//! ```text
//!  request ──secret──▶ Token ──names──▶ Policy ─┐
//!                                       Policy ─┴─▶ Grants ──▶ may this event be read, published, written?
//!                                                         └──▶ may the caller manage webhooks, servers …?
//! ```
//!
//! Tokens and policies are records of the timeline, so all servers know them. Nothing here does I/O or reads a clock.
//!
//! Issuers of tokens are records too. The sign-in of an issuer is a record of its own, which earlier versions ignore.
//!
//! # Invariants
//!
//! - An event is visible only if a rule permits it and none denies it. `Filter` applies that before anything else looks
//!   at the event's content.
//! - An event that quotes another one is visible only to callers who may read both (`quoted_event.rs`).
//! - An event or entry about an incident is visible only to callers who may read all topics that its payload lists
//!   (`incident_version.rs`). So code that shows an entry asks `Grants::shows_entry`, not `permits`.

mod grants;
mod incident_version;
mod owner;
mod quoted_event;
mod records;
mod sign_in;
mod teams;
mod token;

pub use grants::{Grants, SENSITIVE_TOPICS};
pub use owner::{JWT_PREFIX, Owner, Ownership, access_records};
pub use quoted_event::{QUOTING_TOPIC, QUOTING_TYPE, QuotedEvent};
pub use records::{
    ANONYMOUS_POLICY, ISSUER_PREFIX, ISSUERS_MAX, POLICIES_MAX, POLICY_PREFIX, TOKEN_PREFIX,
    TOKENS_MAX, all_issuers, find_issuer, find_policy, grants_of, is_built_in, policy_record,
    token_record,
};
pub use sign_in::{SignInClient, sign_in_record};
pub use teams::{TeamFinder, Usage, policy_teams, team_records};
pub use tidings_api_types::access::issuers::{Issuer, IssuerError, IssuerGrant};
pub use tidings_api_types::access::policies::{
    Level, Permission, Policy, PolicyError, RESERVED_TOPICS, Right, Rights, Rule,
};
pub use token::{Creator, NewToken, Secret, Token, TokenError};
