//! Tests of invalid cluster, pod, probe and disruption budget settings.

use insta::assert_snapshot;

use super::*;

#[test]
fn invalid_cluster_settings_are_rejected() {
    let output = errors_after(&[
        ("Delay(\"300ms\")", "Delay(\"30min\")"),
        ("Exponential(mean: \"1s\")", "Exponential(mean: \"0s\")"),
        ("Exponential(mean: \"1s\")", "Empirical(file: \"no-lag.csv\")"),
        ("every: \"15s\"", "every: \"0s\""),
        ("every: \"15s\"", "every: \"1ns\""),
        ("crash_loop: (max: \"1min\")", "crash_loop: (max: \"10min\")"),
        ("monitor_period: \"5s\"", "monitor_period: \"1min\""),
    ]);
    assert_snapshot!(output, @r#"
    error[E007]: the control plane delay must be shorter than the run (30min), found 30min
     --> shop.ron:6:24
      |
    6 |         control_plane: Delay("30min"),
      |                        ^^^^^ at cluster.control_plane

    error[E007]: `mean` must be greater than 0s; for a zero duration, write Constant("0s")
     --> shop.ron:7:23
      |
    7 |         endpoint_lag: Exponential(mean: "0s"),
      |                       ^^^^^^^^^^^ at cluster.endpoint_lag.Exponential

    error[E016]: ../../scenarios/no-lag.csv: cannot be read: No such file or directory (os error 2)
     --> shop.ron:7:23
      |
    7 |         endpoint_lag: Empirical(file: "no-lag.csv"),
      |                       ^^^^^^^^^ at cluster.endpoint_lag

    error[E007]: `every` must be greater than 0s
     --> shop.ron:8:26
      |
    8 |         metrics: (every: "0s", delay: "5s"),
      |                          ^^^^ at cluster.metrics.every

    error[E007]: a period of 1ns repeats 1800000000000 times in this run; the limit is 10000000
     --> shop.ron:8:26
      |
    8 |         metrics: (every: "1ns", delay: "5s"),
      |                          ^^^^^ at cluster.metrics.every

    error[E007]: must be between 1s and 5min, found 10min
     --> shop.ron:9:27
      |
    9 |         crash_loop: (max: "10min"),
      |                           ^^^^^^^ at cluster.crash_loop.max

    error[E007]: 40s is too short; must be at least `monitor_period` (1min)
      --> shop.ron:10:9
       |
    10 |         node_lifecycle: (monitor_period: "1min"),
       |         ^^^^^^^^^^^^^^ at cluster.node_lifecycle.monitor_grace_period
    "#);
}

#[test]
fn invalid_pod_settings_are_rejected() {
    let output = errors_after(&[
        ("cpu_limit: \"2\"", "cpu_limit: \"0\""),
        ("cpu_limit: \"2\"", "cpu_limit: \"0.5\""),
        ("workers: None", "workers: None, cores: 0"),
        ("memory: \"256MiB\"", "memory: \"1GiB\""),
        ("pull: \"5s\"", "pull: Empirical(file: \"no-pulls.csv\")"),
        ("cv: 0.5", "cv: -1"),
    ]);
    assert_snapshot!(output, @r#"
    error[E007]: `cpu_limit` must be greater than 0; omit it for no limit
      --> shop.ron:17:40
       |
    17 |             pod: (cpu: "1", cpu_limit: "0", memory: "256MiB", pull: "5s", startup: LogNormal(mean: "3s", cv: 0.5)),
       |                                        ^^^ at services.shop.pod.cpu_limit

    error[E007]: the CPU request must be at most `cpu_limit` (500m), found 1
      --> shop.ron:17:24
       |
    17 |             pod: (cpu: "1", cpu_limit: "0.5", memory: "256MiB", pull: "5s", startup: LogNormal(mean: "3s", cv: 0.5)),
       |                        ^^^ at services.shop.pod.cpu

    error[E007]: `cores` must be at least 1
      --> shop.ron:29:35
       |
    29 |             workers: None, cores: 0,
       |                                   ^ at services.stock.cores

    error[E007]: the memory request must be at most the service's `memory.limit` (512MiB), found 1GiB
      --> shop.ron:17:53
       |
    17 |             pod: (cpu: "1", cpu_limit: "2", memory: "1GiB", pull: "5s", startup: LogNormal(mean: "3s", cv: 0.5)),
       |                                                     ^^^^^^ at services.shop.pod.memory

    error[E016]: ../../scenarios/no-pulls.csv: cannot be read: No such file or directory (os error 2)
      --> shop.ron:17:69
       |
    17 | ...   pod: (cpu: "1", cpu_limit: "2", memory: "256MiB", pull: Empirical(file: "no-pulls.csv"), startup: LogNormal(mean: "3s", cv: 0....
       |                                                               ^^^^^^^^^ at services.shop.pod.pull

    error[E007]: `cv` must be between 0 and 1000, found -1
      --> shop.ron:17:84
       |
    17 |             pod: (cpu: "1", cpu_limit: "2", memory: "256MiB", pull: "5s", startup: LogNormal(mean: "3s", cv: -1)),
       |                                                                                    ^^^^^^^^^ at services.shop.pod.startup.LogNormal
    "#);
}

#[test]
fn invalid_probes_and_disruption_budgets_are_rejected() {
    let output = errors_after(&[
        ("liveness: (endpoint: \"health\")", "liveness: (endpoint: \"helth\")"),
        ("deep: (endpoint: \"buy\")", "deep: (period: \"5s\")"),
        ("readiness: (period: \"2s\")", "readiness: (period: \"0s\")"),
        ("readiness: (period: \"2s\")", "readiness: (timeout: \"0s\")"),
        ("readiness: (period: \"2s\")", "readiness: (period: \"1ns\")"),
        ("failure_threshold: 30", "failure_threshold: 0"),
        ("liveness: (endpoint: \"health\")", "liveness: (success_threshold: 2)"),
        ("MinAvailable(\"80%\")", "MinAvailable(\"800%\")"),
    ]);
    assert_snapshot!(output, @r#"
    error[E008]: unknown probe endpoint "helth"
      --> shop.ron:20:38
       |
    20 |                 liveness: (endpoint: "helth"),
       |                                      ^^^^^^^ at services.shop.probes.liveness.endpoint
       |
       = help: did you mean `health`? (known: buy, health)

    error[E003]: a deep probe requires an `endpoint` that calls the service's dependencies
      --> shop.ron:22:17
       |
    22 |                 deep: (period: "5s"),
       |                 ^^^^ at services.shop.probes.deep
       |
       = help: known: buy, health

    error[E007]: must be greater than 0s
      --> shop.ron:21:37
       |
    21 |                 readiness: (period: "0s"),
       |                                     ^^^^ at services.shop.probes.readiness.period

    error[E007]: must be greater than 0s
      --> shop.ron:21:38
       |
    21 |                 readiness: (timeout: "0s"),
       |                                      ^^^^ at services.shop.probes.readiness.timeout

    error[E007]: a period of 1ns repeats 1800000000000 times in this run; the limit is 10000000
      --> shop.ron:21:37
       |
    21 |                 readiness: (period: "1ns"),
       |                                     ^^^^^ at services.shop.probes.readiness.period

    error[E007]: must be at least 1
      --> shop.ron:19:80
       |
    19 |                 startup: (endpoint: "health", period: "1s", failure_threshold: 0),
       |                                                                                ^ at services.shop.probes.startup.failure_threshold

    error[E007]: must be 1 for liveness and startup probes, as in Kubernetes
      --> shop.ron:20:47
       |
    20 |                 liveness: (success_threshold: 2),
       |                                               ^ at services.shop.probes.liveness.success_threshold

    error[E007]: must be at most 100%, found 800%
      --> shop.ron:25:21
       |
    25 |             budget: MinAvailable("800%"),
       |                     ^^^^^^^^^^^^ at services.shop.budget
    "#);
}

#[test]
fn control_plane_raft_settings_are_validated() {
    let with = |members: &str| rendered_errors(&GOOD.replace("Delay(\"300ms\")", members));
    for good in [
        "Raft",
        "Raft(members: 1)",
        "Raft(members: 4, regions: [\"eu\", \"us\"], sync: Exponential(mean: \"2ms\"))",
        "Raft(raft: (election_timeout: (\"5s\", \"10s\"), heartbeat: \"500ms\", pre_vote: false, check_quorum: false))",
    ] {
        assert_eq!(with(good), None, "{good}");
    }
    for (invalid, at, message) in [
        ("Raft(members: 0)", "members", "`members` must be at least 1"),
        ("Raft(members: 11)", "members", "must be at most 9, found 11"),
        ("Raft(regions: [\"asia\"])", "regions[0]", "unknown region \"asia\""),
        ("Raft(regions: [\"eu\", \"eu\"])", "regions[1]", "listed twice"),
        ("Raft(sync: Empirical(file: \"disk.csv\"))", "sync", "cannot use an `Empirical` distribution"),
        ("Raft(raft: (heartbeat: \"3s\"))", "raft.heartbeat", "shorter than the minimum election timeout of 1s"),
        ("Raft(raft: (heartbeat: \"1ms\"))", "raft.heartbeat", "must be at least 10ms"),
        ("Raft(raft: (election_timeout: (\"1s\", \"2min\")))", "raft.election_timeout", "must be at most 50s"),
        ("Raft(raft: (trailing: 9))", "raft.trailing", "not supported for the control plane"),
    ] {
        let output = with(invalid).unwrap_or_else(|| panic!("{invalid} should be rejected"));
        assert!(format!("{output}\n").contains(&format!("{at}\n")) && output.contains(message), "{output}");
    }
}

#[test]
fn circular_startup_dependencies_are_only_a_warning() {
    let messages_for = |web: &str, api: &str, db: &str| {
        let service = |pod: &str| format!("(pod: ({pod}), endpoints: {{ \"get\": [] }})");
        let [web, api, db] = [web, api, db].map(service);
        let text = format!(
            "Scenario(name: \"order\", duration: \"1min\", \
             services: {{ \"web\": {web}, \"api\": {api}, \"db\": {db} }}, \
             workloads: {{ \"crowd\": (to: \"web/get\", rate: \"1/s\") }})"
        );
        match crate::parse(&Source::new("order.ron", text), Path::new("")) {
            Ok(loaded) => crate::validate::deadlocks(&loaded.scenario).into_iter().map(|found| found.message).collect(),
            Err(errors) => vec![errors.0[0].message.clone()],
        }
    };
    assert_eq!(messages_for("needs: [\"api\", \"db\"]", "needs: [\"db\"]", ""), [""; 0]);
    let cycle = "circular startup dependency: api -> db -> api";
    assert_eq!(messages_for("needs: [\"db\"]", "needs: [\"db\"]", "needs: [\"api\"]"), [cycle]);
    assert_eq!(messages_for("", "", "needs: [\"db\"]"), ["circular startup dependency: db -> db"]);
    assert_eq!(messages_for("needs: [\"dv\"]", "", ""), ["unknown service \"dv\""]);
    assert_eq!(messages_for("waits: true", "", ""), ["`waits` requires at least one service in `needs`"]);
}
