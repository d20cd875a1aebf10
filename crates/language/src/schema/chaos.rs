//! What a scenario file may say of chaos: faults, their targets, and the steady state.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use models::chaos::people::Act;
use models::chaos::{Disruption, Schedule, Settings, Trigger};
use models::schedule::Labels;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Distribution, Ratio, SimDuration};

use super::Scenario;

/// Something that breaks.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// What it is called in results, and by other faults that wait for it. Default what it does, and where.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What.
    pub what: Disruption,
    /// Where. Default everywhere.
    #[serde(default)]
    pub target: Target,
    /// Where the messages come from that are hit on their way to the target. Default everywhere.
    #[serde(default)]
    pub from: Target,
    /// When.
    pub when: Schedule,
    /// After how long each strike is healed. Default never.
    pub lasts: Option<SimDuration>,
    /// What heals it before that, if it happens. Default nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Trigger>,
}

impl Fault {
    /// What it is called: "LoseNodes europe", unless it has a name of its own.
    pub fn title(&self) -> String {
        if let Some(name) = &self.name {
            return name.clone();
        }
        let what = match &self.what {
            Disruption::Reclaim(notice) => format!("Reclaim after {}", notice.0),
            what => what.name().to_owned(),
        };
        match (self.from.words(), self.target.words()) {
            (None, None) => what,
            (None, Some(to)) => format!("{what} {to}"),
            (Some(from), None) => format!("{what} from {from}"),
            (Some(from), Some(to)) => format!("{what} from {from} to {to}"),
        }
    }
}

/// What faults and actions have in common: something happens at its time to its targets.
#[derive(Clone)]
pub struct InjectionSpec<'a> {
    /// Where it stands: `faults[0]`.
    pub path: String,
    /// The field that says what happens.
    pub field: &'static str,
    /// What that is called in files.
    pub kind: &'static str,
    /// What happens.
    pub what: &'a dyn Settings,
    /// What people do, if it is people, and how long they take.
    pub people: Option<(&'a dyn Act, &'a Distribution)>,
    /// The name that the file gives it.
    pub name: Option<&'a str>,
    /// Where.
    pub target: &'a Target,
    /// Where the messages come from that are hit.
    pub from: &'a Target,
    /// When.
    pub when: &'a Schedule,
    /// After how long it is over.
    pub lasts: Option<SimDuration>,
    /// What ends it before that.
    pub until: Option<&'a Trigger>,
}

/// Where the messages come from that an action is about, which is about none.
static ANYWHERE: LazyLock<Target> = LazyLock::new(Target::default);

impl Scenario {
    /// All its faults, and behind them what people do.
    pub fn strikes(&self) -> impl Iterator<Item = InjectionSpec<'_>> {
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
            lasts: fault.lasts,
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
            until: action.until.as_ref(),
        });
        faults.chain(actions)
    }

    /// What its faults are called, and behind them what people do. Those without a name that do the same in the same
    /// place are numbered from the second on: "Crash shop", "Crash shop (2)".
    pub(crate) fn fault_titles(&self) -> Vec<String> {
        let faults = self.faults.iter().map(|fault| (fault.title(), fault.name.is_some()));
        let actions = self.actions.iter().map(|action| (action.title(), action.name.is_some()));
        let mut titles: Vec<String> = Vec::with_capacity(self.faults.len() + self.actions.len());
        // How often a title has been given: one look each, since there may be thousands of faults.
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

/// Which of all pods, nodes and customers; each condition leaves fewer.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Target {
    /// Pods of this service, and the nodes that they are on.
    pub service: Option<String>,
    /// Pods with all these labels: those of `pod.labels`, and `app`, the name of their service.
    pub labels: Labels,
    /// Pods of this version: the service's present one, or one of `releases`.
    pub version: Option<String>,
    /// The pod with this number, as healing.csv names it: "shop-3" is the shop's 3.
    pub pod: Option<u32>,
    /// Customers of this workload; for what happens to messages.
    pub workload: Option<String>,
    /// Members that keep this component: it is lost, cut off or made slow by them, the leader first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub component: Option<String>,
    /// In this region.
    pub region: Option<String>,
    /// In this zone of the region, or of the only one; counted from 0.
    pub zone: Option<u16>,
    /// On nodes of this pool.
    pub pool: Option<String>,
    /// The node with this number, as healing.csv names it.
    pub node: Option<u32>,
    /// So many of those, drawn at random.
    pub count: Option<u32>,
    /// This share of those, rounded up, drawn at random.
    pub percent: Option<Ratio>,
}

impl Target {
    /// "2 of shop europe".
    pub(super) fn words(&self) -> Option<String> {
        let Target { service, labels, version, pod, workload, component, region, zone, pool, node, count, percent } =
            self;
        let drawn = count.is_some() || percent.is_some();
        let anywhere = Target { count: None, percent: None, ..self.clone() } == Target::default();
        let pairs = labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",");
        let parts = [
            count.map(|count| format!("{count} of")),
            percent.map(|percent| format!("{percent} of")),
            workload.clone(),
            component.clone(),
            service.clone(),
            (!labels.is_empty()).then_some(pairs),
            version.clone(),
            pod.map(|pod| format!("pod {pod}")),
            pool.clone(),
            node.map(|node| format!("node {node}")),
            region.clone(),
            zone.map(|zone| format!("zone {zone}")),
            (drawn && anywhere).then(|| "all".to_owned()),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        (!parts.is_empty()).then(|| parts.join(" "))
    }
}

/// What shall be so whatever breaks: of a workload's requests, or of a service's replicas.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct SteadyState {
    /// Requests of this workload.
    pub workload: Option<String>,
    /// The share of them, of those that ended within the window, that is answered.
    pub good: Option<Ratio>,
    /// The most time that a good answer takes. Default any.
    pub within: Option<SimDuration>,
    /// How far back it looks. Default 10s.
    pub window: Option<SimDuration>,
    /// Replicas of this service.
    pub service: Option<String>,
    /// How many of them are ready at least.
    pub ready: Option<u32>,
}

impl SteadyState {
    /// How far back it looks.
    pub fn window(&self) -> SimDuration {
        self.window.unwrap_or(SimDuration::from_secs(10))
    }
}
