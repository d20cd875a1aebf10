//! The scenario under search. Each test case is the user's own file, edited to contain a fault schedule and the goals.
//!
//! The file's own faults are removed so that a finding stands alone, unless the rest of the file refers to them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use gameday_analysis::Template;
use gameday_loader::Loaded;
use gameday_loader::schema::{During, Expect, Scenario, Service};
use gameday_loader::text::{Code, Diagnostic, Diagnostics, Outline, Problem, Source, key};
use gameday_studies::study::Fingerprint;
use sim_core::SimDuration;

use crate::fault::{Kind, ScheduledFault};
use crate::goal::{self, Goal, Measured};
use crate::incident_goals::{Incident, Timing};
use crate::run_record::CompletedRun;
use crate::schedule_space::{BoundsError, Faults};

/// By default, faults start no earlier than 1/`LEAD_IN_DIVISOR` of the way through the run, excluding its warm-up.
const LEAD_IN_DIVISOR: u64 = 10;
/// By default, all faults end by `FAULT_QUARTERS`/4 of the way through the run, excluding its warm-up.
const FAULT_QUARTERS: u64 = 3;
/// A run continues for at least this many sampling intervals after the system should have recovered.
const OBSERVED_STEPS_MIN: u64 = 5;
/// A run continues past a goal's recovery deadline for at least the allowed recovery time divided by this constant.
const OBSERVED_DIVISOR: u64 = 4;
/// When a run is shortened to less than this many seconds, its duration is rounded to [`SHORT_GRAIN_S`] instead of
/// whole minutes.
const SHORT_RUN_S: u64 = 120;
/// The duration of a short run is a multiple of this many seconds.
const SHORT_GRAIN_S: u64 = 10;
/// To shorten a run, shrinking tries the minimum duration plus each of these numbers of minutes, rounded up to a whole
/// minute. For a short run, the unit is `SHORT_GRAIN_S` instead of a minute.
const EXTRA_GRAINS: [u64; 3] = [1, 3, 9];
/// Minimising a failing case never reduces a shard or consensus group below this many members.
const MEMBERS_MIN: u32 = 3;
/// Minimising a failing case never reduces a stateless service or a node pool below this many replicas or nodes.
const REPLICAS_MIN: u32 = 2;

/// A scenario, its goals, and the faults that may be injected.
#[derive(Clone)]
pub struct SearchedScenario {
    /// The scenario that every case is derived from.
    template: Arc<Template>,
    folder: PathBuf,
    /// The source text of the faults and of the actions that the scenario file itself defines, extracted on first use.
    own: OnceLock<[Vec<String>; 2]>,
    /// The file as the user gave it.
    pub given: Loaded,
    /// Whether the file's own faults are injected in every run, because its actions or releases wait for them.
    pub keeps_faults: bool,
    /// The goals that the search tries to violate.
    pub goals: Vec<Goal>,
    has_default_goals: bool,
    /// The scenario's SLOs that the search does not try to violate.
    objectives: Vec<Expect>,
    /// The duration of each run. It is longer than the scenario's own if that would leave no time to recover after the
    /// faults.
    pub duration: SimDuration,
    pub(crate) faults: Faults,
}

/// The `path=value` overrides that turn the searched scenario into the scenario of one run.
pub(crate) type Edits = Vec<String>;

/// One test case of a search: a fault schedule, a run duration and the size of the system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    pub(crate) schedule: Vec<ScheduledFault>,
    pub(crate) duration: SimDuration,
    /// The reduced numbers of replicas, nodes and members, by setting path.
    pub(crate) sizes: BTreeMap<String, u32>,
}

fn seconds(span: SimDuration) -> u64 {
    span.as_secs_f64().ceil() as u64
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[\n{}    ]", items.map(|item| format!("        {item},\n")).collect::<String>())
}

