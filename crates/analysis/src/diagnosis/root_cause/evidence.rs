//! Describes each link of a causal chain and collects the measurements that support it.

use std::ops::Range;

use gameday_engine::measure::component_metrics::ReadingMeter;
use gameday_loader::layout::Caller;
use models::component::ComponentId;
use models::consensus::ConsensusGroupId;
use models::metric_spec;
use models::requests::attribution::{DegradationCause, Held, Holder, Kind, Part};
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::SimDuration;
use sim_core::metric_value::Better;
use sim_core::root_cause::{Cause, Evidence};

use super::baseline::CHANGED;
use super::load::AMPLIFIED;
use super::{
    Analysis, CERTAIN, DOMINANT_SHARE, LIKELY, Link, REPLICA_PRESENT, caller, is_overload, kinds, name, ranked,
    subject, versioned,
};
use crate::metrics::component_readings::{over_time, unit_over_time};
use sim_core::stats::mean;

/// The maximum number of a component's metrics that are shown as evidence.
const READINGS: usize = 2;
/// A draining backlog is reported if more than `1 / DRAINING_ONE_IN` of the incident's sampling intervals come after
/// the overload has ended.
const DRAINING_ONE_IN: usize = 3;
/// An error rate or a fraction of downtime below this value is not reported as evidence.
const SHARE_MIN: f64 = 0.01;

/// Removes evidence that two neighbouring causes of a chain have in common.
///
/// If both causes are at the same service or component, the deeper cause keeps the evidence. Otherwise the cause nearer
/// the symptom keeps it, and `Evidence::Changed` stays on both.
pub(super) fn deduplicate(chain: &mut [Cause]) {
    for at in (1..chain.len()).rev() {
        let [upper, lower] = chain.get_disjoint_mut([at - 1, at]).expect("both causes are in the chain");
        let is_alike = |a: &Evidence, b: &Evidence| match (a, b) {
            (Evidence::Share { of: a, .. }, Evidence::Share { of: b, .. })
            | (Evidence::Changed { what: a, .. }, Evidence::Changed { what: b, .. }) => a == b,
            (Evidence::Seen(a), Evidence::Seen(b)) => a == b,
            _ => false,
        };
        if upper.at == lower.at {
            upper.evidence.retain(|item| !lower.evidence.iter().any(|other| is_alike(item, other)));
        }
        lower.evidence.retain(|item| {
            matches!(item, Evidence::Changed { .. }) || !upper.evidence.iter().any(|other| is_alike(item, other))
        });
    }
}

