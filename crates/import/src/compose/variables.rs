//! Parses `.env` files, and interpolates references such as `${NAME:-default}`.

use std::collections::BTreeMap;

use crate::field_accounting::{Ledger, Omission};
use crate::value_origin::Location;
use crate::yaml::{Node, Value};

pub(super) type Variables = BTreeMap<String, String>;

/// The maximum expansion per file, in bytes. Variables that refer to each other can grow exponentially.
const EXPANDED_MAX: usize = 16 << 20;
/// The maximum nesting depth of `${...}` references.
const DEPTH_MAX: usize = 32;

/// The variables that one file can refer to.
pub(super) struct Scope<'a> {
    outer: &'a Variables,
    /// The variables that the file has defined so far.
    own: Variables,
    /// The total size of the file's expansions so far, in bytes.
    expanded: usize,
}

impl<'a> Scope<'a> {
    pub(super) fn new(outer: &'a Variables) -> Scope<'a> {
        Scope { outer, own: Variables::new(), expanded: 0 }
    }

    fn get(&self, name: &str) -> Option<&String> {
        self.own.get(name).or_else(|| self.outer.get(name))
    }

    /// Returns a variable's value, or an empty string if the file's expansions would exceed `EXPANDED_MAX`.
    fn expand(&mut self, name: &str, problems: &mut Vec<String>) -> String {
        let expanded = self.expanded + self.get(name).map_or(0, String::len);
        if expanded > EXPANDED_MAX {
            let problem =
                format!("variables expand to more than {} MiB, so {name} was read as empty", EXPANDED_MAX >> 20);
            if problems.is_empty() {
                problems.push(problem);
            }
            return String::new();
        }
        self.expanded = expanded;
        self.get(name).cloned().unwrap_or_default()
    }
}

/// Adds the variables of a `.env` file.
pub(super) fn define(path: &str, text: &str, variables: &mut Variables, ledger: &mut Ledger) {
    let defined = parse(path, text, variables, ledger);
    variables.extend(defined.into_iter().map(|(_, name, value)| (name, value)));
}

/// Parses a `.env` file into (line number, name, value) for each variable. Values can refer to variables on earlier
/// lines and in `outer`. Lines that Compose would reject are reported.
pub(super) fn parse(path: &str, text: &str, outer: &Variables, ledger: &mut Ledger) -> Vec<(u32, String, String)> {
    let mut all = Vec::new();
    let mut known = Scope::new(outer);
    let mut lines = (1..).zip(text.lines());
    while let Some((number, line)) = lines.next() {
        let line = line.trim_start();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let mut problems = Vec::new();
        let line = line.strip_prefix("export").filter(|rest| rest.starts_with([' ', '\t'])).unwrap_or(line);
        let (name, value) = line.split_once(['=', ':']).map_or((line, None), |(name, value)| (name, Some(value)));
        let name = name.trim();
        let value = match value.map(str::trim_start) {
            _ if name.is_empty() || !name.chars().all(|c| c.is_alphanumeric() || "_.-[]".contains(c)) => {
                problems.push("the line must have the form NAME=value".to_owned());
                None
            }
            None => known.get(name).is_some().then(|| known.expand(name, &mut problems)),
            Some(value) => unquoted(value, lines.by_ref().map(|(_, line)| line), &mut known, &mut problems),
        };
        for problem in problems {
            ledger.report_as_is(Omission::new(Location::new(path, number, 1), super::KIND, "", "").reason(problem));
        }
        if let Some(value) = value {
            known.own.insert(name.to_owned(), value.clone());
            all.push((number, name.to_owned(), value));
        }
    }
    all
}

/// Parses the value that starts on the line `first`. A quoted value can continue on the lines in `rest`.
fn unquoted<'a>(
    first: &'a str,
    rest: impl Iterator<Item = &'a str>,
    known: &mut Scope<'_>,
    problems: &mut Vec<String>,
) -> Option<String> {
    let Some(quote) = first.chars().next().filter(|c| matches!(c, '"' | '\'')) else {
        return Some(fill(first.split(" #").next().unwrap_or_default().trim_end(), known, 0, problems));
    };
    let mut value = String::new();
    for line in std::iter::once(&first[1..]).chain(rest) {
        let mut chars = line.chars();
        while let Some(c) = chars.next() {
            match (c, quote) {
                ('\\', _) => match (chars.next(), quote) {
                    (Some(next), _) if next == quote => value.push(next),
                    (Some('\\'), '"') => value.push('\\'),
                    (Some('$'), '"') => value.push_str("$$"),
                    (next, _) => value.extend([c].into_iter().chain(next)),
                },
                ('"', '"') => return Some(fill(&value, known, 0, problems)),
                ('\'', '\'') => return Some(value),
                _ => value.push(c),
            }
        }
        value.push('\n');
    }
    problems.push("a quote is not closed, so the rest of the file was not read".to_owned());
    None
}

