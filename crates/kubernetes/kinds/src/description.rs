//! The compiled description of one kind.

use std::sync::Arc;

use tidings_expression::{CompileError, Compiler, Node, Scope, Template, Value};

use crate::format::{FieldMeaning, Role, WrittenKind, WrittenReference, WrittenState};
use crate::topic::topic_of;
use crate::variables::{Object, READY};
use crate::verdict::{Health, Symptom, Verdict};

/// Where Kubernetes' own workloads have their Pod template.
const USUAL_POD_TEMPLATE: &str = "spec.template";

/// What tidings knows about a kind.
#[derive(Debug)]
pub struct Description {
    /// What its objects do.
    pub role: Role,
    /// The fields that lead to the spec of its Pods. The one before the last is their template.
    pub pod_spec: Vec<String>,
    /// Whether a change of that template is announced as a rollout.
    pub has_rollouts: bool,
    /// The fields of the status that only show that its controller is alive.
    pub heartbeats: Vec<String>,
    /// The expressions of the variables `ready`, `desired` and `rollingOut`.
    variables: [Option<Arc<Node>>; 3],
    /// The first one that applies counts.
    states: Vec<Arc<State>>,
    references: Vec<ReferenceRule>,
    /// By the path of a field, the longest first.
    fields: Vec<(String, FieldMeaning)>,
}

/// An object that another one needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// The topic of its kind.
    pub topic: String,
    /// Its name, in the same namespace or without one.
    pub name: String,
}

#[derive(Debug)]
struct State {
    condition: Option<Node>,
    name: Template,
    health: Health,
    symptom: Option<Symptom>,
    is_final: bool,
    message: Option<Template>,
}

#[derive(Debug)]
struct ReferenceRule {
    condition: Option<Node>,
    topic: String,
    /// Gives one name, or a list.
    name: Node,
}

/// An expression that cannot be compiled, with its text.
pub(crate) type Invalid = Box<(String, CompileError)>;

/// The topic of a name such as `Rollout.argoproj.io`.
pub(crate) fn topic_of_name(name: &str) -> String {
    let (kind, group) = name.split_once('.').unwrap_or((name, ""));
    topic_of(group, kind)
}

fn expression(text: &str, compiler: &mut Compiler) -> Result<Node, Invalid> {
    (compiler.compile(text.trim())).map_err(|error| Box::new((text.to_owned(), error)))
}

fn template(text: &str, compiler: &mut Compiler) -> Result<Template, Invalid> {
    Template::compile(text, compiler).map_err(|error| Box::new((text.to_owned(), error)))
}

/// A condition without a value is false.
fn holds<'a>(condition: Option<&'a Node>, scope: &mut Scope<'a>) -> bool {
    condition.is_none_or(|it| scope.condition(it) == Ok(true))
}

fn text_of<'a>(template: &'a Template, scope: &mut Scope<'a>) -> Option<String> {
    match template.evaluate(scope).ok()? {
        Value::Text(text) => Some(text.into_owned()),
        _ => None,
    }
}

// === impl Description ===

impl Description {
    pub(crate) fn compile(
        kind: &WrittenKind,
        like: Option<&Description>,
        compiler: &mut Compiler,
    ) -> Result<Description, Invalid> {
        let mut variables = like.map(|it| it.variables.clone()).unwrap_or_default();
        let written = [&kind.ready, &kind.desired, &kind.rolling_out];
        for (variable, text) in variables.iter_mut().zip(written) {
            if let Some(text) = text {
                *variable = Some(Arc::new(expression(text, compiler)?));
            }
        }
        let mut states = Vec::new();
        for state in &kind.state {
            states.push(Arc::new(State::compile(state, compiler)?));
        }
        states.extend(like.into_iter().flat_map(|it| it.states.iter().cloned()));
        let references = kind.reference.iter();
        let references = references.map(|it| ReferenceRule::compile(it, compiler));
        let path = kind.pod_template.as_deref().unwrap_or(USUAL_POD_TEMPLATE);
        let steps = path.split('.').filter(|it| !it.is_empty()).chain(["spec"]);
        Ok(Description {
            role: kind.role,
            pod_spec: steps.map(str::to_owned).collect(),
            has_rollouts: kind.has_rollouts,
            heartbeats: kind.heartbeats.clone(),
            variables,
            states,
            references: references.collect::<Result<_, _>>()?,
            fields: kind.fields.clone().into_iter().rev().collect(),
        })
    }

