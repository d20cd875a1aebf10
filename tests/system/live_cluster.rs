//! Tests the operations on a cluster with an initial state. `tests/reality/cluster` compares them with a real one.

use crate::support::scratch::Scratch;

const CLUSTER: &str = r#"Scenario(
    name: "cluster", duration: "10min",
    regions: { "east": (zones: 3, zone_names: ["a", "b", "c"]) },
    nodes: { "workers": (count: 3, cpu: "4", memory: "16GiB", names: ["n1", "n2", "n3"]) },
    services: {
        "web": (
            replicas: 3,
            pod: (cpu: "1", startup: "10s", termination: (pre_stop: "5s")),
            probes: (readiness: (period: "2s")),
            budget: MaxUnavailable(1),
            endpoints: { "get": [Work("2ms")] },
            running: [(node: "n1"), (node: "n2"), (node: "n3")],
        ),
        "agent": (replicas: 3, owner: DaemonSet, pod: (cpu: "100m", tolerations: [()]), endpoints: { "get": [Work("1ms")] }),
    },
    workloads: { "users": (to: "web", rate: "5/s") },
    expect: [(slo: "users", good: "99%", within: "1s")],
)"#;
const DRAIN: &str = r#"faults=[(what: Drain, target: (node: "n1"), when: At("10s"))]"#;
const RELEASE: &str = r#"releases=[(service: "web", when: At("10s"), version: (name: "v2"))]"#;
const TOGETHER: &str = r#"services.web.running=[(node: "n1"), (node: "n1"), (node: "n1")]"#;

fn scratch() -> Scratch {
    Scratch::new(&std::thread::current().name().unwrap_or("cluster").replace(':', "-"), "c.ron", CLUSTER)
}

