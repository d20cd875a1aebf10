//! Judges checks by estimates of long-run availability, each of which has an interval of its own.

use gameday_availability::Unavailability;
use gameday_loader::schema::{Allowance, Fault, Scenario};
use models::chaos::Hits;
use sim_core::condition::{Condition, ConditionKind};
use sim_core::miss::Miss;
use sim_core::results::{Check, Verdict};
use sim_core::stats::mean;

use super::accepted_harm::how_to_accept;
use super::evidence::IncidentRecord;
use super::gap_exposure::{ExposedGap, TOO_SHORT};
use super::{AssessedCheck, CheckId, Evidence, demands_hash};
use crate::metrics::check_samples::{CheckSample, Rule};

const NOT_ESTIMATED: &str = "this metric is not estimated over a period, unlike SLOs, `leaderless` and losses; move \
                             the check to a scenario for `run` or `test`";
const NEAR_LIMIT: &str = "the interval includes the limit";
const MOSTLY_UNSEEN: &str =
    "the interval includes the limit, because of outages that do not end or that had too few episodes";

impl Evidence {
    pub(crate) fn estimated(scenario: &Scenario, checks: Vec<CheckSample>, findings: Vec<Condition>) -> Evidence {
        Evidence { demands: demands_hash(scenario), checks, findings: Some(findings), ..Evidence::default() }
    }

    /// Adds that `store` has violated its consistency guarantees.
    pub(crate) fn add_violation(&mut self, store: &str, description: String) {
        self.violations.push((store.to_owned(), description));
    }

    /// Adds the data that an ordinary run has lost from its `start` until the system had settled, such as messages that
    /// expired behind a cold cache. `lost_by_check` has the amount that each check counts.
    pub(crate) fn add_losses_of_start(&mut self, start: &Evidence, lost_by_check: &[f64]) {
        for (check, lost) in self.checks.iter_mut().zip(lost_by_check) {
            if let Some(estimated) = &mut check.estimated {
                estimated.offset += lost;
            }
        }

        let findings = self.findings.get_or_insert_default();
        if let Some(reason) = &start.incomplete {
            let message = format!("the start of the system could not be simulated, and may lose data: {reason}");
            findings.push(Condition::new(ConditionKind::Incomplete, "", Verdict::Inconclusive, message, String::new()));
        }
        for IncidentRecord { harm, subject, is_allowed, .. } in &start.incidents {
            let is_reported =
                |own: &Condition| own.harm == Some(*harm) && own.subject == *subject && own.verdict == Verdict::Fail;
            if !harm.is_permanent() || *is_allowed || findings.iter().any(is_reported) {
                continue;
            }
            let message = format!(
                "{} of {subject}: this harm cannot be undone, and occurs while the system starts",
                harm.label()
            );
            let help = how_to_accept(*harm, Some(subject));
            let mut condition = Condition::new(ConditionKind::Unrecovered, subject, Verdict::Fail, message, help);
            condition.harm = Some(*harm);
            findings.push(condition);
        }
    }

    /// Adds what an ordinary run of one fault of `scenario` has shown, and episodes do not look for.
    pub(crate) fn add_gaps_of(&mut self, scenario: &Scenario, drill: &Evidence) {
        let titles = scenario.fault_titles();
        let recurs =
            |name: &String| scenario.faults.iter().zip(&titles).any(|(fault, title)| title == name && fault.recurs());

        // The drill allows its other faults to have no effect, which the scenario may not.
        for gap in drill.gaps.iter().filter(|gap| gap.subject != TOO_SHORT) {
            let is_triggered = titles.contains(&gap.subject) && !recurs(&gap.subject);
            if !gap.is_allowed || is_triggered && !scenario.allow.contains(&Allowance::NoEffect(gap.subject.clone())) {
                self.gaps.push(ExposedGap { is_allowed: false, ..gap.clone() });
            }
        }
        for violation in &drill.violations {
            if self.violations.iter().all(|(store, _)| *store != violation.0) {
                self.violations.push(violation.clone());
            }
        }

        let findings = self.findings.get_or_insert_default();
        // A target that no request uses may be a standby, which matters in an overlap.
        let missed = drill.missed.iter().filter(|missed| missed.reason == Miss::NoTarget && !missed.is_allowed);
        let draws_place = |name: &String| {
            scenario.faults.iter().zip(&titles).any(|(fault, title)| title == name && may_draw_empty_place(fault))
        };
        for missed in missed.filter(|missed| recurs(&missed.name) && !draws_place(&missed.name)) {
            let message = format!("the fault {} hit nothing: {}", missed.name, missed.reason.explanation());
            findings.push(Condition::new(
                ConditionKind::NoEffect,
                &missed.name,
                Verdict::Inconclusive,
                message,
                missed.reason.remedy().to_owned(),
            ));
        }
    }
}

