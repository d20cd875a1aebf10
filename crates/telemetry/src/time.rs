//! Parses timestamps to seconds since 1970: `10/Oct/2000:13:55:36 -0700`, `2020-11-25T21:26:18.409Z`, or a number of
//! seconds, milliseconds, microseconds or nanoseconds. A time without a zone is taken as UTC.

use jiff::civil::{Date, date};

const EPOCH: Date = date(1970, 1, 1);
const MONTHS: [&[u8]; 12] =
    [b"Jan", b"Feb", b"Mar", b"Apr", b"May", b"Jun", b"Jul", b"Aug", b"Sep", b"Oct", b"Nov", b"Dec"];

/// Parses a date with a time of day, or a number as [`from_epoch`] does.
pub fn parse(text: &str) -> Option<f64> {
    parse_date(text).or_else(|| from_epoch(text.trim().parse().ok()?))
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

/// Parses a date with a time of day, in the form of RFC 3339 or of the Common Log Format.
pub fn parse_date(text: &str) -> Option<f64> {
    let text = text.trim().as_bytes();
    let (year, month, day, clock) = match text {
        [d0, d1, b'/', m0, m1, m2, b'/', y0, y1, y2, y3, b':' | b' ', clock @ ..] => {
            let month = MONTHS.iter().position(|name| *name == [*m0, *m1, *m2])?;
            (number(&[*y0, *y1, *y2, *y3])?, month as i64 + 1, number(&[*d0, *d1])?, clock)
        }
        [y0, y1, y2, y3, b'-' | b'/', m0, m1, b'-' | b'/', d0, d1, b'T' | b't' | b' ' | b'_', clock @ ..] => {
            (number(&[*y0, *y1, *y2, *y3])?, number(&[*m0, *m1])?, number(&[*d0, *d1])?, clock)
        }
        _ => return None,
    };
    let [h0, h1, b':', m0, m1, b':', s0, s1, rest @ ..] = clock else { return None };
    let hour = number(&[*h0, *h1])?;
    let minute = number(&[*m0, *m1])?;
    let second = number(&[*s0, *s1])?;
    let date = Date::new(year as i16, month as i8, day as i8).ok()?;
    if hour > 24 || minute > 59 || second > 60 {
        return None;
    }
    let (fraction, zone) = match rest {
        [b'.' | b',', rest @ ..] => rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count()),
        _ => rest.split_at(0),
    };
    let fraction = &fraction[..fraction.len().min(9)];
    let fraction = number(fraction)? as f64 / 10_i64.pow(fraction.len() as u32) as f64;
    let whole = date.duration_since(EPOCH).as_secs() + hour * 3_600 + minute * 60 + second - offset(zone)?;
    Some(whole as f64 + fraction)
}

fn number(digits: &[u8]) -> Option<i64> {
    digits.iter().try_fold(0, |sum, digit| digit.is_ascii_digit().then(|| sum * 10 + i64::from(digit - b'0')))
}

/// Parses a time zone into seconds ahead of UTC. A zone name after the offset, as Go writes it, is ignored.
fn offset(zone: &[u8]) -> Option<i64> {
    let (sign, digits) = match zone.trim_ascii() {
        b"" | b"Z" | b"z" | b"UTC" | b"GMT" => return Some(0),
        [b'+', digits @ ..] => (1, digits),
        [b'-', digits @ ..] => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) = match digits.split(|byte| *byte == b' ').next()? {
        [h0, h1] => ([*h0, *h1], *b"00"),
        [h0, h1, m0, m1] | [h0, h1, b':', m0, m1] => ([*h0, *h1], [*m0, *m1]),
        _ => return None,
    };
    Some(sign * (number(&hours)? * 3_600 + number(&minutes)? * 60))
}

#[cfg(test)]
mod tests {
    use super::parse;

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
}
