//! Routes measured traffic through the proxies of the base scenario that have no spans of their own.
//!
//! Each untraced proxy gets one copy of its endpoint per route, so that the services behind it receive the measured mix
//! of routes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Traced, routes};
use crate::base_scenario::{Base, Role};
use crate::inferred_model::{Body, Endpoint, Model, Route};

/// When choosing a route's path through proxies, an endpoint whose name matches the route scores this many points. An
/// endpoint with a generic name scores 1.
const NAME_MATCH_SCORE: usize = 4;

/// An endpoint of the base scenario, as (service index, endpoint index).
type Hop = (usize, usize);

/// A backend endpoint, with the chain of untraced proxies (possibly empty) that leads to it.
#[derive(Clone, Debug)]
pub(super) struct Front {
    pub(super) proxies: Vec<Hop>,
    pub(super) service: usize,
    pub(super) endpoint: usize,
}

pub(super) struct Proxies<'a, 'b> {
    pub(super) base: &'a Base<'b>,
    /// For each workload of the base scenario, the backend endpoints that it reaches directly or through proxies.
    pub(super) fronts: Vec<Vec<Front>>,
    traced: BTreeSet<usize>,
    copies: BTreeMap<(Hop, Route), usize>,
}

/// Maps a calling service and a destination endpoint to the proxy endpoint between them, if there is one.
#[derive(Default)]
pub(super) struct Targets(BTreeMap<(usize, usize), usize>);

impl Targets {
    pub(super) fn resolve(&self, caller: u32, endpoint: u32) -> usize {
        self.0.get(&(caller as usize, endpoint as usize)).copied().unwrap_or(endpoint as usize)
    }
}

impl<'a, 'b> Proxies<'a, 'b> {
    pub(super) fn new(base: &'a Base<'b>, model: &Model) -> Proxies<'a, 'b> {
        let traced = model
            .endpoints
            .iter()
            .filter(|endpoint| matches!(endpoint.body, Body::Traced(_)))
            .map(|endpoint| endpoint.service);
        let mut proxies = Proxies { base, fronts: Vec::new(), traced: traced.collect(), copies: BTreeMap::new() };
        for workload in base.scenario.workloads.values() {
            let targets = workload.targets().into_iter().filter_map(|(_, to)| base.scenario.resolve(to));
            proxies.fronts.push(proxies.behind(targets));
        }
        proxies
    }

    pub(super) fn is_proxy(&self, service: usize) -> bool {
        let mut endpoints = self.base.endpoints_of(service).iter();
        !self.traced.contains(&service)
            && endpoints.clone().any(|endpoint| endpoint.role == Role::Forwarder)
            && !endpoints.any(|endpoint| endpoint.has_open_time())
    }

