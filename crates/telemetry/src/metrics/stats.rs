//! Computes per-route request statistics from the Prometheus metrics that were selected for a service.

use std::collections::BTreeMap;
use std::ops::Range;

use super::family_selection::Choice;
use super::group_by_service::{Group, Member};
use super::interval_amounts::Timeline;
use super::known_families::Origin;
use super::latency;
use crate::{Interval, RequestStats, Vantage};

/// The statistics of a service in `window`. `has_no_errors` says that a query for its errors returned nothing.
pub(super) fn of_service(choice: &Choice<'_>, window: Option<&Range<f64>>, has_no_errors: bool) -> Vec<RequestStats> {
    let Some(main) = choice.rate().or(choice.latency()) else { return Vec::new() };
    let timeline = main.timeline.within(window);
    let mut routes: BTreeMap<(&str, &str), Vec<&Member<'_>>> = BTreeMap::new();
    for member in &main.members {
        routes.entry((&member.route, &member.method)).or_default().push(member);
    }
    let is_erratic = main.is_erratic();
    let row = |((route, method), members): ((&str, &str), Vec<&Member<'_>>)| {
        let mut row = RequestStats {
            service: choice.service.clone(),
            method: method.to_owned(),
            route: route.to_owned(),
            vantage: vantage(choice.latency().unwrap_or(main)),
            source: main.family.source(""),
            is_frontend: main.family.kind.origin == Origin::Proxy,
            is_erratic,
            ..RequestStats::default()
        };
        if choice.rate().is_some() {
            count(&mut row, main, &members, &timeline);
            row.failed = row.failed.filter(|_| main.shows_failures() || has_no_errors || choice.errors().is_some());
        }
        row
    };
    let mut rows: Vec<RequestStats> = routes.into_iter().map(row).collect();
    rows.retain(|row| row.total > 0.0 || choice.rate().is_none());
    if let Some(errors) = choice.errors() {
        add_errors(&mut rows, errors, &timeline);
    }
    if let Some(group) = choice.latency() {
        add_latency(&mut rows, group, window);
        for row in rows.iter_mut().filter(|row| row.failed.is_some_and(|failed| failed > 0.0)) {
            let is_own = |member: &&Member<'_>| member.is_failure() && member.overlaps(&row.method, &row.route);
            let failures: Vec<&Member<'_>> = group.members.iter().filter(is_own).collect();
            row.failure_latency = latency::of_members(group, &failures, window);
        }
    }
    rows.retain(|row| row.total > 0.0 || row.latency.is_some());
    rows
}

fn vantage(group: &Group<'_>) -> Vantage {
    let proxy_labels = "destination_workload destination_service_name envoy_cluster_name ingress proxy";
    match group.family.kind.origin {
        Origin::Library | Origin::Guessed | Origin::Spans => Vantage::Server,
        Origin::Expression if group.members.iter().all(|member| member.labels.first(proxy_labels).is_none()) => {
            Vantage::Server
        }
        _ => Vantage::Caller,
    }
}

fn count(row: &mut RequestStats, group: &Group<'_>, members: &[&Member<'_>], timeline: &Timeline) {
    let interval = |cell: &Range<f64>| Interval { start: cell.start, length: cell.end - cell.start, count: 0.0 };
    row.arrivals = timeline.cells.iter().map(interval).filter(|interval| interval.length > 0.0).collect();
    let mut failures: BTreeMap<Option<u16>, f64> = BTreeMap::new();
    for member in members {
        let Some(series) = member.parts.count() else { continue };
        let amounts = timeline.amounts(series, group.family.kind.form, member.is_new);
        row.arrivals.iter_mut().zip(&amounts).for_each(|(interval, amount)| interval.count += amount);
        let total: f64 = amounts.iter().sum();
        row.total += total;
        if let Some(outcome) = member.outcome.filter(|outcome| outcome.is_failure && total > 0.0) {
            *failures.entry(outcome.status).or_default() += total;
        }
    }
    row.failed = Some(failures.values().fold(0.0, |sum, count| sum + count));
    row.failure_status = failures.into_iter().max_by(|a, b| a.1.total_cmp(&b.1)).and_then(|(status, _)| status);
}

/// Distributes the failures of a separate error metric over the matching routes, in proportion to their request counts.
fn add_errors(rows: &mut [RequestStats], errors: &Group<'_>, timeline: &Timeline) {
    let mut most = vec![0.0; rows.len()];
    for member in errors.members.iter().filter(|member| member.outcome.is_none() || member.is_failure()) {
        let failed = errors.count(member, timeline);
        let is_matched = rows.iter().any(|row| member.overlaps(&row.method, &row.route));
        let applies = |row: &RequestStats| !is_matched || member.overlaps(&row.method, &row.route);
        let total: f64 = rows.iter().filter(|row| applies(row)).map(|row| row.total).sum();
        for (row, most) in rows.iter_mut().zip(&mut most).filter(|(row, _)| applies(row)) {
            let share = failed * (row.total / total);
            row.failed = Some((row.failed.unwrap_or(0.0) + share).min(row.total));
            if share > *most {
                (*most, row.failure_status) = (share, member.outcome.and_then(|outcome| outcome.status));
            }
        }
    }
    rows.iter_mut().for_each(|row| row.source += &format!(", errors from {}", errors.family.source("")));
}

fn add_latency(rows: &mut [RequestStats], group: &Group<'_>, window: Option<&Range<f64>>) {
    let is_served = |member: &&Member<'_>| !member.is_failure() && !member.labels.is_upgraded();
    let served: Vec<&Member<'_>> = group.members.iter().filter(is_served).collect();
    // If no routes match, apply the overall latency to every route. Two metrics may name routes differently, such as by
    // path and by view.
    let is_matched = rows.iter().any(|row| served.iter().any(|member| member.overlaps(&row.method, &row.route)));
    let mut sharing: BTreeMap<Vec<usize>, Vec<&mut RequestStats>> = BTreeMap::new();
    for row in rows {
        let applies = |index: &usize| !is_matched || served[*index].overlaps(&row.method, &row.route);
        sharing.entry((0..served.len()).filter(applies).collect()).or_default().push(row);
    }
    for (indices, rows) in sharing {
        let members: Vec<&Member<'_>> = indices.into_iter().map(|index| served[index]).collect();
        let Some(latency) = latency::of_members(group, &members, window) else { continue };
        let total: f64 = rows.iter().map(|row| row.total).sum();
        for row in rows {
            let count = if total > 0.0 { latency.count * (row.total / total) } else { latency.count };
            row.latency = Some(crate::Latency { count, ..latency.clone() });
        }
    }
}
