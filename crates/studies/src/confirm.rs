//! Confirms the trigger of each incident by running the same replication again without that trigger.
//!
//! The candidates are the faults, operator actions, releases, pipeline pushes and traffic increases that occurred. A
//! counterfactual run has the same seed, so it is identical to the original up to the removed event. It also has the
//! same traffic afterwards, unless the removed event is a traffic increase.
//!
//! A recurring fault is removed as a whole, so its single injections are not tested. Increases within recorded or
//! bursty traffic are not tested either, nor are the system's own actions, such as scaling in.
//!
//! Confirmation is optional in `run`, because it takes up to [`RUNS_MAX`] more runs.

mod counterfactuals;
mod removable_events;
mod trigger_search;

use std::sync::atomic::AtomicBool;

use gameday_analysis::simulation::replay;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use sim_core::order::Order;
use sim_core::results::Results;
use sim_core::trigger::{Attribution, Event};

use self::counterfactuals::Counterfactuals;
use self::removable_events::Removable;
use gameday_analysis::Progress;

/// The maximum number of runs that [`confirm`] adds, including one replay of the original.
pub const RUNS_MAX: usize = 40;

/// Tests the trigger of each incident in `results`, which must come from a complete [run](gameday_analysis::run::run) of
/// `scenario`, and records the conclusions in [`Results::triggers`] and in each incident's `trigger`.
///
/// It simulates the replication that the incidents describe at most [`RUNS_MAX`] times, on rayon's current threads. The
/// conclusions do not depend on the number of threads.
///
/// Returns false, and leaves `results` unchanged, if `stop` is set before the end or the replication does not complete.
pub fn confirm(
    scenario: &Scenario,
    inputs: &Inputs,
    results: &mut Results,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> bool {
    let inferred = results.triggers.clone();
    let Some(replication) = inferred.first().map(|first| first.replication) else { return true };
    progress.planned(1);
    let Some(original) = replay(scenario, inputs, replication, progress, stop) else { return false };
    let layout = Layout::of(scenario);
    let mut events = removable_events::occurred(&layout, &original);
    prioritise(&mut events, &inferred, results);
    let incidents = &results.troubles;
    let mut trials =
        Counterfactuals::new((scenario, inputs), (replication, &original), &events, incidents, progress, stop);
    let conclude =
        |inferred: &Attribution| trigger_search::conclude(&mut trials, inferred, &incidents[inferred.incident]);
    let confirmed: Vec<Attribution> = inferred.iter().map(conclude).collect();
    if trials.was_interrupted() {
        return false;
    }
    results.set_triggers(&confirmed);
    true
}

/// The scenario without one of its events, as [`confirm`] runs it. `None` if the event cannot be removed.
///
/// `event` comes from [`Results::triggers`], and `replication` is the replication in which its incident occurred.
pub fn without(scenario: &Scenario, inputs: &Inputs, replication: u32, event: &Event) -> Option<Scenario> {
    let original = replay(scenario, inputs, replication, &(), &AtomicBool::new(false))?;
    let events = removable_events::occurred(&Layout::of(scenario), &original);
    let found = &events[removable_events::position(&events, event)?];
    Some(removable_events::remove(scenario, &removable_events::timings(scenario, &original), &[found]))
}

/// Sorts the events into testing order: first the inferred triggers, then events that began shortly before the worst
/// incident, then events that began after it.
fn prioritise(events: &mut [Removable], inferred: &[Attribution], results: &Results) {
    let onset = results.troubles[0].from_s.unwrap_or(0.0);
    let distance = |event: &Removable| (event.event.at_s > onset, (onset - event.event.at_s).abs());
    events.order_by(|a, b| {
        let a = distance(a);
        let b = distance(b);
        a.0.cmp(&b.0).then(a.1.total_cmp(&b.1))
    });
    for suspect in inferred.iter().rev().flat_map(|attribution| &attribution.events) {
        if let Some(index) = removable_events::position(events, suspect) {
            events[..=index].rotate_right(1);
        }
    }
}
