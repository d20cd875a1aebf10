//! Round-trip tests: a known scenario is run, and calibration must recover its values from the exported telemetry.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use scenarios::asked::AccessLogObserver;
use scenarios::count::Count;
use scenarios::run::{observe, run};
use scenarios::schema::{Scenario, Step};
use scenarios::spans::Spans;
use scenarios::text::Source;

use super::*;

/// Servers are 60 to 80 % busy, so that a good part of every answer is waiting.
const KNOWN: &str = r#"Scenario(
    name: "Known",
    duration: "10min",
    services: {
        "shop": (replicas: 2, workers: 4, endpoints: { "buy": [
            Work(LogNormal(mean: "25ms", cv: 0.8)),
            Call(to: "stock/reserve"),
            Branch([(weight: 0.3, steps: [Call(to: "mail/send")]), (weight: 0.7)]),
        ] }),
        "stock": (replicas: 1, workers: 2, error_rate: "2%", endpoints: { "reserve": [Work(Exponential(mean: "8ms"))] }),
        "mail": (endpoints: { "send": [Work("10ms")] }),
    },
    workloads: { "crowd": (to: "shop/buy", rate: Steps([("0s", "80/s"), ("4min", "130/s"), ("7min", "80/s")])) },
)"#;

/// The same system as a manifest shows it.
const GUESSED: &str = r#"Scenario(
    name: "Guessed",
    duration: "10min",
    services: {
        "shop": (replicas: 2, workers: 4, endpoints: {
            "buy": [
                Work("2ms"), // guess
                Call(to: "stock/reserve"), // guess
                Call(to: "mail/send"), // guess
            ],
        }),
        "stock": (replicas: 1, workers: 2, endpoints: {
            "reserve": [
                Work("2ms"), // guess
                Call(to: "mail/send"), // guess
            ],
        }),
        "mail": (endpoints: { "send": [Work("2ms")] }), // guess
    },
    workloads: { "crowd": (to: "shop/buy", rate: "10/s") }, // guess
)
"#;

