//! Decides which rules can be evaluated with the series of a simulation, and switches the others off.
//!
//! A selector of a recorded metric, or of `ALERTS`, is followed to the rules that write it.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::SimDuration;

use super::required_history::{History, Timings};
use super::rule_index::Writers;
use super::{Kind, Rule, Rules};
use crate::matcher::{Comparison, Matcher};
use crate::promql::data_availability::{Coverage, Data};
use crate::promql::time_dependence::Timing;
use crate::promql::{Query, Selector};

/// `DEPTH_MAX` limits how many levels of recording rules are followed, and `SELECTORS_MAX` limits the number of cached
/// selectors. A rule that exceeds either limit is reported as only partly evaluable.
pub(super) const DEPTH_MAX: usize = 16;
const SELECTORS_MAX: usize = 200_000;

/// A callback that returns the reason why no simulated series can match a selector, or `None` if one can.
pub type Exported<'a> = &'a dyn Fn(&Selector) -> Option<String>;

/// Whether the simulation has the data to evaluate an alerting rule fully, partly or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evaluability {
    /// The rule has all the data that could make it fire.
    Full,
    /// The alert could fire in production without firing in the simulation: one side of an `or` has no data, a
    /// subexpression never produced a result, some evaluations failed, or the rule depends on the date.
    Partial,
    /// The rule can never fire in the simulation.
    NotEvaluable,
    /// The rule tests for the absence of something that is not simulated, so it never fires.
    NotApplicable,
}

impl Evaluability {
    /// The text used in reports, such as "not evaluable".
    pub const fn label(self) -> &'static str {
        match self {
            Evaluability::Full => "evaluable",
            Evaluability::Partial => "only partly evaluable",
            Evaluability::NotEvaluable => "not evaluable",
            Evaluability::NotApplicable => "not applicable",
        }
    }
}

/// An alerting rule or anomaly detector, and how far it can be evaluated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The name of the alert. Several rules can share a name.
    pub name: String,
    /// The name of the rule's group. Empty for an anomaly detector.
    pub group: String,
    /// The rule's `severity` label, or empty.
    pub severity: String,
    /// The rule's `for` duration.
    pub hold: SimDuration,
    /// Whether the rule can be evaluated fully, partly or not at all.
    pub evaluability: Evaluability,
    /// The reasons why the rule, or part of it, cannot be evaluated.
    pub reasons: Vec<String>,
    /// The rule's alerts, as indices in [`Watch::alerts`](crate::watch::Watch::alerts).
    pub alerts: Vec<usize>,
    /// Whether the rule could fire in the simulation when it would not in production. `reasons` says why.
    pub is_excessive: bool,
    /// How much past data the rule reads.
    pub history: History,
    /// The (label, value) pairs that the rule's selectors require.
    pub selected: Vec<(String, String)>,
    /// A reason why one of the rule's alerts could send a notification in production, although it sent none in the
    /// simulation.
    pub may_notify: Option<String>,
    /// A reason why the rule's notifications could be muted in production.
    pub may_be_muted: Option<String>,
}

impl Status {
    /// Derives a rule's status from the data available to its query (`coverage`) and from its evaluation `errors`.
    pub(crate) fn new(
        name: &str,
        query: &Query,
        coverage: &Coverage,
        errors: Vec<String>,
        alerts: Vec<usize>,
    ) -> Status {
        let evaluability = match coverage.data {
            Data::Absence => Evaluability::NotApplicable,
            Data::Missing | Data::Default => Evaluability::NotEvaluable,
            _ if !errors.is_empty() && alerts.is_empty() => Evaluability::NotEvaluable,
            _ if !errors.is_empty() || coverage.is_partial => Evaluability::Partial,
            _ => Evaluability::Full,
        };
        let reasons = errors.into_iter().chain(coverage.gaps.iter().cloned()).collect();
        let required = query.selectors().into_iter().flat_map(Selector::labels);
        let required = required.filter(|matcher| matcher.comparison == Comparison::Equal);
        Status {
            name: name.to_owned(),
            group: String::new(),
            severity: String::new(),
            hold: SimDuration::ZERO,
            evaluability,
            reasons,
            alerts,
            is_excessive: coverage.is_excessive,
            history: History::default(),
            selected: required.map(|matcher| (matcher.label.clone(), matcher.value.clone())).collect(),
            may_notify: None,
            may_be_muted: None,
        }
    }
}

/// Determines whether a selector has data, either from simulated series or from the rules that write its metric.
pub(crate) struct Resolver<'a> {
    exported: Exported<'a>,
    /// The recording rules, by metric.
    recordings: BTreeMap<&'a str, Writers<'a, ()>>,
    alerts: Writers<'a, ()>,
    known: BTreeMap<String, Coverage>,
    depth: usize,
}

