//! Names every Rust item that the manual shows, so that none can disappear unnoticed.
#![expect(unused_imports, reason = "it is enough that the names resolve")]

use std::sync::atomic::AtomicBool;

use gameday::{Error, Registry, Run, Scenario, Sweep, cli};

mod strategies {
    use gameday::contract::{autoscaler, balancer, eviction, nemesis, policy, queue_order, rollout, score};
    use gameday::models::balance::{BackendId, Backends, Balance, BuildContext, Choice, Settings as _};
    use gameday::models::component::cache::{Entries, EntryId, Evict, EvictionSettings, IncomingEntry, List};
    use gameday::models::nemesis::{Context, Nemesis, Settings as _};
    use gameday::models::outcome::Outcome;
    use gameday::models::place::NodeId;
    use gameday::models::policy::{Admit, CallContext, Policy, Settings as _, Settle, To};
    use gameday::models::queue_order::{Queue, QueueOrder, Settings as _};
    use gameday::models::rollout::{Phase, Plan, RollOut, Settings as _, View};
    use gameday::models::scale::{
        Decision, Limits, Need, Reading, Reason, Scale, ScaleSurroundings, Settings as _, Signal,
    };
    use gameday::models::schedule::{ClassId, Cluster, Score};
    use gameday::sim_core::{RequestRng, SimDuration, Time};
}

mod other_packages {
    use models::balance::Balance;
    use models::chaos::Disruption;
    use models::service::ServiceId;
    use scenarios::schema::Service;
    use sim_core::Draw;
    use sim_core::metric::{LATENCY_MEAN, OK_SHARE};
}

#[test]
fn the_methods_of_gameday_work_together() -> Result<(), Error> {
    let scenario = Scenario::load("hello")?.set("duration", "20min");
    let run = scenario.run()?;
    assert_eq!(run.verdict(), scenario.run_sampled()?.verdict());
    assert!(run.metric("error_rate")?.value < 1.0);
    assert!(run.snapshot().contains("digest"));

    let sweep = scenario.sweep().vary("services.server.workers", [1, 2]).metric("p99").replications(2).run()?;
    assert_ne!(sweep.points[0].digest, sweep.points[1].digest);
    Ok(())
}

#[test]
fn the_functions_of_scenarios_work_together() {
    let error = scenarios::load("hello", &["duration=soon".to_owned()]).unwrap_err();
    assert!(error.render(false).contains("duration"));

    let text = scenarios::built_in::text("hello").unwrap();
    let source = scenarios::text::Source::new("hello.ron", text);
    let read = scenarios::schema::Scenario::from_source(&source).unwrap();
    let _ = (scenarios::inputs::Inputs::read, models::world::World::set_balancer);

    let loaded = scenarios::load("hello", &[]).unwrap();
    assert!(loaded.written().contains(&read.name));

    let never_stop = AtomicBool::new(false);
    let results = scenarios::run::run_with(&loaded.scenario, &loaded.inputs, &|_| {}, &(), &never_stop).results;
    let p99 = results.figure("run", "", sim_core::metric::LATENCY_P99).unwrap();
    assert!(p99.low.unwrap() <= p99.value && p99.value <= p99.high.unwrap());
    assert!(results.requests > 0 && results.conditions().is_empty());
}
