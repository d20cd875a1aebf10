//! Compares trials with the baseline: which workloads lost goodput, by how much, and under which fault.

use std::collections::BTreeSet;

use language::layout::Caller;
use language::schema::{Scenario, walk};

use super::trial::{TrialFault, Trials};
use super::watch::{Calls, Seen, Stretch};

/// The minimum number of requests from a call site for a percentage to be meaningful.
const CUSTOMERS_LEAST: u64 = 20;

/// The goodput that one client call site lost under one fault.
#[derive(Clone, Copy)]
pub(super) struct Harm<'a> {
    /// The loss as a percentage of the baseline's goodput.
    pub(super) share: f64,
    pub(super) blow: &'a TrialFault,
    /// The index of the call site.
    pub(super) site: usize,
}

impl Trials<'_> {
    /// The call sites of workloads that send enough requests to be measured.
    pub(super) fn customers(&self) -> impl Iterator<Item = usize> {
        let asks = |site: &usize| matches!(self.sites[*site].0, Caller::Workload(_));
        let are_many = |site: &usize| self.calm.of(*site, Stretch::Late).begun >= CUSTOMERS_LEAST;
        (0..self.sites.len()).filter(asks).filter(are_many)
    }

    /// The trials for which `select` returns a value, each with that value.
    pub(super) fn of<T>(&self, of: impl Fn(&TrialFault) -> Option<T>) -> impl Iterator<Item = (T, &TrialFault, &Seen)> {
        self.others.iter().filter_map(move |(blow, seen)| Some((of(blow)?, blow, seen)))
    }

    /// The goodput that `site` lost, as a percentage of its goodput in the baseline.
    pub(super) fn harm(&self, seen: &Seen, site: usize, stretch: Stretch) -> f64 {
        let good = |seen: &Seen| share(seen.of(site, stretch).good, seen.of(site, stretch).begun);
        let calm = good(&self.calm);
        if calm > 0.0 { 100.0 * (1.0 - good(seen) / calm).max(0.0) } else { 0.0 }
    }

    /// The largest goodput loss among the pairs of fault and call site that `counts` accepts.
    pub(super) fn worst(&self, stretch: Stretch, counts: impl Fn(&TrialFault, usize) -> bool) -> Option<Harm<'_>> {
        let harms = self.others.iter().flat_map(|(blow, seen)| {
            self.customers().map(move |site| Harm { share: self.harm(seen, site, stretch), blow, site })
        });
        let counting = harms.filter(|harm| counts(harm.blow, harm.site));
        // Keep the first in a tie.
        counting.reduce(|worst, harm| if harm.share > worst.share { harm } else { worst })
    }

    /// The service that is called at `site`.
    pub(super) fn called(&self, site: usize) -> usize {
        self.scenario.resolve(&self.sites[site].1).expect("it has been checked").0
    }

    /// All services that a call at `site` can reach, directly or indirectly.
    pub(super) fn needed(&self, site: usize) -> BTreeSet<usize> {
        let (mut open, mut seen) = (vec![self.sites[site].1.as_str()], BTreeSet::new());
        while let Some(to) = open.pop() {
            let Some((service, endpoint)) = self.scenario.resolve(to).filter(|place| seen.insert(*place)) else {
                continue;
            };
            walk("", &self.scenario.services[service].endpoints[endpoint], &mut |_, step| {
                open.extend(step.calls().iter().map(|call| call.to.as_str()));
                if let language::schema::Step::Use(usage) = step {
                    let component = self.scenario.components.get(&usage.of);
                    open.extend(component.iter().flat_map(|component| component.calls()).map(|(_, to)| to));
                }
            });
        }
        seen.into_iter().map(|(service, _)| service).collect()
    }

    /// The workload's name, such as "buyers", or "crowd at shop/buy" if it calls several endpoints.
    pub(super) fn who(&self, site: usize) -> String {
        let (caller, to) = &self.sites[site];
        let Caller::Workload(id) = caller else { return to.clone() };
        let (name, workload) = self.scenario.workloads.get_index(usize::from(id.0)).expect("it has customers");
        if workload.targets().len() > 1 { format!("{name} at {to}") } else { name.clone() }
    }

    /// The name of a service.
    pub(super) fn name(&self, service: usize) -> &str {
        name(self.scenario, service)
    }
}

impl Seen {
    pub(super) fn of(&self, site: usize, stretch: Stretch) -> &Calls {
        &self.calls[site][stretch as usize]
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
