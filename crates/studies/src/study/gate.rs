//! Compares the checks and the harm of variants with those of a baseline.
//!
//! Every variant is judged by the checks of all variants, so deleting or loosening a check cannot hide a regression.
//! That also gives them the same latency threshold, so their harm is comparable.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use gameday_analysis::assessment::{Assessment, assess_stored};
use gameday_analysis::cell::{Cell, CellName, Fingerprint};
use gameday_analysis::metrics;
use gameday_analysis::metrics::harm::SUBJECT_KIND;
use gameday_analysis::record::{self, RunRecord};
use gameday_loader::Loaded;
use gameday_loader::inputs::Inputs;
use gameday_loader::schema::{Expect, Scenario};
use serde::Serialize;
use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::miss::Missed;
use sim_core::results::{Check, Verdict};

use super::configurations::Configurations;
use crate::driver::Driver;
use crate::paired::{Margin, Paired};

/// The maximum number of replications used to compare checks and harm. It is limited because all are in memory at once.
pub const REPLICATIONS_MAX: u32 = 200;

/// Collects the checks of all `configurations` in order, without duplicates.
pub fn all_checks(configurations: &Configurations) -> Vec<Expect> {
    let (mut all, mut previous): (Vec<Expect>, Vec<Expect>) = Default::default();
    for loaded in configurations.iter() {
        if loaded.scenario.expect != previous {
            previous.clone_from(&loaded.scenario.expect);
            for expect in &previous {
                if !all.contains(expect) {
                    all.push(expect.clone());
                }
            }
        }
    }
    all
}

/// Returns the `checks` whose workload or metric exists in `scenario`. A check on an alert is kept only if `scenario`
/// itself declares that check.
pub fn applicable(scenario: &Scenario, checks: &[Expect]) -> Vec<Expect> {
    applicable_with(scenario, &Inputs::default(), checks)
}

/// Keeps the `checks` whose workload or metric exists in `scenario`, including checks on the alerts defined in
/// `inputs`.
pub fn applicable_with(scenario: &Scenario, inputs: &Inputs, checks: &[Expect]) -> Vec<Expect> {
    if scenario.expect == checks {
        return checks.to_vec();
    }
    let problems = metrics::expectations(&Scenario { expect: checks.to_vec(), ..scenario.clone() }, inputs);
    let invalid: BTreeSet<&str> = problems.iter().filter_map(|problem| problem.path.split('.').next()).collect();
    let applies = |(index, expect): &(usize, &Expect)| {
        let exists = match &expect.slo {
            Some(workload) => scenario.workloads.contains_key(workload),
            None => !invalid.contains(format!("expect[{index}]").as_str()),
        };
        exists || scenario.expect.contains(expect)
    };
    checks.iter().enumerate().filter(applies).map(|(_, expect)| expect.clone()).collect()
}

/// The checks and the replications of one variant.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// The results of the variant's checks.
    pub checks: Vec<Check>,
    /// The metrics of each of the variant's replications, in order. Empty if they were not kept.
    pub cells: Vec<Cell>,
    /// The variant's conditions. `None` if an earlier release recorded it.
    pub conditions: Option<Vec<Condition>>,
    /// The assessment of the replications, if they were kept with their evidence.
    pub assessment: Option<Assessment>,
}

impl Observed {
    /// Creates a variant's results from its recorded checks and per-replication metrics (`cells`).
    pub fn new(checks: Vec<Check>, cells: Vec<Cell>) -> Observed {
        Observed { checks, cells, conditions: None, assessment: None }
    }

    /// Assesses the `records` of a variant. It has no checks if an earlier release stored them.
    pub fn of_records(records: Vec<RunRecord>) -> Observed {
        let assessment = assess_stored(records.iter().map(|record| &record.evidence));
        Observed {
            checks: assessment.as_ref().map(|found| found.check_results()).unwrap_or_default(),
            conditions: assessment.as_ref().map(|found| found.conditions().to_vec()),
            assessment,
            cells: records.into_iter().map(|record| record.cell).collect(),
        }
    }

