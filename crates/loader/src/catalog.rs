//! The variants and fields that a scenario file can contain, for `gameday list`, editors and the reference pages.
//!
//! Names and defaults come from the serde types that read the file, and descriptions from their doc comments.
//! The study file is the exception: its types are in a crate without schemars, so `catalog/study.json` describes them.

pub mod codes;
mod custom_strategies;
pub mod definitions;
pub mod examples;
mod schema_reader;
pub mod search;

use serde::Serialize;
use serde_json::Value;

use self::schema_reader::Types;
use crate::bundles;
use crate::series::all_metrics;

/// The name of `OperatorAction` in the schema.
const OPERATOR_ACTION: &str = "Deed";

/// An enum whose variants `gameday list` shows under one heading.
struct Family {
    name: &'static str,
    /// An example scenario snippet, with `@` where the variant goes.
    place: &'static str,
    /// The enum's key in the JSON schema's `$defs`. It has a numeric suffix if several types have the same name.
    key: &'static str,
}

const fn family(key: &'static str, name: &'static str, place: &'static str) -> Family {
    Family { name, place, key }
}

const FAMILIES: &[Family] = &[
    family("Step3", "steps", "endpoints: { \"buy\": [@] }"),
    family("Balancer", "balancer", "balancer: @"),
    family("CallPolicy", "policies", "policies: [@]"),
    family("Limiter", "limits", "policies: [RateLimit(by: @)]"),
    family("Estimator", "estimators", "policies: [AdaptiveConcurrency(by: @)]"),
    family("Budget", "budgets", "policies: [Retry(budget: @)]"),
    family("Shedding", "shedding", "shedding: @"),
    family("Component", "components", "components: { \"mine\": @ }"),
    family("Eviction", "eviction", "components: { \"mine\": Cache(eviction: @) }"),
    family("Sharding", "sharding", "components: { \"mine\": Database(sharding: @) }"),
    family("Replication", "replication", "components: { \"mine\": Database(replication: @) }"),
    family("Failover", "failover", "components: { \"mine\": Database(replication: Leader(failover: @)) }"),
    family("Autoscaler", "autoscaler", "autoscaler: @"),
    family("Rollout", "rollout", "rollout: @"),
    family("Bandit", "bandits", "rollout: AbTest(bandit: @)"),
    family("Expander", "expander", "cluster: (node_autoscaler: (expander: @))"),
    family("FilterPlugin", "filters", "cluster: (scheduler: (filters: [@]))"),
    family("ScorePlugin", "scores", "cluster: (scheduler: (scores: [(plugin: @, weight: 1)]))"),
    family("Profile", "rate", "rate: @"),
    family("Arrivals", "arrivals", "arrivals: @"),
    family("Keys", "keys", "keys: @"),
    family("Disruption", "faults", "faults: [(what: @, when: At(\"5min\"))]"),
    family("Schedule", "when", "faults: [(what: Crash, when: @)]"),
    family(OPERATOR_ACTION, "actions", "actions: [(do: @, when: At(\"5min\"))]"),
    family("Policy3", "sampling", "monitoring: (tracing: (tail: (policies: [@])))"),
    family("Shipper", "logs", "monitoring: (logs: (by: @))"),
    family(
        "Detector",
        "detectors",
        "monitoring: (anomalies: { \"Odd\": (query: \"sum(rate(http_requests_total[5m]))\", by: @) })",
    ),
    family("Distribution", "durations", "endpoints: { \"buy\": [Work(@)] }"),
];

/// Loads the scenario's JSON schema from `catalog/schema.json`, and adds the registered custom strategies. A test
/// generates that file, because deriving the schema at run time would add 5 MB to the binary.
fn stored_schema() -> Value {
    let mut schema = serde_json::from_str(include_str!("catalog/schema.json")).expect("schema.json is valid JSON");
    custom_strategies::add_to(&mut schema);
    schema
}

