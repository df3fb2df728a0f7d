//! Turns the observations of an object into troubles: what fails, since when, and in which instances.

use std::collections::BTreeMap;

use tidings_cause_rules::{Health, ObjectId, Sign, after, seconds_between};
use tidings_encoding::Timestamp;

use crate::reading::MINUTE;
use crate::reading::health::{EventName, Seen};

/// An instance that is not ready for longer has a symptom. Shorter failures of its health checks are part of a start.
const START_TIME: i64 = 2 * MINUTE;
/// An instance has started well if it then works for this time, and for as long as its start has taken.
const STABLE_TIME: i64 = 20;
/// Failures of one kind with shorter pauses are one trouble. Back-offs last up to five minutes.
const PAUSE_MAX: i64 = 15 * MINUTE;
/// An object that has had no failing instance for this time is repaired.
const REPAIR_TIME: i64 = MINUTE;
/// Failures of different kinds that begin within this time are one trouble.
const TOGETHER_TIME: i64 = 3 * MINUTE;
/// A trouble that ended longer before the question is over. An alert can be 15 minutes late.
const OVER_TIME: i64 = 25 * MINUTE;
/// Maximum size of the messages of one trouble.
const TEXT_BYTES_MAX: usize = 32 << 10;

/// One Pod, allocation or brick.
#[derive(Clone, Debug, Default)]
pub(crate) struct Instance {
    pub(crate) name: String,
    pub(crate) started: Option<Timestamp>,
    pub(crate) node: Option<ObjectId>,
    pub(crate) first_healthy: Option<Timestamp>,
    pub(crate) first_failure: Option<Timestamp>,
    pub(crate) ended: Option<Timestamp>,
}

/// How the start of a trouble relates to its first event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Lead {
    /// The event is the first failure.
    None,
    /// An alert says that its condition has held for so many minutes.
    Stated(f64),
    /// An alert fires some minutes after its condition begins to hold.
    Unknown,
}

/// Failures of one object that belong together.
#[derive(Clone, Debug)]
pub(crate) struct Trouble {
    pub(crate) object: ObjectId,
    /// Those that do not follow from another one, the most specific first. Never empty.
    pub(crate) signs: Vec<Sign>,
    pub(crate) onset: Timestamp,
    pub(crate) lead: Lead,
    pub(crate) ended: Option<Timestamp>,
    /// The first event of its first sign.
    pub(crate) event: EventName,
    /// Its messages and last lines, in lower case.
    pub(crate) text: String,
    /// The names of the instances that fail.
    pub(crate) failing: Vec<String>,
    /// Whether no instance is left.
    pub(crate) is_total: bool,
    /// Whether it has the event of the question.
    pub(crate) is_asked: bool,
    /// When its first sign last occurred before, if it did.
    pub(crate) earlier: Option<Timestamp>,
}

/// The instances and the troubles of one object.
#[derive(Debug, Default)]
pub(crate) struct Condition {
    pub(crate) instances: Vec<Instance>,
    pub(crate) troubles: Vec<Trouble>,
}

/// A time during which an instance has a sign.
#[derive(Clone, Debug)]
struct Spell<'a> {
    sign: Sign,
    instance: &'a str,
    first: &'a EventName,
    /// `Timestamp::MAX` while it lasts.
    end: Timestamp,
    /// Whether the instance has worked again afterwards.
    is_healed: bool,
    is_asked: bool,
}

impl Condition {
    /// `seen` is sorted by time.
    pub(crate) fn new(
        object: &ObjectId,
        seen: &[Seen],
        now: Timestamp,
        asked: Option<&EventName>,
    ) -> Condition {
        let mut by_instance = BTreeMap::<&str, Vec<&Seen>>::new();
        seen.iter().for_each(|it| {
            by_instance
                .entry(&it.observation.instance)
                .or_default()
                .push(it)
        });
        let (mut instances, mut spells) = (Vec::new(), Vec::new());
        for (name, seen) in by_instance {
            let (instance, own) = follow(name, &seen, now, asked);
            instances.extend((!name.is_empty()).then_some(instance));
            spells.extend(own);
        }
        spells.retain(|it| it.first.time <= after(now, MINUTE));
        spells.sort_by_key(|it| (it.sign, it.first));
        let of_signs = spells.chunk_by(|one, other| one.sign == other.sign);
        let mut episodes: Vec<_> = of_signs
            .filter_map(|it| last_episode(object, it, &instances, now))
            .collect();
        episodes.sort_by_key(|it| it.onset);
        let mut troubles = group(episodes);
        for trouble in &mut troubles {
            trouble.text = text_of(trouble, seen, now);
            trouble.is_total |= has_replaced_all(trouble, &instances);
        }
        Condition {
            instances,
            troubles,
        }
    }
}

