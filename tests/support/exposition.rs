//! Validates the Prometheus text exposition format, and reports the first invalid line.
//!
//! Source: prometheus/common, `expfmt/text_parse.go`, with the legacy (non-UTF-8) rules for names. Like that parser,
//! this one reads from left to right and stops at the first error.

use std::collections::BTreeMap;
use std::fmt;

/// A parse error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParseError {
    /// The line, counted from 1.
    pub line: usize,
    /// The description of the error.
    pub reason: String,
}

impl fmt::Display for ParseError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.reason)
    }
}

impl std::error::Error for ParseError {}

/// Why a line is rejected.
#[derive(Debug, thiserror::Error)]
enum LineError {
    #[error("unexpected end of input")]
    MissingNewline,
    #[error("invalid metric name in comment")]
    InvalidNameInComment,
    #[error("second HELP line for metric name {name:?}")]
    DuplicateHelp { name: String },
    #[error("second TYPE line for metric name {name:?}, or TYPE reported after samples")]
    MisplacedType { name: String },
    #[error("unknown metric type {0:?}")]
    UnknownType(String),
    #[error("invalid metric name")]
    InvalidMetricName,
    #[error("expected float as value, got {value:?}")]
    InvalidValue { value: String },
    #[error("a histogram count must be at least 0, got {value}")]
    InvalidCount { value: f64 },
    #[error("expected integer as timestamp, got {timestamp:?}")]
    InvalidTimestamp { timestamp: String },
    #[error("spurious string after timestamp: {word:?}")]
    TrailingText { word: String },
    #[error("invalid label name")]
    InvalidLabelName,
    #[error("label name {name:?} is reserved")]
    ReservedLabel { name: String },
    #[error("expected '=' after label name")]
    ExpectedEquals,
    #[error("expected '\"' at start of label value")]
    ExpectedQuote,
    #[error("expected float as value for {name:?} label, got {value:?}")]
    InvalidBound { name: String, value: String },
    #[error("duplicate label name {name:?}")]
    DuplicateLabel { name: String },
    #[error("unexpected end of label value")]
    ExpectedComma,
    #[error("invalid escape sequence '\\{0}'")]
    InvalidEscape(char),
    #[error("incomplete escape sequence at the end of the line")]
    IncompleteEscape,
    #[error("label value {value:?} contains unescaped new-line")]
    UnclosedValue { value: String },
}

/// The parser's state for one metric family.
#[derive(Debug, Default)]
struct Family {
    help: bool,
    kind: Option<Kind>,
    sampled: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Counter,
    Gauge,
    Untyped,
    Summary,
    Histogram,
}

/// Checks that the Prometheus parser would accept `text`.
///
/// # Errors
///
/// Returns the number of the first invalid line, and the reason.
pub fn check(text: &str) -> Result<(), ParseError> {
    let mut families: BTreeMap<String, Family> = BTreeMap::new();
    for (index, line) in text.split_inclusive('\n').enumerate() {
        let error = |reason: LineError| ParseError { line: index + 1, reason: reason.to_string() };
        // Parse the line before checking that it ends with a newline, so that a truncated value is reported on the line
        // where it starts.
        let (line, ended) = line.strip_suffix('\n').map_or((line, false), |line| (line, true));
        statement(line, &mut families).map_err(error)?;
        if !ended {
            return Err(error(LineError::MissingNewline));
        }
    }
    Ok(())
}

fn statement(line: &str, families: &mut BTreeMap<String, Family>) -> Result<(), LineError> {
    let line = line.trim_start_matches(BLANKS);
    if line.is_empty() {
        return Ok(());
    }
    match line.strip_prefix('#') {
        Some(comment) => self::comment(comment.trim_start_matches(BLANKS), families),
        None => sample(line, families),
    }
}

const BLANKS: [char; 2] = [' ', '\t'];

/// Parses HELP and TYPE lines. Other comments are ignored.
fn comment(comment: &str, families: &mut BTreeMap<String, Family>) -> Result<(), LineError> {
    let (word, rest) = comment.split_once(BLANKS).unwrap_or((comment, ""));
    if word != "HELP" && word != "TYPE" {
        return Ok(());
    }
    let rest = rest.trim_start_matches(BLANKS);
    if rest.is_empty() {
        return Ok(());
    }
    let (name, rest) = split_name(rest, ':');
    let name_is_terminated = rest.is_empty() || rest.starts_with(BLANKS);
    if name.is_empty() || !name_is_terminated {
        return Err(LineError::InvalidNameInComment);
    }
    let family = families.entry(name.to_owned()).or_default();
    let rest = rest.trim_start_matches(BLANKS);
    if word == "HELP" {
        if std::mem::replace(&mut family.help, true) {
            return Err(LineError::DuplicateHelp { name: name.to_owned() });
        }
        return escapes(rest, false).map(drop);
    }
    if rest.is_empty() {
        return Ok(());
    }
    if family.kind.is_some() || family.sampled {
        return Err(LineError::MisplacedType { name: name.to_owned() });
    }
    family.kind = Some(match rest.trim_end_matches(BLANKS).to_ascii_lowercase().as_str() {
        "counter" => Kind::Counter,
        "gauge" => Kind::Gauge,
        "untyped" => Kind::Untyped,
        "summary" => Kind::Summary,
        "histogram" => Kind::Histogram,
        other => return Err(LineError::UnknownType(other.to_owned())),
    });
    Ok(())
}

