//! The service level agreement of a dependency, and the fault that stands for it.

use models::chaos::{Disruption, Errors, Random, Schedule};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SimDuration};

use super::{Fault, Scenario, Target};

/// The uptime that a provider promises. An estimate of availability gives the service random outages that use all of
/// the allowed downtime. They are a fault named "NAME outage", in which every request gets an error.
///
/// Limitations: a plain run has no such outage. Real outages can also be partial, or make requests hang. The
/// service's pods are simulated among the others, so a fault of any node or zone can hit them too.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sla {
    /// Share of the time in which the service is up, such as "99.95%".
    pub uptime: Ratio,
    /// Duration of one outage. Default: 30min.
    #[serde(default = "outage_default")]
    pub outage: SimDuration,
}

fn outage_default() -> SimDuration {
    SimDuration::from_secs(30 * 60)
}

impl Sla {
    /// Whether the service is sometimes up and sometimes down.
    pub fn is_valid(self) -> bool {
        self.uptime.fraction() > 0.0 && self.uptime.fraction() < 1.0 && self.outage > SimDuration::ZERO
    }

    fn fault(self, service: &str) -> Fault {
        // Outages can overlap, so the service is up while a Poisson number of them is zero.
        let mean = self.outage.scale(-1.0 / libm::log(self.uptime.fraction()));
        Fault {
            name: Some(format!("{service} outage")),
            what: Disruption::Errors(Errors(Ratio::ONE)),
            target: Target { service: Some(service.to_owned()), ..Target::default() },
            from: Target::default(),
            when: Schedule::Random(Random { mean, from: SimDuration::ZERO, until: None }),
            lasts: Some(self.outage.into()),
            until: None,
            status: None,
            whole: false,
            new_pods: true,
        }
    }
}

impl Scenario {
    /// Adds the outages of the services with an `sla`, if the scenario is estimated and does not list them yet.
    pub fn add_sla_outages(&mut self) {
        for (name, service) in self.services.iter().filter(|_| self.estimate_over.is_some()) {
            if let Some(fault) = service.sla.filter(|sla| sla.is_valid()).map(|sla| sla.fault(name))
                && !self.faults.contains(&fault)
            {
                self.faults.push(fault);
            }
        }
    }
}