/// Substitutes variables in all values below the YAML `node`, and appends the values' original text to `templates`.
/// Each variable reference that Compose would reject is added to `problems`.
pub(super) fn interpolate(
    node: &mut Node,
    variables: &mut Scope<'_>,
    templates: &mut String,
    problems: &mut Vec<(Location, String)>,
) {
    match &mut node.value {
        Value::Plain(text) if text.contains('$') => {
            let mut found = Vec::new();
            templates.extend([text.as_str(), "\n"]);
            *text = fill(text, variables, 0, &mut found);
            node.is_interpolated = true;
            problems.extend(found.into_iter().map(|problem| (node.location.clone(), problem)));
        }
        Value::Null | Value::Plain(_) => {}
        Value::List(items) => items.iter_mut().for_each(|item| interpolate(item, variables, templates, problems)),
        Value::Map(entries) => {
            entries.iter_mut().for_each(|(_, value)| interpolate(value, variables, templates, problems))
        }
    }
}

/// Replaces the references in `text`. `$$` is a dollar sign, and a variable that is not set is empty.
fn fill(text: &str, variables: &mut Scope<'_>, depth: usize, problems: &mut Vec<String>) -> String {
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        filled.push_str(before);
        if depth > DEPTH_MAX {
            problems.push(format!("variables are nested more than {DEPTH_MAX} levels deep, and were read as empty"));
            return String::new();
        }
        let name = after.find(|c| !is_name_char(c)).unwrap_or(after.len());
        rest = if let Some(braced) = after.strip_prefix('{') {
            let Some(end) = closing(braced) else {
                problems.push("a reference to a variable is not closed".to_owned());
                return filled;
            };
            filled.push_str(&value(&braced[..end], variables, depth + 1, problems));
            &braced[end + 1..]
        } else if name == 0 || after.starts_with(|c: char| c.is_ascii_digit()) {
            filled.push('$');
            after.strip_prefix('$').unwrap_or(after)
        } else {
            filled.push_str(&variables.expand(&after[..name], problems));
            &after[name..]
        };
    }
    filled + rest
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Finds the matching `}` in `text`, which starts just after an opening brace.
fn closing(text: &str) -> Option<usize> {
    let mut depth = 0;
    text.char_indices().find_map(|(at, c)| {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => return Some(at),
            '}' => depth -= 1,
            _ => {}
        }
        None
    })
}

/// The value of `NAME`, `NAME:-default`, `NAME:?message` or `NAME:+replacement`. Without the colon, an empty variable
/// counts as set.
fn value(expression: &str, variables: &mut Scope<'_>, depth: usize, problems: &mut Vec<String>) -> String {
    let (name, rule) = expression.split_at(expression.find(|c| !is_name_char(c)).unwrap_or(expression.len()));
    let (is_set, rule) = match rule.strip_prefix(':') {
        Some(rule) => (variables.get(name).is_some_and(|value| !value.is_empty()), rule),
        None => (variables.get(name).is_some(), rule),
    };
    match (rule.chars().next(), is_set) {
        (Some('-'), false) | (Some('+'), true) => fill(&rule[1..], variables, depth, problems),
        (Some('+'), false) => String::new(),
        (Some('?'), false) => {
            problems
                .push(format!("the required variable {name} is not set and was read as empty; set it with --env-file"));
            String::new()
        }
        _ => variables.expand(name, problems),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_interpolation_follows_compose_rules() {
        let mut variables = Variables::new();
        let file =
            "# ports\nPORT=8080\nHOST='shop$PORT'\nADDR=\"${HOST}:${PORT}\" # both\nexport EMPTY=\nPEM=\"a\nB=c\"\n";
        define(".env", file, &mut variables, &mut Ledger::default());
        let mut problems = Vec::new();
        let mut filled = |text| fill(text, &mut Scope::new(&variables), 0, &mut problems);
        assert_eq!(filled("http://$ADDR/$$x $1"), "http://shop$PORT:8080/$x $1");
        assert_eq!(filled("${NONE:-a${PORT}} ${EMPTY:-b} ${EMPTY-c} ${PORT:+d}${NONE+e}"), "a8080 b  d");
        assert_eq!(filled("$PEM|$B"), "a\nB=c|");
        assert_eq!(filled("${NONE:?say which}${PORT"), "");
        assert!(problems[0].contains("NONE is not set") && problems[1].contains("not closed"));
    }
}
