//! An expression as a tree of simple tests, from which direct evaluation, conditions for indexes and obstacles follow.
//!
//! In CEL, a condition is true, false or an error, and only true matches. So a plan has no negation: each leaf states the
//! result that it must have, and an error is neither. This is exact, because `a && b` is false if either operand is false,
//! also if the other one is an error, and likewise for `||`, `exists` and `all`.

use tidings_expression::{Function, Literal, LoopKind, LoopVariables, Node, Operator, PayloadPath};

use super::check::{Check, Order, Place};
use super::operand::{FIELDS, Operand, PAYLOAD_POSITION, Value, Variable};
use super::searches::Searches;
use crate::search::Search;

/// A statement about an event.
#[derive(Clone, Debug)]
pub(super) enum Plan {
    /// All hold. The cheap ones are first.
    All(Vec<Plan>),
    /// At least one holds.
    Any(Vec<Plan>),
    /// The check has this result.
    Check(Box<(Operand, Check)>, bool),
    /// The search has this result.
    Search(Search, bool),
    Loop(Box<Loop>),
    /// Only the interpreter can decide. It needs these operands.
    Other(Vec<Operand>),
}

/// The body holds for some, or for every, item of a list or field of an object.
#[derive(Clone, Debug)]
pub(super) struct Loop {
    pub(super) range: Operand,
    pub(super) variables: LoopVariables,
    pub(super) needs_every_item: bool,
    pub(super) body: Plan,
}

impl Default for Plan {
    fn default() -> Plan {
        Plan::All(Vec::new())
    }
}

impl Plan {
    /// The statement that an expression is true.
    pub(super) fn of(expression: &Node, searches: &Searches) -> Plan {
        let planner = Planner {
            searches,
            first_variable: 0,
        };
        planner.plan(expression, true)
    }

    /// [`Plan::All`] or [`Plan::Any`].
    pub(super) fn join(needs_all: bool, parts: impl IntoIterator<Item = Plan>) -> Plan {
        let flatten = |part| match (part, needs_all) {
            (Plan::All(parts), true) | (Plan::Any(parts), false) => parts,
            (part, _) => vec![part],
        };
        let mut parts: Vec<Plan> = parts.into_iter().flat_map(flatten).collect();
        parts.sort_by_key(Plan::cost_rank);
        match needs_all {
            true => Plan::All(parts),
            false => Plan::Any(parts),
        }
    }

    fn cost_rank(&self) -> u8 {
        match self {
            Plan::All(parts) | Plan::Any(parts) => {
                parts.iter().map(Plan::cost_rank).max().unwrap_or(0)
            }
            Plan::Check(check, _) => u8::from(check.0.is_in_payload()),
            Plan::Search(..) => 2,
            Plan::Loop(_) => 3,
            Plan::Other(_) => 4,
        }
    }

    /// The searches that every matching event matches.
    pub(super) fn required_searches(&self) -> impl Iterator<Item = &Search> {
        let parts = match self {
            Plan::All(parts) => parts,
            part => std::slice::from_ref(part),
        };
        parts.iter().filter_map(|part| match part {
            Plan::Search(search, true) => Some(search),
            _ => None,
        })
    }

    /// The operands that it reads.
    pub(super) fn operands(&self) -> Vec<&Operand> {
        match self {
            Plan::All(parts) | Plan::Any(parts) => parts.iter().flat_map(Plan::operands).collect(),
            Plan::Check(check, _) => vec![&check.0],
            Plan::Search(..) => Vec::new(),
            Plan::Loop(each) => [vec![&each.range], each.body.operands()].concat(),
            Plan::Other(operands) => operands.iter().collect(),
        }
    }
}

struct Planner<'a> {
    searches: &'a Searches,
    /// The position of the innermost loop's variables. The rules forbid using those of others.
    first_variable: usize,
}