    /// Simulates the scenario `loaded`, replacing its checks with `checks`. `point` is the scenario's fingerprint.
    /// Returns `None` if the run was stopped.
    ///
    /// If `checks` equals the scenario's own checks, the replications are shared with the store, so that a study does not
    /// simulate them again.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    pub fn simulate(
        (loaded, point): (&Loaded, Fingerprint),
        checks: &[Expect],
        replications: u32,
        driver: Driver<'_>,
    ) -> io::Result<Option<Observed>> {
        let mut judged = loaded.clone();
        judged.scenario.expect = applicable_with(&loaded.scenario, &loaded.inputs, checks);
        let store = if judged.scenario.expect == loaded.scenario.expect { driver.store } else { &() };
        let jobs = Vec::from_iter(
            (0..replications.min(REPLICATIONS_MAX)).map(|replication| (CellName { point, replication }, ())),
        );
        let simulate =
            |_: &(), replication| record::simulate_in_study(&judged, replication, 1, driver.progress, driver.stop);
        let records = Driver { store, ..driver }.run_all(&jobs, simulate, |record| record)?;
        Ok(records.map(Observed::of_records))
    }

    /// Takes into account that a stored run of the variant had `verdict` over `size` replications. If it did not pass,
    /// and the fewer replications here do not show that, the variant is inconclusive.
    pub fn add_sample(&mut self, size: u64, verdict: Verdict) {
        let Some(compared) = &self.assessment else { return };
        if size <= compared.replications().into() || [Verdict::Pass, compared.verdict()].contains(&verdict) {
            return;
        }

        let message = format!("the verdict of its run over {size} replications was `{}`", verdict.label());
        let help = format!("compare with --reps {size}");
        let doubt = Condition::new(ConditionKind::Chance, "", Verdict::Inconclusive, message, help);
        self.conditions.get_or_insert_default().push(doubt);
    }

    /// The verdict of the checks and the conditions. `None` if an earlier release recorded the variant.
    pub fn verdict(&self) -> Option<Verdict> {
        Some(sim_core::condition::verdict(&self.checks, self.conditions.as_ref()?))
    }

    /// Returns the faults and operator actions that had no effect in any replication.
    pub fn missed(&self) -> Vec<Missed> {
        let metrics = self.cells.iter().flat_map(|cell| &cell.figures);
        let count = self.cells.len() as f64;
        Missed::among(&mut metrics.map(|(key, value)| (key.each_ref().map(String::as_str), value / count)))
    }

    /// Whether the replications include harm metrics, which older gameday versions did not record.
    pub fn has_harm(&self) -> bool {
        self.values(["run", "", metric::INCIDENTS]).iter().any(Option::is_some)
    }

    /// Whether any replication had an incident.
    pub fn has_incidents(&self) -> bool {
        self.values(["run", "", metric::INCIDENTS]).iter().flatten().any(|count| *count > 0.0)
    }

    /// Returns one metric's value in each replication. `wanted` is (kind of owner, owner's name, metric name).
    fn values(&self, wanted: [&str; 3]) -> Vec<Option<f64>> {
        let value = |cell: &Cell| cell.figures.iter().find(|(key, _)| *key == wanted).map(|(_, value)| *value);
        self.cells.iter().map(value).collect()
    }

    /// Whether a replication exceeded the simulator's size limit, and so has no metrics.
    pub fn is_overloaded(&self) -> bool {
        self.cells.iter().any(|cell| cell.figures.is_empty())
    }
}

/// How a check or a kind of harm differs from the baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    /// Compared with the baseline, a check newly fails, or harm is new or has clearly increased.
    Regression,
    /// A check that passed in the baseline is now inconclusive, or harm has doubled but the increase is not
    /// statistically significant.
    Inconclusive,
    /// Compared with the baseline, a check newly passes, or harm has disappeared or clearly decreased.
    Improved,
    /// There is no relevant difference.
    Unchanged,
}

/// The results of one check in the baseline and in a variant. A result is `None` if the check could not be evaluated
/// there.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CheckChange {
    /// The check's result in the baseline.
    pub baseline: Option<Check>,
    /// The check's result in the variant.
    pub other: Option<Check>,
    /// How the check changed.
    pub change: Change,
}

/// The mean size per replication of one kind of harm, in the baseline and in a variant.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct HarmChange {
    /// The metric: a [`Harm::metric`], or the number of unrecovered incidents.
    pub metric: &'static str,
    /// The harmed component or workload. `None` for the total of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The size in the baseline.
    pub baseline: f64,
    /// The size in the variant.
    pub other: f64,
    /// How the harm changed.
    pub change: Change,
}

