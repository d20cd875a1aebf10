//! Deserializes RON text with the `ron` crate, tracking error paths and expanding shorthands.

use std::cell::Cell;

use dyn_deserialize::RonError;
use gameday_syntax::diagnostic::Diagnostic;
use gameday_syntax::outline::{Body, Group, Kind, Outline};
use gameday_syntax::path::Segment;
use gameday_syntax::scan::NESTING_MAX;
use gameday_syntax::source::Source;
use gameday_syntax::suggest::closest;
use ron::error::Position;
use ron::extensions::Extensions;
use ron::{Deserializer, Error, Options};
use serde::de::DeserializeOwned;

use super::format_version;
use super::parse_diagnostics::explain;
use super::shorthand_expansion::{CONSTANT, Repairs, expects_identifier};

/// The deserializer's recursion limit. It is a multiple of the limit on nested brackets, because one level of brackets
/// can take several recursive calls: for the value, an option, a variant and its content.
const RECURSION_MAX: usize = 8 * NESTING_MAX;

/// A deserializer error and its location.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) error: Error,
    pub(crate) path: Vec<Segment>,
    /// The deserializer's byte offset in the original text, before any repairs.
    pub(crate) at: usize,
}

/// Reads a `T` from the text of `source`.
///
/// # Errors
///
/// The first syntax or type error.
pub fn parse<T: DeserializeOwned>(source: &Source) -> Result<T, Diagnostic> {
    parse_with(source, |reader| serde_path_to_error::deserialize(reader))
}

/// Reads one of gameday's own types from `source`. It compiles to much less code than [`parse`], but supports only the
/// types that `dyn_deserialize` does.
pub fn deserialize<T: DeserializeOwned>(source: &Source) -> Result<T, Diagnostic> {
    parse_with(source, dyn_deserialize::from_ron)
}

