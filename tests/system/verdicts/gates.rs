//! Crosses every gate with every kind of harm and every load model.
//!
//! Each scenario has one check, on a workload that the harm does not reach. Only the assessment can therefore keep a gate
//! from passing.

use sim_core::harm::Harm;

use super::{json, run_suggested};
use crate::support::sampled;
use crate::support::scratch::Scratch;

/// A system in which `front` uses `back`, and the event that harms it.
#[derive(Clone, Copy)]
struct Case {
    components: &'static str,
    front: &'static str,
    back: &'static str,
    /// The further settings of `back`.
    settings: &'static str,
    event: Event,
}

#[derive(Clone, Copy)]
enum Event {
    /// A release of `back` with these differences.
    Release(&'static str),
    /// A whole section of the scenario.
    Section(&'static str),
}

const PLAIN: Case = Case {
    components: "",
    front: r#"Call(to: "back/get", policies: [Timeout("500ms")])"#,
    back: r#""get": [Work("10ms")]"#,
    settings: "",
    event: Event::Release(r#"error_rate: "100%""#),
};
const QUEUED: Case = Case { front: r#"Use(of: "link")"#, ..PLAIN };
const MODEL_SERVER: Case = Case {
    components: r#""link": Llm(gpu: A100)"#,
    front: r#"Call(to: "back/get")"#,
    back: r#""get": [Use(of: "link")]"#,
    settings: "workers: None,",
    ..PLAIN
};

fn cases(harm: Harm) -> Vec<Case> {
    vec![match harm {
        Harm::Requests => return vec![PLAIN, MODEL_SERVER],
        Harm::Backlog => Case {
            components: r#""link": Stream(to: "back/get", partitions: 3)"#,
            event: Event::Release("latency: 200.0"),
            ..QUEUED
        },
        Harm::DeadLetters => Case { components: r#""link": Queue(to: "back/get", max_deliveries: 2)"#, ..QUEUED },
        Harm::Redelivery => Case {
            components: r#""link": Queue(to: "back/get", visibility_timeout: "1s")"#,
            settings: "workers: None,",
            event: Event::Release("latency: 150.0"),
            ..QUEUED
        },
        Harm::RepeatedOperations => Case {
            components: r#""link": Ledger(once: false)"#,
            front: r#"Call(to: "back/get", policies: [Retry(attempts: 3), Timeout("100ms")])"#,
            back: r#""get": [Use(of: "link", steps: [Work(Exponential(mean: "5ms"))])]"#,
            event: Event::Release("latency: 8.0"),
            ..PLAIN
        },
        Harm::LostWrites => Case {
            components: r#""link": Database(replication: Leader(failover: After("10s")))"#,
            back: r#""get": [Work("1ms"), Use(of: "link", to: "write")]"#,
            event: Event::Section(
                r#"faults: [(what: Partition, from: (service: "back", pod: 0), target: (service: "back"),
                            when: At("1min"), lasts: "20s")]"#,
            ),
            ..PLAIN
        },
        Harm::StaleReads => Case {
            components: r#""link": Database(replication: Leader(reads: Any, apply: "20ms"))"#,
            front: r#"Call(to: "back/put"), Call(to: "back/get")"#,
            back: r#""get": [Use(of: "link")], "put": [Use(of: "link", to: "write"), Sleep("150ms")],
                     "hasty": [Use(of: "link", to: "write")]"#,
            event: Event::Release(r#"endpoints: {"put": "hasty"}"#),
            ..PLAIN
        },
        Harm::DegradedResponses => Case {
            front: r#"Fallback(of: [(to: "back/get", policies: [Timeout("500ms")])], or_default: true)"#,
            ..PLAIN
        },
        Harm::BlockedDrain => Case {
            settings: "budget: MinAvailable(3),",
            event: Event::Section(r#"actions: [(do: Drain, target: (service: "back", count: 1), when: At("30s"))]"#),
            ..PLAIN
        },
        Harm::BlockedRollout => Case {
            settings: "rollout: Rolling(max_surge: 1, max_unavailable: 0),",
            event: Event::Release(r#"crash_after: "1s", startup: "5s""#),
            ..PLAIN
        },
    }]
}

/// The scenario of `case`. `load` is the load of `users`, and `more` has further workloads.
fn scenario(case: Case, (load, more): (&str, &str), seed: usize, is_harmed: bool) -> String {
    let Case { components, front, back, settings, event } = case;
    let event = match event {
        _ if !is_harmed => String::new(),
        Event::Release(version) => {
            format!(r#"releases: [(service: "back", when: At("30s"), version: (name: "v2", {version}))]"#)
        }
        Event::Section(section) => section.to_owned(),
    };
    format!(
        r#"Scenario(
            name: "gates", duration: "4min", seed: {seed}, components: {{{components}}},
            services: {{
                "front": (replicas: 2, workers: 8, endpoints: {{"get": [Work("2ms"), {front}]}}),
                "back": (replicas: 3, probes: (readiness: (period: "2s")), {settings} endpoints: {{{back}}}),
                "status": (endpoints: {{"get": [Work("1ms")]}}),
            }},
            workloads: {{
                "users": (to: "front/get", {load}, keys: Uniform(keys: 1000), prompt: (mean: 50), output: (mean: 5)),
                "monitor": (to: "status/get", rate: "2/s"),
                {more}
            }},
            expect: [(metric: "monitor.error_rate", below: "1%")],
            {event}
        )"#
    )
}

/// The commands that test a subcommand on the harmed scenario, with the exit code of a failure. `also.ron` is as harmed
/// as `harmed.ron`. Empty for a subcommand that gives no verdict on a scenario.
fn gates(subcommand: &str) -> &'static [(&'static str, i32)] {
    match subcommand {
        "run" => &[("run harmed.ron --no-report", 99)],
        "test" => &[("test harmed.ron", 99)],
        "sweep" => &[("sweep harmed.ron --param services.front.workers=8,9 --reps 1", 99)],
        "merge" => &[("merge results/harmed-sweep", 99)],
        "compare" => &[("compare healthy.ron harmed.ron --reps 2", 4), ("compare harmed.ron also.ron --reps 2", 4)],
        "snapshot" => &[("snapshot harmed.ron", 4)],
        "capacity" => &[("capacity harmed.ron --reps 2 --ci-width 30%", 99)],
        "review" => &[("review healthy.ron harmed.ron --cap 10", 4), ("review harmed.ron also.ron --cap 10", 4)],
        "search" => &[("search harmed.ron --runs 12", 99)],
        // `advise` may find a fix, which `assert_no_gate_passes` runs. `mcp` and `play` call the other commands.
        "advise" | "mcp" | "play" => &[],
        // `availability` needs failure rates, and judges only shares of requests.
        "availability" => &[],
        // `verify` judges the accuracy of a scenario, which may well predict harm.
        "verify" => &[],
        // `audit` replaces the events of a scenario with its drills, and never passes a scenario that has any.
        "audit" => &[],
        "check" | "fmt" | "lsp" | "explain" | "list" | "durability" | "new" | "import" | "completions" | "man"
        | "reference" | "page" | "help" => &[],
        other => panic!("add the subcommand {other} to this test"),
    }
}

/// The names of all subcommands.
fn subcommands(scratch: &Scratch) -> Vec<String> {
    let help = scratch.expect(0, "--help");
    let lines = help.lines().take_while(|line| *line != "Options:").filter(|line| line.starts_with("  "));
    let names = lines.filter(|line| !line.starts_with("   ")).filter_map(|line| line.split_whitespace().next());
    names.map(str::to_owned).collect()
}

fn assert_no_gate_passes(name: &str, load: (&str, &str)) {
    let all = Harm::ALL.iter().flat_map(|harm| cases(*harm).into_iter().map(move |case| (*harm, case)));
    for (seed, (harm, case)) in sampled("commands", all.enumerate()) {
        let harmed = scenario(case, load, seed, true);
        let scratch = Scratch::new(&format!("gates-{name}-{seed}"), "harmed.ron", &harmed);
        scratch.write("healthy.ron", &scenario(case, load, seed, false));
        scratch.write("also.ron", &harmed.replace("workers: 8", "workers: 9"));
        scratch.expect(0, "run healthy.ron --no-report --fail-on-inconclusive");
        let (code, run) = json(&scratch, "run harmed.ron --no-report");
        let is_found = |condition: &serde_json::Value| condition["harm"] == harm.id() && condition["verdict"] == "fail";
        assert!(
            code == 99 && run["conditions"].as_array().unwrap().iter().any(is_found),
            "{harm:?}: {}",
            run["conditions"]
        );

        scratch.expect(0, "snapshot harmed.ron --update");
        let subcommands = subcommands(&scratch);
        assert!(subcommands.len() > 10, "{subcommands:?}");
        for (command, failure) in subcommands.iter().flat_map(|subcommand| gates(subcommand)) {
            let (code, output) = json(&scratch, &format!("{command} --fail-on-inconclusive"));
            let verdict = output["verdict"].as_str().unwrap_or("missing");
            assert!(["fail", "regression", "inconclusive"].contains(&verdict), "{harm:?}: {command}: {verdict}");
            // A search that cannot decide has its own exit code.
            assert!(code == *failure || code == 1 && verdict == "inconclusive", "{harm:?}: {command}: {code}");
        }
        let suggested = run_suggested(&scratch, "advise harmed.ron --runs 12");
        assert!(suggested.is_none_or(|code| code == 0), "{harm:?}: the advice does not pass");
        let library = gameday::Scenario::load(scratch.0.join("harmed.ron")).unwrap();
        assert!(!library.run().unwrap().passed(), "{harm:?}");
    }
}

#[test]
fn no_gate_passes_harm_under_an_open_load() {
    assert_no_gate_passes("open", (r#"rate: "10/s""#, ""));
}

#[test]
fn no_gate_passes_harm_to_closed_loop_users() {
    assert_no_gate_passes("closed", (r#"users: (count: 3, think: "280ms")"#, ""));
}

#[test]
fn no_gate_passes_harm_to_sessions() {
    assert_no_gate_passes("sessions", (r#"rate: "2/s", visit: (requests: 5, think: "300ms")"#, ""));
}

#[test]
fn no_gate_passes_harm_over_shared_connections() {
    assert_no_gate_passes("grpc", (r#"rate: "10/s", connection: (protocol: Grpc, clients: 2)"#, ""));
}

#[test]
fn no_gate_passes_harm_beside_long_lived_clients() {
    assert_no_gate_passes("clients", (r#"rate: "10/s""#, r#""phones": (to: "front/get", clients: (count: 20))"#));
}
