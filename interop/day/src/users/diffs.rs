//! What differs between two versions of a job.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use tidings_generator::{Detail, JOBS, Random, job_name};

use super::Visit;

/// The fields in which any two versions of a job differ.
const COMMIT: &str = "Job.Meta.commit";
const IMAGE: &str = "Job.TaskGroups[app].Tasks[server].Config.image";
const VERSION: &str = "Job.Version";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Diff {
    from: Option<Side>,
    to: Side,
    changes: Vec<Change>,
    hidden: usize,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Side {
    index: u64,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Change {
    path: String,
    old: Value,
    new: Value,
}

/// Compares the versions at two indexes, or the last two.
pub fn job(visit: &Visit<'_>, mut random: Random) -> Result<usize> {
    let newest = visit.newest_everywhere()?;
    // Both teams have jobs of this name.
    let job = random.skewed_below(JOBS / 10) as u16;
    let known = versions(visit, job, newest)?;
    let [(first, _), .., (last, _)] = known[..] else {
        return Ok(0);
    };
    let (namespace, shows_all) = (visit.team.namespace(), random.percent(50));
    let mut target = format!(
        "/v1/history/diff?topic=Job:{}&namespace={namespace}&all={shows_all}",
        job_name(job)
    );
    let indexes = random.percent(70).then(|| {
        let from = first + random.below((last - first) as usize) as u64;
        (
            from,
            from + 1 + random.below((newest - from) as usize) as u64,
        )
    });
    target.extend(indexes.map(|(from, to)| format!("&from={from}&to={to}")));
    let diff: Diff = serde_json::from_slice(&visit.get(&target)?.body)?;
    let context = || format!("{target} returned {diff:?}");

    // The job may have got further versions meanwhile.
    let known = versions(visit, job, u64::MAX)?;
    let (from, to) = indexes.unwrap_or((diff.to.index - 1, diff.to.index.max(last)));
    let at = |index| known.iter().rfind(|version| version.0 <= index).copied();
    let (old, new) = at(from).zip(at(to)).with_context(context)?;
    let compared = (diff.from.as_ref().map(|side| side.index), diff.to.index);
    ensure!(
        compared == (Some(old.0), new.0),
        "{}, not the frames {} and {}",
        context(),
        old.0,
        new.0
    );
    if old == new {
        ensure!(diff.changes.is_empty(), context());
        return Ok(1);
    }
    let change = |path| diff.changes.iter().find(|change| change.path == path);
    let (commit, image) = change(COMMIT).zip(change(IMAGE)).with_context(context)?;
    let image_of =
        |commit: &Value| format!("{}:{}", job_name(job), commit.as_str().unwrap_or_default());
    ensure!(
        image.old == image_of(&commit.old) && image.new == image_of(&commit.new),
        context()
    );
    let is_version_right = change(VERSION).map_or(!shows_all, |change| {
        change.old == old.1 && change.new == new.1
    });
    ensure!(
        is_version_right && diff.changes.len() + diff.hidden == 3,
        context()
    );
    Ok(2)
}

/// The index and the number of each version of a job, up to a frame.
fn versions(visit: &Visit<'_>, job: u16, newest: u64) -> Result<Vec<(u64, u16)>> {
    visit.day.await_model()?;
    let model = visit.day.model.read();
    let events = model.events(1..=newest);
    let of_job = events.filter(|(_, fact)| (fact.publisher, fact.job) == (visit.team, Some(job)));
    let versions = of_job.filter_map(|(index, fact)| match fact.detail {
        Detail::Version(version) => Some((index, version)),
        _ => None,
    });
    Ok(versions.collect())
}