/// Splits `text` after its leading name. `extra` is a further allowed character: `:` in metric names.
fn split_name(text: &str, extra: char) -> (&str, &str) {
    let fits = |(at, letter): (usize, char)| {
        letter.is_ascii_alphabetic() || letter == '_' || letter == extra || (at > 0 && letter.is_ascii_digit())
    };
    let end = text.char_indices().find(|character| !fits(*character)).map_or(text.len(), |(at, _)| at);
    text.split_at(end)
}

fn sample(line: &str, families: &mut BTreeMap<String, Family>) -> Result<(), LineError> {
    let (name, rest) = split_name(line, ':');
    if name.is_empty() {
        return Err(LineError::InvalidMetricName);
    }
    let (family, part) = family_of(name, families);
    let kind = families.entry(family).or_default();
    kind.sampled = true;
    let kind = kind.kind.unwrap_or(Kind::Untyped);
    let rest = rest.trim_start_matches(BLANKS);
    let rest = match rest.strip_prefix('{') {
        Some(rest) => labels(rest, kind)?,
        None if rest.len() < line.len() - name.len() => rest,
        None => return Err(LineError::InvalidMetricName),
    };
    let mut words = rest.split(BLANKS).filter(|word| !word.is_empty());
    let value = words.next().unwrap_or_default();
    let value = float(value).ok_or_else(|| LineError::InvalidValue { value: value.to_owned() })?;
    if kind == Kind::Histogram && part == Part::Count && (value < 0.0 || value.is_nan()) {
        return Err(LineError::InvalidCount { value });
    }
    if let Some(timestamp) = words.next()
        && timestamp.parse::<i64>().is_err()
    {
        return Err(LineError::InvalidTimestamp { timestamp: timestamp.to_owned() });
    }
    words.next().map_or(Ok(()), |word| Err(LineError::TrailingText { word: word.to_owned() }))
}

/// Whether a sample of a metric family holds a value or a count of observations.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Value,
    /// The count of a bucket, or the total count.
    Count,
}

/// Returns the metric family of the sample `name` and the sample's role in it, stripping a histogram or summary suffix
/// such as `_count`.
fn family_of(name: &str, families: &BTreeMap<String, Family>) -> (String, Part) {
    let endings = [("_count", Part::Count), ("_bucket", Part::Count), ("_sum", Part::Value)];
    for (ending, part) in endings {
        let Some(family) = name.strip_suffix(ending) else { continue };
        let kind = families.get(family).and_then(|family| family.kind);
        if kind == Some(Kind::Histogram) || (kind == Some(Kind::Summary) && ending != "_bucket") {
            return (family.to_owned(), part);
        }
    }
    (name.to_owned(), Part::Value)
}

/// Parses the labels after an opening brace, and returns the text after the closing one.
fn labels(text: &str, kind: Kind) -> Result<&str, LineError> {
    let mut seen: Vec<&str> = Vec::new();
    let mut rest = text.trim_start_matches(BLANKS);
    loop {
        if let Some(after) = rest.strip_prefix('}') {
            return Ok(after);
        }
        let (name, after) = split_name(rest, '_');
        if name.is_empty() {
            return Err(LineError::InvalidLabelName);
        }
        if name == "__name__" {
            return Err(LineError::ReservedLabel { name: name.to_owned() });
        }
        let after = after.trim_start_matches(BLANKS).strip_prefix('=').ok_or(LineError::ExpectedEquals)?;
        let after = after.trim_start_matches(BLANKS).strip_prefix('"').ok_or(LineError::ExpectedQuote)?;
        let (value, after) = escapes(after, true)?;
        let is_bound = (kind == Kind::Histogram && name == "le") || (kind == Kind::Summary && name == "quantile");
        if is_bound && float(&value).is_none() {
            return Err(LineError::InvalidBound { name: name.to_owned(), value });
        }
        if seen.contains(&name) {
            return Err(LineError::DuplicateLabel { name: name.to_owned() });
        }
        seen.push(name);
        rest = after.trim_start_matches(BLANKS);
        rest = match rest.strip_prefix(',') {
            Some(rest) => rest.trim_start_matches(BLANKS),
            None if rest.starts_with('}') => rest,
            None => return Err(LineError::ExpectedComma),
        };
    }
}

/// Unescapes `text`, up to the closing quote if `quoted` is set. Returns the value and the remaining text.
fn escapes(text: &str, quoted: bool) -> Result<(String, &str), LineError> {
    let mut value = String::new();
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match letter {
            '"' if quoted => return Ok((value, &text[at + 1..])),
            '\\' => match letters.next() {
                Some((_, '\\')) => value.push('\\'),
                Some((_, 'n')) => value.push('\n'),
                Some((_, '"')) if quoted => value.push('"'),
                Some((_, other)) => return Err(LineError::InvalidEscape(other)),
                None => return Err(LineError::IncompleteEscape),
            },
            other => value.push(other),
        }
    }
    if quoted { Err(LineError::UnclosedValue { value }) } else { Ok((value, "")) }
}

/// Parses a number as Go does, except for hexadecimal numbers and underscores, which the format does not allow.
fn float(text: &str) -> Option<f64> {
    let signed_nan = text.len() > 3 && text.to_ascii_lowercase().ends_with("nan");
    text.parse().ok().filter(|_| !signed_nan)
}
