//! Ranking and selection ([`Selection`]): picks the best of a few finalists, with a stated probability. All of them
//! see identical traffic.

use std::io;

use sim_core::stats::Selection;

use crate::study::configurations::Configurations;
use crate::study::execute::{Sample, Work};

/// The probability with which the best finalist is selected.
pub(super) const PROBABILITY: f64 = 0.95;

/// Finalists whose goal metrics differ by less than this fraction are treated as equally good.
const INDIFFERENCE: f64 = 0.01;

/// The maximum number of replications per finalist.
pub(super) const REPLICATIONS_MAX: u32 = 200;

/// The number of replications before the selection may eliminate a candidate.
pub(super) const FIRST_STAGE: u32 = 10;

/// The number of replications per finalist that are run at once, to keep all threads busy.
const BATCH: u32 = 4;

/// The competing candidates and their samples so far.
pub(super) struct Race<'a> {
    pub(super) work: &'a Work<'a>,
    pub(super) configurations: &'a Configurations,
    pub(super) samples: Vec<Vec<Sample>>,
}

impl Race<'_> {
    /// Runs each of `points` up to `replications`. Returns false if the work was stopped or replications are missing.
    pub(super) fn extend(&mut self, points: &[usize], replications: u32) -> io::Result<bool> {
        Ok(self.work.extend(self.configurations, &mut self.samples, points, replications)? == Some(0))
    }

    /// The goal's score in each replication of `point`. Higher is better, and NaN means that the metric is undefined.
    pub(super) fn scores(&self, point: usize) -> Vec<f64> {
        let goal = self.work.plan.goal.as_ref().expect("a search has a goal");
        let metric = self.work.plan.index_of(&goal.metric);
        self.samples[point].iter().map(|sample| goal.score(sample.values[metric])).collect()
    }

    /// Selects the best of `candidates` with [`PROBABILITY`]. Also returns the other candidates that were not
    /// eliminated within `cap` replications.
    pub(super) fn select(&mut self, candidates: &[usize], cap: u32) -> io::Result<Option<(Option<usize>, Vec<usize>)>> {
        // Use the replications that all candidates have as the selection's first stage.
        let first = candidates.iter().map(|&point| self.samples[point].len()).min().unwrap_or(0);
        let stage: Vec<Vec<f64>> = candidates.iter().map(|&point| self.scores(point)[..first].to_vec()).collect();
        let means = stage.iter().map(|list| list.iter().sum::<f64>() / first as f64);
        let scale = means.fold(f64::NEG_INFINITY, f64::max).abs();
        let zone = (INDIFFERENCE * scale).max(f64::MIN_POSITIVE.sqrt());
        let mut selection = Selection::new(&stage, PROBABILITY, zone);
        while selection.survivors().len() > 1 && selection.replications() < cap {
            let alive: Vec<usize> = selection.survivors().iter().map(|&at| candidates[at]).collect();
            let ahead = (selection.replications() + BATCH).min(cap);
            if !self.extend(&alive, ahead)? {
                return Ok(None);
            }
            while selection.survivors().len() > 1 && selection.replications() < ahead {
                let next = selection.replications() as usize;
                let row: Vec<f64> = selection.survivors().iter().map(|&at| self.scores(candidates[at])[next]).collect();
                selection.record(&row);
            }
        }
        let best = candidates[selection.leader()];
        let rivals = selection.survivors().iter().map(|&at| candidates[at]).filter(|point| *point != best);
        Ok(Some((Some(best), rivals.collect())))
    }
}
