//! Expands the `ARG` and `ENV` variables of a Dockerfile in its later instructions.
//!
//! Follows "Environment replacement" in the Dockerfile reference. Each `ARG` takes its default value. A reference to a
//! variable that the Dockerfile does not set is left unexpanded, because the base image may set it. If the reference
//! has a default, as in `${NAME:-default}`, that is used instead.

use std::collections::BTreeMap;

const PATH_BYTES_MAX: usize = 4_096;

type Values = BTreeMap<String, String>;

/// The variables at one point of a Dockerfile.
#[derive(Default)]
pub(crate) struct BuildVariables {
    /// The `ARG`s before the first `FROM`. A build stage must declare them again to use them.
    global: Values,
    /// Each stage so far, with its name. A stage inherits from the one that it is based on.
    stages: Vec<(String, Values)>,
}

impl BuildVariables {
    /// Expands the variables in one Dockerfile instruction, and records any variables or build stage that it defines.
    pub(crate) fn read(&mut self, line: &str) -> String {
        let line = expand(line, self.stages.last().map_or(&self.global, |(_, values)| values));
        let words = line.split_whitespace().filter(|word| !word.starts_with("--"));
        let words: Vec<String> = words.map(|word| word.replace(['"', '\''], "")).collect();
        let Some((instruction, rest)) = words.split_first() else { return line };
        let pairs = rest.iter().filter_map(|word| word.split_once('='));
        let mut pairs: Values = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        match (instruction.to_ascii_uppercase().as_str(), rest) {
            ("FROM", [base, ..]) => {
                let parent = self.stages.iter().find(|(name, _)| name.eq_ignore_ascii_case(base));
                let values = parent.map(|(_, values)| values.clone()).unwrap_or_default();
                self.stages.push((rest.get(2).cloned().unwrap_or_default(), values));
                return line;
            }
            ("ENV", [name, value]) if !name.contains('=') => pairs = Values::from([(name.clone(), value.clone())]),
            ("ENV", _) => {}
            ("ARG", _) => {
                pairs.extend(rest.iter().filter_map(|name| Some((name.clone(), self.global.get(name)?.clone()))))
            }
            _ => return line,
        }
        // Drop very long values: variables that expand each other repeatedly could otherwise grow without bound.
        pairs.retain(|_, value| value.len() <= PATH_BYTES_MAX);
        self.stages.last_mut().map_or(&mut self.global, |(_, values)| values).extend(pairs);
        line
    }
}

fn expand(line: &str, values: &Values) -> String {
    let mut parts = line.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(part.len());
        let braced = part.strip_prefix('{').and_then(|inner| inner.split_once('}'));
        let (reference, rest) = braced.unwrap_or(part.split_at(end));
        let value = |name: &str| values.get(name).map(String::as_str);
        let set = |name: &str| value(name).filter(|value| !value.is_empty());
        let value = match (reference.split_once(":-"), reference.split_once(":+")) {
            (Some((name, default)), _) => set(name).or(Some(default)),
            (None, Some((name, other))) => Some(set(name).map_or("", |_| other)),
            (None, None) => value(reference),
        };
        expanded.extend(value.map_or(["$", part], |value| [value, rest]));
    }
    expanded
}
