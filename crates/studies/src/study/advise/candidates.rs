//! Collects the candidate changes: those that the user gave, and those derived from the scenario's settings.
//!
//! A candidate's scenario is loaded only when it is about to be tested. The candidate is then dropped if it is invalid,
//! duplicates another, or alters the test conditions, such as the faults or the checks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use gameday_analysis::Template;
use gameday_loader::Loaded;
use gameday_loader::schema::{Action, Fault, Release, Scenario, Version, Workload};
use gameday_loader::text::Diagnostics;
use sim_core::metric_value::Metric;
use sim_core::strategy::CandidateChange;
use sim_core::{Distribution, SimDuration};

use super::configurations::{Applied, ConfigurationSet};
use super::report::{Reason, Rejection};
use super::{goal, ranking};
use crate::study::configurations::in_parallel;
use crate::study::{Factor, Level, Plan, Request, Study};

/// The number of values to test from a parameter range that gives no step count.
const SPREAD: u32 = 5;
/// All candidates are loaded up front if the problem size is within this limit. The size is the number of candidates
/// times the number of services, workloads and components. Loading up front then takes a fraction of a second, makes
/// the candidate count exact, and reports every invalid candidate.
const SMALL: usize = 10_000;

/// The baseline and the candidate changes, ready to be tested.
#[derive(Clone, Debug)]
pub struct Candidates {
    pub(super) configs: ConfigurationSet,
    pub(super) offers: Offers,
}

/// The candidate changes and their loading state.
#[derive(Clone, Debug)]
pub(super) struct Offers {
    pub(super) all: Vec<Offer>,
    /// The candidates that were rejected without a run.
    pub(super) rejected: Vec<Rejection>,
    /// Each distinct `releases` list that occurs in the baseline or in a loaded candidate. It is used to detect
    /// duplicate candidates.
    releases: Vec<Vec<Release>>,
}

#[derive(Clone, Debug)]
pub(super) struct Offer {
    pub(super) change: Level,
    pub(super) state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Waiting,
    /// The candidate has been loaded. Holds the index of its configuration in the study plan.
    Loaded(usize),
    Dropped,
}

impl Candidates {
    /// Builds the candidate list from `study`, whose first configuration is the baseline and whose others are candidate
    /// changes.
    pub fn new(study: Study, request: &Request) -> Candidates {
        let read = || Template::read(&request.scenario, &request.set).map(Arc::new);
        let template = study.configurations.template(0).cloned().map_or_else(read, Ok);
        let configs = ConfigurationSet::new(study, template);
        let points = configs.plan.points.iter().enumerate().skip(1);
        let all =
            points.map(|(point, planned)| Offer { change: planned.levels[0].clone(), state: State::Loaded(point) });
        let offers =
            Offers { all: all.collect(), rejected: Vec::new(), releases: vec![configs.base().releases.clone()] };
        Candidates { configs, offers }
    }

    /// Returns the study plan, which holds the baseline and the candidate changes loaded so far.
    pub fn plan(&self) -> &Plan {
        &self.configs.plan
    }

    /// The scenario without a change.
    pub fn baseline(&self) -> &Loaded {
        &self.configs.baseline
    }

    pub(super) fn load_all(&mut self, stop: &AtomicBool) {
        self.offers.load(&Vec::from_iter(0..self.offers.all.len()), &mut self.configs, stop);
        self.offers.all.retain(|offer| offer.state != State::Dropped);
    }
}

impl Request {
    /// Loads the scenario and lists the candidate changes, including each value of the factors in `own`.
    ///
    /// # Errors
    ///
    /// If the scenario, the goal or a limit is invalid, or if no value of one of the factors is valid.
    pub fn candidates(&mut self, own: &[Factor], stop: &AtomicBool) -> Result<Candidates, Diagnostics> {
        self.goal.get_or_insert_with(|| goal::DEFAULT.to_owned());
        let mut study = self.whole_study(stop)?;
        study.plan.points[0].label = "without change".to_owned();
        let mut candidates = Candidates::new(study, self);
        let Candidates { configs, offers } = &mut candidates;
        let mut changes = Vec::new();
        for factor in own {
            changes.extend(levels_of(factor, &|level| configs.apply(level.clone()).err())?);
        }
        changes.extend(offered(&configs.baseline));
        offers.all.extend(changes.into_iter().map(|change| Offer { change, state: State::Waiting }));

        let is_hours = |metric: &&Metric| **metric == ranking::replica_hours(&metric.subject);
        let recorded: BTreeSet<&String> =
            configs.plan.metrics.iter().filter(is_hours).map(|metric| &metric.subject).collect();
        let services = configs.base().services.keys().filter(|name| !recorded.contains(name));
        let mut added: Vec<Metric> = services.map(|name| ranking::replica_hours(name)).collect();
        added.extend(Some(goal::success_rate()).filter(|metric| !configs.plan.metrics.contains(metric)));
        configs.plan.metrics.extend(added);
        let Scenario { services, workloads, components, .. } = configs.base();
        if offers.all.len() * (services.len() + workloads.len() + components.len()) <= SMALL {
            candidates.load_all(stop);
        }
        Ok(candidates)
    }
}

