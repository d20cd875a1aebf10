//! Tests that the scenario of each public outage follows the published timeline and root cause, and that its documented
//! fix works.

use gameday_loader::{Loaded, outages};
use gameday_studies::task::{Attempt, SEEDS};
use sim_core::results::{Results, Verdict};

use super::result_helpers::{assert_between, at, points, share_ok, value};
use crate::support;

fn load(name: &str, overrides: &[&str]) -> Loaded {
    support::load(&format!("outages/{name}"), overrides)
}

fn simulate(loaded: &Loaded) -> Results {
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}

fn run(name: &str, overrides: &[&str]) -> Results {
    simulate(&load(name, overrides))
}

#[test]
fn every_outage_file_is_built_in_and_defines_a_task_with_its_name() {
    assert_eq!(std::fs::read_dir(support::folder().join("outages")).unwrap().count(), outages::names().count());
    for name in outages::names() {
        assert_eq!(gameday_analysis::load(name, &[]).unwrap().scenario.task.unwrap().of, name);
    }
}

#[test]
#[ignore = "long suite: scenarios"]
fn each_outage_follows_its_published_timeline_and_counts_as_unsolved_without_a_fix() {
    for name in outages::names() {
        let attempt = Attempt::new(load(name, &[]), name).unwrap();
        for seed in SEEDS {
            let results = simulate(&attempt.on(seed));
            // Checks must pass on the first seed, but may be inconclusive on the others. That is acceptable because, in
            // a run with a fault, an inconclusive verdict means that the observed value is still within the limits.
            let allowed = if seed == SEEDS[0] { Verdict::Pass } else { Verdict::Inconclusive };
            let is_wrong = |verdict: Verdict| verdict != Verdict::Pass && verdict != allowed;
            let wrong: Vec<_> = results.checks.iter().filter(|check| is_wrong(check.verdict)).collect();
            assert!(results.checks.len() >= 3 && wrong.is_empty(), "{name}, seed {seed}: {wrong:?}");
            assert!(!attempt.score(&results).served, "{name}, seed {seed}");
        }
    }
}

#[test]
#[ignore = "long suite: scenarios"]
fn the_documented_fix_solves_each_outage() {
    for name in outages::names() {
        let (_, set) = outages::remedy(&load(name, &[]).text).expect("it names a change");
        let set: Vec<&str> = set.iter().map(String::as_str).collect();
        let attempt = Attempt::new(load(name, &set), name).unwrap();
        for seed in SEEDS {
            let score = attempt.score(&simulate(&attempt.on(seed)));
            assert!(score.is_fixed(), "{name}: {score:?}");
        }
    }
}

#[test]
#[ignore = "long suite: scenarios"]
fn each_outage_needs_its_trigger_to_start_and_an_operator_to_end() {
    for (name, no_trigger, no_fix) in [
        ("dynamodb-2015", "faults=[]", "actions=[]"),
        ("github-2018", "faults[0].lasts=20s", "actions=[]"),
        ("cloudflare-2019", "releases[0].version.latency=1.0", "releases[1].version.latency=11.0"),
        ("kinesis-2020", "actions[1].do.to=43", "releases=[]"),
        ("slack-2021", r#"workloads.people.rate=Ramp([("0s", "2/s"), ("56min", "5/s")])"#, "faults[0].lasts=None"),
        ("aws-2021", "workloads.clients.clients.count=5", "actions=[]"),
        ("slack-2022", r#"faults[2].when=At("50min")"#, "actions=[]"),
        ("openai-2024", "faults[0].what.own_node=true", "actions=[]"),
        ("spotify-2025", "faults=[]", "actions=[]"),
        ("google-2025", "releases=[]", "actions=[]"),
    ] {
        let good = value(&run(name, &[no_trigger]), "", "good_share");
        assert!(good > 99.0, "{name}: {good}");
        assert_eq!(run(name, &[no_fix]).troubles[0].to_s, None, "{name}");
    }
}

#[test]
#[ignore = "long suite: scenarios"]
fn each_outage_has_the_expected_root_cause() {
    for (name, why) in [
        ("dynamodb-2015", "overload at metadata < cold cache at membership"),
        ("cloudflare-2019", "overload at edge < slow server at edge"),
        ("kinesis-2020", "rejected at fleet"),
        ("slack-2021", "network at backend"),
        ("aws-2021", "network at other-network"),
        ("github-2018", "distance at mysql"),
        ("slack-2022", "overload at vitess < cold cache at channels"),
        ("openai-2024", "name not resolved at models"),
        ("spotify-2025", "no backend at edge-america < out of memory at edge-america"),
        ("google-2025", "overload at control-large < overload at spanner-large < more calls at control-large"),
    ] {
        let results = run(name, &[]);
        let chain = results.troubles[0].why.chain.iter().map(|cause| format!("{} at {}", cause.kind, cause.at));
        assert_eq!(chain.collect::<Vec<_>>().join(" < "), why, "{name}");
    }
}

#[test]
fn slacks_autoscaler_scales_in_during_the_outage() {
    let ready = points(&run("slack-2021", &[]), "replicas", "web", "ready");
    assert!(at(&ready, 3_600.0) >= 10.0 && at(&ready, 4_500.0) == 3.0, "{ready:?}");
}

#[test]
fn shrinking_the_kinesis_fleet_early_limits_the_outage_to_about_half_of_the_requests() {
    // A scale-out at 5:11 made the fleet too large. Shrink it 30 minutes later. News of the scale-out takes an hour to
    // reach all servers, so by then only half of them are affected.
    let results = run("kinesis-2020", &[r#"actions[2].when=At("5h41min")"#]);
    assert_between(share_ok(&results, "producers", 7.0 * 3_600.0, 9.0 * 3_600.0), 0.3, 0.7);
}

#[test]
fn an_outage_fix_that_changes_the_faults_traffic_or_other_fixed_conditions_is_rejected() {
    for (set, message) in [
        ("faults=[]", "of faults does"),
        ("faults[2].what=DeletePods", "of faults[2].what does"),
        ("actions=[]", "of actions does"),
        ("guard=true", "of guard does"),
        ("duration=70h", "of duration does"),
        ("warm_up=1h", "of warm_up does"),
        ("task.servers=100", "of task.servers does"),
        ("task.of=aws-2021", "a fix for aws-2021"),
        ("task=None", "has no task"),
        ("workloads.clients.rate=1/s", "of workloads.clients.rate does"),
        (r#"services.vitess.endpoints.read[0]=Work("1ms")"#, "of services.vitess.endpoints.read[0] does"),
        ("services.vitess.workers=None", "vitess more cores"),
        ("components.channels.shared=true", "of components.channels.shared does"),
        ("components.rows.sharding.shards=2", "of components.rows.sharding.shards does"),
        ("components.channels=Ledger()", "of components.channels does"),
    ] {
        let refused = Attempt::new(load("slack-2022", &[set]), "mine.ron").map(|_| ()).expect_err(set);
        assert!(refused.0[0].message.contains(message), "{set}: {refused:?}");
    }
}

#[test]
fn an_outage_exercise_cannot_be_solved_by_exceeding_the_server_budget_or_removing_the_checks() {
    let score = |name, set| {
        let attempt = Attempt::new(load(name, &[set]), name).unwrap();
        let score = attempt.score(&simulate(&attempt.on(1)));
        (score.served, score.within_budget)
    };
    assert_eq!(score("slack-2022", "services.memcached.replicas=6"), (true, false));
    assert_eq!(score("github-2018", "expect=[]"), (false, true));
}
