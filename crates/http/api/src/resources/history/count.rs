//! `GET /v1/history/count`.

use std::io::Write as _;
use std::num::NonZeroUsize;
use std::ops::Range;

use serde_json::Value;
use tidings_api_types::ErrorCode;
use tidings_api_types::history::{CountQuery, FramesQuery};
use tidings_api_types::query::Parameter;
use tidings_encoding::Index;
use tidings_filter::GroupField;
use tidings_history::{Counts, Group, Grouping, Steps};

use super::parameters::{parse_fields, parse_question, parse_timeout};
use super::questions::ask;
use super::searched::{begin_object, find_notice, respond};
use crate::access::caller::Caller;
use crate::app::ServerApp;
use crate::error::ApiResult;
use crate::protocol::query_parameters::{Query, converted, duration};
use crate::protocol::time_parameters::{known_zone, parse_time};

pub(crate) async fn count(app: ServerApp, caller: Caller, query: Query<CountQuery>) -> ApiResult {
    let by = parse_fields(&query.by)?;
    let (steps, zone) = parse_steps(&query)?.unzip();
    let grouping = Grouping { by, steps };
    let number = |text: &str| text.parse::<NonZeroUsize>().ok();
    let top = converted(
        &query.top,
        ErrorCode::TopInvalid,
        "a number from 1 on",
        number,
    )?;
    let (after, frames) = parse_frames(&query.frames)?;
    let timeout = parse_timeout(&query.timeout)?;
    let mut question = parse_question(&query.question, &app, &caller).await?;
    question.frames = frames;
    let json = ask(&app, &caller, timeout, move |past, limit| {
        let Counts { groups, searched } = past.count(&question, &grouping, limit)?;
        let notice = find_notice(past, &question, &searched, groups.is_empty(), limit)?;
        // A client can add up several responses only if they have all groups.
        let top = top.filter(|_| searched.is_complete && after.is_none());
        let top = top.map_or(usize::MAX, usize::from);
        let mut json = begin_object(&searched, notice);
        if let Some(zone) = zone.flatten() {
            // Writing to a vector cannot fail.
            let _ = write!(json, r#""TimeZone":{zone},"#);
        }
        push_groups(&mut json, &grouping, &groups, top);
        Ok(json)
    });
    Ok(respond(
        &app,
        app.permits.list_body(caller.team(), json.await?)?,
    ))
}

/// The steps, and the name of the time zone if they are its days.
fn parse_steps(query: &CountQuery) -> ApiResult<Option<(Steps, Option<Value>)>> {
    let clock = &query.question.times.clock;
    let origin = parse_time(&query.origin, clock)?;
    let origin = origin.map(|origin| origin.as_unix_micros().div_euclid(1_000_000));
    let expected = "a duration of whole seconds: use, for example, 5m, 1h or 1d";
    duration(&query.step, ErrorCode::StepInvalid, expected, |step| {
        let is_whole = step.subsec_nanos() == 0 && !step.is_zero();
        let seconds = u32::try_from(step.as_secs()).ok().filter(|_| is_whole)?;
        // Released SDKs send their zone to servers without tzdata, so the response tells whether it was used.
        let days = known_zone(clock).and_then(|zone| Steps::days(seconds, origin, &zone));
        Some(match days {
            Some(days) => (days, clock.tz.get().map(Value::from)),
            None => (Steps::equal(seconds, origin.unwrap_or_default()), None),
        })
    })
}

/// Parses `after` and `before`. Returns the former, and the frames between them.
pub(super) fn parse_frames(query: &FramesQuery) -> ApiResult<(Option<u64>, Range<Index>)> {
    let expected = "an index: use since and until for times";
    let number = |text: &str| text.parse::<u64>().ok();
    let index = |it: &Parameter<Index>| converted(it, ErrorCode::MomentInvalid, expected, number);
    let (after, before) = (index(&query.after)?, index(&query.before)?);
    let start = after.map_or(0, |after| after.saturating_add(1));
    Ok((after, Index(start)..Index(before.unwrap_or(u64::MAX))))
}

/// Ends the response with the first `top` groups, and the sums.
fn push_groups(json: &mut Vec<u8>, grouping: &Grouping, groups: &[Group], top: usize) {
    let sum = |groups: &[Group]| groups.iter().map(|group| group.count).sum::<u64>();
    let (shown, others) = groups.split_at(top.min(groups.len()));
    let by: Value = grouping.by.iter().map(GroupField::to_string).collect();
    // Writing to a vector cannot fail.
    let _ = write!(
        json,
        r#""By":{by},"Total":{},"Other":{},"#,
        sum(groups),
        sum(others)
    );
    if let Some(steps) = &grouping.steps {
        let _ = write!(json, r#""StepMs":{},"#, u64::from(steps.seconds()) * 1000);
    }
    json.extend_from_slice(b"\"Groups\":[");
    let mut digits = itoa::Buffer::new();
    for group in shown {
        json.extend_from_slice(b"{\"Values\":[");
        json.extend_from_slice(&group.values);
        json.extend_from_slice(b"],\"Count\":");
        json.extend_from_slice(digits.format(group.count).as_bytes());
        if grouping.steps.is_some() {
            json.extend_from_slice(b",\"Steps\":[");
            for (time, count) in &group.steps {
                json.extend_from_slice(b"{\"Time\":\"");
                json.extend_from_slice(&time.text());
                json.extend_from_slice(b"\",\"Count\":");
                json.extend_from_slice(digits.format(*count).as_bytes());
                json.extend_from_slice(b"},");
            }
            end_list(json);
        }
        json.extend_from_slice(b"},");
    }
    end_list(json);
    json.extend_from_slice(b"}\n");
}

/// Ends a list whose items are followed by commas.
fn end_list(json: &mut Vec<u8>) {
    json.pop_if(|last| *last == b',');
    json.push(b']');
}
