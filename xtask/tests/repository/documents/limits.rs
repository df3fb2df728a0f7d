//! Compares the limits that the pages state with the constants in the code.
//!
//! Most of these constants are private, so the test reads their source.

use std::fs;

use anyhow::{Context, Result, bail};

use crate::files::{find_files, is_rust, root};

/// Each line of this file has a page, a folder or file in `crates/`, a constant in it, and the page's words with `{}` for the value.
const LIMITS: &str = "xtask/tests/repository/documents/limits.txt";

const SIZES: [(&str, u64); 3] = [(" KiB", 1 << 10), (" MiB", 1 << 20), (" GiB", 1 << 30)];
/// Units of time, in milliseconds.
const TIMES: [(&str, u64); 9] = [
    (" ms", 1),
    (" s", 1_000),
    (" seconds", 1_000),
    (" minute", 60_000),
    (" minutes", 60_000),
    (" h", 3_600_000),
    (" hour", 3_600_000),
    (" hours", 3_600_000),
    (" days", 86_400_000),
];

/// The expression of the only constant with this name in a folder or file.
fn expression(folder: &str, name: &str) -> Result<String> {
    let (place, mut files) = (root().join("crates").join(folder), Vec::new());
    match place.is_file() {
        true => files.push(place),
        false => find_files(&place, &is_rust, &mut files)?,
    }
    let mut found = Vec::new();
    for file in files {
        let source = fs::read_to_string(file)?;
        for rest in source.split(&format!("const {name}:")).skip(1) {
            let expression = rest.split(['=', ';']).nth(1).unwrap_or_default();
            found.push(expression.trim().to_owned());
        }
    }
    match found.as_slice() {
        [expression] => Ok(expression.clone()),
        _ => bail!("crates/{folder} must have one constant {name}, but has {found:?}"),
    }
}

/// Evaluates an expression such as `30 * 3_600` or `64 << 10`.
fn evaluate(expression: &str) -> Result<u64> {
    if let Some((value, bits)) = expression.split_once("<<") {
        return Ok(evaluate(value)? << evaluate(bits)?);
    }
    let factors = expression.split('*').map(|factor| match factor.trim() {
        "MINUTE" => Ok(60),
        "HOUR" => Ok(3_600),
        "DAY" => Ok(86_400),
        number => number.replace('_', "").parse::<u64>(),
    });
    let product: Result<u64, _> = factors.product();
    product.with_context(|| format!("cannot evaluate {expression}"))
}

/// All ways in which a page may write the value of a constant.
fn spellings(name: &str, expression: &str) -> Result<Vec<String>> {
    let argument = |function: &str| expression.strip_prefix(function)?.strip_suffix(')');
    let has_unit = |unit: &str| name.split('_').any(|word| word == unit);
    let (value, units) = if let Some(seconds) = argument("Duration::from_secs(") {
        (evaluate(seconds)? * 1_000, TIMES.to_vec())
    } else if let Some(millis) = argument("Duration::from_millis(") {
        (evaluate(millis)?, TIMES.to_vec())
    } else if has_unit("S") || has_unit("TIME") {
        (evaluate(expression)? * 1_000, TIMES.to_vec())
    } else if has_unit("MS") {
        (evaluate(expression)?, TIMES.to_vec())
    } else {
        (evaluate(expression)?, [&[("", 1)], &SIZES[..]].concat())
    };
    let exact = units
        .into_iter()
        .filter(|(_, size)| value.is_multiple_of(*size));
    Ok(exact
        .map(|(unit, size)| with_commas(value / size) + unit)
        .collect())
}

fn with_commas(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", with_commas(number / 1_000), number % 1_000),
    }
}

#[test]
fn limits_in_pages_equal_the_constants() -> Result<()> {
    let mut wrong = Vec::new();
    for line in fs::read_to_string(root().join(LIMITS))?.lines() {
        let [page, folder, name, words] = line.splitn(4, ' ').collect::<Vec<_>>()[..] else {
            bail!("incomplete line: {line}");
        };
        let text = fs::read_to_string(root().join(format!("docs/{page}.md")))?;
        let spellings = spellings(name, &expression(folder, name)?)?;
        // The space keeps `6 KiB` from matching `16 KiB`.
        let is_stated = |value: &String| text.contains(&format!(" {}", words.replace("{}", value)));
        if !spellings.iter().any(is_stated) {
            wrong.push(format!(
                "{page}.md lacks {words:?} with one of {spellings:?}"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}
