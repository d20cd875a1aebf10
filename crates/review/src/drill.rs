//! Chooses the standard drills of a review, and expresses each as scenario overrides.

use std::collections::BTreeSet;

use gameday_loader::Loaded;
use gameday_loader::schema::{During, Expect, LIMIT_DEFAULT, Scenario};
use gameday_loader::text::{self, key};
use gameday_studies::drills::{self, FAULT, Injection, OldPods, Part, STALL};
use gameday_studies::trials::without_events;
use gameday_syntax::tree::Item;
use import::layout::Snapshot;
use models::traffic::Profile;
use sim_core::{SimDuration, Time};

use super::results::DrillName;
use super::scope::Scope;
use super::shared_conditions::Candidate;
use super::traffic_surge_size::Surge;
use super::{Side, added_backends};

/// The time at which a fault drill injects its fault. If the service starts above its autoscaler's minimum, the later
/// time `SETTLED` is used, so that the service can scale down first.
const START: SimDuration = SimDuration::from_secs(20);
const SETTLED: SimDuration = SimDuration::from_secs(420);
/// The time for which a release that crashes runs first.
pub(super) const CRASH_AFTER: SimDuration = SimDuration::from_secs(20);
/// A difference in that drill counts only if it also shows with these times.
pub(super) const CRASH_RANGE: [SimDuration; 2] = [SimDuration::from_secs(10), SimDuration::from_secs(30)];
/// The delay of a slow dependency, as a fraction of the shortest latency threshold.
const DELAY: f64 = 0.3;
/// The number of zones given to a scenario that declares none.
const ZONES: u16 = 3;
/// The maximum number of zones of a region that the zone loss drill tests, one per run.
const ZONES_MAX: usize = 6;

pub(super) type Kind = drills::Kind<Surge>;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Drill {
    pub(super) kind: Kind,
    pub(super) subject: Option<Part>,
    /// Whether this drill targets a service that is unchanged itself, but calls a changed service.
    pub(super) is_of_caller: bool,
    /// The service that gets the fault in a version that does not call `subject`. See [`added_backends`].
    pub(super) peer: Option<Part>,
    start: SimDuration,
    delay: SimDuration,
    /// The zones that a zone loss drill takes down, as (region, zone index).
    zones: Vec<(String, u16)>,
}

impl Drill {
    pub(super) fn of_system(kind: Kind) -> Drill {
        Drill {
            kind,
            subject: None,
            is_of_caller: false,
            peer: None,
            start: START,
            delay: SimDuration::ZERO,
            zones: Vec::new(),
        }
    }

