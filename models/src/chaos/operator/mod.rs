//! Operator actions: what an on-call engineer does, at a set time or on a trigger, after a response delay.
//!
//! An action is simulated like a fault: it has a schedule and a target, and may be reverted. Changes to the cluster are
//! [commands](crate::cluster::Command), like those of controllers, so they wait while the control plane has no leader.
//! Actions that need no control plane, such as reconnecting a cable, take effect immediately.
//!
//! Not modelled: operator mistakes, such as partial or misdirected actions. Write these as separate actions.

mod change_settings;
mod end_fault;
mod free_stuck_pods;
pub(crate) mod kinds;
mod rate_limit_traffic;
mod replace_raft_member;
mod reshard;
mod restore;
mod scale;
mod scale_traffic;
mod stop_raft_member;
mod switchover;

pub use change_settings::{Change, Changes, Set};
pub use end_fault::End;
pub use free_stuck_pods::{DeleteNodes, ForceDeletePods, OutOfService};
pub use rate_limit_traffic::Throttle;
pub use replace_raft_member::Replace;
pub use reshard::Reshard;
pub use restore::Restore;
pub use scale::Scale;
pub use scale_traffic::Load;
pub use stop_raft_member::Stop;

#[allow(clippy::disallowed_types, reason = "the released path")]
pub use self::kinds::OperatorAction;
use super::{DeletePods, Deploy, Drain, Settings};

/// The settings of an operator action: [`Settings`], plus its label and whether it needs the control plane.
///
/// The action's behaviour is a [`Disrupt`](super::Disrupt). Pass the settings to
/// [`Fault::by_operator`](super::Fault::by_operator).
pub trait Act: Settings {
    /// Returns a short description for use in the action's default name, such as "shop to 1000". The default
    /// implementation returns `None`, and the name then describes the target.
    fn words(&self) -> Option<String> {
        None
    }

    /// Returns whether the action is a command to the control plane, and so waits until that is available. The default
    /// is true. Return false for actions outside the cluster, such as changing a gateway.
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
