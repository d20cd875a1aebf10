//! Tests the contract that all balancers share, and the ordering and rules specific to each.

use proptest::prelude::*;
use sim_core::{Draw, RequestRng, SimDuration, Time};

use crate::balance::*;
use crate::outcome::Outcome;
use crate::place::{NodeId, Place, RegionId, ZoneId};

/// A sample of every balancer in each of its configurations.
fn samples() -> Vec<Balancer> {
    let texts = [
        "Random()",
        "RoundRobin()",
        "SmoothWeightedRoundRobin()",
        "DeadlineRoundRobin()",
        "FastWeightedRoundRobin()",
        "LeastConnections()",
        "LeastConnections(ties: HaProxy)",
        "LeastConnections(ties: Random)",
        "JoinIdleQueue()",
        "PowerOfChoices()",
        "PowerOfChoices(choices: 5, sampling: Repetition)",
        "PowerOfChoices(choices: 1)",
        "PeakEwma()",
        "PeakEwma(tau: \"1s\", choices: 3)",
        "Adaptive()",
        "Adaptive(cpu: 0, latency: 0.5, choices: None)",
        "BestModel()",
        "BestModel(bandit: Ucb1(), feedback: \"10%\", delay: \"1s\", window: 20)",
        "ConsistentHash()",
        "ConsistentHash(table: Ring(points: 16, nearest: true), load_bound: Some(\"150%\"))",
        "ConsistentHash(table: SharedRing(points_min: 100), load_bound: Some(\"125%\"))",
        "ConsistentHash(table: Maglev(size: 101))",
        "ConsistentHash(table: Maglev(size: 101), load_bound: Some(\"100%\"))",
        "CacheAware()",
        "CacheAware(cache_threshold: \"50%\", balance_abs_threshold: 2, shared: Some(\"60%\"))",
        "Priorities(panic: \"0%\", levels: [[\"a\"], [\"b\", \"c\"]], weights: {\"b\": 2, \"c\": 1})",
        "PowerOfChoices(sampling: Ring)",
        "Geographic()",
        "Geographic(regions: Weights({\"b\": 3, \"c\": 1}), inner: LeastConnections(ties: Random))",
        "Geographic(inner: Tiers([(split: Copies(2)), ()]))",
        "GeoDns()",
        "GeoDns(regions: Weights({\"b\": 3, \"c\": 1}), ttl: \"2s\", inner: Tiers([(split: Copies(2)), ()]))",
        "Anycast(inner: LeastConnections())",
        "Tiers([(split: Region, balancer: Anycast()), (split: Zone, balancer: GeoDns()), ()])",
        "Tiers([(balancer: Random())])",
        "Tiers([(split: Copies(3), balancer: RoundRobin()), (split: Region, balancer: Geographic()), \
            (split: Zone, balancer: LeastConnections()), (balancer: PowerOfChoices())])",
        "Tiers([(split: Region, balancer: PowerOfChoices()), (split: Copies(2), balancer: JoinIdleQueue()), \
            (split: Zone, balancer: ConsistentHash()), (balancer: Geographic(inner: LeastConnections(ties: HaProxy)))])",
    ];
    texts.iter().map(|text| ron_options().from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))).collect()
}

/// The RON options that scenario files use.
fn ron_options() -> ron::Options {
    ron::Options::default().with_default_extension(ron::extensions::Extensions::UNWRAP_VARIANT_NEWTYPES)
}

fn build_context() -> BuildContext {
    let distance = |a: u64, b: u64| SimDuration::from_millis(10 * a.abs_diff(b));
    BuildContext {
        shared: None,
        health: Some(PassiveHealth::default()),
        regions: ["a", "b", "c"].map(str::to_owned).into(),
        distances: (0..3).map(|from| (0..3).map(|to| distance(from, to)).collect()).collect(),
    }
}

fn place(index: usize) -> Place {
    Place { region: RegionId(index as u16 % 3), zone: ZoneId(index as u16 % 6), node: NodeId(index as u32) }
}

