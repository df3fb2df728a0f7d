//! The variables and functions that the expressions of a description have.

use tidings_encoding::{fields_of, items_of, string_of};
use tidings_expression::{
    Budget, Compiler, Evaluated, Host, HostFunction, Problem, Reading, Scope, Value,
};

/// In the order of their values. A description computes the last three.
const VARIABLES: [&str; 7] = [
    "object",
    "metadata",
    "spec",
    "status",
    "ready",
    "desired",
    "rollingOut",
];
/// The first three read the fields in [`CONDITION_FIELDS`].
const FUNCTIONS: [HostFunction; 4] = [
    function("statusOf", "statusOf(\"Ready\")"),
    function("reasonOf", "reasonOf(\"Ready\")"),
    function("messageOf", "messageOf(\"Ready\")"),
    function("count", "count(\"readyReplicas\")"),
];
const CONDITION_FIELDS: [&str; 3] = ["status", "reason", "message"];

/// The steps for one object, and the further ones for each of its bytes.
const STEPS: usize = 20_000;
const STEPS_PER_BYTE: usize = 8;
/// A function skips so many bytes of the status in one step.
const SKIPPED_BYTES_PER_STEP: usize = 128;

/// The parts of one object, as JSON.
pub(crate) struct Object<'a> {
    parts: [&'a str; 4],
    conditions: &'a str,
}

const fn function(name: &'static str, usage: &'static str) -> HostFunction {
    HostFunction {
        name,
        arguments: 1..=1,
        usage,
    }
}

pub(crate) fn compiler() -> Compiler {
    let mut compiler = Compiler::new(&VARIABLES);
    compiler.host_functions = &FUNCTIONS;
    compiler
}

fn field<'a>(object: &'a str, name: &str) -> &'a str {
    let found = fields_of(object).find(|(other, _)| other == name);
    found.map_or("", |(_, value)| value)
}

impl<'a> Object<'a> {
    /// A part that is missing is an empty object.
    pub(crate) fn new(json: &'a str) -> Object<'a> {
        let mut parts = [json, "{}", "{}", "{}"];
        for (name, value) in fields_of(json).filter(|(_, value)| value.starts_with('{')) {
            if let Some(at) = VARIABLES[1..parts.len()].iter().position(|it| *it == name) {
                parts[at + 1] = value;
            }
        }
        Object {
            parts,
            conditions: field(parts[3], "conditions"),
        }
    }

    /// The variables that a description computes have no value yet.
    pub(crate) fn scope(&self) -> Scope<'_> {
        let mut scope = Scope::new(Budget::new(STEPS + STEPS_PER_BYTE * self.parts[0].len()));
        scope.host = Some(self);
        scope.reading = Reading::Decoded;
        let computed = VARIABLES[self.parts.len()..].iter();
        let parts = self.parts.iter().map(|it| Ok(Value::of_json(it)));
        scope.variables = parts
            .chain(computed.map(|it| Err(Problem::Missing(it))))
            .collect();
        scope
    }
}

/// The position of the variable `ready`, which `desired` and `rollingOut` follow.
pub(crate) const READY: usize = 4;

impl Host for Object<'_> {
    fn call<'a>(
        &'a self,
        function: usize,
        arguments: &[Value<'a>],
        budget: &Budget,
    ) -> Evaluated<'a, Value<'a>> {
        let [Value::Text(name)] = arguments else {
            let usage = FUNCTIONS[function].usage;
            return Err(Problem::Invalid(format!("expected a text, as in {usage}")));
        };
        let Some(wanted) = CONDITION_FIELDS.get(function) else {
            budget.spend(self.parts[3].len() / SKIPPED_BYTES_PER_STEP)?;
            // Kubernetes omits a count of 0, and Argo Rollouts writes its generation as a text.
            let count = field(self.parts[3], name).trim_matches('"').parse();
            return Ok(Value::Int(count.unwrap_or(0)));
        };
        budget.spend(self.conditions.len() / SKIPPED_BYTES_PER_STEP)?;
        let is_named = |it: &&str| string_of(field(it, "type")).as_ref() == Some(name);
        let condition = items_of(self.conditions).find(is_named);
        Ok(match field(condition.unwrap_or_default(), wanted) {
            "true" => Value::text("True"),
            "false" => Value::text("False"),
            json => Value::text(string_of(json).unwrap_or_default()),
        })
    }
}
