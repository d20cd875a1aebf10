//! Prometheus rules.

use serde::Serialize;

use crate::value_origin::Origin;

/// Rules that the scenario contains as text, because they have no file of their own.
#[derive(Clone, Debug)]
pub(crate) struct EmbeddedRules {
    /// The rules, in the format of a Prometheus rule file.
    pub(crate) text: String,
    pub(crate) origin: Origin,
}

/// Rules that are evaluated together.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RuleGroup {
    /// The name of the group.
    pub name: String,
    /// The evaluation interval, if the group sets one.
    pub interval_seconds: Option<f64>,
    /// The group's rules, in order.
    pub rules: Vec<Rule>,
}

/// An alerting or recording rule.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Rule {
    /// The alert's name.
    pub alert: Option<String>,
    /// The name of the recorded metric.
    pub record: Option<String>,
    /// How long the condition must hold before the alert fires.
    pub for_seconds: f64,
    /// The `severity` label.
    pub severity: Option<String>,
    /// The metrics that the rule's query uses.
    pub metrics: Vec<String>,
    /// The functions and aggregations that the rule's query uses.
    pub functions: Vec<String>,
}
