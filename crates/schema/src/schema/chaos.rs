//! Schema of `faults` and `steady_state`: fault injection, target selection and steady-state checks.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use models::chaos::operator::Act;
use models::chaos::{Disruption, MemberChoice, Named, Schedule, Settings, Trigger};
use models::schedule::Labels;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Distribution, Ratio, SimDuration};

use super::{FaultDuration, NameOrNumber, Scenario, Service};

/// A fault to inject: its type, target, schedule and duration.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// Name of the fault in results and in triggers that refer to it. If omitted, the name is built from the fault type
    /// and its target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The type of fault and its settings.
    pub what: Disruption,
    /// The pods, nodes or traffic that the fault affects. Default: all of them. A component runs on no pod or node.
    #[serde(default)]
    pub target: Target,
    /// For network faults, the source of the affected traffic; `target` is its destination. If omitted, traffic from
    /// every source is affected.
    #[serde(default)]
    pub from: Target,
    /// When the fault is injected: at fixed times, periodically, at random, on an event or by a script.
    pub when: Schedule,
    /// Duration of each injection, after which the fault is cleared: fixed, such as "30min", or a distribution of repair
    /// times. If omitted, it is never cleared.
    #[serde(default)]
    #[schemars(schema_with = "FaultDuration::optional_schema")]
    pub lasts: Option<FaultDuration>,
    /// Condition that clears the fault before `lasts` elapses. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Trigger>,
    /// HTTP status of the errors that `Errors`, `BrownOut` or `Script` injects: 429, or from 500 to 599. Default: the
    /// service's `statuses.error`. Upstream: Istio `fault.abort.httpStatus`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Whether a `Slow` fault stretches the whole of its target's own response time: `Sleep` steps as well as `Work`.
    /// Calls to other services and waits for components keep their speed. Default: false.
    #[serde(default)]
    pub whole: bool,
    /// Whether the fault belongs to the service, as a bad configuration does, so that the pods that start while it is
    /// active have it too. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub new_pods: bool,
}

impl Fault {
    /// Whether the fault has a rate.
    pub fn recurs(&self) -> bool {
        self.when.interval().is_some()
    }

    /// How long the fault's target takes to restart, if it crashes a Raft member or a remote component, or if the
    /// fault says so.
    pub fn restart_time(&self) -> Option<SimDuration> {
        let default =
            self.what.properties().default_restart.filter(|_| self.target.is_outside_pods() || self.lasts.is_some())?;
        Some(self.fixed_duration().unwrap_or(default))
    }

    /// The value of `lasts`, if it does not vary.
    pub fn fixed_duration(&self) -> Option<SimDuration> {
        self.lasts.as_ref()?.fixed()
    }

    /// The value of `lasts`, if it varies.
    pub fn random_duration(&self) -> Option<&Distribution> {
        self.lasts.as_ref().filter(|duration| duration.fixed().is_none()).map(|duration| &duration.0)
    }

    /// The fault as a demand on the system: without the surge of an upgrade, which a team chooses.
    pub fn as_demand(&self) -> Fault {
        let mut fault = self.clone();
        if let Disruption::Drain(drain) = &mut fault.what {
            drain.replace = None;
        }
        fault
    }

    /// The fault's `name`, or else a generated title such as "LoseNodes europe".
    pub fn title(&self) -> String {
        if let Some(name) = &self.name {
            return name.clone();
        }
        let what = match self.what.properties().qualifier {
            Some(qualifier) => format!("{} {qualifier}", self.what.name()),
            None => self.what.name().to_owned(),
        };
        match (self.from.describe(), self.target.describe()) {
            (None, None) => what,
            (None, Some(to)) => format!("{what} {to}"),
            (Some(from), None) => format!("{what} from {from}"),
            (Some(from), Some(to)) => format!("{what} from {from} to {to}"),
        }
    }
}

/// The fields that faults and operator actions share.
#[derive(Clone)]
pub struct InjectionSpec<'a> {
    /// The path in the scenario file, such as `faults[0]`.
    pub path: String,
    /// The field that holds the type: `what` for a fault, `do` for an action.
    pub field: &'static str,
    /// The name of the type in scenario files.
    pub kind: &'static str,
    /// The settings of the fault or action.
    pub what: &'a dyn Settings,
    /// The action and the operator's response time; `None` for a fault.
    pub people: Option<(&'a dyn Act, &'a Distribution)>,
    /// The name given in the file, if any.
    pub name: Option<&'a str>,
    /// The target selector.
    pub target: &'a Target,
    /// The source of the affected network traffic.
    pub from: &'a Target,
    /// The injection schedule.
    pub when: &'a Schedule,
    /// The duration of each injection, if it is fixed.
    pub lasts: Option<SimDuration>,
    /// Its distribution otherwise.
    pub random_duration: Option<&'a Distribution>,
    /// The condition that ends an injection early.
    pub until: Option<&'a Trigger>,
}

