//! Compares the models' defaults with the constants in the upstream source code.
//!
//! A table maps each constant's name to the value that gameday uses when a scenario omits the setting. Constants that
//! are not modelled are listed here with their values, so that a case file can still refer to them.

mod cluster_autoscaler;
mod hpa;
mod kubernetes;
mod rollouts;
mod scheduler;

use std::collections::BTreeSet;

use models::amount::Amount;
use serde::Deserialize;
use serde_json::Value;
use sim_core::SimDuration;

use crate::case_result::Case;
use crate::json_cases::{self, expect, parameters};

/// A default value of an upstream project.
struct Constant {
    /// The names that case files may use for this constant, in the form `component.setting`, with the usual one first.
    names: &'static [&'static str],
    value: Default,
}

enum Default {
    Span(SimDuration),
    /// A plain number, whose unit follows from the name.
    Number(f64),
    Amount(Amount),
    Text(&'static str),
}

fn span(names: &'static [&'static str], span: SimDuration) -> Constant {
    Constant { names, value: Default::Span(span) }
}

fn number(names: &'static [&'static str], number: impl Into<f64>) -> Constant {
    Constant { names, value: Default::Number(number.into()) }
}

fn amount(names: &'static [&'static str], amount: Amount) -> Constant {
    Constant { names, value: Default::Amount(amount) }
}

fn text(names: &'static [&'static str], text: &'static str) -> Constant {
    Constant { names, value: Default::Text(text) }
}

/// All defaults, grouped by project. Panics if a name is duplicated or lacks a component prefix.
fn table() -> Vec<Constant> {
    let table: Vec<Constant> = [
        kubernetes::table(),
        hpa::table(),
        scheduler::table(),
        rollouts::deployment(),
        cluster_autoscaler::table(),
        rollouts::argo(),
        rollouts::flagger(),
    ]
    .into_iter()
    .flatten()
    .collect();
    let mut seen = BTreeSet::new();
    for name in table.iter().flat_map(|constant| constant.names) {
        assert!(seen.insert(folded(name)), "{name} stands for two");
        assert!(name.contains('.'), "{name} does not say whose it is");
    }
    table
}

#[derive(Deserialize)]
struct Named {
    name: String,
}

/// Compares the expected constants in the case file with gameday's defaults, in the unit that each case specifies. Any
/// text after the unit is a comment.
pub(crate) fn constants(file: &str) -> Vec<Case> {
    let table = table();
    json_cases::cases(file, |kind, input, expected| {
        if kind != "constant" {
            return Err(format!("unknown kind {kind}"));
        }
        let Named { name } = parameters(input)?;
        let constant = named(&table, &name).ok_or_else(|| format!("unknown constant {name}"))?;
        let unit = expected["unit"].as_str().unwrap_or_default();
        let found = match &constant.value {
            Default::Span(span) => (span.as_secs_f64() / seconds(unit)?).into(),
            Default::Number(number) => Value::from(*number),
            Default::Amount(amount) => amount.to_string().into(),
            Default::Text(text) => (*text).into(),
        };
        expect(expected, "value", found)
    })
}

fn seconds(unit: &str) -> Result<f64, String> {
    match unit.split(|c: char| !c.is_ascii_alphabetic()).next() {
        Some("s" | "seconds") => Ok(1.0),
        Some("ms") => Ok(0.001),
        Some("min" | "m" | "minutes") => Ok(60.0),
        Some("h") => Ok(3_600.0),
        _ => Err(format!("no unit of time: {unit:?}")),
    }
}

/// Finds a constant by name, ignoring case and punctuation. If that fails, it compares only the names' significant
/// words. Returns `None` unless exactly one constant matches.
fn named<'a>(table: &'a [Constant], name: &str) -> Option<&'a Constant> {
    let exact = folded(name);
    let wanted = words(name);
    let with = |fits: &dyn Fn(&str) -> bool| -> Vec<&Constant> {
        table.iter().filter(|constant| constant.names.iter().any(|known| fits(known))).collect()
    };
    let found = with(&|known| folded(known) == exact);
    let found = if found.is_empty() { with(&|known| words(known) == wanted) } else { found };
    if let [constant] = found[..] { Some(constant) } else { None }
}

fn folded(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// The sorted words of a name, without generic ones such as "default" and "period".
fn words(name: &str) -> Vec<String> {
    const EMPTY: [&str; 8] = ["default", "seconds", "sec", "period", "duration", "window", "time", "interval"];
    let mut words = vec![String::new()];
    for c in name.chars() {
        if !c.is_ascii_lowercase() {
            words.push(String::new());
        }
        if c.is_ascii_alphanumeric() {
            words.last_mut().expect("never empty").push(c.to_ascii_lowercase());
        }
    }
    words.retain(|word| !word.is_empty() && !EMPTY.contains(&word.as_str()));
    words.sort();
    words
}
