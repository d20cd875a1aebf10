//! Regression tests for bugs found by randomly generated clusters (`crates/analysis/tests/integration/random_scenarios`), each reduced to a minimal world.

use models::amount::Amount;
use models::balance::{Balancer, BuildContext, Pool};
use models::chaos::{At, Disruption, Fault, Reclaim, Schedule};
use models::cluster::{ClusterSettings, ControlPlane, Needs, ProbeCheck, ProbeTemplate, ReplicaSetId, Template};
use models::network::Network;
use models::place::RegionId;
use models::pod::budget::DisruptionBudget;
use models::pod::probe::{ProbeKind, ProbeSettings};
use models::pod::termination::{OnTerm, Termination};
use models::policy::{CallPolicy, Timeout};
use models::requests::plan::{Plan, SiteId, Step};
use models::requests::workload::{Shares, Source, Workload};
use models::scale::{Decision, Reading, Reason, Scale};
use models::self_healing::{Action, Cause, Recovery};
use models::service::{Discipline, ServiceId, ServiceSettings};
use models::world::{Fact, World};
use sim_core::sim::Sim;
use sim_core::{Distribution, Observer, Recordings, Sampler, Seed, SimDuration, Time};

const SECOND: SimDuration = SimDuration::from_secs(1);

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
        zones: Vec::new(),
        requests: None,
        priority: 0,
        pull: None,
        startup: None,
        startup_busy: false,
        needs: Needs::default(),
        termination: Termination::default(),
        budget: None,
        probes: Vec::new(),
        defects: None,
    }
}

/// Returns a world with one service and no pods, and the call site of its endpoint, which takes 1 s of work.
fn world(discipline: Discipline, control_plane: SimDuration) -> (World, SiteId) {
    let mut plan = Plan::default();
    let endpoint = plan.endpoint(ServiceId(0));
    plan.define(endpoint, vec![Step::Work(constant(SECOND))]);
    let site = plan.site(endpoint, vec![CallPolicy::Timeout(Timeout(SECOND * 5)).build()]);
    let settings = ClusterSettings { control_plane: ControlPlane::After(control_plane), ..ClusterSettings::default() };
    let mut world = World::new(Network::instant(), plan, SECOND).with_cluster(settings, Seed::new(1));
    let contention = SimDuration::ZERO;
    let service = ServiceSettings {
        identity: 0,
        workers: Some(4),
        queue: 10,
        discipline,
        contention,
        connections: None,
        memory: None,
        proxy: None,
        shedding: None,
        retry_after: None,
    };
    let pool = Pool::new(Balancer::RoundRobin(Default::default()).build(&BuildContext::default()), None);
    world.add_service(service, pool);
    (world, site)
}

fn fault(disruption: Disruption, at: u64, lasts: Option<u64>) -> Fault {
    let schedule = Schedule::At(At(SECOND * at));
    let fault = Fault::new("", &*disruption, &schedule, &Default::default(), Seed::new(1));
    Fault { lasts: lasts.map(|lasts| SECOND * lasts), ..fault }
}

fn lose_nodes() -> Disruption {
    Disruption::LoseNodes(Default::default())
}

fn drain() -> Disruption {
    Disruption::Drain(Default::default())
}

/// Records self-healing results and pod counts.
#[derive(Default)]
struct FactLog {
    recovered: Vec<Recovery>,
    /// The latest desired, active and ready pod counts.
    counted: (u32, u32, u32),
}

impl FactLog {
    /// The success flag and duration of each recovery with this cause and action.
    fn ended(&self, cause: Cause, action: Action) -> Vec<(bool, SimDuration)> {
        let matching = self
            .recovered
            .iter()
            .filter(|recovery| (recovery.incident.cause, recovery.incident.action) == (cause, action));
        matching.map(|recovery| (recovery.success, recovery.took)).collect()
    }
}

impl Observer<World> for FactLog {
    fn fact(&mut self, _: Time, fact: &Fact) {
        match *fact {
            Fact::Recovered(recovery) => self.recovered.push(recovery),
            Fact::Counted { desired, active, ready, .. } => self.counted = (desired, active, ready),
            _ => {}
        }
    }
}

/// Runs a world and checks its invariants every 250 ms.
fn run(world: World, seconds: u64) -> (World, FactLog) {
    let mut sim = Sim::new(world, FactLog::default());
    sim.prime(World::start);
    for quarter in 0..=seconds * 4 {
        sim.run_until(Time::from_nanos(quarter * 250_000_000));
        sim.world().check();
        sim.world().check_budgets();
    }
    sim.into_parts()
}

/// An autoscaler that requests these replica counts, one per second, and then keeps the last.
#[derive(Clone)]
struct Script(Vec<u32>);

impl Scale for Script {
    fn decide(&mut self, _: Time, _: &Reading<'_>) -> Decision {
        let wanted = if self.0.len() > 1 { self.0.remove(0) } else { self.0[0] };
        Decision::new(wanted, Reason::Schedule)
    }

    fn period(&self) -> SimDuration {
        SECOND
    }
}

