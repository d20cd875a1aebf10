//! The goals that a search tries to violate, and how close a run came to violating them.
//!
//! Goals are ordinary `expect` entries, so `gameday run` judges a finding as the search did. To compare goals with
//! different units, each has an allowance, like the error budget of an SLO: 99.8% uses twice the allowance of "above
//! 99.9%".

use models::component::{Component, SideEffect};
use models::reading::{self, Reading};
use scenarios::schema::{Bound, During, Expect, LIMIT_DEFAULT, Scenario};
use scenarios::text::closest;
use sim_core::SimDuration;
use sim_core::figure::Better;
use sim_core::metric;
use sim_core::results::{Check, Verdict};

/// A goal is clearly missed at this multiple of its allowance.
const CLEARLY: f64 = 1.2;
/// The accepted spellings of the recovery goal, which a duration follows. The first is displayed.
const RECOVERS: [&str; 2] = ["recovers within", "good again within"];
/// The percentage of good requests at which a system has recovered.
const GOOD_AGAIN: &str = "99%";
/// The safety goals: the forbidden side effect, its accepted spellings (the first is displayed), and what it requires.
const NAMED: [(SideEffect, [&str; 2], &str); 3] = [
    (SideEffect::DoneAgain, ["no duplicate operations", "nobody charged twice"], "a Ledger"),
    (SideEffect::Lost, ["no lost writes", "no acknowledged write lost"], "a Database, a Store or a writable Cache"),
    (SideEffect::Stale, ["read your writes", "own writes read"], "a Database or a Store"),
];

/// Where a goal comes from.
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
}

/// A condition that must hold under any fault schedule.
#[derive(Clone, Debug, PartialEq)]
pub struct Goal {
    kind: Kind,
    /// `None` for the guarantees of Raft, which every run checks.
    pub(crate) expect: Option<Expect>,
}

/// The result of a goal in one replication.
#[derive(Clone, Debug, PartialEq)]
pub struct Measured {
    /// The value of the goal's metric. NaN if nothing was observed.
    pub value: f64,
    /// The unit of the metric.
    pub unit: String,
    /// The fraction of the goal's allowance that was used. At 1 or more, the goal is missed.
    pub used: f64,
    /// Whether this run alone fails the check.
    pub(crate) fails: bool,
}

impl Measured {
    pub(crate) fn is_kept(&self) -> bool {
        self.used < 1.0
    }

    /// Whether the goal was missed by enough to count as a finding.
    pub fn is_clearly_missed(&self) -> bool {
        self.used >= CLEARLY
    }
}

/// What a reading counts, if it is something that must never happen.
pub(crate) fn counted(reading: &Reading) -> Option<SideEffect> {
    match (reading.kind, reading.name, reading.better) {
        (reading::Kind::Loss(_), ..) => Some(SideEffect::Lost),
        (_, metric::DONE_AGAIN, _) => Some(SideEffect::DoneAgain),
        (_, metric::STALE, Better::Lower) => Some(SideEffect::Stale),
        _ => None,
    }
}

impl Goal {
    pub(crate) fn of(expect: Expect) -> Goal {
        Goal { kind: Kind::Limit, expect: Some(expect) }
    }

    /// That of all members who agree by Raft, if there are any.
    pub(crate) fn promises(scenario: &Scenario) -> Option<Goal> {
        let has_store = scenario.components.values().any(|component| matches!(component, Component::Store(_)));
        has_store.then_some(Goal { kind: Kind::Consistency, expect: None })
    }

    /// For a scenario that expects nothing: the named goals that fit it, and that it recovers.
    pub(crate) fn usual(scenario: &Scenario) -> Vec<Goal> {
        let within = SimDuration::from_secs(((scenario.duration / 5).as_secs_f64() as u64).clamp(1, 300));
        let named = NAMED.iter().flat_map(|(effect, ..)| Goal::never(scenario, *effect));
        named.chain(Goal::recovers(scenario, within)).collect()
    }

