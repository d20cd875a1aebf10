//! Compares fault-injection runs with the fault-free baseline: which workloads lost goodput, by how much, and under
//! which fault.

use std::collections::BTreeSet;

use gameday_loader::layout::Caller;
use gameday_loader::schema::{Scenario, walk};

use super::call_counter::{Calls, TrialPhase, TrialStats};
use super::trial::{TrialFault, Trials};

/// The minimum number of requests from a call site for a percentage to be meaningful.
const REQUESTS_MIN: u64 = 20;

/// The goodput that one client call site lost under one fault.
#[derive(Clone, Copy)]
pub(super) struct GoodputLoss<'a> {
    /// The loss as a percentage of the baseline's goodput.
    pub(super) share: f64,
    pub(super) fault: &'a TrialFault,
    /// The index of the call site.
    pub(super) site: usize,
}

impl Trials<'_> {
    /// The call sites of workloads that send enough requests to be measured.
    pub(super) fn client_sites(&self) -> impl Iterator<Item = usize> {
        let is_client = |site: &usize| matches!(self.sites[*site].0, Caller::Workload(_));
        let are_many = |site: &usize| self.baseline.calls_at(*site, TrialPhase::Late).begun >= REQUESTS_MIN;
        (0..self.sites.len()).filter(is_client).filter(are_many)
    }

    /// Passes the fault of each fault-injection run to `select`. For each result that is `Some(value)`, yields (value,
    /// fault, statistics).
    pub(super) fn select<T>(
        &self,
        select: impl Fn(&TrialFault) -> Option<T>,
    ) -> impl Iterator<Item = (T, &TrialFault, &TrialStats)> {
        self.others.iter().filter_map(move |(fault, stats)| Some((select(fault)?, fault, stats)))
    }

    /// The goodput that `site` lost, as a percentage of its goodput in the baseline.
    pub(super) fn harm(&self, stats: &TrialStats, site: usize, phase: TrialPhase) -> f64 {
        let good = |stats: &TrialStats| share(stats.calls_at(site, phase).good, stats.calls_at(site, phase).begun);
        let baseline = good(&self.baseline);
        if baseline > 0.0 { 100.0 * (1.0 - good(stats) / baseline).max(0.0) } else { 0.0 }
    }

    /// The largest goodput loss over all faults and client call sites for which `counts(fault, site)` is true.
    pub(super) fn worst(
        &self,
        phase: TrialPhase,
        counts: impl Fn(&TrialFault, usize) -> bool,
    ) -> Option<GoodputLoss<'_>> {
        let harms = self.others.iter().flat_map(|(fault, stats)| {
            self.client_sites().map(move |site| GoodputLoss { share: self.harm(stats, site, phase), fault, site })
        });
        let counting = harms.filter(|harm| counts(harm.fault, harm.site));
        // Keep the first in a tie.
        counting.reduce(|worst, harm| if harm.share > worst.share { harm } else { worst })
    }

    /// The largest goodput loss in either phase of the faults for which `counts` is true.
    pub(super) fn worst_in_fault(&self, counts: impl Fn(&TrialFault) -> bool) -> Option<GoodputLoss<'_>> {
        let losses = [TrialPhase::Early, TrialPhase::Late].map(|phase| self.worst(phase, |fault, _| counts(fault)));
        losses.into_iter().flatten().max_by(|one, other| one.share.total_cmp(&other.share))
    }

    /// The service that is called at `site`.
    pub(super) fn called(&self, site: usize) -> usize {
        self.scenario.resolve(&self.sites[site].1).expect("call targets are validated").0
    }

    /// All services that a call at `site` can reach, directly or indirectly.
    pub(super) fn needed(&self, site: usize) -> BTreeSet<usize> {
        let mut open = vec![self.sites[site].1.as_str()];
        let mut visited = BTreeSet::new();
        while let Some(to) = open.pop() {
            let Some((service, endpoint)) = self.scenario.resolve(to).filter(|place| visited.insert(*place)) else {
                continue;
            };
            walk("", &self.scenario.services[service].endpoints[endpoint], &mut |_, step| {
                open.extend(step.calls().iter().map(|call| call.to.as_str()));
                if let gameday_loader::schema::Step::Use(usage) = step {
                    let component = self.scenario.components.get(&usage.of);
                    open.extend(component.iter().flat_map(|component| component.calls()).map(|(_, to)| to));
                }
            });
        }
        visited.into_iter().map(|(service, _)| service).collect()
    }

    /// The workload's name, such as "buyers", or "crowd at shop/buy" if it calls several endpoints.
    pub(super) fn client_label(&self, site: usize) -> String {
        let (caller, to) = &self.sites[site];
        let Caller::Workload(id) = caller else { return to.clone() };
        let (name, workload) =
            self.scenario.workloads.get_index(usize::from(id.0)).expect("the calling workload exists");
        if workload.targets().len() > 1 { format!("{name} at {to}") } else { name.clone() }
    }

    /// The name of a service.
    pub(super) fn name(&self, service: usize) -> &str {
        name(self.scenario, service)
    }
}

impl TrialStats {
    pub(super) fn calls_at(&self, site: usize, phase: TrialPhase) -> &Calls {
        &self.calls[site][phase as usize]
    }
}

/// The name of a service.
pub(super) fn name(scenario: &Scenario, service: usize) -> &str {
    scenario.services.get_index(service).map_or("", |(name, _)| name)
}

/// `part` as a percentage of `all`, or zero if both are zero.
pub(super) fn share(part: u64, all: u64) -> f64 {
    100.0 * part as f64 / all.max(1) as f64
}
