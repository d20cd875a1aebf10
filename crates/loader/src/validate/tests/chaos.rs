//! Tests of invalid faults, schedules and steady-state checks.

use super::*;

/// The fault in `GOOD` that each test replaces.
const FAULT: &str = "(what: Drain, target: (pool: \"small\", count: 1), when: At(\"15min\")),";

/// Asserts that replacing [`FAULT`] with `fault` gives an error with `message` at the relative path `at`.
#[track_caller]
fn assert_rejected(fault: &str, at: &str, message: &str) {
    let output = rendered_errors(&GOOD.replace(FAULT, fault)).unwrap_or_else(|| panic!("{fault} should be rejected"));
    assert!(format!("{output}\n").contains(&format!("at faults[2]{at}\n")) || at.is_empty(), "{output}");
    assert!(output.contains(message), "{output}");
}

#[track_caller]
fn assert_valid(fault: &str) {
    assert_eq!(rendered_errors(&GOOD.replace(FAULT, fault)), None, "{fault}");
}

#[test]
fn fault_settings_are_validated() {
    let fault = |what: &str| format!("(what: {what}, when: At(\"1min\")),");
    for what in [
        "Pause",
        "Slow(5.0)",
        "Errors(\"10%\")",
        "CpuStress(\"50%\")",
        "MemoryStress(\"64MiB\")",
        "DiskStress(3.0)",
        "ClockSkew(offset: \"1s\")",
        "BrownOut",
        "BrownOut(slow: 3.0)",
        "LoseZone",
        "LoseRegion",
        "CapacityLoss",
        "Latency(delay: \"100ms\")",
        "Latency(delay: Exponential(mean: \"1s\"), share: \"50%\")",
        "Loss(share: \"10%\")",
        "Duplication(\"10%\")",
        "Reordering(share: \"10%\", gap: \"50ms\")",
        "Partition",
        "Partition(one_way: true)",
        "Bandwidth(per_second: \"1MB\")",
        "ExpiredCertificate",
        "Script(answers: [Fail, Fail])",
    ] {
        assert_valid(&fault(what));
    }
    for (what, message) in [
        ("Slow(0.5)", "the factor must be greater than 1, found 0.5"),
        ("Errors(\"0%\")", "must be greater than 0%"),
        ("Errors(\"120%\")", "must be at most 100%, found 120%"),
        ("CpuStress(\"101%\")", "must be at most 100%"),
        ("ClockSkew()", "`offset` or `drift` must be greater than 0"),
        ("BrownOut(errors: \"0%\")", "must be greater than 0%"),
        ("Loss(share: \"100%\")", "must be less than 100%; use Partition"),
        ("Reordering(share: \"10%\", gap: \"0s\")", "must be longer than 0s"),
        ("Bandwidth(per_second: \"0B\")", "must be greater than 0; use Partition"),
        ("Script(answers: [Pass])", "must contain at least one Fail"),
        ("Latency(delay: Exponential(mean: \"0s\"))", "mean"),
    ] {
        assert_rejected(&fault(what), "", message);
    }
}

#[test]
fn targets_must_suit_the_kind_of_fault() {
    let on = |what: &str, rest: &str| format!("(what: {what}, {rest}, when: At(\"1min\")),");
    assert_valid(&on("Partition", "from: (workload: \"crowd\"), target: (service: \"shop\", percent: \"50%\")"));
    assert_valid(&on("DnsFailure", "target: (service: \"stock\")"));
    assert_valid(&on("Slow(2.0)", "target: (labels: { \"app\": \"shop\" }, pod: 1)"));
    assert_valid(&on("LoseZone", "target: (region: \"us\", count: 2)"));
    for (what, rest, at, message) in [
        (
            "Slow(2.0)",
            "from: (service: \"shop\")",
            ".from",
            "`from` applies only to network faults, and Slow is not one",
        ),
        ("Partition", "from: (count: 1)", ".from", "allowed only in `target`"),
        ("Slow(2.0)", "target: (workload: \"crowd\")", ".target.workload", "Slow cannot target a workload"),
        ("Partition", "target: (workload: \"crwd\")", ".target.workload", "did you mean `crowd`?"),
        (
            "Partition",
            "target: (workload: \"crowd\", pool: \"big\")",
            ".target.workload",
            "combined only with `region`",
        ),
        ("Partition", "target: (workload: \"crowd\", count: 1)", ".target.workload", "`workload` can"),
        ("DnsFailure", "target: (region: \"us\")", ".target", "DnsFailure requires `target: (service: …)`"),
        ("LoseZone", "target: (service: \"shop\")", ".target", "the target of LoseZone accepts only"),
        (
            "MemoryStress(\"1GiB\")",
            "target: (service: \"stock\")",
            ".target",
            "requires a target service with `memory`",
        ),
        ("Slow(2.0)", "target: (labels: { \"app\": \"shpo\" })", ".target.labels", "no pod matches these labels"),
        (
            "Partition",
            "from: (service: \"stock\"), target: (service: \"stock\")",
            ".target.service",
            "never calls itself",
        ),
        (
            "DnsFailure",
            "from: (service: \"shop\"), target: (service: \"shop\")",
            ".target.service",
            "never calls itself",
        ),
        ("LoseZone", "lasts: \"0s\"", ".lasts", "`lasts` must be greater than 0s"),
    ] {
        assert_rejected(&on(what, rest), at, message);
    }
}

