//! Tests that the settings which the released Rust types lack behave as all others do.

use gameday_loader::schema::Scenario;
use gameday_loader::text::Source;

use crate::support::scratch::Scratch;

const NAMED_NODE: &str = r#"Scenario(
    name: "Named node", duration: "1min",
    nodes: { "workers": (count: 3, cpu: "4", memory: "16GiB", names: ["worker-1", "worker-2", "worker-3"]) },
    services: { "shop": (replicas: 3, endpoints: { "buy": [Work("5ms")] }) },
    workloads: { "customers": (to: "shop/buy", rate: "50/s") },
    faults: [(what: Drain, target: (node: "worker-2"), when: At("10s"))],
)"#;

const SCALED_GROUPS: &str = r#"Scenario(
    name: "Groups", duration: "2min",
    components: { "jobs": Queue(to: "worker/run") },
    services: {
        "api": (endpoints: { "post": [Use(of: "jobs")] }),
        "worker": (
            groups: [(replicas: 1)], endpoints: { "run": [Work("1s")] },
            autoscaler: QueueLength(min: 1, max: 5, queue: "jobs", average: 5, source: (age: "0s")),
        ),
    },
    workloads: { "users": (to: "api/post", rate: Steps([("0s", "0/s"), ("40s", "10/s")])) },
)"#;

fn parsed(text: &str) -> Scenario {
    gameday_analysis::parse(&Source::new("s.ron", text), "".as_ref()).unwrap().scenario
}

#[test]
fn the_name_of_a_node_is_read_in_any_layout() {
    let expected = parsed(NAMED_NODE);
    assert_eq!(expected.faults[0].target.node_number(), Some(1));
    assert_eq!(expected.faults[0].title(), "Drain worker-2");

    for layout in [r#"node : "worker-2""#, r#"node: Some("worker-2")"#, r#"node: /* the second */ "worker-2""#] {
        assert_eq!(parsed(&NAMED_NODE.replace(r#"node: "worker-2""#, layout)), expected, "{layout}");
    }
}

#[test]
fn a_node_that_is_neither_a_known_name_nor_a_number_is_an_error() {
    let scratch = Scratch::new("bad-node", "s.ron", NAMED_NODE);
    for (value, message) in [
        (r#""worker-7""#, r#"unknown node "worker-7""#),
        ("-1", "a name in quotes, or a whole number"),
        ("1.5", "a name in quotes, or a whole number"),
        ("5000000000", "too large"),
    ] {
        let output = scratch.expect(3, &format!("check s.ron --set faults[0].target.node={value}"));
        assert!(output.contains(message), "{value}: {output}");
    }
}

#[test]
fn explain_shows_their_defaults() {
    let output = Scratch::new("explain-newer", "s.ron", NAMED_NODE).expect(0, "explain s.ron");
    for line in ["owner: Controller, // default", "preempts: true,", "host_ports: [],", "whole: false, // default"] {
        assert!(output.contains(line), "{line}: {output}");
    }
}

#[test]
fn scenarios_that_differ_only_in_one_of_them_are_not_equal() {
    let original = parsed(NAMED_NODE);
    for setting in ["owner: Nobody", "pod: (preempts: false)", "running: [(node: \"worker-1\")]"] {
        let changed = parsed(&NAMED_NODE.replace("replicas: 3", &format!("replicas: 3, {setting}")));
        assert_ne!(changed, original, "{setting}");
        assert_eq!(parsed(&changed.clone().written()), changed, "{setting}");
    }
}

#[test]
fn the_source_of_a_metric_applies_to_the_groups_of_a_service() {
    let replicas = |age: &str| {
        let scenario = SCALED_GROUPS.replace(r#"age: "0s""#, &format!("age: {age:?}"));
        let loaded = gameday_analysis::parse(&Source::new("s.ron", scenario), "".as_ref()).unwrap();
        gameday_test_support::simulate(&loaded).metric("service", "worker", "replicas.mean").unwrap().value
    };

    assert!(replicas("0s") > 2.0);
    assert_eq!(replicas("10min"), 1.0, "the autoscaler still reads the empty queue of the start");
}

#[test]
fn a_later_release_of_a_version_need_not_repeat_its_pod_template() {
    let releases = r#"releases: [
        (service: "shop", when: At("10s"), version: (name: "v2", latency: 1.2, pod: (cpu: "500m"))),
        (service: "shop", when: At("20s"), version: (name: "v1")),
        (service: "shop", when: At("30s"), version: (name: "v2", latency: 1.2)),
    ], faults:"#;
    let scenario = parsed(&NAMED_NODE.replace("faults:", releases));
    assert_eq!(scenario.service_at("shop", "v2").pod.cpu, "500m".parse().ok());
}

#[test]
fn an_action_cannot_change_the_source_of_a_metric() {
    let scratch = Scratch::new("set-source", "s.ron", SCALED_GROUPS);
    let action = r#"actions=[(do:Set(values:["services.worker.autoscaler.source=None"]),when:At("1s"))]"#;
    let output = scratch.expect(3, &format!("check s.ron --set {action}"));
    assert!(output.contains("cannot be changed at run time"), "{output}");
}

#[test]
fn a_new_pod_template_is_a_defect_in_a_pipeline_unless_a_team_pushes_it_as_a_correction() {
    let pipeline = r#"releases: [
        (service: "shop", version: (name: "v2", pod: (cpu_limit: "100m"))),
        (service: "shop", version: (name: "v3", pod: (cpu_limit: "2"))),
    ],
    pipelines: { "main": (
        teams: { "web": (pushes: At("5s"), changes: { "shop v2": 1 }, rework: (takes: "5s", changes: { "shop v3": 1 })) },
        jobs: { "deploy": (takes: "1s", deploy: true) },
    ) }, faults:"#;
    let scenario = parsed(&NAMED_NODE.replace("faults:", pipeline));
    let is_defect =
        |index: usize| scenario.is_defect(&scenario.release_names()[index], &scenario.releases[index].version);
    assert_eq!([is_defect(0), is_defect(1)], [true, false]);
}
