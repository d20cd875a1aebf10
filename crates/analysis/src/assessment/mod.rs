//! Turns the [`Evidence`] of a scenario's replications into an [`Assessment`]. Every command takes its verdict from here.
//!
//! ```text
//! replication ──▶ evidence (stored) ──▶ assess: checks, conditions ──▶ Assessment
//! ```
//!
//! A pass needs evidence: the scenario has a check, all checks pass, the faults acted on each kind of victim, nothing
//! was aborted, no incident is unrecovered, the run exposed no gap of the model, and no unknown changes any of that.
//! docs/reference/verdict-rules.md explains each condition.

pub(crate) mod accepted_harm;
mod check_estimates;
mod checks;
mod cluster_losses;
mod conditions;
mod demands;
mod estimates;
mod evidence;
mod gap_exposure;
mod hidden_outages;
mod idealised_recoveries;
mod incident_endings;
mod last_burst;
mod late_faults;
mod pile_up;
mod quota_admission;
mod random_faults;
pub mod range_search;
mod restart_loops;
mod schedule;
mod script_stages;
mod unfinished_releases;
mod unknown_ranges;

use std::sync::Arc;

use serde::Serialize;
use sim_core::condition::{self, Condition};
use sim_core::order::Order;
use sim_core::results::{Check, Verdict};

pub(crate) use self::demands::demands_hash;
pub use self::evidence::{Evidence, IncidentRecord};
pub use self::gap_exposure::UNSCORED;
pub use self::schedule::Schedule;
pub use self::unknown_ranges::End;
pub(crate) use self::unknown_ranges::{at_worst, metric_ranges};

/// The verdict on a scenario, with the checks and conditions that led to it. Only [`assess`] creates one.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Assessment {
    verdict: Verdict,
    replications: u32,
    checks: Vec<AssessedCheck>,
    conditions: Vec<Condition>,
    /// The headroom of each condition that concerns the system and does not pass, and whether that result is certain.
    #[serde(skip)]
    objections: Vec<(f64, bool)>,
    #[serde(skip)]
    incident: Option<(IncidentRecord, Vec<String>)>,
    /// The index of a replication that shows the first condition which does not pass, with that condition's verdict.
    #[serde(skip)]
    example: Option<(Verdict, u32)>,
    /// Whether a check or a condition fails, whatever further replications show.
    #[serde(skip)]
    has_final_failure: bool,
    /// Whether the replications are estimates over a period, which sample by themselves.
    #[serde(skip)]
    is_estimate: bool,
    /// Whether nothing disturbs the system in any replication.
    #[serde(skip)]
    is_steady: bool,
    /// The [work](Evidence::work) of all replications.
    #[serde(skip)]
    work: u64,
    /// The measured time of one replication in seconds. It is 0 if that is not known.
    #[serde(skip)]
    pub measured_s: f64,
}

/// Identifies a check within one scenario.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckId {
    /// The entry of `expect` with this index.
    Expect(usize),
    /// The consistency guarantees of the named store. This check is listed only if it fails.
    Guarantees(String),
}

/// The result of a check, with what a search needs to move towards a pass.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AssessedCheck {
    /// The check that this is the result of.
    #[serde(skip)]
    pub id: CheckId,
    /// The result.
    #[serde(flatten)]
    pub check: Check,
    /// The name in text, such as "users SLO within 500ms".
    #[serde(skip)]
    pub name: String,
    /// The check's window, unless it is the whole run.
    #[serde(skip)]
    pub window: Option<String>,
    /// The unused fraction of the limit or the error budget. It is negative if the value misses the limit.
    #[serde(skip)]
    pub margin: Option<f64>,
    /// Whether sampling error cannot explain the result, so that more replications would not change it.
    #[serde(skip)]
    pub is_certain: bool,
    /// Whether the check verifies that a failure is reproduced, so that a better system fails it.
    #[serde(skip)]
    pub expects_harm: bool,
    /// The number of replications whose own value misses the limit.
    #[serde(skip)]
    pub misses: u32,
    /// The index of one of those replications.
    #[serde(skip)]
    example: Option<u32>,
    /// Whether the check fails, whatever further replications show.
    #[serde(skip)]
    is_final_failure: bool,
}

