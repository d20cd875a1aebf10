//! Gives the incidents of a run their root causes and triggers, whatever its sampling interval.
//!
//! For example, with `sample_every: "1min"`, an election and the queue that it causes fall into one interval. The
//! replication is then repeated with the default interval, and its incidents are explained from that.

use gameday_spec::layout::Layout;
use gameday_spec::schema::Scenario;
use sim_core::SimDuration;
use sim_core::results::DegradedPeriod;
use sim_core::trigger::Attribution;

use crate::metrics::{self, Replication};

/// A sampling interval is too coarse if it is at least this many times the default, and longer than `FINE`.
const COARSE: u64 = 3;
const FINE: SimDuration = SimDuration::from_secs(5);

/// Simulates the replication with this index of another scenario. Returns `None` if it did not finish.
pub(crate) type Replay<'a> = &'a dyn Fn(&Scenario, u32) -> Option<Replication>;

pub(crate) fn diagnose(
    layout: &Layout<'_>,
    (index, replication): (u32, &Replication),
    incidents: Vec<DegradedPeriod>,
    replay: Replay<'_>,
) -> (Vec<Attribution>, Vec<DegradedPeriod>) {
    let mut incidents = metrics::explain(layout, replication, incidents);
    let mut triggers = metrics::triggers::attributions(layout, (index, replication), &incidents);

    let step = layout.scenario.step();
    let finer = Scenario { sample_every: None, ..layout.scenario.clone() };
    let is_coarse = step > FINE && step >= finer.step() * COARSE;
    let Some(repeated) = is_coarse.then(|| replay(&finer, index)).flatten() else { return (triggers, incidents) };

    let layout = Layout::of(&finer);
    let details = metrics::explain(&layout, &repeated, metrics::detect_incidents(&layout, &repeated).to_vec());
    let detailed_triggers = metrics::triggers::attributions(&layout, (index, &repeated), &details);
    for (incident, trigger) in incidents.iter_mut().zip(&mut triggers) {
        let is_same = |detail: &DegradedPeriod| {
            (&detail.kind, &detail.subject) == (&incident.kind, &incident.subject)
                && metrics::incidents::requests::overlap(detail, incident)
        };
        if let Some(found) = details.iter().position(is_same).filter(|found| !details[*found].why.chain.is_empty()) {
            incident.why = details[found].why.clone();
            trigger.events.clone_from(&detailed_triggers[found].events);
        }
    }
    (triggers, incidents)
}
