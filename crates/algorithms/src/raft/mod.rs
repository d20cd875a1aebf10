//! The Raft consensus algorithm: leader election and log replication.
//!
//! [`member`] is the algorithm, as a state machine without a disk, network or clock. [`group`] provides all three in
//! simulated time, and [`check`] verifies the safety properties. Query a member's state with [`Member::role`],
//! [`Member::term`] and [`Member::commit`]. [`Mutant`] lists the deliberate bugs that the checks detect.

mod blocking_disk_sync;
pub mod check;
pub mod configuration;
mod deliberate_bugs;
pub mod elections;
pub mod group;
pub mod journal;
pub mod linearizable;
pub mod log;
pub mod member;
pub mod message;
pub mod progress;
mod settings;
pub mod transcript;

pub use configuration::{Configuration, MemberId, Members};
pub use deliberate_bugs::Mutant;
pub use journal::Loss;
pub use log::{Entry, Index, Payload, Position, Snapshot, Term};
pub use member::{Input, Member, Output, Role};
pub use message::{Body, Message};
pub use settings::{Reads, Settings};

#[cfg(test)]
mod tests;
