//! Runs pipelines in the simulation: teams push changes, jobs execute, and changes that pass are deployed.
//!
//! A job waits for its concurrency group, then for approval, then for a runner, and then executes. It has at most one
//! scheduled event at a time. A deployment ends when its rollout is done, so deployments that share a concurrency group
//! never interrupt each other's analysis.

use std::collections::{BTreeMap, VecDeque};

use gameday_algorithms::ids::{JobId, PipelineId, ReleaseId};
use gameday_algorithms::rollout::{Phase, Reason};
use gameday_algorithms::support::table::Table;
use sim_core::rng::hash_name;
use sim_core::sim::Cx;
use sim_core::{Draw, EventHandle, RequestRng, Rng, Sampler, SimDuration, Time};

use super::concurrency::{Concurrency, Group};
use super::defect_rework::{Rework, Reworked};
use super::{Conclusion, Graph, Job, Run};
use crate::chaos::Recur;
use crate::requests::workload::Shares;
use crate::world::{Event, Fact, World};

/// A job that is not approved within this time fails.
const APPROVAL_MAX: SimDuration = SimDuration::from_secs(30 * 24 * 3_600);

/// The random stream branches for choosing a change and for sampling an approval time.
const CHANGE: u64 = 1;
const APPROVAL: u64 = 2;

/// An event of a pipeline run. Pushes are numbered, and a run is identified by the number of the push that started it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PipelineEvent {
    /// The team with this index has pushed. The release is deployed if the run succeeds.
    Pushed(u16, ReleaseId),
    /// A job has ended with this result.
    Ended(JobId, Conclusion),
    /// All jobs of the run have ended.
    Finished(Conclusion),
    /// The deployment to production has started.
    Deploying,
    /// The deployment has completed.
    Deployed,
    /// The deployment is being rolled back, or has stalled.
    Failed,
    /// Production runs a good version again after this run's failed deployment.
    Restored,
    /// The run's change has reached production, through this run or a later one.
    Delivered,
}

/// The jobs, teams and current state of a CI/CD pipeline.
#[derive(Clone)]
pub struct Pipeline {
    graph: Graph,
    jobs: Vec<Step>,
    concurrency: Option<Concurrency>,
    teams: Vec<Team>,
    /// The number of free runners, or `None` if runners are unlimited.
    runners: Option<u32>,
    /// The jobs that are waiting for a runner, each with its run number.
    runner_queue: VecDeque<(u32, JobId)>,
    /// The runs in progress, by number.
    runs: BTreeMap<u32, ActiveRun>,
    pushes: u32,
    /// The releases whose defects are in the branch and still undetected, newest last. Every run builds a version that
    /// behaves like the newest of these releases.
    faults: Vec<ReleaseId>,
    /// The pushes that have not reached production yet.
    undelivered: Vec<(u32, ReleaseId)>,
    /// The most recent deployment.
    production: Option<Deployment>,
    /// The runs whose deployments have failed since production last ran a good version.
    broken: Vec<u32>,
    rework: Rework,
}

/// A job's settings and the samplers for its durations.
#[derive(Clone)]
struct Step {
    settings: Job,
    takes: Sampler,
    approval: Option<Sampler>,
    identity: u64,
}

/// A team that pushes changes.
#[derive(Clone)]
pub struct Team {
    /// The schedule of the team's pushes.
    pub schedule: Box<dyn Recur>,
    /// The changes that the team can push, with their probabilities.
    pub changes: Shares<Change>,
    /// The random stream for the times of pushes.
    pub times: Rng,
    /// The random stream for the contents of pushes and the outcomes of their jobs.
    pub rng: Rng,
}

/// A change that a team can push.
#[derive(Clone, Copy, Debug)]
pub struct Change {
    /// The release that deploys the change.
    pub release: ReleaseId,
    /// Whether the change has a defect.
    pub faulty: bool,
}

