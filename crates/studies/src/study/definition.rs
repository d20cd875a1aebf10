//! The definition of a study, from a study file or from command-line options.

use std::path::Path;

use gameday_analysis::built_in;
use gameday_loader::text::{self, Code, Diagnostic, Diagnostics, Outline, Problem, Source, key};
use indexmap::IndexMap;
use ron::value::RawValue;
use serde::Deserialize;

use super::file_options::{Design, Replications, WarmUp};
use super::varied_parameters::{self, Factor, Level};

/// A study: a scenario, the parameters to vary, and the metrics to report. Each combination of values is a point.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename = "Study", deny_unknown_fields)]
pub struct Request {
    /// The name of the study in reports.
    pub name: String,
    /// A short description for reports.
    #[serde(default)]
    pub description: String,
    /// The scenario file or built-in scenario. In a study file, a path is relative to that file's folder; after
    /// loading, it is relative to the working folder.
    pub scenario: String,
    /// Overrides that apply at every point, in the `path=value` form of `--set`.
    #[serde(default)]
    pub set: Vec<String>,
    /// The parameters to vary. Map a scenario path to a list of values or to a range such as `"1000/s..5000/s:5"`.
    /// To vary several paths together, map a name to a map from labels to lists of overrides.
    #[serde(default, rename = "factors")]
    varied: IndexMap<String, Box<RawValue>>,
    /// The parsed factors.
    #[serde(skip)]
    pub factors: Vec<Factor>,
    /// Explicit points, used instead of a design: scenario files with overrides.
    #[serde(skip)]
    pub variants: Vec<Variant>,
    /// The experimental design, which selects the combinations to run.
    #[serde(default)]
    pub design: Design,
    /// Conditions on the factors, such as `"replicas <= 3 * workers"`. Points that violate one are skipped.
    #[serde(default)]
    pub constraints: Vec<String>,
    /// The number of replications per point. Each has its own seed, which all points share.
    #[serde(default)]
    pub replications: Replications,
    /// The initial period to exclude from all metrics. Overrides the scenario's `warm_up`.
    pub warm_up: Option<WarmUp>,
    /// The metrics to report, such as `"latency.p99"` or `"web.utilisation"`. Empty selects the headline metrics.
    #[serde(default)]
    pub metrics: Vec<String>,
    /// The metric by which points are ranked, such as `"min latency.p99"` or `"max throughput"`.
    pub goal: Option<String>,
    /// Limits that the mean of a winning point must meet, such as `"error_rate < 1%"`.
    #[serde(default, rename = "subject_to")]
    pub limits: Vec<String>,
    /// The factor whose values are compared at each combination of the other factors. Defaults to the first
    /// non-numeric factor.
    pub compare: Option<String>,
    /// The smallest relative difference between configurations that counts as meaningful, as a fraction.
    #[serde(skip)]
    pub margin: f64,
    /// The shell command that repeats the study, for reports.
    #[serde(skip)]
    pub command: String,
    /// The study file, for messages.
    #[serde(skip)]
    pub(super) source: Option<Source>,
}

/// An explicitly listed configuration of a study: a scenario file with overrides.
#[derive(Clone, Debug)]
pub struct Variant {
    /// The label in tables.
    pub label: String,
    /// The scenario file.
    pub file: String,
    /// Overrides in the `path=value` form of `--set`.
    pub set: Vec<String>,
}

impl Request {
    /// A study of the scenario file `scenario`, with nothing varied yet.
    pub fn of_scenario(scenario: &str) -> Request {
        let stem = Path::new(scenario).file_stem().and_then(|stem| stem.to_str()).unwrap_or("study");
        Request { name: stem.to_owned(), scenario: scenario.to_owned(), margin: MARGIN, ..Request::default() }
    }

