//! Matches the requests that logs and metrics count to services and endpoints.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use sim_core::order::Order;
use telemetry::{RequestStats, ServiceName, Telemetry};

use super::{Counted, proxy_count_check};
use crate::base_scenario::Names;
use crate::formatting::{count, listed};
use crate::inferred_model::{Body, Endpoint, Model, Route};
use crate::structure::proxies::Proxies;
use crate::structure::{Part, Traced, routes};

/// A route gets its own endpoint only if it has at least this fraction of the requests.
const ROUTE_SHARE_MIN: f64 = 0.002;
/// A route has more traces than counted requests if they exceed this multiple, plus this many standard deviations.
const SURPLUS: (f64, f64) = (1.1, 4.0);
const ERRATIC: &str = "fall again and again, as when several processes answer one scrape target";

/// Matches request counts to services and endpoints. Each service uses the logs if possible, or else the metrics.
pub(in crate::structure) fn place(
    telemetry: &Telemetry,
    part: Part,
    traced: &Traced<'_>,
    (proxies, names): (&Proxies<'_, '_>, &mut Names),
    model: &mut Model,
) -> Vec<Counted> {
    let known = names.clone();
    let resolve = |name: &str| known.find(name).map(|service| known.all()[service].clone());
    let arrivals = |all: Vec<RequestStats>| all.into_iter().flat_map(|stats| stats.arrivals).collect();
    let logged = telemetry
        .logs
        .period()
        .map(|all| part.range_within(&all, &|| arrivals(telemetry.logs.requests(&all, &resolve))));
    let scraped = telemetry.metrics.period();
    let scraped =
        scraped.map(|all| part.range_within(&all, &|| arrivals(telemetry.metrics.requests(Some(&all), &resolve))));
    let logs = logged.as_ref().map(|period| telemetry.logs.requests(period, &resolve)).unwrap_or_default();
    let metrics = match (&scraped, part) {
        (None, Part::HeldOut) => Vec::new(),
        _ => telemetry.metrics.requests(scraped.as_ref(), &resolve),
    };
    let first_new = model.endpoints.len();
    let has_unexplained = logs.is_empty() && proxy_count_check::report(&metrics, model);
    let mut placer = Placer { traced, proxies, names, model, ignored: Vec::new(), keeps_frontends: has_unexplained };
    let mut counted = placer.place(logs, logged.unwrap_or_default(), true);
    let from_metrics = placer.place(metrics, scraped.unwrap_or_default(), false);
    // If a service's log has no durations, use its metrics instead, provided that they include latency.
    let is_timed = |counts: &&Counted| counts.stats.latency.is_some();
    let timed: BTreeSet<usize> = counted.iter().filter(is_timed).map(|counts| counts.service).collect();
    let mut replaced: BTreeSet<usize> = from_metrics
        .iter()
        .filter(is_timed)
        .filter(|counts| counts.rate().is_some())
        .map(|counts| counts.service)
        .collect();
    for counts in from_metrics.iter().filter(|counts| counts.stats.is_erratic) {
        if replaced.remove(&counts.service) && counted.iter().any(|logged| logged.service == counts.service) {
            note_erratic(counts.service, placer.model);
        }
    }
    counted.retain(|counts| timed.contains(&counts.service) || !replaced.contains(&counts.service));
    let logged: BTreeSet<usize> = counted.iter().map(|counts| counts.service).collect();
    counted.extend(from_metrics.into_iter().filter(|counts| !logged.contains(&counts.service)));
    remove_erratic(&mut counted, traced, placer.model);
    join_by_totals(&mut counted, traced, placer.model);
    remove_unused(first_new, &mut counted, placer.model);
    if !placer.ignored.is_empty() {
        let note = format!("ignored requests that match no endpoint of the scenario: {}", listed(placer.ignored));
        model.notes.push(note + "; give a service its other names in `metadata.aliases`");
    }
    counted
}

