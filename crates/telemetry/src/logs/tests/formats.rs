//! Tests that the same traffic yields the same request statistics in every supported log format.

use super::*;

/// Checks for 2 req/s to `/cart`, of which 10% fail and the rest take 40 ms.
#[track_caller]
fn check(pattern: &str, options: &ReadOptions, service: Option<ServiceName>, field: &str) {
    let logs = read_with(&[&lines(pattern)], options);
    let [stats] = &requests(&logs)[..] else { panic!("{pattern}: {:?}", requests(&logs)) };
    assert_eq!((stats.total, stats.failed, stats.failure_status), (40.0, Some(4.0), Some(503)), "{pattern}");
    assert_eq!((&stats.service, &*stats.route), (&service, "/cart"), "{pattern}");
    assert!((rate(&logs) - 2.0).abs() < 1e-4, "{pattern}: {}", rate(&logs));
    let latency = stats.latency.as_ref().unwrap_or_else(|| panic!("{pattern}: {:?}", logs.notes(&resolve)));
    assert_eq!((&latency.samples, &*latency.source), (&vec![0.04; 36], &*format!("{field} in 0.log")), "{pattern}");
}

#[test]
fn durations_appended_to_the_combined_format_are_detected() {
    for (addition, field) in [
        ("0.040", "$request_time (s)"),
        ("0.040 -", "$request_time (s)"),
        ("0.900 0.040", "$upstream_response_time (s)"),
        ("0.040 0.900", "$upstream_response_time (s)"),
        ("0.040 0.000", "$request_time (s)"),
        ("0.041 0.001, 0.019 : 0.020", "$upstream_response_time (s)"),
        (r#""192.0.2.1, 10.0.0.1" "2.75" "0.050" "-, 0.040""#, "$upstream_response_time (s)"),
        ("EPOCH 0.900 0.001 0.030 0.040", "$upstream_response_time (s)"),
        (r#"rt=0.900 uct="0.001" uht="0.030" urt="0.010, 0.030""#, "urt (s)"),
        ("40000", "%D (µs)"),
        ("90 5400 40000", "%D (µs)"),
        ("0 40000", "%D (µs)"),
        ("0/40000", "%D (µs)"),
        ("40ms", "the duration (ms)"),
    ] {
        check(&format!("COMBINED {addition}"), &ReadOptions::default(), None, field);
    }
}

#[test]
fn the_backend_service_is_read_from_each_text_log_format() {
    let haproxy = concat!(
        r#"192.0.2.7:4100 [HADATE] public~ be_shop/s1 7/5/1/34/900 STATUS 512 - - ---- 1/1/0/0/0 0/0 "#,
        r#"{a b|"} "GET /cart HTTP/1.1""#,
    );
    for (pattern, field) in [
        (INGRESS, "$upstream_response_time (s)"),
        ("shop.example.com:443 COMBINED 40000", "%D (µs)"),
        (r#"COMBINED 42 "shop@docker" "http://10.0.0.5:80" 40ms"#, "the duration (ms)"),
        (r#"COMBINED 42 "backend-shop" "http://10.0.0.5:80" 40ms"#, "the duration (ms)"),
        (ISTIO, "%DURATION% (ms)"),
        (r#"[ISO] "GET /cart HTTP/2" STATUS UF 0 512 40 - "-" "curl" "a-b" "shop" "10.0.0.5:80""#, "%DURATION% (ms)"),
        (haproxy, "Tw + Tc + Tr (ms)"),
        (&format!("Jan  5 10:00:00 lb haproxy[7]: {haproxy}"), "Tw + Tc + Tr (ms)"),
        (ALB, "target_processing_time (s)"),
        (
            concat!(
                r#"ISO shop 192.0.2.7:4100 10.0.0.5:80 0.00007 0.04 0.00005 STATUS 200 0 29 "GET "#,
                r#"http://example.com:80/cart HTTP/1.1" "curl" - -"#,
            ),
            "backend_processing_time (s)",
        ),
    ] {
        for prefix in ["", "\u{feff}", "[pod/edge-1/proxy] ", "[pod/edge-1/proxy] ISO ", "edge-1  | ", "ISO stdout F "]
        {
            check(&format!("{prefix}{pattern}\r"), &ReadOptions::default(), known("shop"), field);
        }
        let wrapped =
            serde_json::json!({ "log": format!("{}\n", pattern.replace("COMBINED", &fill("COMBINED", 0, 0.0))) });
        assert!(Logs::default().object(&serde_json::from_str(&fill(&wrapped.to_string(), 0, 0.0)).expect("JSON")));
    }
}

#[test]
fn json_log_formats_are_detected() {
    for (pattern, field) in [
        (
            r#"{"ts":EPOCH,"request":{"method":"GET","host":"shop","uri":"/cart?x"},"duration":0.04,"status":STATUS}"#,
            "duration (s)",
        ),
        (
            concat!(
                r#"{"DownstreamStatus":STATUS,"Duration":90000000,"OriginDuration":40000000,"#,
                r#""RequestPath":"/cart","ServiceName":"prod-shop-80@kubernetes","StartUTC":"ISO"}"#,
            ),
            "OriginDuration (ns)",
        ),
        (
            concat!(
                r#"{"start_time":"ISO","path":"/cart","response_code":STATUS,"duration":40,"#,
                r#""authority":"shop","upstream_cluster":null}"#,
            ),
            "duration (ms)",
        ),
        (
            concat!(
                r#"{"msec":"EPOCH","request":"GET /cart HTTP/1.1","status":"STATUS","#,
                r#""request_time":"0.040000","host":"shop"}"#,
            ),
            "request_time (s)",
        ),
        (r#"{"time":MILLIS,"host":"shop","path":"/cart","status":STATUS,"request_time":0.04}"#, "request_time (s)"),
        (r#"{"time":MILLIS000000,"service":"shop","url":"/cart","status":STATUS,"latency":"40ms"}"#, "latency (ms)"),
        (
            concat!(
                r#"{"time":MILLIS,"req":{"url":"/cart","headers":{"host":"shop"}},"#,
                r#""res":{"statusCode":STATUS},"responseTime":40}"#,
            ),
            "response_time (ms)",
        ),
    ] {
        check(pattern, &ReadOptions::default(), known("shop"), field);
        check(&format!("edge-1 | {pattern}"), &ReadOptions::default(), known("shop"), field);
    }
}

#[test]
fn a_guessed_duration_unit_is_reported_and_can_be_overridden() {
    let pattern = |value| format!(r#"{{"timestamp":"ISO","path":"/cart","status":STATUS,"duration":{value}}}"#);
    for (value, unit) in [("0.04", "s"), ("40", "ms"), ("40000", "µs"), ("40000000", "ns")] {
        check(&pattern(value), &ReadOptions::default(), None, &format!("duration ({unit})"));
        assert_note(&read(&[&lines(&pattern(value))]), &format!("`duration`, which was read as {unit} because"));
    }
    let options = ReadOptions { duration_unit: Some(1e-3), ..ReadOptions::default() };
    check("COMBINED 40", &options, None, "the unnamed number (ms)");
    let logs = read_with(&[&lines(&pattern("40000"))], &options);
    assert_eq!(requests(&logs)[0].latency.as_ref().map(|latency| latency.mean), Some(40.0));
    assert_eq!(logs.notes(&resolve), [""; 0]);
}

#[test]
fn sizes_ports_and_counters_are_not_durations() {
    let additions: [&dyn Fn(usize) -> String; 7] = [
        &|_| "90 5400".to_owned(),
        &|n| format!("{} 5400", 20_000 + n * 7_919 % 9_000),
        &|n| format!("{}", 400 + n * 37 % 300),
        &|n| format!("{}", 33_000 + n * 7_919 % 20_000),
        &|n| format!("{}", 1_000_000 + n),
        &|_| "8080".to_owned(),
        &|_| "\"2.75\"".to_owned(),
    ];
    for addition in additions {
        let lines: Vec<_> = (0..40).map(|n| fill(&format!("COMBINED {}", addition(n)), n, n as f64)).collect();
        let logs = read(&[&lines]);
        assert_eq!(requests(&logs)[0].latency, None, "{}", lines[0]);
        assert_note(&logs, "--log-format");
    }
}

#[test]
fn custom_lines_are_parsed_with_the_given_log_format() {
    for (format, pattern, field) in [
        (
            "$time_local $request $status $upstream_response_time $scheme://$host$request_uri",
            "CLF GET /cart HTTP/1.1 STATUS 0.010, 0.030 http://shop/cart",
            "upstream_response_time (s)",
        ),
        (
            "log_format timed '$msec|$host|$uri$is_args$args|'\n '$status|${request_time}s';",
            "EPOCH|shop|/cart?a|STATUS|0.040s",
            "request_time (s)",
        ),
        (
            r#"LogFormat "%v %h %l %u %t \"%r\" %>s %b \"%{Referer}i\" \"%{User-Agent}i\" %T %{ms}T %O" timed"#,
            "shop COMBINED 0 40 70000",
            "%{ms}T (ms)",
        ),
    ] {
        let options = ReadOptions { log_format: Some(format.to_owned()), ..ReadOptions::default() };
        check(pattern, &options, known("shop"), field);
    }
    let options = ReadOptions { log_format: Some("$msec $request".to_owned()), ..ReadOptions::default() };
    let error = Logs::default().start_file("a", &options).map_err(|error| error.to_string());
    assert_eq!(error, Err("--log-format must contain the status, such as $status or %>s".to_owned()));
}

#[test]
fn durations_rounded_down_to_zero_seconds_give_no_latency() {
    let options = ReadOptions { duration_unit: Some(1.0), ..ReadOptions::default() };
    let logs = read_with(&[&lines("COMBINED 0")], &options);
    assert_eq!(requests(&logs)[0].latency, None);
    assert_note(&logs, "whole seconds");
}

#[test]
fn an_unknown_backend_is_named_without_its_namespace_and_a_public_host_names_no_service() {
    let service = |pattern: &str| requests(&read(&[&lines(pattern)]))[0].service.clone();
    let unknown = Some(ServiceName::Unknown("pay".to_owned()));
    assert_eq!(service(&ISTIO.replace("shop", "pay")), unknown);
    assert_eq!(service(&INGRESS.replace("my-prod-shop", "prod-pay")), unknown);
    assert_eq!(service(&ALB.replace("shop", "pay")), unknown);
    assert_eq!(service("www.example.com:80 COMBINED"), None);
    assert_eq!(service(r#"{"time":MILLIS,"host":"10.0.0.5:80","path":"/","status":200}"#), None);
    assert_eq!(service("[pod/shop-6d5f-x2k9q/app] COMBINED"), known("shop"));
}

#[test]
fn tcp_log_lines_are_reported_in_a_note_and_not_counted_as_requests() {
    let logs = read(&[&lines("haproxy[7]: 192.0.2.7:4100 [HADATE] db pg/s1 0/0/5007 212 -- 0/0/0/0/3 0/0")]);
    assert_eq!(logs.period(), None);
    assert_note(&logs, "40 TCP connections, first in 0.log");
}

#[test]
fn damaged_lines_do_not_panic() {
    for line in ["", "x", "[x] \"GET / HTTP/1.0\" 200", r#"::1 - - [10/Oct/2000:13:55:36 -0700] "\x16\x03" 400 0"#] {
        assert!(!crate::logs::is_line(line), "{line}");
    }
    let mut logs = Logs::default();
    for line in [ALB, ISTIO, INGRESS].map(|pattern| fill(pattern, 0, 0.0)) {
        for at in 0..line.len() {
            logs.line(&line[..at]);
            for insert in ["é", "\"", "[", " ", "9999999999999999999999", "=\"", "{"] {
                logs.line(&format!("{}{insert}{}", &line[..at], &line[at..]));
            }
        }
    }
    logs.finish_file();
    assert!(total(&logs) > 0.0 && !logs.notes(&resolve).is_empty());
}
