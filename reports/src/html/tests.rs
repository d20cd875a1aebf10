//! Tests that the page of a run is well-formed, small and escaped.

use sim_core::metric;
use sim_core::metric_value::MetricValue;
use sim_core::results::Results;

use super::metrics::{key_metrics, value_and_bounds};
use super::page::Frame;
use super::{event_logs, report};
use crate::run_fixtures;

/// Converts the page to XML by removing the doctype, the style sheet and the scripts, and closing the `meta` elements.
fn elements(page: &str) -> String {
    let Frame { style, scripts } = Frame::new();
    let page =
        scripts.iter().fold(page.replace("<!DOCTYPE html>", "").replace(&style, ""), |page, own| page.replace(own, ""));
    let (head, body) = page.split_once("<title>").expect("a page has a title");
    format!("{}<title>{body}", head.replace("\">", "\"/>").replacen("/>", ">", 1))
}

#[test]
fn page_is_well_formed_small_and_deterministic() {
    for results in [
        run_fixtures::outage(),
        run_fixtures::quiet(),
        run_fixtures::cluster(),
        run_fixtures::checked(),
        run_fixtures::scored(),
    ] {
        let page = report(&results, "Scenario(name: \"a < b\")", "", "gameday run x.ron");
        assert_eq!(page, report(&results, "Scenario(name: \"a < b\")", "", "gameday run x.ron"));
        assert!(page.len() < 2_000_000, "{}", page.len());
        well_formed(&page);
    }
}

/// Asserts that every element is closed, no external resource is loaded, and only the two scripts are executable.
pub(super) fn well_formed(page: &str) {
    let text = elements(page);
    let tree = roxmltree::Document::parse(&text).expect("every element is closed");
    let named = |name: &str| tree.descendants().filter(|node| node.has_tag_name(name)).count();
    let data = tree.descendants().filter(|node| node.attribute("type") == Some("application/json"));
    assert_eq!(named("script"), data.count() + 2);
    assert_eq!((named("h1"), named("main")), (1, 1));
    assert!(["link", "img", "iframe"].iter().all(|name| named(name) == 0));
    assert!(
        !page.contains(" src=")
            && !page.replace("url(data:font/ttf;", "").contains("url(")
            && !page.contains("@import")
    );
}

