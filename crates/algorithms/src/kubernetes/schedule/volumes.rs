//! Volume node affinity: a pod with a bound volume can only run on the nodes that can use it.
//!
//! Source: `framework/plugins/volumebinding`. Such a pod uses a copy of its scheduling class that is restricted
//! ("pinned") to those nodes. The restriction is kept separate from the pod's own node affinity, because it does not
//! narrow the domains of topology spread constraints.

use super::cluster::Cluster;
use super::node::Placed;
use super::pod_class::{ClassId, PodKey};
use super::selector::Labels;
use crate::place::NodeId;

/// Restricts a class of pods to the nodes that can use their volume: those whose label `key` equals `value`.
#[derive(Clone, Debug)]
pub(super) struct Pin {
    base: ClassId,
    key: &'static str,
    value: String,
}

impl Pin {
    fn allows(&self, labels: &Labels) -> bool {
        labels.get(self.key) == Some(&self.value)
    }
}

impl Cluster {
    /// Returns a copy of the pod class `base` that is restricted to the nodes that can use its volume. `home` is the
    /// node where the volume was provisioned, and an allowed node must have the same value for the label `key`. Returns
    /// `base` itself if `home` lacks that label.
    pub fn pinned(&mut self, base: ClassId, key: &'static str, home: NodeId) -> ClassId {
        let Some(value) = self.nodes.labels[home.0 as usize].get(key).cloned() else { return base };
        let is_same = |pin: &Pin| pin.base == base && pin.key == key && pin.value == value;
        if let Some(index) = self.classes.iter().position(|class| class.pin.as_ref().is_some_and(is_same)) {
            return ClassId(index as u32);
        }
        let id = self.add_class(self.class(base).clone());
        self.classes[id.index()].pin = Some(Pin { base, key, value });
        id
    }

    /// If `class` is a copy restricted to a volume's nodes, returns the original class. Otherwise returns `class`.
    pub fn unpinned(&self, class: ClassId) -> ClassId {
        self.classes[class.index()].pin.as_ref().map_or(class, |pin| pin.base)
    }

    pub fn is_pinned(&self, class: ClassId) -> bool {
        self.classes[class.index()].pin.is_some()
    }

    /// Whether `node` can use the volumes of `class`.
    pub(super) fn reaches_volume(&self, class: ClassId, node: NodeId) -> bool {
        self.classes[class.index()].pin.as_ref().is_none_or(|pin| pin.allows(&self.nodes.labels[node.0 as usize]))
    }

    /// Moves a pod on `node` to another class, once its volume is bound.
    pub fn reclassify(&mut self, pod: PodKey, node: NodeId, class: ClassId) {
        if let Some(placed) = self.unbind(pod, node) {
            self.place(Placed { class, ..placed }, node);
        }
    }
}
