//! The settings and volumes of StatefulSets.

use crate::value_origin::{Origin, Sourced};

/// The settings of a StatefulSet that a Deployment lacks.
#[derive(Clone, Debug)]
pub(crate) struct Stateful {
    /// The pod management policy: `OrderedReady` or `Parallel`.
    pub(crate) management: Option<Sourced<&'static str>>,
    pub(crate) partition: Option<Sourced<u32>>,
    /// The StatefulSet's volume that restricts scheduling the most.
    pub(crate) volume: Option<Volume>,
}

/// The volume of a claim template.
#[derive(Clone, Debug)]
pub(crate) struct Volume {
    pub(crate) reach: Reach,
    /// The origin of `reach`.
    pub(crate) origin: Origin,
    /// The name of the volume's StorageClass; empty for the default class.
    pub(crate) class: String,
    pub(crate) sharing: Sharing,
}

/// Which nodes can mount a volume. The variants are ordered from most to least restrictive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reach {
    Node,
    Zone,
    Region,
    /// File storage that any node can mount.
    Anywhere,
}

/// The pods that can mount a volume at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    /// A single pod (`ReadWriteOncePod`).
    OnePod,
    /// The pods on a single node (`ReadWriteOnce`).
    OneNode,
    /// Any number of pods, or the access mode is unknown.
    Open,
}