    /// Follows calls to `targets` through untraced proxies, and returns the backend endpoints reached, nearest first.
    pub(super) fn behind(&self, targets: impl Iterator<Item = Hop>) -> Vec<Front> {
        let front = |(service, endpoint): Hop| Front { proxies: Vec::new(), service, endpoint };
        let mut pending: Vec<Front> = targets.map(front).collect();
        let mut fronts = Vec::new();
        let mut next = 0;
        let mut seen = BTreeSet::new();
        while let Some(current) = pending.get(next).cloned() {
            next += 1;
            let endpoint = &self.base.endpoints[current.service][current.endpoint];
            if endpoint.role != Role::Forwarder || self.traced.contains(&current.service) {
                fronts.push(current);
            } else if seen.insert((current.service, current.endpoint)) {
                let proxies = [&current.proxies[..], &[(current.service, current.endpoint)]].concat();
                let behind = |site: &crate::base_scenario::Site<'_>| Front {
                    proxies: proxies.clone(),
                    ..front((site.service, site.endpoint))
                };
                pending.extend(endpoint.sites.iter().map(behind));
            }
        }
        fronts
    }

    /// Chooses the proxy chain in `fronts` by which `route` reaches `service`, or any service if that is `None`. It
    /// matches by name, because a proxy's endpoints are named after their paths.
    pub(super) fn choose<'f>(&self, fronts: &'f [Front], service: Option<usize>, route: &Route) -> Option<&'f Front> {
        let score = |front: &&Front| {
            let hops = front.proxies.iter().copied().chain([(front.service, front.endpoint)]);
            let of = |(service, endpoint): Hop| {
                let endpoints = self.base.endpoints_of(service);
                match routes::named(endpoints, route) == Some(endpoint) {
                    true => NAME_MATCH_SCORE,
                    false => usize::from(endpoints[endpoint].is_generic() || endpoints[endpoint].name == "root"),
                }
            };
            hops.map(of).max()
        };
        fronts.iter().rev().filter(|front| service.is_none_or(|service| front.service == service)).max_by_key(score)
    }

    /// Gives each proxy in `front` an endpoint that forwards towards `endpoint`, and returns the outermost one.
    pub(super) fn lead(&mut self, front: &Front, endpoint: usize, model: &mut Model) -> usize {
        let Endpoint { route, name, description, .. } = model.endpoints[endpoint].clone();
        let name = if route == Route::default() { name } else { routes::name(&route) };
        front.proxies.iter().rev().fold(endpoint, |callee, hop @ (service, index)| {
            // If the proxy already has an endpoint for this route, reuse it, provided that the proxy load-balances
            // between that endpoint's backend and `callee`.
            let is_shared = |copy: &&usize| match model.endpoints[**copy].body {
                Body::Forward(other) => {
                    self.same_step(*hop, [other, callee].map(|target| model.endpoints[target].service))
                }
                _ => false,
            };
            if let Some(copy) = self.copies.get(&(*hop, route.clone())).filter(is_shared) {
                return *copy;
            }
            let route = route.clone();
            let description = description.clone();
            let body = Body::Forward(callee);
            let copy = Endpoint {
                service: *service,
                name: name.clone(),
                route,
                description,
                base: Some(*index),
                body,
                ..Endpoint::default()
            };
            // Reuse the proxy's endpoint for this route if an earlier calibration created it. Otherwise add a new one.
            let own = routes::of_base(self.base, *service, *index);
            let key = (*hop, copy.route.clone());
            let copy = match model.endpoints[own].name == name && model.endpoints[own].body == Body::Fixed {
                true => {
                    model.endpoints[own] = copy;
                    own
                }
                false => routes::add(model, copy),
            };
            self.copies.insert(key, copy);
            copy
        })
    }

    /// Whether a proxy endpoint load-balances across both `callees` in a single step. This is false for a guessed split
    /// that sends different URL paths to each callee.
    fn same_step(&self, (service, index): Hop, callees: [usize; 2]) -> bool {
        let endpoint = &self.base.endpoints[service][index];
        let [first, second] =
            callees.map(|callee| endpoint.sites.iter().find(|site| site.service == callee).map(|site| site.step));
        callees[0] == callees[1]
            || first.is_some_and(|step| Some(step) == second && !self.base.is_guessed_branch(&endpoint.step_path(step)))
    }

    /// Finds the traced calls that the configuration sends through a proxy.
    pub(super) fn targets(&mut self, traced: &Traced<'_>, model: &mut Model) -> Targets {
        let mut calls = BTreeSet::new();
        for request in &traced.requests {
            let callees = request.calls.iter().filter_map(|call| call.callee);
            calls.extend(
                callees.map(|callee| (request.service as usize, traced.requests[callee as usize].endpoint as usize)),
            );
        }
        let mut targets = Targets::default();
        for (caller, endpoint) in calls {
            let sites = self.base.endpoints_of(caller).iter().flat_map(|endpoint| &endpoint.sites);
            let fronts = self.behind(sites.map(|site| (site.service, site.endpoint)));
            let callee = &model.endpoints[endpoint];
            let is_direct = fronts.iter().any(|front| front.service == callee.service && front.proxies.is_empty());
            if let Some(front) = self.choose(&fronts, Some(callee.service), &callee.route).filter(|_| !is_direct) {
                targets.0.insert((caller, endpoint), self.lead(front, endpoint, model));
            }
        }
        targets
    }
}
