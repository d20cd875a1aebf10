//! Tests reports on systems of 40 and 200 services. Tables and charts must list the root cause first, and say how many
//! services they leave out.

use std::path::Path;

use gameday_loader::text::Source;
use reports::Plot;
use serde_json::Value;
use sim_core::harm::Harm;
use sim_core::results::Results;
use sim_core::root_cause::Cause;

use crate::support::large_systems::{SERVICES, Shape};

fn large(shape: Shape) -> Results {
    let loaded = gameday_analysis::parse(&Source::new("large.ron", shape.scenario()), Path::new(""));
    crate::support::run_shared(&loaded.unwrap_or_else(|diagnostics| panic!("{}", diagnostics.render(false))))
}

/// The rows and notes of the terminal's table with this heading.
fn terminal_table(results: &Results, heading: &str, width: usize) -> Vec<String> {
    let text = reports::terminal::summary(results, width, false);
    assert!(text.lines().all(|line| line.chars().count() <= width), "{text}");
    let lines = text.lines().skip_while(|line| line.split(' ').next() != Some(heading)).skip(1);
    lines.take_while(|line| !line.is_empty()).filter(|line| !line.starts_with(' ')).map(str::to_owned).collect()
}

/// The parts of `text` between each `from` and the next `to`.
fn between<'a>(text: &'a str, from: &str, to: &str) -> Vec<&'a str> {
    text.split(from).skip(1).map(|rest| rest.split(to).next().unwrap()).collect()
}

/// A report, and the data of its charts over time.
struct Report {
    page: String,
    charts: Vec<Value>,
}

impl Report {
    fn new(results: &Results) -> Report {
        let page = reports::html::report(results, "", "", "");
        let data = between(&page, "<script type=\"application/json\"", "</script>");
        let charts = data.iter().map(|text| serde_json::from_str(text.split_once('>').unwrap().1).unwrap()).collect();
        Report { page, charts }
    }

    /// Finds the table whose caption starts with `caption`. Returns the rest of that caption, and the HTML of each row.
    fn table(&self, caption: &str) -> (&str, Vec<&str>) {
        let table = between(&self.page, &format!("<caption>{caption}"), "</table>")[0];
        (table.split('<').next().unwrap(), between(table, "<tr><th scope=\"row\" class=\"name\">", "</tr>"))
    }

    /// The subtitle of a chart, and the label and peak of each of its rows or lines.
    fn chart(&self, title: &str) -> (&str, Vec<(&str, f64)>) {
        let chart = self.charts.iter().find(|chart| chart["title"] == title).unwrap_or_else(|| panic!("no {title}"));
        let peak =
            |row: &Value| row["values"].as_array().into_iter().flatten().filter_map(Value::as_f64).fold(0.0, f64::max);
        let rows = chart["panels"][0]["series"].as_array().unwrap();
        (
            chart["subtitle"].as_str().unwrap(),
            rows.iter().map(|row| (row["label"].as_str().unwrap(), peak(row))).collect(),
        )
    }
}

fn call_graph(results: &Results) -> Plot {
    reports::plots(results).into_iter().find(|plot| plot.name == "call-graph").expect("the call graph is drawn")
}

/// Returns the number of services that a call graph accounts for, by name or in a group, and the number of boxes in the
/// graph.
fn accounted_for(graph: &Plot, results: &Results) -> (usize, usize) {
    let description = graph.alt.split(" calls ").next().unwrap();
    let words: Vec<&str> = description.split([' ', ':', ',', '.']).collect();
    let count = |at: usize| {
        let noun = words[at + 1..].iter().find(|word| !["healthy", "degraded"].contains(word))?;
        words[at].parse::<usize>().ok().filter(|_| ["service", "services"].contains(noun))
    };
    let services = &results.series("calls").unwrap().groups;
    let named = services.iter().filter(|group| description.contains(&format!(". {}: ", group.subject))).count();
    let groups: Vec<usize> = (0..words.len()).filter_map(count).collect();
    (named + groups.iter().sum::<usize>(), named + groups.len())
}

