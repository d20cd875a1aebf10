//! Checks the scheduler's TaintToleration plug-in.

use models::schedule::{ClassId, ClassSpec, Effect, NodeSpec, Taint, TaintToleration, Toleration};
use serde::Deserialize;
use serde_json::Value;

use super::cluster::Fixture;
use super::{Named, expect_scores, expect_status};
use crate::json_cases;

#[derive(Deserialize)]
struct Tolerated {
    key: Option<String>,
    operator: Option<String>,
    value: Option<String>,
    effect: Option<Effect>,
}

#[derive(Deserialize)]
struct Mark {
    key: String,
    value: Option<String>,
    effect: Effect,
}

#[derive(Deserialize)]
struct Tolerations {
    tolerations: Vec<Tolerated>,
    #[serde(default)]
    taints: Vec<Mark>,
    #[serde(default)]
    nodes: Vec<Vec<Mark>>,
}

pub(super) fn score(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Tolerations = json_cases::parameters(input)?;
    let (fixture, class, nodes) = case.build(&case.nodes);
    expect_scores(&mut TaintToleration::default(), &fixture.cluster, class, &nodes, expected)
}

pub(super) fn filter(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Tolerations = json_cases::parameters(input)?;
    let (fixture, class, nodes) = case.build(std::slice::from_ref(&case.taints));
    expect_status(&mut TaintToleration::default(), &fixture.cluster, class, &nodes, expected)
}

impl Tolerations {
    fn build(&self, nodes: &[Vec<Mark>]) -> (Fixture, ClassId, Vec<Named>) {
        let mut fixture = Fixture::new();
        let mut named = Vec::new();
        for marks in nodes {
            let taints = marks.iter().map(Mark::taint).collect();
            named.push((String::new(), fixture.cluster.add_node(&NodeSpec { taints, ..NodeSpec::default() })));
        }
        let tolerations = self.tolerations.iter().map(Tolerated::toleration).collect();
        let class = fixture.cluster.add_class(ClassSpec { tolerations, ..ClassSpec::default() });
        (fixture, class, named)
    }
}

impl Mark {
    fn taint(&self) -> Taint {
        Taint { key: self.key.clone(), value: self.value.clone().unwrap_or_default(), effect: self.effect }
    }
}

impl Tolerated {
    fn toleration(&self) -> Toleration {
        let exists = self.operator.as_deref() == Some("Exists");
        Toleration {
            key: self.key.clone().unwrap_or_default(),
            value: (!exists).then(|| self.value.clone().unwrap_or_default()),
            effect: self.effect,
        }
    }
}
