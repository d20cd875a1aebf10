//! Gives every command a pass, a failure, an inconclusive result and lost data, and checks its exit code.

use std::fmt::Write as _;

use crate::support::sampled;
use crate::support::scratch::Scratch;

/// A system without a weak point or a fault.
const PASSING: &str = r#"Scenario(
    name: "Shop",
    duration: "1min",
    components: { "mails": Queue(to: "mailer/send") },
    services: {
        "shop": (replicas: 3, workers: 1, error_rate: "0%", budget: MaxUnavailable(1), probes: (readiness: ()),
                 pod: (termination: (pre_stop: "5s")), endpoints: { "buy": [Work("40ms"), Use(of: "mails")] }),
        "mailer": (error_rate: "0%", replicas: 3, budget: MaxUnavailable(1), probes: (readiness: ()),
                   pod: (termination: (pre_stop: "5s")), endpoints: { "send": [Work("1ms")] }),
    },
    workloads: { "users": (to: "shop/buy", rate: "5/s", arrivals: Deterministic) },
    search: (faults: ["Slow"], targets: ["shop"], slowdown: 2),
    expect: [(slo: "users", good: "80%")],
)"#;
const CHECK: &str = r#"expect: [(slo: "users", good: "80%")],"#;
/// The fault that an estimate over a period needs.
const RATES: &str =
    r#"faults: [(what: Slow(1.5), target: (service: "shop"), when: Random(mean: "30d"), lasts: "10s")],"#;

const CASES: [&str; 6] = ["pass", "no checks", "inconclusive", "fail", "lost data", "lost data without checks"];

