//! Reads JSON files of conformance cases, in which each case has a kind, an input and an expected result.

use dyn_deserialize::Dynamic;
use models::pod::Phase;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::case_result::Case;
use crate::strict_json::Strict;

#[derive(Deserialize)]
struct File {
    cases: Vec<Entry>,
}

/// The cases of a file as raw JSON. They are parsed one by one, so that an unreadable case does not fail the others.
#[derive(Deserialize)]
struct Untyped {
    cases: Vec<Value>,
}

/// A case taken from a named upstream test.
#[derive(Deserialize)]
struct Entry {
    id: String,
    kind: String,
    source: Source,
    input: Value,
    expected: Value,
}

/// A case with only an ID, a kind, an input and an expected result. Unlike `Entry`, it does not name an upstream test.
#[derive(Deserialize)]
pub(crate) struct Plain {
    pub(crate) id: String,
    pub(crate) kind: String,
    pub(crate) input: Value,
    pub(crate) expected: Value,
}

#[derive(Deserialize)]
struct Source {
    test: String,
    subcase: Option<String>,
}

/// Calls `run` with the kind, input and expected result of each case in a file.
pub(crate) fn cases(file: &str, run: impl Fn(&str, &Value, &Value) -> Result<(), String>) -> Vec<Case> {
    let file: File = match parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let case = |Entry { id, kind, source, input, expected }: Entry| {
        let name = format!("{id} {} {}", source.test, source.subcase.unwrap_or_default());
        Case::new(name.trim_end(), || run(&kind, &input, &expected))
    };
    file.cases.into_iter().map(case).collect()
}

/// Parses JSON text like `serde_json::from_str`, but saves compile time by not instantiating the parser for every type.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text).map(|read: Dynamic<T>| read.value)
}

/// Deserialises a JSON value like `serde_json::from_value`, but saves compile time by not instantiating the
/// deserialiser for every type.
pub(crate) fn convert<T: DeserializeOwned>(value: Value) -> serde_json::Result<T> {
    serde_json::from_value(value).map(|read: Dynamic<T>| read.value)
}

/// Deserialises part of a case into `T`, and returns any error as text.
pub(crate) fn read<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    convert(value.clone()).map_err(|error| format!("not as expected: {error}"))
}

/// Reads the parameters of a case. Fails on any key that `T` ignores, other than a description.
pub(crate) fn parameters<T: DeserializeOwned>(value: &Value) -> Result<T, String> {
    let read = Dynamic::<T>::deserialize(Strict { key: "", value });
    read.map(|read| read.value).map_err(|error| format!("invalid input: {error}"))
}

/// Reads a case's parameters like [`parameters`], but ignores the keys in `except`, which the caller reads separately
/// or knows not to affect the result.
pub(crate) fn parameters_except<T: DeserializeOwned>(value: &Value, except: &[&str]) -> Result<T, String> {
    let mut value = value.clone();
    if let Some(fields) = value.as_object_mut() {
        fields.retain(|key, _| !except.contains(&key.as_str()));
    }
    parameters(&value)
}

/// Runs each case of a file whose cases have no ID, and names them by `noun` and index. A case fails if it has a key
/// that `T` ignores.
pub(crate) fn numbered<T: DeserializeOwned>(
    file: &str,
    noun: &str,
    run: impl Fn(&T) -> Result<(), String>,
) -> Vec<Case> {
    let case = |(index, case): (usize, &Value)| Case::new(format!("{noun} {index}"), || run(&parameters(case)?));
    parse(file).map_or_else(Case::unreadable, |Untyped { cases }| cases.iter().enumerate().map(case).collect())
}

/// Runs each case of a file whose cases have their parameters and results at the top level. A case fails if it has a
/// key that `T` ignores, unless the key is in `except`.
pub(crate) fn flat<T: DeserializeOwned>(
    file: &str,
    except: &[&str],
    name: impl Fn(&T) -> String,
    run: impl Fn(&T) -> Result<(), String>,
) -> Vec<Case> {
    let case = |(index, value): (usize, &Value)| match parameters_except(value, except) {
        Ok(case) => Case::new(name(&case), || run(&case)),
        Err(error) => Case::new(format!("case {index}"), || Err(error)),
    };
    parse(file).map_or_else(Case::unreadable, |Untyped { cases }| cases.iter().enumerate().map(case).collect())
}

/// Checks that `found` equals `expected[key]`. Passes if the key is absent.
pub(crate) fn expect(expected: &Value, key: &str, found: impl Into<Value>) -> Result<(), String> {
    let found = found.into();
    match expected.get(key) {
        Some(wanted) if !same(wanted, &found) => Err(format!("{key}: {found} instead of {wanted}")),
        _ => Ok(()),
    }
}

/// Compares JSON values, treating 1 and 1.0 as equal.
fn same(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| same(left, right))
        }
        _ => left == right || left.as_f64().zip(right.as_f64()).is_some_and(|(left, right)| left == right),
    }
}

/// Parses a pod phase. A missing phase is `Unknown`.
pub(crate) fn phase(value: &Value) -> Result<Phase, String> {
    match value.as_str() {
        Some("Pending") => Ok(Phase::Pending),
        Some("Running") => Ok(Phase::Running),
        Some("Succeeded") => Ok(Phase::Succeeded),
        Some("Failed") => Ok(Phase::Failed),
        Some("Unknown" | "") | None => Ok(Phase::Unknown),
        Some(other) => Err(format!("no phase of a pod: {other}")),
    }
}
