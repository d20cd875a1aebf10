//! Tests that control plane members commit every command in order, exactly once, and only with a quorum.

use models::balance::{Balancer, BuildContext, Pool};
use models::chaos::operator::{OperatorAction, Replace};
use models::chaos::{At, Disk, Disruption, Fault, LoseMembers, Schedule, Settings, Target};
use models::cluster::{ClusterSettings, Command, ControlPlane, Needs, ReplicaSetId, Template};
use models::consensus::ConsensusGroupSettings;
use models::network::Network;
use models::place::{Place, RegionId, ZoneId};
use models::pod::termination::Termination;
use models::raft::group::GroupSettings;
use models::requests::plan::Plan;
use models::scale::{Decision, Reading, Reason, Scale};
use models::service::{Discipline, ServiceId, ServiceSettings};
use models::world::{Fact, World};
use sim_core::sim::Sim;
use sim_core::{Observer, Seed, SimDuration, Time};

const SECOND: SimDuration = SimDuration::from_secs(1);

/// An autoscaler that adds one pod every second.
#[derive(Clone)]
struct Greedy(u32);

impl Scale for Greedy {
    fn decide(&mut self, _: Time, _: &Reading<'_>) -> Decision {
        self.0 += 1;
        Decision::new(self.0, Reason::Schedule)
    }

    fn period(&self) -> SimDuration {
        SECOND
    }
}

/// Records the issued commands, the applied commands and the leader changes.
#[derive(Clone, Default)]
struct FactLog {
    decided: Vec<Command>,
    applied: Vec<(Time, Command, SimDuration)>,
    leaders: Vec<(Time, bool)>,
}

impl Observer<World> for FactLog {
    fn fact(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Commanded { command } => self.decided.push(command),
            Fact::Applied { command, after, .. } => self.applied.push((now, command, after)),
            Fact::Led { leader, .. } => self.leaders.push((now, leader.is_some())),
            _ => {}
        }
    }
}

/// A service in three zones that grows by one pod per second. The control plane has `members` members, one per zone.
fn sim(members: usize, faults: Vec<Fault>) -> Sim<World, FactLog> {
    let places = (0..members as u16).map(|zone| Place { zone: ZoneId(zone), ..Place::default() }).collect();
    let group = GroupSettings { members, voters: members, ..GroupSettings::default() };
    let distances = vec![vec![SimDuration::from_millis(1); members]; members];
    let control_plane =
        ControlPlane::Agreed(Box::new(ConsensusGroupSettings { group, places, distances, checked: false }));
    let settings = ClusterSettings { control_plane, ..ClusterSettings::default() };
    let mut world = World::new(Network::instant(), Plan::default(), SECOND).with_cluster(settings, Seed::new(1));
    let discipline = Discipline::Fifo;
    let contention = SimDuration::ZERO;
    let service = ServiceSettings {
        identity: 0,
        workers: Some(1),
        queue: 10,
        discipline,
        contention,
        connections: None,
        memory: None,
        proxy: None,
        shedding: None,
        retry_after: None,
    };
    let balancer = Balancer::RoundRobin(Default::default()).build(&BuildContext::default());
    world.add_service(service, Pool::new(balancer, None));
    let template = Template {
        weight: 1,
        speed: 1.0,
        cpu_share: 1.0,
        error_rate: 0.0,
        down: false,
        zones: vec![(0..3).map(|zone| (RegionId(0), ZoneId(zone))).collect()],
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
    };
    world.add_replica_set(ServiceId(0), 1, template);
    world.set_autoscaler(ReplicaSetId(0), Box::new(Greedy(1)), Vec::new());
    faults.into_iter().for_each(|fault| _ = world.add_fault(fault));
    let mut sim = Sim::new(world, FactLog::default());
    sim.prime(World::start);
    sim
}

/// A fault that starts at 10 s and lasts 20 s.
fn fault(disruption: Disruption, target: Target) -> Fault {
    let fault = Fault::new("", &*disruption, &Schedule::At(At(SECOND * 10)), &Default::default(), Seed::new(1));
    Fault { target, lasts: Some(SECOND * 20), ..fault }
}

fn lose_members(count: u32) -> Fault {
    fault(Disruption::LoseMembers(Default::default()), Target { count: Some(count), ..Target::default() })
}