    /// Lists the fault drills for the services in `scope`, most informative first. `surges` has the traffic surge to
    /// test on each service.
    pub(super) fn all(scope: &Scope, sides: [&Scenario; 2], has_cluster: bool, surges: &[Surge]) -> Vec<Drill> {
        let [base, head] = sides;
        let zones = (0..ZONES_MAX as u16).flat_map(|zone| {
            head.regions
                .iter()
                .filter(move |(_, region)| zone < region.zones)
                .map(move |(name, _)| (name.clone(), zone))
        });
        let zones: Vec<_> = match head.regions.is_empty() {
            true => (0..ZONES).map(|zone| ("main".to_owned(), zone)).collect(),
            false => zones.collect(),
        };
        let threshold = base.expect.iter().filter_map(|check| check.within).min().unwrap_or(LIMIT_DEFAULT);
        let drill = |kind, subject: Part, is_of_caller| {
            let start = if sides.iter().any(|side| has_surplus(side, subject.name())) { SETTLED } else { START };
            Drill {
                kind,
                peer: added_backends::peer(subject.name(), sides).map(Part::Service),
                subject: Some(subject),
                is_of_caller,
                start,
                delay: threshold.scale(DELAY),
                zones: zones.clone(),
            }
        };
        let of_service = |name: &String, is_of_caller: bool| {
            let mut kinds = vec![Kind::PodKill, Kind::Rollout, Kind::NeverStarts];
            // Without a cluster there are no nodes to drain, so kill all replicas instead. This reveals whether killed
            // processes are restarted. If only one were killed, failover would hide a missing restart.
            kinds.push(if has_cluster { Kind::Drain } else { Kind::AllKilled });
            kinds.extend((has_cluster && !head.nodes.is_empty()).then_some(Kind::OneDrain));
            kinds.extend((has_cluster && zones.len() > 1).then_some(Kind::Zone));
            kinds.extend(
                [Kind::PodHang, Kind::PodErrors, Kind::Stall, Kind::Crashes, Kind::Fails]
                    .into_iter()
                    .filter(|_| !is_of_caller),
            );
            kinds.into_iter().map(|kind| drill(kind, Part::Service(name.clone()), is_of_caller)).collect::<Vec<_>>()
        };
        let mut all: Vec<Drill> = scope.changed.iter().flat_map(|name| of_service(name, false)).collect();
        all.extend(
            surges.iter().map(|surge| drill(Kind::Surge(surge.clone()), Part::Service(surge.service.clone()), false)),
        );
        // Also drain a node under a higher load. A guessed load is so low that one pod can handle it, so the normal
        // drain drill would not reveal lost capacity.
        for surge in surges.iter().filter(|surge| has_cluster && surge.is_guessed && !surge.is_scaled) {
            all.push(drill(Kind::BusyDrain(surge.clone()), Part::Service(surge.service.clone()), false));
        }
        for (dependency, callers) in &scope.dependencies {
            let kinds = match dependency {
                Part::Service(_) => vec![Kind::SlowDependency(callers.clone()), Kind::FailingDependency],
                _ if is_remote(head, dependency.name()) => vec![Kind::SlowDependency(BTreeSet::new())],
                _ => continue,
            };
            // Also kill one of the dependency's pods, unless another drill does. A caller may handle refused
            // connections differently from errors and timeouts.
            let is_killed = |name: &String| scope.changed.contains(name) || scope.callers.contains(name);
            let kill = matches!(dependency, Part::Service(name) if !is_killed(name)).then_some(Kind::PodKill);
            let cut_off = if matches!(dependency, Part::Service(_)) { callers.clone() } else { BTreeSet::new() };
            let cuts = [Kind::LostDependency(cut_off.clone()), Kind::RestoredDependency(cut_off)];
            let kinds = kinds.into_iter().chain(kill).chain(cuts);
            all.extend(kinds.map(|kind| drill(kind, dependency.clone(), false)));
        }
        all.extend(scope.callers.iter().flat_map(|name| of_service(name, true)));
        all
    }

    pub(super) fn with_kind(&self, kind: Kind) -> Drill {
        Drill { kind, ..self.clone() }
    }

    pub(super) fn with_subject(&self, subject: Part) -> Drill {
        Drill { subject: Some(subject), peer: None, ..self.clone() }
    }

    /// The update that corresponds to this drill, if it is the rollout of a service whose pod template changes.
    pub(super) fn as_update(&self, sides: [&Candidate; 2]) -> Option<Drill> {
        let name = self.subject.as_ref().filter(|_| self.kind == Kind::Rollout && !self.is_of_caller)?.name();
        let [old, new] = sides.map(|side| side.loaded.as_ref().ok());
        let [old, new] = [old?, new?];
        let limit = |side: &Loaded| Some(side.scenario.services.get(name)?.memory.map(|own| own.limit.count()));
        let is_lower = limit(old)?.unwrap_or(u64::MAX) > limit(new)?.unwrap_or(u64::MAX);
        let memory = is_lower.then(|| written(old, name, &["memory"]).unwrap_or("None".to_owned()));
        let lacks_nodes = new.scenario.nodes.is_empty() && !old.scenario.nodes.is_empty();
        let tree = gameday_studies::trials::guessed_values::tree(old);
        let section = |name: &str| Some(format!("{name}={}", tree.get(name).filter(|_| lacks_nodes)?.compact()));
        let cluster = ["nodes", "regions"].into_iter().filter_map(section).collect();
        let probed = |side: &Loaded| -> Option<BTreeSet<String>> {
            let probes = side.scenario.services.get(name)?.probes();
            Some(probes.into_iter().filter_map(|(.., probe)| probe?.endpoint.clone()).collect())
        };
        let probes =
            Some(probes_of(old, name)).filter(|own| *own != probes_of(new, name) && probed(old) == probed(new));
        let old = OldPods { pod: pod_of(old, name), memory, probes, cluster };
        (old.pod != pod_of(new, name) || old.probes.is_some())
            .then(|| Drill { peer: None, ..self.with_kind(Kind::Update(Box::new(old))) })
    }

