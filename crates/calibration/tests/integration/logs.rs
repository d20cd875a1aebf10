//! Tests that calibration reads the request rate, latency and errors from each access log format.

use gameday_calibration::{Options, Recordings, Verdict};

use crate::support::fixtures::telemetry::{EPOCH, combined, log};
use crate::support::{Calibrated, SHOP, calibrate, calibrate_with, near};

#[track_caller]
fn check(line: impl Fn(u32, &str) -> String, mean: f64, error_rate: f64) -> Calibrated {
    let calibrated = calibrate(SHOP, &[&log(10, 60, line)]);
    near(calibrated.rate(), 10.0, 0.03);
    let run = calibrated.run(10);
    near(run.clients("mean"), mean, 0.03);
    near(run.error_rate(), error_rate, 0.15);
    calibrated
}

fn status(number: u32) -> u16 {
    if number.is_multiple_of(10) { 503 } else { 200 }
}

#[test]
fn haproxy_logs_behind_a_syslog_prefix_are_read() {
    let line = |number, time: &str| {
        format!(
            "Jan  5 {} lb haproxy[7]: 192.0.2.7:4100 [05/Jan/2026:{time}] public shop/s1 0/0/0/40/40 {} 512 - - ---- \
             1/1/0/0/0 0/0 \"GET /cart HTTP/1.1\"",
            &time[..8],
            status(number)
        )
    };
    check(line, 40.0, 0.1);
}

#[test]
fn load_balancer_logs_of_aws_are_read() {
    let line = |number, time: &str| {
        format!(
            "https 2026-01-05T{time}000Z app/shop/0a1b 192.0.2.7:4100 10.0.0.5:80 0.000 0.040 0.000 {0} {0} 90 512 \
             \"GET https://shop.example.com:443/cart HTTP/1.1\" \"curl/8\" - -",
            status(number)
        )
    };
    check(line, 40.0, 0.1);
}

#[test]
fn envoy_logs_behind_a_kubectl_prefix_are_read() {
    let line = |number, time: &str| {
        format!(
            "[pod/shop-1/envoy] [2026-01-05T{time}Z] \"GET /cart HTTP/1.1\" {} - 0 512 40 39 \"192.0.2.7\" \"curl/8\" \
             \"a-b\" \"shop\" \"10.0.0.5:80\"",
            status(number)
        )
    };
    check(line, 40.0, 0.1);
}

#[test]
fn request_rate_is_derived_from_millisecond_unix_timestamps() {
    let time = |number: u32| EPOCH * 1_000 + u64::from(number) * 100;
    check(|number, _| format!(r#"{{"time":{},"path":"/","status":200,"request_time":0.02}}"#, time(number)), 20.0, 0.0);
}

#[test]
fn a_retried_request_takes_the_time_of_all_its_attempts() {
    check(|_, time| combined(time, "GET /", 200, "0.021 0.001, 0.020"), 21.0, 0.0);
}

#[test]
fn websocket_sessions_are_excluded_from_latency() {
    let line = |number, time: &str| match number % 50 {
        49 => combined(time, "GET /", 101, "30.000 30.000"),
        _ => combined(time, "GET /", 200, "0.020 0.020"),
    };
    check(line, 20.0, 0.0);
}

#[test]
fn trailing_byte_counts_are_not_parsed_as_durations() {
    let calibrated = check(|_, time| combined(time, "GET /", 200, "412 90350"), 2.0, 0.0);
    assert_eq!(calibrated.result.verdict, Verdict::Unvalidated);
    assert!(calibrated.reports("still guesses"));
}

#[test]
fn assumed_duration_unit_is_reported_and_can_be_overridden() {
    let line = |_, time: &str| format!(r#"{{"timestamp":"2026-01-05T{time}Z","path":"/","status":200,"duration":40}}"#);
    assert!(check(line, 40.0, 0.0).reports("--duration-unit"));
    let options = Options { duration_unit: Some(1e-6), ..Options::default() };
    near(calibrate_with(options, SHOP, &[&log(10, 60, line)]).run(10).clients("mean"), 0.04, 0.05);
}

#[test]
fn a_stray_date_is_reported_and_does_not_change_the_rate() {
    for year in ["1970", "9999"] {
        let line = |number, time: &str| {
            combined(time, "GET /", 200, "0.020").replace("2026", if number == 0 { year } else { "2026" })
        };
        assert!(check(line, 20.0, 0.0).reports("recording-0:1"));
    }
}

#[test]
fn malformed_lines_are_counted_and_a_file_without_valid_lines_is_rejected() {
    let read = |text: &str| {
        let mut recordings = Recordings::default();
        recordings.read("access.log", text.as_bytes())?;
        let file = &recordings.files[0];
        Ok::<_, String>((file.count, file.broken, file.first_broken))
    };
    assert!(read("\nhello\nworld\n").unwrap_err().starts_with("access.log:2"));
    assert!(read("{\n  \"a\": [1,\n}\n").unwrap_err().starts_with("access.log:"));
    let line = r#"{"msec":"946684800.015","request":"GET /a HTTP/1.1","status":200}"#;
    assert_eq!(read(&format!("{}\n{line}\n{line}\n", &line[..30])), Ok((2, 1, 1)));
    let line = combined("10:00:00", "GET /", 200, "");
    assert_eq!(read(&format!("{line}\nbroken\n{line}\n")), Ok((2, 1, 2)));
}
