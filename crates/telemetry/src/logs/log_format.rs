//! Parses text log lines according to an nginx `log_format` or an Apache `LogFormat`.

use super::fields::{Fields, Name, Role};
use super::record::Parsed;
use super::tokeniser;
use crate::error::OptionError;

/// A variable and the literal text after it.
#[derive(Debug)]
struct Segment {
    name: Option<Name>,
    /// Whether the variable is one of nginx's `$upstream_` variables, which list a value for each attempt.
    is_list: bool,
    literal: String,
}

/// A compiled log format. Its first segment has no variable.
#[derive(Debug)]
pub(super) struct Layout(Vec<Segment>);

impl Layout {
    /// Compiles a format string, or the whole directive that contains it.
    pub(super) fn new(format: &str) -> Result<Self, OptionError> {
        let format = format_string(format);
        let is_nginx = format.contains('$');
        let mut segments = Vec::new();
        let mut segment = Segment { name: None, is_list: false, literal: String::new() };
        let mut rest = format.as_str();
        while let Some((literal, after)) = rest.split_once(if is_nginx { '$' } else { '%' }) {
            segment.literal.push_str(literal);
            if let Some(after) = after.strip_prefix('%') {
                segment.literal.push('%');
                rest = after;
                continue;
            }
            let (variable, after) = if is_nginx { nginx_variable(after) } else { apache_directive(after)? };
            let next = Segment {
                name: Name::find(variable.trim_matches(['[', ']'])),
                is_list: variable.starts_with("upstream_"),
                literal: if variable.ends_with(']') { "]".to_owned() } else { String::new() },
            };
            if variable.starts_with('[') {
                segment.literal.push('[');
            }
            // Merge variables with no text between them, so that `$uri$is_args$args` is read as one value.
            if segments.is_empty() || !segment.literal.is_empty() || next.has(Role::Address) {
                segments.push(std::mem::replace(&mut segment, next));
            }
            rest = after;
        }
        segment.literal.push_str(rest);
        segments.push(segment);
        for (roles, what) in [
            ([Role::Start, Role::End], "the time, such as $time_local or %t"),
            ([Role::Request, Role::Address], "the request, such as $request or %r"),
            ([Role::Status; 2], "the status, such as $status or %>s"),
        ] {
            if !segments.iter().any(|segment| roles.iter().any(|role| segment.has(*role))) {
                return Err(OptionError::MissingField { what });
            }
        }
        Ok(Self(segments))
    }

    /// The layout of the W3C extended format of IIS, whose `time-taken` is in milliseconds.
    pub(super) fn from_w3c(fields: &str) -> Option<Self> {
        let variable = |field: &str| match field {
            "date_time" => "$time",
            "cs-method" => "$method",
            "cs-uri-stem" => "$uri",
            "sc-status" => "$status",
            "time-taken" => "$duration_ms",
            "cs(User-Agent)" => "$http_user_agent",
            _ => "$unused",
        };
        let fields = fields.replace("date time", "date_time");
        Self::new(&fields.split_whitespace().map(variable).collect::<Vec<_>>().join(" ")).ok()
    }

    pub(super) fn parse<'a>(&self, line: &'a str) -> Option<Parsed<'a>> {
        let mut fields = Fields::default();
        let mut rest = line.strip_prefix(self.0[0].literal.as_str())?;
        for (at, segment) in self.0.iter().enumerate().skip(1) {
            let length = segment.length(rest, at + 1 == self.0.len())?;
            if let Some(name) = segment.name {
                fields.set(name, &rest[..length]);
            }
            rest = rest[length..].strip_prefix(segment.literal.as_str())?;
        }
        fields.record().filter(|_| rest.is_empty()).map(Parsed::Request)
    }
}

impl Segment {
    fn has(&self, role: Role) -> bool {
        self.name.is_some_and(|name| name.role == role)
    }

    /// The length of the variable's value at the start of `rest`.
    fn length(&self, rest: &str, is_last: bool) -> Option<usize> {
        let literal = self.literal.as_str();
        let find_after = |skip: usize| Some(skip + rest.get(skip..)?.find(literal)?);
        let is_time = self.has(Role::End) || self.has(Role::Start);
        let is_local_time = is_time && rest.as_bytes().get(2) == Some(&b'/');
        let has_space = is_time && matches!(rest.as_bytes(), [_, _, _, _, b'-', _, _, _, _, _, b' ', _, _, b':', ..]);
        match literal.as_bytes().first() {
            None if is_last => Some(rest.len()),
            None => rest.find('/'),
            Some(b'"') => Some(tokeniser::quoted_length(rest)),
            Some(b' ') if self.is_list => find_after(tokeniser::plain_length(rest)),
            Some(b' ') if self.has(Role::Request) => find_after(rest.find(" HTTP/").map_or(0, |at| at + 1)),
            Some(_) if is_local_time => find_after(21),
            Some(_) if has_space => find_after(19),
            Some(_) => find_after(0),
        }
    }
}

/// Extracts and unescapes the format string of a `log_format` or `LogFormat` directive. Any other `text` is taken as
/// the format string itself.
fn format_string(text: &str) -> String {
    let mut rest = text.trim();
    let mut format = String::new();
    if rest.starts_with("log_format") || rest.starts_with("LogFormat") || rest.starts_with('\'') {
        while let Some(at) = rest.find(['\'', '"']) {
            let inner = &rest[at + 1..];
            let is_double = rest[at..].starts_with('"');
            let length =
                if is_double { tokeniser::quoted_length(inner) } else { inner.find('\'').unwrap_or(inner.len()) };
            format.push_str(&inner[..length]);
            rest = inner.get(length + 1..).unwrap_or_default();
        }
    } else {
        format.push_str(rest);
    }
    format.trim().replace("\\\"", "\"").replace("\\t", "\t")
}

/// Splits the text after `$` into a variable and the rest.
fn nginx_variable(text: &str) -> (&str, &str) {
    let braced = text.strip_prefix('{').and_then(|text| text.split_once('}'));
    braced.unwrap_or(text.split_at(text.bytes().take_while(|b| b.is_ascii_alphanumeric() || *b == b'_').count()))
}

/// Splits the text after `%` into the name of the field that the directive stands for, and the rest.
fn apache_directive(text: &str) -> Result<(&str, &str), OptionError> {
    let text = text.trim_start_matches(|c: char| c.is_ascii_digit() || "<>!,".contains(c));
    let (argument, text) = text.strip_prefix('{').and_then(|text| text.split_once('}')).unwrap_or(("", text));
    let length = if text.starts_with('^') { 3 } else { 1 };
    let (letter, rest) = text.split_at_checked(length).ok_or(OptionError::IncompleteDirective)?;
    let name = match (letter, argument) {
        ("t", "") => "[%t]",
        ("t", "msec_frac" | "usec_frac") => "",
        ("t", _) if argument.starts_with("end:") => "time",
        ("t", _) => "%t",
        ("r", _) => "request",
        ("s", _) => "status",
        ("m", _) => "method",
        ("U", _) => "uri",
        ("v" | "V", _) => "server_name",
        ("D", _) | ("T", "us") => "%D",
        ("T", "ms") => "%{ms}T",
        ("T", _) => "%T",
        ("i", _) if ["user-agent", "x-request-id", "host"].contains(&&*argument.to_ascii_lowercase()) => argument,
        _ => "",
    };
    Ok((name, rest))
}
