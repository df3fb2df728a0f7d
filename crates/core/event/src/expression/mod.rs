mod loops;
mod patterns;
mod payload_fields;
mod rules;

use std::fmt;
use std::sync::{Arc, LazyLock};

use cel::common::ast::{Expr, operators};
use cel::common::types::CelString;
use cel::common::value::{CowVal, Val};
use cel::context::VariableResolver;
use cel::{Context, Env, IdedExpr, Value};
use thiserror::Error;

use self::patterns::Literals;
use self::payload_fields::PayloadFields;
use self::rules::ExpressionAnalysis;
use crate::frame_view::EventView;
use crate::json_text::push_json_string;
use crate::search::{Search, SearchError};

/// How long an expression may be: 2 KiB of text.
pub const EXPRESSION_BYTES_MAX: usize = 2_048;

/// Stack size of the thread that parses an expression. The parser recurses: 2 KiB of brackets need
/// more stack than a worker thread has.
const PARSER_STACK_BYTES: usize = 64 << 20;

/// The fields of an event, by their JSON names.
const VARIABLES: [&str; 12] = [
    "Topic",
    "Type",
    "Key",
    "Namespace",
    "FilterKeys",
    "Index",
    "Id",
    "Time",
    "Node",
    "Source",
    "Publisher",
    "Payload",
];

/// The type names that an expression may use, as in `type(Payload.x) == int`.
const TYPE_NAMES: [&str; 10] = [
    "bool",
    "bytes",
    "double",
    "int",
    "list",
    "map",
    "null_type",
    "string",
    "type",
    "uint",
];

/// Maximum nesting of loops (`exists`, `all`, `map`, `filter`). An inner loop iterates over a part of the outer
/// loop's item, so each level copies the payload at most twice.
const LOOP_DEPTH_MAX: usize = 3;

/// Maximum nesting of an expression. Evaluation needs about 4 KiB of stack per level in an
/// unoptimised build, and a worker thread has 2 MiB.
const DEPTH_MAX: usize = 100;

/// How many payload values a filter may read for one event, counting repeated reads. A filter that
/// could need more does not match the event. One read takes 50 to 100 ns, so the limit is below half a
/// second; a filter of ten comparisons stays far below it even with the largest event.
const VALUE_READS_MAX: usize = 4_000_000;

/// A condition on an event in the Common Expression Language, such as
/// `Type == "JobRegistered" && Payload.Job.Priority > 50`.
///
/// An event does not match if the expression cannot be evaluated for it: a field is missing, operands
/// have different types, or too many values would have to be read.
///
/// ```text
/// text ──parse──▶ tree ──check rules──▶ rejected, or: compile patterns, bound the cost ──▶ evaluate
/// ```
///
/// `search("web -sample")` finds words in all of an event, like the search of the web page. Such conditions are checked
/// first, on the bytes of a frame, if no event can match without them.
#[derive(Clone)]
pub struct Expression {
    text: Arc<str>,
    program: Arc<Program>,
}

#[derive(Clone, Default)]
struct Program {
    /// Searches that every matching event matches.
    required: Vec<Search>,
    /// The condition without them. `None` if nothing is left.
    root: Option<IdedExpr>,
    literals: Literals,
    /// `None` if the condition does not read the payload.
    payload_fields: Option<PayloadFields>,
    /// Upper bound of how often each payload value is read.
    cost: usize,
}