    /// Reads a study file. A scenario file gives a study without factors.
    ///
    /// # Errors
    ///
    /// The errors in the study file, with their locations. The scenario is not validated here.
    pub fn read(path: &str) -> Result<Request, Diagnostics> {
        let source = built_in::read(path)?;
        if !is_study(&source) {
            return Ok(Request::of_scenario(path));
        }
        let mut study: Request = text::deserialize(&source)?;
        let mut problems = Vec::new();
        for (path, text) in &study.varied {
            match Factor::read(path, text) {
                Ok(factor) => study.factors.push(factor),
                Err(error) => {
                    problems.push(Problem::new(
                        Code::InvalidValue,
                        format!("factors.{}", key(path)),
                        error.to_string(),
                    ));
                }
            }
        }
        if !problems.is_empty() {
            return Err(Diagnostics::locate(&problems, &source));
        }
        varied_parameters::name(&mut study.factors);
        let beside = gameday_analysis::folder_of(path).join(&study.scenario);
        let scenario = match built_in::text(&study.scenario) {
            // Prefer a scenario in the study's folder to the built-in scenario of the same name.
            Some(_) => [beside.clone(), beside.with_extension("ron")]
                .into_iter()
                .find(|copy| {
                    copy.is_file() && !built_in::read(&copy.to_string_lossy()).is_ok_and(|source| is_study(&source))
                })
                .unwrap_or_else(|| study.scenario.clone().into()),
            None => beside,
        };
        let scenario = scenario.to_string_lossy().into_owned();
        Ok(Request { scenario, margin: MARGIN, source: Some(source), ..study })
    }

    /// Whether this request was read from a study file.
    pub fn is_study(&self) -> bool {
        self.source.is_some()
    }

    /// Adds a factor, replacing any factor with the same path.
    ///
    /// # Errors
    ///
    /// If `argument` is not of the form `path=a,b,c` or `path=1..5:3`.
    pub fn vary(&mut self, argument: &str) -> Result<(), Diagnostics> {
        let factor = Factor::parse(argument).map_err(|message| Diagnostic::new(Code::Override, "--param", message))?;
        self.factors.retain(|known| known.path != factor.path);
        self.factors.push(factor);
        varied_parameters::name(&mut self.factors);
        Ok(())
    }

    /// Creates a diagnostic for the part of the study at `path`.
    pub(super) fn error_at(&self, code: Code, path: &str, message: impl Into<String>) -> Diagnostics {
        let problem = Problem::new(code, path, message);
        self.locate(&problem).unwrap_or_else(|| Diagnostic::new(code, "the command line", problem.message)).into()
    }

    /// Moves each diagnostic about an override to the place in the study file that sets it.
    pub(super) fn relocate_all(&self, found: Diagnostics, levels: &[Level]) -> Diagnostics {
        let relocate = |diagnostic: Diagnostic| self.relocate(&diagnostic, levels).unwrap_or(diagnostic);
        Diagnostics(found.0.into_iter().map(relocate).collect())
    }

    fn relocate(&self, found: &Diagnostic, levels: &[Level]) -> Option<Diagnostic> {
        let text = found.shown().filter(|_| &*found.file == "--set")?;
        let factor = self.factors.iter().zip(levels).find(|(_, level)| level.settings.iter().any(|set| set == text));
        let path = match factor {
            Some((factor, level)) => {
                let list = format!("factors.{}", key(&factor.path));
                let at = factor.grid().and_then(|grid| grid.iter().position(|known| known == level));
                at.map_or(list.clone(), |at| format!("{list}[{at}]"))
            }
            None => format!("set[{}]", self.set.iter().position(|set| set == text)?),
        };
        let mut problem = Problem::new(found.code, path, found.message.clone());
        problem.help.clone_from(&found.help);
        self.locate(&problem)
    }

    /// Locates a problem in the study file. Returns `None` for settings that come from the command line.
    fn locate(&self, problem: &Problem) -> Option<Diagnostic> {
        let source = self.source.as_ref()?;
        let outline = Outline::parse(source.text()).ok()?;
        outline.span(&problem.path)?;
        Some(Diagnostic::locate(problem, source, Some(&outline)))
    }
}

fn is_study(source: &Source) -> bool {
    source.text().contains("Study") && Outline::parse(source.text()).is_ok_and(|outline| outline.name() == "Study")
}

/// By default, a difference between configurations counts as meaningful only if it is at least this fraction.
pub const MARGIN: f64 = crate::paired::Margin::COMPARE.relative;