/// Whether `fault` hits any zone or region, so that it has victims even if the one of a drill was empty.
fn may_draw_empty_place(fault: &Fault) -> bool {
    matches!(fault.what.hits(), Hits::Zones | Hits::Regions)
        && fault.target.zone.is_none()
        && fault.target.region.is_none()
}

/// The worst of each finding in any replication.
pub(super) fn findings(replications: &[&Evidence]) -> Vec<Condition> {
    let mut found: Vec<Condition> = Vec::new();
    for finding in replications.iter().flat_map(|evidence| evidence.findings.iter().flatten()) {
        match found.iter_mut().find(|condition| condition.is_like(finding)) {
            Some(known) if known.verdict.worse(finding.verdict) != known.verdict => known.clone_from(finding),
            Some(_) => {}
            None => found.push(finding.clone()),
        }
    }
    found
}

/// The mean of independent estimates. Their sampling errors shrink, but the harm that all of them may miss does not.
fn pooled(estimates: &[Unavailability]) -> Unavailability {
    let error = |side: fn(&Unavailability) -> f64| {
        estimates.iter().map(|estimate| side(estimate) * side(estimate)).sum::<f64>().sqrt() / estimates.len() as f64
    };
    let value = mean(estimates.iter().map(|estimate| estimate.value));
    let unseen = mean(estimates.iter().map(|estimate| estimate.unseen));

    let high = value + unseen + error(|estimate| estimate.high - estimate.unseen - estimate.value);
    Unavailability { value, low: value - error(|estimate| estimate.value - estimate.low), high: high.min(1.0), unseen }
}

pub(super) fn check(index: usize, samples: &[&CheckSample]) -> AssessedCheck {
    let rule = &samples[0].rule;
    let Rule { figure, demand, during, unit, name, .. } = rule.clone();
    let reason = NOT_ESTIMATED.to_owned();
    let mut check = Check {
        figure,
        demand,
        during: during.to_string(),
        value: None,
        low: None,
        high: None,
        unit,
        verdict: Verdict::Inconclusive,
        reason,
    };

    if let Some(scale) = samples[0].estimated {
        let sum = pooled(&Vec::from_iter(samples.iter().filter_map(|sample| Some(sample.estimated?.unavailability))));
        let low = scale.at(sum.low).min(scale.at(sum.high));
        let high = scale.at(sum.low).max(scale.at(sum.high));

        let verdict = rule.verdict(low, high);
        let reason = match verdict {
            Verdict::Inconclusive if 2.0 * sum.unseen > sum.high - sum.value => MOSTLY_UNSEEN,
            Verdict::Inconclusive => NEAR_LIMIT,
            _ => "",
        };
        check = Check {
            value: Some(scale.at(sum.value)),
            low: Some(low),
            high: Some(high),
            verdict,
            reason: reason.to_owned(),
            ..check
        };
    }

    AssessedCheck {
        id: CheckId::Expect(index),
        margin: check.value.and_then(|value| rule.margin(value)),
        check,
        name,
        window: None,
        // The estimator has already sampled for as long as the check was open.
        is_certain: true,
        expects_harm: rule.expects_harm,
        misses: 0,
        example: None,
        is_final_failure: false,
    }
}