/// Wraps a balancer and asserts that every pick is a candidate. The flag is set for DNS and anycast routing, which may
/// pick nothing although candidates exist.
#[derive(Clone)]
struct Checked(Box<dyn Balance>, bool);

impl Balance for Checked {
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let picked = self.0.pick(now, choice, backends);
        match picked {
            Some(id) => assert!(backends.is_candidate(id, choice.tried), "{id:?} is not a candidate"),
            None if self.1 => {}
            None => {
                assert_eq!(backends.candidates(choice.tried).next(), None, "no backend was picked despite a candidate")
            }
        }
        picked
    }
    fn sent(&mut self, now: Time, picked: Picked, backends: &Backends) {
        self.0.sent(now, picked, backends);
    }
    fn settled(&mut self, now: Time, picked: Picked, settled: &Settled, backends: &Backends) {
        self.0.settled(now, picked, settled, backends);
    }
    fn changed(&mut self, now: Time, backends: &Backends) {
        self.0.changed(now, backends);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

/// A pool of backends with these weights, over three regions.
fn pool(balancer: &Balancer, weights: &[u32]) -> Pool {
    let context = build_context();
    let text = format!("{balancer:?}");
    let is_externally_routed = text.contains("GeoDns") || text.contains("Anycast");
    let mut pool = Pool::new(Box::new(Checked(balancer.build(&context), is_externally_routed)), context.health);
    for (index, &weight) in weights.iter().enumerate() {
        pool.add(weight, place(index), 1000 + index as u64);
    }
    pool
}

fn after(millis: u64) -> Settled {
    Settled { latency: SimDuration::from_millis(millis), ..ended(Outcome::Ok) }
}

fn ended(outcome: Outcome) -> Settled {
    Settled { outcome, latency: SimDuration::from_millis(5), from: RegionId(0) }
}

#[test]
fn every_registered_balancer_has_a_test_config_that_round_trips_through_ron() {
    // Skip the `Script` balancer, which needs the script interpreter. tests/system/custom_strategies/ covers it.
    for listing in Balancer::LIST.iter().filter(|listing| listing.name != "Script") {
        assert!(samples().iter().any(|sample| sample.name() == listing.name), "no sample of {}", listing.name);
        assert!(!listing.about.is_empty());
    }
    for sample in samples() {
        assert_eq!(sample.validate(), Ok(()), "{sample:?}");
        let text = ron_options().to_string(&sample).unwrap();
        assert_eq!(ron_options().from_str::<Balancer>(&text).as_ref(), Ok(&sample), "{text}");
    }
}

#[derive(Clone, Debug)]
enum Step {
    Pick { key: u64, region: u16, tried: Vec<usize> },
    Settle { which: usize, outcome: usize },
    Up(usize, bool),
    Weight(usize, u32),
    Signals(usize, f64, f64),
    Add(u32),
    Wait(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let pick = (any::<u64>(), 0u16..3, prop::collection::vec(0usize..12, 0..4));
    let step = prop_oneof![
        8 => pick.prop_map(|(key, region, tried)| Step::Pick { key, region, tried }),
        6 => (any::<usize>(), 0usize..10).prop_map(|(which, outcome)| Step::Settle { which, outcome }),
        1 => (0usize..12, any::<bool>()).prop_map(|(id, up)| Step::Up(id, up)),
        1 => (0usize..12, 0u32..4).prop_map(|(id, weight)| Step::Weight(id, weight)),
        1 => (0usize..12, 0.0..1.0, 0.0..1.0).prop_map(|(id, cpu, memory)| Step::Signals(id, cpu, memory)),
        1 => (0u32..4).prop_map(Step::Add),
        2 => (0u64..6).prop_map(Step::Wait),
    ];
    prop::collection::vec(step, 1..120)
}

/// Runs the steps, checks the contract at each one, and returns the backend picked for each call.
fn run(balancer: &Balancer, weights: &[u32], steps: &[Step]) -> Vec<Option<BackendId>> {
    let mut pool = pool(balancer, weights);
    let mut now = Time::ZERO;
    let mut rng = RequestRng::new(7);
    let mut in_flight = Vec::new();
    let mut transcript = Vec::new();
    for step in steps {
        let len = pool.backends().len();
        let id = |index: usize| BackendId((index % len) as u32);
        match step {
            Step::Pick { key, region, tried } => {
                let tried: Vec<BackendId> = tried.iter().map(|&index| id(index)).collect();
                let picked = pool.pick(now, &mut Choice::new(*key, RegionId(*region), &tried, &mut rng));
                transcript.push(picked.map(|picked| picked.backend));
                in_flight.extend(picked);
            }
            Step::Settle { which, outcome } if !in_flight.is_empty() => {
                let picked = in_flight.swap_remove(which % in_flight.len());
                pool.settle(now, picked, ended(Outcome::ALL[*outcome]));
            }
            Step::Settle { .. } => {}
            Step::Up(index, up) => pool.set_up(id(*index), *up),
            Step::Weight(index, weight) => pool.set_weight(id(*index), *weight),
            Step::Signals(index, cpu, memory) => pool.set_signals(id(*index), *cpu, *memory),
            Step::Add(weight) => {
                pool.add(*weight, place(len), 1000 + len as u64);
            }
            Step::Wait(secs) => now = now + SimDuration::from_secs(*secs),
        }
    }
    for picked in in_flight.drain(..) {
        pool.settle(now, picked, ended(Outcome::Ok));
    }
    assert!(pool.backends().connections.iter().all(|&calls| calls == 0), "{balancer:?}");
    assert_eq!(pool.backends().in_flight(), 0);
    transcript
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) })]
    #[test]
    fn every_balancer_picks_only_eligible_backends_and_is_deterministic(weights in prop::collection::vec(0u32..4, 1..8), steps in steps()) {
        for balancer in samples() {
            prop_assert_eq!(run(&balancer, &weights, &steps), run(&balancer, &weights, &steps));
        }
    }
}

