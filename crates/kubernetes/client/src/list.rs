use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::client::Client;
use crate::error::Error;
use crate::resource::Scope;

/// Objects in a page unless the caller names a number; as in kubectl.
const DEFAULT_LIMIT: u32 = 500;

/// Selects a page of a list.
#[derive(Clone, Debug, Default)]
pub struct PageQuery {
    /// The largest number of objects. 0 means 500.
    pub limit: u32,
    /// From the previous page.
    pub continue_token: Option<String>,
}

/// A part of a list. All pages of a list show the cluster at the same moment.
#[derive(Debug)]
pub struct Page {
    /// The JSON of each object. These are slices of one buffer, so copy what you keep. Objects of built-in kinds lack
    /// `kind` and `apiVersion`.
    pub items: Vec<Bytes>,
    /// The moment of the list, at which a watch can continue.
    pub resource_version: String,
    /// Selects the next page. `None` on the last one.
    pub continue_token: Option<String>,
}

/// The version is required, so that other JSON never counts as an empty list.
#[derive(Deserialize)]
struct List<'a> {
    metadata: ListMetadata,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ListMetadata {
    resource_version: String,
    r#continue: Option<String>,
}

impl Client {
    /// Reads one page. If it is too large, this requests it again with fewer objects.
    ///
    /// # Errors
    /// [`Error::Status`] if the apiserver rejects the request. A truncated page is an error, never a shorter one.
    pub async fn list(&self, scope: &Scope, query: &PageQuery) -> Result<Page, Error> {
        let mut limit = match query.limit {
            0 => DEFAULT_LIMIT,
            limit => limit,
        };
        let token = query.continue_token.as_deref();
        loop {
            let path = scope.path(&[("limit", Some(&limit.to_string())), ("continue", token)]);
            match self.get(&path).await {
                Err(Error::TooLarge { .. }) if limit > 1 => limit = limit.div_ceil(8),
                body => return parse_page(&body?),
            }
        }
    }
}

fn parse_page(body: &Bytes) -> Result<Page, Error> {
    let List { metadata, items } = serde_json::from_slice(body)?;
    let items = items.into_iter().flatten();
    Ok(Page {
        items: items
            .map(|item| body.slice_ref(item.get().as_bytes()))
            .collect(),
        resource_version: metadata.resource_version,
        continue_token: metadata.r#continue.filter(|token| !token.is_empty()),
    })
}
