//! Detects backlogs of writes that the followers of a database have not applied.
//!
//! The limits are those of a queue's [backlog](super::backlog). The age of the oldest write is sampled directly, so it
//! needs no estimate.

use std::collections::BTreeSet;
use std::ops::Range;

use gameday_engine::measure::Measure;
use gameday_loader::layout::{Caller, Layout};
use models::component::ComponentId;
use models::requests::attribution::ReplicationLag;
use sim_core::harm::Harm;
use sim_core::results::DegradedPeriod;

use super::backlog::{MESSAGES_MIN, NEAR_PEAK, WAIT, WAIT_GROWING};
use super::component_signals::{Readings, step_times};

/// A lag is growing if it ends above this multiple of its peak in the first half of the period. Linear growth gives 2.
const GROWN: f64 = 1.25;

/// The replication lag of a database at the end of each sampling interval. A lag below a second counts as none.
pub(crate) fn series(measure: &Measure, id: ComponentId) -> Vec<ReplicationLag> {
    let lags = measure.causes.iter().map(|step| step.lags.iter().find(|(other, _)| *other == id));
    lags.map(|found| found.map(|(_, lag)| *lag).unwrap_or_default()).collect()
}

pub(super) fn incidents(layout: &Layout<'_>, measure: &Measure) -> Vec<DegradedPeriod> {
    let lagging: BTreeSet<ComponentId> = measure.causes.iter().flat_map(|step| &step.lags).map(|(id, _)| *id).collect();
    let mut found = Vec::new();
    for id in lagging {
        let lags = series(measure, id);
        let history = History {
            name: layout.caller(Caller::Component(id)),
            times: step_times(measure),
            writes: Readings { measure, id }.series(&["writes"]),
            lags: &lags,
        };
        let mut start = 0;
        for period in lags.chunk_by(|a, b| (a.writes > 0) == (b.writes > 0)) {
            found.extend(history.incident(start..start + period.len()));
            start += period.len();
        }
    }
    found
}

/// The state of a database in each sampling interval.
struct History<'a> {
    name: &'a str,
    times: Vec<(f64, f64)>,
    writes: Vec<f64>,
    lags: &'a [ReplicationLag],
}

impl History<'_> {
    /// Tests a period in which the followers never caught up.
    fn incident(&self, steps: Range<usize>) -> Option<DegradedPeriod> {
        let age = |at: usize| self.lags[at].age.as_secs_f64();
        let longest = |steps: Range<usize>| steps.map(age).fold(0.0, f64::max);
        let last = steps.end - 1;
        let is_open = steps.end == self.lags.len();
        let peak = steps.clone().max_by_key(|at| self.lags[*at].writes)?;
        let size = self.lags[peak].writes;
        let lag_s = longest(steps.clone());
        let is_growing = is_open
            && age(last) >= WAIT_GROWING.max(NEAR_PEAK * lag_s)
            && age(last) >= GROWN * longest(steps.start..steps.start.midpoint(steps.end));
        // A follower that reconnects has a long lag for a moment, so the lag must also last.
        let has_lasted = self.times[last].1 - self.times[steps.start].0 >= WAIT && steps.len() > 1;
        let is_incident = size as f64 >= MESSAGES_MIN && has_lasted && (lag_s >= WAIT || is_growing);
        tracing::debug!(
            subject = self.name,
            is_incident,
            size,
            lag_s,
            is_growing,
            has_lasted,
            "tested a replication lag"
        );
        let total = self.writes[steps.clone()].iter().sum::<f64>().max(size as f64);
        let began = self.times[steps.start].1 - age(steps.start);
        is_incident.then(|| DegradedPeriod {
            from_s: (steps.start > 0 && began > self.times[0].1).then(|| self.times[steps.start].0),
            to_s: (!is_open).then(|| self.times[last].1),
            limit_s: WAIT,
            worst: (size as f64 / total, self.times[peak].0),
            ..super::incident(Harm::Backlog, self.name, size, total as u64)
        })
    }
}
