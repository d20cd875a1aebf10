//! Tests that `gameday play` offers every fault that a scenario can have, and that the offers work.

use std::collections::BTreeSet;

use gameday_play::Session;
use serde_json::{Value, json};

use super::{act, apply};

/// The offers for a `subject` of the map, each with the label of its target.
fn offers(session: &mut Session, subject: &Value) -> Vec<(String, Value)> {
    let response = session.respond(&json!({ "command": { "faults": subject } }), &|| false);

    let mut offers = Vec::new();
    for target in response["targets"].as_array().unwrap_or_else(|| panic!("{subject}: {response}")) {
        for fault in target["faults"].as_array().unwrap() {
            offers.push((target["label"].as_str().unwrap().to_owned(), fault.clone()));
        }
    }
    offers
}

fn fields(offer: &Value) -> String {
    format!("what: {}{}", offer["what"].as_str().unwrap(), offer["selectors"].as_str().unwrap())
}

#[test]
fn every_kind_of_fault_is_offered_and_accepted_somewhere() {
    let mut accepted = BTreeSet::new();
    let library = scenarios::built_in_library().into_iter().map(|(name, _)| (name, Vec::new()));
    let with_memory = (
        "hello".to_owned(),
        vec![r#"services.server.memory=(base: "100MiB", per_request: "1MiB", limit: "1GiB")"#.to_owned()],
    );
    for (name, overrides) in library.chain([with_memory]) {
        let mut session = Session::open(&name, &overrides).unwrap();
        let plan = apply(&mut session, json!({ "advance": 0 }))["plan"].take();

        let part = |part: &Value| json!({ "kind": part["kind"], "name": part["name"] });
        let mut subjects: Vec<Value> = plan["parts"].as_array().unwrap().iter().take(6).map(part).collect();
        subjects.push(json!({ "kind": "cluster" }));
        if let Some(region) = plan["regions"][0].get(0) {
            subjects.push(json!({ "kind": "region", "region": region }));
            subjects.push(json!({ "kind": "zone", "region": region, "zone": 0 }));
        }

        for (_, offer) in subjects.iter().flat_map(|subject| offers(&mut session, subject)) {
            if accepted.insert(offer["name"].as_str().unwrap().to_owned()) {
                act(&mut Session::open(&name, &overrides).unwrap(), "faults", &fields(&offer));
            }
        }
    }

    let kinds = gameday_loader::catalog::choices().into_iter().filter(|choice| choice.family == "faults");
    let missing: Vec<String> = kinds.map(|choice| choice.name).filter(|name| !accepted.contains(name)).collect();
    assert_eq!(missing, [""; 0]);
}

#[test]
fn a_leader_and_a_primary_are_replaced_after_each_fault() {
    for (scenario, component, label) in
        [("split-brain", "config", "the leader"), ("primary-failover", "rows", "the primary")]
    {
        for kind in ["Crash", "Pause", "Partition"] {
            let mut session = Session::open(scenario, &["faults=[]".to_owned(), "expect=[]".to_owned()]).unwrap();
            let leaders = |session: &mut Session, seconds: u32| {
                let view = apply(session, json!({ "go_to": seconds }));
                let roles = view["moment"]["members"][format!("components.{component}")].as_array().unwrap().clone();
                (0..roles.len()).filter(|index| roles[*index] == "leader").collect::<Vec<_>>()
            };

            let before = leaders(&mut session, 10);
            let all = offers(&mut session, &json!({ "kind": "component", "name": component }));
            let (_, offer) =
                all.iter().find(|(target, offer)| target.starts_with(label) && offer["name"] == kind).unwrap();
            act(&mut session, "faults", &format!(r#"{}, lasts: "2min""#, fields(offer)));
            let after = leaders(&mut session, 100);
            assert!(
                before.len() == 1 && after.iter().any(|index| *index != before[0]),
                "{scenario}, {kind}: {after:?}"
            );
        }
    }
}

#[test]
fn a_broker_can_be_killed_paused_and_isolated() {
    let mut session = Session::open("broker-restart", &[]).unwrap();
    let all = offers(&mut session, &json!({ "kind": "component", "name": "orders" }));
    for kind in ["Crash", "Pause", "Partition"] {
        assert!(all.iter().any(|(target, offer)| target.starts_with("a pod of") && offer["name"] == kind), "{kind}");
    }
}