/// The JSON schema of a scenario file. It follows serde's JSON form: `Hpa(min: 2)` is `{"Hpa": {"min": 2}}`.
pub fn file() -> Value {
    let mut schema = stored_schema();
    schema["properties"]["format"] = serde_json::json!({
        "description": "Version of the file format. A release that is too old for the file reports that.",
        "type": "integer",
        "minimum": 1,
        "default": sim_core::format::CURRENT,
    });
    let composing: Value = serde_json::from_str(include_str!("catalog/composition.json")).expect("it is valid JSON");
    for (name, field) in composing.as_object().into_iter().flatten() {
        schema["properties"][name] = field.clone();
    }
    schema
}

/// A schema whose `$defs` hold every type of scenario and study files, including `Scenario` and `Study`.
fn all_types() -> Value {
    let mut scenario = file();
    let mut types = scenario["$defs"].take();
    types["Scenario"] = scenario;
    let study: Value = serde_json::from_str(include_str!("catalog/study.json")).expect("study.json is valid JSON");
    for (name, schema) in study.as_object().into_iter().flatten() {
        assert!(types.get(name).is_none(), "study.json redefines the scenario type {name}");
        types[name] = schema.clone();
    }
    serde_json::json!({ "$defs": types })
}

/// An entry of `gameday list`: an enum variant or a struct that a scenario file can contain.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Choice {
    /// The `gameday list` heading, or the type, that this entry belongs to.
    pub family: String,
    /// The name used in a file.
    pub name: String,
    /// A short description.
    pub about: String,
    /// The fields of the variant or struct.
    pub settings: Vec<Setting>,
    /// An example scenario snippet that uses this entry, with its defaults and sample values for required fields.
    pub example: String,
}

/// A field of a variant or struct, as shown by `gameday list`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Setting {
    /// The name of the field; empty for the unnamed value of a variant such as `Timeout("1s")`.
    pub name: String,
    /// The default as RON; `None` if the field is required.
    pub default: Option<String>,
    /// The description and type of the field.
    pub about: String,
}

/// The series that a scenario's Prometheus rules can query, with their labels.
fn metrics() -> Choice {
    let setting = |(name, labels, about): &(&str, &str, &str)| Setting {
        name: (*name).to_owned(),
        default: Some((*labels).to_owned()),
        about: (*about).to_owned(),
    };
    Choice {
        family: "monitoring".to_owned(),
        name: "metrics".to_owned(),
        about: "Series that Prometheus rules can query, with their labels.".to_owned(),
        settings: all_metrics().map(|metric| setting(&metric)).collect(),
        example: "monitoring: (rules: [\"alerts.yaml\"])".to_owned(),
    }
}

/// Every entry of `gameday list`, grouped by family.
pub fn choices() -> Vec<Choice> {
    let schema = stored_schema();
    let family_choices =
        |Family { name, place, key }: &Family| Types::new(&schema).choices(&schema["$defs"][key], name, place);
    let others = bundles::KNOWN.iter().map(bundle_choice).chain([metrics()]);
    FAMILIES.iter().flat_map(family_choices).chain(others).collect()
}

fn bundle_choice(known: &bundles::Known) -> Choice {
    let policies = known.policies.split_whitespace().collect::<Vec<_>>().join(" ");
    Choice {
        family: "bundles".to_owned(),
        name: known.name.to_owned(),
        about: format!("{} {policies}", known.about),
        settings: Vec::new(),
        example: format!("policies: [Bundle({:?})]", known.name),
    }
}

/// Looks up a variant, a `gameday list` heading, a type, a field, or a setting's name in the modelled product.
///
/// An exact name wins. Otherwise case, `_`, `-` and spaces are ignored.
///
/// # Errors
///
/// If nothing matches. The error lists all known names.
pub fn find(name: &str) -> Result<Vec<Choice>, Vec<String>> {
    Ok(search::search(name)?.into_iter().flat_map(|group| group.choices).collect())
}

