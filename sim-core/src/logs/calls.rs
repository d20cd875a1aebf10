//! The logs of requests: who calls whom, what failed first, and how healthy each part was.

/// The calls from one caller to one service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CallEdge {
    /// The kind of subject, as in a metric: "workload", "service" or "component".
    pub caller_kind: &'static str,
    pub caller: String,
    pub callee: String,
    pub calls_per_s: Option<f64>,
    /// `None` if no call ended.
    pub failed_pct: Option<f64>,
}

/// A service, and a component that it uses.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ComponentUse {
    pub service: String,
    pub component: String,
    /// Its name in a scenario, such as "Cache".
    pub component_type: &'static str,
}

/// What became of the users who reached one step of a journey.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FunnelStep {
    pub workload: String,
    pub step: String,
    pub reached: u64,
    pub left: u64,
    pub failed: u64,
    pub gave_up: u64,
    pub stuck: u64,
    pub value_lost: f64,
}

/// The failed and slow requests that have the same first cause.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FirstCause {
    pub cause: &'static str,
    pub at: String,
    pub caller: String,
    pub workload: String,
    pub failed: u64,
    pub late: u64,
    pub from_s: f64,
    pub to_s: f64,
}

/// The health of a part of the system, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    Up,
    Degraded,
    Down,
}

impl Health {
    pub const ALL: [Health; 3] = [Health::Up, Health::Degraded, Health::Down];

    /// The name in the result files.
    pub const fn label(self) -> &'static str {
        match self {
            Health::Up => "up",
            Health::Degraded => "degraded",
            Health::Down => "down",
        }
    }
}

/// A period in which a part of the system stayed in one state.
#[derive(Clone, Debug, PartialEq)]
pub struct HealthPeriod {
    /// The kind of subject, as in a metric.
    pub kind: &'static str,
    pub subject: String,
    pub state: Health,
    pub from_s: f64,
    pub to_s: f64,
    /// What was observed in the worst sampling interval.
    pub evidence: String,
}
