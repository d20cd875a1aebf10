//! Runs a detector on each series of a query. An anomaly fires an alert that lasts for the cooldown.

use std::collections::BTreeMap;

use sim_core::{SimDuration, Time};

use super::{Detector, Watch};
use crate::promql::{Query, Settings};
use crate::rules::Alert;
use crate::series::{Labels, Store};

/// A query whose series are watched for what is unusual.
#[derive(Clone, Debug)]
pub struct Anomalies {
    /// What its alerts are called.
    pub name: String,
    /// What is watched.
    pub query: Query,
    /// What counts as usual.
    pub by: Detector,
    /// At how many usual deviations it gives alarm.
    pub threshold: f64,
    /// How long it says nothing more then.
    pub silence: SimDuration,
    watches: BTreeMap<Labels, Watch>,
    alerts: Vec<Alert>,
    trouble: Option<String>,
}

impl Anomalies {
    /// Detectors that have seen nothing yet.
    pub fn new(name: String, query: Query, by: Detector, threshold: f64, silence: SimDuration) -> Anomalies {
        Anomalies { name, query, by, threshold, silence, watches: BTreeMap::new(), alerts: Vec::new(), trouble: None }
    }

    /// All alerts that there ever were.
    pub fn alerts(&self) -> &[Alert] {
        &self.alerts
    }

    /// Why its query could not always be evaluated, if that is so.
    pub(crate) fn trouble(&self) -> Option<&str> {
        self.trouble.as_deref()
    }

    /// Looks at the series once more; true if an alarm begins. What cannot be evaluated is not looked at.
    pub fn look(&mut self, now: Time, store: &mut Store, settings: &Settings) -> bool {
        for alert in self.alerts.iter_mut().filter(|alert| alert.ended.is_none()) {
            if alert.firing_since.is_some_and(|since| since + self.silence <= now) {
                alert.ended = Some(now);
            }
        }
        let before = self.alerts.len();
        let elements = self.query.evaluate(store, settings, now);
        for element in elements.unwrap_or_else(|trouble| {
            self.trouble = Some(trouble);
            Vec::new()
        }) {
            let new = || Watch::new(self.by.build(settings.evaluation_interval), self.threshold, self.silence);
            let watch = self.watches.entry(element.labels.clone()).or_insert_with(new);
            if watch.alarms(now, element.value) {
                let mut labels = store.words(&element.labels);
                labels.remove("__name__");
                labels.insert("alertname".to_owned(), self.name.clone());
                self.alerts.push(Alert {
                    labels,
                    annotations: BTreeMap::new(),
                    value: element.value,
                    pending_since: now,
                    firing_since: Some(now),
                    ended: None,
                    interval: settings.evaluation_interval,
                });
            }
        }
        self.alerts.len() > before
    }
}
