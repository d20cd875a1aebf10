//! The goals that a search tries to violate, and how close a run came to violating them.
//!
//! Each goal corresponds to an `expect` entry, so `gameday run` judges a finding as the search did. To compare goals
//! with different units, each has an allowance, like the error budget of an SLO: 99.8% uses twice the allowance of
//! "above 99.9%".

use gameday_loader::schema::{Bound, During, Expect, LIMIT_DEFAULT, Scenario};
use gameday_loader::text::closest;
use models::component::SideEffect;
use models::metric_spec::{self, Reading};
use sim_core::harm::Harm;
use sim_core::metric_value::Better;
use sim_core::results::{Check, Verdict};
use sim_core::{SimDuration, metric};

use crate::incident_goals::{HarmGoal, Incident};

/// A goal counts as clearly missed when a run uses at least this multiple of the goal's allowance (its error budget).
pub(crate) const CLEARLY: f64 = 1.2;
/// The accepted prefixes of a recovery goal, as in "recovers within 5min". Output uses the first.
const RECOVERS: [&str; 2] = ["recovers within", "good again within"];
/// The goal text that expands to one goal for each kind of permanent harm, such as lost writes.
const NO_PERMANENT_HARM: &str = "no permanent harm";
/// The percentage of good requests at which a system has recovered.
const RECOVERED_PERCENT: &str = "99%";
/// The safety goals, as (forbidden side effect, accepted names of the goal, components that the scenario needs for it).
/// Output uses the first name.
const NAMED: [(SideEffect, [&str; 2], &str); 3] = [
    (SideEffect::DoneAgain, ["no duplicate operations", "nobody charged twice"], "a Ledger"),
    (SideEffect::Lost, ["no lost writes", "no acknowledged write lost"], "a Database, a Store or a writable Cache"),
    (SideEffect::Stale, ["read your writes", "own writes read"], "a Database or a Store"),
];
/// The default time allowed for recovery is the run's duration, excluding the warm-up, divided by this value.
const RECOVERY_DIVISOR: u64 = 5;
/// The default recovery time is at most this many seconds.
const RECOVERY_MAX_S: u64 = 300;
/// A goal that is missed even without faults is relaxed to allow a result this many times as bad as the fault-free
/// result.
const RELAXED_FACTOR: f64 = 2.0;

/// Why the text of a goal is invalid.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum GoalError {
    #[error("the goal {goal:?} requires {needs} in `components`")]
    MissingComponent { goal: String, needs: &'static str },
    /// The message of the duration parser.
    #[error("{0}")]
    Duration(String),
    #[error("unknown goal {goal:?}: did you mean {near:?}?")]
    Misspelled { goal: String, near: String },
    #[error(
        "unknown goal {goal:?}: write a limit such as \"p99 < 250ms\", \"{} 5min\" or one of {names:?}",
        RECOVERS[0]
    )]
    Unknown { goal: String, names: Vec<&'static str> },
    #[error("invalid goal {goal:?}: the comparison must be < or >")]
    Comparison { goal: String },
}

/// What a goal requires.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    /// A limit on a metric, or an SLO.
    Limit,
    /// A side effect that must never happen.
    Never(SideEffect),
    /// Recovery within this time after the last fault.
    Recovers(SimDuration),
    /// The consistency guarantees of stores.
    Consistency,
    /// The scenario's steady states.
    SteadyStates,
    /// A goal for one kind of harm: it must not occur if it is permanent, and otherwise it must end in time.
    Harm(HarmGoal),
}

/// A condition that must hold under any fault schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct Goal {
    kind: Kind,
    /// The `expect` entry that checks this goal. `None` for goals on harm, steady states or Raft's guarantees, which every run
    /// reports without a check.
    pub(crate) expect: Option<Expect>,
}

/// The result of a goal in one replication.
#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    /// The value of the goal's metric. NaN if nothing was observed.
    pub value: f64,
    /// The unit of the metric.
    pub unit: String,
    /// The fraction of the goal's allowance (its error budget) that was used. At 1 or more, the goal is missed.
    pub used: f64,
    /// Whether this run alone fails the check.
    pub(crate) fails: bool,
    /// Whether the goal requires recovery and an incident was still going on at the end of the run.
    pub(crate) is_ongoing: bool,
}

impl Measured {
    /// Builds the result of a goal that allows zero occurrences, given that there were `count`.
    pub(crate) fn count(count: u64, unit: &str) -> Measured {
        let value = count as f64;
        let used = if count == 1 { CLEARLY } else { value };
        Measured { value, unit: unit.to_owned(), used, fails: count > 0, is_ongoing: false }
    }

