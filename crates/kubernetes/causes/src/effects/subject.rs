//! A change, with what its rules need.

use tidings_cause_rules::{
    Aspect, Change, ChangeKind, Effect, Field, Json, Risk, Use, World, seconds_between,
};

/// A deployment tool applies a new release within so many seconds.
const RELEASE_TIME: i64 = 180;

/// A change, with what its rules need.
pub(super) struct Subject<'a> {
    pub(super) change: &'a Change,
    /// The changed fields of the object, without the step `Object`.
    pub(super) fields: Vec<Field>,
    pub(super) used: Option<Use<'a>>,
    pub(super) world: &'a dyn World,
}

/// Whether a tool or an operator can have made the later change because of the earlier one.
pub(super) fn is_passed_on(earlier: &Change, later: &Change) -> bool {
    (0..RELEASE_TIME).contains(&seconds_between(earlier.record.time, later.record.time))
}

impl<'a> Subject<'a> {
    pub(super) fn new(
        change: &'a Change,
        used: Option<Use<'a>>,
        world: &'a dyn World,
    ) -> Subject<'a> {
        let payload = change.record.json();
        let mut fields = change.fields.clone();
        if change.kind == ChangeKind::Edited && change.before.is_none() {
            let paths = payload["ChangedPaths"].items().iter();
            fields.extend(paths.map(|it| Field::without_old(it.text(), payload)));
        }
        fields.retain(|it| it.steps.len() > 1 && it.steps[0] == "Object");
        fields.iter_mut().for_each(|it| drop(it.steps.remove(0)));
        Subject {
            change,
            fields,
            used,
            world,
        }
    }

    pub(super) fn kind(&self) -> ChangeKind {
        self.change.kind
    }

    /// The user's change just after this one, which says more exactly what has happened to the user.
    pub(super) fn change_of_user(&self) -> Option<Change> {
        let history = self.world.history(self.used?.user);
        let mut changes = history.changes.iter();
        changes.find(|it| is_passed_on(self.change, it)).cloned()
    }

    /// The changed values outside of the metadata.
    pub(super) fn leaves(&self) -> Vec<Field> {
        self.fields
            .iter()
            .filter(|it| it.steps[0] != "metadata")
            .flat_map(Field::leaves)
            .collect()
    }

    /// The changed labels or annotations.
    pub(super) fn metadata(&self, map: &str) -> Vec<Field> {
        self.fields
            .iter()
            .flat_map(Field::leaves)
            .filter(|it| it.steps().starts_with(&["metadata", map]))
            .collect()
    }

    /// The creation, the deletion, or an edit of the whole object.
    pub(super) fn whole(&self, aspect: Aspect, risk: Risk) -> Effect {
        let verb = match self.kind() {
            ChangeKind::Created => "created",
            ChangeKind::Edited => "changed",
            ChangeKind::Deleted => "deleted",
        };
        let first = self.fields.iter().find(|it| it.steps[0] != "metadata");
        Effect {
            path: first.map(|it| it.path.clone()).unwrap_or_default(),
            ..Effect::new(aspect, risk, verb, "")
        }
    }

    /// The same effect for each changed value, for a kind whose fields the rules do not know.
    pub(super) fn of_spec(&self, aspect: Aspect, risk: Risk) -> Vec<Effect> {
        if self.kind() != ChangeKind::Edited {
            return vec![self.whole(aspect, risk.min(Risk::Usual))];
        }
        let effect = |it: &Field| {
            // A higher number is usually a higher limit.
            let is_raised = it.limit_ratio() > 1.0
                && it.limit_ratio().is_finite()
                && !it.passes(&["port", "weight"]);
            let risk = if is_raised && aspect != Aspect::Release {
                Risk::Routine
            } else {
                risk
            };
            Effect::of_field(aspect, risk, &format!("field {}", it.steps.join(".")), it)
                .with_terms([it.new.text()])
        };
        self.leaves().iter().map(effect).collect()
    }
}
