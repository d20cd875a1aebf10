//! Operator action that changes settings at run time without restarts, as a configuration service does.
//!
//! A staged change reaches a growing percentage of replicas and client calls. Replicas and request keys are reached in
//! a fixed order, so once one has the new settings, it keeps them in later stages.
//!
//! Requests in flight are exempt from new limits, and complete under the policies that admitted them. A changed policy
//! loses its state, and a changed autoscaler restarts from the current replica count. If several actions change one
//! setting, the latest applies, and reverting it restores the previous one.

use std::collections::BTreeMap;

use gameday_algorithms::balance::Balance;
use gameday_algorithms::ids::{CallId, ReplicaId, ReplicaSetId, ServiceId, SiteId};
use gameday_algorithms::outcome::{ErrorDetail, Outcome};
use gameday_algorithms::policy::{Admit, CallContext, CallState, FastPathHint, Policy, Report, Settle, Wake};
use gameday_algorithms::scale::Scale;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::sim::Cx;
use sim_core::{Draw, Ratio, RequestRng, SettingsError, SimDuration, Time};

use super::Act;
use crate::chaos::{Build, BuildContext, Disrupt, Hits, Impact, Injection, Named, Properties, Settings};
use crate::cluster::Source;
use crate::service::Shedding;
use crate::world::World;

/// Configuration push: changes settings at run time, everywhere at once or in stages.
///
/// Limitations: after a change of `workers`, the metrics `utilisation` and `cpu` still refer to the number in the file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Set {
    /// The new values, each written `path=value` as on the command line, such as "services.shop.queue=20".
    pub values: Vec<String>,
    /// Increasing percentages of replicas or clients that have the change at each stage. A final stage of 100% is
    /// implied. Default: all at once.
    #[serde(default)]
    pub stages: Vec<Ratio>,
    /// Interval between stages. Default: 1min.
    #[serde(default = "minute")]
    pub every: SimDuration,
}

fn minute() -> SimDuration {
    SimDuration::from_secs(60)
}

/// A setting that can change at run time, with its new value.
#[derive(Clone)]
pub enum Change {
    /// The number of workers per replica of a service, or `None` for no limit.
    Workers(ServiceId, Option<u32>),
    /// The queue capacity per replica of a service.
    Queue(ServiceId, u32),
    /// The load shedding policy of a service.
    Shedding(ServiceId, Option<Shedding>),
    /// The balancer of a service. A custom balancer must implement [`Balance::duplicate`].
    Balancer(ServiceId, Box<dyn Balance>),
    /// The autoscaler of a replica set and its metric sources, or `None` to remove it.
    Autoscaler(ReplicaSetId, Option<(Box<dyn Scale>, Vec<Source>)>),
    /// A call site's policy, indexed from the outermost. The new policy must be of the same kind.
    Policy(SiteId, usize, Box<dyn Policy>),
}

impl Change {
    /// A key that identifies the setting, regardless of its value.
    fn setting(&self) -> (u8, u16, usize) {
        match self {
            Change::Workers(service, _) => (0, service.0, 0),
            Change::Queue(service, _) => (1, service.0, 0),
            Change::Balancer(service, _) => (2, service.0, 0),
            Change::Autoscaler(replica_set, _) => (3, replica_set.0, 0),
            Change::Policy(site, index, _) => (4, site.0, *index),
            Change::Shedding(service, _) => (5, service.0, 0),
        }
    }
}

/// The changes that each [`Set`] action makes, keyed by the action's `values`. Each change is a pair: the new value,
/// and the original value from the scenario.
pub type Changes = BTreeMap<Vec<String>, Vec<[Change; 2]>>;

#[derive(Clone)]
struct Push {
    changes: Vec<[Change; 2]>,
    stages: Vec<f64>,
    every: SimDuration,
    /// The number of stages applied so far.
    stage: usize,
}

impl Settings for Set {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.values.is_empty(), "values", "must have at least one value");
        let mut before = Ratio::ZERO;
        for (index, stage) in self.stages.iter().enumerate() {
            refuse!(*stage <= before, &format!("stages[{index}]"), "must be greater than {before}, found {stage}");
            refuse!(
                *stage >= Ratio::ONE,
                &format!("stages[{index}]"),
                "must be less than 100%; the final stage of 100% is implied"
            );
            before = *stage;
        }
        refuse!(
            !self.stages.is_empty() && self.every == SimDuration::ZERO,
            "every",
            "must be longer than 0s when `stages` is set"
        );
        Ok(())
    }

    fn hits(&self) -> Hits {
        Hits::Named
    }

    fn names(&self) -> Named<'_> {
        Named::Values(self)
    }

    fn properties(&self) -> Properties {
        Properties { is_response: true, ..Properties::causing(&[Impact::Other]) }
    }
}

