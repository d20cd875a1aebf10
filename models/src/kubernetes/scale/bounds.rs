//! The minimum and maximum replica counts, which every autoscaler applies last.

use sim_core::SettingsError;

use crate::support::refuse::refuse;

/// The least and the most replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The least.
    pub min: u32,
    /// The most.
    pub max: u32,
}

impl Bounds {
    /// The number within the bounds that is nearest to `replicas`.
    pub fn hold(self, replicas: u32) -> u32 {
        replicas.max(self.min).min(self.max)
    }

    /// Whether there can be such a number, and one that is not always zero.
    pub(crate) fn validate(self) -> Result<(), SettingsError> {
        let Bounds { min, max } = self;
        refuse!(max == 0, "max", "must be at least 1");
        refuse!(min > max, "max", "must be at least `min` ({min}), found {max}");
        Ok(())
    }
}

/// One replica at least, unless the file says otherwise.
pub(super) fn min_default() -> u32 {
    1
}