/// A run in progress.
#[derive(Clone)]
struct ActiveRun {
    run: Run,
    release: ReleaseId,
    /// Whether the release has a defect.
    faulty: bool,
    /// Whether the run has started, rather than waiting for its concurrency group.
    begun: bool,
    rng: RequestRng,
    jobs: Vec<Stage>,
}

/// The state of a job within a run.
#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    /// The job is waiting for its dependencies or its concurrency group, or has ended.
    #[default]
    Idle,
    /// The job is awaiting manual approval. The flag is true if it will be approved before the approval times out.
    Approval(EventHandle, bool),
    /// The job is waiting for a runner.
    Queued,
    /// The job is running. The first time is when it would complete, and the second is when it times out.
    Working(EventHandle, Time, Time),
    /// The job's release is being rolled out.
    Deploying(EventHandle),
}

#[derive(Clone, Copy)]
struct Deployment {
    run: u32,
    job: JobId,
    release: ReleaseId,
    faulty: bool,
    /// The run that first deployed this release's defect.
    culprit: u32,
    failed: bool,
}

/// A member of a concurrency group: a whole run, or one of its jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Contender {
    pipeline: PipelineId,
    run: u32,
    job: Option<JobId>,
}

/// All CI/CD pipelines of the simulation, and the concurrency groups that they share.
#[derive(Clone, Default)]
pub(crate) struct Pipelines {
    all: Table<PipelineId, Pipeline>,
    groups: BTreeMap<String, Group<Contender>>,
    reworked: Vec<Reworked>,
}

impl Pipeline {
    /// Creates a pipeline from validated jobs. `sampler` builds a sampler for each of their distributions.
    pub fn new<'a>(
        jobs: impl IntoIterator<Item = (&'a String, &'a Job)> + Clone,
        sampler: &dyn Fn(&sim_core::Distribution) -> Sampler,
        concurrency: Option<Concurrency>,
        runners: Option<u32>,
        teams: Vec<Team>,
    ) -> Pipeline {
        let graph = Graph::new(jobs.clone()).expect("the jobs have been validated");
        let step = |(name, job): (&String, &Job)| Step {
            settings: job.clone(),
            takes: sampler(&job.takes),
            approval: job.approval.as_ref().map(sampler),
            identity: hash_name(name),
        };
        Pipeline {
            graph,
            jobs: jobs.into_iter().map(step).collect(),
            concurrency,
            teams,
            runners,
            runner_queue: VecDeque::new(),
            runs: BTreeMap::new(),
            pushes: 0,
            faults: Vec::new(),
            undelivered: Vec::new(),
            production: None,
            broken: Vec::new(),
            rework: Rework::default(),
        }
    }

    /// Enables rework for a team: when one of its changes is found defective, the team pushes a correction after a
    /// delay drawn from `takes`. The correction is drawn from `changes`.
    pub fn set_rework(&mut self, team: u16, takes: Sampler, changes: Shares<Change>, rng: Rng) {
        self.rework.set(team, takes, changes, rng);
    }

    /// Removes a detected defect from the branch, so that the pushes that introduced it are never delivered.
    fn repair(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, fault: ReleaseId) {
        if self.faults.contains(&fault) {
            self.faults.retain(|other| *other != fault);
            self.undelivered.retain(|(_, change)| *change != fault);
            self.rework.start(cx, id, fault);
        }
    }
}

impl Pipelines {
    pub(crate) fn start(&mut self, cx: &mut Cx<'_, World>) {
        for id in self.all.ids() {
            for team in 0..self.all[id].teams.len() {
                self.schedule_push(cx, id, team as u16, None);
            }
        }
    }

    fn schedule_push(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, team_index: u16, last: Option<Time>) {
        let team = &mut self.all[id].teams[usize::from(team_index)];
        if let Some(next) = team.schedule.next(last, &mut team.times) {
            cx.at(next, Event::Push { pipeline: id, team: team_index });
        }
    }
}

