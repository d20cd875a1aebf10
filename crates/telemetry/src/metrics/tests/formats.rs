use super::super::{export_header, is_line};
use super::*;

#[test]
fn timestamps_in_seconds_and_milliseconds_give_the_same_rate() {
    let cases = [
        ("1750000000000", "1750000010000", ""),
        ("1750000000", "1750000010", "# EOF"),
        ("1750000000", "1750000010", ""),
        ("0", "10000", ""),
        ("0", "10", "# EOF"),
        ("10.5", "20.5 # {trace_id=\"a\"} 1 15.0", ""),
    ];
    for (first, second, end) in cases {
        let name = r#"http_requests_total{job="x \"y\" #}",code="200",}"#;
        let row = only(&text(&[("a.prom", &format!("\u{feff}{name} 7 {first}\r\n{name}\t1007 {second}\r\n{end}"))]));
        assert_eq!((rate(&row), row.service), (100.0, Some(ServiceName::Unknown("x \"y\" #}".into()))), "{second}");
    }
}

#[test]
fn a_single_scrape_gives_error_ratio_and_latency_but_no_rate() {
    let scrape = r#"{"http.server.request.duration_count","http.response.status_code"="200"} 90
{"http.server.request.duration_sum","http.response.status_code"="200"} 1.8
{"http.server.request.duration_count","http.response.status_code"="500"} 10
{"http.server.request.duration_created","http.response.status_code"="500"} 1.75e9
process_cpu_seconds_total 12"#;
    let metrics = text(&[("shop-1.prom", scrape), ("shop-2.prom", scrape)]);
    let row = only(&metrics);
    assert_eq!((&row.service, row.total, row.failed), (&Some(known("shop")), 200.0, Some(20.0)));
    close(mean(&row), 0.02);
    assert!(row.arrivals.is_empty() && metrics.period().is_none() && metrics.cpu(None, &resolve).is_empty());
    has_note(&metrics, &["single scrape", "no rate"]);
}

#[test]
fn config_and_log_lines_are_not_parsed_as_metric_samples() {
    let others = [
        "",
        "a",
        "a{b} 1",
        "GET /x",
        "replicas: 3",
        "port 6379",
        "Jan 5 10:00:00 lb haproxy[1]: a",
        "a_b 1 2 3",
        "a{b=\"é",
    ];
    others.iter().for_each(|line| assert!(!is_line(line), "{line}"));
    ["up 1", "go_goroutines NaN", "# TYPE a counter", "a{b=\"c\"} +Inf"].iter().for_each(|line| assert!(is_line(line)));
}

#[test]
fn errors_and_warnings_in_prometheus_responses_are_reported() {
    let mut metrics = Metrics::default();
    metrics.start_file("a.json");
    let failed = json!({ "status": "error", "errorType": "bad_data", "error": "exceeded maximum resolution" });
    let error = metrics.reply(&failed).unwrap_err();
    assert_eq!(error.to_string(), "the query failed (bad_data): exceeded maximum resolution");
    assert!(metrics.reply(&json!({ "data": { "resultType": "scalar" } })).is_err());
    assert!(!metrics.series(&json!(1.5)) && !metrics.series(&json!({ "metric": {} })));
    assert_eq!(metrics.reply(&json!({ "status": "success", "warnings": ["store is down"] })), Ok(()));
    metrics.finish_file();
    has_note(&metrics, &["a.json", "store is down"]);
    has_note(&metrics, &["no data: a.json"]);
}

#[test]
fn an_instant_query_result_is_read_as_a_rate() {
    let row = only(&files(&[("requests.json", &[json!({ "metric": {}, "value": [START, "12.5"] })])]));
    close(rate(&row), 12.5);
}

