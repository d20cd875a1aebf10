//! Collects what one replication contributes to an assessment. It holds measurements and what the scenario allows, but no
//! verdict, so stored replications can be assessed in any number and without their scenario.

use gameday_engine::measure::StepMetrics;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{Allowance, Expect};
use models::component::HarmSignal;
use models::raft::check::Rule;
use serde::{Deserialize, Serialize};
use sim_core::condition::Condition;
use sim_core::harm::Harm;
use sim_core::metric_value::MetricValue;
use sim_core::miss::{Miss, Missed};
use sim_core::results::DegradedPeriod;
use sim_core::stats::mean;
use sim_core::{SimDuration, metric};

use super::accepted_harm::{accepts_all, decides};
use super::demands::demands_hash;
use super::gap_exposure::{self, ExposedGap};
use super::hidden_outages::{self, HiddenOutage};
use super::incident_endings::{DrawnIncident, Ending, Endings};
use super::pile_up::PileUp;
use super::random_faults::{self, FaultDraws};
use super::script_stages::{self, StageRecord};
use super::unknown_ranges::{HEADLINE, RangeEvidence};
use crate::behaviour::Behaviour;
use crate::metrics::check_samples::{self, CheckSample};
use crate::metrics::{self, Replication};

/// The number of equal parts of a run. The busiest part gives a service's peak CPU use.
const PARTS: usize = 10;

/// What one replication contributes to an [assessment](super::assess).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// Why the replication did not reach its end, if it did not.
    pub incomplete: Option<String>,
    /// Whether the reason is an error in the input, such as a script that fails.
    pub is_invalid: bool,
    /// The incidents, worst first.
    pub incidents: Vec<IncidentRecord>,
    /// The causes of the worst incident, root cause first, as (where it occurred, description).
    pub causes: Vec<(String, String)>,
    /// Each service's CPU use in the busiest tenth of the run, in percent, if it has a CPU limit.
    pub cpu_peaks: Vec<(String, f64)>,
    /// A hash of what the scenario demands of the system: its traffic, faults and checks. Two configurations are
    /// alternatives only if it is the same.
    pub demands: u64,
    /// The work of the replication and of its runs across the unknowns, in steps that cost about as much as an event.
    pub work: u64,
    /// The measured time in seconds, which amounts such as the cost cover. It is 0 for an estimate.
    pub(super) measured_s: f64,
    /// How the strategies behaved. Only a study records it, and it does not affect the verdict.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub behaviour: Option<Behaviour>,
    pub(super) checks: Vec<CheckSample>,
    /// Whether nothing disturbs the system, so that its only incidents are random busy periods.
    pub(super) is_steady: bool,
    pub(super) random_faults: Vec<FaultDraws>,
    /// Each store that violated a consistency guarantee, with a description of the violation.
    pub(super) violations: Vec<(String, String)>,
    pub(super) steady_states: Vec<SteadyStateRecord>,
    pub(super) abort: Option<AbortRecord>,
    pub(super) missed: Vec<MissRecord>,
    pub(super) gaps: Vec<ExposedGap>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) stages: Vec<StageRecord>,
    pub(super) hidden_outages: Vec<HiddenOutage>,
    pub(super) pile_ups: Vec<PileUp>,
    /// The conditions of an [estimate](super::estimates). `None` for an ordinary replication.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) findings: Option<Vec<Condition>>,
    /// The values of the [`HEADLINE`] metrics.
    pub(super) headline: [Option<f64>; 3],
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) ranges: Option<Box<RangeEvidence>>,
}

