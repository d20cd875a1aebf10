//! Templates in alert labels and annotations, such as `{{ $labels.instance }}` or `{{ $value | humanizePercentage }}`.
//!
//! Supports the part of Go's template language that covers labels, the value and Prometheus' `humanize` functions. Not
//! supported: conditions, loops and queries.

use std::collections::BTreeMap;

use crate::promql::written;

/// A text with gaps, which an alert fills.
#[derive(Clone, Debug)]
pub(crate) struct Template(Vec<Part>);

#[derive(Clone, Debug)]
enum Part {
    Text(String),
    /// What comes first, and the functions that it goes through.
    Gap(Source, Vec<Function>),
}

#[derive(Clone, Debug)]
enum Source {
    Label(String),
    Labels,
    Value,
}

#[derive(Clone, Debug)]
enum Function {
    Humanize,
    Humanize1024,
    Duration,
    Percentage,
    /// What stands before and behind the one thing that is printed, and how many digits behind its point.
    Print {
        before: String,
        decimals: Option<usize>,
        after: String,
    },
    Upper,
    Lower,
}

impl Template {
    /// Reads a template.
    ///
    /// # Errors
    ///
    /// The first gap that is not read here.
    pub(crate) fn parse(text: &str) -> Result<Template, String> {
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once("{{") {
            let (gap, after) = after.split_once("}}").ok_or("unclosed {{ in template")?;
            let (gap, before) = gap.strip_prefix("- ").map_or((gap, before), |gap| (gap, before.trim_end()));
            let (gap, after) = gap.strip_suffix(" -").map_or((gap, after), |gap| (gap, after.trim_start()));
            parts.push(Part::Text(before.to_owned()));
            parts.push(parse_gap(gap).ok_or_else(|| format!("unsupported template expression {{{{{gap}}}}}"))?);
            rest = after;
        }
        parts.push(Part::Text(rest.to_owned()));
        Ok(Template(parts))
    }

    /// A text without gaps, whatever it looks like.
    pub(crate) fn plain(text: &str) -> Template {
        Template(vec![Part::Text(text.to_owned())])
    }

    /// The text for an alert with these labels and this value.
    pub(crate) fn expand(&self, labels: &BTreeMap<String, String>, value: f64) -> String {
        let part = |part: &Part| match part {
            Part::Text(text) => text.clone(),
            Part::Gap(source, functions) => {
                let text = match source {
                    Source::Label(label) => labels.get(label).cloned().unwrap_or_default(),
                    Source::Labels => {
                        let words: Vec<_> = labels.iter().map(|(label, value)| format!("{label}:{value}")).collect();
                        format!("map[{}]", words.join(" "))
                    }
                    Source::Value => general(value, None),
                };
                functions.iter().fold(text, |text, function| function.apply(text))
            }
        };
        self.0.iter().map(part).collect()
    }
}

/// `printf "%.2f" $value | toUpper`: a function's last argument can stand before it.
fn parse_gap(gap: &str) -> Option<Part> {
    let mut source = None;
    let mut functions = Vec::new();
    for (number, command) in gap.split('|').map(str::trim).enumerate() {
        let is_source = |word: &str| word.starts_with(['$', '.']);
        let (function, argument) = match command.rsplit_once(char::is_whitespace) {
            Some((function, argument)) if is_source(argument) => (Some(function.trim()), Some(argument)),
            _ if is_source(command) => (None, Some(command)),
            _ => (Some(command), None),
        };
        if argument.is_some() != (number == 0) {
            return None;
        }
        if let Some(argument) = argument {
            source = Some(match argument {
                "$value" | ".Value" => Source::Value,
                "$labels" | ".Labels" => Source::Labels,
                _ => {
                    let label = argument.strip_prefix("$labels.").or(argument.strip_prefix(".Labels."))?;
                    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
                    Source::Label(label.chars().all(is_name).then(|| label.to_owned())?)
                }
            });
        }
        if let Some(function) = function {
            functions.push(Function::parse(function)?);
        }
    }
    Some(Part::Gap(source?, functions))
}

impl Function {
    fn parse(text: &str) -> Option<Function> {
        Some(match text {
            "humanize" => Function::Humanize,
            "humanize1024" => Function::Humanize1024,
            "humanizeDuration" => Function::Duration,
            "humanizePercentage" => Function::Percentage,
            "toUpper" => Function::Upper,
            "toLower" => Function::Lower,
            _ => {
                let format = text.strip_prefix("printf")?.trim().strip_prefix('"')?.strip_suffix('"')?;
                // A sign for itself is written twice.
                let format = format.replace("%%", "\0");
                let (before, verb) = format.split_once('%')?;
                let digits = verb.find(|c: char| c.is_ascii_alphabetic())?;
                let (precision, after) = verb.split_at(digits);
                let decimals = match (precision, after.chars().next()?) {
                    ("", 's' | 'v') => None,
                    ("", 'f') => Some(6),
                    (precision, 'f') => Some(precision.strip_prefix('.')?.parse().ok().filter(|digits| *digits < 20)?),
                    _ => return None,
                };
                let plain = |text: &str| (!text.contains('%')).then(|| text.replace('\0', "%"));
                Function::Print { before: plain(before)?, decimals, after: plain(&after[1..])? }
            }
        })
    }

    /// Prometheus, too, reads numbers from texts here.
    fn apply(&self, text: String) -> String {
        let value: f64 = text.parse().unwrap_or(f64::NAN);
        match self {
            Function::Humanize => humanize(value, 1000.0, ["", "k", "M", "G", "T", "P", "E", "Z", "Y"]),
            Function::Humanize1024 => humanize(value, 1024.0, ["", "ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"]),
            Function::Duration => duration(value),
            Function::Percentage => general(value * 100.0, Some(4)) + "%",
            Function::Print { before, decimals: None, after } => format!("{before}{text}{after}"),
            Function::Print { before, decimals: Some(decimals), after } if value.is_finite() => {
                format!("{before}{value:.decimals$}{after}")
            }
            Function::Print { before, after, .. } => format!("{before}{}{after}", written(value)),
            Function::Upper => text.to_uppercase(),
            Function::Lower => text.to_lowercase(),
        }
    }
}

