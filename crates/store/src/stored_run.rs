//! Reads the recorded results of a run, in any format version.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_analysis::derived_metrics;
use gameday_analysis::record::RunRecord;
use gameday_loader::Loaded;
use gameday_loader::inputs::Inputs;
use gameday_loader::schema::Scenario;
use gameday_loader::text::{Diagnostics, Source};
use gameday_studies::driver::Record;
use gameday_studies::study::gate::Observed;
use gameday_studies::study::{CellName, Fingerprint, Summary};
use sim_core::harm::Harm;
use sim_core::metric::{INCIDENTS, INCIDENTS_UNRECOVERED, RESILIENCE_SCORE};
use sim_core::metric_value::{Attention, Metric};
use sim_core::results::{Check, Verdict};

use crate::Simulator;
use crate::cell_files;

pub struct RecordedRun {
    pub folder: PathBuf,
    /// The number of recorded replications, or zero if the run was interrupted.
    pub replications: u32,
    /// The stored results of each replication. Empty in format 1, or if any of them is missing or damaged.
    pub cells: Vec<RunRecord>,
    /// The gameday build and the scenario fingerprint that produced the stored replications.
    origin: Option<(Simulator, Fingerprint)>,
    pub is_format1: bool,
    /// Whether the latencies in `summary.csv` are pooled over all replications. If so, they cannot be used as the mean
    /// of per-replication values.
    pub has_pooled_latency: bool,
    digest: u64,
}

impl RecordedRun {
    pub fn read(folder: &Path) -> anyhow::Result<RecordedRun> {
        let path = folder.join("manifest.json");
        let manifest = crate::format::read_json(&path)?;
        let replications = manifest["replications"].as_u64().and_then(|count| u32::try_from(count).ok());
        let digest = manifest["digest"].as_str().and_then(|digest| u64::from_str_radix(digest, 16).ok());
        let (replications, digest) =
            replications.zip(digest).with_context(|| format!("{} is damaged", path.display()))?;
        let mut run = RecordedRun {
            folder: folder.to_owned(),
            replications: if manifest["interrupted"] == true { 0 } else { replications },
            cells: Vec::new(),
            origin: None,
            is_format1: manifest.get("files").is_none(),
            has_pooled_latency: manifest["pooled_latency"] == true,
            digest,
        };
        for (CellName { point, .. }, path) in cell_files(folder)? {
            let text = fs::read(&path).with_context(|| format!("cannot read {}", path.display()))?;
            let decoded = Simulator::decode(&String::from_utf8_lossy(&text));
            if let Some((simulator, body)) = decoded.with_context(|| path.display().to_string())? {
                run.cells.extend(RunRecord::parse(&body));
                run.origin = Some((simulator, point));
            }
        }
        if sim_core::digest::Digest::combine(run.cells.iter().map(|record| record.cell.digest)) != digest {
            (run.cells, run.origin) = (Vec::new(), None);
        }
        Ok(run)
    }

    /// Whether this build can add replications to the recorded run, which requires the same simulator version and the
    /// same scenario.
    pub fn can_extend(&self, loaded: &Loaded) -> bool {
        self.origin == Some((Simulator::current(), Fingerprint::of(loaded)))
    }

    /// If some of the scenario's data files are missing from the folder, loads the scenario without any of them.
    /// Otherwise returns `None`. Data files can be missing because formats 1 and 2 did not store them.
    ///
    /// The returned scenario can list its metrics, but cannot be simulated.
    pub fn scenario_without_data(&self) -> Result<Option<Loaded>, Diagnostics> {
        let source = Source::read(&self.folder.join("scenario.ron").to_string_lossy())?;
        let scenario = Scenario::from_source(&source)?;
        let lacks_data = Inputs::files(&scenario).iter().any(|file| !self.folder.join(file).exists());
        let text = source.text().to_owned();
        Ok(lacks_data.then(|| Loaded { scenario, inputs: Inputs::default(), text, guesses: Vec::new() }))
    }

    /// Whether the gameday version that wrote this results folder measured `metric`.
    pub fn has(&self, metric: &Metric) -> bool {
        let is_harm = Harm::ALL.iter().any(|harm| harm.metric() == metric.name);
        if is_harm || [INCIDENTS, INCIDENTS_UNRECOVERED].contains(&metric.name.as_str()) {
            return self.cells.iter().any(|record| !record.cell.value(metric).is_nan());
        }
        !self.is_format1
            || derived_metrics::is_derived(metric)
            || reports::format1::has_metric(&metric.kind, &metric.name)
    }

