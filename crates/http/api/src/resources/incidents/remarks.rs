//! Validates a remark, and adds it to the whole incident. The tracker copies it into a team's part.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::value::to_raw_value;
use tidings_access::{Permission, Token};
use tidings_api_types::ErrorCode;
use tidings_api_types::incidents::{
    Incident, NewRemark, Remark, RemarkKind, SOURCE, TEAM_TOPIC, TOPIC, UPDATED,
};
use tidings_backend::CommandResult;
use tidings_encoding::{NewEvent, Payload, Timestamp};
use tidings_text::notation::parse_duration;
use tidings_timeline::{CommandGroup, EntryChange, Outcome, Rejection, StateView};

use super::versions::{Version, Visible, no_incident};
use crate::access::caller::Caller;
use crate::app::ServerApp;
use crate::error::{ApiError, ApiResult, excerpt};
use crate::handling::freshness::read_latest_state;
use crate::handling::propose::propose_for;
use crate::protocol::clock;

/// Size of a remark's text. Each later event of the incident repeats it.
const TEXT_BYTES_MAX: usize = 2_000;
/// Size of an author's name.
const AUTHOR_BYTES_MAX: usize = 128;
/// The longest mute. A resolved incident is kept for as long.
const MUTE_DAYS_MAX: u64 = 30;
/// Remarks from which notes are refused, so that verdicts and mutes have room.
const NOTES_MAX: usize = 40;
/// Attempts to write the incident while the tracker or other callers change it.
const ATTEMPTS_MAX: usize = 16;

/// An incident as one attempt has read it.
struct Target {
    visible: Visible,
    /// What the caller sees.
    seen: Incident,
    entry: Version,
    whole: Incident,
    /// The namespaces whose teams the incident concerns. The empty one stands for nodes.
    affected: BTreeSet<String>,
}

/// Adds a remark. Returns the incident as the caller sees it, with the remark.
pub(super) async fn add(
    app: &ServerApp,
    caller: &Caller,
    id: u64,
    new: &NewRemark,
) -> ApiResult<Incident> {
    let validated = validate(new, clock::now())?;
    for _ in 0..ATTEMPTS_MAX {
        let view = read_latest_state(app).await?;
        let mut target = Target::read(&view, caller, id)?;
        let remark = Remark {
            author: author(app, &view, caller),
            text: hide_credentials(app, &target.entry, &new.text),
            namespace: target.authorize(caller, new.kind)?,
            ..validated.clone()
        };
        // A proposal that was repeated after a change of the leader is rejected, although it has had its effect.
        let mut remarks = target.whole.remarks.iter();
        let is_stored = remarks.any(|it| it.time == remark.time && it.author == remark.author);
        if !is_stored {
            target.check_applies(new, remark.time)?;
            target.check_room(caller, new.kind)?;
            target.whole.add_remark(remark.clone());
            if !write(app, caller, &target).await? {
                continue;
            }
        }
        if !target.seen.remarks.contains(&remark) {
            target.seen.add_remark(remark);
        }
        return Ok(target.seen);
    }
    let message = format!("the incident {id} kept changing: send the remark again");
    Err(ApiError::new(ErrorCode::IncidentChanging, message))
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorCode::RemarkInvalid, message.into())
}

/// Checks what does not depend on the incident. The result lacks its author, text and namespace.
fn validate(new: &NewRemark, time: Timestamp) -> ApiResult<Remark> {
    let is_verdict = matches!(new.kind, RemarkKind::Confirm | RemarkKind::Reject);
    if new.text.len() > TEXT_BYTES_MAX {
        return Err(invalid(format!(
            "the text has {} bytes, but at most {TEXT_BYTES_MAX} are allowed: shorten it, or link to a document",
            new.text.len()
        )));
    }
    if new.kind == RemarkKind::Note && new.text.trim().is_empty() {
        return Err(invalid("the note is empty: give it a Text"));
    }
    if is_verdict != new.cause.is_some() {
        return Err(invalid(
            "confirm and reject need the index of the cause's event as Cause, and other kinds have no Cause",
        ));
    }
    if (new.kind == RemarkKind::Mute) != new.r#for.is_some() {
        return Err(invalid(
            "mute needs a duration such as 4h as For, and other kinds have no For",
        ));
    }
    let until = new.r#for.as_deref().map(|it| end_of_mute(it, time));
    Ok(Remark {
        kind: new.kind.into(),
        time,
        author: String::new(),
        text: String::new(),
        cause: new.cause,
        until: until.transpose()?,
        namespace: None,
    })
}

