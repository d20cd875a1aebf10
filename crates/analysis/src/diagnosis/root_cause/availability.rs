//! Explains why a service has too few available replicas.
//!
//! The analysis uses the sampled states of its replicas, the reasons for which its pods terminated, and its desired
//! replica count. A rollout is blamed only if none of these explains the missing replicas.

use std::ops::Range;

use gameday_loader::layout::Caller;
use models::consensus::ConsensusGroupId;
use models::requests::attribution::{Kind, Part};
use models::requests::plan::SiteId;
use models::rollout::Rollout;
use models::self_healing::{self, Affected, Incident};
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::Time;
use sim_core::cause_kind::CauseKind;
use sim_core::metric_value::Better;
use sim_core::root_cause::{Cause, Evidence};

use super::call_graph::lease_store;
use super::chain::Chain;
use super::{Analysis, LIKELY, MENTIONED, REPLICA_PRESENT, kinds, name, ranked, versioned};

/// The search for the requests that filled the memory covers this many sampling intervals before an OOM kill.
const OOM_LOOKBACK_STEPS: usize = 2;
/// Requests have piled up if a replica holds more than this multiple of its usual number.
const PILE_UP_FACTOR: f64 = 2.0;
/// The evidence lists at most this many reasons for pod terminations.
const TERMINATION_REASONS_MAX: usize = 2;

