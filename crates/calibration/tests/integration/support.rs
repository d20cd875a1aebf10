//! Test helpers that run calibration in process and simulate the calibrated scenario.

use std::path::Path;

use gameday_calibration::{Calibration, Options, Recordings};
use gameday_loader::schema::Scenario;
use gameday_loader::text::Source;
pub(crate) use gameday_test_support::fixtures::calibration::{CalibratedRun, SHOP, load, mean_rate, near};
pub(crate) use gameday_test_support::{fixtures, simulate};
use import::File;

use crate::support::fixtures::telemetry::compose;

/// An empty base scenario, for calibrating from telemetry alone.
pub(super) const EMPTY: &str =
    "Scenario(\n    name: \"empty\",\n    duration: \"10min\",\n    services: {},\n    workloads: {},\n)\n";

/// Imports configuration files, given as (name, content), and returns the scenario text.
pub(super) fn configured(files: &[(&str, &str)]) -> String {
    let files: Vec<File> = files.iter().map(|&(name, text)| File { name: name.into(), text: text.into() }).collect();
    import::read(&files).unwrap_or_else(|error| panic!("{error}")).draft("imported", &["files"]).text()
}

/// Imports the Docker Compose file that [`compose`] generates for `callees`, and returns the scenario text.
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
        // Print the calibrated scenario and notes, which the test harness shows if the test fails.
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

    /// Whether the text `part` appears in a calibration note, or in the description of a limit that calibration could
    /// not determine.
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
