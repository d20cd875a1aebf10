//! Serialises a session as JSON for the page: the system's topology, the chart data and the current state.
//!
//! Workloads, services and components are identified by their scenario paths (`services.shop`), so that the page can
//! refer to them in edits. Times are in seconds and latencies in milliseconds. Component and node metrics are not
//! included.

use std::collections::BTreeMap;

use gameday_analysis::metrics;
use gameday_engine::measure::{Calls, Measure};
use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{Scenario, Service, Step, walk};
use gameday_loader::text::{Outline, key};
use models::cluster::PodState;
use models::consensus::ConsensusGroupId;
use models::raft::Role;
use models::requests::attribution::Part;
use models::world::World;
use serde_json::{Value, json};
use sim_core::digest::Digest;
use sim_core::{SimDuration, Time};

use super::{Branch, Session};

/// The number of most recent fault log entries that are shown.
const JOURNAL_MAX: usize = 200;
/// The most replicas of a database whose roles are shown.
const REPLICAS_MAX: usize = 12;

impl Session {
    /// Returns the session state for the web page. `seen` is the `stamps` value of an earlier view. The `plan` and the
    /// charts are omitted if they have not changed since that view. During a seek, only the progress (`replayed` and
    /// `of`) is returned.
    pub fn view(&self, seen: &Value) -> Value {
        let branch = self.branch();
        let present = self.present.as_secs_f64();
        if self.shown.now() != self.present {
            return json!({ "replayed": self.shown.now().as_secs_f64(), "of": present });
        }
        let layout = Layout::of(&branch.loaded.scenario);
        let other = self.compared.as_ref().map(|other| &self.branches[other.branch]);
        let is_behind = other.is_some_and(|other| other.reached < self.present.min(other.end()))
            && self.compared.as_ref().is_some_and(|other| !other.sim.is_halted());
        let stamps = json!([self.revision, branch.samples.len(), other.map(|other| other.samples.len())]);
        json!({
            "plan": (stamps[0] != seen[0]).then(|| self.plan(&layout)),
            "charts": (stamps != *seen).then(|| (&branch.samples, other.map(|other| &other.samples))),
            "stamps": stamps,
            "reached": branch.reached.as_secs_f64(),
            "behind": is_behind,
            "moment": self.current_state(&layout),
        })
    }

    fn plan(&self, layout: &Layout<'_>) -> Value {
        let scenario = layout.scenario;
        json!({
            "name": scenario.name,
            "duration": scenario.duration.as_secs_f64(),
            "text": self.branch().source.text(),
            "futures": self.branches.iter().map(|branch| &branch.name).collect::<Vec<_>>(),
            "shown": self.shown.branch,
            "compared": self.compared.as_ref().map(|other| other.branch),
            "regions": scenario.regions.iter().map(|(name, region)| (name, region.zones)).collect::<Vec<_>>(),
            "parts": parts(layout),
            "script": script(self.branch(), layout),
        })
    }

    fn current_state(&self, layout: &Layout<'_>) -> Value {
        let sim = &self.shown.sim;
        let scenario = layout.scenario;
        let (measure, monitor, live_metrics) = sim.observer();
        let (recent, length) = live_metrics.recent(sim.world(), self.present);
        let rate = |count: u64| count as f64 / length.max(super::TIME_RESOLUTION).as_secs_f64();
        let [repeats, late] = [&recent.repeats, &recent.late].map(|calls| links(layout, calls).into_values());
        let links = links(layout, &recent.sites).into_iter().zip(repeats.zip(late));
        let links = links.map(|(((from, to), calls), (repeats, late))| {
            json!({
                "from": from, "to": to, "rate": rate(calls.begun), "attempts": rate(calls.begun + repeats.begun),
                "ended": rate(calls.ended + late.begun), "failed": rate(calls.failed + late.begun),
                "late": rate(late.begun),
            })
        });
        let causes = recent.causes.iter().map(|(&(kind, at, failed), &count)| {
            json!({ "kind": kind.label(), "at": path_of(layout, at), "failed": failed, "rate": rate(count) })
        });
        let loads = scenario.workloads.keys().map(|name| (name, sim.world().load(layout.workload(name))));
        let journal = metrics::journal(layout, measure);
        let journal = journal[journal.len().saturating_sub(JOURNAL_MAX)..]
            .iter()
            .map(|entry| json!([entry.t_s.to_string(), entry.event.label(), entry.subject, entry.details]));
        json!({
            "now": self.present.as_secs_f64(),
            "links": links.collect::<Value>(),
            "setbacks": causes.collect::<Value>(),
            "overdue": overdue(layout, &live_metrics.workloads, sim.world(), self.present),
            "p99": (recent.latency.count() > 0).then(|| recent.latency.quantile(0.99) as f64 / 1e6),
            "loads": loads.collect::<BTreeMap<_, _>>(),
            "pods": pods(layout, sim.world()),
            "members": members(layout, sim.world()),
            "partitions": partitions(layout, measure),
            "strikes": injections(layout, measure),
            "alerts": monitor.as_ref().map(|monitor| monitor.firing()).unwrap_or_default(),
            "journal": journal.collect::<Value>(),
            "halted": sim.is_halted().then(|| gameday_analysis::simulation::overload(scenario, sim)),
            "digest": (self.present == self.branch().end()).then(|| format!("{:016x}", Digest::combine([sim.digest()]))),
        })
    }
}

