//! Turns the stored requests into statistics for each service and route.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::duplicates::{self, Hops, Marks};
use super::duration_field_detection::{quantile, unit_name};
use super::period::{Period, ascending};
use super::route_collapsing::{self, Collapsed};
use super::store::{Entry, METHODS};
use super::{Logs, backend_names};
use crate::{Interval, Latency, RequestStats, Resolver, ServiceName, Vantage};

/// The maximum number of distinct routes.
pub(super) const MAX_ROUTES: usize = 300;
const MAX_SAMPLES: usize = 2_000;
/// Two limits on the number of time intervals in which arrivals are counted. The first applies to each route, and the
/// second to all routes together.
const MAX_INTERVALS: (usize, usize) = (3_600, 300_000);

/// Cached analysis of the logs that is independent of the time window and of how service names are resolved.
#[derive(Debug)]
pub(super) struct Analysis {
    pub(super) period: Option<Period>,
    pub(super) routes: Collapsed,
    pub(super) weights: Vec<f32>,
    copies: Marks,
}

impl Logs {
    pub(super) fn analysis(&self) -> &Analysis {
        self.analysis.get_or_init(|| {
            let entries = &self.store.entries;
            Analysis {
                period: Period::new(entries, &|entry| self.is_coarse(entry)),
                routes: route_collapsing::collapse(&self.store.routes.texts(), entries, MAX_ROUTES),
                weights: self.store.weights(),
                copies: duplicates::copies(entries, self.streams.len()),
            }
        })
    }

    fn is_coarse(&self, entry: &Entry) -> bool {
        !self.streams[entry.stream as usize].has_fractions
    }

    /// Maps each backend to its service, and marks the log entries that are duplicates.
    pub(super) fn resolve(&self, resolve: Resolver<'_>) -> (Vec<Option<ServiceName>>, Marks) {
        let services: Vec<_> =
            self.store.backends.texts().iter().map(|list| backend_names::service(list, resolve)).collect();
        let analysis = self.analysis();
        let mut marks = analysis.copies.clone();
        let hops = Hops {
            entries: &self.store.entries,
            streams: &self.streams,
            services: &services,
            routes: &analysis.routes.numbers,
            share: libm::exp2(-f64::from(self.store.level)),
        };
        hops.mark(&mut marks);
        (services, marks)
    }

    pub(super) fn summarise(&self, window: &Range<f64>, resolve: Resolver<'_>) -> Vec<RequestStats> {
        let analysis = self.analysis();
        let Some(period) = &analysis.period else { return Vec::new() };
        let (services, marks) = self.resolve(resolve);
        let routes = analysis.routes.table.texts();
        let mut groups: BTreeMap<_, Vec<(usize, f64)>> = BTreeMap::new();
        for (at, entry) in self.store.entries.iter().enumerate() {
            let arrival = period.arrival(entry, self.is_coarse(entry));
            if marks[at].is_none() && period.contains(entry) && window.contains(&arrival) {
                let route = routes[usize::from(analysis.routes.numbers[usize::from(entry.route)])];
                let key = (&services[usize::from(entry.backend)], route, METHODS[usize::from(entry.method)]);
                groups.entry(key).or_default().push((at, arrival));
            }
        }
        let covered = window.start.max(period.range().start)..window.end.min(period.range().end);
        let most = (MAX_INTERVALS.1 / groups.len().max(1)).clamp(1, MAX_INTERVALS.0);
        let intervals = ((covered.end - covered.start).round() as usize).clamp(1, most);
        let stats = groups.iter().map(|((service, route, method), members)| RequestStats {
            service: (*service).clone(),
            method: (*method).to_owned(),
            route: (*route).to_owned(),
            ..self.statistics(members, &covered, intervals)
        });
        stats.collect()
    }

