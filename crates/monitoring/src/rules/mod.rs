//! Parses Prometheus rule files and evaluates their groups.
//!
//! Each group is evaluated at a fixed interval, with its rules in order. A recording rule stores its result as new
//! series. An alerting rule has one alert per result element. The alert is pending from the first evaluation that
//! returns it, and fires after `for`. It resolves at the first evaluation that does not return it, unless
//! `keep_firing_for` extends it. Each label set is a separate alert with its own `for` timer.
//!
//! Source: Prometheus 3. Not modelled: restoring alert state after a restart, and the staggering of groups over their
//! interval. All groups start at time zero.

mod alerting;
mod copy;
pub(crate) mod evaluability;
mod firing_index;
mod group_extraction;
mod read;
mod recording;
pub(crate) mod required_history;
mod rule_index;
mod yaml;

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use sim_core::{SimDuration, Time};

use self::alerting::{Alerting, Tick};
pub use self::copy::extract;
pub use self::evaluability::{Evaluability, Exported, Status};
pub use self::firing_index::Firings;
pub use self::group_extraction::{are_in, has_other_objects};
use self::recording::{Recording, Writer};
pub use self::required_history::History;
use crate::alert_template::Template;
use crate::limits;
use crate::promql::data_availability::{Coverage, Data};
use crate::promql::{EvaluationError, Query, QueryState, Selector, Settings, lex};
use crate::series::{Retention, Store, millis};

/// How far apart two firings may be to [coincide](Alert::coincides_with).
pub const COINCIDENCE: SimDuration = SimDuration::from_secs(60);
const VOLATILE_LABELS: [&str; 8] = ["instance", "pod", "pod_name", "uid", "id", "name", "container_id", "node"];

/// An error in a rule file or an Alertmanager configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The line number, from 1, or 0 if the error concerns the whole file.
    pub line: usize,
    /// The error message.
    pub message: String,
}

impl From<&serde_saphyr::Error> for Problem {
    fn from(error: &serde_saphyr::Error) -> Problem {
        let line = error.location().map_or(0, |location| location.line() as usize);
        Problem { line, message: error.without_snippet().to_string() }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.message)
    }
}

/// A duration in Prometheus syntax, such as `1h30m`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Duration(pub(crate) SimDuration);

/// Why a text is not a [`Duration`]. An invalid text is not quoted, because a wrongly indented line can be part of it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum DurationError {
    #[error("invalid duration: expected a form such as 5m or 1h30m")]
    Invalid,
    #[error("duration {text:?} must be at most 292y")]
    TooLong { text: String },
}

impl serde::Serialize for Duration {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}ms", self.0.as_nanos() / 1_000_000))
    }
}

impl TryFrom<String> for Duration {
    type Error = DurationError;
    fn try_from(text: String) -> Result<Duration, DurationError> {
        let millis = if text == "0" { Some(0) } else { lex::duration(&text) };
        let millis = millis.ok_or(DurationError::Invalid)?;
        // Reject a duration that overflows an i64 of nanoseconds, as Prometheus does.
        let nanos = millis.checked_mul(1_000_000).ok_or(DurationError::TooLong { text })?;
        Ok(Duration(SimDuration::from_nanos(nanos.unsigned_abs())))
    }
}

/// The rule groups of one file, and the alerts that they have produced.
#[derive(Clone, Debug)]
pub struct Rules {
    settings: Settings,
    groups: Vec<Group>,
    alerts: Vec<Alert>,
    /// Rules that need series are not evaluated before this time.
    pub(crate) first_scrape: Time,
}

/// A line number in a rule file.
///
/// `Debug` omits the number. Stored runs are identified by a hash of the `Debug` text of their [`Rules`], which must be
/// the same for a file and its [`extract`].
#[derive(Clone, Copy)]
struct Line(usize);

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Line")
    }
}

