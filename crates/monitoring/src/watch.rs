//! Connects the series store, rule evaluation and Alertmanager, from scraped samples to notifications.
//!
//! A firing alert is posted to Alertmanager immediately, and again every minute. Each post is valid for four minutes or
//! four evaluation intervals, whichever is longer, so alerts expire if Prometheus stops. Resolutions are also posted.
//!
//! Source: Prometheus' rule manager and notifier. Not modelled: alerts lost in transit.

use sim_core::{SimDuration, Time};

use crate::alertmanager::{self, Alertmanager, Notification};
use crate::anomaly::Anomalies;
use crate::limits;
use crate::matcher::{Comparison, Matcher};
use crate::promql::data_availability::{Coverage, Data};
use crate::promql::{Query, Selector, Settings};
use crate::rules::evaluability::{self, Recordings, Resolver};
use crate::rules::required_history::Timings;
use crate::rules::{Alert, Evaluability, Exported, Firings, History, Problem, Rules, Status};
use crate::series::{Retention, Store};

/// How often a firing alert is sent to Alertmanager again.
const RESEND: SimDuration = SimDuration::from_secs(60);
/// An alert sent to Alertmanager expires after this many resend intervals or evaluation intervals, whichever is longer.
const VALID_INTERVALS: u64 = 4;

/// A part of the monitoring configuration that would exceed a resource limit in a run. See [`Watch::excesses`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Excess {
    /// The index of a rule file, and an error for each of its rules and groups that exceeds a limit.
    Rules(usize, Vec<Problem>),
    /// The anomaly detector of this name, and the limit that it exceeds.
    Detector(String, String),
    /// The Alertmanager configuration, with the limit that it exceeds.
    Alertmanager(String),
}

/// A complete monitoring stack and its state: the series store, rules, anomaly detectors and Alertmanager.
#[derive(Clone, Debug)]
pub struct Watch {
    /// The scraped and recorded series.
    pub store: Store,
    settings: Settings,
    rules: Vec<Rules>,
    anomalies: Vec<Anomalies>,
    /// The next evaluation time of the anomaly detectors.
    next: Time,
    alertmanager: Alertmanager,
    notifications: Vec<Notification>,
    /// Which alerts have been sent to Alertmanager, for each rule file and then for each anomaly detector.
    posted: Vec<Posts>,
    /// For each anomaly detector, whether its query has data and how much history it needs. Set by [`Watch::restrict`].
    coverages: Option<Vec<(Coverage, History)>>,
    /// The alerts of another run. Matching alerts are not reported as new: see [`Watch::disregard`].
    disregarded: Firings,
    /// The end of the run, once it is [finished](Watch::finish).
    end: Option<Time>,
}

impl Watch {
    /// Creates a monitoring stack from rule files, anomaly detectors and an Alertmanager configuration.
    pub fn new(
        settings: Settings,
        rules: Vec<Rules>,
        anomalies: Vec<Anomalies>,
        config: alertmanager::Config,
    ) -> Watch {
        let posted = vec![Posts::default(); rules.len() + anomalies.len()];
        let (store, notifications, coverages, disregarded) = Default::default();
        let alertmanager = Alertmanager::new(config);
        Watch {
            store,
            settings,
            rules,
            anomalies,
            next: Time::ZERO,
            alertmanager,
            notifications,
            posted,
            coverages,
            disregarded,
            end: None,
        }
    }

