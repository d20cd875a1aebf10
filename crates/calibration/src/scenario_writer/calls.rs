//! Writes the call steps of a calibrated scenario, keeping the base scenario's policies and routing for each callee.

use gameday_loader::schema::Step;
use models::policy::CallPolicy;

use super::Writer;
use super::ron::{Item, group, has_comment, is_open, quoted};
use crate::base_scenario::{BaseEndpoint, Site};
use crate::formatting::duration;
use crate::inferred_model::{Body, Link, Retry};

/// The comment with which the importer marks nginx retries that apply only to idempotent methods.
const IDEMPOTENT_ONLY: &str = "// Not for POST, LOCK or PATCH";
/// A configured timeout is taken to explain the measured timeout if it is below this multiple of the measured value.
const TIMEOUT_MATCH_FACTOR: f64 = 1.2;

impl<'b> Writer<'_, 'b> {
    /// Finds a call to `service` in the base scenario, first in the `caller` endpoint and then in the other endpoints
    /// of its service.
    fn site(&self, caller: usize, service: usize) -> Option<(&BaseEndpoint<'b>, &Site<'b>)> {
        let caller = &self.model.endpoints[caller];
        let endpoints = self.base.endpoints_of(caller.service);
        let mut candidates = caller.base.map(|own| &endpoints[own]).into_iter().chain(endpoints);
        candidates.find_map(|endpoint| Some((endpoint, endpoint.sites.iter().find(|site| site.service == service)?)))
    }

    pub(super) fn link(&self, caller: usize, service: usize) -> Option<&Link> {
        self.model.links.get(&(self.model.endpoints[caller].service, service))
    }

    /// The step with which `caller` calls `callee`.
    pub(super) fn call(&self, caller: usize, callee: usize) -> Item {
        let service = self.model.endpoints[callee].service;
        if let Some((endpoint, site)) = self.site(caller, service)
            && self.is_routing(endpoint, site.step)
            && let Some(step) = self.copy(endpoint, &endpoint.step_path(site.step), Some(callee))
        {
            return step;
        }
        match self.link(caller, service).is_some_and(|link| link.optional.contains(&(caller, callee))) {
            true => {
                let of = group("[", vec![self.arguments("(", caller, callee, 1)]).named("of");
                group("Fallback(", vec![of, Item::literal("true").named("or_default")])
                    .measured("requests succeed although this call fails")
            }
            false => self.arguments("Call(", caller, callee, 1),
        }
    }

    /// Whether a step of the base scenario is configured routing (load balancing, a fallback or a traffic split) rather
    /// than a guess.
    fn is_routing(&self, endpoint: &BaseEndpoint<'_>, index: usize) -> bool {
        let path = endpoint.step_path(index);
        let is_routing = match &endpoint.steps[index] {
            Step::Branch(ways) => {
                let is_single =
                    |steps: &[Step]| steps.iter().filter(|step| !matches!(step, Step::Mirror(_))).count() == 1;
                ways.iter().all(|way| is_single(&way.steps)) && !self.base.is_guessed_branch(&path)
            }
            Step::Balance(_) | Step::Fallback { .. } | Step::FallbackOn { .. } => true,
            _ => false,
        };
        is_routing && !self.base.is_open(&path)
    }

    /// Writes the fields of a call, after the opening text `open`.
    pub(super) fn arguments(&self, open: &str, caller: usize, callee: usize, times: usize) -> Item {
        let mut fields = vec![Item::new(self.refer(callee)).named("to")];
        fields.extend((times > 1).then(|| Item::literal(times.min(usize::from(u16::MAX)).to_string()).named("times")));
        let policies = self.policies(caller, callee);
        match &policies[..] {
            [] => group(open, fields),
            // Keep a single guessed policy on the call's line for brevity, since every call to a data store has a
            // guessed timeout.
            [only] if only.is_guess() && !has_comment(only, "") => {
                fields.push(group("[", vec![only.clone().unmarked()]).named("policies"));
                group(open, fields).guessed()
            }
            _ => {
                fields.push(group("[", policies).named("policies"));
                group(open, fields)
            }
        }
    }

    /// Returns a call's policies from the base scenario, with guessed values replaced by the measured timeout and
    /// retries.
    fn policies(&self, caller: usize, callee: usize) -> Vec<Item> {
        let service = self.model.endpoints[callee].service;
        let method = &self.model.endpoints[callee].route.method;
        let mut policies: Vec<(Option<&CallPolicy>, Item)> = Vec::new();
        if let Some((_, site)) = self.site(caller, service) {
            for (index, policy) in site.call.policies.iter().enumerate() {
                let path = format!("{}.policies[{index}]", site.path);
                policies.extend(self.base.copy(&path, &[]).map(|item| (Some(policy), item)));
            }
        } else if let Some(timeout) = self.timeout_of_hosted_cache(caller, service) {
            let is_measured = self.link(caller, service).is_some_and(|link| link.timeout.is_some());
            policies.extend((!is_measured).then_some((None, timeout)));
        }
        let Some(link) = self.link(caller, service) else {
            return policies.into_iter().map(|(_, item)| item).collect();
        };
        if let Some((seconds, mark)) = &link.timeout {
            let timeout = |policy: Option<&CallPolicy>| match policy {
                Some(CallPolicy::Timeout(timeout)) => Some(timeout.0.as_secs_f64()),
                _ => None,
            };
            policies.retain(|(policy, item)| timeout(*policy).is_none() || !is_open(item));
            if !policies
                .iter()
                .filter_map(|(policy, _)| timeout(*policy))
                .any(|own| own < TIMEOUT_MATCH_FACTOR * seconds)
            {
                policies.push((None, Item::new(format!("Timeout(\"{}\")", duration(*seconds))).marked(mark)));
            }
        }
        if let Some(retry) = link.retry.as_ref().filter(|_| link.retried_methods.contains(method)) {
            add_retry(&mut policies, retry);
        }
        policies.into_iter().map(|(_, item)| item).collect()
    }

    /// Copies the steps with which a proxy's endpoint forwards requests to `callee`, omitting the branches that lead to
    /// other services.
    pub(super) fn forward(
        &self,
        endpoint: &BaseEndpoint<'_>,
        (path, steps): (&str, &[Step]),
        callee: usize,
    ) -> Vec<Item> {
        let service = self.model.endpoints[callee].service;
        let reaches =
            |path: &str| endpoint.sites.iter().any(|site| site.service == service && site.path.starts_with(path));
        let mut items = Vec::new();
        for (index, step) in steps.iter().enumerate() {
            let path = format!("{path}[{index}]");
            let way = step.inside(&path).into_iter().find(|(path, _)| reaches(path));
            match way.filter(|_| self.base.is_guessed_branch(&path)) {
                Some((path, steps)) => items.extend(self.forward(endpoint, (&path, steps), callee)),
                None if matches!(step, Step::Work(_) | Step::Sleep(_)) && self.base.is_open(&path) => {}
                None => items.extend(self.copy(endpoint, &path, Some(callee))),
            }
        }
        items
    }

    /// Copies a step of the base scenario. If `callee` is given, each call in the step is redirected to the endpoint of
    /// the called service that has the same route as `callee`.
    pub(super) fn copy(&self, endpoint: &BaseEndpoint<'_>, path: &str, callee: Option<usize>) -> Option<Item> {
        let mut replacements = Vec::new();
        let is_unsafe = callee.is_some_and(|callee| {
            ["POST", "LOCK", "PATCH"].contains(&self.model.endpoints[callee].route.method.as_str())
        });
        let is_limited = is_unsafe && has_comment(self.base.tree.find(path)?, IDEMPOTENT_ONLY);
        let mut limit = |path: String| {
            replacements.extend(is_limited.then(|| (format!("{path}.retry_on"), "[ConnectFailure]".to_owned())))
        };
        limit(path.to_owned());
        let sites = endpoint.sites_in(path);
        sites.iter().for_each(|site| {
            (0..site.call.policies.len()).for_each(|index| limit(format!("{}.policies[{index}]", site.path)))
        });
        for site in sites {
            let own = self.of_base(site.service, site.endpoint);
            let target = callee.and_then(|callee| self.counterpart(callee, site.service)).unwrap_or(own);
            let reference = self.refer(target);
            // If calibration added endpoints to a service, a call that names only the service has become ambiguous.
            // Rewrite such a call to name the endpoint.
            let is_same = target == own
                && (site.call.to.contains('/')
                    || self.by_service[site.service].len() == self.base.endpoints[site.service].len());
            replacements.extend((!is_same).then(|| (format!("{}.to", site.path), reference)));
        }
        self.base.copy(path, &replacements)
    }

    /// Finds the endpoint of `service` that serves the same route as `endpoint`.
    fn counterpart(&self, endpoint: usize, service: usize) -> Option<usize> {
        let wanted = &self.model.endpoints[endpoint];
        let is_same = |other: &&usize| {
            self.model.endpoints[**other].route == wanted.route && self.model.endpoints[**other].body != Body::Fixed
        };
        if wanted.service == service { Some(endpoint) } else { self.by_service[service].iter().find(is_same).copied() }
    }

    /// Returns a quoted reference to an endpoint, and marks the endpoint as needed in the output.
    pub(super) fn refer(&self, endpoint: usize) -> String {
        self.needed.borrow_mut().insert(endpoint);
        quoted(&self.model.reference(endpoint))
    }
}

