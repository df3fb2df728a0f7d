//! Who may do what: tokens, the policies that they name, and the permissions that follow.
//!
//! ```text
//!  request ──secret──▶ Token ──names──▶ Policy ─┐
//!                                       Policy ─┴─▶ Grants ──▶ may this event be read, published, written?
//!                                                         └──▶ may the caller manage webhooks, servers …?
//! ```
//!
//! Tokens and policies are records of the timeline, so all servers know them. Nothing here does I/O or reads a clock.

mod claims;
mod grants;
mod issuer;
mod owner;
mod policy;
mod records;
mod token;

pub use grants::{Grants, SENSITIVE_TOPICS};
pub use issuer::{ISSUER_PREFIX, ISSUERS_MAX, Issuer, IssuerError, IssuerGrant};
pub use owner::{Owner, Ownership, access_records};
pub use policy::{Level, Permission, Policy, PolicyError, RESERVED_TOPICS, Right, Rights, Rule};
pub use records::{
    ANONYMOUS_POLICY, POLICIES_MAX, POLICY_PREFIX, TOKEN_PREFIX, TOKENS_MAX, find_policy,
    grants_of, is_built_in, policy_record, token_record,
};
pub use token::{Creator, NewToken, Secret, Token, TokenError};
