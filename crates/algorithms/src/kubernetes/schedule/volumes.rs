//! Volume node affinity: a pod with a bound volume can only run on the nodes that can use it.
//!
//! Source: `framework/plugins/volumebinding`. Such a pod belongs to a pinned copy of its class. The pin is separate
//! from the pod's own node affinity, because it does not narrow the domains of topology spread constraints.

use super::class::{ClassId, PodKey};
use super::cluster::Cluster;
use super::node::Placed;
use super::selector::Labels;
use crate::place::NodeId;

/// The restriction of a class to the nodes that have a label.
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
    /// The copy of `base` for pods whose volume needs the label `key` that `home` has. If `home` lacks the label, any
    /// node will do.
    #[doc(hidden)]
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

    /// The class of which `class` is a pinned copy, or `class` itself.
    #[doc(hidden)]
    pub fn unpinned(&self, class: ClassId) -> ClassId {
        self.classes[class.index()].pin.as_ref().map_or(class, |pin| pin.base)
    }

    #[doc(hidden)]
    pub fn is_pinned(&self, class: ClassId) -> bool {
        self.classes[class.index()].pin.is_some()
    }

    /// Whether `node` can use the volumes of `class`.
    pub(super) fn reaches_volume(&self, class: ClassId, node: NodeId) -> bool {
        self.classes[class.index()].pin.as_ref().is_none_or(|pin| pin.allows(&self.nodes.labels[node.0 as usize]))
    }

    /// Moves a pod on `node` to another class, once its volume is bound.
    #[doc(hidden)]
    pub fn reclassify(&mut self, pod: PodKey, node: NodeId, class: ClassId) {
        if let Some(placed) = self.unbind(pod, node) {
            self.place(Placed { class, ..placed }, node);
        }
    }
}
