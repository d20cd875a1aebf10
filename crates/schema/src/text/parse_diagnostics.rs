//! Turns deserializer errors into diagnostics: what was expected, what was found, where, and how to fix it.
//!
//! The `ron` crate's messages omit the value found ("Expected integer") and can be imprecise about the location: a
//! missing field is reported at the closing parenthesis. The path and the outline supply both.

use gameday_syntax::codes::Code;
use gameday_syntax::diagnostic::Problem;
use gameday_syntax::outline::{Body, Hit, Kind, Outline, is_identifier, is_number};
use gameday_syntax::path::{Path, Segment, quoted};
use gameday_syntax::suggest::{Suggestion, closest};
use ron::Error;

use super::parse::{Failure, Variants};
use super::quantity_errors::is_quantity;
use super::shorthand_expansion::{CONSTANT, Repair, Repairs, expects_identifier};

/// Explains a deserializer failure. `known` lists the variants that would have been valid at that position.
pub(crate) fn explain(repairs: &Repairs<'_>, failure: &Failure, known: Option<Variants>) -> Problem {
    let outline = &repairs.outline;
    let scene =
        FailureSite { outline, failure, path: Path(failure.path.clone()), hit: outline.follow(&failure.path).0 };
    if let Some(mistake) = scene.name_problem() {
        return mistake;
    }
    if let Some((known, of)) = known {
        return scene.not_a_variant(known, of.as_deref());
    }
    if repairs.for_node(scene.hit.node) == Some(Repair::Defaults) {
        let name = scene.raw();
        return scene.mistake(Code::WrongType, format!("`{name}` needs a value")).help(format!("write {name}(…)"));
    }
    scene.value_problem()
}

/// A deserializer failure and the value at its path.
struct FailureSite<'a> {
    outline: &'a Outline<'a>,
    failure: &'a Failure,
    path: Path,
    hit: Hit<'a>,
}