/// Parses the `--expect` goals in `asked`. Returns the default goals if there are none.
fn goals(asked: &[String], template: &Template, scenario: &Scenario) -> Result<Vec<Goal>, Diagnostics> {
    let invalid = |why: String| Diagnostic::new(Code::Override, "--expect", why);
    let mut goals = Vec::new();
    for text in asked {
        goals.extend(Goal::parse(text, scenario).map_err(|error| invalid(error.to_string()))?);
    }
    for expect in goals.iter().filter_map(|goal| goal.expect.as_ref()).filter(|expect| expect.metric.is_some()) {
        if let Err(found) = template.load(&[format!("expect=[{}]", goal::written(expect))]) {
            let first = &found.0[0];
            return Err(first
                .help
                .iter()
                .fold(invalid(first.message.clone()), |all, help| all.help(help.clone()))
                .into());
        }
    }
    if asked.is_empty() {
        goals = Goal::defaults(scenario);
    }
    let success_goals: Vec<Goal> =
        goals.iter().filter_map(Goal::success_goal).filter(|goal| !goals.contains(goal)).collect();
    Ok(goals.into_iter().chain(success_goals).chain(Goal::store_guarantees(scenario)).collect())
}

/// Returns the scenario's SLOs that are not search goals, with their targets lowered to 1%. They are kept because they
/// define latency thresholds. Their low target keeps them from failing a saved finding after the violated goal has been
/// fixed.
fn limits(scenario: &Scenario, goals: &[Goal]) -> Vec<Expect> {
    let is_goal = |own: &Expect| goals.iter().flat_map(|goal| &goal.expect).any(|expect| expect.slo == own.slo);
    let others = scenario.expect.iter().filter(|own| own.within.is_some() && !is_goal(own));
    others.map(|own| Expect { good: "1%".parse().ok(), during: During::Whole, ..own.clone() }).collect()
}

/// The earliest start and the latest end of a fault, in seconds.
fn between(scenario: &Scenario) -> Result<(u64, u64), BoundsError> {
    let measured = scenario.duration.saturating_sub(scenario.warm_up);
    let usual = (scenario.warm_up + measured / LEAD_IN_DIVISOR, scenario.warm_up + measured / 4 * FAULT_QUARTERS);
    let (from, until) = scenario.search.as_ref().and_then(|search| search.between).unwrap_or(usual);
    let from = seconds(from);
    let until = (until.as_secs_f64() as u64).min(seconds(scenario.duration) - 1);
    match from < until {
        true => Ok((from, until)),
        false => Err(BoundsError::EmptyWindow { duration: scenario.duration }),
    }
}

/// The overrides that all runs of a search share.
fn for_every_run(scenario: &Scenario) -> Edits {
    let unchecked =
        scenario.components.iter().filter(|(_, component)| component.properties().checks_consistency == Some(false));
    // Turn off `guard`, which would end the faults early, and `scorecard`, which runs trials of its own.
    let unwanted = [("guard", scenario.guard), ("scorecard", scenario.scorecard)].into_iter().filter(|(_, is)| *is);
    let checked = unchecked.map(|(name, _)| format!("components.{}.check=true", key(name)));
    let score = scenario.min_resilience_score.map(|_| "min_resilience_score=None".to_owned());
    checked.chain(unwanted.map(|(field, _)| format!("{field}=false"))).chain(score).collect()
}

impl SearchedScenario {
    /// Loads the scenario `file` with `overrides` and parses the goals in `asked`. If `asked` is empty, the default
    /// goals apply.
    ///
    /// # Errors
    ///
    /// If the file or a goal is invalid, or no fault can be drawn.
    pub fn read(file: &str, overrides: &[String], asked: &[String]) -> Result<SearchedScenario, Diagnostics> {
        let folder = Path::new(file).parent().unwrap_or(Path::new("")).to_owned();
        let template = Template::read(file, overrides)?;
        let given = template.load(&[])?;
        let scenario = &given.scenario;
        let goals = goals(asked, &template, scenario)?;
        let bounds = scenario.search.clone().unwrap_or_default();
        let faults = between(scenario).and_then(|between| Faults::new(&given, bounds, between, &goals));
        let located = |why| Diagnostics::locate(&[Problem::new(Code::InvalidValue, "search", why)], template.source());
        let faults = faults.map_err(|error| located(error.to_string()))?;
        let settings = for_every_run(scenario);
        let template = if overrides.is_empty() && settings.is_empty() {
            template
        } else {
            // Reparse the edited text as a plain file. Findings are saved as files, where the shorthands of `--set` are
            // not valid.
            let source = template.source().clone().set_all(&settings)?;
            Template::new(Source::new(source.name(), source.text()), &folder)?
        };
        let objectives = limits(scenario, &goals);
        let duration = scenario.duration;
        let template = Arc::new(template);
        let own = OnceLock::new();
        let mut subject = SearchedScenario {
            template,
            folder,
            own,
            given,
            keeps_faults: false,
            goals,
            has_default_goals: asked.is_empty(),
            objectives,
            duration,
            faults,
        };
        subject.duration = duration.max(subject.duration_least(subject.faults.between.1));
        let control = |subject: &SearchedScenario| subject.control(&subject.case(Vec::new()));
        subject.keeps_faults = subject.template.load(&control(&subject)).is_err();
        if subject.keeps_faults && subject.template.load(&control(&subject)).is_err() {
            // Load the edited text to report its errors, so that they point into the file rather than at overrides that
            // the user did not write.
            subject.load(&subject.text(&control(&subject)))?;
        }
        Ok(subject)
    }

