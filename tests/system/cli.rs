//! Tests the command line's exit codes, output streams, suggested commands and written files.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use crate::support::scratch::Scratch;

/// Creates a temporary folder with `hello.ron`, the default scenario of `gameday new`.
fn with_hello(test: &str) -> Scratch {
    let scratch = Scratch::new(&format!("cli-{test}"), "notes.txt", "");
    assert_eq!(scratch.code(&["new", "--out", "hello.ron"]), 0);
    scratch
}

fn text(bytes: &[u8]) -> &str {
    std::str::from_utf8(bytes).unwrap()
}

#[test]
fn exit_codes_distinguish_kinds_of_failure() {
    let scratch = with_hello("exit_codes");
    assert_eq!(scratch.code(&["run", "hello.ron", "--duration", "2min"]), 0);
    assert_eq!(scratch.code(&["check", "hello.ron"]), 0);
    assert_eq!(scratch.code(&["frobnicate"]), 2);
    assert_eq!(scratch.code(&["run", "hello.ron", "--duration", "5"]), 2);
    assert_eq!(scratch.code(&["run", "hello.ron", "--reps", "0"]), 2);
    assert_eq!(scratch.code(&["run", "missing.ron"]), 3);
    assert_eq!(scratch.code(&["run", "hello.ron", "--set", "services.shop.replica=3"]), 3);
    assert_eq!(scratch.code(&["check", "hello.ron", "missing.ron"]), 3);
    assert_eq!(scratch.code(&["new", "helo"]), 1);
    let (code, message) = scratch.code_and_output(&["new", "--out", "hello.ron"]);
    assert!(code == 1 && message.contains("hello.ron already exists"), "{message}");
}

#[test]
fn results_go_to_stdout_and_messages_to_stderr() {
    let scratch = with_hello("separate_ways");
    let output = scratch.run(&["run", "hello.ron", "--format", "json", "--seed", "7", "--duration", "2min"]);
    let object: serde_json::Value = serde_json::from_slice(&output.stdout).expect("one object and nothing else");
    assert_eq!(object["seed"], 7);
    assert_eq!(object["simulated_seconds"], 120.0);
    assert_eq!(object["digest"].as_str().unwrap().len(), 16);
    for metric in ["requests", "ok", "p50_ms", "p95_ms", "p99_ms", "p999_ms", "utilisation"] {
        assert!(object["services"]["shop"][metric].is_number(), "{metric} in {object:#}");
    }
    assert!(object["services"]["shop"]["failed"].is_object());
    assert!(text(&output.stderr).ends_with("Report  results/hello/report.html\n"));
    assert!(scratch.run(&["run", "hello.ron", "--quiet", "--duration", "2min"]).stderr.is_empty());

    let broken = scratch.run(&["run", "hello.ron", "--set", "durations=5s", "--color", "always"]);
    assert!(broken.stdout.is_empty());
    assert!(text(&broken.stderr).contains("did you mean `duration`?"));
    assert!(text(&broken.stderr).contains("\u{1b}["));
    assert!(!text(&scratch.run(&["run", "nope.ron"]).stderr).contains("\u{1b}["), "no colours without a terminal");

    let check = scratch.run(&["check", "hello.ron", "nope.ron", "--format", "json"]);
    let checked: serde_json::Value = serde_json::from_slice(&check.stdout).unwrap();
    assert_eq!((&checked[0]["ok"], &checked[1]["ok"]), (&true.into(), &false.into()));
    assert_eq!(checked[1]["diagnostics"][0]["code"], "E012");
}