impl<'a> Resolver<'a> {
    pub(crate) fn new(files: &'a [Rules], exported: Exported<'a>) -> Resolver<'a> {
        let mut recordings = BTreeMap::<_, Writers<'_, ()>>::new();
        let mut alerts = Writers::default();
        for rule in files.iter().flat_map(Rules::rules) {
            match rule.kind {
                Kind::Recording => recordings.entry(&*rule.name).or_default().push(rule, ()),
                Kind::Alerting(_) => alerts.push(rule, ()),
            }
        }
        Resolver { exported, recordings, alerts, known: BTreeMap::new(), depth: 0 }
    }

    /// Returns how much of `query` has simulated data, and removes the subexpressions that have none.
    pub(crate) fn restrict(&mut self, query: &mut Query) -> Coverage {
        let coverage = self.query(query, &[]);
        query.prune(&mut |selector| self.selector(selector));
        coverage
    }

    fn query(&mut self, query: &Query, wanted: &[Matcher]) -> Coverage {
        query.coverage(wanted, &mut |selector| self.selector(selector))
    }

    fn selector(&mut self, selector: &Selector) -> Coverage {
        let key = selector.to_string();
        if let Some(known) = self.known.get(&key) {
            return known.clone();
        }
        if self.known.len() >= SELECTORS_MAX {
            let reason = format!("{selector} was not analysed, because the rules have over {SELECTORS_MAX} selectors");
            return Coverage::new(Data::Simulated).uncertain(reason);
        }
        if self.depth >= DEPTH_MAX {
            return Coverage::new(Data::Simulated)
                .uncertain(format!("the rules behind {selector} are nested too deeply"));
        }
        // Insert a provisional entry, which stops the recursion if a rule reads its own series.
        self.known.insert(key.clone(), Coverage::new(Data::Simulated));
        self.depth += 1;
        let alternatives =
            alternatives(selector).into_iter().map(|alternative| self.selector(&alternative)).reduce(Coverage::or);
        let coverage = alternatives.unwrap_or_else(|| match (self.exported)(selector) {
            None if selector.metric().is_some() => Coverage::new(Data::Simulated),
            None => {
                Coverage::new(Data::Simulated).uncertain(format!("{selector} can match metrics that are not simulated"))
            }
            Some(_) if matches!(selector.metric(), Some("ALERTS" | "ALERTS_FOR_STATE")) => self.alerts(selector),
            Some(reason) => self.recorded(selector).unwrap_or_else(|| Coverage::missing(reason)),
        });
        self.depth -= 1;
        self.known.insert(key, coverage.clone());
        coverage
    }

    fn alerts(&mut self, selector: &Selector) -> Coverage {
        let rules = self.alerts.for_selector(selector);
        let coverages = rules.into_iter().map(|(rule, ())| match self.query(&rule.query, &[]) {
            found if found.has_data() => Coverage { data: Data::Simulated, ..found },
            found => Coverage { data: Data::Missing, ..found },
        });
        let mut all = coverages.reduce(Coverage::or);
        all.iter_mut().for_each(|all| all.gaps.truncate(1));
        // Report no data if no alerting rule matches. Anomaly detectors do not count, because they do not write
        // `ALERTS`.
        all.unwrap_or_else(|| Coverage::missing(format!("no alerting rule matches {selector}")))
    }

    /// Checks whether the recording rules for `selector` have simulated data. `None` if no rule records its metric.
    fn recorded(&mut self, selector: &Selector) -> Option<Coverage> {
        let metrics: Vec<_> = match selector.metric() {
            Some(metric) => vec![self.recordings.get_mut(metric)?.for_selector(selector)],
            None => {
                let accepted = self.recordings.iter_mut().filter(|(metric, _)| selector.accepts_metric(metric));
                accepted.map(|(_, writers)| writers.for_selector(selector)).collect()
            }
        };
        let mut found = None::<Coverage>;
        let mut mismatch = None;
        for (rule, ()) in metrics.iter().flatten() {
            let wanted: Vec<Matcher> =
                selector.labels().filter(|matcher| rule.label(&matcher.label).is_none()).cloned().collect();
            let whole = self.query(&rule.query, &[]);
            if whole.data == Data::Simulated && !wanted.is_empty() {
                let selected = self.query(&rule.query, &wanted);
                if selected.data <= Data::Absence {
                    mismatch = Some(selected);
                    continue;
                }
            }
            found = Some(found.into_iter().fold(whole, |whole, found| found.or(whole)));
        }
        let unrecorded = || (!metrics.is_empty()).then(|| Coverage::missing(format!("no rule records {selector}")));
        found.or(mismatch).or_else(unrecorded)
    }
}

/// Splits a selector of the form `{__name__=~"a|b"}` into one selector per metric. Empty for any other selector.
fn alternatives(selector: &Selector) -> Vec<Selector> {
    let is_list = |matcher: &&Matcher| matcher.label == "__name__" && matcher.comparison == Comparison::Like;
    let Some(list) = selector.matchers().iter().find(is_list) else { return Vec::new() };
    let names = list.value.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).unwrap_or(&list.value);
    if !names.chars().all(|c| c.is_ascii_alphanumeric() || "_:|".contains(c)) {
        return Vec::new();
    }
    let names = names.split('|').filter(|name| selector.accepts_metric(name));
    let names = names.filter_map(|name| Matcher::new("__name__", Comparison::Equal, name).ok());
    names.map(|name| Selector::new(std::iter::once(name).chain(selector.labels().cloned()).collect())).collect()
}