/// The annotation that the results of a run show, among those for which `is_set` returns true.
fn shown_annotation(is_set: impl Fn(&str) -> bool) -> Option<&'static str> {
    ["summary", "description"].into_iter().find(|name| is_set(name))
}

/// The name and template of each annotation of an alerting rule.
///
/// `Debug` lists only the [`shown_annotation`]. As with [`Line`], this gives a rule file and its extracted copy the
/// same `Debug` text, whose hash identifies stored runs.
#[derive(Clone, Default)]
struct Annotations(Vec<(String, Template)>);

impl fmt::Debug for Annotations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = shown_annotation(|wanted| self.0.iter().any(|(name, _)| name == wanted));
        f.debug_list().entries(self.0.iter().filter(|(name, _)| Some(name.as_str()) == shown)).finish()
    }
}

#[derive(Clone, Debug)]
struct Group {
    name: String,
    /// The line of the group in the rule file.
    line: Line,
    interval: SimDuration,
    next: Time,
    query_offset: SimDuration,
    /// The most alerts or series that a rule may produce.
    limit: Option<usize>,
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
struct Rule {
    name: String,
    /// The line of the rule's expression in the rule file.
    line: Line,
    query: Query,
    labels: Vec<(String, Template)>,
    kind: Kind,
    /// The state for labelling a recording rule's results. Unused in an alerting rule.
    recording: Recording,
    writer: Writer,
    state: QueryState,
    /// The error of the last evaluation that failed.
    last_error: Option<String>,
    coverage: Coverage,
    history: History,
    /// The alerts that this rule has produced, as indices in [`Rules::alerts`].
    alerts: Vec<usize>,
}

#[derive(Clone, Debug)]
enum Kind {
    Recording,
    Alerting(Box<Alerting>),
}

/// An alert, from the evaluation at which it became pending until it ends.
#[derive(Clone, Debug, PartialEq)]
pub struct Alert {
    /// The alert's labels, including its name as `alertname`.
    pub labels: BTreeMap<String, String>,
    /// The annotations, expanded with the latest value.
    pub annotations: BTreeMap<String, String>,
    /// The latest value of the alerting rule's expression for this alert.
    pub value: f64,
    /// When the alert became pending.
    pub pending_since: Time,
    /// When the alert started firing, if it did.
    pub firing_since: Option<Time>,
    /// When the alert resolved, or stopped being pending without firing.
    pub ended: Option<Time>,
    /// The evaluation interval of the alert's rule.
    pub interval: SimDuration,
}

impl Alert {
    /// Whether `other`, an alert from another run, has the same labels and was firing around the time when this alert
    /// began to fire. Labels that name pods and nodes are ignored, because replacements get new names.
    pub fn coincides_with(&self, other: &Alert) -> bool {
        let (Some(fired), Some(other_fired)) = (self.firing_since, other.firing_since) else { return false };
        other_fired <= fired + COINCIDENCE
            && other.ended.is_none_or(|ended| fired <= ended + COINCIDENCE)
            && self.stable_labels().eq(other.stable_labels())
    }

    fn stable_labels(&self) -> impl Iterator<Item = (&String, &String)> {
        self.labels.iter().filter(|(label, _)| !VOLATILE_LABELS.contains(&label.as_str()))
    }
}

impl Rules {
    /// Parses a rule file, or a stream of Kubernetes manifests that contains rules.
    ///
    /// A valid rule that uses an unsupported feature is accepted, and never evaluated.
    ///
    /// # Errors
    ///
    /// Every error that would make Prometheus reject the rules.
    pub fn parse(text: &str, settings: Settings) -> Result<Rules, Vec<Problem>> {
        Ok(Rules { settings, groups: read::groups(text, &settings)?, alerts: Vec::new(), first_scrape: Time::ZERO })
    }

    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.groups.iter().flat_map(|group| &group.rules)
    }

