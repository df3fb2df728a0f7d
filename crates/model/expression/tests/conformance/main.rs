//! Runs the conformance cases of CEL's specification. `differences.txt` lists those that fail, with the reasons.

#![allow(clippy::unwrap_used)] // clippy does not regard helper functions as tests

mod textproto;

use std::collections::BTreeSet;
use std::path::PathBuf;

use tidings_expression::{Budget, Compiler, Reading, Scope, Value};

use self::textproto::Field;

/// The number of cases that pass. `docs/reference/expressions.md` states it too.
const PASSING_CASES: usize = 1_062;

const STEPS: usize = 100_000;

#[test]
#[ignore = "needs the cases that `cargo xtask test --all` downloads"]
fn only_the_listed_conformance_cases_fail() {
    let Some(module) = std::env::var_os("TIDINGS_CEL_SPEC").map(PathBuf::from) else {
        panic!("cannot run here without cel-spec: `cargo xtask test --all` installs it");
    };
    let lines = include_str!("differences.txt").lines();
    let entries = lines.filter(|line| !line.starts_with('#'));
    let listed: BTreeSet<&str> = entries.flat_map(str::split_whitespace).collect();
    let mut unused = listed.clone();
    let (mut surprises, mut passed) = (Vec::new(), 0);

    for entry in module.join("tests/simple/testdata").read_dir().unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_str().unwrap();
        let Some(name) = name.strip_suffix(".textproto") else {
            continue;
        };
        if unused.remove(name) {
            continue;
        }
        let file = Field::parse(&std::fs::read_to_string(&path).unwrap());
        for section in file.all("section") {
            let section_name = format!("{name}/{}", section.get("name").unwrap().text());
            let is_unsupported = unused.remove(&*section_name);
            for case in section.all("test") {
                let name = format!("{section_name}/{}", case.get("name").unwrap().text());
                // An unknown function is an error too, so such a case would pass without showing anything.
                if is_unsupported && expects_error(case) {
                    continue;
                }
                unused.remove(&*name);
                match (run(case), is_unsupported || listed.contains(&*name)) {
                    (Ok(()), false) => passed += 1,
                    (Ok(()), true) => surprises.push(format!("{name} is listed, but passes")),
                    (Err(why), false) => surprises.push(format!("{name} fails: {why}")),
                    (Err(_), true) => {}
                }
            }
        }
    }
    surprises.extend(unused.iter().map(|it| format!("{it} does not exist")));
    assert!(surprises.is_empty(), "{}", surprises.join("\n"));
    assert_eq!(passed, PASSING_CASES);
}

fn expects_error(case: &Field) -> bool {
    case.get("eval_error").is_some()
}

fn run(case: &Field) -> Result<(), String> {
    let source = case.get("expr").unwrap().text();
    let expected = match case.get("value") {
        _ if expects_error(case) => None,
        Some(value) => Some(describe(&value_of(value)?)),
        None => Some(describe(&Value::Bool(true))),
    };
    let names = case.all("bindings").map(|it| it.get("key").unwrap().text());
    let mut compiler = Compiler::new(&names.collect::<Vec<_>>());
    let found = compiler.compile(source).map_err(|it| it.to_string());
    let found = found.and_then(|node| {
        let mut scope = Scope::new(Budget::new(STEPS));
        scope.reading = Reading::Decoded;
        for binding in case.all("bindings") {
            let value = binding.get("value").unwrap().get("value").unwrap();
            scope.variables.push(Ok(value_of(value)?));
        }
        let value = scope.evaluate(&node).map_err(|it| it.to_string())?;
        Ok(describe(&value))
    });
    match found.as_ref().ok() == expected.as_ref() {
        true => Ok(()),
        false => Err(format!("{source:?} gives {found:?}, not {expected:?}")),
    }
}

fn value_of(message: &Field) -> Result<Value<'_>, String> {
    let (kind, field) = &message.fields()[0];
    Ok(match kind.as_str() {
        "null_value" => Value::Null,
        "bool_value" => Value::Bool(field.text().parse().unwrap()),
        "int64_value" => Value::Int(field.text().parse().unwrap()),
        "uint64_value" => Value::Uint(field.text().parse().unwrap()),
        "double_value" => Value::Double(field.text().parse().unwrap(), None),
        "string_value" => Value::text(field.text()),
        "bytes_value" => Value::Bytes(field.bytes().into()),
        "type_value" => Value::Type(field.text().to_owned().leak()),
        "list_value" => {
            let items = field.all("values").map(value_of);
            Value::list(items.collect::<Result<Vec<_>, _>>()?)
        }
        "map_value" => {
            let mut fields = Vec::new();
            for entry in field.all("entries") {
                let Value::Text(name) = value_of(entry.get("key").unwrap())? else {
                    return Err("a host cannot give a key that is not a string".to_owned());
                };
                fields.push((name, value_of(entry.get("value").unwrap())?));
            }
            Value::map(fields)
        }
        other => return Err(format!("{other} is not supported")),
    })
}

/// The same text for values that are equal and have the same types.
fn describe(value: &Value<'_>) -> String {
    let (Value::List(members) | Value::Map(members)) = value else {
        return format!("{value:?}");
    };
    let members = members.all(&Budget::new(STEPS)).unwrap().iter();
    let mut members: Vec<_> = members.map(|it| (&it.name, describe(it.value()))).collect();
    members.sort_by_key(|(name, _)| *name);
    format!("{} {members:?}", value.kind())
}
