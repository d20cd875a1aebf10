//! Gives the incidents of a run their root causes and triggers, whatever its sampling interval.
//!
//! For example, with `sample_every: "1min"`, an election and the queue that it causes fall into one interval. The
//! replication is then repeated with the default interval, and its incidents are explained from that.

pub(crate) mod root_cause;
pub mod triggers;

use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use sim_core::results::DegradedPeriod;
use sim_core::trigger::Attribution;
use sim_core::{SimDuration, Time};

pub use self::root_cause::explain;
pub(crate) use self::root_cause::first_causes;
use crate::metrics::Replication;

/// A sampling interval is too coarse if it is at least this many times the default, and longer than `FINE`.
const COARSE: u64 = 3;
const FINE: SimDuration = SimDuration::from_secs(5);
/// One root cause explains a coarse incident if it accounts for this fraction of the harmed requests.
const MOST: f64 = 0.8;

/// Simulates the replication with this index of another scenario. Returns `None` if it did not finish.
pub(crate) type Replay<'a> = &'a dyn Fn(&Scenario, u32) -> Option<Replication>;

pub(crate) fn diagnose(
    layout: &Layout<'_>,
    (index, replication): (u32, &Replication),
    incidents: Vec<DegradedPeriod>,
    replay: Replay<'_>,
) -> (Vec<Attribution>, Vec<DegradedPeriod>) {
    let mut incidents = explain(layout, replication, incidents);
    let mut triggers = triggers::attributions(layout, (index, replication), &incidents);

    let step = layout.scenario.step();
    let warm_up = replication.warm.0.since(Time::ZERO);
    let finer = Scenario { sample_every: None, warm_up, ..layout.scenario.clone() };
    let is_coarse = step > FINE && step >= finer.step() * COARSE;
    let Some(repeated) = is_coarse.then(|| replay(&finer, index)).flatten() else { return (triggers, incidents) };

    // The interval also sets how often a balancer reads CPU usage, so the replay can take another course.
    if !attempts_per_replica(replication).eq(attempts_per_replica(&repeated)) {
        return (triggers, incidents);
    }

    let layout = Layout::of(&finer);
    let details = explain(&layout, &repeated, crate::incidents::detect_incidents(&layout, &repeated).to_vec());
    let detailed_triggers = triggers::attributions(&layout, (index, &repeated), &details);
    for (incident, trigger) in incidents.iter_mut().zip(&mut triggers) {
        let parts = parts_with_one_cause(incident, &details);
        let start = |part: &usize| details[*part].from_s.unwrap_or(0.0);
        if let Some(earliest) = parts.iter().min_by(|a, b| start(a).total_cmp(&start(b))) {
            incident.why = details[parts[0]].why.clone();
            trigger.events.clone_from(&detailed_triggers[*earliest].events);
        }
    }
    (triggers, incidents)
}

fn attempts_per_replica(replication: &Replication) -> impl Iterator<Item = u64> {
    replication.replicas.iter().flatten().map(|(attempts, _)| *attempts)
}

/// The indices of the `details` within `incident` whose causes lead to the same place as the worst one, which comes
/// first. Empty if causes elsewhere did much of the harm.
fn parts_with_one_cause(incident: &DegradedPeriod, details: &[DegradedPeriod]) -> Vec<usize> {
    let is_within = |detail: &DegradedPeriod| {
        (&detail.kind, &detail.subject) == (&incident.kind, &incident.subject)
            && crate::incidents::requests::overlap(detail, incident)
    };
    let harm =
        |parts: &[usize]| parts.iter().map(|part| details[*part].failed + details[*part].late).sum::<u64>() as f64;

    let all = Vec::from_iter((0..details.len()).filter(|part| is_within(&details[*part])));
    let Some(root) = all.first().and_then(|worst| details[*worst].why.chain.last()) else { return Vec::new() };

    let leads_there = |part: &usize| details[*part].why.chain.iter().any(|cause| cause.at == root.at);
    let same = Vec::from_iter(all.iter().copied().filter(leads_there));
    if harm(&same) >= MOST * harm(&all) { same } else { Vec::new() }
}
