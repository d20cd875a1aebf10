//! Tests of invalid components and invalid uses of them.

use std::fmt::Write as _;

use super::rendered_errors;

const GOOD: &str = r#"Scenario(
    name: "components", duration: "1min",
    components: {
        "pages": Cache(entries: 10),
        "turn": Lock(holders: 2),
        "orders": Queue(to: "packers/pack"),
        "config": Store(group: (members: 5), lease: "10s"),
        "connections": Pool(to: "printers", max: 8),
        "rows": Database(sharding: Modulo(shards: 2), replication: Leader(failover: Lease("config"))),
    },
    services: {
        "shop": (endpoints: {
            "page": [Use(of: "pages", steps: [Use(of: "turn", steps: [Work("1ms")])])],
            "order": [Use(of: "orders"), Use(of: "pages", to: "invalidate"), Use(of: "config", to: "put"), Use(of: "connections", steps: [Call(to: "printers")])],
        }),
        "packers": (endpoints: { "pack": [Work("2ms")] }),
        "printers": (endpoints: { "print": [Work("3ms")] }),
        "data": (replicas: 3, endpoints: { "write": [Use(of: "rows", to: "write")] }),
    },
    workloads: { "readers": (to: "shop/page", rate: "1/s", keys: Uniform(keys: 9)), "buyers": (to: "shop/order", rate: "1/s") },
    faults: [(what: Flush("pages"), when: At("30s")), (what: LoseMembers, target: (component: "config", count: 2), when: At("9s"))],
    actions: [(do: Replace, target: (component: "config"), when: At("20s")), (do: Reshard("rows"), when: At("20s"))],
)"#;