    /// The services that are single points of failure, because callers have no fallback. For most kinds of fault, the
    /// search avoids taking down all their replicas.
    pub fn single_points(&self) -> &[String] {
        &self.faults.redundancy.single_points
    }

    /// The brokers, shared caches and shared locks that have no fallback. For most kinds of fault, the search only
    /// slows these components instead of taking them down.
    pub fn essential_components(&self) -> Vec<&String> {
        self.faults.redundancy.essential_components(&self.given.scenario).collect()
    }

    /// The folder that the scenario's data files are relative to.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Parses and validates scenario text that was derived from the searched scenario, such as a finding.
    ///
    /// # Errors
    ///
    /// Returns the diagnostics of [`gameday_analysis::parse`] if the text is not a valid scenario.
    pub fn load(&self, text: &str) -> Result<Loaded, Diagnostics> {
        gameday_analysis::parse(&Source::new(self.template.source().name(), text), &self.folder)
    }

    /// The validated scenario of a run, and its fingerprint.
    pub(crate) fn variant(&self, edits: &Edits) -> Result<(Loaded, Fingerprint), Diagnostics> {
        let loaded = self.template.load(edits)?;
        let fingerprint = self.template.fingerprint(&loaded, edits);
        Ok((loaded, fingerprint))
    }

    /// Applies `edits` to the scenario's text, giving a standalone file for one run.
    pub(crate) fn text(&self, edits: &Edits) -> String {
        let edit = |text: String, edit: &String| {
            // An edit whose path does not exist is skipped.
            let Ok(source) = Source::new("", &text).set(edit) else { return text };
            // A new field gets a line of its own.
            let field = edit.replacen('=', ": ", 1);
            source.text().replace(&format!(", {field}"), &format!(",\n    {field}"))
        };
        edits.iter().fold(self.template.source().text().to_owned(), edit)
    }

    /// The checks of every run, in order. Goals come last.
    pub(crate) fn expected(&self) -> impl Iterator<Item = &Expect> {
        self.objectives.iter().chain(self.goals.iter().filter_map(|goal| goal.expect.as_ref()))
    }

    /// The shortest run that shows whether the system recovers from faults that are over at `end`.
    fn duration_least(&self, end: u64) -> SimDuration {
        let steps = self.given.scenario.step() * OBSERVED_STEPS_MIN;
        let needed = |goal: &Goal| match goal.recovery_time() {
            Some(within) => within + (within / OBSERVED_DIVISOR).max(steps),
            None if goal.expect.as_ref().is_some_and(|expect| expect.during == During::AfterFaults) => steps,
            None => SimDuration::ZERO,
        };
        SimDuration::from_secs(end + seconds(self.goals.iter().map(needed).max().unwrap_or(SimDuration::ZERO)))
    }

    /// The case with these faults, at the original system size and duration.
    pub(crate) fn case(&self, schedule: Vec<ScheduledFault>) -> Case {
        Case { schedule, duration: self.duration, sizes: BTreeMap::new() }
    }

    /// Builds the overrides that make the scenario run `case`.
    pub(crate) fn edits(&self, case: &Case) -> Edits {
        match case.schedule.iter().all(ScheduledFault::defines_windows) {
            true => self.written(case, &case.schedule, self.expected().cloned()),
            false => self.written(case, &case.schedule, self.expected_at_fixed_times(case)),
        }
    }