fn seconds(from: u64, to: u64) -> std::ops::Range<Time> {
    Time::ZERO + SECOND * from..Time::ZERO + SECOND * to
}

/// Runs for 40.5 s, so that no command is in flight at the end.
fn run(mut sim: Sim<World, FactLog>) -> FactLog {
    for tenth in 0..=405 {
        sim.run_until(Time::ZERO + SimDuration::from_millis(100 * tenth));
        sim.world().check();
    }
    let log = sim.into_parts().1;
    let applied: Vec<Command> = log.applied.iter().map(|(_, command, _)| *command).collect();
    assert!(applied.len() >= 70, "expected a resize and a new pod per second, found {}", applied.len());
    assert_eq!(applied, log.decided, "commands apply once, in decision order");
    log
}

fn longest_wait(log: &FactLog) -> SimDuration {
    log.applied.iter().map(|(.., after)| *after).max().expect("a command was applied")
}

#[test]
fn commands_take_effect_in_order_after_a_few_milliseconds() {
    for members in [1, 3, 5] {
        let log = run(sim(members, Vec::new()));
        let (least, most) = if members == 1 { (0, 1) } else { (2, 6) };
        let waits = log.applied.iter().map(|(.., after)| *after);
        assert!(waits.clone().min().unwrap() >= SimDuration::from_millis(least), "{members} members");
        assert!(waits.max().unwrap() <= SimDuration::from_millis(most), "{members} members");
        assert_eq!(log.leaders, [(Time::ZERO, true)]);
    }
}

#[test]
fn commands_are_delayed_until_quorum_returns() {
    let zone_loss =
        fault(Disruption::LoseZone(Default::default()), Target { zone: Some(ZoneId(0)), ..Target::default() });
    let both = |fault: Fault| vec![fault, lose_members(1)];
    for (members, faults) in [(1, vec![zone_loss.clone()]), (3, vec![lose_members(2)]), (3, both(zone_loss.clone()))] {
        let log = run(sim(members, faults));
        // Start checking 1 s after the fault, because commands that the leader received just before it may still be
        // applied.
        let meanwhile = seconds(11, 30);
        assert!(!log.applied.iter().any(|(at, ..)| meanwhile.contains(at)), "{members} members");
        let wait = longest_wait(&log);
        assert!(SECOND * 20 <= wait && wait <= SECOND * 24, "{members} members: {wait}");
        assert_eq!(log.leaders.last().map(|(_, leads)| *leads), Some(true));
    }
}

#[test]
fn leader_loss_delays_commands_by_one_election() {
    let log = run(sim(3, vec![lose_members(1)]));
    let wait = longest_wait(&log);
    assert!(SECOND <= wait && wait <= SECOND * 4, "{wait}");
    let leads: Vec<bool> = log.leaders.iter().map(|(_, leads)| *leads).collect();
    assert_eq!(leads, [true, false, true]);
}

#[test]
fn replacement_member_counts_towards_quorum() {
    let at = |seconds, disruption: &dyn Settings| {
        Fault::new("", disruption, &Schedule::At(At(SECOND * seconds)), &Default::default(), Seed::new(1))
    };
    let lose = |disk| Disruption::LoseMembers(LoseMembers { disk });
    let replace = at(8, &*OperatorAction::Replace(Replace { boot: SECOND * 5 }));
    // Lose one Raft member, replace it, and then lose another. Without the replacement, the second loss would break the
    // quorum.
    let first = at(5, &*lose(Disk::Empty));
    let second = at(25, &*lose(Disk::Torn));
    let log = run(sim(3, vec![first, replace, second]));
    assert!(longest_wait(&log) <= SECOND * 4);
    assert_eq!(log.leaders.last().map(|(_, leads)| *leads), Some(true));
}

#[test]
fn cloned_simulation_continues_identically() {
    // Clone the simulation at three times: before the Raft members are lost, while there is no leader, and just after a
    // command is issued.
    for millis in [5_000, 12_345, 35_002] {
        let mut sim = sim(3, vec![lose_members(2)]);
        sim.run_until(Time::ZERO + SimDuration::from_millis(millis));
        let mut clone = sim.clone();
        let end = Time::ZERO + SECOND * 60;
        sim.run_until(end);
        clone.run_until(end);
        assert_eq!((sim.digest(), sim.events()), (clone.digest(), clone.events()));
        assert_eq!(sim.observer().applied, clone.observer().applied);
    }
}