#[test]
fn greedy_agents_fault_requires_valid_api_server_settings() {
    let fault = "(what: GreedyAgents(every: \"10s\"), when: At(\"1min\"), lasts: \"1min\"),";
    assert_rejected(fault, ".what", "the API server has unlimited capacity");
    let api = |text: &str| {
        rendered_errors(&GOOD.replace("endpoint_lag:", &format!("api: ({text}), endpoint_lag:")).replace(FAULT, fault))
    };
    assert_eq!(api("servers: 5, dns: (serve_stale: \"1h\")"), None);
    for (invalid, field, message) in [
        ("servers: 0", "servers", "must be at least 1"),
        ("at_once: 0", "at_once", "must be at least 1"),
        ("request: \"0s\"", "request", "must be greater than 0s"),
        ("patience: \"0s\"", "patience", "must be greater than 0s"),
        ("dns: (ttl: \"0s\")", "dns.ttl", "must be greater than 0s"),
    ] {
        let output = api(invalid).unwrap_or_else(|| panic!("{invalid} should be rejected"));
        assert!(output.contains(message) && output.contains(&format!("at cluster.api.{field}")), "{output}");
    }
}

#[test]
fn lose_members_fault_requires_a_raft_control_plane() {
    let fault = |rest: &str| format!("(what: LoseMembers, {rest}),");
    assert_rejected(
        &fault("when: At(\"1min\")"),
        ".what",
        "requires a consensus group, but the control plane has none",
    );
    let members = |fault: String| rendered_errors(&GOOD.replace("Delay(\"300ms\")", "Raft").replace(FAULT, &fault));
    assert_eq!(members(fault("target: (count: 3), when: At(\"1min\"), lasts: \"1min\"")), None);
    for (invalid, message) in [
        ("target: (count: 4), when: At(\"1min\")", "at most 3, the number of members of the control plane"),
        (
            "target: (service: \"shop\"), when: At(\"1min\")",
            "accepts only `component`, `member`, `region`, `zone` and `count`",
        ),
        ("when: Monkey(level: 0.1, every: \"1min\")", "Monkey selects targets at random"),
    ] {
        let output = members(fault(invalid)).unwrap_or_else(|| panic!("{invalid} should be rejected"));
        assert!(output.contains(message), "{output}");
    }
}