fn parse(text: &str) -> Balancer {
    ron_options().from_str(text).unwrap_or_else(|error| panic!("{text}: {error}"))
}

/// A pool under test, with its clock and random number generator. Calls complete immediately unless they are held.
struct Bench {
    pool: Pool,
    now: Time,
    rng: RequestRng,
}

impl Bench {
    fn new(balancer: &str, weights: &[u32]) -> Bench {
        Bench { pool: pool(&parse(balancer), weights), now: Time::ZERO, rng: RequestRng::new(11) }
    }

    fn hold(&mut self, region: u16, tried: &[u32]) -> Option<Picked> {
        let tried: Vec<BackendId> = tried.iter().copied().map(BackendId).collect();
        let key = self.rng.next_u64();
        self.pool.pick(self.now, &mut Choice::new(key, RegionId(region), &tried, &mut self.rng))
    }

    fn call(&mut self, settled: Settled) -> usize {
        let picked = self.hold(0, &[]).expect("a backend is available");
        self.pool.settle(self.now, picked, settled);
        picked.backend.index()
    }

    /// Makes `count` successful calls and returns the picked backends as letters.
    fn turns(&mut self, count: usize) -> String {
        (0..count).map(|_| char::from(b'A' + self.call(ended(Outcome::Ok)) as u8)).collect()
    }

    /// How many of `count` calls each backend got.
    fn shares(&mut self, count: usize, settle: impl Fn(usize) -> Settled) -> Vec<usize> {
        let mut counts = vec![0; self.pool.backends().len()];
        for _ in 0..count {
            let picked = self.hold(0, &[]).expect("a backend is available");
            self.now = self.now + SimDuration::from_millis(1);
            self.pool.settle(self.now, picked, settle(picked.backend.index()));
            counts[picked.backend.index()] += 1;
        }
        counts
    }
}

fn ok(_: usize) -> Settled {
    ended(Outcome::Ok)
}

