//! The list of arrival processes that a scenario can name.

use sim_core::SettingsError;

use super::{BuildContext, Bursty, Counts, Deterministic, Herd, Poisson, Settings, Times};

crate::plugin::open_strategies! {
    /// The arrival process of an open workload.
    pub enum Arrivals: Settings {
        /// Poisson arrivals at the workload's rate, as from independent users.
        Poisson(Poisson),
        /// Evenly spaced arrivals at the workload's rate, as from a load generator.
        Deterministic(Deterministic),
        /// Bursty arrivals: a Markov-modulated Poisson process with the workload's rate as its mean.
        Bursty(Bursty),
        /// Thundering herd: a burst of requests, as from cron jobs, a push notification or a cache expiry.
        Herd(Herd),
        /// Arrivals generated from recorded counts per interval, with a smooth rate between intervals.
        Counts(Counts),
        /// Replay of recorded arrival times, optionally with each request's recorded service time.
        Times(Times),
    }
}

/// The default is Poisson arrivals, which model independent users.
impl Default for Arrivals {
    fn default() -> Arrivals {
        Arrivals::Poisson(Poisson::default())
    }
}

impl Arrivals {
    /// Validates the settings together with the workload's rate, whose errors are reported under the field `rate`.
    pub fn validate(&self, context: &BuildContext) -> Result<(), SettingsError> {
        match (self.have_own_times(), &context.profile) {
            (true, None) => {}
            (true, Some(_)) => {
                return Err(SettingsError::at(
                    "rate",
                    format_args!("{} arrivals define their own times; remove this field", self.name()),
                ));
            }
            (false, None) => {
                return Err(SettingsError::at("rate", format_args!("required for {} arrivals", self.name())));
            }
            (false, Some(profile)) => profile.validate().map_err(|error| error.under("rate"))?,
        }
        (**self).validate(context)
    }
}
