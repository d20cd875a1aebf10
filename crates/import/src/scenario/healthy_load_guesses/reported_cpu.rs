//! Raises the guessed load until a workload uses as much CPU as its autoscaler reported.

use super::{Model, RATE_PER_SECOND, SLO_LATENCY_FACTOR, StreamGuess, WORK_SECONDS_MIN};
use crate::system::System;

/// The most CPU time that a request is given, if the rate can rise instead. A CPU limit below one core lowers it.
const WORK_SECONDS_MAX: f64 = 0.02;

impl Model<'_> {
    pub(super) fn match_reported_cpu(&mut self, system: &System, guesses: &mut [StreamGuess]) {
        let reported = |workload: &crate::system::Workload| system.first_autoscaler(&workload.name)?.1?.current_cores;
        let cores = Vec::from_iter(system.workloads.iter().map(reported));
        if cores.iter().all(Option::is_none) {
            return;
        }
        let rates = |guesses: &[StreamGuess]| Vec::from_iter(guesses.iter().map(|guess| guess.rate_per_second));
        self.spread_load(&rates(guesses));
        let before = Vec::from_iter(self.nodes.iter().map(|node| node.load));
        // For each workload: the factor on its load that it or a callee needs, and the most that their rate limits allow.
        let mut factors = vec![(1.0_f64, f64::INFINITY); self.nodes.len()];
        let behind = |path: &super::Path, load: f64, factors: &[(f64, f64)]| {
            let own =
                (1.0_f64, path.limits.rate_per_second.map_or(f64::INFINITY, |rate| rate * super::TARGET_SHARE / load));
            path.callees.iter().fold(own, |all, (_, to)| (all.0.max(factors[*to].0), all.1.min(factors[*to].1)))
        };
        for &at in self.order.iter().rev().filter(|at| before[**at] > 0.0) {
            let node = &self.nodes[at];
            let work = WORK_SECONDS_MAX * node.capacity.cpu_limit.unwrap_or(1.0).min(1.0);
            let limit = node.capacity.limits.rate_per_second.map_or(f64::INFINITY, |rate| rate * super::TARGET_SHARE);
            let own = (cores[at].map_or(1.0, |cores| cores / work / node.load), limit / node.load);
            let paths = node.paths.iter().map(|path| behind(path, node.load * path.share, &factors));
            factors[at] = paths.fold(own, |all, path| (all.0.max(path.0), all.1.min(path.1)));
        }
        for (stream, guess) in self.streams.iter().zip(&mut *guesses) {
            let (needed, allowed) = behind(stream, guess.rate_per_second, &factors);
            if guess.rate_per_second >= RATE_PER_SECOND {
                guess.rate_per_second = (guess.rate_per_second * needed.min(allowed).max(1.0)).round();
            }
        }
        self.spread_load(&rates(guesses));
        for ((node, cores), before) in self.nodes.iter_mut().zip(cores).zip(before).filter(|(_, before)| *before > 0.0)
        {
            match cores.filter(|_| !node.is_work_fixed) {
                Some(cores) => node.work_seconds = ((cores / node.load * 1e6).round() / 1e6).max(WORK_SECONDS_MIN),
                None => node.shrink(before / node.load),
            }
        }
        self.add_up_latency();
        for (stream, guess) in self.streams.iter().zip(guesses) {
            guess.slo_seconds = guess.slo_seconds.max((SLO_LATENCY_FACTOR * self.seconds(stream)).ceil());
        }
    }
}
