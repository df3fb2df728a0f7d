//! Rollouts in `tidings history`: each is one line among the changes, and `--rollout` lists its events.

use std::time::Duration;

use anyhow::Context as _;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::value::RawValue;
use tidings_api_types::ErrorCode;
use tidings_api_types::history::{Rollout, RolloutOutcome};
use tidings_client::{Client, DescribedEvent, Description, EventsRequest, Received, Severity};
use tidings_encoding::{Index, RolloutStep};
use tidings_text::go_format::GoDuration;

use crate::terminal::output::pluralize;

/// Requests for rollouts that run at once. A server answers six such questions at a time, and others ask too.
const REQUESTS_MAX: usize = 2;

/// Adds its outcome to each change that began a rollout. Returns the index of the last such change.
pub(super) async fn fold(
    events: &mut [DescribedEvent],
    client: &Client,
) -> anyhow::Result<Option<Index>> {
    let firsts = events.iter_mut().filter(|found| {
        let step = found.summary.as_ref().and_then(|it| it.rollout.as_ref());
        step.is_some_and(|it| it.is_beginning())
    });
    let folded = stream::iter(firsts).map(|found| fold_one(found, client));
    let indexes: Vec<_> = folded.buffered(REQUESTS_MAX).try_collect().await?;
    Ok(indexes.into_iter().flatten().next_back())
}

/// Narrows a request to the events of the rollout that began at an index.
pub(super) async fn select(
    request: &mut EventsRequest,
    index: Index,
    client: &Client,
) -> anyhow::Result<()> {
    let rollout = client.rollout(index, None).await;
    let rollout = rollout.with_context(|| format!("cannot list the rollout at {index}"))?;
    if rollout.more {
        eprintln!(
            "warning: the search for the end of the rollout stopped at index {}",
            rollout.to
        );
    }
    let selection = &mut request.selection;
    selection.topics = vec![format!("*:{}", rollout.key)];
    selection.namespace = Some(rollout.namespace.clone());
    let end = format!("Index <= {}", rollout.to);
    selection.filter = Some(match &selection.filter {
        Some(filter) => format!("({filter}\n) && {end}"),
        None => end,
    });
    request.after = Some(rollout.from.previous());
    Ok(())
}

async fn fold_one(found: &mut DescribedEvent, client: &Client) -> anyhow::Result<Option<Index>> {
    let index = found.event.index;
    let rollout = match client.rollout(index, Some(&found.event.id)).await {
        // Not every new version of a job leads to a deployment, and retention may have just removed the event.
        Err(error)
            if matches!(
                error.error_code(),
                Some(ErrorCode::NoRollout | ErrorCode::NoEvent)
            ) =>
        {
            return Ok(None);
        }
        answer => answer.with_context(|| format!("cannot read the rollout at {index}"))?,
    };
    found.json = with_rollout(&found.json, &rollout)?;
    if let Some(summary) = &mut found.summary {
        add_outcome(summary, &rollout);
    }
    Ok(Some(index))
}

/// Appends the field `Rollout`, and leaves the text of the others unchanged.
fn with_rollout(
    event: &RawValue,
    rollout: &Received<Rollout>,
) -> serde_json::Result<Box<RawValue>> {
    let fields = event.get().strip_suffix('}').unwrap_or_default();
    RawValue::from_string(format!("{fields},\"Rollout\":{}}}", rollout.json()))
}

/// Puts the outcome before the details, which a narrow terminal may cut off.
fn add_outcome(summary: &mut Description, rollout: &Rollout) {
    let micros = rollout
        .until
        .as_unix_micros()
        .abs_diff(rollout.since.as_unix_micros());
    let duration = GoDuration(Duration::from_secs(micros.div_ceil(1_000_000)));
    let outcome = match &rollout.outcome {
        outcome if *outcome == RolloutOutcome::Open => "in progress".to_owned(),
        outcome if *outcome == RolloutOutcome::Unknown => "outcome unknown".to_owned(),
        outcome => format!("{outcome} after {duration}"),
    };
    let bound = if rollout.more { "at least " } else { "" };
    let mut events = format!("{bound}{}", pluralize(rollout.events, "event", "events"));
    if rollout.warnings > 0 {
        events = format!(
            "{events}, {}",
            pluralize(rollout.warnings, "warning", "warnings")
        );
    }
    let is_request = summary
        .rollout
        .as_ref()
        .is_some_and(|it| it.step == RolloutStep::REQUEST);
    let start = [headline(&summary.title, is_request, &outcome), events];
    summary.sentence = [&start[..], &summary.details[..]].concat().join(" · ");
    if rollout.outcome == RolloutOutcome::Failed {
        summary.severity = Severity::Error;
    }
}

/// The title of a rollout's first event, with the outcome. The title of a request does not mention a rollout. It ends
/// with the object's state before the rollout, such as `pending`, which would contradict the outcome.
fn headline(title: &str, is_request: bool, outcome: &str) -> String {
    if !is_request {
        return format!("{title} → {outcome}");
    }
    let object = title.rsplit_once(": ").map_or(title, |(object, _)| object);
    format!("{object}: rollout {outcome}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outcome_replaces_the_state_in_the_title_of_a_request() {
        for (title, is_request, expected) in [
            ("Job web: pending", true, "Job web: rollout in progress"),
            ("Job a: b: running", true, "Job a: b: rollout in progress"),
            ("Job web", true, "Job web: rollout in progress"),
            (
                "Deployment web: rollout started",
                false,
                "Deployment web: rollout started → in progress",
            ),
        ] {
            assert_eq!(headline(title, is_request, "in progress"), expected);
        }
    }
}