#[test]
fn invalid_components_and_uses_are_rejected() {
    assert_eq!(rendered_errors(GOOD), None);
    let mut all = String::new();
    for (from, to) in [
        (r#"Cache(entries: 10)"#, r#"Cache(entries: 0)"#),
        (r#"Queue(to: "packers/pack")"#, r#"Queue(to: "packers/wrap")"#),
        (r#"Queue(to: "packers/pack")"#, r#"Queue(to: "packers/pack", max_length: 0)"#),
        (r#"Use(of: "orders")"#, r#"Use(of: "order")"#),
        (r#"to: "invalidate""#, r#"to: "drop""#),
        (r#"Use(of: "orders")"#, r#"Use(of: "turn")"#),
        (r#"Use(of: "orders")"#, r#"Use(of: "orders", steps: [Work("1ms")])"#),
        (r#"Flush("pages")"#, r#"Flush("turn")"#),
        (r#"Flush("pages")"#, r#"Flush("page")"#),
        (r#"when: At("30s")"#, r#"when: At("30s"), lasts: "10s""#),
        (r#", keys: Uniform(keys: 9)"#, ""),
        (r#""pack": [Work("2ms")]"#, r#""pack": [Use(of: "orders")]"#),
        (r#"to: "printers", max: 8"#, r#"to: "printer""#),
        (r#"max: 8"#, r#"max: 8, min: 9"#),
        (r#"max: 8"#, r#"idle_timeout: "1min""#),
        (r#"max: 8"#, r#"lifetime: "1s""#),
        (r#"max: 8"#, r#"connect: "packers/pack""#),
        (r#"Pool(to: "printers", max: 8)"#, r#"PgBouncer(to: "printers", clients: 0)"#),
        (r#"Call(to: "printers")"#, r#"Call(to: "packers")"#),
        (r#"members: 5"#, r#"members: 50"#),
        (r#"lease: "10s""#, r#"lease: "10ms""#),
        (r#"what: LoseMembers"#, r#"what: LoseMembers, from: (component: "pages")"#),
        (r#"what: LoseMembers"#, r#"what: DeletePods"#),
        (r#"what: LoseMembers"#, r#"lasts: "9s", what: LoseMembers(disk: Empty)"#),
        (r#"do: Replace"#, r#"do: Replace(boot: "0s")"#),
        (r#"do: Replace"#, r#"lasts: "9s", do: Replace"#),
        (r#"do: Replace, target: (component: "config""#, r#"do: Replace, target: (component: "turn""#),
        (r#"do: Replace, target: (component: "config""#, r#"do: Stop, target: (service: "shop""#),
        (r#"component: "config", count"#, r#"component: "turn", count"#),
        (r#"count: 2"#, r#"count: 6"#),
        (r#"Use(of: "rows", to: "write")"#, r#"Work("1ms")"#),
        (r#""print": [Work("3ms")]"#, r#""print": [Use(of: "rows")]"#),
        (r#""pack": [Work("2ms")]"#, r#""pack": [Use(of: "rows")]"#),
        (r#"Modulo(shards: 2)"#, r#"Modulo(shards: 4)"#),
        (r#"Modulo(shards: 2)"#, r#"Modulo(shards: 0)"#),
        (r#"failover: Lease("config")"#, r#"failover: Lease("turn")"#),
        (r#"failover: Lease("config")"#, r#"commit: Applied"#),
        (r#"failover: Lease("config")"#, r#"patience: "1s""#),
        (r#"do: Reshard("rows")"#, r#"do: Reshard("turn")"#),
        (r#"do: Reshard("rows")"#, r#"do: Restore("rows")"#),
    ] {
        assert_eq!(GOOD.matches(from).count(), 1, "{from} must be unique");
        let output = rendered_errors(&GOOD.replace(from, to)).unwrap_or_else(|| panic!("{to} should be rejected"));
        writeln!(all, "{output}\n").unwrap();
    }
    insta::assert_snapshot!(all);
}

#[test]
fn error_in_a_pool_named_tokens_points_to_the_invalid_field() {
    let text = GOOD.replace("\"connections\"", "\"tokens\"").replace("max: 8", r#"connect: "packers/pack""#);
    let errors = rendered_errors(&text).unwrap_or_default();
    assert!(errors.contains("at components.tokens.connect"), "{errors}");
}

#[test]
fn invalid_gpu_sharing_is_rejected() {
    const MODELS: &str = r#"Scenario(
        name: "models", duration: "1min",
        nodes: { "gpus": (count: 2, cpu: "8", memory: "32GiB", gpus: 1) },
        components: {
            "gpus": Gpus(), "chat": Llm(on: "gpus"),
            "fraud": Batcher(time: [(1, "4ms")], on: "gpus", memory: "10%", load_time: "9s"),
        },
        services: { "all": (workers: None, endpoints: { "ask": [Use(of: "fraud"), Use(of: "chat")] }) },
        workloads: { "people": (to: "all", rate: "1/s") },
    )"#;
    assert_eq!(rendered_errors(MODELS), None);
    for (from, to, expected) in [
        (r#"Llm(on: "gpus")"#, r#"Llm(on: "gpu")"#, "unknown component \"gpu\""),
        (r#"Llm(on: "gpus")"#, r#"Llm(on: "fraud")"#, "must name a Gpus component, but \"fraud\" is a Batcher"),
        (r#"Llm(on: "gpus")"#, r#"Llm(keep_alive: "1h")"#, "applies only to a model on shared GPUs"),
        (r#"Llm(on: "gpus")"#, "Llm()", "for a pod that requests CPU 0, memory 0B, 2 GPUs"),
        (r#", memory: "10%""#, "", "is required with `on`, for example `memory"),
        (r#", load_time: "9s""#, "", "is required with `on`, for example `load_time"),
        (r#"memory: "10%""#, r#"memory: "10%", gpus: 0"#, "requires `gpus` to be at least 1"),
        (
            r#"Use(of: "chat")"#,
            r#"Use(of: "gpus")"#,
            "a Gpus component cannot be used directly; use one of its models: chat, fraud",
        ),
        (r#""gpus": Gpus()"#, r#""gpus": Gpus(), "idle": Gpus()"#, "no model runs on these GPUs"),
    ] {
        let output = rendered_errors(&MODELS.replace(from, to)).unwrap_or_else(|| panic!("{to} should be rejected"));
        assert!(output.contains(expected), "{to}: {output}");
    }
}