/// Whether `count` is within four standard deviations of the binomial mean.
fn near(count: usize, probability: f64, trials: usize) -> bool {
    let mean = probability * trials as f64;
    let trials = trials as f64;
    (count as f64 - mean).abs() <= 4.0 * (trials * probability * (1.0 - probability)).sqrt()
}

#[test]
fn round_robin_orders_match_the_real_proxies() {
    // The expected orders were recorded from the real proxies. Envoy starts at an arbitrary point of its cycle.
    for (balancer, weights, order) in [
        ("RoundRobin()", vec![4, 2, 1], "ABCABCA"),
        ("SmoothWeightedRoundRobin()", vec![5, 1, 1], "AABACAAAABACAA"),
        ("DeadlineRoundRobin()", vec![5, 1, 1], "AAAABCA"),
        ("DeadlineRoundRobin()", vec![4, 2, 1], "ABAACBAABAACBA"),
        ("FastWeightedRoundRobin()", vec![4, 2, 1, 1], "ABACABADABACABAD"),
    ] {
        assert_eq!(Bench::new(balancer, &weights).turns(order.len()), order, "{balancer}");
    }
}

#[test]
fn passive_health_check_ejects_and_later_retries_a_backend() {
    let mut bench = Bench::new("RoundRobin()", &[1, 1, 1]);
    let mut transcript = String::new();
    for (at, up) in [(0, false), (1, false), (10, false), (11, false), (12, false), (22, true), (23, true)] {
        bench.now = Time::ZERO + SimDuration::from_secs(at);
        let calls: String = (0..6)
            .map(|_| {
                let picked = bench.hold(0, &[]).expect("a backend is available");
                let refused = picked.backend == BackendId(1) && !up;
                bench.pool.settle(bench.now, picked, ended(if refused { Outcome::Refused } else { Outcome::Ok }));
                char::from(b'A' + picked.backend.0 as u8)
            })
            .collect();
        transcript += &format!("{at:>2}s B {}: {calls}\n", if up { "up  " } else { "down" });
    }
    // Once 10 s have passed since B's last failure, one trial call goes to B. If that call succeeds, B's ejection ends.
    insta::assert_snapshot!(transcript, @r"
     0s B down: ABCACA
     1s B down: CACACA
    10s B down: CACACA
    11s B down: BCACAC
    12s B down: ACACAC
    22s B up  : ABCABC
    23s B up  : ABCABC
    ");
}

#[test]
fn backends_ejected_in_the_same_second_return_together() {
    let mut bench = Bench::new("RoundRobin()", &[1, 1, 1]);
    let at = |millis| Time::ZERO + SimDuration::from_millis(millis);
    for (id, millis) in [(0, 3_100), (1, 3_900)] {
        let others: Vec<u32> = (0..3).filter(|&other| other != id).collect();
        bench.now = at(millis);
        let picked = bench.hold(0, &others).unwrap();
        bench.pool.settle(bench.now, picked, ended(Outcome::Timeout));
    }
    // Ejection times are truncated to whole seconds, so both 10 s ejections still apply at 13.999 s and end at 14 s.
    for (millis, turns) in [(13_999, "CC"), (14_000, "ABC")] {
        bench.now = at(millis);
        assert_eq!(bench.turns(turns.len()), turns);
    }
}

#[test]
fn ejected_backend_gets_one_trial_call_at_a_time() {
    let mut bench = Bench::new("RoundRobin()", &[1, 1]);
    let first = bench.hold(0, &[]).unwrap();
    bench.pool.settle(bench.now, first, ended(Outcome::Timeout));
    bench.now = Time::ZERO + SimDuration::from_secs(11);
    let held: Vec<Picked> = (0..6).map(|_| bench.hold(0, &[]).unwrap()).collect();
    assert_eq!(held.iter().filter(|picked| picked.backend == first.backend).count(), 1);
    // A successful trial call ends the ejection.
    let trial = *held.iter().find(|picked| picked.backend == first.backend).unwrap();
    bench.pool.settle(bench.now, trial, ended(Outcome::Ok));
    assert!(bench.pool.backends().is_open(first.backend));
}

#[test]
fn the_only_backend_is_never_ejected() {
    let mut bench = Bench::new("RoundRobin()", &[1]);
    for _ in 0..3 {
        assert_eq!(bench.call(ended(Outcome::Refused)), 0);
    }
}

#[test]
fn random_balancer_follows_the_weights_of_untried_backends() {
    let mut bench = Bench::new("Random()", &[1, 2, 5, 0]);
    let counts = bench.shares(20_000, ok);
    for (id, probability) in [(0, 0.125), (1, 0.25), (2, 0.625)] {
        assert!(near(counts[id], probability, 20_000), "{counts:?}");
    }
    // Exclude the heaviest backend, so that most random draws are rejected and the slower exact method is used. That
    // method must follow the weights too.
    for (weights, probability) in [([1, 2, 1_000], 1.0 / 3.0), ([1, 1, 1], 0.5)] {
        let mut bench = Bench::new("Random()", &weights);
        let zeros = (0..20_000).filter(|_| {
            let picked = bench.hold(0, &[2]).unwrap();
            picked.backend == BackendId(0)
        });
        let zeros = zeros.count();
        assert!(near(zeros, probability, 20_000), "{weights:?}: {zeros}");
    }
}

/// Wraps a balancer and asserts that it picks a backend with the fewest connections per unit of weight.
#[derive(Clone)]
struct CheckedLeastConnections(Box<dyn Balance>);

impl Balance for CheckedLeastConnections {
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let picked = self.0.pick(now, choice, backends)?;
        let load =
            |id: BackendId| f64::from(backends.connections[id.index()]) / f64::from(backends.weights[id.index()]);
        for other in backends.candidates(choice.tried) {
            assert!(load(picked) <= load(other), "{picked:?} has more than {other:?}");
        }
        Some(picked)
    }
    fn sent(&mut self, now: Time, picked: Picked, backends: &Backends) {
        self.0.sent(now, picked, backends);
    }
    fn settled(&mut self, now: Time, picked: Picked, settled: &Settled, backends: &Backends) {
        self.0.settled(now, picked, settled, backends);
    }
    fn changed(&mut self, now: Time, backends: &Backends) {
        self.0.changed(now, backends);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(64) })]
    #[test]
    fn least_connections_picks_the_least_loaded_backend(weight in 1u32..3, unequal in any::<bool>(), steps in steps()) {
        let weights: Vec<u32> = (0..5).map(|index| if unequal { weight + index } else { weight }).collect();
        for text in ["LeastConnections()", "LeastConnections(ties: Random)", "LeastConnections(ties: HaProxy)"] {
            // Skip HAProxy with unequal weights: it rounds loads, so its pick is not always the exact minimum.
            if unequal && text.contains("HaProxy") {
                continue;
            }
            let mut pool = Pool::new(Box::new(CheckedLeastConnections(parse(text).build(&build_context()))), None);
            for (index, &weight) in weights.iter().enumerate() {
                pool.add(weight, place(index), 0);
            }
            let (mut held, mut rng) = (Vec::new(), RequestRng::new(3));
            for step in &steps {
                match step {
                    Step::Pick { tried, .. } => {
                        let tried: Vec<BackendId> = tried.iter().map(|&id| BackendId(id as u32 % 5)).collect();
                        held.extend(pool.pick(Time::ZERO, &mut Choice::new(0, RegionId(0), &tried, &mut rng)));
                    }
                    Step::Settle { which, .. } if !held.is_empty() => {
                        pool.settle(Time::ZERO, held.swap_remove(which % held.len()), ended(Outcome::Ok));
                    }
                    Step::Up(id, up) => pool.set_up(BackendId(*id as u32 % 5), *up),
                    _ => {}
                }
            }
        }
    }
}

