//! Decodes only the fields of a payload that a filter names. Skipping the others takes a fraction of the time.

use std::collections::BTreeMap;
use std::fmt;

use cel::IdedExpr;
use cel::common::ast::{Expr, LiteralValue, operators};
use serde::Deserialize as _;
use serde::de::value::SeqAccessDeserializer;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::loops::children;

/// The parts of a JSON value that an expression can read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PayloadFields {
    /// The whole value.
    All,
    /// Of an object, only these fields. Any other value is read whole.
    Named(BTreeMap<String, PayloadFields>),
}

impl Default for PayloadFields {
    fn default() -> PayloadFields {
        PayloadFields::Named(BTreeMap::new())
    }
}

impl PayloadFields {
    /// The fields that an expression can read. It is not changed.
    pub(crate) fn of(expression: &mut IdedExpr) -> PayloadFields {
        let mut fields = PayloadFields::default();
        fields.add_paths(expression);
        fields
    }

    fn add_paths(&mut self, expression: &mut IdedExpr) {
        // `has` needs a field, but nothing in it.
        let last = match &expression.expr {
            Expr::Select(select) if select.test => PayloadFields::default(),
            _ => PayloadFields::All,
        };
        match path_of(expression) {
            Some(path) => self.add(&path, last),
            None => children(expression)
                .into_iter()
                .for_each(|child| self.add_paths(child)),
        }
    }

    fn add(&mut self, path: &[&str], last: PayloadFields) {
        match (&mut *self, path) {
            (PayloadFields::All, _) => {}
            (_, []) if last == PayloadFields::All => *self = last,
            (_, []) => {}
            (PayloadFields::Named(fields), [name, rest @ ..]) => {
                fields
                    .entry((*name).to_owned())
                    .or_default()
                    .add(rest, last);
            }
        }
    }

    /// Decodes these parts of a payload.
    pub(crate) fn decode(&self, payload: &str) -> serde_json::Result<Value> {
        self.deserialize(&mut serde_json::Deserializer::from_str(payload))
    }
}

/// The names in `Payload.a["b"].c` or in `has(Payload.a)`. `None` for any other expression.
fn path_of(expression: &IdedExpr) -> Option<Vec<&str>> {
    let (object, name) = match &expression.expr {
        Expr::Ident(name) => return (name == "Payload").then(Vec::new),
        Expr::Select(select) => (&*select.operand, select.field.as_str()),
        Expr::Call(call) if call.func_name == operators::INDEX => match &*call.args {
            [
                object,
                IdedExpr {
                    expr: Expr::Literal(LiteralValue::String(name)),
                    ..
                },
            ] => (object, name.inner()),
            _ => return None,
        },
        _ => return None,
    };
    let mut path = path_of(object)?;
    path.push(name);
    Some(path)
}

impl<'de> DeserializeSeed<'de> for &PayloadFields {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Value, D::Error> {
        match self {
            PayloadFields::All => Value::deserialize(json),
            PayloadFields::Named(fields) => json.deserialize_any(NamedFields(fields)),
        }
    }
}

/// Decodes a value, and omits the fields of an object that are not among these.
struct NamedFields<'a>(&'a BTreeMap<String, PayloadFields>);