/// Why an expression is rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ExpressionError {
    /// The text is too long.
    #[error("the filter has {bytes} bytes: at most {EXPRESSION_BYTES_MAX} are allowed")]
    TooLong {
        /// How long it is.
        bytes: usize,
    },
    /// The text is not valid CEL.
    #[error("the filter is not a valid CEL expression: {detail}")]
    Syntax {
        /// Position and reason, from the parser.
        detail: String,
    },
    /// The expression uses a variable that events do not have.
    #[error("the filter uses {name}, which events do not have: use one of {}", VARIABLES.join(", "))]
    UnknownVariable {
        /// The name.
        name: String,
    },
    /// Evaluation could overflow the stack.
    #[error(
        "the filter is nested {depth} levels deep: at most {DEPTH_MAX} are allowed, shorten its chains of operators"
    )]
    TooDeep {
        /// How deep it is.
        depth: usize,
    },
    /// The expression calls an unknown function.
    #[error("the filter calls {name}, which is not a supported function: use one of {known}")]
    UnknownFunction {
        /// The name.
        name: String,
        /// The supported functions.
        known: String,
    },
    /// A function is called with the wrong arguments.
    #[error("the filter calls {name} with the wrong arguments: write {usage}")]
    WrongArguments {
        /// The function.
        name: String,
        /// Its correct form.
        usage: String,
    },
    /// The expression can never be true or false, so it would match nothing.
    #[error(
        "the filter has {found} where a condition is required: compare it, as in Key == \"web\""
    )]
    NotACondition {
        /// Kind of the value found instead.
        found: &'static str,
    },
    /// A loop iterates over the result of another loop.
    #[error(
        "the filter loops over the result of another loop: loops may only iterate over a list or map of the event, so combine both conditions in one loop"
    )]
    ChainedLoops,
    /// An operation inside a loop would cost time proportional to its size on every iteration.
    #[error(
        "the filter has {what} inside a loop: only that loop's variables, literals, short fields such as Key, comparisons, `in` with a literal list, and `in` or a loop over a part of the current item are allowed there; for the values of a map, write map.exists(key, value, condition)"
    )]
    NotAllowedInLoop {
        /// The operation.
        what: &'static str,
    },
    /// A list or map literal would copy values of unbounded size.
    #[error(
        "the filter builds a list or map from values of unknown size: only literals, numbers and short fields such as Key are allowed in it"
    )]
    UnboundedElement,
    /// Adding lists or long strings copies them.
    #[error(
        "the filter adds values of unknown size too often: at most {limit} such additions are allowed, not counting numbers and short strings; write int(x) + int(y) for numbers"
    )]
    TooManyAdditions {
        /// How many there may be.
        limit: usize,
    },
    /// A pattern taken from an event has no known cost, and would have to be compiled for each event.
    #[error(
        "the filter calls matches with a pattern that is not a literal: only a string such as \"^web-[0-9]+$\" is allowed"
    )]
    PatternNotLiteral,
    /// A pattern is not a valid regular expression, or too large when compiled.
    #[error("the filter's pattern {pattern:?} is invalid: {detail}")]
    InvalidPattern {
        /// The pattern.
        pattern: String,
        /// Why.
        detail: String,
    },
    /// The text of a search is taken from an event.
    #[error(
        "the filter calls search with a text that is not a literal: only a string such as \"web -sample\" is allowed"
    )]
    SearchNotLiteral,
    /// A search is too long.
    #[error(transparent)]
    Search(#[from] SearchError),
    /// A filter is too long together with the search that was added to it.
    #[error(
        "the filter and the search together have {bytes} bytes: at most {EXPRESSION_BYTES_MAX} are allowed"
    )]
    TooLongWithSearch {
        /// How long they are.
        bytes: usize,
    },
    /// Too many patterns or searches.
    #[error("the filter has {count} {kind}: at most {limit} are allowed, combine some of them")]
    TooManyPatterns {
        /// How many it has.
        count: usize,
        /// `patterns` or `searches`.
        kind: &'static str,
        /// How many it may have.
        limit: usize,
    },
    /// Each level of nested loops copies the items that it iterates over.
    #[error("the filter nests {depth} loops: at most {LOOP_DEPTH_MAX} levels are allowed")]
    LoopsTooDeep {
        /// How many levels it has.
        depth: usize,
    },
}

/// The standard functions. Building them takes tens of microseconds, so it is done once.
static ENVIRONMENT: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut environment = Env::stdlib();
    patterns::declare_overloads(&mut environment);
    loops::declare_overloads(&mut environment);
    Arc::new(environment)
});

