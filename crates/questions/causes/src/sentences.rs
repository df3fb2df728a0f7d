//! Words for symptoms, durations and numbers.

use tidings_cause_rules::{Effect, Sign};

const NUMBERS: [&str; 10] = [
    "No", "One", "Two", "Three", "Four", "Five", "Six", "Seven", "Eight", "Nine",
];

/// Such as "Two other callers", for the start of a sentence.
pub(crate) fn count(number: usize, noun: &str) -> String {
    let word = NUMBERS
        .get(number)
        .map_or_else(|| number.to_string(), |it| (*it).to_owned());
    format!("{word} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Such as "2 minutes".
pub(crate) fn duration(seconds: i64) -> String {
    let (number, unit) = match seconds.abs() {
        seconds @ 0..90 => (seconds, "second"),
        seconds @ 90..7_200 => ((seconds + 30) / 60, "minute"),
        seconds => ((seconds + 1_800) / 3_600, "hour"),
    };
    format!("{number} {unit}{}", if number == 1 { "" } else { "s" })
}

/// What an object with this sign does.
pub(crate) fn predicate(sign: Sign) -> &'static str {
    match sign {
        Sign::Down => "is down",
        Sign::NodeLost => "has lost an instance with its node",
        Sign::Preempted => "was preempted",
        Sign::Evicted => "was evicted",
        Sign::CreationRefused => "cannot create instances",
        Sign::Unschedulable => "fits on no node",
        Sign::ImagePull => "cannot pull its image",
        Sign::MissingReference => "lacks something that it refers to",
        Sign::StorageFailure => "has a storage failure",
        Sign::OutOfMemory => "runs out of memory",
        Sign::StartFailure => "cannot start",
        Sign::ReleaseFailure => "fails to install",
        Sign::AtMaximum => "is at its maximum",
        Sign::Crash => "crashes",
        Sign::ProbeFailure => "fails its health checks",
        Sign::NotReady => "is not ready",
        Sign::Terminating => "has an instance that does not end",
        Sign::Unavailable => "has no ready instance",
        Sign::RolloutStuck => "is stuck in a rollout",
        Sign::Latency => "is slow",
        Sign::Errors => "has errors",
    }
}

/// Such as "helm lowered its memory limit from 768Mi to 96Mi". `object` is `None` if the sentence has just named it.
pub(crate) fn action(effect: &Effect, author: Option<&str>, object: Option<&str>) -> String {
    let Effect {
        verb, what, detail, ..
    } = effect;
    let actor = author.unwrap_or("an update");
    let action = match (what.is_empty(), object) {
        (true, object) if author.is_none() => {
            format!("{} was {verb} {detail}", object.unwrap_or("it"))
        }
        (true, object) => format!("{actor} {verb} {} {detail}", object.unwrap_or("it")),
        (false, None) => format!("{actor} {verb} its {what} {detail}"),
        (false, Some(object)) => format!("{actor} {verb} the {what} of {object} {detail}"),
    };
    action.trim_end().to_owned()
}
