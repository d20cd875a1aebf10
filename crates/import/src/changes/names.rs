//! Lists the names of the settings that a change touches, so that a user's pattern such as `DB_*` can select it.
//!
//! A name is a key, the `name` of a list element, a flag, or the key of a line in a file. gameday gives it no meaning.

use std::collections::BTreeSet;

use super::Change;
use super::yaml_field_diff::{Difference, Step};
use crate::calls::lines_by_section;
use crate::yaml::{Node, Value};

/// The characters between the options in a command, a query or a connection string.
const SEPARATORS: [char; 8] = [' ', '\t', ',', ';', '?', '&', '"', '\''];

/// The values in one version, each after the names that lead to it.
type Settings<'a> = BTreeSet<(Vec<&'a str>, &'a str)>;

impl Change {
    /// Whether `pattern` matches the path of the change, or a name in it. `*` stands for any text, and case is ignored.
    pub fn matches(&self, pattern: &str) -> bool {
        let pattern = pattern.to_lowercase();
        let of_path = self.field.split(['.', '[', ']']).chain([self.field.as_str()]);
        let mut names = self.names.iter().map(String::as_str).chain(of_path);
        names.any(|name| matches(&pattern, &name.to_lowercase()))
    }
}

fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));

    let inner = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    inner.and_then(|inner| middle.split('*').try_fold(inner, |left, part| Some(left.split_once(part)?.1))).is_some()
}

/// The names on the path to `difference` in `document`, and those of the values inside it that differ.
pub(super) fn of_difference(document: &Node, difference: &Difference<'_>) -> BTreeSet<String> {
    let [old, new] = [difference.old, difference.new].map(|node| {
        let mut settings = Settings::new();
        if let Some(node) = node {
            add_node(node, &[], &mut settings);
        }
        settings
    });
    let mut names = differing(&old, &new);

    names.extend(document.word("kind").map(str::to_owned));
    let mut node = document;
    for step in &difference.path {
        let (name, index) = match step {
            Step::Key(key) | Step::Renamed(_, key) => {
                names.insert(key.clone());
                node = node.key(key);
                continue;
            }
            Step::Named(name, index) => (Some(name.as_str()), *index),
            Step::Index(index) => (name_at(node.elements(), *index), *index),
        };
        names.extend(name.map(str::to_owned));
        let Some(element) = node.elements().get(index) else { break };
        node = element;
    }
    names
}

/// The names of the settings that differ between two texts of a file.
pub(super) fn of_texts(texts: [&str; 2]) -> BTreeSet<String> {
    let [old, new] = texts.map(|text| {
        let mut settings = Settings::new();
        add_file(text, &[], &mut settings);
        settings
    });
    differing(&old, &new)
}

fn differing(old: &Settings<'_>, new: &Settings<'_>) -> BTreeSet<String> {
    let names = old.symmetric_difference(new).flat_map(|(names, _)| names);
    names.filter(|name| !name.is_empty()).map(|name| (*name).to_owned()).collect()
}

/// The name of a list element. That of a value such as `2` in `[--workers, 2]` is the flag before it.
fn name_at(elements: &[Node], index: usize) -> Option<&str> {
    let element = elements.get(index)?;
    let is_value = element.peek().is_some_and(|text| !text.starts_with('-'));
    let before = index.checked_sub(1).and_then(|index| elements[index].peek());
    let flag = before.filter(|text| is_value && text.starts_with('-') && !text.contains('='));
    element.word("name").or(flag.map(|flag| flag.trim_start_matches('-')))
}

fn add_node<'a>(node: &'a Node, outer: &[&'a str], settings: &mut Settings<'a>) {
    match &node.value {
        Value::Null => _ = settings.insert((outer.to_vec(), "")),
        Value::Plain(text) if text.trim().contains('\n') => add_file(text, outer, settings),
        Value::Plain(text) => add_options(text, outer, settings),
        Value::List(elements) => {
            for (index, element) in elements.iter().enumerate() {
                add_node(element, &[outer, name_at(elements, index).as_slice()].concat(), settings);
            }
        }
        Value::Map(entries) => {
            for (key, inner) in entries {
                add_node(inner, &[outer, &[key.as_str()]].concat(), settings);
            }
        }
    }
}

fn add_file<'a>(text: &'a str, outer: &[&'a str], settings: &mut Settings<'a>) {
    for (section, line) in lines_by_section(text) {
        add_options(line, &[outer, &[first_word(section), first_word(line)]].concat(), settings);
    }
}

fn first_word(line: &str) -> &str {
    let mut words = line.split(|letter| SEPARATORS.contains(&letter) || "=:[]".contains(letter));
    words.find(|word| !matches!(*word, "" | "-")).unwrap_or_default()
}

/// Adds `line` as a whole, and each option in it, such as `--workers 2` or `sslmode=require`.
fn add_options<'a>(line: &'a str, outer: &[&'a str], settings: &mut Settings<'a>) {
    settings.insert((outer.to_vec(), line));

    let mut flag = "";
    for word in line.split(SEPARATORS).filter(|word| !word.is_empty()) {
        let is_flag = word.starts_with('-') && !word.contains('=');
        let (name, value) = word.split_once('=').unwrap_or(if is_flag { (word, "") } else { (flag, word) });
        settings.insert(([outer, &[name.trim_start_matches('-')]].concat(), value));
        flag = if is_flag { word } else { "" };
    }
}