    /// Whether the system had not recovered by the end of the run. The recovery time is then only a lower bound.
    pub fn is_unrecovered(&self) -> bool {
        self.is_ongoing
    }

    pub(crate) fn is_met(&self) -> bool {
        self.used < 1.0
    }

    /// Whether the goal was missed by enough to count as a finding.
    pub fn is_clearly_missed(&self) -> bool {
        self.used >= CLEARLY
    }
}

/// The forbidden side effect that a metric counts, if any.
pub(crate) fn counted(reading: &Reading) -> Option<SideEffect> {
    match (reading.kind, reading.name, reading.better) {
        (metric_spec::Kind::Loss(_), ..) => Some(SideEffect::Lost),
        (_, metric::DONE_AGAIN, _) => Some(SideEffect::DoneAgain),
        (_, metric::STALE, Better::Lower) => Some(SideEffect::Stale),
        _ => None,
    }
}

impl Goal {
    pub(crate) fn from_expect(expect: Expect) -> Goal {
        Goal { kind: Kind::Limit, expect: Some(expect) }
    }

    fn from_harm(goal: HarmGoal) -> Goal {
        Goal { kind: Kind::Harm(goal), expect: None }
    }

    /// The consistency guarantees of the scenario's stores, if it has any.
    pub(crate) fn store_guarantees(scenario: &Scenario) -> Option<Goal> {
        let has_store =
            scenario.components.values().any(|component| component.properties().checks_consistency.is_some());
        has_store.then_some(Goal { kind: Kind::Consistency, expect: None })
    }

    /// The default goals: the scenario's own checks and steady states, no permanent harm, and recovery from all other harm.
    pub(crate) fn defaults(scenario: &Scenario) -> Vec<Goal> {
        // Skip checks on the period before the faults, which no fault can affect.
        let own = scenario.expect.iter().filter(|expect| expect.during != During::BeforeFaults);
        let mut goals: Vec<Goal> = own.cloned().map(Goal::from_expect).collect();
        let measured = scenario.duration.saturating_sub(scenario.warm_up);
        let default =
            SimDuration::from_secs(((measured / RECOVERY_DIVISOR).as_secs_f64() as u64).clamp(1, RECOVERY_MAX_S));
        let within = goals.iter().filter_map(Goal::recovery_time).max().unwrap_or(default);
        if goals.is_empty() {
            goals.extend(Goal::never(scenario, SideEffect::Stale));
            // Pass no default latency threshold: adding one would change which requests count towards an incident.
            goals.extend(Goal::succeeds_again(scenario, within, None));
        }
        // Add no default goal for a kind of harm that the scenario already checks: that check says how much is
        // acceptable.
        let harm = HarmGoal::permanent().chain(HarmGoal::recovery(within));
        let unchecked: Vec<HarmGoal> =
            harm.filter(|candidate| !goals.iter().any(|goal| goal.checks(candidate.harm))).collect();
        goals.extend(unchecked.into_iter().map(Goal::from_harm));
        goals.extend((!scenario.steady_state.is_empty()).then_some(Goal { kind: Kind::SteadyStates, expect: None }));
        goals
    }

    /// Parses "p99 < 250ms", "recovers within 5min" or the name of a safety goal. Each may expand to several goals.
    pub(crate) fn parse(text: &str, scenario: &Scenario) -> Result<Vec<Goal>, GoalError> {
        let text = text.trim();
        if text == NO_PERMANENT_HARM {
            return Ok(HarmGoal::permanent().map(Goal::from_harm).collect());
        }
        if let Some((effect, _, needs)) = NAMED.iter().find(|(_, spellings, _)| spellings.contains(&text)) {
            let goals = Goal::never(scenario, *effect);
            let is_guaranteed = *effect == SideEffect::Lost && Goal::store_guarantees(scenario).is_some();
            return match goals.is_empty() && !is_guaranteed {
                true => Err(GoalError::MissingComponent { goal: text.to_owned(), needs }),
                false => Ok(goals),
            };
        }
        if let Some(span) = RECOVERS.iter().find_map(|spelling| text.strip_prefix(spelling)) {
            let span = span.trim_end_matches("after the last fault").trim();
            let spoken = [(" minutes", "min"), (" minute", "min"), (" seconds", "s")];
            let span = spoken.iter().fold(span.to_owned(), |span, (word, unit)| span.replace(word, unit));
            let within = span.parse().map_err(GoalError::Duration)?;
            let harm = HarmGoal::recovery(within).map(Goal::from_harm);
            return Ok(Goal::succeeds_again(scenario, within, Some(LIMIT_DEFAULT)).into_iter().chain(harm).collect());
        }
        let Some(at) = text.find(['<', '>']) else {
            let names: Vec<&str> = NAMED.iter().map(|(_, [name, _], _)| *name).chain([NO_PERMANENT_HARM]).collect();
            let spellings = NAMED.iter().flat_map(|(_, spellings, _)| *spellings).chain([NO_PERMANENT_HARM]);
            return Err(match closest(text, spellings) {
                Some(near) => GoalError::Misspelled { goal: text.to_owned(), near: near.to_owned() },
                None => GoalError::Unknown { goal: text.to_owned(), names },
            });
        };
        if text[at + 1..].starts_with('=') {
            return Err(GoalError::Comparison { goal: text.to_owned() });
        }
        let limit = Some(Bound(text[at + 1..].trim().to_owned()));
        let (below, above) = if text[at..].starts_with('<') { (limit, None) } else { (None, limit) };
        Ok(vec![Goal::from_expect(Expect {
            metric: Some(text[..at].trim().to_owned()),
            below,
            above,
            ..Expect::default()
        })])
    }

