mod check;
mod direct;
mod error;
mod field_condition;
mod interpreter;
mod loops;
mod mismatch;
mod obstacle;
mod operand;
mod plan;
mod plan_condition;
mod required_texts;
mod rules;
mod searches;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use self::direct::{Evaluation, Verdict};
pub use self::error::ExpressionError;
pub use self::field_condition::{FieldCondition, TextTest};
use self::interpreter::Interpreter;
pub use self::obstacle::Obstacle;
use self::plan::Plan;
use self::required_texts::RequiredTexts;
use self::searches::Searches;
use crate::condition::Condition;
use crate::search::Search;
use tidings_encoding::EventView;
use tidings_encoding::filter_with_search;
use tidings_expression::EXPRESSION_BYTES_MAX;
use tidings_rules::Rules;

/// A condition on an event in the Common Expression Language, such as
/// `Type == "JobRegistered" && Payload.Job.Priority > 50`.
///
/// An event does not match if the expression cannot be evaluated for it: a field is missing, operands
/// have different types, or too many values would have to be read.
///
/// ```text
/// text ──compile──▶ tree ──check rules──▶ rejected, or: bound the cost, plan
/// line ──required texts──▶ skipped, or: event ──direct evaluation──▶ decided, or: interpreter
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
    plan: Plan,
    required_texts: RequiredTexts,
    /// Decides what direct evaluation of the plan cannot. It lacks added searches, which the plan always decides. `None` if
    /// there is only a search.
    interpreter: Option<Interpreter>,
    mismatch: Option<ExpressionError>,
}

impl Expression {
    /// Parses and checks an expression.
    ///
    /// # Errors
    /// When it is too long, not CEL, uses unknown names, is not a condition, or could cost much more
    /// than reading its event.
    pub fn compile(text: &str) -> Result<Expression, ExpressionError> {
        let compiled = interpreter::compiler().compile(text);
        let mut root = compiled.map_err(ExpressionError::Invalid)?;
        loops::bind_lookups(&mut root);
        let cost = rules::check(&root)?;
        let searches = Searches::of(&root)?;
        let mismatch = mismatch::find(&root);
        let plan = Plan::of(&root, &searches);
        Ok(Expression {
            text: text.into(),
            program: Arc::new(Program {
                required_texts: RequiredTexts::of(&plan),
                plan,
                interpreter: Some(Interpreter {
                    root,
                    searches,
                    cost,
                }),
                mismatch,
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
        program.plan = Plan::join(true, [program.plan, Plan::Search(required, true)]);
        Ok(Expression {
            text: text.into(),
            program: Arc::new(program),
        })
    }

    /// Checks an expression that is about to be stored. Expressions that earlier versions stored must still compile.
    ///
    /// # Errors
    /// The operands of an operation never fit, as in `Key == 404`.
    pub fn check_types(&self) -> Result<(), ExpressionError> {
        self.program.mismatch.clone().map_or(Ok(()), Err)
    }

    /// The source text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether [`may_match`](Expression::may_match) probably rules out most lines.
    pub(crate) fn has_selective_search(&self) -> bool {
        let mut required = self.program.plan.required_searches();
        required.any(Search::is_selective)
    }

    /// Whether the expression may be true of an event in the line of a frame. Takes a fraction of the time that parsing
    /// the line takes.
    pub(crate) fn may_match(&self, line: &[u8], rules: &Rules) -> bool {
        let mut required = self.program.plan.required_searches();
        self.program.required_texts.may_be_in(line)
            && required.all(|search| search.may_match(line, rules))
    }

    /// Whether the expression is true of the event. Searches get sentence, severity, subject and node from `rules`.
    pub fn matches_with(&self, event: &EventView<'_>, rules: &Rules) -> bool {
        match (self.decide(event, rules, false), &self.program.interpreter) {
            (Verdict::Undecided, Some(interpreter)) => {
                matches!(interpreter.evaluate(event, rules), Ok(true))
            }
            (verdict, _) => verdict == Verdict::Holds,
        }
    }

    /// What is known about the events that it matches.
    pub fn condition(&self) -> Condition {
        plan_condition::condition_of(&self.program.plan)
    }

    /// What single fields outside the payload decide. `None` if it tests none of them.
    pub fn field_condition(&self) -> Option<FieldCondition<'_>> {
        Some(FieldCondition::of(&self.program.plan)).filter(FieldCondition::has_test)
    }

    /// The last name of each path into the payload that it needs: `ID` for `Payload.Job.ID`.
    pub fn field_names(&self) -> Vec<String> {
        let operands = self.program.plan.operands();
        let names = operands
            .iter()
            .filter_map(|it| it.field_names().next_back());
        let mut names: Vec<String> = names.map(str::to_owned).collect();
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Why it does not match an event that it might be meant for: it cannot be evaluated, or compares values of different
    /// types. `None` if the event matches, or if another of its conditions rules the event out.
    pub fn obstacle_with(&self, event: &EventView<'_>, rules: &Rules) -> Option<Obstacle> {
        match self.decide(event, rules, true) {
            Verdict::Holds | Verdict::Fails => None,
            Verdict::Blocked(obstacle) => (!self.matches_with(event, rules)).then_some(*obstacle),
            Verdict::Undecided => {
                let interpreter = self.program.interpreter.as_ref()?;
                interpreter.evaluate(event, rules).err()
            }
        }
    }

    fn decide(&self, event: &EventView<'_>, rules: &Rules, explains: bool) -> Verdict {
        let interpreter = self.program.interpreter.as_ref();
        let evaluation = Evaluation {
            event,
            rules,
            is_affordable: interpreter.is_none_or(|it| it.is_affordable(event)),
            explains,
        };
        evaluation.decide(&self.program.plan, &[])
    }
}

impl fmt::Debug for Expression {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Expression").field(&self.text).finish()
    }
}
