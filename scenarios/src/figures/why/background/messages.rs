//! Explains backlogs, redelivery and discarded messages of queues and streams.

use language::layout::Caller;
use models::component::{Component, ComponentId, HarmSignal, Queue, Stream};
use models::requests::plan::SiteId;
use models::requests::setback::{Held, Kind, Part};
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::why::Evidence;

use super::graph::{Graph, Node};
use super::{Chain, Finding, LOOKBACK, RISEN, duration, rise};
use crate::figures::mean;
use crate::figures::troubles::signals::{Readings, consumer};
use crate::figures::why::{Inquiry, name, ranked};

/// Redelivery explains a backlog from this fraction of all deliveries on.
const WASTED: f64 = 0.2;
/// Consumers are slower if their service time is this many times what it was.
const SLOWER: f64 = 1.25;

impl<'a> Inquiry<'a> {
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
        self.sites(&|caller, _| caller == Caller::Component(id))
    }

    /// The number of messages that a component delivered again during the incident, and that of all its deliveries.
    pub(super) fn redeliveries(&self, id: ComponentId) -> (f64, f64) {
        let counts = self.settings_of(id).1.harms().into_iter().find_map(|signal| match signal {
            HarmSignal::Rate { harm: Harm::Redelivery, events, total, .. } => {
                Some([events, total].map(|names| self.total_of(&self.readings_of(id).series(names))))
            }
            _ => None,
        });
        counts.unwrap_or_default().into()
    }

    pub(super) fn why_backlog(&self, id: ComponentId) -> Chain {
        let ((at, settings), readings) = (self.settings_of(id), self.readings_of(id));
        let series = settings.harms().into_iter().find_map(|signal| match signal {
            HarmSignal::Backlog { arrivals, delay, .. } => Some((readings.series(arrivals), readings.durations(delay))),
            _ => None,
        });
        let Some((arrivals, delays)) = series else { return Chain::default() };
        let (counts, seconds): (Vec<f64>, Vec<f64>) = delays.into_iter().unzip();
        let (arrived, processed) = (self.rates_of(&arrivals), self.rates_of(&counts));
        let delay_before = 1e3 * self.rates_of(&seconds).0 / processed.0;
        let delay = 1e3 * self.total_of(&seconds) / self.total_of(&counts);
        let symptom = self
            .finding("backlog", Part::Component(id), format!("the consumers of {at} fall behind"))
            .noting(format!("{:.1} messages arrive per second, and {:.1} are processed", arrived.1, processed.1))
            .with(rise("mean delay", "ms", (delay_before, delay)));
        let Some(service) = consumer(self.layout, id) else { return symptom.because(Chain::default()) };

        let (again, delivered) = self.redeliveries(id);
        let is_failing = self.failed_attempts(&self.deliveries(id)) >= again / 2.0;
        if again >= WASTED * delivered && !is_failing {
            return symptom.because(self.why_redelivered(id));
        }
        let fault = self.consumer_fault(id, service);
        if !fault.0.chain.is_empty() {
            return symptom.because(fault);
        }
        let limit = self.consumer_limit(id, service);
        let surge = rise("publish rate", "1/s", arrived).filter(|_| processed.1 >= processed.0);
        symptom.because(match surge {
            Some(evidence) => limit.or_deeper(self.why_more_traffic(id, "messages", evidence)),
            // A saturated consumer may have reached a limit, such as the maximum of its autoscaler.
            None => Some(self.explain_calls(&self.deliveries(id)))
                .filter(|(why, root)| !why.chain.is_empty() && *root == limit.at)
                .unwrap_or_else(|| limit.root()),
        })
    }

    /// Why the consumers fail or are slower than before. Empty if they are merely busy.
    fn consumer_fault(&self, id: ComponentId, service: ServiceId) -> Chain {
        let (why, root) = self.explain_calls(&self.deliveries(id));
        let slower = self.slower(service);
        let is_busy = root == Some(Part::Service(service))
            && why.chain.iter().all(|cause| ["overload", Kind::LongWork.label()].contains(&cause.kind.as_str()));
        let at = name(self.layout, Part::Service(service));
        match slower {
            _ if !why.chain.is_empty() && !is_busy => (why, root),
            Some(_) if is_busy => (why, root),
            Some(evidence) => {
                let claim = format!("{at} is slower than before");
                self.finding("slower", Part::Service(service), claim).with([evidence]).certain_if(false).root()
            }
            None => Chain::default(),
        }
    }

    /// The mean service time of a service during the incident, in seconds.
    fn service_seconds(&self, id: ServiceId) -> f64 {
        self.gauge(id, Gauge::Busy, &self.during) / self.throughput(id, &self.during)
    }

    fn slower(&self, id: ServiceId) -> Option<Evidence> {
        let earlier = 0..self.onset;
        let before = 1e3 * self.gauge(id, Gauge::Busy, &earlier) / self.throughput(id, &earlier);
        let during = 1e3 * self.service_seconds(id);
        let (what, unit) = ("service time".to_owned(), "ms".to_owned());
        (during > SLOWER * before && during.is_finite()).then_some(Evidence::Changed { what, unit, before, during })
    }

    /// What limits the throughput of consumers that work at their normal speed.
    fn consumer_limit(&self, id: ComponentId, service: ServiceId) -> Finding {
        let ((at, settings), consumer) = (self.settings_of(id), name(self.layout, Part::Service(service)));
        let gauge = |gauge| self.gauge(service, gauge, &self.during);
        let (busy, running) = (gauge(Gauge::Busy), gauge(Gauge::Running));
        let level = |reading| self.total_of(&self.readings_of(id).series(&[reading])) / self.during.len() as f64;
        let of_service = |kind, claim| self.finding(kind, Part::Service(service), claim);
        let of_component = |kind, claim| self.finding(kind, Part::Component(id), claim);
        let utilisation = self.utilisation(service, &self.during);
        let idle = Evidence::Share { share: utilisation, of: format!("of the capacity of {consumer} is in use") };
        let idle = utilisation.is_finite().then_some(idle);
        match settings {
            _ if running < 0.5 => of_service("no consumer", format!("{consumer} has no running replica")),
            _ if utilisation >= 0.9 => of_service("overload", format!("{consumer} is saturated"))
                .noting(format!("a message takes {}", duration(self.service_seconds(service)))),
            Component::Queue(Queue { single_active_consumer: true, .. }) if running > 1.5 => {
                of_component("single consumer", format!("{at} delivers to a single active consumer")).with(idle)
            }
            Component::Queue(Queue { prefetch, .. }) if busy >= 0.8 * running * f64::from(*prefetch) => {
                of_component("prefetch", format!("the prefetch of {at} ({prefetch}) limits its consumers")).with(idle)
            }
            Component::Stream(Stream { partitions, .. }) if busy >= 0.8 * f64::from(*partitions) => {
                let claim = format!("the partition count of {at} ({partitions}) limits its consumers");
                of_component("partitions", claim).with(idle)
            }
            Component::Stream(Stream { partitions, .. }) if level("stopped") >= 0.1 * f64::from(*partitions) => {
                of_service("rebalance", format!("partitions of {at} wait for replicas of {consumer} to rebalance"))
                    .noting(format!("{:.1} of {partitions} partitions have no consumer", level("stopped")))
                    .certain_if(false)
            }
            Component::Stream(_) if level("worst_lag") >= 0.5 * level("lag") => {
                let of = "of the lag is in one partition".to_owned();
                of_component("hot partition", format!("{at} has a hot partition"))
                    .with([Evidence::Share { share: level("worst_lag") / level("lag"), of }])
                    .with(idle)
                    .certain_if(busy >= 0.8)
            }
            _ => of_service("slow consumer", format!("{consumer} does not keep up")).with(idle).certain_if(false),
        }
    }

    /// The source of a rise in the `operations` of a component: a workload, or else the services that use it.
    pub(super) fn why_more_traffic(&self, id: ComponentId, operations: &str, evidence: Evidence) -> Chain {
        let (graph, (at, _)) = (Graph::of(self.layout), self.settings_of(id));
        let users = graph.users(id);
        let Some(&user) = users.first() else { return Chain::default() };
        let names: Vec<&str> = users.iter().map(|user| name(self.layout, Part::Service(*user))).collect();
        let claim = format!("{at} gets more {operations} from {}", names.join(" and "));
        let more = self.finding("more traffic", Part::Service(user), claim).with([evidence]);
        let rates = |workload: models::requests::workload::WorkloadId| {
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
        let claim = format!("the traffic of workload {source} rose");
        let mut surge = self.finding("traffic surge", Part::Service(user), claim);
        (surge.cause.at, surge.at) = (source.to_owned(), None);
        more.because(surge.with(rise("request rate", "1/s", rates(workload))).root())
    }

    pub(super) fn why_redelivered(&self, id: ComponentId) -> Chain {
        let Some(service) = consumer(self.layout, id) else { return Chain::default() };
        let ((at, settings), consumer) = (self.settings_of(id), name(self.layout, Part::Service(service)));
        let (recent, sites) = (self.looking_back(LOOKBACK), self.deliveries(id));
        let (failed, again) = (recent.failed_attempts(&sites), self.redeliveries(id).0);
        let of_service = |kind, claim| self.finding(kind, Part::Service(service), claim);
        match settings {
            Component::Stream(stream) if recent.count_of(id, "expelled") > 0.0 => {
                self.why_expelled(id, service, stream)
            }
            Component::Queue(queue @ Queue { visibility_timeout: Some(timeout), .. })
                if failed < again / 2.0 || failed == 0.0 =>
            {
                let earlier = self.looking_back(timeout.as_secs_f64());
                let claim = format!("processing takes longer than the visibility timeout of {at} ({timeout})");
                let fault = earlier.consumer_fault(id, service);
                // Once messages time out, the duplicates overload the consumers and all that they call.
                let fault = if earlier.slower(service).is_some() || earlier.is_stalled(service) {
                    fault
                } else {
                    Chain::default()
                };
                self.finding("visibility timeout", Part::Component(id), claim)
                    .with(earlier.processing_time(service, queue))
                    .or_deeper(fault)
            }
            _ if recent.was_terminated(&sites) => {
                let claim = format!("replicas of {consumer} terminate before they acknowledge messages of {at}");
                let cause = recent.scale_in(service).map_or_else(|| recent.explain_calls(&sites), Finding::root);
                of_service("terminated consumer", claim).or_deeper(cause)
            }
            _ if failed > 0.0 => {
                let claim = format!("deliveries from {at} to {consumer} fail, so they are repeated");
                of_service("failed delivery", claim).because(self.explain_calls(&sites))
            }
            _ => {
                let claim = format!("replicas of {consumer} lose partitions of {at} before they commit their offsets");
                of_service("rebalance", claim).because(recent.explain_calls(&sites))
            }
        }
    }

    /// Whether a service completed almost nothing, although it had work.
    fn is_stalled(&self, id: ServiceId) -> bool {
        let earlier = 0..self.onset;
        self.throughput(id, &self.during) < 0.5 * self.throughput(id, &earlier)
    }

    fn processing_time(&self, service: ServiceId, queue: &Queue) -> Vec<Evidence> {
        let (each, prefetch) = (self.service_seconds(service), queue.prefetch);
        let workers = self.layout.scenario.services[usize::from(service.0)].workers.filter(|count| *count < prefetch);
        let batch = workers.map(|workers| {
            let last = duration(each * f64::from(prefetch.div_ceil(workers)));
            format!("with a prefetch of {prefetch}, the last of a batch is done after {last}")
        });
        let notes = std::iter::once(format!("a message takes {} on average", duration(each))).chain(batch);
        notes.filter(|_| each.is_finite()).map(Evidence::Seen).collect()
    }

    /// Whether most failures of the calls from `sites` are due to replicas that terminated.
    fn was_terminated(&self, sites: &[SiteId]) -> bool {
        let is_own = |site: &SiteId, at| at == Part::Service(self.callee(*site));
        let resets = sites.iter().flat_map(|site| {
            self.holders(Held::Failure(*site)).filter(move |(holder, _)| {
                holder.kept_by.is_some_and(|cause| cause.kind == Kind::Reset && is_own(site, cause.at))
            })
        });
        resets.map(|(_, count)| count).sum::<f64>() > self.failed_attempts(sites) / 2.0
    }

    /// The scale-ins of a service, if they are what terminated its replicas.
    fn scale_in(&self, id: ServiceId) -> Option<Finding> {
        let grace = self.layout.scenario.services[usize::from(id.0)].pod.termination.grace_period;
        let within = self.time(self.during.start) - grace.as_secs_f64()..=self.time(self.during.end);
        let scalings = self.measure.cluster.scalings.0.iter().filter(|(at, scaling)| {
            self.layout.pods[usize::from(scaling.replica_set.0)].service == id && within.contains(&at.as_secs_f64())
        });
        let removed: u32 = scalings.map(|(_, scaling)| scaling.from.saturating_sub(scaling.to)).sum();
        let others = self.pod_failures(id).len();
        let calls = &self.measure.services[usize::from(id.0)].calls.steps;
        let job = mean(calls.iter().filter_map(|step| Some(step.quantiles?[0] as f64 / 1e9)));
        let claim = format!("scale-in terminates busy replicas of {}", name(self.layout, Part::Service(id)));
        let finding = self
            .finding("scale-in", Part::Service(id), claim)
            .noting(format!("the termination grace period is {grace}"))
            .with(job.is_finite().then(|| Evidence::Seen(format!("a message takes {}", duration(job)))))
            .certain_if(others == 0);
        (removed as usize > others).then_some(finding)
    }

    fn why_expelled(&self, id: ComponentId, service: ServiceId, stream: &Stream) -> Chain {
        let ((at, _), consumer) = (self.settings_of(id), name(self.layout, Part::Service(service)));
        let Stream { max_poll_records: records, max_poll_interval: interval, .. } = stream;
        let expelled = self.readings_of(id).series(&["expelled"]);
        let recent = self.looking_back(LOOKBACK);
        let count = recent.total_of(&expelled);
        let claim = format!("replicas of {consumer} are expelled from the consumer group of {at}, and repeat records");
        let symptom = self
            .finding("expelled consumer", Part::Service(service), claim)
            .noting(format!("{count} {}", if count == 1.0 { "expulsion" } else { "expulsions" }));
        // The loop can outlive its trigger, which acted before the first expulsion.
        let first = expelled.iter().position(|count| *count > 0.0).unwrap_or(0);
        let first = recent.during.clone().find(|step| expelled[*step] > 0.0 && first < self.onset / 2).unwrap_or(first);
        let mut start = self.clone();
        start.during = first..first + 1;
        start = start.looking_back(interval.as_secs_f64());
        start.onset = start.onset.min(start.during.start);
        let trigger = if start.slower(service).is_some() || start.is_stalled(service) {
            start.consumer_fault(id, service)
        } else {
            Chain::default()
        };
        let running = self.gauge(service, Gauge::Running, &self.during);
        let each = |inquiry: &Inquiry<'_>| running / inquiry.throughput(service, &inquiry.during);
        let poll = f64::from(*records) * each(self).max(start.service_seconds(service));
        let is_paused = trigger.0.chain.iter().any(|cause| cause.kind == Kind::Paused.label());
        if is_paused || !poll.is_finite() || poll < 0.8 * interval.as_secs_f64() {
            return symptom.because(if trigger.0.chain.is_empty() {
                recent.consumer_fault(id, service)
            } else {
                trigger
            });
        }
        let claim = format!("a poll of {at} takes longer than its max_poll_interval ({interval})");
        let slow_poll = self
            .finding("poll interval", Part::Component(id), claim)
            .noting(format!("{records} records (max_poll_records) take {}", duration(poll)));
        symptom.because(slow_poll.or_deeper(trigger))
    }

    pub(super) fn why_discarded(&self, id: ComponentId) -> Chain {
        let (at, settings) = self.settings_of(id);
        let finding = |kind, claim| self.finding(kind, Part::Component(id), claim);
        let reasons = [metric::DEAD_LETTERS, "expired", metric::DROPPED, metric::SKIPPED, "flushed"];
        let reason =
            ranked(reasons.map(|reason| (reason, self.count_of(id, reason)))).first().map(|(reason, _)| *reason);
        let calls = || self.explain_calls(&self.deliveries(id));
        match (reason, settings) {
            (Some("flushed"), _) => finding("flush", format!("a fault destroyed the contents of {at}")).root(),
            (Some(metric::DEAD_LETTERS), Component::Queue(Queue { max_deliveries: Some(limit), .. })) => {
                finding("delivery limit", format!("messages reach the max_deliveries of {at} ({limit})"))
                    .because(self.why_redelivered(id))
            }
            (Some("expired"), Component::Queue(Queue { message_ttl: Some(ttl), .. })) => {
                finding("message TTL", format!("messages wait longer than the message_ttl of {at} ({ttl})"))
                    .because(self.why_backlog(id))
            }
            (Some(metric::DROPPED), Component::Queue(Queue { max_length: Some(length), .. })) => {
                finding("queue length", format!("{at} is at its max_length ({length})")).because(self.why_backlog(id))
            }
            (Some(metric::SKIPPED), Component::Stream(_)) => {
                let claim = format!("{at} commits offsets before processing, so a failure skips records");
                finding("at most once", claim).or_deeper(calls())
            }
            _ => calls(),
        }
    }
}