fn path(map: &str, name: &str) -> String {
    format!("{map}.{}", key(name))
}

fn path_of(layout: &Layout<'_>, part: Part) -> String {
    match part {
        Part::Service(id) => path("services", layout.caller(Caller::Service(id))),
        Part::Component(id) => path("components", layout.caller(Caller::Component(id))),
    }
}

/// Describes the workloads, services and components.
fn parts(layout: &Layout<'_>) -> Value {
    let Scenario { workloads, services, components, .. } = layout.scenario;
    let workloads = workloads.iter().map(|(name, workload)| {
        json!({
            "kind": "workload", "name": name, "path": path("workloads", name),
            "dial": workload.takes_load(), "mix": workload.targets(), "field": if workload.to.is_some() { "to" } else { "mix" },
        })
    });
    let services = services.iter().map(|(name, service)| {
        let versions = layout.pods_of(layout.service(name)).map(|set| layout.pods[usize::from(set.0)].version);
        let endpoints = service.endpoints.keys().map(|endpoint| (endpoint, path("endpoints", endpoint)));
        json!({
            "kind": "service", "name": name, "path": path("services", name),
            "balancer": service.balancer.name(), "queue": service.queue, "workers": service.workers, "scaled": layout.scenario.is_scaled(service),
            "versions": versions.collect::<Value>(), "endpoints": endpoints.collect::<Vec<_>>(), "steps": steps(name, service),
        })
    });
    let components = components.iter().map(|(name, component)| {
        json!({ "kind": "component", "name": name, "path": path("components", name), "type": component.name() })
    });
    workloads.chain(services).chain(components).collect()
}

/// The steps in which a service calls another service or uses a component, in source order.
fn steps(name: &str, service: &Service) -> Vec<Value> {
    let mut found = Vec::new();
    for (endpoint, steps) in &service.endpoints {
        walk(&format!("{}.endpoints.{}", path("services", name), key(endpoint)), steps, &mut |at, step| {
            if let Step::Use(usage) = step {
                found.push(json!({ "to": path("components", &usage.of), "path": at }));
            }
            for (index, call) in step.calls().iter().enumerate() {
                let at = if step.calls().len() == 1 { at.to_owned() } else { step.path_of_call(at, index) };
                found.push(
                    json!({ "to": path("services", gameday_loader::schema::split_reference(&call.to).0), "path": at }),
                );
            }
        });
    }
    found
}

/// Describes the faults, operator actions and releases.
fn script(branch: &Branch, layout: &Layout<'_>) -> Value {
    let scenario = layout.scenario;
    let text = branch.source.text();
    let outline = Outline::parse(text).ok();
    let faults = scenario.faults.iter().map(|fault| json!(fault));
    let settings =
        faults.chain(scenario.actions.iter().map(|action| json!(action))).chain(std::iter::repeat(Value::Null));
    let releases = (0..scenario.releases.len()).map(|index| format!("releases[{index}]"));
    let paths = scenario.injections().map(|injection| injection.path).chain(releases);
    let entry = |((path, name), settings): ((String, &String), Value)| {
        let when = outline.as_ref().and_then(|outline| outline.span(&format!("{path}.when")));
        json!({ "name": name, "path": path, "when": when.map(|span| &text[span]), "settings": settings })
    };
    paths.zip(layout.faults.iter().chain(&layout.releases)).zip(settings).map(entry).collect()
}

/// Sums the call counts by caller and callee.
fn links(layout: &Layout<'_>, sites: &[Calls]) -> BTreeMap<(String, String), Calls> {
    let mut links = BTreeMap::<_, Calls>::new();
    for (site, calls) in layout.sites.iter().zip(sites) {
        let from = match site.caller {
            Caller::Workload(_) => path("workloads", layout.caller(site.caller)),
            Caller::Service(id) => path_of(layout, Part::Service(id)),
            Caller::Component(id) => path_of(layout, Part::Component(id)),
            Caller::Probes => continue,
        };
        links.entry((from, path_of(layout, Part::Service(site.callee)))).or_default().merge(calls);
    }
    links
}

