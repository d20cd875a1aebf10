//! Whether each fault has something to hit, and time to do so; whether checks mean something.

use models::chaos::{Disruption, Hits, Schedule, Trigger};
use models::policy::CallPolicy;
use sim_core::{Ratio, SimDuration};

use super::Check;
use crate::layout::each_call;
use crate::schema::{Fault, InjectionSpec, SteadyState, Target};
use crate::text::Code;

// Backstops against typing errors.
const FAULTS_MAX: usize = 10_000;

const ACTIONS_MAX: usize = 200;

const CHECKS_MAX: usize = 1_000;

/// Strikes of one fault in a run: more are a typing error too.
const STRIKES_MAX: u64 = 1_000_000;

impl Check<'_> {
    pub(super) fn faults(&mut self) {
        let scenario = self.scenario;
        self.at_most("faults", "faults", scenario.faults.len(), FAULTS_MAX);
        self.at_most("actions", "actions", scenario.actions.len(), ACTIONS_MAX);
        for strike in scenario.strikes() {
            self.strike(&strike);
        }
        for (index, fault) in scenario.faults.iter().enumerate() {
            self.surroundings(&format!("faults[{index}].what"), fault);
        }
        self.waits();
        self.at_most("steady_state", "checks", scenario.steady_state.len(), CHECKS_MAX);
        for (name, check) in &scenario.steady_state {
            self.steady_state(&format!("steady_state.{}", super::key(name)), check);
        }
        if scenario.guard && (scenario.steady_state.is_empty() || scenario.faults.is_empty()) {
            let missing = if scenario.faults.is_empty() { "faults" } else { "steady_state" };
            self.invalid("guard", format!("there is nothing to guard without {missing}"));
        }
    }

    /// Whether a fault finds what only some scenarios have.
    fn surroundings(&mut self, path: &str, fault: &Fault) {
        if matches!(fault.what, Disruption::GreedyAgents(_)) && self.scenario.api().is_none() {
            let message = "they drown the API, and it bears everything: they would break nothing";
            let help = "give it a limit: `cluster: (api: ())`";
            self.advise(Code::InvalidValue, path, message, help);
        }
        if let Disruption::ClockSkew(skew) = &fault.what
            && fault.target.component.is_some()
            && skew.behind
            && skew.drift >= Ratio::ONE
        {
            self.invalid(&format!("{path}.drift"), "a member whose clock stands still never wakes");
        }
    }

    /// Whether it is known when something happens and what it hits.
    fn strike(&mut self, strike: &InjectionSpec<'_>) {
        let path = &strike.path;
        if let Some(distribution) = strike.what.distribution() {
            self.recorded(&format!("{path}.{}.delay", strike.field), distribution);
        }
        if let Some((_, takes)) = strike.people {
            self.distribution(&format!("{path}.takes"), takes);
        }
        self.names(&format!("{path}.{}", strike.field), strike);
        let before = self.problems.len();
        if let Some(name) = strike.name {
            self.fault_name(&format!("{path}.name"), name);
        }
        self.model(&format!("{path}.{}", strike.field), strike.what.validate());
        self.model(&format!("{path}.when"), strike.when.validate(self.scenario.duration));
        self.often(&format!("{path}.when"), strike.when);
        if let Some(trigger) = strike.when.trigger() {
            self.trigger(&format!("{path}.when.fact"), trigger);
        }
        self.target(&format!("{path}.target"), strike.target);
        self.target(&format!("{path}.from"), strike.from);
        if let Some(trigger) = strike.until {
            self.trigger(&format!("{path}.until"), trigger);
        }
        if self.problems.len() > before {
            return;
        }
        let lasts = format!("{path}.lasts");
        match (strike.what.at_once(), strike.lasts) {
            (Some(why), Some(_)) => self.invalid(&lasts, why),
            (None, Some(SimDuration::ZERO)) => {
                self.invalid(&lasts, "what lasts no time does nothing; leave this out if it is never healed");
            }
            _ => {}
        }
        if let (Some(why), Some(_)) = (strike.what.at_once(), strike.until) {
            self.invalid(&format!("{path}.until"), why);
        }
        self.kind(strike, strike.what.hits());
    }

    /// A fault has a name of its own: results have a row a name, and others wait for it by its name.
    fn fault_name(&mut self, path: &str, name: &str) {
        if name.is_empty() {
            return self.invalid(path, "a name has at least a letter; leave this out for one that says what and where");
        }
        if self.layout.faults.iter().filter(|title| *title == name).count() > 1 {
            let help = "give each a name of its own, or let one fault strike at several `Times`";
            let message = format!("two faults are called {name:?}");
            self.advise(Code::Duplicate, path, message, help);
        }
    }

    /// Whether a fault can act on what it is pointed at.
    fn kind(&mut self, strike: &InjectionSpec<'_>, hits: Hits) {
        let (path, name) = (&strike.path, strike.kind);
        let (target, from) = (format!("{path}.target"), format!("{path}.from"));
        let messages = matches!(hits, Hits::Messages | Hits::Calls);
        if matches!(hits, Hits::Zones | Hits::Regions) && self.scenario.regions.is_empty() {
            let message = format!("{name} takes whole places, and there are none: it would break nothing");
            let help = "describe them: `regions: { \"here\": (city: \"frankfurt\", zones: 3) }`";
            self.advise(Code::InvalidValue, format!("{path}.{}", strike.field), message, help);
        }
        if messages && let (Some(one), Some(other)) = (&strike.from.service, &strike.target.service) {
            self.calls_itself(&target, one, other);
        }
        if !messages && *strike.from != Target::default() {
            self.invalid(&from, format!("{name} is not about messages; say where in `target`"));
        }
        if strike.from.count.is_some() || strike.from.percent.is_some() {
            self.invalid(&from, "only targets are drawn at random; name whose messages are meant");
        }
        if strike.target.workload.is_some() && hits != Hits::Messages {
            self.invalid(&format!("{target}.workload"), format!("{name} does not happen to customers"));
        }
        if strike.target.workload.is_some() && (strike.target.count.is_some() || strike.target.percent.is_some()) {
            self.invalid(&format!("{target}.workload"), "customers are not drawn at random");
        }
        if matches!(strike.when, Schedule::Monkey(_))
            && (strike.target.count.is_some() || strike.target.percent.is_some())
        {
            self.invalid(&target, "with Monkey each is hit by its own chance; leave out count and percent");
        }
        if matches!(strike.when, Schedule::Monkey(_)) && messages {
            self.invalid(&format!("{path}.when"), format!("Monkey hits servers; {name} hits messages"));
        }
        match hits {
            _ if hits.are_members() || strike.target.component.is_some() => self.members(strike),
            Hits::Named if *strike.target != Target::default() => {
                self.invalid(&target, format!("{name} names what it is about; leave this out"));
            }
            Hits::Calls => {
                let only = Target { service: strike.target.service.clone(), ..Target::default() };
                if strike.target.service.is_none() || *strike.target != only {
                    self.invalid(&target, "a name is that of a service: `target: (service: …)` and nothing else");
                }
            }
            Hits::Zones | Hits::Regions => {
                let places = Target {
                    region: strike.target.region.clone(),
                    zone: strike.target.zone,
                    count: strike.target.count,
                    percent: strike.target.percent,
                    ..Target::default()
                };
                if *strike.target != places {
                    self.invalid(&target, format!("{name} takes whole places; say region, zone, count or percent"));
                }
            }
            Hits::Pods if strike.what.needs_memory() => self.memory_known(&target, strike.target),
            _ => {}
        }
    }

    /// Whether there are the members that a fault is about: those of the target's component, or of the control plane.
    fn members(&mut self, strike: &InjectionSpec<'_>) {
        let (path, name) = (&strike.path, strike.kind);
        let target = format!("{path}.target");
        let (whose, group) = match &strike.target.component {
            Some(of) => (format!("{of:?}"), self.scenario.components.get(of).and_then(|component| component.group())),
            None => ("the control plane".to_owned(), self.scenario.raft_group()),
        };
        let Some(group) = group else {
            let message = format!("{name} takes members of the control plane, and it has none: it would break nothing");
            let help =
                "give it some: `cluster: (control_plane: Raft(members: 3))`, or name a Store: `target: (component: …)`";
            return self.advise(Code::InvalidValue, format!("{path}.{}", strike.field), message, help);
        };
        let Target { component, region, zone, count, .. } = strike.target.clone();
        if !strike.what.befalls_members() {
            self.invalid(&format!("{target}.component"), format!("{name} does not happen to members"));
        }
        if *strike.target != (Target { component, region, zone, count, ..Target::default() }) {
            self.invalid(&target, format!("{name} takes the leader first; say only where and how many, `count`"));
        }
        if count.is_some_and(|count| count > group.members) {
            self.invalid(&format!("{target}.count"), format!("{whose} has {} members", group.members));
        }
        if matches!(strike.when, Schedule::Monkey(_)) {
            self.invalid(&format!("{path}.when"), format!("Monkey draws its victims; {name} takes the leader"));
        }
        if strike.what.hits() == Hits::Seats && group.members == 1 {
            self.invalid(
                &format!("{path}.{}", strike.field),
                format!("{whose} has one member, and a new one learns from others"),
            );
        }
    }

    /// Whether a schedule by the clock strikes a bearable number of times.
    pub(super) fn often(&mut self, path: &str, schedule: &Schedule) {
        let Some(interval) = schedule.interval() else { return };
        let strikes = self.scenario.duration.as_nanos() / interval.as_nanos().max(1);
        if interval > SimDuration::ZERO && strikes > STRIKES_MAX {
            self.invalid(path, format!("{strikes} strikes are more than {STRIKES_MAX}"));
        }
    }

    /// What a fault waits for exists.
    fn trigger(&mut self, path: &str, trigger: &Trigger) {
        let scenario = self.scenario;
        match trigger {
            Trigger::ReadyAbove(service, least) | Trigger::ReadyBelow(service, least) => {
                self.named_service(path, service);
                if *least == 0 {
                    self.invalid(path, "there are never fewer than none");
                }
            }
            Trigger::Scaled(service) => self.named_service(path, service),
            Trigger::Opens(service) | Trigger::Closes(service) => {
                self.named_service(path, service);
                if !self.has_breaker(service) {
                    self.invalid(
                        path,
                        format!("no call to {service} has a circuit breaker; give one a CircuitBreaker()"),
                    );
                }
            }
            Trigger::NodeLost => {}
            Trigger::Share(name, share) => {
                self.named_release(path, name);
                if *share == Ratio::ZERO || *share > Ratio::ONE {
                    self.invalid(path, format!("a share of {share} is never reached; more than 0%, at most 100%"));
                }
            }
            Trigger::Phase(name, _) => self.named_release(path, name),
            Trigger::Begins(name) | Trigger::Ends(name) => {
                if !self.layout.faults.contains(name) {
                    let titles = self.layout.faults.clone();
                    self.unknown(path, "fault", name, titles.iter().map(String::as_str));
                }
            }
            Trigger::Breaks(name) | Trigger::Holds(name) => self.named(path, "check", name, &scenario.steady_state),
            Trigger::Alert(name) => {
                let alerts = self.inputs.alerts();
                if !alerts.contains(name) {
                    self.unknown(path, "alert", name, alerts.iter().map(String::as_str));
                }
            }
        }
    }

    /// Whether some call to a service has a breaker around it.
    fn has_breaker(&self, service: &str) -> bool {
        let mut found = false;
        each_call(self.scenario, &mut |_, to, policies| {
            let is_there = policies.iter().any(|policy| matches!(policy, CallPolicy::CircuitBreaker(_)));
            found |= is_there && to.split('/').next() == Some(service);
        });
        found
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
                    None => self.invalid(path, "how many requests are good? Say `good: \"99%\"`"),
                    Some(Ratio::ZERO) => self.invalid(&format!("{path}.good"), "at least none is always so"),
                    Some(good) => self.share(&format!("{path}.good"), good),
                }
                let duration = self.scenario.duration;
                match check.window {
                    Some(SimDuration::ZERO) => {
                        self.invalid(&format!("{path}.window"), "nothing ends in a window of no time")
                    }
                    Some(window) if window > duration => {
                        self.invalid(&format!("{path}.window"), format!("{window} is longer than the run, {duration}"));
                    }
                    Some(window) => _ = self.rounds(&format!("{path}.window"), window),
                    None => {}
                }
                if check.ready.is_some() {
                    self.invalid(&format!("{path}.ready"), "replicas are a service's; make that a check of its own");
                }
            }
            (None, Some(service)) => {
                self.named_service(&format!("{path}.service"), service);
                if check.ready.unwrap_or(0) == 0 {
                    self.invalid(path, "how many replicas are ready? Say `ready: 8`, or another number above 0");
                }
                if check.good.is_some() || check.within.is_some() || check.window.is_some() {
                    self.invalid(path, "good, within and window are of a workload; make that a check of its own");
                }
            }
            _ => self.invalid(path, "a check is of a workload's requests or of a service's replicas; say which"),
        }
    }
}
