//! Validates CI/CD pipelines: their teams, the releases that the teams push, and the job graph.

use std::collections::BTreeMap;

use indexmap::IndexMap;
use models::chaos::Schedule;
use models::pipeline::Graph;

use super::Check;
use crate::schema::{Pipeline, Team};
use crate::text::{Code, key};

// Generous upper limits, meant only to catch mistakes in a scenario.
const PIPELINES_MAX: usize = 100;
const JOBS_MAX: usize = 200;
const TEAMS_MAX: usize = 1_000;

impl Check<'_> {
    pub(super) fn pipelines(&mut self) {
        let scenario = self.scenario;
        self.at_most("pipelines", "pipelines", scenario.pipelines.len(), PIPELINES_MAX);
        let mut served = BTreeMap::new();
        for (name, pipeline) in &scenario.pipelines {
            let path = format!("pipelines.{}", key(name));
            self.at_most(&format!("{path}.teams"), "teams", pipeline.teams.len(), TEAMS_MAX);
            self.at_most(&format!("{path}.jobs"), "jobs", pipeline.jobs.len(), JOBS_MAX);
            if pipeline.teams.is_empty() {
                self.invalid(&format!("{path}.teams"), "a pipeline must have at least one team");
            }
            for (name, team) in &pipeline.teams {
                self.team(&format!("{path}.teams.{}", key(name)), team);
            }
            if let Some(service) = self.one_service(&format!("{path}.teams"), pipeline)
                && let Some(other) = served.insert(service, name)
            {
                let message = format!("pipeline {other:?} already deploys the same service");
                self.advise(Code::InvalidValue, path.clone(), message, "move the teams of both into one pipeline");
            }
            self.jobs(&path, pipeline);
        }
    }

    fn team(&mut self, path: &str, team: &Team) {
        let when = format!("{path}.pushes");
        self.model(&when, team.pushes.validate(self.scenario.duration));
        self.schedule_frequency(&when, &team.pushes);
        if team.pushes.is_scripted() || matches!(team.pushes, Schedule::On(_) | Schedule::Monkey(_) | Schedule::Each(_))
        {
            self.invalid(&when, "`pushes` must be a time-based schedule: At, Times, Every, Random or BusinessHours");
        }
        self.changes(&format!("{path}.changes"), &team.changes);
        if let Some(rework) = &team.rework {
            self.distribution(&format!("{path}.rework.takes"), &rework.takes);
            self.changes(&format!("{path}.rework.changes"), &rework.changes);
            let is_fix = |(change, weight): (&String, &f64)| {
                *weight > 0.0
                    && self
                        .layout
                        .release(change)
                        .is_none_or(|release| !self.scenario.is_defect(change, &release.version))
            };
            if !rework.changes.iter().any(is_fix) {
                let message = "rework never ends, because all of its changes are defective";
                self.advise(
                    Code::InvalidValue,
                    format!("{path}.rework.changes"),
                    message,
                    "add a release without defects",
                );
            }
        }
    }

    fn changes(&mut self, path: &str, changes: &IndexMap<String, f64>) {
        let scenario = self.scenario;
        for (change, weight) in changes {
            let path = format!("{path}.{}", key(change));
            self.weight(&path, *weight);
            self.named_release(&path, change);
            let Some(index) = self.layout.releases.iter().position(|release| release == change) else { continue };
            let release = &scenario.releases[index];
            if release.when.is_some() {
                self.invalid(&path, "a release that a pipeline deploys cannot have its own `when`");
            }
            if release.version.migration.is_some() {
                let message = "a pipeline cannot deploy a release with a `migration`: it runs once, but pushes repeat";
                self.advise(
                    Code::InvalidValue,
                    path.clone(),
                    message,
                    "deploy it outside the pipeline, with its own `when`",
                );
            }
            if !scenario.new_versions().any(|new| std::ptr::eq(new, release)) {
                let message = "a pipeline cannot deploy a release that returns to an earlier version";
                self.advise(Code::InvalidValue, path, message, "give the version a new name");
            }
        }
        self.weights(path, changes.values().copied(), "the team never pushes a change");
    }

    /// Checks that all changes of a pipeline belong to one service, and returns its name.
    fn one_service(&mut self, path: &str, pipeline: &Pipeline) -> Option<String> {
        let changes = pipeline.teams.values().flat_map(Team::releases);
        let mut services: Vec<&str> =
            changes.filter_map(|change| Some(self.layout.release(change)?.service.as_str())).collect();
        services.sort_unstable();
        services.dedup();
        if let [first, second, ..] = services[..] {
            let message = format!("a pipeline must deploy one service, but its changes include {first} and {second}");
            self.advise(Code::InvalidValue, path, message, "use a separate pipeline for each service");
            return None;
        }
        services.first().map(|service| (*service).to_owned())
    }

    fn jobs(&mut self, path: &str, pipeline: &Pipeline) {
        if pipeline.runners == Some(0) {
            self.invalid(&format!("{path}.runners"), "`runners` must be at least 1");
        }
        if let Some(concurrency) = &pipeline.concurrency {
            self.model(&format!("{path}.concurrency"), concurrency.validate());
        }
        let path = format!("{path}.jobs");
        for (name, job) in &pipeline.jobs {
            let path = format!("{path}.{}", key(name));
            self.model(&path, job.validate());
            self.distribution(&format!("{path}.takes"), &job.takes);
            if let Some(approval) = &job.approval {
                self.distribution(&format!("{path}.approval"), approval);
            }
            if let (Some(own), Some(whole)) = (&job.concurrency, &pipeline.concurrency)
                && own.is_same(whole)
            {
                let message = "the job and its pipeline use the same concurrency group, which would deadlock";
                self.invalid(&format!("{path}.concurrency"), message);
            }
        }
        self.model(&path, Graph::try_new(&pipeline.jobs).map(|_| ()));
        if pipeline.jobs.values().filter(|job| job.deploy).count() != 1 {
            let help = "set `deploy: true` on the job that deploys to production";
            self.advise(Code::InvalidValue, path, "exactly one job must have `deploy: true`", help);
        }
    }
}
