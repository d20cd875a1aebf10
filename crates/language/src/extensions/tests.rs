//! Tests that example extension settings are carried from the scenario file through to the stored results.

use std::cell::Cell;
use std::path::Path;

use sim_core::SimDuration;

use super::{Declaration, Setting, scenario_schema};
use crate::schema::Scenario;
use crate::text::Source;
use crate::{DataFiles, Loaded, Template};

thread_local! {
    /// Example extension settings that replace the real declarations during the current test.
    pub(super) static EXAMPLES: Cell<Option<&'static [&'static dyn Declaration]>> = const { Cell::new(None) };
}

const OWNERS: Setting<Vec<String>> = Setting::new("Scenario", "owners", "The teams.");
const ZONE_LIMIT: Setting<u32> = Setting::new("Service", "services.*.zone_limit", "The most replicas per zone.");
const RAMP: Setting<SimDuration> = Setting::new("Fault", "faults.*.ramp", "The time to reach full strength.");
const BURSTS: Setting<u32> = Setting::new("Workload", "workloads.*.bursts", "The number of bursts.");
const PINNED: Setting<bool> = Setting::new("Cache", "components.*.Cache.pinned", "Whether entries never expire.");
const SPILL: Setting<u32> = Setting::new("LeakyBucket", "**.LeakyBucket.spill", "The calls that may overflow.");

const SHOP: &str = r#"Scenario(
    name: "Shop", owners: ["web"], duration: "1min",
    services: {
        "shop": (zone_limit: 2, replicas: 4, endpoints: { "buy": [Use(of: "pages", steps: [
            Call(to: "stock/get", policies: [Timeout("1s"), RateLimit(by: LeakyBucket(rate: "20/s", spill: 3))]),
        ])] }),
        "stock": (endpoints: { "get": [Work("5ms")] }),
    },
    components: { "pages": Cache(entries: 100, pinned: true) },
    workloads: { "users": (to: "shop/buy", rate: "10/s", keys: Uniform(keys: 10), bursts: 4) },
    faults: [(what: Pause, target: (service: "stock"), when: At("10s"), lasts: "5s", ramp: "2s")],
)"#;

fn load(text: &str, overrides: &[&str]) -> Result<Loaded, String> {
    EXAMPLES.set(Some(&[&OWNERS, &ZONE_LIMIT, &RAMP, &BURSTS, &PINNED, &SPILL]));
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let template = Template::new(Source::new("shop.ron", text), DataFiles::in_folder(Path::new("")));
    let loaded = template.map_err(Into::into).and_then(|template| template.load(&overrides, |_| Vec::new()));
    loaded.map_err(|diagnostics| diagnostics.render(false))
}

#[test]
fn extension_settings_are_parsed_from_ordinary_field_syntax() {
    let Loaded { scenario, inputs, .. } = load(SHOP, &[]).unwrap();
    assert_eq!(scenario.services["shop"].replica_count(), 4);
    assert_eq!(inputs.extensions.get(&OWNERS, "").unwrap(), &["web"]);
    assert_eq!(inputs.extensions.get(&ZONE_LIMIT, "services.shop"), Some(&2));
    assert_eq!(inputs.extensions.get(&ZONE_LIMIT, "services.stock"), None);
    assert_eq!(inputs.extensions.get(&RAMP, "faults[0]"), Some(&SimDuration::from_secs(2)));
    assert_eq!(inputs.extensions.get(&PINNED, "components.pages"), Some(&true));
    let limiter = "services.shop.endpoints.buy[0].steps[0].policies[1].by";
    assert_eq!(inputs.extensions.get(&SPILL, limiter), Some(&3));
}

#[test]
fn a_setting_of_one_variant_is_rejected_in_another() {
    for (from, to, field) in
        [("Cache(entries: 100,", "Queue(to: \"stock/get\",", "pinned"), ("LeakyBucket", "TokenBucket", "spill")]
    {
        let error = load(&SHOP.replace(from, to), &[]).unwrap_err();
        assert!(error.contains(&format!("unexpected field `{field}`")), "{error}");
    }
}

#[test]
fn extension_settings_are_removed_and_copied_with_the_fault_or_workload_that_has_them() {
    let original = load(SHOP, &[]).unwrap();
    let mut extensions = original.uneventful().inputs.extensions;
    extensions.copy("workloads.users", "workloads.bots");
    extensions.remove("workloads.user");
    assert_eq!(extensions.get(&BURSTS, "workloads.bots"), Some(&4));
    let differences = original.inputs.extensions.differences(&extensions);
    assert_eq!(Vec::from_iter(differences), ["faults[0].ramp", "workloads.bots.bursts"]);
}

#[test]
fn overriding_an_extension_setting_changes_its_value_and_the_run_identity() {
    let changed = load(SHOP, &["services.stock.zone_limit=3"]).unwrap();
    assert_eq!(changed.inputs.extensions.get(&ZONE_LIMIT, "services.stock"), Some(&3));
    let original = load(SHOP, &[]).unwrap();
    assert_ne!(changed.identity(), original.identity());
    let differences = original.inputs.extensions.differences(&changed.inputs.extensions);
    assert_eq!(Vec::from_iter(differences), ["services.stock.zone_limit"]);
}

#[test]
fn extension_settings_survive_writing_and_reloading_the_scenario() {
    let loaded = load(SHOP, &[]).unwrap();
    assert_eq!(load(&loaded.written(), &[]).unwrap().identity(), loaded.identity());
}

#[test]
fn extension_setting_errors_give_the_original_position_or_field_name() {
    for (to, expected) in [
        ("zone_limit: \"two\"", "shop.ron:4:30"),
        ("zone_limt: 2", "`zone_limit`"),
        ("zone_limit: 2, zone_limit: 3", "duplicate key `zone_limit`"),
        ("zone_limit: 2, workers: \"many\"", "shop.ron:4:42"),
    ] {
        let error = load(&SHOP.replace("zone_limit: 2", to), &[]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn scenario_from_source_rejects_extension_settings() {
    load(SHOP, &[]).unwrap();
    let error = Scenario::from_source(&Source::new("shop.ron", SHOP)).unwrap_err();
    assert!(error.message.contains("unexpected field `owners`"), "{}", error.message);
}

#[test]
fn json_schema_includes_extension_settings() {
    load(SHOP, &[]).unwrap();
    let schema = scenario_schema();
    assert_eq!(schema["properties"]["owners"]["type"], "array");
    assert_eq!(schema["$defs"]["Service"]["properties"]["zone_limit"]["description"], "The most replicas per zone.");
}

#[test]
fn no_extension_setting_is_declared_under_the_expect_section() {
    let paths = super::SETTINGS.iter().map(|setting| setting.field().path);
    let of_checks: Vec<&str> = paths.filter(|path| path.starts_with("expect.")).collect();
    assert!(of_checks.is_empty(), "{of_checks:?}: see the header of the module `extensions`");
}
