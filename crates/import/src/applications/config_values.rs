//! Lists the named values that configure a process: options, variables, URL parameters and keys of mounted files.

use super::command::{Word, base_name, part};
use super::product_detection::Launch;
use crate::system::MountedFile;
use crate::value_origin::Origin;
use crate::yaml;

/// The maximum length of a word that is accepted as the name of a setting.
const NAME_LENGTH_MAX: usize = 80;

/// A named value that configures a process, such as a command-line option or an environment variable.
#[derive(Clone, Debug)]
pub(super) struct Input {
    pub(super) kind: Kind,
    pub(super) name: String,
    /// `None` if the value comes from a Secret.
    pub(super) value: Option<String>,
    pub(super) origin: Origin,
    pub(super) is_used: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A command-line option: `--workers 4`, `--workers=4` or `-w4`.
    Option,
    /// A property on the command line: `-c max_connections=200` or `-Dserver.tomcat.threads.max=50`.
    Property,
    /// A key in a configuration file. Holds the file's name. Nested YAML keys are joined by dots.
    Key(String),
    Variable,
    /// A parameter of a connection string. Holds the name of the environment variable that contains the string.
    Parameter(String),
}

impl Input {
    pub(super) fn new(kind: Kind, name: &str, value: &str, origin: &Origin) -> Input {
        Input { kind, name: name.to_owned(), value: Some(value.to_owned()), origin: origin.clone(), is_used: false }
    }

    /// The input's name in import reports.
    pub(super) fn field(&self) -> String {
        let name = &self.name;
        match &self.kind {
            Kind::Option | Kind::Property => format!("args[{name}]"),
            Kind::Key(file) => format!("files[{file}: {name}]"),
            Kind::Variable => format!("env[{name}]"),
            Kind::Parameter(variable) => format!("env[{variable}?{name}]"),
        }
    }
}

fn is_name(text: &str) -> bool {
    (1..=NAME_LENGTH_MAX).contains(&text.len())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.'))
}

/// The options and properties of a command line.
pub(super) fn options(words: &[Word]) -> Vec<Input> {
    let mut inputs = Vec::new();
    for (at, Word { text, origin }) in words.iter().enumerate() {
        let is_value = |next: &&Word| !next.text.starts_with('-') || next.text.parse::<i32>().is_ok();
        let next = words.get(at + 1).filter(is_value);
        let property = text.strip_prefix("-D").or(text.strip_prefix("-XX:")).or(text.strip_prefix("--"));
        match text.split_once('=') {
            Some((name, value)) => {
                let is_option = name.starts_with("--") || (name.starts_with('-') && property.is_none());
                inputs.extend(is_option.then(|| Input::new(Kind::Option, name, value, origin)));
                let name = property.and_then(|rest| rest.split('=').next()).unwrap_or(name);
                inputs.extend((!is_option).then(|| Input::new(Kind::Property, name, value, origin)));
            }
            None if !text.starts_with('-') => {}
            None => match text.split_at_checked(2) {
                Some((flag, value)) if flag != "--" && value.starts_with(|c: char| c.is_ascii_digit()) => {
                    inputs.push(Input::new(Kind::Option, flag, value, origin));
                }
                _ => {
                    let (value, origin) = next.map_or(("", origin), |next| (next.text.as_str(), &next.origin));
                    inputs.push(Input::new(Kind::Option, text, value, origin));
                }
            },
        }
    }
    inputs.retain(|input| is_name(&input.name));
    inputs
}

/// The variables of a process, with the parameters of those that are connection strings.
pub(super) fn variables(launch: &Launch<'_>) -> Vec<Input> {
    let mut inputs = Vec::new();
    for (name, word) in launch.stage.variables.iter().filter(|(name, _)| launch.program.variable(name).is_none()) {
        inputs.push(Input::new(Kind::Variable, name, &word.text, &word.origin));
    }
    for variable in launch.program.all_variables() {
        let name = &variable.name;
        let text = &variable.value.value;
        let origin = &variable.value.origin;
        let value = variable.secret.is_none().then(|| text.clone());
        inputs.push(Input { value, ..Input::new(Kind::Variable, name, "", origin) });
        // Parse the connection string's parameters even if it uses a Secret: the text holds only a reference to the
        // Secret, not its value.
        let query = text.split_once("://").and_then(|(_, rest)| rest.rsplit('@').next()?.split_once(['?', ';']));
        let pairs = query.map(|(_, query)| query).or((text.contains(';') && !text.contains("://")).then_some(text));
        let pairs = pairs.unwrap_or_default().split(['&', ';']).filter_map(|pair| pair.split_once('='));
        for (index, (key, value)) in (1..).zip(pairs) {
            let key = key.replace(' ', "");
            let kind = Kind::Parameter(name.clone());
            inputs.extend(is_name(&key).then(|| Input::new(kind, &key, value.trim(), &part(origin, 0, index))));
        }
    }
    inputs
}

/// The keys of a variable that holds a YAML or JSON document.
pub(super) fn document(variable: &Input) -> Vec<Input> {
    let roots = yaml::documents(&variable.name, variable.value.as_deref().unwrap_or_default()).unwrap_or_default();
    let mut open = Vec::from_iter(roots.iter().map(|node| (String::new(), node)));
    let mut inputs = Vec::new();
    while let Some((path, node)) = open.pop() {
        let fields = node.fields().iter().filter(|(key, _)| is_name(key));
        open.extend(fields.map(|(key, node)| (format!("{path}.{key}"), node)));
        if let Some((name, value)) = path.strip_prefix('.').zip(node.peek()) {
            let origin = part(&variable.origin, 0, inputs.len() as u32 + 1);
            inputs.push(Input::new(Kind::Key(variable.name.clone()), name, value, &origin));
        }
    }
    inputs
}

/// The keys of a configuration file: `key = value`, `key value`, `key: value` and XML attributes.
pub(super) fn keys(file: &MountedFile) -> Vec<Input> {
    let mut inputs = Vec::new();
    let mut parents: Vec<(usize, &str)> = Vec::new();
    for (number, line) in (0..).zip(file.text.lines()) {
        let mut add = |name: &str, value: &str| {
            let value = value.trim_matches([' ', '\t', '"', '\'', ',', ';']);
            let origin = part(&file.origin, number, inputs.len() as u32);
            inputs.push(Input::new(Kind::Key(base_name(&file.path).to_owned()), name, value, &origin));
        };
        if file.path.ends_with(".xml") {
            let attributes =
                line.split_whitespace().filter_map(|word| word.trim_end_matches(['/', '>']).split_once('='));
            attributes.filter(|(name, _)| is_name(name)).for_each(|(name, value)| add(name, value));
            continue;
        }
        let indent = line.len() - line.trim_start().len();
        let line = line.split(" #").next().unwrap_or(line).trim().trim_start_matches([':', '"']);
        let Some((name, rest)) = line.split_once(['=', ':', ' ', '\t', '"']).filter(|(name, _)| is_name(name)) else {
            continue;
        };
        parents.retain(|(outer, _)| *outer < indent);
        let value = rest.trim_start_matches([' ', '\t', '=', ':']);
        if value.is_empty() && line.ends_with(':') {
            parents.push((indent, name));
        } else {
            add(&parents.iter().map(|(_, parent)| *parent).chain([name]).collect::<Vec<_>>().join("."), value);
        }
    }
    inputs
}
