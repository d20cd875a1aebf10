//! Resolves the names of what triggers and fault scripts watch during a run: metrics, and the subjects of the journal.

use std::collections::BTreeMap;

use models::chaos::{JournalSubject, LiveSource, MetricLimit, ServiceLevel, Statistic, Trigger};
use models::consensus::ConsensusGroupId;
use models::metric_spec::Kind;
use models::script::Parameter;
use models::world::Gauge;
use sim_core::{Rate, Ratio, SimDuration, metric};

use crate::layout::Layout;
use crate::schema::Service;

const STATISTICS: [(&str, Statistic); 10] = [
    ("rate", Statistic::Rate),
    (metric::FAILED, Statistic::Failed),
    (metric::ERROR_RATE, Statistic::ErrorRate),
    (metric::OK_SHARE, Statistic::OkShare),
    ("availability", Statistic::OkShare),
    (metric::LATENCY_MEAN, Statistic::Mean),
    (metric::LATENCY_P50, Statistic::Quantile(0.5)),
    (metric::LATENCY_P95, Statistic::Quantile(0.95)),
    (metric::LATENCY_P99, Statistic::Quantile(0.99)),
    (metric::LATENCY_P999, Statistic::Quantile(0.999)),
];

const LEVELS: [(&str, ServiceLevel); 5] = [
    ("waiting", ServiceLevel::Waiting),
    ("in_service", ServiceLevel::InService),
    ("in_flight", ServiceLevel::InFlight),
    ("replicas", ServiceLevel::Replicas),
    ("ready", ServiceLevel::Ready),
];

/// The metrics of the subjects that `name` begins with, or else of the run, each under the name that would select it.
/// If a workload and a service share a name, it means the workload, and `services.NAME` the service.
pub fn metrics_like(layout: &Layout<'_>, name: &str) -> BTreeMap<String, LiveSource> {
    let scenario = layout.scenario;
    let mut found = BTreeMap::new();

    for (end, _) in name.match_indices('.') {
        let prefix = &name[..end];
        let subject = |section| prefix.strip_prefix(section).unwrap_or(prefix);
        let mut metrics = Vec::new();
        if scenario.components.contains_key(subject("components.")) {
            metrics.extend(of_component(layout, subject("components.")));
        }
        if let Some(service) = scenario.services.get(subject("services.")) {
            metrics.extend(of_service(layout, subject("services."), service));
        }
        if scenario.workloads.contains_key(subject("workloads.")) {
            let id = layout.workload(subject("workloads."));
            metrics.extend(of_calls(&|statistic| LiveSource::Requests(Some(id), statistic)));
        }
        found.extend(metrics.into_iter().map(|(metric, source)| (format!("{prefix}.{metric}"), source)));
    }

    if found.is_empty() {
        found.extend(of_calls(&|statistic| LiveSource::Requests(None, statistic)));
    }
    found
}

fn of_calls(source: &dyn Fn(Statistic) -> LiveSource) -> Vec<(String, LiveSource)> {
    let mut found = Vec::new();
    for (name, statistic) in STATISTICS {
        found.push((name.to_owned(), source(statistic)));
        found.extend(name.strip_prefix("latency.").map(|short| (short.to_owned(), source(statistic))));
    }
    found
}

fn of_service(layout: &Layout<'_>, name: &str, service: &Service) -> Vec<(String, LiveSource)> {
    let id = layout.service(name);
    let mut found = of_calls(&|statistic| LiveSource::Calls(id, statistic));
    found.extend(LEVELS.map(|(name, level)| (name.to_owned(), LiveSource::Service(id, level))));

    if let Some(cores) = service.usable_cores() {
        found.push((metric::CPU.to_owned(), LiveSource::Utilisation(id, Gauge::Working, cores)));
    }
    if let Some(request) = service.filled_pod().cpu.filter(|cores| cores.as_milli() > 0) {
        found.push((
            "cpu_of_request".to_owned(),
            LiveSource::Utilisation(id, Gauge::Working, request.as_milli() as f64 / 1e3),
        ));
    }
    if let Some(workers) = service.workers {
        found.push((metric::UTILISATION.to_owned(), LiveSource::Utilisation(id, Gauge::Busy, workers.into())));
    }
    if service.memory.is_some() {
        found.push(("memory".to_owned(), LiveSource::Service(id, ServiceLevel::Memory)));
    }
    found
}

