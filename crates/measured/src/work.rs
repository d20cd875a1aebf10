//! Fits placeholder service times to measured latency.
//!
//! Measured latency includes queueing, so the service time is adjusted until a run at the same rates has the same
//! latency. Latency rises with service time, so the search narrows the interval between the longest value that was too
//! short and the shortest that was too long.

use std::collections::BTreeMap;

use scenarios::schema::{Scenario, Step, split_reference, walk};
use scenarios::text::{Diagnostics, key};
use sim_core::stats::{Bucket, Histogram};

use crate::calls::endpoints;
use crate::edit::{Edited, duration, significant};
use crate::places;
use crate::rehearse::Table;
use crate::seen::Seen;
use crate::sight::Sight;

/// How near a run has to come to what was measured.
pub(crate) const TOLERANCE: f64 = 0.005;
/// The share of a request's time that it has to have waited for somebody to be told.
const WAITING_TOLD: f64 = 0.02;
/// A share that is worth a note where the number of workers is a mere default.
const WAITING_NOTED: f64 = 0.2;
/// Steps that were found to take no time at all take that long, in seconds.
const WORK_MIN: f64 = 1e-6;

/// Steps of an endpoint whose length nobody has given.
pub(crate) struct Unknown {
    place: String,
    /// Each step's path, and its share of all.
    works: Vec<(String, f64)>,
    /// Where time that is no work of the processor's goes, and how much of it is; known where the processor was measured.
    sleep: Option<(String, f64)>,
    /// How long they take, in seconds, and by how much that scatters.
    mean: f64,
    sd: f64,
    /// How long requests were measured to take there without their calls, in seconds.
    spent: f64,
    /// On which side of that the last run was.
    side: usize,
    /// The longest that were found too short and the shortest too long, each with what the run showed.
    bounds: [Option<(f64, f64)>; 2],
    /// Whether the rate is known at which they were measured.
    is_loaded: bool,
    how: String,
}

impl Unknown {
    pub(crate) fn write(&self, edited: &mut Edited) -> Result<(), Diagnostics> {
        let cv = significant(self.sd / self.mean, 2);
        let waited = self.spent - self.mean;
        let is_told = self.is_loaded && waited > WAITING_TOLD * self.spent;
        let how =
            if is_told { format!("{}, minus {} of queueing", self.how, duration(waited)) } else { self.how.clone() };
        let length = |name: &str, mean: f64| match cv < 0.05 {
            true => format!("{name}(\"{}\")", duration(mean.max(WORK_MIN))),
            false => format!("{name}(LogNormal(mean: \"{}\", cv: {cv}))", duration(mean.max(WORK_MIN))),
        };
        let busy = self.sleep.as_ref().map_or(self.mean, |(_, busy)| busy.min(self.mean));
        for (path, share) in &self.works {
            edited.set(path, &length("Work", busy * share), &how)?;
        }
        if let Some((path, busy)) = self.sleep.as_ref().filter(|(_, busy)| self.mean > busy + WORK_MIN) {
            edited.set(path, &length("Sleep", self.mean - busy), &how)?;
        }
        Ok(())
    }

    /// Learns from a run; whether it was near enough.
    pub(crate) fn adjust(&mut self, sights: [&Sight; 3], simulated: &Table) -> bool {
        let Some([measured, run]) = spent(&self.place, sights, simulated) else { return true };
        // What waiting adds to the scatter in the run it has added to what was measured.
        let scatter = measured.1 - (run.1 - self.sd * self.sd);
        self.sd = scatter.clamp(0.05 * measured.1, 2.0 * measured.1).sqrt();
        self.spent = measured.0;
        self.learn(measured.0.max(WORK_MIN), run.0.max(WORK_MIN))
    }

    /// Chooses the next length after a run in which requests took `simulated` and should have taken `measured`; whether that
    /// was near enough.
    fn learn(&mut self, measured: f64, simulated: f64) -> bool {
        if (simulated / measured - 1.0).abs() < TOLERANCE {
            return true;
        }
        let side = usize::from(simulated > measured);
        // Where a line leads to the same side again, the curve is steep: half way is quicker.
        let is_steep = self.bounds[side].is_some() && self.side == side;
        self.bounds[side] = Some((self.mean, simulated));
        self.side = side;
        self.mean = match self.bounds {
            [Some((low, at_low)), Some((high, at_high))] if high > low && at_high > at_low => {
                let share = libm::log(measured / at_low) / libm::log(at_high / at_low);
                low * libm::pow(high / low, if is_steep { 0.5 } else { share.clamp(0.05, 0.95) })
            }
            // What they waited stays the same for now.
            _ => (self.mean + measured - simulated).max(self.mean * 0.3).min(measured),
        };
        false
    }

    /// What is to be said of it when the last run is over.
    pub(crate) fn note(&self, edited: &Edited) -> Option<String> {
        let (place, (service, _)) = (&self.place, split_reference(&self.place));
        let has = |field: &str| edited.has(&format!("services.{}.{field}", key(service)));
        let waited = 1.0 - self.mean / self.spent;
        if self.spent <= 0.0 {
            return Some(format!(
                "{place} is faster than the calls that it makes, so at least one of its placeholder calls is wrong"
            ));
        }
        (waited > WAITING_NOTED && !has("workers") && !has("discipline")).then(|| {
            format!(
                "{place} is estimated to spend {:.0}% of its time queueing, assuming the default of 4 workers \
                 per replica; set `workers` on {service} and import again",
                100.0 * waited
            )
        })
    }
}

