//! Tests each fault in a minimal world: its effect, and that it leaves nothing behind when it ends.

use models::balance::{Balancer, BuildContext, Pool};
use models::chaos::{
    Answer, At, Bandwidth, BrownOut, ClockSkew, CpuStress, DiskStress, Disruption, DnsFailure, Duplication, Errors,
    Every, Fault, InjectionId, Latency, Loss, MemoryStress, Monkey, On, Partition, Random, Reclaim, Reordering,
    Schedule, Script, Slow, SteadyState, Target, Times, Trigger,
};
use models::cluster::{ClusterSettings, Needs, Template};
use models::network::Network;
use models::outcome::Outcome;
use models::place::{RegionId, ZoneId};
use models::pod::termination::Termination;
use models::policy::{CallPolicy, Deadline, Retry, Timeout};
use models::requests::plan::{Plan, Step};
use models::requests::workload::{ArrivalStream, Shares, Source, Workload, WorkloadId};
use models::self_healing::Cause;
use models::service::{Discipline, Memory, ServiceId, ServiceSettings};
use models::traffic::{self, Arrivals, Profile};
use models::world::{Fact, World};
use sim_core::sim::Sim;
use sim_core::{Bytes, Distribution, Observer, Rate, Ratio, Recordings, Sampler, Seed, SimDuration, Time};

const SECOND: SimDuration = SimDuration::from_secs(1);

fn ms(millis: u64) -> SimDuration {
    SimDuration::from_millis(millis)
}

fn constant(span: SimDuration) -> Sampler {
    Distribution::Constant(span).sampler(&Recordings::default())
}

fn template() -> Template {
    Template {
        weight: 1,
        speed: 1.0,
        cpu_share: 1.0,
        error_rate: 0.0,
        down: false,
        defects: None,
        zones: vec![vec![(RegionId(0), ZoneId(0)), (RegionId(0), ZoneId(1))]],
        requests: None,
        priority: 0,
        pull: None,
        startup: None,
        startup_busy: false,
        needs: Needs::default(),
        termination: Termination::default(),
        budget: None,
        probes: Vec::new(),
    }
}

/// A service with `pods` pods in two zones, which receives 10 requests per second.
struct Fixture {
    steps: Vec<Step>,
    pods: u32,
    workers: Option<u32>,
    discipline: Discipline,
    memory: Option<Memory>,
    policies: Vec<CallPolicy>,
}

impl Default for Fixture {
    fn default() -> Fixture {
        Fixture {
            steps: vec![Step::Work(constant(ms(10)))],
            pods: 2,
            workers: Some(4),
            discipline: Discipline::Fifo,
            memory: None,
            policies: vec![CallPolicy::Timeout(Timeout(SECOND * 100))],
        }
    }
}

impl Fixture {
    fn world(self) -> World {
        let mut plan = Plan::default();
        let endpoint = plan.endpoint(ServiceId(0));
        plan.define(endpoint, self.steps);
        let site = plan.site(endpoint, self.policies.iter().map(|policy| policy.build()).collect());
        let mut world =
            World::new(Network::instant(), plan, SECOND).with_cluster(ClusterSettings::default(), Seed::new(1));
        let workers = self.workers;
        let discipline = self.discipline;
        let memory = self.memory;
        let contention = SimDuration::ZERO;
        let settings = ServiceSettings {
            identity: 0,
            workers,
            queue: 100,
            discipline,
            contention,
            connections: None,
            memory,
            proxy: None,
            shedding: None,
            retry_after: None,
        };
        let balancer = Balancer::RoundRobin(Default::default()).build(&BuildContext::default());
        world.add_service(settings, Pool::new(balancer, None));
        world.add_replica_set(ServiceId(0), self.pods, template());
        let profile = Some(Profile::Constant(Rate::per_second(10.0)));
        let arrivals =
            Arrivals::Deterministic(Default::default()).build(&traffic::BuildContext { profile, ..Default::default() });
        let stream = |name| Seed::new(1).stream(name);
        let reason = "a weight above zero";
        world.add_workload(Workload::new(
            Source::Open(Box::new(ArrivalStream::new(arrivals, stream("arrivals")))),
            stream("requests"),
            Shares::new(&[(1.0, RegionId(0))]).expect(reason),
            Shares::new(&[(1.0, site)]).expect(reason),
        ));
        world
    }
}

