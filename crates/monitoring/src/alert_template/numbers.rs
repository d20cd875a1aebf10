//! Formats numbers as Go and Prometheus' `humanize` functions do.

use crate::promql::format_number;

/// Go's `%g` with this many significant digits, or with as many as are needed: `1.235e+08`, `0.12`.
pub(super) fn general(value: f64, digits: Option<usize>) -> String {
    if !value.is_finite() {
        return format_number(value);
    }
    let scientific = digits.map_or_else(|| format!("{value:e}"), |digits| format!("{value:.*e}", digits - 1));
    let (mantissa, exponent) = scientific.split_once('e').expect("scientific notation has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    let short = |text: &str| {
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }.to_owned()
    };
    if exponent < -4 || exponent >= digits.map_or(21, |digits| digits as i32) {
        let sign = if exponent < 0 { '-' } else { '+' };
        return format!("{}e{sign}{:02}", short(mantissa), exponent.abs());
    }
    match digits {
        Some(digits) => short(&format!("{value:.*}", (digits as i32 - 1 - exponent) as usize)),
        None => value.to_string(),
    }
}

/// Divides a value by `base` until it is below `base`, and appends the matching unit prefix, such as `k` or `Mi`.
/// Values below 1 get a prefix such as `m` only if `base` is 1,000.
pub(super) fn humanize(mut value: f64, base: f64, prefixes: [&str; 9]) -> String {
    if value == 0.0 || !value.is_finite() {
        return general(value, Some(4));
    }
    if value.abs() < 1.0 && base == 1000.0 {
        return small(value);
    }
    let mut prefixes = prefixes.into_iter().peekable();
    let mut prefix = prefixes.next().unwrap_or_default();
    while value.abs() >= base && prefixes.peek().is_some() {
        value /= base;
        prefix = prefixes.next().unwrap_or_default();
    }
    general(value, Some(4)) + prefix
}

/// Formats a value below 1 with the prefix for thousandths, millionths and so on.
fn small(mut value: f64) -> String {
    let mut prefix = "";
    for next in ["m", "u", "n", "p", "f", "a", "z", "y"] {
        if value.abs() >= 1.0 {
            break;
        }
        value *= 1000.0;
        prefix = next;
    }
    general(value, Some(4)) + prefix
}

/// Formats seconds as Prometheus' `humanizeDuration` does, such as `1d 2h 3m 4s`.
pub(super) fn duration(seconds: f64) -> String {
    if !seconds.is_finite() {
        return format_number(seconds);
    }
    if seconds == 0.0 || seconds.abs() < 1.0 {
        return if seconds == 0.0 { "0".to_owned() } else { small(seconds) } + "s";
    }
    if seconds.abs() < 60.0 {
        return general(seconds, Some(4)) + "s";
    }
    let whole = seconds.abs() as u64;
    let parts = [(whole / 86_400, 'd'), (whole / 3_600 % 24, 'h'), (whole / 60 % 60, 'm'), (whole % 60, 's')];
    let parts = parts.iter().skip_while(|(count, _)| *count == 0).map(|(count, unit)| format!("{count}{unit}"));
    let sign = if seconds < 0.0 { "-" } else { "" };
    format!("{sign}{}", parts.collect::<Vec<_>>().join(" "))
}
