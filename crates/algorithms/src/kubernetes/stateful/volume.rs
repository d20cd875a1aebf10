//! The persistent volume claim of one ordinal: where its volume is, and when a new pod can mount it.
//!
//! Source: `pkg/controller/volume/attachdetach/reconciler`. A volume is detached once its kubelet reports it unmounted.
//! A lost node reports nothing, so the controller waits for a timeout that starts when the pod is gone.

use sim_core::{SimDuration, Time};

use crate::place::{NodeId, Place};

/// How long the attach/detach controller waits for a lost node to unmount a volume
/// (`ReconcilerMaxWaitForUnmountDuration`).
pub const FORCE_DETACH_TIMEOUT: SimDuration = SimDuration::from_secs(360);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Detached,
    Attaching,
    Mounted,
    /// The volume is still mounted on a lost node, and its pod still exists.
    Stranded(NodeId),
    /// The volume is still mounted on a lost node, but its pod is gone. It is force-detached at the given time.
    Abandoned(NodeId, Time),
}

/// The volume operation that a scheduled pod is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// The pod waits for its volume to be force-detached from a lost node, which happens at this time.
    Detach(Time),
    Attach,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Claim {
    home: Option<Place>,
    state: State,
}

impl Claim {
    /// Returns where the volume was provisioned, which is where the first pod that used it ran.
    pub fn home(&self) -> Option<Place> {
        self.home
    }

    /// Provisions the volume at `place`, unless it exists.
    pub fn bind(&mut self, place: Place) {
        self.home.get_or_insert(place);
    }

    /// Returns the volume operation that must finish before the pod can start, if there is one.
    pub fn wait(&self) -> Option<Wait> {
        match self.state {
            State::Abandoned(_, until) => Some(Wait::Detach(until)),
            State::Detached | State::Attaching => Some(Wait::Attach),
            State::Mounted | State::Stranded(_) => None,
        }
    }

    /// Starts attaching the volume to a new pod's node, unless the volume is still attached to a failed node.
    pub fn attach(&mut self, now: Time) -> Wait {
        match self.state {
            State::Abandoned(_, until) if now < until => Wait::Detach(until),
            _ => {
                self.state = State::Attaching;
                Wait::Attach
            }
        }
    }

    pub fn is_attaching(&self) -> bool {
        self.state == State::Attaching
    }

    pub fn mount(&mut self) {
        self.state = State::Mounted;
    }

    /// Records that the pod's node has failed without unmounting the volume.
    pub fn strand(&mut self, node: NodeId) {
        if self.state == State::Mounted {
            self.state = State::Stranded(node);
        }
    }

    /// Records that the ordinal's pod is gone, which detaches the volume or starts the force-detach timeout.
    pub fn vacate(&mut self, now: Time) {
        self.state = match self.state {
            State::Stranded(node) => State::Abandoned(node, now + FORCE_DETACH_TIMEOUT),
            abandoned @ State::Abandoned(..) => abandoned,
            _ => State::Detached,
        };
    }

    /// Allows the volume to be detached from `node`, which has recovered or been tainted out-of-service. Returns true
    /// if the volume was waiting for the force-detach timeout.
    pub fn release(&mut self, node: NodeId) -> bool {
        let was_abandoned = matches!(self.state, State::Abandoned(lost, _) if lost == node);
        if was_abandoned {
            self.state = State::Detached;
        } else if self.state == State::Stranded(node) {
            self.state = State::Mounted;
        }
        was_abandoned
    }
}
