//! Prompt and output lengths for language models, in tokens. A token is about four characters.
//!
//! Lengths are drawn from the request's own random number generator, so every replica sees the same length for a
//! request.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::dist::{Distribution, Recordings, Sampler};
use sim_core::{RequestRng, SettingsError, SimDuration};

use crate::support::refuse::refuse;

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

/// The length that stands for a token where a distribution is one of lengths.
const TOKEN: SimDuration = SimDuration::from_millis(1);

impl Tokens {
    /// Of a prompt, as people chatted in Azure in 2023.
    pub const PROMPT: Tokens = Tokens { mean: 1_155, cv: 0.96 };
    /// Of an answer there.
    pub const OUTPUT: Tokens = Tokens { mean: 211, cv: 0.77 };

    /// What is wrong with it.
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

/// The lengths of a workload's prompts and answers.
#[derive(Clone, Debug)]
pub struct Lengths {
    prompt: Sampler,
    output: Sampler,
}

/// Keeps the chance of how long a prompt and its answer are apart from all other chance of a request.
const TOKENS: u64 = 1 << 36;

impl Lengths {
    /// Prompts and answers that are so long.
    pub fn new(prompt: Tokens, output: Tokens) -> Lengths {
        Lengths { prompt: prompt.sampler(), output: output.sampler() }
    }

    /// Those of a request, the prompt first.
    pub(super) fn of(&self, request: RequestRng) -> (u32, u32) {
        let mut draws = request.branch(TOKENS);
        let mut count = |sampler: &Sampler| {
            let tokens = (sampler.draw(&mut draws).as_nanos() + TOKEN.as_nanos() / 2) / TOKEN.as_nanos();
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