/// The passing system, with a queue that drops each message whose delivery fails.
fn without_redelivery() -> String {
    PASSING.replace(r#""mailer/send""#, r#""mailer/send", max_deliveries: 1"#)
}

/// The scenario of each of the [`CASES`].
fn scenarios() -> [String; 6] {
    let losing = without_redelivery().replace(r#""mailer": (error_rate: "0%""#, r#""mailer": (error_rate: "20%""#);
    [
        PASSING.to_owned(),
        PASSING.replace(CHECK, ""),
        PASSING.replace(CHECK, &format!(r#"not_modelled: ["a firewall"], {CHECK}"#)),
        PASSING.replace(r#"workers: 1, error_rate: "0%""#, r#"workers: 1, error_rate: "60%""#),
        losing.clone(),
        losing.replace(CHECK, ""),
    ]
}

/// Commands that run in this order, and their exit code for each of the [`CASES`].
struct Row {
    commands: &'static [&'static str],
    by_default: [i32; 6],
    /// `None` if the commands have no `--allow-inconclusive`.
    allowing: Option<[i32; 6]>,
}

const fn gate(commands: &'static [&'static str]) -> Row {
    Row { commands, by_default: [0, 0, 99, 99, 99, 99], allowing: Some([0, 0, 0, 99, 99, 99]) }
}

const fn fixed(commands: &'static [&'static str], by_default: [i32; 6]) -> Row {
    Row { commands, by_default, allowing: None }
}

/// `s.ron` is the scenario of the case, and `rates.ron` is the same with a random fault. `old.ron` has none of its
/// errors, and a slower mailer. The first row is the quick one. `~` stands for a space within an argument.
const TABLE: &[Row] = &[
    gate(&[
        "run s.ron --no-report --cap 8",
        "sweep s.ron --param services.shop.replicas=3,4 --reps 2",
        "merge results/s-sweep",
        "search s.ron --runs 8",
        "capacity s.ron --reps 2 --ci-width 30%",
    ]),
    gate(&["availability rates.ron", "sweep rates.ron --over 1y --param services.shop.replicas=3,4 --reps 2"]),
    gate(&["audit s.ron"]),
    Row {
        commands: &["review old.ron s.ron --cap 10"],
        by_default: [0, 0, 4, 4, 4, 4],
        allowing: Some([0, 0, 0, 4, 4, 4]),
    },
    fixed(&["test s.ron --cap 8", "test rates.ron --over 1y"], [0, 99, 99, 99, 99, 99]),
    // The load test is that of the passing system. `verify` judges only whether a scenario predicts it.
    fixed(&["verify s.ron long.jtl"], [0, 0, 0, 99, 0, 0]),
    Row { commands: &["verify s.ron short.jtl"], by_default: [99; 6], allowing: Some([0, 0, 0, 99, 0, 0]) },
    // These answer another question than whether the system passes.
    fixed(
        &["compare old.ron s.ron --reps 2", "snapshot s.ron --update", "snapshot s.ron", "advise s.ron --runs 12"],
        [0; 6],
    ),
];

/// The JMeter results of this many `requests` to the passing system.
fn load_test(requests: u64) -> String {
    let rows = (0..requests).map(|index| format!("{},40,buy,200,true\n", 1_767_607_200_000 + 200 * index));
    "timeStamp,elapsed,label,responseCode,success\n".to_owned() + &rows.collect::<String>()
}

#[test]
fn exit_code_0_means_a_pass_or_that_nothing_was_to_be_judged() {
    let rows = sampled("commands", TABLE);
    let mut wrong = String::new();
    for (index, (case, scenario)) in CASES.iter().zip(scenarios()).enumerate() {
        let scratch = Scratch::new("exit-codes", "s.ron", &scenario);
        scratch.write("rates.ron", &scenario.replace("workloads:", &format!("{RATES} workloads:")));
        let old = scenario.replace(r#""20%""#, r#""0%""#).replace(r#""60%""#, r#""0%""#);
        scratch.write("old.ron", &old.replace(r#"Work("1ms")"#, r#"Work("2ms")"#));
        scratch.write("long.jtl", &load_test(300));
        scratch.write("short.jtl", &load_test(30));

        let mut expectations = Vec::new();
        for row in &rows {
            for command in row.commands {
                expectations.push(((*command).to_owned(), row.by_default[index]));
                expectations
                    .extend(row.allowing.map(|codes| (format!("{command} --allow-inconclusive"), codes[index])));
            }
        }
        for (command, expected) in expectations {
            let words = Vec::from_iter(command.split(' ').map(|word| word.replace('~', " ")));
            let (code, output) = scratch.code_and_output(&Vec::from_iter(words.iter().map(String::as_str)));
            if code != expected {
                writeln!(wrong, "{case}: `{command}` exits with {code}, not {expected}:\n{output}").unwrap();
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn a_scenario_without_checks_fails_only_on_request() {
    let scratch = Scratch::new("exit-codes-strict", "s.ron", &PASSING.replace(CHECK, ""));
    for command in ["run s.ron", "sweep s.ron --param services.shop.replicas=3,4 --reps 2"] {
        scratch.expect(99, &format!("{command} --fail-on-inconclusive"));
        scratch.expect(2, &format!("{command} --fail-on-inconclusive --allow-inconclusive"));
    }
}

#[test]
fn a_loss_in_few_replications_fails_without_checks() {
    let rare = without_redelivery().replace(CHECK, "").replace(
        "workloads:",
        r#"faults: [(what: Errors("1%"), target: (service: "mailer"), when: At("10s"), lasts: "2s")], workloads:"#,
    );
    let scratch = Scratch::new("exit-codes-rare", "s.ron", &rare);

    scratch.expect(0, "run s.ron --no-report --reps 1 --allow-inconclusive");
    assert!(scratch.expect(99, "run s.ron --no-report").contains("FAILED (permanent harm)"));
}

#[test]
fn a_search_fails_if_the_faults_of_the_scenario_lose_data() {
    let scratch = Scratch::new("own-faults", "s.ron", super::warm_up::WRITES);
    let text = scratch.expect(99, r#"search s.ron --runs 4 --set search.faults=["Slow"] --allow-inconclusive"#);
    assert!(text.contains("data was lost") && text.contains("its own faults"), "{text}");
}
