//! Writes the faults that one replication injected as a Chaos Mesh manifest. Nothing is applied to a cluster.
//!
//! The times, the victims and the lengths are those that the run drew, so schedules and scripts need no translation. A
//! fault that the guard aborted after 2 s lasts for 2 s. [`import::chaos_mesh`] says which experiment stands for which
//! fault. An experiment selects only the pods of one service, and what cannot be selected like that is left out.
//!
//! Source: Chaos Mesh 2.8, `api/v1alpha1`.

mod experiments;
mod header;
mod network;
mod pods;
mod selector;
mod workflow;

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;

use gameday_analysis::simulation::replay_with_sides;
use gameday_engine::measure::chaos::{ChaosMeter, InjectionRecord};
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Fault, Scenario};
use import::chaos_mesh::{Action, Correspondence};
use models::chaos::Sides;
use serde_json::Value;
use sim_core::{SimDuration, Time};

use self::pods::Pick;
use self::selector::Unaimed;

pub const FILE: &str = "chaos-mesh.yaml";

/// The most experiments in one Workflow. With more, it can exceed the 256 KiB that `kubectl apply` allows.
const STEPS_MAX: usize = 300;
/// The time that the controller is given to undo an experiment.
const RESTORING: SimDuration = SimDuration::from_secs(2);

/// One Chaos Mesh experiment, and when it runs.
struct Step {
    /// The index of the fault in the scenario.
    fault: usize,
    begins: Time,
    lasts: SimDuration,
    action: Action,
    pods: pods::Pods,
    /// The pods that are picked at random, at either end of a network fault.
    picks: Vec<Pick>,
    /// The whole `spec`, with the selector of `pods`.
    spec: Value,
}

/// What the top of the file tells the user. Each list has whole sentences, and none twice.
#[derive(Default)]
struct Notes {
    left_out: Vec<String>,
    /// How a real fault differs from the simulated one, with the titles of the faults to which that applies.
    differences: Vec<(String, Vec<String>)>,
    /// What the export assumes about the cluster.
    assumptions: Vec<String>,
}

impl Notes {
    fn differ(&mut self, title: &str, difference: &str) {
        match self.differences.iter_mut().find(|(known, _)| known == difference) {
            Some((_, titles)) => add_once(titles, title.to_owned()),
            None if difference.is_empty() => {}
            None => self.differences.push((difference.to_owned(), vec![title.to_owned()])),
        }
    }
}

fn add_once<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

/// Translates one injection, or a part of it in which its strength does not change.
struct Translator<'a> {
    layout: &'a Layout<'a>,
    inputs: &'a Inputs,
    fault: &'a Fault,
    record: &'a InjectionRecord,
    sides: &'a Sides,
    /// The strength that a script has given the fault, in place of the value in its settings.
    strength: Option<f64>,
    begins: Time,
    lasts: SimDuration,
    differences: Vec<String>,
    assumptions: Vec<String>,
    /// The services whose pods no experiment can select, each after the reason.
    unaimed: Vec<(Unaimed, String)>,
}

/// Runs replication `index`, and returns its manifest and a sentence about each part of the scenario that this leaves
/// out. Returns `None` if it was stopped.
pub fn manifest(
    title: &str,
    scenario: &Scenario,
    inputs: &Inputs,
    index: u32,
    stop: &AtomicBool,
) -> Option<(String, Vec<String>)> {
    let (replication, metrics) = replay_with_sides(scenario, inputs, index, stop)?;
    let layout = Layout::of(scenario);

    let mut notes = Notes::default();
    let mut steps = Vec::new();
    let mut picked = BTreeSet::new();
    for (index, title) in layout.faults.iter().enumerate().take(scenario.faults.len()) {
        match steps_of_fault(&layout, inputs, &replication.measure.chaos, index, &mut picked, &mut notes) {
            Ok(own) => steps.extend(own),
            Err(reason) => notes.left_out.push(format!("{title} is not exported: {reason}")),
        }
    }
    steps.sort_by_key(|step| step.begins);
    let mut steps = without_overlapping_failures(steps, &layout, &mut notes);

    if let Some(end) = steps.get(STEPS_MAX).map(|step| step.begins) {
        let time = whole_seconds(end.since(Time::ZERO));
        let reason = format!("a Workflow can hold only about {STEPS_MAX} experiments");
        notes.left_out.push(format!("the faults from {time} on are not exported: {reason}"));
        steps.retain(|step| step.begins < end);
    }
    for (count, name) in [(scenario.releases.len(), "releases"), (scenario.actions.len(), "operator actions")] {
        if count > 0 {
            notes.left_out.push(format!("the {name} are not exported"));
        }
    }
    if steps.is_empty() {
        notes.left_out.push("the run had no fault that Chaos Mesh can inject".to_owned());
    }

    let object = workflow::yaml(&layout, &steps, &mut notes);
    let header = header::comment(title, &layout, (&replication, &metrics), &steps, &notes);
    Some((header + &object, notes.left_out))
}

