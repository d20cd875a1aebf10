//! Splits a metric family by service, and removes series that would count the same requests twice.

use std::collections::{BTreeMap, BTreeSet};

use super::classify::Part;
use super::interval_amounts::{Form, Series, Timeline};
use super::known_families::{Origin, Role};
use super::labels::{Labels, Outcome};
use super::service_names;
use super::store::{Family, Parts};
use crate::{Resolver, ServiceName};

/// The series of one metric family that share a label set, with the request attributes parsed from those labels.
pub(super) struct Member<'a> {
    pub(super) labels: &'a Labels,
    pub(super) parts: &'a Parts,
    pub(super) method: String,
    pub(super) route: String,
    pub(super) outcome: Option<Outcome>,
    /// Whether the counters were created during the period. If so, their first values count as increases from zero.
    pub(super) is_new: bool,
}

impl<'a> Member<'a> {
    pub(super) fn new(labels: &'a Labels, parts: &'a Parts) -> Self {
        Self { labels, parts, method: String::new(), route: String::new(), outcome: None, is_new: false }
    }

    pub(super) fn is_failure(&self) -> bool {
        self.outcome.is_some_and(|outcome| outcome.is_failure)
    }

    /// Whether these series include requests with this method and route. An empty method or route matches any.
    pub(super) fn overlaps(&self, method: &str, route: &str) -> bool {
        let agree = |a: &str, b: &str| a == b || a.is_empty() || b.is_empty();
        agree(&self.method, method) && agree(&self.route, route)
    }
}

/// The series of one metric family that belong to one service.
pub(super) struct Group<'a> {
    pub(super) family: &'a Family,
    pub(super) members: Vec<Member<'a>>,
    pub(super) timeline: Timeline,
    /// The total count of all series in the group over the whole period.
    pub(super) total: f64,
}

impl<'a> Group<'a> {
    pub(super) fn new(family: &'a Family, mut members: Vec<Member<'a>>, notes: &mut BTreeSet<String>) -> Self {
        if keep_one_scraper(&mut members) {
            notes.insert("targets that were scraped by several jobs or Prometheus replicas are counted once".into());
        }
        let series: Vec<&Series> = members.iter().filter_map(|member| member.parts.main()).collect();
        let timeline = Timeline::new(&series, family.kind.form);
        let mut group = Self { family, members, timeline, total: 0.0 };
        if family.kind.form == Form::Counter && family.kind.role != Role::Cpu {
            group.mark_new_members();
        }
        group.total = group.members.iter().map(|member| group.count(member, &group.timeline)).sum();
        group
    }

    /// Returns the number of events that the series of `member` counted during `timeline`.
    pub(super) fn count(&self, member: &Member<'_>, timeline: &Timeline) -> f64 {
        member.parts.count().map_or(0.0, |series| timeline.total(series, self.family.kind.form, member.is_new))
    }

    /// The events per second over the whole period; `None` for a single scrape.
    pub(super) fn rate(&self) -> Option<f64> {
        let length = self.timeline.length();
        (length > 0.0).then(|| self.total / length)
    }

    /// Whether any counter in the group decreases too often for a rate to be derived from it.
    pub(super) fn is_erratic(&self) -> bool {
        let mut counts = self.members.iter().filter_map(|member| member.parts.count());
        self.family.kind.form == Form::Counter && counts.any(Series::is_erratic)
    }

    pub(super) fn shows_failures(&self) -> bool {
        self.members.iter().any(|member| member.outcome.is_some())
    }

    pub(super) fn has_routes(&self) -> bool {
        self.members.iter().any(|member| !member.route.is_empty())
    }

    pub(super) fn has_part(&self, wanted: &dyn Fn(Part) -> bool) -> bool {
        self.members.iter().any(|member| member.parts.series.keys().any(|part| wanted(*part)))
    }

    /// Marks the counters that started from zero during the period. Client libraries create a series on its first
    /// event, such as the first 503.
    ///
    /// A series counts as new if its target was already being scraped before the series appeared. The exception is a
    /// first value that is too large to have accumulated in one scrape interval.
    fn mark_new_members(&mut self) {
        let target = |member: &Member<'a>| (member.parts.file, member.labels.all("job instance pod"));
        let first = |member: &Member<'_>| member.parts.count()?.points.first().copied();
        let mut starts = BTreeMap::new();
        let mut usual: f64 = 1.0;
        for member in &self.members {
            let Some((time, _)) = first(member) else { continue };
            let start = starts.entry(target(member)).or_insert(time);
            *start = time.min(*start);
            usual = usual.max(member.parts.count().map_or(0.0, Series::largest_increase));
        }
        for member in &mut self.members {
            let Some(((time, value), start)) = first(member).zip(starts.get(&target(member))) else { continue };
            member.is_new = self.timeline.is_later(time, *start) && value <= 10.0 * usual;
        }
    }
}

