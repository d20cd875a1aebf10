//! Builds and inspects the values that calibration writes.

pub(super) use gameday_syntax::tree::Item;
use gameday_syntax::tree::one_line;

pub(super) fn quoted(text: &str) -> String {
    Item::string(&one_line(text)).head().to_owned()
}

/// Encloses `items` in the brackets of `opening`, such as `[` or `Work(Mixture([`.
pub(super) fn group(opening: &str, items: Vec<Item>) -> Item {
    let mut members = items;
    for level in opening.split_inclusive(['(', '[', '{']).rev() {
        let (name, bracket) = level.split_at(level.len() - 1);
        members = vec![Item::group(name, char::from(bracket.as_bytes()[0]), members)];
    }
    members.remove(0)
}

/// Whether a part of `item` is marked `// guess` or `// measured:`, so that calibration may replace it.
pub(super) fn is_open(item: &Item) -> bool {
    item.mark().is_some() || item.members().iter().any(is_open)
}

/// Whether a comment line in or above `item` contains `text`.
pub(super) fn has_comment(item: &Item, text: &str) -> bool {
    item.comments().iter().any(|line| line.contains(text)) || item.members().iter().any(|own| has_comment(own, text))
}
