//! Checks the scheduler's PodTopologySpread plug-in.
//!
//! A case gives the number of matching pods per node and constraint. Each constraint selects its pods by a separate
//! label. A pod without constraints gets the system's default constraints, which all count the same pods. A case may
//! still list those defaults.

use models::place::NodeId;
use models::schedule::{
    ClassId, ClassSpec, Effect, Labels, NodeAffinity, NodePolicy, PodTopologySpread, Selector, SpreadConstraint, Taint,
    WhenUnsatisfiable,
};
use serde::Deserialize;
use serde_json::Value;
use sim_core::Time;

use super::cluster::Fixture;
use super::{Named, expect_scores, expect_status};
use crate::json_cases;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Constraint {
    topology_key: String,
    max_skew: u32,
    min_domains: Option<u32>,
    node_affinity_policy: Option<NodePolicy>,
    node_taints_policy: Option<NodePolicy>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Node {
    name: String,
    labels: Labels,
    matching: Vec<u64>,
    #[serde(default = "yes")]
    candidate: bool,
    #[serde(default)]
    terminating_pods: u64,
    #[serde(default)]
    other_namespace_pods: u64,
    #[serde(default)]
    excluded_by_affinity_policy: bool,
    #[serde(default)]
    excluded_by_taint_policy: bool,
}

fn yes() -> bool {
    true
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spread {
    #[serde(default)]
    constraints: Vec<Constraint>,
    nodes: Vec<Node>,
    #[serde(default = "yes")]
    pod_matches_own_selector: bool,
}

/// kube-scheduler's default spread constraints, as pairs of topology key and `maxSkew`.
const SYSTEM: [(&str, u32); 2] = [("kubernetes.io/hostname", 3), ("topology.kubernetes.io/zone", 5)];

pub(super) fn score(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Spread = json_cases::parameters(input)?;
    let (fixture, class, nodes) = case.build(WhenUnsatisfiable::ScheduleAnyway);
    let candidates: Vec<Named> =
        case.nodes.iter().zip(nodes).filter(|(node, _)| node.candidate).map(|(_, n)| n).collect();
    expect_scores(&mut PodTopologySpread::default(), &fixture.cluster, class, &candidates, expected)
}

pub(super) fn filter(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Spread = json_cases::parameters(input)?;
    let (fixture, class, nodes) = case.build(WhenUnsatisfiable::DoNotSchedule);
    expect_status(&mut PodTopologySpread::default(), &fixture.cluster, class, &nodes, expected)
}

/// The label of the pods that constraint number `index` counts.
fn label(index: usize) -> String {
    format!("counted-{index}")
}

impl Spread {
    fn build(&self, when_unsatisfiable: WhenUnsatisfiable) -> (Fixture, ClassId, Vec<Named>) {
        let mut fixture = Fixture::new();
        let system = self.follows_system();
        let selectors = if system { 1 } else { self.constraints.len() };
        let counted: Vec<ClassId> = (0..selectors)
            .map(|index| {
                let labels = Labels::from([(label(index), String::new())]);
                fixture.cluster.add_class(ClassSpec { labels, ..ClassSpec::default() })
            })
            .collect();
        let labels: Labels = (0..selectors).map(|index| (label(index), String::new())).collect();
        let namespace = "elsewhere".to_owned();
        let elsewhere =
            fixture.cluster.add_class(ClassSpec { namespace, labels: labels.clone(), ..ClassSpec::default() });
        let ending = fixture.cluster.add_class(ClassSpec { labels: labels.clone(), ..ClassSpec::default() });
        let mut nodes = Vec::new();
        for node in &self.nodes {
            let id = self.add(&mut fixture, node);
            for (&class, &pods) in counted.iter().zip(&node.matching) {
                fixture.place(class, id, pods);
            }
            fixture.place(elsewhere, id, node.other_namespace_pods);
            for pod in fixture.place(ending, id, node.terminating_pods) {
                fixture.cluster.set_terminating(pod, id, Time::ZERO);
            }
            nodes.push((node.name.clone(), id));
        }
        let class = fixture.cluster.add_class(ClassSpec {
            labels: if self.pod_matches_own_selector { labels } else { Labels::new() },
            node_affinity: self.affinity(),
            spread: if system { Vec::new() } else { self.constraints(when_unsatisfiable) },
            spread_with: system.then(|| Selector::labels([(label(0).as_str(), "")])),
            ..ClassSpec::default()
        });
        (fixture, class, nodes)
    }

    fn follows_system(&self) -> bool {
        let listed = self.constraints.iter().map(|constraint| (constraint.topology_key.as_str(), constraint.max_skew));
        self.constraints.is_empty() || listed.eq(SYSTEM)
    }

    fn add(&self, fixture: &mut Fixture, node: &Node) -> NodeId {
        let mut labels = node.labels.clone();
        if !node.excluded_by_affinity_policy {
            labels.insert("included".to_owned(), String::new());
        }
        let id = fixture.add_node(labels);
        if node.excluded_by_taint_policy {
            fixture.cluster.set_taints(id, vec![Taint::new("excluded", Effect::NoSchedule)]);
        }
        id
    }

    fn affinity(&self) -> NodeAffinity {
        let excludes = self.nodes.iter().any(|node| node.excluded_by_affinity_policy);
        let selector = excludes.then(|| ("included".to_owned(), String::new()));
        NodeAffinity { selector: selector.into_iter().collect(), ..NodeAffinity::default() }
    }

    fn constraints(&self, when_unsatisfiable: WhenUnsatisfiable) -> Vec<SpreadConstraint> {
        let constraint = |(index, constraint): (usize, &Constraint)| SpreadConstraint {
            topology_key: constraint.topology_key.clone(),
            max_skew: constraint.max_skew,
            when_unsatisfiable,
            selector: Selector::labels([(label(index).as_str(), "")]),
            min_domains: constraint.min_domains.unwrap_or(1),
            node_affinity_policy: constraint.node_affinity_policy.unwrap_or(NodePolicy::Honor),
            node_taints_policy: constraint.node_taints_policy.unwrap_or(NodePolicy::Ignore),
        };
        self.constraints.iter().enumerate().map(constraint).collect()
    }
}
