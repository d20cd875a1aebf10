//! Guesses the start-up time of a pod, and warns if its probes force a guess shorter than is typical.

use super::span;
use crate::field_accounting::Omission;
use crate::ron_output::{Entry, field, fields};
use crate::system::{Application, Probe, System, Workload};
use crate::value_origin::Origin;

const STARTUP_SECONDS: f64 = 5.0;
/// A guess varies by this fraction to each side, so that the timers of replicas do not fall into step.
const JITTER: f64 = 0.1;
/// A probe deadline below this many seconds is treated as too tight, because few applications reliably start so fast.
const TIGHT_SECONDS: f64 = 2.0;

/// Builds a pod's guessed `startup` field. The guess stays below the probes' deadline, since the real application
/// presumably starts in time.
pub(super) fn startup(workload: &Workload) -> Entry {
    startup_of(&workload.application, fatal_probe(workload).map(|(_, probe)| probe))
}

pub(super) fn startup_of(application: &Application, probe: Option<&Probe>) -> Entry {
    let (typical, runtime) = typical(application);
    let about = |seconds: f64| {
        let end = |name, factor: f64| field(name, span((seconds * factor * 100.0).round() / 100.0));
        let jittered = fields("Uniform", vec![end("low", 1.0 - JITTER), end("high", 1.0 + JITTER)]);
        field("startup", if seconds > 0.0 { jittered } else { span(0.0) })
    };
    match probe.map(allowed).filter(|allowed| *allowed < typical) {
        Some(allowed) => about(allowed).guessed("its probes would kill a container that took longer"),
        None => about(typical).guessed(format!("typical of {runtime}")),
    }
}

/// The typical start-up time in seconds, and the name of the runtime that it applies to.
fn typical(application: &Application) -> (f64, &'static str) {
    let runtime = if application.runtime.is_empty() { "an unknown application" } else { application.runtime };
    (application.startup_seconds.unwrap_or(STARTUP_SECONDS), runtime)
}

/// Finds the probe that would kill the container if it started too slowly. Returns the probe's kind and the probe.
fn fatal_probe(workload: &Workload) -> Option<(&'static str, &Probe)> {
    let probes = &workload.main()?.probes;
    ["startup", "liveness"].into_iter().find_map(|kind| Some((kind, probes.get(kind)?)))
}

/// The earliest time, in seconds, at which a probe can reach its failure threshold.
fn deadline(probe: &Probe) -> f64 {
    probe.initial_delay_seconds + probe.period_seconds * f64::from(probe.failure_threshold.saturating_sub(1))
}

/// The longest start-up time that may be guessed under `probe`: 80% of its deadline, rounded down to 0.1 s.
fn allowed(probe: &Probe) -> f64 {
    (deadline(probe) * 8.0).floor() / 10.0
}

/// Warns about probes that allow less than the typical start-up time. The guessed start-up time is shortened to fit
/// such probes, which can hide a real crash loop.
pub(crate) fn check_startups(system: &mut System) {
    let mut notes = Vec::new();
    for workload in &system.workloads {
        let Some((kind, probe)) = fatal_probe(workload) else { continue };
        let left = deadline(probe);
        let (typical, runtime) = typical(&workload.application);
        if left >= typical {
            continue;
        }
        let text = format!(
            "its {kind} probe can kill it after {left} s, but {typical} s is a typical start-up of {runtime}; the \
             scenario assumes that it starts in time, which can hide a crash loop"
        );
        let own =
            workload.main_member().and_then(|main| main.probes.get(kind)).map(|details| &details.is_request.origin);
        match own.into_iter().chain(workload.origins.of("")).find_map(Origin::location) {
            Some(location) if left < TIGHT_SECONDS => {
                let omission = Omission::new(location.clone(), &workload.kind, &workload.name, &format!("{kind}Probe"));
                system.ledger.report_as_is(omission.reason(text));
            }
            _ => notes.push((workload.name.clone(), text)),
        }
    }
    notes.into_iter().for_each(|(name, text)| system.note(&name, text));
}