    pub(super) fn name(&self) -> DrillName {
        let subject = self.subject.as_ref().map(|subject| subject.name().to_owned());
        DrillName { drill: self.kind.name(), subject, target: None }
    }

    pub(super) fn describe(&self) -> String {
        let name = self.subject.as_ref().map_or("", Part::name);
        match &self.kind {
            Kind::AsWritten => "the scenario runs with the load and the faults of the old version".to_owned(),
            Kind::NoFault => "the system runs at its usual load".to_owned(),
            Kind::PodKill => format!("one pod of {name} is killed"),
            Kind::AllKilled => format!("all replicas of {name} are killed"),
            Kind::PodHang => format!("one pod of {name} stops responding"),
            Kind::Drain => format!("all nodes of {name} are drained at once"),
            Kind::OneDrain => format!("one node of {name} is drained"),
            Kind::BusyDrain(_) => {
                format!("all nodes of {name} are drained at a load that keeps the old version half busy")
            }
            Kind::PodErrors => format!("one pod of {name} fails all its requests"),
            Kind::Stall => format!("all pods of {name} stall for {STALL}"),
            Kind::Zone => format!("the nodes of {name} in one zone fail, for each zone in turn"),
            Kind::Update(_) => format!("the change is applied to the running pods of {name}"),
            Kind::NamedDrain(node) => format!("the node {node} is drained"),
            Kind::NamedZone(zone, ..) => format!("the zone {zone} is lost"),
            Kind::Rollout => format!("a healthy version of {name} is released"),
            Kind::NeverStarts => format!("a version of {name} is released that never starts"),
            Kind::Crashes => format!("a version of {name} is released that crashes after {CRASH_AFTER}"),
            Kind::Fails => format!("a version of {name} is released that fails half of its requests"),
            Kind::Surge(surge) => surge.describe(),
            Kind::SlowDependency(_) => format!("calls to {name} take {} longer for {FAULT}", self.delay),
            Kind::FailingDependency => format!("{name} fails 20% of its requests for {FAULT}"),
            Kind::LostDependency(_) => format!("{name} is unreachable for {FAULT}"),
            Kind::RestoredDependency(_) => format!("{name} returns after being unreachable for {FAULT}"),
        }
    }

    pub(super) fn is_release(&self) -> bool {
        self.is_bad_release() || self.kind == Kind::Rollout
    }

    /// Whether this drill releases a store outside the cluster, or takes its nodes. Its provider decides on those.
    pub(super) fn operates_external_store(&self, files: &Snapshot) -> bool {
        let is_external = self.subject.as_ref().is_some_and(|subject| files.is_external_store(subject.name()));
        is_external && (self.stops_pods() || self.kind == Kind::Zone)
    }

    fn stops_pods(&self) -> bool {
        self.is_release() || matches!(self.kind, Kind::Update(_) | Kind::Drain | Kind::OneDrain | Kind::BusyDrain(_))
    }

    /// Why the harm of this drill proves nothing, if it stops the pods of a store whose operator is not modelled.
    pub(super) fn operator_doubt(&self, side: &Side) -> Option<String> {
        let name = self.subject.as_ref()?.name();
        (self.stops_pods() && side.snapshot()?.has_unmodelled_operator(name)).then(|| {
            format!("A drain or a rollout of {name} does harm in the simulation, which does not model its operator.")
        })
    }

