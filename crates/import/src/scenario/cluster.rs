//! Writes the zones and the nodes, and the constraints that place pods on them.

use std::collections::BTreeMap;

use super::quantities::{bytes, cores, given};
use super::span;
use crate::ron_output::{Entry, Ron, element, entry, field, fields, list, map, plain, setting, text};
use crate::system::{
    Neighbours, Pool, REGION, Requirement, Spread, Strategy, System, Taint, Toleration, Workload, is_zero,
};
use crate::value_origin::Sourced;

impl System {
    /// The fields `regions`, `nodes` and `cluster`, where needed. `needs_zones` is true if any routing is zone-aware.
    pub(super) fn cluster_entries(&self, needs_zones: bool) -> Vec<Entry> {
        let zones = &self.cluster.zones;
        let pools = &self.cluster.pools;
        let mut all = Vec::new();
        if !pools.is_empty() {
            let named = zones.value.iter().enumerate().filter(|(_, name)| !name.is_empty());
            let names: Vec<String> = named.map(|(zone, name)| format!("{zone} is {name}")).collect();
            let comment = (!names.is_empty()).then(|| format!("Zone {}.", names.join(", zone ")));
            let region = entry(REGION, fields("", vec![field("zones", plain(zones.value.len()))]));
            all.push(field("regions", map(vec![region])).origin(&zones.origin).comments(comment));
            let comment = "The guessed nodes have room for twice the pods at their autoscalers' maxima. Enter the real \
                           ones to test whether the cluster is large enough.";
            let comment = pools.iter().any(|pool| pool.count.origin.is_guess()).then(|| comment.to_owned());
            all.push(field("nodes", map(pools.iter().map(pool).collect())).comments(comment));
        } else if needs_zones {
            let comment = "Without `nodes`, the pods of each service fill the zones from zone 0. Lose zone 0 to test \
                           the services that have fewer pods than there are zones.";
            all.push(super::balancing::regions().comments([comment.to_owned()]));
        }
        if let Some(seconds) = self.cluster.eviction_seconds {
            let origin = self.workloads.iter().find_map(|workload| workload.placement.eviction_seconds.first());
            let toleration = field("toleration", span(seconds)).origins(origin.map(|time| &time.origin));
            all.push(field("cluster", fields("", vec![field("node_lifecycle", fields("", vec![toleration]))])));
        }
        all
    }
}

fn pool(pool: &Pool) -> Entry {
    let mut all = vec![
        setting("count", &pool.count, plain),
        setting("cpu", &pool.cpu_millis, cores),
        setting("memory", &pool.memory_bytes, bytes),
    ];
    all.extend(given("pods", &pool.pods, 110, plain));
    all.push(field("zones", list(pool.zones.iter().map(|zone| element(plain(zone))).collect())).optional());
    all.push(field("labels", labels(&pool.labels)).optional());
    all.push(field("taints", list(pool.taints.iter().map(taint).collect())).optional());
    if let Some(max_count) = &pool.count_max {
        let min = field("min", plain(pool.count.value)).origin(&pool.count.origin);
        all.push(field("scale", fields("", vec![min, setting("max", max_count, plain)])));
        all.push(field("provision", text("1min")).guessed("the time until a new node is ready"));
    }
    entry(&pool.name, fields("", all)).origins(&pool.origins)
}

fn labels(labels: &BTreeMap<String, String>) -> Ron {
    map(labels.iter().map(|(key, value)| entry(key, text(value))).collect())
}

fn taint(Taint { key, value, effect }: &Taint) -> Entry {
    let value = field("value", text(value)).implied(value.is_empty());
    element(fields("", vec![field("key", text(key)), value, field("effect", plain(effect))]))
}

