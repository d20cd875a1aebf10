//! The logs of releases, pipelines and GitOps.

/// A change in a release's phase or share.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ReleaseEvent {
    pub t_s: f64,
    pub service: String,
    pub version: String,
    pub phase: &'static str,
    pub share_pct: Option<u32>,
    pub old_errors_pct: Option<f64>,
    pub new_errors_pct: Option<f64>,
    /// Why the release was rolled back or has stalled.
    pub reason: Option<&'static str>,
}

/// A change that a team pushed to a pipeline, with its outcome.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Push {
    pub t_s: f64,
    pub pipeline: String,
    pub team: String,
    pub change: String,
    /// How the pipeline's run ended.
    pub result: Option<&'static str>,
    /// The job that stopped the run.
    pub stopped_by: Option<String>,
    pub deploying_s: Option<f64>,
    pub deployed_s: Option<f64>,
    pub failed_s: Option<f64>,
    pub restored_s: Option<f64>,
    pub delivered_s: Option<f64>,
}

/// A change that a GitOps controller reverted.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GitOpsRevert {
    pub t_s: f64,
    pub service: String,
    /// What had changed: "replicas", "settings" or "version".
    pub reverted: &'static str,
    pub details: String,
}
