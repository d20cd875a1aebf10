//! Tests of PromQL evaluation, based on the Prometheus test suite.

use sim_core::{SimDuration, Time};

use super::{Query, Settings, Windows, format_number};
use crate::series::Store;

fn minutes(minutes: u64) -> Time {
    Time::ZERO + SimDuration::from_secs(60 * minutes)
}

/// A metric, its labels, and one sample per minute. `_` is a missing sample, and `end` is a staleness marker.
type Series<'a> = (&'a str, &'a [(&'a str, &'a str)], &'a str);

fn store(series: &[Series]) -> Store {
    let mut store = Store::default();
    for (metric, labels, values) in series {
        let series = store.series(metric, labels);
        for (minute, value) in (0..).zip(values.split(' ')) {
            match value {
                "_" => {}
                "end" => store.end(series, minutes(minute)),
                _ => store.append(series, minutes(minute), value.parse().unwrap()),
            }
        }
    }
    store
}

/// Evaluates an expression at `minute`, and formats each element like `{job=api} 1`.
fn eval(store: &mut Store, expression: &str, minute: u64) -> String {
    let query = Query::parse(expression).unwrap_or_else(|error| panic!("{expression}: {error}"));
    let elements = match query.evaluate(store, &Settings::default(), minutes(minute)) {
        Ok(elements) => elements,
        Err(error) => return error,
    };
    let mut elements: Vec<String> = elements
        .iter()
        .map(|element| {
            let words = store.label_strings(&element.labels);
            let labels: Vec<_> = words.iter().map(|(label, value)| format!("{label}={value}")).collect();
            format!("{{{}}} {}", labels.join(","), format_number((element.value * 1e6).round() / 1e6))
        })
        .collect();
    elements.sort();
    elements.join(" ")
}

fn check(store: &mut Store, minute: u64, expectations: &[(&str, &str)]) {
    for (expression, expected) in expectations {
        assert_eq!(eval(store, expression, minute), *expected, "{expression}");
    }
}

#[test]
fn operators_follow_promql_precedence() {
    let expectations = [
        ("1 + 2 * 3 ^ 2 ^ 1 % 5", "{} 4"),
        ("-2 ^ 2", "{} -4"),
        ("2 ^ -1", "{} 0.5"),
        ("-(1 + 0x10)", "{} -17"),
        ("1e-3 * 1_000 + .5", "{} 1.5"),
        ("1h30m / 60", "{} 90"),
        ("1 > bool 0 == bool 1", "{} 1"),
        ("1 / 0 - Inf", "{} NaN"),
    ];
    check(&mut Store::default(), 0, &expectations);
}

#[test]
fn range_functions_handle_counter_resets_and_extrapolation() {
    let mut store = store(&[
        ("even", &[], "0 60 120 180 240 300"),
        ("reset", &[], "100 160 20 80 140 200"),
        // Extrapolated backwards, this counter reaches zero shortly before its first sample.
        ("young", &[], "_ _ _ 6 66 126"),
        ("alone", &[], "_ _ _ _ _ 7"),
    ]);
    let expectations = [
        // The window excludes the sample from five minutes ago. The remaining samples span four minutes, and the
        // increase is extrapolated to five.
        ("rate(even[5m])", "{} 1"),
        ("increase(reset[5m])", "{} 250"),
        ("increase(young[5m])", "{} 126"),
        ("increase(alone[5m])", ""),
        ("irate(reset[5m])", "{} 1"),
        ("resets(reset[5m]) + changes(reset[5m])", "{} 5"),
        ("delta(even[2m1s] offset 1m)", "{} 121"),
        ("predict_linear(even[5m], 60)", "{} 360"),
        ("sum_over_time(even[2m:30s])", "{} 960"),
    ];
    check(&mut store, 5, &expectations);
}

