//! People who act: what somebody on call does, at a time or when something happens, and some minutes late.
//!
//! To the world it is like a fault: it begins at its time, has its targets, and may be taken back. What it does to the
//! cluster is a [command](crate::kubernetes::cluster::Command), as those of controllers are: without a leader of the control plane,
//! people wait too. What needs no control plane, a cable that is plugged in again, is done at once.
//!
//! Left out: people who do only half of it, or in the wrong place; write that down as another action.

mod end;
mod load;
mod replace;
mod reshard;
mod restore;
mod scale;
mod set;
mod stop;
mod throttle;

use sim_core::strategies;

pub use end::End;
pub use load::Load;
pub use replace::Replace;
pub use reshard::Reshard;
pub use restore::Restore;
pub use scale::Scale;
pub use set::{Change, Changes, Set};
pub use stop::Stop;
pub use throttle::Throttle;

use super::{DeletePods, Deploy, Drain, Settings};

strategies! {
    /// What people do.
    #[serde(rename = "Deed")]
    pub enum OperatorAction: Act {
        /// A service gets so many servers; if it has an autoscaler, that decides anew when it looks next.
        Scale(Scale),
        /// So many of a workload's requests a second are let in, and the others refused.
        Throttle(Throttle),
        /// A workload sends more or less than it would: its course goes on, times a share.
        Load(Load),
        /// Settings change while the system runs, everywhere at once or in stages.
        Set(Set),
        /// Nodes are cordoned and emptied, as budgets allow. Taken back, they take pods again.
        Drain(Drain),
        /// Pods are deleted, with all grace, all of the target at once: others take their place.
        DeletePods(DeletePods),
        /// A version is released, or one goes back to: one of `releases`, by its name, such as "shop v2".
        Release(Deploy),
        /// A member of a store, or of the control plane, is stopped in an orderly way. Taken back, it starts again.
        Stop(Stop),
        /// A new member takes the place of one that is gone, or else of one that does not lead.
        Replace(Replace),
        /// Shards of a database that are empty get their part of it: ranges or slots move there while requests go on.
        Reshard(Reshard),
        /// A database gets back what its newest backup has, from before what went wrong; what was written since is lost.
        Restore(Restore),
        /// A fault is mended, by its name: all that it has broken and not yet healed.
        End(End),
    }
}

/// What people do, as results call it and as it gets done.
pub trait Act: Settings {
    /// What exactly, in a few words: "shop to 1000". What is done to a target is told by that.
    fn words(&self) -> Option<String> {
        None
    }

    /// Whether it is a command to the control plane, and waits for that. What breaks outside of the cluster is mended there,
    /// and a gateway is set by itself.
    fn is_command(&self) -> bool {
        true
    }
}

impl Act for Drain {}

impl Act for DeletePods {}

impl Act for Deploy {
    fn words(&self) -> Option<String> {
        Some(self.0.clone())
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `OperatorAction`")]
pub use self::OperatorAction as Deed;
