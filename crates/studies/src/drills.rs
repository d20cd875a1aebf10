//! The standard drills, such as a pod kill, a node drain or a rollout. `review`, `audit` and the scorecard take their
//! faults and releases from here.

use std::collections::BTreeSet;

use gameday_loader::Loaded;
use gameday_loader::schema::Scenario;
use sim_core::SimDuration;

/// How long a fault injected into a dependency lasts.
pub const FAULT: SimDuration = SimDuration::from_secs(60);
/// How long all pods of a service are paused, as in a long garbage collection.
pub const STALL: SimDuration = SimDuration::from_secs(3);

/// A service, a workload or a component.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    Service(String),
    Workload(String),
    Component(String),
}

impl Part {
    pub fn name(&self) -> &str {
        let (Part::Service(name) | Part::Workload(name) | Part::Component(name)) = self;
        name
    }

    /// Returns the field that selects this service, workload or component in a fault's `target`, such as `service:
    /// "web"`.
    pub fn selector(&self) -> String {
        match self {
            Part::Service(name) => format!("service: {name:?}"),
            Part::Workload(name) => format!("workload: {name:?}"),
            Part::Component(name) => format!("component: {name:?}"),
        }
    }

    pub fn exists(&self, scenario: &Scenario) -> bool {
        match self {
            Part::Service(name) => scenario.services.contains_key(name),
            Part::Workload(name) => scenario.workloads.contains_key(name),
            Part::Component(name) => scenario.components.contains_key(name),
        }
    }
}

/// What a drill does. `Load` describes the raised load of the drills that have one.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind<Load = ()> {
    /// Runs the scenario with its own load, faults and checks.
    AsWritten,
    NoFault,
    PodKill,
    AllKilled,
    PodHang,
    PodErrors,
    Stall,
    Drain,
    /// The drain of one node in a cluster with declared nodes, which may have no room for its pods.
    OneDrain,
    /// A node drain under raised load. The load is derived from the service's traffic surge drill.
    BusyDrain(Load),
    Zone,
    /// The rollout from the pods of the old version to those of the one under test.
    Update(Box<OldPods>),
    /// The drain of the node with this name, in a cluster as it stands.
    NamedDrain(String),
    /// The loss of a zone of a cluster as it stands. Holds its name, its region and its index there.
    NamedZone(String, String, u16),
    Rollout,
    NeverStarts,
    Crashes,
    Fails,
    Surge(Load),
    /// Adds latency to a dependency. Holds the callers whose calls to it are delayed.
    SlowDependency(BTreeSet<Part>),
    FailingDependency,
    /// Cuts a dependency off from these callers. A cut from everything would fail its probes, and calls would not hang.
    LostDependency(BTreeSet<Part>),
    RestoredDependency(BTreeSet<Part>),
}

/// The settings of a service that its running pods keep during an update, as RON.
#[derive(Clone, Debug, PartialEq)]
pub struct OldPods {
    pub pod: String,
    /// The `memory`, if its limit is higher than the new one. The old request may not fit the new limit.
    pub memory: Option<String>,
    /// The `probes`, if the new ones differ and call the same endpoints.
    pub probes: Option<String>,
    /// The `nodes` and the `regions`, if only the old pods have placement rules that need them.
    pub cluster: Vec<String>,
}

/// Where and when a drill acts.
#[derive(Clone, Debug)]
pub struct Injection {
    pub subject: Part,
    pub start: SimDuration,
    /// How long the fault lasts, in place of the usual time for its kind.
    pub lasts: Option<SimDuration>,
    /// The delay of a slow dependency.
    pub delay: SimDuration,
    /// The region and the index of a lost zone.
    pub zone: Option<(String, u16)>,
    /// The time for which a release that crashes runs first.
    pub crash_after: SimDuration,
    /// The further fields of the version that an update rolls out, each after a comma.
    pub template: String,
}

impl Injection {
    pub fn new(subject: Part, start: SimDuration) -> Injection {
        let (delay, crash_after) = Default::default();
        Injection { subject, start, lasts: None, delay, zone: None, crash_after, template: String::new() }
    }

    /// A fault on the subject. `narrowed` has further fields of its target, and `more` further fields of the fault.
    fn fault(&self, what: &str, narrowed: &str, lasts: Option<SimDuration>, more: &str) -> String {
        let lasts = self.lasts.or(lasts).map(|lasts| format!(", lasts: \"{lasts}\"")).unwrap_or_default();
        format!(
            "(what: {what}, target: ({}{narrowed}), when: At(\"{}\"){more}{lasts})",
            self.subject.selector(),
            self.start
        )
    }

