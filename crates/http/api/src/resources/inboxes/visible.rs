//! Which inboxes a caller may see.

use std::sync::Arc;

use tidings_inboxes::ActiveInbox;

use crate::access::caller::Caller;
use crate::app::ServerApp;
use crate::app::inboxes::spool::Destination;
use crate::app::inboxes::store::{Store, no_inbox};
use crate::error::{ApiError, ApiResult};

/// The inboxes of a server.
pub(super) fn store_of(app: &ServerApp) -> ApiResult<&Arc<Store>> {
    match &app.inboxes.destination {
        Destination::Store(store) => Ok(store),
        Destination::Servers(_) => Err(ApiError::internal("a relay stores no inboxes")),
    }
}

/// Finds an inbox. One of another team does not exist for the caller.
pub(super) fn find(app: &ServerApp, caller: &Caller, name: &str) -> ApiResult<Arc<ActiveInbox>> {
    let inbox = store_of(app)?.find(name);
    let inbox = inbox.filter(|it| caller.may_manage(it.stored.creator.as_ref()));
    inbox.ok_or_else(|| no_inbox(name))
}
