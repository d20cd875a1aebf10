//! Writes the steps of an endpoint.

use gameday_loader::schema::{Step, walk};

use super::Writer;
use super::ron::{Item, group, quoted};
use super::service_time::{split, step};
use crate::base_scenario::BaseEndpoint;
use crate::distribution_fit::Shape;
use crate::formatting::{counted, percent, significant};
use crate::inferred_model::{Body, Flow, Node};

/// Time spent in the service while holding a connection is written as a step only if it is at least this many seconds.
const HELD_MIN: f64 = 5e-5;
/// A proxy's forwarding time is written to the scenario only if it exceeds this many seconds.
const FORWARD_TIME_MIN_S: f64 = 1e-5;
/// An error rate is written only above this fraction.
const FAILURE_SHARE_MIN: f64 = 1e-7;

fn branch(ways: Vec<(f64, Vec<Item>)>) -> Item {
    let way = |(share, steps): (f64, Vec<Item>)| {
        let weight =
            Item::literal(significant(100.0 * share, if share > 0.99 { 5 } else { 3 }).to_string()).named("weight");
        let steps = (!steps.is_empty()).then(|| group("[", steps).named("steps"));
        group("(", std::iter::once(weight).chain(steps).collect())
    };
    group("Branch([", ways.into_iter().filter(|(share, _)| *share > 0.0).map(way).collect())
}

pub(super) fn using(component: &str, steps: Vec<Item>) -> Item {
    let steps = (!steps.is_empty()).then(|| group("[", steps).named("steps"));
    group("Use(", std::iter::once(Item::new(quoted(component)).named("of")).chain(steps).collect())
}

/// Repeats `step` so that it runs `times` times on average, using a `Branch` for the fractional part.
pub(super) fn repeated(step: &Item, times: f64, source: &str) -> Vec<Item> {
    let whole = times.floor();
    let rest = times.fract();
    let mut steps = vec![step.clone(); whole as usize];
    if rest > 0.0 {
        steps.push(branch(vec![(rest, vec![step.clone()]), (1.0 - rest, Vec::new())]).measured(source));
    }
    steps
}