fn of_component(layout: &Layout<'_>, name: &str) -> Vec<(String, LiveSource)> {
    let id = layout.component(name);
    let mut found = Vec::new();

    for (index, reading) in (0..).zip(layout.scenario.metric_specs(name)) {
        let statistics: &[_] = match reading.kind {
            Kind::Span => &[(".mean", Statistic::Mean), (".p99", Statistic::Quantile(0.99))],
            _ => &[("", Statistic::Mean)],
        };
        for (suffix, statistic) in statistics {
            found.push((format!("{}{suffix}", reading.name), LiveSource::Reading(id, index, reading.kind, *statistic)));
        }
    }
    if layout.scenario.components[name].has_backlog() {
        found.push(("backlog".to_owned(), LiveSource::Backlog(id)));
    }
    found
}

/// The values of `source` that are beyond a limit, as an open range.
///
/// # Errors
///
/// If the limit does not have exactly one side, in the unit of the metric.
pub fn range(limit: &MetricLimit, source: LiveSource) -> Result<(f64, f64), String> {
    match (&limit.above, &limit.below) {
        (Some(low), None) => Ok((value(low, source)?, f64::INFINITY)),
        (None, Some(high)) => Ok((f64::NEG_INFINITY, value(high, source)?)),
        _ => Err("set either `above` or `below`".to_owned()),
    }
}

fn value(limit: &Parameter, source: LiveSource) -> Result<f64, String> {
    let text = match limit {
        Parameter::Text(text) => text.clone(),
        Parameter::Integer(number) => number.to_string(),
        Parameter::Float(number) => number.to_string(),
        _ => String::new(),
    };
    let number = (text.parse().ok().filter(|number: &f64| number.is_finite()), "a number, such as 100");
    let share = (text.parse().ok().map(Ratio::fraction), r#"a percentage, such as "80%""#);
    let duration = (text.parse().ok().map(SimDuration::as_secs_f64), r#"a duration, such as "500ms""#);

    let (value, expected) = match source {
        LiveSource::Requests(_, statistic) | LiveSource::Calls(_, statistic) => match statistic {
            Statistic::Rate => (text.parse().ok().map(Rate::as_per_second), r#"a rate, such as "100/s""#),
            Statistic::Failed => number,
            Statistic::ErrorRate | Statistic::OkShare => share,
            Statistic::Mean | Statistic::Quantile(_) => duration,
        },
        LiveSource::Utilisation(..)
        | LiveSource::Service(_, ServiceLevel::Memory)
        | LiveSource::Reading(_, _, Kind::Share, _) => share,
        LiveSource::Reading(_, _, Kind::Span, _) => duration,
        LiveSource::Service(..) | LiveSource::Backlog(_) | LiveSource::Reading(..) => number,
    };
    value.ok_or_else(|| format!("the limit of this metric must be {expected}"))
}

/// A name that a trigger on the journal could have, with a subject that it stands for.
pub type NamedSubject<'a> = (&'a str, JournalSubject);

/// The name in a trigger on the journal, and all names that it could have. `None` if it takes none.
pub fn journal_subjects<'a>(layout: &Layout<'a>, trigger: &'a Trigger) -> Option<(&'a str, Vec<NamedSubject<'a>>)> {
    let scenario = layout.scenario;
    let services = scenario.services.keys().map(|name| (name.as_str(), JournalSubject::Service(layout.service(name))));
    let mut groups =
        Vec::from_iter(layout.control_planes().into_iter().map(|id| ("control plane", JournalSubject::Group(id))));
    for (name, _) in scenario.components.iter().filter(|(_, component)| component.group().is_some()) {
        groups.push((name, JournalSubject::Group(ConsensusGroupId::Component(layout.component(name)))));
    }

    match trigger {
        Trigger::MemberReplaced(name) | Trigger::Violation(name) => Some((name, groups)),
        Trigger::Elected(name) | Trigger::LeaderLost(name) => {
            // A service has a leader as a database, or by a lease of a store. Only a lease is known to be lost.
            let has_store = scenario.components.values().any(|component| component.group().is_some());
            for (service, subject) in services {
                let databases = scenario.kept_by(&scenario.services[service]);
                if has_store || matches!(trigger, Trigger::Elected(_)) && !databases.is_empty() {
                    groups.extend(
                        databases
                            .into_iter()
                            .filter_map(|index| Some((scenario.components.get_index(index)?.0.as_str(), subject))),
                    );
                    groups.push((service, subject));
                }
            }
            Some((name, groups))
        }
        Trigger::ScaledOut(name)
        | Trigger::ScaledIn(name)
        | Trigger::Restarted(name)
        | Trigger::Replaced(name)
        | Trigger::NotHealed(name)
        | Trigger::CannotStart(name)
        | Trigger::HalfOpens(name) => Some((name, services.collect())),
        _ => None,
    }
}