    /// Disables the rules, and the parts of rules, that need series which the simulation does not export. The remaining
    /// rules that read series are first evaluated at `first_scrape`, when the first samples arrive. Call this once,
    /// before a run.
    pub fn restrict(&mut self, exported: Exported<'_>, first_scrape: Time) {
        let original = self.rules.clone();
        let mut resolver = Resolver::new(&original, exported);
        for rules in &mut self.rules {
            rules.restrict(&mut resolver);
            rules.first_scrape = first_scrape;
        }
        let restricted = self.rules.clone();
        let mut timings = Timings::new(&restricted, first_scrape);
        self.rules.iter_mut().for_each(|rules| rules.add_timings(&mut timings));
        let interval = self.settings.evaluation_interval;
        let assess = |detector: &mut Anomalies| {
            let coverage = resolver.restrict(&mut detector.query);
            let timing = timings.query(&detector.query, interval, SimDuration::ZERO);
            let (History { lookback, complete_from, .. }, training) =
                (History::from_timing(timing), detector.by.training());
            let lookback = lookback + training;
            let complete_from = complete_from + training;
            (evaluability::with_clock(coverage, timing), History { lookback, complete_from, compares_periods: true })
        };
        self.coverages = Some(self.anomalies.iter_mut().map(assess).collect());
    }

    /// Checks the [limits] that follow from the rules and the `duration` of the run. Rules that have been
    /// [switched off](Watch::restrict) do not count.
    pub fn excesses(&self, duration: SimDuration) -> Vec<Excess> {
        let files = self.rules.iter().map(|rules| rules.excesses(duration)).enumerate();
        let files =
            files.filter(|(_, problems)| !problems.is_empty()).map(|(at, problems)| Excess::Rules(at, problems));
        let detectors = self.anomalies.iter().filter_map(|detector| {
            let steps = detector.query.steps(&self.settings);
            let interval = self.settings.evaluation_interval;
            Some(Excess::Detector(detector.name.clone(), limits::too_much_work(steps, interval, duration)?))
        });
        let flushes = limits::too_many_flushes(self.alertmanager.shortest_interval(), duration);
        files.chain(detectors).chain(flushes.map(Excess::Alertmanager)).collect()
    }

    /// Lets the store drop the samples that no rule or detector will read again. Call it before the first scrape.
    pub fn limit_retention(&mut self) {
        let mut retention = Retention::default();
        self.rules.iter().for_each(|rules| rules.retain(&mut retention));
        self.anomalies.iter().for_each(|detector| detector.query.retain(0, &mut retention));
        self.store.retention = Some(retention);
    }

    /// Sets the `alerts` of another run to compare against. [`Watch::evaluate`] then omits any alert that also fired at
    /// about the same time in that run. Such an alert still fires and sends notifications.
    pub fn disregard(&mut self, alerts: Vec<Alert>) {
        self.disregarded = Firings::of(&alerts);
    }

    /// Adds a silence, which may start in the future.
    pub fn silence(&mut self, silence: alertmanager::Silence) {
        self.alertmanager.silence(silence);
    }

    /// The time of the next evaluation of any rule group or detector.
    pub fn next(&self) -> Option<Time> {
        let detectors = (!self.anomalies.is_empty()).then_some(self.next);
        self.rules.iter().map(Rules::next).chain(detectors).min()
    }

    /// Evaluates the rules and detectors that are due, and returns the names of the alerts that start firing.
    pub fn evaluate(&mut self, now: Time) -> Vec<String> {
        self.notifications.extend(self.alertmanager.advance(now));
        let mut begun = Vec::new();
        let is_new = |alert: &&Alert| !self.disregarded.has(alert);
        for (rules, posted) in self.rules.iter_mut().zip(&mut self.posted) {
            if rules.next() > now {
                continue;
            }
            let began = rules.tick(now, &mut self.store).into_iter().filter(|alert| alert.ended.is_none());
            begun.extend(began.filter(is_new).map(|alert| alert.labels["alertname"].clone()));
            post_all(&mut self.alertmanager, now, rules.alerts(), posted);
        }
        if self.next <= now && !self.anomalies.is_empty() {
            for (anomalies, posted) in self.anomalies.iter_mut().zip(&mut self.posted[self.rules.len()..]) {
                let before = anomalies.alerts().len();
                anomalies.evaluate(now, &mut self.store, &self.settings);
                if anomalies.alerts()[before..].iter().any(|alert| is_new(&alert)) {
                    begun.push(anomalies.name.clone());
                }
                post_all(&mut self.alertmanager, now, anomalies.alerts(), posted);
            }
            self.next = now + self.settings.evaluation_interval;
        }
        begun
    }

