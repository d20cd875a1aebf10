//! Tests that applying overrides to a parsed `Template` gives the same scenario as editing the text and parsing it
//! again.

mod time_budgets;

use std::path::Path;
use std::sync::atomic::AtomicBool;

use gameday_analysis::{Template, built_in};
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use gameday_studies::study::{Fingerprint, Request, WarmUp};

use crate::support::scratch::Scratch;

/// Asserts that applying `overrides` to `template` gives the same scenario, text, fingerprint or errors as editing the
/// text and parsing all of it again.
#[track_caller]
fn assert_same(template: &Template, overrides: &[String]) -> bool {
    // Build the reference result the slow way, in which each `set` scans the whole text again.
    let edited = overrides.iter().try_fold(template.source().clone(), |source, text| source.set(text));
    let whole = edited.map_err(Into::into).and_then(|source| gameday_analysis::parse(&source, Path::new("")));
    match (template.load(overrides), whole) {
        (Ok(derived), Ok(whole)) => {
            let content = |loaded: &Loaded| (loaded.scenario.written(), loaded.text.clone(), loaded.guesses.clone());
            assert_eq!(content(&derived), content(&whole), "{overrides:?}");
            assert_eq!(template.fingerprint(&derived, overrides), Fingerprint::of(&whole), "{overrides:?}");
            true
        }
        (derived, whole) => {
            assert_eq!(derived.err(), whole.err(), "{overrides:?}");
            false
        }
    }
}

#[test]
#[ignore = "long suite: commands"]
fn overriding_a_parsed_scenario_matches_reparsing_it_for_candidate_changes_to_library_scenarios() {
    let mut valid = 0;
    for (index, (name, _)) in built_in::all().into_iter().enumerate() {
        let template = Template::read(name, &[]).unwrap();
        let scenario = template.load(&[]).unwrap().scenario;
        let changes = scenario.candidate_changes().into_iter().chain(scenario.raised_limits().into_iter().flatten());
        let all: Vec<String> = changes.map(|change| format!("{}={}", change.path, change.value)).collect();
        for overrides in all.chunks(2).skip(index % 7).step_by(7) {
            valid += usize::from(assert_same(&template, overrides));
        }
    }
    assert!(valid > 100, "{valid}");
}

const SHOP: &str = r#"// A shop.
Scenario(
    format: 3,
    name: "shop", duration: "10s",
    services: {
        "web": (balancer: Random, endpoints: { "a": [Call(to: "a.b")], "b": [Work("1ms")] }), // guess
        "a.b": (replicas: 2, endpoints: { "get": [Work("2ms")] }) // guess
    },
    workloads: { "users": (to: "web/a", rate: "10/s") },
    expect: [(metric: "web.p99", below: "1s")]
)"#;

#[test]
fn overriding_a_parsed_scenario_matches_reparsing_it_for_new_entries_shorthands_and_errors() {
    let template = Template::new(Source::new("shop.ron", SHOP), Path::new("")).unwrap();
    let valid = [
        "services.web.endpoints={\"b\": [Work(\"1ms\")], \"a\": [Call(to: \"a.b\")]}",
        "services.new=(endpoints: {\"x\": []}); services.new.replicas=2; services.\"a.b\".pod.cpu=1",
        "services.web.balancer=PowerOfChoices; services.web.balancer.choices=3",
        "components={\"lock\": Lock()}; components.other=Lock; seed=4; expect[1]=(metric: p99, below: \"2s\")",
        "releases=[(service: web, version: (name: v2), when: At(1s))]",
        "workloads.more=(to: \"web/b\", rate: \"5/s\"); regions={\"eu\": (zones: 2)}",
        "services={\"web\": (endpoints: {\"a\": []})}; name=Black Friday",
    ];
    let invalid = [
        "services.wbe.replicas=2",
        "services.web.replcas=2",
        "seed=2; services.\"a.b\".replicas=many",
        "services.web.replicas=0; services.\"a.b\".workers=0",
        "services.\"a.b\"=(endpoints: {\"x\": [], \"y\": []})",
        "services.web.balancer=Rnadom",
        "components.lock=Lock()",
        "workloads.users.rate=(",
        "expect[0].metric=wbe.p99",
        "format=99",
        "durration=1s",
        "services=3",
        "[0]=1",
    ];
    for (cases, is_valid) in [(&valid[..], true), (&invalid[..], false)] {
        for case in cases {
            let overrides: Vec<String> = case.split("; ").map(str::to_owned).collect();
            assert_eq!(assert_same(&template, &overrides), is_valid, "{case}: {:?}", template.load(&overrides).err());
        }
    }
}

#[test]
fn variants_of_a_parsed_scenario_reuse_its_data_files_without_reading_them_again() {
    let scratch = Scratch::new("variants-files", "shop.ron", SHOP);
    scratch.write("times.csv", "t_ms\n1\n2\n");
    scratch.write("rules.yaml", "groups:\n- name: all\n  rules:\n  - alert: Down\n    expr: up == 0\n");
    let files = [
        "workloads.users=(to: \"web/a\", arrivals: Times(file: \"times.csv\", column: \"t_ms\"))",
        "monitoring=(rules: [\"rules.yaml\"])",
    ];
    let template = Template::read(scratch.0.join("shop.ron").to_str().unwrap(), &files.map(str::to_owned)).unwrap();
    let first = template.load(&[]).unwrap();
    drop(scratch);
    let variant = template.load(&["services.web.replicas=3".to_owned()]).unwrap();
    assert_eq!(variant.inputs.traces.times("times.csv", "t_ms"), first.inputs.traces.times("times.csv", "t_ms"));
    assert_eq!(variant.inputs.alerts(), ["Down"]);
}

#[test]
fn sweep_configurations_that_are_not_cached_are_rebuilt_on_demand() {
    let padded = format!("// {}\n{SHOP}", "-".repeat(500_000));
    let scratch = Scratch::new("variants-points", "shop.ron", &padded);
    let mut request = Request::of_scenario(scratch.0.join("shop.ron").to_str().unwrap());
    request.vary("services.web.replicas=1,2,3,4,5,6,7,8").unwrap();
    request.warm_up = Some(WarmUp::Constant("2s".parse().unwrap()));
    assert!(request.study(&AtomicBool::new(true)).unwrap().is_none());
    let study = request.study(&AtomicBool::new(false)).unwrap().unwrap();
    drop(scratch);
    assert!(matches!(study.configurations.get(7), std::borrow::Cow::Owned(_)));
    for ((loaded, point), replicas) in study.configurations.iter().zip(&study.plan.points).zip(1..) {
        assert_eq!(loaded.scenario.services["web"].replicas, Some(replicas));
        assert_eq!((loaded.scenario.warm_up, Fingerprint::of(&loaded)), (study.plan.warm_up, point.fingerprint));
    }
}
