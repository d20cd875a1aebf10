//! Expands shorthands that RON lacks, by repairing the text where deserialization fails.
//!
//! - A bare variant name uses the variant's defaults: `LeastConnections` means `LeastConnections()`.
//! - A bare string or number in place of an enum selects `Constant`: `"20ms"` means `Constant("20ms")`.
//! - In an override, strings and quantities need no quotes, because shells remove them:
//!   `--set workloads.crowd.from=europe`, `--set services.shop.pod.cpu=1`.
//!
//! Only the deserializer knows which type is expected, so the text is parsed, repaired at the failure and parsed again.
//! All values whose paths differ only in map keys and list indices are repaired together. The number of passes is
//! therefore bounded by the schema, not by the size of the file.

use std::collections::BTreeMap;

use gameday_syntax::outline::{Body, Kind, Node, Outline, is_identifier};
use gameday_syntax::path::Segment;
use gameday_syntax::source::Source;
use ron::Error;

use super::parse::Failure;
use super::quantity_errors::is_quantity;

/// The variant that a bare value stands for.
pub(crate) const CONSTANT: &str = "Constant";

/// The text to add around a value to expand its shorthand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repair {
    Defaults,
    Constant,
    Quotes,
}

impl Repair {
    fn affixes(self) -> (&'static str, &'static str) {
        match self {
            Repair::Defaults => ("", "()"),
            Repair::Constant => ("Constant(", ")"),
            Repair::Quotes => ("\"", "\""),
        }
    }

    /// Whether `node` is the kind of value that this shorthand expansion applies to.
    fn fits(self, node: &Node, source: &Source) -> bool {
        let text = &source.text()[node.span.clone()];
        match (self, &node.kind) {
            (Repair::Constant, Kind::Text) => true,
            (Repair::Constant, Kind::Word) => !is_identifier(text),
            (Repair::Defaults, Kind::Word) => is_identifier(text),
            (Repair::Quotes, Kind::Word) => source.is_override(node.span.start),
            _ => false,
        }
    }
}

/// A source text and the shorthand expansions (repairs) applied to it so far.
#[derive(Debug)]
pub(crate) struct Repairs<'a> {
    pub(crate) source: &'a Source,
    pub(crate) outline: Outline<'a>,
    /// The repairs made so far. Maps the start offset of each repaired value to (end offset, repair). Repaired values
    /// never overlap.
    made: BTreeMap<usize, (usize, Repair)>,
}

impl<'a> Repairs<'a> {
    pub(crate) fn new(source: &'a Source, outline: Outline<'a>) -> Repairs<'a> {
        Repairs { source, outline, made: BTreeMap::new() }
    }

    /// Repairs the value at which the deserializer failed, and all values at the same position in the schema. Returns
    /// false if no repair applies, or if the value has already been repaired.
    pub(crate) fn extend(&mut self, failure: &Failure) -> bool {
        let (hit, rest) = self.outline.follow(&failure.path);
        let node = without_some(hit.node, self.outline.text);
        let at_value = failure.at == node.span.start;
        let repair = match &failure.error {
            Error::ExpectedStructLike if failure.at >= node.span.end => Repair::Defaults,
            error if at_value && expects_identifier(error) => Repair::Constant,
            Error::ExpectedString if at_value => Repair::Quotes,
            Error::InvalidValueForType { expected, .. } if is_quantity(expected) => Repair::Quotes,
            _ => return false,
        };
        if !rest.is_empty() || !repair.fits(node, self.source) || self.for_node(node).is_some() {
            return false;
        }
        let mut alike = vec![node];
        collect_alike(&self.outline.root, &failure.path, self.outline.text, &mut alike);
        for node in alike.into_iter().filter(|node| repair.fits(node, self.source)) {
            self.made.entry(node.span.start).or_insert((node.span.end, repair));
        }
        true
    }

    /// The shorthand expansion applied to `node`, if any.
    pub(crate) fn for_node(&self, node: &Node) -> Option<Repair> {
        let (end, repair) = *self.made.get(&node.span.start)?;
        (end == node.span.end).then_some(repair)
    }

    /// The source text with all shorthand expansions applied.
    pub(crate) fn text(&self) -> String {
        let text = self.source.text();
        let mut repaired = String::with_capacity(text.len() + 16 * self.made.len());
        let mut done = 0;
        for (&start, &(end, repair)) in &self.made {
            let (before, after) = repair.affixes();
            repaired.push_str(&text[done..start]);
            repaired.push_str(before);
            repaired.push_str(&text[start..end]);
            repaired.push_str(after);
            done = end;
        }
        repaired.push_str(&text[done..]);
        repaired
    }

    /// How many bytes the repairs before the byte `offset` of the original text have added.
    pub(crate) fn added_before(&self, offset: usize) -> usize {
        let affixes = self.made.range(..offset).map(|(_, (_, repair))| repair.affixes());
        affixes.map(|(before, after)| before.len() + after.len()).sum()
    }

    /// Maps a byte `offset` in the repaired text back to the original text.
    pub(crate) fn original(&self, offset: usize) -> usize {
        let mut added = 0;
        for (&start, &(end, repair)) in &self.made {
            let (before, after) = repair.affixes();
            for (at, affix) in [(start, before), (end, after)] {
                if offset < at + added {
                    return offset - added;
                }
                if offset < at + added + affix.len() {
                    return at;
                }
                added += affix.len();
            }
        }
        offset - added
    }
}

/// Whether the deserializer expected an identifier and found something else.
pub(crate) fn expects_identifier(error: &Error) -> bool {
    // `ron` reports `SuggestRawIdentifier` when it finds digits instead of an identifier, so include that error too.
    matches!(error, Error::ExpectedIdentifier | Error::SuggestRawIdentifier(_) | Error::InvalidIdentifier(_))
}

/// The value inside `Some(…)`, which is no step of a path, or else `node` itself.
fn without_some<'n>(node: &'n Node, text: &str) -> &'n Node {
    if let Kind::Group(group) = &node.kind
        && let Body::Tuple(items) = &group.body
        && let ("Some", [value]) = (&text[group.name.clone()], &items[..])
    {
        return value;
    }
    node
}

/// Collects the values whose path differs from `path` in map keys and list indices only.
fn collect_alike<'n>(node: &'n Node, path: &[Segment], text: &str, alike: &mut Vec<&'n Node>) {
    let Some((segment, rest)) = path.split_first() else {
        alike.push(without_some(node, text));
        return;
    };
    if let Kind::Group(group) = &node.kind {
        match (segment, &group.body) {
            (Segment::Key(_), Body::Map(entries)) => {
                return entries.iter().for_each(|entry| collect_alike(&entry.value, rest, text, alike));
            }
            (Segment::Index(_), Body::List(items)) => {
                return items.iter().for_each(|item| collect_alike(item, rest, text, alike));
            }
            (Segment::Variant(name), _) if text[group.name.clone()] != **name => return,
            _ => {}
        }
    } else if !matches!(segment, Segment::Variant(name) if text[node.span.clone()] == **name) {
        return;
    }
    if let Some(hit) = node.step(segment, text) {
        collect_alike(hit.node, rest, text, alike);
    }
}
