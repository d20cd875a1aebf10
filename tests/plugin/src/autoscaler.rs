use gameday::models::scale::{Decision, Limits, Need, Reading, Reason, Scale, ScaleSurroundings, Settings, Signal};
use gameday::sim_core::{SimDuration, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const PERIOD: SimDuration = SimDuration::from_secs(15);

/// Runs one replica for each share of the request rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ByRate {
    /// The requests per second of one replica.
    per_replica: u32,
    /// The maximum replica count.
    max: u32,
}

impl Settings for ByRate {
    fn check(&self) -> Result<(), String> {
        match (self.per_replica, self.max) {
            (0, _) => Err("per_replica: must be at least 1".to_owned()),
            (_, 0) => Err("max: must be at least 1".to_owned()),
            _ => Ok(()),
        }
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: 1, max: self.max, period: ("", PERIOD) })
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        // An empty name means the scaled service.
        vec![(String::new(), Need::Signal(Signal::Rate(String::new())))]
    }

    fn build(&self, _: &ScaleSurroundings) -> Box<dyn Scale> {
        Box::new(self.clone())
    }
}

impl Scale for ByRate {
    fn decide(&mut self, _: Time, reading: &Reading<'_>) -> Decision {
        // Signals are in thousandths.
        let needed =
            reading.signals[0].map_or(reading.desired, |rate| ((rate / 1000) as u32).div_ceil(self.per_replica));
        Decision::new(needed.clamp(1, self.max), Reason::PresentLoad)
    }

    fn period(&self) -> SimDuration {
        PERIOD
    }
}
