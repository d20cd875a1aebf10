//! Rework: a team corrects a change whose defect was found, and pushes it again.
//!
//! A failed run of a change without a defect (a flaky job) is not reworked. The next push delivers that change.

use gameday_algorithms::ids::{PipelineId, ReleaseId};
use sim_core::sim::Cx;
use sim_core::{Draw, RequestRng, Rng, Sampler, SimDuration};

use super::Change;
use crate::requests::workload::Shares;
use crate::world::{Event, World};

/// The minimum time to correct a change, so that repeated corrections cannot loop without advancing simulated time.
const TAKES_MIN: SimDuration = SimDuration::from_secs(1);

/// A push that corrects an earlier one. Pushes are numbered within their pipeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reworked {
    /// The pipeline of both pushes.
    pub pipeline: PipelineId,
    /// The push with the correction.
    pub push: u32,
    /// The push that first introduced the change being corrected.
    pub original: u32,
}

#[derive(Clone)]
struct Team {
    takes: Sampler,
    changes: Shares<Change>,
    rng: Rng,
}

/// A defective push that its team will correct once the defect is found.
#[derive(Clone, Copy)]
struct Defect {
    team: u16,
    original: u32,
    release: ReleaseId,
}

/// The rework state of one pipeline: the teams that fix their defective changes, and the defects that have not been
/// detected yet.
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

    /// Records that a team has pushed a defective release. `original` is the number of the push that first introduced
    /// the change.
    pub(super) fn pushed_defect(&mut self, team: u16, original: u32, release: ReleaseId) {
        if self.teams.get(usize::from(team)).is_some_and(Option::is_some) {
            self.unnoticed.push(Defect { team, original, release });
        }
    }

    /// Schedules a correction for every push of the defective `release`, which has just been removed from the branch.
    pub(super) fn start(&mut self, cx: &mut Cx<'_, World>, pipeline: PipelineId, release: ReleaseId) {
        for Defect { team, original, .. } in self.unnoticed.extract_if(.., |defect| defect.release == release) {
            let Team { takes, rng, .. } = self.teams[usize::from(team)].as_mut().expect("the team has rework");
            cx.after(takes.draw(rng).max(TAKES_MIN), Event::PushCorrection { pipeline, team, original });
        }
    }

    /// Draws the change that a team pushes as its correction, and the random stream for the resulting pipeline run.
    pub(super) fn correction(&mut self, team: u16) -> (Change, RequestRng) {
        let Team { changes, rng, .. } = self.teams[usize::from(team)].as_mut().expect("the team has rework");
        let change = changes.pick(&mut RequestRng::new(rng.next_u64()));
        (change, RequestRng::new(rng.next_u64()))
    }
}