/// What happened to one instance.
fn follow<'a>(
    name: &'a str,
    seen: &[&'a Seen],
    now: Timestamp,
    asked: Option<&EventName>,
) -> (Instance, Vec<Spell<'a>>) {
    let mut instance = Instance {
        name: name.to_owned(),
        ..Instance::default()
    };
    let mut spells: Vec<Spell<'a>> = Vec::new();
    for Seen { observation, event } in seen.iter().copied() {
        instance.started = instance.started.or(observation.started);
        instance.node = observation.node.clone().or(instance.node);
        let is_asked = Some(event) == asked;
        let (sign, end) = match observation.health {
            Health::Healthy | Health::Ended => {
                spells
                    .iter_mut()
                    .for_each(|it| it.end = it.end.min(event.time));
                let is_healthy = observation.health == Health::Healthy;
                spells.iter_mut().for_each(|it| it.is_healed |= is_healthy);
                instance.first_healthy =
                    instance.first_healthy.or(is_healthy.then_some(event.time));
                instance.ended = (!is_healthy).then(|| instance.ended.unwrap_or(event.time));
                continue;
            }
            Health::Unknown => {
                spells
                    .iter_mut()
                    .for_each(|it| it.is_asked |= is_asked && it.sign < Sign::ProbeFailure);
                continue;
            }
            // The checks of an instance fail while it is stopped.
            Health::Failed(Sign::ProbeFailure) if instance.ended.is_some() && !is_asked => continue,
            Health::Starting => (Sign::NotReady, Timestamp::MAX),
            Health::Failing(sign) => (sign, Timestamp::MAX),
            Health::Failed(sign) => (sign, event.time),
        };
        match spells
            .iter_mut()
            .find(|it| it.sign == sign && it.end == Timestamp::MAX)
        {
            Some(open) => open.is_asked |= is_asked,
            None => spells.push(Spell {
                sign,
                instance: name,
                first: event,
                end,
                is_healed: false,
                is_asked,
            }),
        }
    }
    forget_healed_start(&mut spells, instance.started, now);
    let lasts = |it: &Spell<'_>| {
        seconds_between(it.first.time, it.end.min(now).max(it.first.time)) >= START_TIME
    };
    let stays_unready = spells
        .iter()
        .any(|it| it.sign == Sign::NotReady && lasts(it));
    let is_specific = spells.iter().any(|it| it.sign < Sign::ProbeFailure);
    spells.retain(|it| match it.sign {
        _ if it.is_asked => true,
        Sign::NotReady => lasts(it),
        // A restart leaves a single instance without a successor for a moment, and a release waits for its chart.
        Sign::Unavailable | Sign::ReleaseFailure if it.is_healed && it.end <= now => lasts(it),
        Sign::ProbeFailure => stays_unready || is_specific,
        // The scheduler and the kubelet retry, and usually succeed.
        Sign::Unschedulable | Sign::MissingReference | Sign::StorageFailure => {
            name.is_empty() || stays_unready || it.end == Timestamp::MAX || lasts(it)
        }
        _ => true,
    });
    // A failure at one moment lasts while its instance stays unready.
    let unready: Vec<_> = spells
        .iter()
        .filter(|it| it.sign == Sign::NotReady)
        .map(|it| it.first.time..it.end)
        .collect();
    for spell in &mut spells {
        spell.end = unready
            .iter()
            .filter(|it| it.contains(&spell.end))
            .map(|it| it.end)
            .fold(spell.end, Ord::max);
    }
    instance.first_failure = spells.iter().map(|it| it.first.time).min();
    (instance, spells)
}

/// Removes the failures of an instance's start, if it has worked afterwards. Most starts have a refused probe, and clients
/// crash until their database is there.
fn forget_healed_start(spells: &mut Vec<Spell<'_>>, started: Option<Timestamp>, now: Timestamp) {
    let Some(started) = started else { return };
    let mut end = started;
    for (at, spell) in spells.iter().enumerate() {
        let needed = seconds_between(started, end);
        if at > 0 && seconds_between(end, spell.first.time) >= STABLE_TIME.max(needed) {
            spells.drain(..at);
            return;
        }
        if !spell.is_healed || spell.is_asked || spell.first.time > after(started, START_TIME) {
            return;
        }
        end = end.max(spell.end);
    }
    if end != Timestamp::MAX
        && seconds_between(end, now) >= STABLE_TIME.max(seconds_between(started, end))
    {
        spells.clear();
    }
}

