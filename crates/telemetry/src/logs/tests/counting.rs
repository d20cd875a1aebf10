//! Tests how access logs are counted: request rates, covered periods, duplicates and routes.

use super::*;
use crate::logs::store::{CAPACITY, mix};

/// Generates `count` log lines at an even `rate` from `start` seconds. `pattern` gives the template of the nth line.
fn series(count: usize, rate: f64, start: f64, pattern: &dyn Fn(usize) -> String) -> Vec<String> {
    (0..count).map(|n| fill(&pattern(n), n, start + n as f64 / rate)).collect()
}

/// A log line template with a pseudo-random duration derived from `n` and `seed`.
fn varied(n: usize, seed: u64) -> String {
    format!("COMBINED 0.{:03}", 20 + mix(n as u64, seed) % 5)
}

#[test]
fn whole_second_timestamps_give_an_accurate_request_rate() {
    for (count, truth, start) in [(3_600, 12.0, 0.75), (100, 20.0, 0.5), (30, 1.0, 0.0), (20, 0.1, 0.0)] {
        let logs = read(&[&series(count, truth, start, &|_| "COMBINED 0.300".to_owned())]);
        assert_eq!(total(&logs), count as f64);
        assert!((rate(&logs) / truth - 1.0).abs() < 0.002, "{} for {truth}", rate(&logs));
    }
}

