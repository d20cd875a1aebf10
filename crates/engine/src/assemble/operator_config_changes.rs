//! Builds the configuration changes that operator actions apply during a run.

use gameday_loader::layout::each_call;
use gameday_loader::schema::{InjectionSpec, Scenario};
use models::chaos::Named;
use models::chaos::operator::{Change, Changes};
use models::policy::CallPolicy;
use models::requests::plan::SiteId;
use models::service::ServiceId;
use sim_core::SimDuration;

use super::Assembly;

impl Assembly<'_> {
    /// For each action that sets configuration values, builds the runtime changes that apply those values and the
    /// changes that revert them.
    pub(super) fn changes(&self, distances: &[Vec<SimDuration>]) -> Changes {
        let change = |spec: InjectionSpec<'_>| {
            let Named::Values(set) = spec.what.names() else { return None };
            let after = self.inputs.changed(&set.values).expect("new values have been checked");
            let new = self.between(self.scenario, after, distances);
            let old = self.between(after, self.scenario, distances);
            Some((set.values.clone(), new.into_iter().zip(old).map(|(new, old)| [new, old]).collect()))
        };
        self.scenario.injections().filter_map(change).collect()
    }

    /// The changes that turn a running system configured as `before` into one configured as `after`.
    fn between(&self, before: &Scenario, after: &Scenario, distances: &[Vec<SimDuration>]) -> Vec<Change> {
        let mut changes = Vec::new();
        for (index, (old, new)) in before.services.values().zip(after.services.values()).enumerate() {
            let service = ServiceId(index as u16);
            if old.workers != new.workers {
                changes.push(Change::Workers(service, new.workers));
            }
            if old.queue != new.queue {
                changes.push(Change::Queue(service, new.queue));
            }
            if old.shedding != new.shedding {
                changes.push(Change::Shedding(service, new.shedding));
            }
            if old.balancer != new.balancer {
                changes.push(Change::Balancer(service, self.balancer(service, new, distances)));
            }
            if old.autoscaler != new.autoscaler {
                let groups = new.all_groups().into_iter().zip(self.layout.pods_of(service));
                changes.extend(groups.map(|(group, pods)| {
                    let autoscaler = group.autoscaler.as_ref().unwrap_or(&new.autoscaler);
                    Change::Autoscaler(pods, self.autoscaler(service, autoscaler))
                }));
            }
        }
        for (site, (old, new)) in policies(before).iter().zip(&policies(after)).enumerate() {
            let changed = old.iter().zip(new).enumerate().filter(|(_, (old, new))| old != new);
            changes
                .extend(changed.map(|(at, (_, new))| Change::Policy(SiteId(site as u16), at, new.for_all_callers())));
        }
        changes
    }
}

/// The policies of each call site.
fn policies(scenario: &Scenario) -> Vec<Vec<CallPolicy>> {
    let mut all = Vec::new();
    each_call(scenario, &mut |_, _, policies| all.push(policies.to_vec()));
    all
}