/// Builds one candidate change for each value of a parameter that the user asked to vary.
pub(super) fn levels_of(
    factor: &Factor,
    error_of: &dyn Fn(&Level) -> Option<Diagnostics>,
) -> Result<Vec<Level>, Diagnostics> {
    let spread = || (0..SPREAD).map(|at| factor.at(f64::from(at) / f64::from(SPREAD))).collect();
    let sets = factor.grid().unwrap_or_else(spread).into_iter().flat_map(|level| level.settings);
    let changes: Vec<Level> = sets.map(|set| Level { label: set.clone(), settings: vec![set] }).collect();
    // Fail if every value of the factor is invalid, because that indicates a mistake in the command, such as a misspelt
    // path.
    let mut errors = changes.iter().map(error_of);
    match errors.next().flatten() {
        Some(first) if errors.all(|error| error.is_some()) => Err(first),
        _ => Ok(changes),
    }
}

impl Offers {
    /// Loads the candidates at `indices` into `configs`, skipping those already loaded or dropped. Returns early if
    /// `stop` is set.
    pub(super) fn load(&mut self, indices: &[usize], configs: &mut ConfigurationSet, stop: &AtomicBool) {
        let waiting: Vec<usize> = indices.iter().copied().filter(|at| self.all[*at].state == State::Waiting).collect();
        // Load in small batches, so that only a few scenarios are in memory at once.
        for batch in waiting.chunks(2 * rayon::current_num_threads()) {
            let apply = |at: usize| {
                let applied = configs.apply(self.all[batch[at]].change.clone());
                let applied = applied.map_err(|errors| Reason::Invalid(errors.0[0].message.clone()))?;
                changed_test(configs.base(), &applied.loaded.scenario)
                    .map_or(Ok(applied), |part| Err(Reason::ChangesTest(part)))
            };
            let Some(all) = in_parallel(batch.len(), stop, &apply) else { return };
            for (&index, applied) in batch.iter().zip(all) {
                self.all[index].state = self.admit(index, applied, configs);
            }
        }
    }

    fn admit(&mut self, index: usize, applied: Result<Applied, Reason>, configs: &mut ConfigurationSet) -> State {
        let Level { label, settings } = &self.all[index].change;
        let applied = match applied {
            Ok(applied) => applied,
            Err(reason) => {
                let change = label.clone();
                let set = settings.clone();
                self.rejected.push(Rejection { change, set, value: None, helps: false, reasons: vec![reason] });
                return State::Dropped;
            }
        };
        let releases = &applied.loaded.scenario.releases;
        if !self.releases.contains(releases) {
            self.releases.push(releases.clone());
        } else if settings.iter().all(|set| set.starts_with("releases[")) {
            // Drop this duplicate: an earlier candidate changes the release in the same way, through its service's
            // rollout strategy.
            return State::Dropped;
        }
        match configs.add(applied) {
            (point, true) => State::Loaded(point),
            (_, false) => State::Dropped,
        }
    }

    /// The plan indices of the candidates in `indices` that have been loaded.
    pub(super) fn points(&self, indices: &[usize]) -> Vec<usize> {
        let point = |index: &usize| if let State::Loaded(point) = self.all[*index].state { Some(point) } else { None };
        indices.iter().filter_map(point).collect()
    }
}

/// Derives all candidate changes from a scenario's settings, each with its description and overrides.
pub(super) fn offered(Loaded { scenario, .. }: &Loaded) -> Vec<Level> {
    // These come first, because each applies to few scenarios and is then likely to be the fix.
    let specific = scenario.specific_changes().into_iter();
    let changes = specific.chain(scenario.candidate_changes()).chain(scenario.cpu_share_changes());
    let all = changes.map(|change| vec![change]).chain(scenario.raised_limits());
    let all = all.chain(Some(scenario.retries_everywhere()).filter(|changes| !changes.is_empty()));
    let describe = |changes: Vec<CandidateChange>| {
        let mut about: Vec<&str> = changes.iter().map(|change| change.about.as_str()).collect();
        about.dedup();
        Level { label: about.join(", and "), settings: overrides(&changes) }
    };
    all.map(describe).collect()
}

pub(super) fn overrides(changes: &[CandidateChange]) -> Vec<String> {
    changes.iter().map(|change| format!("{}={}", change.path, change.value)).collect()
}

/// Names the test condition, such as the faults or the checks, that differs between two scenarios. `None` if only the
/// system differs.
///
/// Client policies, connection settings, reconnection delays, operator response times, rollout strategies and
/// migrations are choices of the system's owners, so they may differ.
pub(super) fn changed_test(base: &Scenario, changed: &Scenario) -> Option<&'static str> {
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
        let version = |release: &Release| Version { migration: None, ..release.version.as_demand() };
        let release = |release: &Release| Release { rollout: None, version: version(release), ..release.clone() };
        scenario.releases.iter().map(release).collect()
    };
    let changed_actions = actions(changed);
    let parts = [
        (
            "faults",
            !base.faults.iter().map(Fault::as_demand).eq(changed.faults.iter().map(Fault::as_demand))
                || base.guard != changed.guard,
        ),
        ("traffic", traffic(base) != traffic(changed)),
        ("releases", releases(base) != releases(changed)),
        // Allow new actions, which can be remedies, but not changes to existing ones, such as a drain that is being
        // tested.
        ("operator actions", actions(base).iter().any(|action| !changed_actions.contains(action))),
        ("checks", base.expect != changed.expect || base.steady_state != changed.steady_state),
        ("measured period", (base.duration, base.warm_up) != (changed.duration, changed.warm_up)),
        ("seed", base.seed != changed.seed),
    ];
    parts.into_iter().find_map(|(part, differs)| differs.then_some(part))
}
