//! Tests one random scenario per seed. Each must load, run, satisfy its invariants and be reproducible.
//!
//! The seed selects the scenario's features before their values (swarm testing, Groce et al. 2012), so that rare
//! combinations occur. A failure prints the file that reproduces it. To choose the range of seeds, run
//! `GAMEDAY_SEEDS=5000..6000 cargo test --release -p gameday-analysis random_scenarios`.

mod chaos;
mod cluster;
mod connections;
mod containers;
mod database_pool_and_cache;
mod error_statuses;
mod extra_settings;
mod fuzz;
mod generator;
mod mutation;
mod names;
mod stateful_sets;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use cluster::{Cluster, Guarantee};
use gameday_engine::assemble::assemble;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use generator::Generator;
use models::check::Ledger;
use models::component::database::failover::Failover;
use models::component::database::log_replication::{Commit, Synchronous};
use models::component::database::merge::Conflicts;
use models::component::database::replication::Replication;
use models::component::{Component, ComponentId, Database};
use models::scale::Autoscaler;
use models::world::World;
use rayon::prelude::*;
use sim_core::{Seed, Sim, SimDuration, Time};

const SEEDS: u64 = 300;
const CLUSTER_SEEDS: u64 = 500;

/// Long enough for endpoint changes to reach the balancers: 30 times the largest mean lag.
const PROPAGATION: SimDuration = SimDuration::from_secs(60);

/// Long enough for every pod to become ready again, after the longest back-off and the slowest start.
const RECOVERY: SimDuration = SimDuration::from_secs(1_800);

/// Returns the minimum and maximum replica counts that each replica set's autoscaler may request.
fn bounds(loaded: &Loaded) -> Vec<Option<(u32, u32)>> {
    let limits_of = |autoscaler: &Autoscaler| match autoscaler {
        Autoscaler::None(_) => None,
        Autoscaler::Script(_) | Autoscaler::Jobs(_) | Autoscaler::Custom(_) => {
            autoscaler.limits().map(|limits| (limits.min, limits.max))
        }
        Autoscaler::Kpa(kpa) => Some((kpa.min, kpa.max)),
        Autoscaler::Hpa(hpa) => Some((hpa.min, hpa.max)),
        Autoscaler::Threshold(threshold) => Some((threshold.min, threshold.max)),
        Autoscaler::Scheduled(schedule) => Some((schedule.min, schedule.max)),
        Autoscaler::Predictive(predictive) => Some((predictive.min, predictive.max)),
        // The minimum is 0 if `idle` is set, because the autoscaler can then scale to zero.
        Autoscaler::QueueLength(queue) => Some((if queue.idle { 0 } else { queue.min }, queue.max)),
    };
    let services = loaded.scenario.services.values();
    services
        .flat_map(|service| match service.groups.is_empty() {
            true => vec![limits_of(&service.autoscaler)],
            false => service
                .groups
                .iter()
                .map(|group| limits_of(group.autoscaler.as_ref().unwrap_or(&service.autoscaler)))
                .collect(),
        })
        .collect()
}

/// Identifies the `lost` metric of each database that must never lose a write. A database gives that guarantee if it
/// waits for a majority of replicas, if it waits for the old leader instead of failing over, or if it never overwrites
/// a concurrent write.
fn forbidden_loss_readings(loaded: &Loaded) -> impl Iterator<Item = (ComponentId, u8)> {
    let keeps_all = |database: &Database| match &database.replication {
        // Allow lost writes if the database has no volumes, or has a backup, because a restore loses the writes made
        // after the backup.
        _ if !database.volumes || database.backup.is_some() => false,
        Replication::Quorum(quorum) => !matches!(quorum.conflicts, Conflicts::LastWriterWins { .. }),
        Replication::Leader(leader) => match leader.failover {
            Failover::Manual(_) => leader.commit != Commit::Off,
            Failover::Raft(_) => {
                let waits = matches!(leader.commit, Commit::Received | Commit::Applied) && leader.patience.is_none();
                waits && leader.synchronous == Synchronous::Majority
            }
            _ => false,
        },
    };
    loaded.scenario.components.values().zip(0..).filter_map(move |(component, id)| {
        let Component::Database(database) = component else { return None };
        let lost = component.readings().iter().position(|reading| reading.name == "lost")?;
        keeps_all(database).then_some((ComponentId(id), lost as u8))
    })
}

