//! Turns a study request into a plan: loads and validates the scenario of every configuration (point), and resolves
//! metric names.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use gameday_analysis::Template;
use gameday_analysis::metrics::catalogue;
use gameday_loader::Loaded;
use gameday_loader::layout::Layout;
use gameday_loader::schema::{During, LIMIT_DEFAULT, Scenario};
use gameday_loader::text::{Code, Diagnostics};
use indexmap::IndexMap;
use sim_core::metric_value::Metric;
use sim_core::stats::mser;
use sim_core::{SimDuration, metric};

use super::configurations::{Configurations, in_parallel};
use super::constraint::{Constraint, ConstraintError};
use super::definition::Request;
use super::experimental_design;
use super::file_options::{Design, WarmUp};
use super::plan::{Plan, PlannedPoint};
use super::varied_parameters::{self, Level};

/// A study plan, with the scenario of each configuration. The scenarios need not all be in memory.
#[derive(Clone, Debug)]
pub struct Study {
    /// The configurations to run and the metrics to report.
    pub plan: Plan,
    /// The scenario of each configuration in the plan.
    pub configurations: Configurations,
}

/// A configuration's label, and its value for each setting that the study varies.
type Labelled = (String, Vec<Level>);

/// The settings of one configuration's scenario that are needed to build the study plan.
struct PointInfo {
    seed: u64,
    duration: SimDuration,
    warm_up: SimDuration,
    /// The latency thresholds of the scenario's workloads.
    thresholds: BTreeSet<SimDuration>,
}

impl PointInfo {
    fn new(scenario: &Scenario) -> PointInfo {
        let thresholds = scenario.workloads.keys().map(|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT)).collect();
        PointInfo { seed: scenario.seed, duration: scenario.duration, warm_up: scenario.warm_up, thresholds }
    }
}

/// The flags that end the preparation of a study early.
#[derive(Clone, Copy)]
struct Stops<'a> {
    /// Stops only the runs that detect the warm-up period.
    runs: &'a AtomicBool,
    /// Stops the whole preparation, so that no plan is produced.
    all: &'a AtomicBool,
}

impl Request {
    /// Reads and validates everything that the study needs. With [`WarmUp::Auto`], each configuration is run once to
    /// detect its warm-up period. Returns `None` if interrupted.
    ///
    /// # Errors
    ///
    /// Everything that is wrong with the study or with the scenario of one of its points.
    pub fn study(&self, stop: &AtomicBool) -> Result<Option<Study>, Diagnostics> {
        self.study_until(Stops { runs: stop, all: stop })
    }

    /// Prepares the study like [`study`](Request::study), but always completes. `stop` interrupts only warm-up
    /// detection.
    pub fn whole_study(&self, stop: &AtomicBool) -> Result<Study, Diagnostics> {
        Ok(self
            .study_until(Stops { runs: stop, all: &AtomicBool::new(false) })?
            .expect("the flag that stops the study is never set"))
    }

    /// Prepares a study of the request's `variants`, whose scenarios are already in `loaded`. Returns `None` if it was
    /// stopped.
    ///
    /// # Errors
    ///
    /// Everything that is wrong with the study.
    ///
    /// # Panics
    ///
    /// If there are no variants, or not one scenario for each.
    pub fn study_of_variants(&self, loaded: Configurations, stop: &AtomicBool) -> Result<Option<Study>, Diagnostics> {
        assert_eq!(loaded.len(), self.variants.len(), "every variant has a scenario");
        self.plan(self.variant_labels(), loaded, Stops { runs: stop, all: stop })
    }

    fn variant_labels(&self) -> Vec<Labelled> {
        self.variants.iter().map(|variant| (variant.label.clone(), Vec::new())).collect()
    }