impl World {
    /// Adds a pipeline.
    ///
    /// To be called before the world starts.
    pub fn add_pipeline(&mut self, pipeline: Pipeline) -> PipelineId {
        self.pipelines.all.push(pipeline)
    }

    /// Handles a team's scheduled push.
    pub(crate) fn push(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, team_index: u16) {
        self.pipelines.schedule_push(cx, id, team_index, Some(cx.now));
        let team = &mut self.pipelines.all[id].teams[usize::from(team_index)];
        let rng = RequestRng::new(team.rng.next_u64());
        let change = team.changes.pick(&mut rng.branch(CHANGE));
        self.start_run(cx, (id, team_index), (change, rng), None);
    }

    /// Returns the pushes so far that corrected an earlier defective push.
    pub fn reworked_pushes(&self) -> &[Reworked] {
        &self.pipelines.reworked
    }

    /// Pushes a team's correction of a defective change when its rework timer fires.
    pub(crate) fn push_correction(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, team: u16, original: u32) {
        let pipeline = &mut self.pipelines.all[id];
        let correction = pipeline.rework.correction(team);
        self.pipelines.reworked.push(Reworked { pipeline: id, push: pipeline.pushes, original });
        self.start_run(cx, (id, team), correction, Some(original));
    }

    /// Adds a team's change to the branch, and starts a pipeline run. If the change is a correction, `original` is the
    /// defective push.
    fn start_run(
        &mut self,
        cx: &mut Cx<'_, World>,
        (id, team_index): (PipelineId, u16),
        (change, rng): (Change, RequestRng),
        original: Option<u32>,
    ) {
        let pipeline = &mut self.pipelines.all[id];
        let number = pipeline.pushes;
        pipeline.pushes += 1;
        if change.faulty {
            pipeline.faults.retain(|other| *other != change.release);
            pipeline.faults.push(change.release);
            pipeline.rework.pushed_defect(team_index, original.unwrap_or(number), change.release);
        }
        pipeline.undelivered.push((number, change.release));
        let release = pipeline.faults.last().copied().unwrap_or(change.release);
        let run = pipeline.graph.begin();
        let jobs = vec![Stage::Idle; pipeline.jobs.len()];
        let faulty = !pipeline.faults.is_empty();
        pipeline.runs.insert(number, ActiveRun { run, release, faulty, begun: false, rng, jobs });
        let concurrency = pipeline.concurrency.clone();
        cx.emit(Fact::Pipeline { pipeline: id, run: number, news: PipelineEvent::Pushed(team_index, release) });
        self.contend(cx, Contender { pipeline: id, run: number, job: None }, concurrency.as_ref());
    }

    /// Starts a run or job as soon as its concurrency group, if it has one, is free.
    fn contend(&mut self, cx: &mut Cx<'_, World>, contender: Contender, concurrency: Option<&Concurrency>) {
        let Some(concurrency) = concurrency else { return self.admit_contender(cx, contender) };
        let group = self.pipelines.groups.entry(concurrency.key()).or_default();
        let cancelled = group.enter(contender, concurrency);
        if group.is_in_progress(contender) {
            self.admit_contender(cx, contender);
        }
        cancelled.into_iter().for_each(|other| self.cancel_contender(cx, other));
    }

    fn admit_contender(&mut self, cx: &mut Cx<'_, World>, contender: Contender) {
        match contender.job {
            Some(job) => self.request_approval(cx, contender.pipeline, contender.run, job),
            None => {
                if let Some(run) = self.pipelines.all[contender.pipeline].runs.get_mut(&contender.run) {
                    run.begun = true;
                }
                self.advance_run(cx, contender.pipeline, contender.run);
            }
        }
    }

