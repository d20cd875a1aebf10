//! Parses the dates and times of logs, exports and spreadsheets. A time without a zone is taken as UTC.
//!
//! Examples are `2020-11-25T21:26:18.409Z`, `10/Oct/2000:13:55:36 -0700`, `13.01.2026 09:30` and `1/13/26 1:00 PM`.

use jiff::civil::{Date, date};

const EPOCH: Date = date(1970, 1, 1);
const MONTHS: [&[u8]; 12] =
    [b"Jan", b"Feb", b"Mar", b"Apr", b"May", b"Jun", b"Jul", b"Aug", b"Sep", b"Oct", b"Nov", b"Dec"];

/// How to read a date such as `01/02/2026`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DayOrder {
    MonthFirst,
    DayFirst,
    /// Such a date is refused.
    Unknown,
}

/// A date with a time of day.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// The whole seconds since 1970.
    seconds: i64,
    nanos: u32,
    /// Whether the text names a zone or an offset.
    pub has_zone: bool,
}

impl Moment {
    /// Parses a date with a time of day.
    pub fn parse(text: &str, order: DayOrder) -> Option<Moment> {
        let mut rest = Cursor(text.trim().as_bytes());
        let date = rest.date(order)?;
        rest.skip(b",");
        rest.skip(b"Tt _:")?;
        rest.0 = rest.0.trim_ascii_start();

        let mut hour = rest.number(2)?;
        rest.skip(b":")?;
        let minute = rest.number(2)?;
        let second = if rest.skip(b":").is_some() { rest.number(2)? } else { 0 };
        let nanos = if rest.skip(b".,").is_some() { rest.nanos() } else { 0 };
        if hour > 24 || minute > 59 || second > 60 {
            return None;
        }

        // Browsers put a narrow no-break space before "AM".
        let mut zone = str::from_utf8(rest.0).ok()?.trim().as_bytes();
        if let [half @ (b'A' | b'a' | b'P' | b'p'), b'M' | b'm', after @ ..] = zone {
            hour = hour % 12 + if half.eq_ignore_ascii_case(&b'P') { 12 } else { 0 };
            zone = after.trim_ascii();
        }

        let seconds = date.duration_since(EPOCH).as_secs() + hour * 3_600 + minute * 60 + second - offset(zone)?;
        Some(Moment { seconds, nanos, has_zone: !zone.is_empty() })
    }

    /// The seconds since 1970.
    pub fn as_secs_f64(self) -> f64 {
        self.seconds as f64 + f64::from(self.nanos) / 1e9
    }

    /// The nanoseconds since 1970.
    pub fn as_nanos(self) -> i128 {
        i128::from(self.seconds) * 1_000_000_000 + i128::from(self.nanos)
    }
}

/// The seconds since 1970 of a date that needs no [`DayOrder`], or of a number as [`from_epoch`] reads it.
pub fn parse(text: &str) -> Option<f64> {
    parse_date(text).or_else(|| from_epoch(text.trim().parse().ok()?))
}

/// The seconds since 1970 of a date that needs no [`DayOrder`].
pub fn parse_date(text: &str) -> Option<f64> {
    Moment::parse(text, DayOrder::Unknown).map(Moment::as_secs_f64)
}

/// Converts a Unix timestamp in s, ms, µs or ns to seconds. The unit is inferred from the magnitude, which works for
/// dates from 1973 to 5138.
pub fn from_epoch(mut number: f64) -> Option<f64> {
    for _ in 0..3 {
        if number >= 1e11 {
            number /= 1e3;
        }
    }
    (0.0..1e11).contains(&number).then_some(number)
}

/// The seconds by which a zone is ahead of UTC. A zone name after the offset, as Go writes it, is ignored.
fn offset(zone: &[u8]) -> Option<i64> {
    if [&b""[..], b"Z", b"UTC", b"GMT"].iter().any(|name| zone.eq_ignore_ascii_case(name)) {
        return Some(0);
    }

    let mut rest = Cursor(zone);
    let sign = if rest.skip(b"+-")? == b'-' { -1 } else { 1 };
    let (hours, minutes) = match rest.digits(4) {
        hours @ ([_] | [_, _]) => (value(hours), if rest.skip(b":").is_some() { rest.number(2)? } else { 0 }),
        [] => return None,
        both => (value(both) / 100, value(both) % 100),
    };
    matches!(rest.0, [] | [b' ', ..]).then_some(sign * (hours * 3_600 + minutes * 60))
}

