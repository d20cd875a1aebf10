//! Reads the active periods of faults, operator actions, releases and alerts from the result tables.
//!
//! A fault lasts until it is cleared, or until the run ends. An instantaneous fault, such as killing a process, has
//! nothing to clear, so its period has zero length.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::alert::AlertOutcome;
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
    let mut all = periods(results, "faults", ["fault", "begun_s", "ended_s"]);
    all.extend(periods(results, "actions", ["action", "done_s", "ended_s"]));
    // Mark each pipeline deployment separately, because a pipeline may deploy the same release several times.
    let deployments = periods(results, "pushes", ["change", "deploying_s", "deployed_s"]);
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
    for [time, service, release] in results.entries("releases", ["t_s", "service", "release"]) {
        let (name, Ok(time)) = (format!("{service} {release}"), time.parse::<f64>()) else { continue };
        let at = *places.entry(name.clone()).or_insert(windows.len());
        if at == windows.len() {
            windows.push(Window {
                name,
                kind: "releases",
                service: Some(service.to_owned()),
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
    let rules = results.alert_rules();
    let with = |outcome| -> BTreeSet<&String> {
        rules.iter().filter(|rule| rule.outcome == outcome).map(|rule| &rule.alert).collect()
    };
    let by_fault = with(AlertOutcome::Fired);
    let without_fault = with(AlertOutcome::FiredWithoutFault);
    let mut fired = periods(results, "alerts", ["alert", "firing_s", "ended_s"]);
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

/// Reads periods from the table `kind`. `columns` names the columns with the name, start and end.
fn periods(results: &Results, kind: &'static str, columns: [&str; 3]) -> Vec<Window> {
    let window = |[name, begun, ended]: [&str; 3]| {
        let from_s = begun.parse::<f64>().ok()?;
        let to_s = ended.parse().unwrap_or_else(|_| results.simulated_seconds.max(from_s));
        Some(Window { name: name.to_owned(), kind, service: None, from_s, to_s })
    };
    results.entries(kind, columns).into_iter().filter_map(window).collect()
}

#[cfg(test)]
mod tests {
    use sim_core::results::Table;

    use super::*;
    use crate::run_fixtures;

    #[test]
    fn fault_periods_end_when_cleared_or_with_the_run() {
        let mut results = run_fixtures::quiet();
        results.tables = vec![run_fixtures::faults(&[
            ("Crash 1 of shop", "60", "60"),
            ("LoseNodes zone 1", "100", "300"),
            ("LoseNodes zone 1", "120", "400"),
            ("Drain", "200", ""),
        ])];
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
        let row = |at: &str| [at, "shop", "v2"].map(str::to_owned).to_vec();
        results.tables = vec![Table::new("releases", "t_s,service,release", vec![row("30"), row("90"), row("150")])];
        let only = windows(&results);
        let release = Window {
            name: "shop v2".to_owned(),
            kind: "releases",
            service: Some("shop".to_owned()),
            from_s: 30.0,
            to_s: 150.0,
        };
        assert_eq!((kinds(&only).as_str(), &only[..]), ("releases", &[release][..]));
        results.tables.push(run_fixtures::faults(&[("Drain", "20", "")]));
        assert_eq!(kinds(&windows(&results)), "faults and releases");
        results.tables.remove(0);
        assert_eq!(kinds(&windows(&results)), "faults");
        assert_eq!(kinds(&[]), "");
    }
}
