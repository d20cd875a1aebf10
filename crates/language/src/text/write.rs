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
pub(crate) fn inline<T: Serialize + DeserializeOwned + PartialEq>(strategy: &T) -> String {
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
/// text that `value` was parsed from.
pub fn write_explained<T: Serialize>(name: &str, value: &T, source: &Source) -> String {
    let text = write(name, value);
    let (Ok(resolved), Ok(given)) = (Outline::parse(&text), Outline::parse(source.text())) else { return text };
    let mut ends = Vec::new();
    collect_defaults(&resolved.root, &mut Path::default(), &given, &mut ends);
    // Add one comment per line, even if several defaults end on it.
    let mut lines: Vec<usize> = ends.into_iter().filter_map(|end| Some(end + text[end..].find('\n')?)).collect();
    lines.sort_unstable();
    lines.dedup();
    let mut explained = String::with_capacity(text.len() + 16 * lines.len());
    let mut done = 0;
    for end in lines {
        explained.push_str(&text[done..end]);
        explained.push_str(" // default");
        done = end;
    }
    explained + &text[done..]
}

/// Collects the end offsets of the fields that the original file, `given`, omits, so that they can be marked `//
/// default`. Fields nested in an omitted field are skipped.
fn collect_defaults(node: &Node, path: &mut Path, given: &Outline<'_>, ends: &mut Vec<usize>) {
    let Kind::Group(group) = &node.kind else { return };
    match &group.body {
        Body::Struct(entries) | Body::Map(entries) => {
            for entry in entries {
                path.0.push(Segment::Key(entry.name.clone()));
                if given.follow(&path.0).1.is_empty() {
                    collect_defaults(&entry.value, path, given, ends);
                } else {
                    ends.push(entry.value.span.end);
                }
                path.0.pop();
            }
        }
        Body::Tuple(items) if items.len() == 1 => collect_defaults(&items[0], path, given, ends),
        Body::Tuple(items) | Body::List(items) => {
            for (index, item) in items.iter().enumerate() {
                path.0.push(Segment::Index(index));
                collect_defaults(item, path, given, ends);
                path.0.pop();
            }
        }
    }
}