/// Runs `command` with `overrides`, asserts its exit code, and returns its output on one line.
#[track_caller]
fn expect(scratch: &Scratch, code: i32, command: &str, overrides: &[&str]) -> String {
    let sets = overrides.iter().flat_map(|own| ["--set", own]);
    let (actual, output) = scratch.code_and_output(&command.split(' ').chain(sets).collect::<Vec<_>>());
    assert_eq!(actual, code, "{output}");
    output.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn run(scratch: &Scratch, code: i32, overrides: &[&str]) -> String {
    expect(scratch, code, "run c.ron --no-report --cap 1 --fail-on-inconclusive --out out", overrides)
}

/// The nodes on which `service` has pods at the end of the last run.
fn nodes_of(scratch: &Scratch, service: &str) -> Vec<String> {
    let table = scratch.read("out/placement.csv");
    let rows = table.lines().map(|line| line.split(',').collect::<Vec<_>>());
    rows.filter(|row| row[1] == service && row[3] != "0").map(|row| row[0].to_owned()).collect()
}

#[test]
fn a_drain_moves_the_pods_of_its_node_and_leaves_a_daemon_set() {
    let scratch = scratch();
    run(&scratch, 0, &[DRAIN]);
    assert_eq!(nodes_of(&scratch, "web"), ["n2", "n3"]);
    assert_eq!(nodes_of(&scratch, "agent"), ["n1", "n2", "n3"]);
    run(&scratch, 0, &[DRAIN, r#"nodes.workers.cordoned=["n2"]"#, TOGETHER]);
    assert_eq!(nodes_of(&scratch, "web"), ["n3"]);
}

#[test]
fn the_initial_placement_decides_which_zone_a_service_can_lose() {
    let scratch = scratch();
    let lose = |zone: &str| format!(r#"faults=[(what: LoseZone, target: (zone: "{zone}"), when: At("10s"))]"#);
    assert!(run(&scratch, 99, &[TOGETHER, &lose("a")]).contains("LoseZone a"));
    run(&scratch, 0, &[TOGETHER, &lose("b")]);
    assert!(run(&scratch, 3, &[&lose("d")]).contains(r#"unknown zone "d""#));
}

#[test]
fn a_taint_evicts_pods_despite_their_budget_unless_they_tolerate_it() {
    let scratch = scratch();
    let taint = DRAIN.replace("Drain", r#"Drain(taint: (key: "repair", effect: NoExecute))"#);
    let strict = "services.web.budget=MaxUnavailable(0)";
    run(&scratch, 0, &[&taint, strict]);
    assert_eq!(nodes_of(&scratch, "web"), ["n2", "n3"]);
    for (stays_for, is_evicted) in [("1h", false), ("6min", true)] {
        let toleration =
            format!(r#"services.web.pod.tolerations=[(key: "repair", effect: NoExecute, stays_for: "{stays_for}")]"#);
        let output = run(&scratch, if is_evicted { 0 } else { 99 }, &[&taint, &toleration]);
        assert_eq!(output.contains("1 of 1 pod replaced"), is_evicted);
        assert_eq!(output.contains("the run ends before a taint evicts 1 of the pods"), !is_evicted, "{output}");

        assert!(!run(&scratch, 0, &[&taint, &toleration, "faults[0].lasts=1min"]).contains("pod replaced"));
    }
}

#[test]
fn a_run_is_inconclusive_until_its_disrupted_pods_have_stopped() {
    let scratch = scratch();
    for fault in ["Drain", r#"Drain(taint: (key: "repair", effect: NoExecute))"#, "DeletePods"] {
        let late = format!(r#"faults=[(what: {fault}, target: (service: "web"), when: At("598s"))]"#);
        let output = run(&scratch, 99, &[&late, "services.web.pod.startup=10s"]);
        assert!(output.contains("of the evicted or deleted pods stop"), "{fault}: {output}");
    }
}

#[test]
fn a_run_is_inconclusive_if_a_taint_would_evict_pods_after_its_end() {
    let scratch = scratch();
    let of_pool = r#"nodes.workers.taints=[(key: "repair", effect: NoExecute)]"#;
    let toleration = r#"services.web.pod.tolerations=[(key: "repair", effect: NoExecute, stays_for: "11min")]"#;
    let output = run(&scratch, 99, &[of_pool, toleration]);
    assert!(output.contains("the run ends before a taint evicts 3 of the pods"), "{output}");

    // The release replaces every pod with one that is newer than the taint.
    let output = run(&scratch, 99, &[of_pool, toleration, RELEASE]);
    assert!(output.contains("the run ends before a taint evicts 3 of the pods"), "{output}");

    let taint = DRAIN.replace("Drain", r#"Drain(taint: (key: "repair", effect: NoExecute))"#);
    run(&scratch, 0, &[&taint, toleration, "faults[0].lasts=630s"]);
    run(&scratch, 99, &[&taint, toleration, "faults[0].lasts=12min"]);
}

#[test]
fn an_upgrade_replaces_all_nodes_unless_a_budget_blocks_it() {
    let scratch = scratch();
    let upgrade = r#"faults=[(what: Drain(replace: (surge: 1)), when: At("10s"))]"#;
    run(&scratch, 0, &[upgrade, "duration=30min"]);
    let nodes = nodes_of(&scratch, "agent");
    assert!(nodes.len() == 3 && nodes.iter().all(|node| !CLUSTER.contains(&format!("{node:?}"))), "{nodes:?}");
    let blocked = run(&scratch, 99, &[upgrade, "duration=30min", "services.web.budget=MaxUnavailable(0)"]);
    assert!(blocked.contains("blocked by pods of web"), "{blocked}");
    run(&scratch, 99, &[upgrade, "duration=40s"]);
}

#[test]
fn a_version_with_larger_requests_is_blocked_by_the_nodes() {
    let scratch = scratch();
    let with =
        |cpu: &str| RELEASE.replace(r#""v2""#, &format!(r#""v2", pod: (cpu: "{cpu}", termination: (pre_stop: "5s"))"#));
    assert!(run(&scratch, 0, &[&with("2")]).contains("web v2: promoted"));
    assert!(run(&scratch, 99, &[&with("3")]).contains("blocked rollout of web v2"));
}

#[test]
fn a_run_is_inconclusive_if_new_pods_lack_a_resource_that_a_quota_counts() {
    let scratch = scratch();
    let quota = |limit: &str| format!(r#"quotas={{ "team": (services: ["web"], {limit}) }}"#);
    for (limit, resource) in [
        (r#"cpu_limit: "9""#, "CPU limit"),
        (r#"memory: "9GiB""#, "memory request"),
        (r#"memory_limit: "9GiB""#, "memory limit"),
    ] {
        let output = run(&scratch, 99, &[RELEASE, &quota(limit)]);
        assert!(output.contains(&format!("a container of web v2 has no {resource}")), "{output}");
        // A quota does not affect pods that are already running.
        run(&scratch, 0, &[&quota(limit)]);
    }

    let quota = quota(r#"cpu_limit: "9""#);
    let limited = r#"services.web.pod.cpu_limit="1""#;
    let unlimited_version = r#"releases[0].version.pod=(cpu: "1")"#;
    run(&scratch, 0, &[RELEASE, &quota, limited]);
    assert!(run(&scratch, 99, &[RELEASE, &quota, limited, unlimited_version]).contains("has no CPU limit"));

    let limited_version = r#"releases[0].version.pod=(cpu: "1", cpu_limit: "1", termination: (pre_stop: "5s"))"#;
    let slow = r#"faults=[(what: Slow(2.0), target: (service: "web"), when: At("10s"), lasts: "5s")]"#;
    let scale = r#"actions=[(do: Scale(service: "web", to: 4), when: At("10s"))]"#;
    run(&scratch, 0, &[RELEASE, &quota, limited_version]);
    run(&scratch, 0, &[slow, &quota]);
    assert!(run(&scratch, 99, &[scale, &quota]).contains("web has no CPU limit"));
}

#[test]
#[ignore = "long suite: commands"]
fn a_quota_is_the_root_cause_of_a_blocked_rollout_and_advise_raises_it() {
    let scratch = scratch();
    let quota = r#"quotas={ "team": (services: ["web"], cpu: "3") }"#;
    assert!(run(&scratch, 99, &[RELEASE, quota]).contains("a ResourceQuota has no room for more pods of web"));
    assert!(expect(&scratch, 0, "advise c.ron", &[RELEASE, quota]).contains("double the quota team"));
}

#[test]
#[ignore = "long suite: commands"]
fn advise_finds_the_fixes_for_scheduling_rules_that_block_a_rollout_or_a_drain() {
    let scratch = scratch();
    let apart = r#"services.web.pod.apart=[(labels: { "app": "web" }, on: Node)]"#;
    assert!(expect(&scratch, 0, "advise c.ron", &[RELEASE, apart]).contains("only the pods of the same version apart"));
    let spread = "services.web.pod.spread=[(over: Zone)]";
    let drain = r#"faults=[(what: Drain, target: (node: "n1"), when: At("10s")), (what: Drain, target: (node: "n2"), when: At("1min"))]"#;
    assert!(expect(&scratch, 0, "advise c.ron", &[drain, spread]).contains("leave cordoned and lost nodes out"));
}

#[test]
fn review_runs_its_drills_on_a_cluster_with_a_rollout_under_way() {
    let scratch = scratch();
    let old = CLUSTER
        .replace(r#"(node: "n3")"#, r#"(node: "n3", version: "v2")"#)
        .replace("    expect:", r#"    releases: [(service: "web", when: At("0s"), version: (name: "v2"))], expect:"#);
    scratch.write("old.ron", &old);
    scratch.write("new.ron", &old.replace(r#"probes: (readiness: (period: "2s")),"#, ""));
    assert!(!expect(&scratch, 4, "review old.ron new.ron", &[]).contains("could not be run"));
}

#[test]
fn the_chaos_mesh_export_names_the_lost_zone_and_node() {
    let scratch = scratch();
    let selector = r#"services.web.metadata=(selector: (labels: {"app": "web"}))"#;
    let mut names = Vec::new();
    for (fault, line) in [
        (r#"LoseZone, target: (zone: "b")"#, r#""topology.kubernetes.io/zone": "b""#),
        (r#"LoseNodes, target: (node: "n3")"#, r#"nodes: ["n3"]"#),
        (r#"Reordering(share: "10%", gap: "5ms"), target: (service: "web")"#, r#"reorder: "90""#),
    ] {
        let faults = format!(r#"faults=[(what: {fault}, when: At("10s"))]"#);
        expect(
            &scratch,
            0,
            "run c.ron --no-report --cap 1 --no-fail --export chaos-mesh --out out",
            &[&faults, selector],
        );
        let manifest = scratch.read("out/chaos-mesh.yaml");
        assert!(manifest.contains(line), "{manifest}");
        let name = manifest.lines().find(|line| line.contains("gameday-")).unwrap().to_owned();
        assert!(!names.contains(&name), "{name}");
        names.push(name);
    }
}

#[test]
fn a_node_that_was_cordoned_before_the_run_stays_so_after_its_drain() {
    let scratch = scratch();
    let faults = DRAIN.replace("=[", r#"=[(what: Drain, target: (node: "n3"), when: At("1s"), lasts: "5s"), "#);
    run(&scratch, 0, &[&faults, TOGETHER, r#"nodes.workers.cordoned=["n3"]"#]);
    assert_eq!(nodes_of(&scratch, "web"), ["n2"]);
}

#[test]
fn the_only_pod_of_a_service_is_replaced_if_its_node_is_down() {
    let scratch = scratch();
    let running = r#"services.web.running=[(node: "n1", condition: Unready)]"#;
    let output = run(&scratch, 99, &[running, "services.web.replicas=1", r#"nodes.workers.down=["n1"]"#]);
    assert!(output.contains("1 of 1 pod replaced"), "{output}");
}

#[test]
fn the_loss_of_a_service_that_nothing_calls_is_inconclusive() {
    let scratch = scratch();
    let dns = r#"services.dns=(pod: (cpu: "100m", nodes: (selector: { "kubernetes.io/hostname": "n1" })),
        endpoints: { "get": [Work("1ms")] }, running: [(node: "n1")])"#;
    let output = run(&scratch, 99, &[DRAIN, dns]);
    assert!(output.contains("INCONCLUSIVE dns ends the run with 0 of its 1 pods ready"), "{output}");
    run(&scratch, 0, &[&DRAIN.replace("n1", "n2"), dns]);
}

#[test]
fn losing_half_of_the_control_plane_nodes_is_not_a_pass() {
    let scratch = scratch();
    let lose = r#"faults=[(what: LoseZone, target: (zone: "a"), when: At("10s"))]"#;
    let lenient = r#"expect=[(slo: "users", good: "50%")]"#;
    for (count, is_lost) in [(1, true), (2, true), (3, false)] {
        let pool = format!(
            r#"nodes.masters=(count: {count}, cpu: "2", memory: "4GiB", labels: {{"node-role.kubernetes.io/control-plane": ""}})"#
        );
        let code = if is_lost { 99 } else { 0 };
        let output = expect(&scratch, code, "run c.ron --no-report --cap 1", &[lose, lenient, &pool]);
        assert_eq!(output.contains("control plane nodes, so a real cluster"), is_lost, "{output}");
        assert_eq!(output.contains("PASSED"), !is_lost, "{output}");
    }
}

#[test]
fn pods_that_nothing_replaces_are_named_and_do_not_pass() {
    let scratch = scratch();
    let bare = [DRAIN, "services.web.owner=Nobody", "services.web.budget=None"];
    assert!(run(&scratch, 99, &bare).contains("1 of the 3 pods of web are gone"));
    assert!(
        run(&scratch, 99, &[&bare[..], &[TOGETHER]].concat())
            .contains("are evicted or lost, and nothing replaces them")
    );
}

#[test]
fn a_pod_that_cannot_reach_its_volume_after_a_drain_does_not_pass() {
    let output = run(&scratch(), 99, &[DRAIN, "services.web.stateful=(volume: (scope: Zone))"]);
    assert!(output.contains("INCONCLUSIVE at the end of the run, pod web-0 is Pending"), "{output}");
}

#[test]
fn the_root_cause_names_the_placement_or_the_rollout_setting_at_fault() {
    let scratch = scratch();
    let output = run(&scratch, 99, &[TOGETHER, &DRAIN.replace("Drain", "LoseNodes")]);
    assert!(output.contains("they all ran on one node"), "{output}");
    let output = run(&scratch, 99, &[RELEASE, "services.web.pod.cpu=3", "duration=15min"]);
    assert!(output.contains("`max_unavailable` rounds down to 0 pods"), "{output}");
}

#[test]
fn a_saturated_service_is_told_that_its_hpa_reads_only_cpu() {
    let waits = [
        r#"services.web.endpoints.get=[Work("1ms"), Sleep("500ms")]"#,
        r#"services.web.autoscaler=Hpa(min: 3, max: 9, cpu: "70%")"#,
        r#"workloads.users.rate=Steps([("0s", "5/s"), ("2min", "40/s")])"#,
    ];
    let output = run(&scratch(), 99, &waits);
    assert!(output.contains("its HPA reads only CPU usage"), "{output}");
}

#[test]
fn a_pod_that_loses_the_room_on_the_node_of_its_volume_does_not_pass() {
    let sets = [
        r#"services.web.stateful=(volume: (scope: Node))"#,
        "services.agent.pod.cpu=0",
        "services.web.pod.cpu=2",
        r#"services.batch=(pod: (cpu: "3", priority: 1, preempts: false), running: [(condition: Pending)], endpoints: { "run": [Work("1ms")] })"#,
        r#"faults=[(what: DeletePods, target: (service: "web", pod: 0), when: At("10s"))]"#,
    ];
    let output = run(&scratch(), 99, &sets);
    assert!(
        output.contains("INCONCLUSIVE at the end of the run, pod web-0 is Pending: its volume is on n1"),
        "{output}"
    );
}
