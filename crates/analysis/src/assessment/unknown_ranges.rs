//! Tests whether a verdict holds across the ranges of a scenario's unknowns.
//!
//! A replication that passes is repeated with every unknown at its worst, and one that fails with every unknown at its
//! best. The first few run at both ends, except that faster start-ups are not tried if every request succeeds. If the
//! result is the same, no unknown matters. Otherwise the first replication tries the unknowns one at a time, and
//! bisects the range of the first that changes the result.

use std::sync::atomic::{AtomicU64, Ordering};

use gameday_loader::inputs::Inputs;
use gameday_loader::schema::{Scenario, Unknown, UnknownRange};
use gameday_loader::unknown_values::assume;
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use sim_core::condition::{Condition, ConditionKind};
use sim_core::metric::{ERROR_RATE, LATENCY_P50, LATENCY_P99, OK_SHARE};
use sim_core::results::{MetricRange, Verdict};

use super::range_search::{Influence, influence};
use super::{AssessedCheck, Assessment, Evidence, assess_estimates};

/// The metrics of the whole run whose range across the unknowns is reported.
pub(super) const HEADLINE: [&str; 3] = [OK_SHARE, LATENCY_P50, LATENCY_P99];
/// This many replications run at both ends, for those ranges.
const AT_BOTH_ENDS: u32 = 3;

/// Simulates the current replication of a scenario. Returns `None` if it was stopped.
pub(crate) type Simulate<'a> = &'a (dyn Fn(&Scenario, &Inputs) -> Option<Evidence> + Sync);

/// One end of the range of an unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum End {
    /// The most favourable value.
    Best,
    /// The least favourable value.
    Worst,
}

impl End {
    /// The value of `range` at this end.
    pub fn value(self, range: &UnknownRange) -> String {
        let mut values = range.values();
        values.swap_remove(if self == End::Best { 0 } else { values.len() - 1 })
    }
}

/// What one replication shows about the unknowns.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct RangeEvidence {
    /// The replication at the ends that could change its result.
    ends: Vec<(End, Evidence)>,
    /// The condition to report if the verdict changes.
    condition: Condition,
    /// Whether `condition` has a break-even value.
    is_specific: bool,
}

impl Evidence {
    /// Adds the evidence of the same replication at the ends of the scenario's unknowns. Returns `None` if a run was
    /// stopped. With `has_idle_thread`, both ends run at once. `worst` is the result of [`at_worst`], if it is known.
    pub(crate) fn with_ranges(
        mut self,
        (scenario, inputs): (&Scenario, &Inputs),
        replication: u32,
        simulate: Simulate<'_>,
        has_idle_thread: bool,
        worst: Option<&Evidence>,
    ) -> Option<Evidence> {
        let unknowns = inputs.open_unknowns(scenario);
        if unknowns.is_empty() || self.incomplete.is_some() {
            return Some(self);
        }
        let estimate = assess_estimates(&[&self]);
        if !estimate.has_criteria() && scenario.unknowns.is_empty() {
            return Some(self);
        }
        let work = AtomicU64::new(worst.map_or(0, |evidence| evidence.work));
        let simulate = &|scenario: &Scenario, inputs: &Inputs| {
            simulate(scenario, inputs).inspect(|evidence| _ = work.fetch_add(evidence.work, Ordering::Relaxed))
        };
        let explorer = Explorer { scenario, inputs, unknowns, simulate };
        // A user may have mistaken which end of a setting is worse.
        let has_setting = explorer.unknowns.iter().any(|(_, own)| matches!(own.range, UnknownRange::Setting { .. }));
        let needs_both = has_setting || replication < AT_BOTH_ENDS;
        let [ok_share, ..] = self.headline;
        let only_startups =
            explorer.unknowns.iter().all(|(_, own)| matches!(own.range, UnknownRange::StartupTime { .. }));
        let ends = match system_verdict(&estimate) {
            Verdict::Pass if !needs_both || ok_share == Some(100.0) && only_startups => &[End::Worst][..],
            Verdict::Fail if !needs_both && estimate.is_certain() => &[End::Best],
            _ => &[End::Worst, End::Best],
        };
        let at_end = |end: &End| match (end, worst) {
            (End::Worst, Some(known)) => Some((*end, known.clone())),
            _ => Some((*end, explorer.at_end(*end)?)),
        };
        let ends: Option<Vec<_>> = match has_idle_thread {
            true => ends.par_iter().map(at_end).collect(),
            false => ends.iter().map(at_end).collect(),
        };
        let mut ranges = RangeEvidence { ends: ends?, condition: explorer.joint(), is_specific: false };
        let holds = estimate.is_acceptable();
        let changes = |(end, own): &(End, Evidence)| (*end == End::Worst) == holds && is_acceptable(own) != holds;
        if replication == 0
            && ranges.ends.iter().any(changes)
            && let Some(condition) = explorer.deciding_unknown(holds)?
        {
            (ranges.condition, ranges.is_specific) = (condition, true);
        }
        self.work += work.load(Ordering::Relaxed);
        self.ranges = Some(Box::new(ranges));
        Some(self)
    }
}

