//! Validation of event payloads against the schemas of the catalog.

use std::sync::Arc;

use tidings_event_types::{InvalidPayload, PayloadValidatorCache, PayloadValidators};

use crate::backend::Backend;
use crate::error::ApiError;

/// Error code for a payload that does not match the schema of its event type.
pub const INVALID_PAYLOAD_CODE: &str = "payload_misfit";

/// The validators for payloads that an agent accepts: from the state of a server, or from the last list
/// that a relay fetched.
pub fn payload_validators(
    backend: &Backend,
    cache: &PayloadValidatorCache,
) -> Arc<PayloadValidators> {
    match backend {
        Backend::Server(timeline) => cache.for_state(&timeline.state()),
        Backend::Relay(_) => cache.latest(),
    }
}

impl From<InvalidPayload> for ApiError {
    fn from(invalid: InvalidPayload) -> ApiError {
        ApiError::bad_request(INVALID_PAYLOAD_CODE, invalid.to_string())
    }
}
