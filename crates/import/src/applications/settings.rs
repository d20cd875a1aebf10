//! Looks up a product's settings among the inputs of a process, in the order that `products.txt` gives.

use super::command::{base_name, split};
use super::config_values::{self, Input, Kind};
use super::product_detection::{Launch, Match, is_image};
use super::product_table::{Product, glob, unknown};
use crate::system::MountedFile;
use crate::value_origin::{Origin, Sourced};

/// Name patterns of the mounted files to read as configuration, if a product's entry has no `files` key.
const CONFIGURATION: [&str; 7] =
    ["*.conf", "*.cnf", "*.ini", "*.properties", "server.xml", "application*.y*ml", "config"];
/// The largest number that is accepted as the value of a count setting.
const PLAUSIBLE_COUNT_MAX: u32 = 1_000_000;

/// The options, variables and file keys of one process, and the product that interprets them.
pub(super) struct Settings {
    pub(super) product: &'static Product,
    pub(super) inputs: Vec<Input>,
    image: String,
    /// Whether a configuration file replaces the one that the image would generate, and with it the image's defaults.
    pub(super) has_own_file: bool,
    /// Why the product's defaults may not apply.
    pub(super) doubt: Option<String>,
}

impl Settings {
    pub(super) fn new(launch: &Launch<'_>, runtime: Option<&Match>) -> Settings {
        let product = runtime.map_or(unknown(), |found| found.product);
        let variables = config_values::variables(launch);
        // Collect the inputs from lowest to highest precedence, because the last value of a name wins. The command line
        // comes last, so it overrides options that are set in files or in variables.
        let mut all: Vec<Input> = Vec::new();
        let is_read = |file: &&MountedFile| {
            let patterns = if product.has("files") { product.list("files") } else { &CONFIGURATION[..] };
            let has_keys = product.sources().any(|source| source.starts_with('@'));
            has_keys && patterns.iter().any(|pattern| glob(pattern, base_name(&file.path)))
        };
        let own = runtime.and_then(|found| found.command);
        let commands = launch.commands.iter().enumerate().filter(|(at, _)| own.is_none_or(|own| own == *at));
        let options: Vec<Input> = commands.flat_map(|(_, command)| config_values::options(command)).collect();
        let config = options.iter().rfind(|input| product.list("config").contains(&input.name.as_str()));
        let config = config.and_then(|input| input.value.as_deref()).map(base_name);
        let words = own.map_or(&[][..], |own| &launch.commands[own][1..]);
        let is_argument = |name: &str| product.has("config") && words.iter().any(|word| base_name(&word.text) == name);
        let is_named = |file: &&MountedFile| {
            config == Some(base_name(&file.path)) || (file.path.ends_with(".ini") && is_argument(base_name(&file.path)))
        };
        let files = || launch.program.files.iter().filter(|file| is_read(file) || is_named(file));
        all.extend(files().flat_map(config_values::keys));
        let holds_document = |input: &&Input| product.list("documents").iter().any(|source| is_source(source, input));
        all.extend(variables.iter().filter(holds_document).flat_map(config_values::document));
        let holds_options = |input: &&Input| product.list("options").iter().any(|source| source[1..] == input.name);
        for Input { value, origin, .. } in variables.iter().filter(holds_options) {
            all.extend(
                split(value.as_deref().unwrap_or_default(), origin)
                    .iter()
                    .flat_map(|words| config_values::options(words)),
            );
        }
        let is_hidden = (config.is_some() && !files().any(|file| is_named(&file)))
            || files().any(|file| file.secret.is_some())
            || variables.iter().any(|input| input.value.is_none() && (holds_options(&input) || holds_document(&input)));
        let doubt = match runtime.map(|found| &found.origin) {
            Some(Origin::Guess(reason)) => Some(reason.clone()),
            _ => is_hidden.then(|| "part of its configuration is not in the files".to_owned()),
        };
        all.extend(options.iter().cloned().chain(variables));
        Settings {
            product,
            inputs: all,
            image: launch.image().to_owned(),
            has_own_file: files().next().is_some(),
            doubt,
        }
    }

    /// Creates settings with no inputs, for a product that runs outside the imported files.
    pub(super) fn absent(product: &'static Product) -> Settings {
        let doubt = Some("it runs outside the imported files".to_owned());
        Settings { product, inputs: Vec::new(), image: String::new(), has_own_file: false, doubt }
    }