    /// Parses "p99 < 250ms", "recovers within 5min" or the name of a safety goal. Each may expand to several goals.
    pub(crate) fn parse(text: &str, scenario: &Scenario) -> Result<Vec<Goal>, String> {
        let text = text.trim();
        if let Some((effect, _, needs)) = NAMED.iter().find(|(_, spellings, _)| spellings.contains(&text)) {
            let goals = Goal::never(scenario, *effect);
            let is_promised = *effect == SideEffect::Lost && Goal::promises(scenario).is_some();
            return match goals.is_empty() && !is_promised {
                true => Err(format!("the goal {text:?} requires {needs} in `components`")),
                false => Ok(goals),
            };
        }
        if let Some(span) = RECOVERS.iter().find_map(|spelling| text.strip_prefix(spelling)) {
            let span = span.trim_end_matches("after the last fault").trim();
            let spoken = [(" minutes", "min"), (" minute", "min"), (" seconds", "s")];
            let span = spoken.iter().fold(span.to_owned(), |span, (word, unit)| span.replace(word, unit));
            return Ok(Goal::recovers(scenario, span.parse()?));
        }
        let Some(at) = text.find(['<', '>']) else {
            let names = NAMED.map(|(_, [name, _], _)| name);
            return Err(match closest(text, NAMED.iter().flat_map(|(_, spellings, _)| *spellings)) {
                Some(near) => format!("unknown goal {text:?}: did you mean {near:?}?"),
                None => format!(
                    "unknown goal {text:?}: write a limit such as \"p99 < 250ms\", \"{} 5min\" or one of {names:?}",
                    RECOVERS[0]
                ),
            });
        };
        if text[at + 1..].starts_with('=') {
            return Err(format!("invalid goal {text:?}: the comparison must be < or >"));
        }
        let limit = Some(Bound(text[at + 1..].trim().to_owned()));
        let (below, above) = if text[at..].starts_with('<') { (limit, None) } else { (None, limit) };
        Ok(vec![Goal::of(Expect { metric: Some(text[..at].trim().to_owned()), below, above, ..Expect::default() })])
    }

    fn never(scenario: &Scenario, deed: SideEffect) -> Vec<Goal> {
        let metrics = scenario.components.keys().flat_map(|component| {
            let readings = scenario.readings(component).filter(|reading| counted(reading) == Some(deed));
            readings.map(move |reading| format!("{component}.{}", reading.name))
        });
        let none = |metric| Expect { metric: Some(metric), below: Some(Bound("1".to_owned())), ..Expect::default() };
        metrics.map(|metric| Goal { kind: Kind::Never(deed), expect: Some(none(metric)) }).collect()
    }

    fn recovers(scenario: &Scenario, within: SimDuration) -> Vec<Goal> {
        let objective = |workload: &String| Expect {
            slo: Some(workload.clone()),
            good: GOOD_AGAIN.parse().ok(),
            within: Some(scenario.limit(workload).unwrap_or(LIMIT_DEFAULT)),
            during: During::Recovered(within),
            ..Expect::default()
        };
        let goal = |expect| Goal { kind: Kind::Recovers(within), expect: Some(expect) };
        scenario.workloads.keys().map(objective).map(goal).collect()
    }

    /// Whether it is about what must not happen even once.
    pub(crate) fn is_never(&self) -> bool {
        self.expect.as_ref().is_none_or(|expect| expect.below.as_ref().is_some_and(|limit| limit.0 == "1"))
    }

    /// For a quantile of latency: that so many are answered at all. Who gets no answer is in no latency.
    pub(crate) fn answered(&self) -> Option<Goal> {
        let Expect { metric, during, .. } = self.expect.as_ref().filter(|expect| expect.below.is_some())?;
        [("p50", "50%"), ("p95", "95%"), ("p99", "99%"), ("p999", "99.9%")].into_iter().find_map(|(quantile, share)| {
            let of = metric.as_ref()?.strip_suffix(quantile)?;
            let whose = if of.is_empty() { of } else { of.strip_suffix("latency.")? };
            let (metric, above) = (Some(format!("{whose}ok_share")), Some(Bound(share.to_owned())));
            Some(Goal::of(Expect { metric, above, during: *during, ..Expect::default() }))
        })
    }