    /// The resilience score in `summary.csv`, if the run had a scorecard.
    pub fn resilience_score(&self) -> anyhow::Result<Option<f64>> {
        let path = self.folder.join("summary.csv");
        let rows = summary_rows(&path).with_context(|| format!("cannot read {}", path.display()))?;
        Ok(rows.get(&["run", "", RESILIENCE_SCORE].map(str::to_owned)).map(|(score, _)| *score))
    }

    /// The recorded checks and conditions, from `summary.json`, with the metrics of the first `count` replications.
    ///
    /// The verdict of a run can rest on a larger sample. Beside a variant that `is_simulated` only `count` times, the
    /// stored replications are judged instead.
    pub fn observed(&self, count: u32, is_simulated: bool) -> anyhow::Result<Observed> {
        let path = self.folder.join("summary.json");
        let check = |entry: &serde_json::Value| {
            let text = |key: &str| entry[key].as_str().map(str::to_owned);
            Some(Check {
                figure: text("figure")?,
                demand: text("demand")?,
                during: text("during")?,
                value: entry["value"].as_f64(),
                low: entry["low"].as_f64(),
                high: entry["high"].as_f64(),
                unit: text("unit")?,
                verdict: verdict_of(entry)?,
                reason: text("reason").unwrap_or_default(),
            })
        };
        let summary = crate::format::read_json(&path)?;
        let sample = summary["sample"]["replications"].as_u64().unwrap_or(0);
        if is_simulated && sample > self.replications.into() && !self.cells.is_empty() {
            return Ok(Observed::of_records(self.cells.iter().take(count as usize).cloned().collect()));
        }

        let checks: Option<_> = summary["checks"].as_array().into_iter().flatten().map(check).collect();
        let damaged = || format!("{} is damaged", path.display());
        let cells = self.cells.iter().take(count as usize).map(|record| record.cell.clone()).collect();
        let mut observed = Observed::new(checks.with_context(damaged)?, cells);
        observed.conditions = serde_json::from_value(summary["conditions"].clone()).with_context(damaged)?;
        Ok(observed)
    }

    /// The size and the verdict of the sample that the run was judged on. `None` for an earlier release.
    pub fn sample(&self) -> anyhow::Result<Option<(u64, Verdict)>> {
        let summary = crate::format::read_json(&self.folder.join("summary.json"))?;
        Ok(summary["sample"]["replications"].as_u64().zip(verdict_of(&summary)))
    }

    /// The means and intervals of `metrics`, from `summary.csv`.
    pub fn summary(&self, metrics: &[Metric], scenario: &Scenario) -> anyhow::Result<Summary> {
        let path = self.folder.join("summary.csv");
        let rows = summary_rows(&path).with_context(|| format!("cannot read {}", path.display()))?;
        let estimate = |metric: &Metric| {
            let omitted = if metric.attention == Attention::Rare { (0.0, Some(0.0)) } else { (f64::NAN, None) };
            derived_metrics::estimate(metric, scenario, &rows).unwrap_or(omitted)
        };
        Ok(Summary::new(self.replications, self.digest, metrics.iter().map(estimate).collect()))
    }
}

/// The `verdict` of a run or a check in `summary.json`.
fn verdict_of(entry: &serde_json::Value) -> Option<Verdict> {
    [Verdict::Pass, Verdict::Fail, Verdict::Inconclusive]
        .into_iter()
        .find(|verdict| entry["verdict"] == verdict.label())
}

/// The rows of `summary.csv`. The key is the `kind`, `subject` and name of a metric, and the value is its mean and the
/// half-width of its confidence interval.
type Rows = BTreeMap<[String; 3], (f64, Option<f64>)>;

fn summary_rows(path: &Path) -> anyhow::Result<Rows> {
    const HEADER: [&str; 7] = ["kind", "subject", "metric", "value", "low", "high", "unit"];
    let mut reader = csv::ReaderBuilder::new().trim(csv::Trim::All).from_path(path)?;
    anyhow::ensure!(reader.headers()?.iter().eq(HEADER), "the header is not {}", HEADER.join(","));
    let mut rows = Rows::new();
    for row in reader.records() {
        let row = row?;
        let number = |column: usize| {
            let parsed = (!row[column].is_empty()).then(|| row[column].parse::<f64>()).transpose();
            parsed.with_context(|| format!("{} of {} is {:?}", HEADER[column], &row[2], &row[column]))
        };
        let mean = number(3)?.unwrap_or(f64::NAN);
        // Use the interval's wider side as its half-width, because the other side may have been clipped at 0 or 100%.
        let half_width = number(4)?.zip(number(5)?).map(|(low, high)| (high - mean).max(mean - low));
        rows.insert([0, 1, 2].map(|column| row[column].to_owned()), (mean, half_width));
    }
    anyhow::ensure!(rows.keys().any(|[kind, ..]| kind == "run"), "it has no run-level metrics");
    Ok(rows)
}
