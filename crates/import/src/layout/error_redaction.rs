//! Redacts values from the error messages of Helm and Kustomize.
//!
//! The tools print values and whole objects, and a chart can print a value in any encoding. So a word is shown only if
//! it is known to be safe. It must occur in the tools' standard messages, in a chart's own messages, or among the keys
//! and names in the input files.

use std::collections::BTreeSet;
use std::path::Path;

use super::paths::{file_name, real, shown};
use crate::yaml_outline::scan;

const HIDDEN: &str = "[hidden]";
const MAX_CHARS: usize = 400;
/// The words in the errors of Helm, Kustomize, Go's templates and their YAML and JSON Schema libraries.
const COMMON: &str = "a above accumulating accumulation add additional after alias all allowed already an anchor and \
    annotations any api apiversion apply apps are args argument array as at base be because been before below between \
    block bool boolean both build builtin but by call calling can cannot character chart charts check checking colon \
    column command compare comparison compatible component config configmap conflict contain context convert \
    converting could couldn create cycle d data decode defined dependencies dependency detected did directory do \
    document does doesn don duplicate either empty end env eof err error errors evalsymlink evaluate evaluating exactly \
    executing execution exist exists expected fail failed failure false field file files find flag float64 following \
    for format found from function generator go got greater has have helm here id if illegal in include incompatible \
    indentation index indicator install installable int int64 integer interface into invalid is it item its json key \
    keys kind kubernetes kubeversion kustomization kustomize labels least length less library line list literal load \
    loading make malformed malformedyamlerror map mapping match matches max maximum may meet merge merging metadata \
    min minimum missing more multiple must name named namespace new next nil no node nons nogrp not null number object \
    of on one only open operand operation or out parse parsing patch patches path pattern please pointer properties \
    property provide range read reading recursed referenced registered replace required requires resid resolve \
    resource resources root s scalar scanning schema secret security see selector seq sequence set should slice \
    source sources spec specifications specified specify start str stream string struct such t tab target template \
    templates than that the there this to token too tpl trouble true txt type types unable unclosed undefined \
    unexpected unique unknown unmarshal unmarshaling unsupported unterminated use v1 v1beta1 v2 valid validation value \
    values variable version want was when which while with within without wrong yaml yml you your";
/// Template text with at least this many words is treated as an error message, whose words are safe to show.
const SENTENCE_WORDS_MIN: usize = 3;

/// The lower-case words that are safe to show from a Helm or Kustomize error message.
pub(super) struct Vocabulary(BTreeSet<String>);

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty())
}

impl Vocabulary {
    pub(super) fn new() -> Vocabulary {
        Vocabulary(words(COMMON).map(str::to_owned).collect())
    }

    pub(super) fn add(&mut self, text: &str) {
        self.0.extend(words(text).map(str::to_lowercase));
    }

    /// Adds the words of an input file that cannot be secrets, such as its path, keys and object names.
    pub(super) fn add_file(&mut self, path: &Path, text: &str) {
        self.add(&shown(path));
        self.add(&shown(&real(path)));
        let name = file_name(path);
        if name.ends_with(".yaml") || name.ends_with(".yml") || name == "Kustomization" {
            scan(text, &mut |key| {
                self.add(crate::yaml::shown_key(key.path[key.path.len() - 1]));
                if let ["kind" | "apiVersion" | "kubeVersion"]
                | ["metadata", "name" | "namespace"]
                | [_, "target", "kind" | "name"] = key.path
                {
                    self.add(key.value);
                }
            });
        }
        if path.iter().any(|part| part == "templates") {
            self.add_template(text, name.ends_with(".tpl") || name == "NOTES.txt");
        }
    }

    /// Adds the words in a Helm template's code and error messages. For a helper template, also adds the sentences
    /// outside its `{{ }}` actions.
    fn add_template(&mut self, text: &str, is_helper: bool) {
        let is_sentence = |text: &str| text.split_whitespace().count() >= SENTENCE_WORDS_MIN;
        for part in text.split("{{") {
            let (action, after) = part.split_once("}}").unwrap_or(("", part));
            let is_message = action.contains("required") || action.contains("fail");
            let mut previous = "";
            for (index, piece) in action.split(['"', '`']).enumerate() {
                let is_argument = ["required", "fail", "include", "define"].iter().any(|name| previous.ends_with(name));
                if index % 2 == 0 || is_argument || is_message && is_sentence(piece) {
                    self.add(piece);
                }
                previous = piece.trim_end();
            }
            after.lines().filter(|line| is_helper && is_sentence(line)).for_each(|line| self.add(line));
        }
    }

    /// Condenses a tool's standard error to one line, removing object dumps and redacting unknown words.
    pub(super) fn quote(&self, errors: &str) -> String {
        let is_noise =
            |line: &&str| ["# Warning", "WARNING", "level=", "Use --debug"].iter().any(|start| line.starts_with(start));
        let text = errors.lines().filter(|line| !is_noise(line)).collect::<Vec<_>>().join(" ");
        let text = text.trim_start_matches("Error: ").trim_start_matches("error: ");
        // Cut out an object dump in braces, but keep the text after it, which may give the error's cause.
        let text = match text.find('{').zip(text.rfind('}')).filter(|(start, end)| start < end) {
            Some((start, end)) => format!("{} {}", &text[..start], &text[end + 1..]),
            None => text.to_owned(),
        };
        let dump = ["{", "map[", "config: `", "apiVersion:"].iter().filter_map(|start| text.find(start)).min();
        let mut parts = Vec::<String>::new();
        let mut previous = "";
        for part in text[..dump.unwrap_or(text.len())].split_whitespace() {
            let quoted = self.part(part, previous);
            if quoted != HIDDEN || parts.last().is_none_or(|last| last != HIDDEN) {
                parts.push(quoted);
            }
            previous = part;
        }
        let text = parts.join(" ");
        match text.char_indices().nth(MAX_CHARS).map(|(index, _)| index).or(dump.map(|_| text.len())) {
            Some(end) => format!("{}...", &text[..end]),
            None => text,
        }
    }

    /// Returns `part`, a piece of an error message, if each of its words is in the vocabulary or is a line or column
    /// number (`line 3`, `api.yaml:3:14`). Otherwise redacts it.
    fn part(&self, part: &str, previous: &str) -> String {
        let position = [".yaml:", ".yml:", ".tpl:", ".txt:"].iter().find_map(|end| part.find(end));
        let is_known = |word: &str| {
            let offset = word.as_ptr().addr() - part.as_ptr().addr();
            let is_position = previous == "line" || position.is_some_and(|start| start < offset);
            is_position && word.parse::<u16>().is_ok() || self.0.contains(&word.to_lowercase())
        };
        let is_punctuation = words(part).next().is_none() && part.len() > 2;
        if !is_punctuation && words(part).all(is_known) { part } else { HIDDEN }.to_owned()
    }
}