#[test]
fn grafana_exports_give_a_rate_over_time() {
    let exports = [
        "\"Time\",\"requests\"\n2026-01-05 10:00:00,20\n2026-01-05 10:00:15,21.5\n2026-01-05 10:00:30,1200",
        "\u{feff}Time;Value\r\n2026-01-05 10:00:00;20\r\n2026-01-05 10:00:15;21,5\r\n2026-01-05 10:00:30;1.200,0\r\n",
        "Time\tshop\n1767607230000\t1.20K req/s\n1767607215000\t21.5 req/s\n1767607200000\t20 req/s",
        "sep=,\nTime,\"{job=\"\"shop\"\", a=\"\"b\"\"}\"\n1767607200,20\n1767607215,21.5\n1767607230,\"1,200\"",
        "Traffic of the shop\nExported by,Grafana\n\nTime,requests\n1767607200,20\n1767607215,21.5\n1767607230,1200",
        "\"Time\", \"shop\"\n\"1767607200\", \"20\"\n\"1767607215\", \"21.5\"\n\"1767607230\", \"1200\"",
        "Series;Time;Value\nshop, eu;1767607200;20.000\nshop, eu;1767607215;21.500\nshop, eu;1767607230;1200",
        "Time,shop,Remarks\n1767607200,20,\"2,5 h outage\"\n1767607215,21.500,\n1767607230,1200,",
        ",Time,rps\n0,1767607200,20\n1,1767607215,21.5\n2,1767607230,1200",
        "Time;shop\n1767607200;20.5\n1767607215;21,5\n1767607230;1200",
        "Time;requests\n1767607200;20\n1767607215;21,5\n1767607230;1.200",
        "Time,requests,\n1767607200,20,\n1767607215,21.5,\n1767607230,1200,",
        "Time,requests\n1767607200,20,\n1767607215,21.5,,\n1767607230,1200,",
        "Series,Time,Value,\nshop,1767607200,20,\nshop,1767607215,21.5,\nshop,1767607230,1200,",
        "requests,Time,Remarks\n20,1767607200,calm\n21.5,1767607215,\n1200,1767607230,sale",
        "Series;Time;Value\nshop;2026-01-05T10:00:00Z;20\nshop;2026-01-05T10:00:15Z;21.5\n\
         shop;2026-01-05T10:00:30Z;1200",
    ];
    for export in exports {
        let row = only(&text(&[("grafana.csv", export)]));
        let found: Vec<_> = row.arrivals.iter().map(|it| (it.start, it.count / it.length)).collect();
        assert_eq!(found, [(1_767_607_200.0, 21.5), (1_767_607_215.0, 1_200.0)], "{export}");
    }
    for other in ["t_s;requests", "time,method,path,status", "Time", "started\nout of, time, again\nstopped"] {
        assert!(export_header(other).is_none(), "{other}");
    }
}

#[test]
fn text_among_the_numbers_of_an_export_is_reported() {
    let export = "Time,shop,cart,Remarks\n1767607200,20,5,calm\n1767607215,#REF!,5,\n1767607230,20,5,sale";
    let notes = text(&[("grafana.csv", export)]).notes(&resolve);
    let about_text = Vec::from_iter(notes.iter().filter(|note| note.contains("text instead of a number")));
    assert!(matches!(about_text[..], [note] if note.contains("shop in") && note.contains("line 3")), "{notes:?}");
}

#[test]
fn an_unclosed_quote_in_an_export_loses_no_row() {
    let export = "Time,shop,Remarks\n1767607200,20,\n\n1767607215,20,\"sale\n1767607230,90,\"peak\n1767607245,70,";
    let row = only(&text(&[("grafana.csv", export)]));
    assert_eq!(Vec::from_iter(row.arrivals.iter().map(|it| it.count / it.length)), [20.0, 90.0, 70.0]);
}

#[test]
fn an_export_has_the_same_times_in_every_dialect() {
    for export in [
        "Time,shop\n2026-01-02 23:59:00,20\n2026-01-03 00:00:00,30",
        "Time,shop\n01/02/2026 11:59:00 PM,20\n01/03/2026 12:00:00 AM,30",
        "Time,shop\n1/2/2026 11:59:00\u{202f}PM,20\n1/3/2026 12:00:00\u{202f}AM,30",
        "Time,shop\n02/01/2026 23:59,20\n03/01/2026 00:00,30",
        "Time;shop\n02.01.2026 23:59;20\n03.01.2026 00:00;30",
        "Time|shop\n2026-01-02 23:59|20\n2026-01-03 00:00|30",
    ] {
        let row = only(&text(&[("grafana.csv", export)]));
        let found: Vec<_> = row.arrivals.iter().map(|it| (it.start, it.count / it.length)).collect();
        assert_eq!(found, [(1_767_398_340.0, 30.0)], "{export}");
    }
}

#[test]
fn grafana_columns_are_classified_by_their_heading() {
    for (headings, cells) in
        [("total,2xx,5xx", "100,90,10"), ("requests,5xx,busy", "100,10,40%"), ("requests,errors", "100,10")]
    {
        let export = format!("Time,{headings},p99\n1767607200,{cells},1.2 s\n1767607215,{cells},200 ms");
        let row = only(&text(&[("Traffic-data-2026-01-05 10_00_00.csv", &export)]));
        assert_eq!((rate(&row), failed_share(&row)), (100.0, 0.1), "{headings}");
        assert_eq!(row.latency.expect("a quantile").quantile_bounds[2], Some((0.7, 0.7)));
    }
    let memory = text(&[("Memory-data-2026.csv", "Time,shop\n1767607200,5\n1767607215,5")]);
    assert_eq!(memory.requests(None, &resolve), []);
}
