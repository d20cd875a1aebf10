//! Checks a scalar against its field.
//!
//! kubectl and Helm convert YAML to JSON by the rules of YAML 1.1, as the Go library `sigs.k8s.io/yaml` implements them.
//! Without quotes, `on` is therefore a boolean, and `0644` is the number 420. The API server converts no types.

use super::table::Field;
use crate::kubernetes::command_and_environment::base64_bytes;

const BOOLEANS: [&str; 22] = [
    "true", "True", "TRUE", "false", "False", "FALSE", "yes", "Yes", "YES", "no", "No", "NO", "on", "On", "ON", "off",
    "Off", "OFF", "y", "Y", "n", "N",
];
const QUANTITY_SUFFIXES: [&str; 16] =
    ["", "n", "u", "m", "k", "M", "G", "T", "P", "E", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];

/// A scalar as the API server receives it.
#[derive(Clone, Copy)]
pub(super) enum Scalar<'a> {
    Boolean,
    Number(f64),
    String(&'a str),
}

impl<'a> Scalar<'a> {
    pub(super) fn new(text: &'a str, is_bare: bool) -> Scalar<'a> {
        if !is_bare {
            Scalar::String(text)
        } else if BOOLEANS.contains(&text) {
            Scalar::Boolean
        } else {
            number(text).map_or(Scalar::String(text), Scalar::Number)
        }
    }

    /// The requirement that this value misses, as the words after "must be". `form` is that of `field`, or of its items.
    pub(super) fn fault(self, form: &str, field: &Field) -> Option<String> {
        match (form, self) {
            ("boolean", Scalar::Boolean) => None,
            ("int32" | "int64" | "int-or-string", Scalar::Number(number)) if number.fract() == 0.0 => {
                integer_fault(number, form, field)
            }
            ("int-or-string", Scalar::String(text)) if text.parse::<i64>().is_ok() && field.format.is_some() => {
                Some("written without quotes if it is a number".to_owned())
            }
            // An empty string stands for a missing value.
            ("string" | "int-or-string", Scalar::String(text)) => {
                let format = field.format.filter(|format| !text.is_empty() && !(format.is_valid)(text))?;
                Some(format.requirement.to_owned())
            }
            ("quantity", Scalar::Number(number)) if number >= 0.0 => None,
            ("quantity", Scalar::String(text)) if is_quantity(text.trim()) => None,
            ("byte", Scalar::String(text)) if base64_bytes(text).is_some() => None,
            (_, Scalar::String(text)) if is_choice(form, text) => None,
            ("string", _) => Some("a string, but has no quotes".to_owned()),
            _ => Some(expectation(form)),
        }
    }
}

/// Describes the values of `form`, as the words after "must be".
pub(super) fn expectation(form: &str) -> String {
    if let Some(choices) = form.strip_prefix('=') {
        return super::alternatives(choices.split('|'));
    }
    let text = match form {
        "string" => "a string",
        "boolean" => "true or false, without quotes",
        "int32" | "int64" => "a whole number, without quotes",
        "int-or-string" => "a whole number or a string",
        "quantity" => "a quantity of at least 0, such as 500m or 128Mi",
        "byte" => "a string in base64",
        _ if form.starts_with("[]") => "a list",
        _ => "a map",
    };
    text.to_owned()
}

fn number(text: &str) -> Option<f64> {
    if !text.starts_with(|first: char| first.is_ascii_digit() || "+-.".contains(first)) {
        return None;
    }

    let text = text.replace('_', "");
    let sign = if text.starts_with('-') { -1.0 } else { 1.0 };
    let digits = text.strip_prefix(['+', '-']).unwrap_or(&text);
    for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8)] {
        let digits = digits.strip_prefix(prefix).filter(|rest| !rest.starts_with('+'));
        if let Some(whole) = digits.and_then(|digits| u64::from_str_radix(digits, radix).ok()) {
            return Some(sign * whole as f64);
        }
    }

    // A commit hash such as `123e4567` overflows as a float, so it stays a string.
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

fn integer_fault(number: f64, form: &str, field: &Field) -> Option<String> {
    let type_max = if form == "int64" { i64::MAX } else { i32::MAX.into() };
    let (low, high) = field.range.clone().unwrap_or(-type_max - 1..=type_max).into_inner();
    let high = high.min(type_max);
    if (low as f64..=high as f64).contains(&number) {
        None
    } else if number < low as f64 && high == type_max {
        Some(format!("at least {low}"))
    } else {
        Some(format!("from {low} to {high}"))
    }
}

fn is_choice(form: &str, text: &str) -> bool {
    form.strip_prefix('=').is_some_and(|choices| text.is_empty() || choices.split('|').any(|choice| choice == text))
}

fn is_quantity(text: &str) -> bool {
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let suffix = unsigned.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
    let is_exponent = suffix.strip_prefix(['e', 'E']).is_some_and(|power| power.parse::<i32>().is_ok());
    !text.is_empty() && text.matches('.').count() <= 1 && (QUANTITY_SUFFIXES.contains(&suffix) || is_exponent)
}