/// A callback that deserializes one value and stores it.
type Reader<'a> = &'a dyn Fn(&mut Deserializer<'_>) -> Result<(), RonError>;

fn parse_with<T>(source: &Source, read: fn(&mut Deserializer<'_>) -> Result<T, RonError>) -> Result<T, Diagnostic> {
    let value = Cell::new(None);
    repair_and_read(source, &|reader| read(reader).map(|read| value.set(Some(read))))?;
    Ok(value.into_inner().expect("the last reading succeeded"))
}

fn repair_and_read(source: &Source, typed: Reader<'_>) -> Result<(), Diagnostic> {
    let outline = Outline::parse(source.text()).map_err(|problem| Diagnostic::locate(&problem, source, None))?;
    let marker =
        format_version::find(&outline).map_err(|problem| Diagnostic::locate(&problem, source, Some(&outline)))?;
    if let Some(marker) = marker {
        return repair_and_read(&source.blanked(marker), typed);
    }
    let mut repairs = Repairs::new(source, outline);
    loop {
        let mut failure = match read(typed, &repairs.text()) {
            Ok(()) => return Ok(()),
            Err(failure) => failure,
        };
        failure.at = repairs.original(failure.at);
        if !repairs.extend(&failure) {
            let problem = explain(&repairs, &failure, variants_at(typed, &repairs, &failure));
            let diagnostic = Diagnostic::locate(&problem, source, None);
            return Err(
                match variant_help(typed, &repairs, &failure).or_else(|| range_help(typed, &repairs, &failure)) {
                    Some(help) => diagnostic.help(help),
                    None => diagnostic,
                },
            );
        }
    }
}

/// Runs the deserializer over `text` once.
fn read(typed: Reader<'_>, text: &str) -> Result<(), Failure> {
    let options = Options::default()
        .with_default_extension(Extensions::IMPLICIT_SOME | Extensions::UNWRAP_VARIANT_NEWTYPES)
        .with_recursion_limit(RECURSION_MAX);
    let locate = |error: ron::error::SpannedError, path| Failure {
        at: byte_offset(text, &error.span.end),
        error: error.code,
        path,
    };
    let mut reader = Deserializer::from_str_with_options(text, &options).map_err(|error| locate(error, Vec::new()))?;

    match typed(&mut reader) {
        Ok(()) => match reader.end() {
            Ok(()) => Ok(()),
            Err(error) => Err(locate(reader.span_error(error), Vec::new())),
        },
        Err(error) => {
            let path = segments(error.path());
            Err(locate(reader.span_error(error.into_inner()), path))
        }
    }
}

/// Converts a serde path to [`Segment`]s, stopping at the first unnamed step (a map key that is not a string).
fn segments(path: &serde_path_to_error::Path) -> Vec<Segment> {
    use serde_path_to_error::Segment as Step;
    path.iter()
        .map_while(|step| match step {
            Step::Seq { index } => Some(Segment::Index(*index)),
            Step::Map { key } => Some(Segment::Key(key.clone())),
            Step::Enum { variant } => Some(Segment::Variant(variant.clone())),
            Step::Unknown => None,
        })
        .collect()
}

/// The byte offset of a line and column, both counted in characters from 1.
fn byte_offset(text: &str, position: &Position) -> usize {
    let line_start = match position.line {
        0 | 1 => 0,
        line => text.match_indices('\n').nth(line - 2).map_or(text.len(), |(newline, _)| newline + 1),
    };
    let rest = &text[line_start..];
    line_start + rest.char_indices().nth(position.col.saturating_sub(1)).map_or(rest.len(), |(offset, _)| offset)
}

/// The variant names of an enum, and the name of the enum.
pub(crate) type Variants = (&'static [&'static str], Option<String>);

/// Lists the valid variants if the deserializer expected a variant name but found a value in brackets.
///
/// The error does not list the variants. To get them, the text is parsed again with an invalid variant name at that
/// position.
fn variants_at(typed: Reader<'_>, repairs: &Repairs<'_>, failure: &Failure) -> Option<Variants> {
    let (hit, _) = repairs.outline.follow(&failure.path);
    let bracketed = matches!(hit.node.kind, Kind::Group(_));
    if !expects_identifier(&failure.error) || failure.at != hit.node.span.start || !bracketed {
        return None;
    }
    let mut text = repairs.text();
    // Shift the offset by the bytes that shorthand expansion inserted earlier in the text. A bracketed value itself is
    // never expanded.
    let moved = repairs.added_before(hit.node.span.start);
    text.replace_range(hit.node.span.start + moved..hit.node.span.start + moved, "__ ");
    match read(typed, &text) {
        Err(Failure { error: Error::NoSuchEnumVariant { expected, outer, .. }, .. }) => Some((expected, outer)),
        _ => None,
    }
}

/// Suggests a replacement for an unknown variant, if exactly one known variant accepts the same arguments. For example,
/// it can suggest `Delay("100ms")` instead of `Constant("100ms")`. There is no suggestion for empty parentheses or
/// named fields, because many unrelated variants accept those.
fn variant_help(typed: Reader<'_>, repairs: &Repairs<'_>, failure: &Failure) -> Option<String> {
    let Error::NoSuchEnumVariant { expected, found, .. } = &failure.error else { return None };
    let path = match failure.path.split_last() {
        Some((Segment::Variant(_), before)) => before,
        _ => &failure.path[..],
    };
    let node = repairs.outline.follow(path).0.node;
    let original = repairs.source.text();
    let content = match &node.kind {
        Kind::Group(Group { name, open, body: Body::Tuple(_) }) if !name.is_empty() => {
            original[*open..node.span.end].to_owned()
        }
        // Wrap the value in parentheses. The original text has none, because `Constant` came from shorthand expansion.
        _ if found == CONSTANT => format!("({})", &original[node.span.clone()]),
        _ => return None,
    };
    let text = repairs.text();
    let at = node.span.start + repairs.added_before(node.span.start);
    if !text[at..].starts_with(found.as_str()) {
        return None;
    }
    let fits = |name: &&&str| {
        let mut text = text.clone();
        text.replace_range(at..at + found.len(), name);
        // Ignore errors in unrelated parts of the file, but not an error in a parent of this value. If the tried
        // variant takes no arguments, it leaves them unread, and the deserializer then fails in the parent.
        let is_elsewhere = |later: Failure| !later.path.starts_with(path) && !path.starts_with(&later.path);
        read(typed, &text).err().is_none_or(is_elsewhere)
    };
    let mut fitting = expected.iter().filter(fits);
    let (only, None) = (fitting.next()?, fitting.next()) else { return None };
    // Suggest nothing if the name is a typo of the matching variant, because the usual "did you mean" help covers that.
    if closest(found, expected.iter().copied()) == Some(only) {
        return None;
    }
    Some(format!("write {only}{content} (known: {})", expected.join(", ")))
}

/// Describes the valid range for an out-of-range integer. The error does not include the range, so the text is parsed
/// again with the limits of each integer type.
fn range_help(typed: Reader<'_>, repairs: &Repairs<'_>, failure: &Failure) -> Option<String> {
    const LOWEST: [i64; 5] = [i64::MIN, i32::MIN as i64, i16::MIN as i64, i8::MIN as i64, 0];
    const HIGHEST: [u64; 8] = [
        u64::MAX,
        i64::MAX as u64,
        u32::MAX as u64,
        i32::MAX as u64,
        u16::MAX as u64,
        i16::MAX as u64,
        u8::MAX as u64,
        i8::MAX as u64,
    ];
    let node = repairs.outline.follow(&failure.path).0.node;
    if !matches!(failure.error, Error::IntegerOutOfBounds) || repairs.for_node(node).is_some() {
        return None;
    }
    let at = node.span.start + repairs.added_before(node.span.start);
    let fits = |number: &String| {
        let mut text = repairs.text();
        text.replace_range(at..at + node.span.len(), number);
        !matches!(read(typed, &text), Err(Failure { error: Error::IntegerOutOfBounds, path, .. }) if path == failure.path)
    };
    let low = LOWEST.iter().map(i64::to_string).find(fits)?;
    let high = HIGHEST.iter().map(u64::to_string).find(fits)?;
    Some(format!("write a whole number from {low} to {high}"))
}