    /// The names of all alerting rules.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let rules = self.groups.iter().flat_map(|group| &group.rules);
        rules.filter(|rule| matches!(rule.kind, Kind::Alerting(_))).map(|rule| &*rule.name)
    }

    /// The name and query of each alerting and recording rule.
    pub(crate) fn queries(&self) -> impl Iterator<Item = (&str, &Query)> {
        self.groups.iter().flat_map(|group| &group.rules).map(|rule| (&*rule.name, &rule.query))
    }

    /// The fixed labels of each alerting rule, with its name as `alertname`.
    pub(crate) fn fixed_labels(&self) -> impl Iterator<Item = BTreeMap<String, String>> {
        let owned = |(label, value): (&str, &str)| (label.to_owned(), value.to_owned());
        let alerting = self.rules().filter(|rule| matches!(rule.kind, Kind::Alerting(_)));
        alerting.map(move |rule| rule.fixed_labels().map(owned).collect())
    }

    /// Whether a rule sets this label.
    pub(crate) fn sets_label(&self, name: &str) -> bool {
        self.rules().any(|rule| rule.label(name).is_some())
    }

    /// Whether these rules write `metric`.
    pub(crate) fn records(&self, metric: &str) -> bool {
        let mut rules = self.groups.iter().flat_map(|group| &group.rules);
        ["ALERTS", "ALERTS_FOR_STATE"].contains(&metric)
            || rules.any(|rule| matches!(rule.kind, Kind::Recording) && rule.name == metric)
    }

    /// When a group is to be evaluated next.
    pub fn next(&self) -> Time {
        self.groups.iter().map(|group| group.next).min().unwrap_or(Time::MAX)
    }

    /// Evaluates the groups that are due, and returns the alerts that started firing or were resolved.
    pub fn tick(&mut self, now: Time, store: &mut Store) -> Vec<&Alert> {
        let mut tick = Tick { now, interval: SimDuration::ZERO, alerts: &mut self.alerts, changed: Vec::new() };
        for group in self.groups.iter_mut().filter(|group| group.next <= now) {
            let interval = group.interval.as_nanos().max(1);
            group.next = Time::from_nanos((now.as_nanos() / interval).saturating_add(1).saturating_mul(interval));
            let Some(at) = now.as_nanos().checked_sub(group.query_offset.as_nanos()) else { continue };
            tick.interval = group.interval;
            // Skip rules that need series until the first scrape. Otherwise `absent()` would fire merely because the
            // run has just started.
            let has_samples = now >= self.first_scrape + group.query_offset;
            for rule in group.rules.iter_mut().filter(|rule| rule.is_evaluated(has_samples)) {
                if let Err(error) = rule.evaluate(store, &self.settings, (Time::from_nanos(at), group.limit), &mut tick)
                {
                    rule.last_error = Some(error.to_string());
                }
            }
        }
        tick.changed.into_iter().map(|number| &self.alerts[number]).collect()
    }

    /// Returns an error for each group or rule that would exceed the limits on evaluations or subquery steps in a run
    /// of `duration`.
    pub(crate) fn excesses(&self, duration: SimDuration) -> Vec<Problem> {
        let mut problems = Vec::new();
        for group in &self.groups {
            let problem = |name: &str, Line(line), steps| {
                let excess = limits::too_much_work(steps, group.interval, duration)?;
                Some(Problem { line, message: format!("{name}: {excess}") })
            };
            match problem(&format!("group {}", group.name), group.line, 0) {
                Some(of_group) => problems.push(of_group),
                None => {
                    let rules = group.rules.iter().filter(|rule| rule.is_evaluated(true));
                    problems.extend(
                        rules.filter_map(|rule| problem(&rule.name, rule.line, rule.query.steps(&self.settings))),
                    );
                }
            }
        }
        problems
    }

    /// Extends `retention` to cover every sample that these rules can read.
    pub(crate) fn retain(&self, retention: &mut Retention) {
        for group in &self.groups {
            let delay = millis(Time::ZERO + group.query_offset) + 1;
            group.rules.iter().for_each(|rule| rule.query.retain(delay, retention));
        }
    }

    /// All alerts so far, including resolved ones, in the order in which they began.
    pub fn alerts(&self) -> &[Alert] {
        &self.alerts
    }

    /// The name and most recent error of each rule that has failed to evaluate. A failed query leaves the rule's alerts
    /// and series unchanged.
    pub fn errors(&self) -> impl Iterator<Item = (&str, &str)> {
        let rules = self.groups.iter().flat_map(|group| &group.rules);
        rules.filter_map(|rule| Some((&*rule.name, rule.last_error.as_deref()?)))
    }
}

