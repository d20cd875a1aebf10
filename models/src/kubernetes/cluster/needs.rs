//! Startup dependencies: the services that a container needs in order to start.
//!
//! Most applications connect to their database at startup and exit if that fails. The kubelet restarts them with
//! increasing backoff (CrashLoopBackOff), so after a total outage the system recovers minutes later than its
//! dependencies would allow. A container that waits for its dependencies, as with an init container, starts about a
//! second after they are available.
//!
//! Docker Compose's `depends_on` with `service_healthy` also waits, but only on a manual start. Here the wait applies
//! to every start. Pods that exist when the run begins count as already started.
//!
//! Not modelled: DNS failures at startup, and a dependency that the process needs again later.

use sim_core::SimDuration;
use sim_core::sim::Cx;

use crate::chaos::Side;
use crate::ids::{PodId, ReplicaId, ServiceId};
use crate::kubernetes::incident::{Action, Affected, Cause, Incident};
use crate::place::Reachability;
use crate::world::{Fact, World};

/// How often somebody looks who waits for others.
pub(super) const LOOKS_EVERY: SimDuration = SimDuration::from_secs(1);

/// The services that a program needs to start.
#[derive(Clone, Debug, Default)]
pub struct Needs {
    /// Which they are.
    pub services: Vec<ServiceId>,
    /// Whether it is not started before they are there, rather than exit.
    pub waits: bool,
}

impl World {
    /// Whether a pod's program cannot start, since it does not reach what it needs. What is being healed of the pod is put
    /// down to that from now on.
    pub(super) fn lacks(&mut self, cx: &mut Cx<'_, World>, pod: PodId) -> bool {
        let record = &self.cluster.pods[pod];
        let own = record.replica.expect("a pod that is started has a replica");
        let needs = &self.cluster.replica_sets[record.replica_set].template.needs;
        let Some(&service) = needs.services.iter().find(|service| !self.reaches(own, **service)) else { return false };
        let record = &mut self.cluster.pods[pod];
        let affected = Affected::Pod(record.replica_set, record.serial);
        let cause = Cause::MissingDependency;
        let incident =
            record.incident.get_or_insert(Incident { affected, cause, action: Action::Restart, since: cx.now });
        if incident.since == cx.now || incident.cause != cause {
            incident.cause = cause;
            cx.emit(Fact::Lacked { pod: affected, service });
        }
        true
    }

    /// Whether a replica gets through to one of a service that its balancer takes for ready.
    fn reaches(&self, from: ReplicaId, service: ServiceId) -> bool {
        let links = self.chaos.links();
        let is_cut = |from, to| links.are_cut(from, to, &self.servers, &self.cluster);
        self.servers[service].all_replicas().any(|id| {
            let (replica, from, to) = (&self.servers[id], Side::Replica(from), Side::Replica(id));
            replica.is_ready_endpoint
                && replica.reachability == Reachability::Listening
                && !(is_cut(from, to) || is_cut(to, from))
                && !links.are_refused(from, to, &self.servers, &self.cluster)
        })
    }
}
