//! Writes a Grafana dashboard for the metrics of the [OpenMetrics export](crate::openmetrics).
//!
//! Source: Grafana's dashboard JSON model, schema version 39. The data source is a variable, so the file can be both
//! imported and provisioned.

use serde_json::{Value, json};
use sim_core::results::Results;

use crate::openmetrics::EPOCH;

/// A dashboard panel. `needs` names the time series that the results must contain, and `queries` pairs each PromQL
/// query with its legend. `WINDOW` in a query is replaced by the range for `rate()`.
struct Panel {
    title: &'static str,
    unit: &'static str,
    needs: Option<&'static str>,
    queries: &'static [(&'static str, &'static str)],
}

const PANELS: [Panel; 10] = [
    Panel {
        title: "Requests by outcome",
        unit: "reqps",
        needs: None,
        queries: &[("sum by (outcome) (rate(gameday_requests_total[WINDOW]))", "{{outcome}}")],
    },
    Panel {
        title: "Error rate",
        unit: "percentunit",
        needs: None,
        queries: &[(
            "1 - sum by (workload) (rate(gameday_requests_total{outcome=~\"ok|degraded|wrong|invalid\"}[WINDOW])) \
             / sum by (workload) (rate(gameday_requests_total[WINDOW]))",
            "{{workload}}",
        )],
    },
    Panel {
        title: "Latency of successful requests",
        unit: "s",
        needs: None,
        queries: &[
            ("histogram_quantile(0.5, rate(gameday_request_duration_seconds_bucket[WINDOW]))", "{{workload}} p50"),
            ("histogram_quantile(0.99, rate(gameday_request_duration_seconds_bucket[WINDOW]))", "{{workload}} p99"),
        ],
    },
    Panel {
        title: "Calls by service and outcome",
        unit: "reqps",
        needs: None,
        queries: &[("rate(gameday_calls_total[WINDOW])", "{{service}} {{outcome}}")],
    },
    Panel {
        title: "p99 latency by service",
        unit: "s",
        needs: None,
        queries: &[("histogram_quantile(0.99, rate(gameday_call_duration_seconds_bucket[WINDOW]))", "{{service}}")],
    },
    Panel {
        title: "CPU",
        unit: "percentunit",
        needs: Some("utilisation"),
        queries: &[("gameday_utilisation_cpu_ratio", "{{service}}")],
    },
    Panel {
        title: "Busy workers",
        unit: "percentunit",
        needs: Some("utilisation"),
        queries: &[("gameday_utilisation_busy_ratio", "{{service}}")],
    },
    Panel {
        title: "Queued requests",
        unit: "short",
        needs: Some("queue"),
        queries: &[("gameday_queue_waiting", "{{service}}")],
    },
    Panel {
        title: "Replicas",
        unit: "short",
        needs: Some("replicas"),
        queries: &[
            ("gameday_replicas_desired", "{{service}} desired"),
            ("gameday_replicas_ready", "{{service}} ready"),
        ],
    },
    Panel {
        title: "Pods",
        unit: "short",
        needs: Some("cluster"),
        queries: &[("gameday_cluster_running_pods", "running"), ("gameday_cluster_pending_pods", "pending")],
    },
];
/// The width and the height of a panel, in a grid of 24 columns.
const SIZE: (usize, usize) = (12, 8);

/// Returns the dashboard JSON for a run whose samples are `step_s` seconds apart. The default time range covers the
/// run.
pub fn dashboard(results: &Results, step_s: f64) -> String {
    dashboard_from(EPOCH, results, step_s)
}

/// Returns the same as [`dashboard`], for a run that begins at the Unix time `start_s`.
pub fn dashboard_from(start_s: f64, results: &Results, step_s: f64) -> String {
    let source = json!({ "type": "prometheus", "uid": "${datasource}" });
    let window = format!("{}s", (4.0 * step_s).ceil());
    let panel = |(index, panel): (usize, &Panel)| {
        let query = |((query, legend), id): (&(&str, &str), char)| {
            let expression = query.replace("WINDOW", &window);
            json!({ "refId": id, "datasource": source, "expr": expression, "legendFormat": legend })
        };
        json!({
            "id": index + 1, "type": "timeseries", "title": panel.title, "datasource": source,
            "gridPos": { "x": index % 2 * SIZE.0, "y": index / 2 * SIZE.1, "w": SIZE.0, "h": SIZE.1 },
            "interval": format!("{}s", step_s.ceil()),
            "fieldConfig": { "defaults": { "unit": panel.unit, "min": 0 }, "overrides": [] },
            "targets": panel.queries.iter().zip('A'..).map(query).collect::<Value>(),
        })
    };
    let shown = PANELS.iter().filter(|panel| panel.needs.is_none_or(|name| results.series(name).is_some()));
    let time =
        |seconds: f64| jiff::Timestamp::from_second((start_s + seconds).ceil() as i64).unwrap_or_default().to_string();
    let variable = json!({ "name": "datasource", "label": "Data source", "type": "datasource", "query": "prometheus" });
    let dashboard = json!({
        "title": format!("gameday: {}", results.scenario), "tags": ["gameday"], "schemaVersion": 39,
        "timezone": "utc", "graphTooltip": 1, "time": { "from": time(0.0), "to": time(results.simulated_seconds) },
        "templating": { "list": [variable] },
        "panels": shown.enumerate().map(panel).collect::<Value>(),
    });
    format!("{dashboard:#}\n")
}
