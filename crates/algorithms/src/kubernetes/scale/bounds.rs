//! The minimum and maximum replica counts, which every autoscaler applies last.

use sim_core::SettingsError;

use crate::support::validation::refuse;

/// The minimum and maximum replica counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The minimum replica count.
    pub min: u32,
    /// The maximum replica count.
    pub max: u32,
}

impl Bounds {
    /// Clamps `replicas` to the bounds.
    pub fn hold(self, replicas: u32) -> u32 {
        replicas.max(self.min).min(self.max)
    }

    /// Checks that `max` is at least 1 and at least `min`.
    pub(crate) fn validate(self) -> Result<(), SettingsError> {
        let Bounds { min, max } = self;
        refuse!(max == 0, "max", "must be at least 1");
        refuse!(min > max, "max", "must be at least `min` ({min}), found {max}");
        Ok(())
    }
}

/// The default minimum replica count.
pub(super) fn min_default() -> u32 {
    1
}