    fn never(scenario: &Scenario, effect: SideEffect) -> Vec<Goal> {
        let metrics = scenario.components.keys().flat_map(|component| {
            let readings = scenario.metric_specs(component).filter(|reading| counted(reading) == Some(effect));
            readings.map(move |reading| format!("{component}.{}", reading.name))
        });
        let none = |metric| Expect { metric: Some(metric), below: Some(Bound("1".to_owned())), ..Expect::default() };
        metrics.map(|metric| Goal { kind: Kind::Never(effect), expect: Some(none(metric)) }).collect()
    }

    /// Builds a recovery goal for each workload: an SLO that must hold from `within` after the last fault. `threshold`
    /// is the latency limit to use if the scenario sets none.
    fn succeeds_again(scenario: &Scenario, within: SimDuration, threshold: Option<SimDuration>) -> Vec<Goal> {
        let objective = |workload: &String| Expect {
            slo: Some(workload.clone()),
            good: RECOVERED_PERCENT.parse().ok(),
            within: scenario.limit(workload).or(threshold),
            during: During::Recovered(within),
            ..Expect::default()
        };
        let goal = |expect| Goal { kind: Kind::Recovers(within), expect: Some(expect) };
        scenario.workloads.keys().map(objective).map(goal).collect()
    }

    /// Whether a single occurrence, such as one lost write, violates this goal.
    pub(crate) fn is_never(&self) -> bool {
        match (self.kind, &self.expect) {
            (Kind::Harm(goal), _) => goal.within.is_none(),
            (Kind::SteadyStates, _) => false,
            (_, expect) => {
                expect.as_ref().is_none_or(|expect| expect.below.as_ref().is_some_and(|limit| limit.0 == "1"))
            }
        }
    }

    /// For a recovery goal, the time allowed for recovery after the last fault.
    pub(crate) fn recovery_time(&self) -> Option<SimDuration> {
        match (self.kind, self.expect.as_ref().map(|expect| expect.during)) {
            (Kind::Harm(goal), _) => goal.within,
            (_, Some(During::Recovered(within))) => Some(within),
            _ => None,
        }
    }

    /// Whether the goal can still be met if every request fails while a fault is active.
    pub(crate) fn tolerates_outage(&self) -> bool {
        !matches!(self.kind, Kind::Limit | Kind::SteadyStates)
            || self.recovery_time().is_some()
            || self.harm().is_some_and(Harm::is_permanent)
    }

    pub(crate) fn is_of_steady_states(&self) -> bool {
        self.kind == Kind::SteadyStates
    }

    pub(crate) fn harm_goal(&self) -> Option<HarmGoal> {
        if let Kind::Harm(goal) = self.kind { Some(goal) } else { None }
    }

    /// Whether this goal's `expect` entry checks the metric that measures `harm`.
    fn checks(&self, harm: Harm) -> bool {
        let metric = self.expect.as_ref().and_then(|expect| expect.metric.as_ref());
        metric.is_some_and(|metric| metric.ends_with(harm.metric()))
    }