impl Act for Set {
    fn words(&self) -> Option<String> {
        Some(self.values.join(" "))
    }
}

impl Build<dyn Disrupt> for Set {
    fn build(&self, names: &BuildContext) -> Box<dyn Disrupt> {
        let changes = names.changes[&self.values].clone();
        let stages = self.stages.iter().map(|share| share.fraction()).collect();
        Box::new(Push { changes, stages, every: self.every, stage: 0 })
    }
}

impl Disrupt for Push {
    fn inject(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        world.note_edit(injection.fault(), injection.id());
        let new = self.changes.iter().map(|[new, _]| (injection.id(), new.clone()));
        world.chaos.changes.extend(new);
        world.chaos.resized.extend(self.changes.iter().filter_map(|[new, _]| match new {
            Change::Workers(service, _) | Change::Queue(service, _) => Some(*service),
            Change::Shedding(..) | Change::Balancer(..) | Change::Autoscaler(..) | Change::Policy(..) => None,
        }));
        self.stage = 0;
        self.advance(world, cx, injection);
    }

    fn advance(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        let share = self.stages.get(self.stage).copied();
        self.stage += 1;
        self.changes
            .iter()
            .for_each(|[new, _]| world.apply_setting_change(cx, new, share.unwrap_or(1.0), self.stage > 1));
        if share.is_some() {
            injection.advance_after(cx, self.every);
        }
    }

    fn revert(&mut self, world: &mut World, cx: &mut Cx<'_, World>, injection: &Injection) {
        world.chaos.changes.retain(|(by, _)| *by != injection.id());
        for [new, before] in &self.changes {
            // If other active actions changed the same setting, the latest of them applies.
            let others = world.chaos.changes.iter().rev();
            let other = others.map(|(_, change)| change).find(|change| change.setting() == new.setting()).cloned();
            world.apply_setting_change(cx, other.as_ref().unwrap_or(before), 1.0, false);
        }
    }
}

impl World {
    /// Applies a change to the fraction `share` of the affected replicas or callers.
    fn apply_setting_change(&mut self, cx: &mut Cx<'_, World>, change: &Change, share: f64, is_next_stage: bool) {
        match change {
            Change::Workers(service, workers) => {
                if share == 1.0 {
                    self.servers[*service].settings.workers = *workers;
                }
                for id in self.replicas_in_stage(*service, share) {
                    let replica = &mut self.servers[id];
                    replica.resize(*workers, replica.queue);
                    if !replica.is_paused() {
                        while self.start_next_queued(cx, id) {}
                    }
                }
            }
            Change::Queue(service, queue) => {
                if share == 1.0 {
                    self.servers[*service].settings.queue = *queue;
                }
                self.replicas_in_stage(*service, share).into_iter().for_each(|id| self.servers[id].queue = *queue);
            }
            Change::Shedding(service, shedding) => self.servers.shed(*service, *shedding),
            Change::Balancer(service, balancer) => {
                self.servers.exchange_balancer(cx.now, *service, balancer.clone());
            }
            Change::Autoscaler(id, scale) => self.exchange_autoscaler(cx, *id, scale.clone()),
            Change::Policy(site, index, new) => {
                let wrap = |first| Box::new(VersionedPolicy::new(first)) as Box<dyn Policy>;
                self.requests
                    .plan_mut()
                    .exchange_policy(*site, *index, wrap, |policy| policy.exchange(new.clone(), share, is_next_stage));
            }
        }
    }

    /// Returns the replicas of a service that have received a staged change at the stage that covers the fraction
    /// `share` of replicas.
    fn replicas_in_stage(&self, service: ServiceId, share: f64) -> Vec<ReplicaId> {
        let service = &self.servers[service];
        let replicas = service.all_replicas().zip(0..);
        let turn = replicas.filter(|(_, number)| rollout_rank(service.settings.identity ^ number) < share);
        turn.map(|(id, _)| id).collect()
    }
}

/// A fixed pseudo-random rank from 0 to 1, which decides the stage in which a replica or key gets a change.
fn rollout_rank(identity: u64) -> f64 {
    RequestRng::new(identity).unit()
}

/// A call policy and its successive replacements. The outcome of each call goes to the version that admitted the call.
///
/// During a staged change, each calling replica and each client (identified by its request key) switches to the new
/// version at its own stage. If the policy keeps state across calls, all clients switch at the last stage instead.
#[derive(Clone)]
struct VersionedPolicy {
    first: Box<dyn Policy>,
    /// The replacements by version number. Superseded versions are removed once they have no open calls.
    replacements: BTreeMap<u32, PolicyVersion>,
    /// The fraction of callers that use the newest version. The rest use the previous one.
    share: f64,
    /// The version that admitted each open call, unless it was the original.
    passed: BTreeMap<CallId, u32>,
    /// The sum of `Report::counts` over the policy versions that have been removed, so that the metrics still include
    /// them.
    counted: [u64; 2],
}

