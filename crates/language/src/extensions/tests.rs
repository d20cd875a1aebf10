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
const GRACE: Setting<SimDuration> = Setting::new("Expect", "expect.*.grace", "The time to ignore.");

const SHOP: &str = r#"Scenario(
    name: "Shop", owners: ["web"], duration: "1min",
    services: {
        "shop": (zone_limit: 2, replicas: 4, endpoints: { "buy": [Work("5ms")] }),
        "stock": (endpoints: { "get": [Work("5ms")] }),
    },
    workloads: { "users": (to: "shop/buy", rate: "10/s") },
    expect: [(metric: "error_rate", below: "1%", grace: "5s")],
)"#;

fn load(text: &str, overrides: &[&str]) -> Result<Loaded, String> {
    EXAMPLES.set(Some(&[&OWNERS, &ZONE_LIMIT, &GRACE]));
    let overrides: Vec<String> = overrides.iter().map(|text| (*text).to_owned()).collect();
    let template = Template::new(Source::new("shop.ron", text), DataFiles::in_folder(Path::new("")));
    let loaded = template.map_err(Into::into).and_then(|template| template.load(&overrides, |_| Vec::new()));
    loaded.map_err(|diagnostics| diagnostics.render(false))
}

#[test]
fn extension_settings_are_parsed_from_ordinary_field_syntax() {
    let Loaded { scenario, inputs, .. } = load(SHOP, &[]).unwrap();
    assert_eq!(scenario.services["shop"].replica_count(), 4);
    assert_eq!(inputs.extensions.get(&OWNERS, &[]).unwrap(), &["web"]);
    assert_eq!(inputs.extensions.get(&ZONE_LIMIT, &["shop"]), Some(&2));
    assert_eq!(inputs.extensions.get(&ZONE_LIMIT, &["stock"]), None);
    assert_eq!(inputs.extensions.get(&GRACE, &["0"]), Some(&SimDuration::from_secs(5)));
}

#[test]
fn overriding_an_extension_setting_changes_its_value_and_the_run_identity() {
    let changed = load(SHOP, &["services.stock.zone_limit=3"]).unwrap();
    assert_eq!(changed.inputs.extensions.get(&ZONE_LIMIT, &["stock"]), Some(&3));
    let original = load(SHOP, &[]).unwrap();
    assert_ne!(changed.identity(), original.identity());
    let differences = original.inputs.extensions.differences(&changed.inputs.extensions);
    assert_eq!(Vec::from_iter(differences), [["services", "stock", "zone_limit"]]);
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
fn no_setting_is_declared_in_a_section_that_experiments_edit_after_parsing() {
    let is_in_edited_section = |setting: &dyn Declaration| {
        let sections = ["faults.", "actions.", "releases.", "expect.", "workloads."];
        sections.iter().any(|section| setting.field().path.starts_with(section))
    };
    assert!(is_in_edited_section(&GRACE));
    for setting in super::SETTINGS {
        assert!(!is_in_edited_section(*setting), "{}: see the header of this module", setting.field().path);
    }
}