#[test]
fn requests_are_assigned_to_time_windows_by_their_arrival_time() {
    let line = |n| format!(r#"{{"msec":EPOCH,"path":"/","status":200,"request_time":{}}}"#, if n < 30 { 5 } else { 6 });
    let late = |n: usize| n as f64 + if n < 30 { 5.0 } else { 6.0 };
    let logs = read(&[&(0..40).map(|n| fill(&line(n), n, late(n))).collect::<Vec<_>>()]);
    let period = logs.period().expect("a period");
    assert_eq!(period.start, START);
    for (window, count, mean) in [(START..START + 30.0, 30.0, 5.0), (START + 30.0..period.end, 10.0, 6.0)] {
        let stats = &logs.requests(&window, &resolve)[0];
        assert_eq!((stats.total, stats.latency.as_ref().map(|latency| latency.mean)), (count, Some(mean)));
        assert_eq!(stats.arrivals.iter().map(|interval| interval.count).sum::<f64>(), count);
    }
}

#[test]
fn outlying_dates_are_excluded_and_reported() {
    let mut lines = lines("COMBINED 0.020");
    lines.insert(0, lines[0].replace("2026", "1970"));
    lines.insert(7, lines[1].replace("2026", "9999"));
    lines.push(fill("COMBINED 0.020", 0, 600.0));
    let logs = read(&[&lines]);
    assert!((rate(&logs) - 2.0).abs() < 1e-4);
    assert_note(&logs, "3 log lines dated far from the rest: 0.log:1, 0.log:8, 0.log:43");
}

#[test]
fn periodic_bursts_are_not_dropped_as_outlying_dates() {
    let lines: Vec<_> = (0..200).map(|n| fill(ISTIO, n, (n / 10 * 120) as f64 + (n % 10) as f64 / 100.0)).collect();
    assert_eq!(total(&read(&[&lines])), 200.0);
}

#[test]
fn upgraded_connections_and_health_checks_are_not_counted() {
    let mut lines = lines("COMBINED 0.020 0.020");
    lines.push(fill("COMBINED 30.000 30.000", 0, 9.0).replace(" 200 ", " 101 "));
    lines.push(lines[3].replace("/cart", "/healthz"));
    lines.push(lines[3].replace("curl/8", "kube-probe/1.30"));
    let logs = read(&[&lines]);
    assert_eq!(requests(&logs)[0].latency.as_ref().map(|latency| &latency.samples), Some(&vec![0.02; 36]));
    assert_eq!(total(&logs), 40.0);
    assert_note(&logs, "2 log lines of health checks");
    assert_note(&logs, "1 log line of upgraded connections");
}

#[test]
fn requests_in_overlapping_logs_count_once_and_logs_of_different_replicas_are_summed() {
    let first = series(600, 10.0, 0.0, &|n| varied(n, 1));
    let second = series(600, 10.0, 0.0, &|n| varied(n, 2));
    assert_eq!(total(&read(&[&first, &first, &first])), 600.0);
    assert_eq!(total(&read(&[&[first.clone(), first.clone()].concat()])), 600.0);
    let overlapping = read(&[&first[..400], &first[200..]]);
    assert_eq!(total(&overlapping), 600.0);
    assert_note(&overlapping, "200 requests in 1.log once, because of the same lines in 0.log");
    assert_eq!(total(&read(&[&first[305..], &first[..305]])), 600.0, "rotated");
    let replicas = read(&[&first, &second]);
    assert_eq!(total(&replicas), 1_200.0);
    assert_note(&replicas, "added up");
    assert_eq!(total(&read(&[&lines("a-1 | COMBINED"), &lines("a-2 | COMBINED")])), 80.0);
}

#[test]
fn a_request_logged_by_two_proxies_is_counted_once() {
    let inbound = ISTIO.replace("outbound|80||shop.prod.svc.cluster.local", "inbound|8080||");
    for (outer, inner, evidence) in [
        (ISTIO, &*inbound, "request IDs"),
        (INGRESS, &*inbound, "request IDs"),
        (INGRESS, "COMBINED 0.030 RID", "request IDs"),
        (ALB, "COMBINED 0.030", "routes at the same times"),
    ] {
        let logs = read(&[&lines(inner), &lines(outer)]);
        let [stats] = &requests(&logs)[..] else { panic!("{inner}") };
        assert_eq!((stats.total, stats.failed, &stats.service), (40.0, Some(4.0), &known("shop")), "{inner}");
        assert_note(&logs, &format!("40 requests in 0.log once, because of the same {evidence}"));
    }
}

#[test]
fn different_requests_that_share_an_id_are_not_deduplicated() {
    assert_eq!(total(&read(&[&lines(ISTIO), &lines(&ISTIO.replace("shop", "stock"))])), 80.0, "another service");
    assert_eq!(total(&read(&[&lines(ISTIO), &lines(&ISTIO.replace("10.0.0.4", "10.0.0.3"))])), 80.0, "another caller");
    assert_eq!(total(&read(&[&lines(ALB), &lines(&fill("COMBINED", 0, 9.0).replace("cart", "news"))])), 80.0);
}

#[test]
fn path_segments_with_many_values_collapse_to_a_wildcard() {
    let word = |n: usize| -> String { format!("{n:06}").bytes().map(|digit| char::from(digit + 55)).collect() };
    let path = |n: usize| match n % 4 {
        0 => format!("/blog/{}/comments", word(n % 400)),
        1 => format!("/{}.php", word(n)),
        2 => "/blog/new".to_owned(),
        _ => "/cart".to_owned(),
    };
    let logs = read(&[&series(2_000, 10.0, 0.0, &|n| format!(r#"::1 - - [CLF] "GET {} HTTP/1.1" 200 5"#, path(n)))]);
    let routes: Vec<_> = requests(&logs).into_iter().map(|stats| (stats.route, stats.total)).collect();
    assert_eq!(routes, ["/*", "/blog/*/comments", "/blog/new", "/cart"].map(|route| (route.to_owned(), 500.0)));
    assert_note(&logs, "many different values");
}

#[test]
fn a_large_log_is_sampled_and_keeps_its_rate() {
    let mut lines = series(3 * CAPACITY, 500.0, 0.0, &|n| varied(n, 1));
    lines[30_000] = lines[30_000].replace("2026", "2031");
    for (logs, tolerance) in [(read(&[&lines]), 0.001), (read(&[&lines, &lines]), 0.005)] {
        assert!(logs.store.entries.len() < CAPACITY);
        let stats = &requests(&logs)[0];
        assert!((rate(&logs) / 500.0 - 1.0).abs() < tolerance, "{}", rate(&logs));
        assert!((stats.failed.expect("failures") / stats.total - 0.1).abs() < 0.01);
        assert!((stats.latency.as_ref().expect("a latency").mean - 0.022).abs() < 1e-4);
        assert_note(&logs, "0.log:30001");
        assert_note(&logs, "from a sample of");
    }
}

#[test]
fn mixed_formats_in_one_log_are_not_deduplicated() {
    let pattern = |n| if n % 4 == 0 { "COMBINED 90 0.001 [] [] - - - -" } else { INGRESS }.to_owned();
    assert_eq!(total(&read(&[&series(200, 10.0, 0.0, &pattern)])), 200.0);
}

#[test]
fn logs_of_different_periods_get_a_partial_coverage_note() {
    let first = series(600, 10.0, 0.0, &|n| varied(n, 1));
    let second = series(600, 10.0, 0.0, &|n| varied(n, 2));
    assert_note(&read(&[&first, &second[..300]]), "only partly covered by 0.log and 1.log");
    let later = series(40, 2.0, 20.0, &|_| ISTIO.replace("shop", "stock"));
    assert_note(&read(&[&lines(ISTIO), &later]), "only partly covered");
    for logs in [read(&[&first, &second]), read(&[&first[..300], &first[300..]]), read(&[&first[..400], &first[200..]])]
    {
        assert!(!logs.notes(&resolve).concat().contains("partly"));
    }
}
