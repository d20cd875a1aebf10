//! Records the outcome and timing of each push to a pipeline.

use std::collections::BTreeMap;

use models::cluster::ReleaseId;
use models::pipeline::{Conclusion, JobId, PipelineEvent, PipelineId};
use sim_core::Time;

/// The code pushes in one replication, keyed by CI/CD pipeline and pipeline run number.
pub(crate) type Pushes = BTreeMap<(PipelineId, u32), Push>;

/// A push and the pipeline run that it triggered.
#[derive(Clone, Copy, Debug)]
pub struct Push {
    pub at: Time,
    pub team: u16,
    /// The release that the push would deploy to production.
    pub release: ReleaseId,
    pub ended: Option<Conclusion>,
    /// The first job that ran and did not succeed.
    pub stopped_by: Option<JobId>,
    /// When deployment to production started. The next three fields record when it completed, when it had to roll back,
    /// and when a good version was serving again.
    pub deploying: Option<Time>,
    pub deployed: Option<Time>,
    pub failed: Option<Time>,
    pub restored: Option<Time>,
    /// When the change reached users, through this pipeline run or a later one.
    pub delivered: Option<Time>,
}

/// Records a pipeline event.
pub(crate) fn record(pushes: &mut Pushes, now: Time, pipeline: PipelineId, run: u32, event: PipelineEvent) {
    if let PipelineEvent::Pushed(team, release) = event {
        let ended = None;
        let stopped_by = None;
        let [deploying, deployed, failed, restored, delivered] = [None; 5];
        let push = Push { at: now, team, release, ended, stopped_by, deploying, deployed, failed, restored, delivered };
        pushes.insert((pipeline, run), push);
        return;
    }
    let push = pushes.get_mut(&(pipeline, run)).expect("a push is recorded before its later events");
    match event {
        PipelineEvent::Ended(job, Conclusion::Failure | Conclusion::Cancelled) => {
            _ = push.stopped_by.get_or_insert(job)
        }
        PipelineEvent::Finished(conclusion) => push.ended = Some(conclusion),
        PipelineEvent::Deploying => push.deploying = Some(now),
        // Keep the time of the first deployment, because an operator may deploy the same release again.
        PipelineEvent::Deployed => _ = push.deployed.get_or_insert(now),
        PipelineEvent::Failed => push.failed = Some(now),
        PipelineEvent::Restored => push.restored = Some(now),
        PipelineEvent::Delivered => push.delivered = Some(now),
        PipelineEvent::Pushed(..) | PipelineEvent::Ended(..) => {}
    }
}
