//! A study as asked for: in a file, or piece by piece on the command line.

use std::path::Path;

use indexmap::IndexMap;
use language::text::{self, Code, Diagnostic, Diagnostics, Outline, Problem, Source, key};
use ron::value::RawValue;
use serde::Deserialize;

use super::factor::{self, Factor, Level};
use super::schema::{Design, Replications, WarmUp};
use crate::built_in;

/// A question to many runs: a scenario, what is varied in it, and what is looked at. It is what a study file says,
/// before its scenario has been looked at.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename = "Study", deny_unknown_fields)]
pub struct Request {
    /// What reports call it.
    pub name: String,
    /// What it asks, in a sentence or two.
    #[serde(default)]
    pub description: String,
    /// The scenario file: in a study relative to the study's folder, here to the working folder.
    pub scenario: String,
    /// Overrides of the scenario at every point, as `--set` takes them.
    #[serde(default)]
    pub set: Vec<String>,
    /// What is varied: by the path of a value its settings, as a list or as a range such as
    /// `"1000/s..5000/s:5"`; or by a name several settings at once, as a map of lists of overrides.
    #[serde(default, rename = "factors")]
    varied: IndexMap<String, Box<RawValue>>,
    /// The same, read.
    #[serde(skip)]
    pub factors: Vec<Factor>,
    /// Points of their own, instead of a design: whole files and variants of them.
    #[serde(skip)]
    pub variants: Vec<Variant>,
    /// Which combinations are run.
    #[serde(default)]
    pub design: Design,
    /// What must hold between the factors of a point, such as `"replicas <= 3 * workers"`; points of
    /// which it does not hold are left out.
    #[serde(default)]
    pub constraints: Vec<String>,
    /// How often each point is run, each time with other chance, the same at all points.
    #[serde(default)]
    pub replications: Replications,
    /// How much of each run's start no figure includes, instead of what the scenario says.
    pub warm_up: Option<WarmUp>,
    /// The figures to report, such as `"latency.p99"` or `"web.utilisation"`; none means the usual ones.
    #[serde(default)]
    pub metrics: Vec<String>,
    /// What is best, such as `"min latency.p99"`: then the study names the winners.
    pub goal: Option<String>,
    /// What must hold of the best, such as `"ok_share > 99%"`.
    #[serde(default, rename = "subject_to")]
    pub limits: Vec<String>,
    /// The factor whose settings are compared with each other at all settings of the others; if not
    /// given, the first whose settings are not numbers.
    pub compare: Option<String>,
    /// A relative difference below this does not matter.
    #[serde(skip)]
    pub margin: f64,
    /// The shell command that repeats the study, for reports.
    #[serde(skip)]
    pub command: String,
    /// The study file, for messages.
    #[serde(skip)]
    pub(super) source: Option<Source>,
}

/// A point of its own: a file with overrides.
#[derive(Clone, Debug)]
pub struct Variant {
    /// What tables call it.
    pub label: String,
    /// The scenario file.
    pub file: String,
    /// Its overrides.
    pub set: Vec<String>,
}

impl Request {
    /// A study of the scenario file `scenario`, with nothing varied yet.
    #[inline]
    pub fn of_scenario(scenario: &str) -> Request {
        let stem = Path::new(scenario).file_stem().and_then(|stem| stem.to_str()).unwrap_or("study");
        Request { name: stem.to_owned(), scenario: scenario.to_owned(), margin: MARGIN, ..Request::default() }
    }

    /// Reads a study file, or takes a scenario file for a study in which nothing is varied yet.
    ///
    /// # Errors
    ///
    /// What is wrong with the file, with its place. A scenario is not looked at here.
    #[inline]
    pub fn read(path: &str) -> Result<Request, Diagnostics> {
        let source = built_in::read(path)?;
        let is_study = Outline::parse(source.text()).is_ok_and(|outline| outline.name() == "Study");
        if !is_study {
            return Ok(Request::of_scenario(path));
        }
        let mut study: Request = text::deserialize(&source)?;
        let mut problems = Vec::new();
        for (path, text) in &study.varied {
            match Factor::read(path, text) {
                Ok(factor) => study.factors.push(factor),
                Err(message) => {
                    problems.push(Problem::new(Code::InvalidValue, format!("factors.{}", key(path)), message));
                }
            }
        }
        if !problems.is_empty() {
            return Err(Diagnostics::locate(&problems, &source));
        }
        factor::name(&mut study.factors);
        let beside = crate::folder_of(path).join(&study.scenario);
        let scenario = match built_in::text(&study.scenario) {
            // A copy beside the study wins over the built-in scenario.
            Some(_) => [beside.clone(), beside.with_extension("ron")]
                .into_iter()
                .find(|copy| copy.is_file() && copy != Path::new(path))
                .unwrap_or_else(|| study.scenario.clone().into()),
            None => beside,
        };
        let scenario = scenario.to_string_lossy().into_owned();
        Ok(Request { scenario, margin: MARGIN, source: Some(source), ..study })
    }

    /// Whether it was read from a study file.
    #[inline]
    pub fn is_study(&self) -> bool {
        self.source.is_some()
    }

    /// Varies one thing more; a factor of the same path is replaced.
    ///
    /// # Errors
    ///
    /// What is wrong with `argument`, which is `path=a,b,c` or `path=1..5:3`.
    #[inline]
    pub fn vary(&mut self, argument: &str) -> Result<(), Diagnostics> {
        let factor = Factor::parse(argument).map_err(|message| Diagnostic::new(Code::Override, "--param", message))?;
        self.factors.retain(|known| known.path != factor.path);
        self.factors.push(factor);
        factor::name(&mut self.factors);
        Ok(())
    }

    /// The messages for what is wrong with the part of the study at `path`.
    #[inline]
    pub(super) fn complain(&self, code: Code, path: &str, message: impl Into<String>) -> Diagnostics {
        let problem = Problem::new(code, path, message);
        self.shown(&problem).unwrap_or_else(|| Diagnostic::new(code, "the command line", problem.message)).into()
    }

    /// The same as `found`, where it is about a setting of a factor shown where the study says it.
    #[inline]
    pub(super) fn blame(&self, found: Diagnostics, levels: &[Level]) -> Diagnostics {
        let one = |diagnostic: Diagnostic| self.blamed(&diagnostic, levels).unwrap_or(diagnostic);
        Diagnostics(found.0.into_iter().map(one).collect())
    }

    #[inline]
    fn blamed(&self, found: &Diagnostic, levels: &[Level]) -> Option<Diagnostic> {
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
        self.shown(&problem)
    }

    /// A problem where the study file says it; what the command line has set stands in no file.
    #[inline]
    fn shown(&self, problem: &Problem) -> Option<Diagnostic> {
        let source = self.source.as_ref()?;
        let outline = Outline::parse(source.text()).ok()?;
        outline.span(&problem.path)?;
        Some(Diagnostic::locate(problem, source, Some(&outline)))
    }
}

/// Relative differences of less than this do not matter, if nothing else is said.
pub const MARGIN: f64 = 0.05;
