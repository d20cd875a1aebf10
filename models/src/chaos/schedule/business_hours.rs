//! Random injections during business hours, like Chaos Monkey's 09:00 to 15:00 on weekdays.
//!
//! The run starts on a given day and hour. Intervals between injections are exponentially distributed and count only
//! business hours, so the time left at closing carries over to the next working day.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::{Recur, Settings, exponential};

const HOUR: u64 = 3_600_000_000_000;
const DAY: u64 = 24 * HOUR;

/// A day of the week. Monday to Friday are working days.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Day {
    #[default]
    Monday,
    Tuesday,
    Wednesday,
    Thursday,
    Friday,
    Saturday,
    Sunday,
}

/// Random injections during business hours, Monday to Friday.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BusinessHours {
    /// Mean interval between injections, counting only business hours.
    pub mean: SimDuration,
    /// Day of the week on which the run starts. Default: Monday.
    #[serde(default)]
    pub day: Day,
    /// Hour of the day at which the run starts, 0 to 23. Default: 9.
    #[serde(default = "opens_default")]
    pub hour: u8,
    /// Hour of the day at which business hours start. Default: 9.
    #[serde(default = "opens_default")]
    pub opens: u8,
    /// Hour of the day at which business hours end, at most 24. Default: 15.
    #[serde(default = "closes_default")]
    pub closes: u8,
}

fn opens_default() -> u8 {
    9
}

fn closes_default() -> u8 {
    15
}

impl BusinessHours {
    /// The first time within business hours at or after `time`, and the time from then until closing.
    fn next_open_period(&self, time: Time) -> (Time, SimDuration) {
        let offset = self.day as u64 * DAY + u64::from(self.hour) * HOUR;
        let mut clock = time.as_nanos().saturating_add(offset);
        loop {
            let day = clock / DAY;
            let of_day = clock % DAY;
            let opens = u64::from(self.opens) * HOUR;
            let closes = u64::from(self.closes) * HOUR;
            if day % 7 < 5 && of_day < closes {
                let from = clock.max(day * DAY + opens);
                return (Time::from_nanos(from - offset), SimDuration::from_nanos(day * DAY + closes - from));
            }
            clock = (day + 1) * DAY;
        }
    }
}

impl Settings for BusinessHours {
    fn validate(&self, duration: SimDuration) -> Result<(), SettingsError> {
        refuse!(self.mean == SimDuration::ZERO, "mean", "must be longer than 0s");
        refuse!(self.hour > 23, "hour", "must be from 0 to 23, found {}", self.hour);
        refuse!(
            self.opens >= self.closes || self.closes > 24,
            "closes",
            "must be later than `opens` ({}) and at most 24, found {}",
            self.opens,
            self.closes
        );
        let begins = self.next_open_period(Time::ZERO).0.since(Time::ZERO);
        refuse!(
            begins >= duration,
            "",
            "business hours start at {begins}, which must be before the end of the run ({duration})"
        );
        Ok(())
    }

    fn is_random(&self) -> bool {
        true
    }

    fn interval(&self) -> Option<SimDuration> {
        Some(self.mean)
    }
}

impl Recur for BusinessHours {
    fn next(&mut self, last: Option<Time>, rng: &mut Rng) -> Option<Time> {
        let mut left = exponential(self.mean, rng);
        let mut from = last.unwrap_or(Time::ZERO);
        loop {
            let (begins, lasts) = self.next_open_period(from);
            if left < lasts {
                return Some(begins + left);
            }
            left = left.saturating_sub(lasts);
            from = begins + lasts;
        }
    }
}

#[cfg(test)]
mod tests {
    use sim_core::Seed;

    use super::*;

    #[test]
    fn injections_fall_in_business_hours_at_the_configured_rate() {
        let mut hours =
            BusinessHours { mean: SimDuration::from_secs(3_600), day: Day::Friday, hour: 14, opens: 9, closes: 15 };
        let mut rng = Seed::new(1).stream("times");
        let mut last = None;
        let mut count = 0;
        let weeks = 52;
        loop {
            let next = hours.next(last, &mut rng).expect("the schedule never ends");
            if next.as_nanos() > weeks * 7 * DAY {
                break;
            }
            let clock = next.as_nanos() + 4 * DAY + 14 * HOUR;
            assert!(clock / DAY % 7 < 5, "injections fall on working days");
            assert!((9..15).contains(&(clock % DAY / HOUR)), "injections fall in business hours");
            assert!(last.is_none_or(|last| last < next));
            (last, count) = (Some(next), count + 1);
        }
        // Expect one injection per business hour: 30 a week for 52 weeks. The tolerance is four standard deviations.
        assert!((1_560_i32 - count).abs() < 160, "{count} injections in 1,560 business hours");
    }
}