/// Keeps the same requests from counting twice, under a counted route and under a traced one.
///
/// If some counted routes of a service match no traced route, and a traced route has more requests than were counted for
/// it, the two sources name routes differently. The counts then give only the service's total, and the traces its mix.
fn join_by_totals(counted: &mut [Counted], traced: &Traced<'_>, model: &mut Model) {
    for (service, endpoints) in model.by_service().into_iter().enumerate() {
        let own = || counted.iter().filter(|counts| counts.service == service);
        let has_surplus = |index: &usize| {
            let rate: f64 = own().filter(|counts| counts.endpoint == Some(*index)).filter_map(Counted::rate).sum();
            let expected = rate * traced.seconds();
            traced.roots(*index).count() as f64 > SURPLUS.0 * expected + SURPLUS.1 * (expected + 1.0).sqrt()
        };
        let is_untraced = |counts: &Counted| counts.endpoint.is_some_and(|index| traced.count(index) == 0);
        if own().any(|counts| is_untraced(counts) && counts.rate().is_some()) && endpoints.iter().any(has_surplus) {
            let name = &model.services[service].name;
            model.notes.push(format!("the counted and the traced routes of {name} differ, so the traces give the mix"));
            counted.iter_mut().filter(|counts| counts.service == service).for_each(|counts| counts.endpoint = None);
        }
    }
}

/// Drops the erratic counters of services that have traces to use instead. A counter is erratic if it keeps falling,
/// which happens when several processes share one scrape target.
fn remove_erratic(counted: &mut Vec<Counted>, traced: &Traced<'_>, model: &mut Model) {
    let erratic: BTreeSet<usize> =
        counted.iter().filter(|counts| counts.stats.is_erratic).map(|counts| counts.service).collect();
    let by_service = model.by_service();
    for service in erratic {
        if by_service[service].iter().any(|endpoint| traced.count(*endpoint) > 0) {
            counted.retain(|counts| counts.service != service);
            model.has_ignored_counters = true;
            note_erratic(service, model);
        } else {
            let measure = "enable the multi-process mode of its metrics library, or add traces or a log";
            let name = model.services[service].name.clone();
            model.add_doubt(&name, format!("its request counters {ERRATIC}, so its rate is wrong"), measure);
        }
    }
}

fn note_erratic(service: usize, model: &mut Model) {
    model.notes.push(format!("ignored the request counters of {}, which {ERRATIC}", model.services[service].name));
}

/// Removes the endpoints that no entry of `counted` refers to any more, because counts from another source have
/// replaced theirs. Only endpoints from index `first` onwards are considered.
fn remove_unused(first: usize, counted: &mut [Counted], model: &mut Model) {
    let used: BTreeSet<usize> = counted.iter().filter_map(|counts| counts.endpoint).collect();
    let mut moved = BTreeMap::new();
    for (index, endpoint) in (first..).zip(model.endpoints.split_off(first)).filter(|(index, _)| used.contains(index)) {
        moved.insert(index, model.endpoints.len());
        model.endpoints.push(endpoint);
    }
    for endpoint in counted.iter_mut().filter_map(|counts| counts.endpoint.as_mut()) {
        *endpoint = moved.get(endpoint).copied().unwrap_or(*endpoint);
    }
}

/// Facts about a route in relation to the other routes of its service, which decide the endpoint that it gets.
#[derive(Clone, Copy)]
struct Siblings {
    /// Whether any route of the service matches the name of one of its endpoints.
    has_names: bool,
    is_only: bool,
    is_rare: bool,
}

struct Placer<'a, 'b, 'c> {
    traced: &'a Traced<'a>,
    proxies: &'a Proxies<'b, 'c>,
    names: &'a mut Names,
    model: &'a mut Model,
    ignored: Vec<String>,
    /// Whether to keep a proxy's own request counters, because its backends' counters do not account for all its
    /// requests.
    keeps_frontends: bool,
}