/// An incident of one replication.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct IncidentRecord {
    /// The kind of harm.
    pub harm: Harm,
    /// The affected workload, region, component, service or release.
    pub subject: String,
    /// The start in seconds. `None` if the incident was present from the start of the run.
    pub from_s: Option<f64>,
    /// The end in seconds. `None` if the incident lasted until the end of the run.
    pub to_s: Option<f64>,
    /// The number of harmed [units](Harm::unit).
    pub size: u64,
    /// Whether the scenario allows or expects this harm.
    pub is_allowed: bool,
    pub(super) ending: Ending,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) draw: Option<DrawnIncident>,
    /// Whether `subject` is a name that `allow` accepts.
    pub(super) is_nameable: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct SteadyStateRecord {
    pub(super) name: String,
    /// The time of the first violation, and the total duration of all violations.
    pub(super) violated: Option<(SimDuration, SimDuration)>,
    pub(super) is_allowed: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct AbortRecord {
    /// The steady state whose violation stopped the faults.
    pub(super) steady_state: String,
    pub(super) at: SimDuration,
    pub(super) is_allowed: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct MissRecord {
    /// "fault" or "action".
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) reason: Miss,
    pub(super) is_allowed: bool,
}

impl Evidence {
    /// The evidence of a replication that has no measurements, for the given reason.
    pub fn incomplete(reason: String) -> Evidence {
        Evidence { incomplete: Some(reason), ..Evidence::default() }
    }

    /// Collects what the verdict needs of `replication`, whose metrics are `values`.
    pub(crate) fn new(
        layout: &Layout<'_>,
        inputs: &Inputs,
        replication: &Replication,
        values: &[MetricValue],
    ) -> Evidence {
        let (checks, named): (Vec<_>, Vec<_>) = check_samples::samples(layout, replication, values).into_iter().unzip();
        let named = layout.scenario.expect.iter().zip(&named).filter_map(|(expect, own)| Some((expect, own.as_ref()?)));
        let incidents = crate::incidents::detect_incidents(layout, replication);
        let collector = Collector { layout, allowances: &layout.scenario.allow, named: named.collect(), incidents };
        let endings = Endings::new(layout, replication, incidents);
        let record = |incident: &DegradedPeriod| IncidentRecord {
            harm: incident.harm(),
            subject: incident.subject.clone(),
            from_s: incident.from_s,
            to_s: incident.to_s,
            size: incident.size(),
            is_allowed: collector.allows(incident.harm(), &incident.subject),
            ending: endings.of(incident),
            draw: endings.draw(incident),
            is_nameable: incident.kind != "run",
        };
        let mut hidden_outages = hidden_outages::detect(layout, replication, values, &checks);
        for outage in &mut hidden_outages {
            outage.is_allowed = match outage.harm {
                Some(harm) => collector.allows(harm, &outage.subject),
                None => layout.scenario.allow.contains(&Allowance::Restarts(outage.subject.clone())),
            };
        }
        let mut pile_ups = PileUp::measure(layout, inputs, replication, values);
        pile_ups.retain(|own| !collector.allows(own.harm, &own.subject));
        Evidence {
            incomplete: None,
            is_invalid: false,
            incidents: incidents.iter().map(record).collect(),
            causes: Vec::new(),
            cpu_peaks: Vec::new(),
            demands: demands_hash(layout.scenario),
            checks,
            is_steady: endings.is_steady() && incidents.iter().all(|incident| incident.harm() == Harm::Requests),
            random_faults: random_faults::measure(layout, replication),
            work: replication.work,
            measured_s: replication.measure.measured(replication.end).as_secs_f64(),
            behaviour: None,
            headline: HEADLINE.map(|name| {
                let found = values.iter().find(|own| own.metric.kind == "run" && own.metric.name == name);
                found.map(|own| own.value).filter(|value| value.is_finite())
            }),
            violations: violations(layout, replication),
            steady_states: collector.steady_states(replication),
            abort: collector.abort(replication),
            missed: collector.missed(values),
            stages: script_stages::record(layout, replication),
            gaps: gap_exposure::exposed(layout, inputs, replication),
            hidden_outages,
            pile_ups,
            findings: None,
            ranges: None,
        }
    }

    /// Adds the root cause and the CPU peaks, which studies and planning read from a stored replication.
    pub(crate) fn add_diagnosis(&mut self, layout: &Layout<'_>, replication: &Replication) {
        let worst = crate::incidents::detect_incidents(layout, replication).iter().take(1).cloned().collect();
        let explained = crate::diagnosis::explain(layout, replication, worst);
        let chain = explained.into_iter().flat_map(|incident| incident.why.chain.into_iter().rev());

        self.causes = chain.map(|cause| (cause.at, cause.claim)).collect();
        self.cpu_peaks = cpu_peaks(layout, replication);
    }
}

struct Collector<'a> {
    layout: &'a Layout<'a>,
    allowances: &'a [Allowance],
    /// Each check on a metric, with that metric.
    named: Vec<(&'a Expect, &'a MetricValue)>,
    incidents: &'a [DegradedPeriod],
}

