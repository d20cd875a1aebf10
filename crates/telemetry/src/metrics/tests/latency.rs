use super::*;

fn quantile(row: &RequestStats, quantile: f64) -> f64 {
    let samples = &row.latency.as_ref().expect("a latency").samples;
    samples[(quantile * samples.len() as f64) as usize]
}

/// Builds the series of a histogram at 100 req/s. `shares` has each bucket's upper bound and cumulative fraction of
/// requests.
fn buckets(instance: &str, shares: &[(f64, f64)], mean: f64) -> Vec<Value> {
    let name =
        |part: &str, le: &str| format!("http_request_duration_seconds_{part}{{instance='{instance}',le='{le}'}}");
    let all = shares.iter().map(|(bound, share)| counter(&name("bucket", &bound.to_string()), 100.0 * share));
    all.chain([counter(&name("bucket", "+Inf"), 100.0), counter(&name("sum", ""), 100.0 * mean)]).collect()
}

#[test]
fn an_exponential_distribution_is_recovered_from_its_histogram() {
    let row = only(&read(&plain()));
    close(mean(&row), 0.02);
    [0.5, 0.95, 0.99].into_iter().for_each(|q| within(quantile(&row, q), -0.02 * libm::log(1.0 - q), 0.04));
    let latency = row.latency.expect("a histogram");
    assert_eq!(latency.quantile_bounds, [Some((0.01, 0.02)), Some((0.05, 0.1)), Some((0.05, 0.1))]);
    assert_eq!(latency.source, "http_request_duration_seconds (s) in all.json");
}

#[test]
fn a_log_normal_distribution_is_recovered_from_the_default_buckets() {
    for (median, sigma) in [(0.17, 0.45), (0.03, 1.0), (0.6, 0.3)] {
        let share = |bound: f64| 0.5 * libm::erfc(-libm::log(bound / median) / sigma / std::f64::consts::SQRT_2);
        let shares = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0].map(|it| (it, share(it)));
        let row = only(&read(&buckets("a", &shares, median * libm::exp(sigma * sigma / 2.0))));
        within(quantile(&row, 0.5), median, 0.01);
        within(quantile(&row, 0.99), median * libm::exp(2.326 * sigma), 0.02);
    }
}

#[test]
fn estimated_latencies_match_the_histogram_sum_and_stay_in_their_buckets() {
    for expected in [0.026, 0.037, 0.049] {
        let row = only(&read(&buckets("a", &[(0.025, 0.0), (0.05, 1.0)], expected)));
        close(mean(&row), expected);
        assert!(quantile(&row, 0.0) >= 0.025 && quantile(&row, 0.9999) <= 0.05);
    }
    let row = only(&read(&buckets("a", &[(0.1, 0.9)], 3.0)));
    close(mean(&row), 3.0);
    assert_eq!(row.latency.expect("a histogram").quantile_bounds, [Some((0.0, 0.1)), None, None]);
}

#[test]
fn histograms_with_different_bucket_bounds_are_merged() {
    let row = only(&read(&[buckets("a", &[(0.1, 0.2), (1.0, 1.0)], 0.3), buckets("b", &[(0.5, 1.0)], 0.1)].concat()));
    close(mean(&row), 0.2);
    assert_eq!(row.latency.expect("a histogram").quantile_bounds[2], Some((0.1, 1.0)));
}

#[test]
fn a_native_histogram_is_read_across_a_change_of_resolution() {
    let sample = |time: u32| {
        let count = f64::from(100 * (600 + time));
        let buckets = match time {
            ..60 => json!([
                [0, "0.015625", "0.022", (count / 2.0).to_string()],
                [0, "0.022", "0.03125", (count / 2.0).to_string()]
            ]),
            _ => json!([[0, "0.015625", "0.03125", count.to_string()]]),
        };
        let (count, sum) = (count.to_string(), (count * 0.02).to_string());
        json!([START + f64::from(time), { "count": count, "sum": sum, "buckets": buckets }])
    };
    let metric = json!({ "__name__": "http_request_duration_seconds", "job": "shop" });
    let histograms: Vec<Value> = (0..=120).step_by(15).map(sample).collect();
    let row = only(&read(&[json!({ "metric": metric, "histograms": histograms })]));
    close(rate(&row), 100.0);
    close(mean(&row), 0.02);
    let latency = row.latency.expect("a histogram");
    assert_eq!((latency.count, latency.quantile_bounds[0]), (12_000.0, Some((0.015625, 0.03125))));
    close(mean(&only(&read(&[json!({ "metric": metric, "histogram": sample(0) })]))), 0.02);
}

#[test]
fn summary_quantiles_0_and_1_do_not_distort_the_latency_estimate() {
    let known = [("0", 0.001), ("0.5", 0.015), ("0.9", f64::NAN), ("0.99", 0.09), ("1", 2.0)];
    let mut all =
        known.map(|(q, value)| level(&format!("http_request_duration_seconds{{quantile='{q}'}}"), value)).to_vec();
    all.extend([
        counter("http_request_duration_seconds_count", 100.0),
        counter("http_request_duration_seconds_sum", 2.0),
    ]);
    let row = only(&read(&all));
    close(mean(&row), 0.02);
    within(quantile(&row, 0.5), 0.015, 0.01);
    within(quantile(&row, 0.99), 0.09, 0.02);
    let only_mean = read(&all[5..]);
    close(mean(&only(&only_mean)), 0.02);
    has_note(&only_mean, &["only a mean"]);
}

#[test]
fn the_quantile_of_a_query_result_is_read_from_its_file_name() {
    for (name, q, value) in [("shop-p99.json", 0.99, 0.2), ("p75.json", 0.75, 0.2), ("median_ms.json", 0.5, 200.0)] {
        let row = only(&files(&[(name, &[level("{service='shop'}", value)])]));
        within(quantile(&row, q), 0.2, 0.02);
        assert_eq!((row.total, row.failed, row.arrivals.len()), (0.0, None, 0));
    }
    let row = only(&files(&[("p50.json", &[level("{}", 0.1)]), ("latency-p99.json", &[level("{}", 0.2)])]));
    within(quantile(&row, 0.5), 0.1, 0.01);
    within(quantile(&row, 0.99), 0.2, 0.01);
    let metrics = files(&[("all.json", &plain()), ("p99.json", &[level("{job='shop'}", f64::NAN)])]);
    close(mean(&only(&metrics)), 0.02);
    has_note(&metrics, &["no data: p99.json"]);
}