    /// The displayed name of the goal, unless it is a plain limit.
    fn name(&self) -> Option<String> {
        match self.kind {
            Kind::Limit => None,
            Kind::Never(effect) => NAMED.iter().find(|named| named.0 == effect).map(|named| named.1[0].to_owned()),
            Kind::Recovers(within) => Some(format!("{} {within}", RECOVERS[0])),
            Kind::Consistency => Some("stores keep their consistency guarantees".to_owned()),
        }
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

    /// What its figure stays above, and below.
    fn limits(&self, unit: &str) -> (Option<f64>, Option<f64>) {
        let Some(expect) = &self.expect else { return (None, Some(1.0)) };
        let read = |limit: &Option<Bound>| limit.as_ref().and_then(|limit| limit.in_unit(unit).ok());
        (expect.good.map(|good| 100.0 * good.fraction()).or(read(&expect.above)), read(&expect.below))
    }

    /// How much of its allowance `value` is.
    pub(crate) fn used(&self, value: f64, unit: &str) -> f64 {
        let (above, below) = self.limits(unit);
        let above = above.map(|limit| if unit == "%" { (100.0 - value) / (100.0 - limit) } else { limit / value });
        // Of what is counted, "below 1" means never: once is clearly too often.
        let below = below.map(|limit| if limit == 1.0 && value == 1.0 { CLEARLY } else { value / limit });
        // What was not observed, and nothing of no allowance, are no numbers and use none.
        above.into_iter().chain(below).fold(0.0, f64::max)
    }

    pub(crate) fn measured(&self, check: &Check) -> Measured {
        let (value, unit) = (check.value.unwrap_or(f64::NAN), check.unit.clone());
        let fails = check.verdict == Verdict::Fail;
        Measured { value, used: self.used(value, &unit).max(f64::from(fails)), unit, fails }
    }

    /// For a goal that is missed without any fault: the one that allows twice that, if there is such a one.
    pub(crate) fn eased(&self, Measured { value, unit, .. }: &Measured) -> Option<Goal> {
        let mut expect = self.expect.clone()?;
        let round = |value: f64| format!("{value:.1e}").parse::<f64>().unwrap_or(value);
        let is_too_low = self.limits(unit).0.is_some_and(|above| *value <= above);
        let limit = match (is_too_low, unit.as_str()) {
            (true, "%") => ((100.0 - round(2.0 * (100.0 - value))) * 1e6).round() / 1e6,
            (true, _) => round(value / 2.0),
            (false, _) => round(2.0 * value),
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
        Some(Goal::of(expect))
    }
}

/// An expectation as people write it in a file.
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
    fn both_spellings_name_the_same_goals() {
        let text = r#"Scenario(
            name: "goals", duration: "1min",
            components: { "rows": Database(), "money": Ledger() },
            services: { "db": (endpoints: {
                "pay": [Use(of: "rows", to: "write"), Use(of: "money", steps: [Work("1ms")])],
            }) },
            workloads: { "users": (to: "db/pay", rate: "1/s", keys: Uniform(keys: 10)) },
        )"#;
        let scenario = Scenario::from_source(&scenarios::text::Source::new("", text)).unwrap();
        let recovers = RECOVERS.map(|spelling| format!("{spelling} 10s"));
        for [new, old] in NAMED.map(|(_, spellings, _)| spellings.map(str::to_owned)).into_iter().chain([recovers]) {
            let goals = Goal::parse(&old, &scenario).unwrap();
            assert!(goals[0].words().starts_with(&new), "{goals:?}");
            assert_eq!(Goal::parse(&new, &scenario), Ok(goals));
        }
    }
}