impl AssessedCheck {
    /// Whether the check passes, or is undecided with a value that meets its limit.
    pub fn is_acceptable(&self) -> bool {
        match self.check.verdict {
            Verdict::Pass => true,
            Verdict::Fail => false,
            Verdict::Inconclusive => self.margin.is_some_and(|margin| margin > 0.0),
        }
    }
}

/// Assesses the replications of one scenario.
///
/// # Panics
///
/// If there is no replication.
pub fn assess(replications: &[&Evidence]) -> Assessment {
    assert!(!replications.is_empty(), "an assessment needs a replication");
    let mut assessment = assess_estimates(replications);
    unknown_ranges::widen(&mut assessment, replications);
    assessment
}

/// Assesses replications with the values that their scenario has, whatever its unknowns.
fn assess_estimates(replications: &[&Evidence]) -> Assessment {
    let checks = checks::assess(replications);
    let mut found = conditions::assess(replications);
    let has_final_failure =
        checks.iter().any(|check| check.is_final_failure) || found.iter().any(|assessed| assessed.is_final_failure());
    if has_final_failure {
        // The sample ends here, and no other victim could change its verdict.
        found.retain(|assessed| assessed.condition.kind != condition::ConditionKind::Chance);
    }

    let unmet = || found.iter().filter(|assessed| assessed.condition.verdict != Verdict::Pass);
    let objections = unmet().filter(|assessed| !assessed.condition.kind.concerns_scenario());
    let objections = objections.map(|assessed| (assessed.margin, assessed.is_certain)).collect();
    let example = unmet().find_map(|assessed| Some((assessed.condition.verdict, assessed.example? as u32)));

    let conditions: Vec<Condition> = found.into_iter().map(|assessed| assessed.condition).collect();
    let results: Vec<Check> = checks.iter().map(|assessed| assessed.check.clone()).collect();
    Assessment {
        verdict: condition::verdict(&results, &conditions),
        replications: replications.len() as u32,
        checks,
        conditions,
        objections,
        incident: typical_incident(replications),
        example,
        has_final_failure,
        is_estimate: replications[0].findings.is_some(),
        is_steady: replications.iter().all(|evidence| evidence.is_steady),
        work: replications.iter().map(|evidence| evidence.work).sum(),
        measured_s: replications[0].measured_s,
    }
}

/// Of the worst incident of each replication, the one of median size. No incident counts as the smallest.
fn typical_incident(replications: &[&Evidence]) -> Option<(IncidentRecord, Vec<String>)> {
    let mut by_size = replications.to_vec();
    by_size.order_by_key(|own| own.incidents.first().map(|worst| worst.size));
    let median = by_size[by_size.len() / 2];
    Some((median.incidents.first()?.clone(), median.causes.iter().map(|(_, claim)| claim.clone()).collect()))
}

/// Assesses stored replications. Returns `None` if there are none, or if an earlier release stored any of them.
pub fn assess_stored<'a>(replications: impl IntoIterator<Item = &'a Option<Arc<Evidence>>>) -> Option<Assessment> {
    let all: Vec<&Evidence> = replications.into_iter().map(Option::as_deref).collect::<Option<_>>()?;
    (!all.is_empty()).then(|| assess(&all))
}

impl Assessment {
    /// The worst incident of a typical replication and its causes, root cause first. `None` if most have no incident.
    pub fn incident(&self) -> Option<(&IncidentRecord, &[String])> {
        self.incident.as_ref().map(|(record, causes)| (record, &causes[..]))
    }

    /// The verdict.
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// The verdict once the scorecard has run. `score` is the check of `min_resilience_score`, if the scenario has one.
    pub fn verdict_with_score(&self, score: Option<Check>) -> Verdict {
        let Some(score) = score else { return self.verdict };

        let mut checks = self.check_results();
        checks.push(score);
        let conditions = self.conditions.iter().filter(|condition| condition.subject != UNSCORED);
        condition::verdict(&checks, &Vec::from_iter(conditions.cloned()))
    }

    /// The number of replications that were assessed.
    pub fn replications(&self) -> u32 {
        self.replications
    }

    /// What a pass claims, such as "200 replications: harm in 1 run of 40 would have shown". An estimate over a period
    /// has no such bound.
    pub fn claim(&self) -> Option<String> {
        (self.verdict == Verdict::Pass && !self.is_estimate).then(|| sim_core::sample::claim(self.replications))
    }