#[test]
fn join_idle_queue_picks_idle_backends_first() {
    let mut bench = Bench::new("JoinIdleQueue()", &[1; 8]);
    let mut seen: Vec<u32> = (0..8).map(|_| bench.hold(0, &[]).unwrap().backend.0).collect();
    seen.sort_unstable();
    assert_eq!(seen, (0..8).collect::<Vec<_>>());
}

#[test]
fn power_of_choices_never_picks_the_busiest_backend_if_it_samples_without_replacement() {
    for (sampling, avoided) in [("Distinct", true), ("Repetition", false)] {
        let mut bench = Bench::new(&format!("PowerOfChoices(sampling: {sampling})"), &[1, 1, 1]);
        while bench.pool.backends().connections[1] < 1_000 {
            bench.hold(0, &[0, 2]).unwrap();
        }
        let hits = bench.shares(9_000, ok)[1];
        // When sampling with replacement, the busiest backend is picked only if both samples hit it, which has
        // probability 1/9.
        assert!(if avoided { hits == 0 } else { near(hits, 1.0 / 9.0, 9_000) }, "{sampling}: {hits}");
    }
}

#[test]
fn power_of_choices_respects_weights() {
    let counts = Bench::new("PowerOfChoices()", &[1, 3]).shares(4_000, ok);
    assert_eq!(counts, [1_000, 3_000]);
}