#[test]
fn fault_schedules_are_validated() {
    let when = |when: &str| format!("(what: Slow(2.0), target: (service: \"shop\"), when: {when}),");
    for good in [
        "Times([\"1min\", \"2min\"])",
        "Every(interval: \"1min\")",
        "Every(interval: \"1min\", from: \"0s\", until: \"5min\")",
        "Random(mean: \"1min\")",
        "BusinessHours(mean: \"1h\", day: Tuesday, hour: 14)",
        "Monkey(level: 0.01, every: \"1min\")",
        "On(fact: NodeLost)",
        "On(fact: ReadyBelow(\"shop\", 3), after: \"1s\", times: 5)",
        "On(fact: Begins(\"LoseNodes eu zone 1\"))",
        "On(fact: Scaled(\"stock\"))",
        "BusinessHours(mean: \"1h\", day: Friday, hour: 14)",
    ] {
        assert_valid(&when(good));
    }
    for (invalid, at, message) in [
        ("Times([])", ".when", "must have at least one time"),
        ("Times([\"2min\", \"1min\"])", ".when", "times must be in ascending order"),
        ("Times([\"2min\", \"1h\"])", ".when", "1h must be before the end of the run (30min)"),
        ("Every(interval: \"0s\")", ".when.interval", "must be longer than 0s"),
        ("Every(interval: \"1h\")", "", "1h must be before the end of the run"),
        (
            "Every(interval: \"1min\", from: \"5min\", until: \"5min\")",
            ".when.until",
            "must be later than 5min, found 5min",
        ),
        ("Every(interval: \"1ns\")", ".when", "times in this run; the limit is 1000000"),
        ("Monkey(level: 1.5, every: \"1min\")", ".when.level", "must be greater than 0 and at most 1, found 1.5"),
        ("BusinessHours(mean: \"1h\", hour: 25)", ".when.hour", "must be from 0 to 23, found 25"),
        (
            "BusinessHours(mean: \"1h\", opens: 15, closes: 9)",
            ".when.closes",
            "must be later than `opens` (15) and at most 24, found 9",
        ),
        (
            "BusinessHours(mean: \"1h\", hour: 8)",
            ".when",
            "business hours start at 1h, which must be before the end of the run (30min)",
        ),
        ("BusinessHours(mean: \"1h\", day: Friday, hour: 15)", ".when", "business hours start at 2d18h, which"),
        ("BusinessHours(mean: \"1h\", day: Sunday, hour: 12, opens: 0)", ".when", "business hours start at 12h, which"),
        ("On(fact: NodeLost, times: 0)", ".when.times", "must be at least 1"),
        ("On(fact: Scaled(\"shpo\"))", ".when.fact", "did you mean `shop`?"),
        ("On(fact: Ends(\"LoseNodes eu zone 2\"))", ".when.fact", "unknown fault"),
        ("On(fact: Breaks(\"served\"))", ".when.fact", "unknown check"),
    ] {
        assert_rejected(&when(invalid), at, message);
    }
    assert_rejected(
        "(name: \"me\", what: Slow(2.0), when: On(fact: Begins(\"me\"))),",
        ".when.fact",
        "this trigger waits for itself",
    );
    assert_rejected(
        "(what: Slow(2.0), when: Monkey(level: \"1%\", every: \"1min\")),",
        ".when.level",
        "expected a number, found the string \"1%\"",
    );
    assert_rejected("(what: Slow(2.0), when: Monkey(level: \"7%\", every: \"1min\")),", "", "help: write 0.07");
    assert_rejected(
        "(what: Crash, target: (count: 1), when: Monkey(level: 0.1, every: \"1min\")),",
        ".target",
        "selects each target independently",
    );
    assert_rejected(
        "(what: Partition, when: Monkey(level: 0.1, every: \"1min\")),",
        ".when",
        "Monkey cannot schedule network faults",
    );
}

#[test]
fn fault_names_must_be_unique_and_not_empty() {
    let twice = |first: &str, second: &str| {
        let fault =
            |name: &str, at: &str| format!("({name}what: Crash, target: (service: \"stock\"), when: At(\"{at}\")),");
        [fault(first, "1min"), fault(second, "2min")].concat()
    };
    // The second unnamed fault gets the default name "Crash stock (2)".
    let waits = "(what: Slow(2.0), when: On(fact: Begins(\"Crash stock (2)\"))),";
    assert_valid(&(twice("", "") + waits));
    assert_valid(&twice("name: \"a\", ", "name: \"b\", "));
    assert_rejected(&twice("name: \"a\", ", "name: \"a\", "), ".name", "duplicate fault name \"a\"");
    assert_rejected(&twice("name: \"\", ", ""), ".name", "the fault name \"\" must not be empty");
}

#[test]
fn zone_and_region_loss_require_regions() {
    let (before, rest) = GOOD.split_once("    regions:").expect("there are regions");
    let (_, after) = rest.split_once('\n').expect("the regions are on one line");
    let nowhere = format!("{before}{after}").replace(", regions: [\"eu\"]", "").replace("region: \"eu\", zone: 1", "");
    assert_eq!(rendered_errors(&nowhere), None);
    for what in ["LoseZone", "LoseRegion"] {
        let output = rendered_errors(&nowhere.replace("what: LoseNodes", &format!("what: {what}"))).unwrap_or_default();
        assert!(output.contains(&format!("{what} requires `regions`, but the scenario declares none")), "{output}");
        assert!(output.contains("at faults[0].what\n") && output.contains("regions: { \"here\""), "{output}");
    }
}

