//! The System map section: the data from which `map/timeline.js` shows the state of the system at any time of a run.
//!
//! The results have rates over time for each service, but only totals for each pair of caller and callee. The script
//! therefore divides a service's calls and errors between its callers in proportion to those totals.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};
use serde_json::{Value, json};
use sim_core::harm::Harm;
use sim_core::logs::{Health, JournalEntry, JournalEvent, Logs, PodHolder};
use sim_core::results::Results;

use super::parts;
use crate::metrics_by_subject::subject_ranking::{Ranking, Subject};
use crate::plot::PagePlot;
use crate::plot::event_periods::windows;
use crate::plot::json_data::rounded;
use crate::pod_states;

/// The maximum number of times in the map, summed over its services and workloads.
const VALUES_MAX: usize = 12_000;
/// A map with more data than this is left out, so that the page has room for its charts.
const BYTES_MAX: usize = 600_000;
/// The maximum number of periods of bad health, and of changes in the pods of one service.
const PERIODS_MAX: usize = 2_000;
const POD_CHANGES_MAX: usize = 4_000;

/// The section, with the static `call_graph` for paper and for browsers without scripts.
pub(super) fn section(results: &Results, call_graph: &PagePlot) -> Markup {
    html! {
        (parts::chart(call_graph))
        @if let Some(data) = data(results).map(|own| parts::json(&own)).filter(|own| own.0.len() <= BYTES_MAX) {
            script type="application/json" id="map-data" { (data) }
        } @else {
            (parts::note("The system is too large for a map over time. call_graph.csv has all its calls."))
        }
    }
}

fn path((kind, name): Subject<'_>) -> String {
    format!("{kind}s.{name}")
}

/// The format is the type `MapData` of `map/timeline.js`.
fn data(results: &Results) -> Option<Value> {
    let Logs { call_graph: calls, component_uses: uses, .. } = &results.logs;
    let ends = calls.iter().flat_map(|edge| [(edge.caller_kind, edge.caller.as_str()), ("service", &edge.callee)]);
    let ends =
        ends.chain(uses.iter().flat_map(|used| [("service", used.service.as_str()), ("component", &used.component)]));
    let mut seen = BTreeSet::new();
    let subjects = Vec::from_iter(ends.filter(|subject| seen.insert(*subject)));
    let links = calls.iter().map(|edge| {
        let rate = edge.calls_per_s.unwrap_or(0.0);
        let failed = rate * edge.failed_pct.unwrap_or(0.0) / 100.0;
        let [from, to] = [path((edge.caller_kind, &edge.caller)), path(("service", &edge.callee))];
        json!({ "from": from, "to": to, "rate": rounded(rate), "failed": rounded(failed) })
    });

    let services = results.series.iter().find(|series| series.name == "calls" && series.kind == "service")?;
    let times = &services.groups.first()?.t_s;
    let merged = (times.len() * subjects.len()).div_ceil(VALUES_MAX).max(1);
    let column = |(kind, subject): Subject<'_>, name: &str| {
        let (series, name) = match (kind, name) {
            ("workload", "calls") => ("traffic", "offered"),
            ("workload", _) => ("traffic", name),
            _ => ("calls", name),
        };
        let series = results.series.iter().find(|own| own.name == series && own.kind == kind)?;
        let group = series.groups.iter().find(|group| group.subject == subject)?;
        let values = &group.values[series.columns.iter().position(|column| column.name == name)?];
        let mean = |own: &[f64]| rounded(own.iter().filter(|value| value.is_finite()).sum::<f64>() / own.len() as f64);
        Some(Value::from_iter(values.chunks(merged).map(mean)))
    };
    let histories = pod_states::histories(results, PodHolder::Service);
    let ranking = Ranking::new(results);
    let types = BTreeMap::from_iter(uses.iter().map(|used| (used.component.as_str(), used.component_type)));
    let part = |&(kind, name): &Subject<'_>| {
        let history = histories.iter().find(|own| kind == "service" && own.name == name);
        let every = history.map_or(1, |own| (own.samples.len() * histories.len()).div_ceil(POD_CHANGES_MAX).max(1));
        let pods = history.map(|own| {
            let worst = own.samples.chunks(every).filter_map(|own| own.iter().max_by_key(|sample| sample.pods.down));
            Value::from_iter(worst.chain(own.samples.last()).map(|sample| json!([sample.t_s, sample.pods.by_state()])))
        });
        let used = uses.iter().filter(|used| kind == "service" && used.service == name);
        json!({
            "kind": kind, "name": name, "path": path((kind, name)),
            "steps": Value::from_iter(used.map(|used| json!({ "to": path(("component", &used.component)) }))),
            "calls": column((kind, name), "calls"), "ok": column((kind, name), "ok"),
            "failed": column((kind, name), "failed"), "pods": pods,
            "type": (kind == "component").then(|| types.get(name).copied().unwrap_or(kind)),
            "roles": (kind == "component").then(|| roles(results, name)),
        })
    };
    Some(json!({
        "times": Value::from_iter(times.chunks(merged).filter_map(<[f64]>::last).copied()),
        "start": worst_time(results),
        "parts": Value::from_iter(subjects.iter().map(part)),
        "links": Value::from_iter(links),
        "marks": marks(results, &ranking),
        "partitions": partitions(results),
    }))
}

