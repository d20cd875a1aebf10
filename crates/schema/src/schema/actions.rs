//! Schema of `actions`: operator actions, such as scaling a service or changing settings during a run.

use std::collections::BTreeMap;

use models::chaos::operator::OperatorAction;
use models::chaos::{Named, Schedule, Trigger};
use models::gitops::ChangeRoute;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Distribution, SimDuration};

use super::{Scenario, Target};
use crate::text::{Path, Segment};

/// An operator action: a manual intervention during the run, such as scaling a service or changing a setting.
///
/// Limitations: operators make no mistakes. Write a partial or misdirected action as a separate action.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Action {
    /// Name of the action in results. If omitted, the name is built from the action and its target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The action to perform.
    #[serde(rename = "do")]
    pub deed: OperatorAction,
    /// The nodes, pods or consensus group members that the action applies to. If omitted, it applies to all of them.
    #[serde(default)]
    pub target: Target,
    /// The time or event that prompts the action, such as an alert firing.
    pub when: Schedule,
    /// Operator response time: the delay between `when` and the action, for detection and decision. Default: 0s.
    #[serde(default = "at_once")]
    pub takes: Distribution,
    /// Time after which the action is reverted. If omitted, it is never reverted.
    pub lasts: Option<SimDuration>,
    /// Condition that reverts the action before `lasts` elapses. If the condition already holds when the operator is
    /// ready, the action is skipped. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Trigger>,
    /// How a `Scale`, `Set` or `Release` action changes a service that has `gitops`. Default: `Direct`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub via: Option<ChangeRoute>,
}

fn at_once() -> Distribution {
    Distribution::Constant(SimDuration::ZERO)
}

impl Action {
    /// Whether this is a change of load that recurs and ends, which an estimate of availability samples like a fault.
    pub fn is_surge(&self) -> bool {
        matches!(self.deed, OperatorAction::Load(_)) && self.when.interval().is_some() && self.lasts.is_some()
    }

    /// Proposes a faster operator response time for `gameday advise` to try. It never proposes a different action.
    pub(super) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let is_quick = matches!(self.takes, Distribution::Constant(takes) if takes <= SimDuration::from_secs(60));
        (!is_quick)
            .then(|| CandidateChange::new("takes", "1min", "cut the operator response time to 1min"))
            .into_iter()
            .collect()
    }

    /// The action's `name`, or else a generated title such as "Scale shop to 1000".
    pub fn title(&self) -> String {
        let title = || {
            let what = self.deed.words().or_else(|| self.target.describe()).unwrap_or_default();
            format!("{} {what}", self.deed.name()).trim_end().to_owned()
        };
        self.name.clone().unwrap_or_else(title)
    }
}

impl Scenario {
    /// The services whose replica count, version or settings an action changes.
    pub fn services_changed_by(&self, action: &Action) -> Vec<String> {
        let of_value = |value: &String| match &Path::parse(value.split('=').next()?.trim()).ok()?.0[..] {
            [Segment::Key(section), Segment::Key(name), ..] if section == "services" => Some(name.clone()),
            _ => None,
        };
        let mut services: Vec<String> = match action.deed.names() {
            Named::Scaled(service, _) => vec![service.to_owned()],
            Named::Values(set) => set.values.iter().filter_map(of_value).collect(),
            Named::Release(name) => {
                let index = self.release_names().iter().position(|known| known == name);
                index.map(|index| self.releases[index].service.clone()).into_iter().collect()
            }
            _ => Vec::new(),
        };
        services.sort_unstable();
        services.dedup();
        services
    }

    /// The service with a GitOps controller that an action changes, if there is one.
    pub fn gitops_service_of(&self, action: &Action) -> Option<String> {
        let is_managed = |name: &String| self.services.get(name).is_some_and(|service| service.gitops.is_some());
        self.services_changed_by(action).into_iter().find(is_managed)
    }

    /// Applies each list of overrides that an action or fault sets, and returns the resulting scenarios keyed by that
    /// list.
    pub fn changed(&self) -> BTreeMap<Vec<String>, Result<Scenario, String>> {
        let sets = self.injections().filter_map(|injection| match injection.what.names() {
            Named::Values(set) => Some(set),
            _ => None,
        });
        sets.map(|set| (set.values.clone(), self.with(&set.values))).collect()
    }
}