#[test]
fn reports_of_forty_services_list_the_failing_ones_first_and_summarise_the_rest() {
    let results = super::run("forty", &[]);
    for width in [40, 100] {
        assert!(terminal_table(&results, "SERVICE", width)[0].starts_with("payments-db (root cause) "));
    }
    assert_eq!(terminal_table(&results, "SERVICE", 100)[4..], ["36 other services had no errors"]);

    let report = Report::new(&results);
    for caption in ["By service", "Degraded and down"] {
        let first = report.table(caption).1[0];
        assert!(first.starts_with("payments-db<") && first.contains(">root cause<"), "{first}");
    }
    let (subtitle, rows) = report.chart("Error rate by service over time");
    let chain = ["* payments-db", "payments", "checkout-api", "api-gateway"];
    assert_eq!(rows.iter().map(|row| row.0).collect::<Vec<_>>(), chain);
    assert!(rows.iter().all(|row| row.1 <= 100.0), "an error rate cannot exceed 100%: {rows:?}");
    assert!(subtitle.ends_with("* root cause · not shown: 36 services with no value above zero"), "{subtitle}");
    for title in ["CPU utilisation by service over time", "Worker utilisation by service over time"] {
        let (subtitle, rows) = report.chart(title);
        assert!(rows[..4].iter().map(|row| row.0).eq(chain) && rows[0].1 > 99.0, "{rows:?}");
        assert!(rows[4..].is_sorted_by(|a, b| a.1 >= b.1), "{rows:?}");
        assert!(subtitle.contains("24 of 40 services"), "{subtitle}");
    }
    for title in ["Service health", "Failed calls by service", "p99 latency by service"] {
        assert_eq!(report.chart(title).1[0].0, "* payments-db", "{title}");
    }

    let graph = call_graph(&results);
    for pair in ["users", "api-gateway", "checkout-api", "payments", "payments-db"].windows(2) {
        assert!(graph.alt.contains(&format!(". {} calls {}: ", pair[0], pair[1])), "{}", graph.alt);
    }
    assert_eq!(accounted_for(&graph, &results).0, 40, "{}", graph.alt);
}

#[test]
fn reports_of_two_hundred_services_list_the_root_cause_first_for_every_topology() {
    for shape in Shape::ALL {
        let results = large(shape);
        let calls = results.of_kind("service").filter(|result| result.metric.name == "requests");
        let least_busy = calls.min_by(|a, b| a.value.total_cmp(&b.value)).unwrap();
        let culprit = results.figure("service", "culprit", "requests").unwrap();
        assert!(shape == Shape::Shared || culprit.value <= least_busy.value, "{shape:?}: {least_busy:?}");

        let rows = terminal_table(&results, "SERVICE", 100);
        assert!(rows[0].starts_with("culprit (") && rows[0].contains("root cause)"), "{shape:?}: {rows:?}");
        let counted = |row: &String| row.split(' ').next().unwrap().parse().unwrap_or(1);
        assert_eq!(rows.iter().map(counted).sum::<usize>(), SERVICES, "{shape:?}: {rows:?}");

        let report = Report::new(&results);
        let (caption, rows) = report.table("By service");
        assert!(caption.starts_with(": 40 of 200") && rows[0].starts_with("culprit<"), "{shape:?}: {caption}");
        let heat_map = if shape == Shape::Queues { "Worker utilisation" } else { "Error rate" };
        for title in ["Service health", &format!("{heat_map} by service over time")] {
            let (subtitle, rows) = report.chart(title);
            assert_eq!(rows[0].0, "* culprit", "{shape:?}: {title}");
            assert!(subtitle.contains("not shown") || subtitle.contains(" of 200 "), "{shape:?}: {subtitle}");
        }
        if shape == Shape::Queues {
            assert!(results.troubles.iter().all(|incident| incident.harm() != Harm::Requests));
            assert!(terminal_table(&results, "COMPONENT", 100)[0].starts_with("jobs "));
            assert!(report.table("By component").1[0].starts_with("jobs<"));
        }

        let graph = call_graph(&results);
        let (services, boxes) = accounted_for(&graph, &results);
        assert!(services == SERVICES && boxes <= 24, "{shape:?}: {services} in {boxes} boxes: {}", graph.alt);
        let path = match shape {
            Shape::Deep => {
                &["gateway calls service-1", "service-1 calls 194 services", "service-198 calls culprit"][..]
            }
            Shape::Wide => &["gateway calls culprit", "gateway calls 198 healthy services"],
            Shape::Shared => &["degraded services calls culprit"],
            Shape::Queues => &["gateway calls service-6", "service-6 calls jobs", "jobs calls culprit"],
        };
        for step in path.iter().chain(&["users calls gateway", "path to the root cause"]) {
            assert!(graph.alt.contains(step), "{shape:?}: {step} in {}", graph.alt);
        }
    }
}

