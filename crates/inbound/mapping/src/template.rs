//! Texts with expressions: `Deploy of {{ body.app }}`.

use std::borrow::Cow;

use crate::expression::{Compiler, Evaluated, ExpressionError, Node, Problem, Scope, Value};

/// A text with expressions between `{{` and `}}`. It is incomplete if one of them is missing, null or an empty string.
#[derive(Clone, Debug)]
pub(crate) struct Template(Vec<Part>);

#[derive(Clone, Debug)]
enum Part {
    Text(String),
    Expression { node: Node, source: String },
}

/// Templates of which the first complete one is used.
#[derive(Clone, Debug, Default)]
pub(crate) struct Alternatives(pub(crate) Vec<Template>);

impl Template {
    pub(crate) fn compile(
        mut text: &str,
        compiler: &mut Compiler,
    ) -> Result<Template, ExpressionError> {
        let mut parts = Vec::new();
        while let Some((before, rest)) = text.split_once("{{") {
            let end = end_of_expression(rest).ok_or(ExpressionError::Unclosed)?;
            if !before.is_empty() {
                parts.push(Part::Text(before.to_owned()));
            }
            let source = rest[..end].trim().to_owned();
            let node = compiler.compile(&source)?;
            parts.push(Part::Expression { node, source });
            text = &rest[end + 2..];
        }
        if !text.is_empty() || parts.is_empty() {
            parts.push(Part::Text(text.to_owned()));
        }
        Ok(Template(parts))
    }

    /// A template that is always this value.
    pub(crate) fn constant(node: Node) -> Template {
        let source = String::new();
        Template(vec![Part::Expression { node, source }])
    }

    /// The text, if it has no expressions.
    pub(crate) fn literal(&self) -> Option<&str> {
        match &*self.0 {
            [Part::Text(text)] => Some(text),
            _ => None,
        }
    }

    /// A template that is one expression has its value, of any type. Others are strings.
    pub(crate) fn evaluate<'a>(&'a self, scope: &mut Scope<'a>) -> Evaluated<'a, Value<'a>> {
        if let [part] = &*self.0 {
            return part.evaluate(scope);
        }
        let mut text = String::with_capacity(96);
        for part in &self.0 {
            text.push_str(&part.evaluate(scope)?.into_text(&scope.budget)?);
        }
        Ok(Value::text(text))
    }
}

impl Part {
    fn evaluate<'a>(&'a self, scope: &mut Scope<'a>) -> Evaluated<'a, Value<'a>> {
        match self {
            Part::Text(text) => {
                scope.budget.copy(text.len())?;
                Ok(Value::text(text.as_str()))
            }
            Part::Expression { node, source } => match scope.evaluate(node) {
                Ok(Value::Null) => Err(Problem::Missing(source)),
                Ok(Value::Text(text)) if text.is_empty() => Err(Problem::Missing(source)),
                Err(Problem::Invalid(cause)) => {
                    Err(Problem::Invalid(format!("{cause}, in {{{{ {source} }}}}")))
                }
                evaluated => evaluated,
            },
        }
    }
}

impl Alternatives {
    /// The result of `accept` for the first complete template that it accepts. If there is none, the problem is that of
    /// the first template.
    pub(crate) fn find<'a, T>(
        &'a self,
        scope: &mut Scope<'a>,
        accept: impl Fn(Value<'a>, &Scope<'a>) -> Evaluated<'a, Option<T>>,
    ) -> Evaluated<'a, T> {
        let mut missing = None;
        for template in &self.0 {
            match template
                .evaluate(scope)
                .and_then(|value| accept(value, scope))
            {
                Ok(Some(result)) => return Ok(result),
                Ok(None) => {}
                Err(Problem::Missing(path)) => missing = missing.or(Some(path)),
                Err(problem) => return Err(problem),
            }
        }
        Err(Problem::Missing(missing.unwrap_or("a usable value")))
    }

    /// Like [`Alternatives::find`], for the texts of the templates.
    pub(crate) fn find_text<'a, T>(
        &'a self,
        scope: &mut Scope<'a>,
        accept: impl Fn(Cow<'a, str>) -> Evaluated<'a, Option<T>>,
    ) -> Evaluated<'a, T> {
        self.find(scope, |value, scope| {
            accept(value.into_text(&scope.budget)?)
        })
    }

    pub(crate) fn value<'a>(&'a self, scope: &mut Scope<'a>) -> Evaluated<'a, Value<'a>> {
        self.find(scope, |value, _| Ok(Some(value)))
    }

    pub(crate) fn text<'a>(&'a self, scope: &mut Scope<'a>) -> Evaluated<'a, Cow<'a, str>> {
        self.find_text(scope, |text| Ok(Some(text)))
    }
}

/// Adds the values of a table `let` to the scope. Each is evaluated without the others, as it was compiled.
pub(crate) fn bind<'a>(variables: &'a [Alternatives], scope: &mut Scope<'a>) {
    let values: Vec<_> = variables.iter().map(|it| it.value(scope)).collect();
    scope.variables.extend(values);
}

/// `None` instead of a missing value.
pub(crate) fn optional<T>(result: Evaluated<'_, T>) -> Evaluated<'_, Option<T>> {
    match result {
        Err(Problem::Missing(_)) => Ok(None),
        result => result.map(Some),
    }
}

/// The offset of the `}}` that ends an expression. Braces in its strings and maps do not count.
fn end_of_expression(text: &str) -> Option<usize> {
    let (mut depth, mut quote) = (0_usize, None);
    let mut bytes = text.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match (byte, quote) {
            (b'\\', Some(_)) => _ = bytes.next(),
            (_, Some(open)) => quote = quote.filter(|_| byte != open),
            (b'"' | b'\'', None) => quote = Some(byte),
            (b'{', None) => depth += 1,
            (b'}', None) if depth == 0 && text[at..].starts_with("}}") => return Some(at),
            (b'}', None) => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    None
}