    fn cancel_contender(&mut self, cx: &mut Cx<'_, World>, contender: Contender) {
        if let Some(job) = contender.job {
            return self.end_job(cx, contender.pipeline, contender.run, job, Conclusion::Cancelled);
        }
        let pipeline = &mut self.pipelines.all[contender.pipeline];
        let Some(run) = pipeline.runs.get_mut(&contender.run) else { return };
        if !run.begun {
            // The run has not started, so end it without running any job. This also skips jobs whose condition lets
            // them run after a cancellation.
            return self.end_run(cx, contender.pipeline, contender.run, Conclusion::Cancelled);
        }
        let stopped = run.run.cancel(&pipeline.graph);
        for job in stopped {
            self.end_job(cx, contender.pipeline, contender.run, JobId(job as u16), Conclusion::Cancelled);
        }
        self.advance_run(cx, contender.pipeline, contender.run);
    }

    /// Removes a run or job from its concurrency group, and starts the next pending one.
    fn leave_group(&mut self, cx: &mut Cx<'_, World>, contender: Contender, concurrency: Option<&Concurrency>) {
        let group = concurrency.and_then(|concurrency| self.pipelines.groups.get_mut(&concurrency.key()));
        if let Some(next) = group.and_then(|group| group.leave(contender)) {
            self.admit_contender(cx, next);
        }
    }

    /// Starts the jobs whose dependencies have finished, and ends the run once all its jobs have.
    fn advance_run(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32) {
        let pipeline = &mut self.pipelines.all[id];
        let Some(run) = pipeline.runs.get_mut(&number) else { return };
        for job in run.run.next(&pipeline.graph) {
            let concurrency = self.pipelines.all[id].jobs[job].settings.concurrency.clone();
            let contender = Contender { pipeline: id, run: number, job: Some(JobId(job as u16)) };
            self.contend(cx, contender, concurrency.as_ref());
        }
        let run = self.pipelines.all[id].runs.get(&number);
        if let Some(conclusion) = run.and_then(|run| run.run.conclusion()) {
            self.end_run(cx, id, number, conclusion);
        }
    }

    fn end_run(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, conclusion: Conclusion) {
        self.pipelines.all[id].runs.remove(&number);
        cx.emit(Fact::Pipeline { pipeline: id, run: number, news: PipelineEvent::Finished(conclusion) });
        let concurrency = self.pipelines.all[id].concurrency.clone();
        self.leave_group(cx, Contender { pipeline: id, run: number, job: None }, concurrency.as_ref());
    }

    fn request_approval(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, job: JobId) {
        let pipeline = &mut self.pipelines.all[id];
        let Some(run) = pipeline.runs.get_mut(&number) else { return };
        let step = &pipeline.jobs[usize::from(job.0)];
        match &step.approval {
            Some(approval) => {
                let takes = approval.draw(&mut run.rng.branch(step.identity).branch(APPROVAL));
                let timer = cx.after(takes.min(APPROVAL_MAX), Event::Job { pipeline: id, run: number, job });
                run.jobs[usize::from(job.0)] = Stage::Approval(timer, takes <= APPROVAL_MAX);
            }
            None => self.request_runner(cx, id, number, job),
        }
    }

    fn request_runner(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, job: JobId) {
        let pipeline = &mut self.pipelines.all[id];
        if pipeline.runners == Some(0) {
            let run = pipeline.runs.get_mut(&number).expect("a waiting job has a run");
            run.jobs[usize::from(job.0)] = Stage::Queued;
            return pipeline.runner_queue.push_back((number, job));
        }
        pipeline.runners = pipeline.runners.map(|free| free - 1);
        pipeline.work(cx, id, number, job);
    }

