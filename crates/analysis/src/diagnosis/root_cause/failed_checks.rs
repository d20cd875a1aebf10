//! Explains a failed check that no incident explains.
//!
//! For example, a pause of 300 ms every two minutes is too short to be an incident, but it violates a strict steady
//! state. A check of requests gets the causes of its bad requests. Any other gets the measurements that set its value.

use std::collections::BTreeMap;

use gameday_engine::measure::causes::StepCauses;
use gameday_engine::measure::subject::Subject;
use gameday_engine::topology::Topology;
use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::split_reference;
use models::component::ComponentId;
use models::consensus::ConsensusGroupId;
use models::requests::attribution::{DegradationCause, Part};
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence, Why};

use super::{Analysis, CERTAIN, MENTIONED, call_graph, links, name, ranked};
use crate::metrics::Replication;
use crate::metrics::decisions::elections;

/// The start of the names of the metrics that count a service's ready replicas.
pub(crate) const READY_REPLICAS: &str = "replicas.ready";

/// The metric that a check limits.
pub(crate) struct Checked {
    pub(crate) kind: String,
    pub(crate) subject: String,
    pub(crate) name: String,
    /// The bad requests that set the value of the metric, if such requests do.
    pub(crate) counted: Option<Counted>,
    /// The start and the end of the check's window in seconds, where it states them.
    pub(crate) period: (Option<f64>, Option<f64>),
}

/// The requests that count against a check.
#[derive(Clone, Copy)]
pub(crate) enum Counted {
    Failed,
    Slow,
    Both,
}

/// The most services or faults that one explanation lists.
const LISTED_MAX: usize = 3;

/// If no cause is found, the chain says so, unless the run `has_incident` to show instead.
pub(crate) fn explain_check(
    layout: &Layout<'_>,
    replication: &Replication,
    checked: &Checked,
    has_incident: bool,
) -> Why {
    let topology = Topology::new(layout);
    let places = call_graph::site_places(layout);
    let analysis = Analysis::new(layout, &topology, &places, replication, checked.period);
    if analysis.during.is_empty() {
        return Why::default();
    }

    let subject = Subject::find(layout.scenario, &checked.kind, &checked.subject);
    let of_requests =
        subject.zip(checked.counted).map(|(subject, counted)| analysis.explain_bad_requests(subject, counted));
    if let Some(why) = of_requests.filter(|why| !why.chain.is_empty()) {
        return why;
    }

    let mut chain = match (subject, checked.kind.as_str()) {
        (Some(subject), _) if checked.name.starts_with("latency") => analysis.slowest_service(subject),
        (Some(Subject::Service(index)), _) if checked.name.starts_with(READY_REPLICAS) => {
            analysis.ready_replicas(ServiceId(index as u16))
        }
        (Some(Subject::Service(index)), _) => analysis.load_of(ServiceId(index as u16)),
        (_, "component") => analysis.explain_reading(layout.component(&checked.subject)),
        (_, "cluster") => analysis.size_of_cluster(),
        _ => Vec::new(),
    };
    if chain.is_empty() && !has_incident {
        chain.push(placeless("not identified".to_owned(), Vec::new()));
    }
    if let Some(root) = chain.last_mut() {
        root.evidence.push(analysis.events());
    }
    Why { chain, share: 1.0, ..Why::default() }
}

/// A cause that is at no single service or component.
fn placeless(claim: String, evidence: Vec<Evidence>) -> Cause {
    Cause { kind: CauseKind::Measurement, at: String::new(), claim, from_s: None, is_certain: true, evidence }
}

/// The causes of the bad requests of `subject` in one sampling interval, with their numbers.
fn bad_requests(
    step: &StepCauses,
    subject: Subject,
    counted: Counted,
) -> impl Iterator<Item = (DegradationCause, f64)> {
    let own = step.bad.iter().filter(move |((cause, (workload, region)), _)| match subject {
        Subject::Run => true,
        Subject::Workload(index) => usize::from(workload.0) == index,
        Subject::Region(index) => usize::from(region.0) == index,
        Subject::Service(index) => cause.at == Part::Service(ServiceId(index as u16)),
    });
    own.map(move |((cause, _), bad)| match counted {
        Counted::Failed => (*cause, bad.failed as f64),
        Counted::Slow => (*cause, bad.late as f64),
        Counted::Both => (*cause, bad.all()),
    })
}

