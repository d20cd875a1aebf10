//! Tests the world as a whole: the exact events of small runs, the order in which policies are invoked, and that every
//! request is accounted for.

use std::cell::RefCell;
use std::rc::Rc;

use models::balance::{Balancer, BuildContext, Pool};
use models::network::Network;
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use models::policy::concurrency::{Estimator, Vegas};
use models::policy::limit::{LeakyBucket, Limiter};
use models::policy::{
    AdaptiveConcurrency, AdaptiveTimeout, Admit, Bulkhead, CallContext, CallPolicy, CircuitBreaker, ConnectTimeout,
    Deadline, Hedge, Jitter, Policy, RateLimit, Retry, Settle, Timeout, Window,
};
use models::requests::plan::{Plan, SiteId, Step, Wanted};
use models::requests::workload::{ArrivalStream, Shares, Source, Workload};
use models::service::{Discipline, ReplicaSettings, ServiceId, ServiceSettings};
use models::traffic::{self, Arrivals, Profile};
use models::world::{Fact, World};
use sim_core::sim::Sim;
use sim_core::{Distribution, Observer, Rate, Ratio, Recordings, Sampler, Seed, SimDuration, Time};

const WORK_MS: u64 = 100;

fn constant(ms: u64) -> Sampler {
    Distribution::Constant(SimDuration::from_millis(ms)).sampler(&Recordings::default())
}

fn settings(workers: u32, queue: u32) -> ServiceSettings {
    let workers = Some(workers);
    let contention = SimDuration::ZERO;
    ServiceSettings {
        identity: 0,
        workers,
        queue,
        discipline: Discipline::Fifo,
        contention,
        connections: None,
        memory: None,
        proxy: None,
        shedding: None,
        retry_after: None,
    }
}

fn replica(error_rate: f64, down: bool) -> ReplicaSettings {
    ReplicaSettings { place: Place::default(), speed: 1.0, gpu_speed: 1.0, error_rate, down, defects: None }
}

fn pool() -> Pool {
    Pool::new(Balancer::RoundRobin(Default::default()).build(&BuildContext::default()), None)
}

/// Builds a world from `plan` and `services`, with one replica per service.
fn world(plan: Plan, services: &[(ServiceSettings, ReplicaSettings)]) -> World {
    let mut world = World::new(Network::instant(), plan, SimDuration::from_secs(1_000));
    for (index, (settings, replica)) in services.iter().enumerate() {
        let service = world.add_service(settings.clone(), pool());
        world.add_replica(service, 1, index as u64, *replica);
    }
    world
}

/// Evenly spaced requests from one region.
fn requests(per_second: f64, site: SiteId) -> Workload {
    let profile = Some(Profile::Constant(Rate::per_second(per_second)));
    let context = traffic::BuildContext { profile, ..Default::default() };
    let arrivals = Arrivals::Deterministic(Default::default()).build(&context);
    let stream = |name| Seed::new(1).stream(name);
    let reason = "a weight above zero";
    Workload::new(
        Source::Open(Box::new(ArrivalStream::new(arrivals, stream("arrivals")))),
        stream("requests"),
        Shares::new(&[(1.0, RegionId(0))]).expect(reason),
        Shares::new(&[(1.0, site)]).expect(reason),
    )
}

/// An observer that writes each request's simulation events as lines of text.
#[derive(Default)]
struct Transcript(String);

impl Observer<World> for Transcript {
    fn fact(&mut self, now: Time, fact: &Fact) {
        let line = match fact {
            Fact::Called { customer: Some(_), .. } => "arrived".to_owned(),
            Fact::Sent { service, .. } => format!("  sent to {}", service.0),
            Fact::Started { service, waited, .. } => format!("  started at {} after {waited}", service.0),
            Fact::Returned { service, customer, outcome, latency, .. } => {
                let how = format!("{} after {latency}", outcome.label());
                let answered = customer.map_or_else(String::new, |_| format!("\n{now:>6} answered {how}"));
                format!("  returned from {} {how}{answered}", service.0)
            }
            _ => return,
        };
        self.0 += &format!("{now:>6} {line}\n");
    }
}

