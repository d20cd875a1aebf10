//! The times of a fault that follows the calendar: on a fixed grid, or in business hours.

use models::chaos::{BusinessHours, Recur, Schedule};
use sim_core::{Draw, Rng, SimDuration, Time};

use crate::calendar::Calendar;
use crate::minutes;

/// A timetable lists at most this many times. A fault with more is frequent.
const TIMES_MAX: usize = 200_000;
/// Business hours are listed as random times with this mean interval.
const BUSINESS_INTERVAL: SimDuration = minutes(5);
/// The system may remember a round for this long after its end.
const MEETING_MARGIN: SimDuration = minutes(15);

/// The times of a periodic fault.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Grid {
    /// The first time. It is less than one interval, as if the fault had always been there.
    first: SimDuration,
    pub(crate) interval: SimDuration,
}

impl Grid {
    pub(crate) fn of(schedule: &Schedule) -> Option<Grid> {
        let (from, interval) = match schedule {
            Schedule::Every(every) => (every.from, every.interval),
            Schedule::Monkey(monkey) => (monkey.from, monkey.every),
            _ => return None,
        };
        Some(Grid {
            first: SimDuration::from_nanos(from.unwrap_or_default().as_nanos() % interval.as_nanos()),
            interval,
        })
    }

    /// How long before `time` the latest round began.
    pub(crate) fn age_at(self, time: SimDuration) -> SimDuration {
        SimDuration::from_nanos((time + self.interval - self.first).as_nanos() % self.interval.as_nanos())
    }

    /// The number of rounds before `time`.
    pub(crate) fn rounds_before(self, time: SimDuration) -> u64 {
        time.saturating_sub(self.first).as_nanos().div_ceil(self.interval.as_nanos())
    }
}

/// How many times its mean rate a fault with these `hours` has at `time`.
pub(crate) fn intensity(hours: BusinessHours, time: SimDuration) -> f64 {
    let hour = time.as_nanos() / minutes(60).as_nanos() + 24 * hours.day as u64 + u64::from(hours.hour);
    let is_open = hour / 24 % 7 < 5 && (u64::from(hours.opens)..u64::from(hours.closes)).contains(&(hour % 24));
    f64::from(is_open) / duty(hours)
}

/// The fraction of the week that has business hours.
pub(crate) fn duty(hours: BusinessHours) -> f64 {
    5.0 * f64::from(hours.closes - hours.opens) / 168.0
}

pub(crate) struct Timetable {
    /// Each time, with the total of the heights of the load up to it.
    times: Vec<(SimDuration, f64)>,
    /// For each periodic fault that some of the times meet, the indices of those.
    meetings: Vec<Vec<usize>>,
}

impl Timetable {
    /// The times of `schedule` within a `span`, and at least one. `None` if any time is as likely as another.
    pub(crate) fn new(schedule: &Schedule, calendar: &Calendar, span: SimDuration, mut rng: Rng) -> Option<Timetable> {
        let mut last = None;
        let mut next: Box<dyn FnMut() -> Option<SimDuration>> = match (Grid::of(schedule), schedule) {
            (Some(Grid { first, interval }), _) => {
                let mut times = (0..).map(move |round| first + interval * round);
                Box::new(move || times.next())
            }
            (_, Schedule::BusinessHours(hours)) => {
                let mut hours = BusinessHours { mean: BUSINESS_INTERVAL, ..*hours };
                Box::new(move || {
                    last = hours.next(last, &mut rng);
                    Some(last?.since(Time::ZERO))
                })
            }
            _ => return None,
        };

        let mut times = Vec::new();
        let mut total = 0.0;
        while let Some(time) = next().filter(|time| times.is_empty() || *time < span && times.len() < TIMES_MAX) {
            total += calendar.height_at(time);
            times.push((time, total));
        }
        Some(Timetable { times, meetings: Vec::new() })
    }

    /// Notes the times that come during or soon after a round of another fault, which `lasts` this long.
    pub(crate) fn note_meetings(&mut self, other: Grid, lasts: SimDuration) {
        let meets = |index: &usize| other.age_at(self.times[*index].0) < lasts + MEETING_MARGIN;
        let indices: Vec<usize> = (0..self.times.len()).filter(meets).collect();
        if !indices.is_empty() {
            self.meetings.push(indices);
        }
    }

    /// Draws a time, with a preference for those at a high load and for those that meet another fault. Returns it with
    /// its likelihood ratio.
    pub(crate) fn draw(&self, rng: &mut Rng) -> (SimDuration, f64) {
        let Timetable { times, meetings } = self;
        let (_, total) = times[times.len() - 1];
        let ways = if meetings.is_empty() { 2 } else { 3 };
        let index = match rng.below(ways) {
            0 => rng.below(times.len()),
            1 => {
                let point = rng.unit() * total;
                times.partition_point(|(_, sum)| *sum < point)
            }
            _ => {
                let indices = &meetings[rng.below(meetings.len())];
                indices[rng.below(indices.len())]
            }
        };

        let (time, sum) = times[index];
        let mut chances = (sum - index.checked_sub(1).map_or(0.0, |before| times[before].1)) / total;
        for indices in meetings.iter().filter(|indices| indices.binary_search(&index).is_ok()) {
            chances += 1.0 / (meetings.len() * indices.len()) as f64;
        }
        (time, ways as f64 / (1.0 + chances * times.len() as f64))
    }
}
