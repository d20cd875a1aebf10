//! Lists the named values that a container gets from its variables, flags and mounted files.

use super::settings::{file, variable};
use crate::calls::{is_configuration, lines_by_path};
use crate::system::Program;
use crate::yaml::shown_key;

/// One setting. Output may show only `place`, because the rest can be secret.
pub(super) struct Value<'a> {
    /// The name of the variable, flag or file.
    pub(super) place: &'a str,
    /// The name of the file. It is empty for a variable or a flag.
    pub(super) file: &'a str,
    /// The name of the variable or flag, or the sections and the key in a file. It is empty for an operand.
    pub(super) name: String,
    pub(super) text: &'a str,
}

pub(super) fn of(program: &Program) -> Vec<Value<'_>> {
    let value = |place, name: &str, text| Value { place: shown_key(place), file: "", name: name.to_owned(), text };
    let names = program.all_variables().map(|variable| variable.name.as_str());
    let mut found = Vec::from_iter(names.map(|name| value(name, name, variable(program, name).unwrap_or_default())));
    let mut words = program.arguments().flat_map(|argument| argument.value.split_whitespace()).peekable();
    while let Some(word) = words.next() {
        let (flag, text) = match word.split_once('=') {
            Some(pair) if !pair.0.contains("://") => pair,
            _ if word.starts_with('-') => (word, words.next_if(|next| !next.starts_with('-')).unwrap_or("true")),
            _ => ("", word),
        };
        // A short flag can have a secret attached, as in `-pPASSWORD`.
        let is_long = flag.starts_with("--") || flag.starts_with("-D");
        found.push(value(if is_long { flag } else { "args" }, flag, text));
    }
    for path in program.files.iter().map(|file| &file.path).filter(|path| is_configuration(path)) {
        found.extend(in_file(path.rsplit('/').next().unwrap_or(path), file(program, path).unwrap_or_default()));
    }
    found
}

fn in_file<'a>(file: &'a str, content: &'a str) -> Vec<Value<'a>> {
    let mut found = Vec::new();
    // The key of the JSON or TOML list that is open.
    let mut list = "";
    for (sections, line) in lines_by_path(content) {
        let (key, text) = key_and_value(line);
        let is_header = key.is_empty() && text.starts_with('[');
        if !is_header {
            found.push(Value { place: file, file, name: format!("{sections} {list} {key}"), text });
        }
        if text.contains(']') {
            list = "";
        } else if text.starts_with('[') {
            list = key;
        }
    }
    found
}

/// Splits a line of YAML, JSON, TOML or INI. An item of a list has an empty key.
fn key_and_value(line: &str) -> (&str, &str) {
    let line = line.split_once(" #").map_or(line, |(code, _)| code).trim_start_matches("- ");
    let is_separator = |(at, sign): &(usize, &str)| {
        *sign == "=" || line[..*at].ends_with('"') || line[at + 1..].chars().next().is_none_or(char::is_whitespace)
    };
    line.match_indices([':', '=']).find(is_separator).map_or(("", line), |(at, _)| (&line[..at], line[at + 1..].trim()))
}
