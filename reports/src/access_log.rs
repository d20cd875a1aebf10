//! Writes client requests as an access log: one JSON object per line, with keys named after nginx variables.
//!
//! Simulated time starts at 2000-01-01T00:00:00Z, as in [`openmetrics`](crate::openmetrics).

use sim_core::results::AccessLog;

use crate::openmetrics::EPOCH;

/// The access log, one line per request.
pub fn text(log: &AccessLog) -> String {
    let mut text = String::new();
    for request in &log.requests {
        let (ended, took) = (EPOCH + request.ended_ns as f64 / 1e9, request.took_ns as f64 / 1e9);
        let (target, status) = (&log.targets[usize::from(request.target)], request.status);
        text.push_str(&format!(
            "{{\"msec\":\"{ended:.3}\",\"request\":\"GET /{target} HTTP/1.1\",\"status\":{status},\"request_time\":\"{took:.6}\"}}\n"
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use sim_core::results::Logged;

    use super::*;

    #[test]
    fn a_line_is_an_object() {
        let request = Logged { ended_ns: 1_500_000_000, took_ns: 20_000_000, target: 0, status: "503" };
        let log = AccessLog { targets: vec!["shop/buy".to_owned()], requests: vec![request] };
        let expected =
            r#"{"msec":"946684801.500","request":"GET /shop/buy HTTP/1.1","status":503,"request_time":"0.020000"}"#;
        assert_eq!(text(&log).trim_end(), expected);
    }
}