    /// Builds the overrides for the control run of `case`: no faults, but identical traffic and check windows.
    pub(crate) fn control(&self, case: &Case) -> Edits {
        self.written(case, &[], self.expected_at_fixed_times(case))
    }

    /// Builds the overrides that reproduce `case`, including a check for the `goal` that it violates.
    pub(crate) fn reproduction(&self, case: &Case, goal: &Goal) -> Edits {
        match goal.harm_goal() {
            Some(_) => {
                self.written(case, &case.schedule, self.expected_at_fixed_times(case).chain(self.check(goal, case)))
            }
            None => self.edits(case),
        }
    }

    /// Returns the checks, with fault-relative windows such as `AfterFaults` replaced by their absolute times in
    /// `case`.
    fn expected_at_fixed_times(&self, case: &Case) -> impl Iterator<Item = Expect> {
        self.expected().map(move |expect| match self.window(case, expect.during) {
            (from, until) if expect.during.follows_faults() => {
                Expect { during: During::Between(from, until), ..expect.clone() }
            }
            _ => expect.clone(),
        })
    }

    /// Returns the scenario check that tests `goal` in `case`. `None` for a store's consistency guarantees, which are
    /// checked automatically.
    pub(crate) fn check(&self, goal: &Goal, case: &Case) -> Option<Expect> {
        goal.harm_goal().map(|goal| goal.check(self.timing(case))).or_else(|| goal.expect.clone())
    }

    /// Evaluates each goal against `run`, which is a run of `case` with or without its faults.
    pub(crate) fn evaluate(&self, case: &Case, run: &CompletedRun) -> Vec<Measured> {
        let mut checks = run.checks.iter();
        let incidents = Vec::from_iter(run.incidents.iter().filter(|incident| !self.allows(incident)).cloned());
        let measure = |goal: &Goal| match (goal.harm_goal(), goal.expect.as_ref().and_then(|_| checks.next())) {
            (Some(goal), _) => goal.measure(&incidents, self.timing(case)),
            (None, Some(check)) => check.clone(),
            (None, None) if goal.is_of_steady_states() => Measured::count(run.violated, "violated"),
            (None, None) => Measured::count(run.inconsistent, "broken"),
        };
        self.goals.iter().map(measure).collect()
    }

    /// Whether the scenario's `allow` accepts `incident`, and `--expect` does not forbid it.
    ///
    /// That applies only to permanent harm. The search's faults all end, so the system must recover from other harm.
    pub(crate) fn allows(&self, Incident { harm, subject, .. }: &Incident) -> bool {
        let is_allowed = self.given.scenario.allow.iter().any(|allowance| allowance.covers(*harm, subject));
        is_allowed && harm.is_permanent() && self.has_default_goals
    }

    /// Returns when the faults of `case` end and when its run ends. Without faults, recovery is counted from the latest
    /// time at which a fault could end.
    fn timing(&self, case: &Case) -> Timing {
        let cleared = case.schedule.iter().map(ScheduledFault::end).max().unwrap_or(self.faults.between.1);
        Timing { cleared: SimDuration::from_secs(cleared), end: case.duration, step: self.given.scenario.step() }
    }

    /// The start and the end of a check's window in `case`.
    pub(crate) fn window(&self, case: &Case, during: During) -> (SimDuration, SimDuration) {
        let scenario = &self.given.scenario;
        let first = case.schedule.iter().map(|fault| fault.at).min().unwrap_or(self.faults.between.0);
        let first = SimDuration::from_secs(first);
        let last = self.timing(case).cleared;
        let (from, until) = match during {
            During::Whole => (scenario.warm_up, case.duration),
            During::BeforeFaults => (SimDuration::ZERO, first),
            During::Faults => (first.saturating_sub(scenario.step()), last + scenario.step()),
            During::AfterFaults => (last, case.duration),
            During::Recovered(within) => (last + within, case.duration),
            During::Between(from, until) => (from, until),
        };
        (from, until.max(scenario.warm_up + scenario.step()))
    }