fn end_of_mute(text: &str, start: Timestamp) -> ApiResult<Timestamp> {
    let allowed = Duration::from_secs(1)..=Duration::from_secs(MUTE_DAYS_MAX * 86_400);
    let duration = parse_duration(text).ok().filter(|it| allowed.contains(it));
    let micros = duration.and_then(|it| i64::try_from(it.as_micros()).ok());
    let micros = micros.ok_or_else(|| {
        invalid(format!(
            "{:?} is not a duration from 1s to {MUTE_DAYS_MAX}d: mute the incident for 4h, for example",
            excerpt(text)
        ))
    })?;
    Ok(Timestamp::from_unix_micros(start.as_unix_micros() + micros))
}

/// The name of the caller's token, or the user of its JWT, or else its accessor ID.
fn author(app: &ServerApp, view: &StateView, caller: &Caller) -> String {
    let identity = caller.identity();
    let name = match Token::find(view, &identity.accessor) {
        Some(token) => Some(token.name).filter(|name| !name.is_empty()),
        None => app.jwt_callers.user_of(&*app.timeline, identity),
    };
    let name = name.as_ref().unwrap_or(&identity.accessor);
    name[..name.floor_char_boundary(AUTHOR_BYTES_MAX)].to_owned()
}

/// People paste commands and addresses into notes. The rules for inboxes apply, because those for published events are
/// off by default.
fn hide_credentials(app: &ServerApp, entry: &Version, text: &str) -> String {
    let (text, namespace) = (text.trim(), &entry.entry.name.namespace);
    match (app.inboxes.config.as_ref()).and_then(|it| it.redactor.get()) {
        Some(redactor) => redactor.start(namespace).text(text).into_owned(),
        None => text.to_owned(),
    }
}

/// Writes the whole incident. Returns false if another change came first.
async fn write(app: &ServerApp, caller: &Caller, target: &Target) -> ApiResult<bool> {
    let previous = target.entry.event.view();
    let event = NewEvent {
        topic: TOPIC.into(),
        r#type: UPDATED.into(),
        key: previous.key(),
        namespace: previous.namespace(),
        filter_keys: (!previous.has_null_filter_keys()).then(|| previous.filter_keys()),
        id: None,
        time: None,
        node: None,
        source: Some(SOURCE.into()),
        report_key: None,
        payload: Payload::from(to_raw_value(&target.whole).map_err(ApiError::internal)?),
    };
    let change = EntryChange {
        cas: Some(target.entry.entry.modify_index),
        event: &event,
    };
    let mut group = CommandGroup::new();
    group.put_entry(change, &mut app.stamper(), &app.config.limits)?;
    match propose_for(app, caller.team(), group).await?.pop() {
        Some(CommandResult::Applied(Outcome::Stored { .. })) => Ok(true),
        Some(CommandResult::Applied(Outcome::Rejected(rejection))) => match *rejection {
            Rejection::CasMismatch { .. } => Ok(false),
            rejection => Err(rejection.into()),
        },
        other => Err(ApiError::internal(format!(
            "unexpected result {other:?} of a change to an incident"
        ))),
    }
}

impl Target {
    fn read(view: &StateView, caller: &Caller, id: u64) -> ApiResult<Target> {
        let (visible, seen) = Visible::find(view, caller.grants(), id)?;
        let entry = Version::of(view, TOPIC, id).pop();
        let entry = entry.ok_or_else(|| no_incident(id))?;
        let whole = entry.decode().ok_or_else(|| no_incident(id))?;
        // The parts also cover the objects beyond the limit of the list.
        let parts = Version::of(view, TEAM_TOPIC, id);
        let of_entries = parts.iter().chain([&entry]);
        let affected = of_entries.map(|it| &*it.entry.name.namespace);
        let affected = affected.chain(whole.namespaces()).map(str::to_owned);
        Ok(Target {
            affected: affected.collect(),
            visible,
            seen,
            entry,
            whole,
        })
    }

