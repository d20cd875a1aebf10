//! Finds autoscalers that flap: they undo their own scale-ins, although the load has not changed.

use gameday_engine::measure::Measure;
use gameday_engine::measure::cluster::Scaling;
use gameday_spec::layout::Layout;
use models::cluster::ReplicaSetId;
use models::spec::Autoscaler;
use sim_core::stats::mean;
use sim_core::{SimDuration, Time};

use super::{Explained, autoscaler, quote};

pub(in crate::metrics) const KIND: &str = "autoscaler flapping";

/// A scale-out undoes a scale-in if it follows within this time.
const UNDONE_WITHIN: SimDuration = SimDuration::from_secs(900);
/// An autoscaler flaps if it undoes this many scale-ins.
const REVERSALS_MIN: usize = 3;
/// The load at a decision is the mean over this time before it.
const LOAD_WINDOW: SimDuration = SimDuration::from_secs(60);
/// The load is steady if its highest value is at most this multiple of its lowest.
const STEADY: f64 = 1.2;

/// The changes of a replica set's size that its autoscaler made.
pub(in crate::metrics) fn scalings(measure: &Measure, set: ReplicaSetId) -> Vec<(Time, Scaling)> {
    measure.cluster.scalings.0.iter().filter(|(_, scaling)| scaling.replica_set == set).copied().collect()
}

pub(in crate::metrics) fn explain(layout: &Layout<'_>, measure: &Measure, set: ReplicaSetId) -> Option<Explained> {
    let pods = &layout.pods[usize::from(set.0)];
    let steps = &measure.services[usize::from(pods.service.0)].calls.steps;
    let load = |at: Time| {
        let first = steps.partition_point(|step| step.end + LOAD_WINDOW <= at);
        let before = steps[first..].iter().take_while(|step| step.start() < at);
        mean(before.map(|step| step.begun as f64 / step.length.as_secs_f64()))
    };

    let mut reversals = Vec::new();
    for pair in scalings(measure, set).windows(2) {
        let [(removed_at, removal), (added_at, addition)] = [pair[0], pair[1]];
        let is_reversal = (1..removal.from).contains(&removal.to) && addition.to > addition.from;
        let [before, after] = [load(removed_at), load(added_at)];
        if is_reversal && added_at.since(removed_at) <= UNDONE_WITHIN && before.max(after) <= STEADY * before.min(after)
        {
            reversals.push((removed_at, added_at));
        }
    }
    if reversals.len() < REVERSALS_MIN || matches!(autoscaler(layout, set), Autoscaler::Jobs(_)) {
        return None;
    }

    let from = reversals[0].0;
    let (_, evaluation) = measure.cluster.decisions.autoscalers.get(&set)?.at(from)?;
    let settings = evaluation.constraint.map(|constraint| quote(autoscaler(layout, set), constraint.setting));
    Some(Explained {
        from,
        to: reversals[reversals.len() - 1].1,
        kind: KIND,
        claim: format!(
            "the autoscaler of {} is flapping, and undoes {} scale-ins at a steady load",
            pods.name,
            reversals.len()
        ),
        settings: settings.unwrap_or_default(),
    })
}
