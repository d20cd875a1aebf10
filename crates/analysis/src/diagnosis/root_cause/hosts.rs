//! Explains why a stream, a queue or a cache that runs on the pods of a service delays or rejects its clients.

use gameday_loader::layout::Caller;
use models::component::ComponentId;
use models::requests::attribution::{Held, Kind, Mechanism, Part};
use models::requests::plan::SiteId;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::chain::Chain;
use super::{Analysis, REPLICA_PRESENT, name};

impl Analysis<'_> {
    /// The call site by which a component's clients reach its `host`, if it has one.
    pub(super) fn host_site(&self, id: ComponentId) -> Option<SiteId> {
        self.layout.scenario.components[usize::from(id.0)].host_endpoint()?;
        self.sites(&|caller, _| caller == Caller::Component(id)).pop()
    }

    /// The state of a component's partitions that holds up records, if there is one.
    pub(super) fn partition_problem(&self, id: ComponentId) -> Option<Cause> {
        let at = Part::Component(id);
        let log = name(self.layout, at);

        let (kind, claim, fact) = if self.was_at_work(Mechanism::NoController(id)) {
            let claim = format!("the controllers of {log} have no majority");
            (CauseKind::NoController, claim, "the brokers are also the controllers, so no partition gets a new leader")
        } else if self.was_at_work(Mechanism::OfflinePartition(id)) {
            let claim = format!("partitions of {log} have no leader");
            (CauseKind::OfflinePartition, claim, "a leader must run, and have all committed records")
        } else if self.was_at_work(Mechanism::SilentBootstrapBroker(id)) {
            let claim = format!("new clients of {log} wait for a silent broker");
            (CauseKind::SilentBootstrapBroker, claim, "a client tries the next broker only after `bootstrap_timeout`")
        } else if self.was_at_work(Mechanism::SaturatedDisk(id)) {
            let claim = format!("the disks of the brokers of {log} are saturated");
            (CauseKind::SaturatedDisk, claim, "new records share `disk_rate` with the followers that catch up")
        } else if self.was_at_work(Mechanism::TooFewInSync(id)) {
            let claim = format!("partitions of {log} have too few replicas in sync");
            (CauseKind::TooFewInSyncReplicas, claim, "they reject records until `min_in_sync` replicas have caught up")
        } else if self.was_at_work(Mechanism::SlowFollower(id)) {
            let claim = format!("records of {log} wait for a follower");
            (CauseKind::SlowFollower, claim, "a record is committed only when the followers have it")
        } else {
            return None;
        };
        Some(self.finding(kind, at, claim, vec![Evidence::Seen(fact.to_owned())]))
    }

    /// Extends `chain` with what holds up the calls from `site` to the host of the component `id`.
    pub(super) fn explain_host(&self, chain: &mut Chain, id: ComponentId, site: SiteId) {
        let at = Part::Component(id);
        if self.was_at_work(Mechanism::FullBuffer(id)) {
            let claim = format!("the buffers of the publishers of {} are full", name(self.layout, at));
            let shared = Evidence::Seen("a publisher has one buffer for all brokers".to_owned());
            chain.push(self.finding(CauseKind::FullBuffer, at, claim, vec![shared]), at);
        }

        let host = self.callee(site);
        if self.was_at_work(Mechanism::NoHostConnection(id)) {
            let at = Part::Service(host);
            let claim = format!("{} has reached its connection limit", name(self.layout, at));
            let kept = Evidence::Seen("each calling replica keeps its connections open".to_owned());
            chain.push(self.finding(CauseKind::ConnectionLimit, at, claim, vec![kept]), at);
            return;
        }

        // A slow leader is also a slow follower of other partitions, so its own calls come first.
        let problem = self.partition_problem(id);
        let is_slow = problem.as_ref().is_none_or(|cause| cause.kind == CauseKind::SlowFollower);
        // After a failover, the remaining brokers can be saturated.
        let has_failed_over = self.has_ceased(Mechanism::OfflinePartition(id));
        let delay = self.kept_by(Held::Call(site)).filter(|link| match link.cause.kind {
            Kind::LongWork => false,
            Kind::Queue | Kind::Contention => is_slow || has_failed_over,
            _ => is_slow,
        });
        if delay.is_some_and(|link| self.extend(chain, link)) {
            return;
        }

        let has_problem = problem.is_some();
        match problem {
            Some(cause) => _ = chain.push(cause, at),
            None if self.extend_by_any(chain, self.failures(&[site], &|_| true)) => return,
            None => {}
        }
        let is_explained = self.explain_missing(chain, host)
            || self.replicas(host, |states| states.slow) >= REPLICA_PRESENT
                && self.extend_at(chain, Kind::SlowServer, Part::Service(host));
        if has_problem && !is_explained {
            self.explain_earlier_outage(chain, host);
        }
    }
}
