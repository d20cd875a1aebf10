//! Checks the scheduler's InterPodAffinity plug-in.

use models::schedule::{
    ClassId, ClassSpec, InterPodAffinity, Labels, Namespaces, PodAffinity, PodTerm, Requirement, Selector,
};
use serde::Deserialize;
use serde_json::Value;

use super::cluster::Fixture;
use super::{Named, expect_scores, expect_status};
use crate::json_cases;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Term {
    /// The label selector. A missing selector matches no pods, and an empty one matches all pods.
    selector: Option<Vec<Requirement>>,
    topology_key: String,
    namespaces: Option<Vec<String>>,
    /// Only the empty selector is supported, which selects all namespaces.
    namespace_selector: Option<Value>,
    weight: Option<i64>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Affinity {
    pod_affinity_required: Vec<Term>,
    pod_affinity_preferred: Vec<Term>,
    pod_anti_affinity_required: Vec<Term>,
    pod_anti_affinity_preferred: Vec<Term>,
}

#[derive(Deserialize)]
struct Pod {
    node: Option<String>,
    namespace: Option<String>,
    labels: Option<Labels>,
    affinity: Option<Affinity>,
}

#[derive(Deserialize)]
struct Node {
    name: String,
    labels: Option<Labels>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Pods {
    pod: Pod,
    node: Option<Node>,
    #[serde(default)]
    nodes: Vec<Node>,
    #[serde(default, alias = "existing")]
    pods: Vec<Pod>,
    hard_pod_affinity_weight: Option<i64>,
    #[serde(default)]
    ignore_preferred_terms_of_existing_pods: bool,
}

pub(super) fn score(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Pods = json_cases::parameters(input)?;
    let (fixture, class, nodes) = case.build();
    expect_scores(&mut case.plugin(), &fixture.cluster, class, &nodes, expected)
}

pub(super) fn filter(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Pods = json_cases::parameters(input)?;
    let (fixture, class, nodes) = case.build();
    expect_status(&mut case.plugin(), &fixture.cluster, class, &nodes, expected)
}

impl Pods {
    fn plugin(&self) -> InterPodAffinity {
        let mut plugin = InterPodAffinity::default();
        plugin.hard_pod_affinity_weight = self.hard_pod_affinity_weight.unwrap_or(plugin.hard_pod_affinity_weight);
        plugin.ignore_preferred_terms_of_existing_pods = self.ignore_preferred_terms_of_existing_pods;
        plugin
    }

    fn build(&self) -> (Fixture, ClassId, Vec<Named>) {
        let mut fixture = Fixture::new();
        let nodes: Vec<Named> = self
            .node
            .iter()
            .chain(&self.nodes)
            .map(|node| (node.name.clone(), fixture.add_node(node.labels.clone().unwrap_or_default())))
            .collect();
        // The case may place a pod on a node that is not under test. Collect such nodes here.
        let mut elsewhere: Vec<Named> = Vec::new();
        for pod in &self.pods {
            let class = fixture.cluster.add_class(pod.class());
            let name = pod.node.clone().unwrap_or_default();
            let known = nodes.iter().chain(&elsewhere).find(|(known, _)| *known == name).map(|(_, id)| *id);
            let id = known.unwrap_or_else(|| {
                let id = fixture.add_node(Labels::new());
                elsewhere.push((name, id));
                id
            });
            fixture.place(class, id, 1);
        }
        let class = fixture.cluster.add_class(self.pod.class());
        (fixture, class, nodes)
    }
}

impl Pod {
    fn class(&self) -> ClassSpec {
        let none = Affinity::default();
        let affinity = self.affinity.as_ref().unwrap_or(&none);
        ClassSpec {
            namespace: self.namespace.clone().unwrap_or_else(|| "default".to_owned()),
            labels: self.labels.clone().unwrap_or_default(),
            pod_affinity: pod_affinity(&affinity.pod_affinity_required, &affinity.pod_affinity_preferred),
            pod_anti_affinity: pod_affinity(
                &affinity.pod_anti_affinity_required,
                &affinity.pod_anti_affinity_preferred,
            ),
            ..ClassSpec::default()
        }
    }
}

fn pod_affinity(required: &[Term], preferred: &[Term]) -> PodAffinity {
    PodAffinity {
        required: required.iter().map(Term::term).collect(),
        preferred: preferred.iter().map(|term| (term.weight.unwrap_or(1), term.term())).collect(),
    }
}

impl Term {
    fn term(&self) -> PodTerm {
        let namespaces = match &self.namespaces {
            _ if self.namespace_selector.is_some() => Namespaces::All,
            Some(names) if !names.is_empty() => Namespaces::Named(names.clone()),
            _ => Namespaces::Own,
        };
        let selector = self.selector.clone().map_or(Selector::Nothing, Selector::Where);
        PodTerm { selector, namespaces, topology_key: self.topology_key.clone() }
    }
}