    /// Ends the run at `now`, and collects the notifications that are due by then.
    pub fn finish(&mut self, now: Time) {
        self.end = Some(now);
        self.notifications.extend(self.alertmanager.advance(now));
    }

    /// All alerts so far, including resolved ones.
    pub fn alerts(&self) -> impl Iterator<Item = &Alert> {
        self.rules.iter().flat_map(Rules::alerts).chain(self.anomalies.iter().flat_map(Anomalies::alerts))
    }

    /// The notifications that Alertmanager has sent.
    pub fn notifications(&self) -> &[Notification] {
        &self.notifications
    }

    /// Returns whether each alerting rule and detector can be evaluated fully, partly or not at all, in the order of
    /// [`Watch::names`]. After a run, the statuses include the evaluations that failed.
    pub fn statuses(&self) -> Vec<Status> {
        let recordings = Recordings::new(&self.rules);
        let mut statuses = Vec::new();
        let mut first = 0;
        for rules in &self.rules {
            statuses.extend(rules.statuses(first, &recordings));
            first += rules.alerts().len();
        }
        let simulated = (Coverage::new(Data::Simulated), History::default());
        for (index, detector) in self.anomalies.iter().enumerate() {
            let (coverage, history) = self.coverages.as_ref().map_or(&simulated, |coverages| &coverages[index]);
            let errors = detector.last_error().map(|error| format!("evaluation failed: {error}")).into_iter().collect();
            let end = first + detector.alerts().len();
            let status = Status::new(&detector.name, &detector.query, coverage, errors, (first..end).collect());
            statuses.push(Status { history: *history, ..status });
            first = end;
        }
        if let Some(end) = self.end {
            self.add_routing_caveats(&mut statuses, end);
        }
        statuses
    }

    /// Records why the notifications of the alerts that fired could differ in production.
    fn add_routing_caveats(&self, statuses: &mut [Status], end: Time) {
        let may_fire =
            |status: &Status| matches!(status.evaluability, Evaluability::Partial | Evaluability::NotEvaluable);
        let rules = self.rules.iter().flat_map(Rules::fixed_labels).zip(statuses.iter());
        let unevaluated: Vec<_> = rules.filter(|(_, status)| may_fire(status)).map(|(labels, _)| labels).collect();
        let is_known = |label: &str| {
            let is_stored = Matcher::new(label, Comparison::Unequal, "").is_ok_and(|any| self.store.has(&[&any]));
            is_stored || label == "alertname" || self.rules.iter().any(|rules| rules.sets_label(label))
        };
        let unknown = self.alertmanager.unknown_route_label(&is_known);
        let unknown = unknown.map(|label| format!("a route needs the label {label}, which no series or rule has"));
        let alerts: Vec<&Alert> = self.alerts().collect();
        for status in statuses {
            let fired = || status.alerts.iter().map(|at| alerts[*at]).filter(|alert| alert.firing_since.is_some());
            let is_waiting = fired().any(|alert| self.alertmanager.is_waiting(&alert.labels, end));
            let waiting = is_waiting.then(|| "its notification was still due when the run ended".to_owned());
            let may_notify = waiting.or_else(|| fired().next().and(unknown.clone()));
            let may_be_muted = fired().find_map(|alert| self.alertmanager.may_mute(&alert.labels, &unevaluated));
            (status.may_notify, status.may_be_muted) = (may_notify, may_be_muted);
        }
    }

