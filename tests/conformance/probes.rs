//! Checks the prober against the kubelet's own tests. One worker runs tick by tick, and each probe completes
//! immediately.

use models::pod::probe::{
    ContainerState, ContainerView, ProbeKind, ProbeOutcome, ProbeSettings, ProbedPod, Prober, Tick, Verdict,
};
use models::pod::{ContainerId, Phase, RestartPolicy};
use serde_json::Value;
use sim_core::{SimDuration, Time};

use crate::case_result::Case;
use crate::json_cases;

/// The current time, which never advances. Running containers started before it.
const NOW: Time = Time::from_nanos(1_000_000_000_000_000);

/// The probe worker's observable state after each tick.
#[derive(Default)]
struct Observed {
    results: Vec<Value>,
    continues: Vec<Value>,
    set: Vec<Value>,
    on_hold: Vec<Value>,
    streaks: Vec<Value>,
}

pub(crate) fn probes(file: &str) -> Vec<Case> {
    json_cases::cases(file, |_, input, expected| {
        let mut prober = Prober::new(kind(input)?, settings(input));
        let mut observed = Observed::default();
        for step in steps(input) {
            let continues = tick(&mut prober, input, &step)?;
            observed.push(&prober, continues);
        }
        if observed.results.is_empty() {
            observed.push(&prober, true);
        }
        expect(expected, "result", &observed.results)?;
        expect(expected, "results", &observed.results)?;
        expect(expected, "continues", &observed.continues)?;
        expect(expected, "resultSet", &observed.set)?;
        expect(expected, "onHold", &observed.on_hold)?;
        expect(expected, "runCount", &observed.streaks)
    })
}

impl Observed {
    fn push(&mut self, prober: &Prober, continues: bool) {
        let verdict = match prober.verdict() {
            Verdict::Unknown => "Unknown",
            Verdict::Success => "Success",
            Verdict::Failure => "Failure",
        };
        self.results.push(verdict.into());
        self.continues.push(continues.into());
        self.set.push(prober.has_result().into());
        self.on_hold.push(prober.is_on_hold().into());
        self.streaks.push(prober.streak().into());
    }
}

/// Checks the per-step `observed` values against `expected[key]`. An expected list covers every step, and a single
/// value only the last. The value "unset" accepts any result.
fn expect(expected: &Value, key: &str, observed: &[Value]) -> Result<(), String> {
    match expected.get(key) {
        Some(Value::Array(_)) => json_cases::expect(expected, key, observed),
        Some(Value::String(unset)) if unset == "unset" => Ok(()),
        _ => json_cases::expect(expected, key, observed.last().cloned()),
    }
}

fn kind(input: &Value) -> Result<ProbeKind, String> {
    match input["type"].as_str() {
        Some("startup") => Ok(ProbeKind::Startup),
        Some("liveness") => Ok(ProbeKind::Liveness),
        Some("readiness") => Ok(ProbeKind::Readiness),
        other => Err(format!("no type of probe: {other:?}")),
    }
}

/// Reads the probe settings of a case. Thresholds default to 1, as in the kubelet's tests.
fn settings(input: &Value) -> ProbeSettings {
    let count = |key: &str| input[key].as_u64().map_or(1, |count| count as u32);
    ProbeSettings {
        // A negative delay is treated as zero.
        initial_delay: SimDuration::from_secs_f64(input["initialDelaySeconds"].as_f64().unwrap_or(0.0)),
        success_threshold: count("successThreshold"),
        failure_threshold: count("failureThreshold"),
        ..ProbeSettings::default()
    }
}

/// Returns a case's steps, which it may give in full (`steps`), as a list of probe outcomes (`probes`), or as one
/// outcome (`probe`).
fn steps(input: &Value) -> Vec<Value> {
    let outcome = |probe: &Value| serde_json::json!({ "probe": probe });
    match (&input["steps"], &input["probes"], input.get("probe")) {
        (Value::Array(steps), ..) => steps.clone(),
        (_, Value::Array(probes), _) => probes.iter().map(outcome).collect(),
        (.., Some(probe)) => vec![outcome(probe)],
        _ => Vec::new(),
    }
}

/// Runs one tick. Returns whether the worker continues.
fn tick(prober: &mut Prober, input: &Value, step: &Value) -> Result<bool, String> {
    let pod = pod(prober.kind(), input, step)?;
    match prober.tick(NOW, &pod) {
        Tick::Stop => Ok(false),
        Tick::Skip(_) => Ok(true),
        Tick::Probe => {
            let outcome = match &step["probe"] {
                Value::String(text) if text == "Success" || text == "Warning" => ProbeOutcome::Success,
                Value::String(text) if text == "Failure" => ProbeOutcome::Failure,
                Value::String(_) => ProbeOutcome::Error,
                _ => return Err("a probe runs that should not".to_owned()),
            };
            prober.outcome(outcome);
            Ok(true)
        }
    }
}

/// The pod's state at a step. The step's fields override the case's.
fn pod(kind: ProbeKind, input: &Value, step: &Value) -> Result<ProbedPod, String> {
    let field = |key: &str| step.get(key).or_else(|| input.get(key));
    let phase = match field("phase") {
        None => Some(Phase::Running),
        Some(Value::Null) => None,
        Some(phase) => Some(json_cases::phase(phase)?),
    };
    let age = SimDuration::from_secs_f64(field("secondsSinceStart").and_then(Value::as_f64).unwrap_or(0.0));
    let state = match field("container").map(Value::as_str) {
        None | Some(Some("running")) => {
            Some(ContainerState::Running(Time::from_nanos(NOW.as_nanos() - age.as_nanos())))
        }
        Some(Some("waiting")) => Some(ContainerState::Waiting),
        Some(Some("terminated")) => Some(ContainerState::Terminated),
        Some(None) => None,
        Some(Some(other)) => return Err(format!("no state of a container: {other}")),
    };
    let restart_policy = match field("restartPolicy").and_then(Value::as_str) {
        None | Some("Always") => RestartPolicy::Always,
        Some("OnFailure") => RestartPolicy::OnFailure,
        Some("Never") => RestartPolicy::Never,
        Some(other) => return Err(format!("no restart policy: {other}")),
    };
    let started = field("started").and_then(Value::as_bool).unwrap_or(kind != ProbeKind::Startup);
    let id = ContainerId(field("containerID").and_then(Value::as_str).map_or(0, number));
    let container = state.map(|state| ContainerView { id, state, started });
    let terminating = field("deleted").and_then(Value::as_bool).unwrap_or(false);
    Ok(ProbedPod { phase, terminating, restart_policy, container })
}

/// Hashes a container name to an ID.
fn number(name: &str) -> u32 {
    name.bytes().fold(1, |number: u32, byte| number.wrapping_mul(257).wrapping_add(u32::from(byte)))
}
