//! What a scenario file can choose from, for `gameday list`; and all that it can say, for editors.
//!
//! Both come from the types that read the file: names and defaults from serde, descriptions from their doc comments.

mod types;

use models::balance::Balancer;
use models::chaos::people::OperatorAction;
use models::chaos::{Disruption, Schedule};
use models::cluster_autoscaler::Expander;
use models::component::Component;
use models::component::cache::Eviction;
use models::component::database::failover::Failover;
use models::component::database::replication::Replication;
use models::component::database::shards::Sharding;
use models::policy::concurrency::Estimator;
use models::policy::limit::Limiter;
use models::policy::{Budget, CallPolicy};
use models::rollout::Rollout;
use models::rollout::bandit::Bandit;
use models::scale::Autoscaler;
use models::schedule::{FilterPlugin, ScorePlugin};
use models::service::Shedding;
use models::traffic::{Arrivals, Profile};
use monitoring::anomaly::Detector;
use monitoring::logs::Shipper;
use monitoring::sampling::Policy as SamplingPolicy;
use schemars::{JsonSchema, Schema, schema_for};
use serde::Serialize;
use serde_json::Value;
use sim_core::{Distribution, Keys};

use self::types::Types;
use crate::bundles;
use crate::schema::{METRICS, Scenario, Step};

/// Strategies of which one is chosen.
struct Family {
    name: &'static str,
    /// Where one of it stands in a file: an @ is its place.
    place: &'static str,
    schema: fn() -> Schema,
}

const fn family<T: JsonSchema>(name: &'static str, place: &'static str) -> Family {
    Family { name, place, schema: schema::<T> }
}

const FAMILIES: &[Family] = &[
    family::<Step>("steps", "endpoints: { \"buy\": [@] }"),
    family::<Balancer>("balancer", "balancer: @"),
    family::<CallPolicy>("policies", "policies: [@]"),
    family::<Limiter>("limits", "policies: [RateLimit(by: @)]"),
    family::<Estimator>("estimators", "policies: [AdaptiveConcurrency(by: @)]"),
    family::<Budget>("budgets", "policies: [Retry(budget: @)]"),
    family::<Shedding>("shedding", "shedding: @"),
    family::<Component>("components", "components: { \"mine\": @ }"),
    family::<Eviction>("eviction", "components: { \"mine\": Cache(eviction: @) }"),
    family::<Sharding>("sharding", "components: { \"mine\": Database(sharding: @) }"),
    family::<Replication>("replication", "components: { \"mine\": Database(replication: @) }"),
    family::<Failover>("failover", "components: { \"mine\": Database(replication: Leader(failover: @)) }"),
    family::<Autoscaler>("autoscaler", "autoscaler: @"),
    family::<Rollout>("rollout", "rollout: @"),
    family::<Bandit>("bandits", "rollout: AbTest(bandit: @)"),
    family::<Expander>("expander", "cluster: (node_autoscaler: (expander: @))"),
    family::<FilterPlugin>("filters", "cluster: (scheduler: (filters: [@]))"),
    family::<ScorePlugin>("scores", "cluster: (scheduler: (scores: [(plugin: @, weight: 1)]))"),
    family::<Profile>("rate", "rate: @"),
    family::<Arrivals>("arrivals", "arrivals: @"),
    family::<Keys>("keys", "keys: @"),
    family::<Disruption>("faults", "faults: [(what: @, when: At(\"5min\"))]"),
    family::<Schedule>("when", "faults: [(what: Crash, when: @)]"),
    family::<OperatorAction>("actions", "actions: [(do: @, when: At(\"5min\"))]"),
    family::<SamplingPolicy>("sampling", "monitoring: (tracing: (tail: (policies: [@])))"),
    family::<Shipper>("logs", "monitoring: (logs: (by: @))"),
    family::<Detector>(
        "detectors",
        "monitoring: (anomalies: { \"Odd\": (query: \"sum(rate(http_requests_total[5m]))\", by: @) })",
    ),
    family::<Distribution>("durations", "endpoints: { \"buy\": [Work(@)] }"),
];

fn schema<T: JsonSchema>() -> Schema {
    schema_for!(T)
}

/// The JSON schema of a scenario file. RON's `Hpa(min: 2)` is `{"Hpa": {"min": 2}}` there, as serde has it.
pub fn file() -> Value {
    let mut schema = schema::<Scenario>().to_value();
    schema["properties"]["format"] = serde_json::json!({
        "description": "Version of the file format. A release that is too old for the file reports that.",
        "type": "integer",
        "minimum": 1,
        "default": sim_core::format::CURRENT,
    });
    schema
}

