use super::*;

const OK: &str = "http_requests_total{job='shop',instance='a',code='200'}";
const FAILED: &str = "http_requests_total{job='shop',instance='a',code='503'}";

#[test]
fn a_counter_that_resets_is_counted_from_zero() {
    let row = only(&read(&[
        points(OK, [(0, 100.0), (60, 640.0), (120, 1_180.0)]),
        points(FAILED, [(0, 500.0), (60, 60.0), (120, 120.0)]),
    ]));
    assert_eq!((row.total, row.failed, row.failure_status), (1_200.0, Some(120.0), Some(503)));
}

#[test]
fn a_counter_created_mid_period_contributes_its_first_value() {
    let row = only(&read(&[counter(OK, 100.0), points(FAILED, [(90, 700.0), (105, 700.0), (120, 700.0)])]));
    assert_eq!(row.failed, Some(700.0));
    // The first value of a newly discovered target must not count: it includes requests from before the period.
    let late = points("http_requests_total{job='shop',instance='b',code='200'}", [(105, 700.0), (120, 710.0)]);
    close(only(&read(&[counter(OK, 100.0), late])).total, 12_010.0);
}

#[test]
fn counts_are_interpolated_at_window_edges() {
    let metrics = read(&plain());
    assert_eq!(metrics.period(), Some(START..START + 120.0));
    for (window, total) in [(START - 50.0..START + 100.0, 10_000.0), (START + 100.0..START + 120.0, 2_000.0)] {
        let row = &metrics.requests(Some(&window), &resolve)[0];
        close(row.total, total);
        close(rate(row), 100.0);
        close(mean(row), 0.02);
        close(row.latency.as_ref().expect("a histogram").count, total);
    }
    assert_eq!(metrics.requests(Some(&(0.0..1.0)), &resolve), []);
}

#[test]
fn a_very_low_request_rate_is_not_rounded_to_zero() {
    close(rate(&only(&read(&[counter(OK, 0.0005)]))), 0.0005);
}

#[test]
fn requests_in_overlapping_exports_are_counted_once() {
    let early = [counter_in(OK, 100.0, 0, 300)];
    let late = [counter_in(OK, 100.0, 150, 450)];
    close(only(&files(&[("b.json", &late), ("a.json", &early)])).total, 45_000.0);
    // Another Prometheus replica is five seconds behind.
    let behind = [points(OK, (151..=451).step_by(15).map(|time| (time, 100.0 * f64::from(595 + time))))];
    close(only(&files(&[("a.json", &early), ("b.json", &behind)])).total, 44_600.0);
}

#[test]
fn a_gap_in_the_samples_does_not_lower_the_rate() {
    let after = [points(OK, (0..=120).step_by(15).map(|time| (86_400 + time, 100.0 * f64::from(time))))];
    let row = only(&files(&[("a.json", &[counter(OK, 100.0)]), ("b.json", &after)]));
    close(rate(&row), 100.0);
    close(row.total, 24_000.0);
}

#[test]
fn scrape_offsets_do_not_distort_the_rate() {
    let other = counter_in("http_requests_total{job='shop',instance='b',code='200'}", 100.0, 7, 127);
    only(&read(&[counter(OK, 100.0), other])).arrivals.iter().for_each(|it| close(it.count / it.length, 200.0));
}

#[test]
fn nan_infinite_and_negative_samples_are_ignored() {
    let values = [(0, 0.0), (15, f64::NAN), (30, 3_000.0), (45, f64::INFINITY), (60, 6_000.0), (75, -1.0)];
    close(rate(&only(&read(&[points(OK, values)]))), 100.0);
}

#[test]
fn unnamed_query_results_are_classified_by_their_file_name() {
    let requests = [level("{service='shop'}", 12.5)];
    close(only(&files(&[("dir/rates.json", &requests)])).total, 1_500.0);
    assert_eq!(only(&files(&[("requests.json", &requests)])).failed, None);
    assert_eq!(only(&files(&[("requests.json", &requests), ("errors.json", &[])])).failed, Some(0.0));
    // A query such as `rate(...) > 0` has samples only when there are errors. The gaps must count as zero.
    let errors = [points("{}", [(30, 1.0), (105, 2.0)])];
    assert_eq!(only(&files(&[("requests.json", &requests), ("errors.json", &errors)])).failed, Some(45.0));
    let another_day = [points("{}", [(9_000, 1.0), (9_015, 2.0)])];
    assert_eq!(only(&files(&[("requests.json", &requests), ("errors.json", &another_day)])).failed, None);
    assert_eq!(only(&files(&[("cart-requests.json", &[level("{}", 1.0)])])).service, Some(known("cart")));
    for name in ["latency.json", "http-request-duration-avg.json", "error-ratio.json", "shop.json"] {
        let metrics = files(&[(name, &requests)]);
        assert_eq!(metrics.requests(None, &resolve), []);
        has_note(&metrics, &["must be named", name]);
    }
    has_note(&files(&[("requests.json", &[counter("{}", 1.0)])]), &["only rises"]);
}

#[test]
fn a_service_missing_from_the_error_query_has_no_errors() {
    let requests = [level("{service='cart'}", 10.0), level("{service='shop'}", 10.0)];
    let metrics = files(&[("requests.json", &requests), ("errors.json", &[level("{service='shop'}", 1.0)])]);
    assert_eq!(metrics.requests(None, &resolve).iter().map(failed_share).collect::<Vec<_>>(), [0.0, 0.1]);
}

#[test]
fn extreme_numbers_give_finite_results() {
    let numbers = ["0", "1e-300", "1e-9", "0.5", "0.99", "1", "7", "1e11", "1e29", "1e308", "-1", "NaN", "+Inf"];
    let mut state = 1_u64;
    let mut pick = |count: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % count
    };
    for case in 0..120 {
        let mut lines = String::new();
        for _ in 0..24 {
            let [bound, value, time] = [(); 3].map(|()| numbers[pick(numbers.len())]);
            let part =
                if case % 2 == 0 { format!("_bucket{{le=\"{bound}\"}}") } else { format!("{{quantile=\"{bound}\"}}") };
            let part = [&*part, &*part, "_sum", "_count"][pick(4)];
            let time = if case % 3 == 0 { "" } else { time };
            lines += &format!("http_request_duration_seconds{part} {value} {time}\n");
            lines += &format!("process_cpu_seconds_total {value} {time}\n");
        }
        let metrics = text(&[("a.prom", &lines)]);
        let mut results: Vec<f64> = metrics.cpu(None, &resolve).iter().map(|usage| usage.cores).collect();
        for row in metrics.requests(None, &resolve) {
            results.extend(row.arrivals.iter().map(|it| it.count / it.length).chain([row.total]));
            results.extend(row.latency.into_iter().flat_map(|it| it.samples.into_iter().chain([it.mean, it.count])));
        }
        assert!(results.iter().all(|number| number.is_finite() && *number >= 0.0), "{lines}");
    }
}
