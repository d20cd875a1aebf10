//! Times, quantities, random numbers and results.

pub use sim_core::{Draw, Ratio, RequestRng, SettingsError, SimDuration, Time};

/// The names of metrics.
pub mod metric {
    pub use sim_core::metric::{LATENCY_MEAN, LATENCY_P99, OK_SHARE};
}

/// A metric with its value and confidence interval.
pub mod metric_value {
    pub use sim_core::metric_value::{Better, Metric, MetricValue};
}

/// The results of a run.
pub mod results {
    pub use sim_core::results::{Check, Results, Verdict};
}

/// What counts towards a verdict besides the checks.
pub mod condition {
    pub use sim_core::condition::{Condition, ConditionKind};
}

/// The results of a sweep.
pub mod study {
    pub use sim_core::study::{Comparison, Estimate, Factor, Level, Point, StudyResults, Verdict, Winner};
}

/// The changes that a strategy offers to `gameday advise`.
pub mod strategy {
    pub use sim_core::strategy::CandidateChange;
}