/// One thing that a file can choose, or a part of it that has fields.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Choice {
    /// What it is one of: a family, or the type of a field.
    pub family: String,
    /// The name a file uses.
    pub name: String,
    /// One line on what it does.
    pub about: String,
    /// What can be set of it.
    pub settings: Vec<Setting>,
    /// It with its defaults, and something for what has none, where it stands in a file.
    pub example: String,
}

/// A field.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Setting {
    /// Its name; empty if a value in parentheses is all that there is.
    pub name: String,
    /// What it is if the file does not say, as a file would say it; `None` if the file has to.
    pub default: Option<String>,
    /// What it means, and what it takes.
    pub about: String,
}

/// What the rules of a scenario's monitoring can ask for, each with its labels.
fn metrics() -> Choice {
    let setting = |(name, labels, about): &(&str, &str, &str)| Setting {
        name: (*name).to_owned(),
        default: Some((*labels).to_owned()),
        about: (*about).to_owned(),
    };
    Choice {
        family: "monitoring".to_owned(),
        name: "metrics".to_owned(),
        about: "What Prometheus' rules can ask for, each with its labels.".to_owned(),
        settings: METRICS.iter().map(setting).collect(),
        example: "monitoring: (rules: [\"alerts.yaml\"])".to_owned(),
    }
}

/// Everything that has a line in `gameday list`, family by family.
pub fn choices() -> Vec<Choice> {
    let of_family = |Family { name, place, schema }: &Family| {
        let schema = schema().to_value();
        Types(&schema).choices(&schema, name, place)
    };
    let others = bundles::KNOWN.iter().map(of_bundle).chain([metrics()]);
    FAMILIES.iter().flat_map(of_family).chain(others).collect()
}

fn of_bundle(known: &bundles::Known) -> Choice {
    let policies = known.policies.split_whitespace().collect::<Vec<_>>().join(" ");
    Choice {
        family: "bundles".to_owned(),
        name: known.name.to_owned(),
        about: format!("{} {policies}", known.about),
        settings: Vec::new(),
        example: format!("policies: [Bundle({:?})]", known.name),
    }
}

/// All else that has fields or variants: the parts of a file, such as Service, and what is chosen within strategies.
fn parts() -> Vec<Choice> {
    let file = file();
    let types = Types(&file);
    let mut parts = Vec::from_iter(types.part(&file, "Scenario"));
    for (name, schema) in file["$defs"].as_object().into_iter().flatten() {
        // Of types of one name all but the first have a number.
        let name = name.trim_end_matches(|c: char| c.is_ascii_digit());
        parts.extend(types.choices(schema, name, "@").into_iter().chain(types.part(schema, name)));
    }
    parts
}

/// What `name` stands for: a choice, all of a family, or what a field of this type can be.
///
/// # Errors
///
/// All names, if there is no such thing.
pub fn find(name: &str) -> Result<Vec<Choice>, Vec<String>> {
    let (choices, parts) = (choices(), parts());
    let by_name = |one: &&Choice| one.name == name;
    let by_family = |one: &&Choice| one.family == name;
    let found: [Vec<&Choice>; 4] = [
        choices.iter().filter(by_name).collect(),
        choices.iter().filter(by_family).collect(),
        parts.iter().filter(by_family).collect(),
        parts.iter().filter(by_name).collect(),
    ];
    match found.iter().find(|found| !found.is_empty()) {
        Some(found) => Ok(found.iter().copied().cloned().collect()),
        None => Err(choices.into_iter().chain(parts).map(|one| one.name).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::{Source, deserialize};

    #[test]
    fn a_choice_says_all_about_itself() {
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
        let setting = |of: &str, name: &str| {
            let found = only(of).settings.into_iter().find(|setting| setting.name == name).expect(name);
            (found.default, found.about)
        };
        assert_eq!(setting("Timeout", ""), (None, "Takes a duration with a unit, such as \"250ms\".".to_owned()));
        let choices = "How many are drawn, 1 to 16. Default 2 (Envoy, Finagle, gRPC).";
        assert_eq!(setting("PowerOfChoices", "choices"), (Some("2".to_owned()), choices.to_owned()));
        assert_eq!(
            setting("Service", "groups").1,
            "Replicas that are not all alike, instead of `replicas`. See Group."
        );
        assert_eq!(setting("SetWeight", "").1, "Takes a whole number.");
        assert_eq!(find("balancer").unwrap().len(), Balancer::LIST.len());
        assert!(find("Distribution").unwrap().iter().any(|one| one.name == "LogNormal"));
        assert!(find("Hap").unwrap_err().contains(&"Hpa".to_owned()));
    }

    #[test]
    fn every_example_can_be_read() {
        for Choice { example, .. } in choices() {
            let field = example.split(':').next().expect("split yields something");
            let (mut service, mut workload, mut rest) = ("", "", "");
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
