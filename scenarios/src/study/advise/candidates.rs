//! Collects and validates the candidate changes: the user's own, and those that the scenario offers.

use std::sync::atomic::{AtomicBool, Ordering};

use language::Loaded;
use language::schema::{Action, Release, Scenario, Version, Workload};
use language::text::Diagnostics;
use sim_core::strategy::CandidateChange;
use sim_core::{Distribution, SimDuration};

use super::bench::{add_point, fingerprint};
use super::report::{Reason, Rejection};
use super::{goal, ranking};
use crate::study::{Factor, Prepared, Request};

/// The number of values that are tested from a range without steps.
const SPREAD: u32 = 5;

/// The baseline and the candidate changes, ready to be tested.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Candidates {
    /// The plan, whose first point is the baseline, and the scenario of each point.
    pub prepared: Prepared,
    /// The candidates that were rejected without a run.
    pub rejected: Vec<Rejection>,
}

impl Request {
    /// Loads the scenario with each candidate change, including each value of the factors in `own`.
    ///
    /// # Errors
    ///
    /// If the scenario, the goal or a limit is invalid, or if no value of one of the factors is valid.
    #[inline]
    pub fn candidates(&mut self, own: &[Factor], stop: &AtomicBool) -> Result<Candidates, Diagnostics> {
        self.goal.get_or_insert_with(|| goal::DEFAULT.to_owned());
        let mut prepared = self.prepare(stop)?;
        prepared.plan.points[0].label = "without change".to_owned();
        prepared.plan.points[0].fingerprint = fingerprint(&prepared.scenarios[0]);
        let base = prepared.scenarios[0].scenario.clone();
        let mut changes = Vec::new();
        for factor in own {
            let spread = || (0..SPREAD).map(|at| factor.at(f64::from(at) / f64::from(SPREAD))).collect();
            let levels = factor.grid().unwrap_or_else(spread);
            let sets: Vec<String> = levels.into_iter().flat_map(|level| level.settings).collect();
            // A factor without any valid value is a mistake in the command, such as a misspelt path.
            let loaded = sets.iter().map(|set| self.load_with(std::slice::from_ref(set)).map(drop));
            loaded.reduce(|first, next| first.or_else(|error| next.map_err(|_| error))).transpose()?;
            changes.extend(sets.into_iter().map(|set| (set.clone(), vec![set])));
        }
        changes.extend(offered(&base));
        let mut rejected = Vec::new();
        for (change, set) in changes.into_iter().take_while(|_| !stop.load(Ordering::Relaxed)) {
            let reason = match self.load_with(&set) {
                Err(errors) => Reason::Invalid(errors.0[0].message.clone()),
                Ok(loaded) => match changed_test(&base, &loaded.scenario) {
                    Some(part) => Reason::ChangesTest(part),
                    None if is_repeated_rollout(&prepared, &set, &loaded.scenario) => continue,
                    None => {
                        add_point(&mut prepared, change, set, loaded);
                        continue;
                    }
                },
            };
            rejected.push(Rejection { change, set, value: None, helps: false, reasons: vec![reason] });
        }
        for metric in base.services.keys().map(|name| ranking::replica_hours(name)).chain([goal::success_rate()]) {
            if !prepared.plan.metrics.contains(&metric) {
                prepared.plan.metrics.push(metric);
            }
        }
        Ok(Candidates { prepared, rejected })
    }

    /// Loads the scenario with the request's overrides, followed by `set`.
    #[inline]
    pub(super) fn load_with(&self, set: &[String]) -> Result<Loaded, Diagnostics> {
        crate::load(&self.scenario, &[&self.set[..], set].concat())
    }
}

/// Whether `set` only changes a release as an earlier candidate does, through the strategy of its service.
#[inline]
fn is_repeated_rollout(prepared: &Prepared, set: &[String], changed: &Scenario) -> bool {
    set.iter().all(|set| set.starts_with("releases["))
        && prepared.scenarios.iter().any(|earlier| earlier.scenario.releases == changed.releases)
}

/// The description and the overrides of every change that a scenario offers.
#[inline]
pub(super) fn offered(scenario: &Scenario) -> Vec<(String, Vec<String>)> {
    let changes = scenario.levers().into_iter().chain(scenario.cpu_share_changes());
    let all = changes.map(|change| vec![change]).chain(scenario.raised_limits());
    let describe = |changes: Vec<CandidateChange>| {
        let about: Vec<&str> = changes.iter().map(|change| change.about.as_str()).collect();
        (about.join(", and "), overrides(&changes))
    };
    all.map(describe).collect()
}

#[inline]
pub(super) fn overrides(changes: &[CandidateChange]) -> Vec<String> {
    changes.iter().map(|change| format!("{}={}", change.path, change.value)).collect()
}

/// The part of the test that differs between two scenarios: what the system must withstand, or how it is judged.
///
/// Client policies, connection settings, reconnection delays, operator response times, rollout strategies and
/// migrations are choices of the system's owners, so they may differ.
#[inline]
fn changed_test(base: &Scenario, changed: &Scenario) -> Option<&'static str> {
    let none = || Distribution::Constant(SimDuration::ZERO);
    let traffic = |scenario: &Scenario| -> Vec<Workload> {
        let load = |workload: &Workload| {
            let mut load = Workload { policies: Vec::new(), priority: 0, ..workload.clone() };
            load.clients.iter_mut().for_each(|clients| clients.wait = none());
            if let Some(connection) = &mut load.connection {
                let clients = connection.clients;
                *connection = Default::default();
                connection.clients = clients;
            }
            load
        };
        scenario.workloads.values().map(load).collect()
    };
    let actions = |scenario: &Scenario| -> Vec<Action> {
        scenario.actions.iter().map(|action| Action { takes: none(), ..action.clone() }).collect()
    };
    let releases = |scenario: &Scenario| -> Vec<Release> {
        let version = |release: &Release| Version { migration: None, ..release.version.clone() };
        let release = |release: &Release| Release { rollout: None, version: version(release), ..release.clone() };
        scenario.releases.iter().map(release).collect()
    };
    let changed_actions = actions(changed);
    let parts = [
        ("faults", base.faults != changed.faults || base.guard != changed.guard),
        ("traffic", traffic(base) != traffic(changed)),
        ("releases", releases(base) != releases(changed)),
        // A new action can be a remedy, but an existing one, such as a drain, can be what is tested.
        ("operator actions", actions(base).iter().any(|action| !changed_actions.contains(action))),
        ("checks", base.expect != changed.expect || base.steady_state != changed.steady_state),
        ("measured period", (base.duration, base.warm_up) != (changed.duration, changed.warm_up)),
        ("seed", base.seed != changed.seed),
    ];
    parts.into_iter().find_map(|(part, differs)| differs.then_some(part))
}
