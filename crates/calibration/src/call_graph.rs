//! Computes per-request totals, such as call counts and times, over the call graph inferred from telemetry.

use std::collections::BTreeMap;

use crate::inferred_model::{Body, Model, Node};

impl Model {
    /// Sums `value(callee)` over the calls that an average request to `endpoint` waits for. A group of parallel calls
    /// contributes only its largest value.
    pub(crate) fn sum_over_calls(&self, endpoint: usize, value: &dyn Fn(usize) -> f64) -> f64 {
        match &self.endpoints[endpoint].body {
            Body::Forward(callee) => value(*callee),
            Body::Traced(flow) => self.sum(&flow.nodes, &|node| match node {
                Node::Call(callee) => value(*callee),
                Node::Parallel(calls) => calls.iter().map(|(callee, _)| value(*callee)).fold(0.0, f64::max),
                _ => 0.0,
            }),
            _ => 0.0,
        }
    }

    /// The total network and framework overhead (transit time) of the calls that a request to `endpoint` waits for.
    pub(crate) fn carried_transit(&self, endpoint: usize) -> f64 {
        self.sum_over_calls(endpoint, &|callee| self.endpoints[callee].transit.fitted)
    }

    /// The mean duration of the `Work` and `Sleep` steps that model an endpoint's time, excluding time spent holding a
    /// connection.
    pub(crate) fn planned_time(&self, endpoint: usize) -> f64 {
        let Some(time) = &self.endpoints[endpoint].time else { return 0.0 };
        (time.mean + time.own_transit - time.caller_wait + self.carried_transit(endpoint))
            .max(self.cpu_outside_holds(endpoint))
    }

    /// The fraction of an endpoint's own time (the time outside its calls) that is CPU time.
    pub(crate) fn cpu_share(&self, endpoint: usize) -> f64 {
        let Some(time) = &self.endpoints[endpoint].time else { return 0.0 };
        (time.cpu / (time.mean + self.held_time(endpoint)).max(1e-9)).min(1.0)
    }

    pub(crate) fn cpu_outside_holds(&self, endpoint: usize) -> f64 {
        let cpu = self.endpoints[endpoint].time.as_ref().map_or(0.0, |time| time.cpu);
        (cpu - self.cpu_share(endpoint) * self.held_time(endpoint)).max(0.0)
    }

    /// The mean time that a request spends in its own service while it holds a database connection.
    pub(crate) fn held_time(&self, endpoint: usize) -> f64 {
        let Body::Traced(flow) = &self.endpoints[endpoint].body else { return 0.0 };
        self.sum(&flow.nodes, &|node| if let Node::Hold { time, .. } = node { time.mean() } else { 0.0 })
    }

    /// The queues that an endpoint of their host feeds, each with its messages per request.
    pub(crate) fn hosted_queues(&self, broker: usize) -> Vec<(usize, f64)> {
        let endpoint = &self.endpoints[broker];
        let Body::Dependency(queues) = &endpoint.body else { return Vec::new() };
        queues.iter().copied().filter(|(queue, _)| self.queues[*queue].host == Some(endpoint.service)).collect()
    }

    /// The mean time that a request waits for hosted queues. A simulation shows it as the request's own time.
    pub(crate) fn publishing_time(&self, endpoint: usize) -> f64 {
        let time = |callee: usize| if self.hosted_queues(callee).is_empty() { 0.0 } else { self.planned_time(callee) };
        self.sum_over_calls(endpoint, &time)
    }

    /// Sums `value` over the call flow `nodes`, weighting each node by the probability that a request runs it.
    fn sum(&self, nodes: &[Node], value: &dyn Fn(&Node) -> f64) -> f64 {
        let inside = |node: &Node| match node {
            Node::Hold { nodes, .. } => self.sum(nodes, value),
            Node::Branch(ways) => ways.iter().map(|(share, nodes)| share * self.sum(nodes, value)).sum(),
            Node::Miss { cache, nodes } => (1.0 - self.caches[*cache].hit_ratio) * self.sum(nodes, value),
            Node::Call(_) | Node::Parallel(_) | Node::Detached(_) => 0.0,
        };
        nodes.iter().map(|node| value(node) + inside(node)).sum()
    }

    /// Returns the mean number of calls and messages that one request to `endpoint` sends to each other endpoint.
    pub(crate) fn callees(&self, endpoint: usize) -> BTreeMap<usize, f64> {
        let mut callees = BTreeMap::new();
        let mut add = |callee: usize, times: f64| *callees.entry(callee).or_default() += times;
        match &self.endpoints[endpoint].body {
            Body::Traced(flow) => self.visit_calls(&flow.nodes, 1.0, &mut add),
            Body::Dependency(queues) => {
                queues.iter().for_each(|(queue, times)| add(self.queues[*queue].consumer, *times))
            }
            Body::Forward(callee) => add(*callee, 1.0),
            Body::Fixed | Body::Kept => {}
        }
        callees
    }

    fn visit_calls(&self, nodes: &[Node], share: f64, visit: &mut dyn FnMut(usize, f64)) {
        for node in nodes {
            match node {
                Node::Call(callee) | Node::Detached(callee) => visit(*callee, share),
                Node::Parallel(calls) => calls.iter().for_each(|(callee, times)| visit(*callee, share * *times as f64)),
                Node::Hold { nodes, .. } => self.visit_calls(nodes, share, visit),
                Node::Branch(ways) => ways.iter().for_each(|(own, nodes)| self.visit_calls(nodes, share * own, visit)),
                Node::Miss { cache, nodes } => {
                    self.visit_calls(nodes, share * (1.0 - self.caches[*cache].hit_ratio), visit)
                }
            }
        }
    }

    /// The mean number of calls per client request, counting the request itself as one.
    pub(crate) fn calls_per_request(&self) -> f64 {
        let mut known = vec![None; self.endpoints.len()];
        let mut calls = 0.0;
        let mut requests = 0.0;
        for workload in &self.workloads {
            let rate = workload.observed.rate.unwrap_or(1.0);
            for (endpoint, share) in &workload.mix {
                calls += rate * share * self.calls_from(*endpoint, &mut known);
                requests += rate * share;
            }
        }
        if requests > 0.0 { calls / requests } else { 1.0 }
    }

    fn calls_from(&self, endpoint: usize, known: &mut [Option<f64>]) -> f64 {
        if let Some(calls) = known[endpoint] {
            return calls;
        }
        // Store a provisional result to stop infinite recursion, since a consumer can publish to its own queue.
        known[endpoint] = Some(1.0);
        let below = self.callees(endpoint).into_iter().map(|(callee, times)| times * self.calls_from(callee, known));
        let calls = 1.0 + below.sum::<f64>();
        known[endpoint] = Some(calls);
        calls
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inferred_model::{Endpoint, Flow, Workload};

    #[test]
    fn calls_per_request_multiplies_nested_fan_out() {
        let endpoint =
            |nodes| Endpoint { body: Body::Traced(Flow { nodes, ..Flow::default() }), ..Endpoint::default() };
        let half = Node::Branch(vec![(0.5, vec![Node::Parallel(vec![(2, 40)])]), (0.5, Vec::new())]);
        let model = Model {
            endpoints: vec![endpoint(vec![Node::Call(1); 100]), endpoint(vec![half]), Endpoint::default()],
            workloads: vec![Workload { mix: vec![(0, 1.0)], ..Workload::default() }],
            ..Model::default()
        };
        assert_eq!(model.calls_per_request(), 1.0 + 100.0 * 21.0);
    }
}