/// The empty `from` selector for operator actions, which do not select network traffic.
static ANYWHERE: LazyLock<Target> = LazyLock::new(Target::default);

impl Scenario {
    /// All faults, followed by all operator actions.
    pub fn injections(&self) -> impl Iterator<Item = InjectionSpec<'_>> {
        let faults = self.faults.iter().enumerate().map(|(index, fault)| InjectionSpec {
            path: format!("faults[{index}]"),
            field: "what",
            kind: fault.what.name(),
            what: &*fault.what,
            people: None,
            name: fault.name.as_deref(),
            target: &fault.target,
            from: &fault.from,
            when: &fault.when,
            lasts: fault.fixed_duration(),
            random_duration: fault.random_duration(),
            until: fault.until.as_ref(),
        });
        let actions = self.actions.iter().enumerate().map(|(index, action)| InjectionSpec {
            path: format!("actions[{index}]"),
            field: "do",
            kind: action.deed.name(),
            what: &*action.deed,
            people: Some((&*action.deed, &action.takes)),
            name: action.name.as_deref(),
            target: &action.target,
            from: &ANYWHERE,
            when: &action.when,
            lasts: action.lasts,
            random_duration: None,
            until: action.until.as_ref(),
        });
        faults.chain(actions)
    }

    /// The triggers that start or end any fault or action, or run its script.
    pub fn triggers(&self) -> impl Iterator<Item = &Trigger> {
        self.injections().flat_map(|spec| spec.when.triggers().into_iter().chain(spec.until))
    }

    /// Returns the indices of the faults and actions that deploy the release `name`.
    pub fn deployers(&self, name: &str) -> impl Iterator<Item = usize> {
        let all = self.injections().enumerate();
        all.filter(move |(_, injection)| injection.what.names() == Named::Release(name)).map(|(index, _)| index)
    }

    /// Returns the region of a remote component. This is the region in its `location`, or else the first region with a
    /// service that uses the component. Returns `None` if the component is not remote, or the scenario has no regions.
    pub fn region_of_component(&self, name: &str) -> Option<&str> {
        let named = self.components.get(name)?.location()?.region.as_deref();
        if named.is_some() || self.regions.len() < 2 {
            return named.or(self.regions.keys().next().map(String::as_str));
        }
        let is_user =
            |service: &&Service| service.endpoints.values().any(|steps| self.uses(steps, name).next().is_some());
        let used: Vec<&str> = self.services.values().filter(is_user).flat_map(|user| self.regions_with(user)).collect();
        self.regions.keys().map(String::as_str).find(|region| used.is_empty() || used.contains(region))
    }

    /// The titles of all faults, followed by those of all operator actions. Duplicate generated titles are numbered:
    /// "Crash shop", "Crash shop (2)".
    pub fn fault_titles(&self) -> Vec<String> {
        let faults = self.faults.iter().map(|fault| (fault.title(), fault.name.is_some()));
        let actions = self.actions.iter().map(|action| (action.title(), action.name.is_some()));
        let mut titles: Vec<String> = Vec::with_capacity(self.faults.len() + self.actions.len());
        // Count titles in a map to avoid a quadratic search, since there may be thousands of faults.
        let mut given: BTreeMap<String, u32> = BTreeMap::new();
        for (title, is_named) in faults.chain(actions) {
            let times = given.entry(title.clone()).or_default();
            *times += 1;
            let again = !is_named && *times > 1;
            titles.push(if again { format!("{title} ({times})") } else { title });
        }
        titles
    }
}