#[test]
fn prometheus_2_windows_include_their_start() {
    let mut store = store(&[("up", &[], "1 1 1 1 1 1 1 1")]);
    let settings = Settings { windows: Windows::Closed, ..Settings::default() };
    for (expression, open, closed) in [("count_over_time(up[5m])", 5.0, 6.0), ("count_over_time(up[5m:1m])", 5.0, 6.0)]
    {
        let query = Query::parse(expression).unwrap();
        assert_eq!(query.evaluate(&mut store, &Settings::default(), minutes(7)).unwrap()[0].value, open);
        assert_eq!(query.evaluate(&mut store, &settings, minutes(7)).unwrap()[0].value, closed);
    }
}

#[test]
fn series_stay_visible_for_five_minutes_unless_marked_stale() {
    let mut store = store(&[("up", &[("job", "ends")], "1 1 end"), ("up", &[("job", "stops")], "1 1")]);
    let there = "{__name__=up,job=ends} 1 {__name__=up,job=stops} 1";
    assert_eq!(eval(&mut store, "up", 1), there);
    assert_eq!(eval(&mut store, "up", 2), "{__name__=up,job=stops} 1");
    assert_eq!(eval(&mut store, "up", 6), "");
    assert_eq!(eval(&mut store, "absent(up{job=\"ends\",zone=~\"a\"})", 2), "{job=ends} 1");
    assert_eq!(eval(&mut store, "absent_over_time(up{job=\"ends\"}[5m])", 2), "");
    assert_eq!(eval(&mut store, "time() - timestamp(up)", 3), "{job=stops} 120");
}

#[test]
fn vectors_match_by_their_labels() {
    let mut store = store(&[
        ("errors", &[("job", "api"), ("code", "500")], "2"),
        ("errors", &[("job", "api"), ("code", "503")], "4"),
        ("requests", &[("job", "api")], "8"),
        ("requests", &[("job", "web")], "0"),
        ("team", &[("job", "api"), ("name", "red")], "1"),
    ]);
    let several = "multiple matches for the same labels: many-to-one matching needs group_left or group_right, and \
                   unique result labels";
    let expectations = [
        ("errors / requests", ""),
        ("errors / ignoring (code) requests", several),
        ("errors / ignoring (code) group_left requests", "{code=500,job=api} 0.25 {code=503,job=api} 0.5"),
        ("requests / requests > 0", "{job=api} 1"),
        ("sum by (job) (errors) / requests", "{job=api} 0.75"),
        ("requests * on (job) group_left (name) team", "{job=api,name=red} 8"),
        ("errors > on (job) group_left () requests - 5", "{__name__=errors,code=503,job=api} 4"),
        ("5 < requests", "{__name__=requests,job=api} 8"),
        ("requests == bool 0", "{job=api} 0 {job=web} 1"),
        ("requests unless on (job) errors", "{__name__=requests,job=web} 0"),
        ("requests and on (job) errors or team", "{__name__=requests,job=api} 8 {__name__=team,job=api,name=red} 1"),
        ("{__name__=~\"errors|requests\",job=\"api\"} * 1", "{code=500,job=api} 2 {code=503,job=api} 4 {job=api} 8"),
        ("-{__name__=~\"team|requests\",job=\"api\",name=\"\"}", "{job=api} -8"),
        (
            "abs(label_replace({job=\"api\"}, \"code\", \"\", \"code\", \".*\"))",
            "the result contains several series with the same labels",
        ),
    ];
    check(&mut store, 0, &expectations);
}

