//! Records an access log of client requests, as an ingress proxy would.

use std::collections::BTreeMap;

use language::layout::Layout;
use language::schema::Scenario;
use models::requests::plan::EndpointId;
use models::world::{Fact, World};
use sim_core::Time;
use sim_core::results::{AccessLog, Logged};
use sim_core::sim::{self, Observer};

use crate::monitor::code;

/// The maximum number of logged requests, which make a file of about 1 GiB.
const REQUESTS_MAX: usize = 10_000_000;

/// An observer that records the access log of one replication.
pub struct AccessLogObserver<'a> {
    layout: Layout<'a>,
    targets: BTreeMap<EndpointId, u16>,
    log: AccessLog,
}

impl AccessLogObserver<'_> {
    /// Creates an observer for a replication of `scenario`. It records at most the first ten million requests.
    pub fn new(scenario: &Scenario) -> AccessLogObserver<'_> {
        AccessLogObserver { layout: Layout::of(scenario), targets: BTreeMap::new(), log: AccessLog::default() }
    }

    /// Returns the log, in the order in which the requests ended.
    pub fn finish(self) -> AccessLog {
        self.log
    }
}

impl Observer<World> for AccessLogObserver<'_> {
    fn fact(&mut self, now: Time, fact: &<World as sim::World>::Fact) {
        let Fact::Returned { service, endpoint, outcome, latency, customer: Some(_), .. } = *fact else { return };
        if self.log.requests.len() == REQUESTS_MAX {
            return;
        }
        let targets = &mut self.log.targets;
        let target = *self.targets.entry(endpoint).or_insert_with(|| {
            targets.push(self.layout.endpoint_name(service, endpoint));
            targets.len() as u16 - 1
        });
        let ended_ns = now.as_nanos();
        let took_ns = latency.as_nanos();
        self.log.requests.push(Logged { ended_ns, took_ns, target, status: code(outcome) });
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `AccessLogObserver`")]
pub use self::AccessLogObserver as Asked;
