//! Rework: a team corrects a change whose defect was found, and pushes it again.
//!
//! A failed run of a change without a defect (a flaky job) is not reworked. The next push delivers that change.

use gameday_algorithms::ids::{PipelineId, ReleaseId};
use sim_core::sim::Cx;
use sim_core::{Draw, RequestRng, Rng, Sampler, SimDuration};

use super::Change;
use crate::requests::workload::Shares;
use crate::world::{Subsystem, World};

/// The shortest rework, so that repeated corrections advance the time.
const TAKES_MIN: SimDuration = SimDuration::from_secs(1);

/// A push that corrects an earlier one. Pushes are numbered within their pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reworked {
    /// The pipeline of both pushes.
    pub pipeline: PipelineId,
    /// The push with the correction.
    pub push: u32,
    /// The first push of the change.
    pub original: u32,
}

#[derive(Clone)]
struct Team {
    takes: Sampler,
    changes: Shares<Change>,
    rng: Rng,
}

/// A defective push of a team that reworks its changes.
#[derive(Clone, Copy)]
struct Defect {
    team: u16,
    original: u32,
    release: ReleaseId,
}

/// The rework of one pipeline.
#[derive(Clone, Default)]
pub(super) struct Rework {
    teams: Vec<Option<Team>>,
    unnoticed: Vec<Defect>,
}

impl Rework {
    pub(super) fn set(&mut self, team: u16, takes: Sampler, changes: Shares<Change>, rng: Rng) {
        let team = usize::from(team);
        self.teams.resize(self.teams.len().max(team + 1), None);
        self.teams[team] = Some(Team { takes, changes, rng });
    }

    /// Records that a team has pushed a defective release, as part of the change that began with push `original`.
    pub(super) fn pushed_defect(&mut self, team: u16, original: u32, release: ReleaseId) {
        if self.teams.get(usize::from(team)).is_some_and(Option::is_some) {
            self.unnoticed.push(Defect { team, original, release });
        }
    }

    /// Starts the rework of every defect that was removed from the branch.
    pub(super) fn start(&mut self, cx: &mut Cx<'_, World>, pipeline: PipelineId, release: ReleaseId) {
        for Defect { team, original, .. } in self.unnoticed.extract_if(.., |defect| defect.release == release) {
            let Team { takes, rng, .. } = self.teams[usize::from(team)].as_mut().expect("the team has rework");
            let token = u64::from(pipeline.0) << 48 | u64::from(team) << 32 | u64::from(original);
            cx.after(takes.draw(rng).max(TAKES_MIN), Subsystem::Rework.timer(token));
        }
    }

    /// Returns the pipeline, team and original push of a timer.
    pub(super) fn decode(token: u64) -> (PipelineId, u16, u32) {
        (PipelineId((token >> 48) as u16), (token >> 32) as u16, token as u32)
    }

    /// Draws the corrected change of a team, and the random numbers of its run.
    pub(super) fn correction(&mut self, team: u16) -> (Change, RequestRng) {
        let Team { changes, rng, .. } = self.teams[usize::from(team)].as_mut().expect("the team has rework");
        let change = changes.pick(&mut RequestRng::new(rng.next_u64()));
        (change, RequestRng::new(rng.next_u64()))
    }
}