    fn study_until(&self, stops: Stops<'_>) -> Result<Option<Study>, Diagnostics> {
        if !self.variants.is_empty() {
            let mut loaded = Configurations::default();
            for variant in &self.variants {
                if stops.all.load(Ordering::Relaxed) {
                    return Ok(None);
                }
                loaded.add_file(&variant.file, &self.set, &variant.set)?;
            }
            return self.plan(self.variant_labels(), loaded, stops);
        }
        let template =
            Arc::new(Template::read(&self.scenario, &self.set).map_err(|found| self.relocate_all(found, &[]))?);
        let base = template.load(&[]).map_err(|found| self.relocate_all(found, &[]))?;
        let rows = experimental_design::points(&self.design, &self.factors, base.scenario.seed)
            .map_err(|error| self.error_at(Code::InvalidValue, &error.path(), error.to_string()))?;
        let rows = self.constrained(rows)?;
        let settings = |levels: &Vec<Level>| levels.iter().flat_map(|level| level.settings.clone()).collect();
        let overrides: Vec<Vec<String>> = rows.iter().map(settings).collect();
        let mut loaded = Configurations::default();
        if matches!(&overrides[..], [only] if only.is_empty()) {
            loaded.add(&template, Vec::new(), base);
        } else {
            let all = Configurations::of(&template, &overrides, stops.all);
            let Some(all) = all.map_err(|(point, found)| self.relocate_all(found, &rows[point]))? else {
                return Ok(None);
            };
            loaded = all;
        }
        let label = |levels: &Vec<Level>| match &levels[..] {
            [] => self.name.clone(),
            levels => levels.iter().map(|level| level.label.as_str()).collect::<Vec<_>>().join(", "),
        };
        self.plan(rows.into_iter().map(|levels| (label(&levels), levels)).collect(), loaded, stops)
    }

    fn plan(
        &self,
        points: Vec<Labelled>,
        mut configurations: Configurations,
        stops: Stops<'_>,
    ) -> Result<Option<Study>, Diagnostics> {
        let infos = in_parallel(points.len(), stops.all, &|point| PointInfo::new(&configurations.get(point).scenario));
        let Some(infos) = infos else { return Ok(None) };
        let seed = self.common_seed(&points, &infos)?;
        let first = configurations.get(0);
        let known = catalogue(&Layout::of(&first.scenario), &first.inputs, During::Whole);
        let scenario = first.scenario.name.clone();
        let mut metrics = self.resolved_metrics(&known)?;
        let goal = self.resolved_goal(&known, &first.scenario)?;
        let limits = self.resolved_limits(&known)?;
        let mut description = self.describe(&infos, &mut metrics);
        if let Some(period) = first.scenario.estimate_over {
            let note = "Latency, `cost` and incidents come from a short run without faults.";
            description =
                format!("{description} Shares of requests and `period_cost` are estimates over {period}. {note}")
                    .trim()
                    .to_owned();
        }
        let repeat = self.repeat(&metrics, &known)?;
        let Some((warm_up, unsettled)) = self.warm_up(&mut configurations, &infos, stops)? else { return Ok(None) };
        let objectives = goal.iter().map(|goal| &goal.metric).chain(limits.iter().map(|limit| &limit.metric));
        for metric in objectives {
            if !metrics.contains(metric) {
                metrics.push(metric.clone());
            }
        }
        let (groups, compares) = self.groups(&points)?;
        let fingerprints = in_parallel(points.len(), stops.all, &|point| configurations.fingerprint(point));
        let Some(fingerprints) = fingerprints else { return Ok(None) };
        let planned = |((label, levels), fingerprint)| PlannedPoint { label, levels, fingerprint };
        let plan = Plan {
            name: self.name.clone(),
            description,
            scenario,
            seed,
            factors: self.factors.iter().map(|factor| (factor.name.clone(), factor.path.clone())).collect(),
            points: points.into_iter().zip(fingerprints).map(planned).collect(),
            metrics,
            repeat,
            goal,
            limits,
            groups,
            compares,
            warm_up,
            warm_up_found: self.warm_up == Some(WarmUp::Auto),
            unsettled,
            margin: self.margin,
            text: self.source.as_ref().map_or(String::new(), |source| source.text().to_owned()),
            command: self.command.clone(),
        };
        Ok(Some(Study { plan, configurations }))
    }

    fn common_seed(&self, points: &[Labelled], infos: &[PointInfo]) -> Result<u64, Diagnostics> {
        let Some(other) = infos.iter().position(|info| info.seed != infos[0].seed) else { return Ok(infos[0].seed) };
        let message = format!(
            "`{}` and `{}` have different seeds; a paired comparison requires the same seed",
            points[other].0, points[0].0
        );
        Err(self.error_at(Code::InvalidValue, "scenario", message))
    }

