//! Parses log timestamps to Unix time in seconds: `10/Oct/2000:13:55:36 -0700`, `2020-11-25T21:26:18.409Z` or
//! `1646861401.524`.

const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Reads a moment; without a zone it is taken as UTC.
pub(crate) fn moment(text: &str) -> Option<f64> {
    if let Ok(seconds) = text.parse::<f64>() {
        return (seconds > 0.0 && seconds.is_finite()).then_some(seconds);
    }
    let (date, clock) = text.split_at_checked(if text.as_bytes().get(2) == Some(&b'/') { 11 } else { 10 })?;
    let (year, month, day) = match date.split(['/', '-']).collect::<Vec<_>>()[..] {
        [day, month, year] if date.contains('/') => {
            (year.parse().ok()?, 1 + MONTHS.iter().position(|name| *name == month)? as i64, day.parse().ok()?)
        }
        [year, month, day] => (year.parse().ok()?, month.parse().ok()?, day.parse().ok()?),
        _ => return None,
    };
    // Behind the separator: two digits each, then perhaps a fraction, then the zone.
    let clock = clock.get(1..)?;
    let at = clock.find(['Z', '+', '-', ' ']).unwrap_or(clock.len());
    let mut parts = clock[..at].split(':');
    let mut next = || parts.next()?.parse::<f64>().ok();
    let (hour, minute, second) = (next()?, next()?, next()?);
    let zone: String = clock[at..].chars().filter(|c| !matches!(c, ':' | ' ' | 'Z')).collect();
    let zone: i64 = if zone.is_empty() { 0 } else { zone.parse().ok()? };
    let ahead = (zone / 100 * 60 + zone % 100) * 60;
    Some((days(year, month, day) * 86_400 - ahead) as f64 + hour * 3_600.0 + minute * 60.0 + second)
}

/// Days from the first of January 1970 to a date of the Gregorian calendar.
fn days(year: i64, month: i64, day: i64) -> i64 {
    // Years that begin in March have their odd day last.
    let year = year - i64::from(month <= 2);
    let since_march = (month + 9) % 12;
    year * 365 + year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400) + (since_march * 153 + 2) / 5 + day
        - 719_469
}

#[cfg(test)]
mod tests {
    use super::moment;

    #[test]
    fn all_ways_to_write_a_moment() {
        for (text, expected) in [
            ("01/Jan/1970:00:00:00 +0000", 0.0),
            ("10/Oct/2000:13:55:36 -0700", 971_211_336.0),
            ("2000-10-10T20:55:36Z", 971_211_336.0),
            ("2000-10-10T22:25:36.250+01:30", 971_211_336.25),
            ("2024-02-29 12:00:00", 1_709_208_000.0),
            ("1646861401.5", 1_646_861_401.5),
        ] {
            assert_eq!(moment(text), Some(expected), "{text}");
        }
        for text in ["", "yesterday", "10/Okt/2000:13:55:36", "2000-10-10", "é/é"] {
            assert_eq!(moment(text), None, "{text}");
        }
    }
}