/// Encodes the pods of each service and zone as one letter per pod, oldest first. The letter is the first letter of the
/// pod's state. It is upper case if the pod runs a newly released version.
fn pods(layout: &Layout<'_>, world: &World) -> Value {
    let mut all: Vec<_> = world.pod_states().collect();
    all.sort_unstable_by_key(|&(set, serial, ..)| (set.0, serial));
    let is_first = layout
        .pods
        .iter()
        .map(|set| set.version == layout.scenario.services[usize::from(set.service.0)].first_version());
    let is_first: Vec<bool> = is_first.collect();
    let mut rows = BTreeMap::<_, String>::new();
    for (set, _, zone, state) in all {
        let set = usize::from(set.0);
        let letter = char::from(state.label().as_bytes()[0]);
        let row = rows.entry((layout.pods[set].service, zone.map(|zone| zone.0))).or_default();
        row.push(if is_first[set] { letter } else { letter.to_ascii_uppercase() });
    }
    let row = |((service, zone), states)| json!({ "of": path_of(layout, Part::Service(service)), "zone": zone, "states": states });
    rows.into_iter().map(row).collect()
}

/// The role of each member of each Raft store, and of each replica of a small database that has a primary.
fn members(layout: &Layout<'_>, world: &World) -> Value {
    let mut all = BTreeMap::new();
    for (id, group) in world.consensus_groups() {
        if let ConsensusGroupId::Component(id) = id {
            let roles = group.status().map(|(_, status)| status.role.map_or("down", Role::label));
            all.insert(path_of(layout, Part::Component(id)), Vec::from_iter(roles));
        }
    }
    for (name, component) in &layout.scenario.components {
        let has_primary = component.properties().data.is_some_and(|data| data.primary.is_some());
        if let Some(host) = super::fault_offers::host(layout.scenario, name).filter(|_| has_primary) {
            let roles = replica_roles(layout, world, host);
            if roles.len() <= REPLICAS_MAX {
                all.insert(path("components", name), roles);
            }
        }
    }
    json!(all)
}

/// The role of each pod of the service `host`, oldest first.
fn replica_roles(layout: &Layout<'_>, world: &World, host: &str) -> Vec<&'static str> {
    let sets: Vec<_> = layout.pods_of(layout.service(host)).collect();
    let leaders: Vec<_> = world.leading_pods().collect();
    let mut pods: Vec<_> = world.pod_states().filter(|(set, ..)| sets.contains(set)).collect();
    pods.sort_unstable_by_key(|&(set, serial, ..)| (set.0, serial));

    let role = |(set, serial, _, state)| match state {
        PodState::Down => "down",
        _ if leaders.contains(&(set, serial)) => "leader",
        _ => "follower",
    };
    pods.into_iter().map(role).collect()
}

/// The partitions that are in force.
fn partitions(layout: &Layout<'_>, measure: &Measure) -> Value {
    let in_force = metrics::partitions::log(layout, measure).into_iter().filter(|partition| partition.to_s.is_none());
    Value::from_iter(in_force.map(|partition| {
        json!({
            "part": partition.part, "other_part": partition.other_part, "description": partition.description,
            "region": partition.region.unwrap_or_default(),
            "zone": partition.zone.map(|zone| zone.to_string()).unwrap_or_default(),
        })
    }))
}

/// Counts the requests in flight that have exceeded their latency threshold, by cause.
fn overdue(layout: &Layout<'_>, thresholds: &[SimDuration], world: &World, now: Time) -> Value {
    let mut counts = BTreeMap::<_, u64>::new();
    for ((workload, _, began), cause) in world.open_requests().zip(world.open_request_causes(now)) {
        if now.since(began) > thresholds[usize::from(workload.0)] {
            *counts.entry((cause.kind.label(), cause.at)).or_default() += 1;
        }
    }
    counts
        .into_iter()
        .map(|((kind, at), count)| json!({ "kind": kind, "at": path_of(layout, at), "count": count }))
        .collect()
}

/// The faults and operator actions so far, with their start and end times.
fn injections(layout: &Layout<'_>, measure: &Measure) -> Value {
    let faults = measure.chaos.injections.iter().map(|injection| (injection.fault, injection.begun, injection.ended));
    let all = faults.chain(measure.chaos.actions.iter().map(|action| (action.action, action.done, action.ended)));
    all.map(|(id, from, to)| {
        json!({ "name": layout.faults[usize::from(id.0)], "from": from.as_secs_f64(), "to": to.map(Time::as_secs_f64) })
    })
    .collect()
}
