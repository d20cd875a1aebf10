//! Determines whether a service is short of CPU because of its limit, its node or the warm-up of its new pods.

use std::ops::Range;

use models::cpu::CpuUsage;
use models::requests::attribution::Part;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::Time;
use sim_core::cause_kind::CauseKind;
use sim_core::root_cause::{Cause, Evidence};

use super::baseline::CHANGED;
use super::chain::Chain;
use super::load::FULL;
use super::{Analysis, name};
use crate::metrics::cpu::{starved_share, throttled_share};

/// Throttling, a saturated node or warm-up is blamed if the time lost to it exceeds this fraction of the CPU time used.
const SIGNIFICANT: f64 = 0.25;
/// If there is no healthy period to compare with, a service is blamed as a noisy neighbour only if the victim's CPU
/// demand is at most this multiple of the neighbour's.
const VICTIM_DEMAND_RATIO_MAX: f64 = 2.0;

impl Analysis<'_> {
    fn cpu_usage(&self, id: ServiceId, steps: &Range<usize>) -> CpuUsage {
        let start = |step: usize| step.checked_sub(1).map_or(Time::ZERO, |before| self.measure.run.steps[before].end);
        self.measure.cpu_usage(id, start(steps.start), start(steps.end))
    }

    /// Whether the threads of a service lose much time to throttling or to a saturated node.
    pub(super) fn waits_for_cpu(&self, id: ServiceId, steps: &Range<usize>) -> bool {
        let usage = self.cpu_usage(id, steps);
        usage.throttled + usage.starved > SIGNIFICANT * usage.used
    }

    /// Whether a service runs event loops, and they are busy nearly all the time while it is saturated.
    pub(super) fn are_event_loops_full(&self, id: ServiceId) -> bool {
        let cores = self.service(id).usable_cores().filter(|_| self.service(id).event_loop);
        cores.zip(self.overloaded(id)).is_some_and(|(cores, steps)| {
            self.gauge(id, Gauge::Working, &steps) >= FULL * cores * self.gauge(id, Gauge::Running, &steps)
        })
    }

    /// Returns a cause if the service is throttled by its CPU limit.
    pub(super) fn throttling(&self, id: ServiceId) -> Option<Cause> {
        let usage = self.cpu_usage(id, &self.during);
        let at = Part::Service(id);
        let limit = self.service(id).pod.cpu_limit.filter(|_| usage.throttled > SIGNIFICANT * usage.used)?;
        let claim = format!("{} is throttled by its CPU limit of {limit}", name(self.layout, at));
        let of = "of its CPU periods are throttled".to_owned();
        Some(self.finding(CauseKind::CpuLimit, at, claim, vec![Evidence::Share { share: throttled_share(&usage), of }]))
    }

    /// Returns a cause if the service's nodes are saturated.
    pub(super) fn starvation(&self, id: ServiceId) -> Option<Cause> {
        let usage = self.cpu_usage(id, &self.during);
        let at = Part::Service(id);
        (usage.starved > (SIGNIFICANT * usage.used).max(usage.throttled)).then(|| {
            let claim = format!("the nodes of {} are out of CPU", name(self.layout, at));
            let of = "of the time that its threads could run, they wait for a core".to_owned();
            self.finding(CauseKind::NodeCpu, at, claim, vec![Evidence::Share { share: starved_share(&usage), of }])
        })
    }

    /// Extends `chain` with the warm-up of a service's new pods, if warm-up takes much of the service's CPU time.
    pub(super) fn explain_warm_up(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let at = Part::Service(id);
        // Read CPU usage from the gauge, because pods without a cgroup have no other record of it.
        let used = self.gauge(id, Gauge::Working, &self.during) * self.seconds(&self.during);
        let extra = self.cpu_usage(id, &self.during).warm_up;
        let share = extra / used.max(extra);
        let claim = format!("new pods of {} are still warming up", name(self.layout, at));
        let evidence = Evidence::Share { share, of: "of its CPU time is due to warm-up".to_owned() };
        share > SIGNIFICANT && chain.push(self.finding(CauseKind::WarmUp, at, claim, vec![evidence]), at)
    }

    /// Extends `chain` with a service's saturated nodes and the noisy neighbour that saturated them, if there is one.
    pub(super) fn explain_neighbour(&self, chain: &mut Chain, id: ServiceId) -> bool {
        let (Some(starvation), Some(other)) = (self.starvation(id), self.cpu_usage(id, &self.during).neighbour) else {
            return false;
        };
        // Usage cannot rise on a saturated node, so compare CPU demand instead.
        let demand = |service: ServiceId, steps: &Range<usize>| {
            let usage = self.cpu_usage(service, steps);
            (usage.used + usage.starved) / self.seconds(steps)
        };
        let cores = |service: ServiceId, steps: &Range<usize>| self.gauge(service, Gauge::Working, steps);
        let before = self.before(|steps| cores(other, steps));
        let during = cores(other, &self.during);
        let own_before = self.before(|steps| cores(id, steps));
        let is_noisy = match before.is_finite() {
            true => during > CHANGED * before && during - before > cores(id, &self.during) - own_before,
            false => {
                during >= cores(id, &self.during)
                    && demand(other, &self.during) >= demand(id, &self.during) / VICTIM_DEMAND_RATIO_MAX
            }
        };
        if !is_noisy || !chain.push(starvation, Part::Service(id)) {
            return false;
        }
        let at = Part::Service(other);
        let claim =
            format!("{} is a noisy neighbour of {}", name(self.layout, at), name(self.layout, Part::Service(id)));
        let usual = if before.is_finite() { format!(", up from {before:.1}") } else { String::new() };
        let evidence = vec![Evidence::Seen(format!("it uses {during:.1} cores{usual}"))];
        if chain.push(self.finding(CauseKind::NoisyNeighbour, at, claim, evidence), at)
            && !self.explain_warm_up(chain, other)
        {
            let sites = self.sites_to(other);
            _ = self.earliest_first(&self.during).iter().any(|part| part.explain_load(chain, &sites));
        }
        true
    }
}