    /// Handles a job's timer: its approval, completion or timeout.
    pub(crate) fn advance_job(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, job: JobId) {
        let pipeline = &mut self.pipelines.all[id];
        let run = pipeline.runs.get_mut(&number).expect("a finished run has no events");
        match std::mem::take(&mut run.jobs[usize::from(job.0)]) {
            Stage::Approval(_, true) => self.request_runner(cx, id, number, job),
            Stage::Approval(_, false) => self.end_job(cx, id, number, job, Conclusion::Failure),
            stage @ Stage::Working(_, done, timeout) => {
                run.jobs[usize::from(job.0)] = stage;
                match (done <= timeout).then(|| pipeline.outcome(cx, id, number, job)) {
                    Some(Conclusion::Success) if pipeline.jobs[usize::from(job.0)].settings.deploy => {
                        self.deploy(cx, id, number, job, timeout);
                    }
                    outcome => self.end_job(cx, id, number, job, outcome.unwrap_or(Conclusion::Cancelled)),
                }
            }
            stage @ Stage::Deploying(_) => {
                run.jobs[usize::from(job.0)] = stage;
                self.end_job(cx, id, number, job, Conclusion::Cancelled);
            }
            Stage::Idle | Stage::Queued => unreachable!("an idle or queued job has no event"),
        }
    }

    fn deploy(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, job: JobId, timeout: Time) {
        // Cancel the previous deployment if it is still in progress, because the new one supersedes it.
        let before = self.pipelines.all[id].production;
        if let Some(before) = before {
            self.end_deployment(cx, id, before, Conclusion::Cancelled);
        }
        let timer = cx.at(timeout, Event::Job { pipeline: id, run: number, job });
        let pipeline = &mut self.pipelines.all[id];
        let run = pipeline.runs.get_mut(&number).expect("a running job has a run");
        run.jobs[usize::from(job.0)] = Stage::Deploying(timer);
        let ActiveRun { release, faulty, .. } = *run;
        let same = before.filter(|before| faulty && !before.failed && before.release == release);
        let culprit = same.map_or(number, |before| before.culprit);
        pipeline.production = Some(Deployment { run: number, job, release, faulty, culprit, failed: false });
        cx.emit(Fact::Pipeline { pipeline: id, run: number, news: PipelineEvent::Deploying });
        self.publish_release(cx, release);
    }

    /// Ends the job of a deployment, if it is still waiting for the rollout.
    fn end_deployment(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: PipelineId,
        deployment: Deployment,
        conclusion: Conclusion,
    ) {
        let run = self.pipelines.all[id].runs.get(&deployment.run);
        if run.is_some_and(|run| matches!(run.jobs[usize::from(deployment.job.0)], Stage::Deploying(_))) {
            self.end_job(cx, id, deployment.run, deployment.job, conclusion);
        }
    }

    fn end_job(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, job: JobId, outcome: Conclusion) {
        let pipeline = &mut self.pipelines.all[id];
        let Some(run) = pipeline.runs.get_mut(&number) else { return };
        let has_runner = match std::mem::take(&mut run.jobs[usize::from(job.0)]) {
            Stage::Working(timer, ..) | Stage::Deploying(timer) => {
                cx.cancel(timer);
                true
            }
            Stage::Approval(timer, _) => {
                cx.cancel(timer);
                false
            }
            Stage::Queued => {
                pipeline.runner_queue.retain(|waiting| *waiting != (number, job));
                false
            }
            Stage::Idle => false,
        };
        run.run.end(&pipeline.graph, usize::from(job.0), outcome);
        cx.emit(Fact::Pipeline { pipeline: id, run: number, news: PipelineEvent::Ended(job, outcome) });
        if has_runner {
            match pipeline.runner_queue.pop_front() {
                Some((next, job)) => pipeline.work(cx, id, next, job),
                None => pipeline.runners = pipeline.runners.map(|free| free + 1),
            }
        }
        let concurrency = pipeline.jobs[usize::from(job.0)].settings.concurrency.clone();
        self.leave_group(cx, Contender { pipeline: id, run: number, job: Some(job) }, concurrency.as_ref());
        self.advance_run(cx, id, number);
    }