impl Expression {
    /// Parses and checks an expression.
    ///
    /// # Errors
    /// When it is too long, not CEL, uses unknown names, is not a condition, or could cost much more
    /// than reading its event.
    pub fn compile(text: &str) -> Result<Expression, ExpressionError> {
        if text.len() > EXPRESSION_BYTES_MAX {
            return Err(ExpressionError::TooLong { bytes: text.len() });
        }
        let source = text.to_owned();
        #[allow(clippy::disallowed_methods)] // a deep stack, not concurrency: it is joined at once
        let parser = std::thread::Builder::new()
            .name("cel-parser".into())
            .stack_size(PARSER_STACK_BYTES)
            .spawn(move || {
                ENVIRONMENT
                    .compile(&source)
                    .map(|program| {
                        let mut root = program.expression().clone();
                        loops::bind_values(&mut root, &ENVIRONMENT);
                        (ExpressionAnalysis::of(&root), root)
                    })
                    .map_err(|errors| errors.to_string())
            });
        let compiled = match parser.map(|thread| thread.join()) {
            Ok(Ok(compiled)) => compiled,
            Ok(Err(_)) => Err("the parser panicked".to_owned()),
            Err(source) => Err(format!("cannot start a thread for the parser ({source})")),
        };
        let (analysis, mut root) = compiled.map_err(|detail| ExpressionError::Syntax {
            detail: first_line(&detail),
        })?;
        let known = |name: &str| VARIABLES.contains(&name) || TYPE_NAMES.contains(&name);
        if let Some(name) = analysis.names.iter().find(|name| !known(name)) {
            return Err(ExpressionError::UnknownVariable { name: name.clone() });
        }
        if analysis.depth > DEPTH_MAX {
            return Err(ExpressionError::TooDeep {
                depth: analysis.depth,
            });
        }
        if analysis.loop_depth > LOOP_DEPTH_MAX {
            return Err(ExpressionError::LoopsTooDeep {
                depth: analysis.loop_depth,
            });
        }
        if let Some(violation) = analysis.violation {
            return Err(violation);
        }
        let literals = Literals::compile(&mut root)?;
        let reads_payload = analysis.names.contains("Payload");
        let payload_fields = reads_payload.then(|| PayloadFields::of(&mut root));
        loops::lower(&mut root);
        let mut required = Vec::new();
        Ok(Expression {
            text: text.into(),
            program: Arc::new(Program {
                root: take_required(root, &literals, &mut required),
                required,
                literals,
                payload_fields,
                cost: analysis.cost,
            }),
        })
    }

    /// Adds a search, which events have to match as well.
    ///
    /// # Errors
    /// When the search has too many words, or both together are too long.
    pub fn with_search(
        expression: Option<Expression>,
        search: &str,
    ) -> Result<Expression, ExpressionError> {
        let required = Search::parse(search)?;
        let text = filter_with_search(expression.as_ref().map(Expression::text), search);
        if text.len() > EXPRESSION_BYTES_MAX {
            return Err(ExpressionError::TooLongWithSearch { bytes: text.len() });
        }
        let program = expression.map(|expression| expression.program);
        let mut program = program.map_or_else(Program::default, Arc::unwrap_or_clone);
        program.required.push(required);
        Ok(Expression {
            text: text.into(),
            program: Arc::new(program),
        })
    }

    /// The source text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether [`may_match`](Expression::may_match) probably rules out most lines.
    pub(crate) fn has_selective_search(&self) -> bool {
        let mut required = self.program.required.iter();
        required.any(Search::is_selective)
    }

    /// Whether the expression may be true of an event in the line of a frame. Takes a fraction of the time that parsing
    /// the line takes.
    pub(crate) fn may_match(&self, line: &[u8]) -> bool {
        let mut required = self.program.required.iter();
        required.all(|search| search.may_match(line))
    }

    /// Whether the expression is true of the event.
    pub fn matches(&self, event: &EventView<'_>) -> bool {
        let program = &*self.program;
        let mut required = program.required.iter();
        if !required.all(|search| search.matches(event)) {
            return false;
        }
        let Some(root) = &program.root else {
            return true;
        };
        let payload = if let Some(fields) = &program.payload_fields {
            let values = 1 + memchr::memchr_iter(b',', event.payload().as_bytes()).count();
            if values.saturating_mul(program.cost) > VALUE_READS_MAX {
                return false;
            }
            let Ok(decoded) = fields.decode(event.payload()) else {
                return false;
            };
            let Ok(value) = to_cel(decoded).try_into() else {
                return false;
            };
            Some(value)
        } else {
            None
        };
        let fields = Fields {
            event: *event,
            payload,
            literals: &program.literals,
        };
        let mut context = Context::with_env(Arc::clone(&ENVIRONMENT));
        context.set_variable_resolver(&fields);
        matches!(Value::resolve(root, &context), Ok(Value::Bool(true)))
    }
}