    /// Returns the study's description, with a note that defines a good request. If the configurations have different
    /// latency thresholds, removes `good_share` from the default `metrics` instead.
    fn describe(&self, infos: &[PointInfo], metrics: &mut Vec<Metric>) -> String {
        let thresholds = &infos[0].thresholds;
        let note = match thresholds.first() {
            _ if !self.metrics.is_empty() => return self.description.clone(),
            _ if infos.iter().any(|info| info.thresholds != *thresholds) => {
                metrics.retain(|metric| metric.name != metric::GOOD_SHARE);
                "The latency thresholds differ, so good_share is not compared.".to_owned()
            }
            Some(limit) if thresholds.len() == 1 => format!("A good request succeeds within {limit}."),
            _ => "A good request succeeds within its workload's latency threshold.".to_owned(),
        };
        if self.description.is_empty() { note } else { format!("{} {note}", self.description) }
    }

    /// Keeps the configurations in `rows` that satisfy all of the study's constraints.
    fn constrained(&self, rows: Vec<Vec<Level>>) -> Result<Vec<Vec<Level>>, Diagnostics> {
        let mut kept = rows;
        for (index, text) in self.constraints.iter().enumerate() {
            let fail = |error: ConstraintError| {
                self.error_at(Code::InvalidValue, &format!("constraints[{index}]"), error.to_string())
            };
            let constraint = Constraint::parse(text, &self.factors).map_err(fail)?;
            let holds: Vec<bool> =
                kept.iter().map(|levels| constraint.holds(levels)).collect::<Result<_, _>>().map_err(fail)?;
            let mut holds = holds.into_iter();
            kept.retain(|_| holds.next() == Some(true));
        }
        if kept.is_empty() {
            return Err(self.error_at(Code::InvalidValue, "constraints", "no configuration satisfies all constraints"));
        }
        Ok(kept)
    }

    /// Sets the warm-up period of all configurations. Returns the longest warm-up and, with automatic detection, the
    /// configurations that never reach a steady state.
    fn warm_up(
        &self,
        configurations: &mut Configurations,
        infos: &[PointInfo],
        stops: Stops<'_>,
    ) -> Result<Option<(SimDuration, Vec<usize>)>, Diagnostics> {
        let (length, unsettled) = match self.warm_up {
            None => return Ok(infos.iter().map(|info| info.warm_up).max().map(|longest| (longest, Vec::new()))),
            Some(WarmUp::Constant(length)) => (length, Vec::new()),
            Some(WarmUp::Auto) => {
                let cut = |point: usize| {
                    let Loaded { scenario, inputs, .. } = &*configurations.get(point);
                    mser(&gameday_analysis::simulation::requests_in_system(scenario, inputs, stops.runs))
                        .map(|steps| scenario.step() * steps as u64)
                };
                // Discard the results after a stop request, because an interrupted run would give the wrong warm-up.
                let cuts = in_parallel(infos.len(), stops.all, &cut).filter(|_| !stops.all.load(Ordering::Relaxed));
                let Some(cuts) = cuts else { return Ok(None) };
                let unsettled = (0..cuts.len()).filter(|&point| cuts[point].is_none()).collect();
                (cuts.into_iter().flatten().max().unwrap_or(SimDuration::ZERO), unsettled)
            }
        };
        if let Some(PointInfo { duration, .. }) = infos.iter().find(|info| length >= info.duration) {
            let message = format!("the warm-up ({length}) must be shorter than the duration ({duration})");
            return Err(self.error_at(Code::InvalidValue, "warm_up", message));
        }
        configurations.set_warm_up(length);
        Ok(Some((length, unsettled)))
    }

    /// Groups the configurations that are ranked against each other. Also returns whether they are compared pairwise.
    fn groups(&self, points: &[Labelled]) -> Result<(Vec<Vec<usize>>, bool), Diagnostics> {
        let whole = vec![(0..points.len()).collect::<Vec<_>>()];
        let compared = match &self.compare {
            Some(name) => Some(
                varied_parameters::find(&self.factors, name)
                    .map_err(|error| self.error_at(Code::UnknownReference, "compare", error.to_string()))?,
            ),
            None => self.factors.iter().position(|factor| !factor.is_numeric()),
        };
        Ok(match (&self.design, compared) {
            (Design::OneAtATime, _) => (whole, true),
            (Design::Full, Some(compared)) => {
                let mut groups: IndexMap<Vec<&String>, Vec<usize>> = IndexMap::new();
                for (index, (_, levels)) in points.iter().enumerate() {
                    let others = levels.iter().enumerate().filter(|(factor, _)| *factor != compared);
                    groups.entry(others.map(|(_, level)| &level.label).collect()).or_default().push(index);
                }
                (groups.into_values().collect(), true)
            }
            (Design::Full, None) => (whole, self.factors.len() <= 1),
            _ => (whole, false),
        })
    }
}