#[test]
fn aggregations_keep_their_grouping_labels() {
    let mut store = store(&[
        ("load", &[("zone", "a"), ("pod", "1")], "1"),
        ("load", &[("zone", "a"), ("pod", "2")], "3"),
        ("load", &[("zone", "b"), ("pod", "3")], "NaN"),
        ("load", &[("zone", "b"), ("pod", "4")], "3"),
    ]);
    let expectations = [
        ("sum(load)", "{} NaN"),
        ("max by (zone) (load)", "{zone=a} 3 {zone=b} 3"),
        ("avg without (pod) (load)", "{zone=a} 2 {zone=b} NaN"),
        ("stddev(load{zone=\"a\"})", "{} 1"),
        ("quantile(0.25, load{zone=\"a\"})", "{} 1.5"),
        ("topk(1, load) by (zone)", "{__name__=load,pod=2,zone=a} 3 {__name__=load,pod=4,zone=b} 3"),
        ("count_values(\"load\", load)", "{load=1} 1 {load=3} 2 {load=NaN} 1"),
        ("label_join(load{pod=\"1\"}, \"at\", \"-\", \"zone\", \"pod\")", "{__name__=load,at=a-1,pod=1,zone=a} 1"),
    ];
    check(&mut store, 0, &expectations);
}

#[test]
fn histogram_quantile_interpolates_within_a_bucket() {
    let bucket = |le, value| ("seconds_bucket", le, value);
    let buckets = [bucket([("le", "0.1")], "50"), bucket([("le", "1")], "90"), bucket([("le", "+Inf")], "100")];
    let buckets = buckets.each_ref().map(|(name, labels, value)| (*name, &labels[..], *value));
    let expectations = [
        ("histogram_quantile(0.25, seconds_bucket)", "{} 0.05"),
        ("histogram_quantile(0.7, seconds_bucket)", "{} 0.55"),
        ("histogram_quantile(0.99, seconds_bucket)", "{} 1"),
        ("histogram_quantile(0.5, seconds_bucket * 0)", "{} NaN"),
        ("histogram_quantile(0.5, seconds_bucket{le!=\"+Inf\"})", "{} NaN"),
        ("histogram_quantile(1.5, seconds_bucket)", "{} +Inf"),
    ];
    check(&mut store(&buckets), 0, &expectations);
}

#[test]
fn date_functions_count_from_the_unix_epoch() {
    let expectations = [
        ("hour() * 100 + minute()", "{} 102"),
        ("day_of_week()", "{} 4"),
        ("year(vector(951782400)) * 100 + month(vector(951782400))", "{} 200002"),
        ("day_of_month(vector(951782400)) + days_in_month(vector(951782400))", "{} 58"),
    ];
    check(&mut Store::default(), 62, &expectations);
}

#[test]
fn invalid_queries_are_rejected_with_their_position() {
    for (expression, at, message) in [
        ("up == 0 and", 11, "expected a metric, a function or a number, found the end of the expression"),
        ("sum(rate(x[5m]) by (job)", 16, "expected \")\", found \"by\""),
        ("rate(x)", 5, "expected a range vector such as metric[5m], found an instant vector"),
        ("x[5m]", 0, "the result must not be a range vector: use a function such as rate(metric[5m])"),
        ("1 + sin(x)", 4, "function sin is not supported"),
        ("1 + sine(x)", 4, "unknown function sine"),
        ("x @ 60", 2, "the @ modifier is not supported with a timestamp"),
        ("x{code=~\"(\"}", 8, "invalid regular expression \"(\""),
        ("{job=~\".*\"}", 0, "a selector must have a metric name"),
        ("sum(x)[5m]", 6, "a range can only follow a metric selector; use a subquery such as [5m:1m]"),
        ("x[5q]", 2, "invalid number or duration \"5q\""),
        ("x > 1 < 2 > bool 3 + \"a\"", 21, "expected a metric"),
        ("x{a=\"b}", 4, "unclosed string"),
        ("1 > 0", 2, "a comparison between scalars requires bool"),
    ] {
        let error = Query::parse(expression).unwrap_err();
        assert!(error.message.starts_with(message), "{expression}: {error}");
        assert_eq!(error.at, at, "{expression}: {error}");
    }
    assert!(Query::parse(&"(".repeat(100_000)).unwrap_err().message.contains("more than 200 parts"));
}
