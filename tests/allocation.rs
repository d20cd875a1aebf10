//! Tests that requests allocate no memory after a run's peak load, and that memory does not grow with simulated time.
//! Freed storage must be reused on every request path.
//!
//! Each run starts with a load spike that fills every queue and raises latencies to their timeouts, so that every list
//! and histogram reaches its full size. A quieter period with many more requests follows, in which nothing may be
//! allocated. Gauges are sampled only once, because each sample adds rows to the time series. A separate test covers
//! the memory of those rows.

use std::path::Path;

use allocation_counter::{AllocationInfo, measure};
use gameday_engine::assemble::assemble;
use gameday_engine::measure::Measure;
use gameday_loader::layout::Layout;
use gameday_loader::text::Source;
use models::world::World;
use sim_core::{Seed, Sim, SimDuration, Time};

/// The length of the load spike, plus a quiet period in which histograms also see their lowest latencies.
const SPIKE: SimDuration = SimDuration::from_secs(60);

/// A shop and its stock service with the same balancer, all call policies, and a network with delay and loss. One stock
/// server is down, and the others fail occasionally.
fn shop(balancer: &str, discipline: &str, sample_every: &str) -> String {
    format!(
        r#"Scenario(
            name: "Allocation", duration: "1h", sample_every: "{sample_every}",
            regions: {{ "here": (city: "paris"), "there": (city: "london") }},
            network: (jitter: "10%", loss: "1%"),
            services: {{
                "shop": (
                    replicas: 12, workers: 16, queue: 30, balancer: {balancer},
                    health: (max_fails: 5, fail_timeout: "1s"),
                    endpoints: {{ "buy": [
                        Work(Uniform(low: "2ms", high: "8ms")),
                        Branch([(weight: 1, steps: [Sleep(Constant("1ms"))]), (weight: 2)]),
                        Quorum(need: 2, of: [(to: "stock/reserve", times: 3, policies: [
                            Timeout("300ms"),
                            Retry(attempts: 3, first: "2ms", elsewhere: true),
                            Deadline("150ms"),
                        ])]),
                    ] }},
                ),
                "stock": (
                    groups: [(replicas: 12, error_rate: "5%"), (replicas: 1, down: true)],
                    workers: 4, queue: 30, discipline: {discipline}, balancer: {balancer},
                    endpoints: {{ "reserve": [Work(Uniform(low: "1ms", high: "15ms"))] }},
                ),
            }},
            workloads: {{
                "crowd": (
                    origins: {{ "here": 2, "there": 1 }}, to: "shop/buy",
                    rate: Steps([("0s", "4000/s"), ("10s", "500/s")]),
                    policies: [Timeout("500ms"), Retry(attempts: 2)],
                ),
                "regulars": (
                    to: "shop/buy", users: (count: 50, think: Exponential(mean: "1s")),
                    policies: [Timeout("500ms")],
                ),
            }},
        )"#
    )
}

/// Simulates the scenario until the load spike is over.
fn after_spike(text: &str) -> Sim<World, Measure> {
    let loaded = match gameday_analysis::parse(&Source::new("shop", text), Path::new("")) {
        Ok(loaded) => loaded,
        Err(problems) => panic!("{problems:?}"),
    };
    let scenario = &loaded.scenario;
    let measure = Measure::new(&Layout::of(scenario));
    let mut sim = Sim::new(assemble(scenario, &loaded.inputs, Seed::new(1)), measure);
    sim.prime(World::start);
    sim.run_until(Time::ZERO + SPIKE);
    sim
}

/// Continues for `span`, and returns the number of requests and the allocations in that time.
fn run_for(sim: &mut Sim<World, Measure>, span: SimDuration) -> (u64, AllocationInfo) {
    let before = sim.world().requests();
    let end = sim.now() + span;
    let info = measure(|| sim.run_until(end));
    (sim.world().requests() - before, info)
}

/// The number of allocations in the `span` after the spike, at a load of at least 500 req/s.
fn allocations(balancer: &str, discipline: &str, span: SimDuration) -> u64 {
    let mut sim = after_spike(&shop(balancer, discipline, "1h"));
    let (requests, info) = run_for(&mut sim, span);
    assert!(requests as f64 > 500.0 * span.as_secs_f64(), "only {requests} requests came");
    info.count_total
}

#[test]
fn a_hundred_thousand_requests_allocate_nothing() {
    assert_eq!(allocations("PowerOfChoices(choices: 2)", "Fifo", SimDuration::from_secs(200)), 0);
}

#[test]
fn no_queue_discipline_allocates() {
    for discipline in ["Lifo", "Priority", "Sharing(cores: 2)"] {
        assert_eq!(allocations("RoundRobin()", discipline, SimDuration::from_secs(20)), 0, "{discipline}");
    }
}

#[test]
fn no_balancer_allocates_for_a_request() {
    for balancer in [
        "Random()",
        "RoundRobin()",
        "SmoothWeightedRoundRobin()",
        "DeadlineRoundRobin()",
        "FastWeightedRoundRobin()",
        "LeastConnections()",
        "JoinIdleQueue()",
        "PowerOfChoices(choices: 3)",
        "PeakEwma()",
        "Adaptive()",
        "ConsistentHash()",
        "Geographic()",
        "Tiers([(split: Region, balancer: RoundRobin()), (balancer: LeastConnections())])",
    ] {
        // Allow a few allocations per 10,000 requests, because a list, such as that of idle servers, can reach a new
        // maximum.
        let count = allocations(balancer, "Fifo", SimDuration::from_secs(20));
        assert!(count <= 3, "{balancer} allocates {count} times");
    }
}

#[test]
fn memory_grows_only_with_time_series_rows() {
    let mut sim = after_spike(&shop("PowerOfChoices(choices: 2)", "Fifo", "100ms"));
    let (_, info) = run_for(&mut sim, SimDuration::from_secs(100));
    // Each sample adds 7 rows of request metrics (two workloads, two regions, two services and the run) and 6 rows of
    // gauges (three for each service). A row takes less than 100 bytes, and a vector's capacity may have doubled.
    let rows = (100 * 10) * (7 + 6);
    assert!(info.bytes_current > 0 && info.bytes_current < 2 * 100 * rows, "{info:?}");
}