#[derive(Clone)]
struct PolicyVersion {
    policy: Box<dyn Policy>,
    /// The number of admitted calls that have not ended.
    open: u32,
}

impl VersionedPolicy {
    fn new(first: Box<dyn Policy>) -> VersionedPolicy {
        let others = BTreeMap::new();
        let passed = BTreeMap::new();
        VersionedPolicy { first, replacements: others, share: 1.0, passed, counted: [0; 2] }
    }

    fn get(&mut self, number: u32) -> &mut dyn Policy {
        match self.replacements.get_mut(&number) {
            Some(other) => &mut *other.policy,
            None => &mut *self.first,
        }
    }

    /// The numbers of the newest version and the previous one. The original policy is 0.
    fn latest(&self) -> [u32; 2] {
        let mut numbers = self.replacements.keys().rev().copied().chain([0, 0]);
        std::array::from_fn(|_| numbers.next().unwrap_or(0))
    }

    fn version_for(&self, call: &CallContext<'_>) -> u32 {
        let [newest, before] = self.latest();
        let remembers = self.replacements.get(&newest).is_some_and(|other| other.policy.habit() == FastPathHint::None);
        let rank = match call.caller {
            0 if remembers => 1.0,
            0 => rollout_rank(call.key),
            server => rollout_rank(server.into()),
        };
        if self.share == 1.0 || rank < self.share { newest } else { before }
    }

    /// Removes the versions that no longer admit calls and have none open.
    fn remove_unused(&mut self) {
        let [newest, before] = self.latest();
        let share = self.share;
        let counted = &mut self.counted;
        self.replacements.retain(|number, other| {
            let stays = *number == newest || (*number == before && share < 1.0) || other.open > 0;
            if let Some(report) = other.policy.report().filter(|_| !stays) {
                counted.iter_mut().zip(report.counts).for_each(|(sum, count)| *sum += count);
            }
            stays
        });
    }

    /// Passes a call's outcome to the policy version that admitted the call.
    fn settle_where_admitted(
        &mut self,
        now: Time,
        call: &mut CallContext<'_>,
        outcome: Outcome,
        detail: Option<ErrorDetail>,
    ) -> Settle {
        let number = self.passed.get(&call.id).copied().unwrap_or(0);
        let settled = gameday_algorithms::policy::settle(self.get(number), now, call, outcome, detail);
        // Stop tracking the call once the policy delivers its outcome. A cancelled call is finished whatever the policy
        // returns.
        if (outcome == Outcome::Cancelled || matches!(settled, Settle::Deliver(_)))
            && self.passed.remove(&call.id).is_some()
            && let Some(other) = self.replacements.get_mut(&number)
        {
            other.open -= 1;
            if other.open == 0 && number != self.latest()[0] {
                self.remove_unused();
            }
        }
        settled
    }
}

impl Policy for VersionedPolicy {
    fn exchange(&mut self, new: Box<dyn Policy>, share: f64, is_next_stage: bool) -> bool {
        if !is_next_stage {
            let number = self.latest()[0] + 1;
            self.replacements.insert(number, PolicyVersion { policy: new, open: 0 });
        }
        self.share = share;
        self.remove_unused();
        true
    }

    fn admit(&mut self, now: Time, call: &mut CallContext<'_>) -> Admit {
        let number = self.version_for(call);
        let admitted = self.get(number).admit(now, call);
        if let Some(other) = self.replacements.get_mut(&number)
            && !matches!(admitted, Admit::Reject(_))
        {
            other.open += 1;
            self.passed.insert(call.id, number);
        }
        admitted
    }

    fn settle(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        self.settle_where_admitted(now, call, outcome, None)
    }

    fn settle_error(&mut self, now: Time, call: &mut CallContext<'_>, outcome: Outcome, detail: ErrorDetail) -> Settle {
        self.settle_where_admitted(now, call, outcome, Some(detail))
    }

    fn wake(&mut self, now: Time, call: &mut CallContext<'_>) -> Wake {
        let number = self.passed.get(&call.id).copied().unwrap_or(0);
        self.get(number).wake(now, call)
    }

    fn report(&self) -> Option<Report> {
        let [newest, before] = self.latest();
        let all =
            std::iter::once((0, &self.first)).chain(self.replacements.iter().map(|(at, other)| (*at, &other.policy)));
        let mut sum = Report { counts: self.counted, levels: [0; 2] };
        for (number, policy) in all {
            let report = policy.report()?;
            sum = sum
                + if number == newest || (number == before && self.share < 1.0) {
                    report
                } else {
                    Report { levels: [0; 2], ..report }
                };
        }
        Some(sum)
    }

    fn deadline_before(&self, memo: &CallState) -> Option<Time> {
        self.first.deadline_before(memo)
    }
}