    /// Looks up the setting `key` in each of its sources in turn, and returns the first value that passes `is_valid`.
    pub(super) fn text(&mut self, key: &str, is_valid: &dyn Fn(&str) -> bool) -> Option<Sourced<String>> {
        let product = self.product;
        let (stated, defaults): (Vec<&str>, Vec<&str>) =
            product.list(key).iter().copied().partition(|source| !source.starts_with(['=', '~']));
        let general = unknown().list(key).iter().copied().filter(|source| source.starts_with(['$', '-']));
        let mut unreadable = None;
        for source in stated.into_iter().chain(general) {
            if source.strip_prefix("image:").is_some_and(|pattern| is_image(pattern, &self.image)) {
                return Some(Sourced::default_of(product.name, "yes".to_owned()));
            }
            let Some(at) = self.inputs.iter().rposition(|input| is_source(source, input)) else { continue };
            match self.resolve(at).filter(|(_, value)| is_valid(value)) {
                Some((holder, value)) => {
                    (self.inputs[at].is_used, self.inputs[holder].is_used) = (true, true);
                    // If an option takes its value from a variable, use the variable's source position as the option's
                    // origin.
                    let origin = self.inputs[holder].origin.clone();
                    self.inputs[at].origin = origin.clone();
                    let doubt = unreadable.map(|name| Origin::guess(format!("{name} may override it")));
                    return Some(Sourced::new(value, doubt.unwrap_or(origin)));
                }
                None if self.inputs[at].value.as_deref() == Some("") => {}
                None => unreadable = unreadable.or(Some(self.inputs[at].name.clone())),
            }
        }
        let default = defaults.into_iter().find_map(|source| match source.split_once('@') {
            Some((default, pattern)) => (!self.has_own_file && is_image(pattern, &self.image)).then_some(default),
            None => Some(source),
        });
        let (mark, value) = default?.split_at(1);
        let doubt = unreadable.map(|name| format!("the value of {name} is not a number in the files"));
        let origin = match (doubt.or(self.doubt.clone()), mark) {
            (None, "=") => Origin::Default(product.name),
            (None, _) => Origin::guess(format!("typical of {}", product.name)),
            (Some(doubt), _) => Origin::guess(format!("typical of {}; {doubt}", product.name)),
        };
        Some(Sourced::new(value.to_owned(), origin))
    }

    pub(super) fn word(&mut self, key: &str) -> Option<Sourced<String>> {
        self.text(key, &|value| !value.is_empty())
    }

    /// Reads the setting `key` as a positive integer.
    pub(super) fn count(&mut self, key: &str) -> Option<Sourced<u32>> {
        let text = self.text(key, &|value| count(value).is_some_and(|count| count > 0))?;
        Some(text.with(count(&text.value)?))
    }

    /// Reads the setting `key` as an integer that may be 0.
    pub(super) fn number(&mut self, key: &str) -> Option<Sourced<u32>> {
        let text = self.text(key, &|value| count(value).is_some())?;
        Some(text.with(count(&text.value).unwrap_or(u32::MAX)))
    }

    /// Reads the setting `key` as an integer of any size, such as milliseconds or bytes, and divides it by `divisor`.
    pub(super) fn amount(&mut self, key: &str, divisor: f64) -> Option<Sourced<f64>> {
        let text = self.text(key, &|value| value.parse::<u64>().is_ok())?;
        Some(text.with(text.value.parse::<f64>().ok()? / divisor))
    }

    /// Returns the index of the input that holds the value, and the value. Follows a reference such as `${WORKERS:-4}`.
    pub(super) fn resolve(&self, at: usize) -> Option<(usize, String)> {
        let value = self.inputs[at].value.as_deref()?.trim();
        let Some(reference) = value.strip_prefix('$') else { return Some((at, value.to_owned())) };
        let reference = reference.trim_matches(['{', '}', '(', ')']);
        let (name, default) = reference.split_once([':', '-']).map_or((reference, None), |(a, b)| (a, Some(b)));
        match self.inputs.iter().position(|input| input.kind == Kind::Variable && input.name == name) {
            Some(holder) => Some((holder, self.inputs[holder].value.clone()?)),
            None => Some((at, default?.trim_start_matches(['-', '=']).to_owned())),
        }
    }
}

/// Whether `input` matches `source`, an entry of `products.txt`. A source names an option (`--workers`), a property or
/// configuration key (`@max_connections`), or an environment variable (`$WEB_CONCURRENCY`).
fn is_source(source: &str, input: &Input) -> bool {
    let fold = |byte: u8| if byte == b'_' { b'-' } else { byte.to_ascii_lowercase() };
    let is_same = |left: &str, right: &str| left.bytes().map(fold).eq(right.bytes().map(fold));
    let name = input.name.as_str();
    match (source.split_at(1), &input.kind) {
        (("$", wanted), Kind::Variable) => wanted == name,
        (("-", rest), Kind::Option) => source == name || (rest.starts_with('-') && is_same(source, name)),
        // Also match a dotted property name against options, because Spring accepts properties as `--name=value`.
        (("@", wanted), Kind::Option) => wanted.contains('.') && is_same(wanted, name.trim_start_matches('-')),
        (("@", wanted), Kind::Property | Kind::Key(_)) => {
            let start = name.len().saturating_sub(wanted.len());
            is_same(wanted, &name[start..]) && (start == 0 || name[..start].ends_with('.'))
        }
        _ => false,
    }
}

/// Parses a number, or the larger end of a range such as Puma's `5:16` or Celery's `10,3`. Rejects values above a
/// million as mistakes.
pub(super) fn count(text: &str) -> Option<u32> {
    let parts = text
        .split([':', ','])
        .map(|part| part.trim().parse::<u32>().ok().filter(|count| *count <= PLAUSIBLE_COUNT_MAX));
    parts.reduce(|left, right| Some(left?.max(right?)))?
}
