//! Finds the source of a service's extra load.
//!
//! The search walks up the call graph, always to the caller whose calls rose the most. It ends where the rise starts:
//! at a workload, at retries, at a cache that misses, at a consumer that drains a backlog, or at a service that makes
//! more calls per request.

use std::ops::Range;

use gameday_loader::layout::Caller;
use models::component::ComponentId;
use models::metric_spec;
use models::requests::attribution::{Part, Repeat};
use models::requests::plan::SiteId;
use models::requests::workload::WorkloadId;
use models::service::ServiceId;
use models::world::Gauge;
use sim_core::cause_kind::CauseKind;
use sim_core::metric_value::Better;
use sim_core::root_cause::{Cause, Evidence};

use super::baseline::change;
use super::chain::Chain;
use super::{Analysis, kinds, name, ranked, versioned};
use crate::metrics::component_readings::over_time;

/// A backlog must have at least this many messages to be blamed for a rise in calls.
const BACKLOG_MIN: f64 = 10.0;
/// The peak of the traffic is the highest mean of this many equal parts of an incident.
const PEAK_BLOCKS: usize = 16;
/// A part is higher only if it is so by this many standard deviations of its request count.
const PEAK_SIGMAS: f64 = 4.0;

impl Analysis<'_> {
    /// Extends `chain` with the source of a rise in attempts through the call `sites`. Returns false if none is found.
    pub(super) fn explain_load(&self, chain: &mut Chain, sites: &[SiteId]) -> bool {
        self.explain_callers(chain, sites) || self.explain_repeats(chain, sites)
    }

    /// Extends `chain` with the source of a rise in calls through the call `sites`, not counting retries and hedges.
    pub(super) fn explain_callers(&self, chain: &mut Chain, sites: &[SiteId]) -> bool {
        if self.risen(&|steps| self.calls(sites, steps)).is_none() || !chain.may_ask() {
            return false;
        }
        let rise =
            |site: &SiteId| self.calls(&[*site], &self.during) - self.before(|steps| self.calls(&[*site], steps));
        let Some(&(top, _)) = ranked(sites.iter().map(|site| (*site, rise(site)))).first() else { return false };
        let caller = self.layout.sites[usize::from(top.0)].caller;
        let inbound = self.sites_into_endpoint_of(top);
        let is_alike = |site: &&SiteId| {
            self.layout.sites[usize::from(site.0)].caller == caller
                && (inbound.is_empty() || self.endpoint_of(**site) == self.endpoint_of(top))
        };
        let caller_sites: Vec<SiteId> = sites.iter().filter(is_alike).copied().collect();
        let Some(rates) = self.risen(&|steps| self.calls(&caller_sites, steps)) else { return false };
        match caller {
            Caller::Workload(id) => self.blame_workload(chain, id),
            Caller::Component(id) => self.explain_deliveries(chain, id, &caller_sites, rates),
            Caller::Service(id) => {
                // Fall back to all calls to the service, because an endpoint that only a new version uses has no
                // callers of its own.
                let inbound = if inbound.is_empty() { self.sites_to(id) } else { inbound };
                if self.explain_sudden_misses(chain, &caller_sites, &inbound) {
                    return true;
                }
                let received = self.risen(&|steps| self.attempts(&inbound, steps));
                // The caller's outgoing calls are its incoming traffic times its calls per request. Follow the load
                // further upstream only if the incoming traffic is the factor that rose more.
                let passes_on = received.is_some_and(|(before, during)| {
                    let times = during / before;
                    times * times >= rates.1 / rates.0
                });
                match passes_on {
                    true => self.explain_load(chain, &inbound),
                    false => self.explain_cold_cache(chain, &caller_sites) || self.blame_caller(chain, id, top, rates),
                }
            }
            Caller::Probes => false,
        }
    }

    fn blame_workload(&self, chain: &mut Chain, id: WorkloadId) -> bool {
        let sites = self.sites(&|caller, _| caller == Caller::Workload(id));
        let rate = |steps: &Range<usize>| self.calls(&sites, steps);
        let at = self.layout.caller(Caller::Workload(id)).to_owned();
        let (kind, claim) = match self.layout.scenario.workloads[usize::from(id.0)].clients {
            Some(_) => (CauseKind::Reconnects, format!("many clients of {at} connect at once")),
            None => (CauseKind::Traffic, format!("traffic from {at} has increased")),
        };
        let evidence = vec![change("request rate", "1/s", (self.before(rate), self.settled(&rate)))];
        // Keep the root cause's location at the overloaded service or component, because a location (`Part`) cannot be
        // a workload.
        chain.push(Cause { kind: kind.to_owned(), at, claim, from_s: None, is_certain: true, evidence }, chain.part())
    }

    /// Raises the evidence of a rise in traffic to the peak of the whole incident. The chain saw only its start.
    pub(super) fn show_whole_rise(&self, chain: &mut [Cause]) {
        let Some(Cause { at, evidence, .. }) = chain.iter_mut().find(|cause| cause.kind == CauseKind::Traffic) else {
            return;
        };
        let [Evidence::Changed { during, .. }] = &mut evidence[..] else { return };

        let steps = &self.measure.workloads[usize::from(self.layout.workload(at).0)].steps[self.during.clone()];
        for block in steps.rchunks_exact(steps.len().div_ceil(PEAK_BLOCKS).max(1)) {
            let requests = block.iter().map(|step| step.begun as f64).sum::<f64>();
            let seconds = block.iter().map(|step| step.length.as_secs_f64()).sum::<f64>();
            if requests - PEAK_SIGMAS * requests.sqrt() > *during * seconds {
                *during = requests / seconds;
            }
        }
    }

    /// Extends `chain` with the reason why a service makes more calls than before, although it receives no more
    /// requests.
    fn blame_caller(&self, chain: &mut Chain, id: ServiceId, site: SiteId, rates: (f64, f64)) -> bool {
        let at = Part::Service(id);
        let callee = name(self.layout, Part::Service(self.callee(site)));
        let evidence = vec![change(&format!("its call rate to {callee}"), "1/s", rates)];
        let earlier = self.over(self.lead_up(self.during.start));
        let is_catching_up = self.gauge(id, Gauge::Waiting, &earlier.during) >= 1.0
            && self.risen(&|steps| self.throughput(id, steps)).is_some();
        if is_catching_up {
            let claim = format!("{} works off its queue", name(self.layout, at));
            let explain = |chain: &mut Chain| earlier.extend_by_any(chain, earlier.first_causes(&self.sites_to(id)));
            return chain.push_if(self.finding(CauseKind::Backlog, at, claim, evidence), at, &explain);
        }
        let version = self.new_version(id);
        let claim = format!("{} calls {callee} more often per request", versioned(self.layout, at, version));
        chain.push(
            Cause { is_certain: version.is_some(), ..self.finding(CauseKind::MoreCalls, at, claim, evidence) },
            at,
        )
    }

    /// Extends `chain` with the reason why a queue or stream delivers more messages than before: a backlog, or more
    /// publishing.
    fn explain_deliveries(&self, chain: &mut Chain, id: ComponentId, sites: &[SiteId], rates: (f64, f64)) -> bool {
        let mut meters = self.measure.components[usize::from(id.0)].iter();
        let level = meters.find(|meter| {
            matches!(meter.reading.kind, metric_spec::Kind::Level(_)) && meter.reading.better == Better::Lower
        });
        let backlog = level.map_or_else(Vec::new, |meter| over_time(meter, &self.measure.run.steps));
        let size = |step: &usize| backlog.get(*step).copied().unwrap_or(0.0);
        let peak = self.lead_up(self.during.start).max_by(|a, b| size(a).total_cmp(&size(b))).unwrap_or(0);
        if size(&peak) < BACKLOG_MIN || self.host_site(id) == Some(sites[0]) {
            let publishers = self.users_of(id).into_iter().flat_map(|user| self.sites_to(user));
            return self.explain_load(chain, &publishers.collect::<Vec<_>>());
        }
        let consumer = Part::Service(self.callee(sites[0]));
        let [queue, by] = [Part::Component(id), consumer].map(|part| name(self.layout, part));
        let waited = Evidence::Seen(format!("{:.0} messages were waiting", size(&peak)));
        let claim = format!("{by} drains the backlog of {queue}");
        let cause = self.finding(
            CauseKind::Backlog,
            consumer,
            claim,
            vec![change("its message rate", "1/s", (rates.0, self.settled(&|steps| self.calls(sites, steps)))), waited],
        );
        if !chain.push(cause, consumer) {
            return false;
        }
        let start = (0..peak).rev().take_while(|step| size(step) >= 1.0).last().unwrap_or(peak);
        let growth = self.over(start..peak + 1);
        growth.extend_by_any(chain, growth.first_causes(sites));
        true
    }

    /// Extends `chain` with the retries or hedges at the call `sites` and their cause, unless the chain already has
    /// that cause.
    fn explain_repeats(&self, chain: &mut Chain, sites: &[SiteId]) -> bool {
        let all = self.steps().iter().flat_map(|step| &step.repeats).filter(|((site, _), _)| sites.contains(site));
        let Some(&((site, how), _)) = ranked(all.map(|(key, count)| (*key, *count as f64))).first() else {
            return false;
        };
        let repeats = |steps: &Range<usize>| self.attempts(sites, steps) - self.calls(sites, steps);
        let (Some(rates), Some(_)) = (self.risen(&repeats), self.risen(&|steps| self.attempts(sites, steps))) else {
            return false;
        };
        let callee = Part::Service(self.callee(site));
        let caller = self.layout.sites[usize::from(site.0)].caller;
        let from = self.layout.caller(caller);
        let to = name(self.layout, callee);
        if how == Repeat::Shadow {
            let claim = format!("{} receives shadow traffic", versioned(self.layout, callee, None));
            return chain.push(
                self.finding(kinds::of_repeat(how), callee, claim, vec![change("its rate", "1/s", rates)]),
                callee,
            );
        }
        let claim = format!("{from} repeats its calls to {to}");
        let evidence = vec![change(&format!("the rate of {}", how.label()), "1/s", rates)];
        let cause = Cause { at: from.to_owned(), ..self.finding(kinds::of_repeat(how), callee, claim, evidence) };
        let wider = self.over(self.lead_up(self.during.start).start..self.during.end);
        chain.push_if(cause, callee, &|chain| wider.extend_by_any(chain, wider.first_causes(&[site])))
    }
}
