//! Tests autoscalers, balancers, retry policies and canary analyses that are written as Rhai scripts.

use gameday::{Error, Run, Scenario};

use super::{scratch, web};

/// A Rhai script that reimplements the built-in autoscaler `Threshold(step: Pods(2))` with its other defaults.
const THRESHOLD: &str = "
if first { state.out = -1e9; state.change = -1e9; }
let wish = replicas;
if cpu > above {
    if now - state.out >= 60 { wish += 2; }
} else if cpu < above / 2 && now - state.change >= cooldown {
    wish -= 2;
}
wish = clamp(wish, min, max);
if wish > replicas { state.out = now; }
if wish != replicas { state.change = now; }
wish
";
const SCRIPTED: &str = r#"Script(file: "rule.rhai", min: 2, max: 9, params: {"above": "70%", "cooldown": "30s"})"#;

fn value(run: &Run, name: &str) -> f64 {
    run.metric(name).unwrap().value
}

#[test]
fn a_scripted_threshold_autoscaler_makes_the_same_decisions_as_the_built_in_one() {
    let scratch = scratch();
    scratch.write("rule.rhai", THRESHOLD);
    let run = |autoscaler: &str| web(&scratch).set("services.web.autoscaler", autoscaler).run().unwrap();
    let scripted = run(SCRIPTED);
    let built_in = run(r#"Threshold(min: 2, max: 9, step: Pods(2), cooldown_in: "30s")"#);
    assert_eq!(scripted.snapshot(), built_in.snapshot());
    assert!(value(&scripted, "web.scaled.out") >= 2.0 && value(&scripted, "web.scaled.in") >= 2.0, "{scripted}");
}

#[test]
fn a_sweep_of_a_script_parameter_is_identical_across_threads_and_shards() {
    let scratch = scratch();
    scratch.write("rule.rhai", &THRESHOLD.replace("wish += 2", "wish += floor(1 + 2 * random())"));
    let set = format!("services.web.autoscaler={SCRIPTED}");
    let sweep = |options: &str| {
        let fixed = [
            "sweep",
            "web.ron",
            "--set",
            &set,
            "--param",
            "services.web.autoscaler.params.above=50%,90%",
            "--reps",
            "2",
        ];
        let (code, output) = scratch.code_and_output(&fixed.into_iter().chain(options.split(' ')).collect::<Vec<_>>());
        assert_eq!(code, 0, "{output}");
    };
    ["--threads 1 --out one", "--threads 2 --out two", "--shard 1/2 --out a", "--shard 2/2 --out b"]
        .into_iter()
        .for_each(sweep);
    scratch.expect(0, "merge a b --out merged");
    let before = scratch.read("one/study.json");
    assert!(["two", "merged"].iter().all(|folder| scratch.read(&format!("{folder}/study.json")) == before));
    let points = &serde_json::from_str::<serde_json::Value>(&before).unwrap()["points"];
    assert_ne!(points[0]["digest"], points[1]["digest"]);
    // After the script is edited, the sweep must not reuse its stored runs.
    scratch.write("rule.rhai", &THRESHOLD.replace("wish += 2", "wish += 5"));
    sweep("--out one");
    assert_ne!(scratch.read("one/study.json"), before);
}

#[test]
fn a_results_folder_includes_the_script_and_runs_without_the_original_file() {
    let scratch = scratch();
    scratch.write("rule.rhai", THRESHOLD);
    let set = format!("services.web.autoscaler={SCRIPTED}");
    assert_eq!(scratch.code_and_output(&["run", "web.ron", "--set", &set, "--no-report", "--out", "out"]).0, 0);
    std::fs::remove_file(scratch.0.join("rule.rhai")).unwrap();
    let again = Scenario::load(scratch.0.join("out/scenario.ron")).unwrap().run().unwrap();
    assert!(scratch.read("out/manifest.json").contains(&format!("{:016x}", again.results().digest)));
}

#[test]
fn a_script_that_nests_values_deeply_exits_with_code_3() {
    let scratch = scratch();
    let set = r#"services.web.balancer=Script(file: "rule.rhai")"#;
    for (code, message) in [
        ("loop { state.all = [state]; } sample()", "a variable is nested more than 1000 deep"),
        ("state.before = state; sample()", "`state` is nested more than 100 deep"),
        ("state.all = if first { [] } else { [state.all] }; sample()", "`state` is nested more than 100 deep"),
        // One evaluation would build a value that is 5,000 levels deep, and then copy, compare and print it.
        ("let x = 0; for i in 0..500 { x = [[[[[[[[[[x]]]]]]]]]]; } if x == x { throw `${x}` } 0", "1000 deep"),
    ] {
        scratch.write("rule.rhai", code);
        let (exit, output) = scratch.code_and_output(&["run", "web.ron", "--reps", "1", "--set", set]);
        assert!(exit == 3 && output.contains(message), "{code}: {exit} {output}");
    }
}

#[test]
fn a_script_error_reports_its_line_and_exits_with_code_3() {
    let scratch = scratch();
    let set = r#"services.web.autoscaler=Script(file: "rule.rhai", max: 9)"#;
    for (code, message) in [
        ("let a = 1;\nlet b = ;", "rule.rhai, line 2: "),
        ("\n\nreplica + 1", "line 3: unknown variable `replica` (known: now, replicas,"),
        ("let a = 0;\nloop { a += 1; }\na", "line 2: more than 100000 operations"),
        ("fn f(n) {\n f(n + 1)\n}\nf(0)", "nested more than 16 deep"),
        ("let s = \"x\";\nloop { s += s; }", "line 2: a value has more than 10000"),
        ("if first { state.all = []; }\nfor i in 0..4000 { state.all.push(i); }\n3", "line 2: a value has more than"),
        ("let a = 1;\nstate.missing + a", "line 2: the field `missing` does not exist"),
        ("if now > 40 { throw `at ${now}`; }\n3", "line 1: at 45"),
        ("let a = 1;\n\"many\"\n// The end.", "line 2: the result must be a finite number"),
        ("0.0 / 0.0", "the result must be a finite number"),
        ("2.0 ** 0.5", "use pow(x, y)"),
        ("sleep(1); 3", "unknown function `sleep`"),
        ("let m = #{ total: 1 };\nif now < 0 { total([1]) } else { m.total }", "line 2: unknown function `total`"),
        ("let wanted = ceil(rate / 2);", "line 1: the script has no result"),
        ("if ready > 1 {\n 8 }\n2", "line 2: this value is not used"),
        ("for i in 0..2 { if i > 0 { ready + 1; } } 2", "this value is not used"),
        ("fn decide() { 8 }", "the script has no result"),
        ("fn f() { return 8; } let n = f();", "the script has no result"),
        ("if replicas < 0 { throw 1 } let n = 8;", "the script has no result"),
        ("let n = 4; if replicas > 0 { n = 8; }", "the script has no result"),
        ("let n = 4; for i in 0..2 { n += i; }", "the script has no result"),
        ("if 1 < replicas < 100 { 8 } else { 2 }", "a number is compared with `true` or `false`"),
        ("let hot = ready > 1; if hot == 1 { 8 } else { 2 }", "a number is compared with `true` or `false`"),
        ("if ready == true { 3 } else { 4 }", "a number is compared with `true` or `false`"),
        ("timestamp(); 3", "unknown function `timestamp`"),
        ("if now > 1e9 {\n celi(rate) } else { 3 }", "line 2: unknown function `celi`"),
        ("fn f(all) {\n all.lenght() }\n3", "line 2: unknown function `lenght`"),
        ("if now < 0 { max(1, 2, 3) } else { 3 }", "the function `max` takes 2 arguments, found 3"),
        ("fn f(n) { n }\nif now < 0 { f() } else { 3 }", "line 2: the function `f` takes 1 argument, found 0"),
        ("if now < 0 { [1].len(2) } else { 3 }", "the function `len` takes 0 arguments, found 1"),
        ("import \"other\" as other; 3", "line 1: "),
        ("if now < 0 { in_flight(1) } else { 4 }", "only the script of a balancer"),
    ] {
        scratch.write("rule.rhai", code);
        let (exit, output) = scratch.code_and_output(&["run", "web.ron", "--set", set]);
        assert!(exit == 3 && output.contains(message) && !output.contains("panicked"), "{code}: {exit} {output}");
    }
    scratch.write("rule.rhai", "\nloop {}");
    for command in [
        "sweep web.ron --param services.web.workers=3,4",
        "capacity web.ron",
        "search web.ron --runs 2",
        "advise web.ron",
    ] {
        let (exit, output) = scratch.code_and_output(&command.split(' ').chain(["--set", set]).collect::<Vec<_>>());
        assert!(exit == 3 && output.contains("rule.rhai, line 2"), "{command}: {exit} {output}");
    }
    let error = web(&scratch).set("services.web.autoscaler", set.split_once('=').unwrap().1).run().unwrap_err();
    assert!(matches!(error, Error::Script(_)), "{error}");
}

#[test]
fn a_fault_or_queue_script_that_fails_gives_its_line() {
    let scratch = scratch();
    let fault = r#"faults=[(what: Slow(2.0), target: (count: 1), when: Script(file: "rule.rhai"))]"#;
    let order = r#"services.web=(workers: 1, discipline: Script(file: "rule.rhai"), endpoints: {"get": [Work("1s")]})"#;
    for (settings, code, message) in [
        (&[fault, order][..], "if now >= 0 { throw 42 } 0", "42"),
        (&[fault, order], "loop {}", "endless loop"),
        (&[fault, order], "let all = [1]; loop { all += all; }", "elements"),
        (&[fault, order], "-1", "the result must be"),
        (&[order], "age(count); 0", "there is no request"),
        (&[fault], "strength(3)", "must be from 1 to 2"),
        (&[fault], r#"inject("other")"#, "no fault named"),
        (&[fault], "loop { inject(); }", "the limit of 1000"),
    ] {
        scratch.write("rule.rhai", &format!("\n{code}"));
        for setting in settings {
            let (exit, output) = scratch.code_and_output(&["run", "web.ron", "--set", setting]);
            assert!(exit == 3 && output.contains("rule.rhai, line 2") && output.contains(message), "{code}: {output}");
        }
    }
}

#[test]
fn script_validation_accepts_every_function_call_syntax() {
    let scratch = scratch();
    let code = r#"
        fn twice(n) { 2 * n }
        fn plus(n) { this + n }
        let rules = #{ half: |n| n / 2 };
        rules["next"] = |n| n + 1;
        let all = [3, 1, 2].map(|n| twice(n)).filter(|n| n in [2, 4]);
        let named = Fn("twice").call(1.plus(0));
        for n in 0..2 { all.push(n); }
        if type_of(named) == "i64" && !all.is_empty() { rules.next(rules.half(max(all.len(), 1))) } else { 1 }
    "#;
    scratch.write("rule.rhai", code);
    let run = web(&scratch).set("services.web.autoscaler", r#"Script(file: "rule.rhai", max: 9)"#).run().unwrap();
    assert_eq!(run.results().metric("service", "web", "replicas.desired.end").unwrap().value, 3.0);
}

#[test]
fn unused_conflicting_or_unresolvable_script_settings_are_rejected() {
    let scratch = scratch();
    for (settings, message) in [
        (r#"code: "3", params: {"unused": 1}"#, "does not use `unused`"),
        (r#"code: "cpu", params: {"cpu": 1}"#, "`cpu` is already a variable"),
        (r#"code: "3", file: "web.ron""#, "set either `code` or `file`"),
        (r#"file: "missing.rhai""#, "missing.rhai"),
        (r#"code: "other", signals: {"other": Rate("nope")}"#, "nope"),
    ] {
        let error =
            web(&scratch).set("services.web.autoscaler", format!("Script(max: 9, {settings})")).run().unwrap_err();
        assert!(matches!(error, Error::Invalid(_)) && error.to_string().contains(message), "{error}");
    }
}

#[test]
fn a_scripted_balancer_sees_the_calls_in_flight() {
    let scratch = scratch();
    let busy = web(&scratch).set("services.web.workers", 1).set("workloads.users.rate", "240/s");
    let mean =
        |balancer: &str| value(&busy.clone().set("services.web.balancer", balancer).run().unwrap(), "latency.mean");
    let scripted =
        mean(r#"Script(code: "let a = sample(); let b = sample(a); if in_flight(b) < in_flight(a) { b } else { a }")"#);
    let built_in = mean("PowerOfChoices");
    let random = mean("Random");
    assert!((scripted / built_in - 1.0).abs() < 0.1 && scripted < 0.7 * random, "{scripted} {built_in} {random}");
    let error = busy.set("services.web.balancer", r#"Script(code: "7")"#).run().unwrap_err();
    assert!(error.to_string().contains("must be a replica from sample() or candidates(), found 7"), "{error}");
}

#[test]
fn a_scripted_retry_policy_makes_the_same_calls_as_the_built_in_one() {
    let scratch = scratch();
    let failing = web(&scratch).set("duration", "1min").set("services.web.error_rate", "30%");
    let run = |policy: &str| failing.clone().set("workloads.users.policies", format!("[{policy}]")).run().unwrap();
    let scripted =
        run(r#"RetryScript(code: "if attempt < 3 && status == 500 { 0.125 * pow(2, attempt - 1) } else { false }")"#);
    let built_in = run(r#"Retry(attempts: 3, first: "125ms", jitter: None)"#);
    let metrics = |run: &Run| ["error_rate", "web.attempts", "p99"].map(|name| value(run, name));
    assert_eq!(metrics(&scripted), metrics(&built_in));
    assert!((2.0..3.5).contains(&value(&scripted, "error_rate")), "0.3 cubed is 2.7%: {scripted}");
}

#[test]
fn a_canary_analysis_script_keeps_state_between_checks_and_triggers_a_rollback() {
    let scratch = scratch();
    let code =
        "if first { state.bad = 0; } if canary.error_rate > stable.error_rate + 0.05 { state.bad += 1; } state.bad < 3";
    let rolls_back = |error_rate: &str, count: u32| {
        let analysis = format!(r#"Analysis(checks: [Script(code: "{code}")], interval: "10s", count: {count})"#);
        let release =
            format!(r#"[(service: "web", when: At("30s"), version: (name: "v2", error_rate: "{error_rate}"))]"#);
        let scenario = web(&scratch).set("services.web.rollout", format!("Canary(steps: [SetWeight(30), {analysis}])"));
        scenario.set("releases", release).run().unwrap().to_string().contains("rolled back")
    };
    assert_eq!([rolls_back("0%", 4), rolls_back("20%", 2), rolls_back("20%", 4)], [false, false, true]);
}

#[test]
fn a_canary_analysis_script_handles_infinite_latency_and_fractional_division() {
    let scratch = scratch();
    let rolls_back = |code: &str, error_rate: &str| {
        let analysis = format!(r#"Analysis(checks: [Script(code: "{code}")], interval: "10s")"#);
        let release =
            format!(r#"[(service: "web", when: At("30s"), version: (name: "v2", error_rate: "{error_rate}"))]"#);
        let scenario = web(&scratch).set("services.web.rollout", format!("Canary(steps: [SetWeight(30), {analysis}])"));
        scenario.set("releases", release).run().unwrap().to_string().contains("rolled back")
    };
    for (code, error_rate) in [
        ("!(canary.p99 > 50)", "100%"),
        ("!(canary.error_rate / stable.error_rate > 2.0)", "20%"),
        ("canary.errors / canary.requests < 0.1", "20%"),
    ] {
        assert!(rolls_back(code, error_rate) && !rolls_back(code, "0%"), "{code}");
    }
}

#[test]
fn a_balancer_script_can_use_infinity_as_its_initial_minimum() {
    let scratch = scratch();
    let run = |start: &str| {
        let code = format!(
            "let least = {start}; let best = sample(); \
             for id in candidates() {{ if in_flight(id) < least {{ least = in_flight(id); best = id; }} }} best"
        );
        web(&scratch).set("services.web.balancer", format!("Script(code: {code:?})")).run().unwrap().snapshot()
    };
    assert_eq!(run("1.0 / 0.0"), run("1e9"));
}

#[test]
fn built_in_scripted_autoscaler_meets_an_slo_that_the_hpa_misses() {
    let scenario = Scenario::load("scripted-autoscaler").unwrap();
    assert!(scenario.run().unwrap().passed());
    for (path, value) in [("", r#"Hpa(min: 7, max: 60, cpu: "70%")"#), (".params.lead", "0s")] {
        let run = scenario.clone().set(&format!("services.shop.autoscaler{path}"), value).run().unwrap();
        assert!(!run.passed(), "{run}");
    }
}

#[test]
fn script_mistakes_are_rejected_even_if_they_are_valid_rhai() {
    let scratch = scratch();
    let autoscaler = |code: &str| {
        let set = format!("Script(max: 9, code: {code:?})");
        web(&scratch)
            .set("duration", "40s")
            .set("services.web.autoscaler", set)
            .run()
            .map_err(|error| error.to_string())
    };
    for (code, expected) in [
        (r#"if cpu > "70%" { 9 } else { 1 }"#, "compared with the string"),
        (r#"if "3" == replicas { 9 } else { 1 }"#, "compared with the string"),
        ("let limit; if cpu > limit { 9 } else { 1 }", "compared with `()`"),
        ("let limit = if first { 0.7 }; if limit <= cpu { 9 } else { 1 }", "compared with `()`"),
        ("fn limit() { let x = 1; } if ready > limit() { 9 } else { 1 }", "compared with `()`"),
        ("if [].pop() < 3 { 9 } else { 1 }", "compared with `()`"),
        ("if cpu > 0.7 { replicas = replicas + 1; }", "read-only"),
        ("fn by(x, y) { typo(x) } let a = [2, 1]; a.sort(by); a[0]", "typo"),
        (r#"let f = Fn("f"); f.curry(f); 1"#, "curry"),
    ] {
        let error = autoscaler(code).map(|_| ()).unwrap_err();
        assert!(error.contains(expected) && error.contains("line 1"), "{code}: {error}");
    }
    let by_parameter = r#"Script(max: 9, params: { "limit": "70 percent" }, code: "if cpu > limit { 9 } else { 1 }")"#;
    let error = web(&scratch).set("services.web.autoscaler", by_parameter).run().unwrap_err().to_string();
    assert!(error.contains("compared with the string"), "{error}");
    let sorted = autoscaler(r#"let a = [4, 7, 1, 5]; a.sort(|x, y| y - x); if "a" < "b" && 1 < 1.5 { a[1] }"#).unwrap();
    assert_eq!(sorted.metric("web.replicas.desired.end").unwrap().value, 5.0);
    for code in ["if ready >= 0 { return 6; } let n = 1;", "fn weight(n) { n } for n in 6..9 { break weight(n); }"] {
        assert_eq!(autoscaler(code).unwrap().metric("web.replicas.desired.end").unwrap().value, 6.0, "{code}");
    }
    for test in ["0 < in_flight(a) < 9", "is_local(a) == 1", "[].pop() > a"] {
        let balancer = format!(r#"Script(code: "let a = sample(); if {test} {{ a }} else {{ sample() }}")"#);
        let error = web(&scratch).set("services.web.balancer", balancer).run().unwrap_err().to_string();
        assert!(error.contains("a number is compared with"), "{test}: {error}");
    }
    let tested = autoscaler("let last = [].pop(); if last == () && ready != () { 6 } else { 1 }").unwrap();
    assert_eq!(tested.metric("web.replicas.desired.end").unwrap().value, 6.0);
    for code in [
        "if outcome == X { 0 }",
        r#"if outcome in ["timeout", X] { 0 }"#,
        "switch outcome { X => 0 }",
        "if [X].contains(outcome) { 0 }",
    ] {
        let run = |name: &str| {
            let policies = format!("[RetryScript(code: {:?})]", code.replace('X', &format!("{name:?}")));
            web(&scratch).set("workloads.users.policies", policies).run()
        };
        assert!(run("eror").unwrap_err().to_string().contains("unknown outcome") && run("error").is_ok(), "{code}");
    }
}
