//! Writes chaos experiments as faults. The files do not say when they run, so they run one after another.

use super::quantities::{bytes, percent};
use super::span;
use crate::ron_output::{Entry, Ron, element, field, fields, list, plain, text};
use crate::system::{Disruption, Experiment, Injection, System, Workload};

/// The pause before the first experiment, and after each experiment.
const PAUSE_SECONDS: f64 = 60.0;
/// The duration of an experiment that does not specify one.
const LENGTH_SECONDS: f64 = 60.0;
/// The minimum and maximum scenario duration.
const DURATION_SECONDS: (f64, f64) = (600.0, 86_400.0);

impl System {
    /// Schedules the chaos experiments one after another, and returns the scenario's `duration` and `faults` fields.
    pub(super) fn timeline(&self) -> (Entry, Entry) {
        let mut start = PAUSE_SECONDS;
        let mut faults = Vec::new();
        for experiment in self.experiments.iter().filter(|experiment| !experiment.injections.is_empty()) {
            let numbered = experiment.injections.iter().enumerate();
            faults.extend(numbered.map(|(index, injection)| self.fault(experiment, index, injection, start)));
            let end =
                |injection: &Injection| injection.start_seconds + injection.lasts_seconds.unwrap_or(LENGTH_SECONDS);
            start += experiment.injections.iter().map(end).fold(0.0, f64::max) + PAUSE_SECONDS;
        }
        let duration = span(start.clamp(DURATION_SECONDS.0, DURATION_SECONDS.1));
        (field("duration", duration), field("faults", list(faults)).optional())
    }

    fn fault(&self, experiment: &Experiment, index: usize, injection: &Injection, start: f64) -> Entry {
        let Injection { what, target, .. } = injection;
        let workload = target.as_ref().and_then(|target| self.workload(&target.workload));
        let name = if index == 0 { experiment.name.clone() } else { format!("{} {}", experiment.name, index + 1) };
        let mut all = vec![field("name", text(name)), disruption(injection, workload)];
        if let Some(target) = target {
            let mut parts = vec![field("service", text(&target.workload))];
            parts.extend(target.count.map(|count| field("count", plain(count))));
            parts.extend(target.percent.map(|share| field("percent", percent(f64::from(share) / 100.0))));
            let is_sidecar = |name: &&String| workload.is_some_and(|workload| is_sidecar(workload, name));
            let container = injection.container.as_ref().filter(is_sidecar);
            let accepts_container = !matches!(what, Disruption::Delete | Disruption::Pause);
            parts.extend(container.filter(|_| accepts_container).map(|name| field("container", text(name))));
            all.push(field("target", fields("", parts)));
        }
        all.extend(injection.from.iter().map(|from| field("from", fields("", vec![field("service", text(from))]))));
        let start = span(start + injection.start_seconds);
        let when = match experiment.every_seconds {
            Some(seconds) => fields("Every", vec![field("interval", span(seconds)), field("from", start)]),
            None => variant("At", start),
        };
        all.push(field("when", when).guessed("the files do not say when the experiment starts"));
        if !matches!(what, Disruption::Kill | Disruption::Delete) {
            all.push(match injection.lasts_seconds {
                Some(seconds) => field("lasts", span(seconds)),
                None => field("lasts", span(LENGTH_SECONDS)).guessed("the experiment runs until it is deleted"),
            });
        }
        element(fields("", all)).origin(&experiment.origin)
    }
}

fn is_sidecar(workload: &Workload, name: &str) -> bool {
    workload.main().is_some_and(|main| main.name != name)
        && workload.members.iter().any(|member| member.container.name == name)
}

fn variant(name: &'static str, value: Ron) -> Ron {
    fields(name, vec![element(value)])
}

/// Converts a chaos injection to the `what` field of a scenario fault.
fn disruption(injection: &Injection, workload: Option<&Workload>) -> Entry {
    let limits = workload.and_then(Workload::main).map(|main| main.effective_limits()).unwrap_or_default();
    let network = |name, mut settings: Vec<Entry>| {
        settings.extend(injection.is_both_ways.then(|| field("both_ways", plain(true))));
        fields(name, settings)
    };
    let value = match injection.what {
        Disruption::Kill => plain("Crash"),
        Disruption::Delete => plain("DeletePods"),
        Disruption::Pause => plain("Pause"),
        Disruption::Cpu { workers, load } => {
            let workers = f64::from(workers);
            let cores = limits.cpu_millis.map_or(1.0, |millis| millis / 1e3);
            let share = (workers * load / cores).min(workers / (workers + 1.0)).clamp(0.01, 0.99);
            let stress = field("what", variant("CpuStress", percent((share * 100.0).round() / 100.0)));
            return stress.guessed("the stressors compete with one busy thread of the application");
        }
        Disruption::Memory { bytes: size, of_limit } => {
            variant("MemoryStress", bytes((size + of_limit * limits.memory_bytes.unwrap_or(0.0)).round()))
        }
        Disruption::Delay { seconds, jitter: 0.0 } => network("Latency", vec![field("delay", span(seconds))]),
        Disruption::Delay { seconds, jitter } => {
            let range = vec![field("low", span((seconds - jitter).max(0.0))), field("high", span(seconds + jitter))];
            network("Latency", vec![field("delay", fields("Uniform", range))])
        }
        Disruption::Loss(share) => network("Loss", vec![field("share", percent(share))]),
        Disruption::Partition if injection.is_both_ways => plain("Partition"),
        Disruption::Partition => fields("Partition", vec![field("one_way", plain(true))]),
        Disruption::Bandwidth { rate, queue } => {
            // Make the buffer at least 10 kB, because it must hold a whole message of the default size.
            let buffer = queue.map(|size| field("buffer", bytes(f64::from(size.max(10_000)))));
            network("Bandwidth", [field("per_second", bytes(rate.round()))].into_iter().chain(buffer).collect())
        }
    };
    field("what", value)
}
