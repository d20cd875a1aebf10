//! Tests what a user reads first: the short summary, the top of each report, and the charts of what happened.

use crate::support::scratch::Scratch;

const SHOP: &str = include_str!("../../scripts/benchmark/shop.ron");

/// One service of 2 replicas that each complete 50 calls per second, with further settings and scenario fields.
fn api(service: &str, fields: &str) -> String {
    format!(
        r#"Scenario(name: "API", duration: "4min", {fields}
            services: {{ "api": (replicas: 2, cores: 1, {service} endpoints: {{ "get": [Work("20ms")] }}) }},
            workloads: {{ "users": (to: "api", rate: "40/s", arrivals: Deterministic) }},
            expect: [(slo: "users", good: "99%", within: "1s")])"#
    )
}

/// The text of the first screen of the page `file`, before its charts.
fn answer(scratch: &Scratch, file: &str) -> String {
    let page = scratch.read(file);
    let (_, rest) = page.split_once("<section id=\"answer\"").unwrap();
    let texts = rest.split("<figure").next().unwrap().split('<').filter_map(|part| Some(part.split_once('>')?.1));
    texts.flat_map(str::split_whitespace).collect::<Vec<_>>().join(" ")
}

/// The alternative text of the chart `name` in the report.
fn described(scratch: &Scratch, name: &str) -> String {
    assert!(scratch.0.join(format!("out/plots/{name}.png")).exists(), "{name}");
    let page = scratch.read("out/report.html");
    let (_, rest) = page.split_once(&format!("id=\"chart-{name}\"")).unwrap();
    rest.split_once("aria-label=\"").unwrap().1.split('"').next().unwrap().to_owned()
}

#[test]
fn the_summary_of_the_shop_fits_on_one_screen_and_verbose_has_the_rest() {
    let scratch = Scratch::new("first-screen-summary", "shop.ron", SHOP);
    let fault = r#"faults=[(what: Slow(30.0), target: (service: "search"), when: At("30s"), lasts: "30s")]"#;
    let run = |option| scratch.run(&["run", "shop.ron", "--no-report", "--duration", "2min", "--set", fault, option]);
    let [short, full] = ["--quiet", "--verbose"].map(|option| String::from_utf8(run(option).stdout).unwrap());
    assert!(short.lines().count() <= 35 && short.contains("search (root cause)"), "{short}");
    assert!(!short.contains("mailer") && full.contains("\nmailer") && full.contains("hit ratio"), "{full}");
    assert!(["± 0 ", "± 0.00 ", " 0 records", "REGION"].iter().all(|noise| !full.contains(noise)), "{full}");
}