#[test]
fn cluster_section_shows_metrics_and_truncated_logs() {
    let page = report(&run_fixtures::cluster(), "", "", "");
    let text = elements(&page);
    let tree = roxmltree::Document::parse(&text).expect("every element is closed");
    let section = tree.descendants().find(|node| node.attribute("aria-labelledby") == Some("cluster"));
    let section = section.expect("a section about the cluster");
    let words = |node: roxmltree::Node<'_, '_>| {
        let texts = node.descendants().filter_map(|node| node.text().filter(|_| node.is_text()));
        texts.map(str::trim).filter(|text| !text.is_empty()).collect::<Vec<_>>().join(" | ")
    };
    let is_line = |node: &roxmltree::Node<'_, '_>| {
        let name = node.tag_name().name();
        ["caption", "tr", "summary", "p"].contains(&name) || (name == "div" && !node.has_attribute("class"))
    };
    let lines: Vec<String> = section.descendants().filter(is_line).map(words).collect();
    let entries = lines.iter().filter(|line| line.contains("shop-")).count();
    assert_eq!(entries, event_logs::LOG_MAX);
    let later = |line: &&String| line.contains("shop-") || (line.contains("Desired") && !line.starts_with("0:05"));
    let shown: Vec<&str> = lines.iter().filter(|line| !later(line)).map(String::as_str).collect();
    insta::assert_snapshot!(shown.join("\n").replace('\u{a0}', " "), @"
    Cluster
    nodes | 10.4 on average · 9.90 ready
    pods | 71 running · 2.50 pending · 0.310 terminating
    CPU | 88.0% requested · 41.2% used
    node-hours | 5.20
    cost | $12.30
    control plane commands | 1,832
    Replica counts of services that were scaled or changed
    service | mean | max desired | max ready | final desired | replica-hours | scale-outs | scale-ins
    shop | 61.4 | 72 | 70 | 70 | 30.7 | 16 | 1
    Self-healing, by cause and action
    cause | action | succeeded | failed | in progress at end | mean time to recover
    node lost | replace | 58 | 1 | 1 | 5 min 43 s
    out of memory | restart | 4 | 0 | 0 | 12.3 s
    Faults: 2
    A fault is detected when a steady-state check first fails, and recovery is when all checks pass again. Without steady-state checks, it is detected when a probe fails, a node stops reporting or a pod is replaced, and recovery is when all targets are healthy again.
    fault | start | end | target count | targets | time to detect | time to recover | good requests during fault
    Crash 1 of payments | 0:05:00 | 0:05:00 | 3 | node-1 node-4 node-7 | 2.50 s | 41.0 s | 97.50% (100% before)
    LoseNodes 20% of shop | 0:10:00 | 0:15:00 | 3 | node-1 node-4 node-7 | 2.50 s | 41.0 s | 97.50% (100% before)
    Scaling events: 16
    time | deployment | from | to | reason
    0:05:00 | shop | 40 | 42 | DesiredWithinRange
    Self-healing events: 60
    time | subject | cause | action | succeeded | duration
    Showing the first 50 entries. See healing.csv for all of them.
    ");
}

#[test]
fn failing_services_come_first_even_if_they_are_the_least_busy() {
    for (services, caption) in
        [(4, "By service, highest error rate first"), (60, "By service: 40 of 60, highest error rate first")]
    {
        let service = |at: u32| {
            let ok = [90.0, 99.0].get((services - 1 - at) as usize).copied().unwrap_or(100.0);
            let value = |name, unit, value| MetricValue::new("service", &format!("s{at}"), name, unit, value);
            [value(metric::REQUESTS, "requests", f64::from(1_000 - at)), value(metric::OK_SHARE, "%", ok)]
        };
        let results = Results { figures: (0..services).flat_map(service).collect(), ..run_fixtures::quiet() };
        let page = key_metrics(&results).0;
        let place = |at: u32| page.find(&format!(">s{at}<")).unwrap_or_else(|| panic!("s{at} in {page}"));
        assert!([services - 1, services - 2, 0, 1].map(place).is_sorted(), "{page}");
        assert!(page.contains(caption), "{page}");
    }
}

#[test]
fn one_hour_latency_assigned_to_failed_requests_is_hidden_in_values_and_bounds() {
    let shown = |value, high| {
        let metric = MetricValue::new("run", "", metric::LATENCY_ALL_P99, "ms", value);
        value_and_bounds(&MetricValue { low: Some(100.0), high: Some(high), ..metric }, 1).join(" | ")
    };
    assert_eq!(shown(3_600_000.0, 3_600_000.0), "n/a (over 1% failed) | – | –");
    assert_eq!(shown(120.0, 380_000.0), "120 ms | – | –");
    assert_eq!(shown(120.0, 140.0), "120 ms | 100 ms | 140 ms");
}

#[test]
fn scenario_text_is_escaped() {
    let evil = "</code></pre><script>alert('x')</script>\"'&";
    let mut results = run_fixtures::outage();
    results.scenario = evil.to_owned();
    results.description = evil.to_owned();
    for metric in &mut results.figures {
        (metric.metric.subject, metric.metric.unit) = (evil.to_owned(), evil.to_owned());
    }
    results.figures.push(MetricValue::new("run", "", &format!("failed.{evil}"), "requests", 3.0));
    for series in &mut results.series {
        series.groups.iter_mut().for_each(|group| group.subject = evil.to_owned());
    }
    results.logs.faults = run_fixtures::faults(&[(evil, "10", "500")]);
    let page = report(&results, evil, evil, evil);
    well_formed(&page);
    let text = elements(&page);
    let tree = roxmltree::Document::parse(&text).expect("every element is closed");
    assert!(tree.descendants().any(|node| node.has_tag_name("code") && node.text() == Some(evil)));
}

#[test]
fn page_of_a_large_run_stays_below_two_megabytes() {
    let mut results = run_fixtures::cluster();
    for series in &mut results.series {
        let group = series.groups[0].clone();
        let mut values: Vec<Vec<f64>> = group.values.iter().map(|column| column.repeat(50)).collect();
        values.iter_mut().flatten().enumerate().for_each(|(at, value)| *value += 1.0 + (at * 7919 % 100) as f64);
        let t_s: Vec<f64> = (1..=values[0].len()).map(|at| at as f64).collect();
        let subject = |at: usize| format!("subject number {at}");
        series.groups = (0..60)
            .map(|at| sim_core::results::Group { subject: subject(at), t_s: t_s.clone(), values: values.clone() })
            .collect();
    }
    let logs = &mut results.logs;
    logs.healing = logs.healing.iter().cycle().take(10_000).cloned().collect();
    logs.scaling = logs.scaling.iter().cycle().take(10_000).cloned().collect();
    logs.faults = logs.faults.iter().cycle().take(10_000).cloned().collect();
    for at in 0..20 {
        let series = sim_core::results::Series { name: format!("unforeseen {at}"), ..results.series[1].clone() };
        results.series.push(series);
    }
    let metric = results.figures[0].clone();
    results.figures.extend(std::iter::repeat_n(metric, 10_000));
    let page = report(&results, &"x".repeat(1_000_000), "", "gameday");
    assert!(page.len() < 2_000_000, "{}", page.len());
}
