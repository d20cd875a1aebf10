//! Contract tests for plug-in strategies, such as load balancers and autoscalers. Call these functions from your own
//! tests, after [`Registry::install`](crate::Registry::install).
//!
//! Each takes the strategy as a scenario writes it, such as `"PowerOfChoices(choices: 3)"`, and panics if it breaks a
//! rule. The strategy runs in a small system under changing load, crashes, errors and a drain. For every kind:
//!
//! - The simulation keeps its invariants, and every request ends.
//! - A second run has the same events, even if it is cloned half-way or the fast path is disabled.
//! - The settings are the same after they have been written and read again.

use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use models::balance::{BackendId, Backends, Balance, BuildContext, Choice, Follows, Picked, Settled};
use models::check::Ledger;
use models::service::ServiceId;
use models::world::World;
use sim_core::{Seed, Sim, Time, metric};

const SYSTEM: &str = include_str!("system.ron");
/// The number of times that the invariants are checked during a run.
const CHECKPOINTS: u64 = 600;
/// The service on which the strategy under test is installed.
const API: ServiceId = ServiceId(1);

/// Tests a load balancer. It must return an available replica that the call has not tried, whenever there is one, and
/// must implement [`Balance::duplicate`].
pub fn balancer(strategy: &str) {
    let retries = r#"services.web.endpoints.get[1].policies=[Retry(attempts: 5, elsewhere: true), Timeout("1s")]"#;
    let loaded = load(&[format!("services.api.balancer={strategy}"), retries.to_owned()]);
    let context = BuildContext {
        regions: vec!["main".to_owned()],
        distances: vec![vec![Default::default()]],
        ..Default::default()
    };
    let build = || loaded.scenario.services["api"].balancer.build(&context);
    assert!(build().duplicate().is_some(), "{strategy} must implement Balance::duplicate");
    simulate(&loaded, &|world| world.set_balancer(API, Box::new(Checked(build()))));
}

