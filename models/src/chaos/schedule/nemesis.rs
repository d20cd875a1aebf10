//! The schedules that leave a fault to a [nemesis]: a script, a plug-in, or the nemesis of another fault.

use std::collections::BTreeMap;

use gameday_algorithms::nemesis::{self, Nemesis};
use gameday_algorithms::script::{Parameter, Role, Script, Slot};
use gameday_algorithms::scripted;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration};

use super::{Build, BuildContext, Recur, Settings, Times};
use crate::chaos::trigger::Trigger;

scripted! {
    /// A script that injects and lifts the fault, picks its victims and sets its strength.
    pub struct ScriptedSchedule {
        /// The time between evaluations, the first of which is at the start of the run. Default: 1s.
        #[serde(default = "period_default")]
        period: SimDuration,
        /// Metrics that the script can read, such as `{ "cpu": "web.cpu" }`. Each key is the name of a script variable.
        /// Default: none.
        #[serde(default)]
        metrics: BTreeMap<String, String>,
        /// Triggers on which the script also runs, such as `{ "elected": Elected("kv") }`. Each key is the name of a
        /// variable that is then true. Default: none.
        #[serde(default)]
        pub on: BTreeMap<String, Trigger>,
    }
}

fn period_default() -> SimDuration {
    SimDuration::from_secs(1)
}

impl ScriptedSchedule {
    /// Returns the schedule's script.
    pub fn script(&self) -> Script<'_> {
        let mut script = self.script_for(Role::Nemesis);
        script.signals = self.metrics.keys().chain(self.on.keys()).map(String::as_str).collect();
        script
    }
}

impl nemesis::Settings for ScriptedSchedule {
    fn validate(&self) -> Result<(), SettingsError> {
        self.script().validate()
    }

    fn period(&self) -> SimDuration {
        self.period
    }

    fn metrics(&self) -> Vec<String> {
        self.metrics.values().cloned().collect()
    }

    fn build(&self) -> Box<dyn Nemesis> {
        let script = self.script();
        script.program().nemesis(&script.signals).expect("the interpreter builds nemeses")
    }
}

// The settings of a nemesis as a schedule. A doc comment would replace their description in the reference.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
pub struct NemesisSchedule<S>(pub S);

impl<S: nemesis::Settings> Settings for NemesisSchedule<S> {
    fn validate(&self, _: SimDuration) -> Result<(), SettingsError> {
        refuse!(self.0.period() == SimDuration::ZERO, "period", "must be longer than 0s");
        self.0.validate()
    }

    fn nemesis(&self) -> Option<&dyn nemesis::Settings> {
        Some(&self.0)
    }
}

impl<S> Build<dyn Recur> for NemesisSchedule<S> {
    fn build(&self, _: &BuildContext) -> Box<dyn Recur> {
        Box::new(Times(Vec::new()))
    }
}

/// Injection by the script of the named fault, so that one script can combine several effects.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct By(pub String);

impl Settings for By {
    fn validate(&self, _: SimDuration) -> Result<(), SettingsError> {
        Ok(())
    }
}

impl Build<dyn Recur> for By {
    fn build(&self, _: &BuildContext) -> Box<dyn Recur> {
        Box::new(Times(Vec::new()))
    }
}