    fn written(&self, case: &Case, schedule: &[ScheduledFault], expected: impl Iterator<Item = Expect>) -> Edits {
        let scenario = &self.given.scenario;
        let has_actions = schedule.iter().any(ScheduledFault::is_action);
        let entries = |field: &str, keeps_own: bool, is_action: bool| {
            let own = if keeps_own { &self.own()[usize::from(is_action)][..] } else { &[] }.iter().cloned();
            let drawn = schedule.iter().filter(|fault| fault.is_action() == is_action).map(ScheduledFault::written);
            format!("{field}={}", list(own.chain(drawn)))
        };
        let mut edits: Vec<String> = case.sizes.iter().map(|(path, size)| format!("{path}={size}")).collect();
        if case.duration != scenario.duration {
            edits.extend([format!("duration=\"{}\"", case.duration), format!("sample_every=\"{}\"", scenario.step())]);
        }
        edits.push(entries("faults", self.keeps_faults, false));
        edits.extend(has_actions.then(|| entries("actions", true, true)));
        edits.push(format!("expect={}", list(expected.map(|expect| goal::written(&expect)))));
        edits
    }

    /// Returns the source text of the faults and of the actions that the scenario file itself defines.
    fn own(&self) -> &[Vec<String>; 2] {
        self.own.get_or_init(|| {
            let text = self.template.source().text();
            let outline = Outline::parse(text).ok();
            let entry = |field, index| Some(text[outline.as_ref()?.span(&format!("{field}[{index}]"))?].to_owned());
            ["faults", "actions"].map(|field| (0..).map_while(|index| entry(field, index)).collect())
        })
    }

    /// Lists variants of `case` with shorter runs, the shortest first.
    pub(crate) fn shorter(&self, case: &Case) -> Vec<Case> {
        let least = seconds(self.duration_least(case.schedule.iter().map(ScheduledFault::end).max().unwrap_or(0)));
        let grain = if least < SHORT_RUN_S { SHORT_GRAIN_S } else { 60 };
        let durations = EXTRA_GRAINS.map(|more| SimDuration::from_secs((least + more * grain).next_multiple_of(grain)));
        durations
            .into_iter()
            .filter(|less| *less < case.duration)
            .map(|duration| Case { duration, ..case.clone() })
            .collect()
    }

    /// Lists variants of `case` with a smaller system: half the replicas of a service, half the nodes of a pool, or
    /// three members in a consensus group.
    ///
    /// Spare capacity for absorbing a node loss is not removed. Otherwise the minimised scenario would keep failing
    /// even after the weakness was fixed.
    pub(crate) fn smaller(&self, case: &Case) -> Vec<Case> {
        let scenario = &self.given.scenario;
        let has = |kinds: &[Kind]| case.schedule.iter().any(|fault| kinds.contains(&fault.kind));
        let is_kept =
            |service: &Service| scenario.is_scaled(service) || (service.budget.is_some() && has(&[Kind::Drain]));
        let services = scenario.services.iter().filter(|(_, service)| !is_kept(service));
        let services = services.filter_map(|(name, service)| {
            let least = if scenario.keeps_data(service) {
                MEMBERS_MIN * u32::from(scenario.shards_of(name))
            } else {
                REPLICAS_MIN
            };
            Some((format!("services.{}.replicas", key(name)), service.replicas?, least))
        });
        let loses_nodes = has(&[Kind::Drain, Kind::LoseNodes, Kind::LoseZone, Kind::LoseRegion]);
        let pools = scenario
            .nodes
            .iter()
            .filter(|_| !loses_nodes)
            .map(|(name, pool)| (format!("nodes.{}.count", key(name)), pool.count, REPLICAS_MIN));
        let stores = scenario.components.iter().filter_map(|(name, component)| {
            Some((format!("components.{}.group.members", key(name)), component.group()?.members, MEMBERS_MIN))
        });
        let halved = |(path, given, least): (String, u32, u32)| {
            let mut smaller = case.clone();
            let size = smaller.sizes.entry(path).or_insert(given);
            *size = (*size > least).then_some(least.max(*size / 2))?;
            Some(smaller)
        };
        services.chain(pools).chain(stores).filter_map(halved).collect()
    }

    /// Whether a [`smaller`](Self::smaller) case is valid, and keeps enough replicas under its faults.
    pub(crate) fn is_viable(&self, case: &Case) -> bool {
        let survives = |Loaded { scenario, .. }| {
            self.faults.redundancy.with_sizes_of(&scenario).survives(&scenario, &case.schedule)
        };
        case.sizes.is_empty() || self.template.load(&self.edits(case)).is_ok_and(survives)
    }
}
