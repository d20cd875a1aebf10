//! Parses numbers as spreadsheets write them, with thousands separators and a decimal point or comma.

/// The decimal separator of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decimal {
    /// As in `1,234.5`.
    Point,
    /// As in `1.234,5`.
    Comma,
    /// No cell reveals the separator, so `1,234` is ambiguous.
    Unknown,
}

/// Why a cell is not a number.
#[derive(Debug, PartialEq, Eq)]
pub enum NotNumber {
    /// The cell has other text.
    Text,
    /// The value depends on the decimal separator, which is unknown.
    Ambiguous,
}

impl Decimal {
    /// The decimal separator that a cell implies, if it is an unambiguous number.
    pub fn shown_by(cell: &str) -> Option<Decimal> {
        let digits = split_unit(cell).0;
        match (parse(digits, Decimal::Point), parse(digits, Decimal::Comma)) {
            (Some(_), None) => Some(Decimal::Point),
            (None, Some(_)) => Some(Decimal::Comma),
            _ => None,
        }
    }
}

/// Parses the number at the start of a CSV cell, and returns it with the unit text that follows.
pub fn number(cell: &str, decimal: Decimal) -> Result<(f64, &str), NotNumber> {
    let (digits, unit) = split_unit(cell);
    let value = match (decimal, parse(digits, Decimal::Point), parse(digits, Decimal::Comma)) {
        (Decimal::Unknown, Some(point), Some(comma)) if point != comma => return Err(NotNumber::Ambiguous),
        (Decimal::Comma, _, value) | (_, value, _) => value,
    };
    Ok((value.ok_or(NotNumber::Text)?, unit))
}

fn split_unit(cell: &str) -> (&str, &str) {
    let (digits, unit) = cell.split_at(cell.rfind(|c: char| c.is_ascii_digit() || c == '.').map_or(0, |at| at + 1));
    (digits, unit.trim())
}

/// Parses a number with `decimal` as its decimal separator. Other separators must group thousands.
fn parse(digits: &str, decimal: Decimal) -> Option<f64> {
    let (separator, grouping) = if decimal == Decimal::Comma { (',', '.') } else { ('.', ',') };
    let (whole, fraction) = digits.split_once(separator).map_or((digits, None), |(whole, rest)| (whole, Some(rest)));
    let groups: Vec<&str> = whole.split([grouping, ' ', '\'', '\u{a0}', '\u{202f}']).collect();
    let first = groups[0].trim_start_matches(['-', '+']);
    let is_grouped =
        (1..=3).contains(&first.len()) && !first.starts_with('0') && groups[1..].iter().all(|group| group.len() == 3);
    let text = fraction.map_or_else(|| groups.concat(), |fraction| format!("{}.{fraction}", groups.concat()));
    text.parse().ok().filter(|value: &f64| value.is_finite() && (groups.len() == 1 || is_grouped))
}