impl Placer<'_, '_, '_> {
    fn place(&mut self, mut all: Vec<RequestStats>, period: Range<f64>, is_log: bool) -> Vec<Counted> {
        all.order_by(|a, b| b.total.total_cmp(&a.total));
        let is_alone = all.iter().all(|stats| stats.service == all[0].service);
        let is_empty = self.model.services.is_empty();
        let mut by_service: BTreeMap<usize, Vec<(RequestStats, Option<usize>)>> = BTreeMap::new();
        let has_backends = all.iter().any(|stats| !stats.is_frontend);
        let mut is_repeated = false;
        for stats in all {
            if stats.is_frontend && has_backends && is_empty && !self.keeps_frontends {
                is_repeated = true;
                continue;
            }
            let services = self.services(&stats, is_empty, is_log || is_alone);
            let traced = self.traced_endpoint(&services, &route(&stats));
            match traced.map(|endpoint| self.model.endpoints[endpoint].service).or(self.choose(&services, &stats)) {
                Some(service) => by_service.entry(service).or_default().push((stats, traced)),
                None => self.ignore(&stats),
            }
        }
        let mut counted = Vec::new();
        for (service, mut all) in by_service {
            if all.iter().any(|(stats, _)| !stats.is_frontend) {
                is_repeated |= all.iter().any(|(stats, _)| stats.is_frontend);
                all.retain(|(stats, _)| !stats.is_frontend);
            }
            let total: f64 = all.iter().map(|(stats, _)| stats.total).sum();
            let bases = self.proxies.base.endpoints_of(service);
            let has_names = all
                .iter()
                .any(|(stats, _)| routes::named(bases, &route(stats)).is_some_and(|index| !bases[index].is_generic()));
            let is_only = all.iter().all(|(stats, _)| route(stats) == route(&all[0].0));
            for (rank, (stats, traced)) in all.into_iter().enumerate() {
                let is_rare = rank >= routes::limit(self.model) || stats.total < ROUTE_SHARE_MIN * total;
                let untraced = || self.endpoint(service, &route(&stats), Siblings { has_names, is_only, is_rare });
                match traced.map(Some).or_else(untraced) {
                    Some(endpoint) => counted.push(Counted { stats, service, endpoint, period: period.clone() }),
                    None => self.ignore(&stats),
                }
            }
        }
        if is_repeated && !self.keeps_frontends {
            let note = "left out the requests that a proxy received, because the services behind it count them too";
            self.model.notes.push(note.to_owned());
        }
        counted
    }

    fn ignore(&mut self, stats: &RequestStats) {
        let Some(ServiceName::Known(name) | ServiceName::Unknown(name)) = &stats.service else {
            return self.ignored.push(format!("{} ({})", route(stats).label(), count(stats.total)));
        };
        self.ignored.push(format!("{} ({})", format!("{name} {}", route(stats).label()).trim(), count(stats.total)));
    }

    /// Lists the services that may have handled the requests in `stats`. Requests counted at a proxy, or under an
    /// unknown name, are attributed to entry-point services.
    fn services(&mut self, stats: &RequestStats, is_empty: bool, can_be_entry: bool) -> Vec<usize> {
        let name = stats.service.as_ref().map(|(ServiceName::Known(name) | ServiceName::Unknown(name))| name.as_str());
        let all: Vec<usize> = (0..self.model.services.len()).collect();
        let found = name
            .and_then(|name| self.names.find(name).or_else(|| self.names.similar(name, &all).filter(|_| !is_empty)));
        let fronts = match found {
            Some(service) if !self.proxies.is_proxy(service) => return vec![service],
            Some(proxy) => {
                self.proxies.behind((0..self.proxies.base.endpoints_of(proxy).len()).map(|index| (proxy, index)))
            }
            None if is_empty => {
                let service = self.names.find_or_add(name.unwrap_or("app"));
                self.model.add_services(self.names.all());
                return vec![service];
            }
            None if name.is_some() && !can_be_entry => return Vec::new(),
            None => self.proxies.fronts.concat(),
        };
        // Sort proxies last, so that a request is attributed to the proxy itself only as a last resort.
        let mut services: Vec<usize> = fronts.iter().map(|front| front.service).collect();
        let roots = (0..self.traced.by_endpoint.len())
            .filter(|index| found.is_none() && self.traced.roots(*index).next().is_some());
        services.extend(roots.map(|endpoint| self.model.endpoints[endpoint].service));
        services.order_by_key(|service| self.proxies.is_proxy(*service));
        services
    }

    fn traced_endpoint(&self, services: &[usize], route: &Route) -> Option<usize> {
        let score = |index: usize| {
            let endpoint = &self.model.endpoints[index];
            let is_candidate = services.contains(&endpoint.service) && self.traced.count(index) > 0;
            let similarity =
                routes::similarity(route, &endpoint.route).filter(|_| is_candidate && !route.path.is_empty())?;
            Some((self.traced.roots(index).next().is_some(), similarity, self.traced.count(index), index))
        };
        (0..self.traced.by_endpoint.len()).filter_map(score).max().map(|best| best.3)
    }

    /// Chooses which of several services receives an untraced route.
    fn choose(&self, services: &[usize], stats: &RequestStats) -> Option<usize> {
        let fronts: Vec<_> =
            self.proxies.fronts.iter().flatten().filter(|front| services.contains(&front.service)).cloned().collect();
        let applications: Vec<_> =
            fronts.iter().filter(|front| !self.proxies.is_proxy(front.service)).cloned().collect();
        let front = self.proxies.choose(&applications, None, &route(stats)).filter(|_| services.len() > 1);
        front.map(|front| front.service).or(services.first().copied())
    }

    /// Finds or adds the endpoint for a route that has no traces. `Some(None)` means that its counts apply to the whole
    /// service.
    fn endpoint(
        &mut self,
        service: usize,
        route: &Route,
        Siblings { has_names, is_only, is_rare }: Siblings,
    ) -> Option<Option<usize>> {
        let base = self.proxies.base;
        let bases = self.proxies.base.endpoints_of(service);
        let of_service = |index: &usize| self.model.endpoints[*index].service == service;
        let is_traced = (0..self.traced.by_endpoint.len()).filter(of_service).any(|index| self.traced.count(index) > 0);
        let is_entry = bases.is_empty() || self.proxies.fronts.iter().flatten().any(|front| front.service == service);
        let named = routes::named(bases, route).filter(|_| !route.path.is_empty());
        let default = routes::default(bases, &[]);
        if let Some(index) = named {
            return Some(Some(routes::of_base(base, service, index)));
        }
        if has_names && default.is_none_or(|index| !bases[index].is_generic()) && !route.path.is_empty() {
            return None;
        }
        let several = bases.iter().filter(|endpoint| endpoint.name != "health").count() > 1;
        if route.path.is_empty() && (is_traced || several) || !is_entry && (is_traced || several && !has_names) {
            return Some(None);
        }
        let is_split = is_entry && !route.path.is_empty() && (is_traced || !is_only);
        if let Some(index) = default.filter(|index| !is_split || !bases[*index].has_open_time()) {
            return Some(Some(routes::of_base(base, service, index)));
        }
        let route = if is_rare { routes::other() } else { route.clone() };
        let is_same =
            |endpoint: &Endpoint| endpoint.service == service && endpoint.route == route && endpoint.body == Body::Kept;
        let existing = self.model.endpoints.iter().position(is_same);
        // In a traced service, do not copy the base scenario's guessed endpoint, because the traces have replaced its
        // calls.
        let name = routes::name(&route);
        let description = route.label();
        let base = default.filter(|_| !is_traced);
        let endpoint = Endpoint { service, name, route, description, base, body: Body::Kept, ..Endpoint::default() };
        Some(Some(existing.unwrap_or_else(|| routes::add(self.model, endpoint))))
    }
}

fn route(stats: &RequestStats) -> Route {
    Route { method: stats.method.clone(), path: stats.route.clone() }
}