/// Tests a call policy, alone and between a retry and a timeout. Every call that the policy delays or queues must
/// eventually complete.
pub fn policy(strategy: &str) {
    for policies in [strategy.to_owned(), format!(r#"Timeout("1s"), Retry(attempts: 2), {strategy}, Timeout("300ms")"#)]
    {
        simulate(&load(&[format!("services.web.endpoints.get[1].policies=[{policies}]")]), &|_| {});
    }
}

/// Tests an autoscaler. It must stay within the limits that its settings declare. The settings in `strategy` must not
/// allow more than 100 replicas.
pub fn autoscaler(strategy: &str) {
    let set = format!("services.api.autoscaler={strategy}");
    let unchecked = Source::new("contract.ron", SYSTEM)
        .set(&set)
        .and_then(|source| gameday_loader::schema::Scenario::from_source(&source));
    let limits = unchecked.ok().map(|scenario| scenario.services["api"].autoscaler.limits());
    let limits = limits.map(|limits| limits.unwrap_or_else(|| panic!("{strategy} must declare its limits")));
    let replicas = limits.map_or(4, |limits| 4.min(limits.max).max(limits.min));
    simulate(&load(&[set, format!("services.api.replicas={replicas}")]), &|_| {});
}

/// Tests a score plug-in of the scheduler. It must give each node one score from 0 to 100.
pub fn score(strategy: &str) {
    simulate(&load(&[format!("cluster=(scheduler: (scores: [(plugin: {strategy}, weight: 1)]))")]), &|_| {});
}

/// Tests a rollout strategy. It must stay within the surge that it declares, and must end a healthy release within
/// the run of 20 minutes.
pub fn rollout(strategy: &str) {
    let release = |at: &str| format!(r#"releases=[(service: "api", when: At("{at}"), version: (name: "v2"))]"#);
    let set = format!("services.api.rollout={strategy}");
    simulate(&load(&[set.clone(), release("20s")]), &|_| {});
    let healthy = load(&[set, release("10s"), "faults=[]".to_owned()]);
    let results = gameday_analysis::run::run(&healthy.scenario, &healthy.inputs, &(), &Default::default()).results;
    let has_ended = |name| results.metric("release", "api v2", name).is_some_and(|share| share.value == 1.0);
    assert!(
        [metric::PROMOTED, metric::ROLLED_BACK].into_iter().any(has_ended),
        "{strategy} must promote or roll back a healthy release"
    );
}

/// Tests an eviction policy. The cache must never exceed its capacity.
pub fn eviction(strategy: &str) {
    simulate(&load(&[format!("components.cache.eviction={strategy}")]), &|_| {});
}

/// Tests a queue order. It must pick a waiting request, whatever the length of the queue.
pub fn queue_order(strategy: &str) {
    simulate(&load(&[format!("services.api.discipline={strategy}"), "services.api.workers=1".to_owned()]), &|_| {});
}

/// Tests a nemesis that injects the fault `what`, such as `"Slow(5.0)"`, into the service `api`. It must inject it within
/// the run of 20 minutes, and cope with a time without targets or metrics.
pub fn nemesis(what: &str, strategy: &str) {
    let loaded =
        load(&[format!(r#"faults[0]=(name: "it", what: {what}, target: (service: "api"), when: {strategy})"#)]);
    simulate(&loaded, &|_| {});

    let results = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    assert!(
        results.metric("fault", "it", "strikes").is_some_and(|count| count.value > 0.0),
        "{strategy} must inject its fault"
    );
}

fn load(overrides: &[String]) -> Loaded {
    let parse =
        |source: &Source| gameday_analysis::parse(source, Path::new("")).unwrap_or_else(|error| panic!("{error}"));
    let loaded = parse(
        &Source::new("contract.ron", SYSTEM).set_all(overrides).unwrap_or_else(|error| panic!("{}", error.message)),
    );
    let again = parse(&Source::new("the written scenario", loaded.scenario.written()));
    assert!(again.scenario == loaded.scenario, "the settings must be the same after they are written and read again");
    loaded
}

fn simulate(Loaded { scenario, inputs, .. }: &Loaded, prepare: &dyn Fn(&mut World)) {
    let start = || {
        let mut world = assemble(scenario, inputs, Seed::new(scenario.seed));
        prepare(&mut world);
        let limits = scenario.services.values().map(|service| service.autoscaler.limits());
        let mut sim = Sim::new(world, Ledger::new(limits.map(|limits| limits.map(|own| (own.min, own.max)))));
        sim.prime(World::start);
        sim
    };
    let at = |checkpoint: u64| Time::ZERO + scenario.duration / CHECKPOINTS * checkpoint;
    let mut first = start();
    for checkpoint in 1..=CHECKPOINTS {
        first.run_until(at(checkpoint));
        first.observer().check(first.world());
        first.world().check();
    }
    assert!(!first.is_halted(), "the simulation must stay within its size limit");
    assert_eq!(first.world().calls_in_flight(), 0, "every call must end");
    let mut second = start();
    second.prime(|world, _| world.disable_fast_path());
    second.run_until(at(CHECKPOINTS / 16));
    for mut sim in [second.clone(), second] {
        sim.run_until(at(CHECKPOINTS));
        assert_eq!(sim.digest(), first.digest(), "every run with the same seed must have the same events");
    }
}

/// Wraps a load balancer, and asserts that each backend that it picks meets the balancer contract.
#[derive(Clone)]
struct Checked(Box<dyn Balance>);

impl Balance for Checked {
    fn follows(&self) -> Follows {
        self.0.follows()
    }

    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let picked = self.0.pick(now, choice, backends);
        let mut candidates = backends.candidates(choice.tried);
        match picked {
            Some(id) => {
                assert!(candidates.any(|candidate| candidate == id), "the balancer must pick a candidate, not {id:?}")
            }
            None => assert_eq!(candidates.next(), None, "the balancer must pick a replica if there is a candidate"),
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

    fn renewed(&mut self, backend: BackendId) {
        self.0.renewed(backend);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
