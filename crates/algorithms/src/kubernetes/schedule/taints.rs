//! Taints and tolerations.
//!
//! Follows `k8s.io/component-helpers/scheduling/corev1` and the TaintToleration plugin. Many nodes have the same list
//! of taints, so each distinct list is stored once. For each list, a pod class records whether those taints exclude its
//! pods, and how many `PreferNoSchedule` taints it does not tolerate.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

/// The effect of a taint on pods that do not tolerate it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
pub enum Effect {
    /// The pods are not scheduled on the node.
    NoSchedule,
    /// The scheduler avoids the node if a better one is available.
    PreferNoSchedule,
    /// The pods are not scheduled on the node. Those that already run there are evicted.
    NoExecute,
}

/// A node taint, which repels pods that do not tolerate it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Taint {
    /// The key of the taint. Upstream: Kubernetes `spec.taints[].key`.
    pub key: String,
    /// The value of the taint. Default: empty. Upstream: Kubernetes `spec.taints[].value`.
    #[serde(default)]
    pub value: String,
    /// The effect on pods that do not tolerate the taint. Upstream: Kubernetes `spec.taints[].effect`.
    pub effect: Effect,
}

impl Taint {
    /// Creates a taint with an empty value.
    pub fn new(key: &str, effect: Effect) -> Taint {
        Taint { key: key.to_owned(), value: String::new(), effect }
    }
}

/// A toleration, which allows a pod to run on nodes with matching taints.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Toleration {
    /// The taint key to match. If empty or omitted, all keys match. Upstream: Kubernetes `spec.tolerations[].key`.
    pub key: String,
    /// The taint value to match. If omitted, all values match, like the operator `Exists`.
    /// Upstream: Kubernetes `spec.tolerations[].value`.
    pub value: Option<String>,
    /// The taint effect to match. If omitted, all effects match. Upstream: Kubernetes `spec.tolerations[].effect`.
    pub effect: Option<Effect>,
}

impl Toleration {
    /// Whether this toleration matches `taint`.
    pub fn tolerates(&self, taint: &Taint) -> bool {
        self.effect.is_none_or(|effect| effect == taint.effect)
            && (self.key.is_empty() || self.key == taint.key)
            && self.value.as_ref().is_none_or(|value| *value == taint.value)
    }
}

/// The index of a list of taints; 0 is the empty one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct TaintsId(u32);

impl TaintsId {
    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}

/// Every list of taints that any node has had.
#[derive(Clone, Debug)]
pub(super) struct TaintLists(Vec<Vec<Taint>>);

impl Default for TaintLists {
    fn default() -> TaintLists {
        TaintLists(vec![Vec::new()])
    }
}

impl TaintLists {
    /// Returns the ID of this list of taints, and whether the list had to be added.
    pub(super) fn intern(&mut self, taints: Vec<Taint>) -> (TaintsId, bool) {
        let known = self.0.iter().position(|list| *list == taints);
        let index = known.unwrap_or(self.0.len());
        if known.is_none() {
            self.0.push(taints);
        }
        (TaintsId(u32::try_from(index).expect("fewer than 2^32 lists")), known.is_none())
    }

    pub(super) fn get(&self, id: TaintsId) -> &[Taint] {
        &self.0[id.index()]
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &[Taint]> {
        self.0.iter().map(Vec::as_slice)
    }

    /// Whether no node has ever had a taint.
    pub(super) fn none(&self) -> bool {
        self.0.len() == 1
    }
}

/// The result of matching one class's tolerations against one taint list.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Tolerance {
    /// The index of the first `NoSchedule` or `NoExecute` taint that the pod class does not tolerate.
    pub(super) refused_by: Option<u32>,
    /// The number of `PreferNoSchedule` taints that the class does not tolerate.
    pub(super) untolerated_soft: u32,
}

impl Tolerance {
    pub(super) fn new(tolerations: &[Toleration], taints: &[Taint]) -> Tolerance {
        let untolerated = |taint: &Taint| !tolerations.iter().any(|toleration| toleration.tolerates(taint));
        let hard = |taint: &Taint| taint.effect != Effect::PreferNoSchedule && untolerated(taint);
        let soft = |taint: &&Taint| taint.effect == Effect::PreferNoSchedule && untolerated(taint);
        Tolerance {
            refused_by: taints.iter().position(hard).map(|index| index as u32),
            untolerated_soft: taints.iter().filter(soft).count() as u32,
        }
    }
}
