//! Fits a piecewise-constant load profile to recorded arrivals.
//!
//! Fitting starts with one step per second, or longer steps for long recordings. It repeatedly merges the two most
//! similar adjacent steps, until all remaining differences are statistically significant and at most 24 steps remain.
//! Arrivals are assumed to be Poisson.

use std::collections::BTreeMap;

use sim_core::{Rate, SimDuration};

use crate::edit::significant;

/// Steps at the beginning.
const STEPS_FIRST: f64 = 720.0;
/// Steps at the end.
const STEPS_MAX: usize = 24;
/// Neighbours differ if they are six standard deviations apart, squared: those that differ most of hundreds of thousands of
/// pairs are five apart by chance.
const CHANCE: f64 = 36.0;

/// What came from when on: seconds since the beginning, and how much in how long.
#[derive(Clone, Copy, Debug)]
struct Step {
    from: f64,
    length: f64,
    count: f64,
}

impl Step {
    fn rate(&self) -> f64 {
        self.count / self.length
    }

    fn joined(&self, next: &Step) -> Step {
        Step { from: self.from, length: self.length + next.length, count: self.count + next.count }
    }

    /// By how much the rates differ, as the square of a distance in standard deviations.
    fn distance(&self, next: &Step) -> f64 {
        let both = self.joined(next).rate();
        let difference = self.rate() - next.rate();
        if both > 0.0 { difference * difference / (both / self.length + both / next.length) } else { 0.0 }
    }
}

/// The steps of what came between `begin` and `end`, in seconds since 1970, as a scenario has them; `stretch` is how long each
/// count is of.
pub(crate) fn course(arrivals: &BTreeMap<i64, f64>, (begin, end): (i64, i64), stretch: f64) -> String {
    let length = (end - begin) as f64;
    // Whole stretches, so that none has more of them than its neighbour.
    let each = stretch * (length / STEPS_FIRST / stretch).ceil().max(1.0);
    let count = (length / each).ceil().max(1.0) as usize;
    let step = |index: usize| {
        let from = index as f64 * each;
        Step { from, length: each.min(length - from), count: 0.0 }
    };
    let mut steps: Vec<Step> = (0..count).map(step).filter(|step| step.length > 0.0).collect();
    for (second, count) in arrivals.range(begin..end) {
        let index = ((second - begin) as f64 / each) as usize;
        let last = steps.len() - 1;
        steps[index.min(last)].count += count;
    }
    // A recording begins and ends in the middle of a stretch.
    if steps.len() > 3 {
        for at in [steps.len() - 2, 0] {
            steps[at] = steps[at].joined(&steps[at + 1]);
            steps.remove(at + 1);
        }
    }
    while steps.len() > 1 {
        let distances = steps.windows(2).map(|pair| pair[0].distance(&pair[1])).enumerate();
        let (at, least) = distances.min_by(|a, b| a.1.total_cmp(&b.1)).expect("two steps have a distance");
        if least > CHANCE && steps.len() <= STEPS_MAX {
            break;
        }
        steps[at] = steps[at].joined(&steps[at + 1]);
        steps.remove(at + 1);
    }
    let rate = |step: &Step| Rate::per_second(significant(step.rate(), 3)).to_string();
    if let [only] = &steps[..] {
        return format!("\"{}\"", rate(only));
    }
    let told = steps.iter().map(|step| format!("(\"{}\", \"{}\")", SimDuration::from_secs_f64(step.from), rate(step)));
    format!("Steps([{}])", told.collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_surge_is_found_where_it_is() {
        // Even scatter around 100, then 300 a second.
        let arrivals = (0..600).map(|second| {
            let rate = if (200..260).contains(&second) { 300.0 } else { 100.0 };
            (5_000 + second, rate + f64::from(second as i32 * 8 % 21 - 10))
        });
        let arrivals: BTreeMap<i64, f64> = arrivals.collect();
        let told = course(&arrivals, (5_000, 5_600), 1.0);
        assert_eq!(told, r#"Steps([("0s", "100/s"), ("3min20s", "300/s"), ("4min20s", "100/s")])"#);
        assert_eq!(course(&arrivals, (5_000, 5_200), 1.0), "\"100/s\"");
    }

    #[test]
    fn a_day_has_steps_that_one_can_read() {
        let rate = |minute: i64| 60.0 * (100.0 + 80.0 * libm::sin(minute as f64 / 1_440.0 * std::f64::consts::TAU));
        let arrivals = (0..1_440).map(|minute| (minute * 60, rate(minute))).collect();
        let told = course(&arrivals, (0, 86_400), 60.0);
        assert_eq!(told.matches("/s").count(), STEPS_MAX);
    }
}