impl Collector<'_> {
    /// Whether the scenario accepts lasting `harm` to `subject`: `allow` names it, a check expects it, or a check says
    /// how much of a harm that cannot be undone is acceptable.
    fn allows(&self, harm: Harm, subject: &str) -> bool {
        let checked = || self.named.iter().filter(|(expect, _)| decides(expect, harm)).map(|(_, value)| *value);
        accepts_all(self.allowances, checked().map(|value| &value.metric), harm, subject)
            || self.is_counted(harm, subject, &mut checked())
    }

    /// Whether the `checked` counters of the component `subject` account for all of its `harm`.
    fn is_counted(&self, harm: Harm, subject: &str, checked: &mut dyn Iterator<Item = &MetricValue>) -> bool {
        let signals = self.layout.scenario.components.get(subject).map(|own| own.harms()).unwrap_or_default();
        let counters = signals.into_iter().find_map(|signal| match signal {
            HarmSignal::Every { harm: own, events, .. } if own == harm => Some(events),
            _ => None,
        });
        let checked: Vec<&MetricValue> = checked.filter(|value| value.metric.subject == subject).collect();
        let value = |name: &&str| Some(checked.iter().find(|value| value.metric.name == *name)?.value);
        let counted = counters.unwrap_or_default().iter().filter_map(value).reduce(|sum, value| sum + value);
        let own = self.incidents.iter().filter(|incident| incident.harm() == harm && incident.subject == subject);
        counted.is_some_and(|counted| counted >= own.map(DegradedPeriod::size).sum::<u64>() as f64)
    }

    fn steady_states(&self, replication: &Replication) -> Vec<SteadyStateRecord> {
        let chaos = &replication.measure.chaos;
        let record = |(index, name): (usize, &String)| {
            let mut changes = chaos.steady.0.iter();
            let first = changes.find(|(_, (check, holds))| usize::from(check.0) == index && !holds).map(|(at, _)| *at);
            let (breaks, broken) = chaos.broken(index, replication.end);
            // A check on the violations, or on the time to detect or recover, says how much of them is acceptable.
            let is_measured = |(_, MetricValue { metric, .. }): &(&Expect, &MetricValue)| match metric.kind.as_str() {
                "check" => metric.subject == *name,
                "fault" => [metric::DETECTED, metric::DETECT_MEAN, metric::RECOVER_MEAN].contains(&&*metric.name),
                _ => false,
            };
            SteadyStateRecord {
                name: name.clone(),
                violated: (breaks > 0)
                    .then(|| (whole_seconds(first.unwrap_or_default().as_secs_f64()), broken))
                    .or_else(|| self.stall(name, replication)),
                is_allowed: self.allowances.contains(&Allowance::SteadyState(name.clone()))
                    || self.named.iter().any(is_measured),
            }
        };
        self.layout.scenario.steady_state.keys().enumerate().map(record).collect()
    }

    /// The start and the length of an incident in which no request of the steady state `name` succeeded for a whole
    /// window. Without `within`, the steady state itself does not see requests that hang.
    fn stall(&self, name: &str, replication: &Replication) -> Option<(SimDuration, SimDuration)> {
        let scenario = self.layout.scenario;
        let steady = &scenario.steady_state[name];
        let workload = steady.workload.as_ref().filter(|_| steady.within.is_none())?;
        let steps = &replication.measure.workloads[scenario.workloads.get_index_of(workload)?].steps;
        let is_stalled = |step: &StepMetrics| {
            let end_s = step.end.as_secs_f64();
            let covers =
                |own: &DegradedPeriod| own.from_s.unwrap_or(0.0) < end_s && own.to_s.is_none_or(|to| end_s <= to);
            let mut incidents =
                self.incidents.iter().filter(|own| own.harm() == Harm::Requests && own.subject == *workload);
            step.ok == 0 && incidents.any(covers)
        };
        let runs = steps.chunk_by(|a, b| is_stalled(a) == is_stalled(b)).filter(|run| is_stalled(&run[0]));
        let mut periods = runs.map(|run| (run[0].end.as_secs_f64(), scenario.step() * run.len() as u64));
        periods.find(|(_, length)| *length >= steady.window()).map(|(from_s, length)| (whole_seconds(from_s), length))
    }

    fn abort(&self, replication: &Replication) -> Option<AbortRecord> {
        let (at, check) = replication.measure.chaos.halted?;
        Some(AbortRecord {
            steady_state: self.layout.scenario.steady_state.get_index(usize::from(check.0))?.0.clone(),
            at: whole_seconds(at.as_secs_f64()),
            is_allowed: self.allowances.contains(&Allowance::Abort),
        })
    }

    fn missed(&self, values: &[MetricValue]) -> Vec<MissRecord> {
        let mut values =
            values.iter().map(|own| ([&*own.metric.kind, &own.metric.subject, &own.metric.name], own.value));
        let record = |Missed { kind, name, reason, .. }| {
            // An operator who waits for an alert has nothing to do in a healthy run.
            let was_not_needed = kind == "action" && reason == Miss::NeverFired && self.is_reactive(&name);
            let is_allowed = was_not_needed || self.allowances.contains(&Allowance::NoEffect(name.clone()));
            MissRecord { kind, name, reason, is_allowed }
        };
        Missed::among(&mut values).into_iter().map(record).collect()
    }

    /// Whether the fault or action `name` waits for an event instead of a time.
    fn is_reactive(&self, name: &str) -> bool {
        let mut injections = self.layout.faults.iter().zip(self.layout.scenario.injections());
        injections.any(|(title, spec)| title == name && spec.when.is_reactive())
    }
}

