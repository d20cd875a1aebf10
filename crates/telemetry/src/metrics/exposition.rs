//! Parses the Prometheus text format and OpenMetrics.

use super::labels::{Labels, is_in};

/// One line with a value.
#[derive(Debug)]
pub(super) struct Sample {
    pub(super) name: String,
    pub(super) labels: Labels,
    pub(super) value: f64,
    /// The timestamp as written: in milliseconds in the Prometheus format, and in seconds in OpenMetrics.
    pub(super) timestamp: Option<f64>,
}

/// Whether this line identifies its file as Prometheus text or OpenMetrics. A plain word and a number, such as `port
/// 6379`, is not enough.
pub(crate) fn is_line(text: &str) -> bool {
    let is_metric = |Sample { name, labels, timestamp, .. }| {
        name.contains('_') || name == "up" || labels != Labels::default() || timestamp.is_some_and(|time| time >= 1e8)
    };
    type_of(text).is_some() || sample(text).is_some_and(is_metric)
}

/// The name and type in a `# TYPE` line.
pub(super) fn type_of(line: &str) -> Option<(&str, &str)> {
    let (name, kind) = line.trim().strip_prefix("# TYPE ")?.rsplit_once(' ')?;
    let kinds = "counter gauge histogram gaugehistogram summary untyped unknown info stateset";
    is_in(kinds, kind).then_some((name.trim().trim_matches('"'), kind))
}

/// Parses `name{label="value"} 12 946684800.5`, with an optional exemplar.
pub(super) fn sample(line: &str) -> Option<Sample> {
    let (name, labels, rest) = selector(line.trim())?;
    let mut numbers = rest.split('#').next()?.split_whitespace().map(|word| word.parse::<f64>().ok());
    let value = numbers.next()??;
    let timestamp = match numbers.next() {
        Some(timestamp) => Some(timestamp.filter(|timestamp| timestamp.is_finite())?),
        None => None,
    };
    let is_name = !name.is_empty() && !name.ends_with(':') && !name.starts_with(|c: char| c.is_ascii_digit());
    (is_name && numbers.next().is_none()).then_some(Sample { name, labels, value, timestamp })
}

/// Parses a name with optional labels, and returns the text after them. The name may be quoted inside the braces.
pub(super) fn selector(text: &str) -> Option<(String, Labels, &str)> {
    let (name, rest) = identifier(text);
    let mut name = name.to_owned();
    let mut labels = Labels::default();
    let Some(mut rest) = rest.trim_start().strip_prefix('{') else {
        return (rest.is_empty() || rest.starts_with([' ', '\t'])).then_some((name, labels, rest));
    };
    loop {
        rest = rest.trim_start_matches([' ', '\t', ',']);
        if let Some(rest) = rest.strip_prefix('}') {
            return Some((labels.take("__name__").unwrap_or(name).replace('.', "_"), labels, rest));
        }
        let is_quoted = rest.starts_with('"');
        let (key, after) = if is_quoted { quoted(rest)? } else { (identifier(rest).0.to_owned(), identifier(rest).1) };
        rest = match after.trim_start().strip_prefix('=') {
            Some(after) if !key.is_empty() => {
                let (value, after) = quoted(after.trim_start())?;
                labels.set(&key, &value);
                after
            }
            None if is_quoted && name.is_empty() => {
                name = key;
                after
            }
            _ => return None,
        };
    }
}

fn identifier(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != ':').unwrap_or(text.len()))
}

/// The string at the start of `text` without its escapes, and the text after it.
fn quoted(text: &str) -> Option<(String, &str)> {
    let mut characters = text.strip_prefix('"')?.chars();
    let mut value = String::new();
    loop {
        match characters.next()? {
            '"' => return Some((value, characters.as_str())),
            '\\' => value.push(characters.next().map(|c| if c == 'n' { '\n' } else { c })?),
            other => value.push(other),
        }
    }
}