    /// `publish` is enough, because a remark is a statement, and replaces nothing that others have written.
    fn may_remark_in(&self, caller: &Caller, namespace: &str) -> bool {
        let (grants, key) = (caller.grants(), &self.entry.entry.name.key);
        let mut permissions = [Permission::Publish, Permission::Write].into_iter();
        permissions.any(|it| grants.permits(it, namespace, TOPIC, key))
    }

    fn may_remark_everywhere(&self, caller: &Caller) -> bool {
        (self.affected.iter()).all(|it| self.may_remark_in(caller, it))
    }

    /// Checks the caller's permissions. Returns the namespace whose team gets the remark too.
    fn authorize(&self, caller: &Caller, kind: RemarkKind) -> ApiResult<Option<String>> {
        let denied = |message: String| ApiError::new(ErrorCode::PermissionDenied, message);
        let own: Vec<&str> = match self.visible.is_whole() {
            true => self.affected.iter().map(String::as_str).collect(),
            false => (self.visible.0.iter().map(|it| &*it.entry.name.namespace)).collect(),
        };
        let Some(permitted) = own.iter().find(|it| self.may_remark_in(caller, it)) else {
            return Err(denied(format!(
                "the token has no permission to publish or write the topic {TOPIC:?} in the namespace {:?}: add a rule to one of its policies",
                own.last().unwrap_or(&"")
            )));
        };
        // The message names no namespace, because the caller may not be allowed to know them.
        if kind != RemarkKind::Note && !self.may_remark_everywhere(caller) {
            return Err(denied(format!(
                "the incident also affects nodes or namespaces for which the token may not publish the topic {TOPIC:?}, and this remark would change it for them: add a note instead, or ask an operator"
            )));
        }
        let mut remarks = self.whole.remarks.iter();
        let last_mute = remarks.rfind(|it| it.kind == RemarkKind::Mute);
        let muted_part = last_mute.and_then(|it| it.namespace.clone());
        Ok(match (muted_part, own.len()) {
            // The incident may have spread since, and the part would stay muted.
            (Some(namespace), _) if kind == RemarkKind::Unmute => Some(namespace),
            (_, 2..) if self.visible.is_whole() => None,
            _ => Some((*permitted).to_owned()).filter(|it| !it.is_empty()),
        })
    }

    fn check_applies(&self, new: &NewRemark, now: Timestamp) -> ApiResult<()> {
        let id = self.whole.id;
        if let Some(other) = self.whole.merged_into {
            let message =
                format!("the incident {other} continues the incident {id}: use that number");
            return Err(ApiError::new(ErrorCode::IncidentMerged, message));
        }
        if new.kind == RemarkKind::Unmute && !self.whole.is_muted(now) {
            return Err(invalid(format!("the incident {id} is not muted")));
        }
        match new.cause {
            Some(index) if !self.seen.causes.iter().any(|it| it.index() == Some(index)) => {
                Err(invalid(format!(
                    "the event {index} is not among the causes of the incident {id}: `tidings incident show {id}` lists them, and a note can name another one"
                )))
            }
            _ => Ok(()),
        }
    }

    fn check_room(&self, caller: &Caller, kind: RemarkKind) -> ApiResult<()> {
        let (id, remarks) = (self.whole.id, &self.whole.remarks);
        let most = match kind {
            RemarkKind::Note => NOTES_MAX,
            // Each mute leaves room for its end.
            RemarkKind::Unmute => Incident::REMARKS_MAX,
            _ => Incident::REMARKS_MAX - 1,
        };
        let team = caller.team();
        let own = || {
            let namespaces = remarks.iter().filter_map(|it| it.namespace.as_deref());
            namespaces.filter(|it| team.includes(it)).count() as u64
        };
        let problem = if remarks.len() >= most {
            format!("it has reached the limit of {most} remarks")
        } else if !self.may_remark_everywhere(caller)
            && !team.may_take(1, remarks.len() as u64, most as u64, own)
        {
            format!("the team has its share of the limit of {most} remarks")
        } else {
            return Ok(());
        };
        let message = format!(
            "the incident {id} accepts no further remark of this kind, because {problem}: continue in a document or ticket"
        );
        Err(ApiError::new(ErrorCode::TooManyRemarks, message))
    }
}