pub(super) fn whole_seconds(seconds: f64) -> SimDuration {
    SimDuration::from_secs(seconds as u64)
}

fn violations(layout: &Layout<'_>, replication: &Replication) -> Vec<(String, String)> {
    let mut found: Vec<(String, String)> = Vec::new();
    for (at, (group, rule)) in &replication.measure.cluster.violations.0 {
        let store = layout.consensus_settings(*group).0;
        let what = match rule {
            Rule::Linearizable => "a response missed an earlier write (a stale read or a lost write)",
            Rule::Acknowledged => "an acknowledged write was lost",
            Rule::Liveness => "no leader was elected although no fault was active",
            rule => rule.label(),
        };
        if found.iter().all(|(known, _)| known != store) {
            found.push((store.to_owned(), format!("{what}, first at {}", whole_seconds(at.as_secs_f64()))));
        }
    }
    found
}

fn cpu_peaks(layout: &Layout<'_>, replication: &Replication) -> Vec<(String, f64)> {
    let groups = metrics::utilisation(layout.scenario, &replication.measure).groups.into_iter();
    let peaks = groups.filter_map(|group| {
        let values = group.values.last()?;
        let parts = values.chunks(values.len().div_ceil(PARTS).max(1));
        let peak = parts.map(|part| mean(part.iter().copied())).fold(f64::NAN, f64::max);
        peak.is_finite().then_some((group.subject, peak))
    });
    peaks.collect()
}
