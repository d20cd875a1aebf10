//! Tests that every load balancer and every call policy works with every component.
//!
//! The lists of balancers, policies and components come from their definitions, so a new one is tested as soon as it is
//! registered. Each pair runs through a pod crash, a scale-out and a scale-in, while the world's invariants are
//! checked.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use models::balance::Balancer;
use models::check::Ledger;
use models::component::Component;
use models::policy::CallPolicy;
use models::world::World;
use sim_core::{Seed, Sim, SimDuration, Time};

const SECONDS: u64 = 24;

/// Where a component is used.
enum Place {
    /// The component is used in the caller, around its call to the load-balanced service.
    AroundCall,
    /// The caller publishes messages to the component, and the load-balanced service consumes them.
    BeforeCall,
    /// The load-balanced service uses the component through this step.
    Inside(&'static str),
}

/// Returns the RON declaration for a component of the given type, and where the test scenario uses it. The scenario
/// names it `part`.
fn fixture(component: &str) -> (&'static str, Place) {
    let plain = Place::Inside(r#"Use(of: "part")"#);
    let around_work = Place::Inside(r#"Use(of: "part", steps: [Work("20ms")])"#);
    match component {
        "Cache" => (r#"Cache(entries: 5, ttl: "2s", coalesce: Collapse)"#, Place::AroundCall),
        "Queue" => (r#"Queue(to: "back/get", prefetch: 2)"#, Place::BeforeCall),
        "Stream" => (r#"Stream(to: "back/get", partitions: 4)"#, Place::BeforeCall),
        "Ledger" => ("Ledger()", around_work),
        "Lock" => (r#"Lock(holders: 2, timeout: "1s")"#, around_work),
        "Pool" => (r#"Pool(to: "back", max: 4, timeout: "1s")"#, Place::AroundCall),
        "PgBouncer" => (r#"PgBouncer(to: "back", mode: Transaction, max: 4)"#, Place::AroundCall),
        "Database" => (r#"Database(replication: Leader(reads: Any, failover: After("2s")))"#, plain),
        "Llm" => ("Llm(gpu: A100, prefix: 8)", plain),
        "Batcher" => (r#"Batcher(time: [(1, "30ms"), (8, "80ms")])"#, plain),
        "Gpus" => (r#"Llm(on: "gpus", gpu: A100), "gpus": Gpus()"#, plain),
        "Store" => ("Store(group: (members: 3))", plain),
        "Mesh" => ("Mesh(threads: 10)", plain),
        other => panic!("add a fixture for the component {other}"),
    }
}

/// Returns the RON text of the call policy `name`. Policies without required settings use their defaults.
fn policy(name: &str) -> String {
    let settings = match name {
        "Timeout" | "Deadline" => r#""60ms""#,
        "ConnectTimeout" => r#"after: "60ms""#,
        "Bulkhead" => "at_once: 1, queue: 2",
        "RateLimit" => r#"by: TokenBucket(rate: "5/s")"#,
        "AdaptiveConcurrency" => "by: Vegas()",
        "Bundle" => r#""usual""#,
        "RetryScript" => r#"code: "if attempt < 3 { 0.01 * random() }""#,
        _ => "",
    };
    format!("{name}({settings})")
}

/// Builds a scenario in which one service calls a load-balanced service. With `has_data`, the callee hosts a database,
/// which restricts the replicas that may respond.
fn scenario(component: &str, balancer: &str, policy: &str, has_data: bool) -> String {
    let (part, place) = fixture(component);
    let call = format!(r#"Call(to: "back/get", policies: [{policy}])"#);
    let (front, back) = match place {
        Place::AroundCall => (format!(r#"Use(of: "part", steps: [{call}])"#), String::new()),
        Place::BeforeCall => (format!(r#"Use(of: "part"), {call}"#), String::new()),
        Place::Inside(step) => (call, format!("{step},")),
    };
    let (data, write) = match has_data {
        true => (r#""data": Database(replication: Leader(failover: After("2s")))"#, r#"Use(of: "data", to: "write")"#),
        false => ("", ""),
    };
    let tokens = if part.starts_with("Llm") { "prompt: (mean: 20, cv: 0.5), output: (mean: 3, cv: 0.5)" } else { "" };
    let tiers = "[(split: Copies(2)), (split: Region, balancer: PeakEwma()), (balancer: JoinIdleQueue())]";
    let script = r#"code: "let a = sample(); let b = sample(a); if in_flight(b) < in_flight(a) { b } else { a }""#;
    let settings = match balancer {
        "Tiers" => tiers,
        "Script" => script,
        _ => "",
    };
    // Autoscale the callee, unless its replicas hold a database's data. In that case, autoscale the caller instead.
    let scaled =
        r#"autoscaler: Scheduled(min: 3, max: 5, period: "1s", windows: [(from: "8s", until: "16s", replicas: 5)]),"#;
    let (front_scaling, back_scaling) = if has_data || component == "Database" { (scaled, "") } else { ("", scaled) };
    let upstreams =
        if policy.starts_with("ConnectTimeout") { r#"upstreams: { "back": (balancing: L7) },"# } else { "" };
    format!(
        r#"Scenario(
            name: "pair", duration: "{SECONDS}s", sample_every: "2s",
            regions: {{ "eu": (city: "frankfurt", zones: 2), "uk": (city: "london", zones: 1) }},
            bundles: {{ "usual": [Retry(attempts: 2), Timeout("200ms")] }},
            components: {{ "part": {part}, {data} }},
            services: {{
                "front": (replicas: 3, workers: 16, {front_scaling} {upstreams} endpoints: {{ "get": [{front}] }}),
                "back": (
                    replicas: 3, error_rate: "5%", balancer: {balancer}({settings}), {back_scaling}
                    endpoints: {{ "get": [Work(Exponential(mean: "20ms")), {back} {write}] }},
                ),
            }},
            workloads: {{ "users": (to: "front/get", rate: "8/s", keys: Uniform(keys: 30), {tokens}) }},
            faults: [
                (what: Crash, target: (service: "back", count: 1), when: At("4s")),
                (what: Crash, target: (service: "front", count: 1), when: At("12s")),
            ],
        )"#
    )
}

fn parse(text: &str) -> Loaded {
    let loaded = gameday_analysis::parse(&Source::new("pair.ron", text), Path::new(""));
    loaded.unwrap_or_else(|diagnostics| panic!("{}", diagnostics.render(false)))
}

/// Runs a scenario and checks the invariants after each simulated second.
fn run_checked(text: &str) {
    let Loaded { scenario, inputs, .. } = &parse(text);
    let limits = scenario.services.values().map(|service| service.autoscaler.limits());
    let ledger = Ledger::new(limits.map(|limits| limits.map(|limits| (limits.min, limits.max))));
    let mut sim = Sim::new(assemble(scenario, inputs, Seed::new(scenario.seed)), ledger);
    sim.prime(World::start);
    for second in 1..=SECONDS {
        sim.run_until(Time::ZERO + SimDuration::from_secs(second));
        sim.observer().check(sim.world());
        sim.world().check();
    }
    assert!(!sim.is_halted() && sim.world().requests() > 100, "the scenario did not run");
}

/// Runs each `(balancer, policy)` with every component, and reports all combinations that panic.
fn assert_all_run(strategies: &[(&str, String)]) {
    let mut failed = Vec::new();
    for component in Component::LIST.iter().map(|listing| listing.name) {
        // If the component wraps a call, also test it with a database as the callee, which adds its own routing.
        let variants: &[bool] =
            if matches!(fixture(component).1, Place::AroundCall) { &[false, true] } else { &[false] };
        for (balancer, policy) in strategies {
            for &has_data in variants {
                let text = scenario(component, balancer, policy, has_data);
                if *balancer == "Tiers" && (has_data || component == "Database") {
                    // A tiered balancer is not supported in this combination, so expect a validation error instead of
                    // running the scenario.
                    let error = gameday_analysis::parse(&Source::new("pair.ron", &text), Path::new("")).unwrap_err();
                    assert!(error.render(false).contains("cannot use a tiered balancer"));
                } else if policy.starts_with("ConnectTimeout") && ["Pool", "PgBouncer"].contains(&component) {
                    // The pool makes the connections, so the caller has none whose timeout it could set.
                    let error = gameday_analysis::parse(&Source::new("pair.ron", &text), Path::new("")).unwrap_err();
                    assert!(error.render(false).contains("no effect"), "{}", error.render(false));
                } else if catch_unwind(AssertUnwindSafe(|| run_checked(&text))).is_err() {
                    failed.push((format!("{component}, {balancer}, [{policy}], database: {has_data}"), text));
                }
            }
        }
    }
    let names: Vec<&str> = failed.iter().map(|(name, _)| name.as_str()).collect();
    assert!(failed.is_empty(), "these fail:\n{}\nthe first is:\n{}", names.join("\n"), failed[0].1);
}

#[test]
fn every_balancer_works_with_every_component() {
    let retry = || "Retry(attempts: 2)".to_owned();
    assert_all_run(&Balancer::LIST.iter().map(|listing| (listing.name, retry())).collect::<Vec<_>>());
}

#[test]
fn every_call_policy_works_with_every_component() {
    assert_all_run(&CallPolicy::LIST.iter().map(|listing| ("PeakEwma", policy(listing.name))).collect::<Vec<_>>());
}

#[test]
fn a_pool_in_front_of_a_replicated_database_works_with_stateful_balancers() {
    for balancer in ["PeakEwma", "Adaptive", "JoinIdleQueue"] {
        let results = super::run("pool-database", &[&format!("services.postgres.balancer={balancer}")]);
        // Every write goes to the leader, so the balancer makes no difference.
        assert_eq!(results.digest, super::run("pool-database", &[]).digest, "{balancer}");
    }
}

/// Retries fill a paused service's queue. When the service resumes, every queued request completes instantly, which
/// must not cause deep recursion.
#[test]
fn a_long_queue_of_instant_requests_does_not_overflow_the_stack() {
    let ledgers = r#"Use(of: "keys", steps: [Use(of: "money", steps: [Sleep("200ms")])])"#;
    for steps in [ledgers, r#"Use(of: "pages", steps: [Sleep("200ms")])"#, "Answer(Ok)", "Answer(Error)"] {
        let text = format!(
            r#"Scenario(
                name: "paused", duration: "100s",
                components: {{ "keys": Ledger(), "money": Ledger(), "pages": Cache(entries: 10) }},
                services: {{
                    "shop": (endpoints: {{ "buy": [Fallback(or_default: true, of: [(to: "provider/charge", policies: [
                        Retry(attempts: 200, first: "1ms", max: "1ms"),
                        Retry(attempts: 200, first: "1ms", max: "1ms"),
                        Timeout("1ms"),
                    ])])] }}),
                    "provider": (workers: 1, queue: 100000, endpoints: {{
                        "charge": [{steps}],
                        "other": [Use(of: "pages", steps: [{ledgers}])],
                    }}),
                }},
                workloads: {{ "users": (to: "shop/buy", arrivals: Herd(at: "13s", count: 1), keys: Uniform(keys: 1)) }},
                faults: [(what: Pause, target: (service: "provider"), when: At("12s"), lasts: "78s")],
            )"#
        );
        let Loaded { scenario, inputs, .. } = &parse(&text);
        let mut sim = Sim::new(assemble(scenario, inputs, Seed::new(1)), ());
        sim.prime(World::start);
        sim.run_until(Time::ZERO + scenario.duration);
        sim.world().check();
        let started: u64 = sim.world().replicas_of(models::service::ServiceId(1), sim.now()).map(|(n, _)| n).sum();
        assert_eq!(started, 40_000, "{steps}");
    }
}
