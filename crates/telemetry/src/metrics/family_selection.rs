//! Chooses three metric families for each service: one each for its request rate, errors and latency.
//!
//! The choice is made over the whole period, so that it is the same in every window.

use std::collections::{BTreeMap, BTreeSet};

use super::classify::Part;
use super::group_by_service::{self, Group};
use super::interval_amounts::{Form, Series};
use super::known_families::{Origin, Role};
use super::store::Store;
use crate::{Resolver, ServiceName};

/// The metric families of one service, and which of them are chosen for its request rate, errors and latency.
pub(super) struct Choice<'a> {
    pub(super) service: Option<ServiceName>,
    pub(super) groups: Vec<Group<'a>>,
    rate: Option<usize>,
    errors: Option<usize>,
    latency: Option<usize>,
}

/// How much detail a metric family gives about a distribution, from most to least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Detail {
    Buckets,
    Quantiles,
    Mean,
}

impl<'a> Choice<'a> {
    pub(super) fn rate(&self) -> Option<&Group<'a>> {
        self.groups.get(self.rate?)
    }

    /// The metric family that counts failed requests. It is only set if the request rate metric does not count them.
    pub(super) fn errors(&self) -> Option<&Group<'a>> {
        self.groups.get(self.errors?)
    }

    pub(super) fn latency(&self) -> Option<&Group<'a>> {
        self.groups.get(self.latency?)
    }

    fn new(service: Option<ServiceName>, groups: Vec<Group<'a>>) -> Self {
        let order = |group: &Group<'_>| [group.family.kind.origin as usize, usize::from(!group.has_routes())];
        let rate = best(&groups, &|group| {
            let kind = group.family.kind;
            let key = [group.rate().is_none().into(), is_minor(group, &groups).into(), trust(group)];
            // Rank a histogram without a status label last, because its count often omits failed requests.
            let is_histogram = kind.role == Role::Latency;
            let status = if group.shows_failures() { 0 } else { 1 + usize::from(is_histogram) };
            let key = [&key[..], &[status], &order(group), &[is_histogram.into(), kind.rank]].concat();
            counts_requests(group).then_some(key)
        });
        let counted = rate.map(|index| &groups[index]);
        let origin = counted.map(|counted| counted.family.kind.origin);
        let is_foreign = |group: &Group<'_>| origin.is_some_and(|origin| origin != group.family.kind.origin);
        let errors = best(&groups, &|group| {
            let is_needed = counted.is_some_and(|counted| adds_failures(group, counted));
            is_needed.then(|| vec![is_foreign(group).into(), usize::from(group.total == 0.0), group.family.kind.rank])
        });
        let latency = best(&groups, &|group| {
            let detail = detail(group).filter(|_| counted.is_none_or(|counted| is_plausible(group, counted)))?;
            let key = [is_minor(group, &groups).into(), trust(group), detail as usize, is_foreign(group).into()];
            Some([&key[..], &[group.timeline.is_snapshot.into()], &order(group), &[group.family.kind.rank]].concat())
        });
        Self { service, groups, rate, errors, latency }
    }
}

/// Ranks a metric by how likely it is to count all requests of its service and no others. Lower is better.
fn trust(group: &Group<'_>) -> usize {
    let name = &group.family.name;
    match group.family.kind.origin {
        Origin::Gameday => 0,
        Origin::Guessed if name.contains("http") || name.contains("server") => 2,
        Origin::Guessed => 3,
        Origin::Upstream | Origin::Spans => 4,
        _ => 1,
    }
}

/// Whether this metric counts fewer than half as many requests as a well-known metric of the same service. For example,
/// the HTTP metric of a gRPC service may count only its admin requests.
fn is_minor(group: &Group<'_>, all: &[Group<'_>]) -> bool {
    let is_reference = |other: &&Group<'_>| match other.family.kind.origin {
        Origin::Guessed | Origin::Expression => false,
        _ if group.family.kind.origin == Origin::Guessed => true,
        // Compare only with library metrics that have routes. Without routes, health checks may inflate the count.
        origin => origin == Origin::Library && other.has_routes(),
    };
    let busiest = all.iter().filter(is_reference).filter_map(Group::rate).fold(0.0, f64::max);
    group.total > 0.0 && group.rate().is_some_and(|rate| rate < busiest / 2.0)
}