    /// Lists problems with the monitoring configuration: unmodelled settings, failed evaluations and alerts without
    /// data. Each is a pair of the rule's name (or "alertmanager") and a message.
    ///
    /// Unless the rules were [restricted](Watch::restrict), a selector has data if the store has series for it.
    pub fn flaws(&self) -> Vec<(String, String)> {
        if self.coverages.is_none() {
            let mut restricted = self.clone();
            restricted.restrict(&|selector| self.lacks(selector), Time::ZERO);
            return restricted.flaws();
        }
        let left_out = self.left_out().iter().map(|what| ("alertmanager".to_owned(), what.clone()));
        let mut flaws: Vec<(String, String)> = left_out.collect();
        let of_detectors = self.anomalies.iter().filter_map(|detector| Some((&*detector.name, detector.last_error()?)));
        let failed = self.rules.iter().flat_map(Rules::errors).chain(of_detectors);
        flaws.extend(failed.map(|(name, error)| (name.to_owned(), format!("could not be evaluated: {error}"))));
        for Status { name, evaluability, reasons, .. } in self.statuses() {
            if evaluability == Evaluability::NotEvaluable && !flaws.iter().any(|(known, _)| *known == name) {
                flaws.push((name, format!("never had data: {}", reasons.join("; "))));
            }
        }
        flaws
    }

    /// Describes the part of `selector` that matches no stored series. Status and reason labels are ignored, because a
    /// healthy system has no series for most of their values.
    fn lacks(&self, selector: &Selector) -> Option<String> {
        let name = selector.matchers().iter().find(|matcher| matcher.label == "__name__")?;
        if !self.store.has(&[name]) {
            return Some(format!("no series matched {}", name.value));
        }
        let mut subjects = selector.labels().filter(|matcher| !["code", "status", "reason"].contains(&&*matcher.label));
        let unmet = subjects.find(|matcher| !self.store.has(&[name, matcher]))?;
        Some(format!("no series matched {}{{{unmet}}}", name.value))
    }

    /// The queried metrics that are neither `known` nor recorded by a rule, as pairs of rule name and metric.
    pub fn unknown(&self, known: &dyn Fn(&str) -> bool) -> Vec<(&str, &str)> {
        let by_detectors = self.anomalies.iter().map(|detector| (detector.name.as_str(), &detector.query));
        let queried = self.rules.iter().flat_map(Rules::queries).chain(by_detectors);
        let queried = queried.flat_map(|(name, query)| query.metrics().into_iter().map(move |metric| (name, metric)));
        queried.filter(|(_, metric)| !known(metric) && !self.rules.iter().any(|rules| rules.records(metric))).collect()
    }

    /// Whether there are rule files, but no alerting rule or detector.
    pub fn lacks_alerts(&self) -> bool {
        !self.rules.is_empty() && self.names().next().is_none()
    }

    /// The selectors of all rules and anomaly detectors, including duplicates and selectors of recorded metrics.
    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        let of_rules = self.rules.iter().flat_map(Rules::queries).map(|(_, query)| query);
        of_rules.chain(self.anomalies.iter().map(|detector| &detector.query)).flat_map(Query::selectors)
    }

    /// Descriptions of the Alertmanager settings that are not modelled.
    pub fn left_out(&self) -> &[String] {
        self.alertmanager.left_out()
    }

    /// The names of all alerting rules in file order, followed by those of the detectors.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().flat_map(Rules::names).chain(self.anomalies.iter().map(|detector| detector.name.as_str()))
    }
}

/// The alerts of one rule file or detector that may still need to be posted to Alertmanager.
#[derive(Clone, Debug, Default)]
struct Posts {
    /// The index of each unresolved alert and, if it is firing, when it was last sent to Alertmanager.
    open: Vec<(usize, Option<Time>)>,
    /// The number of alerts at the last evaluation.
    seen: usize,
}

fn post_all(to: &mut Alertmanager, now: Time, alerts: &[Alert], posts: &mut Posts) {
    let seen = std::mem::replace(&mut posts.seen, alerts.len());
    posts.open.extend((seen..alerts.len()).map(|number| (number, None)));
    posts.open.retain_mut(|(number, posted)| {
        post(to, now, &alerts[*number], posted);
        alerts[*number].ended.is_none()
    });
}

