//! Stores scraped samples after the ingestion delay, and evaluates the rules on them.
//!
//! By default, monitoring assumes a proxy in front of each service. The proxy counts requests that got no response, and
//! reports them with the application's `job` label. An application that instruments itself would not count them. Once
//! such a request occurs, the rules are also evaluated without these counts, to find the alerts that depend on the
//! proxy.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use monitoring::rules::Alert;
use monitoring::series::SeriesGroup;
use monitoring::watch::Watch;
use sim_core::{SimDuration, Time};

use super::samples::{Sample, Samples};
use super::series_registry::{Names, Registry};

const PROXY_CAVEAT: &str = "fired only because a proxy counts requests that got no response; if your application \
                            exports this metric itself, set `monitoring.http_metrics` to Process";

#[derive(Clone)]
pub(super) struct Prometheus {
    rules: Evaluator,
    without_proxy: Option<Evaluator>,
    delay: SimDuration,
    /// The scrapes that rules do not see yet, with their times.
    pending: VecDeque<(Time, Samples)>,
    /// The time of the latest scrape. It is reset to `None` once the rules have been evaluated up to that time.
    scraped: Option<Time>,
    /// The recorded samples, indexed by group and then by series. `None` if recording is off.
    pub(super) recording: Option<Vec<Vec<Recorded>>>,
}

/// The time in seconds and the value of each sample of a series.
type Recorded = Vec<(f64, f64)>;

/// A set of rules with the time series store on which they are evaluated.
#[derive(Clone)]
struct Evaluator {
    watch: Watch,
    /// The store's handle for each group of series, indexed by the group's number in the registry.
    groups: Vec<Option<SeriesGroup>>,
}

impl Evaluator {
    /// Appends `values` to a group of series, or marks the series as ended if `values` is `None`.
    fn append(&mut self, at: Time, number: usize, registry: &Registry, values: Option<&[f64]>) {
        if self.groups.len() <= number {
            self.groups.resize(registry.len(), None);
        }
        let store = &mut self.watch.store;
        let group = &mut self.groups[number];
        let Some(values) = values else { return group.iter().for_each(|group| store.end_group(group, at)) };
        let group = group.get_or_insert_with(|| {
            let Names { metric, labels, bounds } = registry.names(number);
            store.group(metric, &labels, &bounds)
        });
        store.append_group(group, at, values);
    }
}

impl Prometheus {
    pub(super) fn new(mut watch: Watch, delay: SimDuration) -> Prometheus {
        watch.limit_retention();
        let (without_proxy, pending, scraped, recording) = Default::default();
        Prometheus { rules: Evaluator { watch, groups: Vec::new() }, without_proxy, delay, pending, scraped, recording }
    }

    pub(super) fn watch(&self) -> &Watch {
        &self.rules.watch
    }

    /// Queues the samples of a scrape. Rules see them after the ingestion delay.
    pub(super) fn ingest(&mut self, now: Time, samples: Samples) {
        // The rules may be evaluated on another thread, so their work is counted with their input.
        sim_core::work::count(samples.len() as u64);
        if let Some(recording) = &mut self.recording {
            for Sample { group, values, .. } in samples.iter() {
                recording.resize(recording.len().max(group + 1), Vec::new());
                recording[group].resize(values.len(), Vec::new());
                recording[group].iter_mut().zip(values).for_each(|(all, value)| all.push((now.as_secs_f64(), *value)));
            }
        }
        self.pending.push_back((now, samples));
        self.scraped = Some(now);
    }

    /// The number of values in the latest scrape, or 0 if the rules have already been evaluated up to that scrape.
    pub(super) fn backlog(&self) -> usize {
        self.pending.back().filter(|_| self.scraped.is_some()).map_or(0, |(_, samples)| samples.len())
    }

    /// Runs all rule evaluations that are due before `end`. Returns the names of the alerts that start firing.
    pub(super) fn evaluate_before(&mut self, end: Time, registry: &Registry) -> Vec<String> {
        let mut begun = Vec::new();
        while let Some(at) = self.watch().next().into_iter().chain(self.scraped).min().filter(|at| *at < end) {
            self.scraped = self.scraped.filter(|scraped| *scraped > at);
            begun.extend(self.evaluate(at, registry));
        }
        begun
    }

    fn evaluate(&mut self, now: Time, registry: &Registry) -> Vec<String> {
        let delay = self.delay;
        while let Some((at, samples)) = self.pending.pop_front_if(|(at, _)| *at + delay <= now) {
            for rules in std::iter::once(&mut self.rules).chain(&mut self.without_proxy) {
                samples.ended.iter().for_each(|group| rules.append(at, *group, registry, None));
            }
            for Sample { group, values, without_proxy } in samples.iter() {
                if without_proxy.is_none() && self.without_proxy.is_none() {
                    self.without_proxy = Some(self.rules.clone());
                }
                self.rules.append(at, group, registry, Some(values));
                if let Some(rules) = &mut self.without_proxy {
                    rules.append(at, group, registry, without_proxy);
                }
            }
        }
        if let Some(rules) = &mut self.without_proxy {
            rules.watch.evaluate(now);
        }
        self.rules.watch.evaluate(now)
    }

    /// Ends the run. Returns the rules with their alerts, and a caveat for each alert that relies on an assumed proxy
    /// counting requests that got no response.
    pub(super) fn finish(self, now: Time) -> (Watch, Vec<(String, String)>) {
        let mut watch = self.rules.watch;
        watch.finish(now);
        let Some(Evaluator { watch: other, .. }) = self.without_proxy else { return (watch, Vec::new()) };
        let firing = |alert: &Alert| Some((alert.firing_since?, alert.ended.unwrap_or(now)));
        let mut others: BTreeMap<_, Vec<(Time, Time)>> = BTreeMap::new();
        other.alerts().for_each(|alert| others.entry(&alert.labels).or_default().extend(firing(alert)));
        let is_dependent = |alert: &&Alert| {
            let periods = others.get(&alert.labels).map_or(&[][..], Vec::as_slice);
            firing(alert).is_some_and(|(from, to)| periods.iter().all(|(start, end)| *end < from || to < *start))
        };
        let dependent = watch.alerts().filter(is_dependent).filter_map(|alert| alert.labels.get("alertname"));
        let caveat = |name: &String| (name.clone(), PROXY_CAVEAT.to_owned());
        let caveats = dependent.collect::<BTreeSet<_>>().into_iter().map(caveat).collect();
        (watch, caveats)
    }
}
