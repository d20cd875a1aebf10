//! The cluster's record of a pod.

use sim_core::{EventHandle, RequestRng, Time};

use super::probing::Probing;
use super::scaling::Scrape;
use crate::ids::{ReplicaId, ReplicaSetId};
use crate::kubernetes::incident::Incident;
use crate::kubernetes::pod::Phase;
use crate::kubernetes::pod::backoff::CrashLoop;
use crate::kubernetes::pod::termination::Ending;
use crate::kubernetes::scale::PodSample;
use crate::place::NodeId;

/// A pod.
#[derive(Clone, Debug)]
pub(crate) struct PodRecord {
    pub(crate) replica_set: ReplicaSetId,
    /// Its number among the pods of its replica set.
    pub(crate) serial: u32,
    pub(crate) phase: Phase,
    pub(crate) created: Time,
    /// Where the scheduler wants it.
    pub(crate) assigned: Option<NodeId>,
    /// Where it was sent, and the replica that it runs.
    pub(crate) node: Option<NodeId>,
    pub(crate) replica: Option<ReplicaId>,
    pub(crate) container: Container,
    /// When a container of it first started.
    pub(crate) started: Option<Time>,
    /// When the last one did.
    pub(crate) container_started: Time,
    /// When its container has to end, once it has been told.
    pub(crate) ending: Option<Ending>,
    /// When its program will crash, if it is made so.
    pub(crate) fate: Option<EventHandle>,
    /// What its replica had taken up when its container started.
    pub(crate) served_before: u64,
    pub(crate) crash_loop: CrashLoop,
    pub(crate) probes: Vec<Probing>,
    /// When it was last read for its autoscaler, and what came of the last readings.
    pub(crate) scrape: Option<Scrape>,
    pub(crate) samples: Vec<PodSample>,
    pub(crate) restarts: u32,
    pub(crate) ready: bool,
    /// When that last changed.
    pub(crate) ready_changed: Time,
    /// Since when it is to end.
    pub(crate) deleting: Option<Time>,
    /// Whether its end has been commanded.
    pub(crate) marked: bool,
    /// What is being healed of it, or by it.
    pub(crate) incident: Option<Incident>,
    /// The next step of its life.
    pub(crate) timer: Option<EventHandle>,
    /// Its own chance.
    pub(crate) draws: RequestRng,
}

/// What its container does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Container {
    /// It is being fetched, or waits for its next start.
    Waiting,
    /// It runs; whether the program in it listens yet is another matter.
    Running,
    /// It was told to stop, and finishes what it has begun.
    Stopping,
    /// It has ended.
    Terminated,
}

/// What can happen to a pod at an instant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodEvent {
    /// Its container starts.
    Start,
    /// The program in it listens.
    Listen,
    /// It is told to stop.
    Term,
    /// It is stopped whether it has finished or not.
    Kill,
    /// Its program crashes, as it is made to.
    Crash,
}

impl PodRecord {
    /// Whether it counts as one of its replica set's replicas.
    pub(crate) fn is_active(&self) -> bool {
        self.deleting.is_none() && !matches!(self.phase, Phase::Succeeded | Phase::Failed)
    }
}