/// The text of a filter that is true of the events that match both `filter` and `search`. Servers of versions without
/// searches reject it.
pub fn filter_with_search(filter: Option<&str>, search: &str) -> String {
    let mut condition = b"search(".to_vec();
    push_json_string(search, &mut condition);
    let condition = String::from_utf8_lossy(&condition);
    match filter.filter(|filter| !filter.trim().is_empty()) {
        None => format!("{condition})"),
        // The filter may end with a comment. Its places in error messages stay correct where possible.
        Some(filter) if filter.contains("||") || filter.contains('?') => {
            format!("({filter}\n) && {condition})")
        }
        Some(filter) => format!("{filter}\n&& {condition})"),
    }
}

/// Moves the searches that every matching event matches from an expression to `required`. Returns the rest.
fn take_required(
    expression: IdedExpr,
    literals: &Literals,
    required: &mut Vec<Search>,
) -> Option<IdedExpr> {
    let IdedExpr { id, expr } = expression;
    let expr = match expr {
        Expr::Ident(name) => match literals.search(&name) {
            Some(search) => {
                required.push(search.clone());
                return None;
            }
            None => Expr::Ident(name),
        },
        Expr::Call(mut call) if call.func_name == operators::LOGICAL_AND => {
            let operands = call.args.into_iter();
            call.args = operands
                .filter_map(|operand| take_required(operand, literals, required))
                .collect();
            if call.args.len() < 2 {
                return call.args.pop();
            }
            Expr::Call(call)
        }
        other => other,
    };
    Some(IdedExpr { id, expr })
}

fn first_line(text: &str) -> String {
    text.lines().next().unwrap_or("no reason given").to_owned()
}

/// Converts a payload. Numbers become signed if they fit, so that they compare with integer literals.
fn to_cel(json: serde_json::Value) -> Value {
    match json {
        serde_json::Value::Null => Value::Null,
        serde_json::Value::Bool(value) => Value::Bool(value),
        serde_json::Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(value), _) => Value::Int(value),
            (None, Some(value)) => Value::UInt(value),
            (None, None) => Value::Float(number.as_f64().unwrap_or(f64::NAN)),
        },
        serde_json::Value::String(text) => Value::String(Arc::new(text)),
        serde_json::Value::Array(items) => {
            Value::List(Arc::new(items.into_iter().map(to_cel).collect()))
        }
        serde_json::Value::Object(fields) => Value::Map(
            #[allow(clippy::disallowed_types)]
            // the engine's own type; `loops` sorts where order matters
            fields
                .into_iter()
                .map(|(name, value)| (name, to_cel(value)))
                .collect::<std::collections::HashMap<String, Value>>()
                .into(),
        ),
    }
}

struct Fields<'a> {
    event: EventView<'a>,
    payload: Option<Box<dyn Val>>,
    literals: &'a Literals,
}

impl VariableResolver for Fields<'_> {
    fn resolve<'b>(&'b self, variable: &str) -> Option<CowVal<'b, 'b>> {
        let text = |text: std::borrow::Cow<'_, str>| {
            Some(CowVal::owned(CelString::from(text.into_owned())))
        };
        match variable {
            "Topic" => text(self.event.topic()),
            "Type" => text(self.event.type_()),
            "Key" => text(self.event.key()),
            "Namespace" => text(self.event.namespace()),
            "Id" => text(self.event.id()),
            "Time" => text(self.event.time().to_string().into()),
            "Node" => text(self.event.node()),
            "Source" => text(self.event.source()),
            "Publisher" => text(self.event.publisher()),
            "Index" => owned(Value::Int(
                i64::try_from(self.event.index().get()).unwrap_or(i64::MAX),
            )),
            "FilterKeys" => owned(Value::List(Arc::new(
                self.event
                    .filter_keys()
                    .into_iter()
                    .map(|key| Value::String(Arc::new(key.into_owned())))
                    .collect(),
            ))),
            "Payload" => self.payload.as_deref().map(CowVal::Borrowed),
            name => match self.literals.search(name) {
                Some(search) => owned(Value::Bool(search.matches(&self.event))),
                None => Some(CowVal::Borrowed(self.literals.pattern(name)?)),
            },
        }
    }
}

fn owned<'b>(value: Value) -> Option<CowVal<'b, 'b>> {
    value.try_into().ok().map(CowVal::Owned)
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Expression").field(&self.text).finish()
    }
}
