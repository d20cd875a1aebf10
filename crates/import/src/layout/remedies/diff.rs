//! Unified diffs: with context for a patch file, and redacted for everything else.
//!
//! Any text that an edit leaves alone can be a secret. A redacted diff therefore has no context lines, and has `...` for
//! the unchanged parts of a changed line, such as a comment or the rest of a map in flow style. It shows only what the
//! edit writes, the key at which it writes, and an old value that is an amount or a keyword.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::LazyLock;

use regex_lite::Regex;
use similar::{Algorithm, DiffOp, DiffTag, TextDiff, capture_diff_slices};

use crate::field_accounting::{HIDDEN, is_amount_or_keyword};
use crate::layout::paths::{identity, parent, real, repository_of, shown};

/// The punctuation of YAML, JSON and RON that ends a word.
const PUNCTUATION: &str = "{}[](),:\"'";

/// A key at the end of a text, with the punctuation that opens its value.
static LAST_KEY: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"["']?[\w./-]+["']?:[ {\[("']*$"#).expect("the pattern is a constant"));

/// A line that has only a key, without indentation.
static TOP_LEVEL_KEY: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^[A-Za-z][\w.-]*:\r?\n$").expect("the pattern is a constant"));

/// The end of the header of the hunk that [`with_guard`] adds.
const GUARD: &str = " apply with --unidiff-zero";

/// The change of `file` from its `old` text, if it had one, as `git apply` takes it. The path counts from the root of the
/// Git repository. Outside one, it counts from the current folder if that has the file, and otherwise from `root`.
///
/// The diff can contain secrets, so it belongs only in a patch file.
pub fn file_diff(file: &Path, old: Option<&str>, new: &str, root: &Path) -> String {
    let hunks = TextDiff::from_lines(old.unwrap_or_default(), new).unified_diff().to_string();
    with_header(&hunks, file, old.is_none(), root)
}

/// Like [`file_diff`], but safe to show. `git apply --unidiff-zero` takes it, unless a part of a line is hidden.
/// A plain `git apply` refuses it, if `with_guard` finds a line for that.
pub fn redacted_file_diff(file: &Path, old: Option<&str>, new: &str, root: &Path) -> String {
    let old_text = old.unwrap_or_default();
    with_header(&with_guard(redacted_hunks(old_text, new), old_text, new), file, old.is_none(), root)
}

/// Adds a hunk that makes a plain `git apply` refuse `hunks`, which have no context.
///
/// Git takes a hunk without context for the end of the file. It therefore moves added lines there, but refuses to replace
/// any other line. The guard replaces a line before the first change, such as `metadata:` or `{`, with itself.
fn with_guard(hunks: String, old: &str, new: &str) -> String {
    let unchanged = old.split_inclusive('\n').zip(new.split_inclusive('\n')).take_while(|(old, new)| old == new);
    let lines = Vec::from_iter(unchanged.map(|(line, _)| line));
    // Text that is not indented cannot be a part of a value.
    let is_public = |line: &str| TOP_LEVEL_KEY.is_match(line) || is_layout(line) && !line.trim().is_empty();
    let key = lines.iter().position(|line| is_public(line) && !old.ends_with(line));

    match key.filter(|_| !hunks.is_empty()) {
        Some(index) => format!("@@ -{0} +{0} @@{GUARD}\n-{1}+{1}{hunks}", index + 1, lines[index]),
        None => hunks,
    }
}

/// The lines of a [redacted diff](redacted_file_diff) that are of interest to a reader.
pub fn shown_lines(diff: &str) -> Vec<&str> {
    let mut shown = Vec::new();
    let mut lines = diff.lines();
    while let Some(line) = lines.next() {
        if line.starts_with("@@") && line.ends_with(GUARD) {
            lines.nth(1);
        } else if !["diff --git", "--- ", "new file"].iter().any(|header| line.starts_with(header)) {
            shown.push(line);
        }
    }
    shown
}

fn with_header(hunks: &str, file: &Path, is_new: bool, root: &Path) -> String {
    if hunks.is_empty() {
        return String::new();
    }

    let file = identity(file);
    let mut bases = repository_of(parent(&file)).into_iter().chain([real(Path::new(".")), real(root)]);
    let name = shown(bases.find_map(|base| file.strip_prefix(base).ok()).unwrap_or(&file));
    let from = if is_new { "new file mode 100644\n--- /dev/null".to_owned() } else { format!("--- a/{name}") };
    format!("diff --git a/{name} b/{name}\n{from}\n+++ b/{name}\n{hunks}")
}

/// A run of tokens, such as lines, that either are the same in the old and the new text, or differ.
struct Run<'a> {
    is_equal: bool,
    old: &'a [&'a str],
    new: &'a [&'a str],
}

/// Divides two texts into runs that are equal and differ in turn.
fn runs<'a>(mut old: &'a [&'a str], mut new: &'a [&'a str]) -> Vec<Run<'a>> {
    let is_equal = |operation: &DiffOp| operation.tag() == DiffTag::Equal;

    let mut runs = Vec::new();
    for operations in capture_diff_slices(Algorithm::Myers, old, new).chunk_by(|a, b| is_equal(a) == is_equal(b)) {
        let (old_run, old_rest) = old.split_at(operations.iter().map(|operation| operation.old_range().len()).sum());
        let (new_run, new_rest) = new.split_at(operations.iter().map(|operation| operation.new_range().len()).sum());
        runs.push(Run { is_equal: is_equal(&operations[0]), old: old_run, new: new_run });
        old = old_rest;
        new = new_rest;
    }
    runs
}

/// The hunks of a redacted diff from `old` to `new`.
pub(super) fn redacted_hunks(old: &str, new: &str) -> String {
    let [old, new] = [old, new].map(|text| Vec::from_iter(text.split_inclusive('\n')));
    let lines = runs(&old, &new);

    let changed = lines.iter().filter(|run| !run.is_equal);
    let words = Vec::from_iter(changed.map(|run| [run.old, run.new].map(tokens)));
    let edits = Vec::from_iter(words.iter().map(|[old, new]| runs(old, new)));

    // A diff can take an unchanged word for removed and added again, even in two different hunks.
    let replaced = edits.iter().flatten().filter(|run| !run.is_equal).flat_map(|run| run.old.iter().copied());
    let private = BTreeSet::from_iter(replaced.filter(|token| !is_layout(token) && !is_amount_or_keyword(token)));
    let mut sides = edits.iter().map(|edit| redacted(edit, &private));

    let mut hunks = String::new();
    let mut old_before = 0;
    let mut new_before = 0;
    for run in &lines {
        if !run.is_equal {
            let [removed, added] = sides.next().expect("each hunk has an edit");
            hunks += &format!("@@ -{} +{} @@\n", range(old_before, run.old.len()), range(new_before, run.new.len()));
            hunks.extend(removed.split_inclusive('\n').map(|line| signed('-', line)));
            hunks.extend(added.split_inclusive('\n').map(|line| signed('+', line)));
        }
        old_before += run.old.len();
        new_before += run.new.len();
    }
    hunks
}

/// The range in a hunk's header of `count` lines that come after `before` others.
fn range(before: usize, count: usize) -> String {
    match count {
        0 => format!("{before},0"),
        1 => (before + 1).to_string(),
        _ => format!("{},{count}", before + 1),
    }
}

fn signed(sign: char, line: &str) -> String {
    let ending = if line.ends_with('\n') { "" } else { "\n\\ No newline at end of file\n" };
    format!("{sign}{line}{ending}")
}

/// The old and the new lines of a hunk, without their unchanged text and the `private` words.
fn redacted(edit: &[Run<'_>], private: &BTreeSet<&str>) -> [String; 2] {
    let mut old = String::new();
    let mut new = String::new();
    for (index, run) in edit.iter().enumerate() {
        if run.is_equal {
            // A word before a colon at the end of a line can be a part of a value.
            let next = edit[index + 1..].iter().flat_map(|run| run.old).next();
            let is_within_line = next.is_some_and(|token| !["\r", "\n"].contains(token));

            let text = run.old.concat();
            let key = LAST_KEY.find(&text).filter(|_| is_within_line).map_or("", |found| found.as_str());
            let shown = hidden(&text[..text.len() - key.len()]) + key;
            append(&mut old, &shown);
            append(&mut new, &shown);
        } else {
            for (side, tokens) in [(&mut old, run.old), (&mut new, run.new)] {
                for token in tokens {
                    append(side, if private.contains(token) { HIDDEN } else { token });
                }
            }
        }
    }
    [old, new]
}

/// Adds `more` to `text`, with one `...` where two would meet.
fn append(text: &mut String, more: &str) {
    let rest = more.strip_prefix(HIDDEN).filter(|_| text.ends_with(HIDDEN));
    text.push_str(rest.unwrap_or(more));
}

/// Splits `lines` into words, and single characters between them.
fn tokens<'a>(lines: &[&'a str]) -> Vec<&'a str> {
    let mut tokens = Vec::new();
    for line in lines {
        let mut start = 0;
        for (at, separator) in line.match_indices(is_separator) {
            tokens.extend([&line[start..at], separator]);
            start = at + separator.len();
        }
        tokens.push(&line[start..]);
    }

    tokens.retain(|token| !token.is_empty());
    tokens
}

fn is_separator(letter: char) -> bool {
    letter.is_whitespace() || PUNCTUATION.contains(letter)
}

/// Whether `text` has only blanks, punctuation and the dashes of lists.
fn is_layout(text: &str) -> bool {
    text.chars().all(|letter| is_separator(letter) || letter == '-')
}

/// `text` with `...` for the content of each line that is more than layout.
fn hidden(text: &str) -> String {
    let mut shown = String::new();
    for line in text.split_inclusive('\n') {
        if is_layout(line) {
            shown += line;
        } else {
            let start = line.len() - line.trim_start().len();
            shown.extend([&line[..start], HIDDEN, &line[line.trim_end().len()..]]);
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::redacted_hunks;

    #[test]
    fn a_redacted_diff_has_no_context() {
        let old = "key: HUSHED\nreplicas: 1\nenv:\n  A: HUSHED\n";
        let new = "key: HUSHED\nreplicas: 2\nenv:\n  A: HUSHED\nrestart: always\nb: {c: 1}\n";
        let hunks = "@@ -2 +2 @@\n-replicas: 1\n+replicas: 2\n@@ -4,0 +5,2 @@\n+restart: always\n+b: {c: 1}\n";
        assert_eq!(redacted_hunks(old, new), hunks);
        assert_eq!(redacted_hunks("", "a: b\n"), "@@ -0,0 +1 @@\n+a: b\n");
        assert_eq!(redacted_hunks(old, old), "");
    }

    #[test]
    fn a_redacted_diff_hides_the_rest_of_a_changed_line() {
        for (old, new, removed, added) in [
            ("  n: 1 # HUSHED\r", "  n: 2 # HUSHED\r", "  n: 1 ...\r", "  n: 2 ...\r"),
            ("{a: HUSHED, n: 1, b: 7}", "{a: HUSHED, n: 2, b: 7}", "... n: 1...", "... n: 2..."),
            (r#"{"a":"HUSHED","n":1}"#, r#"{"a":"HUSHED","n":2}"#, r#"..."n":1}"#, r#"..."n":2}"#),
            ("{a: 1, b: HUSHED, c: 1}", "{a: 2, b: HUSHED, c: 2}", "{a: 1... c: 1}", "{a: 2... c: 2}"),
            ("web: {a: web}", "web: {n: 2, a: web}", "web: {...", "web: {n: 2, ..."),
            ("n: HUSHED", "n: 2", "n: ...", "n: 2"),
        ] {
            let hunks = redacted_hunks(&format!("{old}\n"), &format!("{new}\n"));
            assert_eq!(hunks, format!("@@ -1 +1 @@\n-{removed}\n+{added}\n"));
        }
    }

    #[test]
    fn a_redacted_diff_hides_a_value_that_seems_to_have_moved() {
        for (old, new) in [
            ("n: 1 #HUSHED\n", "n: 2 #HUSHED\nm: 1 x\n"),
            ("{a: HUSHED}\nb\nc\n", "x\nb\nc\n{a: HUSHED, n: 2}\nb\nc\n"),
            ("[1, 1, 1, HUSHED]\n", "[HUSHED, 1, 1, 1]\n"),
        ] {
            let hunks = redacted_hunks(old, new);
            assert!(hunks.contains("...") && !hunks.contains("HUSHED"), "{hunks}");
        }
    }

    #[test]
    fn a_redacted_diff_hides_a_last_line_that_only_gains_its_newline() {
        for last in ["  A: HUSHED", "  - 'HUSHED:'"] {
            let hunks = redacted_hunks(&format!("env:\n{last}"), &format!("env:\n{last}\nrestart: always\n"));
            assert_eq!(hunks, "@@ -2 +2,2 @@\n-  ...\n\\ No newline at end of file\n+  ...\n+restart: always\n");
        }
    }
}
