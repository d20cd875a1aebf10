//! Scripted errors: responses fail in a fixed sequence. "Fail twice, then succeed" tests whether retries work.
//!
//! Each target pod counts its own responses from the start of the injection, excluding probes. After the last entry,
//! the script either repeats or lets all responses pass.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;
use sim_core::sim::Cx;

use crate::chaos::{Disrupt, Hits, Impact, Injection, Properties, Settings};
use crate::requests::attribution::Kind;
use crate::service::Effect;
use crate::world::World;

/// The scripted result of one response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Answer {
    /// The response is an error.
    Fail,
    /// The response is unchanged.
    Pass,
}

/// Scripted errors: each target pod fails its responses in a fixed sequence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Script {
    /// Results of each pod's successive responses. At least one must be `Fail`.
    pub answers: Vec<Answer>,
    /// Whether the script repeats after its last entry. Default: false.
    #[serde(default)]
    pub repeat: bool,
}

impl Script {
    /// Whether the response with this number, counted from 0, fails.
    pub(crate) fn fails(&self, number: usize) -> bool {
        let number = if self.repeat { number % self.answers.len() } else { number };
        self.answers.get(number) == Some(&Answer::Fail)
    }
}

impl Settings for Script {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.answers.contains(&Answer::Fail) {
            true => Ok(()),
            false => Err(SettingsError::at("answers", format_args!("must contain at least one Fail"))),
        }
    }

    fn hits(&self) -> Hits {
        Hits::Pods
    }

    fn properties(&self) -> Properties {
        Properties {
            fails_responses: true,
            extends_to_new_pods: true,
            ..Properties::causing(&[Impact::Failures(Kind::Error, 1.0)])
        }
    }
}

impl Disrupt for Script {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Script(self.clone(), 0));
    }
}