fn at(seconds: u64) -> Schedule {
    Schedule::At(At(SECOND * seconds))
}

fn names() -> models::chaos::BuildContext {
    let list = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let services = list(&["shop"]);
    let faults = list(&["first", "second"]);
    let checks = list(&["good", "enough"]);
    models::chaos::BuildContext { services, faults, checks, ..Default::default() }
}

/// Creates a fault on pod 0, which starts at `begin` seconds and lasts for `lasts` seconds.
fn on_one(disruption: Disruption, begin: u64, lasts: u64) -> Fault {
    let fault = Fault::new("test", &*disruption, &at(begin), &names(), Seed::new(1));
    Fault { target: Target { pod: Some(0), ..Target::default() }, lasts: Some(SECOND * lasts), ..fault }
}

/// Creates a fault on every pod, which starts at `begin` seconds and lasts for `lasts` seconds.
fn on_all(disruption: Disruption, begin: u64, lasts: u64) -> Fault {
    Fault { target: Target::default(), ..on_one(disruption, begin, lasts) }
}

/// The facts observed during a run.
#[derive(Default)]
struct FactLog {
    responses: Vec<(Time, Outcome, SimDuration)>,
    sent: u32,
    started: u32,
    injections: Vec<(f64, InjectionId, u32)>,
    reverted: Vec<f64>,
    steady: Vec<(f64, bool)>,
    halted: Option<f64>,
    died: Vec<Cause>,
    ready: Vec<(f64, u32)>,
}

impl Observer<World> for FactLog {
    fn fact(&mut self, now: Time, fact: &Fact) {
        let seconds = now.as_secs_f64();
        match *fact {
            Fact::Returned { customer: Some(_), outcome, latency, .. } => self.responses.push((now, outcome, latency)),
            Fact::Sent { .. } => self.sent += 1,
            Fact::Started { .. } => self.started += 1,
            Fact::Injected { injection, victims, .. } => self.injections.push((seconds, injection, victims)),
            Fact::Reverted { .. } => self.reverted.push(seconds),
            Fact::Steady { holds, .. } => self.steady.push((seconds, holds)),
            Fact::Halted { .. } => self.halted = Some(seconds),
            Fact::Recovered(recovery) => self.died.push(recovery.incident.cause),
            Fact::Counted { ready, .. } => self.ready.push((seconds, ready)),
            _ => {}
        }
    }
}

impl FactLog {
    /// The outcomes and the mean latency, in milliseconds, of requests that ended between `from` and `to` seconds.
    fn between(&self, from: u64, to: u64) -> (Vec<Outcome>, f64) {
        let from = Time::ZERO + SECOND * from;
        let to = Time::ZERO + SECOND * to;
        let ended: Vec<_> = self.responses.iter().filter(|(end, ..)| (from..to).contains(end)).collect();
        let mean = ended.iter().map(|(.., latency)| latency.as_millis_f64()).sum::<f64>() / ended.len() as f64;
        (ended.iter().map(|(_, outcome, _)| *outcome).collect(), mean)
    }

    /// The fraction of requests with `outcome` among those that ended between `from` and `to` seconds.
    fn share(&self, outcome: Outcome, from: u64, to: u64) -> f64 {
        let (ended, _) = self.between(from, to);
        ended.iter().filter(|actual| **actual == outcome).count() as f64 / ended.len() as f64
    }
}

/// Runs a world and checks its invariants every 100 ms, including that reverted faults leave no trace.
fn run(mut world: World, faults: Vec<Fault>, seconds: u64) -> (World, FactLog) {
    faults.into_iter().for_each(|fault| _ = world.add_fault(fault));
    let mut sim = Sim::new(world, FactLog::default());
    sim.prime(World::start);
    for step in 1..=seconds * 10 {
        sim.run_until(Time::ZERO + ms(100) * step);
        sim.world().check();
    }
    sim.into_parts()
}

fn mean(log: &FactLog, from: u64, to: u64) -> f64 {
    log.between(from, to).1
}

#[track_caller]
fn assert_near(value: f64, expected: f64) {
    assert!((value - expected).abs() < 0.01 + 0.001 * expected, "{value}, not {expected}");
}

