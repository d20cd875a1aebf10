//! Reads Chaos Mesh experiments on pods, their network and their resources, also inside a Schedule or a Workflow.
//!
//! Source: Chaos Mesh 2.8, `api/v1alpha1` and `controllers/chaosimpl`. A selector without namespaces uses the
//! experiment's namespace. The direction `to` affects the packets from the selected pods to the target.

mod network;

use super::Object;
use super::field_values::choice;
use super::selectors::{equal, expressions, labels};
use crate::Reading;
use crate::system::{Disruption, Experiment, Injection, Selection};
use crate::yaml::{Node, ParseError};

/// Each kind of Chaos Mesh experiment, with the name of the field that holds it in a Schedule or a Workflow.
const KINDS: [(&str, &str); 3] =
    [("PodChaos", "podChaos"), ("NetworkChaos", "networkChaos"), ("StressChaos", "stressChaos")];
/// The maximum number of Workflow steps to follow. Templates can refer to each other in a cycle.
const STEPS_MAX: usize = 100;

struct Reader<'a, 'b> {
    reading: &'a Reading<'b>,
    namespace: String,
    injections: Vec<Injection>,
    steps: usize,
}

pub(super) fn experiment(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let mut reader = Reader { reading, namespace: object.namespace(), injections: Vec::new(), steps: 0 };
    let spec = object.node.key("spec");
    let mut every_seconds = None;
    match object.kind() {
        "Workflow" => _ = reader.step(spec, spec.key("entry"), 0.0)?,
        "Schedule" => {
            let interval = spec.key("schedule").text().and_then(|text| text.strip_prefix("@every "));
            every_seconds = interval.and_then(crate::units::seconds).filter(|seconds| *seconds >= 1.0);
            if every_seconds.is_none() {
                spec.key("schedule").omit("the experiment is injected once, since only `@every` is read");
            }
            ["historyLimit", "startingDeadlineSeconds", "concurrencyPolicy"]
                .iter()
                .for_each(|key| spec.key(key).accept());
            reader.embedded(spec.key("type"), spec, 0.0, None)?;
        }
        kind => _ = reader.chaos(kind, spec, 0.0, None)?,
    }
    let injections = reader.injections;
    let name = object.name(reading);
    reading.system.experiments.push(Experiment { name, origin: object.node.place(), every_seconds, injections });
    Ok(())
}

fn seconds(node: &Node) -> Result<Option<f64>, ParseError> {
    let seconds = node.read("a duration, such as 30s or 1m30s", crate::units::seconds)?;
    Ok(seconds.map(|seconds| seconds.min(crate::units::SECONDS_MAX)))
}

impl Reader<'_, '_> {
    /// Reads the step of a Workflow that `name` refers to, which begins at `start`. Returns how long it takes.
    fn step(&mut self, workflow: &Node, name: &Node, start: f64) -> Result<f64, ParseError> {
        let is_named = |template: &&Node| template.key("name").text() == name.text();
        let template = workflow.key("templates").items()?.iter().find(is_named);
        let template = template.ok_or_else(|| name.error("the name of a template"))?;
        self.steps += 1;
        if self.steps > STEPS_MAX {
            return Err(ParseError {
                line: name.line(),
                message: format!("the workflow has more than {STEPS_MAX} steps"),
            });
        }
        let kind = template.key("templateType");
        let deadline = seconds(template.key("deadline"))?;
        let mut length: f64 = 0.0;
        match kind.text() {
            Some("Suspend") => length = deadline.unwrap_or(0.0),
            Some(group @ ("Serial" | "Parallel")) => {
                for child in template.key("children").items()? {
                    let offset = if group == "Serial" { length } else { 0.0 };
                    length = length.max(offset + self.step(workflow, child, start + offset)?);
                }
                if deadline.is_some_and(|deadline| deadline < length) {
                    template.key("deadline").omit("its steps run to their ends");
                }
            }
            _ => length = self.embedded(kind, template, start, deadline)?,
        }
        Ok(length)
    }

    /// Reads the experiment of type `kind` in a Schedule or a template. Returns how long it lasts.
    fn embedded(&mut self, kind: &Node, holder: &Node, start: f64, deadline: Option<f64>) -> Result<f64, ParseError> {
        let Some((name, field)) = KINDS.iter().find(|(name, _)| kind.text() == Some(name)) else {
            holder.omit("only pod, network and stress experiments are imported");
            return Ok(deadline.unwrap_or(0.0));
        };
        self.chaos(name, holder.key(field), start, deadline)
    }

