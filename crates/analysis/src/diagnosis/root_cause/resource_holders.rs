//! Names the service that holds a shared resource which others lack: a server's connections, or room on the nodes.

use std::ops::Range;

use gameday_engine::measure::Measure;
use gameday_engine::topology::Topology;
use gameday_loader::layout::{Caller, Layout};
use models::cluster::ReplicaSetId;
use models::component::ComponentId;
use models::requests::attribution::Part;
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::Evidence;

use super::chain::Chain;
use super::{Analysis, REPLICA_PRESENT, name, ranked};
use crate::incidents::component_signals::Readings;
use sim_core::stats::mean;

/// The kind of the cause that names the service whose pods preempt others.
pub(crate) const PREEMPTION: CauseKind = CauseKind::Preemption;
/// The usual replica count of a holder is its lowest in this many seconds before a period.
const LOOKBACK: f64 = 300.0;
/// The evidence lists at most this many pools.
const POOLS_MAX: usize = 3;

/// The pools that have connections to `server` during `steps`, each with its mean number. The largest comes first.
fn pools_of(
    layout: &Layout<'_>,
    measure: &Measure,
    server: ServiceId,
    steps: &Range<usize>,
) -> Vec<(ComponentId, f64)> {
    let server = layout.caller(Caller::Service(server));
    let components = (0..).map(ComponentId).zip(layout.scenario.components.values());
    let pools = components.filter(|(_, pool)| pool.connects_to() == Some(server));
    let open = |id| mean(Readings { measure, id }.series(&["active", "idle"])[steps.clone()].iter().copied());
    ranked(pools.map(|(id, _)| (id, open(id))))
}

/// The number of running replicas of a service before `steps` and at their peak in `steps`, if it rose.
fn replica_rise(measure: &Measure, id: ServiceId, steps: &Range<usize>) -> Option<(f64, f64)> {
    let [.., running] = &measure.services[usize::from(id.0)].gauges;
    let (earlier, later) = running.steps.split_at_checked(steps.start)?;
    let onset = earlier.last()?.0;
    let recent = earlier.iter().rev().take_while(|(end, _)| onset.since(*end).as_secs_f64() <= LOOKBACK);
    let before = recent.map(|(_, count)| *count).fold(f64::INFINITY, f64::min);
    let peak = later.iter().take(steps.len()).map(|(_, count)| *count).fold(0.0, f64::max);
    (peak >= before + REPLICA_PRESENT).then_some((before, peak))
}

/// The services that hold pooled connections to `server` during `steps`, and run more replicas than before.
pub(crate) fn grown_connection_holders(
    (layout, topology, measure): (&Layout<'_>, &Topology, &Measure),
    server: ServiceId,
    steps: &Range<usize>,
) -> Vec<ServiceId> {
    let holders = pools_of(layout, measure, server, steps).into_iter().flat_map(|(pool, _)| topology.users_of(pool));
    holders.copied().filter(|id| replica_rise(measure, *id, steps).is_some()).collect()
}

impl Analysis<'_> {
    /// Names the services whose pools hold the connections of `server`, and says which have more replicas than before.
    pub(super) fn connection_holders(&self, server: ServiceId) -> Vec<Evidence> {
        let mut evidence = Vec::new();
        for (pool, open) in pools_of(self.layout, self.measure, server, &self.during).into_iter().take(POOLS_MAX) {
            let users = self.topology.users_of(pool);
            let names: Vec<&str> = users.iter().map(|id| name(self.layout, Part::Service(*id))).collect();
            let pool = name(self.layout, Part::Component(pool));
            evidence.push(Evidence::Seen(format!("{open:.0} are held by {} ({pool})", names.join(", "))));
            for (id, holder) in users.iter().zip(names) {
                evidence.extend(replica_rise(self.measure, *id, &self.during).map(|(before, peak)| {
                    Evidence::Seen(format!("{holder} runs {peak:.0} pods instead of {before:.0}"))
                }));
            }
        }
        evidence
    }

    /// Extends `chain` if an autoscaler has added pods whose pools together exceed the connection limit of `server`. The
    /// autoscaler should have absorbed the load, so the load is not the root cause.
    pub(super) fn explain_multiplied_pools(&self, chain: &mut Chain, server: ServiceId) -> bool {
        let Some(limit) = self.service(server).connections else { return false };
        let multiplied = |(id, _): (ComponentId, f64)| {
            let properties = self.properties_of(id);
            let pool = properties.client_connections().and(properties.holders)?;
            let mut scaled = self.topology.users_of(id).iter().filter(|_| !pool.is_shared);
            let user = *scaled.find(|user| self.layout.scenario.is_scaled(self.service(**user)))?;
            let (before, peak) = replica_rise(self.measure, user, &self.during)?;
            let at = Part::Service(user);
            let claim = format!("the autoscaler of {} multiplies its connection pool", name(self.layout, at));
            let sum = format!("{peak:.0} pods with {} connections each exceed the limit of {limit}", pool.size);
            let exceeds = |pods: f64| pods * pool.size as f64 > f64::from(limit);
            (exceeds(peak) && !exceeds(before))
                .then(|| (self.finding(CauseKind::PoolSize, at, claim, vec![Evidence::Seen(sum)]), at))
        };
        let found = pools_of(self.layout, self.measure, server, &self.during).into_iter().find_map(multiplied);
        found.is_some_and(|(cause, at)| chain.push(cause, at))
    }

    /// Extends `chain` with the service whose pods preempted most pods of `victim`, from sampling interval `first` on.
    pub(super) fn explain_preemption(&self, chain: &mut Chain, victim: ServiceId, first: usize) {
        let service = |id: ReplicaSetId| self.layout.pods[usize::from(id.0)].service;
        let within = self.time(first) - LOOKBACK..=self.time(self.during.end);
        let all = self.measure.cluster.preemptions.iter();
        let own = all.filter(|found| service(found.victim) == victim && within.contains(&found.at.as_secs_f64()));
        let Some(&(by, _)) = ranked(own.map(|found| (service(found.by), 1.0))).first() else { return };
        let at = Part::Service(by);
        let [holder, victim] = [at, Part::Service(victim)].map(|part| name(self.layout, part));
        let claim = format!("pods of {holder} have a higher priority and take the place of {victim} on the nodes");
        chain.push(self.finding(PREEMPTION, at, claim, Vec::new()), at);
    }
}
