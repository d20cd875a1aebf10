//! Tests that every command treats a composed scenario as its flat equivalent, and the files that they save.

use serde_json::Value;

use crate::support::scratch::Scratch;

const SHOP: &str = include_str!("../fixtures/composition/shop.ron");
const FLAT: &str = include_str!("../fixtures/composition/flat.ron");

/// A service that is overloaded in the experiment `peak`.
const WEB: &str = r#"Scenario(
    name: "web", duration: "1min", params: { "load": "30/s" },
    services: { "web": (replicas: 2, workers: 1, endpoints: { "get": [Work(LogNormal(p50: "18ms", p99: "50ms"))] }) },
    workloads: { "users": (to: "web/get", rate: Param("load")) },
    expect: [(slo: "users", good: "99%", within: "500ms")],
    environments: { "small": (), "large": (services: { "*": (replicas: 8) }) },
    experiments: { "calm": (), "peak": (params: { "load": "130/s" }) },
)"#;

fn json(scratch: &Scratch, arguments: &[&str]) -> Value {
    let output = scratch.run(&[arguments, &["--format", "json"]].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"))
}

fn digest(scratch: &Scratch, arguments: &[&str]) -> String {
    json(scratch, &[&["run", "--no-report", "--cap", "1"], arguments].concat())["digest"].as_str().unwrap().to_owned()
}

#[test]
fn each_combination_of_the_shop_has_the_digest_of_its_flat_equivalent() {
    assert!(SHOP.lines().count() <= 120 && SHOP.lines().all(|line| line.len() <= 120));
    let scratch = Scratch::new("composed-shop", "shop.ron", SHOP);
    scratch.write("flat.ron", FLAT);
    let staging = "services.gateway.replicas=1 services.frontend.replicas=1 services.search.replicas=1 \
                   workloads.browsers.rate=10/s";
    let mut digests = std::collections::BTreeSet::new();
    for (environment, sizes) in [("prod", ""), ("staging", staging)] {
        for (experiment, fault) in [
            ("zone", r#"faults=[(what: LoseZone, when: At("1min"), lasts: "2min")]"#),
            ("flush", r#"faults=[(what: Flush("redis"), when: At("1min"))]"#),
            (
                "payment",
                r#"faults=[(what: Slow(20.0), target: (service: "payment"), when: At("1min"), lasts: "2min")]"#,
            ),
        ] {
            let sets = sizes.split_whitespace().chain([fault]).flat_map(|set| ["--set", set]);
            let flat = digest(&scratch, &Vec::from_iter(["flat.ron"].into_iter().chain(sets)));
            assert_eq!(digest(&scratch, &["shop.ron", "--env", environment, "--experiment", experiment]), flat);
            digests.insert(flat);
        }
    }
    assert_eq!(digests.len(), 6);
}

#[test]
fn errors_and_explanations_name_the_file_that_has_the_value() {
    let scratch = Scratch::new("composed-origin", "base/web.ron", WEB);
    scratch.write("top.ron", "Scenario(\n    extends: \"base/web.ron\",\n    seed: 7,\n)");
    let explained = scratch.expect(0, "explain top.ron --env large --set services.web.workers=2");
    for line in ["seed: 7, // top.ron:3", "replicas: 8, // base/web.ron:6", "workers: 2, // --set", "// default"] {
        assert!(explained.contains(line), "{line}\n{explained}");
    }
    scratch.replace("base/web.ron", "replicas: 8", "replica: 8");
    let errors = scratch.expect(3, "check top.ron");
    assert!(errors.contains("base/web.ron:6:") && errors.contains("did you mean `replicas`"), "{errors}");
    scratch.write("base/web.ron", r#"Scenario(extends: "../top.ron")"#);
    assert!(scratch.expect(3, "run top.ron").contains("a cycle"));
}

#[test]
fn a_results_folder_needs_none_of_the_files_that_it_was_composed_of() {
    let scripted = WEB.replace("workers: 1,", r#"workers: 1, autoscaler: Script(min: 2, max: 9, file: "rule.rhai"),"#);
    let scratch = Scratch::new("composed-results", "base/web.ron", &scripted);
    scratch.write("base/rule.rhai", "rate / 10.0");
    scratch.write("top.ron", r#"Scenario(extends: "base/web.ron")"#);
    let first = digest(&scratch, &["top.ron", "--experiment", "peak"]);
    std::fs::remove_dir_all(scratch.0.join("base")).unwrap();
    assert_eq!(digest(&scratch, &["results/top-peak/scenario.ron"]), first);
    // A built-in scenario brings its data files.
    scratch.write("cup.ron", r#"Scenario(extends: "worldcup98", duration: "10s", warm_up: "0s")"#);
    assert_eq!(digest(&scratch, &["cup.ron"]), digest(&scratch, &["results/cup/scenario.ron"]));
}

#[test]
fn a_sweep_varies_parameters_and_environments_and_writes_a_numeric_table() {
    let scratch = Scratch::new("composed-sweep", "web.ron", WEB);
    let options = "--param params.load=30/s,7800/min --param environment=small,large --metric latency_all.p99 --reps 2";
    scratch.expect(0, &format!("sweep web.ron {options} --set workloads.users.policies=[Timeout(\"1s\")]"));
    let table = scratch.read("results/web-sweep/configurations.csv");
    let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split(',').collect()).collect();
    assert_eq!(rows[0][..5], ["point", "load", "environment", "verdict", "latency_all.p99"]);
    let shown = Vec::from_iter(rows[1..].iter().map(|row| (row[1], row[2], row[3], row[4].is_empty())));
    let expected = [
        ("30", "small", "pass", false),
        ("30", "large", "pass", false),
        ("130", "small", "fail", true),
        ("130", "large", "pass", false),
    ];
    assert_eq!(shown, expected);
}

#[test]
#[ignore = "long suite: commands"]
fn saved_results_are_small_files_that_extend_the_original() {
    let scratch = Scratch::new("composed-save", "web.ron", WEB);
    scratch.write("saved/README", "");
    for (command, searched, saved) in [
        ("advise web.ron --env small --experiment peak --runs 60 --set services.web.pod.cpu=1", 0, 0),
        ("capacity web.ron --env small --experiment calm --for 5x --ci-width 20%", 0, 0),
        ("search web.ron --env small --experiment calm --runs 60", 99, 99),
    ] {
        let file = format!("saved/{}.ron", command.split(' ').next().unwrap());
        scratch.expect(searched, &format!("{command} --save {file}"));
        let text = scratch.read(&file);
        assert!(
            text.contains(r#"extends: "../web.ron""#) && !text.contains("endpoints") && text.lines().count() < 25,
            "{text}"
        );
        scratch.expect(saved, &format!("test {file}"));
        assert!(scratch.expect(1, &format!("{command} --save {file}")).contains("already exists"));
    }
}

#[test]
fn a_review_sees_changes_in_extended_files_and_environments() {
    let scratch = Scratch::new("composed-review", "old/web.ron", WEB);
    scratch.write("new/web.ron", &WEB.replace("replicas: 8", "replicas: 1"));
    for side in ["old", "new"] {
        scratch.write(&format!("{side}/top.ron"), r#"Scenario(extends: "web.ron")"#);
    }
    assert!(scratch.expect(1, "review old/top.ron new/top.ron").contains("--env small"));
    scratch.expect(0, "review old/top.ron new/top.ron --env small");
    scratch.expect(4, "review old/top.ron new/top.ron --env large --cap 10");
    scratch.write("new/web.ron", &WEB.replace("130/s", "30/s"));
    assert!(scratch.expect(1, "review old/top.ron new/top.ron --env small").contains("--experiment peak"));
}

#[test]
fn a_file_that_extends_an_import_survives_the_next_import() {
    let compose = include_str!("../../scenarios/imports/compose.yaml");
    let scratch =
        Scratch::new("composed-import", "compose.yaml", "services:\n  web:\n    image: shop\n    ports: [\"80:80\"]\n");
    scratch
        .write("mine.ron", r#"Scenario(extends: "imported.ron", duration: "20s", services: { "*": (workers: 77) })"#);
    let mut counts = Vec::new();
    for _ in 0..2 {
        scratch.expect(0, "import compose.yaml --out imported.ron");
        counts.push(scratch.expect(0, "explain mine.ron").matches("workers: 77, // mine.ron:1").count());
        std::fs::remove_file(scratch.0.join("imported.ron")).unwrap();
        scratch.write("compose.yaml", compose);
    }
    assert!(counts[0] == 1 && counts[1] > 1, "{counts:?}");
}

#[test]
#[ignore = "long suite: reviews"]
fn the_layout_of_a_guess_does_not_change_a_review() {
    let scenario = |workers: u32, sleep: &str| {
        format!(
            r#"Scenario(name: "a \"b", duration: "2min",
                services: {{"web": (replicas: 3, workers: {workers}, endpoints: {{"page": [
                    {sleep}
                ]}})}},
                workloads: {{"users": (to: "web/page", rate: "20/s")}}, expect: [(slo: "users", good: "99%", within: "1s")])"#
        )
    };
    let layouts = [
        r#"Sleep(Uniform(low: "190ms", high: "210ms")), // guess"#,
        "Sleep(Uniform(\nlow: \"190ms\", high: \"210ms\", // guess\n)),",
    ];
    let scratch = Scratch::new("guess-layout", "empty", "");
    for sleep in layouts {
        scratch.write("old.ron", &scenario(16, sleep));
        scratch.write("new.ron", &scenario(5, sleep));
        assert_eq!(json(&scratch, &["review", "old.ron", "new.ron"])["verdict"], "inconclusive", "{sleep}");
    }
}

#[test]
fn percentiles_give_a_distribution_that_has_them() {
    let scratch = Scratch::new("percentiles", "web.ron", WEB);
    let work = |distribution: &str| format!("services.web.endpoints.get=[Sleep({distribution})]");
    for distribution in [r#"LogNormal(p50: "20ms", p99: "200ms")"#, r#"Weibull(p50: "20ms", p99: "200ms")"#] {
        let checks = r#"expect=[(metric: "p50", above: "19.5ms", below: "20.5ms"), (metric: "p99", above: "190ms", below: "210ms")]"#;
        let step = work(distribution);
        let sets = [&step, checks, "services.web.workers=None", "params.load=5000/s"].map(|set| ["--set", set]);
        assert_eq!(
            json(&scratch, &[&["run", "web.ron", "--no-report", "--cap", "1"], sets.as_flattened()].concat())["verdict"],
            "pass"
        );
    }
    assert!(
        scratch.expect(0, &format!("explain web.ron --set {}", work(r#"Exponential(p50:"1s")"#))).contains("1s442695")
    );
    for wrong in [r#"LogNormal(p50:"2s")"#, r#"LogNormal(p50:"2s",p99:"1s")"#, r#"LogNormal(p50:"1s",p99:"2s",cv:1)"#] {
        assert!(scratch.expect(3, &format!("check web.ron --set {}", work(wrong))).contains("percentile"), "{wrong}");
    }
}

#[test]
#[ignore = "long suite: commands"]
fn every_example_of_list_runs() {
    let scratch = Scratch::new("list-examples", "requests.csv", "t_s,requests,cpu_ms\n0,20,5\n30,20,6\n60,20,7\n");
    for choice in gameday_loader::catalog::choices().iter().filter(|choice| choice.name != "metrics") {
        let text = gameday_loader::catalog::examples::scenario(choice).expect(&choice.name);
        assert!(text.contains(&choice.name), "{text}");
        let loaded = gameday_analysis::parse(&gameday_loader::text::Source::new("example", &text), &scratch.0);
        let loaded = loaded.unwrap_or_else(|errors| panic!("{text}{errors}"));
        let run = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default());
        assert!(run.results.events > 0, "{text}");
    }
    assert!(scratch.expect(0, "list Database").contains(r#"Use(of: "data", to: "write")"#));
}
