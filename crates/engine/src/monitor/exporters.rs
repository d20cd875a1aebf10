//! The scrape targets of a scenario: decides which of them respond, and collects their samples.

use std::sync::Arc;

use gameday_loader::layout::Layout;
use gameday_loader::schema::{HttpMetrics, Monitoring};
use gameday_loader::series::{Demand, Source};
use models::component::Component;
use models::metric_spec::{Kind, Reading};
use models::place::Place;
use models::world::{Fact, World};
use sim_core::rng::hash_name;
use sim_core::{Draw, RequestRng, Seed, Time};

use super::error_budget::Budget;
use super::kube_workload_series::Workloads;
use super::nodes::Nodes;
use super::pods::Pods;
use super::proxy_call_counters::Proxy;
use super::releases::Releases;
use super::requests::{self, Requests};
use super::samples::Samples;
use super::scrape::{Scrape, Subject, flag};

/// Decides which scrapes are lost.
#[derive(Clone, Copy)]
pub(super) struct Losses {
    rng: RequestRng,
    probability: f64,
    /// The time of the scrape.
    now: Time,
}

impl Losses {
    /// Whether the probability of losing a scrape is zero. Callers can then skip building the target names, which are
    /// needed only to seed the random decision.
    pub(super) fn are_none(&self) -> bool {
        self.probability <= 0.0
    }

    pub(super) fn responds(&self, target: &str) -> bool {
        !self.rng.branch(hash_name(target)).branch(self.now.as_nanos()).chance(self.probability)
    }
}

#[derive(Clone)]
pub(super) struct Exporters {
    demand: Arc<Demand>,
    losses: Losses,
    http_metrics: HttpMetrics,
    proxy: Proxy,
    requests: Requests,
    pods: Pods,
    nodes: Nodes,
    workloads: Workloads,
    releases: Releases,
    budgets: Vec<Budget>,
    /// For each service, the indices of its error budgets in `budgets`.
    budgets_of: Vec<Vec<usize>>,
    /// The name of each component, and its gauges and counters.
    components: Vec<(String, Vec<(Reading, u64)>)>,
}

impl Exporters {
    pub(super) fn new(layout: &Layout<'_>, settings: &Monitoring, demand: Arc<Demand>, seed: Seed) -> Exporters {
        let budgets = settings.slos.iter().map(|(name, slo)| Budget::new(name, slo));
        let readings = |component: &Component| component.readings().iter().map(|reading| (*reading, 0)).collect();
        let rng = RequestRng::new(seed.stream("scrapes").next_u64());
        let mut budgets_of = vec![Vec::new(); layout.scenario.services.len()];
        for (index, (name, slo)) in settings.slos.iter().enumerate() {
            budgets_of[usize::from(layout.service(slo.service(name)).0)].push(index);
        }
        Exporters {
            losses: Losses { rng, probability: settings.scrapes_lost.fraction(), now: Time::ZERO },
            http_metrics: settings.http_metrics,
            proxy: Proxy::new(layout, requests::meter(&demand)),
            requests: Requests::new(layout),
            pods: Pods::new(layout),
            nodes: Nodes::new(layout.scenario),
            workloads: Workloads::new(layout),
            releases: Releases::new(layout),
            budgets: budgets.collect(),
            budgets_of,
            components: layout
                .scenario
                .components
                .iter()
                .map(|(name, component)| (name.clone(), readings(component)))
                .collect(),
            demand,
        }
    }

    pub(super) fn into_budgets(self) -> Vec<Budget> {
        self.budgets
    }

    pub(super) fn fact(&mut self, now: Time, fact: &Fact) {
        if let Some((service, outcome, latency)) = self.proxy.fact(fact) {
            self.budgets_of[usize::from(service.0)].iter().for_each(|at| self.budgets[*at].count(outcome, latency));
        }
        match *fact {
            Fact::Booted { replica, worked } => self.pods.booted(replica, worked),
            Fact::Released { release, phase, reason, .. } => self.releases.update(now, release, phase, reason),
            Fact::Component { component, reading, value } => {
                let readings = &mut self.components[usize::from(component.0)].1;
                if let Some((reading, last)) = readings.get_mut(usize::from(reading)) {
                    *last = if let Kind::Level(_) = reading.kind { value } else { *last + value };
                }
            }
            _ => {}
        }
    }

    /// Scrapes all targets.
    pub(super) fn scrape(&mut self, now: Time, world: &World, scrape: &mut Scrape) -> Samples {
        self.budgets.iter_mut().for_each(|budget| budget.sample(now));
        if self.demand.outputs().is_empty() {
            return Samples::default();
        }
        let losses = Losses { now, ..self.losses };
        let responds = |target: &str| losses.responds(target);
        let demand = &*self.demand;
        let names = demand.exports().services();
        let nodes = self.nodes.list(world.node_objects(Place::default()), &losses);
        let pods = self.pods.list(now, world, names, &nodes, &losses);
        let has_containers = demand.wants(Source::Cadvisor) || demand.wants(Source::CadvisorByService);
        for pod in pods.iter().filter(|pod| pod.object.replica.is_some()) {
            pod.scrape_up(scrape);
            if has_containers {
                self.pods.scrape_containers(scrape, pod);
            }
        }
        if demand.wants(Source::Kubelet) {
            nodes.iter().flatten().for_each(|node| node.scrape_kubelet(scrape));
        }

        let at = self.requests.at(demand, &pods, &responds);
        let is_proxied = self.http_metrics == HttpMetrics::Proxy;
        for source in [Source::Slo, Source::Http].into_iter().filter(|source| demand.wants(*source)) {
            match world.request_meter() {
                Some(meter) if source == Source::Http && !is_proxied => at.scrape_meter(scrape, source, meter),
                _ => at.scrape_proxy(scrape, source, &self.proxy),
            }
        }
        world.request_meter().into_iter().for_each(|meter| at.scrape_libraries(scrape, meter));

        let has_state = responds("kube-state-metrics");
        scrape.sample(Subject::new(Source::State, None, &[]), "up", &[], flag(has_state));
        if has_state && demand.wants(Source::State) {
            pods.iter().for_each(|pod| self.pods.scrape_state(scrape, pod));
            self.workloads.scrape(scrape, &world.workload_objects(), names);
            nodes.iter().flatten().for_each(|node| self.nodes.scrape_state(scrape, node));
        }
        if demand.wants(Source::Releases) && responds("deployments") {
            self.releases.scrape(scrape, demand);
        }
        for (name, readings) in self.components.iter().filter(|(name, _)| responds(name)) {
            for (reading, value) in readings {
                let fields = [("component", &**name), ("reading", reading.name)];
                scrape.sample(Subject::new(Source::Components, None, &fields), "component_reading", &[], *value as f64);
            }
        }
        scrape.finish()
    }
}