    /// Computes request statistics for `members`, which are pairs of an entry's index and its arrival time.
    fn statistics(&self, members: &[(usize, f64)], covered: &Range<f64>, intervals: usize) -> RequestStats {
        let length = (covered.end - covered.start) / intervals as f64;
        let interval = |at| Interval { start: covered.start + at as f64 * length, length, count: 0.0 };
        let mut stats = RequestStats { arrivals: (0..intervals).map(interval).collect(), ..RequestStats::default() };
        let mut failures: BTreeMap<u16, f64> = BTreeMap::new();
        let mut streams = BTreeSet::new();
        for (at, arrival) in members {
            let entry = &self.store.entries[*at];
            let weight = f64::from(self.analysis().weights[*at]);
            stats.arrivals[(((arrival - covered.start) / length) as usize).min(intervals - 1)].count += weight;
            stats.total += weight;
            streams.insert(entry.stream);
            if entry.is_failure() {
                *failures.entry(entry.status).or_default() += weight;
            }
        }
        stats.failed = Some(failures.values().fold(0.0, |sum, count| sum + count));
        stats.failure_status = failures.range(1..).max_by(|a, b| a.1.total_cmp(b.1)).map(|(status, _)| *status);
        (stats.latency, stats.failure_latency) = (self.latency(members, false), self.latency(members, true));
        if streams.iter().all(|stream| self.streams[*stream as usize].is_server()) {
            stats.vantage = Vantage::Server;
        }
        stats.source = format!("the lines of {}", self.files(&streams));
        stats
    }

    /// The latency distribution of the failed requests if `is_failure`, or else of the successful ones.
    fn latency(&self, members: &[(usize, f64)], is_failure: bool) -> Option<Latency> {
        let mut values = Vec::new();
        let mut origins = BTreeSet::new();
        let mut step = 1_000_000;
        for entry in members.iter().map(|(at, _)| &self.store.entries[*at]) {
            if entry.origin > 0
                && entry.is_failure() == is_failure
                && !self.streams[entry.stream as usize].is_too_coarse()
            {
                values.push(f64::from(entry.latency) / 1e6);
                origins.insert((entry.stream, entry.origin));
                while entry.latency % step != 0 {
                    step /= 1_000;
                }
            }
        }
        let streams: BTreeSet<u32> = origins.iter().map(|(stream, _)| *stream).collect();
        let is_whole = streams.iter().all(|stream| self.streams[*stream as usize].has_whole_seconds());
        let resolution = if is_whole { 1.0 } else { f64::from(step.min(1_000)) / 1e6 };
        // Add half a second to durations logged in whole seconds, to make up for their being rounded down.
        let values = ascending(values.iter().map(|value| if is_whole { value + 0.5 } else { *value }).collect());
        let margin = if is_whole { 0.5 } else { resolution };
        let mut fields = BTreeSet::new();
        for (stream, origin) in origins {
            let origin = self.streams[stream as usize].origins[usize::from(origin) - 1];
            fields.insert(format!("{} ({})", origin.field, unit_name(origin.unit.unwrap_or(1.0))));
        }
        let count = values.len().min(MAX_SAMPLES);
        (count > 0).then(|| Latency {
            samples: (0..count).map(|at| quantile(&values, (at as f64 + 0.5) / count as f64)).collect(),
            count: values.len() as f64,
            mean: values.iter().sum::<f64>() / values.len() as f64,
            quantile_bounds: [0.5, 0.95, 0.99]
                .map(|share| quantile(&values, share))
                .map(|value| Some(((value - margin).max(0.0), value + margin))),
            source: format!("{} in {}", Vec::from_iter(fields).join(" or "), self.files(&streams)),
        })
    }

    /// Lists the files of `streams` for a message, such as "a.log and 2 other files".
    pub(super) fn files(&self, streams: &BTreeSet<u32>) -> String {
        let files: BTreeSet<&str> = streams.iter().map(|stream| &*self.streams[*stream as usize].file).collect();
        match Vec::from_iter(files)[..] {
            [] => String::new(),
            [only] => only.to_owned(),
            [first, second] => format!("{first} and {second}"),
            [first, ref others @ ..] => format!("{first} and {} other files", others.len()),
        }
    }
}
