//! The publisher of transactions that a relay has accepted from its clients.

use std::borrow::Cow;

use serde::Deserialize;
use tidings_timeline::Stamper;

use crate::access::caller::Caller;

/// Longest publisher that a relay may name. Those of JSON Web Tokens are the longest, and need less than half of it.
const PUBLISHER_BYTES_MAX: usize = 512;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Transaction<'a> {
    #[serde(borrow)]
    events: Vec<Event<'a>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Event<'a> {
    #[serde(borrow, default)]
    publisher: Cow<'a, str>,
}

/// Makes the stamper name the `Publisher` of a numbered transaction, or else the caller. Only agents may number their
/// transactions, and they have checked the token of their client.
pub(super) fn use_relayed_publisher(stamper: &mut Stamper, transaction: &[u8], caller: &Caller) {
    let named = named_publisher(transaction);
    let publisher = named.as_deref().unwrap_or(&caller.identity().accessor);
    if stamper.publisher() != publisher {
        *stamper = stamper.clone().with_publisher(publisher);
    }
}

fn named_publisher(transaction: &[u8]) -> Option<Cow<'_, str>> {
    // Much faster than parsing the transaction a second time.
    memchr::memmem::find(transaction, b"\"Publisher\"")?;
    let transaction: Transaction<'_> = serde_json::from_slice(transaction).ok()?;
    let publisher = transaction.events.into_iter().next()?.publisher;
    let is_valid = (1..=PUBLISHER_BYTES_MAX).contains(&publisher.len());
    is_valid.then_some(publisher)
}