/// Simulates a replication with all unknowns at their worst, if [`Evidence::with_ranges`] needs that whatever the
/// estimates show. An idle thread can then do it in advance.
pub(crate) fn at_worst(
    (scenario, inputs): (&Scenario, &Inputs),
    replication: u32,
    simulate: Simulate<'_>,
) -> Option<Evidence> {
    let unknowns = inputs.open_unknowns(scenario);
    let is_needed = !unknowns.is_empty() && replication < AT_BOTH_ENDS && !scenario.expect.is_empty();
    is_needed.then(|| Explorer { scenario, inputs, unknowns, simulate }.at_end(End::Worst))?
}

fn is_acceptable(evidence: &Evidence) -> bool {
    assess_estimates(&[evidence]).is_acceptable()
}

/// The verdict without the conditions that concern the scenario, which are the same across the ranges.
fn system_verdict(assessment: &Assessment) -> Verdict {
    let checks = assessment.checks.iter().map(|own| own.check.verdict);
    checks.chain(assessment.objections().map(|(own, ..)| own.verdict)).fold(Verdict::Pass, Verdict::worse)
}

struct Explorer<'a> {
    scenario: &'a Scenario,
    inputs: &'a Inputs,
    unknowns: Vec<(&'a String, &'a Unknown)>,
    simulate: Simulate<'a>,
}

impl Explorer<'_> {
    fn at(&self, values: &[(&UnknownRange, &str)]) -> Option<Evidence> {
        match assume(self.scenario, self.inputs, values) {
            Ok((scenario, inputs)) => (self.simulate)(&scenario, &inputs),
            Err(reason) => Some(Evidence::incomplete(reason)),
        }
    }

    fn at_end(&self, end: End) -> Option<Evidence> {
        let values = Vec::from_iter(self.unknowns.iter().map(|(_, own)| (&own.range, end.value(&own.range))));
        self.at(&Vec::from_iter(values.iter().map(|(range, value)| (*range, value.as_str()))))
    }

    /// Finds an unknown that changes the result alone, and the last value at which the checks hold. `holds` is the
    /// result with the estimates.
    #[expect(clippy::option_option, reason = "the outer one is for a run that was stopped")]
    fn deciding_unknown(&self, holds: bool) -> Option<Option<Condition>> {
        for (name, unknown) in &self.unknowns {
            let (range, values) = (&unknown.range, unknown.range.values());
            let holds_at = |index: usize| Some(is_acceptable(&self.at(&[(range, &values[index])])?));
            let last = values.len() - 1;
            // The search starts from the end at which the result should be that of the estimates.
            let changes = |step: usize| match step == last && self.unknowns.len() == 1 {
                true => Ok(Some(true)),
                false => holds_at(if holds { step } else { last - step }).map(|found| Some(found != holds)).ok_or(()),
            };
            let Influence::ChangesAfter(step) = influence(last, changes).ok()? else { continue };

            let good = if holds { step } else { last - step - 1 };
            let worst = &values[last];
            let message = match good == 0 && holds && !holds_at(good)? {
                true => format!("the checks hold with the estimate of {}, but not in its range", range.subject()),
                false => format!(
                    "the checks hold if {} is {} {}, and it may be {worst}",
                    range.subject(),
                    range.limit_words(),
                    values[good]
                ),
            };
            return Some(Some(condition(name, unknown, message)));
        }
        Some(None)
    }

    /// The condition for a verdict that changes, if no single unknown is known to change it.
    fn joint(&self) -> Condition {
        let describe = |(_, own): &(&String, &Unknown)| {
            let [best, worst] = [End::Best, End::Worst].map(|end| end.value(&own.range));
            format!("{} ({best} to {worst})", own.range.subject())
        };
        let all = Vec::from_iter(self.unknowns.iter().map(describe)).join(" and ");
        let (name, first) = self.unknowns[0];
        condition(name, first, format!("whether the checks hold depends on {all}"))
    }
}

