//! Converts Unix times to UTC date components for PromQL functions such as `month()` and `year()`.

use jiff::Span;
use jiff::civil::Date;

/// The Gregorian calendar repeats itself after this many days, which are 400 years.
const CYCLE_DAYS: i64 = 146_097;
/// Date functions return NaN for times more than this many seconds (about 300,000 years) from 1970.
const SECONDS_MAX: f64 = 1e13;

/// The equivalent date in the 400-year cycle that begins in 1970, and the number of years to add to get the real date.
/// PromQL accepts times far beyond the year 9999, which is jiff's limit.
fn date(seconds: f64) -> Option<(Date, i64)> {
    if !seconds.is_finite() || seconds.abs() > SECONDS_MAX {
        return None;
    }
    let days = (seconds / 86_400.0).floor() as i64;
    let date = Date::constant(1970, 1, 1).checked_add(Span::new().days(days.rem_euclid(CYCLE_DAYS))).ok()?;
    Some((date, 400 * days.div_euclid(CYCLE_DAYS)))
}

/// Extracts a date component other than the year, such as the month, from a Unix time. Returns NaN if the time is not
/// finite or is out of range.
pub(super) fn part(seconds: f64, part: fn(Date) -> i16) -> f64 {
    date(seconds).map_or(f64::NAN, |(date, _)| part(date).into())
}

/// Returns the UTC year of a Unix time, or NaN if the time is not finite or is out of range.
pub(super) fn year(seconds: f64) -> f64 {
    date(seconds).map_or(f64::NAN, |(date, years)| (i64::from(date.year()) + years) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn date_components_are_correct_beyond_the_year_9999() {
        let ymd = |time| [year(time), part(time, |date| date.month().into()), part(time, |date| date.day().into())];
        // From GNU date: `date -u -d @SECONDS`.
        assert_eq!(ymd(-1.0), [1969.0, 12.0, 31.0]);
        assert_eq!(ymd(951_782_400.0), [2000.0, 2.0, 29.0]);
        assert_eq!(ymd(253_402_300_800.0), [10_000.0, 1.0, 1.0]);
        assert_eq!(ymd(1e12), [33_658.0, 9.0, 27.0]);
        assert_eq!(ymd(-1e12), [-29_719.0, 4.0, 5.0]);
        assert!([f64::NAN, f64::INFINITY, 1e300].iter().all(|time| year(*time).is_nan()));
    }
}