#[test]
fn service_component_and_workload_tables_list_root_causes_first() {
    let mut results = large(Shape::Queues);
    let cause = |at: &str| Cause {
        kind: sim_core::cause_kind::CauseKind::Overload,
        at: at.to_owned(),
        claim: format!("{at} is saturated"),
        from_s: None,
        is_certain: true,
        evidence: Vec::new(),
    };
    let (service, version) = ("service-150".to_owned(), "service-150 v2".to_owned());
    results.logs.releases.push(sim_core::logs::ReleaseEvent { service, version, ..Default::default() });
    let template = super::run("forty", &[]).troubles.remove(0);
    let incident = |harm: Harm, subject: &str, chain: &[&str]| {
        let mut incident = template.clone();
        (incident.kind, incident.subject) = (harm.id().to_owned(), subject.to_owned());
        incident.why.chain = chain.iter().copied().map(cause).collect();
        incident
    };
    results.troubles = vec![
        incident(Harm::StaleReads, "cache-28", &["service-190", "cache-29"]),
        incident(Harm::BlockedRollout, "service-150 v2", &[]),
        incident(Harm::DeadLetters, "jobs", &["service-170", "users"]),
    ];
    let names = |heading: &str, count: usize| -> Vec<String> {
        let rows = terminal_table(&results, heading, 120);
        rows.iter().take(count).map(|row| row.split("  ").next().unwrap().to_owned()).collect()
    };
    assert_eq!(names("COMPONENT", 3), ["cache-29 (root cause)", "cache-28", "jobs"]);
    assert_eq!(names("SERVICE", 3), ["service-190", "service-170", "service-150"]);
    assert_eq!(names("WORKLOAD", 1), ["users (root cause)"]);
    let graph = call_graph(&results).alt;
    assert!(graph.contains("cache-29: root cause") && graph.contains(" calls cache-29."), "{graph}");
}

#[test]
fn the_call_graph_of_a_healthy_system_covers_all_services_and_marks_no_root_cause() {
    let results = super::run("forty", &["faults=[]", "duration=30s"]);
    let graph = call_graph(&results);
    assert_eq!(accounted_for(&graph, &results).0, 40, "{}", graph.alt);
    assert!(graph.alt.contains("users calls api-gateway") && !graph.alt.contains("root cause"), "{}", graph.alt);
}

#[test]
fn the_call_graph_draws_a_cycle_through_a_queue() {
    let text = r#"Scenario(name: "cycle", duration: "10s", components: { "jobs": Queue(to: "web/notify") },
        services: { "web": (endpoints: { "get": [Work("1ms"), Use(of: "jobs")], "notify": [Work("1ms")] }) },
        workloads: { "users": (to: "web/get", rate: "10/s") })"#;
    let loaded = gameday_analysis::parse(&Source::new("cycle.ron", text), Path::new("")).unwrap();
    let graph = call_graph(&crate::support::simulate(&loaded));
    assert!(graph.alt.contains("web calls jobs") && graph.alt.contains("jobs calls web"), "{}", graph.alt);
    let top = |name: &str| -> f64 {
        let label = graph
            .svg
            .split("<text ")
            .find(|text| text.split(['>', '<']).nth(1).is_some_and(|text| text.trim() == name));
        between(label.unwrap(), " y=\"", "\"")[0].parse().unwrap()
    };
    assert!(top("users") < top("web") && top("web") < top("jobs"));
}

#[test]
fn the_report_overview_shows_a_queue_backlog() {
    let report = Report::new(&super::run("slow-consumer", &[]));
    let overview = report.charts.iter().find(|chart| chart["title"] == "Run overview").unwrap();
    let mut lines = overview["panels"].as_array().unwrap().iter().flat_map(|panel| panel["series"].as_array().unwrap());
    assert!(lines.any(|line| line["label"] == "mails"), "{overview}");
}