/// Compares the results of every check that exists in `baseline` or in `other`.
pub fn checks(baseline: &Observed, other: &Observed) -> Vec<CheckChange> {
    fn key(check: &Check) -> [&str; 3] {
        [&check.figure, &check.demand, &check.during]
    }
    // Insert in reverse, so that the first of two equal checks stays in the map.
    let [before, after] = [baseline, other]
        .map(|side| side.checks.iter().rev().map(|check| (key(check), check)).collect::<BTreeMap<_, _>>());
    let added = other.checks.iter().filter(|check| !before.contains_key(&key(check)));
    let compare = |check: &Check| {
        let [baseline, other] = [&before, &after].map(|side| side.get(&key(check)).map(|found| (*found).clone()));
        // Treat an absent consistency check as passed, because it is listed only when violated.
        let absent = check.guarantees_of().map(|_| Verdict::Pass);
        let verdict = |side: &Option<Check>| side.as_ref().map(|check| check.verdict).or(absent);
        let value = |side: &Option<Check>| side.as_ref().and_then(|check| check.value);
        let change = match (verdict(&baseline), verdict(&other)) {
            (_, Some(_)) if check.figure == metric::RESILIENCE_SCORE && value(&other).is_none() => Change::Inconclusive,
            // If the resilience score already fails, any further drop is a regression. The 0.01 allows for rounding in
            // stored results.
            (Some(Verdict::Fail), Some(Verdict::Fail))
                if check.figure == metric::RESILIENCE_SCORE
                    && value(&other).map(|score| score + 0.01) < value(&baseline) =>
            {
                Change::Regression
            }
            (before, after) if before == after => Change::Unchanged,
            // If the check was inconclusive in the baseline but has the same value in both runs, treat it as unchanged.
            // An older gameday version may have judged that value differently.
            (Some(Verdict::Inconclusive), _) if value(&baseline).is_some() && value(&baseline) == value(&other) => {
                Change::Unchanged
            }
            (_, Some(Verdict::Fail)) => Change::Regression,
            (Some(Verdict::Pass), _) => Change::Inconclusive,
            (Some(_), Some(Verdict::Pass)) => Change::Improved,
            _ => Change::Unchanged,
        };
        CheckChange { baseline, other, change }
    };
    baseline.checks.iter().chain(added).map(compare).collect()
}

/// Compares each condition that does not pass in `other` with the baseline.
///
/// A condition is a regression if it fails only in `other`. Otherwise it makes the comparison inconclusive: a variant
/// that is as broken as the baseline is no worse, but that is no evidence that it works.
pub fn conditions<'a>(baseline: &Observed, other: &'a Observed) -> Vec<(&'a Condition, Change)> {
    let is_new = |condition: &Condition| {
        let fails_too = |known: &Condition| known.is_like(condition) && known.verdict == Verdict::Fail;
        baseline.conditions.as_ref().is_some_and(|known| !known.iter().any(fails_too))
    };
    let compare = |condition: &'a Condition| match condition.verdict {
        Verdict::Pass => None,
        Verdict::Fail if is_new(condition) => Some((condition, Change::Regression)),
        _ => Some((condition, Change::Inconclusive)),
    };
    other.conditions.iter().flatten().filter_map(compare).collect()
}

/// Compares each kind of harm between `baseline` and `other`, using the replications in which both measured it. Ignores
/// relative changes of at most `margin`. Also lists a regression in a single component or workload if the run's total
/// hides it.
pub fn harm(baseline: &Observed, other: &Observed, margin: f64) -> Vec<HarmChange> {
    let compare = |metric: &'static str, subject: Option<&str>| {
        let key = subject.map_or(["run", "", metric], |subject| [SUBJECT_KIND, subject, metric]);
        let pairs = baseline.values(key).into_iter().zip(other.values(key)).filter_map(|(a, b)| a.zip(b));
        let (a, b): (Vec<f64>, Vec<f64>) = pairs.unzip();
        let paired = Paired::new(&a, &b);
        let [before, after] = paired.means();
        let change = harm_change(&paired, Margin { relative: margin, ..Margin::COMPARE });
        let subject = subject.map(str::to_owned);
        (before + after > 0.0).then_some(HarmChange { metric, subject, baseline: before, other: after, change })
    };
    let mut changes = Vec::new();
    for metric in Harm::ALL.iter().map(|harm| harm.metric()).chain([metric::INCIDENTS_UNRECOVERED]) {
        let Some(total) = compare(metric, None) else { continue };
        let is_hidden = total.change != Change::Regression;
        changes.push(total);
        let keys = other.cells.iter().take(1).flat_map(|cell| &cell.figures).map(|(key, _)| key);
        let subjects = keys.filter(|[kind, _, name]| is_hidden && kind == SUBJECT_KIND && name == metric);
        let each = subjects.filter_map(|[_, subject, _]| compare(metric, Some(subject)));
        changes.extend(each.filter(|harm| harm.change == Change::Regression));
    }
    let has_improved = |harm: &Harm| compare(harm.metric(), None).is_some_and(|own| own.change == Change::Improved);
    for harm in Harm::ALL.iter().filter(|harm| harm.outweighed_by().iter().any(has_improved)) {
        let rises = changes.iter_mut().filter(|own| own.metric == harm.metric() && own.change != Change::Improved);
        rises.for_each(|own| own.change = Change::Unchanged);
    }
    changes
}

fn harm_change(paired: &Paired, margin: Margin) -> Change {
    let is_suspect = |paired: &Paired| paired.is_large_rise(margin) && paired.seems_to_rise(margin);
    // A single pair has no confidence interval, and new harm needs none.
    let grows = |paired: &Paired| {
        paired.rises(margin) || is_suspect(paired) && (paired.before.len() == 1 || paired.means()[0] == 0.0)
    };

    if grows(paired) {
        Change::Regression
    } else if grows(&paired.reversed()) {
        Change::Improved
    } else if is_suspect(paired) {
        Change::Inconclusive
    } else {
        Change::Unchanged
    }
}
