//! Serialises typed values to RON, with all defaults resolved, in the form that [`parse`](super::parse()) reads.

use gameday_syntax::outline::{Body, Kind, Node, Outline};
use gameday_syntax::path::{Path, Segment};
use gameday_syntax::source::Source;
use ron::Options;
use ron::extensions::Extensions;
use ron::ser::PrettyConfig;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Serialises `value` as a RON struct called `name`, including default values, in the form that
/// [`parse`](super::parse()) reads.
///
/// # Panics
///
/// If `value` cannot be represented in RON. All scenario types can.
pub fn write<T: Serialize>(name: &str, value: &T) -> String {
    let style = PrettyConfig::new().struct_names(false).indentor("    ").new_line("\n");
    format!("{name}{}\n", styled(value, style))
}

/// Formats a strategy for use in an override: on one line, and without the fields that have their default value.
pub fn inline<T: Serialize + DeserializeOwned + PartialEq>(strategy: &T) -> String {
    let whole = styled(strategy, PrettyConfig::new().struct_names(false).compact_structs(true).compact_arrays(true));
    let outline = Outline::parse(&whole).expect("what is written can be read");
    let entries = outline.root.entries().unwrap_or_default().iter();
    let mut fields: Vec<String> =
        entries.map(|entry| format!("{}: {}", entry.name, &whole[entry.value.span.clone()])).collect();
    let mut shortest = whole.clone();
    for index in (0..fields.len()).rev() {
        let field = fields.remove(index);
        let shorter = format!("{}({})", outline.name(), fields.join(", "));
        match super::deserialize::<T>(&Source::new("", &shorter)) {
            Ok(read) if read == *strategy => shortest = shorter,
            _ => fields.insert(index, field),
        }
    }
    shortest
}

/// Serialises `value` to RON without indentation or line breaks.
pub(crate) fn compact<T: Serialize>(value: &T) -> String {
    ron::to_string(value).expect("scenario types are representable in RON")
}

fn styled<T: Serialize>(value: &T, style: PrettyConfig) -> String {
    let options =
        Options::default().with_default_extension(Extensions::IMPLICIT_SOME | Extensions::UNWRAP_VARIANT_NEWTYPES);
    options.to_string_pretty(value, style).expect("scenario types are representable in RON")
}

/// Serialises `value` with [`write()`], and adds a `// default` comment to each field that is omitted in `source`, the
/// text that `value` was parsed from. If `source` is composed, each other value gets a comment with its file and line.
pub fn write_explained<T: Serialize>(name: &str, value: &T, source: &Source) -> String {
    let text = write(name, value);
    let (Ok(resolved), Ok(given)) = (Outline::parse(&text), Outline::parse(source.text())) else { return text };
    let mut values = Vec::new();
    collect_values(&resolved.root, &mut Path::default(), &given, &mut values);
    values.retain(|(_, written)| written.is_none() || source.is_composed());
    let written: Vec<usize> = values.iter().filter_map(|(_, written)| *written).collect();
    let mut positions = source.positions(&written).into_iter();
    let mut explained = String::with_capacity(text.len() + 16 * values.len());
    let mut done = 0;
    for (end, written) in values {
        let position = written.and_then(|_| positions.next());
        // Add one comment per line, even if several values end on it.
        if let Some(line_end) = text[end..].find('\n').map(|len| end + len).filter(|line_end| *line_end > done) {
            explained.extend([&text[done..line_end], " // ", position.as_deref().unwrap_or("default")]);
            done = line_end;
        }
    }
    explained + &text[done..]
}

/// Collects the end offset of each value below `node`, with its offset in the original text, `given`. A field that the
/// original omits has none, and what is nested in it is skipped.
fn collect_values(node: &Node, path: &mut Path, given: &Outline<'_>, values: &mut Vec<(usize, Option<usize>)>) {
    let Kind::Group(group) = &node.kind else {
        return values.push((node.span.end, Some(given.follow(&path.0).0.node.span.start)));
    };
    match &group.body {
        Body::Struct(entries) | Body::Map(entries) => {
            for entry in entries {
                path.0.push(Segment::Key(entry.name.clone()));
                let (parent, missing) = given.follow(&path.0);
                let is_derived =
                    || parent.node.entries().unwrap_or_default().iter().any(|own| is_percentile(&own.name));
                if missing.is_empty() || is_derived() {
                    collect_values(&entry.value, path, given, values);
                } else {
                    values.push((entry.value.span.end, None));
                }
                path.0.pop();
            }
        }
        Body::Tuple(items) if items.len() == 1 => collect_values(&items[0], path, given, values),
        Body::Tuple(items) | Body::List(items) => {
            for (index, item) in items.iter().enumerate() {
                path.0.push(Segment::Index(index));
                collect_values(item, path, given, values);
                path.0.pop();
            }
        }
    }
}

/// Whether `field` is a percentile, from which the parameters of a distribution are derived.
fn is_percentile(field: &str) -> bool {
    field.strip_prefix('p').is_some_and(|digits| digits.parse::<u16>().is_ok())
}
