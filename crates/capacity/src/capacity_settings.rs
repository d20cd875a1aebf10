//! The input of a capacity analysis: the scenario and the search settings.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use gameday_analysis::Template;
use gameday_loader::Loaded;
use gameday_loader::schema::Scenario;
use gameday_loader::text::{Diagnostics, Outline, key};
use sim_core::{Rate, Ratio};

/// The default relative precision with which the search determines the maximum sustainable load.
const DEFAULT_PRECISION: f64 = 0.03;
/// The default maximum number of replications per load: see [`Question::cap`].
const DEFAULT_CAP: u32 = 200;

/// A scenario, and the settings of the search for its capacity.
#[derive(Debug)]
pub struct Question {
    /// The name of the only workload to scale. By default all workloads scale together.
    pub workload: Option<String>,
    /// The loss of a pod, node or zone under which the checks must still pass.
    pub survive: Option<Survive>,
    /// The load for which to size the system.
    pub target: Option<Target>,
    /// The search ends once the confidence interval of the maximum load has this relative half-width.
    pub precision: Ratio,
    /// A fixed number of replications for each load. By default they are added until `precision` is reached.
    pub replications: Option<u32>,
    /// The maximum number of replications at each tested load.
    pub cap: u32,
    pub(crate) template: Arc<Template>,
    /// The folder of the scenario's data files.
    pub(crate) folder: PathBuf,
    pub(crate) loaded: Loaded,
    /// The override that adds the default checks, if the scenario has none of its own.
    pub(crate) default_checks: Option<String>,
    /// The services that set `pod.cpu` explicitly in the file, instead of using the default CPU request.
    pub(crate) with_requests: BTreeSet<String>,
}

/// The kind of failure under which the checks must still pass in a capacity analysis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Survive {
    /// The loss of any one replica.
    Pod,
    /// The loss of one node that hosts a replica of any service.
    Node,
    /// The loss of any one availability zone.
    Zone,
}

/// A load for which to size a system.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Target {
    /// A multiple of the scenario's current load, such as `3x`.
    Times(f64),
    /// A peak rate: `500/s`.
    Rate(Rate),
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Target, String> {
        let target = match text.strip_suffix(['x', '×']) {
            Some(factor) => {
                factor.trim().parse().ok().filter(|factor| (1e-3..=1e6).contains(factor)).map(Target::Times)
            }
            None => text.parse().ok().filter(|rate: &Rate| rate.as_per_second() > 0.0).map(Target::Rate),
        };
        target.ok_or_else(|| "must be a multiple of today's load, such as 3x, or a rate, such as 500/s".to_owned())
    }
}

impl Question {
    /// Reads a scenario file or a built-in scenario, and applies `overrides`. A scenario without checks gets a default
    /// SLO.
    ///
    /// # Errors
    ///
    /// If the scenario is invalid.
    pub fn read(path: &str, overrides: &[String]) -> Result<Question, Diagnostics> {
        let folder = Path::new(path).parent().unwrap_or(Path::new("")).to_owned();
        let mut template = Template::read(path, overrides)?;
        let mut loaded = template.load(&[])?;
        let default_checks = loaded.scenario.expect.is_empty().then(|| default_checks(&loaded.scenario));
        if let Some(checks) = &default_checks {
            template = Template::new(template.source().clone().set(checks)?, &folder)?;
            loaded = template.load(&[])?;
        }
        Ok(Question {
            with_requests: with_requests(&loaded),
            workload: None,
            survive: None,
            target: None,
            precision: Ratio::new(DEFAULT_PRECISION),
            replications: None,
            cap: DEFAULT_CAP,
            template: Arc::new(template),
            folder,
            loaded,
            default_checks,
        })
    }

    /// The scenario, with the default checks if it has none of its own.
    pub fn loaded(&self) -> &Loaded {
        &self.loaded
    }
}

fn with_requests(loaded: &Loaded) -> BTreeSet<String> {
    let Ok(outline) = Outline::parse(&loaded.text) else { return BTreeSet::new() };
    let has_request = |name: &&String| outline.span(&format!("services.{}.pod.cpu", key(name))).is_some();
    loaded.scenario.services.keys().filter(has_request).cloned().collect()
}

/// Builds the `--set` override that adds the default checks: an SLO per workload.
fn default_checks(scenario: &Scenario) -> String {
    let slo = |name: &String| format!("(slo: {name:?}, good: \"99%\", within: \"1s\")");
    let checks: Vec<String> = scenario.workloads.keys().map(slo).collect();
    format!("expect=[{}]", checks.join(", "))
}
