//! Tests that the snapshots of `test` catch regressions, but not the luck of another seed.

use crate::support::scratch::Scratch;

const SHOP: &str = r#"Scenario(
    name: "Shop", duration: "1min", seed: 1,
    nodes: { "all": (count: 3, cpu: "8", memory: "32GiB", price: 0.4) },
    components: { "pages": Cache(entries: 500, shared: true), "mails": Queue(to: "mailer/send"), "etcd": Store() },
    services: {
        "web": (replicas: 3, workers: None, error_rate: "2%", endpoints: { "get": [
            Use(of: "pages", steps: [Work("1ms")]), Use(of: "mails"), Sleep(LogNormal(mean: "200ms", cv: 0.4)),
        ] }),
        "mailer": (workers: None, endpoints: { "send": [Sleep("10ms")] }),
    },
    workloads: { "users": (to: "web", rate: "30/s", keys: Uniform(keys: 400), policies: [Retry(attempts: 2)]) },
    faults: [(what: LoseMembers, target: (component: "etcd"), when: At("10s"), lasts: "20s")],
    expect: [(slo: "users", good: "90%", within: "2s")],
)"#;

#[test]
fn a_snapshot_catches_changes_in_cost_replicas_and_components() {
    let scratch = Scratch::new("snapshot-regressions", "shop.ron", SHOP);
    scratch.expect(0, "test --update --cap 16");

    for (old, new, key) in [
        ("count: 3", "count: 4", "cost"),
        ("replicas: 3", "replicas: 2", "web.replicas.mean"),
        ("entries: 500", "entries: 100", "pages.hit_ratio"),
        ("\"10ms\"", "\"20ms\"", "mails.delay.p99"),
        ("200ms", "240ms", "users.latency.p50"),
        ("Retry(attempts: 2)", "", "users.error_rate"),
        ("Store()", r#"Store(group: (raft: (election_timeout: ("3s", "6s"))))"#, "etcd.leaderless"),
    ] {
        for seed in ["seed: 1", "seed: 2"] {
            scratch.write("shop.ron", &SHOP.replace(old, new).replace("seed: 1", seed));
            let output = scratch.expect(4, "test --cap 16");
            assert!(output.contains(&format!("snapshot: {key}: ")), "{output}");
        }
    }
}

#[test]
fn other_seeds_leave_a_snapshot_unchanged() {
    let scratch = Scratch::new("snapshot-seeds", "shop.ron", SHOP);
    scratch.expect(0, "test --update --cap 16");

    let mut unchanged = 0;
    for seed in 2..=21 {
        scratch.write("shop.ron", &SHOP.replace("seed: 1", &format!("seed: {seed}")));
        unchanged += u32::from(scratch.code(&["test", "--cap", "16"]) == 0);
    }
    assert!(unchanged >= 19, "{unchanged} of 20");
}

#[test]
fn a_snapshot_of_release_0_2_is_compared_on_what_it_has() {
    let scratch = Scratch::new("snapshot-earlier", "shop.ron", &SHOP.replace("count: 3", "count: 4"));
    scratch.write("snapshots/shop.test.snap", include_str!("../fixtures/inputs/shop-afe42d22.test.snap"));
    scratch.expect(0, "test --cap 16");

    scratch.write("shop.ron", &SHOP.replace("200ms", "240ms"));
    assert!(scratch.expect(4, "test --cap 16").contains("users.latency.p50"));

    scratch.write("shop.ron", SHOP);
    scratch.expect(0, "test --update --cap 16");
    assert!(scratch.read("snapshots/shop.test.snap").contains("\ncost: "));
}