/// Groups the series of a request metric by service, omitting health checks and scrapes.
pub(super) fn by_service<'a>(
    family: &'a Family,
    resolve: Resolver<'_>,
    notes: &mut BTreeSet<String>,
) -> Vec<(Option<ServiceName>, Group<'a>)> {
    let origin = family.kind.origin;
    let mut services: BTreeMap<Option<ServiceName>, Vec<Member<'a>>> = BTreeMap::new();
    for (labels, parts) in &family.members {
        let (method, mut route) = labels.operation();
        // Ignore the route label of Caddy's metrics and of a proxy's upstream metrics, because it is not a real route.
        // Caddy's `handler` names a module, and an Ingress's `path` is the prefix of a rule.
        if matches!(origin, Origin::Caddy | Origin::Upstream) {
            route.clear();
        }
        if labels.is_monitoring(&route) {
            notes.insert(match labels.get("proxy") {
                Some(name) => format!("the series of the proxy {name:?} are left out as health checks and scrapes"),
                None => "the series of health checks and scrapes are left out".into(),
            });
            continue;
        }
        let member = Member { method, route, outcome: labels.outcome(), ..Member::new(labels, parts) };
        services.entry(service_names::service(labels, origin, resolve)).or_default().push(member);
    }
    let group = |(service, mut members): (_, Vec<Member<'a>>)| {
        if keep_one_reporter(&mut members) {
            notes.insert("Istio reports a request at its source and its destination; it is counted once".into());
        }
        if origin == Origin::Caddy {
            keep_outermost_handler(&mut members);
        }
        if members.iter().any(|member| !member.route.is_empty()) {
            // Give series without a route the catch-all `/*`, because an empty route would mean the total of all
            // routes.
            members.iter_mut().filter(|member| member.route.is_empty()).for_each(|member| member.route = "/*".into());
        }
        (service, Group::new(family, members, notes))
    };
    services.into_iter().map(group).collect()
}

/// Removes duplicate series, and returns whether there were any.
///
/// `identify` returns two keys: what a series measures, and its source, such as a scrape job. If several sources
/// measure the same thing, only one is kept: the source whose series have the greatest total weight, as given by
/// `weigh`.
fn keep_heaviest<'a>(
    members: &mut Vec<Member<'a>>,
    identify: &dyn Fn(&'a Labels) -> (Vec<&'a str>, Vec<&'a str>),
    weigh: &dyn Fn(&Series) -> f64,
) -> bool {
    let mut weights: BTreeMap<Vec<&str>, BTreeMap<Vec<&str>, f64>> = BTreeMap::new();
    for member in members.iter() {
        let (key, variant) = identify(member.labels);
        *weights.entry(key).or_default().entry(variant).or_default() += member.parts.main().map_or(0.0, weigh);
    }
    let before = members.len();
    members.retain(|member| {
        let (key, variant) = identify(member.labels);
        weights[&key].iter().rev().max_by(|a, b| a.1.total_cmp(b.1)).is_some_and(|(best, _)| *best == variant)
    });
    members.len() < before
}

/// Keeps the most complete copy of each target that several jobs or Prometheus replicas scraped.
fn keep_one_scraper<'a>(members: &mut Vec<Member<'a>>) -> bool {
    let identify = |labels: &'a Labels| match labels.get("instance") {
        Some(_) => {
            let mut scraper = labels.all("job prometheus prometheus_replica __replica__ replica");
            // For kubelet metrics, `service` also identifies the scraper: the Prometheus Operator scrapes a kubelet
            // once for each Service that selects it.
            scraper.extend(labels.raw("service").filter(|_| labels.raw("metrics_path").is_some()));
            (labels.all("cluster instance pod"), scraper)
        }
        None => (labels.all("cluster prometheus"), labels.all("prometheus_replica __replica__")),
    };
    keep_heaviest(members, &identify, &|series| series.points.len() as f64)
}

/// Keeps only the series of Caddy's busiest handler, because Caddy counts a request in every handler that it passes
/// through.
fn keep_outermost_handler<'a>(members: &mut Vec<Member<'a>>) {
    let identify = |labels: &'a Labels| (labels.all("instance server host"), labels.all("handler"));
    keep_heaviest(members, &identify, &|series| series.points.last().map_or(0.0, |point| point.1));
}

/// Prefers the reports of Istio's destination proxies, which see every caller. Only the source reports a request that
/// found no healthy host (UH), could not connect (UF) or tripped a circuit breaker (UO).
fn keep_one_reporter(members: &mut Vec<Member<'_>>) -> bool {
    let is_reported = |name: &&str| members.iter().any(|member| member.labels.get("reporter") == Some(name));
    let Some(best) = ["destination", "waypoint"].into_iter().find(is_reported) else { return false };
    let before = members.len();
    members.retain(|member| {
        let mut flags = member.labels.get("response_flags").unwrap_or_default().split(',');
        match member.labels.get("reporter") {
            Some("source") => flags.any(|flag| matches!(flag, "UH" | "UF" | "UO")),
            Some(reporter @ ("destination" | "waypoint")) => reporter == best,
            _ => true,
        }
    });
    members.len() < before
}
