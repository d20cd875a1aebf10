//! The outcome of each alerting rule in a run: whether it fired, stayed silent or could not be evaluated, and why.

use crate::results::{Results, Table};

const TABLE: &str = "alert_rules";
const COLUMNS: [&str; 7] = ["alert", "group", "severity", "outcome", "fired_s", "partial", "reason"];

/// The outcome of an alerting rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AlertOutcome {
    /// The alert fired.
    Fired,
    /// The alert fired, but not because of the faults: each of its firings also occurred in a run without them.
    FiredWithoutFault,
    /// The rule was evaluated and did not fire.
    Silent,
    /// The rule needs series or functions that are not simulated, or its evaluation failed.
    NotEvaluable,
    /// The rule alerts on the absence of a series that is not simulated.
    NotApplicable,
}

impl AlertOutcome {
    /// All outcomes, in the order in which reports list them.
    pub const ALL: &[AlertOutcome] = &[
        AlertOutcome::Fired,
        AlertOutcome::FiredWithoutFault,
        AlertOutcome::Silent,
        AlertOutcome::NotEvaluable,
        AlertOutcome::NotApplicable,
    ];

    /// The identifier in CSV and JSON, such as `not_evaluable`.
    pub const fn id(self) -> &'static str {
        match self {
            AlertOutcome::Fired => "fired",
            AlertOutcome::FiredWithoutFault => "fired_without_fault",
            AlertOutcome::Silent => "silent",
            AlertOutcome::NotEvaluable => "not_evaluable",
            AlertOutcome::NotApplicable => "not_applicable",
        }
    }
}

/// An alerting rule or anomaly detector, and its outcome in the first replication.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct AlertRule {
    /// The name of the alert. Several rules can share a name.
    pub alert: String,
    /// The name of the rule's group. Empty for an anomaly detector.
    pub group: String,
    /// The rule's `severity` label, or empty.
    pub severity: String,
    /// Whether the rule fired, stayed silent or could not be evaluated.
    pub outcome: AlertOutcome,
    /// The time at which the alert first fired, in simulated seconds. Firings that also occur in a run without the
    /// faults are ignored, unless they are the only ones.
    pub fired_s: Option<f64>,
    /// Whether only part of the rule could be evaluated. If so, the real alert might fire even if the simulated one did
    /// not.
    pub partial: bool,
    /// An explanation of the outcome. It may be empty.
    pub reason: String,
}

impl AlertRule {
    /// A rule with this name and outcome, and no details.
    pub fn new(alert: &str, outcome: AlertOutcome) -> AlertRule {
        let (group, severity, reason) = Default::default();
        AlertRule { alert: alert.to_owned(), group, severity, outcome, fired_s: None, partial: false, reason }
    }

    /// Converts `rules` to the results table that [`Results::alert_rules`] reads.
    pub fn table(rules: Vec<AlertRule>) -> Table {
        let row = |AlertRule { alert, group, severity, outcome, fired_s, partial, reason }| {
            let fired = fired_s.map_or_else(String::new, |seconds| seconds.to_string());
            vec![alert, group, severity, outcome.id().to_owned(), fired, partial.to_string(), reason]
        };
        Table::new(TABLE, &COLUMNS.join(","), rules.into_iter().map(row).collect())
    }
}

impl Results {
    /// Every alerting rule with its outcome, in the order of the rule files.
    pub fn alert_rules(&self) -> Vec<AlertRule> {
        let rule = |[alert, group, severity, outcome, fired, partial, reason]: [&str; 7]| {
            Some(AlertRule {
                group: group.to_owned(),
                severity: severity.to_owned(),
                fired_s: fired.parse().ok(),
                partial: partial == "true",
                reason: reason.to_owned(),
                ..AlertRule::new(alert, *AlertOutcome::ALL.iter().find(|known| known.id() == outcome)?)
            })
        };
        self.entries(TABLE, COLUMNS).into_iter().filter_map(rule).collect()
    }
}
