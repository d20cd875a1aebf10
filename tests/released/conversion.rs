//! Checks that a scenario loses nothing in its released form, whatever a program does with it.

use std::path::Path;

use indexmap::IndexMap;
use language::extensions::Setting;
use language::schema::{Allowance, Exposure, Fault, Pod, PodOwner, Quota, Scenario};
use language::text::Source;
use language::{DataFiles, Loaded};
use models::chaos::{Crash, Disruption};
use models::scale::Autoscaler;

use crate::support::{digest, load};

const NEWER_SETTINGS: &str = include_str!("newer_settings.ron");
const SHOP: &str = r#"Scenario(
    name: "Shop", duration: "10s",
    services: { "shop": (endpoints: { "buy": [Work("5ms")] }) },
    workloads: { "users": (to: "shop/buy", rate: "10/s") },
)"#;

fn newer_settings() -> Loaded {
    language::parse(&Source::new("newer.ron", NEWER_SETTINGS), Path::new("")).unwrap()
}

fn shop(overrides: &[&str]) -> Source {
    overrides.iter().fold(Source::new("shop.ron", SHOP), |source, text| source.set(text).unwrap())
}

#[test]
fn every_library_scenario_is_the_same_after_a_conversion_in_both_directions() {
    for (name, _) in scenarios::built_in::all() {
        let internal = gameday_test_support::load_built_in(name);
        let released = load(name, &[]);
        assert!(language::internal_parts(&released.scenario, &released.inputs).0 == internal.scenario, "{name}");
    }
}

#[test]
fn every_newer_setting_is_the_same_after_a_conversion_in_both_directions() {
    let internal = gameday_spec::parse(&Source::new("newer.ron", NEWER_SETTINGS), Path::new("")).unwrap();
    let released = newer_settings();

    assert_eq!(language::internal_parts(&released.scenario, &released.inputs).0, internal.scenario);
    assert_eq!(released.written(), internal.scenario.written());
    assert_eq!(released.identity(), internal.identity());
    // Each of the 39 settings, and `preempts` once more in the pod template of the release.
    assert_eq!(released.inputs.extensions.differences(&Default::default()).len(), 40);
}

#[test]
fn a_program_reads_newer_settings_by_their_path() {
    let Loaded { scenario, inputs, .. } = newer_settings();
    let extensions = &inputs.extensions;
    let quotas = Setting::<IndexMap<String, Quota>>::new("Scenario", "quotas", "");
    let pod = Setting::<Pod>::new("Version", "releases.*.version.pod", "");

    assert_eq!([0, 1].map(|fault| extensions.slows_whole_response(fault)), [true, false]);
    assert_eq!(
        extensions.get(&Setting::new("Service", "services.*.owner", ""), "services.agent"),
        Some(&PodOwner::DaemonSet)
    );
    assert_eq!(extensions.get(&quotas, "").unwrap()["team"].pods, Some(8));
    assert_eq!(extensions.get(&pod, "releases[0].version").unwrap().cpu, "2".parse().ok());
    assert_eq!(inputs.allowances(), [Allowance::Restarts("shop".to_owned())]);
    assert_eq!(scenario.open_unknowns(&inputs)[0].0, "speed");
    assert_eq!(scenario.declared_gaps(&inputs)[0].exposed_by, [Exposure::Scaling]);
    assert_eq!((scenario.faults[0].target.zone, scenario.faults[2].target.node), (Some(1), Some(1)));
}

#[test]
fn a_program_that_edits_a_scenario_keeps_the_settings_that_still_have_an_owner() {
    let mut edited = newer_settings();
    edited.scenario.faults.truncate(2);
    edited.scenario.faults[1].what = Disruption::Crash(Crash {});
    edited.scenario.services.shift_remove("agent");
    edited.scenario.not_modelled[0] = "another hook".to_owned();

    let (whole, _) = language::internal_parts(&edited.scenario, &edited.inputs);
    assert!(whole.faults[0].whole);
    assert_eq!(whole.faults[1].what.name(), "Crash");
    assert!(!whole.services.contains_key("agent"));
    assert_eq!(whole.not_modelled[0], gameday_spec::schema::GapEntry::plain("another hook"));
}

