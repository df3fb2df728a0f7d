use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

/// Time limit for publishing one event.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(15);

/// Publishes an event, given as JSON, to a timeline. It has an `Id`, so a retry is safe. The error is a sentence.
pub type GapPublisher =
    Arc<dyn Fn(String) -> Pin<Box<dyn Future<Output = Result<(), String>> + Send>> + Send + Sync>;

/// Calls the publisher with a time limit.
pub(crate) async fn publish_in_time(publisher: &GapPublisher, event: String) -> Result<(), String> {
    let published = timeout(PUBLISH_TIMEOUT, publisher(event)).await;
    published.unwrap_or_else(|_| Err("no response in time".to_owned()))
}