    pub(super) fn is_bad_release(&self) -> bool {
        matches!(self.kind, Kind::NeverStarts | Kind::Crashes | Kind::Fails)
    }

    /// The time of this drill's fault, if nothing more happens once the system has recovered from it. That is not so
    /// for a bad release or a fault that stays.
    pub(super) fn passing_fault_at(&self) -> Option<Time> {
        let passes = matches!(
            self.kind,
            Kind::PodKill
                | Kind::AllKilled
                | Kind::Stall
                | Kind::Rollout
                | Kind::Update(_)
                | Kind::Drain
                | Kind::OneDrain
                | Kind::NamedDrain(_)
                | Kind::SlowDependency(_)
                | Kind::RestoredDependency(_)
        );
        passes.then(|| Time::ZERO + self.start)
    }

    /// Returns the scenario overrides for each variant of this drill, such as each lost zone. If the scenario lacks the
    /// targeted service or component, the drill runs without the fault.
    pub(super) fn overrides(&self, loaded: &Loaded, is_imported: bool, crash_after: SimDuration) -> Vec<Vec<String>> {
        let scenario = &loaded.scenario;
        if self.kind == Kind::AsWritten {
            return vec![Vec::new()];
        }
        let named = match &self.kind {
            Kind::NamedDrain(node) => Some(format!("Drain, target: (node: {node:?})")),
            Kind::NamedZone(_, region, zone) => Some(format!("LoseZone, target: (region: {region:?}, zone: {zone})")),
            _ => None,
        };
        if let Some(fault) = named {
            let duration = format!("duration={}", START + SimDuration::from_secs(self.seconds()));
            return vec![vec![
                duration,
                "warm_up=0s".to_owned(),
                format!("faults=[(what: {fault}, when: At(\"{START}\"))]"),
            ]];
        }
        let mut common = baseline_overrides(loaded, is_imported && self.kind == Kind::NoFault);
        if let Kind::Surge(surge) = &self.kind {
            return vec![[common, surge.overrides(loaded)].concat()];
        }
        if let Kind::BusyDrain(surge) = &self.kind {
            common.extend(surge.half_busy(loaded));
        }
        let warm_up = if self.kind == Kind::NoFault { scenario.warm_up.min(SETTLED) } else { self.start - START };
        let duration = self.start.max(warm_up) + SimDuration::from_secs(self.seconds());
        common.extend([format!("duration={duration}"), format!("warm_up={warm_up}")]);
        if self.kind == Kind::Zone && scenario.regions.is_empty() {
            common.push(format!("regions={{\"main\": (zones: {ZONES})}}"));
        }
        let parts = if self.kind == Kind::Zone { self.zones.len() } else { 1 };
        let stands_in = |peer: &&Part| {
            self.subject
                .as_ref()
                .is_some_and(|subject| added_backends::stands_in(scenario, peer.name(), subject.name()))
        };
        let peer = self.peer.as_ref().filter(stands_in);
        let subject = peer.or(self.subject.as_ref()).filter(|subject| subject.exists(scenario));
        if let (Kind::Update(old), Some(subject)) = (&self.kind, subject) {
            let path = format!("services.{}", key(subject.name()));
            common.push(format!("{path}.pod={}", old.pod));
            // All versions of a service must share these fields. Other drills compare them.
            common.push(format!("{path}.pod.stays_down={}", scenario.services[subject.name()].pod.stays_down));
            let warm_up = written(loaded, subject.name(), &["pod", "warm_up"]);
            common.push(format!("{path}.pod.warm_up={}", warm_up.as_deref().unwrap_or("None")));
            common.extend(old.probes.iter().map(|probes| format!("{path}.probes={probes}")));
            common.extend_from_slice(&old.cluster);
            common.extend(old.memory.iter().map(|memory| format!("{path}.memory={memory}")));
        }
        let events = |part| subject.map(|subject| self.events(loaded, subject, part, crash_after));
        (0..parts).map(|part| common.iter().cloned().chain(events(part)).collect()).collect()
    }

