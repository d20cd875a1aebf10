//! Tests HTTP/1.1, HTTP/2 and gRPC connections: balancing, limits, timeouts and name resolution.

mod balancing;
mod failures;
mod grpc;
mod keep_alive;
mod name_resolution;
mod validation;

use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use models::connection::ConnectionStats;
use models::outcome::Outcome;
use models::service::ServiceId;
use models::world::{Fact, World};
use sim_core::{Observer, Seed, Sim, Time};

/// Loads a scenario from its fields.
fn load(fields: &str) -> Loaded {
    let source = Source::new("test", format!("Scenario(name: \"test\", {fields})"));
    gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|errors| panic!("{}", errors.render(false)))
}

/// Records one tuple per workload request: (end time in seconds, outcome, latency in milliseconds).
#[derive(Clone, Default)]
struct Responses(Vec<(f64, Outcome, f64)>);

impl Observer<World> for Responses {
    fn fact(&mut self, now: Time, fact: &Fact) {
        if let Fact::Returned { customer: Some(_), outcome, latency, .. } = fact {
            self.0.push((now.since(Time::ZERO).as_secs_f64(), *outcome, 1e3 * latency.as_secs_f64()));
        }
    }
}

/// A finished run. Its first service is the one under test.
struct ConnectionRun {
    responses: Vec<(f64, Outcome, f64)>,
    stats: ConnectionStats,
    /// The requests that each replica has started.
    served: Vec<u64>,
}

impl ConnectionRun {
    fn count(&self, outcome: Outcome) -> usize {
        self.responses.iter().filter(|response| response.1 == outcome).count()
    }

    fn failed(&self) -> usize {
        self.responses.len() - self.count(Outcome::Ok)
    }

    /// The time of the last failure, in seconds.
    fn last_failure(&self) -> f64 {
        self.responses.iter().rfind(|response| response.1 != Outcome::Ok).expect("a request has failed").0
    }

    fn latencies(&self, outcome: Outcome) -> impl Iterator<Item = f64> {
        self.responses.iter().filter(move |response| response.1 == outcome).map(|response| response.2)
    }

    fn mean_latency(&self) -> f64 {
        self.latencies(Outcome::Ok).sum::<f64>() / self.count(Outcome::Ok) as f64
    }

    fn replicas_used(&self) -> usize {
        self.served.iter().filter(|served| **served > 0).count()
    }
}

/// Runs a scenario, and checks the world's invariants on the way.
fn run(fields: &str) -> ConnectionRun {
    const CHECKS: u64 = 200;
    let Loaded { scenario, inputs, .. } = load(fields);
    let mut sim = Sim::new(assemble(&scenario, &inputs, Seed::new(1)), Responses::default());
    sim.prime(World::start);
    for step in 1..=CHECKS {
        sim.run_until(Time::from_nanos(scenario.duration.as_nanos() / CHECKS * step));
        sim.world().check();
    }
    let mut stats = ConnectionStats::default();
    let history = sim.world().connection_history().iter();
    history.filter(|(_, service, _)| *service == ServiceId(0)).for_each(|(.., interval)| stats.add(interval));
    let served = sim.world().replicas_of(ServiceId(0), sim.now()).map(|(served, _)| served).collect();
    ConnectionRun { responses: sim.observer().0.clone(), stats, served }
}

#[track_caller]
fn assert_near(found: f64, expected: f64, tolerance: f64) {
    assert!((found / expected - 1.0).abs() <= tolerance, "expected {expected}, found {found}");
}