    fn release(&self, version: &str) -> String {
        format!("[({}, when: At(\"{}\"), version: (name: \"v-next\"{version}))]", self.subject.selector(), self.start)
    }
}

impl<Load> Kind<Load> {
    pub fn name(&self) -> &'static str {
        match self {
            Kind::AsWritten => "scenario as written",
            Kind::NoFault => "no fault",
            Kind::PodKill => "pod kill",
            Kind::AllKilled => "kill of all replicas",
            Kind::PodHang => "hung pod",
            Kind::PodErrors => "failing pod",
            Kind::Stall => "short stall",
            Kind::Drain => "node drain",
            Kind::OneDrain => "drain of one node",
            Kind::BusyDrain(_) => "node drain under load",
            Kind::Zone => "zone loss",
            Kind::Update(_) => "update from the old version",
            Kind::NamedDrain(_) => "drain of a named node",
            Kind::NamedZone(..) => "loss of a named zone",
            Kind::Rollout => "rollout",
            Kind::NeverStarts => "release that never starts",
            Kind::Crashes => "release that crashes",
            Kind::Fails => "release with errors",
            Kind::Surge(_) => "traffic surge",
            Kind::SlowDependency(_) => "slow dependency",
            Kind::FailingDependency => "failing dependency",
            Kind::LostDependency(_) => "lost dependency",
            Kind::RestoredDependency(_) => "restored dependency",
        }
    }

    /// The scenario field that gets the drill's events, which is `faults` or `releases`, and its value as RON.
    pub fn events(&self, loaded: &Loaded, injection: &Injection) -> (&'static str, String) {
        let version = match self {
            Kind::Update(_) => injection.template.clone(),
            Kind::Rollout => String::new(),
            Kind::NeverStarts => ", startup: \"1h\"".to_owned(),
            Kind::Crashes => format!(", crash_after: \"{}\"", injection.crash_after),
            Kind::Fails => ", error_rate: \"50%\"".to_owned(),
            _ => return ("faults", format!("[{}]", self.faults(loaded, injection))),
        };
        ("releases", injection.release(&version))
    }

    fn faults(&self, loaded: &Loaded, injection: &Injection) -> String {
        let scenario = &loaded.scenario;
        let has_real_nodes = scenario.nodes.values().any(|pool| !pool.names.is_empty());
        let on_all = |what: &str, lasts| injection.fault(what, "", lasts, "");
        let on_one = |what: &str| injection.fault(what, ", count: 1", None, "");
        let on_calls = |callers: &BTreeSet<Part>, what: &str, lasts| {
            let present = callers.iter().filter(|part| part.exists(scenario));
            let senders = present.map(|part| format!(", from: ({})", part.selector()));
            let senders = senders.chain(callers.is_empty().then(String::new));
            Vec::from_iter(senders.map(|from| injection.fault(what, "", lasts, &from))).join(", ")
        };

        match (self, &injection.zone) {
            (Kind::PodKill, _) => on_one("Crash"),
            (Kind::AllKilled, _) => on_all("Crash", None),
            (Kind::PodHang, _) => on_one("Pause"),
            (Kind::PodErrors, _) => on_one("Errors(\"100%\")"),
            (Kind::Stall, _) => on_all("Pause", Some(STALL)),
            // The service may be on every node of a real cluster, so its pods need new nodes to move to.
            (Kind::Drain | Kind::BusyDrain(_), _) if has_real_nodes => {
                on_all(&format!("Drain(replace: (surge: {}))", u32::MAX), None)
            }
            (Kind::Drain | Kind::BusyDrain(_), _) => on_all("Drain", None),
            (Kind::OneDrain, _) => on_one("Drain"),
            (Kind::Zone, Some((region, zone))) => {
                injection.fault("LoseNodes", &format!(", region: {region:?}, zone: {zone}"), None, "")
            }
            (Kind::SlowDependency(callers), _) => {
                on_calls(callers, &format!("Latency(delay: \"{}\")", injection.delay), Some(FAULT))
            }
            (Kind::FailingDependency, _) => on_all("Errors(\"20%\")", None),
            (Kind::LostDependency(callers), _) => on_calls(callers, "Partition", None),
            (Kind::RestoredDependency(callers), _) => on_calls(callers, "Partition", Some(FAULT)),
            _ => String::new(),
        }
    }
}