impl FailureSite<'_> {
    fn mistake(&self, code: Code, message: impl Into<String>) -> Problem {
        Problem { span: Some(self.outline.head(&self.hit)), ..Problem::new(code, self.path.to_string(), message) }
    }

    fn raw(&self) -> &str {
        &self.outline.text[self.hit.node.span.clone()]
    }

    /// Explains failures that concern field or variant names.
    fn name_problem(&self) -> Option<Problem> {
        Some(match &self.failure.error {
            // Do not report `Constant` as an unknown variant if the user did not write it: it was inserted when a
            // shorthand was expanded.
            Error::NoSuchEnumVariant { expected, found, outer }
                if found == CONSTANT && !self.raw().contains(CONSTANT) =>
            {
                self.not_a_variant(expected, outer.as_deref())
            }
            Error::NoSuchStructField { expected, found, outer }
                if found == CONSTANT && !self.raw().contains(CONSTANT) =>
            {
                Problem { path: self.parent().to_string(), ..self.not_fields(expected, outer.as_deref()) }
            }
            Error::NoSuchEnumVariant { expected, found, outer } => {
                let of = of_type(outer.as_deref());
                let mut mistake = self.mistake(Code::UnknownVariant, format!("unknown variant `{found}`{of}"));
                if let Kind::Group(group) = &self.variant().node.kind {
                    mistake.span = Some(group.name.clone());
                }
                mistake.suggest(Suggestion::for_setting(found, expected.iter().copied()))
            }
            Error::NoSuchStructField { expected, found, outer } => {
                let (struct_hit, _) = self.outline.follow(&self.parent().0);
                let entries = struct_hit.node.entries().unwrap_or_default();
                let key = entries.iter().find(|entry| entry.name == *found).map(|entry| entry.key.clone());
                let message = format!("unexpected field `{found}`{}", of_type(outer.as_deref()));
                let mut mistake = self.mistake(Code::UnknownField, message);
                mistake.span = key.or(mistake.span);
                let mut expected = expected.to_vec();
                if outer.as_deref() == Some("Scenario") {
                    expected.extend(gameday_syntax::composition::FIELDS);
                }
                match outer {
                    Some(name) if expected.is_empty() => {
                        mistake.help(format!("`{name}` has no settings: write {name}()"))
                    }
                    _ => mistake.suggest(Suggestion::for_setting(found, expected.iter().copied())),
                }
            }
            Error::MissingStructField { field, outer } => self
                .mistake(Code::MissingField, format!("missing field `{field}`{}", of_type(outer.as_deref())))
                .help(format!("add `{field}: …`")),
            Error::DuplicateStructField { field, outer } => {
                let message = format!("duplicate field `{field}`{}", of_type(outer.as_deref()));
                self.mistake(Code::Duplicate, message)
            }
            Error::ExpectedDifferentStructName { expected, found } => self
                .mistake(Code::WrongType, format!("expected `{expected}(…)`, found `{found}`"))
                .help(format!("write {expected}(…), or omit the name")),
            _ => return None,
        })
    }

    /// The path of the struct that contains the failing field.
    fn parent(&self) -> Path {
        Path(self.path.0[..self.path.0.len().saturating_sub(1)].to_vec())
    }

    /// The value whose variant is unknown. The failure's path may already point inside it.
    fn variant(&self) -> Hit<'_> {
        match self.path.0.split_last() {
            Some((Segment::Variant(_), before)) => self.outline.follow(before).0,
            _ => self.hit.clone(),
        }
    }

    fn not_a_variant(&self, known: &[&str], of: Option<&str>) -> Problem {
        let found = self.outline.describe(self.hit.node);
        let expected = of.map_or("one of its variants".to_owned(), |name| format!("a variant of `{name}`"));
        let mistake = self.mistake(Code::WrongType, format!("expected {expected}, found {found}"));
        let raw = self.raw();
        // Find the word that the user meant as the variant name. In `(minAvailable: 2)`, that is the first key.
        let has_fields = raw.starts_with(['(', '{']);
        let first_word = raw.split(|c: char| !c.is_alphanumeric() && c != '_').find(|word| !word.is_empty());
        let content = if has_fields { first_word.unwrap_or(raw) } else { raw.trim_matches('"') };
        mistake.help(match closest(content, known.iter().copied()) {
            Some(near) if has_fields => format!("write {near}(…) (known: {})", known.join(", ")),
            Some(near) if raw.starts_with('"') => format!("write {near} without quotes (known: {})", known.join(", ")),
            Some(near) => format!("write {near} (known: {})", known.join(", ")),
            None => format!("known: {}", known.join(", ")),
        })
    }

    fn not_fields(&self, known: &[&str], of: Option<&str>) -> Problem {
        let found = self.outline.describe(self.hit.node);
        match of {
            Some(name) if known.is_empty() => {
                let message = format!("`{name}` has no settings, found {found}");
                self.mistake(Code::WrongType, message).help(format!("write {name}()"))
            }
            _ => self
                .mistake(Code::WrongType, format!("expected named fields{}, found {found}", of_type(of)))
                .help(format!("write `field: value` (known: {})", known.join(", "))),
        }
    }

    /// Explains failures that concern values.
    fn value_problem(&self) -> Problem {
        match &self.failure.error {
            Error::Message(message) => match sim_core::units::split_unfit(message) {
                Some((found, expected)) => {
                    let mistake = self.mistake(Code::Unit, format!("expected {expected}, found {found}"));
                    let text = self.raw().trim_matches('"');
                    match other_unit(text, expected) {
                        _ if is_number(text) => mistake.help(unit_help(text, expected)),
                        Some(meant) => mistake.help(format!("write \"{meant}\"")),
                        None => mistake,
                    }
                }
                _ => self.mistake(Code::InvalidValue, message.clone()),
            },
            Error::InvalidValueForType { expected, .. } => self.unexpected(expected),
            Error::ExpectedDifferentLength { expected, found } => {
                self.mistake(Code::WrongType, format!("expected {expected}, found {found} values"))
            }
            Error::IntegerOutOfBounds => {
                self.mistake(Code::InvalidValue, format!("{} is out of range", self.outline.describe(self.hit.node)))
            }
            error if expects_identifier(error) => self.not_a_name(),
            error => match expectation(error) {
                Some(expected) => self.at_reader().unexpected(&expected),
                None => self.at_reader().leftover(),
            },
        }
    }

    /// Narrows the error's location to the value at which the deserializer stopped, if that is more precise than the
    /// error's field path.
    fn at_reader(&self) -> FailureSite<'_> {
        let (path, hit) = self.outline.at(self.failure.at);
        let inside = self.hit.node.span.contains(&self.failure.at);
        let deeper = inside && self.failure.at > self.hit.node.span.start && !matches!(self.hit.node.kind, Kind::Text);
        if deeper || self.path.0.is_empty() {
            FailureSite { path, hit, ..*self }
        } else {
            FailureSite { path: self.path.clone(), hit: self.hit.clone(), ..*self }
        }
    }

    /// Reports a value whose type is not the `expected` one.
    fn unexpected(&self, expected: &str) -> Problem {
        if let Some(key) = self.hit.key.clone().filter(|key| key.contains(&self.failure.at)) {
            let raw = &self.outline.text[key.clone()];
            let mistake = self.mistake(Code::WrongType, format!("expected {expected}, found the key {raw}"));
            let mistake = Problem { span: Some(key), ..mistake };
            if let Some(variant) = self.variant_around_field() {
                return mistake.help(format!("omit the field name: write {variant}({})", self.raw()));
            }
            return if expected == TEXT { mistake.help(format!("write {}", quoted(raw))) } else { mistake };
        }
        let raw = self.raw();
        let found = self.outline.describe(self.hit.node);
        let quantity = is_quantity(expected);
        let code = if quantity { Code::Unit } else { Code::WrongType };
        let mut mistake = self.mistake(code, format!("expected {expected}, found {found}"));
        mistake.help = match &self.hit.node.kind {
            Kind::Word if is_number(raw) && quantity => Some(unit_help(raw, expected)),
            Kind::Word if quantity || expected == TEXT => Some(format!("write {}", quoted(raw))),
            Kind::Text if is_number(raw.trim_matches('"')) => Some(format!("write {}", raw.trim_matches('"'))),
            Kind::Text if expected == NUMBER => percentage_help(raw.trim_matches('"')),
            Kind::Group(group) => brackets_help(expected, &group.body),
            _ => None,
        };
        mistake
    }

    /// If the failure's path points to the only field of a variant, returns the variant's name, such as `Lease` in
    /// `Lease(store: "etcd")`.
    fn variant_around_field(&self) -> Option<&str> {
        let (parent, _) = self.outline.follow(&self.parent().0);
        let Kind::Group(group) = &parent.node.kind else { return None };
        let has_one_field = matches!(&group.body, Body::Struct(fields) if fields.len() == 1);
        (has_one_field && !group.name.is_empty()).then(|| &self.outline.text[group.name.clone()])
    }

    /// Reports a token that appears where a field or variant name is required.
    fn not_a_name(&self) -> Problem {
        let (path, hit) = self.outline.at(self.failure.at);
        if let Some(key) = hit.key.clone().filter(|key| key.contains(&self.failure.at)) {
            let raw = self.outline.text[key.clone()].trim_matches('"');
            let mut mistake = self.mistake(Code::Syntax, "field names must not be quoted");
            (mistake.span, mistake.path) = (Some(key), path.to_string());
            return if is_identifier(raw) { mistake.help(format!("write `{raw}: …`")) } else { mistake };
        }
        let within = FailureSite { path, hit, ..*self };
        let found = self.outline.describe(within.hit.node);
        within
            .mistake(Code::WrongType, format!("expected a name here, found {found}"))
            .help("fields in parentheses are written `name: value`")
    }

    /// Reports a value that the deserializer consumed only partly, or an unexpected extra value.
    fn leftover(&self) -> Problem {
        let found = self.outline.describe(self.hit.node);
        match &self.failure.error {
            Error::ExpectedComma | Error::ExpectedStructLikeEnd | Error::ExpectedMapEnd | Error::ExpectedArrayEnd
                if matches!(self.hit.node.kind, Kind::Word) && self.failure.at > self.hit.node.span.start =>
            {
                self.unexpected(if is_number(self.raw()) { "a whole number" } else { "a number" })
            }
            Error::ExpectedStructLikeEnd | Error::ExpectedArrayEnd => {
                self.mistake(Code::WrongType, format!("unexpected extra value: {found}"))
            }
            error => self.mistake(Code::Syntax, format!("{} (found {found})", lower_first(&error.to_string()))),
        }
    }
}