    fn chaos(&mut self, kind: &str, spec: &Node, start: f64, deadline: Option<f64>) -> Result<f64, ParseError> {
        let lasts = deadline.or(seconds(spec.key("duration"))?).filter(|seconds| *seconds > 0.0);
        let selected = self.selection(spec)?;
        let mut template = Injection { start_seconds: start, lasts_seconds: lasts, ..Injection::default() };
        let disruptions = match kind {
            "PodChaos" => vec![pod_action(spec)?],
            "StressChaos" => stressors(spec.key("stressors"))?,
            _ => return self.network(spec, selected, &template).map(|()| lasts.unwrap_or(0.0)),
        };
        let containers = spec.key("containerNames").items()?;
        template.container = containers.first().and_then(Node::text).map(str::to_owned);
        for (target, disruption) in
            selected.iter().flat_map(|selection| disruptions.iter().map(move |disruption| (selection, disruption)))
        {
            let workload = self.reading.system.workload(&target.workload);
            let limit = workload.and_then(|workload| workload.main()?.effective_limits().memory_bytes);
            if matches!(disruption, Disruption::Memory { .. }) && limit.is_none() {
                spec.at("stressors.memory").omit("the pods have no memory limit, so their memory is not modelled");
                continue;
            }
            self.injections.push(Injection {
                what: disruption.clone(),
                target: Some(target.clone()),
                ..template.clone()
            });
        }
        Ok(lasts.unwrap_or(0.0))
    }

    /// The workloads that the `selector` and the `mode` in `node` select.
    fn selection(&self, node: &Node) -> Result<Vec<Selection>, ParseError> {
        const MODES: [&str; 5] = ["one", "all", "fixed", "fixed-percent", "random-max-percent"];
        let selector = node.key("selector");
        let mode = choice(node.key("mode"), &MODES)?;
        let mode = mode.ok_or_else(|| node.error("an experiment with a mode"))?.value;
        node.key("mode").accept();
        let mut requirements = equal(&labels(selector.key("labelSelectors"))?);
        requirements.extend(expressions(selector.key("expressionSelectors"))?);
        let mut namespaces: Vec<String> =
            selector.key("namespaces").items()?.iter().map(|namespace| namespace.text_or("")).collect();
        namespaces.extend(namespaces.is_empty().then(|| self.namespace.clone()));
        let mut names: Vec<String> =
            namespaces.iter().flat_map(|namespace| self.reading.matching(namespace, &requirements)).collect();
        if !selector.key("pods").is_null() {
            selector.key("pods").omit("pods are selected only by their labels, so the experiment is left out");
            return Ok(Vec::new());
        } else if names.is_empty() {
            node.omit("it selects no pod in these files");
        }
        let value =
            || node.key("value").count()?.filter(|value| *value > 0).ok_or_else(|| node.error("a value above 0"));
        let (count, percent) = match mode {
            "one" => (Some(1), None),
            "all" => (None, None),
            "fixed" => (Some(value()?), None),
            _ => (None, Some(value()?.min(100))),
        };
        if mode == "random-max-percent" {
            node.key("mode").omit("the maximum percentage is always taken");
        } else if count.is_some() && names.len() > 1 {
            node.key("mode").omit("the pods are taken only from the first workload that is selected");
            names.truncate(1);
        }
        Ok(names.into_iter().map(|workload| Selection { workload, count, percent }).collect())
    }
}

fn pod_action(spec: &Node) -> Result<Disruption, ParseError> {
    let action = spec.key("action");
    match action.text() {
        Some("pod-kill") if spec.key("gracePeriod").count()?.is_some_and(|seconds| seconds > 0) => {
            Ok(Disruption::Delete)
        }
        Some("pod-kill" | "container-kill") => Ok(Disruption::Kill),
        Some("pod-failure") => {
            action.omit("it is imported as a pause: calls hang instead of being refused, and a restart ends it");
            Ok(Disruption::Pause)
        }
        _ => Err(action.error("pod-kill, pod-failure or container-kill")),
    }
}

fn stressors(node: &Node) -> Result<Vec<Disruption>, ParseError> {
    let mut all = Vec::new();
    if let Some(workers) = node.at("cpu.workers").count()?.filter(|workers| *workers > 0) {
        let load = node.at("cpu.load").count()?.unwrap_or(100).min(100);
        all.extend((load > 0).then_some(Disruption::Cpu { workers, load: f64::from(load) / 100.0 }));
    }
    if node.at("memory.workers").count()?.is_some_and(|workers| workers > 0) {
        let size = |text: &str| match text.strip_suffix('%') {
            Some(percent) => Some((0.0, percent.trim().parse::<f64>().ok().filter(|percent| *percent >= 0.0)? / 100.0)),
            None => {
                let text = text.to_ascii_uppercase().replace([' ', 'B'], "").replace('I', "i");
                Some((crate::units::quantity(&if text.ends_with('K') { text.replace('K', "k") } else { text })?, 0.0))
            }
        };
        let (bytes, of_limit) =
            node.at("memory.size").read("a size, such as 256MB or 25%", size)?.unwrap_or((0.0, 1.0));
        all.push(Disruption::Memory { bytes, of_limit });
    }
    Ok(all)
}