fn start(loaded: &Loaded) -> Sim<World, Ledger> {
    let world = assemble(&loaded.scenario, &loaded.inputs, Seed::new(loaded.scenario.seed));
    let ledger = forbidden_loss_readings(loaded)
        .fold(Ledger::new(bounds(loaded)), |ledger, (component, reading)| ledger.never(component, reading));
    let mut sim = Sim::new(world, ledger);
    sim.prime(World::start);
    sim
}

/// Runs a scenario, checking its invariants at regular intervals. Returns its digest and event count.
fn run_checked(loaded: &Loaded, guarantee: Guarantee) -> (u64, u64) {
    const CHECKS: u64 = 2_000;
    let mut sim = start(loaded);
    let duration = loaded.scenario.duration.as_nanos();
    for check in 1..=CHECKS {
        sim.run_until(Time::from_nanos(duration / CHECKS * check));
        let world = sim.world();
        sim.observer().check(world);
        world.check();
        world.check_endpoints(sim.now(), PROPAGATION);
        world.check_shares();
        if guarantee == Guarantee::RespectsBudgets {
            world.check_budgets();
        }
    }
    let found = (sim.digest(), sim.events());
    if guarantee == Guarantee::Recovers {
        sim.run_until(sim.now() + RECOVERY);
        sim.world().check();
        sim.world().check_recovered(sim.now(), PROPAGATION);
    }
    found
}

/// Runs a scenario without invariant checks and with the fast path disabled. Returns its digest and event count.
fn run(loaded: &Loaded) -> (u64, u64) {
    let mut sim = start(loaded);
    sim.prime(|world, _| world.disable_fast_path());
    sim.run_until(Time::ZERO + loaded.scenario.duration);
    (sim.digest(), sim.events())
}

/// The seeds in `GAMEDAY_SEEDS`, or else a sample of the seeds below `first`.
fn seeds(first: u64) -> Vec<u64> {
    let chosen = std::env::var("GAMEDAY_SEEDS").ok();
    match chosen.as_deref().and_then(|text| text.split_once("..")) {
        Some((from, to)) => (from.parse().expect("a number")..to.parse().expect("a number")).collect(),
        None => crate::support::sampled("swarm", 0..first),
    }
}

/// Generates and checks one scenario per seed.
fn check_seeds(count: u64, generate: impl Fn(u64) -> (String, Guarantee) + Sync) {
    let sample = seeds(count);
    let mut events = run_seeds(&sample, &generate);
    if std::env::var_os("GAMEDAY_SEEDS").is_some() {
        return;
    }

    // A small sample can be idle by chance, so add seeds until it has shown something.
    let mut checked = sample.len() as u64;
    let mut others = (0..count).filter(|seed| !sample.contains(seed));
    while events <= checked * 1_000 {
        let seed = others.next().unwrap_or_else(|| panic!("too idle to show anything: {events} events"));
        events += run_seeds(&[seed], &generate);
        checked += 1;
    }
}

/// Checks the scenarios of these seeds, and returns their total number of events.
fn run_seeds(seeds: &[u64], generate: &(dyn Fn(u64) -> (String, Guarantee) + Sync)) -> u64 {
    let events = AtomicU64::new(0);
    let failed = seeds.par_iter().filter_map(|&seed| {
        let (text, guarantee) = generate(seed);
        let outcome = catch_unwind(AssertUnwindSafe(|| {
            let source = Source::new(format!("swarm seed {seed}"), text.clone());
            let loaded = gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|error| panic!("{error}"));
            let checked = run_checked(&loaded, guarantee);
            assert_eq!(
                checked,
                run(&loaded),
                "the same scenario and seed give the same events, watched or not, on either request path"
            );
            events.fetch_add(checked.1, Ordering::Relaxed);
        }));
        outcome.is_err().then_some((seed, text))
    });
    let (failed, texts): (Vec<u64>, Vec<String>) = failed.unzip();
    if let Some(text) = texts.first() {
        panic!("the seeds {failed:?} fail; the scenario of the first:\n{text}");
    }
    events.into_inner()
}

#[test]
fn random_scenarios_keep_invariants() {
    check_seeds(SEEDS, |seed| (Generator::new(seed).scenario(), Guarantee::None));
}

#[test]
fn random_clusters_keep_invariants() {
    check_seeds(CLUSTER_SEEDS, |seed| {
        let mut cluster = Cluster::new(seed);
        (cluster.scenario(), cluster.guarantee)
    });
}