fn within_limit(count: usize, limit: Option<usize>) -> Result<(), EvaluationError> {
    match limit {
        Some(limit) if count > limit => Err(EvaluationError::GroupLimit { count, limit }),
        _ => Ok(()),
    }
}

impl Rule {
    fn new(name: &str, line: Line, query: Query, labels: Vec<(String, Template)>, kind: Kind) -> Rule {
        let coverage = query.coverage(&[], &mut |_| Coverage::new(Data::Simulated));
        let (recording, writer, state, last_error, history, alerts) = Default::default();
        let name = name.to_owned();
        Rule { name, line, query, labels, kind, recording, writer, state, last_error, coverage, history, alerts }
    }

    /// The value of a label that the rule sets, before templates are expanded.
    fn label(&self, name: &str) -> Option<&str> {
        self.labels.iter().find(|(label, _)| label == name).map(|(_, value)| value.text())
    }

    /// The labels on every series that this rule produces, whatever its query returns.
    fn fixed_labels(&self) -> impl Iterator<Item = (&str, &str)> {
        let is_recording = matches!(self.kind, Kind::Recording);
        let own = self.labels.iter().map(|(label, value)| (&**label, value.text()));
        let name = (!is_recording).then_some(("alertname", &*self.name));
        own.filter(move |(_, value)| is_recording || !value.contains("{{")).chain(name)
    }

    /// Whether this rule could produce a series that matches `selector`, judging by the constant labels that it sets.
    fn may_write(&self, selector: &Selector) -> bool {
        self.fixed_labels()
            .all(|(label, value)| selector.labels().all(|matcher| matcher.label != label || matcher.matches(value)))
    }

    fn is_evaluated(&self, has_samples: bool) -> bool {
        match self.coverage.data {
            Data::Constant => true,
            Data::Simulated => has_samples,
            // The query yields only a fallback such as `or vector(0)`. Evaluate it if it is a recording rule, because
            // other rules may read the value. An alert on a fallback would be meaningless.
            Data::Default => matches!(self.kind, Kind::Recording),
            Data::Missing | Data::Absence => false,
        }
    }

