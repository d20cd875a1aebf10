//! Reads the active periods of faults, operator actions, releases and alerts from the event logs.
//!
//! A fault lasts until it is cleared, or until the run ends. An instantaneous fault, such as killing a process, has
//! nothing to clear, so its period has zero length.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::alert::AlertOutcome;
use sim_core::logs::{AlertEpisode, Push};
use sim_core::order::Order;
use sim_core::results::Results;

/// A period that is marked in every time series chart.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Window {
    /// The name of the fault, action, release or alert.
    pub(crate) name: String,
    /// The kind of event that the period marks, one of [`KINDS`].
    pub(crate) kind: &'static str,
    /// The released service, or `None` if this is not a release.
    pub(crate) service: Option<String>,
    /// The start, in simulated seconds.
    pub(crate) from_s: f64,
    /// The end, in simulated seconds. It equals the start for an instantaneous event.
    pub(crate) to_s: f64,
}

/// The kinds of periods that time series charts mark.
pub(crate) const KINDS: [&str; 4] = ["faults", "actions", "releases", "alerts"];

/// The kinds of `windows` as text, such as "faults and releases". Empty if there are none.
pub(crate) fn kinds<'a>(windows: impl IntoIterator<Item = &'a Window>) -> String {
    let windows: Vec<&Window> = windows.into_iter().collect();
    let there = KINDS.into_iter().filter(|kind| windows.iter().any(|window| window.kind == *kind));
    there.collect::<Vec<_>>().join(" and ")
}

/// The periods of all faults, operator actions, releases and firing alerts, ordered by start time.
pub(crate) fn windows(results: &Results) -> Vec<Window> {
    let logs = &results.logs;
    let mut all = Vec::new();
    for fault in &logs.faults {
        all.push(period(results, "faults", &fault.fault, fault.begun_s, fault.ended_s));
    }
    for action in &logs.actions {
        all.push(period(results, "actions", &action.action, action.done_s, action.ended_s));
    }
    // Mark each pipeline deployment separately, because a pipeline may deploy the same release several times.
    let deployment = |push: &Push| Some(period(results, "releases", &push.change, push.deploying_s?, push.deployed_s));
    let deployments = Vec::from_iter(logs.pushes.iter().filter_map(deployment));
    for release in releases(results) {
        let times = deployments.iter().filter(|deployment| deployment.name == release.name);
        let times: Vec<(f64, f64)> = times.map(|deployment| (deployment.from_s, deployment.to_s)).collect();
        let spans = if times.is_empty() { vec![(release.from_s, release.to_s)] } else { times };
        all.extend(spans.into_iter().map(|(from_s, to_s)| Window { from_s, to_s, ..release.clone() }));
    }
    all.extend(alerts(results));
    all.order_by(|window, other| window.from_s.total_cmp(&other.from_s));
    all
}

/// The period of each release, from its first log entry to its last.
fn releases(results: &Results) -> Vec<Window> {
    let mut windows: Vec<Window> = Vec::new();
    let mut places = BTreeMap::new();
    for event in &results.logs.releases {
        let name = format!("{} {}", event.service, event.version);
        let time = event.t_s;
        let at = *places.entry(name.clone()).or_insert(windows.len());
        if at == windows.len() {
            windows.push(Window {
                name,
                kind: "releases",
                service: Some(event.service.clone()),
                from_s: time,
                to_s: time,
            });
        }
        windows[at].to_s = time;
    }
    windows
}

/// Returns the periods in which alerts fired, merging overlapping alerts of the same name. Omits rules that fire
/// regardless of the fault, because an always-firing Watchdog alert would cover the whole chart.
fn alerts(results: &Results) -> Vec<Window> {
    let mut windows: Vec<Window> = Vec::new();
    let rules = &results.logs.alert_rules;
    let with = |outcome| -> BTreeSet<&String> {
        rules.iter().filter(|rule| rule.outcome == outcome).map(|rule| &rule.alert).collect()
    };
    let by_fault = with(AlertOutcome::Fired);
    let without_fault = with(AlertOutcome::FiredWithoutFault);
    let firing = |own: &AlertEpisode| Some(period(results, "alerts", &own.alert, own.firing_s?, own.ended_s));
    let mut fired = Vec::from_iter(results.logs.alerts.iter().filter_map(firing));
    fired.retain(|alert| by_fault.contains(&alert.name) || !without_fault.contains(&alert.name));
    let mut latest: BTreeMap<String, usize> = BTreeMap::new();
    for alert in fired {
        let last = latest.get(&alert.name).map(|at| &mut windows[*at]);
        match last.filter(|last| last.from_s <= alert.to_s && alert.from_s <= last.to_s) {
            Some(last) => (last.from_s, last.to_s) = (last.from_s.min(alert.from_s), last.to_s.max(alert.to_s)),
            None => {
                latest.insert(alert.name.clone(), windows.len());
                windows.push(alert);
            }
        }
    }
    windows
}

/// A period that lasts until the end of the run if it has no end of its own.
fn period(results: &Results, kind: &'static str, name: &str, from_s: f64, to_s: Option<f64>) -> Window {
    let to_s = to_s.unwrap_or(results.simulated_seconds.max(from_s));
    Window { name: name.to_owned(), kind, service: None, from_s, to_s }
}

#[cfg(test)]
mod tests {
    use sim_core::logs::ReleaseEvent;

    use super::*;
    use crate::run_fixtures;

    #[test]
    fn fault_periods_end_when_cleared_or_with_the_run() {
        let mut results = run_fixtures::quiet();
        results.logs.faults = run_fixtures::faults(&[
            ("Crash 1 of shop", "60", "60"),
            ("LoseNodes zone 1", "100", "300"),
            ("LoseNodes zone 1", "120", "400"),
            ("Drain", "200", ""),
        ]);
        let lines = windows(&results)
            .into_iter()
            .map(|window| format!("{}: {} to {}", window.name, window.from_s, window.to_s));
        insta::assert_snapshot!(lines.collect::<Vec<_>>().join("\n"), @r"
        Crash 1 of shop: 60 to 60
        LoseNodes zone 1: 100 to 300
        LoseNodes zone 1: 120 to 400
        Drain: 200 to 1800
        ");
        assert_eq!(windows(&run_fixtures::outage()), []);
    }

    #[test]
    fn periods_distinguish_faults_from_releases() {
        let mut results = run_fixtures::quiet();
        let event =
            |t_s| ReleaseEvent { t_s, service: "shop".to_owned(), version: "v2".to_owned(), ..Default::default() };
        results.logs.releases = vec![event(30.0), event(90.0), event(150.0)];
        let only = windows(&results);
        let release = Window {
            name: "shop v2".to_owned(),
            kind: "releases",
            service: Some("shop".to_owned()),
            from_s: 30.0,
            to_s: 150.0,
        };
        assert_eq!((kinds(&only).as_str(), &only[..]), ("releases", &[release][..]));
        results.logs.faults = run_fixtures::faults(&[("Drain", "20", "")]);
        assert_eq!(kinds(&windows(&results)), "faults and releases");
        results.logs.releases.clear();
        assert_eq!(kinds(&windows(&results)), "faults");
        assert_eq!(kinds(&[]), "");
    }
}
