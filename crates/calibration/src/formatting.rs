//! Formats numbers for scenarios and messages.

/// The maximum number of names that a message lists.
const LISTED_MAX: usize = 5;

/// A number rounded to `digits` significant digits.
pub(crate) fn significant(number: f64, digits: i32) -> f64 {
    if number == 0.0 || !number.is_finite() {
        return 0.0;
    }
    let places = digits - 1 - libm::floor(libm::log10(number.abs())) as i32;
    // Multiply or divide by a power of ten of at least 1. Unlike 0.1 or 0.01, such a power is exact in binary, so the
    // result prints without stray digits.
    let unit = libm::pow(10.0, f64::from(places.abs()));
    if places >= 0 { (number * unit).round() / unit } else { (number / unit).round() * unit }
}

/// Formats a duration for a scenario file, with three significant digits and a minimum of 1us.
pub(crate) fn duration(seconds: f64) -> String {
    let seconds = significant(seconds.max(1e-6), 3);
    let units = [(1.0, "s"), (1e-3, "ms")];
    let (unit, name) = units.into_iter().find(|(unit, _)| seconds >= *unit).unwrap_or((1e-6, "us"));
    format!("{}{name}", significant(seconds / unit, 3))
}

/// Formats a duration for a message.
pub(crate) fn time(seconds: f64) -> String {
    match seconds < 1.0 {
        true => format!("{} ms", significant(seconds * 1e3, 3)),
        false => format!("{} s", significant(seconds, 3)),
    }
}

/// A whole number with thousands separators.
pub(crate) fn count(number: f64) -> String {
    sim_core::digits::grouped(number.round_ties_even() as u64)
}

/// Formats a count with its noun in the singular or plural, such as "1 call" or "2 calls".
pub(crate) fn counted(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(number as f64), if number == 1 { "" } else { "s" })
}

pub(crate) fn percent(share: f64) -> String {
    format!("{}%", significant(share * 100.0, 2))
}

/// Joins the first few names with commas, followed by "and N more" for the rest.
pub(crate) fn listed(names: impl IntoIterator<Item = String>) -> String {
    let names: Vec<String> = names.into_iter().collect();
    let first = names[..names.len().min(LISTED_MAX)].join(", ");
    match names.len().saturating_sub(LISTED_MAX) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatting_rounds_to_three_significant_digits_and_groups_thousands() {
        assert_eq!([0.000_251_49, 0.012_345, 0.9996, 1_234.5].map(duration), ["251us", "12.3ms", "1s", "1230s"]);
        assert_eq!(
            [96.276, 1_234_567.0, 0.001_234_5].map(|number| significant(number, 3)),
            [96.3, 1_230_000.0, 0.001_23]
        );
        assert_eq!([7.0, 1_000.0, 1_234_567.4].map(count), ["7", "1,000", "1,234,567"]);
    }
}