/// Whether the `latency` metric plausibly measures the same requests as `counted`. An unrecognised metric must have a
/// similar request count.
fn is_plausible(latency: &Group<'_>, counted: &Group<'_>) -> bool {
    let ratio = match (latency.rate(), counted.rate()) {
        _ if latency.family.kind.origin != Origin::Guessed || latency.total == 0.0 => return true,
        (Some(measured), Some(all)) => measured / all,
        (None, None) => latency.total / counted.total,
        _ => return true,
    };
    (0.4..=1.5).contains(&ratio)
}

/// Returns the index of the group for which `key` gives the lowest value. Groups for which it gives `None` are skipped.
fn best(groups: &[Group<'_>], key: &dyn Fn(&Group<'_>) -> Option<Vec<usize>>) -> Option<usize> {
    groups.iter().enumerate().filter_map(|(index, group)| Some((key(group)?, index))).min().map(|(_, index)| index)
}

/// Whether a group of series has counted any request. If the metric's role was guessed from its name, its values must
/// also rise like a counter's.
pub(super) fn counts_requests(group: &Group<'_>) -> bool {
    let kind = group.family.kind;
    let is_doubtful = kind.origin == Origin::Guessed && kind.form == Form::Counter && kind.role == Role::Requests;
    let is_gauge = || group.members.iter().filter_map(|member| member.parts.count()).any(Series::falls_often);
    kind.role != Role::Errors && group.total > 0.0 && !(is_doubtful && is_gauge())
}

/// Whether `group` counts failures that are not visible in `counted`, the metric chosen for the request rate.
fn adds_failures(group: &Group<'_>, counted: &Group<'_>) -> bool {
    let is_hidden = match group.family.kind.form {
        Form::Rate => !counted.members.iter().any(group_by_service::Member::is_failure),
        Form::Counter => !counted.shows_failures(),
    };
    group.family.kind.role == Role::Errors && is_hidden && counted.timeline.is_comparable(&group.timeline)
}

/// The most detailed latency data in a group: buckets, quantiles or only a mean. `None` if it has no latency.
pub(super) fn detail(group: &Group<'_>) -> Option<Detail> {
    let is_bucket = |part| match part {
        Part::Bucket(bound) => f64::from_bits(bound).is_finite(),
        _ => matches!(part, Part::Native(..)),
    };
    let is_idle = group.total == 0.0 && group.members.iter().any(|member| member.parts.count().is_some());
    match () {
        () if group.family.kind.role != Role::Latency || is_idle => None,
        () if group.has_part(&is_bucket) => Some(Detail::Buckets),
        () if group.has_part(&|part| matches!(part, Part::Quantile(_))) => Some(Detail::Quantiles),
        () => (group.total > 0.0 && group.has_part(&|part| part == Part::Sum)).then_some(Detail::Mean),
    }
}

/// Chooses the metric families that give each service's request rate, errors and latency.
pub(super) fn choices<'a>(store: &'a Store, resolve: Resolver<'_>, notes: &mut BTreeSet<String>) -> Vec<Choice<'a>> {
    let mut services: BTreeMap<Option<ServiceName>, Vec<Group<'a>>> = BTreeMap::new();
    for family in store.with_roles(&[Role::Requests, Role::Errors, Role::Latency]) {
        for (service, group) in group_by_service::by_service(family, resolve, notes) {
            services.entry(service).or_default().push(group);
        }
    }
    // Query results for errors and quantiles may have lost their service label in aggregation. If there is only one
    // service, attribute them to that service.
    let is_supplement = |group: &Group<'_>| group.family.kind.origin == Origin::Expression && !counts_requests(group);
    if services.len() == 2 && services.get(&None).is_some_and(|groups| groups.iter().all(is_supplement)) {
        let unlabelled = services.remove(&None).unwrap_or_default();
        if let Some(groups) = services.values_mut().next() {
            groups.extend(unlabelled);
        }
    }
    services.into_iter().map(|(service, groups)| Choice::new(service, groups)).collect()
}
