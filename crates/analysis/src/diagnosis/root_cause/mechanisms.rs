//! Names the causes that the simulation records as a [`Mechanism`], because no metric of a request shows them.

use models::component::ComponentId;
use models::gitops::Drift;
use models::requests::attribution::{Kind, Mechanism, Part};
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::chain::Chain;
use super::{Analysis, name};

/// A mechanism counts from this many seconds before a period, because autoscalers read their metrics only so often.
const LOOKBACK: f64 = 30.0;

impl Analysis<'_> {
    /// The first result of `select` among the mechanisms that were at work in the analysed period.
    fn mechanism<T>(&self, select: impl Fn(Mechanism) -> Option<T>) -> Option<T> {
        let within = self.time(self.during.start) - LOOKBACK..=self.time(self.during.end);
        let mut all = self.measure.cluster.mechanisms.iter();
        all.find_map(|(own, times)| select(*own).filter(|_| times.iter().any(|at| within.contains(&at.as_secs_f64()))))
    }

    pub(super) fn was_at_work(&self, mechanism: Mechanism) -> bool {
        self.mechanism(|other| (other == mechanism).then_some(())).is_some()
    }

    /// Whether a mechanism was at work shortly before the analysed period, and not in it.
    pub(super) fn has_ceased(&self, mechanism: Mechanism) -> bool {
        let period = self.time(self.during.start)..=self.time(self.during.end);
        let own = self.measure.cluster.mechanisms.iter().filter(|(other, _)| **other == mechanism);
        let mut times = own.flat_map(|(_, times)| times);
        self.was_at_work(mechanism) && !times.any(|at| period.contains(&at.as_secs_f64()))
    }

    /// Extends `chain` if a database rejects writes to protect them, or reads that would be stale.
    pub(super) fn explain_refusals(&self, chain: &mut Chain, id: ComponentId) -> bool {
        let at = Part::Component(id);
        let database = name(self.layout, at);
        let (kind, claim, fact) = if self.was_at_work(Mechanism::FailedStaleRead(id)) {
            let claim = format!("reads of {database} fail on replicas that lack an acknowledged write");
            (CauseKind::ReplicaLag, claim, "a `fresh_read` fails if it is stale")
        } else if self.was_at_work(Mechanism::IsolatedPrimary(id)) {
            let claim = format!("a primary of {database} refuses writes, because it reaches too few other replicas");
            (CauseKind::IsolatedPrimary, claim, "a failover could lose those writes")
        } else {
            return false;
        };
        chain.push(self.finding(kind, at, claim, vec![Evidence::Seen(fact.to_owned())]), at)
    }

    /// Extends `chain` if the writes of a database wait for followers that are not there.
    pub(super) fn explain_missing_followers(&self, chain: &mut Chain, id: ComponentId) -> bool {
        let at = Part::Component(id);
        let claim =
            format!("writes to {} wait for `synchronous` followers, and too few are there", name(self.layout, at));
        self.was_at_work(Mechanism::NoSynchronousFollower(id))
            && chain.push(self.finding(CauseKind::NoSynchronousFollower, at, claim, Vec::new()), at)
    }

    /// Extends `chain` if the database on a service cannot fail over for lack of votes.
    pub(super) fn explain_no_majority(&self, chain: &mut Chain, host: ServiceId) -> bool {
        let database = self.mechanism(|mechanism| match mechanism {
            Mechanism::NoMajority(id) if self.users_of(id).contains(&host) => Some(Part::Component(id)),
            _ => None,
        });
        let Some(at) = database else { return false };

        let claim = format!("{} cannot fail over, because no majority is left to agree on it", name(self.layout, at));
        let voters = Evidence::Seen("the Sentinels vote, or the masters of a Redis Cluster".to_owned());
        chain.push(self.finding(CauseKind::NoMajority, at, claim, vec![voters]), at)
    }

    /// Extends `chain` if the queries of a database wait behind a migration.
    pub(super) fn explain_lock_queue(&self, chain: &mut Chain, id: ComponentId) -> bool {
        let holder = self.mechanism(|own| match own {
            Mechanism::LockQueue { database, holder } if database == id => Some(holder),
            _ => None,
        });
        let Some(holder) = holder else { return false };
        let at = Part::Component(id);
        let [database, holder] = [at, Part::Service(holder)].map(|part| name(self.layout, part));
        let claim = format!("a migration of {database} waits for a transaction of {holder}, and blocks later queries");
        chain.push(self.finding(CauseKind::LockQueue, at, claim, Vec::new()), at)
    }

    /// Extends `chain` if a database rejects writes because clients still send them to its former primary.
    pub(super) fn explain_former_primary(&self, chain: &mut Chain, id: ComponentId) -> bool {
        let at = Part::Component(id);
        let claim = format!("clients keep writing to the former primary of {}", name(self.layout, at));
        let evidence = vec![Evidence::Seen("it is read-only since the failover".to_owned())];
        self.was_at_work(Mechanism::FormerPrimary(id))
            && chain.push(self.finding(CauseKind::FormerPrimary, at, claim, evidence), at)
    }

    /// Extends `chain` if the clients of a store wait for a member that cannot respond, or for the network.
    pub(super) fn explain_store(&self, chain: &mut Chain, id: ComponentId) -> bool {
        let at = Part::Component(id);
        let store = name(self.layout, at);
        let cause = self.mechanism(|mechanism| match mechanism {
            Mechanism::SnapshotLoop(of) if of == id => {
                let claim = format!("a member of {store} needs one snapshot after another");
                let evidence =
                    "the leader compacts its log, except for `group.raft.trailing` entries, before each is restored";
                Some(self.finding(CauseKind::SnapshotLoop, at, claim, vec![Evidence::Seen(evidence.to_owned())]))
            }
            Mechanism::IsolatedMember(of) if of == id => {
                let claim = format!("clients keep using a member of {store} that is cut off from the leader");
                Some(self.finding(CauseKind::IsolatedMember, at, claim, Vec::new()))
            }
            Mechanism::PowerlessMember(of) if of == id => {
                let claim = format!("clients keep using a member of {store} whose machine is down");
                let evidence = Evidence::Seen("with `RoundRobin`, they have no keepalive".to_owned());
                Some(self.finding(CauseKind::DeadMember, at, claim, vec![evidence]))
            }
            Mechanism::PausedMember(of) if of == id => Some(self.finding(
                CauseKind::PausedMember,
                at,
                format!("clients keep using a paused member of {store}"),
                Vec::new(),
            )),
            _ => None,
        });

        let is_late = self.mechanism(|mechanism| (mechanism == Mechanism::LateMessages(id)).then_some(())).is_some();
        cause.is_some_and(|cause| chain.push(cause, at)) || is_late && self.extend_at(chain, Kind::Network, at)
    }

    /// Says that writes to a store were lost with its leader, and names the setting that would repeat them.
    pub(super) fn lost_writes(&self, id: ComponentId) -> Option<Evidence> {
        self.mechanism(|mechanism| (mechanism == Mechanism::LostWrite(id)).then_some(()))?;
        let text = "writes that are lost with the leader time out, because `retry_writes` is false";
        Some(Evidence::Seen(text.to_owned()))
    }

    /// Returns a cause if the autoscaler of a service does not see its load.
    pub(super) fn misled_autoscaler(&self, id: ServiceId) -> Option<Cause> {
        let at = Part::Service(id);
        let service = name(self.layout, at);
        self.mechanism(|own| match own {
            Mechanism::MissingMetric { scaled, source } if scaled == id => {
                let claim = format!("the autoscaler of {service} gets no metric from {}", name(self.layout, source));
                Some(self.finding(CauseKind::MissingMetric, source, claim, Vec::new()))
            }
            Mechanism::HiddenBacklog(scaled) if scaled == id => {
                let claim = format!("the autoscaler of {service} does not count the messages that its pods prefetch");
                Some(self.finding(CauseKind::HiddenBacklog, at, claim, Vec::new()))
            }
            _ => None,
        })
    }

    /// Extends `chain` if applying the manifest of a service undid its autoscaler's work just before the period.
    pub(super) fn explain_reset_replicas(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let onset = self.time(self.during.start);
        let reverts = self.measure.cluster.reverted.iter().filter(|own| own.service == id);
        let reset = reverts.filter(|own| (own.at.as_secs_f64() - onset).abs() <= LOOKBACK).find_map(|own| {
            let Drift::Replicas(live, in_git) = own.drift else { return None };
            (live > in_git).then(|| Evidence::Seen(format!("applying it scales from {live} pods to {in_git}")))
        });
        let at = Part::Service(id);
        let claim = format!("the manifest of {} sets `replicas` beside an autoscaler", name(self.layout, at));
        let reset = reset.filter(|_| self.layout.scenario.is_scaled(self.service(id)));
        reset.is_some_and(|seen| chain.push(self.finding(CauseKind::ReplicasReset, at, claim, vec![seen]), at))
    }

    /// Extends `chain` if the OOM kills of a service came from its node and not from its own limit.
    pub(super) fn explain_node_memory(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let by = self.mechanism(|own| match own {
            Mechanism::NodeOutOfMemory { victim, by } if victim == id => Some(Part::Service(by)),
            _ => None,
        });
        by.is_some_and(|at| {
            let claim =
                format!("{} fills the memory of its node before the kubelet can evict it", name(self.layout, at));
            chain.push(self.finding(CauseKind::NodeOutOfMemory, at, claim, Vec::new()), at)
        })
    }
}