#[test]
fn slow_backend_is_avoided_and_later_retried() {
    // The slow backend is in the callers' region, which Adaptive prefers.
    let slow = |id| after(if id == 3 { 500 } else { 5 });
    for balancer in ["PeakEwma(tau: \"1s\")", "Adaptive(tau: \"1s\", cpu: 0)"] {
        let mut bench = Bench::new(balancer, &[1; 4]);
        let counts = bench.shares(1_000, slow);
        assert!(counts[3] < 20, "{balancer}: {counts:?}");
        bench.now = bench.now + SimDuration::from_secs(60);
        let counts = bench.shares(1_000, ok);
        assert!(counts[3] > 100, "{balancer}: {counts:?}");
    }
}

#[test]
fn latency_is_tracked_per_caller_region() {
    for balancer in ["PeakEwma()", "Adaptive()"] {
        let mut bench = Bench::new(balancer, &[1; 3]);
        let mut near = 0;
        for call in 0..3_000u16 {
            let region = call % 3;
            let picked = bench.hold(region, &[]).unwrap();
            let is_near = picked.backend.0 == u32::from(region);
            bench.now = bench.now + SimDuration::from_millis(5);
            let settled = after(if is_near { 5 } else { 150 });
            bench.pool.settle(bench.now, picked, Settled { from: RegionId(region), ..settled });
            near += usize::from(is_near);
        }
        // Two of the three backends are sampled, so the local one is a candidate two thirds of the time.
        assert!(near > 1_900, "{balancer}: {near}");
    }
}

#[test]
fn peak_ewma_decays_like_finagle() {
    // Every pick compares both backends. A's call at 0 s takes 100 ms. By 10 s (one `tau`), that estimate has decayed
    // to 100 / e = 36.8 ms. B's call at 10 s takes 40 ms, so A is picked next.
    let mut bench = Bench::new("PeakEwma()", &[1, 1]);
    let answer = |bench: &mut Bench, other: u32, millis| {
        let picked = bench.hold(0, &[other]).unwrap();
        let settled = after(millis);
        bench.pool.settle(bench.now, picked, settled);
    };
    answer(&mut bench, 1, 100);
    bench.now = Time::ZERO + SimDuration::from_secs(10);
    answer(&mut bench, 0, 40);
    assert_eq!(bench.turns(1), "A");
    // A's latest call took 5 ms, but no time has passed since the previous update, so its estimate stays at 36.8 ms. A
    // call in flight doubles A's cost to 73.6 ms, so B (40 ms) is picked.
    bench.hold(0, &[1]).unwrap();
    let b = bench.hold(0, &[]).unwrap();
    assert_eq!(b.backend, BackendId(1));
}