/// Whether the instances of earlier spells were removed well before that of the next one was created, while another
/// instance worked. That is a rollback, and then a further release. `instances` is sorted by name.
fn was_repaired(earlier: &[Spell<'_>], next: &Spell<'_>, instances: &[Instance]) -> bool {
    let instance = |spell: &Spell<'_>| {
        let at = instances.binary_search_by(|it| it.name.as_str().cmp(spell.instance));
        instances.get(at.ok()?)
    };
    let Some(repaired) = instance(next)
        .and_then(|it| it.started)
        .map(|it| after(it, -REPAIR_TIME))
    else {
        return false;
    };
    let is_removed = |spell| {
        instance(spell)
            .and_then(|it| it.ended)
            .is_some_and(|it| it <= repaired)
    };
    let works = |it: &Instance| {
        it.first_healthy.is_some()
            && it.first_failure.is_none()
            && it.ended.is_none_or(|it| it > repaired)
    };
    !earlier.is_empty() && earlier.iter().rev().all(is_removed) && instances.iter().any(works)
}

/// The latest run of spells of one sign, unless it is over.
fn last_episode(
    object: &ObjectId,
    spells: &[Spell<'_>],
    instances: &[Instance],
    now: Timestamp,
) -> Option<Trouble> {
    let (mut start, mut end, mut earlier) = (0, spells.first()?.end, None);
    for (at, spell) in spells.iter().enumerate() {
        // A single failure that has healed is not the start of a later one.
        let was_single = spells[start..at].iter().all(|it| {
            it.is_healed
                && it.instance == spells[start].instance
                && it.first.time <= after(spells[start].first.time, MINUTE)
        });
        if spell.first.time > after(end, if was_single { TOGETHER_TIME } else { PAUSE_MAX }) {
            (start, earlier) = (at, if was_single { earlier } else { Some(end) });
        } else if was_repaired(&spells[start..at], spell, instances) {
            start = at;
        }
        end = end.max(spell.end);
    }
    let spells = &spells[start..];
    let mut failing: Vec<_> = spells
        .iter()
        .map(|it| it.instance.to_owned())
        .filter(|it| !it.is_empty())
        .collect();
    failing.sort();
    failing.dedup();
    (after(end, OVER_TIME) >= now).then(|| Trouble {
        object: object.clone(),
        signs: vec![spells[0].sign],
        onset: spells[0].first.time,
        lead: Lead::None,
        ended: (end != Timestamp::MAX).then_some(end),
        event: spells[0].first.clone(),
        text: String::new(),
        failing,
        is_total: spells[0].sign == Sign::Unavailable,
        is_asked: spells.iter().any(|it| it.is_asked),
        earlier,
    })
}

/// Whether a sign is the usual consequence of another one.
fn follows(sign: Sign, other: Sign) -> bool {
    match sign {
        Sign::RolloutStuck | Sign::Unavailable | Sign::NotReady | Sign::ReleaseFailure => {
            other < sign && other != Sign::AtMaximum
        }
        Sign::Crash => matches!(
            other,
            Sign::OutOfMemory | Sign::StartFailure | Sign::Evicted | Sign::NodeLost
        ),
        Sign::ProbeFailure => other < Sign::AtMaximum,
        Sign::Unschedulable | Sign::Evicted => other < sign && other != Sign::CreationRefused,
        Sign::StorageFailure => other == Sign::Down,
        _ => false,
    }
}

/// Joins the episodes that begin together or follow from each other. They are sorted by their onset.
fn group(episodes: Vec<Trouble>) -> Vec<Trouble> {
    let mut troubles: Vec<Trouble> = Vec::new();
    for episode in episodes {
        let sign = episode.signs[0];
        let belongs = |it: &&mut Trouble| {
            let lasts = it
                .ended
                .is_none_or(|end| after(end, TOGETHER_TIME) >= episode.onset);
            // An instance that is not ready can show why only later.
            let explains = it.signs == [Sign::NotReady]
                && episode.failing.iter().any(|name| it.failing.contains(name));
            lasts
                && (after(it.onset, TOGETHER_TIME) >= episode.onset
                    || explains
                    || it.signs.iter().any(|other| follows(sign, *other)))
        };
        let Some(trouble) = troubles.iter_mut().rev().find(belongs) else {
            troubles.push(episode);
            continue;
        };
        if trouble.signs == [Sign::NotReady]
            && sign < Sign::NotReady
            && !episode
                .failing
                .iter()
                .any(|it| trouble.failing.contains(it))
            && !trouble.failing.is_empty()
        {
            // Other instances were only slow to start.
            (trouble.onset, trouble.failing) = (episode.onset, Vec::new());
        }
        if sign < trouble.signs[0] {
            (trouble.event, trouble.earlier) = (episode.event, episode.earlier);
        }
        trouble.signs.push(sign);
        trouble.signs.sort();
        trouble.ended = trouble
            .ended
            .zip(episode.ended)
            .map(|(one, other)| one.max(other));
        trouble.failing.extend(episode.failing);
        trouble.is_total |= episode.is_total;
        trouble.is_asked |= episode.is_asked;
    }
    for trouble in &mut troubles {
        let all = trouble.signs.clone();
        trouble
            .signs
            .retain(|sign| !all.iter().any(|other| follows(*sign, *other)));
    }
    troubles
}

/// Whether working instances were stopped for all failing ones, and no other is known to work.
fn has_replaced_all(trouble: &Trouble, instances: &[Instance]) -> bool {
    let others = || {
        instances
            .iter()
            .filter(|it| !trouble.failing.contains(&it.name))
    };
    let stopped = others().filter(|it| {
        it.ended
            .is_some_and(|end| seconds_between(end, trouble.onset).abs() < START_TIME)
    });
    let failing = instances.iter().filter(|it| {
        trouble.failing.contains(&it.name) && it.first_failure <= Some(after(trouble.onset, MINUTE))
    });
    others().all(|it| it.ended.is_some() || it.first_healthy.is_none())
        && (1..=stopped.count()).contains(&failing.count())
}

fn text_of(trouble: &Trouble, seen: &[Seen], now: Timestamp) -> String {
    let times =
        after(trouble.onset, -MINUTE)..after(trouble.ended.unwrap_or(now).min(now), PAUSE_MAX);
    let mut text = String::new();
    for Seen { observation, event } in seen {
        let is_own =
            observation.instance.is_empty() || trouble.failing.contains(&observation.instance);
        if is_own && times.contains(&event.time) && text.len() < TEXT_BYTES_MAX {
            let message = observation.text.to_lowercase();
            if !text.contains(&message) {
                text.extend([&message, "\n"]);
            }
        }
    }
    text
}

impl Trouble {
    /// A trouble that only one event shows, such as an alert.
    pub(crate) fn of_event(object: ObjectId, sign: Sign, event: EventName, lead: Lead) -> Trouble {
        Trouble {
            object,
            signs: vec![sign],
            onset: event.time,
            lead,
            ended: None,
            event,
            text: String::new(),
            failing: Vec::new(),
            is_total: false,
            is_asked: false,
            earlier: None,
        }
    }

    pub(crate) fn sign(&self) -> Sign {
        self.signs[0]
    }

    /// The latest time at which it can have begun.
    pub(crate) fn latest_start(&self) -> Timestamp {
        match self.lead {
            Lead::Stated(minutes) => after(self.onset, -(minutes as i64) * MINUTE),
            Lead::None | Lead::Unknown => self.onset,
        }
    }

    /// How well a time suits as that of its cause: about 1 shortly before it began, and near 0 afterwards.
    pub(crate) fn closeness(&self, time: Timestamp) -> f64 {
        let minutes = seconds_between(time, self.onset) as f64 / MINUTE as f64;
        let decay = |beyond: f64, half: f64| 1.0 / (1.0 + (beyond.max(0.0) / half).powi(2));
        match self.lead {
            // Sources report with some delay, and Kubernetes' Events have whole seconds.
            _ if minutes < -0.2 => 0.003,
            Lead::None => decay(minutes - 2.0, 6.0),
            Lead::Stated(stated) if minutes < stated - 0.5 => 0.05,
            Lead::Stated(stated) => 1.5 * decay(minutes - stated - 4.0, 5.0),
            Lead::Unknown if minutes < 1.0 => 0.3,
            Lead::Unknown => decay(minutes - 14.0, 8.0),
        }
    }
}
