//! Detects what is still broken at the end of a run, although it is not an incident.
//!
//! For example, checkout is 0.5% of a workload and fails for good, clients never try to reconnect, or retries hide pods
//! that keep crashing.

use gameday_engine::measure::chaos::InjectionRecord;
use gameday_engine::measure::objective::SlowBudget;
use gameday_engine::measure::slow::Outcomes;
use gameday_loader::layout::{Layout, each_call};
use gameday_loader::schema::{Step, walk};
use models::outcome::Outcome;
use serde::{Deserialize, Serialize};
use sim_core::Time;
use sim_core::harm::Harm;
use sim_core::metric::WAIT_MEAN;
use sim_core::metric_value::MetricValue;
use sim_core::results::{DegradedPeriod, Verdict};

use super::evidence::whole_seconds;
use super::incident_endings::{Ending, Endings, grace_s};
use super::pile_up::saturated;
use super::{restart_loops, unfinished_releases};
use crate::incidents::detect_incidents;
use crate::incidents::requests::small_parts::{entry_incidents, lasting_rise, lasting_slowdown};
use crate::metrics::Replication;
use crate::metrics::check_samples::CheckSample;

/// The fraction of a workload's long-lived clients that may be disconnected at the end.
const DISCONNECTED_MAX: f64 = 0.01;
/// A fault that is active from the start leaves no healthy part of the run, if it lasts for this fraction of it.
const LONG_FAULT: f64 = 2.0 / 3.0;
/// The utilisation, in percent, at which slow responses are more likely to be queueing than design.
const SATURATED: f64 = 95.0;
/// This many incidents, which together harm this fraction of a workload's requests, need a check that accepts them.
const RECURRING: (usize, f64) = (3, 0.1);
/// Queueing explains slow responses if the mean waits add up to this fraction of the latency threshold.
const QUEUEING: f64 = 0.5;
/// The fraction of the time that clients may spend disconnected after repeated disconnections, if no check limits it.
const AWAY_MAX: f64 = 0.1;
/// From the first fraction of invalid requests, a check must accept them. From the second, they are an outage.
const INVALID: (f64, f64) = (0.01, 0.25);
const STATE_INVALID: &str = "say how many may be, with a check on `invalid`";
pub(super) const LONGER_RUN: &str = "raise `duration`";
const STATE_FAILURES: &str = "say how many may fail, with an SLO";
const STATE_LATENCY: &str = "say how long they may take, with an SLO that has `within`";

/// Something that is, or may be, broken at the end of a replication.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct HiddenOutage {
    /// `None` for a crash loop.
    pub(super) harm: Option<Harm>,
    /// The workload, the release, or the service whose pods restart.
    pub(super) subject: String,
    /// What is broken, as a clause.
    pub(super) message: String,
    /// What would show whether it is broken. `None` if the run has shown it.
    pub(super) missing: Option<String>,
    pub(super) is_allowed: bool,
}

impl HiddenOutage {
    pub(super) fn new(harm: Option<Harm>, subject: &str, message: String, missing: Option<&str>) -> HiddenOutage {
        let missing = missing.map(str::to_owned);
        HiddenOutage { harm, subject: subject.to_owned(), message, missing, is_allowed: false }
    }

    /// Whether only the end of the run keeps it from showing whether this is broken.
    pub(super) fn needs_time(&self) -> bool {
        self.missing.as_deref() == Some(LONGER_RUN)
    }

    pub(super) fn verdict(&self) -> Verdict {
        if self.missing.is_some() { Verdict::Inconclusive } else { Verdict::Fail }
    }
}

