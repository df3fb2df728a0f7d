//! Who may do what.

pub mod applications;
pub mod audit;
pub mod issuers;
pub mod policies;
pub mod tokens;

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::openapi::Api) {
    applications::describe(api);
    audit::describe(api);
    issuers::describe(api);
    policies::describe(api);
    tokens::describe(api);
}
