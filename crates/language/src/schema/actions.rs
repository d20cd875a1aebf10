//! What a scenario file may say of people who act.

use std::collections::BTreeMap;

use models::chaos::people::OperatorAction;
use models::chaos::{Named, Schedule, Trigger};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Distribution, SimDuration};

use super::{Scenario, Target};
use crate::text::Source;

/// Something that people do.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Action {
    /// What it is called in results. Default what it does, and to what.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// What.
    #[serde(rename = "do")]
    pub deed: OperatorAction,
    /// Where, for what is done to nodes, pods or members. Default everywhere.
    #[serde(default)]
    pub target: Target,
    /// When there is a reason to.
    pub when: Schedule,
    /// How long people take from then on, to notice and to decide. Default no time.
    #[serde(default = "at_once")]
    pub takes: Distribution,
    /// After how long it is taken back. Default never.
    pub lasts: Option<SimDuration>,
    /// What ends it before that, if it happens; what is so already when people are ready keeps them from it. Default nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Trigger>,
}

fn at_once() -> Distribution {
    Distribution::Constant(SimDuration::ZERO)
}

impl Action {
    /// Changes worth trying: what people do is theirs to say, but they may be quicker.
    pub(super) fn levers(&self) -> Vec<CandidateChange> {
        let is_quick = matches!(self.takes, Distribution::Constant(takes) if takes <= SimDuration::from_secs(60));
        (!is_quick).then(|| CandidateChange::new("takes", "1min", "people who need 1min")).into_iter().collect()
    }

    /// What it is called: "Scale shop to 1000", unless it has a name of its own.
    pub(super) fn title(&self) -> String {
        let title = || {
            let what = self.deed.words().or_else(|| self.target.words()).unwrap_or_default();
            format!("{} {what}", self.deed.name()).trim_end().to_owned()
        };
        self.name.clone().unwrap_or_else(title)
    }
}

impl Scenario {
    /// It with other settings, each written `path=value` as on the command line.
    ///
    /// # Errors
    ///
    /// What is wrong with the first that leads nowhere, or with what comes of them all.
    fn with(&self, values: &[String]) -> Result<Scenario, String> {
        let source = values.iter().try_fold(Source::new("settings", self.written()), |source, value| source.set(value));
        match source.map(|source| Scenario::from_source(&source)) {
            Ok(Ok(scenario)) => Ok(scenario),
            Ok(Err(error)) | Err(error) => Err(error.message),
        }
    }

    /// What it becomes when people change settings, by the values that they give.
    pub(crate) fn changed(&self) -> BTreeMap<Vec<String>, Result<Scenario, String>> {
        let sets = self.strikes().filter_map(|strike| match strike.what.names() {
            Named::Values(set) => Some(set),
            _ => None,
        });
        sets.map(|set| (set.values.clone(), self.with(&set.values))).collect()
    }
}