/// The wording for an expected string in error messages. Errors with this wording can get a hint to add quotes.
const TEXT: &str = "a quoted string";

/// The wording for an expected number in error messages. Errors with this wording can get a hint to write a percentage
/// as a fraction.
const NUMBER: &str = "a number";

/// Suggests the equivalent fraction, such as 0.01 for "1%", where a plain number is expected.
fn percentage_help(text: &str) -> Option<String> {
    let percent: f64 = text.strip_suffix('%')?.trim_end().parse().ok()?;
    Some(format!("write {}", (percent * 1e10).round() / 1e12))
}

/// Describes the type that the deserializer expected, if the error identifies it.
fn expectation(error: &Error) -> Option<String> {
    Some(match error {
        Error::ExpectedInteger | Error::InvalidIntegerDigit { .. } => "a whole number".to_owned(),
        Error::ExpectedFloat | Error::FloatUnderscore | Error::UnderscoreAtBeginning => NUMBER.to_owned(),
        Error::ExpectedBoolean => "true or false".to_owned(),
        Error::ExpectedString => TEXT.to_owned(),
        Error::ExpectedChar => "a character such as 'x'".to_owned(),
        Error::ExpectedArray => "a list […]".to_owned(),
        Error::ExpectedMap => "a map {…}".to_owned(),
        Error::ExpectedUnit => "()".to_owned(),
        Error::ExpectedOption => "a value or None".to_owned(),
        Error::ExpectedStructLike => "parentheses (…)".to_owned(),
        Error::ExpectedNamedStructLike("") => "parentheses (…)".to_owned(),
        Error::ExpectedNamedStructLike(name) => format!("the fields of `{name}` in parentheses (…)"),
        _ => return None,
    })
}

