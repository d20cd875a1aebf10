//! Implements a custom load balancer and compares it with a built-in one on recorded traffic.
//!
//! The traffic is from the 1998 World Cup website during a penalty shoot-out (`scenarios/worldcup98.ron`). The load in
//! Europe exceeds that region's capacity, while replicas in other regions are idle. The built-in power-of-two-choices
//! balancer uses every replica, but sends most requests across an ocean. [`NearUnlessFull`] keeps requests in their
//! region while the region has spare capacity. This is the simplest form of the spillover in Google's and Envoy's
//! locality-aware load balancing.
//!
//! ```text
//! cargo run --release --example custom_balancer
//! ```
//!
//! A strategy is a state machine behind one small trait. It receives events and returns decisions; it never schedules
//! events, draws from a shared random stream or reads a clock. Both runs use the same seed, so they see identical
//! traffic: the same requests, with the same work, at the same times.
//!
//! To select a strategy by name in scenario files, add it to the workspace. See `docs/guides/custom-strategies.md`.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example prints its results")]

use std::process::ExitCode;
use std::sync::atomic::AtomicBool;

use models::balance::{BackendId, Backends, Balance, Choice};
use models::service::ServiceId;
use models::world::World;
use scenarios::Loaded;
use sim_core::results::Results;
use sim_core::{Draw, Time, metric};

/// Picks the less loaded of two backends in the caller's region. If that one is saturated, picks from all regions.
#[derive(Clone)]
struct NearUnlessFull {
    /// The number of calls in flight at which a backend counts as saturated.
    full: u32,
    /// The available backends, by region.
    near: Vec<Vec<BackendId>>,
}

impl Balance for NearUnlessFull {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let load = |id: &BackendId| backends.connections[id.index()];
        let near = &self.near[usize::from(choice.region.0)];
        let near = (0..near.len().min(2)).map(|_| near[choice.draws.below(near.len())]);
        // A retry must avoid the backends that it has already tried.
        let best = near.filter(|id| !choice.tried.contains(id)).min_by_key(load);
        if best.is_some_and(|id| load(&id) < self.full) {
            return best;
        }
        let first = backends.draw(choice, &[]);
        let second = backends.draw(choice, first.as_slice());
        first.into_iter().chain(second).min_by_key(load)
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.near.iter_mut().for_each(Vec::clear);
        for &id in backends.open_ids() {
            self.near[usize::from(backends.regions[id.index()].0)].push(id);
        }
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

/// Scenario overrides that select five minutes of traffic from the World Cup penalty shoot-out, and let any request use
/// a replica in any region.
const CHANGES: [&str; 3] =
    ["duration=5min", "workloads.visitors.arrivals.from=45h30min", "services.site.balancer=PowerOfChoices(choices: 2)"];

fn main() -> ExitCode {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/worldcup98.ron");
    let loaded = match scenarios::load(file, &CHANGES.map(String::from)) {
        Ok(loaded) => loaded,
        Err(diagnostics) => {
            eprintln!("{}", diagnostics.render(false));
            return ExitCode::FAILURE;
        }
    };
    let index = loaded.scenario.services.get_index_of("site").expect("the scenario has a service named `site`");
    let regions = loaded.scenario.regions.len();
    // Set `full` to three times a replica's worker count. A lower threshold does no better than ignoring locality:
    // cross-region calls stay in flight for a long time, so a few of them make every replica look saturated, and then
    // all calls spill over to other regions.
    let near_unless_full = |world: &mut World| {
        let balancer = NearUnlessFull { full: 12, near: vec![Vec::new(); regions] };
        world.set_balancer(ServiceId(index as u16), Box::new(balancer));
    };
    report("PowerOfChoices", &run(&loaded, &|_| {}));
    report("NearUnlessFull", &run(&loaded, &near_unless_full));
    ExitCode::SUCCESS
}

fn run(loaded: &Loaded, prepare: &(dyn Fn(&mut World) + Sync)) -> Results {
    let never_stop = AtomicBool::new(false);
    scenarios::run::run_with(&loaded.scenario, &loaded.inputs, prepare, &(), &never_stop).results
}

fn report(balancer: &str, results: &Results) {
    let value = |name| results.figure("workload", "visitors", name).expect("every workload has this metric");
    let p99 = value(metric::LATENCY_P99);
    println!(
        "{balancer:16}{:>10} requests {:8.3} % ok   mean {:6.1} ms   p99 {:6.1} ms ({:.1} to {:.1})",
        results.requests,
        value(metric::OK_SHARE).value,
        value(metric::LATENCY_MEAN).value,
        p99.value,
        p99.low.unwrap_or(p99.value),
        p99.high.unwrap_or(p99.value),
    );
}
