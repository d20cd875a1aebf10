//! Checks gameday's implementation of the Numenta Anomaly Benchmark score against published scores. Then uses that
//! score to rank gameday's anomaly detectors.
//!
//! Each detector must score above the weakest published detector, using the same threshold for all series. The series
//! are third-party data, read from the case inputs. Without them, the detectors are not tested.

mod benchmark_score;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

use monitoring::anomaly::{ChangePoint, Detector, Ewma, HoltWinters, MedianMad, Watch, ZScore};

use self::benchmark_score::Score;
use serde::Deserialize;
use serde_json::Value;
use sim_core::{SimDuration, Time};

use crate::case_files;
use crate::case_result::Case;
use crate::json_cases::{Plain, parameters, read};

/// The allowed difference from a published score, in points.
const TOLERANCE: f64 = 1e-6;
/// The sampling interval of the series.
const EVERY: SimDuration = SimDuration::from_secs(300);
const DAY: SimDuration = SimDuration::from_secs(86_400);
/// The alert threshold, as a multiple of the typical deviation.
const THRESHOLD: f64 = 5.0;
/// How long further alerts are suppressed after an alert.
const SILENCE: SimDuration = SimDuration::from_secs(12 * 3600);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct File {
    /// The published score of each detector, in percent.
    scores_on_these_files: BTreeMap<String, f64>,
    cases: Vec<Plain>,
}

/// The published results of a reference detector on one series.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Published {
    detections: Vec<usize>,
    score: f64,
    true_positives: usize,
    false_positives: usize,
}

/// A series whose anomalies are known.
struct Labelled {
    /// The values, or `None` if the data file is missing.
    values: Option<Vec<f64>>,
    windows: Vec<RangeInclusive<usize>>,
    learning: usize,
    published: BTreeMap<String, Published>,
}

pub(crate) fn anomaly(file: &str, folder: &Path) -> Vec<Case> {
    let File { scores_on_these_files, cases } = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let series: Vec<Labelled> = match cases.iter().map(|case| Labelled::new(case, folder)).collect() {
        Ok(series) => series,
        Err(error) => return Case::unreadable(error),
    };
    let scored = cases.iter().zip(&series).map(|(case, series)| Case::new(&case.id, || series.check(&case.expected)));
    let mut weakest = f64::INFINITY;
    let summed = series[0].published.keys().map(|name| {
        let scores: Vec<Score> = series.iter().map(|series| series.score(&series.published[name].detections)).collect();
        let percentage = Score::percentage(&scores);
        weakest = weakest.min(percentage);
        // Allow a difference of just over 0.05, because the published scores are rounded to one decimal place.
        Case::new(name, || near("all series", percentage, scores_on_these_files[name], 0.051))
    });
    let mut all: Vec<Case> = scored.chain(summed).collect();
    let detectors = [
        Detector::ZScore(ZScore { window: DAY }),
        Detector::Ewma(Ewma { window: DAY }),
        Detector::MedianMad(MedianMad { window: DAY }),
        Detector::HoltWinters(HoltWinters::default()),
        Detector::ChangePoint(ChangePoint { window: DAY, ..ChangePoint::default() }),
    ];
    all.extend(detectors.iter().map(|detector| {
        let scores: Option<Vec<Score>> = series.iter().map(|series| series.judge(detector)).collect();
        match scores.map(|scores| Score::percentage(&scores)) {
            None => case_files::missing(detector.name(), "a series"),
            Some(percentage) if percentage > weakest => Case::new(detector.name(), || Ok(())),
            Some(percentage) => {
                Case::new(detector.name(), || Err(format!("worth {percentage:.1}, the weakest known {weakest:.1}")))
            }
        }
    }));
    all
}

impl Labelled {
    fn new(case: &Plain, folder: &Path) -> Result<Labelled, String> {
        let windows: Vec<(usize, usize)> = read(&case.expected["windows"])?;
        let file: String = parameters(&case.input["file"])?;
        let value = |line: &str| line.split_once(',')?.1.parse().ok();
        let text = case_files::find(folder, "open-anomaly", &file).and_then(|path| std::fs::read_to_string(path).ok());
        Ok(Labelled {
            values: text.and_then(|text| text.lines().skip(1).map(value).collect()),
            windows: windows.into_iter().map(|(first, last)| first..=last).collect(),
            learning: parameters(&case.input["skippedRows"])?,
            published: read(&case.expected["published"])?,
        })
    }

    fn score(&self, alarms: &[usize]) -> Score {
        Score::new(&self.windows, self.learning, alarms)
    }

    /// Checks that scoring the published detections reproduces the published scores.
    fn check(&self, expected: &Value) -> Result<(), String> {
        near("silence", self.score(&[]).points, read(&expected["silentScore"])?, TOLERANCE)?;
        let at_once: Vec<usize> = self.windows.iter().map(|window| *window.start()).collect();
        near("all at once", self.score(&at_once).points, read(&expected["perfectScore"])?, TOLERANCE)?;
        for (name, published) in &self.published {
            let score = self.score(&published.detections);
            near(name, score.points, published.score, TOLERANCE)?;
            let found = (score.true_alarms, score.false_alarms);
            if found != (published.true_positives, published.false_positives) {
                return Err(format!("{name}: {found:?} true and false alarms"));
            }
        }
        Ok(())
    }

    /// Runs one of gameday's detectors on the series, and scores its alerts.
    fn judge(&self, detector: &Detector) -> Option<Score> {
        let mut watch = Watch::new(detector.build(EVERY), THRESHOLD, SILENCE);
        let rows = self.values.as_ref()?.iter().enumerate();
        let alarms = rows.filter(|(row, value)| watch.alarms(Time::ZERO + EVERY * *row as u64, **value));
        Some(self.score(&alarms.map(|(row, _)| row).collect::<Vec<_>>()))
    }
}

fn near(what: &str, found: f64, expected: f64, tolerance: f64) -> Result<(), String> {
    let is_near = (found - expected).abs() <= tolerance;
    if is_near { Ok(()) } else { Err(format!("{what}: {found} instead of {expected}")) }
}