/// Suggests the correct syntax for a value written in the wrong kind of brackets.
fn brackets_help(expected: &str, body: &Body) -> Option<String> {
    let help = match (expected, body) {
        (_, Body::Map(_)) if expected.ends_with("(…)") => "write fields in parentheses: (field: value, …)",
        ("a map {…}", Body::Struct(_)) => "write a map in braces, with quoted keys: { \"key\": value, … }",
        ("a map {…}", _) => "write a map in braces: { \"key\": value, … }",
        ("a list […]", _) => "write a list in square brackets: [value, …]",
        _ => return None,
    };
    Some(help.to_owned())
}

/// Each unit of scenario files, with its common alternative spellings.
const OTHER_UNITS: &[(&str, &[&str])] = &[
    ("/s", &["rps", "qps", "tps", "hz", "/sec", "/second", "persecond", "req/s", "requests/s"]),
    ("/min", &["rpm", "/m", "/minute", "perminute", "req/min", "requests/min"]),
    ("/h", &["/hour", "perhour"]),
    ("/d", &["/day", "perday"]),
    ("d", &["day", "days"]),
    ("h", &["hr", "hrs", "hour", "hours"]),
    ("min", &["m", "mins", "minute", "minutes"]),
    ("s", &["sec", "secs", "second", "seconds"]),
    ("ms", &["msec", "msecs", "millis", "millisecond", "milliseconds"]),
    ("us", &["µs", "μs", "micros", "microseconds"]),
    ("kB", &["k", "kb"]),
    ("MB", &["m", "mb"]),
    ("GB", &["g", "gb"]),
    ("TB", &["t", "tb"]),
    ("%", &["percent", "pct"]),
];

/// Rewrites a quantity that uses an alternative unit spelling: "300rps" becomes "300/s".
fn other_unit(text: &str, expected: &str) -> Option<String> {
    let number = text.trim_end_matches(|c: char| !c.is_ascii_digit());
    let unit: String = text[number.len()..].to_lowercase().split_whitespace().collect();
    // Take the valid units from the parentheses in the `expected` message. Only the message for percentages has no such
    // list.
    let listed = expected.split(['(', ')']).nth(1).unwrap_or("%");
    let fits = |name: &str| listed.split(", ").any(|listed| listed == name);
    let (name, _) = OTHER_UNITS.iter().find(|(name, others)| fits(name) && others.contains(&unit.as_str()))?;
    is_number(number).then(|| format!("{number}{name}"))
}

/// Suggests how to add a unit to a bare `number`, using the unit of the example in the `expected` message.
fn unit_help(number: &str, expected: &str) -> String {
    let example = expected.split('"').nth(1).unwrap_or_default();
    let unit = example.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    match number.parse::<f64>() {
        Ok(number) if number < 0.0 => "the value must not be negative".to_owned(),
        // The user probably meant a fraction: 0.7 is 70%.
        Ok(share) if unit == "%" && share <= 1.0 => format!("write \"{}%\"", (share * 1e12).round() / 1e10),
        _ if unit.is_empty() => format!("write \"{number}\""),
        // Suggest both seconds and milliseconds, since either could have been meant.
        _ if unit == "ms" => format!("add the unit, for example \"{number}s\" or \"{number}ms\""),
        _ => format!("add the unit, for example \"{number}{unit}\""),
    }
}

fn of_type(name: Option<&str>) -> String {
    name.map_or(String::new(), |name| format!(" in `{name}`"))
}

fn lower_first(text: &str) -> String {
    let mut chars = text.chars();
    chars.next().map_or(String::new(), |first| first.to_lowercase().chain(chars).collect())
}
