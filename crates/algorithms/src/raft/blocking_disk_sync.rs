//! Models how a Raft member's main loop blocks while it waits for a disk sync, as in etcd.
//!
//! One loop handles timer ticks, outgoing messages, committed entries and the write-ahead log. While it waits for a
//! sync, the member still processes incoming messages, but it sends nothing, applies nothing and serves no reads. Only
//! one tick is buffered, so the member's timers advance by at most one heartbeat interval during the wait.
//!
//! Source: `raftNode.start` in etcdserver/raft.go of etcd 3.4.23, and measurements of it with a delayed `fdatasync`.
//!
//! Not modelled: waits of up to 1 ms, and the syncs of the backend database.

use sim_core::SimDuration;

use super::journal::WriteId;
use super::member::Output;

/// A disk sync of up to this duration is treated as not blocking the main loop. It is comparable to a round trip
/// between members.
const NEGLIGIBLE: SimDuration = SimDuration::from_millis(1);

/// The state of one member's loop.
#[derive(Clone, Debug, Default)]
pub(super) struct MainLoop {
    /// The sync for which the loop waits, and its duration.
    waits_for: Option<(WriteId, SimDuration)>,
    held: Vec<Output>,
}

impl MainLoop {
    /// Blocks the main loop until a disk sync completes. Returns false without blocking if the sync is negligibly
    /// short, or if the loop is already blocked.
    pub(super) fn block(&mut self, write: WriteId, takes: SimDuration) -> bool {
        let blocks = takes > NEGLIGIBLE && self.waits_for.is_none();
        if blocks {
            self.waits_for = Some((write, takes));
        }
        blocks
    }

    /// Returns the duration of the disk sync that blocks the main loop, or `None` if the loop is not blocked.
    #[inline]
    pub(super) fn wait(&self) -> Option<SimDuration> {
        self.waits_for.map(|(_, takes)| takes)
    }

    /// Takes the outputs that a blocked main loop cannot perform, such as sending messages, out of `outputs`, and keeps
    /// them until the disk sync completes.
    pub(super) fn hold(&mut self, outputs: &mut Vec<Output>) {
        let needs_loop =
            |output: &mut Output| !matches!(output, Output::Write { .. } | Output::Sync(_) | Output::Wake(_));
        self.held.extend(outputs.extract_if(.., needs_loop));
    }

    /// Called when a sync completes. Returns the held outputs in order, if the loop was waiting for it.
    pub(super) fn release(&mut self, write: WriteId) -> Vec<Output> {
        match self.waits_for.take_if(|(awaited, _)| *awaited == write) {
            Some(_) => std::mem::take(&mut self.held),
            None => Vec::new(),
        }
    }
}
