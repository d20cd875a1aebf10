//! Whether there is what faults and actions name, and running servers take in what people change.

use models::chaos::Named;
use models::chaos::people::Set;
use models::policy::CallPolicy;

use super::{Check, validate};
use crate::layout::each_call;
use crate::schema::{InjectionSpec, Scenario};
use crate::text::{Code, Path, Segment};

/// Settings of a service that its servers take in while they run.
const OF_SERVICES: [&str; 5] = ["workers", "queue", "shedding", "balancer", "autoscaler"];

impl Check<'_> {
    /// Whether there is what a fault or an action names.
    pub(super) fn names(&mut self, path: &str, strike: &InjectionSpec<'_>) {
        match strike.what.names() {
            Named::Nothing => {}
            Named::Release(name) => self.deploy(path, &strike.path, strike.when, name),
            Named::Fault(name) => self.ended(path, name),
            Named::Emptied(name) => self.flushed(path, name),
            Named::Divided(name) => self.resharded(path, name),
            Named::Restored(name) => self.restored(path, name),
            Named::Workload(name) => self.named_workload(&format!("{path}.workload"), name),
            Named::Arrivals(name) => self.turned(&format!("{path}.workload"), name),
            Named::Scaled(name, to) => self.scaled_by_hand(path, name, to),
            Named::Values(set) => self.set(path, set),
        }
    }

    fn turned(&mut self, path: &str, name: &str) {
        self.named_workload(path, name);
        if self.scenario.workloads.get(name).is_some_and(|workload| !workload.takes_load()) {
            let message = format!("the load of {name:?} cannot be turned up or down");
            let help = "that takes a `rate` or recorded counts; `users`, `clients` and recorded requests are as many as they are";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    fn scaled_by_hand(&mut self, path: &str, name: &str, to: u32) {
        self.named_service(&format!("{path}.service"), name);
        let Some(service) = self.scenario.services.get(name) else { return };
        if service.groups.len() > 1 {
            self.invalid(&format!("{path}.service"), format!("{name} has groups, and nothing says which is meant"));
        }
        if to > super::REPLICAS_MAX {
            self.invalid(&format!("{path}.to"), format!("{to} replicas are more than {}", super::REPLICAS_MAX));
        }
    }

    /// A fault that somebody mends is there, and lasts.
    fn ended(&mut self, path: &str, name: &str) {
        let faults = &self.layout.faults[..self.scenario.faults.len()];
        let Some(index) = faults.iter().position(|title| title == name) else {
            let titles = faults.to_vec();
            return self.unknown(path, "fault", name, titles.iter().map(String::as_str));
        };
        if self.scenario.faults[index].what.at_once().is_some() {
            self.invalid(path, format!("fault {name:?} is instantaneous, so it has nothing to end"));
        }
    }

    /// New values are such that running servers take them in, and leave a scenario that means something.
    fn set(&mut self, path: &str, set: &Set) {
        let is_sound = self.problems.is_empty();
        for (index, value) in set.values.iter().enumerate() {
            let name = value.split('=').next().unwrap_or_default().trim();
            let Ok(Path(segments)) = Path::parse(name) else { continue };
            if !is_live(&segments) {
                let help = format!(
                    "a running service takes in its {}, and calls the settings of their policies; `Scale` changes how many \
                     servers there are, `Throttle` how many customers are let in",
                    OF_SERVICES.join(", ")
                );
                let message = format!("{name} does not change while a system runs");
                self.advise(Code::InvalidValue, format!("{path}.values[{index}]"), message, help);
            }
            if !set.stages.is_empty() && is_single(&segments) {
                let message = format!("{name} is one thing, and not taken in by one server after the other");
                self.invalid(&format!("{path}.stages"), message);
            }
        }
        // What is wrong without it is nothing that it changes.
        if !(is_sound && self.problems.is_empty()) || set.values.is_empty() {
            return;
        }
        let at = format!("{path}.values");
        let then = match self.inputs.changed(&set.values) {
            // What other people do is judged by itself, but for releases, which somebody has to begin.
            Ok(then) => {
                let actions = then.actions.iter().filter(|action| matches!(action.deed.names(), Named::Release(_)));
                Scenario { actions: actions.cloned().collect(), ..then.clone() }
            }
            Err(message) => return self.invalid(&at, message),
        };
        if let Some(problem) = validate(&then, self.inputs).into_iter().next() {
            return self.invalid(&at, format!("{}: {}", problem.path, problem.message));
        }
        if kinds(self.scenario) != kinds(&then) {
            let help = "give calls the policies from the beginning, and change their settings here";
            let message = "which policies surround a call is in the program: a running one changes their settings only";
            self.advise(Code::InvalidValue, at, message, help);
        }
    }
}

/// Whether a running system takes in what stands there.
fn is_live(path: &[Segment]) -> bool {
    let name = |at: usize| if let Some(Segment::Key(name)) = path.get(at) { name.as_str() } else { "" };
    let of_service = name(0) == "services" && OF_SERVICES.contains(&name(2));
    of_service || path.iter().skip(2).any(|segment| *segment == Segment::Key("policies".to_owned()))
}

/// Whether there is one of it for all servers.
fn is_single(path: &[Segment]) -> bool {
    matches!(path.get(2), Some(Segment::Key(name)) if name == "balancer" || name == "autoscaler" || name == "shedding")
}

/// Which policies surround each call.
fn kinds(scenario: &Scenario) -> Vec<Vec<&'static str>> {
    let mut kinds = Vec::new();
    each_call(scenario, &mut |_, _, policies| kinds.push(policies.iter().map(CallPolicy::name).collect()));
    kinds
}