/// Finds the hidden outages of a replication, whose metrics are `values`. None of them is allowed yet.
pub(super) fn detect(
    layout: &Layout<'_>,
    replication: &Replication,
    values: &[MetricValue],
    checks: &[CheckSample],
) -> Vec<HiddenOutage> {
    let limits_latency = checks.iter().any(|check| check.rule.unit == "ms" && check.rule.below.is_some());
    let mut found = broken_mix_entries(layout, replication);
    found.extend(absent_clients(layout, replication));
    found.extend(flapping_clients(layout, values));
    if !limits_latency {
        found.extend(slow_throughout(layout, replication, values));
    }
    found.extend(unchecked_rises(layout, replication, limits_latency));
    found.extend(recurring_outages(layout, replication));
    found.extend(rejections(layout, replication));
    found.extend(restart_loops::detect(layout, replication));
    found.extend(unfinished_releases::detect(layout, replication));
    // An incident with at least the same verdict already reports the symptoms, and `allow` accepts them with it.
    let incidents = detect_incidents(layout, replication);
    let endings = Endings::new(layout, replication, incidents);
    let reports = |incident: &DegradedPeriod, outage: &HiddenOutage| {
        let is_same = match outage.harm {
            Some(harm) => incident.harm() == harm && (incident.subject == outage.subject || incident.kind == "run"),
            None => matches!(incident.harm(), Harm::Requests | Harm::BlockedRollout),
        };
        is_same && endings.of(incident) >= if outage.missing.is_some() { Ending::TooRecent } else { Ending::Chronic }
    };
    found.retain(|outage| !incidents.iter().any(|incident| reports(incident, outage)));
    found
}

/// The entries of a workload's mix that have not recovered from an incident of their own.
fn broken_mix_entries(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let mut sites = 0..;
    let mut found = Vec::new();
    each_call(layout.scenario, &mut |caller, to, _| {
        let Some(entry) = sites.next().and_then(|site| replication.measure.mix_entries.get(&site)) else { return };
        let workload = layout.caller(caller);
        let incidents = entry_incidents(workload, entry);
        let endings = Endings::new(layout, replication, &incidents);
        // Without a fault, slow responses and a few bad seconds at the end come from the load. The whole workload is
        // judged by those.
        let is_load = |ending: Ending, own: &DegradedPeriod| {
            let is_slow = own.late > own.failed && own.size() < own.ended;
            endings.is_undisturbed() && (is_slow || ending == Ending::TooRecent)
        };
        // Other replications show whether the entry recovers from a random fault that is still active.
        let is_short = |incident: &DegradedPeriod| {
            let from_s = incident.from_s.unwrap_or(0.0) + grace_s(replication);
            let mut injections = replication.measure.chaos.injections.iter();
            injections.any(|record| record.ended.is_none() && record.begun.as_secs_f64() <= from_s)
        };
        let ended = incidents.iter().map(|own| (endings.of(own), own));
        let open = ended.filter(|(ending, own)| *ending >= Ending::TooRecent && !is_load(*ending, own));
        if let Some((ending, incident)) = open.max_by_key(|(ending, _)| *ending) {
            let message = format!(
                "{} of the last {} requests of {workload} to {to} failed or took over {}",
                incident.size(),
                incident.ended,
                entry.requests.threshold
            );
            let missing = (ending < Ending::Chronic || endings.draw(incident).is_some() && is_short(incident))
                .then_some(LONGER_RUN);
            found.push(HiddenOutage::new(Some(Harm::Requests), workload, message, missing));
        }
    });
    found
}

/// The workloads whose requests have been worse ever since a fault, an action or a release, if no check says what is
/// acceptable.
fn unchecked_rises(layout: &Layout<'_>, replication: &Replication, limits_latency: bool) -> Vec<HiddenOutage> {
    let measure = &replication.measure;
    let faults = measure.chaos.injections.iter().map(|record| record.begun);
    let actions = measure.chaos.actions.iter().map(|action| action.done);
    let releases = measure.releases.log.iter().map(|(at, ..)| *at);
    let Some(since) = faults.chain(actions).chain(releases).min() else { return Vec::new() };
    let first = measure.run.steps.partition_point(|step| step.end <= since);
    let since = whole_seconds(since.as_secs_f64());
    let mut found = Vec::new();
    for ((name, meter), log) in layout.scenario.workloads.keys().zip(&measure.workloads).zip(&measure.slow) {
        let mut add = |what: String, missing: Option<&str>| {
            found.push(HiddenOutage::new(Some(Harm::Requests), name, format!("after {since}, {what}"), missing));
        };
        let part = |rate: f64| format!("{:.2}% of the requests of {name}", 100.0 * rate);
        let rise = |bad: fn(&Outcomes) -> u64| {
            lasting_rise(&mut meter.outcomes.iter().map(|own| (bad(own), own.all())), first)
        };
        if let Some(rate) = rise(|step| step.failed).filter(|_| log.objective.failure_budget.is_none()) {
            add(format!("{} keep failing", part(rate)), Some(STATE_FAILURES));
        }
        let mut invalid = meter.steps.iter().map(|step| (step.invalid, step.ok + step.failed));
        if let Some(rate) = lasting_rise(&mut invalid, first).filter(|_| !limits_invalid(layout)) {
            add(format!("{} keep being rejected as invalid", part(rate)), (rate < INVALID.1).then_some(STATE_INVALID));
        }
        if log.objective.slow_budget != SlowBudget::Unstated || limits_latency {
            continue;
        } else if let Some(rate) = rise(|step| step.late) {
            add(format!("{} keep taking over {}", part(rate), meter.threshold), Some(STATE_LATENCY));
        } else if let Some(means) = lasting_slowdown(&meter.steps, first) {
            let [before, after] = means.map(|mean| 1e3 * mean.as_secs_f64());
            add(
                format!("requests of {name} take {after:.0} ms on average, instead of {before:.0} ms"),
                Some(STATE_LATENCY),
            );
        }
    }
    found
}

