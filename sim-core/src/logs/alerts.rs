//! The logs of monitoring.

use std::collections::BTreeMap;

/// One alert, from the time at which it became pending until it ended.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AlertEpisode {
    pub alert: String,
    /// The labels other than `alertname`.
    pub labels: BTreeMap<String, String>,
    pub pending_s: f64,
    pub firing_s: Option<f64>,
    pub ended_s: Option<f64>,
    pub value: f64,
    pub summary: String,
    /// Whether it also fired in a run without the faults.
    pub without_fault: bool,
}

/// A notification that Alertmanager sent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Page {
    pub t_s: f64,
    pub receiver: String,
    pub channel: String,
    /// The names of the firing alerts.
    pub firing: Vec<String>,
    /// The names of the resolved alerts.
    pub resolved: Vec<String>,
}

/// A part of the monitoring configuration that did not work as written.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MonitoringFlaw {
    pub subject: String,
    pub flaw: String,
}
