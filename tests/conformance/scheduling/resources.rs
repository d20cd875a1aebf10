//! Checks the scheduler's NodeResourcesFit and NodeResourcesBalancedAllocation plug-ins.

use models::schedule::{
    ClassSpec, FilterChain, FilterPlugin, FitStrategy, InitContainer, Insufficient, NodeResourcesBalancedAllocation,
    NodeResourcesFit, Score, WeightedResource,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::cluster::{Amounts, Fixture};
use super::expect_scores;
use crate::json_cases;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Fit {
    allocatable: Amounts,
    used: Amounts,
    pod_requests: Amounts,
    #[serde(default)]
    init_containers: Vec<Amounts>,
    #[serde(default)]
    overhead: Amounts,
}

fn init(amounts: &Amounts) -> InitContainer {
    InitContainer { requests: amounts.requests(), is_sidecar: false }
}

/// Compares the resources that a node lacks for a pod, and checks that the fit filter agrees.
pub(super) fn fit(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Fit = json_cases::parameters(input)?;
    let mut fixture = Fixture::new();
    let node = fixture.cluster.add_node(&case.allocatable.node());
    fixture.occupy(case.used.requests(), node);
    for _ in 1..case.used.get("pods").unwrap_or(1) {
        fixture.occupy(Amounts::default().requests(), node);
    }
    let class = fixture.cluster.add_class(ClassSpec {
        requests: case.pod_requests.requests(),
        init_containers: case.init_containers.iter().map(init).collect(),
        overhead: case.overhead.requests(),
        ..ClassSpec::default()
    });
    let short = NodeResourcesFit::insufficient(&fixture.cluster, class, node);
    let mut filter = FilterChain::new(&[FilterPlugin::NodeResourcesFit(NodeResourcesFit::default())]);
    let fits = filter.fits(&fixture.cluster, class, node).is_ok();
    if fits != short.is_empty() {
        return Err(format!("the filter says {fits}, but {short:?} is short"));
    }
    let entry = |Insufficient { resource, requested, used, capacity }: Insufficient| json!({"resource": resource, "requested": requested, "used": used, "capacity": capacity});
    json_cases::expect(expected, "insufficient", short.into_iter().map(entry).collect::<Vec<_>>())
}

#[derive(Deserialize)]
struct Node {
    allocatable: Amounts,
    requested: Amounts,
}

#[derive(Deserialize)]
struct Point {
    utilization: i64,
    score: i64,
}

#[derive(Deserialize)]
struct Allocation {
    #[serde(default)]
    resources: Vec<WeightedResource>,
    pod: Option<Amounts>,
    nodes: Vec<Node>,
    #[serde(default)]
    shape: Vec<Point>,
}

/// Compares the scores of LeastAllocated, MostAllocated and RequestedToCapacityRatio.
pub(super) fn allocated(kind: &str, input: &Value, expected: &Value) -> Result<(), String> {
    let case: Allocation = json_cases::parameters(input)?;
    let strategy = match kind {
        "sched.least_allocated" => FitStrategy::LeastAllocated,
        "sched.most_allocated" => FitStrategy::MostAllocated,
        _ => FitStrategy::RequestedToCapacityRatio(
            case.shape.iter().map(|point| (point.utilization, point.score)).collect(),
        ),
    };
    let fit = NodeResourcesFit { strategy, resources: case.resources.clone() };
    fit.validate()?;
    scores(&case, fit, expected)
}

pub(super) fn balanced(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Allocation = json_cases::parameters(input)?;
    let resources = case.resources.clone();
    scores(&case, NodeResourcesBalancedAllocation { resources }, expected)
}

fn scores(case: &Allocation, mut plugin: impl Score, expected: &Value) -> Result<(), String> {
    let mut fixture = Fixture::new();
    let mut nodes = Vec::new();
    for node in &case.nodes {
        let id = fixture.cluster.add_node(&node.allocatable.node());
        fixture.occupy(node.requested.requests(), id);
        nodes.push((String::new(), id));
    }
    let requests = case.pod.clone().unwrap_or_default().requests();
    let class = fixture.cluster.add_class(ClassSpec { requests, ..ClassSpec::default() });
    expect_scores(&mut plugin, &fixture.cluster, class, &nodes, expected)
}

/// Checks that the `NodeResourcesFit` settings are accepted or rejected as the case expects.
pub(super) fn config(input: &Value, expected: &Value) -> Result<(), String> {
    let case: Allocation = json_cases::parameters(input)?;
    let fit = NodeResourcesFit { resources: case.resources, ..NodeResourcesFit::default() };
    json_cases::expect(expected, "valid", fit.validate().is_ok())
}