impl Planner<'_> {
    /// The statement that an expression has the result `wanted`.
    fn plan(&self, node: &Node, wanted: bool) -> Plan {
        let check = |operand: &Node, check, wanted| {
            Some(Plan::Check(Box::new(self.check(operand, check)?), wanted))
        };
        let plan = match node {
            // Empty, `All` holds and `Any` does not.
            Node::Literal(Literal::Bool(value)) => Some(Plan::join(*value == wanted, [])),
            Node::Not(inner) => Some(self.plan(inner, !wanted)),
            Node::Logical { decisive, operands } => {
                let parts = operands.iter().map(|part| self.plan(part, wanted));
                Some(Plan::join(*decisive != wanted, parts))
            }
            Node::HostCall(_, arguments) => {
                let search = arguments[0].as_text().and_then(|it| self.searches.get(it));
                search.map(|search| Plan::Search(search.clone(), wanted))
            }
            Node::Has(object, name) => check(object, Check::Has(name.clone()), wanted),
            Node::Matches(text, pattern) => check(text, Check::Matches(pattern.clone()), wanted),
            Node::Call(function, arguments) => {
                part(*function, arguments).and_then(|part| check(&arguments[0], part, wanted))
            }
            Node::Binary(operator, operands) => {
                let wanted = wanted != (*operator == Operator::NotEqual);
                comparison(*operator, operands).and_then(|(operand, it)| check(operand, it, wanted))
            }
            Node::Loop(each) => self.each(each, wanted),
            _ => check(node, Check::IsTrue, wanted),
        };
        plan.unwrap_or_else(|| Plan::Other(self.needed_operands(node)))
    }

    /// The check of an operand, or of its size or its conversion to a number.
    fn check(&self, node: &Node, check: Check) -> Option<(Operand, Check)> {
        let (node, check) = match node {
            Node::Call(Function::Int, arguments) => (&arguments[0], Check::OfInt(Box::new(check))),
            Node::Call(Function::Double, arguments) => {
                (&arguments[0], Check::OfDouble(Box::new(check)))
            }
            Node::Call(Function::Size, arguments) => {
                (&arguments[0], Check::OfSize(Box::new(check)))
            }
            _ => (node, check),
        };
        Some((self.operand(node)?, check))
    }

    /// `exists` or `all`.
    fn each(&self, each: &tidings_expression::Loop, wanted: bool) -> Option<Plan> {
        let is_all = match each.kind {
            LoopKind::All => true,
            LoopKind::Exists => false,
            LoopKind::ExistsOne | LoopKind::Collect => return None,
        };
        let inner = Planner {
            searches: self.searches,
            first_variable: each.first_variable,
        };
        Some(Plan::Loop(Box::new(Loop {
            range: self.operand(&each.range)?,
            variables: each.variables,
            needs_every_item: is_all == wanted,
            body: inner.plan(each.condition.as_ref()?, wanted),
        })))
    }

    /// `Payload.a["b"][0]`, or a variable. `None` for any other expression.
    fn operand(&self, node: &Node) -> Option<Operand> {
        let (root, steps) = node.as_path()?;
        let variable = match root {
            Node::HostVariable { at, .. } => FIELDS[*at],
            Node::Variable {
                at: PAYLOAD_POSITION,
                ..
            } => Variable::Payload,
            Node::Variable { at, .. } => Variable::OfLoop(at.checked_sub(self.first_variable)?),
            _ => return None,
        };
        Some(Operand {
            name: root.name()?.to_owned(),
            variable,
            path: PayloadPath::new(steps),
        })
    }

    /// Operands without which an expression is an error.
    fn needed_operands(&self, node: &Node) -> Vec<Operand> {
        if let Some(operand) = self.operand(node) {
            return vec![operand];
        }
        let needed = match node {
            Node::Logical { .. } | Node::List(_) | Node::Map(_) => 0,
            Node::Conditional(_) | Node::Loop(_) => 1,
            _ => usize::MAX,
        };
        let parts = node.children().into_iter().take(needed);
        parts.flat_map(|part| self.needed_operands(part)).collect()
    }
}

/// The check for a call such as `x.startsWith("a")`.
fn part(function: Function, arguments: &[Node]) -> Option<Check> {
    let place = match function {
        Function::StartsWith => Place::Start,
        Function::EndsWith => Place::End,
        Function::Contains => Place::Anywhere,
        _ => return None,
    };
    Some(Check::Part(place, arguments[1].as_text()?.to_owned()))
}

/// The operand that is compared with literals, and the check. For `!=`, it is that of `==`.
fn comparison(operator: Operator, [left, right]: &[Node; 2]) -> Option<(&Node, Check)> {
    let is_swapped = literal(left).is_some();
    let (operand, other) = if is_swapped {
        (right, left)
    } else {
        (left, right)
    };
    let order = |order: Order| {
        let order = if is_swapped { order.reversed() } else { order };
        Some(Check::Order(order, literal(other)?))
    };
    let check = match (operator, other) {
        (Operator::Equal | Operator::NotEqual, _) => Check::OneOf(vec![literal(other)?]),
        (Operator::Less, _) => order(Order::Less)?,
        (Operator::AtMost, _) => order(Order::AtMost)?,
        (Operator::AtLeast, _) => order(Order::AtLeast)?,
        (Operator::Greater, _) => order(Order::Greater)?,
        (Operator::In, _) if is_swapped => Check::Includes(other.as_text()?.to_owned()),
        (Operator::In, Node::List(elements)) => {
            Check::OneOf(elements.iter().map(literal).collect::<Option<_>>()?)
        }
        _ => return None,
    };
    Some((operand, check))
}

fn literal(node: &Node) -> Option<Value<'static>> {
    let Node::Literal(literal) = node else {
        return None;
    };
    Some(match literal {
        Literal::Null => Value::Null,
        Literal::Bool(value) => Value::Bool(*value),
        Literal::Int(value) => Value::Integer((*value).into()),
        Literal::Uint(value) => Value::Integer((*value).into()),
        Literal::Double(value) => Value::Float(*value),
        Literal::Text(text) => Value::Text(text.clone().into()),
        Literal::Bytes(_) | Literal::Type(_) => return None,
    })
}