#[test]
fn the_same_scenario_and_seed_write_identical_result_files() {
    let scratch = with_hello("same_folder");
    let run = |threads, out| {
        let arguments = ["run", "hello.ron", "--duration", "3min", "--reps", "3", "--threads", threads, "--out", out];
        assert_eq!(scratch.code(&[&arguments[..], &["--allow-inconclusive"]].concat()), 0);
        scratch.files(out)
    };
    let single_threaded = run("1", "one");
    assert_eq!(single_threaded, run("2", "two"));
    assert_eq!(single_threaded, run("2", "one"), "earlier results make way");
    assert!(!scratch.0.join("one.partial").exists());

    // The resolved scenario gives the same results. Only the command shown in the report differs, and with it the
    // report's checksum in the manifest.
    fs::copy(scratch.0.join("one/scenario.ron"), scratch.0.join("again.ron")).unwrap();
    assert_eq!(scratch.code(&["run", "again.ron", "--cap", "3", "--allow-inconclusive", "--out", "again"]), 0);
    let without_page = |mut files: Vec<(PathBuf, Vec<u8>)>| {
        files.retain(|(name, _)| name != Path::new("report.html") && name != Path::new("manifest.json"));
        files
    };
    assert_eq!(without_page(single_threaded), without_page(scratch.files("again")));
}

