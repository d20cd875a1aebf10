//! A loaded scenario, and its conversion to and from the internal form.

use std::borrow::Cow;

use gameday_algorithms::released::{NewVariant, Released};
use gameday_spec::AsLoaded;

use crate::extensions::Extensions;
use crate::inputs::Inputs;
use crate::schema::Scenario;
use crate::text::{Code, Diagnostic, Diagnostics, Guess};

/// A validated scenario that is ready to run.
#[derive(Clone, Debug)]
pub struct Loaded {
    /// The scenario, with defaults filled in.
    pub scenario: Scenario,
    /// The data files that the scenario refers to.
    pub inputs: Inputs,
    /// The text of the scenario, composed and with overrides applied.
    pub text: String,
    /// The input values that are assumptions rather than measurements, marked `// guess` in the file.
    pub guesses: Vec<Guess>,
}

impl Loaded {
    /// Serialises the scenario to RON, including all defaults and its [`extensions`](crate::extensions).
    pub fn written(&self) -> String {
        self.to_internal().scenario.written()
    }

    /// A hash of everything that determines the result of a replication. Stored runs are named by it.
    #[doc(hidden)]
    pub fn identity(&self) -> u64 {
        self.to_internal().identity()
    }
}

impl Released for Loaded {
    type Internal = gameday_spec::Loaded;

    fn to_internal(&self) -> gameday_spec::Loaded {
        let (scenario, inputs) = internal_parts(&self.scenario, &self.inputs);
        gameday_spec::Loaded { scenario, inputs, text: self.text.clone(), guesses: self.guesses.clone() }
    }

    fn from_internal(internal: &gameday_spec::Loaded) -> Result<Loaded, NewVariant> {
        let (scenario, mut extensions) = Extensions::split(&internal.scenario)?;
        extensions.add_stated_defaults(&internal.scenario, &internal.text);
        let inputs = Inputs::from_parts(internal.inputs.clone(), extensions);
        Ok(Loaded { scenario, inputs, text: internal.text.clone(), guesses: internal.guesses.clone() })
    }
}

impl AsLoaded for Loaded {
    fn as_loaded(&self) -> Cow<'_, gameday_spec::Loaded> {
        Cow::Owned(self.to_internal())
    }
}

/// Converts `scenario`, with the extensions of `inputs`, and those inputs.
pub fn internal_parts(
    scenario: &Scenario,
    inputs: &Inputs,
) -> (gameday_spec::schema::Scenario, gameday_spec::inputs::Inputs) {
    (inputs.extensions.apply_to(scenario.to_internal()), inputs.to_internal())
}

/// Converts a value that was read from `file`.
///
/// # Errors
///
/// If it has a variant that is newer than its released type.
pub fn released_or_error<T: Released>(internal: &T::Internal, file: &str) -> Result<T, Diagnostics> {
    T::from_internal(internal).map_err(|error| new_variant(&error, file).into())
}

pub(crate) fn new_variant(error: &NewVariant, file: &str) -> Diagnostic {
    Diagnostic::new(Code::InvalidValue, file, error.to_string())
}
