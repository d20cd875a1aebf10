//! Explains what the settings of queues and streams cause: redelivered and discarded messages, and limits on consumers.

use std::ops::Range;

use models::chaos::Impact;
use models::component::{Component, ComponentId, Queue, Stream};
use models::requests::attribution::{Held, Kind, Mechanism, Part};
use models::requests::plan::SiteId;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::metric;
use sim_core::root_cause::{Evidence, Metastable};

use super::backlogs::WASTED;
use super::{Chain, Finding, LOOKBACK, duration};
use crate::diagnosis::root_cause::load::FULL;
use crate::diagnosis::root_cause::{Analysis, DOMINANT_SHARE, REPLICA_PRESENT, name, ranked};
use crate::incidents::component_signals::consumer;
use sim_core::stats::mean;

/// A service counts as stalled if its throughput falls below this fraction of its earlier throughput.
const STALLED_THROUGHPUT: f64 = 0.5;
/// A slow batch is blamed for a consumer's expulsion from its group if it takes this fraction of the maximum poll
/// interval.
const SLOW_POLL_SHARE: f64 = 0.7;
/// Expulsions from a consumer group count as self-sustaining if they still occur near the end of the run. "Near" means
/// within this many poll durations.
const FINAL_POLLS: f64 = 2.0;
/// Consumer group rebalances are blamed for a backlog if at least this fraction of the partitions has no consumer.
const STOPPED: f64 = 0.1;
/// A consumer service counts as having several replicas if it runs more than this many on average. A single active
/// consumer then leaves the others idle.
const SEVERAL_REPLICAS: f64 = 1.5;
/// A prefetch or partition limit is the bottleneck once consumers use this fraction of it.
const LIMIT_REACHED: f64 = 0.8;

