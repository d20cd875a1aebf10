//! Records the stages of a nemesis, and whether each had a victim.
//!
//! A script that calls `inject(leader())` at 30 s, and again at 2 min, has two stages. One that calls it every second
//! has only one, which needs a leader only once. A stage is thus a call in consecutive evaluations.

use std::collections::BTreeMap;

use sim_core::Time;

/// The number of ended stages that are kept. As many again are kept if they had no victim.
const ENDED_MAX: usize = 1_024;

/// The line and the column of a call, and how often the same evaluation has made it before.
type Call = [u32; 3];

#[derive(Clone, Copy, Debug)]
pub struct Stage {
    pub start: Time,
    pub call: Call,
    pub has_victims: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Stages {
    /// Whether each call of the running evaluation had victims, by its line and column.
    calls: BTreeMap<(u32, u32), Vec<bool>>,
    /// The stages of the previous evaluation.
    open: BTreeMap<Call, Stage>,
    ended: Vec<Stage>,
}

impl Stages {
    pub(super) fn record(&mut self, position: (u32, u32), has_victims: bool) {
        self.calls.entry(position).or_default().push(has_victims);
    }

    pub(super) fn end_evaluation(&mut self, now: Time) {
        let mut previous = std::mem::take(&mut self.open);
        for ((line, column), results) in std::mem::take(&mut self.calls) {
            for (repeat, has_victims) in (0..).zip(results) {
                let call = [line, column, repeat];
                let mut stage = previous.remove(&call).unwrap_or(Stage { start: now, call, has_victims });
                stage.has_victims |= has_victims;
                self.open.insert(call, stage);
            }
        }

        for stage in previous.into_values() {
            let room = if stage.has_victims { ENDED_MAX } else { 2 * ENDED_MAX };
            if self.ended.len() < room {
                self.ended.push(stage);
            }
        }
    }

    pub(super) fn all(&self) -> Vec<Stage> {
        self.ended.iter().chain(self.open.values()).copied().collect()
    }
}
