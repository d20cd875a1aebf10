//! The setting that determined an autoscaler's decision. Root-cause analysis names it if there were too few replicas.

/// The rule that decided a replica count, and the setting behind that rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Constraint {
    /// How the setting acted.
    pub rule: Rule,
    /// The path of the setting within the autoscaler, such as `cooldown_out`.
    pub setting: &'static str,
}

/// The ways in which a setting decides a replica count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// The autoscaler wanted more replicas than its maximum.
    Maximum,
    /// It wanted more replicas than one step may add.
    StepLimit,
    /// It wanted more replicas, but had to wait.
    Cooldown,
    /// The load had risen, but its mean over a longer window had not.
    Averaging,
    /// Work was waiting at zero replicas, but the next poll was not due.
    Polling,
    /// Its metric was above the target, but within the tolerance.
    Tolerance,
    /// Its metric was above the target, and it asked for proportionally more replicas.
    Proportional,
    /// Its metric called for no more replicas.
    Target,
    /// It followed its schedule.
    Schedule,
    /// It removed replicas.
    ScaleIn,
    /// It had no metric.
    NoMetric,
}

impl Rule {
    /// This rule, as applied by `setting`.
    pub const fn of(self, setting: &'static str) -> Constraint {
        Constraint { rule: self, setting }
    }
}