/// Adds the retry policy inferred from traces, unless a configured policy already accounts for the observed retries.
fn add_retry(policies: &mut Vec<(Option<&CallPolicy>, Item)>, retry: &Retry) {
    let configured = policies.iter().enumerate().find_map(|(index, (policy, item))| match policy {
        // Find a configured policy that could have caused the observed retries: a proxy's policy if a proxy retried,
        // and otherwise a client's. A policy is taken to be a proxy's if it sets `retry_on`.
        Some(CallPolicy::Retry(own)) if own.retry_on.is_empty() != retry.is_in_proxy => {
            Some((index, own.attempts, item))
        }
        _ => None,
    });
    let mut attempts = retry.attempts;
    if let Some((index, own, item)) = configured {
        if retry.is_in_proxy || own >= attempts && !is_open(item) {
            return;
        }
        attempts = attempts.max(own);
        policies.remove(index);
    }
    let backoff = match retry.backoff {
        (0.0, _) => "first: \"0s\"".to_owned(),
        (first, factor) => format!(
            "first: \"{}\", factor: {factor:?}{}",
            duration(first),
            if retry.has_jitter { "" } else { ", jitter: None" }
        ),
    };
    policies.insert(0, (None, Item::new(format!("Retry(attempts: {attempts}, {backoff})")).marked(&retry.mark)));
}
