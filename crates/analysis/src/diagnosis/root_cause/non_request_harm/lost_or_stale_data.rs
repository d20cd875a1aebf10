//! Explains lost writes, stale reads and replication lag.

use gameday_loader::layout::Caller;
use models::chaos::{Hits, Named, Prerequisite, Settings};
use models::component::ComponentId;
use models::requests::attribution::{Mechanism, Part};
use models::service::ServiceId;
use sim_core::cause_kind::CauseKind;
use sim_core::metric;

use super::{Chain, Finding, LOOKBACK, duration, rise};
use crate::diagnosis::root_cause::{Analysis, name};
use crate::incidents::replication_lag;

impl Analysis<'_> {
    pub(super) fn why_lost(&self, id: ComponentId) -> Chain {
        let (at, settings) = self.settings_of(id);
        let finding = |kind, claim| self.found(kind, Part::Component(id), claim);
        if self.is_restored(id) {
            return finding(CauseKind::Restore, format!("{at} was restored from a backup that lacks later writes"))
                .root();
        }
        if self.was_applied(&|what| matches!(what.names(), Named::Emptied(name) if name == at)) {
            return finding(CauseKind::Flush, format!("a fault destroyed the contents of {at}")).root();
        }
        if let Some(chain) = self.why_brokers_lost(id) {
            return chain;
        }

        let recent = self.looking_back(LOOKBACK);
        let hosts = self.hosts(id);
        let outage = || hosts.iter().find_map(|host| recent.outage(*host)).map(Finding::root).unwrap_or_default();
        let properties = settings.properties();
        if properties.cache.is_some() {
            let claim = format!("{at} acknowledges writes before they reach the origin (write-behind)");
            let calls = hosts.iter().flat_map(|host| self.sites(&|caller, _| caller == Caller::Service(*host)));
            let failing: Vec<_> = calls.filter(|site| self.failed_attempts(&[*site]) > 0.0).collect();
            let origin = Some(self.explain_calls(&failing)).filter(|(why, _)| !why.chain.is_empty());
            return finding(CauseKind::WriteBehind, claim).or_deeper(origin.unwrap_or_else(outage));
        }
        let Some(data) = properties.data else { return outage() };

        let destroyed = self.count_of(id, metric::DESTROYED);
        if self.was_at_work(Mechanism::TwoPrimaries(id)) && destroyed == 0.0 {
            return self.two_primaries(id).or_deeper(self.why_failed_over(id).unwrap_or_else(outage));
        }
        if self.was_at_work(Mechanism::LeaderWithoutData(id)) {
            let claim = format!("a leader of {at} restarted without its unsaved data and kept its role");
            return finding(CauseKind::RestartWithoutPersistence, claim).or_deeper(outage());
        }
        if destroyed > self.count_of(id, metric::LOST) {
            return finding(CauseKind::LostReplicas, format!("a shard of {at} lost all of its replicas"))
                .or_deeper(outage());
        }

        if data.primary.is_some() {
            let claim = format!("{at} failed over to a replica that had not received all acknowledged writes");
            finding(CauseKind::Failover, claim).or_deeper(self.why_failed_over(id).unwrap_or_else(outage))
        } else if self.count_of(id, "conflicts") > 0.0 {
            let claim = format!("concurrent writes to {at} overwrite each other (last writer wins)");
            let partition = hosts.iter().find_map(|host| self.network_fault(*host));
            finding(CauseKind::WriteConflict, claim).or_deeper(partition.map(Finding::root).unwrap_or_default())
        } else {
            finding(CauseKind::LostReplicas, format!("{at} lost the only replicas of some writes")).because(outage())
        }
    }

    fn two_primaries(&self, id: ComponentId) -> Finding {
        let (at, _) = self.settings_of(id);
        let seconds: f64 = self.readings_of(id).durations(metric::TWO_PRIMARIES)[self.during.start..]
            .iter()
            .map(|step| step.1)
            .find(|seconds| *seconds > 0.0)
            .unwrap_or(f64::NAN);
        let length = if seconds.is_finite() {
            format!("for {}", duration(seconds))
        } else {
            "until the end of the run".to_owned()
        };

        let claim = format!("the former primary of {at} acknowledged writes after the failover");
        self.found(CauseKind::TwoPrimaries, Part::Component(id), claim)
            .noting(format!("{at} had two primaries {length}"))
    }

    /// Explains a failover of a leader that kept running, if a switchover or its own work caused it.
    fn why_failed_over(&self, id: ComponentId) -> Option<Chain> {
        let (at, _) = self.settings_of(id);
        let recent = self.looking_back(LOOKBACK);
        if recent.was_applied(&|what| what.properties().needs == Some(Prerequisite::Primary)) {
            let claim = format!("a switchover of {at} promoted a follower without stopping the leader's writes");
            return Some(self.found(CauseKind::Switchover, Part::Component(id), claim).root());
        }

        let host = *self.hosts(id).first()?;
        if !recent.was_at_work(Mechanism::UnansweredPings(id)) || recent.outage(host).is_some() {
            return None;
        }
        let service = name(self.layout, Part::Service(host));
        let claim = format!("the leader of {service} was too busy to answer pings, so it was taken for dead");
        Some(
            self.found(CauseKind::UnansweredPings, Part::Service(host), claim)
                .with(recent.endpoint_evidence(host))
                .root(),
        )
    }

    pub(super) fn why_stale(&self, id: ComponentId) -> Chain {
        let ((at, _), readings) = (self.settings_of(id), self.readings_of(id));
        let (counts, seconds): (Vec<f64>, Vec<f64>) = readings.durations("lag").into_iter().unzip();
        let reads = self.rates_of(&counts);
        let lag = self.rates_of(&seconds);
        let lag = rise("replication lag", "ms", (1e3 * lag.0 / reads.0, 1e3 * lag.1 / reads.1));
        let claim = format!("reads of {at} go to replicas that lag behind");
        let symptom = self.found(CauseKind::ReplicaLag, Part::Component(id), claim).with(lag);
        if self.onset == 0 {
            return symptom.root();
        }
        let lost = readings.series(&[metric::DESTROYED]);
        if let Some(step) = (0..=self.onset.min(lost.len() - 1)).rfind(|step| lost[*step] > 0.0) {
            let claim = format!("reads of {at} miss data that was lost");
            return self
                .found(CauseKind::LostData, Part::Component(id), claim)
                .or_deeper(self.over(step..step + 1).why_lost(id));
        }
        symptom.or_deeper(self.why_replication_slowed(id))
    }

    /// Explains a backlog of writes at the followers of a database.
    pub(super) fn why_followers_lag(&self, id: ComponentId) -> Chain {
        let (at, settings) = self.settings_of(id);
        let lags = replication_lag::series(self.measure, id);
        let longest = lags[self.during.clone()].iter().map(|lag| lag.age.as_secs_f64()).fold(0.0, f64::max);
        let writes = self.rates_of(&self.readings_of(id).series(&["writes"]));
        if self.was_at_work(Mechanism::AbandonedCopy(id)) {
            let claim = format!("a follower of {at} must start its copy again and again");
            return self
                .found(CauseKind::AbandonedCopy, Part::Component(id), claim)
                .noting("the writes during a copy exceed `replica_buffer` or `replica_buffer_soft`".to_owned())
                .noting(format!("{:.1} writes arrive per second", writes.1))
                .root();
        }

        let claim = format!("the followers of {at} apply writes more slowly than they arrive");
        let mut finding = self
            .found(CauseKind::ReplicationLag, Part::Component(id), claim)
            .noting(format!("the lag reached {}", duration(longest)))
            .noting(format!("{:.1} writes arrive per second", writes.1));
        if let Some(primary) = settings.properties().data.and_then(|data| data.primary) {
            finding = finding.noting(format!("a follower needs {} of CPU time to apply one (`apply`)", primary.apply));
        }
        if self.onset == 0 {
            return finding.root();
        }
        finding.or_deeper(self.why_replication_slowed(id))
    }

    /// Looks for a change that made the replicas of a component fall behind: more writes, or a problem of their hosts.
    fn why_replication_slowed(&self, id: ComponentId) -> Chain {
        if let Some(evidence) = rise("write rate", "1/s", self.rates_of(&self.readings_of(id).series(&["writes"]))) {
            return self.why_more_traffic(id, "writes", evidence);
        }
        let (at, _) = self.settings_of(id);
        let hosts = self.hosts(id);
        let recent = self.looking_back(LOOKBACK);
        let cause = hosts.iter().find_map(|host| {
            let fault = self.network_fault(*host).or_else(|| recent.outage(*host)).map(Finding::root);
            fault.or_else(|| Some(self.explain_service(*host)).filter(|(why, _)| !why.chain.is_empty()))
        });
        // A consensus store has no host service, so look for a network fault on the component itself.
        let cut_off = || {
            let fault =
                self.active_fault(Part::Component(id), &|hits| hits == Hits::Messages).filter(|_| hosts.is_empty())?;
            let claim = format!("the network cuts members of {at} off from their leader (fault {fault})");
            Some(self.found(CauseKind::Network, Part::Component(id), claim).certain_if(false).root())
        };
        cause.or_else(cut_off).unwrap_or_default()
    }

    /// Whether a restore from a backup finished during the incident.
    fn is_restored(&self, id: ComponentId) -> bool {
        self.count_of(id, "rpo") + self.count_of(id, "rto") > 0.0
    }

    /// The services whose replicas hold the data of a component.
    fn hosts(&self, id: ComponentId) -> Vec<ServiceId> {
        let scenario = self.layout.scenario;
        let (at, settings) = self.settings_of(id);
        let mut users = self.users_of(id);
        users.retain(|user| {
            settings.divides(1).is_none() || scenario.keeps(&scenario.services[usize::from(user.0)], at)
        });
        users.retain(|_| settings.group().is_none());
        users
    }

    /// Whether a matching fault or operator action was applied during the incident.
    fn was_applied(&self, predicate: &dyn Fn(&dyn Settings) -> bool) -> bool {
        let specs = self.layout.scenario.injections().collect::<Vec<_>>();
        let chaos = &self.measure.chaos;
        let faults = chaos.injections.iter().map(|record| (record.fault, record.begun));
        let within = self.time(self.during.start)..=self.time(self.during.end);
        let mut all = faults.chain(chaos.actions.iter().map(|action| (action.action, action.done)));
        all.any(|(id, at)| within.contains(&at.as_secs_f64()) && predicate(specs[usize::from(id.0)].what))
    }

    /// Reports the pod termination or fault that made replicas of service `id` unavailable, if there was one.
    pub(super) fn outage(&self, id: ServiceId) -> Option<Finding> {
        let at = name(self.layout, Part::Service(id));
        let causes = self.incidents(id, &self.during);
        let terminated = causes.first().map(|(cause, _)| {
            let claim = format!("replicas of {at} terminated ({})", cause.label().replace('_', " "));
            self.found(CauseKind::TerminatedReplica, Part::Service(id), claim)
        });
        let is_outage = |hits| matches!(hits, Hits::Pods | Hits::Nodes | Hits::Zones | Hits::Regions);
        terminated.or_else(|| self.network_fault(id)).or_else(|| {
            let fault = self.active_fault(Part::Service(id), &is_outage)?;
            let claim = format!("replicas of {at} are unavailable or slow (fault {fault})");
            Some(self.found(CauseKind::UnavailableReplica, Part::Service(id), claim).certain_if(false))
        })
    }

    /// Finds a network fault that may have delayed replication. The finding is marked as uncertain, because replication
    /// traffic is not traced.
    fn network_fault(&self, id: ServiceId) -> Option<Finding> {
        let fault = self.active_fault(Part::Service(id), &|hits| hits == Hits::Messages)?;
        let at = name(self.layout, Part::Service(id));
        let claim = format!("the network delays or cuts replication between replicas of {at} (fault {fault})");
        Some(self.found(CauseKind::Network, Part::Service(id), claim).certain_if(false))
    }

    /// Returns the name of the last fault that satisfies `predicate`, was active during the incident and can affect
    /// `part`.
    fn active_fault(&self, part: Part, predicate: &dyn Fn(Hits) -> bool) -> Option<&str> {
        let specs: Vec<_> = self.layout.scenario.injections().collect();
        let at = name(self.layout, part);
        let from = self.time(self.during.start);
        let until = self.time((self.onset + 1).min(self.during.end));
        let record = self.measure.chaos.injections.iter().rfind(|record| {
            let spec = &specs[usize::from(record.fault.0)];
            predicate(spec.what.hits())
                && [spec.target, spec.from].iter().all(|side| side.service.as_ref().is_none_or(|name| name == at))
                && record.begun.as_secs_f64() <= until
                && record.ended.is_none_or(|ended| ended.as_secs_f64() >= from)
        })?;
        Some(&self.layout.faults[usize::from(record.fault.0)])
    }
}
