//! Measures releases: their phases, the requests that they harmed, and for how long.

use std::collections::{BTreeMap, BTreeSet};

use models::cluster::{ReleaseId, ReplicaSetId};
use models::rollout::{Phase, Reason};
use models::world::Fact;
use sim_core::Time;

/// The release measurements of one replication.
#[derive(Clone, Debug, Default)]
pub struct ReleasesMeter {
    pub log: Vec<(Time, ReleaseId, Entry)>,
    pub releases: BTreeMap<ReleaseId, ReleaseMeter>,
    /// The samples of each version, keyed by the ID of its replica set.
    pub versions: BTreeMap<u16, Vec<VersionCount>>,
}

/// A change in the state of a release.
#[derive(Clone, Copy, Debug)]
pub struct Entry {
    pub phase: Phase,
    pub share: Option<u32>,
    pub reason: Option<Reason>,
    pub error_rates: [Option<f64>; 2],
}

/// The measurements of one release.
#[derive(Clone, Debug, Default)]
pub struct ReleaseMeter {
    pub began: Option<Time>,
    /// When a rollback was first triggered. `ended` is when the rollback or the promotion completed.
    pub detected: Option<Time>,
    pub ended: Option<(Time, Phase)>,
    pub judged: u64,
    pub harmed: u64,
    pub harmed_first: Option<Time>,
    pub harmed_last: Option<Time>,
    /// The request keys (see a workload's `keys`) of the harmed requests. Each key stands for one user.
    pub users: BTreeSet<u64>,
}

/// A version's ready pods and cumulative request counts at one sample.
#[derive(Clone, Copy, Debug, Default)]
pub struct VersionCount {
    pub at: Time,
    pub ready: u32,
    pub requests: u64,
    pub errors: u64,
    pub wrong: u64,
}

impl VersionCount {
    /// Adds the counts of `other`, which covers another set of pods of the same version.
    pub fn add(&mut self, other: &VersionCount) {
        self.ready += other.ready;
        self.requests += other.requests;
        self.errors += other.errors;
        self.wrong += other.wrong;
    }
}

impl ReleasesMeter {
    pub(crate) fn fact(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Released { release, phase, share, reason, judged, error_rates } => {
                self.log.push((now, release, Entry { phase, share, reason, error_rates }));
                let meter = self.releases.entry(release).or_default();
                meter.began.get_or_insert(now);
                meter.judged = meter.judged.max(judged);
                if let Phase::Aborting | Phase::RolledBack = phase {
                    meter.detected.get_or_insert(now);
                }
                if let Phase::Promoted | Phase::RolledBack = phase {
                    meter.ended.get_or_insert((now, phase)).1 = phase;
                }
            }
            Fact::Harmed { release, key, .. } => {
                let meter = self.releases.entry(release).or_default();
                meter.harmed += 1;
                meter.harmed_first.get_or_insert(now);
                meter.harmed_last = Some(now);
                meter.users.insert(key);
            }
            Fact::Versioned { replica_set: ReplicaSetId(id), ready, requests, errors, wrong } => {
                self.versions.entry(id).or_default().push(VersionCount { at: now, ready, requests, errors, wrong });
            }
            _ => {}
        }
    }
}