impl Analysis<'_> {
    /// Describes a cause in a short clause for reports, such as "stock is saturated".
    pub(super) fn claim(&self, degradation: &DegradationCause) -> String {
        let at = versioned(self.layout, degradation.at, degradation.version);
        let caller = caller(self.layout, degradation);
        let is_full = matches!(degradation.at, Part::Service(service) if is_overload(degradation.kind) && self.overloaded(service).is_some());
        let has_contention =
            matches!(degradation.at, Part::Service(service) if self.service(service).contention > SimDuration::ZERO);
        if let Part::Service(id) = degradation.at
            && is_overload(degradation.kind)
            && let Some(claim) = self.saturation_claim(id)
        {
            return claim;
        }

        match degradation.kind {
            _ if is_full && matches!(degradation.at, Part::Service(service) if self.are_event_loops_full(service)) => {
                format!("the CPU of {at} is saturated")
            }
            _ if is_full => format!("{at} is saturated"),
            Kind::Queue | Kind::FullQueue | Kind::Shed => format!("requests queue at {at}"),
            Kind::Contention if has_contention => format!("contention slows down requests at {at}"),
            Kind::Contention => format!("requests wait for CPU at {at}"),
            Kind::NoConnection => format!("{at} is at its connection limit"),
            Kind::SlowServer => format!("replicas of {at} are slow"),
            Kind::Paused => format!("replicas of {at} are paused"),
            Kind::LostNode => format!("calls are routed to replicas of {at} on lost nodes"),
            Kind::Refused => format!("replicas of {at} refuse connections"),
            Kind::Reset => format!("replicas of {at} terminate with requests in flight"),
            Kind::NoBackend => format!("{at} has no available replica"),
            Kind::Error => format!("{at} returns errors"),
            Kind::Wait => format!("requests wait for {at}"),
            Kind::Rejected => format!("{at} rejects requests"),
            Kind::Network if matches!(degradation.at, Part::Component(id) if self.responds(id)) => {
                format!("{at} is up, but slow to reach")
            }
            Kind::Network if matches!(degradation.at, Part::Component(_)) => format!("{at} is down or hard to reach"),
            Kind::Network => format!("the network between {caller} and {at} delays or drops messages"),
            Kind::Distance => format!("calls from {caller} to {at} cross regions"),
            Kind::Unresolved => format!("DNS lookups for {at} fail"),
            Kind::Certificate => format!("the certificate of {at} is rejected"),
            Kind::OpenBreaker => format!("the circuit breaker from {caller} to {at} is open"),
            Kind::Throttled => format!("calls from {caller} to {at} are throttled"),
            Kind::Expired => {
                format!("the time limit on calls from {caller} to {at} is too short for their normal latency")
            }
            Kind::LongWork => format!("the normal service time of {at} is too long"),
        }
    }

    /// Builds the reported cause, with its evidence, for one link of a causal chain. `workload` is the affected
    /// workload.
    pub(super) fn cause(&self, link: &Link, workload: Option<WorkloadId>) -> Cause {
        let degradation = &link.cause;
        let during = &self.during;
        if let Some(cause) = self.connection_cause(degradation) {
            return Cause { is_certain: link.is_certain, ..cause };
        }
        let mut onset = None;
        let mut evidence = match (subject(degradation).0, degradation.at) {
            (_, Part::Component(id)) => self.size_limit(id).into_iter().chain(self.component_evidence(id)).collect(),
            (Kind::Queue, Part::Service(id)) => {
                let overloaded = self.overloaded(id);
                onset = overloaded.as_ref().map(|steps| steps.start).filter(|step| *step > 0);
                self.overload_evidence(id, overloaded)
            }
            (Kind::NoBackend, Part::Service(id)) => {
                self.replica_evidence(id, during, degradation.kind == Kind::NoBackend)
            }
            (Kind::SlowServer | Kind::LongWork | Kind::Expired, Part::Service(id)) => {
                self.service_time_evidence(id, self.overloaded(id).as_ref().unwrap_or(during)).into_iter().collect()
            }
            (Kind::Throttled | Kind::NoConnection, Part::Service(id)) => {
                let calls = |steps: &Range<usize>| self.callers(id, steps).iter().map(|(_, rate)| rate).sum();
                let limit: Vec<Evidence> = match degradation.kind {
                    Kind::Throttled => degradation.site.and_then(|site| self.rate_limit(site)).into_iter().collect(),
                    _ => self.connection_limit(id).into_iter().chain(self.connection_holders(id)).collect(),
                };
                limit.into_iter().chain(self.changed("call rate", "1/s", Better::Lower, during, calls)).collect()
            }
            (kind, Part::Service(id)) => self.call_evidence(id, kind),
        };
        if let (Kind::Refused, Part::Service(id)) = (degradation.kind, degradation.at)
            && self.layout.scenario.services[usize::from(id.0)].probes.readiness.is_none()
            // Do not suggest a readiness probe for a database, because no other replica can take its calls.
            && !self.layout.scenario.keeps_data(self.service(id))
        {
            evidence.push(Evidence::Seen("no readiness probe is configured".to_owned()));
        }
        if let (Kind::Refused, Part::Service(id)) = (degradation.kind, degradation.at) {
            evidence.extend(self.early_stop(id));
        }
        if is_overload(degradation.kind) || degradation.kind == Kind::Wait {
            evidence.extend(self.holder_evidence(degradation, workload));
        }
        Cause {
            kind: kinds::of_degradation(degradation.kind),
            at: name(self.layout, degradation.at).to_owned(),
            claim: self.claim(degradation),
            from_s: onset.map(|step| self.time(step)),
            is_certain: link.is_certain,
            evidence,
        }
    }

    fn overload_evidence(&self, id: ServiceId, overloaded: Option<Range<usize>>) -> Vec<Evidence> {
        let mut evidence = match &overloaded {
            Some(steps) => vec![Evidence::Load { capacity: self.capacity(id, steps), demand: self.demand(id, steps) }],
            // The mean utilisation would hide the replicas that are saturated.
            None if self.saturated_replicas(id).is_some() => Vec::new(),
            None => self.queue_evidence(id),
        };
        let steps = overloaded.as_ref().unwrap_or(&self.during);
        let (times, by) = self.amplification(id, steps);
        let by: Vec<String> = by.into_iter().map(|(_, source)| source).collect();
        let is_amplified = times >= AMPLIFIED && !by.is_empty();
        evidence.extend(is_amplified.then_some(Evidence::Amplified { times, by }));
        let what = if is_amplified { "load without retries" } else { "load" };
        evidence.extend(self.changed(what, "1/s", Better::Lower, steps, |steps| self.first_attempts(id, steps)));
        evidence.extend(self.service_time_evidence(id, steps));
        evidence.extend(self.replica_evidence(id, steps, false));
        evidence.extend(self.endpoint_evidence(id));
        evidence.extend(self.idle_cpu_hpa(id));
        let rest = steps.end..self.during.end;
        if DRAINING_ONE_IN * rest.len() > self.during.len()
            && self.is_saturated(id, &rest)
            && self.gauge(id, Gauge::Waiting, &rest) > self.throughput(id, &rest)
        {
            evidence.push(Evidence::Backlog { from_s: self.time(rest.start) });
        }
        evidence
    }

    /// Collects evidence of where requests queue within a service that is not saturated as a whole.
    fn queue_evidence(&self, id: ServiceId) -> Vec<Evidence> {
        let all = self.steps().iter().flat_map(|step| &step.queues);
        let queues: Vec<_> = all.filter(|(service, _)| *service == id).map(|(_, queues)| queues).collect();
        let regions = &self.layout.scenario.regions;
        let places = queues.iter().filter_map(|queues| {
            let region =
                queues.region.filter(|_| regions.len() > 1).and_then(|id| regions.get_index(usize::from(id.0)));
            queues.shard.map(|shard| format!(", in shard {shard}")).or(region.map(|(name, _)| format!(", in {name}")))
        });
        let places = ranked(places.map(|place| (place, 1.0 / queues.len() as f64)));
        let place = places.first().filter(|(_, share)| *share >= CERTAIN).map_or("", |(place, _)| place);
        let servers = mean(queues.iter().map(|queues| f64::from(queues.servers))).round();
        let running = self.gauge(id, Gauge::Running, &self.during).round();
        let some = (servers < running)
            .then(|| Evidence::Seen(format!("queues are at {servers} of {running} replicas{place}")));
        let share = self.utilisation(id, &self.during);
        // Omit the utilisation if requests wait in a sidecar proxy, because it covers only the main container.
        let is_in_proxy =
            queues.is_empty() && self.service(id).pod.containers.iter().any(|container| container.work.is_some());
        let busy = (share.is_finite() && !is_in_proxy)
            .then(|| Evidence::Share { share, of: "of its capacity is in use on average".to_owned() });
        some.into_iter().chain(busy).collect()
    }

    /// Returns evidence if the service time, or the CPU time per request, has grown.
    pub(super) fn service_time_evidence(&self, id: ServiceId, steps: &Range<usize>) -> Option<Evidence> {
        let at = Part::Service(id);
        let shares = self.service(id).shared_cores().is_some() || self.waits_for_cpu(id, steps);
        // On shared cores, compare CPU time instead of service time, because saturation itself lengthens the service
        // time.
        let (what, gauge) = match shares && self.kept_by(Held::Place(at)).is_none_or(|link| link.cause.at == at) {
            true => ("CPU time per request", Gauge::Working),
            false => ("service time", Gauge::Busy),
        };
        self.changed(what, "ms", Better::Lower, steps, |steps| self.ms_per_request(id, gauge, steps))
    }

    /// The error rate and latency of calls to a service.
    fn call_evidence(&self, id: ServiceId, kind: Kind) -> Vec<Evidence> {
        let calls = |steps: &Range<usize>| self.measure.services[usize::from(id.0)].calls.steps[steps.clone()].iter();
        let (failed, ok) = calls(&self.during).fold((0, 0), |(failed, ok), step| (failed + step.failed, ok + step.ok));
        let share = failed as f64 / (failed + ok) as f64;
        let of = format!("of calls to {} fail", name(self.layout, Part::Service(id)));
        let p95 = |steps: &Range<usize>| mean(calls(steps).filter_map(|step| Some(step.quantiles?[1] as f64 / 1e6)));
        let slower = self.changed("p95 latency", "ms", Better::Lower, &self.during, p95);
        let slower = slower.filter(|_| matches!(kind, Kind::Network | Kind::Distance));
        (share >= SHARE_MIN).then_some(Evidence::Share { share, of }).into_iter().chain(slower).collect()
    }

    /// Collects evidence of how many replicas a service lost and why they were not replaced. `is_outage` is set if
    /// calls found no replica.
    fn replica_evidence(&self, id: ServiceId, steps: &Range<usize>, is_outage: bool) -> Vec<Evidence> {
        let running = |steps: &Range<usize>| self.gauge(id, Gauge::Running, steps);
        let fewer = self.changed("mean replica count", "", Better::Higher, steps, running);
        let (desired, ready) = self.desired_and_ready(id, steps);
        let is_short = CHANGED * ready < desired && ready.round() < desired.round();
        let short = is_short.then(|| Evidence::Seen(format!("{ready:.0} of {desired:.0} desired replicas are ready")));
        // For an intermittent outage, report the time without replicas, because a positive mean ready count would seem
        // to contradict the outage.
        let gaps = (is_outage && ready > REPLICA_PRESENT).then(|| self.time_without_replicas(id, steps)).flatten();
        let ended = self.termination_evidence(id, steps).filter(|_| self.counted != Some(id));
        let regions = self.layout.scenario.regions_with(self.service(id));
        let is_own = |plane: &ConsensusGroupId| match plane {
            ConsensusGroupId::RegionalControlPlane(own) => regions.iter().any(|name| self.layout.region(name) == *own),
            _ => true,
        };
        let control_plane = self.layout.control_planes().into_iter().filter(is_own).find_map(|id| self.leaderless(id));
        [fewer.or(gaps).or(short), ended, control_plane].into_iter().flatten().collect()
    }

    /// The fraction of the sampling intervals `steps` in which a service has no ready replica. `None` if it is below
    /// `SHARE_MIN`.
    fn time_without_replicas(&self, id: ServiceId, steps: &Range<usize>) -> Option<Evidence> {
        let is_out = |step: usize| {
            let (desired, ready) = self.desired_and_ready(id, &(step..step + 1));
            desired > 0.0 && ready == 0.0
        };
        let share = mean(steps.clone().map(|step| f64::from(u8::from(is_out(step)))));
        (share >= SHARE_MIN)
            .then(|| Evidence::Share { share, of: "of the time, none of its replicas is ready".to_owned() })
    }

    /// The mean numbers of a service's desired and ready replicas.
    pub(super) fn desired_and_ready(&self, id: ServiceId, steps: &Range<usize>) -> (f64, f64) {
        let within = self.time(steps.start)..=self.time(steps.end);
        // Read only the first version's replica sets, because their counts include all later versions.
        let sets = self.layout.pods_of(id).take(self.service(id).groups.len().max(1));
        sets.filter_map(|set| self.measure.cluster.replica_sets.get(usize::from(set.0))).fold((0.0, 0.0), |sum, set| {
            let counts = || set.counts.iter().filter(|(at, ..)| within.contains(&at.as_secs_f64()));
            let desired = mean(counts().map(|count| f64::from(count.1)));
            let ready = mean(counts().map(|count| f64::from(count.2)));
            (sum.0 + desired.max(0.0), sum.1 + ready.max(0.0))
        })
    }

    /// Returns the fraction of the incident during which a consensus group had no leader, if it is large enough to
    /// report.
    pub(super) fn leaderless(&self, group: ConsensusGroupId) -> Option<Evidence> {
        let log = &self.measure.cluster.leaders.get(&group)?.log.0;
        let from = self.time(self.during.start);
        let to = self.time(self.during.end);
        let at = |index: usize| log.get(index).map_or(to, |(at, _)| at.as_secs_f64().clamp(from, to));
        let without: f64 =
            (0..log.len()).filter(|index| log[*index].1.is_none()).map(|index| at(index + 1) - at(index)).sum();
        let owner = match group {
            ConsensusGroupId::Component(_) => "it".to_owned(),
            _ => format!("the {}", self.layout.consensus_group(group).0),
        };
        let share = without / (to - from);
        (share >= LIKELY).then(|| Evidence::Share { share, of: format!("of the time, {owner} has no leader") })
    }

    fn component_evidence(&self, id: ComponentId) -> Vec<Evidence> {
        let meters = self.measure.components[usize::from(id.0)].iter();
        // Skip counters, because they only rise and fall with the traffic.
        let meters = meters
            .filter(|meter| !matches!(meter.reading.kind, metric_spec::Kind::Count(_) | metric_spec::Kind::Loss(_)));
        let worse = meters.filter_map(|meter| self.reading_evidence(meter)).take(READINGS);
        self.leaderless(ConsensusGroupId::Component(id)).into_iter().chain(worse).collect()
    }

    pub(super) fn reading_evidence(&self, meter: &ReadingMeter) -> Option<Evidence> {
        let values = over_time(meter, &self.measure.run.steps);
        let mean_value =
            |steps: &Range<usize>| mean(values[steps.clone()].iter().copied().filter(|value| value.is_finite()));
        let name = meter.reading.name.replace('_', " ");
        let unit = unit_over_time(meter.reading.kind);
        let what = match meter.reading.kind {
            metric_spec::Kind::Level(_) => format!("number of {unit} ({name})"),
            metric_spec::Kind::Span => format!("mean time ({name})"),
            _ => name,
        };
        // Ignore a reading that stays below one request, millisecond or percent: it is too small to explain anything.
        let matters = meter.reading.better == Better::Higher || mean_value(&self.during) >= 1.0;
        self.changed(&what, unit, meter.reading.better, &self.during, mean_value).filter(|_| matters)
    }

    /// Collects evidence about the requests that occupy a service or component: whether they belong to other workloads
    /// or have already been abandoned, and whether they wait for a healthy dependency.
    fn holder_evidence(&self, degradation: &DegradationCause, affected: Option<WorkloadId>) -> Vec<Evidence> {
        let holders = || self.holders(Held::Place(degradation.at));
        let all: f64 = holders().map(|(_, count)| count).sum();
        let beneficiary = |holder: &Holder| match holder.workload {
            _ if holder.is_in_vain => Some("requests that had already timed out or been cancelled"),
            Some(other) if affected.is_some_and(|affected| affected != other) => {
                Some(self.layout.caller(Caller::Workload(other)))
            }
            _ => None,
        };
        let others = ranked(holders().filter_map(|(holder, count)| Some((beneficiary(holder)?, count / all))));
        let others = others
            .into_iter()
            .filter(|(_, share)| *share >= DOMINANT_SHARE)
            .map(|(beneficiary, share)| (share, format!("of its work is for {beneficiary}")));
        // A request that a component's host holds up does not wait for the requests in the nested steps.
        let to_host = if let Part::Component(id) = degradation.at { self.host_site(id) } else { None };
        let at_host = to_host.and_then(|site| self.kept_by(Held::Call(site)));
        let usual = self.behind(degradation).filter(|_| at_host.is_none_or(|link| link.cause.kind == Kind::LongWork));
        let usual = usual.filter(|link| link.cause.kind == Kind::LongWork && link.is_certain);
        let usual = usual.map(|link| {
            (
                link.share,
                format!("of its time is spent waiting for normal processing at {}", name(self.layout, link.cause.at)),
            )
        });
        others.chain(usual).map(|(share, of)| Evidence::Share { share, of }).collect()
    }
}