impl Analysis<'_> {
    /// For each service, whether the requests of `subject` reach it.
    fn reached_by(&self, subject: Subject) -> Vec<bool> {
        let entries = self.sites(&|caller, callee| match (subject, caller) {
            (Subject::Service(index), _) => usize::from(callee.0) == index,
            (Subject::Workload(index), Caller::Workload(id)) => usize::from(id.0) == index,
            (_, caller) => matches!(caller, Caller::Workload(_)),
        });
        self.reached_from(&entries.into_iter().map(|site| self.callee(site)).collect::<Vec<_>>())
    }

    fn explain_bad_requests(&self, subject: Subject, counted: Counted) -> Why {
        let bad = self.steps().iter().flat_map(|step| bad_requests(step, subject, counted));
        let met = links(bad.map(|(cause, count)| (Some(cause), count)));
        let workload = if let Subject::Workload(index) = subject { Some(WorkloadId(index as u16)) } else { None };
        let (mut why, _) = self.explain_links(met, workload, &self.reached_by(subject));

        let counts = self.steps().iter().map(|step| bad_requests(step, subject, counted).map(|(_, count)| count).sum());
        if let Some(root) = why.chain.last_mut() {
            root.evidence.splice(0..0, self.coinciding_fault(&counts.collect::<Vec<f64>>()));
        }
        why
    }

    /// Names the fault during which most bad requests came, unless it was active for most of the time anyway. `counts`
    /// has the bad requests of each sampling interval.
    fn coinciding_fault(&self, counts: &[f64]) -> Option<Evidence> {
        let mut active: BTreeMap<usize, Vec<bool>> = BTreeMap::new();
        for record in &self.measure.chaos.injections {
            // A request that a fault has delayed can end in the next interval.
            let last = record.ended.map_or(usize::MAX, |ended| self.step_at(ended.as_secs_f64()) + 1);
            let steps = active.entry(usize::from(record.fault.0)).or_insert_with(|| vec![false; counts.len()]);
            for step in self.step_at(record.begun.as_secs_f64()).max(self.during.start)..=last.min(self.during.end - 1)
            {
                steps[step - self.during.start] = true;
            }
        }

        let mut shares = Vec::new();
        for (fault, steps) in active {
            let during = counts.iter().zip(&steps).filter(|(_, is_active)| **is_active).map(|(count, _)| *count);
            let share = during.clone().sum::<f64>() / counts.iter().sum::<f64>();
            if share >= CERTAIN && share >= 2.0 * during.count() as f64 / counts.len() as f64 {
                shares.push((fault, share));
            }
        }

        let (fault, share) = ranked(shares).into_iter().next()?;
        Some(Evidence::Share {
            share,
            of: format!("of the bad requests came during the fault {}", self.layout.faults[fault]),
        })
    }

    /// The mean number of requests that are in a service or in its queues.
    fn held(&self, id: ServiceId) -> f64 {
        self.gauge(id, Gauge::Busy, &self.during) + self.gauge(id, Gauge::Waiting, &self.during)
    }

    /// Finds the service in which requests spend the most time, apart from its calls, by Little's law.
    fn slowest_service(&self, subject: Subject) -> Vec<Cause> {
        let mut own_times = Vec::new();
        for (id, _) in (0..).map(ServiceId).zip(self.reached_by(subject)).filter(|(_, is_reached)| *is_reached) {
            let in_calls = self.sites(&|caller, _| caller == Caller::Service(id)).into_iter().map(|site| {
                let callee = self.callee(site);
                self.calls(&[site], &self.during) * self.held(callee) / self.throughput(callee, &self.during)
            });
            own_times.push((id, self.held(id) - in_calls.filter(|held| held.is_finite()).sum::<f64>()));
        }

        let own_times = ranked(own_times);
        let Some(&(id, held)) = own_times.first() else { return Vec::new() };
        let share = held / own_times.iter().map(|(_, held)| held).sum::<f64>();
        let each_ms = 1e3 * held / self.throughput(id, &self.during);
        let mut evidence = vec![
            Evidence::Share { share, of: "of their time is spent there".to_owned() },
            Evidence::Seen(format!(
                "a request takes {each_ms:.1} ms there on average, apart from calls to other services"
            )),
        ];
        let queued = self.gauge(id, Gauge::Waiting, &self.during) / held;
        if queued >= MENTIONED {
            evidence.push(Evidence::Share { share: queued.min(1.0), of: "of that is spent in its queue".to_owned() });
        }

        let at = Part::Service(id);
        vec![self.finding(
            CauseKind::Measurement,
            at,
            format!("requests spend the most time in {}", name(self.layout, at)),
            evidence,
        )]
    }

    /// The load of a service and what each request costs, followed by the limit that it has reached, if any.
    fn load_of(&self, id: ServiceId) -> Vec<Cause> {
        let at = Part::Service(id);
        let replicas = self.gauge(id, Gauge::Running, &self.during);
        let load = self.demand(id, &self.during);
        let noun = if replicas.round() == 1.0 { "replica" } else { "replicas" };
        let claim = format!("{} has {replicas:.0} {noun} for a load of {load:.0} req/s", name(self.layout, at));

        let mut evidence = Vec::new();
        let [cpu_ms, busy_ms] = [Gauge::Working, Gauge::Busy].map(|gauge| self.ms_per_request(id, gauge, &self.during));
        if busy_ms.is_finite() {
            evidence
                .push(Evidence::Seen(format!("a request takes {busy_ms:.1} ms, of which {cpu_ms:.1} ms is CPU time")));
        }
        evidence.extend(self.endpoint_evidence(id));
        [self.finding(CauseKind::Measurement, at, claim, evidence)].into_iter().chain(self.limit(id)).collect()
    }

    /// The longest election of a store, the consumers of a queue or a stream, or the evictions of a cache.
    fn explain_reading(&self, id: ComponentId) -> Vec<Cause> {
        let at = Part::Component(id);
        let elections =
            elections::explain(self.layout, self.measure, ConsensusGroupId::Component(id), self.replication.end);
        if let Some(longest) = elections.iter().max_by_key(|election| election.to.since(election.from)) {
            return vec![self.decision_cause(longest, at)];
        }

        let component = &self.layout.scenario.components[usize::from(id.0)];
        let called = component.calls().into_iter().find(|(_, to)| Some(*to) != component.host_endpoint());
        let consumer = called.map(|(_, to)| split_reference(to).0).or(component.connects_to());
        if let Some(service) = consumer {
            return self.load_of(self.layout.service(service));
        }
        self.low_hit_ratio(id).into_iter().collect()
    }

    /// The fewest and the most ready replicas of a service, and why its pods terminated.
    fn ready_replicas(&self, id: ServiceId) -> Vec<Cause> {
        let at = Part::Service(id);
        let counts: Vec<f64> =
            self.during.clone().map(|step| self.desired_and_ready(id, &(step..step + 1)).1).collect();
        let fewest = counts.iter().copied().fold(f64::INFINITY, f64::min);
        let most = counts.iter().copied().fold(0.0, f64::max);

        // A pod that is back within one sampling interval does not show in the counts.
        let service = name(self.layout, at);
        let (claim, evidence) = match self.termination_evidence(id, &self.during) {
            Some(terminations) => {
                (format!("pods of {service} terminated, which left too few ready"), vec![terminations])
            }
            None => (format!("{service} has between {fewest:.0} and {most:.0} ready replicas"), Vec::new()),
        };
        vec![self.finding(CauseKind::Measurement, at, claim, evidence)]
    }

    /// The node pool that costs the most, and the services with the most replicas.
    fn size_of_cluster(&self) -> Vec<Cause> {
        let services = (0..self.layout.scenario.services.len()).map(|index| ServiceId(index as u16));
        let replicas = ranked(services.map(|id| (id, self.gauge(id, Gauge::Running, &self.during))));
        let all: f64 = replicas.iter().map(|(_, count)| count).sum();
        let mut claim = format!("the cluster runs {all:.0} replicas on average");
        let mut evidence = Vec::new();
        for (id, count) in replicas.into_iter().take(1) {
            evidence.push(Evidence::Seen(format!("{} has {count:.0} of them", name(self.layout, Part::Service(id)))));
        }

        let mut pools = Vec::new();
        for ((name, pool), samples) in self.layout.scenario.nodes.iter().zip(&self.measure.cluster.pools) {
            let nodes = samples.iter().map(|(_, nodes, _)| f64::from(*nodes)).sum::<f64>() / samples.len() as f64;
            pools.push((name, nodes, nodes * pool.price));
        }
        let total: f64 = pools.iter().map(|(.., cost)| cost).sum();
        if let Some((pool, nodes, cost)) = pools.into_iter().max_by(|a, b| a.2.total_cmp(&b.2)).filter(|_| total > 0.0)
        {
            let share =
                Evidence::Share { share: cost / total, of: "of the nodes' list price is for that pool".to_owned() };
            evidence.splice(0..0, [share, Evidence::Seen(claim)]);
            claim = format!("the node pool {pool} has {nodes:.0} nodes on average");
        }
        vec![placeless(claim, evidence)]
    }

    /// Lists the faults, actions and releases of the replication.
    fn events(&self) -> Evidence {
        let chaos = &self.measure.chaos;
        let faults = chaos.injections.iter().map(|record| ("fault", &self.layout.faults[usize::from(record.fault.0)]));
        let actions = chaos.actions.iter().map(|action| ("action", &self.layout.faults[usize::from(action.action.0)]));
        let releases =
            self.measure.releases.log.iter().map(|(_, id, _)| ("release", &self.layout.releases[usize::from(id.0)]));

        let events = ranked(faults.chain(actions).chain(releases).map(|event| (event, 1.0)));
        let listed: Vec<String> =
            events.iter().take(LISTED_MAX).map(|((kind, name), _)| format!("the {kind} {name}")).collect();
        Evidence::Seen(match events.len() {
            0 => "the run had no fault, action or release".to_owned(),
            1..=LISTED_MAX => format!("the run had {}", listed.join(", ")),
            all => format!("the run had {}, and {} more events", listed.join(", "), all - LISTED_MAX),
        })
    }
}
