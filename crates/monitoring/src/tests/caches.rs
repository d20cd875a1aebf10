//! Tests that the optimisations (query caches, grouped storage and limited retention) give the same results as plain
//! evaluation.

use std::collections::BTreeMap;

use sim_core::{Draw, RequestRng};

use super::{at, rule, watch};
use crate::promql::{Query, QueryState, Settings};
use crate::series::Store;

const BOUNDS: [&str; 3] = ["0.1", "1.0", "+Inf"];
const QUERIES: [&str; 14] = [
    "histogram_quantile(0.9, sum by (job, le) (rate(t_bucket[2m])))",
    "histogram_quantile(0.5, increase(t_bucket[1m] offset 3m))",
    r#"sum(rate(t_bucket{le="0.1",pod="3"}[45s])) / sum(rate(t_bucket{le=~"1.0|.Inf"}[4m]))"#,
    r#"rate(t_bucket{le="1.0"}[1m]) / ignoring (le) rate(t_bucket{le="+Inf"}[1m])"#,
    r#"irate(t_bucket[1m]) * on (pod) group_left (zone) label_replace(up, "zone", "z$1", "pod", "(.)")"#,
    "topk by (job) (2, delta(t_bucket[90s]))",
    "avg without (pod) (avg_over_time(t_bucket[6m])) > 20",
    "up == 0 or t_bucket unless on (pod) up == 1",
    "(up == 0) and on (job) (count by (job) (up) > 2)",
    "max_over_time(sum by (job) (rate(t_bucket[1m]))[3m:30s] offset 1m)",
    "timestamp(t_bucket) - on (pod, le) last_over_time(t_bucket[1m])",
    r#"count_values("state", up)"#,
    "(up == 0) / on (job) up",
    r#"absent(up{pod="2"})"#,
];

type Results = Result<Vec<(BTreeMap<String, String>, u64)>, String>;

fn results(query: &Query, store: &mut Store, seconds: u64, state: &mut QueryState) -> Results {
    let items =
        query.evaluate_with(store, &Settings::default(), at(seconds), state).map_err(|error| error.to_string())?;
    Ok(items.iter().map(|item| (store.label_strings_of(item.identity), item.value.to_bits())).collect())
}

#[test]
fn caching_grouped_storage_and_retention_do_not_change_query_results() {
    let mut watch = watch(&QUERIES.map(|query| rule("alert", "A", query)));
    watch.limit_retention();
    let mut grouped = watch.store;
    let mut single = Store::default();
    let mut queries = QUERIES.map(|query| (Query::parse(query).unwrap(), QueryState::default(), false));
    let mut rng = RequestRng::new(7);
    let mut counts = [[0.0; 3]; 6];
    let mut groups = BTreeMap::new();
    for seconds in (15..1_800).step_by(15) {
        // Pods appear one after the other. They restart, and their series end and return.
        for (pod, counts) in counts.iter_mut().enumerate().take(seconds as usize / 60 + 1) {
            let name = pod.to_string();
            let is_up = rng.chance(0.85);
            let labels = [("job", ["a", "b"][pod % 2]), ("pod", &*name)];
            let kept = f64::from(u8::from(rng.chance(0.9)));
            let added = rng.unit();
            (1..).zip(&mut *counts).for_each(|(bucket, count)| *count = *count * kept + added * f64::from(bucket));
            let group = groups.entry(pod).or_insert_with(|| grouped.group("t_bucket", &labels, &BOUNDS));
            if is_up {
                grouped.append_group(group, at(seconds), counts)
            } else {
                grouped.end_group(group, at(seconds))
            }
            let bucket = |store: &mut Store, bound| store.series("t_bucket", &[labels[0], labels[1], ("le", bound)]);
            for (bound, count) in BOUNDS.into_iter().zip(*counts) {
                let series = bucket(&mut single, bound);
                if is_up { single.append(series, at(seconds), count) } else { single.end(series, at(seconds)) }
            }
            for store in [&mut grouped, &mut single] {
                let up = store.series("up", &labels);
                store.append(up, at(seconds), f64::from(u8::from(is_up)));
                if (pod, seconds) == (1, 900) {
                    let alone = bucket(store, "1.0");
                    store.append(alone, at(seconds + 1), 3.0);
                }
            }
        }
        for ((query, state, has_results), text) in queries.iter_mut().zip(QUERIES) {
            let fresh = results(query, &mut single, seconds, &mut QueryState::default());
            assert_eq!(results(query, &mut grouped, seconds, state), fresh, "{text} at {seconds} s");
            *has_results |= fresh != Ok(Vec::new());
        }
    }
    assert!(queries.iter().all(|(.., has_results)| *has_results));
}

#[test]
fn store_drops_samples_older_than_the_rules_need() {
    let mut watch = watch(&[rule("alert", "A", "rate(short[5m]) > rate(long[1h])")]);
    watch.limit_retention();
    let series = ["short", "long"].map(|metric| watch.store.series(metric, &[]));
    for seconds in (0..86_400).step_by(15) {
        series.iter().for_each(|series| watch.store.append(*series, at(seconds), seconds as f64));
    }
    let kept = ["short", "long"].map(|metric| {
        let count = Query::parse(&format!("count_over_time({metric}[1d])")).unwrap();
        count.evaluate(&mut watch.store, &Settings::default(), at(86_400)).unwrap()[0].value
    });
    assert!((20.0..=64.0).contains(&kept[0]) && (240.0..=512.0).contains(&kept[1]), "{kept:?}");
}

#[test]
fn the_number_of_samples_that_rate_reads_grows_with_counter_resets_and_not_with_window_length() {
    let mut store = Store::default();
    let series = store.series("total", &[]);
    (0..10_000).for_each(|seconds| store.append(series, at(seconds), (seconds % 4_000) as f64));
    let read = ["1m", "30d"].map(|window| {
        let query = Query::parse(&format!("rate(total[{window}])")).unwrap();
        let mut state = QueryState::default();
        assert_eq!(results(&query, &mut store, 10_000, &mut state).unwrap().len(), 1);
        state.usage.samples()
    });
    // The long window reads two more samples, one for each counter reset in it.
    assert_eq!(read, [1, 3]);
}
