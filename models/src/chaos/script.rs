//! Answers fail by script: "fail the first two, then succeed" is what shows whether retries work.
//!
//! Each victim counts its own answers from the beginning of the injection, those to probes not among them. After the last entry all
//! pass, or the script starts over.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{SettingsError, forward_check};

use super::{Disrupt, Hits, Injection, Settings};
use crate::service::Effect;
use crate::world::World;

/// What becomes of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Answer {
    /// It is an error.
    Fail,
    /// It is what it would be.
    Pass,
}

/// The answers of each victim, one after the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Script {
    /// What becomes of the first, the second, ...
    pub answers: Vec<Answer>,
    /// Whether it starts over after the last. Default false.
    #[serde(default)]
    pub repeat: bool,
}

impl Script {
    /// Whether the answer with this number, counted from 0, fails.
    pub(crate) fn fails(&self, number: usize) -> bool {
        let number = if self.repeat { number % self.answers.len() } else { number };
        self.answers.get(number) == Some(&Answer::Fail)
    }
}

impl Settings for Script {
    fn validate(&self) -> Result<(), SettingsError> {
        match self.answers.contains(&Answer::Fail) {
            true => Ok(()),
            false => Err(SettingsError::at("answers", format_args!("a script in which nothing fails breaks nothing"))),
        }
    }

    forward_check!();

    fn hits(&self) -> Hits {
        Hits::Pods
    }
}

impl Disrupt for Script {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.apply_effect(cx, injection, Effect::Script(self.clone(), 0));
    }
}