/// The experiments for all injections of the fault with this `index`, or the reason why there is none. `picked` has the
/// pods for which the experiments of earlier faults pick real ones.
fn steps_of_fault(
    layout: &Layout<'_>,
    inputs: &Inputs,
    meter: &ChaosMeter,
    index: usize,
    picked: &mut BTreeSet<Pick>,
    notes: &mut Notes,
) -> Result<Vec<Step>, String> {
    let fault = &layout.scenario.faults[index];
    let rows = Correspondence::of_fault(fault.what.name())?;
    if fault.what.at_once().is_some() && rows.iter().all(|row| !row.action.is_instant()) {
        return Err("it destroys something for good, which Chaos Mesh cannot do".to_owned());
    }
    let mut records = meter.injections.iter().filter(|record| usize::from(record.fault.0) == index).peekable();
    records.peek().ok_or("it was never active in the run")?;

    let mut steps = Vec::new();
    let mut differences = Vec::new();
    let mut assumptions = Vec::new();
    let mut unaimed = Vec::new();
    for record in records {
        let Some(sides) = record.reach.sides.as_deref() else { continue };
        let strengths = meter.strengths.get(&record.fault).map_or(&[][..], Vec::as_slice);
        if meter.halted.is_some_and(|(time, _)| record.ended == Some(time)) {
            differences.push("The guard aborted the fault in the run, so the experiment is as short. Export it with `--set guard=false` for its whole length.".to_owned());
        }
        let end = record.ended.unwrap_or(Time::ZERO + layout.scenario.duration);
        for (begins, lasts, strength) in periods(record.begun, end, strengths) {
            let mut translator = Translator {
                layout,
                inputs,
                fault,
                record,
                sides,
                strength,
                begins,
                lasts,
                differences,
                assumptions,
                unaimed,
            };
            steps.extend(translator.steps(&rows)?);
            Translator { differences, assumptions, unaimed, .. } = translator;
        }
    }
    if steps.is_empty() && unaimed.is_empty() {
        return Err("it had no effect on any pod in the run".to_owned());
    }

    let mut picks = BTreeSet::new();
    for pick in steps.iter().flat_map(|step| &step.picks) {
        if picked.contains(pick) || !picks.insert(*pick) {
            return Err("several experiments would stand for one simulated pod, and each would pick another real one"
                .to_owned());
        }
    }
    picked.extend(picks);

    for (reason, _) in &unaimed {
        let services: Vec<String> =
            unaimed.iter().filter(|(own, _)| own == reason).map(|(_, name)| name.clone()).collect();
        let title = &layout.faults[index];
        add_once(&mut notes.left_out, format!("{title} is not exported for {}: {reason}", header::listed(&services)));
    }
    if steps.is_empty() {
        return Ok(steps);
    }
    for difference in differences {
        notes.differ(&layout.faults[index], &difference);
    }
    for assumption in assumptions {
        add_once(&mut notes.assumptions, assumption);
    }
    Ok(steps)
}

/// `pod-failure` swaps the image of a pod, and restores the one that it found. If two of them overlap on one pod, the
/// second restores the idle image, and the pod stays down. `steps` are in the order of their starts.
fn without_overlapping_failures(steps: Vec<Step>, layout: &Layout<'_>, notes: &mut Notes) -> Vec<Step> {
    let mut kept: Vec<Step> = Vec::new();
    for step in steps {
        let overlaps = |earlier: &Step| {
            earlier.action == Action::PodFailure
                && step.begins < earlier.begins + earlier.lasts + RESTORING
                && step.pods.may_share_pod_with(&earlier.pods)
        };
        if step.action == Action::PodFailure && kept.iter().any(overlaps) {
            let title = &layout.faults[step.fault];
            let time = whole_seconds(step.begins.since(Time::ZERO));
            let reason = "Chaos Mesh could pick a pod that is down already, and then never restore it";
            add_once(
                &mut notes.left_out,
                format!("{title} is not exported at {time}, while an earlier crash lasts: {reason}"),
            );
        } else {
            kept.push(step);
        }
    }
    kept
}

/// Splits an injection where a script changes its strength. Returns the start, length and strength of each part.
fn periods(begun: Time, ended: Time, strengths: &[(Time, f64)]) -> Vec<(Time, SimDuration, Option<f64>)> {
    let mut periods = Vec::new();
    let mut start = begun;
    let mut current = None;
    for &(time, strength) in strengths.iter().filter(|(time, _)| *time < ended) {
        if time > start {
            periods.push((start, time.since(start), current));
            start = time;
        }
        current = Some(strength);
    }
    periods.push((start, ended.since(start), current));
    periods
}

impl Translator<'_> {
    fn differ(&mut self, difference: impl Into<String>) {
        add_once(&mut self.differences, difference.into());
    }

    fn assume(&mut self, assumption: impl Into<String>) {
        add_once(&mut self.assumptions, assumption.into());
    }
}

/// Adds the fields of `more` to `object`.
fn merged(mut object: Value, more: Value) -> Value {
    for (key, value) in more.as_object().into_iter().flatten() {
        object[key] = value.clone();
    }
    object
}

/// A duration as Go reads it, rounded down to microseconds.
fn duration(time: SimDuration) -> String {
    let micros = time.as_nanos() / 1_000;
    let units = [(1_000_000, "s"), (1_000, "ms")];
    let (size, unit) = units.into_iter().find(|(size, _)| micros.is_multiple_of(*size)).unwrap_or((1, "us"));
    format!("{}{unit}", micros / size)
}

fn whole_seconds(time: SimDuration) -> SimDuration {
    SimDuration::from_secs(time.as_secs_f64().round() as u64)
}