#[test]
fn a_run_opens_with_its_verdict_cause_and_next_step() {
    let scratch = Scratch::new("first-screen-run", "api.ron", &api("", ""));
    scratch.expect(0, "run api.ron --out out");
    assert!(
        answer(&scratch, "out/report.html")
            .starts_with("PASSED (1 of 1 checks passed) The system met its targets in 200 ")
    );
    scratch.expect(99, "run api.ron --out out --set workloads.users.rate=120/s");
    let text = answer(&scratch, "out/report.html");
    let parts = [
        "FAILED (0 of 1 checks passed) users SLO: ",
        "api is saturated",
        "gameday advise api.ron --set workloads.users.rate=120/s",
    ];
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn a_sweep_opens_with_its_failed_configuration_and_its_cost() {
    let scratch = Scratch::new("first-screen-sweep", "api.ron", &api("", ""));
    scratch.expect(
        0,
        "sweep api.ron --set workloads.users.rate=70/s --param services.api.replicas=1,2,3 --reps 2 --out out",
    );
    assert!(answer(&scratch, "out/report.html").contains("1 of 3 configurations failed"));
    assert!(described(&scratch, "verdicts").contains("configuration. replicas=1: FAIL"));
    assert!(described(&scratch, "cost-and-reliability").contains("replicas=3: 3 replicas, 100%"));
}

#[test]
fn a_comparison_that_fails_on_a_metric_does_not_open_with_a_pass() {
    let scratch = Scratch::new("first-screen-compare", "api.ron", &api("", ""));
    scratch.write("slow.ron", &api("", "").replace("20ms", "30ms"));
    let (code, output) =
        scratch.code_and_output(&["compare", "api.ron", "slow.ron", "--fail-on-regression", "5%", "--out", "out"]);
    assert_ne!(code, 0, "{output}");
    assert!(answer(&scratch, "out/report.html").starts_with("Regression latency"));
}

#[test]
fn the_autoscaling_chart_has_the_shortfall_and_the_idle_replicas() {
    let scratch =
        Scratch::new("first-screen-scaling", "api.ron", &api(r#"autoscaler: Hpa(min: 2, max: 2, cpu: "70%"),"#, ""));
    scratch.expect(0, "run api.ron --out out");
    // A load of 40/s is a demand of 0.8 replicas, so 1.2 are idle for four minutes.
    let text = described(&scratch, "autoscaling-api");
    assert!(
        ["shortfall, 0 replica-hours", "idle, 0.079", "about 50.0/s"].iter().all(|part| text.contains(part)),
        "{text}"
    );
}

#[test]
fn the_charts_of_pods_faults_and_raft_say_what_happened() {
    let fields = r#"regions: { "eu": (zones: 3) }, nodes: { "all": (count: 3, cpu: "4", memory: "8Gi") },
        components: { "etcd": Store() }, faults: [(name: "lost", what: LoseZone, when: At("1min"), lasts: "1min")],"#;
    let scratch =
        Scratch::new("first-screen-events", "api.ron", &api("", fields).replace("replicas: 2", "replicas: 3"));
    scratch.code(&["run", "api.ron", "--out", "out"]);
    let pods = described(&scratch, "pods");
    assert_eq!(pods.matches("up to 1 down").count(), 3, "one zone, the service and one node: {pods}");
    assert!(described(&scratch, "injections").contains("lost: node-"));
    assert!(described(&scratch, "raft-etcd").contains(" members; "));
    assert!(scratch.read("out/pod_states.csv").contains("60,service,api,,,2,0,0,0,1\n"));
}

#[test]
fn a_sweep_of_sizes_fails_if_none_passes_at_one_of_its_loads() {
    let scratch = Scratch::new("first-screen-loads", "api.ron", &api("", ""));
    let sweep = |sizes| {
        format!(
            "sweep api.ron --param services.api.replicas={sizes} --param workloads.users.rate=20/s,120/s --reps 2 --out out"
        )
    };
    scratch.expect(99, &sweep("1,2"));
    assert!(
        answer(&scratch, "out/report.html")
            .starts_with("Failed No configuration passes at rate=120/s. The closest is ")
    );
    scratch.expect(0, &sweep("1,3"));
}

#[test]
#[ignore = "long suite: commands"]
fn no_sweep_passes_on_its_lightest_load() {
    let scratch = Scratch::new("first-screen-designs", "api.ron", OVERLOADED);
    for (options, verdict) in [
        ("--param params.load=40/s,400/s", "fail"),
        ("--param params.load=40/s,400/s --param services.api.replicas=2,3", "fail"),
        ("--param params.load=40/s,400/s --param services.api.replicas=2,12", "pass"),
        ("--param services.api.replicas=2,3 --param params.load=40/s,400/s --design one-at-a-time", "inconclusive"),
        ("--param services.api.replicas=2..5:4 --param params.load=40/s..400/s:5 --design lhs:4", "inconclusive"),
        ("--param params.load=40/s..400/s:5 --design lhs:4", "fail"),
        ("--param params.outage=1ms,20s --param services.api.replicas=2,3", "fail"),
        ("--param actions[0].do.to=110%,1000%", "fail"),
        ("--param expect[0].within=1ms,1s", "fail"),
        ("--param duration=21s,60s --set params.load=102/s", "fail"),
        // Six replicas with two cores each would pass at 400/s.
        (
            "--param params.load=400/s,40/s --param services.api.replicas=2,6 --param services.api.cores=1,2 \
             --design one-at-a-time",
            "inconclusive",
        ),
        // The timeout of the clients is a choice, so one good value is enough.
        ("--param params.timeout=1ms,1s", "pass"),
    ] {
        let command = format!("sweep api.ron {options} --reps 2");
        let (_, output) = scratch.code_and_output(&Vec::from_iter(command.split(' ')));
        assert!(output.contains(&format!("Verdict: {verdict};")), "{options}\n{output}");
    }
}

#[test]
fn an_extension_setting_is_a_demand_unless_it_is_part_of_the_design() {
    let scenario = r#"Scenario(
        name: "API",
        duration: "1min",
        nodes: { "all": (count: 2, cpu: "4", memory: "8Gi", names: ["a", "b"], down: []) },
        services: { "api": (replicas: 1, pod: (cpu: "1"), endpoints: { "get": [Work("1ms"), Sleep("200ms")] }) },
        workloads: { "users": (to: "api", rate: "5/s", arrivals: Deterministic) },
        expect: [(slo: "users", good: "99%", within: "1s")],
    )"#;
    let scratch = Scratch::new("first-screen-extensions", "api.ron", scenario);
    let slow = r#"--set faults=[(what:Slow(10.0),target:(service:"api"),when:At("10s"),lasts:"20s")]"#;
    for (options, verdict) in [
        (format!("--param faults[0].whole=false,true {slow}").as_str(), "fail"),
        (r#"--param nodes.all.down=[],["a","b"]"#, "fail"),
        (r#"--param services.api.running=[(node:"a")],[(node:"a",condition:Unready)]"#, "fail"),
        (r#"--param services.api.pod.overhead=(cpu:"1"),(cpu:"8")"#, "pass"),
    ] {
        let command = format!("sweep api.ron {options} --reps 2");
        let (_, output) = scratch.code_and_output(&Vec::from_iter(command.split(' ')));
        assert!(output.contains(&format!("Verdict: {verdict};")), "{options}\n{output}");
    }
}

#[test]
fn a_sweep_of_sizes_and_faults_names_a_size_that_survives_the_worst() {
    let scratch = Scratch::new("first-screen-severities", "api.ron", OVERLOADED);
    let sweep = "sweep api.ron --set params.outage=20s --param faults[0].what=Slow(1.5),Slow(8.0) \
                 --param services.api.replicas=2,12 --reps 2 --format json";
    let arguments = Vec::from_iter(sweep.split(' ').chain(["--goal", "min replica_hours"]));
    let results: serde_json::Value = serde_json::from_slice(&scratch.run(&arguments).stdout).unwrap();
    assert!(results["reason"].as_str().unwrap().ends_with("such as what=Slow(8.0) replicas=12"), "{results:#}");
    let label =
        |winner: &serde_json::Value| results["points"][winner["best"].as_u64().unwrap() as usize]["label"].clone();
    let winners = Vec::from_iter(results["winners"].as_array().unwrap().iter().map(label));
    assert_eq!(winners, ["Slow(1.5), 2", "Slow(8.0), 12"]);
}

#[test]
fn a_sweep_of_sizes_and_loads_names_the_best_size_for_each_load() {
    let scratch = Scratch::new("first-screen-winners", "api.ron", OVERLOADED);
    let sweep = "sweep api.ron --param params.load=40/s,200/s --param services.api.replicas=2,6,12 --reps 2";
    let arguments = Vec::from_iter(sweep.split(' ').chain(["--goal", "min replica_hours", "--format", "json"]));
    let results: serde_json::Value = serde_json::from_slice(&scratch.run(&arguments).stdout).unwrap();
    let label =
        |winner: &serde_json::Value| results["points"][winner["best"].as_u64().unwrap() as usize]["label"].clone();
    assert_eq!(Vec::from_iter(results["winners"].as_array().unwrap().iter().map(label)), ["40/s, 2", "200/s, 6"]);
}

const OVERLOADED: &str = r#"Scenario(
    name: "API",
    params: { "load": "40/s", "outage": "1ms", "timeout": "1s" },
    duration: "1min",
    services: { "api": (replicas: 2, cores: 1, endpoints: { "get": [Work("20ms")] }) },
    workloads: {
        "users": (to: "api", rate: Param("load"), arrivals: Deterministic, policies: [Timeout(Param("timeout"))]),
    },
    faults: [(what: Pause, target: (service: "api"), when: At("20s"), lasts: Param("outage"))],
    actions: [(do: Load(workload: "users", to: "100%"), when: At("15s"))],
    expect: [(slo: "users", good: "99%", within: "1s")],
)"#;

#[test]
fn a_sweep_a_test_and_a_comparison_name_the_cause_of_their_incident() {
    let fault = r#"faults: [(what: Pause, target: (service: "api"), when: At("1min"), lasts: "1min")],"#;
    let scratch = Scratch::new("first-screen-incident", "api.ron", &api("", fault));
    scratch.write("loose.ron", &api("", fault).replace("99%", "50%"));
    let sweep = "--param services.api.replicas=2,3 --reps 2 --out";
    for (code, command, file, opening) in [
        (99, format!("sweep api.ron {sweep} a"), "a/report.html", "Failed"),
        (0, format!("sweep loose.ron {sweep} b"), "b/report.html", "Passed, with an incident"),
        (99, "test api.ron --out c".to_owned(), "c/index.html", "Failed"),
        (0, "test loose.ron --out d".to_owned(), "d/index.html", "Passed"),
        (
            0,
            "compare api.ron --set services.api.replicas=3 --reps 2 --out e".to_owned(),
            "e/report.html",
            "Inconclusive: it fails",
        ),
    ] {
        scratch.expect(code, &command);
        let text = answer(&scratch, file);
        assert!(
            text.starts_with(opening) && text.contains("root cause replicas of api are paused"),
            "{command}: {text}"
        );
    }
}

#[test]
fn a_fault_does_not_precede_an_incident_that_began_earlier() {
    let scenario = r#"Scenario(name: "Export", duration: "4min", components: { "jobs": Queue(to: "pdf") },
        services: {
            "api": (replicas: 2, endpoints: { "post": [Use(of: "jobs")] }),
            "pdf": (replicas: 1, workers: 2, endpoints: { "render": [Work("100ms")] }),
        },
        workloads: { "users": (to: "api", rate: "25/s") }, expect: [(slo: "users", good: "99%", within: "1s")],
        faults: [(what: Slow(4.0), target: (service: "pdf"), when: At("1min"))])"#;
    let scratch = Scratch::new("first-screen-late-fault", "export.ron", scenario);
    scratch.expect(99, "run export.ron --out out");
    let text = answer(&scratch, "out/report.html");
    assert!(text.contains("Began before fault Slow pdf") && !text.contains("Preceded by"), "{text}");
    scratch.expect(0, "compare export.ron --set services.api.replicas=4 --reps 2 --out both");
    let text = answer(&scratch, "both/report.html");
    assert!(text.starts_with("Inconclusive: it fails with and without the change In replicas=4, backlog"), "{text}");
}
