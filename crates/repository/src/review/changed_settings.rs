//! Lists the changed lines of `gameday.ron` and of files of assumptions, without what could be a secret.
//!
//! Comments are hidden, and so is each value of `gameday.ron` that is not known to be a name, a path or a reason.

use std::ops::Range;

use gameday_syntax::outline::{Body, Group, Kind, Node, Outline};
use gameday_syntax::scan::comment_len;
use import::layout::targets::{is_program_name, redacted_assignment};
use similar::{Algorithm, ChangeTag, capture_diff_slices};

const HIDDEN: &str = "...";

/// The lines that differ between the texts `old` and `new`, each with `-` or `+`.
pub(super) fn changed_lines(old: &str, new: &str) -> Vec<String> {
    let [old_lines, new_lines] = [old, new].map(|text| Vec::from_iter(text.split_inclusive('\n')));
    let redacted = [old, new].map(redacted);
    let [old_shown, new_shown] = redacted.each_ref().map(|text| Vec::from_iter(text.split('\n')));

    // The original lines are compared, so that a change of a hidden value is listed too.
    let operations = capture_diff_slices(Algorithm::Myers, &old_lines, &new_lines);
    let changes = operations.iter().flat_map(|operation| operation.iter_changes(&old_shown, &new_shown));
    let changes = changes.filter(|change| change.tag() != ChangeTag::Equal);
    changes.map(|change| format!("{}{}", change.tag(), change.value().trim_end())).collect()
}

/// `text` with the same number of lines, and nothing that could be a secret.
fn redacted(text: &str) -> String {
    // `assume` can name any file, such as `.env`.
    let outline = Outline::parse(text).ok();
    let is_struct =
        |outline: &Outline<'_>| matches!(&outline.root.kind, Kind::Group(Group { body: Body::Struct(_), .. }));
    let Some(outline) = outline.filter(is_struct) else { return hidden(text) };

    let is_assumptions = outline.name() == "Assumptions";
    let mut redactor = Redactor { text, is_assumptions, copied: 0, shown: String::new() };
    redactor.value(&outline.root, &[]);
    redactor.copy_layout(text.len());
    redactor.shown
}

fn hidden(text: &str) -> String {
    vec![HIDDEN; text.split('\n').count()].join("\n")
}

struct Redactor<'a> {
    text: &'a str,
    /// Whether the text is a file of assumptions, whose values are inputs of the simulation.
    is_assumptions: bool,
    /// The number of bytes of `text` that `shown` covers.
    copied: usize,
    shown: String,
}

impl Redactor<'_> {
    /// Adds `node`, whose `path` has the keys that lead to it, and an empty one for each list.
    fn value(&mut self, node: &Node, path: &[&str]) {
        let Kind::Group(group) = &node.kind else {
            let shown = self.scalar(&self.text[node.span.clone()], path);
            return self.replace(&node.span, &shown);
        };

        match &group.body {
            Body::Struct(entries) | Body::Map(entries) => {
                for entry in entries {
                    self.replace(&entry.key, &self.text[entry.key.clone()]);
                    self.value(&entry.value, &[path, &[entry.name.as_str()]].concat());
                }
            }
            Body::Tuple(items) | Body::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    let is_program = index == 0 && matches!(path, ["targets", _, "render"]);
                    self.value(item, &[path, &[if is_program { "program" } else { "" }]].concat());
                }
            }
        }
    }

    fn scalar(&self, written: &str, path: &[&str]) -> String {
        match path {
            _ if self.is_assumptions => written.to_owned(),
            ["assume" | "ignore" | "watch" | "accepted", ..]
            | ["targets", _, "paths" | "values" | "env_files" | "assume" | "profiles", ..]
            | ["targets", _, "release" | "namespace" | "api_versions", ..] => written.to_owned(),
            ["targets", _, "render", "program"] if is_program_name(written.trim_matches('"')) => written.to_owned(),
            ["targets", _, "set", ""] if !written.contains('\n') => {
                format!("\"{}\"", redacted_assignment(written.trim_matches('"')))
            }
            _ => hidden(written),
        }
    }

    /// Adds the text before `span`, and then `shown` in place of it.
    fn replace(&mut self, span: &Range<usize>, shown: &str) {
        self.copy_layout(span.start);
        self.shown += shown;
        self.copied = span.end;
    }

    /// Adds the text up to `end`, which has no key or value, and hides its comments.
    fn copy_layout(&mut self, end: usize) {
        let mut rest = &self.text[self.copied..end];
        while let Some(start) = ["//", "/*"].iter().filter_map(|opening| rest.find(opening)).min() {
            let (comment, after) = rest[start..].split_at(comment_len(&rest[start..]));
            let (opening, closing) = if comment.starts_with("//") { ("//", "") } else { ("/*", " */") };
            self.shown += &format!("{}{opening} {}{closing}", &rest[..start], hidden(comment));
            rest = after;
        }
        self.shown += rest;
        self.copied = end;
    }
}