#[test]
fn overlapping_slow_faults_multiply_and_revert_independently() {
    let faults = vec![on_all(Disruption::Slow(Slow(3.0)), 10, 10), on_all(Disruption::Slow(Slow(2.0)), 15, 10)];
    let (_, log) = run(Fixture::default().world(), faults, 40);
    let means = [5, 12, 17, 22, 30].map(|from| mean(&log, from, from + 2));
    [10.0, 30.0, 60.0, 20.0, 10.0].into_iter().zip(means).for_each(|(expected, mean)| assert_near(mean, expected));
    // If only one of the two pods is three times slower, the mean latency only doubles.
    let (_, log) = run(Fixture::default().world(), vec![on_one(Disruption::Slow(Slow(3.0)), 10, 10)], 40);
    assert_near(mean(&log, 12, 18), 20.0);
}

#[test]
fn cpu_disk_and_error_faults_degrade_requests_proportionally() {
    let half = || Disruption::CpuStress(CpuStress(Ratio::new(0.5)));
    let (_, log) = run(Fixture::default().world(), vec![on_all(half(), 10, 10)], 30);
    assert_near(mean(&log, 12, 18), 20.0);
    assert_near(mean(&log, 22, 28), 10.0);
    // Taking half of the CPU also doubles the latency when requests share a core.
    let shared = || Fixture {
        steps: vec![Step::Work(constant(ms(10)))],
        pods: 1,
        discipline: Discipline::Sharing { cores: 1 },
        ..Fixture::default()
    };
    let (_, log) = run(shared().world(), vec![on_all(half(), 10, 10)], 30);
    assert_near(mean(&log, 12, 18), 20.0);
    assert_near(mean(&log, 22, 28), 10.0);
    let reads = || Fixture { steps: vec![Step::Sleep(constant(ms(5)))], ..Fixture::default() };
    let disk = Disruption::DiskStress(DiskStress(8.0));
    let (_, log) = run(reads().world(), vec![on_all(disk, 10, 10)], 30);
    assert_near(mean(&log, 12, 18), 40.0);
    assert_near(mean(&log, 22, 28), 5.0);
    let errors = || Disruption::Errors(Errors(Ratio::new(0.5)));
    let (_, log) = run(Fixture::default().world(), vec![on_all(errors(), 10, 50), on_all(errors(), 20, 20)], 80);
    assert!((log.share(Outcome::Error, 20, 40) - 0.75).abs() < 0.1);
    assert!((log.share(Outcome::Error, 40, 60) - 0.5).abs() < 0.12);
    assert_near(log.share(Outcome::Error, 61, 80), 0.0);
}

#[test]
fn script_fault_fails_only_the_scripted_requests_of_each_pod() {
    let script = Script { answers: vec![Answer::Fail, Answer::Fail], repeat: false };
    let (_, log) = run(Fixture::default().world(), vec![on_all(Disruption::Script(script), 10, 10)], 30);
    let failed = log.responses.iter().filter(|(_, outcome, _)| *outcome == Outcome::Error).count();
    assert_eq!(failed, 4);
    let script = Script { answers: vec![Answer::Fail, Answer::Pass], repeat: true };
    let (_, log) = run(Fixture::default().world(), vec![on_all(Disruption::Script(script), 10, 10)], 30);
    assert_near(log.share(Outcome::Error, 11, 19), 0.5);
    // Retries hide the failures from clients.
    let affected =
        Fixture { policies: vec![CallPolicy::Retry(Retry { attempts: 5, ..Retry::default() })], ..Fixture::default() };
    let script = Script { answers: vec![Answer::Fail, Answer::Fail], repeat: false };
    let (_, log) = run(affected.world(), vec![on_all(Disruption::Script(script), 10, 10)], 30);
    assert_near(log.share(Outcome::Ok, 0, 30), 1.0);
    assert_eq!(log.sent, 10 * 30 - 1 + 4 + 1);
}

/// A world in which a 300 ms request arrives every 100 ms, so three are always in flight.
fn long_request_world(discipline: Discipline, pods: u32) -> World {
    Fixture { steps: vec![Step::Work(constant(ms(300)))], pods, workers: Some(100), discipline, ..Fixture::default() }
        .world()
}

