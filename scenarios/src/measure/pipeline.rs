//! Records the outcome and timing of each push to a pipeline.

use std::collections::BTreeMap;

use models::cluster::ReleaseId;
use models::pipeline::{Conclusion, JobId, News, PipelineId};
use sim_core::Time;

/// The pushes of a replication, by pipeline and number.
pub(crate) type Pushes = BTreeMap<(PipelineId, u32), Push>;

/// A push and the run that it began.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Push {
    pub(crate) at: Time,
    pub(crate) team: u16,
    /// What it would bring to production.
    pub(crate) release: ReleaseId,
    pub(crate) ended: Option<Conclusion>,
    /// The first of its jobs that did not succeed, though it ran.
    pub(crate) stopped_by: Option<JobId>,
    /// When it began to go to production, was through, had to go back, and customers had a good version again.
    pub(crate) deploying: Option<Time>,
    pub(crate) deployed: Option<Time>,
    pub(crate) failed: Option<Time>,
    pub(crate) restored: Option<Time>,
    /// When customers had the change, by this run or a later one.
    pub(crate) delivered: Option<Time>,
}

/// Takes in what a pipeline tells.
pub(crate) fn tell(pushes: &mut Pushes, now: Time, pipeline: PipelineId, run: u32, news: News) {
    if let News::Pushed(team, release) = news {
        let (ended, stopped_by) = (None, None);
        let [deploying, deployed, failed, restored, delivered] = [None; 5];
        let push = Push { at: now, team, release, ended, stopped_by, deploying, deployed, failed, restored, delivered };
        pushes.insert((pipeline, run), push);
        return;
    }
    let push = pushes.get_mut(&(pipeline, run)).expect("a push is told of first");
    match news {
        News::Ended(job, Conclusion::Failure | Conclusion::Cancelled) => _ = push.stopped_by.get_or_insert(job),
        News::Finished(conclusion) => push.ended = Some(conclusion),
        News::Deploying => push.deploying = Some(now),
        // People can release it once more.
        News::Deployed => _ = push.deployed.get_or_insert(now),
        News::Failed => push.failed = Some(now),
        News::Restored => push.restored = Some(now),
        News::Delivered => push.delivered = Some(now),
        News::Pushed(..) | News::Ended(..) => {}
    }
}
