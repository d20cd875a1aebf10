//! Buckets the available backends by calls in flight, so that picking a random least loaded backend takes one draw at
//! any pool size.

use sim_core::Draw;

use super::{BackendId, Backends, Choice};

/// The available backends, bucketed by their number of calls in flight.
#[derive(Clone, Default)]
pub(crate) struct Levels {
    /// `levels[n]` holds the backends with n calls in flight, unordered.
    levels: Vec<Vec<BackendId>>,
    /// For each available backend, the index of its bucket in `levels` and its position within that bucket.
    places: Vec<Option<(usize, usize)>>,
    /// All buckets of `levels` below this index are empty.
    lowest: usize,
}

impl Levels {
    pub(crate) fn changed(&mut self, backends: &Backends) {
        self.places.resize(backends.len(), None);
        for index in 0..backends.len() as u32 {
            self.update(BackendId(index), backends);
        }
    }

    /// Moves a backend to the right bucket after its number of calls in flight or its availability has changed.
    pub(crate) fn update(&mut self, id: BackendId, backends: &Backends) {
        let level = backends.is_open(id).then(|| backends.connections[id.index()] as usize);
        let place = self.places[id.index()];
        if place.map(|(level, _)| level) == level {
            return;
        }
        if let Some((level, position)) = place {
            self.levels[level].swap_remove(position);
            if let Some(&moved) = self.levels[level].get(position) {
                self.places[moved.index()] = Some((level, position));
            }
        }
        if let Some(level) = level {
            if self.levels.len() <= level {
                self.levels.resize_with(level + 1, Vec::new);
            }
            self.places[id.index()] = Some((level, self.levels[level].len()));
            self.levels[level].push(id);
            self.lowest = self.lowest.min(level);
        } else {
            self.places[id.index()] = None;
        }
    }

    /// Draws a random candidate with no calls in flight.
    pub(crate) fn draw_idle(&self, choice: &mut Choice<'_>) -> Option<BackendId> {
        self.levels.first().and_then(|idle| draw(idle, choice))
    }

    /// Draws a random candidate from those with the fewest calls in flight.
    pub(crate) fn draw_lowest(&mut self, choice: &mut Choice<'_>) -> Option<BackendId> {
        while self.levels.get(self.lowest).is_some_and(Vec::is_empty) {
            self.lowest += 1;
        }
        self.levels.get(self.lowest..)?.iter().find_map(|level| draw(level, choice))
    }
}

fn draw(level: &[BackendId], choice: &mut Choice<'_>) -> Option<BackendId> {
    let mut left = level.iter().copied().filter(|id| !choice.tried.contains(id));
    let count = if choice.tried.is_empty() { level.len() } else { left.clone().count() };
    match count {
        0 => None,
        1 => left.next(),
        _ if choice.tried.is_empty() => Some(level[choice.draws.below(count)]),
        _ => left.nth(choice.draws.below(count)),
    }
}