#[test]
fn adaptive_balancer_avoids_a_backend_with_high_cpu_memory_errors_or_connections() {
    for signal in ["cpu", "memory", "errors", "connections"] {
        let others: String = ["cpu", "memory", "latency", "errors", "connections"]
            .iter()
            .map(|name| format!("{name}: {}, ", u8::from(*name == signal)))
            .collect();
        let mut bench = Bench::new(&format!("Adaptive({others} choices: None)"), &[1, 1]);
        bench.pool.set_signals(BackendId(0), 0.9, 0.9);
        let bad = bench.hold(0, &[1]).unwrap();
        let failed = bench.hold(0, &[1]).unwrap();
        bench.pool.settle(bench.now, failed, ended(Outcome::Error));
        assert_eq!(bad.backend, BackendId(0));
        assert_eq!(bench.hold(0, &[]).unwrap().backend, BackendId(1), "{signal}");
    }
}

#[test]
fn consistent_hash_keeps_every_backend_within_the_load_bound_for_a_hot_key() {
    for table in ["Ring()", "SharedRing()", "Maglev()"] {
        let mut bench = Bench::new(&format!("ConsistentHash(table: {table}, load_bound: Some(\"125%\"))"), &[1; 8]);
        for sent in 1..=200u32 {
            let mut choice = Choice::new(42, RegionId(0), &[], &mut bench.rng);
            bench.pool.pick(bench.now, &mut choice).unwrap();
            let most = (1.25 * f64::from(sent) / 8.0).ceil() as u32;
            let fullest = *bench.pool.backends().connections.iter().max().unwrap();
            assert!(fullest <= most, "{table}: {fullest} of {sent}");
        }
    }
}

fn close(bench: &mut Bench, ids: &[u32]) {
    ids.iter().for_each(|&id| bench.pool.set_up(BackendId(id), false));
}

#[test]
fn calls_go_to_the_nearest_available_region() {
    // Backends 0 and 3 are in region 0, 1 and 4 in region 1, and 2 and 5 in region 2. The regions lie on a line.
    let mut bench = Bench::new("Geographic()", &[1; 6]);
    let from = |bench: &mut Bench, region| bench.hold(region, &[]).unwrap().backend.0;
    assert_eq!([from(&mut bench, 0), from(&mut bench, 0), from(&mut bench, 2)], [0, 3, 2]);
    close(&mut bench, &[0, 3]);
    assert_eq!([from(&mut bench, 0), from(&mut bench, 0), from(&mut bench, 2)], [1, 4, 5]);
    // Both backends of region 1 were tried, so the call goes to region 2.
    assert_eq!(bench.hold(0, &[1, 4]).unwrap().backend.0 % 3, 2);
    close(&mut bench, &[1, 4]);
    assert_eq!(from(&mut bench, 0) % 3, 2);
}

#[test]
fn traffic_is_split_between_regions_by_weight() {
    let mut bench = Bench::new("Geographic(regions: Weights({\"b\": 3, \"c\": 1}))", &[1; 6]);
    let counts = bench.shares(8_000, ok);
    assert!(counts[0] + counts[3] == 0 && near(counts[1] + counts[4], 0.75, 8_000), "{counts:?}");
    // If no weighted region is available, the nearest region is used.
    close(&mut bench, &[1, 2, 4, 5]);
    assert_eq!(bench.hold(2, &[]).unwrap().backend.0 % 3, 0);
}

#[test]
fn balancer_instances_track_only_their_own_calls() {
    let tiers = |inner| format!("Tiers([(split: Copies(2), balancer: RoundRobin()), (balancer: {inner})])");
    // Calls alternate between two round-robin instances that both start at backend A, so each backend is picked twice
    // in a row.
    assert_eq!(Bench::new(&tiers("RoundRobin()"), &[1, 1]).turns(8), "AABBAABB");
    // Each balancer instance is notified only when its own calls end. The second instance's call to A ends, so that
    // instance finds A idle on its next turn.
    let mut bench = Bench::new(&tiers("LeastConnections(ties: HaProxy)"), &[1, 1]);
    let held: Vec<Picked> = (0..4).map(|_| bench.hold(0, &[]).unwrap()).collect();
    assert_eq!(held.iter().map(|picked| picked.backend.0).collect::<Vec<_>>(), [0, 0, 1, 1]);
    bench.pool.settle(bench.now, held[1], ended(Outcome::Ok));
    bench.pool.settle(bench.now, held[2], ended(Outcome::Ok));
    assert_eq!([bench.hold(0, &[]).unwrap(), bench.hold(0, &[]).unwrap()].map(|picked| picked.backend.0), [1, 0]);
}