    /// How long this drill is observed, in seconds. Drains and rollouts need over two minutes, because only then do
    /// they count as blocked.
    fn seconds(&self) -> u64 {
        match self.kind {
            Kind::NoFault => 460,
            Kind::Update(_) | Kind::Rollout | Kind::Fails => 300,
            Kind::Drain | Kind::OneDrain | Kind::BusyDrain(_) | Kind::Zone => 240,
            Kind::NamedDrain(_) | Kind::NamedZone(..) => 240,
            Kind::NeverStarts | Kind::Crashes | Kind::RestoredDependency(_) => 180,
            Kind::PodHang | Kind::PodErrors | Kind::SlowDependency(_) => 120,
            _ => FAULT.as_secs_f64() as u64,
        }
    }

    /// Builds the scenario override that adds this drill's faults or release.
    fn events(&self, loaded: &Loaded, subject: &Part, part: usize, crash_after: SimDuration) -> String {
        let name = subject.name();
        let template = matches!(self.kind, Kind::Update(_))
            .then(|| format!(", pod: {}, probes: {}", pod_of(loaded, name), probes_of(loaded, name)));
        let injection = Injection {
            delay: self.delay,
            zone: self.zones.get(part).cloned(),
            crash_after,
            template: template.unwrap_or_default(),
            ..Injection::new(subject.clone(), self.start)
        };
        let (field, events) = self.kind.events(loaded, &injection);
        format!("{field}={events}")
    }
}

/// The field at `path` of the service `name`, as it is written.
fn written(loaded: &Loaded, name: &str, path: &[&str]) -> Option<String> {
    gameday_studies::trials::guessed_values::tree(loaded).at(&["services", name])?.at(path).map(Item::compact)
}

fn pod_of(loaded: &Loaded, name: &str) -> String {
    written(loaded, name, &["pod"]).unwrap_or("()".to_owned())
}

fn probes_of(loaded: &Loaded, name: &str) -> String {
    written(loaded, name, &["probes"]).unwrap_or("()".to_owned())
}

pub(super) fn is_remote(scenario: &Scenario, component: &str) -> bool {
    scenario.components.get(component).is_some_and(|own| own.location().is_some())
}

/// Whether a service starts with more replicas than its autoscaler's minimum.
fn has_surplus(scenario: &Scenario, name: &str) -> bool {
    let service = scenario.services.get(name);
    service.is_some_and(|own| own.autoscaler.limits().is_some_and(|limits| limits.min < own.replica_count()))
}

/// The path and mean request rate of each workload that has a `rate`.
pub(super) fn mean_rates(scenario: &Scenario) -> impl Iterator<Item = (String, f64)> {
    let mean = |profile: &Profile| profile.rate_mean(Time::ZERO, Time::ZERO + scenario.duration);
    scenario
        .workloads
        .iter()
        .filter_map(move |(name, own)| Some((format!("workloads.{}", key(name)), mean(own.rate.as_ref()?))))
}

/// Returns overrides that remove all faults, actions and releases, and hold the load at its mean. Checks other than
/// SLOs are removed unless `keeps_checks` is true.
pub(super) fn baseline_overrides(loaded: &Loaded, keeps_checks: bool) -> Vec<String> {
    let scenario = &loaded.scenario;
    let mut overrides = without_events(loaded);
    overrides.extend(["guard=false", "monitoring=None", "sample_every=5s"].map(String::from));
    overrides.extend(
        mean_rates(scenario).map(|(path, rate)| format!("{path}.rate={}/s", gameday_studies::trials::rounded(rate))),
    );
    let whole = |check: &Expect| {
        let mut check = check.clone();
        check.during = During::Whole;
        check
    };
    let checks =
        scenario.expect.iter().filter(|check| check.slo.is_some() || keeps_checks && check.during == During::Whole);
    let checks = text::write("", &checks.map(whole).collect::<Vec<_>>());
    overrides.push(format!("expect={}", Item::new(checks.trim()).compact()));
    overrides
}