    /// The index of a replication that shows why the verdict is not a pass, if any does. Failures come first.
    pub fn example(&self) -> Option<u32> {
        [Verdict::Fail, Verdict::Inconclusive].into_iter().find_map(|verdict| {
            let mut checks = self.checks.iter().filter(|assessed| assessed.check.verdict == verdict);
            let of_condition = self.example.filter(|(found, _)| *found == verdict).map(|(_, index)| index);
            checks.find_map(|assessed| assessed.example).or(of_condition)
        })
    }

    /// The violated guarantees of stores, followed by the scenario's `expect` entries.
    pub fn checks(&self) -> &[AssessedCheck] {
        &self.checks
    }

    /// The [`checks`](Assessment::checks) as they appear in results.
    pub fn check_results(&self) -> Vec<Check> {
        self.checks.iter().map(|own| own.check.clone()).collect()
    }

    /// The result of the `expect` entry with this index.
    pub fn expectation(&self, index: usize) -> Option<&AssessedCheck> {
        let first = self.checks.iter().position(|own| matches!(own.id, CheckId::Expect(_)))?;
        self.checks.get(first + index)
    }

    /// The conditions besides the checks, worst first.
    pub fn conditions(&self) -> &[Condition] {
        &self.conditions
    }

    /// The conditions that do not pass because of how the system behaved, each with its margin and whether it is
    /// certain. Those that [concern the scenario](condition::ConditionKind::concerns_scenario) are left out.
    pub fn objections(&self) -> impl Iterator<Item = (&Condition, f64, bool)> {
        let conditions =
            self.conditions.iter().filter(|own| own.verdict != Verdict::Pass && !own.kind.concerns_scenario());
        conditions.zip(&self.objections).map(|(condition, (margin, is_certain))| (condition, *margin, *is_certain))
    }

    /// The conditions that do not pass because the scenario does not test what it should, such as gaps.
    pub fn doubts(&self) -> impl Iterator<Item = &Condition> {
        self.conditions.iter().filter(|own| own.verdict != Verdict::Pass && own.kind.concerns_scenario())
    }

    /// Whether nothing speaks against the system: no check or condition fails, and every undecided value meets its
    /// limit. A search may keep such a configuration, but only [`verdict`](Assessment::verdict) can call it a pass.
    pub fn is_acceptable(&self) -> bool {
        self.objections.is_empty() && self.checks.iter().all(AssessedCheck::is_acceptable)
    }

    /// Whether a ranking may recommend the system: it is [acceptable](Assessment::is_acceptable), apart from checks that
    /// [expect harm](AssessedCheck::expects_harm).
    pub fn is_eligible(&self) -> bool {
        self.objections.is_empty() && self.checks.iter().all(|own| own.expects_harm || own.is_acceptable())
    }

    /// Whether the scenario has a check or a steady state.
    pub fn has_criteria(&self) -> bool {
        condition::has_criteria(&self.check_results(), &self.conditions)
    }

    /// Whether the scenario has [criteria](Assessment::has_criteria), or a condition does not pass.
    pub fn is_judged(&self) -> bool {
        condition::is_judged(&self.check_results(), &self.conditions)
    }

    /// Whether the replications so far leave no doubt about [`is_acceptable`](Assessment::is_acceptable). That is enough
    /// to steer a search, but only a complete [`Schedule`] shows rare harm.
    pub fn is_certain(&self) -> bool {
        match self.is_acceptable() {
            true => self.checks.iter().all(|own| own.is_certain),
            false => {
                self.objections.iter().any(|(_, is_certain)| *is_certain)
                    || self.checks.iter().any(|own| !own.is_acceptable() && own.is_certain)
            }
        }
    }

    /// The smallest relative headroom of any check or condition, up to 1. It is negative unless the system is
    /// [acceptable](Assessment::is_acceptable).
    pub fn margin(&self) -> f64 {
        let of_check = |own: &AssessedCheck| match own.margin {
            Some(margin) if (margin >= 0.0) == own.is_acceptable() => margin,
            _ if own.is_acceptable() => 0.0,
            _ => -1.0,
        };
        self.checks.iter().map(of_check).chain(self.objections.iter().map(|(margin, _)| *margin)).fold(1.0, f64::min)
    }
}