impl Analysis<'_> {
    /// Extends `chain` with the reason why a service's replicas are unavailable. Returns false if none is found.
    pub(super) fn explain_missing(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let lacks_only_primary = self.narrow_to_primary(chain, id);
        if lacks_only_primary && (self.explain_lease_store(chain, id) || self.explain_no_majority(chain, id)) {
            return true;
        }
        if self.explain_lag_limit(chain, id) || !lacks_only_primary && self.explain_no_primary(chain, id) {
            return true;
        }
        let is_pending = self.unschedulable(id).is_some_and(|cause| chain.push(cause, at));
        let is_pending = self.stall(id).is_some_and(|cause| chain.push(cause, at)) || is_pending;
        let down = self.replicas(id, |states| states.down);
        let ejected = self.replicas(id, |states| states.ejected);
        let lost = self.replicas(id, |states| states.lost);
        let is_main = |count: f64| count > down;
        let is_explained = is_main(self.replicas(id, |states| states.paused))
            && self.extend_at(chain, Kind::Paused, at)
            || is_main(ejected) && ejected >= lost && self.explain_ejection(chain, id)
            || is_main(self.replicas(id, |states| states.unready)) && self.explain_readiness(chain, id)
            || self.explain_container(chain, id)
            || self.explain_terminations(chain, id)
            || is_main(lost) && self.explain_lost_nodes(chain, id)
            || self.explain_reset_replicas(chain, id)
            || self.explain_scale_in(chain, id)
            || !is_pending && self.explain_rollout(chain, id);
        // If no replica is serving, mention the sidecar or init container that the pods are waiting for. Otherwise omit
        // it: the waiting pods may be a rollout's surge pods, on which no request depends.
        let lacks_pods = is_explained && chain.part() == at && self.serving(id, &self.during) < REPLICA_PRESENT;
        if let Some(blocking) = self.blocking_container(id).filter(|_| lacks_pods) {
            chain.root().evidence.push(Evidence::Seen(blocking.claim));
        }
        is_pending || is_explained || lacks_only_primary
    }

    /// The mean number of a service's replicas that can serve requests.
    pub(super) fn serving(&self, id: ServiceId, steps: &Range<usize>) -> f64 {
        let running = self.gauge(id, Gauge::Running, steps);
        let (desired, ready) = self.desired_and_ready(id, steps);
        // Prefer the ready count, because a container counts as running while its process is still starting.
        let ready = if desired > 0.0 { ready.min(running) } else { running };
        (ready - self.over(steps.clone()).replicas(id, |states| states.ejected + states.paused)).max(0.0)
    }

    /// Extends `chain` if a database cannot fail over because all its replicas exceed the lag limit. Returns whether a
    /// cause was added.
    fn explain_lag_limit(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let declined = || self.steps().iter().flat_map(|step| &step.declined).filter(|offer| offer.service == id);
        let (Some(first), Some(last)) = (declined().next(), declined().next_back()) else { return false };
        // Do not blame the lag limit if replicas declined promotion only briefly. If any replica is sufficiently up to
        // date, it takes over within one round of failover attempts.
        if last.at.since(first.at).as_secs_f64() < LIKELY * self.seconds(&self.during) {
            return false;
        }
        let at = Part::Service(id);
        let lag = declined().map(|offer| offer.lag).min().unwrap_or(first.lag);
        let claim = format!("the replicas of {} lag too much to replace its primary", name(self.layout, at));
        let lag = lag.count() as f64 / f64::from(1 << 20);
        let seen = format!("the closest is {lag:.1} MiB behind, and `maximum_lag_on_failover` is {}", first.limit);
        chain.push(self.finding(CauseKind::FailoverLagLimit, at, claim, vec![Evidence::Seen(seen)]), at)
    }

    /// If a database lacks only its primary, replaces the root cause "no available replica" with "no primary".
    fn narrow_to_primary(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let is_too_wide = chain.part() == at
            && chain.root().kind == CauseKind::NoBackend
            && self.serving(id, &self.during) >= REPLICA_PRESENT;
        let Some(cause) = self.no_primary(id).filter(|_| is_too_wide) else { return false };
        let cause = Cause { kind: cause.kind, claim: cause.claim, ..chain.root().clone() };
        chain.replace_root(cause, at);
        true
    }

    /// Extends `chain` if a single-leader database has no primary. Returns whether that cause was added.
    pub(super) fn explain_no_primary(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let is_new = self.no_primary(id).is_some_and(|cause| chain.push(cause, Part::Service(id)));
        // Without a standby no failover is possible, so explain why the only replica is gone.
        let is_explained = is_new && (self.explain_lease_store(chain, id) || self.explain_no_majority(chain, id));
        if is_new && !is_explained && !self.has_standby(id) {
            _ = self.explain_terminations(chain, id) || self.explain_rollout(chain, id);
        }
        is_new
    }

    /// If the silent replica of a service was a database's primary, says what became of the failover.
    pub(super) fn explain_silent_primary(&self, chain: &mut Chain, id: ServiceId) {
        if self.explain_no_majority(chain, id) {
            return;
        }

        let period = self.time(self.during.start)..=self.time(self.during.end);
        let mut elections = self.measure.cluster.elected.0.iter();
        let election = elections.find(|(time, pod)| self.is_pod_of(*pod, id) && period.contains(&time.as_secs_f64()));
        if let Some((time, _)) = election {
            chain.root().evidence.push(Evidence::Seen(format!("the failover came at {}", clock(*time))));
        }
    }

    /// Whether a database has more replicas than shards.
    fn has_standby(&self, id: ServiceId) -> bool {
        let shards = self.layout.scenario.shards_of(name(self.layout, Part::Service(id)));
        self.service(id).replica_count() > u32::from(shards)
    }

    /// Extends `chain` if the store that holds a database's leader lock has lost its own leader. The primary then
    /// cannot renew its lease and steps down, and no other replica can take over.
    fn explain_lease_store(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let (Some(store), Some(first)) =
            (lease_store(self.layout, id), self.first_step_with(id, |states| states.leaderless))
        else {
            return false;
        };
        let group = ConsensusGroupId::Component(store);
        let during = self.leaderless(group);
        // Also check the sampling intervals before the primary was lost, because the store may have recovered before
        // the database.
        if during.is_none() && self.over(self.lead_up(first)).leaderless(group).is_none() {
            return false;
        }
        let at = Part::Component(store);
        let [store, database] = [at, Part::Service(id)].map(|part| name(self.layout, part));
        let claim = format!("{store} has lost its leader, so no replica of {database} can hold the leader lease");
        chain.push(self.finding(CauseKind::NoLeader, at, claim, during.into_iter().collect()), at)
    }

    fn no_primary(&self, id: ServiceId) -> Option<Cause> {
        let scenario = self.layout.scenario;
        let at = Part::Service(id);
        let has_primary = scenario.components.iter().any(|(name, component)| {
            component.properties().primary().is_some() && scenario.keeps(self.service(id), name)
        });
        let first = self.first_step_with(id, |states| states.leaderless).filter(|_| has_primary)?;
        let mut elections = self.measure.cluster.elected.0.iter();
        let failover = elections.find(|(time, pod)| self.is_pod_of(*pod, id) && time.as_secs_f64() > self.time(first));
        let end = match failover {
            Some((time, _)) => format!("until the failover at {}", clock(*time)),
            None if !self.has_standby(id) => "and no standby".to_owned(),
            None => "and no other replica takes over".to_owned(),
        };
        let claim = format!("{} has no primary {end}", name(self.layout, at));
        let evidence = self.termination_evidence(id, &(first..self.during.end)).into_iter().collect();
        Some(self.finding(CauseKind::NoPrimary, at, claim, evidence))
    }

    fn explain_ejection(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let by = if self.service(id).outliers.is_some() { "outlier detection" } else { "passive health checking" };
        let claim = format!("{by} has ejected replicas of {}", name(self.layout, at));
        let evidence = vec![self.count(id, self.replicas(id, |states| states.ejected), "ejected")];
        if !chain.push(self.finding(CauseKind::Ejection, at, claim, evidence), at) {
            return false;
        }
        let first = self.first_step_with(id, |states| states.ejected).unwrap_or(self.during.start);
        let earlier = self.over(self.lead_up(first));
        earlier.extend_by_any(chain, earlier.failures(&self.sites_to(id), &|cause| cause.kind != Kind::NoBackend));
        true
    }

    fn explain_readiness(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let first = self.first_step_with(id, |states| states.unready).unwrap_or(self.during.start);
        let probed = self.over(self.lead_up(first).start..self.during.end);
        // Blame the probe only if probes really failed: a new pod is also unready until its first probe.
        if probed.failures(&self.probes_of(id), &|cause| cause.kind != Kind::Refused).is_empty() {
            return false;
        }
        let claim = format!("the readiness probe of {} fails", name(self.layout, at));
        let evidence = vec![self.count(id, self.replicas(id, |states| states.unready), "unready")];
        let is_new = chain.push(self.finding(CauseKind::ReadinessProbe, at, claim, evidence), at);
        if is_new {
            self.explain_probes(chain, id, first);
        }
        is_new
    }

    /// Extends `chain` with the reason why a service's probes failed. The failures took effect in sampling interval
    /// `first`.
    fn explain_probes(&self, chain: &mut Chain, id: ServiceId, first: usize) {
        let earlier = self.lead_up(first);
        _ = [earlier.clone(), earlier.start..self.during.end.max(earlier.end)].into_iter().any(|steps| {
            let part = self.over(steps);
            part.extend_by_any(chain, part.failures(&self.probes_of(id), &|cause| cause.kind != Kind::Refused))
        });
    }

    fn probes_of(&self, id: ServiceId) -> Vec<SiteId> {
        self.sites(&|caller, callee| caller == Caller::Probes && callee == id)
    }

    fn explain_terminations(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let steps = self.during.start.saturating_sub(1)..self.during.end;
        let Some(&(cause, _)) = self.incidents(id, &steps).first() else { return false };
        let matching: Vec<Incident> =
            self.terminations(id, &steps).into_iter().filter(|termination| termination.cause == cause).collect();
        let sets = matching
            .iter()
            .filter_map(|termination| if let Affected::Pod(set, _) = termination.affected { Some(set) } else { None });
        let sets = ranked(sets.map(|set| (set, 1.0)));
        let version = sets.first().map(|(set, _)| *set).filter(|set| sets.len() == 1 && self.is_released(*set));
        let at = Part::Service(id);
        let pods = format!("pods of {}", versioned(self.layout, at, version));
        let what = match cause {
            self_healing::Cause::Crash => "crash",
            self_healing::Cause::OutOfMemory => "are OOM-killed",
            self_healing::Cause::StartupProbe => "are restarted by their startup probe",
            self_healing::Cause::LivenessProbe => "are restarted by their liveness probe",
            self_healing::Cause::NodeLost => "are lost with their nodes",
            self_healing::Cause::NodePressure => "are evicted from nodes that are short of memory",
            self_healing::Cause::Preempted => "are preempted",
            self_healing::Cause::Drained => "are evicted by a node drain",
            self_healing::Cause::Reclaimed => "are lost with reclaimed spot nodes",
            self_healing::Cause::Killed => "are killed",
            self_healing::Cause::MissingDependency => "cannot start without a dependency",
        };
        let settings = self.settings_behind_terminations(id, cause);
        let evidence = self.termination_evidence(id, &steps).into_iter().chain(settings).collect();
        if !chain.push(self.finding(kinds::of_termination(cause), at, format!("{pods} {what}"), evidence), at) {
            return false;
        }
        let first = self
            .step_at(matching.iter().map(|termination| termination.since.as_secs_f64()).fold(f64::INFINITY, f64::min));
        match cause {
            self_healing::Cause::LivenessProbe | self_healing::Cause::StartupProbe => {
                Analysis { counted: Some(id), ..self.clone() }.explain_probes(chain, id, first);
            }
            self_healing::Cause::Preempted => self.explain_preemption(chain, id, first),
            self_healing::Cause::OutOfMemory if self.explain_node_memory(chain, id) => {}
            self_healing::Cause::OutOfMemory => self.explain_memory(chain, id, first),
            self_healing::Cause::MissingDependency => {
                let lacked =
                    self.measure.cluster.missing_dependencies.0.iter().filter(|(_, (pod, _))| self.is_pod_of(*pod, id));
                if let Some((needed, _)) = ranked(lacked.map(|(_, (_, needed))| (*needed, 1.0))).first() {
                    self.extend_at(chain, Kind::NoBackend, Part::Service(*needed));
                }
            }
            _ => {}
        }
        true
    }

    /// Extends `chain` with the reason why requests piled up in a service, if they filled its memory before the OOM
    /// kill in sampling interval `first`.
    fn explain_memory(&self, chain: &mut Chain, id: ServiceId, first: usize) {
        let Some(memory) = self.service(id).memory else { return };
        chain.root().evidence.push(Evidence::Seen(format!("the memory limit is {}", memory.limit)));
        let held = |steps: &Range<usize>| {
            (self.gauge(id, Gauge::Busy, steps) + self.gauge(id, Gauge::Waiting, steps))
                / self.gauge(id, Gauge::Running, steps)
        };
        let earlier = self.over(first.saturating_sub(OOM_LOOKBACK_STEPS)..first + 1);
        let peak = earlier.during.clone().map(|step| held(&(step..step + 1))).fold(0.0, f64::max);
        let room = memory.limit.count().saturating_sub(memory.base.count()) as f64;
        if peak * memory.per_request.count() as f64 >= MENTIONED * room && peak > PILE_UP_FACTOR * earlier.before(held)
        {
            earlier.extend_at(chain, Kind::Queue, Part::Service(id));
        }
    }

    fn explain_lost_nodes(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let claim = format!("replicas of {} are on lost nodes", name(self.layout, at));
        let is_new = chain.push(self.finding(CauseKind::LostNode, at, claim, Vec::new()), at);
        self.explain_no_majority(chain, id) || is_new
    }

    fn explain_scale_in(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        let desired = |steps: &Range<usize>| self.desired_and_ready(id, steps).0;
        self.changed("desired replica count", "", Better::Higher, &self.during, desired).is_some_and(|fell| {
            let (scenario, service) = (self.layout.scenario, self.service(id));
            // Without an autoscaler, an operator or a release, the count falls only with pods that no controller replaces.
            let is_fixed = !scenario.is_scaled(service) && scenario.actions.is_empty() && scenario.releases.is_empty();
            if is_fixed && service.gitops.is_none() {
                let claim = format!("pods of {} are evicted or lost, and nothing replaces them", name(self.layout, at));
                return chain.push(self.finding(CauseKind::Drained, at, claim, Vec::new()), at);
            }
            let claim = format!("{} was scaled in", name(self.layout, at));
            let is_new = chain.push(self.finding(CauseKind::ScaleIn, at, claim, vec![fell]), at);
            if let Some(cause) = self.misled_autoscaler(id).filter(|_| is_new) {
                chain.push(cause, at);
            }
            is_new
        })
    }

    fn explain_rollout(&self, chain: &mut Chain, id: ServiceId) -> bool {
        self.rollout_of(id).is_some_and(|cause| chain.push(cause, Part::Service(id)))
    }

    /// The rollout that replaces the pods of a service during the period, if there is one.
    pub(super) fn rollout_of(&self, id: ServiceId) -> Option<Cause> {
        let at = Part::Service(id);
        let from = self.time(self.during.start);
        let to = self.time(self.during.end);
        let mut active = self.measure.releases.releases.iter().filter(|(_, meter)| {
            meter.began.is_some_and(|began| began.as_secs_f64() <= to)
                && meter.ended.is_none_or(|(ended, _)| ended.as_secs_f64() >= from)
        });
        let found = active.find_map(|(release, _)| {
            let index = usize::from(release.0);
            let settings = self.layout.scenario.releases.get(index)?;
            (self.layout.service(&settings.service) == id).then_some((&self.layout.releases[index], settings))
        });
        let (release, settings) = found?;
        let cause = match settings.rollout.as_ref().or(self.service(id).rollout.as_ref()) {
            Some(Rollout::Recreate(_)) => {
                let claim = format!("the Recreate rollout of {release} stops all pods before it starts new ones");
                self.finding(CauseKind::Rollout, at, claim, Vec::new())
            }
            _ => {
                let claim = format!("the rollout of {release} replaces its pods");
                // If the service has an autoscaler, mark the rollout as likely rather than certain, because the
                // autoscaler also starts and stops pods.
                let is_certain = !self.layout.scenario.is_scaled(self.service(id));
                Cause { is_certain, ..self.finding(CauseKind::Rollout, at, claim, Vec::new()) }
            }
        };
        Some(cause)
    }

    /// Builds evidence such as "83% of its replicas are ejected on average".
    fn count(&self, id: ServiceId, count: f64, state: &str) -> Evidence {
        let share = count / self.gauge(id, Gauge::Running, &self.during).max(count);
        Evidence::Share { share, of: format!("of its replicas are {state} on average") }
    }

    pub(super) fn is_pod_of(&self, affected: Affected, id: ServiceId) -> bool {
        matches!(affected, Affected::Pod(set, _) if self.layout.pods[usize::from(set.0)].service == id)
    }

    /// Returns the terminations of a service's pods that affect the sampling intervals `steps`. This includes earlier
    /// terminations from which the service had not yet recovered.
    fn terminations(&self, id: ServiceId, steps: &Range<usize>) -> Vec<Incident> {
        let all = self.measure.cluster.recoveries.0.iter().map(|(until, (recovery, _))| (until, recovery.incident));
        let matching = all.filter(|(until, incident)| {
            self.is_pod_of(incident.affected, id)
                && incident.since.as_secs_f64() <= self.time(steps.end)
                && until.as_secs_f64() >= self.time(steps.start)
        });
        matching.map(|(_, incident)| incident).collect()
    }

    /// The reasons for a service's pod terminations in `steps`, each with its count. The most frequent comes first.
    pub(super) fn incidents(&self, id: ServiceId, steps: &Range<usize>) -> Vec<(self_healing::Cause, f64)> {
        ranked(self.terminations(id, steps).into_iter().map(|incident| (incident.cause, 1.0)))
    }

    /// Summarises a service's pod terminations as evidence, such as "3 pod terminations (crash)".
    pub(super) fn termination_evidence(&self, id: ServiceId, steps: &Range<usize>) -> Option<Evidence> {
        let describe = |(cause, count): (self_healing::Cause, f64)| {
            let noun = if count == 1.0 { "termination" } else { "terminations" };
            format!("{count} pod {noun} ({})", cause.label().replace('_', " "))
        };
        let reasons: Vec<String> =
            self.incidents(id, steps).into_iter().take(TERMINATION_REASONS_MAX).map(describe).collect();
        (!reasons.is_empty()).then(|| Evidence::Seen(reasons.join(", ")))
    }
}

/// A time as "0:01:07".
fn clock(time: Time) -> String {
    let seconds = time.as_secs_f64().round() as u64;
    format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
}