    /// The kind of harm, such as lost writes, that this goal guards against, if any.
    pub(crate) fn harm(&self) -> Option<Harm> {
        match self.kind {
            Kind::Harm(goal) => Some(goal.harm),
            Kind::Never(SideEffect::DoneAgain) => Some(Harm::RepeatedOperations),
            Kind::Never(SideEffect::Lost) => Some(Harm::LostWrites),
            Kind::Never(SideEffect::Stale) => Some(Harm::StaleReads),
            _ if self.expect.as_ref().is_some_and(|expect| expect.slo.is_some()) => Some(Harm::Requests),
            _ => Harm::ALL.iter().copied().find(|harm| self.checks(*harm)),
        }
    }

    /// Adjusts a recovery goal for the incidents of the fault-free run (`baseline`), so that injected faults are not
    /// blamed for them.
    pub(crate) fn excuse(&mut self, baseline: &[Incident]) {
        if let Kind::Harm(goal) = &mut self.kind {
            goal.excuse(baseline);
        }
    }

    /// Derives a success-rate goal from a latency percentile goal: a limit on p99 requires 99% of requests to succeed.
    /// This is needed because percentiles omit failed requests.
    pub(crate) fn success_goal(&self) -> Option<Goal> {
        let Expect { metric, during, .. } = self.expect.as_ref().filter(|expect| expect.below.is_some())?;
        [("p50", "50%"), ("p95", "95%"), ("p99", "99%"), ("p999", "99.9%")].into_iter().find_map(|(quantile, share)| {
            let of = metric.as_ref()?.strip_suffix(quantile)?;
            let subject = if of.is_empty() { of } else { of.strip_suffix("latency.")? };
            let metric = Some(format!("{subject}ok_share"));
            let above = Some(Bound(share.to_owned()));
            Some(Goal::from_expect(Expect { metric, above, during: *during, ..Expect::default() }))
        })
    }

    /// The displayed name of the goal, unless it is a plain limit.
    fn name(&self) -> Option<String> {
        match self.kind {
            Kind::Limit => None,
            Kind::Never(effect) => NAMED.iter().find(|named| named.0 == effect).map(|named| named.1[0].to_owned()),
            Kind::Recovers(within) => Some(format!("{} {within}", RECOVERS[0])),
            Kind::Consistency => Some("stores keep their consistency guarantees".to_owned()),
            Kind::SteadyStates => Some("the steady states hold".to_owned()),
            Kind::Harm(goal) => Some(Goal::describe_harm(goal.within, &[goal.harm])),
        }
    }

    fn describe_harm(within: Option<SimDuration>, kinds: &[Harm]) -> String {
        let name = within.map_or(NO_PERMANENT_HARM.to_owned(), |within| format!("{} {within}", RECOVERS[0]));
        format!("{name} ({})", kinds.iter().map(|harm| harm.label()).collect::<Vec<_>>().join(", "))
    }

    /// Returns the [descriptions](Self::words) of `goals`. Goals that differ only in their kind of harm share one
    /// description.
    pub fn summary(goals: &[Goal]) -> Vec<String> {
        let limit = |goal: &Goal| goal.harm_goal().map(|goal| goal.within);
        let describe = |group: &[Goal]| match limit(&group[0]) {
            Some(within) => Goal::describe_harm(within, &group.iter().filter_map(Goal::harm).collect::<Vec<_>>()),
            None => group[0].words(),
        };
        goals.chunk_by(|a, b| limit(a).is_some() && limit(a) == limit(b)).map(describe).collect()
    }

    /// A description for users: "no duplicate operations (money.done_again < 1)".
    pub fn words(&self) -> String {
        let Some(expect) = &self.expect else { return self.name().unwrap_or_default() };
        let parts = [
            expect.metric.clone(),
            expect.above.as_ref().map(|limit| format!("> {}", limit.0)),
            expect.below.as_ref().map(|limit| format!("< {}", limit.0)),
            expect
                .slo
                .as_ref()
                .zip(expect.good)
                .map(|(workload, good)| format!("{good} of requests from {workload} succeed")),
            expect.within.map(|within| format!("within {within}")),
        ];
        let limit = parts.into_iter().flatten().collect::<Vec<_>>().join(" ");
        match (self.name(), expect.during) {
            (Some(name), _) => format!("{name} ({limit})"),
            (None, During::Whole) => limit,
            (None, during) => format!("{limit}, {during}"),
        }
    }

    /// The lower and the upper limit of the goal's metric.
    fn limits(&self, unit: &str) -> (Option<f64>, Option<f64>) {
        let Some(expect) = &self.expect else { return (None, Some(1.0)) };
        let read = |limit: &Option<Bound>| limit.as_ref().and_then(|limit| limit.in_unit(unit).ok());
        (expect.good.map(|good| 100.0 * good.fraction()).or(read(&expect.above)), read(&expect.below))
    }

