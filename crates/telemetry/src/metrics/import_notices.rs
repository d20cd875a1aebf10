//! Writes the notes that tell the user what the import assumed, and which metrics it ignored.

use std::collections::{BTreeMap, BTreeSet};

use super::classify::Unused;
use super::family_selection::{self, Choice, Detail};
use super::group_by_service::Group;
use super::interval_amounts::{Form, Series};
use super::known_families::{Origin, Role};
use super::store::Family;
use super::{Metrics, cpu, latency};
use crate::{Resolver, ServiceName};

/// CPU throttling is reported only if at least this fraction of CFS periods was throttled.
const THROTTLED_SHARE: f64 = 0.01;
/// The default length of a CFS period in seconds.
const CFS_PERIOD: f64 = 0.1;

/// Lists at most `most` names, and the number of the others.
pub(super) fn list(names: &BTreeSet<String>, most: usize) -> String {
    let shown = names.iter().take(most).map(String::as_str).collect::<Vec<_>>().join(", ");
    if names.len() > most { format!("{shown} and {} more", names.len() - most) } else { shown }
}

/// Formats a list of metric names. In a list of more than six, three or more names that begin with the same word become
/// one entry, such as `go_* (31)`.
fn grouped(names: &BTreeSet<String>) -> String {
    let mut prefixes: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    names.iter().for_each(|name| prefixes.entry(name.split('_').next().unwrap_or(name)).or_default().push(name));
    let mut entries = BTreeSet::new();
    for (prefix, group) in prefixes {
        match group.len() {
            count @ 3.. if names.len() > 6 => entries.extend([format!("{prefix}_* ({count})")]),
            _ => entries.extend(group.into_iter().cloned()),
        }
    }
    list(&entries, 12)
}

fn name_of(service: Option<&ServiceName>) -> &str {
    match service {
        Some(ServiceName::Known(name) | ServiceName::Unknown(name)) if !name.is_empty() => name,
        _ => "the series without a service label",
    }
}

pub(super) fn all(metrics: &Metrics, resolve: Resolver<'_>) -> Vec<String> {
    let mut notes = BTreeSet::new();
    let choices = family_selection::choices(&metrics.store, resolve, &mut notes);
    let usage = cpu::choices(&metrics.store, Role::Cpu, resolve, &mut notes);
    let mut used: Vec<&Group<'_>> = usage.values().collect();
    let mut unknown = BTreeSet::new();
    for choice in &choices {
        used.extend([choice.rate(), choice.errors(), choice.latency()].into_iter().flatten());
        assumptions(choice, &mut notes);
    }
    let active = choices.iter().filter(|choice| choice.rate().or(choice.latency()).is_some());
    for service in active.filter_map(|choice| choice.service.as_ref()).chain(usage.keys()) {
        if matches!(service, ServiceName::Unknown(name) if !name.is_empty()) {
            unknown.insert(name_of(Some(service)).to_owned());
        }
    }
    if !unknown.is_empty() {
        notes.insert(format!("these names in the metrics match no service: {}", list(&unknown, 12)));
    }
    used.iter().for_each(|group| note_suspicious_series(group, &mut notes));
    for file in metrics.without_errors.keys() {
        notes.insert(format!("{file} has no series, which is taken to mean that no request failed"));
    }
    let is_used = |family: &Family| used.iter().any(|group| std::ptr::eq(group.family, family));
    let warnings = metrics.warnings.iter().cloned();
    warnings.chain(throttling(metrics, resolve)).chain(notes).chain(unused(metrics, &choices, &is_used)).collect()
}

fn assumptions(choice: &Choice<'_>, notes: &mut BTreeSet<String>) {
    let service = name_of(choice.service.as_ref());
    if let Some(group) = choice.rate() {
        let title = group.family.title();
        if group.timeline.is_snapshot {
            notes.insert(match group.family.kind.form {
                Form::Counter => format!("{title} has a single scrape, which gives totals since the start but no rate"),
                Form::Rate => format!("{title} has a single rate, which is taken to hold for one minute"),
            });
        }
        if group.family.kind.origin == Origin::Spans {
            notes.insert(format!("{title} counts spans, so its rate is too low if traces are sampled before it"));
        }
        let others = choice.groups.iter().filter(|other| family_selection::counts_requests(other));
        let busiest = others.filter_map(|other| Some((other.rate()?, other))).max_by(|a, b| a.0.total_cmp(&b.0));
        if let Some(((most, other), rate)) = busiest.zip(group.rate()).filter(|((most, _), rate)| *most > 1.25 * rate) {
            let other = other.family.title();
            notes.insert(format!("for {service}, {title} is used ({rate:.2} req/s), but {other} has {most:.2} req/s"));
        }
        for label in ["namespace", "cluster"] {
            let values = group.members.iter().filter_map(|member| member.labels.get(label));
            let values: BTreeSet<String> = values.map(str::to_owned).collect();
            if values.len() > 1 && group.family.kind.origin != Origin::Istio {
                notes.insert(format!("the requests of {service} are summed over the {label}s {}", list(&values, 4)));
            }
        }
    }
    let Some(group) = choice.latency() else { return };
    let title = group.family.title();
    if group.family.kind.unit.is_none() {
        let unit = latency::unit_name(latency::unit(group));
        notes.insert(format!("the name of {title} has no unit such as _seconds or _ms, so it is read in {unit}"));
    }
    match family_selection::detail(group) {
        Some(Detail::Mean) => notes.insert(format!("{title} has only a mean, so the spread of latency is assumed")),
        Some(Detail::Quantiles) => notes.insert(format!("latency is estimated from the quantiles in {title}")),
        _ => false,
    };
}