impl<'b> Writer<'_, 'b> {
    fn base_of(&self, index: usize) -> Option<&BaseEndpoint<'b>> {
        let endpoint = &self.model.endpoints[index];
        endpoint.base.map(|own| &self.base.endpoints[endpoint.service][own])
    }

    pub(super) fn steps(&self, index: usize) -> Vec<Item> {
        let endpoint = &self.model.endpoints[index];
        let steps = match &endpoint.body {
            Body::Fixed => return self.unmeasured(index),
            Body::Kept => self.kept(index, &|_, _| true),
            Body::Traced(flow) => self.traced(index, flow),
            Body::Dependency(queues) => {
                let is_replaced = |step: &Step| !queues.is_empty() && self.uses_queue(step);
                let mut steps = self.kept(index, &|_, step| !is_replaced(step));
                for (queue, times) in
                    queues.iter().filter(|(queue, _)| self.model.queues[*queue].host != Some(endpoint.service))
                {
                    steps.extend(repeated(
                        &using(&self.model.queues[*queue].name, Vec::new()),
                        *times,
                        "the share that this consumer gets",
                    ));
                }
                steps
            }
            Body::Forward(callee) => {
                let forward = self.base_of(index).map(|own| self.forward(own, (&own.path, own.steps), *callee));
                let time = if self.model.planned_time(index) > FORWARD_TIME_MIN_S {
                    self.own_time(index, 0.0)
                } else {
                    Vec::new()
                };
                time.into_iter().chain(forward.into_iter().flatten()).collect()
            }
        };
        let Some(failure) = endpoint.failure.as_ref().filter(|failure| failure.share > FAILURE_SHARE_MIN) else {
            return steps;
        };
        let fail =
            failure.time.iter().map(|time| step("Sleep", time)).chain([Item::new(format!("Fail({})", failure.status))]);
        let failing =
            branch(vec![(failure.share, fail.collect()), (1.0 - failure.share, Vec::new())]).measured(&failure.source);
        if failure.time.is_some() { [vec![failing], steps].concat() } else { [steps, vec![failing]].concat() }
    }

    fn uses_queue(&self, step: &Step) -> bool {
        let mut found = false;
        walk("", std::slice::from_ref(step), &mut |_, step| {
            let component =
                if let Step::Use(usage) = step { self.base.scenario.components.get(&usage.of) } else { None };
            found |= component.is_some_and(|component| component.properties().broker.is_some());
        });
        found
    }

    /// Writes the steps of an endpoint that has no measurements. If it was split into measured routes, it becomes a
    /// weighted branch over those routes.
    fn unmeasured(&self, index: usize) -> Vec<Item> {
        let routes = self.derived(index);
        let total: f64 = routes.iter().map(|route| self.model.endpoints[*route].observed.count.max(1.0)).sum();
        let way = |route: &usize| (self.model.endpoints[*route].observed.count.max(1.0) / total, self.steps(*route));
        match (self.base_of(index), &routes[..]) {
            (Some(own), _) if routes.is_empty() || !own.has_open_time() => {
                (0..own.steps.len()).flat_map(|step| self.base_step(index, own, step)).collect()
            }
            (_, [only]) => self.steps(*only),
            _ => vec![branch(routes.iter().map(way).collect()).measured("the mix of its routes")],
        }
    }

    /// Copies the endpoint's steps that `keep` accepts from the base scenario, and replaces the guessed service time
    /// with the measured one.
    fn kept(&self, index: usize, keep: &dyn Fn(usize, &Step) -> bool) -> Vec<Item> {
        let mut time = Some(self.own_time(index, 0.0));
        let Some(own) = self.base_of(index) else {
            let time = time.filter(|time| !time.is_empty());
            return time.unwrap_or_else(|| vec![Item::new("Work(\"2ms\")").guessed()]);
        };
        let is_timed = self.model.endpoints[index].time.is_some();
        let mut items = Vec::new();
        for (position, step) in own.steps.iter().enumerate().filter(|(position, step)| keep(*position, step)) {
            match self.replaced(own, position, step) {
                Some(Replaced::Time) if is_timed => items.extend(time.take().into_iter().flatten()),
                Some(Replaced::Failure) => {}
                _ => items.extend(self.base_step(index, own, position)),
            }
        }
        time.into_iter().flatten().chain(items).collect()
    }

    /// Whether a step of the base scenario is a guessed or previously measured service time or failure, which
    /// calibration replaces.
    fn replaced(&self, own: &BaseEndpoint<'_>, position: usize, step: &Step) -> Option<Replaced> {
        let mut has_time = false;
        let mut has_failure = false;
        let mut has_other = false;
        walk("", std::slice::from_ref(step), &mut |_, step| match step {
            Step::Work(_) | Step::Sleep(_) => has_time = true,
            Step::Fail(_) => has_failure = true,
            Step::Branch(_) => {}
            Step::Use(usage) => {
                let component = self.base.scenario.components.get(&usage.of);
                has_other |= !component.is_some_and(|component| component.properties().lends_permits());
            }
            _ => has_other = true,
        });
        let replaced = if has_failure { Some(Replaced::Failure) } else { has_time.then_some(Replaced::Time) };
        replaced.filter(|_| !has_other && self.base.is_open(&own.step_path(position)))
    }

    /// Copies a step of the base scenario. A call is repeated or made less frequent so that its callee receives the
    /// measured rate.
    fn base_step(&self, index: usize, own: &BaseEndpoint<'_>, position: usize) -> Vec<Item> {
        let factor = |callee: usize| {
            let factor = self.model.services[callee].call_factor?;
            Some(factor.min(self.model.calls_possible(index, &self.by_service[callee])))
        };
        let times = significant(own.sites_of(position).first().and_then(|site| factor(site.service)).unwrap_or(1.0), 2);
        let step = self.copy(own, &own.step_path(position), None);
        step.iter().flat_map(|step| repeated(step, times, "the rate of its callee")).collect()
    }

    fn traced(&self, index: usize, flow: &Flow) -> Vec<Item> {
        // Keep the steps that traces cannot show: hand-written delays and locks, mirrors, and a consumer's polls.
        let mut items = Vec::new();
        for own in self.base_of(index).into_iter() {
            for (position, step) in own.steps.iter().enumerate() {
                let mut sites = own.sites_of(position).iter();
                let is_unseen = |site: &crate::base_scenario::Site<'_>| {
                    let is_poll = self.base.endpoints[site.service][site.endpoint].is_poll();
                    is_poll
                        || self.base.text(&site.path).is_some_and(|text| text.starts_with("Mirror"))
                            && !self.base.is_open(&site.path)
                };
                let has_calls = sites.clone().next().is_some();
                if sites.all(is_unseen)
                    && (has_calls || !self.base.is_open(&own.step_path(position)))
                    && self.replaced(own, position, step).is_none()
                {
                    items.extend(self.copy(own, &own.step_path(position), None));
                }
            }
        }
        let resume = self.resume_time(index);
        let turns = self.model.sum_over_calls(index, &|_| 1.0);
        let turn =
            || (resume > 0.0).then(|| step("Work", &Shape::constant(resume)).measured("a turn of the event loop"));
        let source = counted(flow.requests, "trace");
        items.extend(turn().filter(|_| flow.time_position > 0));
        for position in 0..=flow.nodes.len() {
            if position == flow.time_position {
                // If the endpoint's main work directly follows a call, that work includes the time to resume the
                // request on the event loop. Drop the separate resume step that was just written.
                let follows_call =
                    position > 0 && matches!(flow.nodes[position - 1], Node::Call(_) | Node::Parallel(_));
                items.truncate(items.len() - usize::from(resume > 0.0 && follows_call));
                let extra = turns + f64::from(position > 0) - f64::from(follows_call);
                items.extend(self.own_time(index, resume * extra));
            }
            let nodes = flow.nodes.get(position..=position).unwrap_or_default();
            items.extend(self.nodes(index, nodes, &Context { source: &source, turn: &turn, held: None }));
        }
        items
    }

    fn nodes(&self, caller: usize, nodes: &[Node], context: &Context<'_>) -> Vec<Item> {
        let mut items = Vec::new();
        for node in nodes {
            match node {
                Node::Call(callee) | Node::Detached(callee)
                    if let steps = self.hosted_publishing(*callee)
                        && !steps.is_empty() =>
                {
                    items.extend(steps.into_iter().chain((context.turn)()));
                }
                Node::Call(callee) => {
                    let call = self.call(caller, *callee);
                    let service = self.model.endpoints[*callee].service;
                    let steps = std::iter::once(call).chain((context.turn)()).collect();
                    // Wrap the steps in the caller's connection pool for this service, unless the request already holds
                    // a connection to it.
                    items.extend(if context.held == Some(service) {
                        steps
                    } else {
                        self.pooled(caller, service, steps, context)
                    });
                }
                Node::Parallel(calls) => {
                    let arguments = calls.iter().map(|(callee, times)| self.arguments("(", caller, *callee, *times));
                    let mut steps = vec![group("All([", arguments.collect()).measured(context.source)];
                    steps.extend((context.turn)());
                    let services: std::collections::BTreeSet<usize> =
                        calls.iter().map(|call| self.model.endpoints[call.0].service).collect();
                    let mut pools = std::collections::BTreeSet::new();
                    for service in services.into_iter().filter(|service| context.held != Some(*service)) {
                        let pool = self.link(caller, service).and_then(|link| link.pool.as_ref());
                        if pool.is_some_and(|pool| pools.insert(&pool.name)) {
                            steps = self.pooled(caller, service, steps, context);
                        }
                    }
                    items.extend(steps);
                    for (callee, times) in calls {
                        items.extend(std::iter::repeat_n(self.hosted_publishing(*callee), *times).flatten());
                    }
                }
                Node::Detached(callee) => items
                    .push(self.arguments("Mirror(", caller, *callee, 1).measured("the request does not wait for it")),
                Node::Hold { database, time, nodes } => {
                    let cpu = self.model.cpu_share(caller) * time.mean();
                    let mut steps = if time.mean() < HELD_MIN {
                        Vec::new()
                    } else {
                        split(&self.simplified(caller, time), cpu, ["while it holds the connection"; 2])
                    };
                    steps.extend(self.nodes(caller, nodes, &Context { held: Some(*database), ..*context }));
                    items.extend(self.pooled(caller, *database, steps, context));
                }
                Node::Branch(ways) => {
                    let ways = ways.iter().map(|(share, nodes)| (*share, self.nodes(caller, nodes, context)));
                    items.push(branch(ways.collect()).measured(context.source));
                }
                Node::Miss { cache, nodes } => {
                    let cache = &self.model.caches[*cache];
                    let source = format!("{} of {} miss the cache", percent(1.0 - cache.hit_ratio), context.source);
                    items.push(using(&cache.name, self.nodes(caller, nodes, context)).measured(source));
                }
            }
        }
        items
    }

    /// Wraps `steps` in a `Use` of the caller's connection pool for `service`, if it has one.
    fn pooled(&self, caller: usize, service: usize, steps: Vec<Item>, context: &Context<'_>) -> Vec<Item> {
        match self.link(caller, service).and_then(|link| link.pool.as_ref()) {
            Some(pool) => vec![using(&pool.name, steps).measured(context.source)],
            None => steps,
        }
    }
}

enum Replaced {
    Time,
    Failure,
}

/// The context for writing the steps of one endpoint's inferred call sequence.
#[derive(Clone, Copy)]
struct Context<'a> {
    source: &'a str,
    /// The step with which an event loop resumes a request after a call.
    turn: &'a dyn Fn() -> Option<Item>,
    /// The database to which a connection is held.
    held: Option<usize>,
}