/// Selects the pods, nodes or traffic that a fault or operator action affects. All given conditions must match; an
/// empty target selects everything.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Target {
    /// Selects the pods of this service and the nodes that they run on. Default: any service.
    pub service: Option<String>,
    /// Label selector: selects pods that have all these labels. A pod has the labels in `pod.labels`, and `app` set to
    /// its service's name. Default: any labels.
    pub labels: Labels,
    /// Selects the pods of this version: the service's initial version, or one from `releases`. Default: any version.
    pub version: Option<String>,
    /// Selects one pod by its number, such as 3 for "shop-3" in the output file `healing.csv`. Default: any pod.
    pub pod: Option<u32>,
    /// Selects the clients of this workload, for network faults. Default: any workload.
    pub workload: Option<String>,
    /// Selects a component's servers (for a broker, shared cache or shared lock) or its members (for a store, starting
    /// with the leader). For a database, it selects the pods that host it. Default: no component.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub component: Option<String>,
    /// Selects a Raft member of `component` or of the control plane, by its role or number. Also selects the leader or
    /// a follower among the pods of a database. Default: any member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberChoice>,
    /// Restricts `member` to this shard of a database. Shards are numbered from 0. Default: any shard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<u16>,
    /// Restricts the selection to this region. Default: any region.
    pub region: Option<String>,
    /// Restricts the selection to this availability zone of `region`, or of the only region. Zones are numbered from 0,
    /// and can be given by their `zone_names`. Default: any zone.
    pub zone: Option<NameOrNumber<u16>>,
    /// Restricts the selection to this node pool. Default: any pool.
    pub pool: Option<String>,
    /// Selects one node by its name or its number, as shown in the output file `healing.csv`. Default: any node.
    pub node: Option<NameOrNumber<u32>>,
    /// Number of matching targets to pick at random (the blast radius). Default: all of them.
    pub count: Option<u32>,
    /// Percentage of matching targets to pick at random, rounded up. Default: all of them.
    pub percent: Option<Ratio>,
    /// The container to affect in the selected pods of `service`, for Crash, Slow, CpuStress and MemoryStress. Default:
    /// the main container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container: Option<String>,
}

impl Target {
    /// Whether the target is a component or a member of the control plane.
    pub fn is_outside_pods(&self) -> bool {
        self.component.is_some() || self.member.is_some() && self.service.is_none()
    }

    /// The number of the selected node, in a scenario that has been loaded.
    pub fn node_number(&self) -> Option<u32> {
        self.node.as_ref()?.number()
    }

    /// The number of the selected zone within its region, in a scenario that has been loaded.
    pub fn zone_number(&self) -> Option<u16> {
        self.zone.as_ref()?.number()
    }

    /// A short description, such as "2 of shop europe". `None` for an empty target.
    pub fn describe(&self) -> Option<String> {
        let Target {
            service,
            labels,
            version,
            pod,
            workload,
            component,
            member,
            shard,
            region,
            zone,
            pool,
            node,
            count,
            percent,
            container,
        } = self;
        let drawn = count.is_some() || percent.is_some();
        let anywhere = Target { count: None, percent: None, ..self.clone() } == Target::default();
        let pairs = labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",");
        let parts = [
            count.map(|count| format!("{count} of")),
            percent.map(|percent| format!("{percent} of")),
            workload.clone(),
            component.clone(),
            member.map(|choice| match choice {
                MemberChoice::Leader => "leader".to_owned(),
                MemberChoice::Follower => "follower".to_owned(),
                MemberChoice::Number(number) => format!("member {number}"),
            }),
            service.clone(),
            shard.map(|shard| format!("shard {shard}")),
            (!labels.is_empty()).then_some(pairs),
            version.clone(),
            pod.map(|pod| format!("pod {pod}")),
            container.as_ref().map(|container| format!("container {container}")),
            pool.clone(),
            node.as_ref().map(|node| node.label("node")),
            region.clone(),
            zone.as_ref().map(|zone| zone.label("zone")),
            (drawn && anywhere).then(|| "all".to_owned()),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| parts.join(" "))
    }
}

/// A steady-state hypothesis: a condition that is checked throughout the run. It sets either a minimum success rate for
/// a workload, or a minimum number of ready replicas for a service.
///
/// Limitations: a failure is attributed to the active injections, or else to the last one that ended less than 1min
/// earlier. An injection counts as undetected if the check was already failing.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SteadyState {
    /// The workload whose requests are checked. Set either this and `good`, or `service` and `ready`.
    pub workload: Option<String>,
    /// Minimum percentage of good requests among those that completed within `window`. Used with `workload`.
    pub good: Option<Ratio>,
    /// Latency threshold: a good request succeeds within this time. If omitted, every successful request is good.
    pub within: Option<SimDuration>,
    /// Length of the sliding window over which `good` is measured. Default: 10s.
    pub window: Option<SimDuration>,
    /// The service whose replicas are checked. Set either this and `ready`, or `workload` and `good`.
    pub service: Option<String>,
    /// Minimum number of ready replicas. Used with `service`.
    pub ready: Option<u32>,
}

impl SteadyState {
    /// The length of the sliding window.
    pub fn window(&self) -> SimDuration {
        self.window.unwrap_or(SimDuration::from_secs(10))
    }
}
