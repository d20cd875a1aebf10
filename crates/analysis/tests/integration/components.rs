//! Tests components against closed-form results, and checks their behaviour after crashes.

use sim_core::results::Results;

use crate::helpers::{near, value};

/// Runs a shop with `servers` replicas, a store behind it, and `component` between them.
fn run(component: &str, servers: u32, rate: &str, steps: &str, more: &str) -> Results {
    let text = format!(
        r#"Scenario(
            name: "components", duration: "2h", warm_up: "5min", sample_every: "10s",
            components: {{ "it": {component} }},
            services: {{
                "shop": (replicas: {servers}, workers: None, endpoints: {{ "ask": [{steps}] }}),
                "store": (replicas: 1, workers: 1, endpoints: {{ "get": [Work(Exponential(mean: "100ms"))] }}),
            }},
            workloads: {{ "crowd": (to: "shop/ask", rate: "{rate}", keys: Uniform(keys: 100)) }},
            {more}
        )"#
    );
    crate::helpers::run(text)
}

const FETCH: &str = r#"Use(of: "it", steps: [Sleep("1ms")])"#;

#[test]
fn cache_hit_ratio_follows_from_capacity_and_ttl() {
    let ratio = |cache: &str, servers| value(&run(cache, servers, "100/s", FETCH, ""), "component", "it", "hit_ratio");
    // Each key is requested once per second, so each miss is followed by nine seconds of hits.
    near(ratio(r#"Cache(entries: 1000, ttl: "9s")"#, 1), 90.0, 0.005);
    // With three servers, each local cache sees a third of the requests, so a miss is followed by three hits.
    near(ratio(r#"Cache(entries: 1000, ttl: "9s")"#, 3), 75.0, 0.01);
    near(ratio(r#"Cache(entries: 1000, ttl: "9s", shared: true)"#, 3), 90.0, 0.005);
    // The cache holds 30 of 100 equally popular keys.
    near(ratio("Cache(entries: 30)", 1), 30.0, 0.01);
}

#[test]
fn a_cache_is_empty_after_a_crash_or_a_flush() {
    let misses = |cache: &str, fault: &str| {
        let faults = format!(r#"faults: [(what: {fault}, when: At("1h"))]"#);
        let results = run(cache, 1, "100/s", FETCH, &faults);
        let ended = value(&results, "service", "shop", "ok");
        (ended * (1.0 - value(&results, "component", "it", "hit_ratio") / 100.0)).round()
    };
    // After the warm-up, the only cache misses are one for each key that the crash or flush removed.
    assert_eq!(misses("Cache(entries: 100)", r#"Flush("it")"#), 100.0);
    assert_eq!(misses("Cache(entries: 100)", "Crash()"), 100.0);
    assert_eq!(misses("Cache(entries: 100, shared: true)", "Crash()"), 0.0);
    // Warming takes time, so requests miss some of its keys too.
    assert!((1.0..100.0).contains(&misses("Cache(entries: 100, warm: 100)", "Crash()")));
    assert!((41.0..100.0).contains(&misses("Cache(entries: 100, warm: 60)", r#"Flush("it")"#)));
}

#[test]
fn requests_during_a_fetch_are_coalesced_or_served_stale() {
    // Each key is requested once per second, has a TTL of 9 s, and takes 1 s to fetch.
    let shares = |cache: &str| {
        let steps = r#"Use(of: "it", steps: [Sleep("1s")])"#;
        let results = run(&format!(r#"Cache(entries: 100, ttl: "9s", {cache})"#), 1, "100/s", steps, "");
        let share =
            |name| 100.0 * value(&results, "component", "it", name) / value(&results, "workload", "crowd", "requests");
        (
            value(&results, "component", "it", "hit_ratio"),
            share("coalesced"),
            share("stale"),
            value(&results, "workload", "crowd", "latency.p99"),
        )
    };
    // Of every eleven requests, one fetches, one waits for that fetch, and nine hit.
    let (hits, coalesced, stale, _) = shares("coalesce: Collapse");
    near(hits, 100.0 * 9.0 / 11.0, 0.005);
    near(coalesced, 100.0 / 11.0, 0.03);
    assert_eq!(stale, 0.0);
    // `Lock` only coalesces requests for keys that were never cached, not for expired ones.
    assert_eq!(shares("coalesce: Lock()").1, 0.0);
    // The first request after expiry and one during the refresh get the stale value, so no request waits.
    let (hits, _, stale, latency) = shares(r#"stale_while_revalidate: "1h""#);
    near(stale, 100.0 * 2.0 / 11.0, 0.03);
    assert_eq!((hits, latency), (100.0, 0.0));
    // Without background updates, the first request fetches, and only the second gets the stale value.
    near(shares(r#"stale_while_revalidate: "1h", background_update: false"#).2, 100.0 / 11.0, 0.03);
}

#[test]
fn stale_if_error_hides_an_outage_and_negative_caching_prolongs_it() {
    let failed = |cache: &str| {
        let fetch = r#"Use(of: "it", steps: [Call(to: "store/get")])"#;
        let outage = r#"faults: [(what: Errors("100%"), target: (service: "store"), when: At("1h"), lasts: "10min")]"#;
        let results = run(&format!("Cache(entries: 100, ttl: \"1min\", {cache})"), 1, "5/s", fetch, outage);
        (value(&results, "workload", "crowd", "failed"), value(&results, "service", "store", "failed"))
    };
    let (without, asked) = failed("");
    assert!(without > 2_000.0, "{without} failed");
    let with = failed(r#"stale_if_error: "1h""#).0;
    assert!(with < 30.0, "{with} failed");
    // Negative caching sends fewer requests to the origin, but keeps failing clients after the outage.
    let (longer, asked_less) = failed(r#"negative_ttl: "5min""#);
    assert!(longer > 1.1 * without && asked_less < 0.2 * asked, "{longer} failed, {asked_less} asked");
}

#[test]
fn write_behind_loses_pending_writes_in_a_crash() {
    let write = r#"Use(of: "it", to: "write", steps: [Call(to: "store/get")])"#;
    let crashes = r#"faults: [(what: Crash(), target: (service: "shop"), when: Every(interval: "10min"))]"#;
    let through = run("Cache(entries: 100)", 3, "5/s", write, crashes);
    assert!(value(&through, "workload", "crowd", "latency.p50") > 50.0);
    let behind = run(r#"Cache(entries: 100, write_behind: "2s")"#, 3, "5/s", write, crashes);
    assert_eq!(value(&behind, "workload", "crowd", "latency.p99"), 0.0, "writers do not wait");
    let answered = value(&behind, "workload", "crowd", "ok");
    let lost = value(&behind, "component", "it", "lost");
    assert!((5.0..=200.0).contains(&lost), "{lost} are lost in eleven crashes");
    // Writes to the same key within two seconds are merged.
    let written = value(&behind, "service", "store", "ok");
    assert!(written < answered - lost && written > 0.93 * answered, "{answered} were answered, {written} written");
}

#[test]
fn lock_wait_matches_queueing_theory() {
    let hold = r#"Use(of: "it", steps: [Sleep(Exponential(mean: "100ms"))])"#;
    // M/M/1 and M/M/2 at 50% utilisation.
    let single = run("Lock()", 3, "5/s", hold, "");
    near(value(&single, "component", "it", "wait.mean"), 100.0, 0.1);
    near(value(&single, "component", "it", "waiting"), 0.5, 0.1);
    near(value(&single, "workload", "crowd", "latency.mean"), 200.0, 0.05);
    let two = run("Lock(holders: 2)", 3, "10/s", hold, "");
    near(value(&two, "workload", "crowd", "latency.mean"), 133.3, 0.03);
}

#[test]
fn lock_waiters_time_out_and_crashed_holders_release_the_lock() {
    let hold = r#"Use(of: "it", steps: [Sleep("100ms")])"#;
    let late = run(r#"Lock(timeout: "50ms")"#, 3, "20/s", hold, "");
    let gave_up = value(&late, "component", "it", "gave_up");
    let failed = value(&late, "workload", "crowd", "failed");
    assert!(gave_up > 1_000.0 && (gave_up - failed).abs() < 3.0, "{gave_up} {failed}");
    // Expect about nine successes per second: however many requests wait, the lock can be acquired at most ten times
    // per second.
    near(value(&late, "workload", "crowd", "ok") / (115.0 * 60.0), 9.0, 0.1);
    // Holders and waiters crash every minute, and no lock is leaked.
    let crashes = r#"faults: [(what: Crash(), when: Every(interval: "1min")), (what: Pause(), when: Every(interval: "7min"), lasts: "5s")]"#;
    let crashed = run("Lock(holders: 2)", 3, "15/s", hold, crashes);
    assert!(value(&crashed, "workload", "crowd", "latency.p50") < 200.0, "the line is short again after each crash");
    assert!(value(&crashed, "component", "it", "waiting") < 5.0);
}

#[test]
fn messages_wait_for_free_consumers_and_none_is_lost() {
    let publish = r#"Use(of: "it")"#;
    // M/M/1 at 50% utilisation: the delay from publication to completion is twice the service time.
    let results = run(r#"Queue(to: "store/get")"#, 3, "5/s", publish, "");
    near(value(&results, "component", "it", "delay.mean"), 200.0, 0.1);
    near(value(&results, "component", "it", "waiting"), 0.5, 0.1);
    assert_eq!(value(&results, "workload", "crowd", "latency.p99"), 0.0, "publishers do not wait");
    // The consumer crashes seven times, with up to five prefetched messages. Crashes are over ten minutes apart, so it
    // restarts without backoff.
    let crashes = r#"faults: [(what: Crash(), target: (service: "store"), when: Every(interval: "15min"))]"#;
    let crashed = run(r#"Queue(to: "store/get", prefetch: 5)"#, 3, "5/s", publish, crashes);
    let count = |name| value(&crashed, "component", "it", name);
    let done = value(&crashed, "service", "store", "ok");
    assert!((count("published") - done).abs() < 20.0, "{} published, {done} done", count("published"));
    let again = count("delivered") - done;
    assert!((1.0..=35.0).contains(&again), "{again} were delivered again");
}

#[test]
fn a_stream_consumer_resumes_from_its_committed_offset_after_a_crash() {
    let publish = r#"Use(of: "it")"#;
    // Four partitions share one worker: M/M/1 at 50% utilisation.
    let results = run(r#"Stream(to: "store/get", partitions: 4)"#, 3, "5/s", publish, "");
    near(value(&results, "component", "it", "delay.mean"), 200.0, 0.1);
    near(value(&results, "component", "it", "lag"), 1.0, 0.1);
    // The consumer crashes every 15 minutes, and commits its offset every minute.
    let crashes = r#"faults: [(what: Crash(), target: (service: "store"), when: Every(interval: "901s"))]"#;
    let crashed = |commit: &str| {
        let stream = format!(r#"Stream(to: "store/get", partitions: 4, session_timeout: "10s", commit: {commit})"#);
        let results = run(&stream, 3, "5/s", publish, crashes);
        ["published", "handled", "handled_again", "skipped"].map(|name| value(&results, "component", "it", name))
    };
    let [published, handled, again, skipped] = crashed(r#"Every("1min")"#);
    assert!(
        again > 50.0 && skipped == 0.0 && (published + again - handled).abs() < 20.0,
        "{handled} of {published}, {again} twice"
    );
    let [published, handled, again, skipped] = crashed("Before");
    assert!(
        again == 0.0 && (published - handled - skipped).abs() < 20.0,
        "{handled} of {published}, {skipped} skipped"
    );
}

#[test]
fn a_consumer_that_exceeds_max_poll_interval_reprocesses_its_batch() {
    // One poll returns up to 20 s of work with 200 records and 50 s with 500, so only the second run exceeds the 30 s
    // `max_poll_interval`.
    let [in_time, too_late] = [200, 500].map(|records| {
        let stream =
            format!(r#"Stream(to: "store/get", partitions: 4, max_poll_records: {records}, max_poll_interval: "30s")"#);
        let results = run(&stream, 3, "20/s", r#"Use(of: "it")"#, "");
        ["handled", "handled_again", "expelled"].map(|name| value(&results, "component", "it", name))
    });
    assert_eq!(in_time[1..], [0.0, 0.0]);
    let [handled, again, expelled] = too_late;
    assert!(expelled > 50.0 && again > 0.9 * handled, "{handled}, {again} of them again, {expelled} times expelled");
}

#[test]
fn a_queue_drops_rejects_or_expires_messages_at_its_limits() {
    let publish = r#"Use(of: "it")"#;
    // The load is twice the consumer's capacity.
    let count = |limits: &str, names: [&str; 2]| {
        let results = run(&format!(r#"Queue(to: "store/get", {limits})"#), 3, "20/s", publish, "");
        let failed = value(&results, "workload", "crowd", "failed");
        (names.map(|name| value(&results, "component", "it", name) / (115.0 * 60.0)), failed / (115.0 * 60.0))
    };
    let ([dropped, waiting], failed) = count("max_length: 100", ["dropped", "waiting"]);
    near(dropped, 10.0, 0.05);
    near(waiting * (115.0 * 60.0), 100.0, 0.05);
    assert_eq!(failed, 0.0);
    let ([refused, published], failed) = count("max_length: 100, overflow: RejectPublish", ["refused", "published"]);
    near(refused, 10.0, 0.05);
    near(published, 10.0, 0.05);
    near(failed, refused, 0.01);
    near(count(r#"message_ttl: "30s""#, ["expired", "published"]).0[0], 10.0, 0.05);
}

#[test]
fn a_store_commits_each_write_once_and_stays_consistent_under_faults() {
    let steps = r#"Use(of: "it", to: "put"), Use(of: "it", to: "get")"#;
    let faults = r#"regions: { "here": (city: "frankfurt", zones: 3) }, faults: [
        (what: LoseMembers, target: (component: "it"), when: Every(interval: "1min"), lasts: "40s"),
        (what: Partition, target: (component: "it", count: 1), when: Every(interval: "97s"), lasts: "CUT"),
        (what: DiskStress(50.0), target: (component: "it", count: 2), when: Every(interval: "5min"), lasts: "1min"),
        (what: ClockSkew(offset: "3s", drift: "20%"), target: (component: "it", count: 1), when: Every(interval: "7min"), lasts: "2min"),
        (what: Crash(), when: Every(interval: "11min")),
        (name: "disk", what: LoseMembers(disk: Empty), target: (component: "it"), when: Every(interval: "13min")),
    ], actions: [(do: Replace, target: (component: "it"), when: On(fact: Begins("disk"), times: 100))]"#;
    // A short cut loses nothing. Each of the 74 long ones closes the connections, and a member's messages are then lost
    // until it redials, for half a second on average. A third of the clients use that member.
    let cuts = [("3s", 1.0), ("20s", 74.0 * 0.5 * 20.0 / 3.0)];
    let stores = ["group: (members: 5)", "group: (members: 5), at_follower: Refuse"];
    let cases = Vec::from_iter(stores.into_iter().flat_map(|store| cuts.map(|cut| (store, cut))));

    for (store, (cut, failures_max)) in crate::support::sampled("scenarios", cases) {
        let faults = &faults.replace("CUT", cut);
        let results = run(
            &format!("Store({store}, check: true, retry_writes: true, timeout: \"20s\")"),
            3,
            "20/s",
            steps,
            faults,
        );
        let metric = |name| value(&results, "component", "it", name);
        assert_eq!((metric("violations"), metric("stale")), (0.0, 0.0), "{store}");
        assert!(metric("leader_changes") > 100.0 && metric("gave_up") < failures_max, "{store}: {}", metric("gave_up"));
        // Allow some slack in the commit count: a write may have committed even though its client crashed or timed out.
        let answered = value(&results, "service", "shop", "ok");
        assert!(answered > 135_000.0 && (metric("committed") - answered).abs() < 300.0, "{store}");
    }
}

#[test]
fn a_leased_lock_is_exclusive_unless_a_pause_outlasts_the_lease() {
    let hold = r#"Use(of: "it", to: "lock", steps: [Sleep("20ms")])"#;
    let overrun = |lasts: &str| {
        let pause = format!(
            r#"faults: [(what: Pause, target: (count: 1), when: Every(interval: "1min"), lasts: "{lasts}"), (what: Crash(), when: Every(interval: "7min"))]"#
        );
        let results = run(r#"Store(lease: "10s")"#, 3, "20/s", hold, &pause);
        let metric = |name| value(&results, "component", "it", name);
        (metric("expired") > 0.0, metric("overrun") > 0.0)
    };
    // A crashed holder's lease expires in both runs. A paused holder keeps its lock after the 5 s pause, but loses it
    // during the 20 s pause, which outlasts the lease.
    assert_eq!(overrun("5s"), (true, false));
    assert_eq!(overrun("20s"), (true, true));
}

#[test]
fn pool_wait_matches_queueing_theory() {
    let call = r#"Use(of: "it", steps: [Call(to: "store/get")])"#;
    // M/M/1 at 50% utilisation, whether requests queue at the pool or at the store.
    let single = run(r#"Pool(to: "store", max: 1, shared: true)"#, 3, "5/s", call, "");
    near(value(&single, "component", "it", "wait.mean"), 100.0, 0.1);
    near(value(&single, "component", "it", "active"), 0.5, 0.05);
    near(value(&single, "workload", "crowd", "latency.mean"), 200.0, 0.05);
    let many = run(r#"Pool(to: "store")"#, 3, "5/s", call, "");
    assert!(value(&many, "component", "it", "wait.mean") < 0.1);
    near(value(&many, "workload", "crowd", "latency.mean"), 200.0, 0.05);
}

/// Runs a shop that calls a store in another city once per minute.
fn run_remote(pool: &str, store: &str, more: &str) -> Results {
    crate::helpers::run(format!(
        r#"Scenario(
            name: "far", duration: "2h", warm_up: "5min",
            regions: {{ "here": (city: "paris", zones: 1), "there": (city: "new-york", zones: 1) }},
            components: {{ "it": {pool} }},
            services: {{
                "shop": (groups: [(replicas: 1, region: "here")], endpoints: {{ "ask": [Use(of: "it", steps: [Call(to: "store/get")])] }}),
                "store": (groups: [(replicas: 1, region: "there")], {store} endpoints: {{ "get": [Work("1ms")], "login": [Work("50ms")] }}),
            }},
            workloads: {{ "crowd": (from: "here", to: "shop/ask", rate: "1/min", arrivals: Deterministic) }},
            {more}
        )"#
    ))
}

#[test]
fn opening_a_connection_adds_handshake_latency() {
    let latency = |pool: &str| value(&run_remote(pool, "", ""), "workload", "crowd", "latency.mean");
    let trip = latency(r#"Pool(to: "store")"#) - 1.0;
    assert!(trip > 50.0, "an ocean lies between them: {trip}");
    // The 30 s connection lifetime expires between requests, so every request pays for a new handshake.
    near(latency(r#"Pool(to: "store", min: 0, lifetime: "30s")"#), 1.0 + 5.0 * trip, 0.02);
    near(latency(r#"Pool(to: "store", min: 0, lifetime: "30s", round_trips: 1)"#), 1.0 + 2.0 * trip, 0.02);
    let login = latency(r#"Pool(to: "store", min: 0, lifetime: "30s", round_trips: 1, connect: "store/login")"#);
    near(login, 51.0 + 3.0 * trip, 0.02);
}

#[test]
fn a_server_connection_limit_caps_the_pool_size() {
    let open = |pool: &str, store: &str| {
        let results = run_remote(pool, store, "");
        let levels = ["active", "idle"].map(|level| value(&results, "component", "it", level));
        levels[0] + levels[1]
    };
    near(open(r#"Pool(to: "store", max: 30)"#, ""), 30.0, 0.001);
    near(open(r#"Pool(to: "store", max: 30)"#, "connections: 12,"), 12.0, 0.001);
}
