//! The parts of GitHub-flavoured Markdown that the reference pages use.

/// A table, followed by a blank line. Columns whose cells are all empty are omitted.
pub(super) fn table(header: &[&str], rows: &[Vec<String>]) -> String {
    let columns: Vec<usize> = (0..header.len()).filter(|at| rows.iter().any(|row| !row[*at].is_empty())).collect();
    let line = |cell: &dyn Fn(usize) -> String| {
        format!("| {} |\n", columns.iter().map(|at| cell(*at)).collect::<Vec<_>>().join(" | "))
    };
    let mut text = line(&|at| header[at].to_owned()) + &line(&|_| "---".to_owned());
    for row in rows {
        // Escape every pipe, because it would end the table cell even inside a code span.
        text.push_str(&line(&|at| row[at].replace('|', "\\|")));
    }
    text + "\n"
}

/// A code span.
pub(super) fn code(text: &str) -> String {
    format!("`{text}`")
}

/// A paragraph followed by a blank line, or nothing if `text` is empty.
pub(super) fn paragraph(text: &str) -> String {
    if text.is_empty() { String::new() } else { escape(text) + "\n\n" }
}

/// Joins `text` into one line, and escapes Markdown's special characters outside code spans.
pub(super) fn escape(text: &str) -> String {
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let part = |(index, part): (usize, &str)| match index % 2 {
        0 => part.replace('<', "\\<").replace('*', "\\*").replace('$', "\\$"),
        _ => part.to_owned(),
    };
    line.split('`').enumerate().map(part).collect::<Vec<_>>().join("`")
}

/// The anchor that GitHub gives a heading.
pub(super) fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(|c: char| !c.is_alphanumeric() && !" -_".contains(c), "").replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_escape_pipes_and_omit_empty_columns() {
        let rows = [vec![code("N|auto"), String::new(), escape("a < b,\n`a < b`")]];
        assert_eq!(table(&["A", "B", "C"], &rows), "| A | C |\n| --- | --- |\n| `N\\|auto` | a \\< b, `a < b` |\n\n");
    }

    #[test]
    fn anchors_have_no_punctuation() {
        assert_eq!(anchor("Step (Canary.steps)"), "step-canarysteps");
    }
}