#[test]
fn random_scenarios_keep_invariants_with_mirrored_calls() {
    check_seeds(SEEDS / 6, |seed| {
        let text = Generator::new(seed).scenario();
        let mirrored = text.replacen("Call(", "Mirror(", 1 + seed as usize % 4);
        let is_valid = gameday_analysis::parse(&Source::new("swarm", &mirrored), Path::new(".")).is_ok();
        (if is_valid { mirrored } else { text }, Guarantee::None)
    });
}

#[test]
fn random_scenarios_keep_invariants_with_error_statuses() {
    check_seeds(SEEDS / 6, |seed| (error_statuses::extend(seed, &Generator::new(seed).scenario()), Guarantee::None));
}

#[test]
fn random_scenarios_keep_invariants_with_cpu_routing_and_remote_components() {
    check_seeds(SEEDS / 3, |seed| {
        let text = if seed % 2 == 0 { Generator::new(seed).scenario() } else { Cluster::new(seed).scenario() };
        (extra_settings::extend(seed, &text), Guarantee::None)
    });
}

#[test]
fn random_clusters_keep_invariants_with_stateful_sets() {
    check_seeds(SEEDS / 6, |seed| (stateful_sets::extend(seed, &Cluster::new(seed).scenario()), Guarantee::None));
}

#[test]
fn random_clusters_keep_invariants_with_pools_and_caches_in_front_of_a_database() {
    check_seeds(SEEDS / 5, |seed| {
        let text = (0..100).find_map(|attempt| {
            database_pool_and_cache::extend(seed, &Cluster::new(seed + 10_000 * attempt).scenario())
        });
        let text = text.expect("some cluster has a database");
        (if seed % 3 == 0 { stateful_sets::extend(seed, &text) } else { text }, Guarantee::None)
    });
}

#[test]
fn random_scenarios_keep_invariants_with_connections() {
    check_seeds(SEEDS / 3, |seed| {
        let text = if seed % 2 == 0 { Generator::new(seed).scenario() } else { Cluster::new(seed).scenario() };
        let text = if seed % 4 < 2 { text } else { extra_settings::extend(seed, &text) };
        (connections::extend(seed, &text), Guarantee::None)
    });
}

#[test]
fn random_clusters_keep_invariants_with_sidecars_and_init_containers() {
    check_seeds(SEEDS / 10, |seed| (containers::extend(seed, &Cluster::new(seed).scenario()), Guarantee::None));
}

#[test]
fn random_clusters_keep_invariants_with_sidecars_stateful_sets_and_connections_at_once() {
    check_seeds(SEEDS / 15, |seed| {
        let text = containers::extend(seed, &Cluster::new(seed).scenario());
        let text = if seed % 4 == 0 { text } else { stateful_sets::extend(seed, &text) };
        let text = if seed % 3 == 0 { extra_settings::extend(seed, &text) } else { text };
        (connections::extend(seed, &text), Guarantee::None)
    });
}

/// Adds a few microseconds to the period of each probe that can sleep. The order of a probe and a stop at the same
/// instant is arbitrary.
fn with_odd_periods(text: &str) -> String {
    let mut changed = String::new();
    for (number, part) in (1..).zip(text.split_inclusive('"')) {
        let is_period = changed.ends_with("(period: \"") || changed.ends_with("None, period: \"");
        changed += &if is_period { part.replace('"', &format!("{}ns\"", 101 * number)) } else { part.to_owned() };
    }
    changed
}

#[test]
fn probes_and_controllers_that_sleep_give_the_same_metrics() {
    let differs = |seed: &u64| {
        let text = Cluster::new(*seed).scenario();
        let text = if seed.is_multiple_of(4) { containers::extend(*seed, &text) } else { text };
        let Loaded { scenario, inputs, .. } =
            gameday_analysis::parse(&Source::new("swarm", with_odd_periods(&text)), Path::new(".")).unwrap();

        let [awake, asleep] = [false, true].map(|sleeps| {
            let run = gameday_analysis::run::run_with(
                &scenario,
                &inputs,
                &|world| world.allow_sleep(sleeps),
                &(),
                &Default::default(),
            );
            Vec::from_iter(run.cells.into_iter().flat_map(|cell| cell.figures))
        });
        let difference = awake.iter().zip(&asleep).find(|(first, second)| first != second);
        difference.map(|pair| format!("{seed}: {pair:?}"))
    };
    assert_eq!(seeds(SEEDS / 6).par_iter().filter_map(differs).collect::<Vec<_>>(), [""; 0]);
}