/// What a run of the known system leaves: an access log, a trace, metrics.
fn exported() -> [(&'static str, String); 3] {
    let loaded = scenarios::parse(&Source::new("known.ron", KNOWN), Path::new("")).expect("it is right");
    let (scenario, inputs, stop) = (&loaded.scenario, &loaded.inputs, AtomicBool::new(false));
    let asked = observe(scenario, inputs, AccessLogObserver::new(scenario), &stop).expect("it ends").finish();
    let spans = observe(scenario, inputs, Spans::new(scenario, 10), &stop).expect("it ends").finish();
    let counters = observe(scenario, inputs, Count::new(scenario), &stop).expect("it ends").finish(scenario);
    let results = run(scenario, inputs, &(), &stop).results;
    [
        ("access.jsonl", reports::access_log::text(&asked)),
        ("trace.json", reports::trace::chrome(&spans, 1)),
        ("openmetrics.txt", reports::openmetrics::over_time(&results, &counters)),
    ]
}

fn fitted(into: &str, files: &[&(&str, String)]) -> Fitted {
    let mut recordings = Recordings::default();
    files.iter().for_each(|(name, text)| recordings.read(name, text.as_bytes()).expect("it says something"));
    recordings
        .fit(Source::new("guessed.ron", into), Path::new(""))
        .unwrap_or_else(|wrong| panic!("{}", wrong.render(false)))
}

/// How long the first step of an endpoint takes on average, in milliseconds.
fn work(fitted: &Fitted, place: &str) -> f64 {
    let scenario = Scenario::from_source(&fitted.source).expect("it is right");
    let (service, endpoint) = scenario.resolve(place).expect("it is there");
    let Step::Work(length) = &scenario.services[service].endpoints[endpoint][0] else { panic!("work comes first") };
    length.mean(&Default::default()).expect("nothing is recorded") * 1e3
}

/// Whether the simulated system shows what was measured: to 5 %, and its slowest requests to 15 %.
fn agrees(fitted: &Fitted) {
    for row in &fitted.rows {
        for ((name, measured), (_, simulated)) in row.measured.all().into_iter().zip(row.simulated.all()) {
            let Some(measured) = measured else { continue };
            let simulated = simulated.unwrap_or_else(|| panic!("{} is called", row.place));
            let near = if name == "p99" { 0.15 } else { 0.05 };
            assert!((simulated / measured - 1.0).abs() < near, "{} {name}: {measured} and {simulated}", row.place);
        }
    }
}

#[track_caller]
fn near(found: f64, expected: f64, share: f64) {
    assert!((found / expected - 1.0).abs() < share, "{found} is not {expected}");
}

#[test]
fn known_figures_come_back() {
    let [log, trace, metrics] = exported();
    let all = fitted(GUESSED, &[&log, &trace]);
    let text = all.source.text();
    insta::assert_snapshot!(text);
    assert!(all.notes.iter().any(|note| note.starts_with("stock/reserve never calls mail/send")), "{:?}", all.notes);
    // To 3 %, of which the sample of a tenth of the requests has its part.
    for (place, millis) in [("shop/buy", 25.0), ("stock/reserve", 8.0), ("mail/send", 10.0)] {
        near(work(&all, place), millis, 0.03);
    }
    agrees(&all);
    // A trace says how long things take, and not how much comes.
    let sampled = fitted(GUESSED, &[&trace]);
    near(work(&sampled, "shop/buy"), 26.0, 0.03);
    assert!(sampled.source.text().contains("rate: \"10/s\") }, // guess"));
    // Counters every few seconds and latencies in wide buckets: to 10 %.
    let certain = GUESSED.replacen(
        "                Call(to: \"mail/send\"), // guess\n            ],\n        }),\n        \"mail",
        "            ],\n        }),\n        \"mail",
        1,
    );
    let scraped = fitted(&certain, &[&metrics]);
    for (place, millis) in [("stock/reserve", 8.0), ("mail/send", 10.0)] {
        near(work(&scraped, place), millis, 0.1);
    }
}

#[test]
fn a_system_that_only_recordings_know() {
    let [log, trace, _] = exported();
    let none = "Scenario(name: \"x\", duration: \"10min\", services: {}, workloads: {})";
    let fitted = fitted(none, &[&log, &trace]);
    near(work(&fitted, "shop/buy"), 25.0, 0.2);
    assert!(scenarios::parse(&fitted.source, Path::new("")).is_ok(), "{}", fitted.source.text());
}

#[test]
fn what_is_given_stays_and_what_is_strange_is_said() {
    let log: String = (0..600)
        .map(|second| {
            let path = if second % 10 == 0 { "/admin" } else { "/buy" };
            format!(
                "::1 - - [10/Oct/2000:13:{:02}:{:02} +0000] \"GET {path} HTTP/1.1\" 200 1 0.100\n",
                10 + second / 60,
                second % 60
            )
        })
        .collect();
    let given = GUESSED.replace(" // guess", "");
    let fitted = fitted(&given, &[&("access.log", format!("?\n{log}"))]);
    assert_eq!(fitted.source.text(), given, "nothing is a guess");
    insta::assert_debug_snapshot!(fitted.notes);
}

/// A log of so many requests in each second.
fn log(counts: impl Iterator<Item = usize>) -> String {
    let line = |second: usize| {
        let (minute, second) = (10 + second / 60, second % 60);
        format!("::1 - - [10/Oct/2000:13:{minute:02}:{second:02} +0000] \"GET /buy HTTP/1.1\" 200 1 0.050\n")
    };
    counts.enumerate().map(|(second, count)| line(second).repeat(count)).collect()
}

#[test]
fn nothing_is_released_while_it_is_compared() {
    let eventful = GUESSED.replace(
        "    workloads:",
        r#"    releases: [(service: "shop", version: (name: "new", error_rate: "100%"))],
    pipelines: { "shop": (
        teams: { "shop": (pushes: At("1s"), changes: { "shop new": 1 }) },
        jobs: { "production": (deploy: true) },
    ) },
    workloads:"#,
    );
    agrees(&fitted(&eventful, &[&("access.log", log([10; 300].into_iter()))]));
}

#[test]
fn a_rate_that_is_given_keeps_its_course() {
    let given = GUESSED.replace(r#""10/s") }, // guess"#, r#"Ramp([("0s", "5/s"), ("5min", "15/s")])) },"#);
    agrees(&fitted(&given, &[&("access.log", log((0..300).map(|second| 5 + (second + 15) / 30)))]));
}

#[test]
fn a_file_that_says_nothing_is_a_mistake_with_its_line() {
    let read = |text: &str| Recordings::default().read("access.log", text.as_bytes());
    insta::assert_snapshot!(read("\nhello\nworld\n").expect_err("no line is one"));
    insta::assert_snapshot!(read("{\n  \"a\": [1,\n}\n").expect_err("no JSON"));
    let line = r#"{"msec":"946684800.015","request":"GET /a HTTP/1.1","status":200}"#;
    read(&format!("{}\n{line}\n{line}\n", &line[..30])).expect("a log that begins in the middle of a line");
    let mut recordings = Recordings::default();
    let line = "::1 - - [10/Oct/2000:13:55:36 -0700] \"GET / HTTP/1.0\" 200 1";
    let compressed = {
        use std::io::Write;
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(format!("{line}\nbroken\n{line}\n").as_bytes()).expect("memory has room");
        encoder.finish().expect("memory has room")
    };
    recordings.read("access.log.gz", &compressed[..]).expect("two lines are requests");
    let told = &recordings.files[0];
    assert_eq!((told.count, told.broken, told.first_broken), (2, 1, 2));
}
