//! Parses the units and dates in the cells of a CSV file, as spreadsheets and Grafana write them.

use gameday_files::dates::{DayOrder, Moment};

/// Parses a Grafana unit such as `K req/s`. Returns its multiplier and, for a rate, its period in seconds.
pub(super) fn unit(text: &str) -> Option<(f64, Option<f64>)> {
    let factors = [("K", 1e3), ("k", 1e3), ("Mil", 1e6), ("M", 1e6)];
    let scaled = factors.iter().find_map(|(prefix, factor)| Some((*factor, text.strip_prefix(prefix)?.trim())));
    match scaled.unwrap_or((1.0, text)) {
        (factor, "") => Some((factor, None)),
        (factor, rate) => Some((factor, Some(period(rate)?))),
    }
}

/// The period of a rate in seconds (60 for `rpm`), if the unit or column name denotes a rate.
pub(super) fn period(name: &str) -> Option<f64> {
    let name = name.to_ascii_lowercase().replace([' ', '-'], "_");
    let ends = |endings: &[&str]| endings.iter().any(|ending| name.trim_end_matches([')', ']']).ends_with(ending));
    if ends(&["/m", "/min", "rpm", "per_min", "per_minute"]) {
        return Some(60.0);
    }
    let is_rate = ends(&["/s", "/sec", "rps", "qps", "reqps", "per_s", "per_sec", "per_second"]);
    (is_rate || name.contains("rate(")).then_some(1.0)
}

/// The unit of a rate with this [`period`].
pub(super) fn rate_unit(period: f64) -> &'static str {
    if period == 60.0 { "req/min" } else { "req/s" }
}

/// The nanoseconds since 1970 of a date with a time of day, or of a Unix time in seconds or milliseconds.
pub(super) fn timestamp(cell: &str, order: DayOrder) -> Option<i128> {
    if let Ok(unix) = cell.parse::<f64>() {
        // Tell seconds from milliseconds by magnitude: 10 digits are seconds, and 13 are milliseconds. Both cover the
        // years 2001 to 2286. Reject smaller numbers, which are elapsed times without a unit.
        let micros = [(1e9, 1e6), (1e12, 1e3)].iter().find(|(from, _)| (*from..from * 10.0).contains(&unix))?.1;
        return Some((unix * micros).round() as i128 * 1_000);
    }
    Moment::parse(cell, order).map(Moment::as_nanos)
}