/// Adds notes on series that may have been misclassified, such as a supposed rate that only ever rises.
fn note_suspicious_series(group: &Group<'_>, notes: &mut BTreeSet<String>) {
    let kind = group.family.kind;
    let title = group.family.title();
    let mut counts = group.members.iter().filter_map(|member| member.parts.count());
    let only_rises = |series: &Series| {
        series.points.len() >= 8 && series.points.is_sorted_by(|a, b| a.1 < b.1) && kind.origin == Origin::Expression
    };
    if kind.origin == Origin::Guessed {
        let role = match kind.role {
            Role::Latency => "the duration of requests",
            Role::Errors => "failed requests",
            Role::Cpu => "CPU time",
            _ => "the requests that a service receives",
        };
        notes.insert(format!("{title} is not a known metric; its name suggests that it measures {role}"));
    }
    if kind.form == Form::Rate && counts.clone().any(only_rises) {
        notes.insert(format!("{title} is read as a rate, but it only rises; if it is a counter, query its rate()"));
    }
    if kind.form == Form::Counter && counts.any(Series::falls_often) {
        notes.insert(format!("{title} is reset so often that its rate is unreliable; processes may share its labels"));
    }
}

fn throttling(metrics: &Metrics, resolve: Resolver<'_>) -> Vec<String> {
    let [periods, throttled] =
        [Role::Periods, Role::Throttled].map(|role| cpu::choices(&metrics.store, role, resolve, &mut BTreeSet::new()));
    let note = |(service, group): (&ServiceName, &Group<'_>)| {
        let all = periods.get(service).and_then(Group::rate).filter(|rate| *rate > 0.0);
        let share = group.rate()? / all.unwrap_or(group.members.len() as f64 / CFS_PERIOD);
        (share >= THROTTLED_SHARE).then(|| {
            let name = name_of(Some(service));
            let percent = 100.0 * share.min(1.0);
            format!("the CPU limit of {name} throttled it in {percent:.0}% of CFS periods, which adds to its latency")
        })
    };
    throttled.iter().filter_map(note).collect()
}

fn unused(metrics: &Metrics, choices: &[Choice<'_>], is_used: &dyn Fn(&Family) -> bool) -> Vec<String> {
    let mut reasons: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    let groups = || choices.iter().flat_map(|choice| choice.groups.iter().map(move |group| (choice, group)));
    for family in metrics.store.with_roles(&[Role::Requests, Role::Errors, Role::Latency, Role::Cpu]) {
        let mut own = groups().filter(|(_, group)| std::ptr::eq(group.family, family));
        let is_active =
            |group: &Group<'_>| family_selection::counts_requests(group) || family_selection::detail(group).is_some();
        let is_single = family.members.values().filter_map(|parts| parts.main()).all(|it| it.points.len() == 1);
        let reason = match family.kind.role {
            _ if is_used(family) => continue,
            Role::Cpu if is_single && family.kind.form == Form::Counter => "a single scrape gives no CPU usage",
            Role::Cpu => "another metric gives the CPU usage, or they describe a host or an exporter",
            Role::Errors if !own.any(|(choice, _)| choice.rate().is_some_and(Group::shows_failures)) => {
                "there is no request rate with the same service and period"
            }
            Role::Requests | Role::Latency if !own.any(|(_, group)| is_active(group)) => "they count no requests",
            _ => "each service has one metric for its rate and one for its latency",
        };
        reasons.entry(reason).or_default().insert(family.title());
    }
    let stored: BTreeSet<String> = metrics.store.families.values().map(Family::title).collect();
    for (unused, names) in &metrics.store.unused {
        let reason = match unused {
            Unused::Unnamed => "the result of an expression must be named like requests, errors, p99 or cpu",
            Unused::NoData => "they have no data",
            Unused::ClientSide => "they measure outgoing calls or internal spans",
            Unused::Unrelated => "they are not request counts, request durations or CPU time",
        };
        for name in names {
            let is_partly = stored.contains(name) || stored.contains(&format!("{name}_total"));
            if !is_partly || *unused == Unused::ClientSide {
                let name = if is_partly { format!("part of {name}") } else { name.clone() };
                reasons.entry(reason).or_default().insert(name);
            }
        }
    }
    reasons.iter().map(|(reason, names)| format!("metrics not used, because {reason}: {}", grouped(names))).collect()
}
