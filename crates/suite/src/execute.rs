//! Runs the replications of all tests in parallel, and adds more where they would decide a verdict.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::{fs, io};

use gameday_analysis::Progress;
use gameday_analysis::assessment::{Assessment, Schedule, assess_stored};
use gameday_analysis::record::{self, RunRecord};
use gameday_studies::driver::Driver;
use gameday_studies::study::{CellName, Fingerprint};
use scripting::Failure;

use crate::Options;
use crate::discover::Test;
use crate::prepared::Prepared;
use crate::snapshot::series;
use gameday_store::{Cells, cell_files};

/// The stored runs that no test has used are deleted once there are more than this many.
const UNUSED_MAX: usize = 5_000;

/// A test that has run.
pub struct Judged {
    pub assessment: Assessment,
    /// The records of all replications, with only the metrics that a snapshot reads.
    pub records: Vec<RunRecord>,
    /// The number of replications that the scenario itself asks for.
    pub stated: usize,
    pub seed: u64,
    /// The error of a script, or of other input that turned out to be invalid during a replication.
    pub error: Option<String>,
}

/// One estimate can decide a verdict, but a snapshot needs this many to know how much they vary.
const FOR_RANGES: u32 = 16;

struct Running<'a> {
    scenario: &'a Prepared,
    wanted: u32,
    /// The assessment, once the sample is complete.
    settled: Option<Assessment>,
    records: Vec<RunRecord>,
}

impl Running<'_> {
    fn new(scenario: &Prepared) -> Running<'_> {
        Running { scenario, wanted: scenario.summary.replications, settled: None, records: Vec::new() }
    }

    /// Decides how many replications the test needs after those that it has.
    fn plan(&mut self, options: &Options) {
        if self.settled.is_some() {
            return;
        }

        let evidence = self.records.iter().map(|record| &record.evidence);
        let assessment = assess_stored(evidence).expect("this release stored the runs");
        if let Some(next) = Schedule::of_test(options.cap).next(&assessment) {
            self.wanted = next;
            return;
        }

        self.settled = Some(assessment);
        if options.update && self.scenario.summary.estimate_over.is_some() {
            self.wanted = self.wanted.max(options.cap.map_or(FOR_RANGES, |cap| cap.min(FOR_RANGES)));
        }
    }
}

/// Judges each of `tests` that is a valid scenario. Returns `None` if `stop` was set.
pub fn judge(
    tests: &[Test],
    options: &Options,
    cells: &Cells,
    progress: &dyn Progress,
    stop: &AtomicBool,
) -> io::Result<Option<Vec<Option<Judged>>>> {
    let mut all: Vec<Running<'_>> = tests.iter().filter_map(|test| test.subject.valid()).map(Running::new).collect();
    let driver = Driver::new(cells, progress, stop);
    loop {
        let mut jobs = Vec::new();
        for (index, own) in all.iter().enumerate() {
            let point = own.scenario.fingerprint();
            jobs.extend(
                (own.records.len() as u32..own.wanted).map(|replication| (CellName { point, replication }, index)),
            );
        }
        if jobs.is_empty() {
            break;
        }

        let simulate = |index: &usize, replication| simulate(all[*index].scenario, replication, driver);
        let reduced = |mut record: RunRecord| {
            series::reduce(&mut record.cell);
            record
        };
        let Some(records) = driver.run_all(&jobs, simulate, reduced)? else { return Ok(None) };
        for (record, (_, index)) in records.into_iter().zip(&jobs) {
            all[*index].records.push(record);
        }
        let advanced: BTreeSet<usize> = jobs.iter().map(|(_, index)| *index).collect();
        for index in advanced {
            all[index].plan(options);
        }
    }
    delete_unused(cells, &all.iter().map(|own| own.scenario.fingerprint()).collect());
    let mut judged = all.into_iter().map(|mut own| {
        let assessment = own.settled.take().expect("a test runs until it is settled");
        let mut evidence = own.records.iter().filter_map(|record| record.evidence.as_deref());
        let error = evidence.find(|evidence| evidence.is_invalid).and_then(|evidence| evidence.incomplete.clone());
        Judged {
            assessment,
            seed: own.scenario.summary.seed,
            stated: own.scenario.summary.replications as usize,
            records: own.records,
            error,
        }
    });
    Ok(Some(tests.iter().map(|test| test.subject.valid().and_then(|_| judged.next())).collect()))
}

/// Simulates one replication of a test. A script that fails ends its own test, not the suite.
fn simulate(scenario: &Prepared, replication: u32, driver: Driver<'_>) -> Option<RunRecord> {
    let loaded = match scenario.loaded() {
        Ok(loaded) => loaded,
        Err(errors) => return Some(RunRecord::invalid(&errors.0[0].message)),
    };
    let record = Failure::catch(|| record::simulate_in_test(loaded, replication, driver.progress, driver.stop));
    let mut record = record.unwrap_or_else(|failure| Some(RunRecord::invalid(&failure.to_string())))?;
    record.cell.add_fixed_replicas(&loaded.scenario);
    Some(record)
}

/// Keeps the store from growing with every edit. A failure is harmless: the files remain until the next time.
fn delete_unused(cells: &Cells, used: &BTreeSet<Fingerprint>) {
    let mut unused = cell_files(cells.folder.place()).unwrap_or_default();
    unused.retain(|name, _| !used.contains(&name.point));
    if unused.len() > UNUSED_MAX {
        unused.values().for_each(|path| _ = fs::remove_file(path));
    }
}