/// Posts an alert if a post is due. `posted` holds the time of the last post while the alert fires.
fn post(to: &mut Alertmanager, now: Time, alert: &Alert, posted: &mut Option<Time>) {
    let Some(starts_at) = alert.firing_since else { return };
    let is_due = match (alert.ended, *posted) {
        (None, last) => last.is_none_or(|last| now.since(last) >= RESEND),
        (Some(_), last) => last.is_some(),
    };
    if is_due {
        *posted = alert.ended.is_none().then_some(now);
        let ends_at = Some(alert.ended.unwrap_or(now + RESEND.max(alert.interval) * VALID_INTERVALS));
        to.post(now, alertmanager::Alert { labels: alert.labels.clone(), starts_at, ends_at });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The notifications sent if `up` is 0 from minute 3 to minute 18, with this evaluation interval.
    fn notifications(interval: &str) -> Vec<String> {
        let file = format!(
            "groups: [{{ name: shop, interval: {interval}, rules: [{{ alert: Down, expr: up == 0, for: 2m }}] }}]"
        );
        let rules = Rules::parse(&file, Settings::default()).expect("a file of rules");
        let config = "{ route: { receiver: it }, receivers: [{ name: it, pagerduty_configs: [{}] }] }";
        let config = config.parse().expect("a configuration");
        let mut watch = Watch::new(Settings::default(), vec![rules], Vec::new(), config);
        let up = watch.store.series("up", &[]);
        for second in (0..=2_400).step_by(15) {
            let now = Time::ZERO + SimDuration::from_secs(second);
            watch.store.append(up, now, if (180..1_080).contains(&second) { 0.0 } else { 1.0 });
            watch.evaluate(now);
        }
        let line = |sent: &Notification| format!("{} {} | {}", sent.at, sent.firing.len(), sent.resolved.len());
        watch.notifications().iter().map(line).collect()
    }

    #[test]
    fn failed_rules_and_unmodelled_settings_are_reported() {
        let file = r#"groups: [{ name: shop, rules: [
            { record: "down:ratio", expr: 'count(up == 0) / count(up)' },
            { alert: Fine, expr: '{__name__="down:ratio"} > 0.5' },
            { alert: Errors, expr: 'rate(requests_total{code="500"}[5m]) > 1' },
            { alert: Unknown, expr: 'memory_bytes > 1' },
            { alert: Misspelt, expr: 'rate(requests_total{job="shpo"}[5m]) == 0' },
            { alert: Missing, expr: 'absent(memory_bytes)' },
            { alert: Twins, expr: 'label_replace(up, "job", "", "job", ".*") == 1' }] }]"#;
        let rules = Rules::parse(file, Settings::default()).expect("a file of rules");
        let config = "{ route: { receiver: it, active_time_intervals: [day] }, receivers: [{ name: it }] }";
        let mut watch =
            Watch::new(Settings::default(), vec![rules], Vec::new(), config.parse().expect("a configuration"));
        for job in ["shop", "stock"] {
            for metric in ["up", "requests_total"] {
                let series = watch.store.series(metric, &[("job", job), ("code", "200")]);
                watch.store.append(series, Time::ZERO, 1.0);
            }
        }
        watch.evaluate(Time::ZERO);
        let flaws: Vec<String> = watch.flaws().into_iter().map(|(of, flaw)| format!("{of}: {flaw}")).collect();
        let expected = [
            "alertmanager: time intervals are not modelled: the route to \"it\" is always active",
            "Twins: could not be evaluated: the result contains several series with the same labels",
            "Unknown: never had data: no series matched memory_bytes",
            "Misspelt: never had data: no series matched requests_total{job=\"shpo\"}",
        ];
        assert_eq!(flaws, expected);
    }

    #[test]
    fn alert_does_not_expire_between_slow_evaluations() {
        assert_eq!(notifications("30s"), ["5min30s 1 | 0", "20min30s 0 | 1"]);
        assert_eq!(notifications("6m"), ["12min30s 1 | 0", "22min30s 0 | 1"]);
    }
}