/// The workloads that recover from one incident after another, if no check limits the harm. A median does not.
fn recurring_outages(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let measure = &replication.measure;
    let mut checked = layout.scenario.expect.iter().filter_map(|expect| expect.metric.as_deref());
    let limits_tail = checked.any(|name| name.contains("latency.") && !name.ends_with("p50"));
    let workloads = layout.scenario.workloads.keys().zip(&measure.workloads).zip(&measure.slow);
    let endings = Endings::new(layout, replication, &[]);
    let recurring = workloads.enumerate().filter_map(|(index, ((name, meter), log))| {
        let is_own =
            |own: &&DegradedPeriod| own.harm() == Harm::Requests && (own.subject == *name || own.kind == "run");
        let incidents = detect_incidents(layout, replication).iter().filter(is_own).count();
        let total = |count: fn(&Outcomes) -> u64| meter.outcomes.iter().map(count).sum::<u64>() as f64;
        let [failed, late] = [total(|own| own.failed), total(|own| own.late)].map(|own| own / total(Outcomes::all));
        let limits_tail = limits_tail || endings.has_mild_queues(index);
        let (share, what, missing) = if failed >= RECURRING.1 && log.objective.failure_budget.is_none() {
            (failed, "fail".to_owned(), STATE_FAILURES)
        } else if late >= RECURRING.1 && log.objective.slow_budget == SlowBudget::Unstated && !limits_tail {
            (late, format!("take over {}", meter.threshold), STATE_LATENCY)
        } else {
            return None;
        };
        let message = format!("{:.0}% of the requests of {name} {what}, in {incidents} incidents", 100.0 * share);
        (incidents >= RECURRING.0).then(|| HiddenOutage::new(Some(Harm::Requests), name, message, Some(missing)))
    });
    recurring.collect()
}

fn limits_invalid(layout: &Layout<'_>) -> bool {
    layout.scenario.expect.iter().filter_map(|expect| expect.metric.as_deref()).any(|name| name.ends_with("invalid"))
}

/// The workloads whose requests the system rejects as invalid, although no step says so. For example, a model server
/// rejects the prompts that exceed its context. An SLO counts these as good responses.
fn rejections(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let mut is_intended = limits_invalid(layout);
    for steps in layout.scenario.services.values().flat_map(|service| service.endpoints.values()) {
        walk("", steps, &mut |_, step| is_intended |= matches!(step, Step::Answer(Outcome::Invalid)));
    }
    let workloads = layout.scenario.workloads.keys().zip(&replication.measure.workloads).filter(|_| !is_intended);
    let rejected = workloads.filter_map(|(name, meter)| {
        let total = meter.total();
        let rate = total.count(Outcome::Invalid) as f64 / total.ended().max(1) as f64;
        let message = format!("{:.2}% of the requests of {name} are rejected as invalid", 100.0 * rate);
        let missing = (rate < INVALID.1).then_some(STATE_INVALID);
        (rate > INVALID.0).then(|| HiddenOutage::new(Some(Harm::Requests), name, message, missing))
    });
    rejected.collect()
}

