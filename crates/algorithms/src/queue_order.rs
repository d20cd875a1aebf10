//! The interface of a queue order: the rule by which a replica picks the next waiting request.

use std::collections::VecDeque;
use std::rc::Rc;

use dyn_clone::DynClone;
use sim_core::{RequestRng, SettingsError, SimDuration, Time};

use crate::ids::TaskId;

/// A queue order. Each replica has its own copy.
pub trait QueueOrder: DynClone {
    /// Returns the position in [`Queue::requests`] of the request that a free worker takes. The queue is not empty.
    /// Take all randomness from `rng`.
    fn pick(&mut self, now: Time, queue: &Queue, rng: &mut RequestRng) -> usize;
}

dyn_clone::clone_trait_object!(QueueOrder);

/// The settings of a queue order.
pub trait Settings {
    /// Returns an error if the settings are invalid. The default accepts all settings.
    fn validate(&self) -> Result<(), SettingsError> {
        Ok(())
    }

    /// Builds the order of one replica.
    fn build(&self) -> Box<dyn QueueOrder>;
}

/// The requests that wait at one replica.
#[derive(Clone, Debug, Default)]
pub struct Queue(Rc<VecDeque<Request>>);

impl Queue {
    /// The waiting requests, oldest first.
    pub fn requests(&self) -> &VecDeque<Request> {
        &self.0
    }

    pub fn requests_mut(&mut self) -> &mut VecDeque<Request> {
        Rc::make_mut(&mut self.0)
    }
}

/// A request that waits for a worker.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Request {
    /// When it reached the replica.
    pub arrived: Time,
    /// The total of the `Work` and `Sleep` steps that it will run on this replica, at normal speed.
    pub size: SimDuration,
    /// The priority of its workload.
    pub priority: u8,
    /// Its key, such as a cache key or a tenant.
    pub key: u64,
    /// The end of its `Deadline`, or [`Time::MAX`].
    pub deadline: Time,
    pub task: TaskId,
}

impl Request {
    pub fn new(task: TaskId, arrived: Time) -> Request {
        Request { arrived, size: SimDuration::ZERO, priority: 0, key: 0, deadline: Time::MAX, task }
    }
}
