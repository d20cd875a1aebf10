//! Detects releases whose outcome comes after the end of the run.
//!
//! For example, a version that crashes after ten minutes meets every check of a five-minute run.

use gameday_engine::measure::release::VersionCount;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Version;
use models::cluster::{Leak, ReleaseId};
use models::rollout::Phase;
use sim_core::harm::Harm;

use super::hidden_outages::{HiddenOutage, LONGER_RUN};
use super::incident_endings::grace_s;
use crate::metrics::Replication;

/// A leak does not count if a pod lasts this many hours, because a release or node upgrade is likely to replace it first.
const POD_LIFETIME_HOURS: u64 = 30 * 24;

pub(super) fn detect(layout: &Layout<'_>, replication: &Replication) -> Vec<HiddenOutage> {
    let measure = &replication.measure.releases;
    let all = &layout.scenario.releases;
    let mut found = Vec::new();
    for ((id, release), name) in (0..).map(ReleaseId).zip(all).zip(&layout.releases) {
        let Some((since, _, last)) = measure.log.iter().rfind(|(_, logged, _)| *logged == id) else { continue };
        let sets = layout.pods_of(layout.service(&release.service));
        let sets = sets.filter(|set| layout.pods[usize::from(set.0)].version == release.version.name);
        // A release that only names a version returns to the definition in an earlier one.
        let definition = all.iter().find(|other| other.is_of(release)).unwrap_or(release);
        let latest = measure.log.iter().rfind(|(_, other, _)| all[usize::from(other.0)].service == release.service);
        let memory = layout.scenario.services[&release.service].memory;
        let state = FinalState {
            name,
            service: &release.service,
            version: &definition.version,
            free_bytes: memory.map_or(0, |memory| memory.limit.count().saturating_sub(memory.base.count())),
            phase: last.phase,
            is_recent: replication.end.since(*since).as_secs_f64() < grace_s(replication),
            samples: sets.filter_map(|set| measure.versions.get(&set.0)).collect(),
        };
        found.extend(state.without_pods());
        // A pipeline pushes until the run ends, so no duration would let its last release finish.
        if latest.is_some_and(|(_, latest, _)| *latest == id) && !layout.scenario.is_pushed(name) {
            found.extend(state.in_progress());
        }
        found.extend(state.pending_crash());
    }
    found
}

/// Whether a version with a defect is still deployed at the end.
pub(super) fn has_faulty_pods(layout: &Layout<'_>, replication: &Replication) -> bool {
    let versions = &replication.measure.releases.versions;
    layout.scenario.releases.iter().filter(|release| release.version.is_faulty()).any(|release| {
        let sets = layout.pods_of(layout.service(&release.service));
        let sets = sets.filter(|set| layout.pods[usize::from(set.0)].version == release.version.name);
        sets.filter_map(|set| versions.get(&set.0)?.last()).any(|count| count.ready > 0)
    })
}

/// A release at the end of the run.
struct FinalState<'a> {
    name: &'a str,
    service: &'a str,
    version: &'a Version,
    /// The memory that an idle pod can leak before it reaches its limit.
    free_bytes: u64,
    phase: Phase,
    /// Whether `phase` began too late for the run to show its effect.
    is_recent: bool,
    /// The samples of each replica set of the version.
    samples: Vec<&'a Vec<VersionCount>>,
}

impl FinalState<'_> {
    /// Reports a release that is in progress, and whose version has never had a ready pod.
    fn without_pods(&self) -> Option<HiddenOutage> {
        let was_ready = self.samples.iter().copied().flatten().any(|count| count.ready > 0);
        let message = format!("the run ends before any pod of the release {} is ready", self.name);
        (self.phase == Phase::Progressing && !was_ready)
            .then(|| HiddenOutage::new(Some(Harm::BlockedRollout), self.name, message, Some(LONGER_RUN)))
    }

    /// Reports a faulty version that has not yet served all the traffic that it may get.
    fn in_progress(&self) -> Option<HiddenOutage> {
        let name = self.name;
        let message = match self.phase {
            Phase::Progressing | Phase::Paused | Phase::Analysing | Phase::Promoting => {
                format!("the run ends before the release {name} is promoted or rolled back")
            }
            Phase::Finalising | Phase::Promoted if self.is_recent => {
                format!("the run ends just after the release {name} is promoted")
            }
            _ => return None,
        };
        let help = format!("{LONGER_RUN}, or add `allow: [Harm({:?})]`", Harm::BlockedRollout.id());
        self.version.is_faulty().then(|| HiddenOutage::new(Some(Harm::BlockedRollout), self.name, message, Some(&help)))
    }

    /// Reports a version that stays deployed, although its pods are bound to crash.
    fn pending_crash(&self) -> Option<HiddenOutage> {
        let is_fatal = |leak: &Leak| {
            leak.per_request.count() > 0 || leak.per_hour.count().saturating_mul(POD_LIFETIME_HOURS) > self.free_bytes
        };
        let leak = self.version.leak.filter(is_fatal).map(|_| "run out of memory");
        let fate = self.version.crash_after.as_ref().map(|_| "crash").or(leak)?;
        let message = format!(
            "the release {} is still deployed, and its pods would {fate} repeatedly in a longer run",
            self.name
        );
        let help = format!("{LONGER_RUN}, or add `allow: [Restarts({:?})]`", self.service);
        let has_pods = self.samples.iter().filter_map(|samples| samples.last()).any(|count| count.ready > 0);
        (has_pods && !matches!(self.phase, Phase::Aborting | Phase::RolledBack))
            .then(|| HiddenOutage::new(None, self.service, message, Some(&help)))
    }
}
