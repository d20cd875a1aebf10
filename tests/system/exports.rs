//! Tests the exports for OpenTelemetry and Grafana.

use serde_json::Value;

use crate::support::scratch::Scratch;

const SHOP: &str = r#"Scenario(
    name: "shop", duration: "2min",
    services: {
        "web": (replicas: 2, workers: 32, endpoints: { "buy": [Sleep("5ms"), Call(to: "stock/reserve")] }),
        "stock": (
            replicas: 2, workers: 32, error_rate: "5%", pod: (cpu: "1"), autoscaler: Hpa(min: 2, max: 4, cpu: "70%"),
            endpoints: { "reserve": [Work("20ms")] },
        ),
    },
    workloads: { "users": (to: "web/buy", rate: "20/s") },
)"#;

fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

/// Extracts the spans or log records from OTLP JSON lines. `keys` are the field names of the resource, scope and record
/// levels.
fn records(text: &str, keys: [&str; 3]) -> Vec<Value> {
    let lines: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let scopes = lines.iter().flat_map(|line| list(&line[keys[0]])).flat_map(|resource| list(&resource[keys[1]]));
    scopes.flat_map(|scope| list(&scope[keys[2]])).cloned().collect()
}

#[test]
fn otlp_spans_form_trees_and_logs_refer_to_them() {
    let scratch = Scratch::new("otlp-trees", "shop.ron", SHOP);
    scratch.expect(0, "run shop.ron --export otlp --export-start 2026-11-27T09:00:00Z --no-report --no-fail --out out");
    let spans = records(&scratch.read("out/otlp/traces.jsonl"), ["resourceSpans", "scopeSpans", "spans"]);
    let logs = records(&scratch.read("out/otlp/logs.jsonl"), ["resourceLogs", "scopeLogs", "logRecords"]);
    let find =
        |of: &Value, id: &str| spans.iter().find(|span| span["traceId"] == of["traceId"] && span["spanId"] == of[id]);
    let time = |span: &Value, key: &str| span[key].as_str().unwrap().parse::<u64>().unwrap();
    let roots = spans.iter().filter(|span| span["parentSpanId"] == "").count();
    assert!(roots > 10);
    assert_eq!((spans.len(), logs.len()), (4 * roots, 2 * roots));
    for span in spans.iter().filter(|span| span["parentSpanId"] != "") {
        let parent = find(span, "parentSpanId").unwrap();
        assert!(time(parent, "startTimeUnixNano") <= time(span, "startTimeUnixNano"), "{span}");
        assert!(time(span, "endTimeUnixNano") <= time(parent, "endTimeUnixNano"), "{span}");
        assert!((1_795_770_000..=1_795_770_120).contains(&(time(span, "startTimeUnixNano") / 1_000_000_000)));
    }
    assert!(logs.iter().all(|log| find(log, "spanId").is_some()));
}

#[test]
fn imported_otlp_traces_give_the_same_system() {
    let scratch = Scratch::new("otlp-import", "shop.ron", SHOP);
    scratch.expect(0, "run shop.ron --export otlp --trace-every 1 --no-report --no-fail --out out");
    scratch.expect(0, "import out/otlp/traces.jsonl --out back.ron");
    let [original, back] = ["shop.ron", "back.ron"].map(|file| gameday::Scenario::load(scratch.0.join(file)).unwrap());
    let [original, back] = [original, back].map(|scenario| scenario.set("duration", "20min").run().unwrap());
    for (name, tolerance) in [("web.p50", 0.05), ("stock.p50", 0.05), ("stock.attempts", 0.05), ("error_rate", 0.2)] {
        let [expected, found] = [&original, &back].map(|run| run.metric(name).unwrap().value);
        assert!((found / expected - 1.0).abs() < tolerance, "{name}: {found} instead of {expected}");
    }
}

#[test]
fn the_dashboard_queries_only_exported_series() {
    let scratch = Scratch::new("grafana", "shop.ron", SHOP);
    scratch.expect(0, "run shop.ron --export grafana,openmetrics --no-report --no-fail --out out");
    let dashboard: Value = serde_json::from_str(&scratch.read("out/grafana-dashboard.json")).unwrap();
    let exported = scratch.read("out/openmetrics.txt");
    assert_eq!(list(&dashboard["panels"]).len(), 10);
    for target in list(&dashboard["panels"]).iter().flat_map(|panel| list(&panel["targets"])) {
        let words = |key: &str| {
            target[key].as_str().unwrap().split(|character: char| !character.is_alphanumeric() && character != '_')
        };
        let name = words("expr").find(|word| word.starts_with("gameday_")).unwrap();
        let sample = exported.lines().find(|line| line.split(['{', ' ']).next() == Some(name)).expect(name);
        for label in target["legendFormat"].as_str().unwrap().split("{{").skip(1) {
            assert!(sample.contains(&format!("{}=", label.split_once("}}").unwrap().0)), "{target}: {sample}");
        }
    }
}

#[test]
fn export_start_moves_the_metrics_and_the_dashboard() {
    let scratch = Scratch::new("export-start", "shop.ron", SHOP);
    scratch.expect(
        0,
        "run shop.ron --export openmetrics,grafana --export-start 2026-11-27T09:00:00Z --no-report --no-fail --out out",
    );
    let metrics = scratch.read("out/openmetrics.txt");
    let mut times = metrics.lines().filter(|line| !line.starts_with('#')).map(|line| line.rsplit(' ').next().unwrap());
    assert!(metrics.contains(" 1795770000.000\n") && times.all(|time| time.starts_with("179577")));
    assert!(scratch.read("out/grafana-dashboard.json").contains("2026-11-27T09:00:00Z"));
}
