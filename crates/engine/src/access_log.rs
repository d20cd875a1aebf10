//! Records an access log of client requests, as an ingress proxy would.

use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::requests::plan::EndpointId;
use models::world::{Fact, World};
use sim_core::Time;
use sim_core::results::{AccessLog, Logged};
use sim_core::sim::{self, Observer};

use crate::monitor::code;

/// The maximum number of logged requests, which make a file of about 1 GiB.
const REQUESTS_MAX: usize = 10_000_000;

/// An observer that records the access log of one replication.
pub struct AccessLogObserver {
    /// The names of the endpoints, by id.
    endpoints: Vec<String>,
    targets: BTreeMap<EndpointId, u16>,
    log: AccessLog,
}

impl AccessLogObserver {
    /// Creates an observer for a replication of `scenario`. It records at most the first ten million requests.
    pub fn new(scenario: &Scenario) -> AccessLogObserver {
        let endpoints = Layout::of(scenario).endpoint_names();
        AccessLogObserver { endpoints, targets: BTreeMap::new(), log: AccessLog::default() }
    }

    /// Returns the log, in the order in which the requests ended.
    pub fn finish(self) -> AccessLog {
        self.log
    }
}

impl Observer<World> for AccessLogObserver {
    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        let Fact::Returned { endpoint, outcome, latency, customer: Some(_), .. } = *fact else { return };
        if self.log.requests.len() == REQUESTS_MAX {
            return;
        }
        let targets = &mut self.log.targets;
        let target = *self.targets.entry(endpoint).or_insert_with(|| {
            targets.push(self.endpoints[usize::from(endpoint.0)].clone());
            targets.len() as u16 - 1
        });
        let ended_ns = now.as_nanos();
        let took_ns = latency.as_nanos();
        self.log.requests.push(Logged { ended_ns, took_ns, target, status: code(outcome) });
    }
}