#[test]
fn a_folder_with_unrelated_files_is_not_overwritten() {
    let scratch = with_hello("left_alone");
    fs::create_dir(scratch.0.join("thesis")).unwrap();
    fs::write(scratch.0.join("thesis/chapter.txt"), "years of work").unwrap();
    let output = scratch.run(&["run", "hello.ron", "--out", "thesis"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("thesis contains other files"), "{}", text(&output.stderr));
    assert_eq!(scratch.code(&["run", "hello.ron", "--out", "hello.ron"]), 1);
    assert_eq!(fs::read(scratch.0.join("thesis/chapter.txt")).unwrap(), b"years of work");
}

#[test]
fn a_broken_pipe_is_not_an_error() {
    let scratch = with_hello("reader_gone");
    for arguments in [["list"].as_slice(), &["new"], &["completions", "bash"], &["explain", "hello.ron"]] {
        // The reading end is closed before the program writes its first byte.
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let output = scratch.command(arguments).stdout(writer).stderr(Stdio::piped()).output().unwrap();
        assert_eq!((output.status.code(), text(&output.stderr)), (Some(0), ""), "{arguments:?}");
    }
}

#[test]
#[ignore = "long suite: commands"]
fn every_template_runs() {
    let scratch = with_hello("templates");
    let list = scratch.run(&["new", "--list"]);
    let names: Vec<&str> = text(&list.stdout).lines().filter_map(|line| line.split_whitespace().next()).collect();
    assert!(names.len() >= 2);
    for name in names {
        let file = format!("{name}-template.ron");
        assert_eq!(scratch.code(&["new", name, "--out", &file]), 0);
        // The faults of `rates` are meant for an estimate, and do not fire in a run.
        let expected = if name == "rates" { 99 } else { 0 };
        assert_eq!(scratch.code(&["run", &file]), expected, "{name}");
    }
}

/// The summary of a run of a template.
fn run_template(scratch: &Scratch, template: &str) -> serde_json::Value {
    let file = format!("{template}.ron");
    assert_eq!(scratch.code(&["new", template, "--out", &file]), 0);
    let output = scratch.run(&["run", &file, "--format", "json"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    serde_json::from_slice(&output.stdout).expect("an object")
}

#[test]
fn the_release_template_rolls_back_a_bad_version() {
    let scratch = with_hello("release_template");
    run_template(&scratch, "release");
    let releases = fs::read_to_string(scratch.0.join("results/release/releases.csv")).unwrap();
    let last = releases.lines().last().unwrap();
    assert!(last.contains(",rolled_back,0,") && last.ends_with(",error_rate"), "{releases}");
    assert!(!releases.contains(",paused,20,"), "found out at 5 %: {releases}");
}

#[test]
fn the_chaos_template_detects_and_recovers_from_a_lost_zone() {
    let scratch = with_hello("chaos_template");
    let summary = run_template(&scratch, "chaos");
    let failed = summary["services"]["shop"]["failed"].as_object().expect("failures by what they were");
    assert!(failed.values().all(|count| count == 0), "retries hide it: {summary:#}");
    let faults = fs::read_to_string(scratch.0.join("results/chaos/faults.csv")).unwrap();
    let injections: Vec<Vec<&str>> = faults.lines().skip(1).map(|line| line.split(',').collect()).collect();
    let [zone, stock] = &injections[..] else { panic!("{faults}") };
    // Check each fault's start, end and number of targets. The zone loss hits four of twelve nodes, and the second
    // fault hits three replicas.
    assert_eq!((&zone[2..5], &stock[2..5]), (&["120", "240", "4"][..], &["360", "420", "3"][..]));
    let seconds = |cell: &str| cell.parse::<f64>().unwrap_or(f64::INFINITY);
    assert!(seconds(zone[6]) < 10.0 && seconds(zone[7]) < 30.0, "noticed, and over before its end: {faults}");
    assert_eq!((stock[6], stock[7]), ("", ""), "the fault is not detected: {faults}");
}

#[test]
fn check_applies_overrides() {
    let scratch = with_hello("check_set");
    assert_eq!(scratch.code(&["check", "hello.ron", "--set", "services.shop.replicas=3"]), 0);
    let output = scratch.run(&["check", "hello.ron", "--set", "services.shop.replicas=0"]);
    assert_eq!(output.status.code(), Some(3));
    assert!(text(&output.stderr).contains("`replicas` must be at least 1"), "{}", text(&output.stderr));
    let study = r#"Study(name: "n", scenario: "hello.ron", factors: { "services.shop.workers": [1, 2] })"#;
    fs::write(scratch.0.join("study.ron"), study).unwrap();
    assert_eq!(scratch.code(&["check", "study.ron", "--set", "workloads.customers.rate=5/s"]), 0);
    assert_eq!(scratch.code(&["check", "study.ron", "--set", "workloads.customers.rates=5/s"]), 3);
}

#[test]
fn check_warns_of_an_overloaded_service() {
    let scratch = with_hello("overload");
    let arguments = ["check", "hello.ron", "--set", "workloads.customers.rate=50000/s"];
    let (code, message) = scratch.code_and_output(&arguments);
    assert!(
        code == 0 && message.contains("hello.ron: ok, 1 warning") && message.contains("load 50000 req/s"),
        "{message}"
    );
    let output = scratch.run(&[&arguments[..], &["--format", "json"]].concat());
    let checked: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((&checked[0]["ok"], &checked[0]["diagnostics"][0]["severity"]), (&true.into(), &"warning".into()));
}

#[test]
fn list_describes_scenario_settings() {
    let scratch = with_hello("list");
    let (code, message) = scratch.code_and_output(&["list", "PowerOfChoices"]);
    assert!(code == 0 && message.contains("choices: 2 ") && message.contains("balancer: PowerOfChoices,"), "{message}");
    let (code, message) = scratch.code_and_output(&["list", "Hap"]);
    assert!(code == 1 && message.contains("did you mean `Hpa`?"), "{message}");
    let all: serde_json::Value = serde_json::from_slice(&scratch.run(&["list", "--format", "json"]).stdout).unwrap();
    assert!(all["schema"]["properties"]["services"].is_object() && all["strategies"][0]["settings"].is_array());
}

#[test]
fn a_missing_browser_is_reported_without_failing_the_run() {
    let scratch = with_hello("open");
    let run = ["run", "hello.ron", "--duration", "2min", "--open"];
    let output = scratch.command(&run).env("PATH", "").output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    let message = text(&output.stderr);
    assert!(message.contains("cannot open results/hello/report.html: cannot start"), "{message}");
}

#[test]
fn a_missing_build_feature_is_named_in_the_error() {
    let scratch = with_hello("parquet");
    let arguments = ["run", "hello.ron", "--duration", "2min", "--allow-inconclusive", "--export", "parquet"];
    let (code, message) = scratch.code_and_output(&arguments);
    assert_eq!(code == 0, cfg!(feature = "parquet"), "{message}");
    assert!(code == 0 || message.contains("--features parquet"), "{message}");
}

#[test]
fn a_run_over_the_size_limit_ends_with_a_message() {
    let scratch = with_hello("too_much");
    let retry = r#"Retry(attempts: 1000, first: "0s")"#;
    let policies = format!("workloads.customers.policies=[{retry}, {retry}, {retry}]");
    let output = scratch.run(&["run", "hello.ron", "--set", "services.shop.down=true", "--set", &policies]);
    assert_eq!(output.status.code(), Some(1), "{}", text(&output.stderr));
    assert!(text(&output.stderr).contains("exceeded its size limit"), "{}", text(&output.stderr));
    assert!(scratch.0.join("results/hello/summary.json").exists());
    assert_eq!(scratch.code(&["run", "hello.ron", "--threads", "1000000"]), 2);
}

#[test]
fn explain_shows_default_values() {
    let scratch = with_hello("explain");
    let output = scratch.run(&["explain", "hello.ron", "--set", "workloads.customers.rate=5/s"]);
    let explained = text(&output.stdout);
    assert!(explained.contains("rate: Constant(\"5/s\"),\n"), "{explained}");
    assert!(explained.contains("seed: 1, // default\n"), "{explained}");
    fs::write(scratch.0.join("explained.ron"), explained).unwrap();
    assert_eq!(scratch.code(&["check", "explained.ron"]), 0);
}

#[test]
fn durability_of_replicas_and_backups_matches_theory() {
    let scratch = Scratch::new("cli-durability", "notes.txt", "");
    let human = |arguments: &str| {
        let arguments: Vec<&str> = ["durability"].into_iter().chain(arguments.split(' ')).collect();
        let output = scratch.run(&arguments);
        assert!(output.status.success(), "{}", text(&output.stderr));
        text(&output.stdout).to_owned()
    };
    let two = human("--copies 2 --failures 5%/year --repair 12h");
    assert!(two.contains("annual loss probability  1 in 150 thousand (5 nines)"), "{two}");
    assert!(two.contains("unavailability           less than 1s per year"), "{two}");
    let many = human("--failures 2%/year --repair 1h");
    assert!(many.contains("less than 1 in 1 billion") && many.contains("fail independently"), "{many}");
    let backups = human("--backup-every 6h --backup-takes 30min --format json");
    let backups: serde_json::Value = serde_json::from_str(&backups).expect("one object");
    assert_eq!(backups["lost_seconds_worst"], 6.5 * 3600.0);

    // With failure rate f and repair time r, three copies lose data at a rate of 3 f^3 r^2, which is 3.1e-13 per year.
    let eleven = "durability --failures 2%/year --repair 1h --nines 11";
    let met = scratch.expect(0, eleven);
    assert!(met.contains("1 in 3.2 trillion (12 nines)") && met.contains("met if failures are independent"), "{met}");
    assert!(scratch.expect(0, &format!("{eleven} --correlated 1e-12/year")).contains("(11 nines)"));
    assert!(scratch.expect(99, &format!("{eleven} --copies 2")).contains("missed"));
    assert!(scratch.expect(99, &format!("{eleven} --correlated 0.0001%/year")).contains("1 in 1 million"));

    assert_eq!(scratch.code(&["durability", "--copies", "3"]), 2);
    assert_eq!(scratch.code(&["durability", "--failures", "2", "--repair", "1h"]), 2);
    assert_eq!(scratch.code(&["durability", "--needed", "4", "--failures", "2%/year", "--repair", "1h"]), 2);
}

#[test]
fn imported_manifests_produce_a_scenario_that_runs() {
    let scratch =
        Scratch::new("cli-import", "broken.yaml", "kind: Deployment\napiVersion: apps/v1\nspec:\n  replicas: three\n");
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/imports");
    let sample = |name: &str| samples.join(name).to_str().unwrap().to_owned();
    let (code, message) = scratch.code_and_output(&["import", &sample("k8s"), "--out", "shop.ron"]);
    let text = fs::read_to_string(scratch.0.join("shop.ron")).unwrap();
    let marked = text.lines().filter(|line| line.ends_with("// guess")).count();
    assert!(code == 0 && marked >= 7 && message.contains(&format!("{marked} lines have placeholders")), "{message}");
    assert!(text.contains("// Not autoscaled: the autoscaler shop has the same name but targets stock."), "{text}");
    assert_eq!(scratch.code(&["import", &sample("k8s"), "--out", "shop.ron"]), 1, "it is there already");

    let (code, message) = scratch.code_and_output(&["check", "shop.ron"]);
    assert!(code == 0 && message.contains(&format!("{marked} inputs are placeholders")), "{message}");
    let run = scratch.run(&[
        "run",
        "shop.ron",
        "--reps",
        "1",
        "--duration",
        "1min",
        "--set",
        "workloads.customers.rate=50/s",
    ]);
    let summary = self::text(&run.stdout).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(summary.contains(&format!("{} inputs are placeholders", marked - 1)), "{summary}");
    let guesses = fs::read_to_string(scratch.0.join("results/shop/guesses.csv")).unwrap();
    assert_eq!(guesses.lines().count(), marked, "{guesses}");

    let compose = scratch.run(&["import", &sample("compose.yaml"), &sample("nginx.conf")]);
    fs::write(scratch.0.join("compose.ron"), compose.stdout).unwrap();
    assert_eq!(scratch.code(&["run", "compose.ron", "--duration", "10s"]), 0);

    let exported = ["run", "shop.ron", "--duration", "1min", "--export", "access-log,trace", "--out", "seen"];
    assert_eq!(scratch.code(&[&exported[..], &["--allow-inconclusive"]].concat()), 0);
    let files = ["import", "seen/access.jsonl", "seen/trace.json", "--into", "shop.ron", "--out", "measured.ron"];
    let (code, message) = scratch.code_and_output(&files);
    assert!(
        code == 0 && message.contains("The simulation matches") && message.contains("Next    gameday run measured.ron"),
        "{message}"
    );
    assert_eq!(scratch.code(&["check", "measured.ron"]), 0);

    let (code, message) = scratch.code_and_output(&["import", "broken.yaml"]);
    assert!(code == 1 && message.contains("broken.yaml:4: expected a whole number, found other text"), "{message}");
}

#[test]
fn a_built_in_outage_is_found_by_name_unless_a_local_file_has_that_name() {
    let scratch = with_hello("outage_names");
    assert!(scratch.code_and_output(&["list"]).1.contains("\n  slack-2021  "));
    assert!(scratch.code_and_output(&["explain", "slack-2021"]).1.contains("4 January 2021"));
    assert!(scratch.code_and_output(&["run", "slak-2021"]).1.contains("did you mean slack-2021?"));
    scratch.write(
        "my/study.ron",
        r#"Study(name: "x", scenario: "slack-2021", factors: { "services.web.queue": [1, 2] })"#,
    );
    assert_eq!(scratch.code(&["check", "my/study.ron"]), 0);
    assert_eq!(scratch.code(&["new", "--out", "slack-2021"]), 0);
    let (code, message) = scratch.code_and_output(&["explain", "slack-2021"]);
    assert!(code == 0 && !message.contains("4 January 2021"), "{message}");
}

#[test]
fn a_built_in_outage_exercise_can_be_solved_with_overrides_or_an_edited_scenario_file() {
    let scratch = with_hello("task");
    let judged = |arguments: &[&str]| scratch.code(&[&["run", "--task"], arguments].concat());
    assert_eq!(judged(&["kinesis-2020"]), 99);
    assert_eq!(judged(&["kinesis-2020", "--set", "components.fleet.threads=50"]), 0);
    assert_eq!(judged(&["kinesis-2020", "--seed", "7"]), 2);
    assert_eq!(judged(&["hello.ron"]), 3);
    let (_, copy) = scratch.code_and_output(&["new", "kinesis-2020"]);
    scratch.write("mended.ron", &copy.replace("threads: 42", "threads: 50"));
    scratch.write("easier.ron", &copy.replace("to: 44", "to: 43"));
    assert_eq!((judged(&["mended.ron"]), judged(&["easier.ron"])), (0, 3));
}

/// The commands that `output` suggests on standard error.
fn suggestions(output: &Output) -> Vec<&str> {
    text(&output.stderr).lines().filter_map(|line| line.strip_prefix("Next    ")).collect()
}

/// Runs a command line that starts with `gameday` in a shell, as if it had been pasted.
fn paste(scratch: &Scratch, line: &str) -> Output {
    let script = format!("gameday() {{ \"$GAMEDAY\" \"$@\"; }}; {line}");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).env("GAMEDAY", env!("CARGO_BIN_EXE_gameday"));
    shell.current_dir(&scratch.0).stdin(Stdio::null()).output().unwrap()
}

/// A healthy service with a capacity of 100 req/s.
const HEALTHY: &str = r#"Scenario(
    name: "healthy", duration: "10min",
    services: { "web": (workers: 1, queue: 10, endpoints: { "page": [Work(Exponential(mean: "10ms"))] }) },
    workloads: { "users": (to: "web/page", rate: "10/s") },
)"#;

#[test]
fn suggested_commands_repeat_the_overrides() {
    let scratch = Scratch::new("cli-next", "it's here.ron", HEALTHY);
    scratch.write("my rules.yaml", "groups:\n- name: web\n  rules:\n  - alert: Down\n    expr: up == 0\n");
    let spike = r#"workloads.users.rate=Steps([("0s", "10/s"), ("20s", "300/s"), ("40s", "10/s")])"#;
    let overrides = ["--set", spike, "--seed", "7", "--reps", "2", "--duration", "1min", "--rules", "my rules.yaml"];
    let run = scratch.run(&[&["run", "it's here.ron", "--out", "first"], &overrides[..]].concat());
    assert!(text(&run.stderr).contains("Report  first/report.html\nNext    gameday advise "), "{}", text(&run.stderr));
    assert!(text(&run.stdout).lines().last().unwrap().starts_with("Digest  "), "{}", text(&run.stdout));
    let [advise] = suggestions(&run)[..] else { panic!("{}", text(&run.stderr)) };

    // Running with the options of the suggested command must reproduce exactly the scenario that was run.
    let again = paste(&scratch, &format!("{} --cap 2 --out second", advise.replacen("advise", "run", 1)));
    assert!(again.status.success(), "{advise}: {}", text(&again.stderr));
    for file in ["scenario.ron", "summary.json"] {
        assert_eq!(scratch.read(&format!("first/{file}")), scratch.read(&format!("second/{file}")), "{advise}");
    }

    // Check that the suggested `advise` command finds the problem. Without the overrides, it would analyse a healthy
    // system.
    let advice = paste(&scratch, &format!("{advise} --runs 40 --format json"));
    let data: serde_json::Value =
        serde_json::from_slice(&advice.stdout).unwrap_or_else(|_| panic!("{}", text(&advice.stderr)));
    assert_eq!(data["is_well"], false, "{data:#}");

    // The command that `advise` suggests adds the best change to the same overrides.
    let [fixed] = suggestions(&advice)[..] else { panic!("{}", text(&advice.stderr)) };
    let best = data["cures"][0]["set"][0].as_str().unwrap();
    assert!(fixed.starts_with(&advise.replacen("advise", "run", 1)) && fixed.contains(best), "{fixed}");
    assert!(paste(&scratch, fixed).status.success(), "{fixed}");
}

#[test]
fn a_search_suggests_commands_that_keep_its_overrides() {
    let scratch = Scratch::new("cli-next-search", "web.ron", HEALTHY);
    let search = ["search", "web.ron", "--set", "duration=1min", "--seed", "7", "--runs", "40"];
    let found = scratch.run(&[&search[..], &["--expect", "latency.p99 < 200ms", "--out", "my findings"]].concat());
    let [run, advise] = suggestions(&found)[..] else { panic!("{}{}", text(&found.stdout), text(&found.stderr)) };
    assert_eq!(advise, "gameday advise 'my findings/finding-1.ron'");
    let repeated = paste(&scratch, &format!("{run} --format json"));
    let summary: serde_json::Value =
        serde_json::from_slice(&repeated.stdout).unwrap_or_else(|_| panic!("{}", text(&repeated.stderr)));
    assert_eq!((repeated.status.code(), &summary["seed"]), (Some(99), &7.into()));

    // If the goal already fails without faults, there is nothing to search for, so `search` suggests `advise`.
    let broken = ["--set", "services.web.error_rate=90%", "--expect", "ok_share > 99%"];
    let hopeless = scratch.run(&[&search[..], &broken].concat());
    let expected = "gameday advise web.ron --set duration=1min --set services.web.error_rate=90% --set seed=7";
    assert_eq!(suggestions(&hopeless), [expected], "{}", text(&hopeless.stdout));
}

#[test]
fn suggested_commands_quote_file_names_and_escape_a_leading_dash() {
    let scratch = Scratch::new("cli-next-new", "notes.txt", "");
    let new = scratch.run(&["new", "--out=-my shop.ron"]);
    assert_eq!(suggestions(&new), ["gameday run './-my shop.ron'"]);
    assert!(paste(&scratch, &format!("{} --duration 2min", suggestions(&new)[0])).status.success());
}

#[test]
fn passing_an_importable_file_as_a_scenario_suggests_gameday_import() {
    let manifest = "apiVersion: apps/v1\nkind: Deployment\nmetadata:\n  name: web\n";
    let scratch = Scratch::new("cli-importable", "base.yaml", manifest);
    scratch.write("k8s/web.yaml", manifest);
    scratch.write("compose.yml", include_str!("../../scenarios/imports/compose.yaml"));
    scratch.write("nginx.conf", include_str!("../../scenarios/imports/nginx.conf"));
    scratch.write("access.log", "127.0.0.1 - - [01/Jan/2024:00:00:00 +0000] \"GET / HTTP/1.1\" 200 5\n");
    for (command, kind, import) in [
        ("compare base.yaml base.yaml", "a Kubernetes manifest", "base.yaml --out base.ron"),
        ("compare k8s k8s", "a folder of configuration files", "k8s --out k8s.ron"),
        ("run k8s", "a folder of configuration files", "k8s --out k8s.ron"),
        ("run compose.yml --seed 2", "a Compose file", "compose.yml --out compose.ron"),
        ("advise nginx.conf", "an nginx configuration", "nginx.conf --out nginx.ron"),
        ("capacity base.yaml", "a Kubernetes manifest", "base.yaml --out base.ron"),
        ("sweep access.log", "an access log", "access.log --out access.ron"),
        ("search base.yaml", "a Kubernetes manifest", "base.yaml --out base.ron"),
        ("explain base.yaml", "a Kubernetes manifest", "base.yaml --out base.ron"),
        ("snapshot base.yaml", "a Kubernetes manifest", "base.yaml --out base.ron"),
        ("check base.yaml --format json", "a Kubernetes manifest", "base.yaml --out base.ron"),
    ] {
        let message = scratch.expect(3, command);
        assert!(
            message.contains(kind) && message.contains(&format!("gameday import {import}")),
            "{command}: {message}"
        );
    }
    scratch.expect(0, "import compose.yml --out compose.ron");

    // An invalid scenario gets its usual errors and no import hint, even with a `.yaml` name.
    scratch.write("scenario.yaml", HEALTHY);
    scratch.expect(0, "check scenario.yaml");
    scratch.replace("scenario.yaml", "workers", "worker");
    let message = scratch.expect(3, "check scenario.yaml");
    assert!(message.contains("`workers`") && !message.contains("gameday import"), "{message}");
}
