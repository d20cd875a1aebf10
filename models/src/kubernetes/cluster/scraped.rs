//! Pods as a monitoring system finds them: who answers when their metrics are asked for.
//!
//! A scrape is a request to the program like any other: where nobody listens, the program stands still, its line is full or
//! too long, or no message gets there, the pod is down for who watches it, whatever it is to itself. But a scrape is
//! looked up and not simulated, as to watch a system must not change it.
//!
//! Source: Prometheus, whose targets are the pods that have an address, and who waits for ten seconds. Left out: links that are
//! slow or lose messages, which few scrapes fail by.

use sim_core::{SimDuration, Time};

use crate::chaos::Side;
use crate::ids::{PodId, ReplicaId, ReplicaSetId};
use crate::place::{Place, Reachability};
use crate::world::World;

/// How long a scrape waits for its answer.
const TIMEOUT: SimDuration = SimDuration::from_secs(10);

/// A pod whose metrics are asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scraped {
    /// Of which replica set.
    pub replica_set: ReplicaSetId,
    /// Its number there.
    pub serial: u32,
    /// Where its program runs.
    pub replica: ReplicaId,
    /// Whether it answers.
    pub answers: bool,
    /// What this replica has worked since the beginning, for all of its pods, in nanoseconds of one core.
    pub worked: u64,
}

impl World {
    /// All pods that have a node, as who stands at `from` finds them.
    pub fn scraped(&self, now: Time, from: Place) -> impl Iterator<Item = Scraped> {
        self.cluster.pods.ids().filter_map(move |pod| {
            let record = &self.cluster.pods[pod];
            let replica = record.replica?;
            Some(Scraped {
                replica_set: record.replica_set,
                serial: record.serial,
                replica,
                answers: self.answers_scrape(now, from, pod, replica),
                worked: u64::try_from(self.servers[replica].working.integral(now)).unwrap_or(u64::MAX),
            })
        })
    }

    fn answers_scrape(&self, now: Time, from: Place, pod: PodId, id: ReplicaId) -> bool {
        let replica = &self.servers[id];
        let in_time = || match replica.line.next() {
            // Who comes now waits as long as who is next has done, at least.
            Some(next) => now.since(self.requests[next].reached()) < TIMEOUT && replica.line.len() < replica.room(),
            None => replica.has_free_worker() || replica.room() > 0,
        };
        let links = self.chaos.links();
        let (watcher, target) = (Side::Watcher(from), Side::Replica(id));
        let is_cut = |from, to| links.are_cut(from, to, &self.servers, &self.cluster);
        replica.pod == Some(pod)
            && replica.reachability == Reachability::Listening
            && !replica.is_paused()
            && in_time()
            && !(links.are_disturbed() && (is_cut(watcher, target) || is_cut(target, watcher)))
    }
}