impl Analysis<'_> {
    pub(super) fn why_redelivered(&self, id: ComponentId) -> Chain {
        let Some(service) = consumer(self.layout, id) else { return Chain::default() };
        let (at, settings) = self.settings_of(id);
        let consumer = name(self.layout, Part::Service(service));
        // Extend the search back by the visibility timeout, because SQS redelivers a failed message only after that
        // timeout.
        let hidden = if let Component::Queue(queue) = settings { queue.visibility_timeout } else { None };
        let recent = self.looking_back(LOOKBACK + hidden.unwrap_or_default().as_secs_f64());
        let sites = self.deliveries(id);
        let failed = recent.failed_attempts(&sites);
        let again = self.redeliveries(id).0;
        let of_service = |kind, claim| self.found(kind, Part::Service(service), claim);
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
                // Blame slow consumers only if they slowed down before redelivery began, because the duplicates
                // themselves overload the consumers and their dependencies.
                let (again_before, before) = self.over(0..earlier.during.start).redeliveries(id);
                let is_slower = earlier.service_time_rise(service).is_some() || earlier.is_stalled(service);
                let fault = if is_slower && again_before <= WASTED * before { fault } else { Chain::default() };
                self.found(CauseKind::VisibilityTimeout, Part::Component(id), claim)
                    .with(earlier.processing_time(service, queue))
                    .or_deeper(fault)
            }
            Component::Queue(queue)
                if recent.was_at_work(Mechanism::ConsumerTimeout(id))
                    && let Some(timeout) = queue.effective_consumer_timeout() =>
            {
                let claim =
                    format!("{consumer} holds messages for longer than the consumer timeout of {at} ({timeout})");
                let earlier = self.looking_back(timeout.as_secs_f64());
                self.found(CauseKind::ConsumerTimeout, Part::Component(id), claim)
                    .with(earlier.processing_time(service, queue))
                    .root()
            }
            _ if recent.was_terminated(&sites) => {
                let claim = format!("replicas of {consumer} terminate before they acknowledge messages of {at}");
                let cause = recent.scale_in(service).map_or_else(|| recent.explain_calls(&sites), Finding::root);
                of_service(CauseKind::TerminatedConsumer, claim).or_deeper(cause)
            }
            _ if failed > 0.0 => {
                let claim = format!("deliveries from {at} to {consumer} fail, so they are repeated");
                // Explain the failed deliveries however few they are, because a single failure can dead-letter a
                // message.
                let period = if self.failed_attempts(&sites) > 0.0 { self } else { &recent };
                let failures = period.failures(&sites, &|_| true);
                let cause = period.explain_links(failures, None, &period.reached_from(&[service]));
                of_service(CauseKind::FailedDelivery, claim).because(cause)
            }
            Component::Queue(_) => {
                let claim = format!("replicas of {consumer} lose their connection to {at} before they acknowledge");
                of_service(CauseKind::LostConnection, claim).because(recent.explain_calls(&sites))
            }
            _ => {
                let claim = format!("replicas of {consumer} lose partitions of {at} before they commit their offsets");
                of_service(CauseKind::Rebalance, claim).because(recent.explain_calls(&sites))
            }
        }
    }

    /// Finds a fault that stops messages from reaching a consumer that has spare capacity. The fault either targets the
    /// broker, or is a network partition that can separate a stream from its consumers.
    pub(super) fn broker_outage(&self, id: ComponentId, consumer: ServiceId) -> Option<Finding> {
        let (at, settings) = self.settings_of(id);
        let service = name(self.layout, Part::Service(consumer));
        if self.utilisation(consumer, &self.during) >= FULL {
            return None;
        }
        let has_stopped = matches!(settings, Component::Stream(_)) && self.reading(id, "stopped") > 0.0;
        let specs: Vec<_> = self.layout.scenario.injections().collect();
        let from = self.time(self.during.start);
        let until = self.time(self.during.end);
        let record = self.measure.chaos.injections.iter().rfind(|record| {
            let spec = &specs[usize::from(record.fault.0)];
            let sides = [spec.target, spec.from];
            let targets_broker = sides.iter().any(|side| side.component.as_deref() == Some(at));
            let may_separate = spec.what.properties().impacts.contains(&Impact::Partition)
                && sides.iter().all(|side| side.service.as_deref().is_none_or(|name| name == service));
            (targets_broker || has_stopped && may_separate)
                && record.begun.as_secs_f64() <= until
                && record.ended.is_none_or(|ended| ended.as_secs_f64() >= from)
        })?;
        let claim =
            format!("{at} is down or hard to reach (fault {})", self.layout.faults[usize::from(record.fault.0)]);
        Some(self.found(CauseKind::UnreachableBroker, Part::Component(id), claim).certain_if(false))
    }

    /// Blames a backlog on a delayed rebalance, if partitions went unconsumed while the consumer group waited for a
    /// terminated member's session to time out.
    pub(super) fn rebalance_after_failure(&self, id: ComponentId, service: ServiceId) -> Option<Chain> {
        let (at, Component::Stream(stream)) = self.settings_of(id) else { return None };
        let recent = self.looking_back(stream.session_timeout.as_secs_f64());
        let &(cause, _) = recent.incidents(service, &recent.during).first()?;
        let stopped = self.reading(id, "stopped");
        let claim = format!("the consumer group of {at} waits for a lost member before it rebalances");
        let wait = self
            .found(CauseKind::Rebalance, Part::Component(id), claim)
            .noting(format!("{stopped:.0} of {} partitions have no consumer", stream.partitions))
            .noting(format!("its session_timeout is {}", stream.session_timeout));
        let consumer = name(self.layout, Part::Service(service));
        let claim = format!("replicas of {consumer} terminated ({})", cause.label().replace('_', " "));
        let terminated = self.found(CauseKind::TerminatedReplica, Part::Service(service), claim);
        (stopped >= STOPPED * f64::from(stream.partitions)).then(|| wait.or_deeper(terminated.root()))
    }

    /// Finds the limit on the throughput of consumers that are working at their normal speed.
    pub(super) fn consumer_limit(&self, id: ComponentId, service: ServiceId) -> Finding {
        let (at, settings) = self.settings_of(id);
        let consumer = name(self.layout, Part::Service(service));
        let gauge = |gauge| self.gauge(service, gauge, &self.during);
        let busy = gauge(Gauge::Busy);
        let running = gauge(Gauge::Running);
        let level = |reading| self.reading(id, reading);
        let of_service = |kind, claim| self.found(kind, Part::Service(service), claim);
        let of_component = |kind, claim| self.found(kind, Part::Component(id), claim);
        let utilisation = self.utilisation(service, &self.during);
        tracing::debug!(utilisation, saturated_from = FULL, running, busy, "looking for the consumers' limit");
        let idle = Evidence::Share { share: utilisation, of: format!("of the capacity of {consumer} is in use") };
        let idle = utilisation.is_finite().then_some(idle);
        match settings {
            _ if running < REPLICA_PRESENT => {
                of_service(CauseKind::NoConsumer, format!("{consumer} has no running replica"))
            }
            _ if utilisation >= FULL => of_service(CauseKind::Overload, format!("{consumer} is saturated"))
                .noting(format!("a message takes {}", duration(self.service_seconds(service)))),
            Component::Queue(Queue { single_active_consumer: true, .. }) if running > SEVERAL_REPLICAS => {
                of_component(CauseKind::SingleConsumer, format!("{at} delivers to a single active consumer")).with(idle)
            }
            Component::Queue(queue) if busy >= LIMIT_REACHED * running * f64::from(queue.prefetch_limit()) => {
                let prefetch = queue.prefetch_limit();
                of_component(CauseKind::Prefetch, format!("the prefetch of {at} ({prefetch}) limits its consumers"))
                    .with(idle)
            }
            Component::Queue(Queue { fifo: true, .. }) => {
                let claim = format!("each message group of {at} is processed one message at a time");
                of_component(CauseKind::MessageGroups, claim).with(idle).certain_if(false)
            }
            Component::Stream(Stream { partitions, .. }) if busy >= LIMIT_REACHED * f64::from(*partitions) => {
                let claim = format!("the partition count of {at} ({partitions}) limits its consumers");
                of_component(CauseKind::Partitions, claim).with(idle)
            }
            Component::Stream(Stream { partitions, .. }) if level("stopped") >= STOPPED * f64::from(*partitions) => {
                of_service(
                    CauseKind::Rebalance,
                    format!("partitions of {at} wait for replicas of {consumer} to rebalance"),
                )
                .noting(format!("{:.1} of {partitions} partitions have no consumer", level("stopped")))
                .certain_if(false)
            }
            Component::Stream(_) if level("worst_lag") >= DOMINANT_SHARE * level("lag") => {
                let of = "of the lag is in one partition".to_owned();
                of_component(CauseKind::HotPartition, format!("{at} has a hot partition"))
                    .with([Evidence::Share { share: level("worst_lag") / level("lag"), of }])
                    .with(idle)
                    .certain_if(busy >= LIMIT_REACHED)
            }
            _ => {
                of_service(CauseKind::SlowConsumer, format!("{consumer} does not keep up")).with(idle).certain_if(false)
            }
        }
    }

    /// Whether a service completed almost nothing, although it had work.
    fn is_stalled(&self, id: ServiceId) -> bool {
        let earlier = 0..self.onset;
        self.throughput(id, &self.during) < STALLED_THROUGHPUT * self.throughput(id, &earlier)
    }

    fn processing_time(&self, service: ServiceId, queue: &Queue) -> Vec<Evidence> {
        let each = self.service_seconds(service);
        let prefetch = queue.prefetch;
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

    /// Returns a finding that blames a service's scale-in events, if they terminated its replicas.
    fn scale_in(&self, id: ServiceId) -> Option<Finding> {
        let grace = self.layout.scenario.services[usize::from(id.0)].pod.termination.grace_period;
        let within = self.time(self.during.start) - grace.as_secs_f64()..=self.time(self.during.end);
        let scalings = self.measure.cluster.scalings.0.iter().filter(|(at, scaling)| {
            self.layout.pods[usize::from(scaling.replica_set.0)].service == id && within.contains(&at.as_secs_f64())
        });
        let removed: u32 = scalings.map(|(_, scaling)| scaling.from.saturating_sub(scaling.to)).sum();
        let others: f64 = self.incidents(id, &self.during).iter().map(|(_, count)| count).sum();
        let calls = &self.measure.services[usize::from(id.0)].calls.steps;
        let job = mean(calls.iter().filter_map(|step| Some(step.quantiles?[0] as f64 / 1e9)));
        let claim = format!("scale-in terminates busy replicas of {}", name(self.layout, Part::Service(id)));
        let finding = self
            .found(CauseKind::ScaleIn, Part::Service(id), claim)
            .noting(format!("the termination grace period is {grace}"))
            .with(job.is_finite().then(|| Evidence::Seen(format!("a message takes {}", duration(job)))))
            .certain_if(others == 0.0);
        (f64::from(removed) > others).then_some(finding)
    }

    fn why_expelled(&self, id: ComponentId, service: ServiceId, stream: &Stream) -> Chain {
        let ((at, _), consumer) = (self.settings_of(id), name(self.layout, Part::Service(service)));
        let Stream { max_poll_records: records, max_poll_interval: interval, .. } = stream;
        let expelled = self.readings_of(id).series(&["expelled"]);
        let recent = self.looking_back(LOOKBACK);
        let count = recent.total_of(&expelled);
        let claim = format!("replicas of {consumer} are expelled from the consumer group of {at}, and repeat records");
        let symptom = self
            .found(CauseKind::ExpelledConsumer, Part::Service(service), claim)
            .noting(format!("{count} {}", if count == 1.0 { "expulsion" } else { "expulsions" }));
        // Look for the trigger just before the first expulsion, because the expulsion loop can continue after its
        // trigger has ended.
        let first = recent.during.clone().find(|step| expelled[*step] > 0.0).unwrap_or(self.during.start);
        let start = self.over(recent.over(first..first + 1).looking_back(interval.as_secs_f64()).during);
        let trigger = if start.service_time_rise(service).is_some() || start.is_stalled(service) {
            start.consumer_fault(id, service)
        } else {
            Chain::default()
        };
        // Estimate the busy workers per consumer. They process partitions in parallel, which shortens each poll.
        let parallel =
            self.gauge(service, Gauge::Busy, &self.during) / self.gauge(service, Gauge::Running, &self.during);
        let each = self.service_seconds(service).max(start.service_seconds(service));
        let poll = f64::from(*records) * each / parallel.max(1.0);
        let is_paused = trigger.0.chain.iter().any(|cause| cause.kind == CauseKind::PausedServer);
        if is_paused || !poll.is_finite() || poll < SLOW_POLL_SHARE * interval.as_secs_f64() {
            return symptom.because(if trigger.0.chain.is_empty() {
                recent.consumer_fault(id, service)
            } else {
                trigger
            });
        }
        let claim = format!("a poll of {at} takes longer than its max_poll_interval ({interval})");
        let slow_poll = self
            .found(CauseKind::PollInterval, Part::Component(id), claim)
            .noting(format!("{records} records (max_poll_records) take {}", duration(poll)));
        // If extra traffic only kept the consumer busy, blame the slow poll rather than the traffic. A full batch of
        // records takes too long, so any backlog would have the same effect.
        let is_only_busy = trigger.0.chain.split_last().is_some_and(|(root, effects)| {
            root.kind == CauseKind::Traffic && effects.iter().all(|effect| effect.at == consumer)
        });
        let (mut why, root) = symptom.because(if is_only_busy {
            slow_poll.with(self.throttling(service).map(|limit| Evidence::Seen(limit.claim))).root()
        } else {
            slow_poll.or_deeper(trigger)
        });
        let since = self.over(start.during.start.min(self.during.start)..self.measure.run.steps.len());
        let last_polls = since.step_at(since.time(since.during.end) - FINAL_POLLS * poll);
        let is_endless = |steps: &Range<usize>| {
            steps.start < last_polls && steps.end > last_polls && expelled[last_polls..].iter().any(|n| *n > 0.0)
        };
        let sustained = since.after_trigger().filter(is_endless);
        why.metastable = sustained.map(|steps| Metastable { from_s: self.time(steps.start), first_attempts: None });
        (why, root)
    }

    pub(super) fn why_discarded(&self, id: ComponentId) -> Chain {
        let (at, settings) = self.settings_of(id);
        let finding = |kind, claim| self.found(kind, Part::Component(id), claim);
        let reasons = [metric::DEAD_LETTERS, "expired", metric::DROPPED, metric::SKIPPED, "flushed", "unsent"];
        let reason =
            ranked(reasons.map(|reason| (reason, self.count_of(id, reason)))).first().map(|(reason, _)| *reason);
        let calls = || self.explain_calls(&self.deliveries(id));
        match (reason, settings) {
            (Some("flushed"), _) => finding(CauseKind::Flush, format!("a fault destroyed the contents of {at}")).root(),
            (Some("unsent"), _) => {
                finding(CauseKind::Unsent, format!("publishers lose buffered messages before they reach {at}"))
                    .or_deeper(self.why_brokers_hold_up(id).unwrap_or_default())
            }
            (Some(metric::DEAD_LETTERS), Component::Queue(Queue { max_deliveries: Some(limit), .. })) => {
                finding(CauseKind::DeliveryLimit, format!("messages reach the max_deliveries of {at} ({limit})"))
                    .because(self.why_redelivered(id))
            }
            (Some("expired"), Component::Queue(Queue { message_ttl: Some(ttl), .. })) => {
                finding(CauseKind::MessageTtl, format!("messages wait longer than the message_ttl of {at} ({ttl})"))
                    .because(self.why_backlog(id))
            }
            (Some(metric::DROPPED), Component::Queue(Queue { max_length: Some(length), .. })) => {
                finding(CauseKind::QueueLength, format!("{at} is at its max_length ({length})"))
                    .because(self.why_backlog(id))
            }
            (Some(metric::SKIPPED), Component::Stream(Stream { max_deliveries: Some(limit), .. })) => {
                finding(CauseKind::DeliveryLimit, format!("records reach the max_deliveries of {at} ({limit})"))
                    .because(calls())
            }
            (Some(metric::SKIPPED), Component::Stream(_)) => {
                let claim = format!("{at} commits offsets before processing, so a failure skips records");
                finding(CauseKind::AtMostOnce, claim).or_deeper(calls())
            }
            _ => calls(),
        }
    }
}