#[test]
fn pod_and_node_numbers_must_be_in_range() {
    // Remove the faults that replace pods or nodes, because pod and node numbers are range-checked only if nothing is
    // replaced.
    let still = GOOD.replace("what: LoseNodes", "what: Slow(2.0)").replace(FAULT, "FAULT");
    let errors_for = |target: &str| {
        let fault = format!("(what: Pause, target: ({target}), when: At(\"1min\")),");
        rendered_errors(&still.replace("FAULT", &fault)).unwrap_or_default() + "\n"
    };
    for (target, at, message) in [
        ("service: \"shop\", pod: 10", "pod", "pods are numbered from 0 to 9"),
        // Pod 100 is the first number out of range, because the autoscaler of `stock` can create up to 100 pods.
        ("pod: 100", "pod", "pods are numbered from 0 to 99"),
        ("node: 12", "node", "nodes are numbered from 0 to 11"),
    ] {
        let output = errors_for(target);
        assert!(output.contains(message) && output.contains(&format!("at faults[2].target.{at}\n")), "{output}");
    }
    for target in ["service: \"shop\", pod: 9", "service: \"stock\", pod: 1", "node: 11"] {
        assert_eq!(errors_for(target), "\n", "{target}");
    }
    // Replacement pods get new numbers, so any number is valid if pods can be replaced.
    assert_valid("(what: Pause, target: (pod: 100), when: At(\"1min\")),");
}

#[test]
fn trigger_cycles_are_reported_once() {
    let on = |name: &str, fact: &str| format!("(name: \"{name}\", what: Slow(2.0), when: On(fact: {fact})),");
    assert_valid(&[on("a", "Begins(\"b\")"), on("b", "Ends(\"c\")"), on("c", "NodeLost")].concat());
    let cycle = [on("a", "Begins(\"b\")"), on("b", "Ends(\"c\")"), on("c", "Begins(\"b\")")].concat();
    let output = rendered_errors(&GOOD.replace(FAULT, &cycle)).unwrap_or_default();
    assert!(
        output.contains("none of them fires: b -> c -> b") && output.contains("at faults[3].when.fact\n"),
        "{output}"
    );
    assert_eq!(output.matches("error").count(), 1, "{output}");
}

#[test]
fn steady_state_checks_are_validated() {
    let with = |checks: &str| GOOD.replace("    faults: [", &format!("    {checks},\n    faults: ["));
    for good in [
        "guard: true, steady_state: { \"a\": (workload: \"crowd\", good: \"99%\", within: \"1s\", window: \"5s\") }",
        "steady_state: { \"a\": (service: \"shop\", ready: 3) }",
    ] {
        assert_eq!(rendered_errors(&with(good)), None, "{good}");
    }
    for (invalid, message) in [
        ("guard: true", "`guard` requires at least one entry in `steady_state`"),
        ("steady_state: { \"a\": () }", "must set exactly one of `workload` and `service`"),
        ("steady_state: { \"a\": (workload: \"crwd\", good: \"9%\") }", "did you mean `crowd`?"),
        ("steady_state: { \"a\": (workload: \"crowd\") }", "a workload check requires `good`"),
        ("steady_state: { \"a\": (workload: \"crowd\", good: \"101%\") }", "must be at most 100%, found 101%"),
        ("steady_state: { \"a\": (workload: \"crowd\", good: \"0%\") }", "`good` must be greater than 0%"),
        (
            "steady_state: { \"a\": (workload: \"crowd\", good: \"9%\", window: \"0s\") }",
            "`window` must be greater than 0s",
        ),
        (
            "steady_state: { \"a\": (workload: \"crowd\", good: \"9%\", window: \"10h\") }",
            "must not be longer than the run (30min), found 10h",
        ),
        ("steady_state: { \"a\": (service: \"shop\") }", "a service check requires `ready`"),
        ("steady_state: { \"a\": (service: \"shop\", ready: 1, good: \"9%\") }", "use a separate check"),
    ] {
        let output = rendered_errors(&with(invalid)).unwrap_or_else(|| panic!("{invalid} should be rejected"));
        assert!(output.contains(message), "{output}");
    }
}
