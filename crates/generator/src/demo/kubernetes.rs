//! The demo's Kubernetes: CronJobs run all day, Deployments get new images, and a few of both fail.

use std::mem::take;

use tidings_kubernetes_follower::Effect;

use super::day::{Day, MILLISECOND};
use super::step::{Action, Step};
use super::stories::stories;
use crate::kubernetes::{Recorded, Script, Stage, Workload, object};
use crate::random::Random;

/// The share of the day's events.
pub(super) const PERCENT: u64 = 15;
const NAMESPACE: &str = "media";
const NODES: usize = 4;
const DEPLOYMENTS: [&str; 6] = [
    "catalog",
    "encoder",
    "player",
    "ratings",
    "subtitles",
    "uploader",
];
const CRON_JOBS: [&str; 4] = [
    "expire-uploads",
    "rebuild-feed",
    "sync-licences",
    "transcode",
];
/// About how many rollouts, and how many failures, a day has.
const ROLLOUTS: u64 = 24;
const FAILURES: u64 = 4;
/// About how many events a story has.
const STORY_EVENTS: u64 = 12;

fn workload(name: &str, revision: u32) -> Workload {
    Workload {
        namespace: NAMESPACE,
        name: name.to_owned(),
        revision,
        image: format!("registry.example/{name}:2.{revision}.0"),
        replicas: 3,
    }
}

pub(super) fn steps(day: Day, random: Random) -> impl Iterator<Item = Step> + Send {
    let nodes: Vec<_> = (1..=NODES).map(|number| format!("kube-{number}")).collect();
    let mut script = Script::new(day.start / MILLISECOND + 1, nodes.clone(), random);
    script.put(&object(
        "",
        ("v1", "Namespace", NAMESPACE),
        None,
        r#""status":{"phase":"Active"}"#,
    ));
    for node in &nodes {
        let fields = r#""spec":{},"status":{"conditions":[{"type":"Ready","status":"True"}]}"#;
        script.put(&object("", ("v1", "Node", node), None, fields));
    }
    for name in CRON_JOBS {
        let template = workload(name, 1).template();
        let fields = format!(
            r#""spec":{{"schedule":"*/2 * * * *","jobTemplate":{{"spec":{{{template}}}}}}}"#
        );
        script.put(&object(
            NAMESPACE,
            ("batch/v1", "CronJob", name),
            None,
            &fields,
        ));
    }
    // Each with the time until which its latest rollout lasts.
    let mut deployments = DEPLOYMENTS.map(|name| (script.install(&workload(name, 7)), 0));
    let (opening, ready) = (take_steps(&mut script), script.time);
    let story_count = (day.events * PERCENT / 100 / STORY_EVENTS).max(10 * ROLLOUTS);

    stories(day, PERCENT, opening, move |time| {
        script.time = ready.max(time / MILLISECOND + 1);
        let draw = script.random.below(story_count as usize) as u64;
        let fails = draw < FAILURES && day.allows_failure(time);
        let (pods, busy_until) = &mut deployments[script.random.below(DEPLOYMENTS.len())];
        let is_rollout = draw < ROLLOUTS && !(fails && draw.is_multiple_of(2));
        if is_rollout && *busy_until < script.time {
            let old = pods[0].workload.clone();
            let new = workload(&old.name, old.revision + 1);
            match fails {
                true => script.fail_rollout(
                    &old,
                    &Workload {
                        image: format!("{}-rc", new.image),
                        ..new
                    },
                ),
                false => script.roll_out(&new, pods),
            }
            *busy_until = script.time;
        } else {
            let cron_job = workload(script.random.pick(&CRON_JOBS), 1);
            script.run_job(
                &cron_job,
                if fails {
                    Stage::OutOfMemory
                } else {
                    Stage::Succeeded
                },
            );
        }
        take_steps(&mut script)
    })
}

fn take_steps(script: &mut Script) -> Vec<Step> {
    let step = |Recorded {
                    time,
                    topic,
                    kind,
                    event,
                }| Step {
        time: time * MILLISECOND,
        action: match event.effect {
            Effect::Put => Action::Put,
            Effect::Delete => Action::Delete,
            Effect::Publish => Action::Publish,
        },
        topic,
        kind,
        key: event.key,
        namespace: event.namespace,
        filter_keys: event.filter_keys,
        source: "kubernetes",
        node: String::new(),
        payload: event.payload,
    };
    take(&mut script.recorded).into_iter().map(step).collect()
}
