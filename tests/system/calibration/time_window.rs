//! Tests that `--since` and `--until` select a period of each kind of telemetry file.

use gameday_test_support::fixtures::telemetry::{EPOCH, combined, log, reply, series, traces};

use crate::support::scratch::Scratch;

#[test]
fn only_the_period_is_used() {
    // Requests take 20 ms in the first minute, and 80 ms afterwards.
    let lines = log(20, 180, |index, time| combined(time, "GET /", 200, if index < 1200 { "0.020" } else { "0.080" }));
    let scratch = Scratch::new("calibration-window", "access.log", &lines);
    scratch.write("t.jsonl", &traces(20, 180, |all, at| all.root(at, at + if at < 60e3 { 20.0 } else { 80.0 })));
    let total = |seconds: f64| 5.0 * seconds + 15.0 * (seconds - 60.0).max(0.0);
    scratch.write("m.json", &reply(&[series("http_requests_total", "job=web", total)]));
    let scenario = |arguments: String| {
        let output = scratch.run(&Vec::from_iter(["import"].into_iter().chain(arguments.split(' '))));
        String::from_utf8(output.stdout).unwrap()
    };
    for (file, early, late) in
        [("access.log", "\"20ms", "\"80ms"), ("t.jsonl", "\"22ms", "\"82ms"), ("m.json", "\"5/s", "\"20/s")]
    {
        let before = scenario(format!("{file} --until {}", EPOCH + 59));
        let after = scenario(format!("{file} --since {}", EPOCH + 61));
        assert!(before.contains(early) && !before.contains(late), "{before}");
        assert!(after.contains(late) && !after.contains(early), "{after}");
        assert!(scratch.expect(1, &format!("import {file} --since 5min")).contains("covers 2026-01-05T10:00:"));
    }
    assert!(scratch.expect(1, "import m.json --since 5min --until 1h").contains("not before"));
    assert!(scratch.expect(2, "import m.json --since 30").contains("such as 30min"));
    scratch.write("compose.yaml", "services: {web: {image: shop, ports: ['80']}}");
    assert!(scratch.expect(1, "import compose.yaml --since 5min").contains("only to telemetry"));
}
