//! Validates the references in faults and operator actions, and the settings that a `Set` action changes at run time.

use models::chaos::Named;
use models::chaos::operator::Set;
use models::policy::CallPolicy;
use models::scale::Autoscaler;

use super::{Check, validate};
use crate::layout::each_call;
use crate::schema::{InjectionSpec, Scenario, sourced_signals};
use crate::text::{Code, Path, Segment};

/// The service settings that can be changed at run time.
const LIVE_SERVICE_SETTINGS: [&str; 5] = ["workers", "queue", "shedding", "balancer", "autoscaler"];

impl Check<'_> {
    /// Checks that everything a fault or action refers to exists.
    pub(super) fn references(&mut self, path: &str, injection: &InjectionSpec<'_>) {
        match injection.what.names() {
            Named::Nothing => {}
            Named::Release(name) => self.deploy(path, &injection.path, injection.when, name),
            Named::Fault(name) => self.ended_fault(path, name),
            Named::Emptied(name) => self.flushed(path, name),
            Named::Divided(name) => self.resharded(path, name),
            Named::Restored(name) => self.restored(path, name),
            Named::Workload(name) => self.named_workload(&format!("{path}.workload"), name),
            Named::Arrivals(name) => self.load_change(&format!("{path}.workload"), name),
            Named::Scaled(name, to) => self.manual_scale(path, name, to),
            Named::Values(set) => self.set(path, set),
        }
    }

    fn load_change(&mut self, path: &str, name: &str) {
        self.named_workload(path, name);
        if self.scenario.workloads.get(name).is_some_and(|workload| !workload.takes_load()) {
            let message = format!("the load of workload {name:?} cannot be changed at run time");
            let help = "use a `rate` or recorded counts; `users`, `clients` and recorded requests cannot be scaled";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    fn manual_scale(&mut self, path: &str, name: &str, to: u32) {
        self.named_service(&format!("{path}.service"), name);
        let Some(service) = self.scenario.services.get(name) else { return };
        if service.groups.len() > 1 {
            self.invalid(
                &format!("{path}.service"),
                format!("service {name:?} has several groups, so `Scale` is ambiguous"),
            );
        }
        if to > super::REPLICAS_MAX {
            self.invalid(
                &format!("{path}.to"),
                format!("too many replicas: the limit per service is {}, found {to}", super::REPLICAS_MAX),
            );
        }
    }

    /// Checks an action that ends the fault `name`. The fault must exist, and must not be instantaneous.
    fn ended_fault(&mut self, path: &str, name: &str) {
        let faults = &self.layout.faults[..self.scenario.faults.len()];
        let Some(index) = faults.iter().position(|title| title == name) else {
            let titles = faults.to_vec();
            return self.unknown(path, "fault", name, titles.iter().map(String::as_str));
        };
        if self.scenario.faults[index].what.at_once().is_some() {
            self.invalid(path, format!("fault {name:?} is instantaneous, so it has nothing to end"));
        }
    }

    /// Checks that the settings can be changed at run time, and that the resulting scenario is valid.
    fn set(&mut self, path: &str, set: &Set) {
        let was_valid = self.problems.is_empty();
        for (index, value) in set.values.iter().enumerate() {
            let name = value.split('=').next().unwrap_or_default().trim();
            let Ok(Path(segments)) = Path::parse(name) else { continue };
            if !is_live(&segments) {
                let help = format!(
                    "`Set` can change a service's {}, and the settings of call policies; use `Scale` to change the \
                     replica count and `Throttle` to limit incoming traffic",
                    LIVE_SERVICE_SETTINGS.join(", ")
                );
                let message = format!("{name} cannot be changed at run time");
                self.advise(Code::InvalidValue, format!("{path}.values[{index}]"), message, help);
            }
            if !set.stages.is_empty() && is_shared(&segments) {
                let message = format!("{name} is shared by all replicas, so it cannot be changed in stages");
                self.invalid(&format!("{path}.stages"), message);
            }
        }
        // Stop if there are errors already, so that they are not attributed to this action.
        if !(was_valid && self.problems.is_empty()) || set.values.is_empty() {
            return;
        }
        let at = format!("{path}.values");
        let changed = match self.inputs.changed(&set.values) {
            // Drop the actions from the changed scenario, since they are validated separately. Keep `Deploy` actions,
            // or their releases would be reported as never deployed.
            Ok(changed) => {
                let actions = changed.actions.iter().filter(|action| matches!(action.deed.names(), Named::Release(_)));
                Scenario { actions: actions.cloned().collect(), ..changed.clone() }
            }
            Err(message) => return self.invalid(&at, message),
        };
        if let Some(problem) = validate(&changed, self.inputs).into_iter().next() {
            return self.invalid(&at, format!("{}: {}", problem.path, problem.message));
        }
        let mut services = self.scenario.services.values().zip(changed.services.values());
        if !services.all(|(old, new)| keeps_sources(&old.autoscaler, &new.autoscaler)) {
            return self.invalid(&at, "a metric that has a source, and its target, cannot be changed at run time");
        }
        if kinds(self.scenario) != kinds(&changed) {
            let help = "declare the policies on the call, and change only their settings here";
            let message = "call policies cannot be added, removed or reordered at run time";
            self.advise(Code::InvalidValue, at, message, help);
        }
    }
}

/// Whether `new` reads the same metrics through the same sources as `old`, with the same targets. If it names no source,
/// those of `old` stay in place.
fn keeps_sources(old: &Autoscaler, new: &Autoscaler) -> bool {
    let mut new = new.clone();
    match (old, &mut new) {
        (Autoscaler::Hpa(old), Autoscaler::Hpa(new)) if new.sources.is_empty() => new.sources.clone_from(&old.sources),
        (Autoscaler::QueueLength(old), Autoscaler::QueueLength(new)) if new.source.is_none() => {
            new.source.clone_from(&old.source);
        }
        _ => {}
    }
    sourced_signals("", old) == sourced_signals("", &new)
}

/// Whether the setting at `path` can be changed at run time.
fn is_live(path: &[Segment]) -> bool {
    let name = |at: usize| if let Some(Segment::Key(name)) = path.get(at) { name.as_str() } else { "" };
    let of_service =
        name(0) == "services" && LIVE_SERVICE_SETTINGS.contains(&name(2)) && !["source", "sources"].contains(&name(3));
    of_service || path.iter().skip(2).any(|segment| *segment == Segment::Key("policies".to_owned()))
}

/// Whether the setting at `path` is shared by all replicas of the service.
fn is_shared(path: &[Segment]) -> bool {
    matches!(path.get(2), Some(Segment::Key(name)) if name == "balancer" || name == "autoscaler" || name == "shedding")
}

/// Lists the names of the policies of every call in the scenario, with one list per call.
fn kinds(scenario: &Scenario) -> Vec<Vec<&'static str>> {
    let mut kinds = Vec::new();
    each_call(scenario, &mut |_, _, policies| kinds.push(policies.iter().map(CallPolicy::name).collect()));
    kinds
}
