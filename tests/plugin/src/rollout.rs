use gameday::models::rollout::{Phase, Plan, RollOut, Settings, View};
use gameday::sim_core::{SimDuration, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A rollout strategy that starts all new pods at once, and stops one old pod for each new pod that becomes available.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AllAtOnce {}

impl Settings for AllAtOnce {
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    fn min_ready(&self) -> SimDuration {
        SimDuration::ZERO
    }

    fn routes(&self) -> bool {
        false
    }

    fn build(&self) -> Box<dyn RollOut> {
        Box::new(self.clone())
    }
}

impl RollOut for AllAtOnce {
    fn look(&mut self, _: Time, view: &View<'_>) -> Plan {
        let stable = view.replicas.saturating_sub(view.canary.available).min(view.stable.spec);
        let done = view.stable.pods == 0 && view.canary.available >= view.replicas;
        let phase = if done { Phase::Promoted } else { Phase::Progressing };
        Plan { stable, canary: view.replicas, older: vec![0; view.older.len()], phase, done, ..Plan::default() }
    }
}
