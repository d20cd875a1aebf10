//! Tells whether a field of the new version is a given field of the old one, although names or positions have changed.

use super::Comparison;
use super::object_diff::identity;
use super::revert::Edit;
use super::yaml_field_diff::Step;
use crate::Location;
use crate::yaml::{Node, write};

impl Comparison<'_> {
    /// Whether two texts differ only in the names of objects or Compose services that have been renamed.
    pub fn is_same_text(&self, old: &str, new: &str) -> bool {
        let is_separator = |letter: char| letter.is_whitespace() || ",;:()".contains(letter);
        let [old, new] = [old, new].map(|text| Vec::from_iter(text.split(is_separator)));
        old.len() == new.len() && old.into_iter().zip(new).all(|(old, new)| self.is_same_name(old, new))
    }

    /// Whether the value at `new` is in the same object and field as the one at `old` was.
    pub fn is_same_field(&self, old: &Location, new: &Location) -> bool {
        self.paired_documents().any(|[before, after]| {
            let Some(new_path) = path_to(after, new) else { return false };
            path_to(before, old).is_some_and(|old_path| self.is_same_path([before, after], [&old_path, &new_path]))
        })
    }

    fn paired_documents(&self) -> impl Iterator<Item = [&Node; 2]> {
        let documents = self.documents.0.iter().zip(&self.pairs);
        documents.filter_map(|((_, new), pair)| Some([&self.old_documents.0[(*pair)?].1, new]))
    }

    fn is_same_name(&self, old: &str, new: &str) -> bool {
        let renames_service = |edit: &Edit| {
            let Edit::Field { path, .. } = edit else { return false };
            matches!(path.last(), Some(Step::Renamed(before, after)) if before == old && after == new)
        };
        old == new
            || self.paired_documents().any(|pair| pair.map(|document| identity(document)[1]) == [old, new])
            || self.edits.iter().any(renames_service)
    }

    fn is_same_path(&self, [mut old, mut new]: [&Node; 2], [old_path, new_path]: [&[usize]; 2]) -> bool {
        let mut is_renamed = false;
        for (&from, &to) in old_path.iter().zip(new_path) {
            if let Some(((old_key, before), (new_key, after))) = old.fields().get(from).zip(new.fields().get(to)) {
                if !self.is_same_name(old_key, new_key) {
                    return false;
                }
                (old, new) = (before, after);
                continue;
            }

            let Some((before, after)) = old.elements().get(from).zip(new.elements().get(to)) else { return false };
            let is_same = match before.word("name").zip(after.word("name")) {
                Some((old_name, new_name)) if old_name == new_name => true,
                Some((old_name, new_name)) => {
                    is_renamed = true;
                    from == to && !has_element(new, old_name) && !has_element(old, new_name)
                }
                None => from == to || write::flow(before) == write::flow(after),
            };
            if !is_same {
                return false;
            }
            (old, new) = (before, after);
        }

        // An element with another name and another value is a new one.
        old_path.len() == new_path.len() && (!is_renamed || old.peek() == new.peek())
    }
}

fn has_element(list: &Node, name: &str) -> bool {
    list.elements().iter().any(|element| element.word("name") == Some(name))
}

/// The index of each entry or element on the way from `node` to the value at `location`.
fn path_to(node: &Node, location: &Location) -> Option<Vec<usize>> {
    if node.location == *location {
        return Some(Vec::new());
    }
    let children = node.fields().iter().map(|(_, inner)| inner).chain(node.elements());
    children.enumerate().find_map(|(index, inner)| Some([vec![index], path_to(inner, location)?].concat()))
}
