//! Calibrates in process, and runs the result.

use std::path::Path;

use import::File;
use language::Loaded;
use language::schema::Scenario;
use language::text::Source;
use measured::{Calibration, Options, Recordings};
use sim_core::results::Results;

use super::generate::compose;

/// The scenario that telemetry alone is fitted to.
pub(super) const EMPTY: &str =
    "Scenario(\n    name: \"empty\",\n    duration: \"10min\",\n    services: {},\n    workloads: {},\n)\n";

pub(super) const SHOP: &str = r#"Scenario(
    name: "shop",
    duration: "1min",
    services: {
        "shop": (workers: None, endpoints: { "request": [Work("2ms")] }), // guess
    },
    workloads: {
        "customers": (to: "shop", rate: "7/s"), // guess
    },
)
"#;

/// The scenario of configuration files, given by name and text.
pub(super) fn configured(files: &[(&str, &str)]) -> String {
    let files: Vec<File> = files.iter().map(|&(name, text)| File { name: name.into(), text: text.into() }).collect();
    import::read(&files).unwrap_or_else(|error| panic!("{error}")).draft("imported", &["files"]).text()
}

/// The scenario of [`compose`].
pub(super) fn node_services(callees: &[&str]) -> String {
    configured(&[("compose.yaml", &compose(callees))])
}

pub(super) struct Calibrated {
    pub(super) result: Calibration,
    pub(super) scenario: Scenario,
}

#[track_caller]
pub(super) fn calibrate(base: &str, files: &[&str]) -> Calibrated {
    calibrate_with(Options::default(), base, files)
}

#[track_caller]
pub(super) fn calibrate_with(options: Options, base: &str, files: &[&str]) -> Calibrated {
    let mut recordings = Recordings::new(options);
    for (index, text) in files.iter().enumerate() {
        recordings.read(&format!("recording-{index}"), text.as_bytes()).unwrap();
    }
    Calibrated::new(&recordings, base)
}

impl Calibrated {
    pub(super) fn new(recordings: &Recordings, base: &str) -> Calibrated {
        let result = recordings.calibrate(&Source::new("base.ron", base), Path::new(""), &|_| {});
        let result = result.unwrap_or_else(|errors| panic!("{}", errors.render(false)));
        // The test harness shows this if the test fails.
        #[expect(clippy::print_stdout)]
        {
            println!("{}{:#?}", result.source.text(), result.notes);
        }
        Calibrated { scenario: load(&result.source, &[]).scenario, result }
    }

    pub(super) fn text(&self) -> &str {
        self.result.source.text()
    }

    pub(super) fn services(&self) -> Vec<&str> {
        let names: std::collections::BTreeSet<&str> = self.scenario.services.keys().map(String::as_str).collect();
        names.into_iter().collect()
    }

    pub(super) fn rate(&self) -> f64 {
        mean_rate(&self.scenario)
    }

    /// Whether a note or an unknown limit contains `part`.
    pub(super) fn reports(&self, part: &str) -> bool {
        let limits = self.result.unknowns.iter().map(|unknown| &unknown.limit);
        self.result.notes.iter().chain(limits).any(|text| text.contains(part))
    }

    /// Simulates about 4,000 requests at `rate` per second.
    pub(super) fn run(&self, rate: u32) -> CalibratedRun {
        self.run_with(rate, &[])
    }

    pub(super) fn run_with(&self, rate: u32, overrides: &[&str]) -> CalibratedRun {
        CalibratedRun::new(&self.result.source, rate.into(), (4_000 / rate).into(), overrides)
    }
}

/// The mean rate of all workloads, per second.
pub(super) fn mean_rate(scenario: &Scenario) -> f64 {
    let end = sim_core::Time::ZERO + scenario.duration;
    let rates = scenario.workloads.values().filter_map(|workload| workload.rate.as_ref());
    rates.map(|rate| rate.rate_mean(sim_core::Time::ZERO, end)).sum()
}

pub(super) fn load(source: &Source, overrides: &[&str]) -> Loaded {
    let set = |source: Source, setting: &&str| source.set(setting).unwrap_or_else(|error| panic!("{}", error.message));
    let source = overrides.iter().fold(source.clone(), set);
    gameday_analysis::parse(&source, Path::new("")).unwrap_or_else(|errors| panic!("{}", errors.render(false)))
}

/// The results of a scenario's only workload, or of `customers`.
pub(super) struct CalibratedRun {
    pub(super) results: Results,
    pub(super) scenario: Scenario,
    workload: String,
}

impl CalibratedRun {
    pub(super) fn new(source: &Source, rate: f64, seconds: f64, overrides: &[&str]) -> CalibratedRun {
        let workloads = Scenario::from_source(source).unwrap().workloads;
        let workload = match workloads.keys().collect::<Vec<_>>()[..] {
            [only] => only.clone(),
            _ => "customers".to_owned(),
        };
        let rate = format!("workloads.{}.rate={rate}/s", language::text::key(&workload));
        let loaded = load(source, &[&[rate.as_str(), &format!("duration={seconds}s")], overrides].concat());
        CalibratedRun { results: crate::support::simulate(&loaded), scenario: loaded.scenario, workload }
    }

    /// A metric, with or without "latency.". A count is per replication, a time is in ms, and a share is from 0 to 1.
    #[track_caller]
    pub(super) fn metric(&self, kind: &str, subject: &str, name: &str) -> f64 {
        let found = [name, &format!("latency.{name}")].map(|name| self.results.metric(kind, subject, name));
        let found = found[0].or(found[1]).unwrap_or_else(|| panic!("no {name} of {kind} {subject}"));
        if found.metric.unit == "%" { found.value / 100.0 } else { found.value }
    }

    #[track_caller]
    pub(super) fn clients(&self, name: &str) -> f64 {
        self.metric("workload", &self.workload, name)
    }

    pub(super) fn per_second(&self, count: f64) -> f64 {
        count / self.scenario.duration.as_secs_f64()
    }

    pub(super) fn goodput(&self) -> f64 {
        self.per_second(self.clients("ok"))
    }

    pub(super) fn error_rate(&self) -> f64 {
        1.0 - self.clients("ok_share")
    }

    /// The calls to a service per client request.
    #[track_caller]
    pub(super) fn calls(&self, service: &str) -> f64 {
        self.metric("service", service, "requests") / self.clients("requests")
    }
}

/// Asserts that `found` is within `share` of `expected`.
#[track_caller]
pub(super) fn near(found: f64, expected: f64, share: f64) {
    assert!((found - expected).abs() <= share * expected, "{found} is not within {share} of {expected}");
}
