//! Validates faults and operator actions (their schedules, triggers and kinds of target) and steady-state checks.

use models::chaos::{Disruption, Hits, MemberChoice, Prerequisite, Schedule};
use sim_core::{Ratio, SimDuration};

use super::Check;
use crate::schema::{Fault, InjectionSpec, SteadyState, Target};
use crate::text::Code;

// Generous upper limits, meant only to catch mistakes in a scenario.
const FAULTS_MAX: usize = 10_000;

const ACTIONS_MAX: usize = 200;

const CHECKS_MAX: usize = 1_000;

/// The maximum number of injections of one fault in a run. It catches a mistyped interval.
const INJECTIONS_MAX: u64 = 1_000_000;

impl Check<'_> {
    pub(super) fn faults(&mut self) {
        let scenario = self.scenario;
        self.at_most("faults", "faults", scenario.faults.len(), FAULTS_MAX);
        self.at_most("actions", "actions", scenario.actions.len(), ACTIONS_MAX);
        self.locations();
        for injection in scenario.injections() {
            self.injection(&injection);
        }
        for (index, fault) in scenario.faults.iter().enumerate() {
            self.fault_context(&format!("faults[{index}].what"), fault);
            self.status(&format!("faults[{index}].status"), fault);
            if fault.new_pods {
                self.new_pods(&format!("faults[{index}].new_pods"), fault);
            }
            if fault.whole {
                self.whole_response(&format!("faults[{index}].whole"), fault);
            }
        }
        self.trigger_cycles();
        self.at_most("steady_state", "checks", scenario.steady_state.len(), CHECKS_MAX);
        for (name, check) in &scenario.steady_state {
            self.steady_state(&format!("steady_state.{}", super::key(name)), check);
        }
        if scenario.guard && (scenario.steady_state.is_empty() || scenario.faults.is_empty()) {
            let missing = if scenario.faults.is_empty() { "faults" } else { "steady_state" };
            self.invalid("guard", format!("`guard` requires at least one entry in `{missing}`"));
        }
    }

    /// Checks that a fault with `whole: true` slows a service.
    fn whole_response(&mut self, path: &str, fault: &Fault) {
        if !matches!(fault.what, Disruption::Slow(_)) {
            self.invalid(path, format!("applies only to Slow, not to {}", fault.what.name()));
        } else if fault.target.is_outside_pods() {
            self.invalid(path, "applies to the steps of a service, and the target has none");
        } else if fault.target.container.is_some() {
            self.invalid(path, "applies to the steps of a service; remove it or the target's `container`");
        }
    }

    /// Checks that a fault with `new_pods: true` has a lasting effect on all pods that match its target.
    fn new_pods(&mut self, path: &str, fault: &Fault) {
        let Target { count, percent, member, .. } = fault.target;
        if !fault.what.properties().extends_to_new_pods {
            let name = fault.what.name();
            self.invalid(
                path,
                format!("applies to faults that degrade running pods, such as Errors or Slow, not to {name}"),
            );
        } else if fault.target.is_outside_pods() {
            self.invalid(path, "the target has no pods");
        } else if member.is_some() {
            self.invalid(path, "cannot be combined with `member`, because a new pod has no role yet");
        } else if count.is_some() || percent.is_some() || matches!(fault.when, Schedule::Monkey(_) | Schedule::Each(_))
        {
            self.invalid(
                path,
                "cannot be combined with `count`, `percent`, Monkey or Each, which select existing pods",
            );
        }
    }

    /// Checks that a fault with a `status` injects errors into the responses of a service.
    fn status(&mut self, path: &str, fault: &Fault) {
        let Some(status) = fault.status else { return };
        if !fault.what.properties().fails_responses {
            self.invalid(
                path,
                format!("{} injects no error responses; use Errors, BrownOut or Script", fault.what.name()),
            );
        } else if fault.target.component.is_some() {
            self.invalid(
                path,
                "a component's errors have no HTTP status; set `statuses.error` of the service that uses it",
            );
        } else {
            self.model(path, models::outcome::validate_status(status));
        }
    }

    /// Validates a fault against its target and the rest of the scenario.
    fn fault_context(&mut self, path: &str, fault: &Fault) {
        if fault.what.properties().needs == Some(Prerequisite::ApiCapacity) && self.scenario.api().is_none() {
            let message = format!("{} has no effect, because the API server has unlimited capacity", fault.what.name());
            let help = "model the API server's capacity: `cluster: (api: ())`";
            self.advise(Code::InvalidValue, path, message, help);
        }
        if fault.target.is_outside_pods() {
            self.model(path, fault.what.validate_for_component());
        }
    }

    /// Validates the settings, schedule, targets and duration of a fault or action.
    fn injection(&mut self, injection: &InjectionSpec<'_>) {
        let path = &injection.path;
        if let Some(distribution) = injection.what.distribution() {
            self.recorded(&format!("{path}.{}.delay", injection.field), distribution);
        }
        if let Some(distribution) = injection.random_duration {
            self.distribution(&format!("{path}.lasts"), distribution);
        }
        if let Some((_, takes)) = injection.people {
            self.distribution(&format!("{path}.takes"), takes);
        }
        self.references(&format!("{path}.{}", injection.field), injection);
        let before = self.problems.len();
        if let Some(name) = injection.name {
            self.fault_name(&format!("{path}.name"), name);
        }
        self.model(&format!("{path}.{}", injection.field), injection.what.validate());
        // In an estimate, a schedule may first fire after the `duration`.
        let fits_period = self.scenario.estimate_over.is_some_and(|period| injection.when.validate(period).is_ok());
        if !fits_period {
            self.model(&format!("{path}.when"), injection.when.validate(self.scenario.duration));
        }
        self.schedule_frequency(&format!("{path}.when"), injection.when);
        self.schedule_references(&format!("{path}.when"), injection.when);
        self.target(&format!("{path}.target"), injection.target);
        self.target(&format!("{path}.from"), injection.from);
        if let Some(trigger) = injection.until {
            self.trigger(&format!("{path}.until"), trigger);
        }
        if self.problems.len() > before {
            return;
        }
        let lasts = format!("{path}.lasts");
        let restarts = injection.what.properties().default_restart.is_some();
        match (injection.what.at_once().filter(|_| !restarts), injection.lasts) {
            (Some(why), fixed) if fixed.is_some() || injection.random_duration.is_some() => self.invalid(&lasts, why),
            (None, Some(SimDuration::ZERO)) => {
                self.invalid(&lasts, "`lasts` must be greater than 0s; omit it to last until the end of the run");
            }
            _ => {}
        }
        if let (Some(why), Some(_)) = (injection.what.at_once(), injection.until) {
            self.invalid(&format!("{path}.until"), why);
        }
        if let Schedule::Each(_) = injection.when {
            self.failure_rate(injection);
        }
        self.kind(injection, injection.what.hits());
    }

    /// Checks that a fault with the schedule `Each` has candidates that can fail one by one.
    fn failure_rate(&mut self, InjectionSpec { path, kind, what, people, target, .. }: &InjectionSpec<'_>) {
        if people.is_some() || matches!(what.hits(), Hits::Named | Hits::Calls) || target.workload.is_some() {
            let message = format!("Each needs a fault on pods, nodes, zones or servers; use Random for this {kind}");
            self.invalid(&format!("{path}.when"), message);
        } else if target.count.is_some() || target.percent.is_some() || target.member.is_some() {
            let message =
                "Each fails every candidate independently; remove `count`, `percent` and `member`, or use Random";
            self.invalid(&format!("{path}.target"), message);
        }
    }

    /// Checks that a fault's name is unique, because results and triggers identify faults by name.
    fn fault_name(&mut self, path: &str, name: &str) {
        if self.layout.faults.iter().filter(|title| *title == name).count() > 1 {
            let help = "use unique names, or inject one fault several times with `Times`";
            let message = format!("duplicate fault name {name:?}");
            self.advise(Code::Duplicate, path, message, help);
        }
    }

    /// Checks that this kind of fault can act on its `target` and `from` selectors.
    fn kind(&mut self, injection: &InjectionSpec<'_>, hits: Hits) {
        let path = &injection.path;
        let name = injection.kind;
        let target = format!("{path}.target");
        let from = format!("{path}.from");
        let messages = matches!(hits, Hits::Messages | Hits::Calls);
        if matches!(hits, Hits::Zones | Hits::Regions) && self.scenario.regions.is_empty() {
            let message = format!("{name} requires `regions`, but the scenario declares none");
            let help = "declare them, for example `regions: { \"here\": (city: \"frankfurt\", zones: 3) }`";
            self.advise(Code::InvalidValue, format!("{path}.{}", injection.field), message, help);
        }
        if messages && let (Some(caller), Some(callee)) = (&injection.from.service, &injection.target.service) {
            self.calls_itself(&target, caller, callee);
        }
        if !messages && *injection.from != Target::default() {
            self.invalid(&from, format!("`from` applies only to network faults, and {name} is not one; use `target`"));
        }
        if injection.from.count.is_some() || injection.from.percent.is_some() {
            self.invalid(&from, "`count` and `percent` are allowed only in `target`, not in `from`");
        }
        if messages
            && injection.from.member.is_some()
            && injection.from.is_outside_pods()
            && !self.is_remote(injection.from)
        {
            self.members(injection, &from, injection.from);
        }
        if injection.from.member.is_some_and(|choice| choice != MemberChoice::Follower)
            && injection.from == injection.target
        {
            self.invalid(&from, "`from` and `target` select the same member");
        }
        if injection.target.workload.is_some() && hits != Hits::Messages {
            self.invalid(&format!("{target}.workload"), format!("{name} cannot target a workload"));
        }
        if injection.target.workload.is_some()
            && (injection.target.count.is_some() || injection.target.percent.is_some())
        {
            self.invalid(&format!("{target}.workload"), "`workload` cannot be combined with `count` or `percent`");
        }
        if matches!(injection.when, Schedule::Monkey(_))
            && (injection.target.count.is_some() || injection.target.percent.is_some())
        {
            self.invalid(&target, "Monkey selects each target independently at random; remove `count` and `percent`");
        }
        if matches!(injection.when, Schedule::Monkey(_)) && messages {
            self.invalid(&format!("{path}.when"), format!("Monkey cannot schedule network faults such as {name}"));
        }
        self.database_role(&target, injection.target, injection.what.properties().needs == Some(Prerequisite::Primary));
        self.database_role(&from, injection.from, false);
        if self.is_remote(injection.from) {
            self.remote(injection, &from, injection.from);
        }
        match hits {
            _ if self.is_remote(injection.target) => self.remote(injection, &target, injection.target),
            _ if hits.are_members() || injection.target.is_outside_pods() => {
                self.members(injection, &target, injection.target)
            }
            Hits::Named if *injection.target != Target::default() => {
                self.invalid(
                    &target,
                    format!("{name} does not take a `target`; its own arguments select what it affects"),
                );
            }
            Hits::Calls => {
                let only = Target { service: injection.target.service.clone(), ..Target::default() };
                if injection.target.service.is_none() || *injection.target != only {
                    self.invalid(&target, format!("{name} requires `target: (service: …)` with no other selector"));
                }
            }
            Hits::Zones | Hits::Regions => {
                let places = Target {
                    region: injection.target.region.clone(),
                    zone: injection.target.zone.clone(),
                    count: injection.target.count,
                    percent: injection.target.percent,
                    ..Target::default()
                };
                if *injection.target != places {
                    self.invalid(
                        &target,
                        format!("the target of {name} accepts only `region`, `zone`, `count` and `percent`"),
                    );
                }
            }
            Hits::Pods if injection.what.needs_memory() => self.memory_known(&target, injection.target),
            _ => {}
        }
    }

    fn is_remote(&self, target: &Target) -> bool {
        let component = target.component.as_ref().and_then(|name| self.scenario.components.get(name));
        component.is_some_and(|component| component.location().is_some())
    }

    /// Checks a fault that selects a remote component, which has no pods of its own. `selector` is the fault's `target`
    /// or `from`, and `path` is that field's path.
    fn remote(&mut self, injection: &InjectionSpec<'_>, path: &str, selector: &Target) {
        let kind = injection.kind;
        let name = selector.component.as_deref().unwrap_or_default();
        if !injection.what.affects_remote_components() {
            let message = format!("{kind} cannot target {name:?}, which has no pods or consensus group members");
            let help = "use Crash, LoseNodes, Pause, Slow, Errors, Flush or a network fault";
            return self.advise(Code::InvalidValue, format!("{path}.component"), message, help);
        }
        if *selector != (Target { component: selector.component.clone(), ..Target::default() }) {
            self.invalid(path, format!("{name:?} fails as a whole, so `component` accepts no other selector"));
        }
        if matches!(injection.when, Schedule::Monkey(_)) {
            let message = format!("Monkey selects pods or nodes at random, and {name:?} has none; use Random");
            self.invalid(&format!("{}.when", injection.path), message);
        }
    }

    /// Checks a fault that targets the members of a consensus group. The group is the target component's, or else the
    /// control plane's. `selector` is the fault's `target` or `from`, and `target` is that field's path.
    fn members(&mut self, injection: &InjectionSpec<'_>, target: &str, selector: &Target) {
        let path = &injection.path;
        let name = injection.kind;
        if selector.member.is_some() && selector.service.is_some() {
            let message =
                format!("{name} needs a Raft member, and a service has none; select a Store with `component`");
            return self.invalid(&format!("{target}.member"), message);
        }
        let (owner, group) = match &selector.component {
            Some(of) => (format!("{of:?}"), self.scenario.components.get(of).and_then(|component| component.group())),
            None => ("the control plane".to_owned(), self.scenario.raft_group()),
        };
        let Some(group) = group else {
            let message = format!("{name} requires a consensus group, but the control plane has none");
            let help = "set `cluster: (control_plane: Raft(members: 3))`, or select a Store: `target: (component: …)`";
            return self.advise(Code::InvalidValue, format!("{path}.{}", injection.field), message, help);
        };
        let Target { component, member, region, zone, count, .. } = selector.clone();
        if !injection.what.befalls_members() {
            self.invalid(&format!("{target}.component"), format!("{name} cannot target consensus group members"));
        }
        if *selector != (Target { component, member, region, zone, count, ..Target::default() }) {
            self.invalid(
                target,
                format!(
                    "{name} selects members by role, so `target` accepts only `component`, `member`, `region`, \
                     `zone` and `count`"
                ),
            );
        }
        self.member_choice(target, selector, group.members);
        if count.is_some_and(|count| count > group.members) {
            self.invalid(
                &format!("{target}.count"),
                format!("`count` must be at most {}, the number of members of {owner}", group.members),
            );
        }
        if matches!(injection.when, Schedule::Monkey(_)) {
            self.invalid(
                &format!("{path}.when"),
                format!("Monkey selects targets at random, but {name} selects members by role"),
            );
        }
        if injection.what.hits() == Hits::Seats && group.members == 1 {
            self.invalid(
                &format!("{path}.{}", injection.field),
                format!("{name} requires at least 2 members in {owner}, because a new member syncs from the others"),
            );
        }
    }

    /// Checks that a group of this `size` has the members that `target.member` asks for.
    fn member_choice(&mut self, path: &str, target: &Target, size: u32) {
        let count = target.count.unwrap_or(1);
        let last = size.saturating_sub(1);
        let message = match target.member {
            Some(MemberChoice::Follower) if count > last => format!("the group's number of followers is {last}"),
            Some(MemberChoice::Number(number)) if number > last => format!("the members are numbered 0 to {last}"),
            Some(MemberChoice::Leader | MemberChoice::Number(_)) if count > 1 => {
                "this selects one member; remove `count`".to_owned()
            }
            _ => return,
        };
        self.invalid(&format!("{path}.member"), message);
    }

    /// Checks that a time-based schedule does not fire too many times in the run.
    pub(super) fn schedule_frequency(&mut self, path: &str, schedule: &Schedule) {
        let Some(interval) = schedule.interval() else { return };
        let injections = self.scenario.duration.as_nanos() / interval.as_nanos().max(1);
        if interval > SimDuration::ZERO && injections > INJECTIONS_MAX {
            self.invalid(
                path,
                format!("this schedule fires {injections} times in this run; the limit is {INJECTIONS_MAX}"),
            );
        }
    }

    pub(super) fn named_release(&mut self, path: &str, name: &str) {
        if self.layout.release(name).is_none() {
            let names = self.layout.releases.clone();
            self.unknown(path, "release", name, names.iter().map(String::as_str));
        }
    }

    fn steady_state(&mut self, path: &str, check: &SteadyState) {
        match (&check.workload, &check.service) {
            (Some(workload), None) => {
                self.named_workload(&format!("{path}.workload"), workload);
                match check.good {
                    None => self.invalid(path, "a workload check requires `good`, a percentage such as \"99%\""),
                    Some(Ratio::ZERO) => self.invalid(&format!("{path}.good"), "`good` must be greater than 0%"),
                    Some(good) => self.share(&format!("{path}.good"), good),
                }
                let duration = self.scenario.duration;
                match check.window {
                    Some(SimDuration::ZERO) => {
                        self.invalid(&format!("{path}.window"), "`window` must be greater than 0s")
                    }
                    Some(window) if window > duration => {
                        self.invalid(
                            &format!("{path}.window"),
                            format!("`window` must not be longer than the run ({duration}), found {window}"),
                        );
                    }
                    Some(window) => _ = self.rounds(&format!("{path}.window"), window),
                    None => {}
                }
                if check.ready.is_some() {
                    self.invalid(&format!("{path}.ready"), "`ready` applies only to a service; use a separate check");
                }
            }
            (None, Some(service)) => {
                self.named_service(&format!("{path}.service"), service);
                if check.ready.unwrap_or(0) == 0 {
                    self.invalid(path, "a service check requires `ready`, a replica count of at least 1");
                }
                if check.good.is_some() || check.within.is_some() || check.window.is_some() {
                    self.invalid(path, "`good`, `within` and `window` apply only to a workload; use a separate check");
                }
            }
            _ => self.invalid(path, "a steady-state check must set exactly one of `workload` and `service`"),
        }
    }
}
