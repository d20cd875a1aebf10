//! Weighted round robin with HAProxy's ordering.
//!
//! A cycle has W positions, where W is the total weight. A backend of weight w is due every W / w positions, and the
//! remainder of that division carries over. Each position goes to the backend that is due first. Backends that have no
//! position yet fill the gaps, heaviest first. Weights {4,2,1,1} give ABACABAD.
//!
//! Source: HAProxy's `lb_fwrr.c`, with its scale of 16 positions per unit of weight. A backend whose weight changes
//! leaves the cycle and rejoins it, whereas HAProxy repositions it.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Time;

use super::min_tree::MinTree;
use super::{BackendId, Backends, Balance, BuildContext, Choice, Settings};

/// Weighted round robin with HAProxy's ordering.
///
/// Limitations: a replica whose weight changes is removed and added again, whereas HAProxy repositions it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FastWeightedRoundRobin {}

impl Settings for FastWeightedRoundRobin {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(Schedule::default())
    }
}

/// The factor by which weights are multiplied, as in HAProxy. It keeps integer division precise when weights are small.
const SCALE: i64 = 16;

#[derive(Clone, Default)]
struct Schedule {
    backends: Vec<BackendState>,
    /// The backends that are scheduled at a position in the round-robin cycle, ordered by position, then by accumulated
    /// remainder, then by insertion.
    placed: MinTree<(i64, i64, u64)>,
    /// The backends that have no position in the round-robin cycle yet, heaviest first, then by insertion. There is one
    /// tree for the current cycle and one for the next.
    waiting: [MinTree<(i64, u64)>; 2],
    /// The index of the tree in `waiting` that belongs to the current round-robin cycle.
    present: usize,
    position: i64,
    /// The lengths of the current cycle and of the next, in positions.
    length: i64,
    length_next: i64,
    entered: u64,
    started: bool,
    /// The backends skipped for the current call. The buffer is reused to avoid allocations.
    passed_over: Vec<BackendId>,
}

#[derive(Clone, Copy, Default)]
struct BackendState {
    /// The scaled weight, or 0 if the backend is not in the rotation.
    weight: i64,
    /// The position at which the backend is next due; 0 before its first turn.
    due: i64,
    remainder: i64,
}

impl Schedule {
    fn enter(&mut self) -> u64 {
        self.entered += 1;
        self.entered
    }

    fn wait(&mut self, id: BackendId, cycle: usize) {
        let key = (-self.backends[id.index()].weight, self.enter());
        self.waiting[cycle].set(id.index(), Some(key));
    }

    /// Queues the backend at the position where it is due, or defers it to the next cycle.
    fn place(&mut self, id: BackendId) {
        let BackendState { weight, due, remainder } = self.backends[id.index()];
        if due >= 2 * self.length || due >= self.length + self.length_next {
            self.wait(id, 1 - self.present);
        } else {
            let key = (due, (remainder - weight).div_euclid(SCALE), self.enter());
            self.placed.set(id.index(), Some(key));
        }
    }

    fn leave(&mut self, id: BackendId) {
        self.placed.set(id.index(), None);
        self.waiting[0].set(id.index(), None);
        self.waiting[1].set(id.index(), None);
    }

    /// The backend whose turn is next in the current cycle.
    fn first(&mut self) -> Option<BackendId> {
        let placed = self.placed.first();
        let is_due = placed.is_some_and(|index| self.backends[index].due <= self.position);
        let waiting = if is_due { None } else { self.waiting[self.present].first() };
        if let Some(index) = waiting {
            self.backends[index] = BackendState { weight: self.backends[index].weight, due: 0, remainder: 0 };
        }
        waiting.or(placed).map(|index| BackendId(index as u32))
    }

    /// Gives the current position in the cycle to the backend, and computes the position of its next turn.
    fn advance(&mut self, id: BackendId) {
        self.leave(id);
        let BackendState { weight, due, remainder } = &mut self.backends[id.index()];
        if *due == 0 {
            *due = self.position;
        }
        *due += self.length_next / *weight;
        *remainder += self.length_next % *weight;
        if *remainder >= *weight {
            *remainder -= *weight;
            *due += 1;
        }
        self.position += 1;
    }

    fn start_cycle(&mut self) {
        self.present = 1 - self.present;
        self.length = self.length_next;
        self.position = self.length;
    }
}

impl Balance for Schedule {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, _: &Backends) -> Option<BackendId> {
        self.started = true;
        let mut is_new_cycle = false;
        let found = loop {
            let Some(id) = self.first() else {
                if is_new_cycle {
                    break None;
                }
                is_new_cycle = true;
                self.start_cycle();
                continue;
            };
            self.advance(id);
            if !choice.tried.contains(&id) {
                break Some(id);
            }
            self.passed_over.push(id);
        };
        if let Some(id) = found {
            self.place(id);
        }
        while let Some(id) = self.passed_over.pop() {
            // Requeue each skipped backend. If a new cycle has begun, the backend's old position is invalid, so it
            // waits for a new position.
            if is_new_cycle { self.wait(id, self.present) } else { self.place(id) }
        }
        found
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.backends.resize(backends.len(), BackendState::default());
        self.placed.resize(backends.len());
        self.waiting.iter_mut().for_each(|waiting| waiting.resize(backends.len()));
        for id in (0..backends.len() as u32).map(BackendId) {
            let weight = if backends.is_open(id) { SCALE * i64::from(backends.weights[id.index()]) } else { 0 };
            let before = std::mem::replace(&mut self.backends[id.index()].weight, weight);
            if before == weight {
                continue;
            }
            self.leave(id);
            self.length_next += weight - before;
            if weight > 0 && !self.started {
                self.wait(id, self.present);
            } else if weight > 0 {
                let rest = self.length_next + self.length - self.position;
                self.backends[id.index()].due = self.position + rest / weight;
                self.place(id);
            }
        }
        if !self.started {
            self.length = self.length_next;
            self.position = self.length;
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