    /// Judges the JSON of an object. `None` if it has no state, as a ConfigMap.
    pub fn judge(&self, object: &str) -> Option<Verdict> {
        let object = Object::new(object);
        let mut scope = object.scope();
        for (at, variable) in self.variables.iter().enumerate() {
            if let Some(variable) = variable {
                scope.variables[READY + at] = scope.evaluate(variable);
            }
        }
        let counts = match &scope.variables[READY..=READY + 1] {
            [Ok(Value::Int(ready)), Ok(Value::Int(desired))] => Some((*ready, *desired)),
            _ => None,
        };
        self.states.iter().find_map(|state| {
            holds(state.condition.as_ref(), &mut scope).then_some(())?;
            let name = text_of(&state.name, &mut scope)?;
            let message = state.message.as_ref();
            Some(Verdict {
                message: (message.and_then(|it| text_of(it, &mut scope))).unwrap_or_default(),
                counts,
                ..state.verdict(name)
            })
        })
    }

    /// What a state means whose object is not at hand. Of several with this name, the last counts.
    pub fn meaning_of(&self, state: &str) -> Option<Verdict> {
        let known = self
            .states
            .iter()
            .rfind(|it| it.name.literal() == Some(state));
        known.map(|it| it.verdict(state.to_owned()))
    }

    /// The objects that an object names outside of its Pod template.
    pub fn references(&self, object: &str) -> Vec<Reference> {
        let mut found = Vec::new();
        if self.references.is_empty() {
            return found;
        }
        let object = Object::new(object);
        let mut scope = object.scope();
        for rule in &self.references {
            let names = rule.names(&mut scope).unwrap_or_default().into_iter();
            found.extend(names.map(|name| Reference {
                topic: rule.topic.clone(),
                name,
            }));
        }
        found
    }

    /// What the field at these steps means, or the nearest one that contains it.
    pub fn meaning_of_field(&self, steps: &[&str]) -> Option<FieldMeaning> {
        let contains = |path: &str| steps.starts_with(&Vec::from_iter(path.split('.')));
        let field = self.fields.iter().find(|(path, _)| contains(path));
        field.map(|(_, meaning)| *meaning)
    }
}

// === impl State ===

impl State {
    fn compile(state: &WrittenState, compiler: &mut Compiler) -> Result<State, Invalid> {
        let condition = state
            .condition
            .as_deref()
            .map(|it| expression(it, compiler));
        let message = state.message.as_deref().map(|it| template(it, compiler));
        Ok(State {
            condition: condition.transpose()?,
            name: template(&state.name, compiler)?,
            health: state.health,
            symptom: state.symptom,
            is_final: state.is_final,
            message: message.transpose()?,
        })
    }

    fn verdict(&self, state: String) -> Verdict {
        Verdict {
            state,
            health: self.health,
            // Nothing that fails goes unnoticed.
            symptom: (self.symptom)
                .or((self.health == Health::Failing).then_some(Symptom::Failure)),
            is_final: self.is_final,
            message: String::new(),
            counts: None,
        }
    }
}

// === impl ReferenceRule ===

impl ReferenceRule {
    fn compile(rule: &WrittenReference, compiler: &mut Compiler) -> Result<ReferenceRule, Invalid> {
        let condition = rule.condition.as_deref().map(|it| expression(it, compiler));
        Ok(ReferenceRule {
            condition: condition.transpose()?,
            topic: topic_of_name(&rule.kind),
            name: expression(&rule.name, compiler)?,
        })
    }

    fn names<'a>(&'a self, scope: &mut Scope<'a>) -> Option<Vec<String>> {
        holds(self.condition.as_ref(), scope).then_some(())?;
        let text = |value: &Value<'_>| match value {
            Value::Text(name) if !name.is_empty() => Some(name.clone().into_owned()),
            _ => None,
        };
        Some(match scope.evaluate(&self.name).ok()? {
            Value::List(items) => {
                let items = items.all(&scope.budget).ok()?.iter();
                items.filter_map(|it| text(it.value())).collect()
            }
            value => Vec::from_iter(text(&value)),
        })
    }
}