#[test]
fn paused_process_resumes_its_requests() {
    for discipline in [Discipline::Fifo, Discipline::Sharing { cores: 100 }] {
        let pause = || on_all(Disruption::Pause(Default::default()), 10, 5);
        let (_, log) = run(long_request_world(discipline.clone(), 1), vec![pause()], 30);
        assert!(log.between(11, 15).0.is_empty());
        // Expect about 53 late requests: the three in flight when the 5 s pause began, and the 50 that queued during
        // it.
        let late = log.responses.iter().filter(|(.., latency)| *latency > ms(301)).count();
        assert!((50..=56).contains(&late), "{discipline:?}: {late} were late");
        let most = log.responses.iter().map(|(.., latency)| *latency).max().expect("some requests completed");
        assert!(most >= ms(5_299) && most < ms(7_500), "{discipline:?}: {most}");
        assert_near(mean(&log, 25, 30), 300.0);
        assert_near(log.share(Outcome::Ok, 0, 30), 1.0);
        // With overlapping pauses, the process resumes when both have ended.
        let later = on_all(Disruption::Pause(Default::default()), 12, 8);
        let (_, log) = run(long_request_world(discipline.clone(), 1), vec![pause(), later], 40);
        assert!(log.between(11, 20).0.is_empty(), "{discipline:?}");
        assert_near(log.share(Outcome::Ok, 0, 40), 1.0);
        assert_near(mean(&log, 35, 40), 300.0);
        // With consecutive pauses, requests suspended by the first stay suspended during the second.
        let again = on_all(Disruption::Pause(Default::default()), 15, 2);
        let (_, log) = run(long_request_world(discipline.clone(), 1), vec![pause(), again], 40);
        assert_near(log.share(Outcome::Ok, 0, 40), 1.0);
        assert_near(mean(&log, 35, 40), 300.0);
    }
}

#[test]
fn killed_process_is_no_longer_paused_after_restart() {
    for discipline in [Discipline::Fifo, Discipline::Sharing { cores: 100 }] {
        let pause = on_one(Disruption::Pause(Default::default()), 10, 50);
        let kill = on_one(Disruption::Crash(Default::default()), 15, 0);
        let (_, log) = run(long_request_world(discipline.clone(), 1), vec![pause, Fault { lasts: None, ..kill }], 40);
        assert!(log.between(11, 15).0.is_empty());
        assert!(log.share(Outcome::Reset, 15, 16) > 0.7);
        assert_near(log.share(Outcome::Ok, 20, 40), 1.0);
        // A paused pod does not react to SIGTERM when deleted. SIGKILL ends it after the 30 s grace period.
        let pause = on_one(Disruption::Pause(Default::default()), 10, 100);
        let delete = Fault { lasts: None, ..on_one(Disruption::DeletePods(Default::default()), 15, 0) };
        let (_, log) = run(long_request_world(discipline.clone(), 1), vec![pause, delete], 60);
        let reset: Vec<f64> = log
            .responses
            .iter()
            .filter(|response| response.1 == Outcome::Reset)
            .map(|response| response.0.as_secs_f64())
            .collect();
        assert!(!reset.is_empty() && reset.iter().all(|at| *at == 45.0), "{reset:?}");
    }
}

#[test]
fn memory_stress_causes_oom_kills() {
    let mib = |count: u64| Bytes::new(count << 20);
    let memory = Some(Memory { base: mib(100), per_request: mib(10), limit: mib(200) });
    let fixture = Fixture { memory, steps: vec![Step::Work(constant(ms(300)))], pods: 1, ..Fixture::default() };
    let fault = on_all(Disruption::MemoryStress(MemoryStress(mib(95))), 10, 10);
    let (world, log) = run(fixture.world(), vec![fault], 200);
    assert!(log.died.contains(&Cause::OutOfMemory));
    assert!(log.share(Outcome::Ok, 10, 20) < 0.5);
    assert_near(log.share(Outcome::Ok, 150, 200), 1.0);
    assert_eq!(world.active_injections().count(), 0);
}

