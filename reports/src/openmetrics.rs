//! Exports a run as Prometheus metrics, for promtool, dashboards and alerting rules.
//!
//! [`over_time`] writes every timestamped sample of the first replication as OpenMetrics. Load it with
//! `promtool tsdb create-blocks-from openmetrics` to test alerting rules on a simulated incident. [`at_end`] writes the
//! last samples in the Prometheus text format, without timestamps, as a `/metrics` endpoint would.
//!
//! Counters and histograms include the warm-up. Simulated time starts at 2000-01-01T00:00:00Z, so the same run always
//! produces the same bytes. Source: the OpenMetrics specification 1.0. Left out: exemplars and created timestamps.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::metric;
use sim_core::results::{Counters, DEPLOYMENT_BOUNDS_S, Results, Series};

use crate::exposition::{self, Labels, help, histogram, sample};

/// The Unix time at which simulated time starts, in seconds.
pub const EPOCH: f64 = 946_684_800.0;

/// All samples with their timestamps, in the OpenMetrics format.
pub fn over_time(results: &Results, counters: &[Counters]) -> String {
    Page::new(results, counters, Some(EPOCH)).text + "# EOF\n"
}

/// A series that simulated monitoring has scraped: its metric, its labels, and the time and value of each sample.
pub type Scraped<'a> = (&'a str, &'a [(String, String)], &'a [(f64, f64)]);

/// Writes all samples like [`over_time`], for a run that begins at the Unix time `start_s`.
pub fn over_time_from(start_s: f64, results: &Results, counters: &[Counters], scraped: &[Scraped<'_>]) -> String {
    let Page { mut text, families, .. } = Page::new(results, counters, Some(start_s));
    let own = text.len();
    // Cache the formatted timestamps, because all series share the same few scrape times.
    let mut timestamps = BTreeMap::new();
    for family in scraped.chunk_by(|series, other| series.0 == other.0) {
        let metric = family[0].0;
        // Skip a scraped metric that the export already contains, such as the release metrics.
        if families.iter().any(|known| metric.starts_with(known)) && text[..own].contains(&format!("\n{metric}{{")) {
            continue;
        }
        text.push_str(&format!("# TYPE {metric} unknown\n"));
        for (_, labels, samples) in family {
            let labels: Vec<(&str, &str)> = labels.iter().map(|(name, value)| (&**name, &**value)).collect();
            for (t_s, value) in *samples {
                let timestamp = timestamps.entry(t_s.to_bits()).or_insert_with(|| format!("{:.3}", start_s + t_s));
                sample(&mut text, metric, &labels, *value, Some(timestamp.as_str()));
            }
        }
    }
    text + "# EOF\n"
}

/// The last samples, in the Prometheus text format.
pub fn at_end(results: &Results, counters: &[Counters]) -> String {
    Page::new(results, counters, None).text
}

/// The two exported request metrics, each as (kind of entity, noun in the metric's name, HELP text of the counter, HELP
/// text of the histogram).
const STREAMS: [(&str, &str, &str, &str); 2] = [
    ("workload", "requests", "Completed client requests, by outcome.", "Latency of successful client requests."),
    ("service", "calls", "Completed calls to services, by outcome.", "Latency of successful calls to services."),
];

/// A release and its outcome.
struct Deployment<'a> {
    service: &'a str,
    release: &'a str,
    from_s: f64,
    /// When the release finished, in seconds, and the reason if it was rolled back. `None` if it never finished.
    finished: Option<(f64, Option<&'a str>)>,
}

/// Returns all releases, ordered by start time. A release that is deployed twice is listed twice. A superseded release
/// is left out.
fn deployments(results: &Results) -> Vec<Deployment<'_>> {
    let mut all: Vec<Deployment<'_>> = Vec::new();
    for event in &results.logs.releases {
        let at = event.t_s;
        let (service, release) = (event.service.as_str(), event.version.as_str());
        let reason = event.reason.unwrap_or_default();
        let finished = match event.phase {
            "promoted" => Some((at, None)),
            metric::ROLLED_BACK => Some((at, Some(reason))),
            _ => None,
        };
        let in_progress = all.iter().position(|deployment| {
            (deployment.service, deployment.release) == (service, release) && deployment.finished.is_none()
        });
        match in_progress {
            Some(index) if reason == "superseded" => _ = all.remove(index),
            Some(index) => all[index].finished = finished,
            None if finished.is_some() || reason == "superseded" => {}
            None => all.push(Deployment { service, release, from_s: at, finished }),
        }
    }
    all
}

