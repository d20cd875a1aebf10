//! The outcome of each alerting rule in a run: whether it fired, stayed silent or could not be evaluated, and why.

/// The outcome of an alerting rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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
}
