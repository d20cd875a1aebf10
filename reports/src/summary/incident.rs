//! Describes incidents: their period, impact, trigger, root cause and alerts.

use sim_core::cause_kind::CauseKind;
use sim_core::harm::Harm;
use sim_core::results::{Alarm, DegradedPeriod, Notice, Results};

use super::root_cause::Explained;
use super::{LISTED_MAX, rest, root_cause};
use crate::format;

/// A labelled fact about an incident, without a final full stop.
pub(crate) type Fact = (&'static str, String);

/// The label of the fact that says how many replications had an incident.
pub const REPLICATIONS: &str = "Replications";
/// The label of the fact that names the events which may have triggered an incident.
pub const PRECEDED_BY: &str = "Preceded by";

/// The description of one incident.
pub(crate) struct Incident {
    /// When the incident happened and how it ended: "0:02:01 to 0:03:02 (1 min 1 s), recovered".
    pub(crate) period: String,
    /// The kind and size of the harm: "19% error rate, peak 33%".
    pub(crate) impact: String,
    /// Facts about the incident's context: its trigger, the operator actions that are still active, and how many
    /// replications had an incident.
    pub(crate) context: Vec<Fact>,
    /// The root cause and what it led to.
    pub(crate) causes: Vec<Explained>,
    /// The alerts that fired, if the scenario has monitoring.
    pub(crate) alerts: Option<Fact>,
}

/// Describes the worst incidents. They all come from one replication of the run.
pub(crate) fn incidents(results: &Results) -> Vec<Incident> {
    let describe = |(at, incident): (usize, &DegradedPeriod)| {
        let mut context = Vec::from_iter(replications(results).filter(|_| at == 0).map(|text| (REPLICATIONS, text)));
        context.extend(super::trigger::facts(results, at));
        context.extend((!incident.in_force.is_empty()).then(|| ("Still active", incident.in_force.join(", "))));
        Incident {
            period: period(results, incident),
            impact: impact(results, incident),
            context,
            causes: root_cause::causes(&incident.why, at.checked_sub(1).map(|before| &results.troubles[before].why)),
            alerts: alerts(results, incident).map(|text| ("Alerts", text)),
        }
    };
    results.troubles.iter().enumerate().take(LISTED_MAX).map(describe).collect()
}

/// A sentence on the incidents after the first `listed`, if there are any.
pub(crate) fn omitted(results: &Results, listed: usize) -> Option<String> {
    let sentence = rest(results.troubles.len(), listed, "incident", "detected")?;
    let is_omitted = |harm: &&Harm| results.troubles[listed..].iter().any(|incident| incident.harm() == **harm);
    let kinds: Vec<&Harm> = Harm::ALL.iter().filter(is_omitted).collect();
    if kinds == [&Harm::Requests] {
        return Some(sentence);
    }
    let labels: Vec<String> = kinds.iter().map(|harm| harm.label()).collect();
    Some(format!("{} ({}).", sentence.trim_end_matches('.'), labels.join(", ")))
}

/// A paragraph for each failed check without an incident, and two for each incident: what happened, and its causes.
pub(super) fn sentences(results: &Results) -> Vec<String> {
    let sentence = |(label, text): &Fact| format!("{label}: {text}.");
    let mut sentences = Vec::new();
    for (check, causes) in root_cause::of_checks(results) {
        let causes: String = causes.into_iter().map(|cause| format!(" {}", sentence(&cause.in_sentences()))).collect();
        sentences.push(format!("No incident explains why {check} failed.{causes}"));
    }
    for Incident { period, impact, context, causes, alerts } in incidents(results) {
        let context = context.iter().chain(&alerts).map(|fact| format!(" {}", sentence(fact)));
        sentences.push(format!("Incident from {period}: {impact}.{}", context.collect::<String>()));
        if !causes.is_empty() {
            let causes = causes.into_iter().map(|cause| sentence(&cause.in_sentences()));
            sentences.push(causes.collect::<Vec<_>>().join(" "));
        }
    }
    sentences.extend(omitted(results, LISTED_MAX));
    sentences
}

/// Says how many replications had an incident, and which is described. Returns `None` if the run had only one replication.
fn replications(results: &Results) -> Option<String> {
    let affected = results.troubled;
    let all = results.sample().replications;
    let described = results.triggers.first().map_or(results.sample().described, |trigger| trigger.replication);
    (all > 1).then(|| format!("{affected} of {all} had an incident; replication {} is described", described + 1))
}

fn period(results: &Results, incident: &DegradedPeriod) -> String {
    let outcome = |to| match incident.harm() {
        harm if harm.is_permanent() => "not undone",
        Harm::BlockedDrain | Harm::BlockedRollout => "ended",
        _ if has_stopped(results, incident, to) => "ended when the traffic stopped",
        _ => "recovered",
    };
    match (incident.from_s, incident.to_s) {
        (Some(from), Some(to)) => {
            format!(
                "{} to {} ({}), {}",
                format::clock(from),
                format::clock(to),
                format::duration(to - from),
                outcome(to)
            )
        }
        (Some(from), None) => format!("{} to the end of the run, not recovered", format::clock(from)),
        (None, Some(to)) => format!("the start of the run to {}, {}", format::clock(to), outcome(to)),
        (None, None) => "throughout the run".to_owned(),
    }
}

/// Whether the affected workload or region sent no requests after `to` seconds, so that nothing shows a recovery.
fn has_stopped(results: &Results, incident: &DegradedPeriod, to: f64) -> bool {
    let traffic = results.series.iter().filter(|series| series.name == "traffic" && series.kind == incident.kind);
    let own = traffic.flat_map(|series| &series.groups).find(|group| group.subject == incident.subject);
    own.is_some_and(|group| group.t_s.iter().zip(&group.values[0]).all(|(at, offered)| *at <= to || *offered == 0.0))
}

fn percent(share: f64) -> String {
    format!("{}%", format::grouped(100.0 * share, usize::from(share < 0.0995)))
}

fn impact(results: &Results, incident: &DegradedPeriod) -> String {
    let subject = &incident.subject;
    let size = incident.size() as f64;
    let count = |noun| format::plural(size, noun);
    let was = if incident.size() == 1 { "was" } else { "were" };
    let share = percent(incident.share());
    let root = incident.why.chain.last().map(|cause| cause.kind);
    match incident.harm() {
        Harm::Requests => impact_on_requests(results, incident),
        Harm::Backlog if incident.why.chain.first().is_some_and(|cause| cause.kind == CauseKind::ReplicationLag) => {
            format!("the followers of {subject} fell behind by {}", count("write"))
        }
        Harm::Backlog => format!("the backlog of {subject} grew to {}", count("message")),
        Harm::DeadLetters => {
            format!("{} in {subject} {was} dead-lettered or dropped, and never processed", count("message"))
        }
        Harm::Redelivery => format!("{} in {subject} {was} redelivered ({share} of deliveries)", count("message")),
        Harm::RepeatedOperations => format!("{} in {subject} {was} repeated", count("operation")),
        Harm::LostWrites
            if results
                .figure("component", subject, sim_core::metric::DESTROYED)
                .is_some_and(|destroyed| destroyed.value > 0.0) =>
        {
            format!(
                "{} stored records and acknowledged writes of {subject} were lost",
                format::count(incident.size() as f64)
            )
        }
        Harm::LostWrites => format!("{} to {subject} {was} lost", count("acknowledged write")),
        Harm::StaleReads => format!("{} from {subject} ({share}) missed an acknowledged write", count("read")),
        Harm::DegradedResponses => {
            format!("{} of workload {subject} ({share}) {was} served with a fallback or stale data", count("request"))
        }
        Harm::BlockedDrain if root == Some(CauseKind::ControlPlane) => "a drain could not proceed".to_owned(),
        Harm::BlockedRollout if root == Some(CauseKind::GitOpsLoop) => {
            format!("the rollback of {subject} did not last")
        }
        Harm::BlockedDrain => format!("the drain of {} was blocked by pods of {subject}", count("node")),
        Harm::BlockedRollout => format!("the rollout of {subject} was blocked: it neither finished nor rolled back"),
    }
}

fn impact_on_requests(results: &Results, incident: &DegradedPeriod) -> String {
    let subject = &incident.subject;
    let scope = match incident.kind.as_str() {
        "region" => format!(" in region {subject}"),
        "run" => format!(" across {subject}"),
        _ if results.of_kind("workload").any(|metric| metric.metric.subject != *subject) => {
            format!(" in workload {subject}")
        }
        _ => String::new(),
    };
    let share = percent(incident.share());
    let limit = format::duration(incident.limit_s);
    let mut text = match incident.late as f64 / (incident.failed + incident.late) as f64 {
        late if late < 0.05 => format!("{share} error rate{scope}"),
        late if late > 0.95 => format!("{share} of requests{scope} took over {limit}"),
        _ => format!("{share} of requests{scope} failed or took over {limit}"),
    };
    if incident.worst.0 > 1.3 * incident.share() && (incident.from_s.is_some() || incident.to_s.is_some()) {
        let bursts = if incident.in_bursts { ", in bursts" } else { "" };
        text.push_str(&format!("{bursts}, peak {}", percent(incident.worst.0)));
    }
    text
}

/// Describes how alerting responded to an incident: "HighErrorRate fired after 1 min 45 s; on-call was notified after 2
/// min 15 s". Returns `None` without monitoring.
fn alerts(results: &Results, incident: &DegradedPeriod) -> Option<String> {
    let Alarm { alert, after_s, paged, paged_after_s } = match &incident.notice {
        Notice::Unwatched => return None,
        Notice::None(None) => return Some(super::monitoring::undetected(results)),
        Notice::None(Some(earlier)) => return Some(format!("no new alert fired; {earlier} was already firing")),
        Notice::By(alarm) => alarm,
    };
    let lasted = incident.to_s.unwrap_or(f64::INFINITY) - incident.from_s.unwrap_or(0.0);
    let late = if *after_s > lasted { ", when the incident was already over" } else { "" };
    let notification = match paged_after_s {
        Some(after) => format!("{paged} was notified after {}", format::duration(*after)),
        None => "no notification was sent".to_owned(),
    };
    Some(format!("{alert} fired after {}{late}; {notification}", format::duration(*after_s)))
}
