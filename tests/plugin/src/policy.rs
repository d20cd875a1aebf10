use gameday::models::outcome::Outcome;
use gameday::models::policy::{Admit, CallContext, Policy, Settings, Settle, To};
use gameday::sim_core::{SimDuration, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Retries a failed call once, at another replica.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RetryOnce {
    /// The delay before the retry.
    after: SimDuration,
}

impl Settings for RetryOnce {
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    fn attempts_max(&self) -> u32 {
        2
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(self.clone())
    }
}

impl Policy for RetryOnce {
    fn admit(&mut self, _: Time, _: &mut CallContext<'_>) -> Admit {
        Admit::Pass
    }

    fn settle(&mut self, _: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        call.memo.count += 1;
        if outcome.is_failure() && call.memo.count == 1 {
            Settle::Retry { after: self.after, to: To::Another, is_told: false }
        } else {
            Settle::Deliver(outcome)
        }
    }
}