#[test]
fn tiered_balancer_weights_each_region_by_the_total_weight_of_its_available_backends() {
    let tiers = "Tiers([(split: Region, balancer: SmoothWeightedRoundRobin()), (balancer: RoundRobin())])";
    // Backends 0 and 3 share the first region, so the three regions have weights 4, 2 and 2. Backend 3 then goes down,
    // which lowers the first region's weight to 1.
    let mut bench = Bench::new(tiers, &[1, 2, 2, 3]);
    let counts = bench.shares(800, ok);
    assert_eq!(counts, [200, 200, 200, 200]);
    bench.pool.set_up(BackendId(3), false);
    assert_eq!(bench.shares(500, ok), [100, 200, 200, 0]);
}

#[test]
fn invalid_balancer_settings_are_rejected() {
    let errors: String = [
        "PowerOfChoices(choices: 0)",
        "PeakEwma(tau: \"0s\")",
        "Adaptive(cpu: 0, memory: 0, latency: 0, errors: 0, connections: 0)",
        "Adaptive(errors: -1)",
        "ConsistentHash(table: Maglev(size: 65536))",
        "ConsistentHash(table: Ring(points: 0))",
        "ConsistentHash(load_bound: Some(\"90%\"))",
        "Geographic(regions: Weights({\"a\": 0}))",
        "Geographic(inner: PowerOfChoices(choices: 17))",
        "GeoDns(extended: \"101%\")",
        "GeoDns(request_interval: \"0s\")",
        "GeoDns(failure_threshold: 0)",
        "Tiers([])",
        "Tiers([(split: Region)])",
        "Tiers([(split: Copies(0)), ()])",
        "Tiers([(balancer: Geographic(inner: Tiers([()])))])",
    ]
    .iter()
    .map(|text| format!("{text}: {}\n", parse(text).validate().expect_err(text)))
    .collect();
    insta::assert_snapshot!(errors, @r#"
    PowerOfChoices(choices: 0): choices must be from 1 to 16, found 0
    PeakEwma(tau: "0s"): tau must be longer than 0s
    Adaptive(cpu: 0, memory: 0, latency: 0, errors: 0, connections: 0): at least one weight must be greater than 0
    Adaptive(errors: -1): the weight of errors must be 0 or more, found -1
    ConsistentHash(table: Maglev(size: 65536)): the size of a Maglev table must be prime, found 65536
    ConsistentHash(table: Ring(points: 0)): points must be from 1 to 100000, found 0
    ConsistentHash(load_bound: Some("90%")): load_bound must be 100% or more, found 90%
    Geographic(regions: Weights({"a": 0})): at least one region must have a weight greater than 0
    Geographic(inner: PowerOfChoices(choices: 17)): choices must be from 1 to 16, found 17
    GeoDns(extended: "101%"): extended: must be at most 100%
    GeoDns(request_interval: "0s"): request_interval: must be longer than 0s
    GeoDns(failure_threshold: 0): failure_threshold: must be at least 1
    Tiers([]): there must be at least one tier
    Tiers([(split: Region)]): the last tier, and no other, must split into Backends
    Tiers([(split: Copies(0)), ()]): tier 1: copies must be from 1 to 1000, found 0
    Tiers([(balancer: Geographic(inner: Tiers([()])))]): tier 1: tiers cannot be nested; add the inner tiers to this list
    "#);
}
