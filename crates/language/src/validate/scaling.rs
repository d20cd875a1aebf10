//! Validates autoscalers: their limits, and that the metrics, signals and history files which they use exist.

use models::scale::{Autoscaler, History, Need, Signal};
use sim_core::Cores;

use super::{Check, REPLICAS_MAX};
use crate::schema::Service;
use crate::text::Code;

impl Check<'_> {
    pub(super) fn autoscaler(&mut self, path: &str, service: &Service, autoscaler: &Autoscaler) {
        self.model(path, autoscaler.validate());
        let Some(limits) = autoscaler.limits() else { return };
        if limits.max > REPLICAS_MAX {
            let message = format!("too many replicas: the limit per service is {REPLICAS_MAX}, found {}", limits.max);
            self.invalid(&format!("{path}.max"), message);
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
