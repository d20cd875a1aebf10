//! The released arrival processes.

use sim_core::SettingsError;

use crate::traffic::{self, BuildContext, Settings};
use crate::{delegate_to_internal, released_default, released_family, spec};

released_family! {
    /// The arrival process of an open workload.
    Arrivals: Settings => spec::Arrivals {
        Poisson(traffic::Poisson),
        Deterministic(traffic::Deterministic),
        Bursty(traffic::Bursty),
        Herd(traffic::Herd),
        Counts(traffic::Counts),
        Times(traffic::Times),
    }
}

released_default!(Arrivals);

impl Arrivals {
    delegate_to_internal! {
        /// Validates the settings together with the workload's rate, whose errors are reported under the field `rate`.
        pub fn validate(&self, context: &BuildContext) -> Result<(), SettingsError>;
        /// Calls [`validate`](Self::validate) and returns its error as text.
        pub fn check(&self, context: &BuildContext) -> Result<(), String>;
    }
}