    /// The fraction of the goal's allowance (its error budget) that `value` uses.
    pub(crate) fn used(&self, value: f64, unit: &str) -> f64 {
        let (above, below) = self.limits(unit);
        let above = above.map(|limit| if unit == "%" { (100.0 - value) / (100.0 - limit) } else { limit / value });
        // For a count, "below 1" means never, so one occurrence is a clear violation.
        let below = below.map(|limit| if limit == 1.0 && value == 1.0 { CLEARLY } else { value / limit });
        // `max` ignores NaN, which comes from a metric without data or from 0 / 0.
        above.into_iter().chain(below).fold(0.0, f64::max)
    }

    pub(crate) fn measured(&self, check: &Check) -> Measured {
        let value = check.value.unwrap_or(f64::NAN);
        let unit = check.unit.clone();
        let fails = check.verdict == Verdict::Fail;
        Measured { value, used: self.used(value, &unit).max(f64::from(fails)), unit, fails, is_ongoing: false }
    }

    /// Relaxes a goal that is missed even without faults, to allow twice as bad a result as was measured. Returns
    /// `None` if no such limit is possible.
    pub(crate) fn relaxed(&self, Measured { value, unit, .. }: &Measured) -> Option<Goal> {
        let mut expect = self.expect.clone()?;
        let round = |value: f64| format!("{value:.1e}").parse::<f64>().unwrap_or(value);
        let is_too_low = self.limits(unit).0.is_some_and(|above| *value <= above);
        let limit = match (is_too_low, unit.as_str()) {
            (true, "%") => ((100.0 - round(RELAXED_FACTOR * (100.0 - value))) * 1e6).round() / 1e6,
            (true, _) => round(value / RELAXED_FACTOR),
            (false, _) => round(RELAXED_FACTOR * value),
        };
        let text = match unit.as_str() {
            _ if !limit.is_finite() || limit <= 0.0 || (unit == "%" && limit >= 100.0) => return None,
            "%" | "ms" | "s" => format!("{limit}{unit}"),
            "1/s" => format!("{limit}/s"),
            _ => limit.to_string(),
        };
        match (expect.good, is_too_low) {
            (Some(_), _) => expect.good = Some(text.parse().ok()?),
            (None, true) => expect.above = Some(Bound(text)),
            (None, false) => expect.below = Some(Bound(text)),
        }
        Some(Goal::from_expect(expect))
    }
}

/// Formats an `expect` entry as RON.
pub(crate) fn written(expect: &Expect) -> String {
    let texts = [
        ("metric", expect.metric.clone()),
        ("above", expect.above.clone().map(|limit| limit.0)),
        ("below", expect.below.clone().map(|limit| limit.0)),
        ("slo", expect.slo.clone()),
        ("good", expect.good.map(|good| good.to_string())),
        ("within", expect.within.map(|within| within.to_string())),
    ];
    let during = match expect.during {
        During::Whole => None,
        During::Recovered(within) => Some(format!("during: Recovered(\"{within}\")")),
        During::Between(from, until) => Some(format!("during: Between(\"{from}\", \"{until}\")")),
        plain => Some(format!("during: {plain:?}")),
    };
    let fields = texts.into_iter().filter_map(|(field, text)| Some(format!("{field}: {:?}", text?)));
    format!("({})", fields.chain(during).collect::<Vec<_>>().join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alternative_spellings_of_a_goal_parse_to_the_same_goal() {
        let text = r#"Scenario(
            name: "goals", duration: "1min",
            components: { "rows": Database(), "money": Ledger() },
            services: { "db": (endpoints: {
                "pay": [Use(of: "rows", to: "write"), Use(of: "money", steps: [Work("1ms")])],
            }) },
            workloads: { "users": (to: "db/pay", rate: "1/s", keys: Uniform(keys: 10)) },
        )"#;
        let scenario = Scenario::from_source(&gameday_loader::text::Source::new("", text)).unwrap();
        let recovers = RECOVERS.map(|spelling| format!("{spelling} 10s"));
        for [new, old] in NAMED.map(|(_, spellings, _)| spellings.map(str::to_owned)).into_iter().chain([recovers]) {
            let goals = Goal::parse(&old, &scenario).unwrap();
            assert!(goals[0].words().starts_with(&new), "{goals:?}");
            assert_eq!(Goal::parse(&new, &scenario), Ok(goals));
        }
    }
}
