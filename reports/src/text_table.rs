//! Aligns a small table for the terminal.

/// Aligns the cells of a table. A table without rows has no lines.
pub fn aligned(header: Vec<String>, rows: Vec<Vec<String>>) -> Vec<String> {
    let lines: Vec<Vec<String>> = std::iter::once(header).chain(rows).collect();
    let width = |column: usize| lines.iter().map(|line| line[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..lines[0].len()).map(width).collect();
    let aligned = |line: &Vec<String>| {
        let values = line.iter().zip(&widths).skip(1).map(|(cell, width)| format!("  {cell:>width$}"));
        std::iter::once(format!("{:1$}", line[0], widths[0])).chain(values).collect()
    };
    lines.iter().filter(|_| lines.len() > 1).map(aligned).collect()
}