#[test]
fn clock_running_ahead_expires_deadlines_early() {
    let fixture = || Fixture {
        steps: vec![Step::Work(constant(ms(50)))],
        policies: vec![CallPolicy::Deadline(Deadline(ms(200)))],
        ..Fixture::default()
    };
    let skew =
        |offset: u64, behind: bool| Disruption::ClockSkew(ClockSkew { offset: ms(offset), drift: Ratio::ZERO, behind });
    let (_, log) = run(fixture().world(), vec![on_all(skew(300, false), 10, 10)], 30);
    assert_near(log.share(Outcome::DeadlineExceeded, 11, 20), 1.0);
    assert_near(log.share(Outcome::Ok, 21, 30), 1.0);
    let (_, log) = run(fixture().world(), vec![on_all(skew(300, true), 10, 10)], 30);
    assert_near(log.share(Outcome::Ok, 0, 30), 1.0);
    let drift = Disruption::ClockSkew(ClockSkew { offset: SimDuration::ZERO, drift: Ratio::new(0.05), behind: false });
    // A clock that runs 5% fast is ahead by the whole 200 ms deadline after 4 s, so requests fail from then on.
    let (_, log) = run(fixture().world(), vec![on_all(drift, 10, 10)], 30);
    assert_near(log.share(Outcome::Ok, 10, 14), 1.0);
    assert_near(log.share(Outcome::DeadlineExceeded, 15, 20), 1.0);
}

#[test]
fn a_brownout_fault_also_affects_replacement_pods_but_a_slow_fault_does_not() {
    let kill = || Fault { lasts: None, ..on_all(Disruption::DeletePods(Default::default()), 15, 0) };
    let brown = Disruption::BrownOut(BrownOut { slow: 4.0, errors: Ratio::new(0.5) });
    let (_, log) = run(Fixture::default().world(), vec![on_all(brown, 10, 20), kill()], 50);
    assert_near(mean(&log, 20, 28), 40.0);
    assert!((log.share(Outcome::Error, 11, 30) - 0.5).abs() < 0.12);
    assert_near(mean(&log, 35, 50), 10.0);
    assert_near(log.share(Outcome::Ok, 31, 50), 1.0);
    let slow = Disruption::Slow(Slow(4.0));
    let (_, log) = run(Fixture::default().world(), vec![on_all(slow, 10, 20), kill()], 50);
    assert_near(mean(&log, 20, 28), 10.0);
}

