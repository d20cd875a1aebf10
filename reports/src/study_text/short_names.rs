//! Shortens the values of a parameter to what tells them apart.
//!
//! For example, `Hpa(min: 2, cpu: "60%")`, `Hpa(min: 2, cpu: "80%")` and `Predictive(min: 2)` become `Hpa(cpu: 60%)`,
//! `Hpa(cpu: 80%)` and `Predictive`.

use std::collections::BTreeSet;

use sim_core::study::StudyResults;

/// More values than this keep their full text.
const VALUES_MAX: usize = 64;

/// A RON value: the text before its brackets, and the items in them.
struct Value<'a> {
    head: &'a str,
    items: Vec<&'a str>,
}

/// A copy of `results` with short names for the values of its parameters, or for its variants.
pub(crate) fn with_short_names(results: &StudyResults) -> StudyResults {
    let mut results = results.clone();
    for factor in &mut results.factors {
        shorten_all(factor.levels.iter_mut().map(|level| &mut level.label).collect());
    }
    if results.factors.is_empty() {
        shorten_all(results.points.iter_mut().map(|point| &mut point.label).collect());
    }
    results
}

/// Shortens the `labels`, unless two would become the same.
fn shorten_all(labels: Vec<&mut String>) {
    if labels.len() > VALUES_MAX {
        return;
    }

    let texts = Vec::from_iter(labels.iter().map(|label| label.as_str()));
    let names = Vec::from_iter(texts.iter().map(|text| shorten(text, &texts)));
    if BTreeSet::from_iter(&names).len() == names.len() {
        for (label, name) in labels.into_iter().zip(names) {
            *label = name;
        }
    }
}

fn shorten(text: &str, all: &[&str]) -> String {
    let Value { head, items } = parse(text);
    let others = all.iter().filter(|other| **other != text).map(|other| parse(other));
    let namesakes = Vec::from_iter(others.filter(|other| other.head == head));
    let has_name = head.ends_with(char::is_alphanumeric);
    if items.is_empty() || has_name && namesakes.is_empty() {
        return head.replace('"', "");
    }

    // The place of an item in a tuple says what it means, so all must stay.
    let is_tuple = text.ends_with(')') && !items[0].contains(':');
    let mut distinct = items.clone();
    distinct.retain(|item| !namesakes.iter().all(|other| other.items.contains(item)));
    if !has_name && (distinct.is_empty() || is_tuple) {
        distinct = items;
    }

    let rivals = Vec::from_iter(namesakes.iter().flat_map(|other| other.items.iter().copied()));
    let inner = Vec::from_iter(distinct.iter().map(|item| shorten(item, &rivals)));
    match inner.len() {
        0 => head.to_owned(),
        _ if has_name => format!("{head}({})", inner.join(", ")),
        _ if text.ends_with(']') => format!("{head}{}", inner.join(" + ")),
        1 => format!("{head}{}", inner[0]),
        _ => format!("{head}({})", inner.join(", ")),
    }
}

/// Text that is not one value with brackets, such as a number or a phrase, is all head.
fn parse(text: &str) -> Value<'_> {
    let whole = Value { head: text, items: Vec::new() };
    let Some(open) = text.find(['(', '[', '{']) else { return whole };
    let head = &text[..open];
    if head.replace(": ", ":").contains([' ', '"']) {
        return whole;
    }

    let mut items = Vec::new();
    let mut start = open + 1;
    let mut depth = 0;
    let mut is_quoted = false;
    for (index, letter) in text.char_indices().skip_while(|(index, _)| *index < open) {
        match letter {
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '(' | '[' | '{' => depth += 1,
            ',' | ')' | ']' | '}' if depth == 1 => {
                items.push(text[start..index].trim());
                start = index + 1;
                if letter != ',' {
                    break;
                }
            }
            ')' | ']' | '}' => depth -= 1,
            _ => {}
        }
    }

    items.retain(|item| !item.is_empty());
    if start == text.len() && !items.is_empty() { Value { head, items } } else { whole }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_keep_only_what_differs() {
        for (labels, names) in [
            (
                r#"Hpa(min: 2, cpu: "60%") | Hpa(min: 2, cpu: "80%") | Predictive(min: 2) | None"#,
                "Hpa(cpu: 60%) | Hpa(cpu: 80%) | Predictive | None",
            ),
            (
                r#"[Timeout("1s")] | [Retry(attempts: 3), Timeout("1s")] | [Retry(attempts: 3, budget: Tokens(size: 9)), Timeout("1s")]"#,
                "Timeout | Retry | Retry(budget: Tokens)",
            ),
            (r#"("1s", "2s") | ("1s", "3s")"#, "(1s, 2s) | (1s, 3s)"),
            ("Slow(2.0) | Slow(10.0)", "Slow(2.0) | Slow(10.0)"),
            ("[A(1), B] | [B, A(1)] | []", "A + B | B + A | []"),
            ("A(x: 1, y: 2) | A(y: 2, x: 1)", "A(x: 1, y: 2) | A(y: 2, x: 1)"),
            ("shop | balancer=Ring(size: 9) | add retries (é)", "shop | balancer=Ring | add retries (é)"),
        ] {
            let mut short = Vec::from_iter(labels.split(" | ").map(str::to_owned));
            shorten_all(short.iter_mut().collect());
            assert_eq!(short.join(" | "), names);
        }
    }
}
