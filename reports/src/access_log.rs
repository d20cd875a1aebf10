//! Writes client requests as an access log: one JSON object per line, with keys named after nginx variables.
//!
//! Simulated time starts at 2000-01-01T00:00:00Z, as in [`openmetrics`](crate::openmetrics).

use serde::Serialize;
use sim_core::results::AccessLog;

use crate::openmetrics::EPOCH;

#[derive(Serialize)]
struct Line<'a> {
    msec: String,
    request: &'a str,
    status: Option<u16>,
    request_time: String,
}

/// Formats the access log, with one JSON line per request.
pub fn text(log: &AccessLog) -> String {
    let requests: Vec<String> = log.targets.iter().map(|target| format!("GET /{target} HTTP/1.1")).collect();
    let mut bytes = Vec::new();
    for request in &log.requests {
        let line = Line {
            msec: format!("{:.3}", EPOCH + request.ended_ns as f64 / 1e9),
            request: &requests[usize::from(request.target)],
            status: request.status.parse().ok(),
            request_time: format!("{:.6}", request.took_ns as f64 / 1e9),
        };
        serde_json::to_writer(&mut bytes, &line).expect("strings and numbers can be written to memory");
        bytes.push(b'\n');
    }
    String::from_utf8(bytes).expect("JSON is UTF-8")
}

#[cfg(test)]
mod tests {
    use sim_core::results::Logged;

    use super::*;

    #[test]
    fn each_request_is_one_json_line() {
        let request = Logged { ended_ns: 1_500_000_000, took_ns: 20_000_000, target: 0, status: "503" };
        let log = AccessLog { targets: vec!["shop/buy".to_owned()], requests: vec![request] };
        let expected =
            r#"{"msec":"946684801.500","request":"GET /shop/buy HTTP/1.1","status":503,"request_time":"0.020000"}"#;
        assert_eq!(text(&log).trim_end(), expected);
    }
}