/// As Go writes a number of so many digits, or of as many as it needs: `1.235e+08`, `0.12`.
fn general(value: f64, digits: Option<usize>) -> String {
    if !value.is_finite() {
        return written(value);
    }
    let scientific = digits.map_or_else(|| format!("{value:e}"), |digits| format!("{value:.*e}", digits - 1));
    let (mantissa, exponent) = scientific.split_once('e').expect("it is written so");
    let exponent: i32 = exponent.parse().expect("it is a whole number");
    let short = |text: &str| {
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }.to_owned()
    };
    if exponent < -4 || exponent >= digits.map_or(21, |digits| digits as i32) {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{}e{sign}{:02}", short(mantissa), exponent.abs());
    }
    match digits {
        Some(digits) => short(&format!("{value:.*}", (digits as i32 - 1 - exponent) as usize)),
        None => value.to_string(),
    }
}

/// With a prefix that leaves it between 1 and `base`; below 1 only where the prefixes are those of the metre.
fn humanize(mut value: f64, base: f64, prefixes: [&str; 9]) -> String {
    if value == 0.0 || !value.is_finite() {
        return general(value, Some(4));
    }
    if value.abs() < 1.0 && base == 1000.0 {
        return small(value);
    }
    let mut prefixes = prefixes.into_iter().peekable();
    let mut prefix = prefixes.next().unwrap_or_default();
    while value.abs() >= base && prefixes.peek().is_some() {
        value /= base;
        prefix = prefixes.next().unwrap_or_default();
    }
    general(value, Some(4)) + prefix
}

/// What is less than 1 in thousandths, millionths and so on.
fn small(mut value: f64) -> String {
    let mut prefix = "";
    for next in ["m", "u", "n", "p", "f", "a", "z", "y"] {
        if value.abs() >= 1.0 {
            break;
        }
        value *= 1000.0;
        prefix = next;
    }
    general(value, Some(4)) + prefix
}

/// `1d 2h 3m 4s`, from days down to whole seconds.
fn duration(seconds: f64) -> String {
    if !seconds.is_finite() {
        return written(seconds);
    }
    if seconds == 0.0 || seconds.abs() < 1.0 {
        return if seconds == 0.0 { "0".to_owned() } else { small(seconds) } + "s";
    }
    if seconds.abs() < 60.0 {
        return general(seconds, Some(4)) + "s";
    }
    let whole = seconds.abs() as u64;
    let parts = [(whole / 86_400, 'd'), (whole / 3_600 % 24, 'h'), (whole / 60 % 60, 'm'), (whole % 60, 's')];
    let parts = parts.iter().skip_while(|(count, _)| *count == 0).map(|(count, unit)| format!("{count}{unit}"));
    let sign = if seconds < 0.0 { "-" } else { "" };
    format!("{sign}{}", parts.collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expand(text: &str, value: f64) -> String {
        let labels =
            [("instance", "web:80"), ("job", "shop")].map(|(label, value)| (label.to_owned(), value.to_owned()));
        Template::parse(text).unwrap().expand(&labels.into(), value)
    }

    #[test]
    fn gaps_are_filled() {
        assert_eq!(expand("{{ $labels.instance }} of {{.Labels.job}}{{ $labels.none }}", 0.0), "web:80 of shop");
        assert_eq!(expand("{{ $labels }} = {{ $value }}", 0.25), "map[instance:web:80 job:shop] = 0.25");
        assert_eq!(expand("{{ printf \"%.2f\" $value }}%, {{ $value | printf \"%.1f%%\" }}", 12.345), "12.35%, 12.3%");
        assert_eq!(expand("a {{- $labels.job | toUpper -}} b", 0.0), "aSHOPb");
        for refused in [
            "{{ if $value }}x{{ end }}",
            "{{ query \"up\" }}",
            "{{ $value",
            "{{ $value | humanise }}",
            "{{ $externalURL }}",
        ] {
            assert!(Template::parse(refused).is_err(), "{refused}");
        }
    }

    /// After Prometheus' own tests.
    #[test]
    fn numbers_are_written_for_people() {
        let all = |function: &str, values: &[f64]| {
            let gap = format!("{{{{ $value | {function} }}}}");
            values.iter().map(|value| expand(&gap, *value)).collect::<Vec<_>>().join(" : ")
        };
        assert_eq!(all("humanize", &[0.0, -1.0, 1_234_567.0, 0.12, 9.3e18]), "0 : -1 : 1.235M : 120m : 9.3E");
        assert_eq!(all("humanize1024", &[0.0, 1.0, 1_048_576.0, 0.12]), "0 : 1 : 1Mi : 0.12");
        assert_eq!(
            all("humanizePercentage", &[-0.22222, 0.0, 1.23456, 1_234_567.0]),
            "-22.22% : 0% : 123.5% : 1.235e+08%"
        );
        let spans = [0.0, 1.0, 60.0, 90_000.0, -183_845.0, 899.99, 0.0001, 0.12345, 60.5, 12.345, f64::INFINITY];
        let written =
            "0s : 1s : 1m 0s : 1d 1h 0m 0s : -2d 3h 4m 5s : 14m 59s : 100us : 123.5ms : 1m 0s : 12.35s : +Inf";
        assert_eq!(all("humanizeDuration", &spans), written);
    }
}
