//! Generates the arrivals of a calendar from any point of its cycle.

use std::sync::Arc;

use gameday_loader::inputs::Inputs;
use gameday_loader::schema::Scenario;
use models::requests::workload::{ArrivalStream, Source};
use models::traffic::{Arrivals, Arrive, BuildContext, Profile};
use sim_core::{Draw, Rate, Rng, Seed, SimDuration, Time};

use super::Calendar;
use super::table::{Table, has_own_times};

/// How the traffic of a simulation enters the cycle.
#[derive(Clone, Copy, Default)]
pub(crate) struct Entry {
    pub(crate) at: Time,
    /// The point of the cycle at that time.
    pub(crate) point: SimDuration,
    /// The time in which the traffic changes from that of the point `from`, or else rises from nothing.
    pub(crate) ramp: SimDuration,
    pub(crate) from: Option<SimDuration>,
    /// Whether the load stays that of `point`.
    pub(crate) holds: bool,
}

impl Calendar {
    /// The sources of the workloads, for [`World::start_traffic`](models::world::World::start_traffic).
    pub(crate) fn sources(
        &self,
        scenario: &Scenario,
        inputs: &Inputs,
        entry: Entry,
        seed: Seed,
    ) -> Vec<Option<Source>> {
        let mut sources = Vec::new();
        for (index, (name, workload)) in scenario.workloads.iter().enumerate() {
            let peak = self.table.peaks[index];
            sources.push(match &workload.users {
                Some(users) => {
                    Some(Source::Closed { users: users.count, think: users.think.sampler(&inputs.recordings) })
                }
                None if peak == 0.0 => None,
                None => {
                    let process = if has_own_times(workload) { &Arrivals::default() } else { &workload.arrivals };
                    let profile = Some(Profile::Constant(Rate::per_second(peak)));
                    let arrivals = Thinned {
                        at_peak: process.build(&BuildContext { profile, ..BuildContext::default() }),
                        table: self.table.clone(),
                        workload: index,
                        entry,
                        is_constant: matches!(workload.rate, Some(Profile::Constant(_))) && !has_own_times(workload),
                        has_risen: false,
                        share: (SimDuration::ZERO, 0.0),
                        idle: SimDuration::ZERO,
                        credit: matches!(process, Arrivals::Deterministic(_)).then_some(0.0),
                    };
                    let rng = seed.stream(&format!("workload/{name}/arrivals"));
                    Some(Source::Open(Box::new(ArrivalStream::new(Box::new(arrivals), rng))))
                }
            });
        }
        sources
    }
}

/// Generates arrivals at the peak rate, and keeps the share that the cycle calls for.
#[derive(Clone)]
struct Thinned {
    at_peak: Box<dyn Arrive>,
    table: Arc<Table>,
    workload: usize,
    entry: Entry,
    /// Whether the cycle is always at its peak, and whether the ramp is over. Every arrival is then kept.
    is_constant: bool,
    has_risen: bool,
    /// The time after the entry at which the current step ends, and the share that it keeps.
    share: (SimDuration, f64),
    /// The time without any arrival that has been passed over.
    idle: SimDuration,
    /// For evenly spaced arrivals, the part of a request that is due.
    credit: Option<f64>,
}

impl Thinned {
    fn share_of(&self, step: usize) -> f64 {
        self.table.rates[self.workload][step] / self.table.peaks[self.workload]
    }

    fn enter_step(&mut self, elapsed: SimDuration) {
        let Entry { point, holds, .. } = self.entry;
        self.share = if holds || self.table.length == SimDuration::ZERO {
            (SimDuration::MAX, self.share_of(self.table.step_at(point)))
        } else {
            let point = self.table.wrap(point + elapsed);
            let step = self.table.step_at(point);
            (elapsed + (self.table.edges[step + 1] - point), self.share_of(step))
        };
    }
}

impl Arrive for Thinned {
    fn next(&mut self, rng: &mut Rng) -> Option<Time> {
        loop {
            let elapsed = self.at_peak.next(rng)?.since(Time::ZERO) + self.idle;
            if elapsed == SimDuration::MAX {
                return None;
            }
            if elapsed >= self.share.0 {
                self.enter_step(elapsed);
            }

            let (step_end, mut share) = self.share;
            self.has_risen = elapsed >= self.entry.ramp;
            if !self.has_risen {
                let from = self.entry.from.map_or(0.0, |point| self.share_of(self.table.step_at(point)));
                share = from + (share - from) * elapsed.as_secs_f64() / self.entry.ramp.as_secs_f64();
            } else if share == 0.0 {
                self.idle += step_end - elapsed;
                continue;
            }

            self.credit = self.credit.map(|credit| credit.fract() + share);
            if share >= 1.0 || self.credit.map_or_else(|| rng.chance(share), |credit| credit >= 1.0) {
                return Some(self.entry.at + elapsed);
            }
        }
    }

    fn extend(&mut self, rng: &mut Rng, to: &mut Vec<Time>, count: usize) {
        if !self.is_constant || !self.has_risen {
            return to.extend(std::iter::from_fn(|| self.next(rng)).take(count));
        }

        let first = to.len();
        self.at_peak.extend(rng, to, count);
        for time in &mut to[first..] {
            *time = self.entry.at + time.since(Time::ZERO);
        }
    }
}
