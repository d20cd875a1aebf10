//! An editable tree of RON text. The parts that are not edited keep their layout and comments.

use std::ops::Range;

use language::text::{Diagnostics, GUESS, Outline, Source};

const INDENT: &str = "    ";

/// A value, with its key if it is a field or a map entry.
#[derive(Clone, Debug, Default)]
pub(crate) struct Item {
    /// The field name or map key, without quotes. Empty for a list element.
    pub(crate) name: String,
    /// The line on which this value starts, counted from 1.
    pub(crate) line: usize,
    /// The key as it is written.
    key: String,
    /// The comment lines above the item. `mark` is the comment at the end of its last line.
    comments: Vec<String>,
    mark: String,
    /// Whether this value, or one that contains it, is marked `// guess`.
    is_guess: bool,
    /// The value as it is written. `None` once a member has been edited.
    text: Option<String>,
    /// The text up to and including the opening bracket, such as `Hpa(`. Empty for a value without brackets.
    opening: String,
    members: Vec<Item>,
}

/// A source text, with the end offset and the trailing comment of each line.
struct Lines<'a>(&'a str, Vec<(usize, &'a str)>);

impl<'a> Lines<'a> {
    fn new(text: &'a str) -> Lines<'a> {
        let mut end = 0;
        let line = |line: &'a str| {
            end += line.len();
            (end, comment(line))
        };
        Lines(text, text.split_inclusive('\n').map(line).collect())
    }

    /// The index of the line with the byte `offset`.
    fn at(&self, offset: usize) -> usize {
        self.1.partition_point(|(end, _)| *end <= offset)
    }

    /// Parses the value at `span`, which must be valid RON, into a tree node.
    fn item(&self, span: Range<usize>, is_in_guess: bool) -> Item {
        let text = &self.0[span.clone()];
        let [first, last] = [span.start, span.end - 1].map(|offset| self.at(offset));
        let mark = self.1[last].1;
        let is_guess = is_in_guess || mark.ends_with(GUESS);
        let mut item =
            Item { line: first + 1, mark: mark.to_owned(), is_guess, text: Some(text.to_owned()), ..Item::default() };
        let group = text.ends_with([')', ']', '}']).then(|| Outline::parse(text).ok()?.members()).flatten();
        let Some((open, members)) = group else { return item };
        text[..=open].clone_into(&mut item.opening);
        // A `// guess` comment after the closing bracket applies to the whole value. If the last child of a multi-line
        // value ends on the same line, the comment applies only to that child.
        let ends_alone = members.last().is_none_or(|member| self.at(span.start + member.value.end - 1) < last);
        item.is_guess = is_in_guess || is_guess && (ends_alone || first == last);
        let mut gap = open;
        for member in members {
            let above =
                text[gap..member.key.start].lines().skip(1).map(str::trim).filter(|line| line.starts_with("//"));
            item.members.push(Item {
                name: member.name,
                key: text[member.key].to_owned(),
                comments: above.map(str::to_owned).collect(),
                ..self.item(span.start + member.value.start..span.start + member.value.end, item.is_guess)
            });
            gap = member.value.end;
        }
        item
    }
}

/// The comment at the end of a line.
fn comment(line: &str) -> &str {
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (at, letter) in line.char_indices() {
        if !is_quoted && line[at..].starts_with("//") {
            return line[at..].trim_end();
        }
        is_quoted ^= letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
    }
    ""
}

impl Item {
    /// Parses a whole file.
    pub(crate) fn parse(source: &Source) -> Result<Item, Diagnostics> {
        let whole = Outline::parse(source.text()).map_err(|problem| Diagnostics::locate(&[problem], source))?.whole();
        let comments = source.text()[..whole.start].lines().map(str::to_owned).collect();
        Ok(Item { comments, ..Lines::new(source.text()).item(whole, false) })
    }

    /// Parses `text`, which must be a valid RON value.
    pub(crate) fn new(text: &str) -> Item {
        Lines::new(text).item(0..text.len(), false)
    }

    pub(crate) fn string(text: &str) -> Item {
        Item::new(&format!("{text:?}"))
    }

    /// Returns this value with a `// guess` comment.
    pub(crate) fn guessed(self) -> Item {
        Item { mark: GUESS.to_owned(), is_guess: true, ..self }
    }

    /// Returns an empty container with this item's key and brackets.
    pub(crate) fn emptied(&self) -> Item {
        let name = self.name.clone();
        let key = self.key.clone();
        let opening = self.opening.clone();
        Item { name, key, opening, ..Item::default() }
    }

    pub(crate) fn is_guess(&self) -> bool {
        self.is_guess
    }

    /// Whether this value, or any value nested in it, is marked `// guess`.
    pub(crate) fn has_guess(&self) -> bool {
        self.is_guess || self.members.iter().any(Item::has_guess)
    }

    /// The name and the opening bracket, such as `Hpa(`.
    pub(crate) fn opening(&self) -> &str {
        &self.opening
    }

    /// Whether this value is a struct or a map.
    pub(crate) fn has_keys(&self) -> bool {
        self.opening.ends_with(['(', '{']) && self.members.iter().all(|member| !member.key.is_empty())
    }

    /// If this value is a string literal, returns the text between its quotes, without unescaping it.
    pub(crate) fn as_str(&self) -> Option<&str> {
        self.text.as_deref()?.strip_prefix('"')?.strip_suffix('"')
    }

    pub(crate) fn is(&self, text: &str) -> bool {
        self.text.as_deref() == Some(text)
    }

    pub(crate) fn members(&self) -> &[Item] {
        &self.members
    }

    pub(crate) fn members_mut(&mut self) -> &mut Vec<Item> {
        if !self.opening.is_empty() && self.text.take().is_some() {
            // Drop this value's trailing comment if its last child has the same comment because both end on one line.
            // Otherwise the comment would be written twice.
            if self.members.last().is_some_and(|last| last.mark == self.mark) {
                self.mark.clear();
            }
        }
        &mut self.members
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Item> {
        self.members.iter().find(|member| member.name == name)
    }

    pub(crate) fn at(&self, path: &[&str]) -> Option<&Item> {
        path.iter().try_fold(self, |item, name| item.get(name))
    }

    /// Returns the children of the field `name`, or an empty slice if it is missing.
    pub(crate) fn all(&self, name: &str) -> &[Item] {
        self.get(name).map_or(&[], Item::members)
    }

    pub(crate) fn at_mut(&mut self, path: &[&str]) -> Option<&mut Item> {
        self.at(path)?;
        path.iter().try_fold(self, |item, name| item.members_mut().iter_mut().find(|member| member.name == *name))
    }

    /// Returns the field `name`, first setting it to the RON text `empty` if it is missing or `None`.
    pub(crate) fn entry(&mut self, name: &str, empty: &str) -> &mut Item {
        if self.get(name).is_none_or(|member| member.is("None")) {
            self.set(name, Item::new(empty));
        }
        self.at_mut(&[name]).expect("it was just added")
    }

    /// Sets the field or map entry `name`. The comments above a replaced entry are kept, unless `value` has its own.
    pub(crate) fn set(&mut self, name: &str, mut value: Item) {
        value.key = if self.opening == "{" { format!("{name:?}") } else { name.to_owned() };
        name.clone_into(&mut value.name);
        let members = self.members_mut();
        match members.iter_mut().find(|member| member.name == name) {
            Some(old) if value.comments.is_empty() => {
                *old = Item { comments: std::mem::take(&mut old.comments), ..value }
            }
            Some(old) => *old = value,
            None => members.push(value),
        }
    }

    /// Copies the field `name` from `other`, or removes it here if `other` does not have it.
    pub(crate) fn copy(&mut self, name: &str, other: &Item) {
        match other.get(name) {
            Some(value) => self.set(name, value.clone()),
            None => self.remove(name),
        }
    }

    pub(crate) fn remove(&mut self, name: &str) {
        if self.get(name).is_some() {
            self.members_mut().retain(|member| member.name != name);
        }
    }

    /// Changes the key of a map entry.
    pub(crate) fn rename(&mut self, name: &str) {
        (self.name, self.key) = (name.to_owned(), format!("{name:?}"));
    }

    /// Replaces every string and map key for which `renamed` returns a new name. Endpoint names, workload names and
    /// `metadata` are left unchanged.
    pub(crate) fn replace_names(&mut self, renamed: &dyn Fn(&str) -> Option<String>) {
        let is_renamed =
            |item: &Item| item.as_str().into_iter().chain([&*item.name]).any(|name| renamed(name).is_some());
        let mut is_affected = false;
        self.walk(&mut |item| is_affected |= is_renamed(item));
        if !is_affected || ["metadata", "endpoint", "slo", "workload"].contains(&self.name.as_str()) {
            return;
        }
        if let Some(name) = self.as_str().and_then(renamed) {
            self.text = Some(format!("{name:?}"));
        }
        let has_names = self.opening == "{" && !["endpoints", "workloads"].contains(&self.name.as_str());
        for member in self.members_mut() {
            member.replace_names(renamed);
            renamed(&member.name).filter(|_| has_names).iter().for_each(|name| member.rename(name));
        }
    }

    /// Replaces this value, which must have no members, with the text of `other`. Keeps the key and the comments.
    pub(crate) fn replace_value(&mut self, other: &Item) {
        self.text.clone_from(&other.text);
    }

    /// Calls `visit` on this value and on every nested value.
    pub(crate) fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Item)) {
        visit(self);
        self.members.iter().for_each(|member| member.walk(visit));
    }

    /// The value on one line, without comments. Values that differ only in their layout give the same text.
    pub(crate) fn compact(&self) -> String {
        if self.opening.is_empty() {
            return self.text.clone().unwrap_or_default();
        }
        let members: Vec<String> = self.members.iter().map(|member| member.label() + &member.compact()).collect();
        format!("{}{}{}", self.opening, members.join(", "), self.closing())
    }

    /// Renders this value as the text of a file.
    pub(crate) fn file(&self) -> String {
        let mut text: String = self.comments.iter().map(|line| format!("{line}\n")).collect();
        self.write(0, &mut text);
        text + "\n"
    }

    fn write(&self, depth: usize, out: &mut String) {
        if let Some(text) = &self.text {
            return out.push_str(text);
        }
        let indent = INDENT.repeat(depth + 1);
        out.push_str(&self.opening);
        for member in &self.members {
            member.comments.iter().for_each(|comment| out.extend(["\n", &indent, comment]));
            out.extend(["\n", &indent, &member.label()]);
            member.write(depth + 1, out);
            out.extend([",", if member.mark.is_empty() { "" } else { " " }, &member.mark]);
        }
        if !self.members.is_empty() {
            out.extend(["\n", &INDENT.repeat(depth)]);
        }
        out.push(self.closing());
    }

    fn label(&self) -> String {
        if self.key.is_empty() { String::new() } else { format!("{}: ", self.key) }
    }

    fn closing(&self) -> char {
        match self.opening.chars().last() {
            Some('[') => ']',
            Some('{') => '}',
            _ => ')',
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn editing_a_value_preserves_comments_and_guess_markers() {
        let text = "// Top.\nScenario(\n    // Above.\n    a: (b: 1, c: \"x // y\"), // guess\n    d: [1,  2],\n)\n";
        let mut root = Item::parse(&Source::new("", text)).unwrap();
        assert_eq!(root.file(), text);
        assert!(root.at(&["a", "c"]).unwrap().is_guess() && !root.get("d").unwrap().has_guess());
        root.at_mut(&["a"]).unwrap().set("b", Item::new("2"));
        let edited = "    a: (\n        b: 2,\n        c: \"x // y\", // guess\n    ),\n";
        assert_eq!(root.file(), format!("// Top.\nScenario(\n    // Above.\n{edited}    d: [1,  2],\n)\n"));
    }
}