#[test]
fn lost_nodes_return_after_all_overlapping_faults_end() {
    let lose = |begin, lasts| on_all(Disruption::LoseNodes(Default::default()), begin, lasts);
    let quick = || Fixture { policies: vec![CallPolicy::Timeout(Timeout(ms(500)))], ..Fixture::default() };
    let (world, log) = run(quick().world(), vec![lose(10, 10), lose(15, 10)], 60);
    assert_near(log.share(Outcome::Timeout, 12, 25), 1.0);
    assert_near(log.share(Outcome::Ok, 40, 60), 1.0);
    assert_eq!(log.injections.len(), 2);
    assert_eq!(world.incidents().count(), 0);
    // Lose a zone, and then the region that contains it.
    let zone = on_all(Disruption::LoseZone(Default::default()), 10, 30);
    let region = on_all(Disruption::LoseRegion(Default::default()), 20, 10);
    let (_, log) = run(quick().world(), vec![zone, region], 60);
    assert_near(log.share(Outcome::Timeout, 11, 19), 0.5);
    assert_near(log.share(Outcome::Timeout, 21, 29), 1.0);
    assert!((log.share(Outcome::Timeout, 33, 39) - 0.5).abs() < 0.05);
    assert_near(log.share(Outcome::Ok, 50, 60), 1.0);
    assert_eq!(log.injections.iter().map(|injection| injection.2).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn lost_nodes_are_not_replaced_until_capacity_loss_ends() {
    // The pods on the lost nodes are evicted after 340 s. The nodes themselves are not replaced until the fault ends at
    // 1,000 s.
    let target = Target { zone: Some(ZoneId(0)), share: Some(0.5), ..Target::default() };
    let pods = Fixture { pods: 8, ..Fixture::default() };
    let loss = |disruption| Fault { target: target.clone(), ..on_all(disruption, 10, 990) };
    let (_, log) = run(pods.world(), vec![loss(Disruption::CapacityLoss(Default::default()))], 1_020);
    let ready = |at: f64| log.ready.iter().rfind(|(time, _)| *time <= at).expect("readiness was recorded").1;
    // The lost pods are rescheduled before the fault ends, because the other zone has room for all of them.
    assert_eq!([5.0, 60.0, 500.0, 1_019.0].map(ready), [8, 6, 8, 8]);
    let everywhere = Target { share: Some(0.5), ..Target::default() };
    let pods = Fixture { pods: 8, ..Fixture::default() };
    let loss = Fault { target: everywhere, ..loss(Disruption::CapacityLoss(Default::default())) };
    let (_, log) = run(pods.world(), vec![loss], 1_020);
    let ready = |at: f64| log.ready.iter().rfind(|(time, _)| *time <= at).expect("readiness was recorded").1;
    assert_eq!([5.0, 60.0, 500.0, 999.0, 1_019.0].map(ready), [8, 4, 4, 4, 8]);
}

#[test]
fn service_recovers_from_overlapping_drains_and_a_reclaim() {
    let drain = |begin, lasts| on_all(Disruption::Drain(Default::default()), begin, lasts);
    let reclaim = Fault { lasts: None, ..on_all(Disruption::Reclaim(Reclaim(SECOND * 20)), 12, 0) };
    let (world, log) = run(Fixture::default().world(), vec![drain(10, 10), drain(15, 10), reclaim], 60);
    assert_near(log.share(Outcome::Ok, 40, 60), 1.0);
    assert_eq!(world.active_injections().count(), 0);
}

/// A network fault on the messages from clients to the service.
fn on_messages(disruption: Disruption, begin: u64, lasts: u64) -> Fault {
    let from = Target { workload: Some(WorkloadId(0)), ..Target::default() };
    Fault {
        from,
        target: Target { service: Some(ServiceId(0)), ..Target::default() },
        ..on_all(disruption, begin, lasts)
    }
}

#[test]
fn network_faults_delay_drop_duplicate_and_reorder_messages() {
    let late = |both_ways| {
        let delay = Distribution::Constant(ms(100));
        Disruption::Latency(Latency { delay, share: Ratio::ONE, both_ways })
    };
    for (both_ways, expected) in [(false, 110.0), (true, 210.0)] {
        let (_, log) = run(Fixture::default().world(), vec![on_messages(late(both_ways), 10, 10)], 30);
        assert_near(mean(&log, 11, 20), expected);
        assert_near(mean(&log, 21, 30), 10.0);
    }
    // A fault on another workload's messages has no effect.
    let other = Target { workload: Some(WorkloadId(7)), ..Target::default() };
    let fault = Fault { from: other, ..on_messages(late(true), 10, 10) };
    let (_, log) = run(Fixture::default().world(), vec![fault], 30);
    assert_near(mean(&log, 0, 30), 10.0);
    // A fault on one of the two pods delays half of the requests.
    let one_pod = Target { pod: Some(1), ..Target::default() };
    let (_, log) =
        run(Fixture::default().world(), vec![Fault { target: one_pod, ..on_messages(late(false), 10, 10) }], 30);
    assert_near(mean(&log, 12, 20), 60.0);
    let loss = Disruption::Loss(Loss { share: Ratio::new(0.3), both_ways: false });
    let (_, log) = run(Fixture::default().world(), vec![on_messages(loss, 10, 50)], 80);
    // 30% of requests wait for the first retransmission after 200 ms, and some need further ones.
    let delayed = log.between(12, 60).0.len();
    let mean_late = mean(&log, 12, 60);
    assert!(delayed > 400 && (90.0..240.0).contains(&mean_late), "{mean_late}");
    let (_, log) = run(
        Fixture::default().world(),
        vec![on_messages(Disruption::Duplication(Duplication(Ratio::ONE)), 10, 10)],
        30,
    );
    assert_eq!(log.started, log.sent + 100);
    assert_near(log.share(Outcome::Ok, 0, 30), 1.0);
    let held = Disruption::Reordering(Reordering { share: Ratio::new(0.5), gap: ms(250), both_ways: false });
    let (_, log) = run(Fixture::default().world(), vec![on_messages(held, 10, 10)], 30);
    let overtaken = log.responses.windows(2).filter(|pair| began(&pair[0]) > began(&pair[1])).count();
    assert!((20..60).contains(&overtaken), "{overtaken} were overtaken");
}

fn began(response: &(Time, Outcome, SimDuration)) -> u64 {
    response.0.as_nanos() - response.2.as_nanos()
}

#[test]
fn partitioned_requests_wait_for_the_next_retransmission() {
    let partition = |one_way| Disruption::Partition(Partition { one_way });
    for one_way in [false, true] {
        let (_, log) = run(Fixture::default().world(), vec![on_messages(partition(one_way), 10, 10)], 60);
        assert!(log.between(11, 20).0.is_empty());
        assert_near(log.share(Outcome::Ok, 0, 60), 1.0);
        // TCP retransmits after 0.2, 0.6, 1.4, ..., 12.6 s. The first request in the 10 s partition therefore waits
        // longest, for 12.6 s.
        let longest = log.responses.iter().map(|(.., latency)| latency.as_secs_f64()).fold(0.0, f64::max);
        assert!((12.5..12.7).contains(&longest), "{longest}");
    }
    // A request that has timed out gets no response, and never reaches the server.
    let quick = Fixture { policies: vec![CallPolicy::Timeout(Timeout(ms(500)))], ..Fixture::default() };
    let (_, log) = run(quick.world(), vec![on_messages(partition(false), 10, 10)], 40);
    assert_near(log.share(Outcome::Timeout, 11, 20), 1.0);
    assert!(log.started < log.sent - 90);
    // A one-way partition from the service to the clients blocks responses but not requests.
    let from = Target { service: Some(ServiceId(0)), ..Target::default() };
    let fault = Fault {
        from,
        target: Target { workload: Some(WorkloadId(0)), ..Target::default() },
        ..on_all(partition(true), 10, 10)
    };
    let (_, log) = run(Fixture::default().world(), vec![fault], 60);
    assert!(log.between(11, 20).0.is_empty());
    assert_eq!(log.started, log.sent, "requests arrive, but responses are lost");
}

#[test]
fn bandwidth_limit_queues_messages_and_drops_the_overflow() {
    // Ten 10 kB messages are sent per second. At 200 kB/s, each takes 50 ms.
    let link = |per_second: u64| {
        let message = Bytes::new(10_000);
        let buffer = Bytes::new(100_000);
        Disruption::Bandwidth(Bandwidth { per_second: Bytes::new(per_second), message, buffer, both_ways: false })
    };
    let (_, log) = run(Fixture::default().world(), vec![on_messages(link(200_000), 10, 10)], 30);
    assert_near(mean(&log, 12, 20), 60.0);
    // With bandwidth for half of the traffic, the buffer fills, and messages are dropped and retransmitted.
    let (_, log) = run(Fixture::default().world(), vec![on_messages(link(50_000), 10, 20)], 200);
    let in_time = log.between(15, 30).0.len();
    assert!((60..=80).contains(&in_time), "{in_time} in 15 s");
    assert_near(log.share(Outcome::Ok, 0, 200), 1.0);
}

#[test]
fn dns_failures_and_expired_certificates_fail_requests() {
    let dns = Disruption::DnsFailure(DnsFailure { share: Ratio::new(0.5) });
    let (_, log) = run(Fixture::default().world(), vec![on_messages(dns, 10, 20)], 40);
    assert!((log.share(Outcome::NoBackend, 10, 30) - 0.5).abs() < 0.12);
    assert_near(log.share(Outcome::Ok, 31, 40), 1.0);
    let (_, log) = run(
        Fixture::default().world(),
        vec![on_messages(Disruption::ExpiredCertificate(Default::default()), 10, 20)],
        40,
    );
    assert_near(log.share(Outcome::Refused, 11, 30), 1.0);
    assert_near(log.share(Outcome::Ok, 31, 40), 1.0);
}

#[test]
fn faults_are_injected_at_their_scheduled_times() {
    let times = |schedule: Schedule| {
        let slow = Disruption::Slow(Slow(2.0));
        let fault = Fault::new("test", &*slow, &schedule, &names(), Seed::new(1));
        let (_, log) = run(
            Fixture { pods: 20, ..Fixture::default() }.world(),
            vec![Fault { lasts: Some(SECOND * 5), ..fault }],
            100,
        );
        log.injections
    };
    let begun = |schedule| times(schedule).iter().map(|injection| injection.0).collect::<Vec<f64>>();
    let from = Some(SECOND * 5);
    let every = Every { interval: SECOND * 20, from, until: Some(SECOND * 65) };
    assert_eq!(begun(Schedule::Every(every)), [5.0, 25.0, 45.0]);
    assert_eq!(begun(Schedule::Times(Times(vec![SECOND * 3, SECOND * 4]))), [3.0, 4.0]);
    let random = begun(Schedule::Random(Random { mean: SECOND * 2, from: SECOND * 20, until: None }));
    assert!((25..=60).contains(&random.len()) && random[0] > 20.0, "{random:?}");
    let monkey = times(Schedule::Monkey(Monkey { level: 0.1, every: SECOND, from: None, until: None }));
    let victims: u32 = monkey.iter().map(|injection| injection.2).sum();
    assert!((150..=250).contains(&victims), "{victims} of 2,000, each with probability 10%");
    assert!(monkey.iter().all(|injection| injection.2 > 0));
}

#[test]
fn faults_are_triggered_by_other_faults_and_cluster_state() {
    let slow = Disruption::Slow(Slow(2.0));
    let on = |fact, times| Schedule::On(On { fact, after: SECOND * 2, times, chance: None });
    let fault = |schedule: &Schedule| Fault {
        lasts: Some(SECOND * 4),
        ..Fault::new("test", &*slow, schedule, &names(), Seed::new(1))
    };
    let first = fault(&Schedule::Every(Every { interval: SECOND * 10, from: None, until: None }));
    let second = fault(&on(Trigger::Ends("first".to_owned()), 2));
    let (_, log) = run(Fixture::default().world(), vec![first, second], 45);
    assert_eq!(
        log.injections.iter().map(|injection| injection.0).collect::<Vec<_>>(),
        [10.0, 16.0, 20.0, 26.0, 30.0, 40.0]
    );
    let kill = Fault { lasts: None, ..on_one(Disruption::Crash(Default::default()), 10, 0) };
    let below = fault(&on(Trigger::ReadyBelow("shop".to_owned(), 2), 1));
    let above = fault(&on(Trigger::ReadyAbove("shop".to_owned(), 2), 1));
    let (_, log) = run(Fixture::default().world(), vec![kill, below, above], 45);
    assert_eq!(log.injections.len(), 3);
    assert_eq!(log.injections[1].0, 12.0);
    let lost = fault(&on(Trigger::NodeLost, 1));
    let (_, log) =
        run(Fixture::default().world(), vec![on_one(Disruption::LoseNodes(Default::default()), 10, 5), lost], 45);
    assert_eq!(log.injections.iter().map(|injection| injection.0).collect::<Vec<_>>(), [10.0, 12.0]);
}

#[test]
fn chaos_guard_stops_all_faults_when_a_check_fails() {
    let errors = Disruption::Errors(Errors(Ratio::new(0.5)));
    let every = Schedule::Every(Every { interval: SECOND * 10, from: None, until: None });
    let fault = || Fault { lasts: Some(SECOND * 8), ..Fault::new("test", &*errors, &every, &names(), Seed::new(1)) };
    let check = SteadyState::Requests { workload: WorkloadId(0), good: 0.9, within: Some(ms(100)), window: SECOND * 5 };
    for guarded in [false, true] {
        let mut world = Fixture::default().world();
        world.add_check(check);
        world.add_check(SteadyState::Ready { service: ServiceId(0), least: 2 });
        if guarded {
            world.guard_chaos();
        }
        let (_, log) = run(world, vec![fault()], 45);
        let broken = log.steady[0];
        assert!(!broken.1 && (10.0..13.0).contains(&broken.0), "{:?}", log.steady);
        if guarded {
            assert_eq!((log.halted, log.reverted.as_slice()), (Some(broken.0), &[broken.0][..]));
            assert_eq!((log.injections.len(), log.steady.len()), (1, 2));
        } else {
            assert_eq!((log.halted, log.injections.len()), (None, 4));
        }
    }
}
