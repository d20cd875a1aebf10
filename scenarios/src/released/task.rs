//! Scores a fix for a built-in outage.

use gameday_algorithms::released::{Released, to_released};
use gameday_experiments::task as internal;
pub use gameday_experiments::task::{SEEDS, Score};
use language::Loaded;
use language::schema::Task;
use language::text::Diagnostics;
use sim_core::results::Results;

#[derive(Clone, Debug)]
pub struct Attempt {
    pub task: Task,
    internal: internal::Attempt,
}

impl Attempt {
    pub fn new(changed: Loaded, file: &str) -> Result<Attempt, Diagnostics> {
        let internal = internal::Attempt::new(changed.to_internal(), file)?;
        Ok(Attempt { task: internal.task.clone(), internal })
    }

    pub fn on(&self, seed: u64) -> Loaded {
        to_released(&self.internal.on(seed))
    }

    pub fn score(&self, results: &Results) -> Score {
        let mut attempt = self.internal.clone();
        attempt.task = self.task.clone();
        attempt.score(results)
    }
}
