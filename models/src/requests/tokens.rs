//! Prompt and output lengths for language models, in tokens. A token is about four characters.
//!
//! Lengths are drawn from the request's own random number generator, so every replica sees the same length for a
//! request.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::{Distribution, Recordings, Sampler};
use sim_core::{RequestRng, SettingsError, SimDuration};

/// A log-normal distribution of token counts.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Tokens {
    /// Mean number of tokens.
    pub mean: u32,
    /// Coefficient of variation (standard deviation divided by mean), from 0 to 100. Default: 0, a constant length.
    #[serde(default)]
    pub cv: f64,
}

/// The duration that represents one token, so that a duration sampler can sample token counts.
const TOKEN: SimDuration = SimDuration::from_millis(1);

impl Tokens {
    /// The prompt lengths of Azure's 2023 conversation trace.
    pub const PROMPT: Tokens = Tokens { mean: 1_155, cv: 0.96 };
    /// The output lengths of Azure's 2023 conversation trace.
    pub const OUTPUT: Tokens = Tokens { mean: 211, cv: 0.77 };

    /// Returns an error if the settings are invalid.
    pub fn validate(self) -> Result<(), SettingsError> {
        refuse!(self.mean == 0, "mean", "must be at least 1");
        refuse!(!(0.0..=100.0).contains(&self.cv), "cv", "must be from 0 to 100, found {}", self.cv);
        Ok(())
    }

    /// Calls [`validate`](Self::validate) and returns its error as text.
    #[inline]
    pub fn check(self) -> Result<(), String> {
        self.validate().map_err(String::from)
    }

    fn sampler(self) -> Sampler {
        let distribution = Distribution::LogNormal { mean: TOKEN * u64::from(self.mean), cv: self.cv };
        distribution.sampler(&Recordings::default())
    }
}

/// The prompt and output lengths of a workload.
#[derive(Clone, Debug)]
pub struct Lengths {
    prompt: Sampler,
    output: Sampler,
}

/// Separates the random stream for token counts from the request's other streams.
const TOKENS: u64 = 1 << 36;

impl Lengths {
    /// Creates samplers for the given prompt and output distributions.
    pub fn new(prompt: Tokens, output: Tokens) -> Lengths {
        Lengths { prompt: prompt.sampler(), output: output.sampler() }
    }

    /// Samples the prompt and output lengths of a request.
    pub(super) fn for_request(&self, request: RequestRng) -> (u32, u32) {
        let mut rng = request.branch(TOKENS);
        let mut count = |sampler: &Sampler| {
            let tokens = (sampler.draw(&mut rng).as_nanos() + TOKEN.as_nanos() / 2) / TOKEN.as_nanos();
            tokens.clamp(1, u64::from(u32::MAX / 2)) as u32
        };
        (count(&self.prompt), count(&self.output))
    }
}

impl Default for Lengths {
    fn default() -> Lengths {
        Lengths::new(Tokens::PROMPT, Tokens::OUTPUT)
    }
}