/// How long a request keeps a processor busy, by service, in seconds.
pub(crate) fn busy(scenario: &Scenario, cores: &BTreeMap<String, f64>, scraped: &Sight) -> BTreeMap<String, f64> {
    let seconds = scraped.window().map_or(0.0, |(begin, end)| (end - begin) as f64);
    let of = |name: &String| {
        let requests: f64 = scraped.of_service(name).map(|(_, seen)| seen.ended).sum();
        let cores: f64 =
            cores.iter().filter(|(label, _)| places::is_service(scenario, label, name)).map(|(_, cores)| cores).sum();
        (requests > 0.0 && cores > 0.0).then(|| (name.clone(), cores * seconds / requests))
    };
    scenario.services.keys().filter_map(of).collect()
}

/// Work that nobody has given, at endpoints whose requests were timed.
pub(crate) fn unknown(
    edited: &mut Edited,
    scenario: &Scenario,
    sights: [&Sight; 3],
    busy: &BTreeMap<String, f64>,
    is_loaded: bool,
) -> Vec<Unknown> {
    // With the number of endpoints that each is of.
    let mut all: Vec<(f64, Unknown)> = Vec::new();
    for (name, path, steps) in endpoints(scenario) {
        let (service, _) = split_reference(&name);
        let mut works = Vec::new();
        walk(&path, steps, &mut |path, step| {
            let Step::Work(length) = step else { return };
            let mean = length.mean(&Default::default()).filter(|_| edited.is_open(path));
            works.extend(mean.map(|mean| (path.to_owned(), mean)));
        });
        if works.iter().all(|(_, mean)| *mean == 0.0) {
            continue;
        }
        // Who does not tell endpoints apart knows how long they take together.
        let timed = [name.as_str(), service].into_iter().find_map(|place| Some((place, timed(place, sights)?)));
        let Some((place, sight)) = timed else {
            works.iter().for_each(|(path, _)| edited.leave(path));
            continue;
        };
        if let Some(known) = all.iter_mut().find(|(_, one)| one.place == place) {
            let (count, known) = known;
            *count += 1.0;
            known.works.extend(works);
            known.sleep = None;
            continue;
        }
        let waiting = if is_loaded { "" } else { ", includes queueing" };
        let how = format!("{}{waiting}", sight.how(sight.table[place].latency.count() as f64));
        let sleep = busy.get(service).map(|busy| (format!("{path}[{}]", steps.len()), *busy));
        let (place, bounds) = (place.to_owned(), [None; 2]);
        all.push((
            1.0,
            Unknown { place, works, sleep, mean: 0.0, sd: 0.0, spent: 0.0, side: 0, bounds, is_loaded, how },
        ));
    }
    for (count, one) in &mut all {
        // Together they take as long as one does on average: what each endpoint is asked shows in the run.
        let sum: f64 = one.works.iter().map(|(_, mean)| mean).sum();
        one.mean = sum / *count;
        one.works.iter_mut().for_each(|(_, share)| *share /= one.mean);
    }
    all.into_iter().map(|(_, one)| one).collect()
}

/// Who knows best how long requests take there: who sees the calls that they make.
fn timed<'a>(place: &str, sights: [&'a Sight; 3]) -> Option<&'a Sight> {
    sights.into_iter().find(|sight| sight.table.get(place).is_some_and(|seen| !seen.latency.is_empty()))
}

/// How long a request at `place` takes without the calls that it makes, measured and in a run: the mean in seconds, and its
/// variance.
fn spent(place: &str, sights: [&Sight; 3], simulated: &Table) -> Option<[(f64, f64); 2]> {
    let sight = timed(place, sights)?;
    let (measured, run) = (&sight.table[place], simulated.get(place)?);
    if !measured.own.is_empty() {
        let own = |seen: &Seen<String>| (seen.own.mean() / 1e9, variance(&seen.own));
        let (mean, scatter) = own(measured);
        return Some([(mean + sight.outside.get(place).copied().unwrap_or(0.0), scatter), own(run)]);
    }
    // Who sees only the whole sees the calls in it: as long as they were measured themselves, or else as in the run.
    let without_calls = |seen: &Seen<String>, callees: &Table| {
        let calls = run.calls.iter().filter_map(|(callee, count)| {
            let callee = callees.get(callee).filter(|seen| !seen.latency.is_empty()).or(simulated.get(callee))?;
            Some((count / run.ended * callee.mean()?, count / run.ended * variance(&callee.latency)))
        });
        let whole = (seen.mean()?, variance(&seen.latency));
        let rest = calls.fold(whole, |rest, call| (rest.0 - call.0, rest.1 - call.1));
        Some((rest.0, rest.1.max(0.0)))
    };
    Some([without_calls(measured, &sight.table)?, without_calls(run, simulated)?])
}

/// In seconds squared.
fn variance(histogram: &Histogram) -> f64 {
    let mean = histogram.mean();
    let square = |bucket: Bucket| {
        let distance = (bucket.lower as f64 + bucket.upper as f64) / 2.0 - mean;
        bucket.count as f64 * distance * distance
    };
    histogram.buckets().map(square).sum::<f64>() / histogram.count().max(1) as f64 / 1e18
}
