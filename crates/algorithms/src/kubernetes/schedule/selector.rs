//! Labels and label selectors: `app In (web, api)`, `gpu Exists`, `generation Gt 4`.
//!
//! Follows `apimachinery/pkg/labels`: all requirements of a selector must hold, and a missing key satisfies only
//! `NotIn` and `DoesNotExist`. Strings are compared when a node or class is registered, never while placing a pod.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

/// The labels of a pod or node, as keys and values.
pub type Labels = BTreeMap<String, String>;

/// The operator of a label selector requirement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Operator {
    /// The label's value is one of `values`.
    In,
    /// The label is absent, or its value is not one of `values`.
    NotIn,
    /// The label is present.
    Exists,
    /// The label is absent.
    DoesNotExist,
    /// The label's value is an integer greater than the single entry of `values` (node labels only).
    Gt,
    /// The label's value is an integer less than the single entry of `values` (node labels only).
    Lt,
}

/// A label selector requirement: a condition on one label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Requirement {
    /// The label key. Upstream: Kubernetes `matchExpressions[].key`.
    pub key: String,
    /// The comparison to apply to the label. Upstream: Kubernetes `matchExpressions[].operator`.
    pub operator: Operator,
    /// The values to compare with. Omit them for `Exists` and `DoesNotExist`.
    /// Upstream: Kubernetes `matchExpressions[].values`.
    #[serde(default)]
    pub values: Vec<String>,
}

impl Requirement {
    /// The requirement that `key` has the value `value`.
    pub fn equal(key: &str, value: &str) -> Requirement {
        Requirement { key: key.to_owned(), operator: Operator::In, values: vec![value.to_owned()] }
    }

    /// Whether `labels` satisfy this requirement.
    pub fn matches(&self, labels: &Labels) -> bool {
        let value = labels.get(&self.key);
        match self.operator {
            Operator::In => value.is_some_and(|value| self.values.contains(value)),
            Operator::NotIn => !value.is_some_and(|value| self.values.contains(value)),
            Operator::Exists => value.is_some(),
            Operator::DoesNotExist => value.is_none(),
            Operator::Gt => self.compares(value, |label, bound| label > bound),
            Operator::Lt => self.compares(value, |label, bound| label < bound),
        }
    }

    fn compares(&self, value: Option<&String>, holds: fn(i64, i64) -> bool) -> bool {
        let [bound] = self.values.as_slice() else { return false };
        let numbers = value.and_then(|value| value.parse().ok()).zip(bound.parse().ok());
        numbers.is_some_and(|(label, bound)| holds(label, bound))
    }
}

/// A label selector for pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Selector {
    /// Matches no pods, like an omitted selector in Kubernetes.
    #[default]
    Nothing,
    /// Matches the pods that satisfy all requirements. An empty list matches every pod.
    Where(Vec<Requirement>),
}

impl Selector {
    /// Creates a selector that matches the pods with all of `labels`.
    pub fn labels<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Selector {
        Selector::Where(labels.into_iter().map(|(key, value)| Requirement::equal(key, value)).collect())
    }

    /// Whether the selector matches a pod with these labels.
    pub fn matches(&self, labels: &Labels) -> bool {
        match self {
            Selector::Nothing => false,
            Selector::Where(requirements) => requirements.iter().all(|requirement| requirement.matches(labels)),
        }
    }
}

/// The node selector and node affinity of a pod: the node labels that it requires or prefers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct NodeAffinity {
    /// The labels that a node must have. Default: none. Upstream: Kubernetes `spec.nodeSelector`.
    pub selector: Labels,
    /// The required terms, of which a node must match at least one. Each term is a list of requirements that must all
    /// hold. Default: no restriction.
    /// Upstream: Kubernetes `nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution`.
    pub required: Vec<NodeTerm>,
    /// The preferred terms, as pairs of weight and term. Each matching term adds its weight to the node's score.
    /// Default: none. Upstream: Kubernetes `nodeAffinity.preferredDuringSchedulingIgnoredDuringExecution`.
    pub preferred: Vec<(i64, NodeTerm)>,
}

/// Requirements on a node's labels, all of which must hold; an empty term matches no node.
pub type NodeTerm = Vec<Requirement>;

impl NodeAffinity {
    /// Whether the pod has a node selector or required node affinity, either of which can exclude nodes.
    pub(super) fn is_strict(&self) -> bool {
        !self.selector.is_empty() || !self.required.is_empty()
    }

    /// Whether a pod may run on a node with these labels.
    pub(super) fn allows(&self, labels: &Labels) -> bool {
        self.selector.iter().all(|(key, value)| labels.get(key) == Some(value))
            && (self.required.is_empty() || self.required.iter().any(|term| holds(term, labels)))
    }

    /// The sum of the weights of the preferred terms that hold.
    pub(super) fn preference(&self, labels: &Labels) -> i64 {
        self.preferred.iter().filter(|(_, term)| holds(term, labels)).map(|(weight, _)| weight).sum()
    }
}

fn holds(term: &NodeTerm, labels: &Labels) -> bool {
    !term.is_empty() && term.iter().all(|requirement| requirement.matches(labels))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requirement(operator: Operator, values: &[&str]) -> Requirement {
        Requirement { key: "size".to_owned(), operator, values: values.iter().map(|&value| value.to_owned()).collect() }
    }

    #[test]
    fn a_missing_label_matches_only_the_not_in_and_does_not_exist_operators() {
        let none = Labels::new();
        let four = Labels::from([("size".to_owned(), "4".to_owned())]);
        let cases = [
            (Operator::In, vec!["4"], true, false),
            (Operator::NotIn, vec!["4"], false, true),
            (Operator::Exists, vec![], true, false),
            (Operator::DoesNotExist, vec![], false, true),
            (Operator::Gt, vec!["3"], true, false),
            (Operator::Lt, vec!["3"], false, false),
        ];
        for (operator, values, with, without) in cases {
            let requirement = requirement(operator, &values);
            assert_eq!((requirement.matches(&four), requirement.matches(&none)), (with, without), "{operator:?}");
        }
    }

    #[test]
    fn an_empty_requirement_list_matches_all_pods_but_no_node() {
        assert!(Selector::Where(Vec::new()).matches(&Labels::new()));
        assert!(!Selector::Nothing.matches(&Labels::new()));
        let affinity = NodeAffinity { required: vec![NodeTerm::new()], ..NodeAffinity::default() };
        assert!(!affinity.allows(&Labels::new()));
    }
}
