//! Validates the names in `allow`. A misspelt name would allow nothing, and the run would fail without saying why.

use sim_core::harm::Harm;

use super::Check;
use crate::schema::Allowance;

impl Check<'_> {
    pub(super) fn allowances(&mut self) {
        let scenario = self.scenario;
        for (index, allowance) in self.scenario.allow.iter().enumerate() {
            let path = format!("allow[{index}]");
            match allowance {
                Allowance::Harm(text) => self.allowed_harm(&path, text),
                Allowance::SteadyState(name) => self.named(&path, "steady state", name, &scenario.steady_state),
                Allowance::Restarts(name)
                    if scenario.components.get(name).is_some_and(|component| component.group().is_some()) => {}
                Allowance::Restarts(name) => self.named(&path, "service", name, &scenario.services),
                Allowance::Abort | Allowance::FullNode => {}
                // Commands that inject their own faults remove those of the scenario, and keep `allow`.
                Allowance::NoEffect(_) if self.layout.faults.is_empty() => {}
                Allowance::NoEffect(name) => {
                    let titles = self.layout.faults.clone();
                    let is_other = scenario.workloads.contains_key(name) || self.layout.releases.contains(name);
                    if !titles.contains(name) && !is_other {
                        self.unknown(&path, "fault or action", name, titles.iter().map(String::as_str));
                    }
                }
            }
        }
    }

    fn allowed_harm(&mut self, path: &str, text: &str) {
        let scenario = self.scenario;
        let (subject, id) = Allowance::split(text);
        let Some(harm) = Harm::from_id(id) else {
            return self.unknown(path, "kind of harm", id, Harm::ALL.iter().map(|harm| harm.id()));
        };
        let (what, known): (&str, Vec<&String>) = match harm {
            Harm::Requests => {
                ("workload or region", scenario.workloads.keys().chain(scenario.regions.keys()).collect())
            }
            Harm::DegradedResponses => ("workload", scenario.workloads.keys().collect()),
            Harm::BlockedDrain => ("service", scenario.services.keys().collect()),
            // Commands that make their own releases remove those of the scenario, and keep `allow`.
            Harm::BlockedRollout => return,
            _ => ("component", scenario.components.keys().collect()),
        };
        if let Some(subject) = subject.filter(|subject| known.iter().all(|name| name != subject)) {
            self.unknown(path, what, subject, known.into_iter().map(String::as_str));
        }
    }
}
