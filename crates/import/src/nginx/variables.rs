//! Expands the nginx variables that the configuration itself defines, with `set`, `map`, `geo` or `split_clients`.
//!
//! Simulated requests have no headers or addresses, so each value of a `map` is assumed to be equally likely. This is
//! marked as a guess.

use std::collections::BTreeMap;

use super::include::name_length;
use super::inheritance::Scope;
use crate::proxy::directive::Directive;
use crate::value_origin::Origin;

/// The maximum number of possible values in one expansion. `STEPS_MAX` limits the number of substitutions. Both guard
/// against variables that refer to each other in a cycle.
const VALUES_MAX: usize = 64;
const STEPS_MAX: usize = 1_024;

/// One possible expansion of a text that contains variables.
#[derive(Clone, Debug)]
pub(super) struct Value {
    /// The expanded text. Variables that are known only at run time remain in it.
    pub(super) text: String,
    /// The fraction of requests that get this expansion.
    pub(super) share: f64,
    pub(super) origins: Vec<Origin>,
}

/// The blocks that define variables in `http` or `stream`, by the variable's name.
pub(super) struct Variables<'a>(BTreeMap<String, &'a Directive>);

impl<'a> Variables<'a> {
    pub(super) fn new(context: &'a Directive) -> Variables<'a> {
        let blocks =
            context.inner().iter().filter(|directive| matches!(directive.name(), "map" | "geo" | "split_clients"));
        Variables(blocks.map(|block| (block.last().trim_start_matches('$').to_ascii_lowercase(), block)).collect())
    }

    /// Expands the variables in `text` to all their possible values. Before each variable, `is_needed` is called with
    /// the text that precedes it. If it returns false, the rest of the text is left unexpanded.
    pub(super) fn expand(&self, text: &str, scope: &Scope<'a>, is_needed: fn(&str) -> bool) -> Vec<Value> {
        let whole = Value { text: text.to_owned(), share: 1.0, origins: Vec::new() };
        let mut open = vec![(whole.clone(), 0)];
        let mut done = Vec::<Value>::new();
        for _ in 0..STEPS_MAX {
            let Some((value, from)) = open.pop() else { return done };
            let start = value.text[from..].find('$').map(|at| from + at).filter(|at| is_needed(&value.text[..*at]));
            let Some(start) = start else {
                done.push(value);
                continue;
            };
            let (name, end) = variable_at(&value.text, start);
            let Some(parts) = self.values(&name.to_ascii_lowercase(), scope) else {
                open.push((value, end));
                continue;
            };
            for part in parts.into_iter().rev() {
                let text = [&value.text[..start], &part.text, &value.text[end..]].concat();
                let origins = [&value.origins[..], &part.origins].concat();
                open.push((Value { text, share: value.share * part.share, origins }, start));
            }
            if open.len() + done.len() > VALUES_MAX {
                break;
            }
        }
        vec![whole]
    }

    fn values(&self, name: &str, scope: &Scope<'a>) -> Option<Vec<Value>> {
        let sets = |directive: &&Directive| {
            directive.name() == "set" && directive.first().trim_start_matches('$').eq_ignore_ascii_case(name)
        };
        let blocks = [scope.block(), scope.server()];
        for condition in blocks
            .iter()
            .flat_map(|block| block.all("if"))
            .filter(|directive| directive.inner().iter().any(|directive| sets(&directive)))
        {
            condition.omit("requests have no properties, so the address or key that it sets is never used");
        }
        if let Some(set) = blocks.iter().find_map(|block| block.inner().iter().rfind(sets)) {
            return Some(vec![Value { text: set.last().to_owned(), share: 1.0, origins: vec![set.setting()] }]);
        }
        let block = self.0.get(name)?;
        let rows = block.inner().iter().filter(|row| row.arguments.len() == 1 && row.name() != "include");
        let mut values = if block.name() == "split_clients" { split(rows) } else { distinct(rows) };
        values.iter_mut().for_each(|value| value.origins.push(block.setting()));
        (!values.is_empty()).then_some(values)
    }
}

/// The name of the variable whose `$` is at `start`, and the position after it.
pub(super) fn variable_at(text: &str, start: usize) -> (&str, usize) {
    let rest = &text[start + 1..];
    match rest.strip_prefix('{').and_then(|braced| braced.split_once('}')) {
        Some((name, _)) => (name, start + name.len() + 3),
        None => (&rest[..name_length(rest)], start + 1 + name_length(rest)),
    }
}

fn split<'a>(rows: impl Iterator<Item = &'a Directive>) -> Vec<Value> {
    let mut left = 1.0_f64;
    let value = |row: &Directive| {
        let percent = row.name().strip_suffix('%').and_then(|percent| percent.parse::<f64>().ok());
        let share = percent.map_or(left, |percent| (percent / 100.0).min(left).max(0.0));
        left -= share;
        Value { text: row.first().to_owned(), share, origins: Vec::new() }
    };
    rows.map(value).filter(|value| value.share > 1e-9).collect()
}

fn distinct<'a>(rows: impl Iterator<Item = &'a Directive>) -> Vec<Value> {
    let mut texts: Vec<&str> = rows.map(Directive::first).collect();
    texts.sort_unstable();
    texts.dedup();
    let guess = Origin::guess("the share of requests for each value of the nginx map is not in the files");
    let share = 1.0 / texts.len() as f64;
    let origins = Vec::from_iter((texts.len() > 1).then_some(guess));
    texts.into_iter().map(|text| Value { text: text.to_owned(), share, origins: origins.clone() }).collect()
}
