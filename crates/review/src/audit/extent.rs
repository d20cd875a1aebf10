//! Decides how much of the system the audit of one service simulates.

use gameday_studies::drills::Part;
use gameday_studies::trials::results::Trial;

use super::bench::Bench;
use crate::drill::{Drill, Kind};
use crate::independent_groups::LeftOut;
use crate::results::Resources;
use crate::slices::Slices;

/// A slice can leave out a service whose workers and CPU are busy for at most this percentage of the time.
const IDLE_PERCENT: f64 = 10.0;

/// What the audit of one service leaves out. The default is nothing.
#[derive(Clone, Default)]
pub(super) struct Extent {
    /// The parts that cannot affect the service.
    pub(super) unconnected: LeftOut,
    /// Those, and the services outside its slice.
    pub(super) left_out: LeftOut,
    /// The resources that `left_out` uses.
    pub(super) others: Resources,
}

impl Extent {
    /// The extent of each of the services `names`. `idle` is a run of the whole system on `bench`, without a fault.
    pub(super) fn of_each(names: &[&String], bench: &Bench<'_>, idle: &Trial) -> Vec<Extent> {
        // The review of a remedy also runs a scenario as it is written, and its events can concern any part.
        if bench.has_events() || !bench.comparison.runner.takes_shortcuts() {
            return vec![Extent::default(); names.len()];
        }

        let system = &bench.sides[0];
        let slices =
            Slices::of(&system.tree(), &|name| idle.utilisation(name).is_some_and(|busy| busy <= IDLE_PERCENT));
        let is_healthy = |workload: &String| idle.metric("workload", workload, "good_share") == Some(100.0);
        let mut extents = Vec::new();
        for name in names {
            let drill = Drill::of_system(Kind::NoFault).with_subject(Part::Service((*name).clone()));
            let mut unconnected = bench.comparison.left_out(&drill);
            if system.without(&unconnected).is_none() {
                unconnected.clear();
            }

            let mut left_out = unconnected.clone();
            if bench.scenario().workloads.keys().all(|workload| unconnected.contains(workload) || is_healthy(workload))
            {
                left_out.extend(slices.beyond(name));
            }
            if system.without(&left_out).is_none() {
                left_out.clone_from(&unconnected);
            }

            let others = Resources::of(system, &[idle], &|name| left_out.contains(name));
            extents.push(Extent { unconnected, left_out, others });
        }
        extents
    }

    /// Whether a connected service is left out, so that a finding must be confirmed.
    pub(super) fn is_slice(&self) -> bool {
        self.left_out != self.unconnected
    }
}
