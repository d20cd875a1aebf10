//! Scripts and triggers inject faults at the right time, into the right victims and with the right strength.

use gameday_test_support::WrittenTables;
use sim_core::results::{Results, Verdict};

use crate::helpers::{assert_same, errors_with, run_with, value};

const SYSTEM: &str = r#"Scenario(name: "system", duration: "2min", regions: { "eu": (zones: 3) },
    components: { "kv": Store(group: (members: 5)), "rows": Database(replication: Leader(failover: After("5s"))) },
    services: {
        "web": (replicas: 6, workers: 2, pod: (startup: "3s"), memory: (base: "1MB", per_request: "1MB", limit: "9MB"),
            endpoints: { "get": [Work(Exponential(mean: "50ms")), Sleep("5ms")], "put": [Use(of: "kv", to: "put"), Call(to: "db")] }),
        "db": (replicas: 2, endpoints: { "write": [Use(of: "rows", to: "write")] }),
    },
    workloads: { "users": (mix: { "web/get": 9, "web/put": 1 }, rate: "50/s", keys: Uniform(keys: 99), policies: [Timeout("2s")]) },
    faults: [])"#;
const WEB: &str = r#"(service: "web")"#;
const STORE: &str = r#"(component: "kv")"#;

fn fault(what: &str, target: &str, when: &str) -> String {
    format!(r#"(name: "it", what: {what}, target: {target}, when: {when})"#)
}

fn script(code: &str) -> String {
    format!("Script(code: {code:?})")
}

fn run(faults: &[&str], overrides: &[&str]) -> Results {
    run_with(SYSTEM, &[&[format!("faults=[{}]", faults.join(", ")).as_str()], overrides].concat())
}

/// The time of each entry of the journal after the start, if it has this kind and its subject has this prefix.
fn times(results: &Results, kind: &str, subject: &str) -> Vec<f64> {
    let entries = results.entries("journal", ["t_s", "what", "of"]).into_iter();
    let entries = entries.filter(|[time, what, of]| *time != "0" && *what == kind && of.starts_with(subject));
    entries.map(|[time, ..]| time.parse().unwrap()).collect()
}

#[test]
fn a_script_repeats_each_built_in_fault_at_a_changed_strength() {
    for (weak, strong, strength, target) in [
        ("Slow(3.0)", "Slow(9.0)", 3.0, WEB),
        ("Slow(3.0), whole: true", "Slow(9.0), whole: true", 3.0, WEB),
        ("DiskStress(3.0)", "DiskStress(9.0)", 3.0, WEB),
        ("DiskStress(30.0)", "DiskStress(90.0)", 30.0, STORE),
        (r#"Errors("25%")"#, r#"Errors("100%")"#, 0.25, WEB),
        (r#"CpuStress("25%")"#, r#"CpuStress("90%")"#, 0.25, WEB),
        (r#"Duplication("25%")"#, r#"Duplication("90%")"#, 0.25, WEB),
        (r#"DnsFailure(share: "25%")"#, "DnsFailure", 0.25, WEB),
        (r#"Loss(share: "25%")"#, r#"Loss(share: "90%")"#, 0.25, WEB),
        (r#"Latency(delay: "250ms")"#, r#"Latency(delay: "1s")"#, 0.25, WEB),
        (r#"Latency(delay: "250ms")"#, r#"Latency(delay: "1s")"#, 0.25, STORE),
        (r#"Bandwidth(per_second: "900kB")"#, r#"Bandwidth(per_second: "1kB")"#, 9e5, WEB),
    ] {
        let scripted = script(&format!("if now == 31 {{ inject(); strength({strength:?}); }}")) + r#", lasts: "20s""#;
        let built_in = run(&[&fault(weak, target, r#"At("31s"), lasts: "20s""#)], &[]);
        assert_same(&built_in, &run(&[&fault(strong, target, &scripted)], &[]));
    }
}

#[test]
fn repeated_injections_do_not_add_up_and_are_lifted_exactly() {
    let built_in = run(&[&fault("Slow(3.0)", WEB, r#"At("31s"), lasts: "20s""#)], &[]);
    for call in ["inject()", "inject(targets())"] {
        let scripted = script(&format!("if now >= 31 && now < 51 {{ {call} }} else {{ lift() }}"));
        assert_same(&built_in, &run(&[&fault("Slow(3.0)", WEB, &scripted)], &[]));
    }
}

#[test]
fn a_script_repeats_chaos_monkey() {
    let code = "if !first { inject(targets().filter(|pod| random_for(pod) < 0.2)); }";
    let scripted = run(&[&fault("Crash", WEB, &format!(r#"Script(period: "7s", code: "{code}")"#))], &[]);
    assert!(value(&scripted, "fault", "it", "victims") > 5.0);
    assert_same(&run(&[&fault("Crash", WEB, r#"Monkey(level: 0.2, every: "7s")"#)], &[]), &scripted);
}

#[test]
fn a_script_hits_the_victim_that_it_names() {
    for (what, target, victim, same) in [
        ("Pause", WEB, "targets()[2]", r#"(service: "web", pod: 2)"#),
        ("Pause", STORE, "leader()", r#"(component: "kv", member: Leader)"#),
        ("Partition", STORE, "leader()", r#"(component: "kv", member: Leader)"#),
        ("Pause", r#"(service: "db")"#, "leader()", r#"(service: "db", pod: 0)"#),
        ("LoseNodes", "()", "targets()[3]", "(node: 3)"),
        ("LoseZone", "()", "targets()[1]", "(zone: 1)"),
    ] {
        let scripted = run(&[&fault(what, target, &script(&format!("if now == 31 {{ inject({victim}) }}")))], &[]);
        assert_same(&run(&[&fault(what, same, r#"At("31s")"#)], &[]), &scripted);
    }
}

#[test]
fn the_busiest_pod_is_the_one_that_uses_most_cpu() {
    let slow = r#"(what: Slow(3.0), target: (service: "web", pod: 4), when: At("1s"))"#;
    let results = run(&[slow, &fault("Crash", WEB, &script("if now == 31 { inject(busiest()) }"))], &[]);
    assert_eq!(results.entries("faults", ["fault", "hit"])[1], ["it", "web-4"]);
}

#[test]
fn a_trigger_fires_at_each_of_its_entries_in_the_journal() {
    let scaled = [r#"services.web.autoscaler=Script(max: 9, code: "if now > 50 { 8 }")"#];
    for (trigger, cause, target, kind, subject) in [
        (r#"Elected("kv")"#, "Crash", r#"(component: "kv", member: Leader)"#, "leads", "kv"),
        (r#"LeaderLost("kv")"#, "Crash", r#"(component: "kv", member: Leader)"#, "no leader", "kv"),
        (r#"Elected("rows")"#, "LoseNodes", r#"(service: "db", pod: 0)"#, "elected", "db"),
        (r#"Restarted("web")"#, "Crash", r#"(service: "web", count: 2)"#, "healed", "web"),
        (r#"Replaced("web")"#, "DeletePods", r#"(service: "web", count: 1)"#, "healed", "web"),
        (r#"ScaledOut("web")"#, "Slow(1.1)", WEB, "scaled", "web"),
    ] {
        let cause = format!(r#"(what: {cause}, target: {target}, when: At("20s"))"#);
        let results = run(&[&cause, &fault("Slow(1.1)", WEB, &format!("On(fact: {trigger}, times: 9)"))], &scaled);
        assert!(!times(&results, kind, subject).is_empty(), "{trigger}");
        assert_eq!(times(&results, "strike", "it"), times(&results, kind, subject), "{trigger}");
    }
}

#[test]
fn a_metric_fires_once_for_each_crossing() {
    for (cause, limit) in [
        ("Slow(3.0)", r#""web.cpu", above: "40%""#),
        ("Slow(3.0)", r#""users.p50", above: "70ms""#),
        (r#"Errors("50%")"#, r#""error_rate", above: "20%""#),
        (r#"Errors("50%")"#, r#""services.web.ok_share", below: "80%""#),
        (r#"MemoryStress("3MB")"#, r#""web.memory", above: "40%""#),
    ] {
        let cause = format!(r#"(what: {cause}, target: {WEB}, when: Times(["20001ms", "80001ms"]), lasts: "20s")"#);
        let results =
            run(&[&cause, &fault("DiskStress(1.1)", WEB, &format!("On(fact: Metric(name: {limit}), times: 9)"))], &[]);
        assert_eq!(times(&results, "strike", "it"), [25.0, 85.0], "{limit}");
    }
}

#[test]
fn a_fault_that_a_script_makes_void_is_no_pass() {
    let slo = [r#"expect=[(slo: "users", good: "90%", within: "2s")]"#];
    for code in ["inject(); lift();", "strength(1); inject();"] {
        assert_eq!(run(&[&fault("Slow(99.0)", WEB, &script(code))], &slo).verdict(), Verdict::Inconclusive, "{code}");
    }
}

#[test]
fn a_repeated_injection_reaches_replacement_pods() {
    let replaced = r#"(what: DeletePods, target: (service: "web"), when: At("20s"))"#;
    let results = run(&[replaced, &fault(r#"Errors("100%")"#, WEB, &script("inject()"))], &[]);
    assert_eq!(value(&results, "fault", "it", "victims"), 12.0);
}

#[test]
fn an_operator_responds_once_to_repeated_orders() {
    let action =
        r#"actions=[(do: Scale(service: "web", to: 7), takes: "60s", when: Script(code: "if now < 30 { inject() }"))]"#;
    assert_eq!(times(&run(&[], &[action]), "action", "").len(), 1);
}

#[test]
fn a_partition_without_a_link_is_not_injected() {
    let results = run(&[&fault("Partition", STORE, &script("inject(leader(), []); inject(leader(), leader());"))], &[]);
    assert_eq!(value(&results, "fault", "it", "strikes"), 0.0);
}

#[test]
fn a_limit_that_was_crossed_earlier_ends_a_fault() {
    let when = r#"At("21s"), until: Metric(name: "rate", above: "1/s")"#;
    assert_eq!(times(&run(&[&fault("Slow(1.1)", WEB, when)], &[]), "mended", "it"), [30.0]);
}

#[test]
fn a_wrong_name_or_unit_is_an_error() {
    for (when, message) in [
        (r#"On(fact: Elected("vk"))"#, "unknown subject"),
        (r#"On(fact: Metric(name: "web.cup", above: "1%"))"#, "web.cpu"),
        (r#"On(fact: Metric(name: "web.cpu", above: 80))"#, "a percentage"),
        (r#"On(fact: Metric(name: "web.cpu"))"#, "either `above` or `below`"),
        (r#"By("it")"#, "unknown scripted fault"),
        (r#"Script(code: "inject(sample())")"#, "only the script of a balancer"),
    ] {
        let errors = errors_with(SYSTEM, &format!("faults=[{}]", fault("Crash", WEB, when)));
        assert!(errors.contains(message), "{errors}");
    }
}

#[test]
fn a_fault_that_escalates_just_before_the_end_is_no_pass() {
    let delay = r#"Latency(delay: "60s")"#;
    for (what, code, verdict) in [
        (delay, "strength(if now < 119 { 0.01 } else { 60.0 }); inject();", Verdict::Inconclusive),
        (delay, "strength(if now < 119 { 0.0 } else { 60.0 }); inject();", Verdict::Inconclusive),
        (delay, "strength(0.01 + now / 1e4); inject();", Verdict::Pass),
        ("Slow(1.1)", "if now == 30 || now == 115 { inject(); } if now == 31 { lift(); }", Verdict::Inconclusive),
    ] {
        let overrides = [r#"expect=[(slo: "users", good: "95%", within: "2s")]"#, "replications=10"];
        assert_eq!(run(&[&fault(what, WEB, &script(code))], &overrides).verdict(), verdict, "{code}");
    }
}

#[test]
fn a_stage_that_never_has_a_victim_is_no_pass() {
    for (stage, verdict) in [
        ("if now == 40 { inject(leader()); }", Verdict::Inconclusive),
        ("if now == 10 { inject(targets().filter(|pod| pod.zone == 7)); }", Verdict::Inconclusive),
        ("if now == 40 { inject(state.victim); }", Verdict::Inconclusive),
        ("if now == 40 { inject([targets()[1], leader()]); }", Verdict::Inconclusive),
        ("if now == 5 || now == 40 { inject(if now == 5 { busiest() } else { leader() }); }", Verdict::Inconclusive),
        ("if now == 40 { for victim in [busiest(), leader()] { inject(victim); } }", Verdict::Inconclusive),
        ("if now == 40 { inject(busiest()); }", Verdict::Pass),
        ("inject(if now == 40 { busiest() });", Verdict::Pass),
        ("if leader() != () { inject(leader()); }", Verdict::Pass),
    ] {
        let code = format!("if now == 20 {{ state.victim = targets()[0]; inject(state.victim); }} {stage}");
        let overrides = [r#"expect=[(slo: "users", good: "90%", within: "2s")]"#, "replications=10"];
        assert_eq!(run(&[&fault("DeletePods", WEB, &script(&code))], &overrides).verdict(), verdict, "{stage}");
    }
}

#[test]
fn a_stage_is_tested_if_any_replication_gives_it_a_victim() {
    let overrides = [r#"expect=[(slo: "users", good: "90%", within: "2s")]"#, "replications=45"];
    for (stage, verdict) in [
        ("if now == 40 { inject(if random() < 0.5 { busiest() }); }", Verdict::Pass),
        ("if now == 40 && random() < 0.5 { inject(leader()); }", Verdict::Inconclusive),
        ("if now > 30 && now < 60 && now % 5 == 0 { inject(if random() < 0.2 { busiest() }); }", Verdict::Pass),
        ("if now > 30 && now < 50 { for turn in 0..3 { inject(if random() < 0.01 { busiest() }); } }", Verdict::Pass),
    ] {
        let code = format!("if now == 20 {{ inject(targets()[0]); }} {stage}");
        assert_eq!(run(&[&fault("DeletePods", WEB, &script(&code))], &overrides).verdict(), verdict, "{stage}");
    }
}

#[test]
fn a_stage_without_a_victim_is_found_after_more_stages_than_are_kept() {
    let many = "if now < 80 && now % 2 == 0 { for turn in 0..30 { inject(targets()[0]); } } else { lift(); }";
    let overrides = [r#"expect=[(slo: "users", good: "90%", within: "2s")]"#, "replications=10"];
    for (stage, verdict) in [("", Verdict::Pass), ("if now == 90 { inject(leader()); }", Verdict::Inconclusive)] {
        let code = format!("{many} {stage}");
        assert_eq!(run(&[&fault("Slow(1.01)", WEB, &script(&code))], &overrides).verdict(), verdict, "{stage}");
    }
}