fn value(digits: &[u8]) -> i64 {
    digits.iter().fold(0, |sum, digit| sum * 10 + i64::from(digit - b'0'))
}

/// The text that has not been read yet.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    /// Reads the next byte if it is one of `wanted`.
    fn skip(&mut self, wanted: &[u8]) -> Option<u8> {
        let (next, rest) = self.0.split_first().filter(|(next, _)| wanted.contains(next))?;
        self.0 = rest;
        Some(*next)
    }

    /// Reads up to `most` digits.
    fn digits(&mut self, most: usize) -> &'a [u8] {
        let count = self.0.iter().take(most).take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.0.split_at(count);
        self.0 = rest;
        digits
    }

    fn number(&mut self, digits_max: usize) -> Option<i64> {
        let digits = self.digits(digits_max);
        (!digits.is_empty()).then(|| value(digits))
    }

    /// Reads the decimals of a second.
    fn nanos(&mut self) -> u32 {
        let digits = self.digits(9);
        self.digits(usize::MAX);
        value(digits) as u32 * 10_u32.pow(9 - digits.len() as u32)
    }

    fn date(&mut self, order: DayOrder) -> Option<Date> {
        let first = self.number(4)?;
        let separator = self.skip(b"-/.")?;
        let named_month = MONTHS.iter().position(|name| self.0.starts_with(name));
        let second = match named_month {
            Some(index) => {
                self.0 = &self.0[3..];
                index as i64 + 1
            }
            None => self.number(2)?,
        };
        self.skip(b"-/.")?;
        let third = self.number(4)?;

        let (year, month, day) = match order {
            _ if first > 31 => (first, second, third),
            _ if named_month.is_some() || separator == b'.' => (third, second, first),
            DayOrder::DayFirst => (third, second, first),
            DayOrder::MonthFirst => (third, first, second),
            DayOrder::Unknown => return None,
        };
        let year = if year < 100 { year + 2000 } else { year };
        Date::new(year as i16, month.try_into().ok()?, day.try_into().ok()?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::{DayOrder, Moment, parse};

    #[test]
    fn dates_and_epochs_are_parsed() {
        for (text, expected) in [
            ("01/Jan/1970:00:00:00 +0000", 0.0),
            ("10/Oct/2000:13:55:36 -0700", 971_211_336.0),
            ("10/Oct/2000:20:55:36.500", 971_211_336.5),
            ("2000-10-10T20:55:36Z", 971_211_336.0),
            ("2000-10-10T22:25:36.250+01:30", 971_211_336.25),
            ("2000-10-10 22:55:36,25 +0200 CEST", 971_211_336.25),
            ("2024/02/29 12:00:00", 1_709_208_000.0),
            ("1646861401.5", 1_646_861_401.5),
            ("1646861401500", 1_646_861_401.5),
            ("1646861401500000", 1_646_861_401.5),
            ("1646861401500000000", 1_646_861_401.5),
        ] {
            assert_eq!(parse(text), Some(expected), "{text}");
        }
        assert_eq!(parse("2023-02-29T12:00:00Z"), None);
        for text in ["", "today", "10/Okt/2000:13:55:36", "2000-10-10", "2000-13-10T00:00:00Z", "é/é", "NaN", "-1"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn the_dates_of_spreadsheets_are_parsed() {
        let expected = parse("2026-01-13T13:05:00Z");
        for (text, order) in [
            ("01/13/2026 01:05:00 PM", DayOrder::MonthFirst),
            ("1/13/26, 1:05 pm", DayOrder::MonthFirst),
            ("13/01/2026 13:05", DayOrder::DayFirst),
            ("13.01.2026 13:05", DayOrder::MonthFirst),
            ("2026-01-13 15:05+2", DayOrder::Unknown),
        ] {
            assert_eq!(Moment::parse(text, order).map(Moment::as_secs_f64), expected, "{text}");
        }
        assert_eq!(parse("01/02/2026 13:05"), None);
        assert_eq!(Moment::parse("13/01/2026 13:05", DayOrder::MonthFirst), None);
    }
}