struct Page {
    text: String,
    /// The names of the metric families in the text.
    families: Vec<String>,
    /// The Unix time at which the run begins. Without it, only the last samples are written, without timestamps.
    start_s: Option<f64>,
}

impl Page {
    fn new(results: &Results, counters: &[Counters], start_s: Option<f64>) -> Page {
        let mut page = Page { text: String::new(), families: Vec::new(), start_s };
        for (kind, what, about, about_duration) in STREAMS {
            let of_kind = || counters.iter().filter(|counter| counter.kind == kind);
            // A metric family without samples is left out.
            if of_kind().next().is_none() {
                continue;
            }
            let name = format!("gameday_{what}");
            page.head(&name, "counter", about);
            of_kind().for_each(|counter| page.counts(&format!("{name}_total"), counter));
            let name = format!("gameday_{}_duration_seconds", what.trim_end_matches('s'));
            page.head(&name, "histogram", about_duration);
            of_kind().for_each(|counter| page.durations(&name, counter));
        }
        if let Some(counters) = counters.first() {
            page.deployments(&deployments(results), &counters.t_s);
        }
        // Skip the series that compare replications, because the export represents a single replication.
        for series in results.series.iter().filter(|series| series.kind != "replication") {
            for column in 0..series.columns.len() {
                page.gauge(series, column);
            }
        }
        page
    }

    fn head(&mut self, name: &str, kind: &str, about: &str) {
        self.families.push(name.to_owned());
        // OpenMetrics names a counter family without `_total`; the Prometheus text format includes it.
        let ending = if kind == "counter" && self.start_s.is_none() { "_total" } else { "" };
        let about = help(about);
        self.text.push_str(&format!("# HELP {name}{ending} {about}\n# TYPE {name}{ending} {kind}\n"));
    }

    /// The index and timestamp of each sample to write.
    fn readings(&self, t_s: &[f64]) -> Vec<(usize, Option<String>)> {
        let first = if self.start_s.is_some() { 0 } else { t_s.len().saturating_sub(1) };
        let time = |at: usize| self.start_s.map(|start_s| format!("{:.3}", start_s + t_s[at]));
        (first..t_s.len()).map(|at| (at, time(at))).collect()
    }

    fn counts(&mut self, name: &str, counters: &Counters) {
        for (outcome, counts) in &counters.ended {
            let labels: Labels<'_> = &[(&counters.kind, &counters.subject), ("outcome", outcome)];
            for (at, time) in self.readings(&counters.t_s) {
                sample(&mut self.text, name, labels, counts[at] as f64, time.as_deref());
            }
        }
    }

    fn durations(&mut self, name: &str, counters: &Counters) {
        let labels: Labels<'_> = &[(&counters.kind, &counters.subject)];
        let succeeded = counters.ended.iter().find(|(outcome, _)| outcome == "ok").map(|(_, counts)| counts);
        for (at, time) in self.readings(&counters.t_s) {
            let buckets: Vec<(f64, u64)> =
                counters.bounds_s.iter().zip(&counters.within).map(|(bound, within)| (*bound, within[at])).collect();
            let count = succeeded.map_or(0, |counts| counts[at]);
            histogram(&mut self.text, name, labels, (&buckets, count, counters.sum_s[at]), time.as_deref());
        }
    }