#[test]
fn removing_and_copying_an_extension_changes_the_run() {
    let faults = r#"faults=[(what: Slow(9.0), when: At("1s"), whole: true), (what: Slow(9.0), when: At("5s"))]"#;
    let source = shop(&[faults, r#"services.shop.endpoints.buy=[Sleep("5ms")]"#]);
    let load = |source: &Source| language::parse(source, Path::new("")).unwrap();

    let mut moved = load(&source);
    moved.inputs.extensions.copy("faults[0]", "faults[1]");
    moved.inputs.extensions.remove("faults[0]");

    let written = source.clone().set("faults[0].whole=false").unwrap().set("faults[1].whole=true").unwrap();
    assert_eq!(digest(&moved), digest(&load(&written)));
    assert_ne!(digest(&moved), digest(&load(&source)));
}

#[test]
fn a_function_that_cannot_return_a_newer_setting_rejects_it_unless_it_only_affects_the_verdict() {
    let error = Scenario::from_source(&shop(&["services.shop.owner=Nobody"])).unwrap_err();
    assert_eq!(error.message, "unexpected field `owner`");
    assert!(language::text::deserialize::<Pod>(&Source::new("", "(preempts: false)")).is_err());
    assert!(Fault::from_source(&Source::new("", r#"(what: Slow(2.0), when: At("1s"), whole: true)"#)).is_err());

    let source = shop(&["allow=[Abort]", r#"not_modelled=[(what: "a hook", exposed_by: [Release])]"#]);
    let scenario = Scenario::from_source(&source).unwrap();
    assert_eq!(scenario.not_modelled, ["a hook"]);
    assert_eq!(Scenario::from_source(&Source::new("", scenario.written())).unwrap(), scenario);

    let checked = language::check(scenario, &source, DataFiles::in_folder(Path::new(""))).unwrap();
    assert_eq!(checked.inputs.allowances(), [Allowance::Abort]);
}

#[test]
fn a_strategy_that_was_released_as_a_plug_in_is_still_a_custom_variant() {
    let source = shop(&["services.shop.autoscaler=Jobs()", "services.shop.proxy=(maxconn: 1)"]);
    let scenario = Scenario::from_source(&source).unwrap();

    assert!(matches!(&scenario.services["shop"].autoscaler, Autoscaler::Custom(custom) if custom.name() == "Jobs"));
    assert!(Autoscaler::LIST.iter().all(|listing| listing.name != "Jobs"));
    assert!(scenario.written().contains("autoscaler: Jobs("));
}

#[test]
fn check_reads_the_newer_settings_of_a_text_that_is_still_to_be_composed() {
    let text =
        SHOP.replace("duration: \"10s\",", r#"params: { "time": "10s" }, duration: Param("time"), allow: [Abort],"#);
    let source = Source::new("shop.ron", text);
    let files = DataFiles::in_folder(Path::new(""));
    let scenario = language::Template::new(source.clone(), files).unwrap().scenario().clone();

    assert_eq!(language::check(scenario, &source, files).unwrap().inputs.allowances(), [Allowance::Abort]);
}

#[test]
fn a_script_runs_beside_a_newer_setting() {
    let short = ["duration=4min", "replications=1"];
    let extended = load("scripted-autoscaler", &[&short[..], &["allow=[Abort]"]].concat());

    assert!(language::validate::validate(&extended.scenario, &extended.inputs).is_empty());
    assert_eq!(digest(&extended), digest(&load("scripted-autoscaler", &short)));
}

#[test]
fn a_program_reads_and_removes_a_newer_setting_in_the_pod_template_of_a_version() {
    let Loaded { scenario, mut inputs, .. } = newer_settings();
    let preempts = Setting::new("Pod", "**.pod.preempts", "");
    assert_eq!(inputs.extensions.get(&preempts, "releases[0].version.pod"), Some(&false));

    inputs.extensions.remove("releases[0].version.pod");

    let (whole, _) = language::internal_parts(&scenario, &inputs);
    let pod = whole.releases[0].version.pod.as_ref().unwrap();
    assert_eq!((pod.preempts, pod.cpu), (true, "2".parse().ok()));
}

#[test]
fn a_program_reads_and_copies_a_setting_that_is_written_with_its_default() {
    let faults = r#"faults=[
        (what: Slow(2.0), when: At("1s"), whole: false),
        (what: Slow(3.0), when: At("2s"), whole: true),
        (what: Slow(4.0), when: At("3s")),
    ]"#;
    let Loaded { scenario, mut inputs, .. } = language::parse(&shop(&[faults]), Path::new("")).unwrap();
    let whole = Setting::new("Fault", "faults.*.whole", "");
    let values = ["faults[0]", "faults[1]", "faults[2]"].map(|owner| inputs.extensions.get(&whole, owner));
    assert_eq!(values, [Some(&false), Some(&true), None]);

    inputs.extensions.copy("faults[0]", "faults[1]");

    assert!(!language::internal_parts(&scenario, &inputs).0.faults[1].whole);
}

#[test]
fn check_reads_the_newer_settings_of_a_text_without_the_other_fields() {
    let scenario = Scenario::from_source(&shop(&[r#"faults=[(what: Slow(2.0), when: At("1s"))]"#])).unwrap();
    let files = DataFiles::in_folder(Path::new(""));
    let check = |text: &str| language::check(scenario.clone(), &Source::new("newer", text), files);

    let checked = check("Scenario(allow: [Abort], faults: [(whole: true)])").unwrap();
    assert_eq!(checked.inputs.allowances(), [Allowance::Abort]);
    assert!(checked.inputs.extensions.slows_whole_response(0));

    assert!(check("Scenario(allow: [Abrot])").unwrap_err().to_string().contains("Abrot"));
}

#[test]
fn each_setting_that_is_written_with_its_default_has_a_value() {
    let source = shop(&[
        "duration=2min",
        "allow=[]",
        "not_modelled=[]",
        "quotas={}",
        "unknowns={}",
        r#"regions={"eu": (zone_names: [])}"#,
        r#"nodes={"all": (count: 2, cpu: "8", memory: "8GiB", names: [], cordoned: [], down: [])}"#,
        "services.shop.autoscaler=Hpa(max: 2, sources: [])",
        "services.shop.owner=Controller",
        "services.shop.role=None",
        r#"services.shop.pod=(
            host_ports: [], preempts: true, apart: [(labels: {"app": "shop"}, on: Node, same_version: false)],
            spread: [(over: Zone, min_domains: 1, honor_taints: false, honor_affinity: true, per_version: false)],
        )"#,
    ]);
    let released = language::parse(&source, Path::new("")).unwrap();

    let stated = released.inputs.extensions.differences(&Default::default());
    assert_eq!(stated.len(), 18, "{stated:?}");
    assert_eq!(released.written(), gameday_spec::parse(&source, Path::new("")).unwrap().scenario.written());
}

#[test]
fn a_program_reads_the_duration_of_a_fault_with_its_own_deserialiser() {
    let text = r#"(what: Slow(2.0), when: At("1s"), lasts: Some("30s"))"#;
    let fault: language::schema::Fault = ron::from_str(text).unwrap();
    assert_eq!(fault.lasts, Some(sim_core::SimDuration::from_secs(30)));

    let json = serde_json::to_value(&fault).unwrap();
    assert_eq!(json["lasts"], "30s");
    assert_eq!(serde_json::from_value::<language::schema::Fault>(json).unwrap(), fault);
}

#[test]
fn every_listed_built_in_text_can_be_read_with_from_source() {
    let mut rejected = Vec::new();
    for (name, text) in scenarios::built_in::all() {
        assert_eq!(scenarios::built_in::text(name), Some(text));
        if language::schema::Scenario::from_source(&language::text::Source::new(name, text.to_owned())).is_err() {
            rejected.push(name);
        }
    }
    assert_eq!(rejected, [""; 0]);
}