/// Each change in the role of a Raft store's members, as its time, the member's name and the new role.
fn roles(results: &Results, store: &str) -> Value {
    let prefix = format!("{store} member ");
    let mut current = BTreeMap::new();
    let mut changes = Vec::new();
    for status in &results.logs.members {
        if let Some(member) = status.member.strip_prefix(&prefix)
            && current.insert(member, status.role) != Some(status.role)
        {
            changes.push(json!([status.t_s, member, status.role.label()]));
        }
    }
    Value::from(changes)
}

fn partitions(results: &Results) -> Value {
    Value::from_iter(results.logs.partitions.iter().take(PERIODS_MAX).map(|cut| {
        json!({
            "from": cut.from_s, "to": cut.to_s.unwrap_or(results.simulated_seconds),
            "part": cut.part, "other_part": cut.other_part, "description": cut.description,
        })
    }))
}

/// The middle of the worst incident, or of its part during a fault. Without an incident, the end of the run.
fn worst_time(results: &Results) -> f64 {
    let Some(incident) = results.troubles.first() else { return results.simulated_seconds };
    let from = incident.from_s.unwrap_or(0.0);
    let faults =
        windows(results).into_iter().filter(|own| own.kind == "faults" && own.from_s <= from && own.to_s > from);
    let to = faults.map(|own| own.to_s).fold(incident.to_s.unwrap_or(results.simulated_seconds), f64::min);
    f64::midpoint(from, to)
}

/// The periods in which a part was degraded or down, followed by those in which it was a root cause.
fn marks(results: &Results, ranking: &Ranking<'_>) -> Value {
    let periods = ranking.health().concat();
    let periods = periods.iter().filter(|period| period.state != Health::Up).take(PERIODS_MAX);
    let health = periods.map(|period| {
        let health = if period.state == Health::Down { "bad" } else { "doubt" };
        json!({
            "path": path((period.kind, &period.subject)), "from": period.from_s, "to": period.to_s,
            "text": period.state.label(), "health": health, "isRoot": false,
        })
    });
    // In the results of the library, the incidents may be those of another replication than the map.
    let is_same = results.triggers.iter().all(|trigger| trigger.replication == results.sample().described);
    let incidents = results.troubles.iter().filter(|_| is_same);
    let roots = incidents.filter_map(|incident| {
        let cause = incident.why.chain.last()?;
        let (subject, role) = ranking.involved().iter().find(|((_, name), role)| *name == cause.at && role.is_root())?;
        let [from, to] = [incident.from_s.unwrap_or(0.0), incident.to_s.unwrap_or(results.simulated_seconds)];
        Some(json!({ "path": path(*subject), "from": from, "to": to, "text": role.label(), "health": "bad", "isRoot": true }))
    });
    let data = if is_same { data_marks(results) } else { Vec::new() };
    health.chain(roots).chain(data).collect()
}

/// The periods in which a component lost writes, each followed by those in which it had two primaries.
fn data_marks(results: &Results) -> Vec<Value> {
    let mark = |name: &str, text: &str, from: f64, to: f64| json!({ "path": path(("component", name)), "from": from, "to": to, "text": text, "health": "bad", "isRoot": false });

    let mut marks = Vec::new();
    for incident in results.troubles.iter().filter(|incident| incident.harm() == Harm::LostWrites) {
        let [from, to] = [incident.from_s.unwrap_or(0.0), incident.to_s.unwrap_or(results.simulated_seconds)];
        marks.push(mark(&incident.subject, "lost writes", from, to));

        let is_during = |entry: &&JournalEntry| entry.subject == incident.subject && (from..=to).contains(&entry.t_s);
        let mut during = results.logs.journal.iter().filter(is_during);
        while let Some(start) = during.find(|entry| entry.event == JournalEvent::TwoPrimaries) {
            let end = during.find(|entry| entry.event == JournalEvent::OnePrimary).map_or(to, |entry| entry.t_s);
            marks.push(mark(&incident.subject, "two primaries", start.t_s, end));
        }
    }
    marks
}