#[test]
fn scale_in_cancels_pending_creations_without_deleting_other_pods() {
    let (mut world, _) = world(Discipline::Fifo, SECOND * 10);
    world.add_replica_set(ServiceId(0), 1, template());
    // The control plane takes 10 s per command. The autoscaler asks for 4 replicas at 1 s, so three pod creations are
    // pending from 11 s to 21 s. Meanwhile the desired count drops to 2.
    world.set_autoscaler(ReplicaSetId(0), Box::new(Script(vec![4, 2])), Vec::new());
    let (_, log) = run(world, 60);
    assert_eq!(log.counted, (2, 2, 2));
}

#[test]
fn reclaiming_an_unreachable_node_removes_its_pods() {
    let (mut world, _) = world(Discipline::Fifo, SimDuration::ZERO);
    let budget = Some(DisruptionBudget::MinAvailable(Amount::Count(1)));
    world.add_replica_set(ServiceId(0), 1, Template { budget, ..template() });
    world.add_fault(fault(Disruption::Reclaim(Reclaim(SECOND * 40)), 10, None));
    world.add_fault(fault(lose_nodes(), 20, Some(10)));
    let mut late = fault(lose_nodes(), 45, Some(20));
    late.target.count = Some(1);
    world.add_fault(late);
    let mut sim = Sim::new(world, FactLog::default());
    sim.prime(World::start);
    for second in 0..120 {
        sim.run_until(Time::ZERO + SECOND * second);
        sim.world().check();
    }
    assert_eq!(sim.observer().counted, (1, 1, 1));
    assert_eq!(sim.world().incidents().count(), 0);
}

/// A liveness probe fails and kills the process at the same instant as other requests finish their work in that
/// process.
#[test]
fn liveness_kill_at_the_instant_requests_complete_restarts_the_pod_cleanly() {
    for discipline in [Discipline::Sharing { cores: 4 }, Discipline::Fifo] {
        let (mut world, site) = world(discipline, SimDuration::ZERO);
        let settings = ProbeSettings { failure_threshold: 1, ..ProbeSettings::default() };
        let probe = ProbeTemplate { kind: ProbeKind::Liveness, settings, check: ProbeCheck::Request(site) };
        let termination = Termination { on_term: OnTerm::Exit, ..Termination::default() };
        let failing = Template { error_rate: 1.0, termination, probes: vec![probe], ..template() };
        world.add_replica_set(ServiceId(0), 1, failing);
        // The users' requests coincide with the probes.
        let reason = "a weight above zero";
        let source = Source::Closed { users: 2, think: constant(SECOND) };
        let regions = Shares::new(&[(1.0, RegionId(0))]).expect(reason);
        let sites = Shares::new(&[(1.0, site)]).expect(reason);
        world.add_workload(Workload::new(source, Seed::new(1).stream("requests"), regions, sites));
        let (_, log) = run(world, 60);
        let restarts = log.ended(Cause::LivenessProbe, Action::Restart);
        assert!(restarts.len() >= 2, "{restarts:?}");
    }
}

#[test]
fn drain_of_a_dedicated_node_ends_when_its_pod_is_gone() {
    let (mut world, _) = world(Discipline::Fifo, SimDuration::ZERO);
    world.add_replica_set(ServiceId(0), 3, template());
    world.add_fault(fault(drain(), 10, None));
    let (world, log) = run(world, 20);
    assert_eq!(log.ended(Cause::Drained, Action::Drain), [(true, SimDuration::ZERO); 3]);
    assert_eq!(world.incidents().count(), 0);
}

#[test]
fn node_that_returns_before_detection_counts_as_recovered() {
    let (mut world, _) = world(Discipline::Fifo, SimDuration::ZERO);
    world.add_replica_set(ServiceId(0), 3, template());
    world.add_fault(fault(lose_nodes(), 10, Some(5)));
    let (world, log) = run(world, 60);
    assert_eq!(log.ended(Cause::NodeLost, Action::Rejoin), [(true, SECOND * 5); 3]);
    world.check_recovered(Time::ZERO + SECOND * 60, SECOND * 30);
}

#[test]
fn replica_sets_of_a_service_share_its_disruption_budget() {
    let (mut world, _) = world(Discipline::Fifo, SimDuration::ZERO);
    let budget = Some(DisruptionBudget::MinAvailable(Amount::Count(3)));
    let startup = Some(constant(SECOND * 2));
    let readiness = ProbeTemplate {
        kind: ProbeKind::Readiness,
        settings: ProbeSettings { period: SECOND, ..ProbeSettings::default() },
        check: ProbeCheck::Listening,
    };
    let group = Template { budget, startup, probes: vec![readiness], ..template() };
    (0..2).for_each(|_| _ = world.add_replica_set(ServiceId(0), 2, group.clone()));
    world.add_fault(fault(drain(), 10, None));
    let (world, log) = run(world, 120);
    // The nodes drain one at a time, because each eviction waits for a replacement pod to be ready.
    let mut drains = log.ended(Cause::Drained, Action::Drain);
    drains.dedup_by_key(|(_, took)| *took);
    assert_eq!(drains.len(), 4, "{drains:?}");
    world.check_recovered(Time::ZERO + SECOND * 120, SECOND * 30);
}