/// The fields of a pod that decide where it runs.
pub(super) fn placement(workload: &Workload) -> Vec<Entry> {
    let placement = &workload.placement;
    let term = |term: &[Requirement]| list(term.iter().map(requirement).collect());
    let mut selector = BTreeMap::new();
    for Sourced { value: Requirement { key, values, .. }, origin } in &placement.selector {
        let label = selector.remove(key).unwrap_or_else(|| entry(key, text(values.concat())));
        selector.insert(key, label.origin(origin));
    }
    let required =
        placement.required.iter().map(|constraint| element(term(&constraint.value)).origin(&constraint.origin));
    let preferred = placement.preferred.iter().map(|Sourced { value: (weight, requirements), origin }| {
        element(fields("", vec![element(plain(weight)), element(term(requirements))])).origin(origin)
    });
    let nodes = vec![
        field("selector", map(selector.into_values().collect())).optional(),
        field("required", list(required.collect())).optional(),
        field("preferred", list(preferred.collect())).optional(),
    ];
    let mut spread: Vec<Entry> =
        placement.spread.iter().map(|constraint| self::spread(&constraint.value).origin(&constraint.origin)).collect();
    let rules = |is_apart: bool| -> Vec<Entry> {
        let rules = placement.neighbours.iter().filter(|rule| rule.value.is_apart == is_apart);
        rules.map(|rule| neighbours(&rule.value).origin(&rule.origin)).collect()
    };
    let mut apart = rules(true);
    if workload.kind == "DaemonSet" {
        one_per_node(workload, &mut spread, &mut apart);
    }
    let tolerations =
        placement.tolerations.iter().map(|constraint| toleration(&constraint.value).origin(&constraint.origin));
    let all = [
        field("labels", labels(&placement.labels)),
        field("nodes", fields("", nodes)),
        field("tolerations", list(tolerations.collect())),
        field("spread", list(spread)),
        field("near", list(rules(false))),
        field("apart", list(apart)),
    ];
    given("priority", &placement.priority, 0, plain).into_iter().chain(all.map(Entry::optional)).collect()
}

/// Adds a constraint that keeps a DaemonSet's pods on separate nodes. If rollouts surge, uses topology spread instead
/// of anti-affinity, so that a node can briefly have two pods.
fn one_per_node(workload: &Workload, spread: &mut Vec<Entry>, apart: &mut Vec<Entry>) {
    let surges = match &workload.strategy {
        Some(Strategy::RollingUpdate { max_surge, .. }) => !is_zero(max_surge),
        Some(Strategy::Progressive { .. }) => true,
        _ => false,
    };
    if surges {
        spread.push(element(fields("", vec![field("over", plain("Node"))])));
    } else {
        let own = map(vec![entry("app", text(&workload.name))]);
        apart.push(element(fields("", vec![field("labels", own), field("on", plain("Node"))])));
    }
}

fn requirement(Requirement { key, operator, values }: &Requirement) -> Entry {
    let values = field("values", list(values.iter().map(|value| element(text(value))).collect())).optional();
    element(fields("", vec![field("key", text(key)), field("operator", plain(format!("{operator:?}"))), values]))
}

fn toleration(Toleration { key, value, effect }: &Toleration) -> Entry {
    let texts = [("key", key), ("value", value)].into_iter();
    let texts = texts.filter_map(|(name, value)| Some(field(name, text(value.as_ref()?))));
    element(fields("", texts.chain(effect.map(|effect| field("effect", plain(effect)))).collect()))
}

fn spread(spread: &Spread) -> Entry {
    element(fields(
        "",
        vec![
            field("over", plain(format!("{:?}", spread.over))),
            field("max_skew", plain(spread.max_skew)).implied(spread.max_skew == 1),
            field("otherwise", plain(if spread.is_required { "DoNotSchedule" } else { "ScheduleAnyway" }))
                .implied(spread.is_required),
        ],
    ))
}

fn neighbours(Neighbours { label: (key, value), on, weight, .. }: &Neighbours) -> Entry {
    let mut all = vec![field("labels", map(vec![entry(key, text(value))])), field("on", plain(format!("{on:?}")))];
    all.extend(weight.map(|weight| field("weight", plain(weight))));
    element(fields("", all))
}
