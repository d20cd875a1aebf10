//! Tests that the limits in `docs/reference/limits.md` match the source code.
//!
//! Each table row has an HTML comment with a file or folder, followed by either the name of a constant or a quoted
//! piece of source code.

use std::fs;
use std::path::Path;

const PAGE: &str = include_str!("../../../docs/reference/limits.md");

/// The Rust code of a file or folder.
fn source(path: &Path) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    match fs::read_dir(&path) {
        Ok(entries) => entries.map(|entry| source(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|extension| extension != "rs") => String::new(),
        Err(_) => fs::read_to_string(&path).unwrap_or_default(),
    }
}

/// The value of the only constant called `name`, in bytes, cores or seconds if it has a unit.
fn constant(name: &str, code: &str) -> Option<f64> {
    let start = format!("const {name}: ");
    let [definition] = code.split(&start).skip(1).collect::<Vec<_>>()[..] else { return None };
    evaluate(definition.split(';').next()?.split_once('=')?.1, code)
}

fn evaluate(expression: &str, code: &str) -> Option<f64> {
    let expression = expression.split(" as ").next()?.trim();
    let both = |(left, right)| Some((evaluate(left, code)?, evaluate(right, code)?));
    if let Some((_, outside_tests)) = expression.split_once("else {") {
        evaluate(outside_tests.strip_suffix('}')?, code)
    } else if let Some((function, argument)) = expression.split_once('(') {
        let divisor = if function.contains("milli") { 1_000.0 } else { 1.0 };
        Some(evaluate(argument.strip_suffix(')')?, code)? / divisor)
    } else if let Some(parts) = expression.split_once("<<") {
        both(parts).map(|(left, right)| left * (1_u64 << right as u32) as f64)
    } else if let Some(parts) = expression.split_once('*') {
        both(parts).map(|(left, right)| left * right)
    } else if let Some(parts) = expression.split_once('/') {
        both(parts).map(|(left, right)| left / right)
    } else if expression == "i16::MAX" {
        Some(i16::MAX.into())
    } else {
        expression.replace('_', "").parse().ok().or_else(|| constant(expression, code))
    }
}

/// Parses the number in a table cell such as `at least 10 ms`, converted to bytes or seconds as in [`constant`].
fn stated(cell: &str) -> Option<f64> {
    let mut words = cell.split_whitespace();
    let number: f64 = words.find_map(|word| word.replace(',', "").parse().ok())?;
    Some(match words.next().unwrap_or_default() {
        "KiB" => number * 1024.0,
        "MiB" => number * (1_u64 << 20) as f64,
        "GiB" => number * (1_u64 << 30) as f64,
        "TiB" => number * (1_u64 << 40) as f64,
        "ms" => number / 1_000.0,
        _ => number,
    })
}

#[test]
fn every_documented_limit_matches_its_constant_in_the_source() {
    let rows: Vec<&str> = PAGE.lines().filter(|line| line.starts_with("| ") && !line.contains("| Limit |")).collect();
    assert!(rows.len() > 100, "only {} rows", rows.len());
    let mut wrong = Vec::new();
    for row in rows {
        let cell = row.split('|').nth(2).and_then(|cell| cell.strip_suffix(" --> ")?.split_once("<!-- "));
        let (limit, comment) = cell.unwrap_or_else(|| panic!("no source is named: {row}"));
        let (path, name) = comment.split_once(' ').unwrap();
        let code = source(Path::new(path));
        if name.starts_with('"') {
            wrong.extend((!code.contains(name.trim_matches('"'))).then(|| format!("{row}: the code has changed")));
        } else {
            let actual = constant(name, &code);
            wrong.extend((actual.is_none() || actual != stated(limit)).then(|| format!("{row}: found {actual:?}")));
        }
    }
    assert!(wrong.is_empty(), "update docs/reference/limits.md:\n{}", wrong.join("\n"));
}

#[test]
fn every_count_limit_in_scenario_validation_is_documented() {
    let code = source(Path::new("crates/loader/src/validate"));
    let calls = code.split(".at_most(").skip(1).filter_map(|rest| rest.split(';').next());
    let words = calls.flat_map(|call| call.split(|c: char| !c.is_alphanumeric() && c != '_'));
    let names: Vec<&str> = words.filter(|word| word.ends_with("_MAX")).collect();
    assert!(names.len() > 15, "{names:?}");
    for name in names {
        assert!(PAGE.contains(&format!(" {name} -->")), "add {name} to docs/reference/limits.md");
    }
}