#[cfg(test)]
mod tests {
    use models::balance::Balancer;

    use super::*;
    use crate::schema::Scenario;
    use crate::text::{Source, deserialize};

    #[test]
    fn stored_schema_matches_the_schema_derived_from_the_types() {
        let mut derived = schemars::schema_for!(Scenario).to_value();
        if std::env::var_os("GAMEDAY_UPDATE_SCHEMA").is_some() {
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/catalog/schema.json");
            return std::fs::write(path, format!("{derived:#}\n")).unwrap();
        }
        custom_strategies::add_to(&mut derived);
        let text = |schema: &Value| schema.to_string();
        assert!(text(&derived) == text(&stored_schema()), "run scripts/update-reference.sh");
    }

    #[test]
    fn every_list_heading_has_at_least_one_variant() {
        let choices = choices();
        for Family { name, .. } in FAMILIES {
            assert!(choices.iter().any(|choice| choice.family == *name), "{name}");
        }
    }

    #[test]
    fn catalog_entries_list_their_fields_and_an_example() {
        let only = |name: &str| find(name).expect(name).remove(0);
        for (name, example) in [
            ("PowerOfChoices", "balancer: PowerOfChoices(choices: 2, sampling: Distinct)"),
            ("Call", "endpoints: { \"buy\": [Call(to: \"service/endpoint\", times: 1, policies: [])] }"),
            ("RecordedWork", "endpoints: { \"buy\": [RecordedWork] }"),
            ("Timeout", "policies: [Timeout(\"250ms\")]"),
            ("SetWeight", "SetWeight(1)"),
        ] {
            assert_eq!(only(name).example, example);
        }
        let setting = |owner: &str, name: &str| {
            let found = only(owner).settings.into_iter().find(|setting| setting.name == name).expect(name);
            (found.default, found.about)
        };
        assert_eq!(setting("Timeout", ""), (None, "Takes a duration with a unit, such as \"250ms\".".to_owned()));
        let schema = file();
        let comment = |owner: &str, name: &str| schema_reader::about(&schema["$defs"][owner]["properties"][name]);
        let choices = comment("PowerOfChoices", "choices");
        assert!(choices.contains("16"), "{choices}");
        assert_eq!(setting("PowerOfChoices", "choices"), (Some("2".to_owned()), choices));
        assert_eq!(setting("Service", "groups").1, comment("Service", "groups") + " See Group.");
        assert_eq!(setting("SetWeight", "").1, "Takes a whole number.");
        assert_eq!(find("balancer").unwrap().len(), Balancer::LIST.len());
        assert!(find("Distribution").unwrap().iter().any(|choice| choice.name == "LogNormal"));
        assert!(find("Hap").unwrap_err().contains(&"Hpa".to_owned()));
    }

    #[test]
    fn descriptions_strip_rustdoc_links_but_keep_code_spans() {
        let schema = serde_json::json!({ "description": "See [`A`], [b](crate::B) and\n`[c](d)` or [e]." });
        assert_eq!(schema_reader::about(&schema), "See `A`, b and `[c](d)` or [e].");
    }

    #[test]
    fn every_example_parses() {
        for Choice { example, .. } in choices() {
            let field = example.split(':').next().expect("split yields something");
            let mut service = "";
            let mut workload = "";
            let mut rest = "";
            *match field {
                "actions" | "components" | "cluster" | "faults" | "monitoring" => &mut rest,
                "policies" | "rate" | "arrivals" | "keys" => &mut workload,
                _ => &mut service,
            } = &example;
            let text = format!(
                "Scenario(name: \"n\", duration: \"1s\", services: {{ \"s\": ({service}) }}, workloads: {{ \"w\": ({workload}) }}, {rest})"
            );
            let read = deserialize::<Scenario>(&Source::new("example", text));
            assert!(read.is_ok(), "{}", read.unwrap_err().render(false));
        }
    }
}
