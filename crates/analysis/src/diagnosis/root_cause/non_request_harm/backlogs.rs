//! Explains backlogs: consumers that fail, are slow or are at a limit, and producers that publish more.

use gameday_loader::layout::Caller;
use models::component::{Component, ComponentId, HarmSignal};
use models::requests::attribution::Part;
use models::requests::plan::SiteId;
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::harm::Harm;
use sim_core::root_cause::Evidence;

use super::{Chain, RISEN, rise};
use crate::diagnosis::root_cause::{Analysis, DOMINANT_SHARE, name, ranked};
use crate::incidents::call_paths::{Graph, Node};
use crate::incidents::component_signals::{Readings, consumer};

/// A backlog is blamed on redelivery if at least this fraction of all deliveries are repeats.
pub(super) const WASTED: f64 = 0.2;
/// Consumers count as having slowed down if their service time has risen by this factor over the baseline.
const SLOWER: f64 = 1.25;

impl<'a> Analysis<'a> {
    pub(super) fn readings_of(&self, id: ComponentId) -> Readings<'a> {
        Readings { measure: self.measure, id }
    }

    pub(super) fn settings_of(&self, id: ComponentId) -> (&'a str, &'a Component) {
        (name(self.layout, Part::Component(id)), &self.layout.scenario.components[usize::from(id.0)])
    }

    /// The sum of a component's counter over the incident.
    pub(super) fn count_of(&self, id: ComponentId, reading: &str) -> f64 {
        self.total_of(&self.readings_of(id).series(&[reading]))
    }

    pub(super) fn deliveries(&self, id: ComponentId) -> Vec<SiteId> {
        let mut sites = self.sites(&|caller, _| caller == Caller::Component(id));
        let to_host = self.host_site(id);
        sites.retain(|site| Some(*site) != to_host);
        sites
    }

    /// Returns a component's number of redeliveries and its total number of deliveries during the incident.
    pub(super) fn redeliveries(&self, id: ComponentId) -> (f64, f64) {
        let counts = self.settings_of(id).1.harms().into_iter().find_map(|signal| match signal {
            HarmSignal::Rate { harm: Harm::Redelivery, events, total, .. } => {
                Some([events, total].map(|names| self.total_of(&self.readings_of(id).series(names))))
            }
            _ => None,
        });
        counts.unwrap_or_default().into()
    }

    /// Whether a component delivers messages again, and none is processed, from the step `peak` to the incident's end.
    pub(super) fn is_backlog_stuck(&self, id: ComponentId, peak: usize) -> bool {
        let later = self.over(peak..self.during.end);
        let processed = self.settings_of(id).1.harms().into_iter().find_map(|signal| match signal {
            HarmSignal::Backlog { delay, .. } => Some(later.count_of(id, delay)),
            _ => None,
        });
        processed == Some(0.0) && later.redeliveries(id).0 > 0.0
    }

    pub(super) fn why_backlog(&self, id: ComponentId) -> Chain {
        let (at, settings) = self.settings_of(id);
        if settings.properties().data.is_some() {
            return self.why_followers_lag(id);
        }
        let readings = self.readings_of(id);
        let series = settings.harms().into_iter().find_map(|signal| match signal {
            HarmSignal::Backlog { arrivals, delay, .. } => Some((readings.series(arrivals), readings.durations(delay))),
            _ => None,
        });
        let Some((arrivals, delays)) = series else { return Chain::default() };
        let (counts, seconds): (Vec<f64>, Vec<f64>) = delays.into_iter().unzip();
        let arrived = self.rates_of(&arrivals);
        let processed = self.rates_of(&counts);
        let delay_before = 1e3 * self.rates_of(&seconds).0 / processed.0;
        let delay = 1e3 * self.total_of(&seconds) / self.total_of(&counts);
        let symptom = self
            .found(CauseKind::Backlog, Part::Component(id), format!("the consumers of {at} fall behind"))
            .noting(format!("{:.1} messages arrive per second, and {:.1} are processed", arrived.1, processed.1))
            .with(rise("mean delay", "ms", (delay_before, delay)));
        let Some(service) = consumer(self.layout, id) else { return symptom.because(Chain::default()) };

        if let Some(chain) = self.why_brokers_hold_up(id) {
            let claim = format!("messages of {at} are held up before they reach its consumers");
            return self.found(CauseKind::Backlog, Part::Component(id), claim).because(chain);
        }

        let (again, delivered) = self.redeliveries(id);
        let is_failing = self.failed_attempts(&self.deliveries(id)) >= again / 2.0;
        if again > 0.0 && again >= WASTED * delivered && !is_failing {
            return symptom.because(self.why_redelivered(id));
        }
        if let Some(chain) = self.rebalance_after_failure(id, service) {
            return symptom.because(chain);
        }
        let surge = rise("publish rate", "1/s", arrived).filter(|_| processed.1 >= processed.0);
        let mut fault = self.consumer_fault(id, service);
        // Remove the backlog from its own causal chain. Consumers that drain a backlog can saturate a dependency, but
        // that is an effect of the backlog and not its cause.
        let is_own = fault.1 == Some(Part::Service(service));
        if fault.0.chain.pop_if(|root| is_own && root.kind == CauseKind::Backlog).is_some() {
            let (source, root) =
                surge.clone().map(|more| self.why_more_traffic(id, "messages", more)).unwrap_or_default();
            if let Some(last) = fault.0.chain.last_mut() {
                last.is_certain &= !source.chain.is_empty();
            }
            fault.0.chain.extend(source.chain);
            fault.1 = root;
        }
        if !fault.0.chain.is_empty() {
            return symptom.because(fault);
        }
        if let Some(outage) = self.broker_outage(id, service) {
            return symptom.because(outage.root());
        }
        let limit = self.consumer_limit(id, service);
        if let Some(dependency) = self.saturated_dependency(service).filter(|_| surge.is_none()) {
            return symptom.because(limit.or_deeper(self.explain_service(dependency)));
        }
        symptom.because(match surge {
            Some(evidence) => limit.or_deeper(self.why_more_traffic(id, "messages", evidence)),
            // Check whether the saturated consumer has reached a further limit, such as its autoscaler's maximum.
            None => Some(self.explain_calls(&self.deliveries(id)))
                .filter(|(why, root)| !why.chain.is_empty() && *root == limit.at)
                .unwrap_or_else(|| limit.root()),
        })
    }

    /// The dependency in whose queue most of a service's requests wait, if there is one.
    fn saturated_dependency(&self, service: ServiceId) -> Option<ServiceId> {
        let reached = (0..).map(ServiceId).zip(self.reached_from(&[service]));
        let full =
            reached.filter(|(id, is_reached)| *is_reached && *id != service && self.is_saturated(*id, &self.during));
        let queues = ranked(full.map(|(id, _)| (id, self.gauge(id, Gauge::Waiting, &self.during))));
        let &(id, waiting) = queues.first()?;
        (waiting >= DOMINANT_SHARE * self.gauge(service, Gauge::Busy, &self.during)).then_some(id)
    }

    /// Explains why the consumers fail or are slower than before. The causal chain is empty if they are merely busy.
    pub(super) fn consumer_fault(&self, id: ComponentId, service: ServiceId) -> Chain {
        let (why, root) = self.explain_calls(&self.deliveries(id));
        let slower = self.service_time_rise(service);
        let is_busy = root == Some(Part::Service(service))
            && why.chain.iter().all(|cause| [CauseKind::Overload, CauseKind::LongWork].contains(&cause.kind));
        let at = name(self.layout, Part::Service(service));
        match slower {
            _ if !why.chain.is_empty() && !is_busy => (why, root),
            Some(_) if is_busy => (why, root),
            Some(evidence) => {
                let claim = format!("{at} is slower than before");
                self.found(CauseKind::Slower, Part::Service(service), claim).with([evidence]).certain_if(false).root()
            }
            None => Chain::default(),
        }
    }

    /// The mean service time of a service during the incident, in seconds.
    pub(super) fn service_seconds(&self, id: ServiceId) -> f64 {
        self.gauge(id, Gauge::Busy, &self.during) / self.throughput(id, &self.during)
    }

    pub(super) fn service_time_rise(&self, id: ServiceId) -> Option<Evidence> {
        let earlier = 0..self.onset;
        let before = 1e3 * self.gauge(id, Gauge::Busy, &earlier) / self.throughput(id, &earlier);
        let during = 1e3 * self.service_seconds(id);
        let what = "service time".to_owned();
        let unit = "ms".to_owned();
        (during > SLOWER * before && during.is_finite()).then_some(Evidence::Changed { what, unit, before, during })
    }

    /// Traces a rise in a component's `operations` to a workload or, failing that, to the services that use the
    /// component.
    pub(super) fn why_more_traffic(&self, id: ComponentId, operations: &str, evidence: Evidence) -> Chain {
        let (graph, (at, _)) = (Graph::new(self.layout), self.settings_of(id));
        let users = self.users_of(id);
        let Some(&user) = users.first() else { return Chain::default() };
        let more = self
            .found(CauseKind::MoreTraffic, Part::Service(user), format!("{at} gets more {operations}"))
            .with([evidence]);
        let rates = |workload: WorkloadId| {
            let steps = &self.measure.workloads[usize::from(workload.0)].steps;
            self.rates_of(&steps.iter().map(|step| step.begun as f64).collect::<Vec<_>>())
        };
        let risen = graph.above(Node::component(id)).into_iter().filter_map(|edge| {
            let Node::Other(Caller::Workload(workload)) = edge.from else { return None };
            let (before, during) = rates(workload);
            (during > RISEN * before).then_some((workload, during - before))
        });
        let Some(&(workload, _)) = ranked(risen).first() else { return more.because(Chain::default()) };
        let source = self.layout.caller(Caller::Workload(workload));
        let claim = format!("traffic from {source} has increased");
        let mut surge = self.found(CauseKind::Traffic, Part::Service(user), claim);
        (surge.cause.at, surge.at) = (source.to_owned(), None);
        more.because(surge.with(rise("request rate", "1/s", rates(workload))).root())
    }
}