impl<'de> Visitor<'de> for NamedFields<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Value, A::Error> {
        let mut decoded = Map::new();
        while let Some(named) = object.next_key_seed(FieldLookup(self.0))? {
            match named {
                Some((name, fields)) => {
                    drop(decoded.insert(name.clone(), object.next_value_seed(fields)?))
                }
                None => drop(object.next_value::<IgnoredAny>()?),
            }
        }
        Ok(decoded.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Value, A::Error> {
        Value::deserialize(SeqAccessDeserializer::new(items))
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
}

/// Looks up the name of a field without copying it.
struct FieldLookup<'a>(&'a BTreeMap<String, PayloadFields>);

impl<'de, 'a> DeserializeSeed<'de> for FieldLookup<'a> {
    type Value = Option<(&'a String, &'a PayloadFields)>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Self::Value, D::Error> {
        json.deserialize_str(self)
    }
}

impl<'a> Visitor<'_> for FieldLookup<'a> {
    type Value = Option<(&'a String, &'a PayloadFields)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the name of a field")
    }

    fn visit_str<E>(self, name: &str) -> Result<Self::Value, E> {
        Ok(self.0.get_key_value(name))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;
    use serde_json::json;

    use super::*;
    use crate::expression::Expression;
    use crate::{FrameView, Limits, NewEvent, Stamp, Timestamp};

    #[test]
    fn only_named_fields_are_decoded() {
        let filter =
            "Payload.a.b == 1 && Payload['c d'][Key] && has(Payload.e) && Payload.f.exists(x, x.g)";
        let expression = Expression::compile(filter).unwrap();
        let fields = expression.program.payload_fields.as_ref().unwrap();
        let payload = json!({ "a": { "b": 1, "z": 0 }, "c d": { "k": 1 }, "e": { "z": 0 }, "f": [{ "z": 0 }], "z": 0 });
        let named = json!({ "a": { "b": 1 }, "c d": { "k": 1 }, "e": {}, "f": [{ "z": 0 }] });
        assert_eq!(fields.decode(&payload.to_string()).unwrap(), named);
    }

    /// JSON with few different names, which may be repeated or escaped.
    fn object() -> impl Strategy<Value = String> {
        let object_of = |value: BoxedStrategy<String>| {
            let field = (select(&["a", "b", "\\u0061"][..]), value);
            let field = field.prop_map(|(name, value)| format!("\"{name}\":{value}"));
            vec(field, 0..4).prop_map(|fields| format!("{{{}}}", fields.join(",")))
        };
        let scalars = &[
            "1",
            "-1",
            "1.5",
            "18446744073709551615",
            "true",
            "null",
            "\"a\"",
        ];
        let value =
            select(&scalars[..])
                .prop_map(str::to_owned)
                .prop_recursive(3, 24, 3, move |value| {
                    let list =
                        vec(value.clone(), 0..3).prop_map(|items| format!("[{}]", items.join(",")));
                    prop_oneof![1 => list, 3 => object_of(value)]
                });
        object_of(value.boxed())
    }

    fn filter() -> impl Strategy<Value = String> {
        let steps = vec(
            select(&[".a", ".a", ".b", "['a']", "[Key]", "[0]"][..]),
            0..3,
        );
        let path = steps.prop_map(|steps| format!("Payload{}", steps.concat()));
        let forms = &[
            "P == 1",
            "P == Q",
            "P != null",
            "has(P.a)",
            "size(P) > 1",
            "P.size() == 1",
            "'a' in P",
            "type(P) == map",
            "P.exists(k, k == 'b')",
            "P.exists(k, P[k] == 1)",
            "P.all(k, v, has(v.a))",
            "P[Q] == 1",
            "(Key == 'a' ? P : Q).b == 1",
        ];
        let condition = (select(&forms[..]), path.clone(), path)
            .prop_map(|(form, p, q)| form.replace('P', &p).replace('Q', &q));
        (vec(condition, 1..4), select(&[" && ", " || "][..]))
            .prop_map(|(all, operator)| all.join(operator))
    }

    fn line_with(payload: &str) -> Vec<u8> {
        let time = &Timestamp::from_unix_micros(0).text();
        let stamp = Stamp {
            time,
            id: "id",
            node: "n1",
            publisher: "",
            source: "api",
        };
        let json = format!(r#"{{"Topic":"T","Type":"X","Key":"a","Payload":{payload}}}"#);
        let mut line = br#"{"Index":1,"Events":[{"Index":1,"#.to_vec();
        let event = NewEvent::parse(json.as_bytes()).unwrap();
        event
            .push_body(&stamp, &Limits::default(), &mut line)
            .unwrap();
        line.extend_from_slice(b"]}\n");
        line
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]

        #[test]
        fn named_fields_give_the_result_of_the_whole_payload(filter in filter(), payloads in vec(object(), 20)) {
            prop_assume!(Expression::compile(&filter).is_ok());
            // An error makes both false.
            for filter in [format!("!({filter})"), filter] {
                let named = Expression::compile(&filter).unwrap();
                let mut whole = named.clone();
                Arc::make_mut(&mut whole.program).payload_fields = Some(PayloadFields::All);
                for payload in &payloads {
                    let line = line_with(payload);
                    let frame = FrameView::parse(&line).unwrap();
                    let event = &frame.events()[0];
                    prop_assert_eq!(named.matches(event), whole.matches(event), "{} of {}", filter, payload);
                }
            }
        }
    }
}
