//! Reads the base images, command, variables and ports of a Dockerfile's last stage.
//!
//! Follows the Dockerfile reference for `FROM`, `ARG`, `ENTRYPOINT`, `CMD`, `ENV` and `EXPOSE`. Files that it copies
//! into the image are not read.

use std::collections::BTreeMap;

use super::command::{Word, part, split};
use crate::value_origin::Origin;

/// A Dockerfile build stage, with the settings that it inherits or declares.
#[derive(Clone, Debug, Default)]
pub(super) struct Stage {
    /// The image that the stage is based on.
    pub(super) base: String,
    /// The base images of earlier stages, which show the language of a compiled program.
    pub(super) builders: Vec<String>,
    pub(super) entrypoint: Vec<Word>,
    pub(super) command: Vec<Word>,
    pub(super) variables: BTreeMap<String, Word>,
    pub(super) ports: Vec<u16>,
}

/// Parses a Dockerfile and returns its last build stage. `origin` is the source position of the file.
pub(super) fn read(text: &str, origin: &Origin) -> Stage {
    let mut stages: Vec<(String, Stage)> = Vec::new();
    let mut build_arguments = BTreeMap::new();
    for (number, line) in instructions(text) {
        let origin = &part(origin, number, 0);
        let Some((instruction, rest)) = line.split_once(char::is_whitespace) else { continue };
        let instruction = instruction.to_ascii_uppercase();
        let rest = rest.trim();
        if instruction == "FROM" {
            stages.push(from(rest, &stages, &build_arguments));
        }
        match (instruction.as_str(), stages.last_mut()) {
            ("ARG", None) => build_arguments.extend(assignments(rest, origin)),
            ("ENV", Some((_, stage))) => stage.variables.extend(assignments(rest, origin)),
            ("ENTRYPOINT", Some((_, stage))) => stage.entrypoint = arguments(rest, origin),
            ("CMD", Some((_, stage))) => stage.command = arguments(rest, origin),
            ("EXPOSE", Some((_, stage))) => {
                stage.ports.extend(rest.split([' ', '/']).filter_map(|port| port.parse::<u16>().ok()));
            }
            _ => {}
        }
    }
    stages.pop().map(|(_, stage)| stage).unwrap_or_default()
}

/// Joins continuation lines and returns each instruction with the index of its first line.
fn instructions(text: &str) -> Vec<(u32, String)> {
    let mut all: Vec<(u32, String)> = Vec::new();
    for (number, line) in (0..).zip(text.lines().map(str::trim)).filter(|(_, line)| !line.starts_with('#')) {
        match all.last_mut().filter(|(_, last)| last.ends_with('\\')) {
            Some((_, last)) => last.replace_range(last.len() - 1.., &format!(" {line}")),
            None => all.push((number, line.to_owned())),
        }
    }
    all
}

/// Starts the build stage for the instruction `FROM <rest>`. Returns the stage's name and what it inherits.
fn from(rest: &str, earlier: &[(String, Stage)], build_arguments: &BTreeMap<String, Word>) -> (String, Stage) {
    let words: Vec<&str> = rest.split_whitespace().filter(|word| !word.starts_with("--")).collect();
    let mut base = words.first().copied().unwrap_or_default().to_owned();
    for (name, value) in build_arguments {
        base = base.replace(&format!("${{{name}}}"), &value.text).replace(&format!("${name}"), &value.text);
    }
    let mut stage = match earlier.iter().find(|(name, _)| name.eq_ignore_ascii_case(&base)) {
        Some((_, parent)) => parent.clone(),
        None => Stage { base, ..Stage::default() },
    };
    stage.builders = earlier.iter().rev().map(|(_, stage)| stage.base.clone()).collect();
    (words.get(2).copied().unwrap_or_default().to_owned(), stage)
}

/// Parses the name-value pairs of an `ENV` or `ARG` instruction, written as `A=1 B=2` or as `A 1`.
fn assignments(rest: &str, origin: &Origin) -> Vec<(String, Word)> {
    let words: Vec<Word> = split(rest, origin).into_iter().flatten().collect();
    let pair = |name: &str, text: &str| (name.to_owned(), Word::new(text, origin));
    match &words[..] {
        [name, value] if !name.text.contains('=') => vec![pair(&name.text, &value.text)],
        _ => words.iter().filter_map(|word| word.text.split_once('=')).map(|(name, text)| pair(name, text)).collect(),
    }
}

/// Parses the arguments of `CMD` or `ENTRYPOINT`, in exec form (a JSON array) or in shell form.
fn arguments(rest: &str, origin: &Origin) -> Vec<Word> {
    let word = |(index, text): (u32, &str)| Word::new(&text.replace('\0', "\""), &part(origin, 0, index));
    if rest.starts_with('[') {
        (0..).zip(rest.replace("\\\"", "\0").split('"').skip(1).step_by(2)).map(word).collect()
    } else {
        (0..).zip(["sh", "-c", rest]).map(word).collect()
    }
}