fn transcript(world: World, end: SimDuration) -> String {
    let mut sim = Sim::new(world, Transcript::default());
    sim.prime(World::start);
    sim.run_until(Time::ZERO + end);
    sim.into_parts().1.0
}

/// A world with one service and one endpoint, which clients call with these policies.
fn single(policies: Vec<CallPolicy>, per_second: f64, service: (ServiceSettings, ReplicaSettings)) -> World {
    let mut plan = Plan::default();
    let endpoint = plan.endpoint(ServiceId(0));
    plan.define(endpoint, vec![Step::Work(constant(WORK_MS))]);
    let site = plan.site(endpoint, policies.iter().map(|policy| policy.build()).collect());
    let mut world = world(plan, &[service]);
    world.add_workload(requests(per_second, site));
    world
}

fn retry(attempts: u32, first: SimDuration) -> CallPolicy {
    CallPolicy::Retry(Retry { attempts, first, factor: 1.0, jitter: Jitter::None, ..Retry::default() })
}

#[test]
fn full_queue_rejects_and_free_worker_starts_the_next_request() {
    // One worker and one queue slot. A 100 ms request arrives every 40 ms.
    let world = single(vec![], 25.0, (settings(1, 1), replica(0.0, false)));
    insta::assert_snapshot!(transcript(world, SimDuration::from_millis(170)), @r#"
     40ms arrived
     40ms   sent to 0
     40ms   started at 0 after 0s
     80ms arrived
     80ms   sent to 0
    120ms arrived
    120ms   sent to 0
    120ms   returned from 0 queue_full after 0s
    120ms answered queue_full after 0s
    140ms   returned from 0 ok after 100ms
    140ms answered ok after 100ms
    140ms   started at 0 after 60ms
    160ms arrived
    160ms   sent to 0
    "#);
}

/// Counts the requests of each of two workloads that found the queue full.
#[derive(Default)]
struct Refused([u32; 2]);

impl Observer<World> for Refused {
    fn fact(&mut self, _: Time, fact: &Fact) {
        if let Fact::Returned { customer: Some((workload, _)), outcome: Outcome::QueueFull, .. } = fact {
            self.0[usize::from(workload.0)] += 1;
        }
    }
}

#[test]
fn queue_full_of_low_priority_requests_admits_high_priority_ones() {
    let mut plan = Plan::default();
    let endpoint = plan.endpoint(ServiceId(0));
    plan.define(endpoint, vec![Step::Work(constant(WORK_MS))]);
    let site = plan.site(endpoint, Vec::new());
    let settings = ServiceSettings { discipline: Discipline::Priority, ..settings(1, 3) };
    let mut world = world(plan, &[(settings, replica(0.0, false))]);
    // The capacity is 10 req/s. High-priority requests use half of it, and the others get the rest.
    world.add_workload(requests(5.0, site).with_priority(7));
    world.add_workload(requests(100.0, site));
    let mut sim = Sim::new(world, Refused::default());
    sim.prime(World::start);
    sim.run_until(Time::ZERO + SimDuration::from_secs(10));
    let Refused([important, unimportant]) = sim.into_parts().1;
    assert_eq!(important, 0);
    assert!((940..=960).contains(&unimportant), "{unimportant}");
}

#[test]
fn nested_retries_multiply() {
    let policies = vec![retry(3, SimDuration::ZERO), retry(3, SimDuration::ZERO)];
    let text = transcript(single(policies, 1.0, (settings(1, 1), replica(0.0, true))), SimDuration::from_millis(1_500));
    assert_eq!(text.matches("sent to 0").count(), 9, "{text}");
}

#[test]
fn outer_timeout_ends_a_call_that_keeps_retrying() {
    let policies =
        vec![CallPolicy::Timeout(Timeout(SimDuration::from_millis(250))), retry(9, SimDuration::from_millis(20))];
    let world = single(policies, 1.0, (settings(1, 1), replica(1.0, false)));
    insta::assert_snapshot!(transcript(world, SimDuration::from_millis(1_400)), @r#"
        1s arrived
        1s   sent to 0
        1s   started at 0 after 0s
    1s120ms   sent to 0
    1s120ms   started at 0 after 0s
    1s240ms   sent to 0
    1s240ms   started at 0 after 0s
    1s250ms   returned from 0 timeout after 250ms
    1s250ms answered timeout after 250ms
    "#);
}

#[test]
fn server_keeps_working_on_an_attempt_that_timed_out_and_was_retried() {
    let policies = vec![retry(2, SimDuration::ZERO), CallPolicy::Timeout(Timeout(SimDuration::from_millis(60)))];
    let world = single(policies, 1.0, (settings(1, 9), replica(0.0, false)));
    insta::assert_snapshot!(transcript(world, SimDuration::from_millis(1_300)), @r#"
        1s arrived
        1s   sent to 0
        1s   started at 0 after 0s
    1s60ms   sent to 0
    1s100ms   started at 0 after 40ms
    1s120ms   returned from 0 timeout after 120ms
    1s120ms answered timeout after 120ms
    "#);
}

#[test]
fn requests_past_their_deadline_are_dropped() {
    let policies = vec![CallPolicy::Deadline(Deadline(SimDuration::from_millis(150)))];
    let world = single(policies, 25.0, (settings(1, 9), replica(0.0, false)));
    insta::assert_snapshot!(transcript(world, SimDuration::from_millis(330)), @r#"
     40ms arrived
     40ms   sent to 0
     40ms   started at 0 after 0s
     80ms arrived
     80ms   sent to 0
    120ms arrived
    120ms   sent to 0
    140ms   returned from 0 ok after 100ms
    140ms answered ok after 100ms
    140ms   started at 0 after 60ms
    160ms arrived
    160ms   sent to 0
    200ms arrived
    200ms   sent to 0
    230ms   returned from 0 deadline_exceeded after 150ms
    230ms answered deadline_exceeded after 150ms
    240ms   started at 0 after 120ms
    240ms arrived
    240ms   sent to 0
    270ms   returned from 0 deadline_exceeded after 150ms
    270ms answered deadline_exceeded after 150ms
    280ms arrived
    280ms   sent to 0
    310ms   returned from 0 deadline_exceeded after 150ms
    310ms answered deadline_exceeded after 150ms
    320ms arrived
    320ms   sent to 0
    "#);
}

#[test]
fn deadline_inside_a_retry_applies_per_attempt() {
    let again = Retry { on: vec![Outcome::DeadlineExceeded], ..Retry::default() };
    let again = Retry { attempts: 2, first: SimDuration::from_millis(50), factor: 1.0, jitter: Jitter::None, ..again };
    let policies = vec![CallPolicy::Retry(again), CallPolicy::Deadline(Deadline(SimDuration::from_millis(60)))];
    let world = single(policies, 1.0, (settings(2, 9), replica(0.0, false)));
    insta::assert_snapshot!(transcript(world, SimDuration::from_millis(1_300)), @r#"
        1s arrived
        1s   sent to 0
        1s   started at 0 after 0s
    1s110ms   sent to 0
    1s110ms   started at 0 after 0s
    1s170ms   returned from 0 deadline_exceeded after 170ms
    1s170ms answered deadline_exceeded after 170ms
    "#);
}

#[test]
fn refused_connection_fails_the_attempt_immediately() {
    let world = single(vec![retry(2, SimDuration::ZERO)], 1.0, (settings(1, 1), replica(0.0, true)));
    insta::assert_snapshot!(transcript(world, SimDuration::from_millis(1_000)), @r#"
    1s arrived
    1s   sent to 0
    1s   sent to 0
    1s   returned from 0 refused after 0s
    1s answered refused after 0s
    "#);
}

/// A front service that calls three leaf services in parallel, which take 100, 200 and 300 ms.
fn fan_out(need: u16, broken: usize) -> World {
    let mut plan = Plan::default();
    let front = plan.endpoint(ServiceId(0));
    let mut sites = Vec::new();
    for leaf in 1..=3 {
        let endpoint = plan.endpoint(ServiceId(leaf));
        plan.define(endpoint, vec![Step::Work(constant(WORK_MS * u64::from(leaf)))]);
        sites.push(plan.site(endpoint, vec![]));
    }
    plan.define(front, vec![Step::Call { sites, wanted: Wanted::Successes(need) }, Step::Work(constant(10))]);
    let site = plan.site(front, vec![]);
    let services: Vec<_> = (0..4).map(|index| (settings(1, 1), replica(0.0, (1..=broken).contains(&index)))).collect();
    let mut world = world(plan, &services);
    world.add_workload(requests(1.0, site));
    world
}

#[test]
fn parallel_calls_wait_for_the_required_number_of_successes() {
    let answered = |need, broken| {
        let text = transcript(fan_out(need, broken), SimDuration::from_millis(1_900));
        text.lines().find(|line| line.contains("answered")).map(|line| line.trim().to_owned())
    };
    let got: Vec<_> = [(3, 0), (2, 0), (1, 0), (2, 1), (2, 2)].map(|(need, broken)| answered(need, broken)).into();
    let want = [
        "1s310ms answered ok after 310ms",
        "1s210ms answered ok after 210ms",
        "1s110ms answered ok after 110ms",
        // One leaf is down, so both others are needed. The slower takes 300 ms.
        "1s310ms answered ok after 310ms",
        "1s answered dependency after 0s",
    ];
    assert_eq!(got, want.map(|line| Some(line.to_owned())));
}

/// The numbers of in-progress, admitted and cancelled calls at one policy layer.
#[derive(Default)]
struct Ledger {
    open: i64,
    admitted: u64,
    cancelled: u64,
}

/// A pass-through policy, placed between the policies under test, that checks that every `settle` call follows an
/// `admit` call.
#[derive(Clone)]
struct Auditor(Rc<RefCell<Ledger>>);

impl Policy for Auditor {
    fn admit(&mut self, _now: Time, _call: &mut CallContext<'_>) -> Admit {
        let mut ledger = self.0.borrow_mut();
        ledger.open += 1;
        ledger.admitted += 1;
        Admit::Pass
    }

    fn settle(&mut self, _now: Time, _call: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        let mut ledger = self.0.borrow_mut();
        ledger.open -= 1;
        ledger.cancelled += u64::from(outcome == Outcome::Cancelled);
        assert!(ledger.open >= 0, "a settle without its admit");
        Settle::Deliver(outcome)
    }
}

#[test]
fn every_call_admitted_by_a_policy_is_completed_or_cancelled_exactly_once() {
    let samples = [
        CallPolicy::Timeout(Timeout(SimDuration::from_millis(170))),
        CallPolicy::Deadline(Deadline(SimDuration::from_millis(230))),
        CallPolicy::ConnectTimeout(ConnectTimeout { after: SimDuration::from_millis(50) }),
        retry(3, SimDuration::from_millis(15)),
        retry(2, SimDuration::ZERO),
        CallPolicy::Hedge(Hedge {
            after: Some(SimDuration::from_millis(150)),
            attempts: 3,
            elsewhere: false,
            ..Hedge::default()
        }),
        CallPolicy::CircuitBreaker(CircuitBreaker {
            window: Window::Calls(10),
            minimum_calls: 5,
            failures: Ratio::new(0.7),
            wait: SimDuration::from_millis(300),
            trials: 3,
            ..CircuitBreaker::default()
        }),
        CallPolicy::Bulkhead(Bulkhead {
            at_once: 2,
            queue: 3,
            wait: Some(SimDuration::from_millis(120)),
            ..Bulkhead::default()
        }),
        CallPolicy::AdaptiveTimeout(AdaptiveTimeout { percentile: Ratio::new(0.3), times: 1.0, ..Default::default() }),
        CallPolicy::AdaptiveConcurrency(AdaptiveConcurrency {
            by: Estimator::Vegas(Vegas { first: 2, max: 5, ..Default::default() }),
            window: None,
        }),
        CallPolicy::RateLimit(RateLimit {
            by: Limiter::LeakyBucket(LeakyBucket {
                rate: Rate::per_second(30.0),
                burst: 4,
                at_once: false,
                delay: None,
            }),
            per_key: false,
            shared: false,
        }),
    ];
    assert_eq!(
        samples.iter().map(CallPolicy::name).collect::<std::collections::BTreeSet<_>>().len(),
        // Two policies are not tested: `Bundle` only combines other policies, and `RetryScript` needs an interpreter.
        CallPolicy::LIST.len() - 2
    );
    // Test every ordered pair of policies against a server that is overloaded and fails half of its calls.
    for outer in &samples {
        for inner in &samples {
            let ledgers: Vec<_> = (0..3).map(|_| Rc::new(RefCell::new(Ledger::default()))).collect();
            let auditor = |index: usize| Box::new(Auditor(Rc::clone(&ledgers[index]))) as Box<dyn Policy>;
            let mut plan = Plan::default();
            let endpoint = plan.endpoint(ServiceId(0));
            plan.define(endpoint, vec![Step::Work(constant(WORK_MS))]);
            let layers = vec![auditor(0), outer.for_all_callers(), auditor(1), inner.for_all_callers(), auditor(2)];
            let site = plan.site(endpoint, layers);
            let mut world = world(plan, &[(settings(1, 3), replica(0.5, false))]);
            world.add_workload(requests(12.0, site));
            let mut sim = Sim::new(world, ());
            sim.prime(World::start);
            sim.run_until(Time::ZERO + SimDuration::from_secs(60));
            let in_flight = sim.world().calls_in_flight() as i64;
            let ledgers: Vec<_> = ledgers.iter().map(|ledger| ledger.borrow()).collect();
            let pair = (outer.name(), inner.name());
            assert_eq!(ledgers[0].open, in_flight, "{pair:?}: the outermost layer holds what is in flight");
            // For the inner policy layers, check only an upper bound on the open attempts. A call has no open attempt
            // during a retry backoff, and up to three if it is hedged.
            let most =
                [outer, inner].into_iter().fold(in_flight, |most, policy| most * if hedges(policy) { 3 } else { 1 });
            assert!(ledgers.iter().all(|ledger| (0..=most).contains(&ledger.open)), "{pair:?}");
            assert!(ledgers[0].admitted >= 12 * 59 && ledgers[0].cancelled == 0, "{pair:?}");
            // Do not require cancellations behind a bulkhead, which may admit so few calls that none times out.
            let may_cancel = cancels(outer) || cancels(inner);
            let has_bulkhead = matches!(outer, CallPolicy::Bulkhead(_));
            assert!(may_cancel || ledgers[2].cancelled == 0, "{pair:?}");
            assert!(!may_cancel || has_bulkhead || ledgers[2].cancelled > 0, "{pair:?}");
        }
    }
}

/// Whether this policy cancels calls in the layers below it.
fn cancels(policy: &CallPolicy) -> bool {
    matches!(policy, CallPolicy::Timeout(_) | CallPolicy::AdaptiveTimeout(_) | CallPolicy::Deadline(_))
        || hedges(policy)
}

fn hedges(policy: &CallPolicy) -> bool {
    matches!(policy, CallPolicy::Hedge(_))
}

#[derive(Default)]
struct Count {
    arrived: usize,
    answered: usize,
}

impl Observer<World> for Count {
    fn fact(&mut self, _now: Time, fact: &Fact) {
        match fact {
            Fact::Called { customer: Some(_), .. } => self.arrived += 1,
            Fact::Returned { customer: Some(_), .. } => self.answered += 1,
            _ => {}
        }
    }
}

#[test]
fn every_arrived_request_is_either_completed_or_in_flight() {
    let policies =
        vec![CallPolicy::Timeout(Timeout(SimDuration::from_millis(250))), retry(3, SimDuration::from_millis(5))];
    let mut sim = Sim::new(single(policies, 37.0, (settings(2, 4), replica(0.3, false))), Count::default());
    sim.prime(World::start);
    for second in 1..200 {
        sim.run_until(Time::ZERO + SimDuration::from_secs(second));
        let count = sim.observer();
        assert_eq!(count.arrived, count.answered + sim.world().calls_in_flight());
        assert_eq!(count.arrived as u64, sim.world().requests());
    }
}