/// Marks `coverage` as uncertain if the query depends on the date or the time of day.
pub(crate) fn with_clock(coverage: Coverage, timing: Timing) -> Coverage {
    match timing.clock.filter(|_| coverage.has_data()) {
        Some(function) => coverage.uncertain(format!("{function}() needs the date and time of day, which a run lacks")),
        None => coverage,
    }
}

impl Rules {
    /// Records for each rule whether the simulation supplies the series that it needs, and removes the parts of its
    /// query that have no data.
    pub(crate) fn restrict(&mut self, resolver: &mut Resolver<'_>) {
        for rule in self.groups.iter_mut().flat_map(|group| &mut group.rules) {
            rule.coverage = resolver.restrict(&mut rule.query);
        }
    }

    /// Records the history that each rule needs, and whether it depends on the date.
    pub(crate) fn add_timings(&mut self, timings: &mut Timings<'_>) {
        for group in &mut self.groups {
            for rule in &mut group.rules {
                let timing = timings.query(&rule.query, group.interval, group.query_offset);
                (rule.coverage, rule.history) =
                    (with_clock(rule.coverage.clone(), timing), History::from_timing(timing));
            }
        }
    }

    /// The status of each alerting rule. `first` is the index of this file's first alert among those of all files.
    pub(crate) fn statuses(&self, first: usize, recordings: &Recordings<'_>) -> Vec<Status> {
        let mut statuses = Vec::new();
        for (group, rule) in self.groups.iter().flat_map(|group| group.rules.iter().map(move |rule| (group, rule))) {
            let Kind::Alerting(alerting) = &rule.kind else { continue };
            let inherited = |of: &BTreeMap<&str, String>| -> BTreeSet<String> {
                rule.query.metrics().iter().filter_map(|metric| of.get(metric).cloned()).collect()
            };
            let own = rule.last_error.iter().map(|error| format!("evaluation failed: {error}"));
            let errors = own.chain(inherited(&recordings.failed)).collect();
            let mut coverage = rule.coverage.clone();
            let mut obstacles =
                Vec::from_iter(rule.state.obstacles.blocked().into_iter().chain(inherited(&recordings.blocked)));
            // If the rule never alerted, warn about quantiles that were capped at the highest histogram bucket. If it
            // did alert, the cap did not keep it from reaching its threshold.
            if rule.alerts.is_empty() {
                obstacles.extend(rule.state.obstacles.capped().into_iter().chain(inherited(&recordings.capped)));
            }
            coverage.is_partial |= !obstacles.is_empty();
            // Flag possible false alerts if a resource limit stopped this rule or a recording rule that it reads,
            // because a stopped rule never resolves its alerts.
            coverage.is_excessive |=
                rule.state.usage.exceeded().is_some() || !inherited(&recordings.stopped).is_empty();
            coverage.gaps.extend(obstacles);
            let alerts = rule.alerts.iter().map(|at| first + at).collect();
            statuses.push(Status {
                group: group.name.clone(),
                severity: rule.label("severity").unwrap_or_default().to_owned(),
                hold: alerting.hold,
                history: rule.history,
                ..Status::new(&rule.name, &rule.query, &coverage, errors, alerts)
            });
        }
        statuses
    }
}

/// The recording rules that had evaluation problems, directly or through another rule. Each map goes from the recorded
/// metric's name to the problem.
pub(crate) struct Recordings<'a> {
    failed: BTreeMap<&'a str, String>,
    blocked: BTreeMap<&'a str, String>,
    capped: BTreeMap<&'a str, String>,
    stopped: BTreeMap<&'a str, String>,
}

impl<'a> Recordings<'a> {
    pub(crate) fn new(files: &'a [Rules]) -> Recordings<'a> {
        Recordings {
            failed: affected(files, |rule| {
                Some(format!("recording rule {} failed: {}", rule.name, rule.last_error.as_ref()?))
            }),
            blocked: affected(files, |rule| {
                Some(format!("in recording rule {}, {}", rule.name, rule.state.obstacles.blocked()?))
            }),
            capped: affected(files, |rule| rule.state.obstacles.capped()),
            stopped: affected(files, |rule| rule.state.usage.exceeded().map(|limit| limit.to_string())),
        }
    }
}

fn affected(files: &[Rules], problem: fn(&Rule) -> Option<String>) -> BTreeMap<&str, String> {
    let recordings = || files.iter().flat_map(Rules::rules).filter(|rule| matches!(rule.kind, Kind::Recording));
    let mut found: BTreeMap<&str, String> = BTreeMap::new();
    loop {
        let before = found.len();
        for rule in recordings() {
            let inherited = || rule.query.metrics().iter().find_map(|metric| found.get(metric).cloned());
            if let Some(problem) = problem(rule).or_else(inherited) {
                found.entry(&rule.name).or_insert(problem);
            }
        }
        if found.len() == before {
            return found;
        }
    }
}
