//! Tests that `capacity`, `review` and `audit` give the same answer with and without their shortcuts, on generated systems.
//!
//! `GAMEDAY_SEEDS=1000..1200 cargo test --release --test system shortcuts -- --nocapture` runs other seeds, and prints
//! every difference.

use gameday_test_support::{assert_rate, sampled};
use serde_json::Value;
use sim_core::rng::mix;

use crate::support::scratch::Scratch;

const SEEDS: std::ops::Range<u64> = 0..108;

/// Two teams, each of a front end that calls a back end. A version is a list of choices, so a change is another choice.
#[derive(Clone)]
struct System([u64; 32]);

impl System {
    fn generated(seed: u64) -> System {
        System(std::array::from_fn(|index| mix(mix(seed) ^ index as u64)))
    }

    fn pick<'a>(&self, at: usize, options: &[&'a str]) -> &'a str {
        options[(self.0[at] % options.len() as u64) as usize]
    }

    /// The system with one or two other settings of its services.
    fn changed(&self) -> System {
        let mut new = self.clone();
        for at in [30, 31].into_iter().take(1 + (self.0[29] % 2) as usize) {
            new.0[(self.0[at] % 24) as usize] += 1;
        }
        new
    }

    /// A service, which takes the six choices from `at` on.
    fn service(&self, name: &str, at: usize, calls: &str) -> String {
        let size = self.pick(
            at,
            &[
                "replicas: 3",
                "replicas: 1",
                "replicas: 2",
                "replicas: 2, autoscaler: Hpa(min: 2, max: 4, cpu: \"70%\")",
            ],
        );
        let probes =
            self.pick(at + 1, &["readiness: (period: \"2s\")", "", "readiness: (), liveness: (period: \"1s\")"]);
        let pre_stop = self.pick(at + 2, &["5s", "0s", "10s"]);
        let budget = self.pick(at + 3, &["budget: MaxUnavailable(1),", "", "budget: MaxUnavailable(1),"]);
        let work =
            self.pick(at + 4, &["Exponential(mean: \"40ms\")", "\"20ms\"", "LogNormal(mean: \"90ms\", cv: 0.7)"]);
        let policies = self.pick(at + 5, &["Retry(attempts: 2), Timeout(\"1s\")", "Timeout(\"2s\")", ""]);
        let guess = self.pick(24, &["", "", " // guess"]);
        let calls = calls.replace("POLICIES", policies);
        format!(
            "{name:?}: ({size}, workers: 8, cores: 1, probes: ({probes}), {budget}
                pod: (cpu: \"1\", termination: (pre_stop: \"{pre_stop}\"),
                    startup: \"5s\",{guess}
                ),
                endpoints: {{\"get\": [Work({work}), {calls}]}}),\n"
        )
    }

    fn text(&self) -> String {
        let call = |to: &str| format!("Call(to: \"{to}\", policies: [POLICIES])");
        // The teams are independent, or share a pool of connections, a back end or their nodes.
        let link = self.pick(25, &["", "", "", "pool", "call", "nodes", "guessed nodes"]);
        let last = if link == "pool" { "Use(of: \"lock\", steps: [Sleep(\"10ms\")])" } else { "" };
        let services = [
            self.service("web", 0, &call("api")),
            self.service("api", 6, last),
            self.service("admin", 12, &call("jobs")),
            self.service("jobs", 18, &if link == "call" { call("api") } else { last.to_owned() }),
        ];
        let shared = match link {
            "pool" => "components: {\"lock\": Lock(holders: 2)},",
            "nodes" => "nodes: {\"all\": (count: 9, cpu: \"4\", memory: \"8Gi\")},",
            "guessed nodes" => "nodes: {\"all\": (count: 9, cpu: \"4\", memory: \"8Gi\")}, // guess",
            _ => "",
        };
        let [users, staff] = [26, 27].map(|at| self.pick(at, &["2", "3", "5"]));
        let within = self.pick(28, &["1s", "2s", "600ms"]);
        format!(
            "Scenario(name: \"generated\", duration: \"2min\", seed: {}, regions: {{\"main\": (zones: 3)}},
                {shared}
                services: {{{}}},
                workloads: {{\"users\": (to: \"web\", rate: \"{users}/s\"), \"staff\": (to: \"admin\", rate: \"{staff}/s\")}},
                expect: [(slo: \"users\", good: \"95%\", within: \"{within}\"), (slo: \"staff\", good: \"95%\", within: \"2s\")],
            )",
            self.0[28] % 1_000,
            services.concat()
        )
    }
}

fn answer(scratch: &Scratch, command: &str) -> Value {
    let output = scratch.run(&Vec::from_iter(command.split_whitespace().chain(["--format", "json"])));
    let stderr = String::from_utf8_lossy(&output.stderr);
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{command} in {}: {stderr}", scratch.0.display()))
}

/// What a user acts on: the verdict, the findings of an audit, and whether sizes were found.
fn gist(answer: &Value) -> String {
    let ids = answer["findings"].as_array().into_iter().flatten().filter_map(|own| own["id"].as_str());
    let mut ids = Vec::from_iter(ids);
    ids.sort_unstable();
    format!("{} {} {} {ids:?}", answer["verdict"], answer["status"], answer["sizing"]["is_confirmed"])
}

/// Runs the case `seed` both ways. Returns how the answers differ, if they do.
fn difference(seed: u64) -> Option<String> {
    let system = System::generated(seed);
    let scratch = Scratch::new(&format!("shortcuts-{seed}"), "old.ron", &system.text());
    scratch.write("new.ron", &system.changed().text());
    let command = match seed % 9 {
        0 => "audit old.ron",
        1 | 2 => "capacity old.ron",
        3 => "capacity old.ron --survive pod",
        4 => "capacity old.ron --for 6x",
        _ => "review old.ron new.ron",
    };
    let [short, full] = ["", "--no-shortcuts"].map(|option| answer(&scratch, &format!("{command} {option}")));
    let passes =
        |answer: &Value| ["pass", "no_regression"].contains(&&*answer["verdict"].as_str().unwrap().to_lowercase());
    let fails = ["fail", "regression"].contains(&&*full["verdict"].as_str().unwrap().to_lowercase());
    assert!(!(passes(&short) && fails), "a shortcut passes seed {seed}: {full:#}");
    let is_above = |a: &Value, b: &Value| {
        a["max_rate_low"].as_f64().zip(b["max_rate_high"].as_f64()).is_some_and(|(low, high)| low > high)
    };
    let is_same = gist(&short) == gist(&full) && !is_above(&short, &full) && !is_above(&full, &short);
    let describe = |answer: &Value| format!("{} {}", gist(answer), answer["max_rate"]);
    (!is_same).then(|| format!("seed {seed}, {command}: {} instead of {}", describe(&short), describe(&full)))
}

#[test]
#[expect(clippy::print_stdout, reason = "the rate is a result")]
fn shortcuts_never_pass_a_failure_and_keep_98_percent_of_the_answers() {
    let seeds = match std::env::var("GAMEDAY_SEEDS").ok().as_deref().and_then(|text| text.split_once("..")) {
        Some((start, end)) => Vec::from_iter(start.parse().unwrap()..end.parse().unwrap()),
        None => sampled("swarm", SEEDS),
    };
    assert_rate(&seeds, SEEDS, |seeds| {
        let differences = Vec::from_iter(seeds.iter().filter_map(|seed| difference(*seed)));
        let summary = format!("{} of {} answers differ: {differences:#?}", differences.len(), seeds.len());
        println!("{summary}");
        if differences.len() * 50 <= seeds.len() { Ok(()) } else { Err(summary) }
    });
}

#[test]
#[ignore = "long suite: commands"]
fn a_drill_leaves_out_an_independent_team_and_still_finds_the_regression() {
    let scratch = Scratch::new("shortcuts-teams", "old.ron", &System([0; 32]).text());
    let mut single = System([0; 32]);
    single.0[6] = 1;
    scratch.write("new.ron", &single.text());
    for (option, has_other_team) in [("", false), ("--no-shortcuts", true)] {
        let review = answer(&scratch, &format!("review old.ron new.ron {option}"));
        assert_eq!(review["verdict"], "regression");
        assert_eq!(review["cost"][0]["replicas"], 12.0);
        assert_eq!(review["cost"][1]["replicas"], 10.0);
        assert_eq!(scratch.read("results/review/finding-1-new.ron").contains("\"admin\""), has_other_team);
    }
}

#[test]
#[ignore = "long suite: commands"]
fn an_audit_and_a_capacity_plan_are_identical_on_any_number_of_threads() {
    let mut system = System([0; 32]);
    system.0[2] = 1;
    let scratch = Scratch::new("shortcuts-threads", "old.ron", &system.text());
    for command in ["audit old.ron", "capacity old.ron --for 12x"] {
        let [one, many] = [1, 5].map(|threads| {
            let _ = std::fs::remove_dir_all(scratch.0.join("results"));
            answer(&scratch, &format!("{command} --threads {threads}"))
        });
        assert_eq!(one, many);
    }
}
