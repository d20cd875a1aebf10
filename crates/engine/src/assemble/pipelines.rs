//! Adds CI/CD pipelines to a world, with their jobs and the teams that push changes.

use gameday_loader::schema::{Team, by_name};
use models::cluster::ReleaseId;
use models::pipeline::{self, Change, Pipeline};
use models::requests::workload::Shares;
use models::world::World;

use super::Assembly;

impl Assembly<'_> {
    /// Adds the pipelines. Their releases must have been added already.
    pub(super) fn add_pipelines(&self, world: &mut World) {
        for (name, pipeline) in &self.scenario.pipelines {
            let teams = pipeline.teams.iter().map(|(team, settings)| self.team(&format!("{name}/{team}"), settings));
            let sampler = |distribution: &sim_core::Distribution| distribution.sampler(&self.inputs.recordings);
            let concurrency = pipeline.concurrency.clone();
            let runners = pipeline.runners;
            let mut built = Pipeline::new(&pipeline.jobs, &sampler, concurrency, runners, teams.collect());
            for (index, (team, settings)) in (0..).zip(&pipeline.teams) {
                if let Some(rework) = &settings.rework {
                    let rng = self.seed.stream(&format!("pipeline/{name}/{team}/rework"));
                    built.set_rework(index, sampler(&rework.takes), self.pushed(by_name(&rework.changes)), rng);
                }
            }
            world.add_pipeline(built);
        }
    }

    fn pushed(&self, changes: Vec<(f64, &String)>) -> Shares<Change> {
        let change = |(weight, change): (f64, &String)| {
            let index = self.layout.releases.iter().position(|release| release == change);
            let index = index.expect("validated changes are releases");
            let faulty = self.scenario.is_defect(change, &self.scenario.releases[index].version);
            (weight, Change { release: ReleaseId(index as u16), faulty })
        };
        let changes: Vec<(f64, Change)> = changes.into_iter().map(change).collect();
        Shares::new(&changes).expect("validated weights are not all zero")
    }

    fn team(&self, name: &str, team: &Team) -> pipeline::Team {
        pipeline::Team {
            schedule: team.pushes.build(&self.layout.chaos_context(self.inputs)),
            changes: self.pushed(by_name(&team.changes)),
            times: self.seed.stream(&format!("pipeline/{name}/times")),
            rng: self.seed.stream(&format!("pipeline/{name}")),
        }
    }
}