    /// Notifies the pipelines that a release has entered a new phase.
    pub(crate) fn notify_pipelines(
        &mut self,
        cx: &mut Cx<'_, World>,
        release: ReleaseId,
        phase: Phase,
        reason: Option<Reason>,
    ) {
        for id in self.pipelines.all.ids() {
            let Some(production) = self.pipelines.all[id].production else { continue };
            // Ignore this phase change if GitOps has not yet applied the current deployment's commit. The phase change
            // then belongs to an earlier deployment.
            if self.awaits_poll(production.release) {
                continue;
            }
            let is_own = production.release == release;
            if !is_own && (phase != Phase::Promoted || !self.cluster.is_same_service(release, production.release)) {
                continue;
            }
            match phase {
                Phase::Promoted if is_own => {
                    self.pipelines.all[id].deliver(cx, id, production);
                    self.end_deployment(cx, id, production, Conclusion::Success);
                }
                Phase::Promoted | Phase::RolledBack => {
                    // If an operator releases another version outside the pipeline, the pipeline's last deployment
                    // counts as failed.
                    let failed = if is_own { production.run } else { production.culprit };
                    self.pipelines.all[id].fail(cx, id, failed);
                    self.pipelines.all[id].restore(cx, id);
                    self.end_deployment(cx, id, production, Conclusion::Failure);
                }
                Phase::Aborting => self.pipelines.all[id].fail(cx, id, production.run),
                Phase::Stalled if reason != Some(Reason::Superseded) => {
                    self.pipelines.all[id].fail(cx, id, production.run);
                    self.end_deployment(cx, id, production, Conclusion::Failure);
                }
                _ => {}
            }
        }
    }
}

impl Pipeline {
    /// Starts a job that has been given a runner.
    fn work(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, job: JobId) {
        let run = self.runs.get_mut(&number).expect("a waiting job has a run");
        let step = &self.jobs[usize::from(job.0)];
        let done = cx.now + step.takes.draw(&mut run.rng.branch(step.identity));
        let timeout = cx.now + step.settings.timeout;
        let timer = cx.at(done.min(timeout), Event::Job { pipeline: id, run: number, job });
        run.jobs[usize::from(job.0)] = Stage::Working(timer, done, timeout);
    }

    /// Samples the result of a job that ran to completion.
    fn outcome(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, number: u32, job: JobId) -> Conclusion {
        let run = &self.runs[&number];
        let step = &self.jobs[usize::from(job.0)];
        let mut rng = run.rng.branch(step.identity).branch(CHANGE);
        let is_flaky = rng.chance(step.settings.flaky.fraction());
        let is_caught = run.faulty && rng.chance(step.settings.catches.fraction());
        if is_caught {
            let release = run.release;
            self.repair(cx, id, release);
        }
        if is_caught || is_flaky { Conclusion::Failure } else { Conclusion::Success }
    }

    /// Records a completed deployment, which delivers the run's change and all earlier pushes.
    fn deliver(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, by: Deployment) {
        cx.emit(Fact::Pipeline { pipeline: id, run: by.run, news: PipelineEvent::Deployed });
        let delivered = self.undelivered.extract_if(.., |(push, _)| *push <= by.run);
        delivered.for_each(|(run, _)| cx.emit(Fact::Pipeline { pipeline: id, run, news: PipelineEvent::Delivered }));
        if !by.faulty {
            self.restore(cx, id);
        }
    }

    /// Marks the current deployment as failed, and attributes the failure to `run`.
    fn fail(&mut self, cx: &mut Cx<'_, World>, id: PipelineId, run: u32) {
        let Some(production) = &mut self.production else { return };
        if !std::mem::replace(&mut production.failed, true) {
            let release = production.release;
            self.broken.push(run);
            self.repair(cx, id, release);
            cx.emit(Fact::Pipeline { pipeline: id, run, news: PipelineEvent::Failed });
        }
    }

    fn restore(&mut self, cx: &mut Cx<'_, World>, id: PipelineId) {
        let restored = std::mem::take(&mut self.broken).into_iter();
        restored.for_each(|run| cx.emit(Fact::Pipeline { pipeline: id, run, news: PipelineEvent::Restored }));
    }
}
