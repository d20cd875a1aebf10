//! Reads generated logs whose true rate, failures and latency are known.

mod counting;
mod formats;

use super::Logs;
use crate::{ReadOptions, RequestStats, ServiceName};

/// The start of the generated logs, 2026-01-05T10:00:00Z, in seconds since 1970.
const START: f64 = 1_767_607_200.0;

fn resolve(name: &str) -> Option<String> {
    let name = name.split(['.', ':']).next()?;
    ["shop", "stock"].contains(&name).then(|| name.to_owned())
}

fn known(name: &str) -> Option<ServiceName> {
    Some(ServiceName::Known(name.to_owned()))
}

/// Fills in the placeholders of line `n`, which is written `seconds` after the start. Every tenth request fails.
fn fill(pattern: &str, n: usize, seconds: f64) -> String {
    let whole = seconds as u32;
    let clock = format!("{}:{:02}:{:02}", 10 + whole / 3_600, whole / 60 % 60, whole % 60);
    let millis = format!("{:03}", (seconds.fract() * 1e3) as u32);
    pattern
        .replace("COMBINED", r#"192.0.2.7 - - [CLF] "GET /cart HTTP/1.1" STATUS 5120 "-" "curl/8 \"x\"""#)
        .replace("CLF", &format!("05/Jan/2026:{clock} +0000"))
        .replace("HADATE", &format!("05/Jan/2026:{clock}.{millis}"))
        .replace("ISO", &format!("2026-01-05T{clock}.{millis}Z"))
        .replace("EPOCH", &format!("{:.3}", START + seconds))
        .replace("MILLIS", &format!("{:.0}", (START + seconds) * 1e3))
        .replace("STATUS", if n % 10 == 9 { "503" } else { "200" })
        .replace("RID", &format!("{:032x}", super::store::mix(n as u64, 7)))
}

/// Generates 40 log lines from the template `pattern`, at 2 req/s.
fn lines(pattern: &str) -> Vec<String> {
    (0..40).map(|n| fill(pattern, n, n as f64 / 2.0)).collect()
}

/// Reads files that are named `0.log`, `1.log` and so on.
fn read_with(files: &[&[String]], options: &ReadOptions) -> Logs {
    let mut logs = Logs::default();
    for (number, lines) in files.iter().enumerate() {
        logs.start_file(&format!("{number}.log"), options).expect("valid options");
        for line in *lines {
            let is_read = match serde_json::from_str(line) {
                Ok(value) => logs.object(&value),
                Err(_) => logs.line(line),
            };
            assert!(is_read, "{line}");
        }
        logs.finish_file();
    }
    logs
}

fn read(files: &[&[String]]) -> Logs {
    read_with(files, &ReadOptions::default())
}

fn requests(logs: &Logs) -> Vec<RequestStats> {
    logs.requests(&logs.period().expect("a period"), &resolve)
}

fn total(logs: &Logs) -> f64 {
    requests(logs).iter().map(|stats| stats.total).sum()
}

fn rate(logs: &Logs) -> f64 {
    let period = logs.period().expect("a period");
    total(logs) / (period.end - period.start)
}

#[track_caller]
fn assert_note(logs: &Logs, part: &str) {
    let notes = logs.notes(&resolve);
    assert!(notes.iter().any(|note| note.contains(part)), "{part:?} is not in {notes:#?}");
}

const ALB: &str = concat!(
    r#"https ISO app/front/0a1b 192.0.2.7:4100 10.0.0.5:80 0.001 0.040 0.000 STATUS 200 90 512 "#,
    r#""GET https://www.example.com:443/cart HTTP/1.1" "curl/8" - - "#,
    r#"arn:aws:elasticloadbalancing:eu-west-1:1:targetgroup/k8s-prod-shop-0a1b2c3d4e/73e2 "#,
    r#""Root=1-RID""#,
);
const ISTIO: &str = concat!(
    r#"[ISO] "GET /cart HTTP/1.1" STATUS - via_upstream - "-" 0 512 40 39 "-" "curl/8" "RID" "#,
    r#""shop:80" "10.0.0.5:80" outbound|80||shop.prod.svc.cluster.local 10.0.0.4:1 10.0.0.9:80 "#,
    r#"10.0.0.4:2 - default"#,
);
const INGRESS: &str =
    "COMBINED 90 0.900 [my-prod-shop-80] [] 10.0.0.5:80, 10.0.0.6:80 0, 5120 0.010, 0.030 502, 200 RID";
