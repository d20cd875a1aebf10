//! The released method that returns a scenario in its released form.

use gameday_algorithms::released::to_released;
use language::Loaded;

use crate::Question;

impl Question {
    /// The scenario, with the default SLO if it has no checks.
    ///
    /// # Panics
    ///
    /// If the scenario has a type of fault, or another variant, that is newer than the types of `language`.
    pub fn loaded(&self) -> &Loaded {
        self.released.get_or_init(|| to_released(&self.loaded))
    }
}
