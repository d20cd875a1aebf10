//! A scorecard of resilience: fifteen principles, each measured and none declared.
//!
//! A file can say that it has timeouts; whether they are where they count shows when somebody stands still. So the system is tried: its
//! services are taken away and frozen one after the other, a zone goes dark, customers come in a flood. Each trial is two minutes of
//! the same customers, so that what differs from a calm run comes of the trial; several principles read the same one.
//! The principles are those of Nygard, Release It! (2018), and of Google's Site Reliability Engineering (2016).
//!
//! Leaves out: two things that go wrong together, the rush hour if it is not at the beginning, and services beyond the busiest.

mod advice;
mod principles;
mod reading;
mod trial;
mod watch;

use std::sync::atomic::{AtomicBool, Ordering};

use language::Loaded;
use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};
use sim_core::results::{Results, Score};

use self::trial::{Blow, Trials, sites};
use self::watch::Seen;
use crate::run::observe;
use crate::study::Progress;

/// Services that are tried, the busiest.
const SERVICES: u64 = 6;
/// Trials of each service, at most.
const OF_SERVICE: u64 = 3;
/// Events that are worth waiting for: a few minutes on two cores.
const EVENTS: u64 = 1_000_000_000;

/// Tries a system and says what it showed; `None` if `stop` came before the end. `run` is what the scenario gave as it is.
#[inline]
pub fn score(loaded: &Loaded, run: &Results, progress: &dyn Progress, stop: &AtomicBool) -> Option<Vec<Score>> {
    progress.planned(1);
    let calm = attempt(&Blow::Nothing, loaded, progress, stop)?;
    let most = (EVENTS / calm.events.max(1) / OF_SERVICE).clamp(1, SERVICES) as usize;
    let blows = Blow::all(&loaded.scenario, &calm.attempts, most);
    progress.planned(blows.len());
    let tried = |blow: Blow| attempt(&blow, loaded, progress, stop).map(|seen| (blow, seen));
    let others: Vec<(Blow, Seen)> = blows.into_par_iter().with_max_len(1).filter_map(tried).collect();
    let trials = Trials { scenario: &loaded.scenario, sites: sites(&loaded.scenario), calm, others };
    (!stop.load(Ordering::Relaxed)).then(|| principles::scores(&trials, run))
}

/// What was seen in one trial; `None` if it makes no sense here, was stopped, or held more at once than a world may.
#[inline]
fn attempt(blow: &Blow, loaded: &Loaded, progress: &dyn Progress, stop: &AtomicBool) -> Option<Seen> {
    let seen = blow.variant(loaded).and_then(|(variant, strike)| {
        observe(&variant, &loaded.inputs, blow.watch(&variant, strike), stop).map(watch::Watch::finish)
    });
    progress.advanced(1.0, seen.as_ref().map_or(0, |seen| seen.events));
    seen
}
