//! Runs a detector on each series of a query. An anomaly fires an alert that lasts for the cooldown.

use std::collections::BTreeMap;

use sim_core::{SimDuration, Time};

use super::{Detector, Watch};
use crate::memo::Memo;
use crate::promql::{EvaluationError, Query, QueryState, Settings};
use crate::rules::Alert;
use crate::series::{Identity, Store};

/// Anomaly detection on each series that a query returns.
#[derive(Clone, Debug)]
pub struct Anomalies {
    /// The name of the alerts.
    pub name: String,
    /// The query whose series are monitored.
    pub query: Query,
    /// The detection algorithm.
    pub by: Detector,
    /// An alert fires if a sample's distance from the baseline exceeds this multiple of the typical deviation, such as
    /// the standard deviation.
    pub threshold: f64,
    /// The cooldown after an alert, during which the same series cannot fire again.
    pub silence: SimDuration,
    state: QueryState,
    watches: Memo<Identity, Watch>,
    alerts: Vec<Alert>,
    last_error: Option<String>,
}

impl Anomalies {
    /// Creates untrained detectors for `query`.
    pub fn new(name: String, query: Query, by: Detector, threshold: f64, silence: SimDuration) -> Anomalies {
        let (state, watches, alerts, last_error) = Default::default();
        Anomalies { name, query, by, threshold, silence, state, watches, alerts, last_error }
    }

    /// All alerts so far, including resolved ones.
    pub fn alerts(&self) -> &[Alert] {
        &self.alerts
    }

    /// The error of the most recent evaluation that failed, if any.
    pub(crate) fn last_error(&self) -> Option<&str> {
        self.last_error.as_deref()
    }

    /// Evaluates the query and scores its samples. Returns whether a new alert fired. A failed evaluation is skipped.
    pub fn evaluate(&mut self, now: Time, store: &mut Store, settings: &Settings) -> bool {
        // Resolve the alerts whose cooldown has elapsed. Alerts end in the order in which they began, so go from newest
        // to oldest and stop at the first that has already ended.
        for alert in self.alerts.iter_mut().rev().take_while(|alert| alert.ended.is_none()) {
            if alert.firing_since.is_some_and(|since| since + self.silence <= now) {
                alert.ended = Some(now);
            }
        }
        let before = self.alerts.len();
        let is_within_limit = self.state.usage.check_alerts(before).map_err(EvaluationError::from);
        let elements = is_within_limit.and_then(|()| self.query.evaluate_with(store, settings, now, &mut self.state));
        for element in elements.unwrap_or_else(|error| {
            self.last_error = Some(error.to_string());
            Vec::new()
        }) {
            let new = || Watch::new(self.by.build(settings.evaluation_interval), self.threshold, self.silence);
            if self.watches.get_or(element.identity, new).alarms(now, element.value) {
                let mut labels = store.label_strings_of(element.identity);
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
