//! Conserves the total traffic if a change moves a part of it to a new service.
//!
//! Six pods that become three for `/` and three for `/search` get the same requests as before. The files do not say how
//! many each route gets, so the requests are divided as the pods are.

use gameday_syntax::tree::Item;
use import::layout::Snapshot;
use sim_core::Rate;

use crate::assumptions::entry_services;

/// A new workload whose requests were part of an old one.
pub(super) struct Split {
    pub(super) workload: String,
    /// The new service that gets them.
    pub(super) service: String,
    /// The old workload.
    from: String,
    /// The fraction of its requests.
    share: f64,
}

impl Split {
    /// Finds the new workloads of `head` that go to a new service with the same image as the target of an old workload.
    pub(super) fn all([base, head]: [&Item; 2], snapshot: &Snapshot) -> Vec<Split> {
        let target = |workload: &Item| entry_services(workload).pop_first();
        let replicas = |service: &str| {
            head.at(&["services", service, "replicas"])
                .and_then(|count| count.compact().parse::<f64>().ok())
                .unwrap_or(1.0)
        };
        let mut all: Vec<Split> = Vec::new();
        for old in base.all("workloads").iter().filter(|own| rate(own).is_some()) {
            let Some(kept) = head.at(&["workloads", &old.name]).and_then(target) else { continue };
            let is_split = |(workload, service): &(&Item, String)| {
                base.at(&["workloads", &workload.name]).is_none()
                    && base.at(&["services", service]).is_none()
                    && workload.get("rate").is_some_and(Item::has_guess)
                    && snapshot.program(service).is_some_and(|own| Some(own) == snapshot.program(&kept))
                    && all.iter().all(|known| known.workload != workload.name)
            };
            let new = head.all("workloads").iter().filter_map(|own| Some((own, target(own)?)));
            let new = Vec::from_iter(new.filter(is_split));
            let total = replicas(&kept) + new.iter().map(|(_, service)| replicas(service)).sum::<f64>();
            all.extend(new.into_iter().filter(|_| replicas(&kept) > 0.0).map(|(workload, service)| Split {
                workload: workload.name.clone(),
                from: old.name.clone(),
                share: replicas(&service) / total,
                service,
            }));
        }
        all
    }

    /// Moves the requests in `scenario`, if it has the new workload. `base` has the old rate.
    pub(super) fn apply(&self, scenario: &mut Item, base: &Item) {
        let rate_in = |root: &Item, name: &str| root.at(&["workloads", name]).and_then(rate);
        let (Some(whole), Some(left)) = (rate_in(base, &self.from), rate_in(scenario, &self.from)) else { return };
        if scenario.at(&["workloads", &self.workload]).is_none() {
            return;
        }
        for (name, rate) in [(&self.workload, whole * self.share), (&self.from, left - whole * self.share)] {
            let text = Item::string(&Rate::per_second(rate).to_string()).head().to_owned();
            scenario.at_mut(&["workloads", name, "rate"]).into_iter().for_each(|own| own.set_literal(text.clone()));
        }
    }

    /// What the review has assumed, as a sentence.
    pub(super) fn condition(&self) -> String {
        let Split { service, from, share, .. } = self;
        format!(
            "The change is safe if {service} gets about {:.0}% of the requests of {from}, as it has of the pods. No fault was \
             injected into {service}; `gameday audit` does that.",
            100.0 * share
        )
    }
}

fn rate(workload: &Item) -> Option<f64> {
    Some(workload.get("rate")?.as_string()?.parse::<Rate>().ok()?.as_per_second())
}