    /// Evaluates the rule for the time `at`, and writes its series. `limit` is the group's limit on alerts or series
    /// per rule.
    fn evaluate(
        &mut self,
        store: &mut Store,
        settings: &Settings,
        (at, limit): (Time, Option<usize>),
        tick: &mut Tick<'_>,
    ) -> Result<(), EvaluationError> {
        let results = self.query.evaluate_with(store, settings, at, &mut self.state)?;
        let own = (&*self.name, &*self.labels);
        let usage = &mut self.state.usage;
        let written = match &mut self.kind {
            Kind::Recording => {
                within_limit(results.len(), limit)?;
                self.recording.recorded(own, results, store)?
            }
            Kind::Alerting(alerting) => {
                let triggered = alerting.triggered(own, &results, store, usage)?;
                let before = tick.alerts.len();
                within_limit(triggered.len(), limit).inspect_err(|_| alerting.clear(tick))?;
                alerting.update(triggered, store, tick);
                self.alerts.extend(before..tick.alerts.len());
                alerting.written(tick.alerts, store)
            }
        };
        self.writer.write(&written, store, at);
        usage.check_alerts(self.alerts.len())?;
        Ok(usage.add(0, store)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = r#"
groups:
- name: shop
  interval: 30s
  labels: {team: red}
  rules:
  - record: job:up:sum
    expr: sum by (job) (up)
  - alert: Down
    expr: |
      job:up:sum
        == 0
    for: 1m
    keep_firing_for: 1m
    labels: {severity: "{{ $labels.job }}-page"}
    annotations:
      summary: '{{ $labels.job }} has {{ $value }} servers'
      runbook: '{{ if $value }}here{{ end }}'
  - alert: Worse
    expr: count(ALERTS{alertname="Down",alertstate="firing"}) > 0
"#;

    fn minute(minutes: f64) -> Time {
        Time::ZERO + SimDuration::from_secs_f64(60.0 * minutes)
    }

    #[test]
    fn alerts_respect_for_and_keep_firing_for() {
        let mut rules = Rules::parse(FILE, Settings::default()).unwrap();
        let mut store = Store::default();
        let up = store.series("up", &[("job", "api")]);
        let mut transitions = Vec::new();
        while rules.next() <= minute(6.0) {
            let now = rules.next();
            let is_down = (minute(1.0)..minute(3.0)).contains(&now);
            store.append(up, now, if is_down { 0.0 } else { 1.0 });
            for alert in rules.tick(now, &mut store) {
                let name = alert.labels["alertname"].clone();
                transitions.push((now.as_secs_f64() / 60.0, name, alert.ended.is_none()));
            }
        }
        let expected = [(2.0, "Down", true), (2.0, "Worse", true), (4.0, "Down", false), (4.0, "Worse", false)];
        assert_eq!(transitions, expected.map(|(at, name, fires)| (at, name.to_owned(), fires)));
        let down = &rules.alerts()[0];
        assert_eq!((down.pending_since, down.value), (minute(1.0), 0.0));
        assert_eq!(down.labels["severity"], "api-page");
        assert_eq!(down.labels["team"], "red");
        assert_eq!(down.annotations["summary"], "api has 0 servers");
        assert_eq!(down.annotations["runbook"], "");
    }

    #[test]
    fn stripping_comments_and_other_documents_from_a_rule_file_does_not_change_the_parsed_rules() {
        // Include an unsupported function. The parsed query stores that function's byte offset, which could differ in
        // the stripped copy.
        let unsupported =
            "  - alert: Wave\n    expr: >\n      1 +\n        sin(up)\n    labels: {tier: 1.0, page: no}\n";
        let file = format!("# A comment\n{FILE}{unsupported}---\nkind: Service\n---{FILE}");
        let debug = |text: &str| format!("{:?}", Rules::parse(text, Settings::default()).unwrap());
        assert_eq!(debug(&file), debug(&extract(&file)));
        assert_ne!(debug(&file), debug(&file.replace("== 0", "== 1")));
    }

    #[test]
    fn rule_errors_give_the_line_number() {
        let problems = |from: &str, to: &str| {
            assert!(FILE.contains(from));
            let problems = Rules::parse(&FILE.replace(from, to), Settings::default()).unwrap_err();
            problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
        };
        assert_eq!(problems("== 0", "=! 0"), "line 12: Down: unexpected character '!'");
        assert_eq!(
            problems("sum by (job) (up)", "sun by (job) (up)"),
            "line 8: job:up:sum: expected an operator or the end of the expression, found \"by\""
        );
        assert_eq!(
            problems("{severity: \"{{ $labels.job", "{severity: \"{{ $job"),
            "line 15: Down: severity: undefined template variable $job"
        );
        assert!(problems("for: 1m", "for: 1 minute").contains("line 13: invalid duration"));
        assert!(problems("for: 1m", "four: 1m").starts_with("line 13: "), "{}", problems("for: 1m", "four: 1m"));
    }
}