fn condition(name: &str, unknown: &Unknown, message: String) -> Condition {
    let help = unknown.measure.clone().unwrap_or_else(|| format!("measure it, and narrow `unknowns.{name}`"));
    Condition::new(ConditionKind::Unknown, name, Verdict::Inconclusive, message, help)
}

/// Makes `assessment`, which is that of the estimates, inconclusive if it differs at an end of the ranges.
pub(super) fn widen(assessment: &mut Assessment, replications: &[&Evidence]) {
    let all = || replications.iter().filter_map(|own| own.ranges.as_deref());
    let Some(ranges) = all().find(|own| own.is_specific).or(all().next()) else { return };
    // A replication that was not repeated at an end already has the result that this end leads to.
    let at = |end: End| {
        let repeated = replications.iter().map(|own| {
            let mut ends = own.ranges.iter().flat_map(|ranges| &ranges.ends);
            ends.find(|(found, _)| *found == end).map_or(*own, |(_, evidence)| evidence)
        });
        assess_estimates(&Vec::from_iter(repeated))
    };
    let verdict = system_verdict(assessment);
    let mut ends = vec![at(End::Worst), at(End::Best)];
    // An end that exceeds the simulator's size limit is overloaded, so it does not put a failure in doubt.
    let is_incomplete = |end: &Assessment| end.conditions.iter().any(|own| own.kind == ConditionKind::Incomplete);
    ends.retain(|end| system_verdict(end) != verdict && !(verdict == Verdict::Fail && is_incomplete(end)));
    if verdict == Verdict::Inconclusive {
        ends.retain(|end| end.is_acceptable() != assessment.is_acceptable() && end.is_certain());
    }
    if ends.is_empty() {
        return;
    }
    for check in &mut assessment.checks {
        let others = ends.iter().map(|end| end.checks.iter().find(|own| own.id == check.id));
        let differs = |other: &Option<&AssessedCheck>| other.is_none_or(|own| own.check.verdict != check.check.verdict);
        let others: Vec<_> = others.filter(differs).collect();
        if !others.is_empty() && check.check.verdict != Verdict::Inconclusive {
            // The margin keeps the check as acceptable to a search as its estimate is.
            let side = if check.is_acceptable() { f64::MIN_POSITIVE } else { -1.0 };
            check.margin = Some(check.margin.filter(|margin| margin * side > 0.0).unwrap_or(side));
            check.is_certain &= others.iter().flatten().any(|own| own.is_certain) || others.contains(&None);
            check.check.verdict = Verdict::Inconclusive;
            let undecided = others.iter().flatten().find(|own| own.check.verdict == Verdict::Inconclusive);
            check.check.reason = match undecided.filter(|_| !check.is_certain) {
                Some(own) => format!("at an end of the unknowns, {}", own.check.reason),
                None => "the result changes within the range of an unknown".to_owned(),
            };
        }
    }
    for condition in assessment.conditions.iter_mut().filter(|own| own.verdict == Verdict::Fail) {
        condition.verdict = Verdict::Inconclusive;
    }
    assessment.conditions.insert(0, ranges.condition.clone());
    assessment.verdict = Verdict::Inconclusive;
    assessment.has_final_failure = false;
}

/// The lowest and the highest value of each headline metric in any run, if the scenario has unknowns.
pub(crate) fn metric_ranges(replications: &[&Evidence]) -> Vec<MetricRange> {
    let ends = replications.iter().filter_map(|own| own.ranges.as_deref()).flat_map(|ranges| &ranges.ends);
    let ends = Vec::from_iter(ends.map(|(_, evidence)| evidence));
    let range = |(index, name): (usize, &'static str)| {
        let values = ends.iter().chain(replications).filter_map(|own| own.headline[index]);
        let (low, high) = (values.clone().reduce(f64::min)?, values.reduce(f64::max)?);
        Some(if name == OK_SHARE {
            MetricRange { metric: ERROR_RATE, low: 100.0 - high, high: 100.0 - low }
        } else {
            MetricRange { metric: name, low, high }
        })
    };
    // An end that had to stop has no values, so the range would be too narrow.
    let is_known = !ends.is_empty() && ends.iter().all(|own| own.incomplete.is_none());
    HEADLINE.into_iter().enumerate().filter(|_| is_known).filter_map(range).collect()
}