/// The workloads whose long-lived clients have not reconnected.
fn absent_clients(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let workloads = layout.scenario.workloads.iter().zip(&replication.measure.clients);
    let absent = workloads.filter_map(|((name, workload), meters)| {
        let count = f64::from(workload.clients.as_ref()?.count);
        let meter = |name: &str| meters.iter().find(|meter| meter.reading.name == name);
        let absent = (count - meter("connected")?.steps.last()?.1.mean()).round();
        let is_recent = meter("away")?.longest_open as f64 / 1e9 < grace_s(replication);
        // Repeated faults always leave a few clients on their way back. If all earlier ones arrived, so will these.
        let first_cut = meter("cut")?.steps.iter().find(|(_, cut)| cut.sum > 0).map(|(at, _)| *at);
        let has_precedent =
            is_recent && first_cut.is_some_and(|at| replication.end.since(at).as_secs_f64() > grace_s(replication));
        let message = format!("{absent} of the {count} clients of {name} are disconnected at the end");
        (absent > DISCONNECTED_MAX * count && !has_precedent)
            .then(|| HiddenOutage::new(Some(Harm::Requests), name, message, is_recent.then_some(LONGER_RUN)))
    });
    absent.collect()
}

/// The workloads whose long-lived clients lose their connections so often that they are away for much of the run. An SLO
/// sees only their requests to reconnect, which succeed.
fn flapping_clients(layout: &Layout<'_>, values: &[MetricValue]) -> Vec<HiddenOutage> {
    let mut checked = layout.scenario.expect.iter().filter_map(|expect| expect.metric.as_deref());
    let is_checked = checked.any(|name| name.split('.').any(|part| ["connected", "away"].contains(&part)));
    let flapping = layout.scenario.workloads.iter().filter(|_| !is_checked).filter_map(|(name, workload)| {
        let count = f64::from(workload.clients.as_ref()?.count);
        let value = |wanted: &str| {
            values.iter().find(|own| own.metric.subject == *name && own.metric.name == wanted).map(|own| own.value)
        };
        let away = 1.0 - value("connected")? / count;
        let message = format!("the clients of {name} are disconnected for {:.0}% of the time", 100.0 * away);
        let missing = "say how many must be connected, with a check on `connected`";
        (away > AWAY_MAX && value("cut")? >= 2.0 * count)
            .then(|| HiddenOutage::new(Some(Harm::Requests), name, message, Some(missing)))
    });
    flapping.collect()
}

/// The workloads that are slow from start to end, beside a saturated service, a long queue or a fault. Incident detection
/// takes such a workload to be slow by design, because the run has no healthy part to compare with.
fn slow_throughout(layout: &Layout<'_>, replication: &Replication, values: &[MetricValue]) -> Vec<HiddenOutage> {
    let measure = &replication.measure;
    let start = measure.run.steps.first().map_or(Time::ZERO, |step| step.end);
    let is_long = |record: &&InjectionRecord| {
        let late_s = LONG_FAULT * replication.end.as_secs_f64();
        record.begun <= start && record.ended.is_none_or(|ended| ended.as_secs_f64() >= late_s)
    };
    let fault = measure.chaos.injections.iter().find(is_long);
    let fault = fault.map(|record| format!("the fault {} is active", layout.faults[usize::from(record.fault.0)]));
    let service = saturated(values, SATURATED).next().map(|service| format!("{service} is saturated"));
    let suspect = fault.or(service);
    let workloads = layout.scenario.workloads.keys().zip(&measure.workloads).zip(&measure.slow);
    let slow = workloads.filter(|((_, meter), log)| meter.threshold > log.objective.threshold);
    let outage = slow.filter_map(|((name, _), log)| {
        let threshold = log.objective.threshold;
        // Under an open load, a bottleneck shows as a pile-up instead.
        let users = layout.scenario.workloads[name].users.as_ref();
        let queue = || users.and_then(|_| long_queue(values, QUEUEING * 1e3 * threshold.as_secs_f64()));
        let suspect = suspect.clone().or_else(queue)?;
        let message = format!("requests of {name} take over {threshold} throughout the run, while {suspect}");
        Some(HiddenOutage::new(Some(Harm::Requests), name, message, Some(STATE_LATENCY)))
    });
    outage.collect()
}

/// Describes the longest wait for a worker, a connection or a lock, if all mean waits add up to `total_ms`.
fn long_queue(values: &[MetricValue], total_ms: f64) -> Option<String> {
    let is_wait = |own: &&MetricValue| own.metric.name.ends_with(WAIT_MEAN) || own.metric.name == "waited.mean";
    let waits = values.iter().filter(is_wait);
    let longest = waits.clone().max_by(|a, b| a.value.total_cmp(&b.value))?;
    (waits.map(|own| own.value).sum::<f64>() >= total_ms)
        .then(|| format!("they wait {:.0} ms for {}", longest.value, longest.metric.subject))
}