    /// Writes the duration, promotion and rollback metrics of the releases finished by each sample time. The metric
    /// names match those of simulated monitoring, so the same rules work on both.
    fn deployments(&mut self, all: &[Deployment<'_>], t_s: &[f64]) {
        let services: BTreeSet<&str> = all.iter().map(|deployment| deployment.service).collect();
        if services.is_empty() {
            return;
        }
        let readings = self.readings(t_s);
        let mut by_service: BTreeMap<&str, Vec<&Deployment<'_>>> = BTreeMap::new();
        all.iter().for_each(|deployment| by_service.entry(deployment.service).or_default().push(deployment));
        // Returns the durations of a service's releases that had finished by sample `at`. `ended` filters them by their
        // rollback reason, which is `None` for a promoted release.
        let took = |service: &str, at: usize, ended: &dyn Fn(Option<&str>) -> bool| -> Vec<f64> {
            let finished =
                by_service[service].iter().filter_map(|deployment| Some((deployment.from_s, deployment.finished?)));
            let finished = finished.filter(|(_, (to_s, rollback_reason))| *to_s <= t_s[at] && ended(*rollback_reason));
            finished.map(|(from_s, (to_s, _))| to_s - from_s).collect()
        };
        let name = "deployment_duration_seconds";
        self.head(name, "histogram", "Duration of finished releases.");
        for service in &services {
            for (at, time) in &readings {
                let took = took(service, *at, &|_| true);
                let within = |bound: f64| (bound, took.iter().filter(|took| **took <= bound).count() as u64);
                let buckets = DEPLOYMENT_BOUNDS_S.map(within);
                let sum = took.iter().fold(0.0, |sum, took| sum + took);
                let sums = (&buckets[..], took.len() as u64, sum);
                histogram(&mut self.text, name, &[("service", service)], sums, time.as_deref());
            }
        }
        self.head("deployment_success", "counter", "Releases that were promoted.");
        for service in &services {
            for (at, time) in &readings {
                let count = took(service, *at, &|rollback_reason| rollback_reason.is_none()).len() as f64;
                sample(&mut self.text, "deployment_success_total", &[("service", service)], count, time.as_deref());
            }
        }
        let rollbacks: BTreeSet<(&str, &str)> =
            all.iter().filter_map(|deployment| Some((deployment.service, deployment.finished?.1?))).collect();
        if !rollbacks.is_empty() {
            self.head("rollback", "counter", "Releases that were rolled back.");
        }
        for (service, reason) in rollbacks {
            for (at, time) in &readings {
                let count = took(service, *at, &|rollback_reason| rollback_reason == Some(reason)).len() as f64;
                let labels: Labels<'_> = &[("service", service), ("reason", reason)];
                sample(&mut self.text, "rollback_total", labels, count, time.as_deref());
            }
        }
    }

    /// Writes a column of a series as a gauge. Rates and latencies are skipped, because counters and histograms cover
    /// them.
    fn gauge(&mut self, series: &Series, column: usize) {
        let unit = series.columns[column].unit.as_str();
        let (ending, factor) = match unit {
            "1/s" | "ms" => return,
            "%" => ("_ratio", 0.01),
            _ => ("", 1.0),
        };
        let known = |values: &[f64]| values.iter().any(|value| !value.is_nan());
        if !series.groups.iter().any(|group| known(&group.values[column])) {
            return;
        }
        let name = exposition::name(&format!("gameday_{}_{}{ending}", series.name, series.columns[column].name));
        let unit = if unit == "%" { "ratio" } else { unit };
        let about = format!("Column {} of the {} time series ({unit}).", series.columns[column].name, series.name);
        self.head(&name, "gauge", &about);
        for group in &series.groups {
            let label = [(series.kind.as_str(), group.subject.as_str())];
            let labels: Labels<'_> = if series.kind == "run" { &[] } else { &label };
            for (at, time) in self.readings(&group.t_s) {
                let value = group.values[column][at] * factor;
                if !value.is_nan() {
                    sample(&mut self.text, &name, labels, value, time.as_deref());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use sim_core::logs::ReleaseEvent;

    use super::*;
    use crate::run_fixtures;
    use gameday_test_support::exposition::check;

    fn counters() -> Vec<Counters> {
        let counters_for = |kind: &str, subject: &str| Counters {
            kind: kind.to_owned(),
            subject: subject.to_owned(),
            t_s: vec![0.0, 10.5],
            ended: vec![("ok".to_owned(), vec![0, 4]), ("timeout".to_owned(), vec![0, 1])],
            bounds_s: vec![0.01, 1.0],
            within: vec![vec![0, 1], vec![0, 3]],
            sum_s: vec![0.0, 5.25],
        };
        vec![counters_for("workload", "a \"crowd\""), counters_for("service", "shop")]
    }

    #[test]
    fn releases_are_counted_when_they_finish() {
        let mut results = run_fixtures::quiet();
        results.series.clear();
        // In `more`, v4 is superseded and v2 is released again.
        let rows = ["0 v2 progressing -", "7 v2 promoted -", "8 v3 progressing -", "40 v3 rolled_back error_rate"];
        let more = ["20 v4 progressing -", "25 v4 stalled superseded", "30 v2 progressing -", "35 v2 promoted -"];
        let rows = [rows, more].concat();
        for row in rows {
            let [t_s, version, phase, reason] = Vec::from_iter(row.split(' ')).try_into().unwrap();
            results.logs.releases.push(ReleaseEvent {
                t_s: t_s.parse().unwrap(),
                service: "shop".to_owned(),
                version: version.to_owned(),
                phase,
                reason: Some(reason),
                ..ReleaseEvent::default()
            });
        }
        let of_releases = |text: String| {
            let lines = text.lines().filter(|line| line.contains("service=\"shop\"") && !line.contains("gameday"));
            lines.filter(|line| !line.contains("le=")).map(str::to_owned).collect::<Vec<_>>()
        };
        let mut late = counters();
        late[0].t_s = vec![10.0, 40.0];
        insta::assert_snapshot!(of_releases(over_time(&results, &late)).join("\n"), @r#"
        deployment_duration_seconds_sum{service="shop"} 7 946684810.000
        deployment_duration_seconds_count{service="shop"} 1 946684810.000
        deployment_duration_seconds_sum{service="shop"} 44 946684840.000
        deployment_duration_seconds_count{service="shop"} 3 946684840.000
        deployment_success_total{service="shop"} 1 946684810.000
        deployment_success_total{service="shop"} 2 946684840.000
        rollback_total{service="shop",reason="error_rate"} 0 946684810.000
        rollback_total{service="shop",reason="error_rate"} 1 946684840.000
        "#);
        assert_eq!(check(&at_end(&results, &late)), Ok(()));
    }

    #[test]
    fn samples_are_written_as_openmetrics_and_prometheus_text() {
        let mut results = run_fixtures::quiet();
        results.series = vec![run_fixtures::outage().series[5].clone()];
        for group in &mut results.series[0].groups {
            (group.t_s, group.values) = (vec![10.0, 20.0], vec![vec![25.0, 50.0], vec![f64::NAN, f64::NAN]]);
        }
        insta::assert_snapshot!(over_time(&results, &counters()), @r#"
        # HELP gameday_requests Completed client requests, by outcome.
        # TYPE gameday_requests counter
        gameday_requests_total{workload="a \"crowd\"",outcome="ok"} 0 946684800.000
        gameday_requests_total{workload="a \"crowd\"",outcome="ok"} 4 946684810.500
        gameday_requests_total{workload="a \"crowd\"",outcome="timeout"} 0 946684800.000
        gameday_requests_total{workload="a \"crowd\"",outcome="timeout"} 1 946684810.500
        # HELP gameday_request_duration_seconds Latency of successful client requests.
        # TYPE gameday_request_duration_seconds histogram
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="0.01"} 0 946684800.000
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="1"} 0 946684800.000
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="+Inf"} 0 946684800.000
        gameday_request_duration_seconds_sum{workload="a \"crowd\""} 0 946684800.000
        gameday_request_duration_seconds_count{workload="a \"crowd\""} 0 946684800.000
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="0.01"} 1 946684810.500
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="1"} 3 946684810.500
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="+Inf"} 4 946684810.500
        gameday_request_duration_seconds_sum{workload="a \"crowd\""} 5.25 946684810.500
        gameday_request_duration_seconds_count{workload="a \"crowd\""} 4 946684810.500
        # HELP gameday_calls Completed calls to services, by outcome.
        # TYPE gameday_calls counter
        gameday_calls_total{service="shop",outcome="ok"} 0 946684800.000
        gameday_calls_total{service="shop",outcome="ok"} 4 946684810.500
        gameday_calls_total{service="shop",outcome="timeout"} 0 946684800.000
        gameday_calls_total{service="shop",outcome="timeout"} 1 946684810.500
        # HELP gameday_call_duration_seconds Latency of successful calls to services.
        # TYPE gameday_call_duration_seconds histogram
        gameday_call_duration_seconds_bucket{service="shop",le="0.01"} 0 946684800.000
        gameday_call_duration_seconds_bucket{service="shop",le="1"} 0 946684800.000
        gameday_call_duration_seconds_bucket{service="shop",le="+Inf"} 0 946684800.000
        gameday_call_duration_seconds_sum{service="shop"} 0 946684800.000
        gameday_call_duration_seconds_count{service="shop"} 0 946684800.000
        gameday_call_duration_seconds_bucket{service="shop",le="0.01"} 1 946684810.500
        gameday_call_duration_seconds_bucket{service="shop",le="1"} 3 946684810.500
        gameday_call_duration_seconds_bucket{service="shop",le="+Inf"} 4 946684810.500
        gameday_call_duration_seconds_sum{service="shop"} 5.25 946684810.500
        gameday_call_duration_seconds_count{service="shop"} 4 946684810.500
        # HELP gameday_utilisation_busy_ratio Column busy of the utilisation time series (ratio).
        # TYPE gameday_utilisation_busy_ratio gauge
        gameday_utilisation_busy_ratio{service="shop"} 0.25 946684810.000
        gameday_utilisation_busy_ratio{service="shop"} 0.5 946684820.000
        gameday_utilisation_busy_ratio{service="stock"} 0.25 946684810.000
        gameday_utilisation_busy_ratio{service="stock"} 0.5 946684820.000
        gameday_utilisation_busy_ratio{service="payments"} 0.25 946684810.000
        gameday_utilisation_busy_ratio{service="payments"} 0.5 946684820.000
        # EOF
        "#);
        insta::assert_snapshot!(at_end(&results, &counters()), @r#"
        # HELP gameday_requests_total Completed client requests, by outcome.
        # TYPE gameday_requests_total counter
        gameday_requests_total{workload="a \"crowd\"",outcome="ok"} 4
        gameday_requests_total{workload="a \"crowd\"",outcome="timeout"} 1
        # HELP gameday_request_duration_seconds Latency of successful client requests.
        # TYPE gameday_request_duration_seconds histogram
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="0.01"} 1
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="1"} 3
        gameday_request_duration_seconds_bucket{workload="a \"crowd\"",le="+Inf"} 4
        gameday_request_duration_seconds_sum{workload="a \"crowd\""} 5.25
        gameday_request_duration_seconds_count{workload="a \"crowd\""} 4
        # HELP gameday_calls_total Completed calls to services, by outcome.
        # TYPE gameday_calls_total counter
        gameday_calls_total{service="shop",outcome="ok"} 4
        gameday_calls_total{service="shop",outcome="timeout"} 1
        # HELP gameday_call_duration_seconds Latency of successful calls to services.
        # TYPE gameday_call_duration_seconds histogram
        gameday_call_duration_seconds_bucket{service="shop",le="0.01"} 1
        gameday_call_duration_seconds_bucket{service="shop",le="1"} 3
        gameday_call_duration_seconds_bucket{service="shop",le="+Inf"} 4
        gameday_call_duration_seconds_sum{service="shop"} 5.25
        gameday_call_duration_seconds_count{service="shop"} 4
        # HELP gameday_utilisation_busy_ratio Column busy of the utilisation time series (ratio).
        # TYPE gameday_utilisation_busy_ratio gauge
        gameday_utilisation_busy_ratio{service="shop"} 0.5
        gameday_utilisation_busy_ratio{service="stock"} 0.5
        gameday_utilisation_busy_ratio{service="payments"} 0.5
        "#);
    }

    #[test]
    fn final_samples_are_valid_prometheus_text() {
        for results in [run_fixtures::outage(), run_fixtures::quiet(), run_fixtures::cluster()] {
            assert_eq!(check(&at_end(&results, &counters())), Ok(()));
        }
    }
}
