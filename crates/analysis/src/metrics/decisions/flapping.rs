//! Finds autoscalers that flap: they undo their own scale-ins, although the load has not changed.

use gameday_engine::measure::cluster::Scaling;
use gameday_engine::measure::{Measure, ServiceMeter};
use gameday_loader::layout::Layout;
use models::cluster::ReplicaSetId;
use models::scale::Autoscaler;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::stats::mean;
use sim_core::{SimDuration, Time};

use super::{Explained, autoscaler, quote_constraint};

pub(crate) const KIND: CauseKind = CauseKind::AutoscalerFlapping;

/// A scale-out undoes a scale-in if it follows within this time.
const UNDONE_WITHIN: SimDuration = SimDuration::from_secs(900);
/// An autoscaler flaps if it undoes this many scale-ins.
const REVERSALS_MIN: usize = 3;
/// The load at a decision is the mean over this time before it.
const LOAD_WINDOW: SimDuration = SimDuration::from_secs(60);
/// The load is steady if its highest value is at most this multiple of its lowest.
const STEADY: f64 = 1.2;

/// The changes of a replica set's size that its autoscaler made.
pub(crate) fn scalings(measure: &Measure, set: ReplicaSetId) -> Vec<(Time, Scaling)> {
    measure.cluster.scalings.0.iter().filter(|(_, scaling)| scaling.replica_set == set).copied().collect()
}

/// One explanation for each period in which the autoscaler flaps.
pub(crate) fn explain(layout: &Layout<'_>, measure: &Measure, set: ReplicaSetId) -> Vec<Explained> {
    let pods = &layout.pods[usize::from(set.0)];
    let meter = &measure.services[usize::from(pods.service.0)];
    let settings = autoscaler(layout, set);
    // Jobs have a pod for each run, so they are meant to come and go.
    let Some(evaluations) =
        measure.cluster.decisions.autoscalers.get(&set).filter(|_| !matches!(settings, Autoscaler::Jobs(_)))
    else {
        return Vec::new();
    };

    let mut reversals = Vec::new();
    for pair in scalings(measure, set).windows(2) {
        let [(removed_at, removal), (added_at, addition)] = [pair[0], pair[1]];
        let is_reversal = (1..removal.from).contains(&removal.to) && addition.to > addition.from;
        if is_reversal && added_at.since(removed_at) <= UNDONE_WITHIN {
            // Metrics lag, so a scale-in can be the response to a dip that is already over.
            let earlier = Time::ZERO + removed_at.since(Time::ZERO + LOAD_WINDOW);
            let calls = (load(meter, earlier)[0], load(meter, added_at)[0]);
            let mut loads = load(meter, removed_at).into_iter().zip(load(meter, added_at)).chain([calls]);
            if loads.all(|(before, after)| before.max(after) <= STEADY * before.min(after)) {
                reversals.push((removed_at, added_at));
            }
        }
    }

    let mut found = Vec::new();
    let periods = reversals.chunk_by(|earlier, later| later.0.since(earlier.1) <= UNDONE_WITHIN * 2);
    for period in periods.filter(|period| period.len() >= REVERSALS_MIN) {
        let from = period[0].0;
        let constraint = evaluations.at(from).and_then(|(_, evaluation)| evaluation.constraint);
        found.push(Explained {
            from,
            to: period[period.len() - 1].1,
            kind: KIND,
            claim: format!(
                "the autoscaler of {} is flapping, and undoes {} scale-ins at a steady load",
                pods.name,
                period.len()
            ),
            settings: constraint.map(|constraint| quote_constraint(settings, constraint)).unwrap_or_default(),
        });
    }
    found
}

/// The calls per second of a service just before `at`, and the cores that they used.
fn load(meter: &ServiceMeter, at: Time) -> [f64; 2] {
    let steps = &meter.calls.steps;
    let first = steps.partition_point(|step| step.end + LOAD_WINDOW <= at);
    let before = steps[first..].iter().take_while(|step| step.start() < at);
    let cores = meter.gauges[Gauge::Working as usize].steps.iter().skip(first).take(before.clone().count());

    [mean(before.map(|step| step.begun as f64 / step.length.as_secs_f64())), mean(cores.map(|(_, cores)| *cores))]
}
