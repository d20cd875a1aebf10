//! Validates autoscalers: their limits, and that the metrics, signals and history files which they use exist.

use models::scale::{Autoscaler, History, Need, Signal};
use sim_core::{Cores, SimDuration};

use super::{Check, REPLICAS_MAX};
use crate::schema::{CountedMessages, Service, SourcedSignal, sourced_signals};
use crate::text::{Code, key};

/// The greatest age of a metric. It bounds the values that a run keeps.
const AGE_MAX: SimDuration = SimDuration::from_secs(3_600);

impl Check<'_> {
    pub(super) fn metric_sources(&mut self) {
        for (name, service) in &self.scenario.services {
            for signal in service.metric_sources(name) {
                self.metric_source(&signal);
            }

            let is_replaced = !service.groups.is_empty()
                && service
                    .groups
                    .iter()
                    .all(|group| group.autoscaler.as_ref().is_some_and(|autoscaler| *autoscaler != service.autoscaler));
            let unused = sourced_signals(&format!("services.{}.autoscaler", key(name)), &service.autoscaler);
            if let Some(first) = unused.first().filter(|_| is_replaced) {
                self.invalid(&first.path, "this has no effect, because every group has its own autoscaler");
            }
        }
    }

    fn metric_source(&mut self, SourcedSignal { path, source, signal, average }: &SourcedSignal<'_>) {
        let Some(signal) = signal else {
            return self.invalid(path, "there are more `sources` than `Object` and `External` metrics");
        };
        if let Some(service) = &source.service {
            self.named_service(&format!("{path}.service"), service);
        }
        if source.age > AGE_MAX {
            self.invalid(&format!("{path}.age"), format!("`age` must be at most {AGE_MAX}"));
        }
        let measured = if let Signal::Waiting(name) = signal { self.scenario.components.get(name) } else { None };
        let broker = measured.and_then(|component| component.properties().broker);
        let lacks = match (source.counts, broker) {
            (CountedMessages::Unfinished, _) => None,
            (CountedMessages::Undelivered, Some(broker)) if broker.prefetch.is_some() => None,
            (CountedMessages::Undelivered, _) => Some("the backlog of a `Queue`"),
            (CountedMessages::UpToPartitions, Some(broker)) if broker.partitions.is_some() && average.is_some() => None,
            (CountedMessages::UpToPartitions, _) => Some("the lag of a `Stream`, and a target in `average`"),
        };
        if let Some(lacks) = lacks {
            self.invalid(&format!("{path}.counts"), format!("`{:?}` requires {lacks}", source.counts));
        }
        let can_be_missing = source.service.is_some() || measured.is_some();
        if (source.missing_as_zero || source.fallback.is_some()) && !can_be_missing {
            self.invalid(path, "without a `service` or a broker, the metric is never missing");
        } else if source.fallback.is_some() && (source.missing_as_zero || average.is_none()) {
            self.invalid(
                &format!("{path}.fallback"),
                "`fallback` requires a target in `average`, and no `missing_as_zero`",
            );
        }
    }

    pub(super) fn autoscaler(&mut self, path: &str, service: &Service, autoscaler: &Autoscaler) {
        self.model(path, autoscaler.validate());
        let Some(limits) = autoscaler.limits() else { return };
        if limits.max > REPLICAS_MAX {
            let message = format!("too many replicas: the limit per service is {REPLICAS_MAX}, found {}", limits.max);
            self.invalid(&format!("{path}.max"), message);
        }
        let runs_one_each = service.filled_proxy().is_some_and(|own| own.maxconn == Some(1) && own.hold == Some(true));
        if matches!(autoscaler, Autoscaler::Jobs(_)) && !runs_one_each {
            let message = "`Jobs` requires a proxy that holds each run until it has a pod of its own";
            self.advise(Code::InvalidValue, path, message, r#"add `proxy: (maxconn: 1, queue_timeout: "1h")`"#);
        }
        if matches!(autoscaler, Autoscaler::Jobs(_))
            && service.pod.startup.is_some()
            && service.probes.readiness.is_none()
        {
            let message = "a run of `Jobs` must wait for the `startup` of its pod";
            self.advise(Code::InvalidValue, path, message, r#"add `probes: (readiness: (period: "1s"))`"#);
        }
        self.period(&format!("{path}.{}", limits.period.0), limits.period.1);
        for (place, need) in autoscaler.needs() {
            let path = if place.is_empty() { path.to_owned() } else { format!("{path}.{place}") };
            match need {
                Need::RequestedCpu => self.requests_cpu(&path, service),
                Need::Memory => self.has_memory(&path, service),
                Need::Signal(signal) => self.signal(&path, &signal),
                Need::History(history) => self.history(&path, history),
            }
        }
    }

    /// Checks that the pods have a CPU request, because CPU utilisation is relative to it.
    pub(super) fn requests_cpu(&mut self, path: &str, service: &Service) {
        if service.filled_pod().cpu.is_none_or(|cpu| cpu == Cores::default()) {
            let message = "scaling on CPU utilisation requires a CPU request, but the pods have none";
            let help = "set the service's `pod.cpu`, limit its `workers`, or scale on requests or an external signal";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    pub(super) fn has_memory(&mut self, path: &str, service: &Service) {
        if service.memory.is_none() {
            let message = "scaling on memory requires the service's `memory` settings";
            let help = "set the service's `memory: (base: …, per_request: …, limit: …)`";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    /// Checks that the service, queue or workload named by an autoscaling signal exists. An empty name means the
    /// autoscaler's own service.
    fn signal(&mut self, path: &str, signal: &Signal) {
        match signal {
            Signal::Rate(name) if !name.is_empty() => self.named_service(path, name),
            Signal::Waiting(name) if !name.is_empty() => self.backlog(path, name),
            Signal::Workload(name) if !name.is_empty() => self.named_workload(path, name),
            _ => {}
        }
    }

    /// Checks that `name` is a service, or a component with a backlog such as a queue.
    fn backlog(&mut self, path: &str, name: &str) {
        let scenario = self.scenario;
        let queues = scenario.components.iter().filter(|(_, component)| component.has_backlog());
        let known: Vec<&str> =
            scenario.services.keys().chain(queues.map(|(name, _)| name)).map(String::as_str).collect();
        if !known.contains(&name) {
            self.unknown(path, "service", name, known.into_iter());
        }
    }

    fn history(&mut self, path: &str, history: &History) {
        match self.inputs.failure(&history.file, &history.column) {
            Err(error) => self.push(Code::TraceFile, &format!("{path}.file"), error),
            Ok(()) => self.model(path, history.validate(&self.inputs.traces)),
        }
    }
}
