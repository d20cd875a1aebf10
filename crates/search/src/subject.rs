//! The scenario under search. Each test case is the user's own file, edited to contain a fault schedule and the goals.
//!
//! The file's own faults are removed so that a finding stands alone, unless the rest of the file refers to them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use models::component::Component;
use scenarios::Loaded;
use scenarios::schema::{During, Expect, Fault, Scenario};
use scenarios::text::{Code, Diagnostic, Diagnostics, Outline, Problem, Source, key};
use sim_core::SimDuration;

use crate::faults::{Faults, ScheduledFault};
use crate::goal::{self, Goal};

/// A scenario, what shall hold of it, and what may be done to it.
#[derive(Clone)]
pub struct Subject {
    source: Source,
    folder: PathBuf,
    /// The file as the user gave it.
    pub given: Loaded,
    /// Whether the file's own faults strike in every run too, since people's actions or its releases wait for them.
    pub keeps_faults: bool,
    /// What shall hold.
    pub goals: Vec<Goal>,
    /// Objectives of the file that are no goals.
    objectives: Vec<Expect>,
    /// How long each run is: longer than the file says, where there would be no time to recover.
    pub duration: SimDuration,
    pub(crate) faults: Faults,
}

/// What is done to the subject in one scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Case {
    pub(crate) schedule: Vec<ScheduledFault>,
    pub(crate) duration: SimDuration,
    /// Fewer replicas, nodes and members than the file has, by their paths.
    pub(crate) sizes: BTreeMap<String, u32>,
}

fn seconds(span: SimDuration) -> u64 {
    span.as_secs_f64().ceil() as u64
}

fn list(items: impl Iterator<Item = String>) -> String {
    format!("[\n{}    ]", items.map(|item| format!("        {item},\n")).collect::<String>())
}

/// The goals that are asked for; or those of the file; or the usual ones.
fn goals(asked: &[String], source: &Source, folder: &Path, scenario: &Scenario) -> Result<Vec<Goal>, Diagnostics> {
    let wrong = |why: String| Diagnostic::new(Code::Override, "--expect", why);
    let mut goals = Vec::new();
    for text in asked {
        goals.extend(Goal::parse(text, scenario).map_err(wrong)?);
    }
    for expect in goals.iter().filter_map(|goal| goal.expect.as_ref()).filter(|expect| expect.metric.is_some()) {
        if let Err(found) = scenarios::parse(&source.set(&format!("expect=[{}]", goal::written(expect)))?, folder) {
            let first = &found.0[0];
            return Err(first
                .help
                .iter()
                .fold(wrong(first.message.clone()), |all, help| all.help(help.clone()))
                .into());
        }
    }
    if asked.is_empty() {
        // No fault can change what comes before it.
        let own = scenario.expect.iter().filter(|expect| expect.during != During::BeforeFaults);
        goals = own.cloned().map(Goal::of).collect();
    }
    if asked.is_empty() && goals.is_empty() {
        goals = Goal::usual(scenario);
    }
    let answered: Vec<Goal> = goals.iter().filter_map(Goal::answered).filter(|goal| !goals.contains(goal)).collect();
    Ok(goals.into_iter().chain(answered).chain(Goal::promises(scenario)).collect())
}

/// The objectives that no goal takes the place of. They still say how soon a good answer comes, but ask next to nothing: a finding
/// shall pass once its goal is kept.
fn limits(scenario: &Scenario, goals: &[Goal]) -> Vec<Expect> {
    let is_goal = |own: &Expect| goals.iter().flat_map(|goal| &goal.expect).any(|expect| expect.slo == own.slo);
    let others = scenario.expect.iter().filter(|own| own.within.is_some() && !is_goal(own));
    others.map(|own| Expect { good: "1%".parse().ok(), during: During::Whole, ..own.clone() }).collect()
}

/// From when faults strike and when all are over, in seconds.
fn between(scenario: &Scenario) -> Result<(u64, u64), String> {
    let measured = scenario.duration.saturating_sub(scenario.warm_up);
    let usual = (scenario.warm_up + measured / 10, scenario.warm_up + measured / 4 * 3);
    let (from, until) = scenario.search.as_ref().and_then(|search| search.between).unwrap_or(usual);
    let (from, until) = (seconds(from), (until.as_secs_f64() as u64).min(seconds(scenario.duration) - 1));
    match from < until {
        true => Ok((from, until)),
        false => {
            Err(format!("the window for faults must be at least 1s long and inside the run ({})", scenario.duration))
        }
    }
}

impl Subject {
    /// Reads `file` with `overrides`, to be held to the goals that are `asked` for.
    ///
    /// # Errors
    ///
    /// What is wrong with the file or a goal; or that no fault can be drawn.
    pub fn read(file: &str, overrides: &[String], asked: &[String]) -> Result<Subject, Diagnostics> {
        let folder = Path::new(file).parent().unwrap_or(Path::new("")).to_owned();
        let mut source =
            overrides.iter().try_fold(scenarios::built_in::read(file)?, |source, text| source.set(text))?;
        let given = scenarios::parse(&source, &folder)?;
        let scenario = &given.scenario;
        let goals = goals(asked, &source, &folder, scenario)?;
        let accepts = |blow: &ScheduledFault| {
            let fault =
                Fault::from_source(&Source::new("", blow.written())).expect("faults are written as they are read");
            let with = Scenario { faults: vec![fault], ..scenario.clone() };
            scenarios::validate::validate(&with, &given.inputs)
                .iter()
                .all(|problem| !problem.path.starts_with("faults"))
        };
        let bounds = scenario.search.clone().unwrap_or_default();
        let faults = between(scenario).and_then(|between| Faults::of(scenario, bounds, between, &goals, &accepts));
        let faults =
            faults.map_err(|why| Diagnostics::locate(&[Problem::new(Code::InvalidValue, "search", why)], &source))?;
        for (name, component) in &scenario.components {
            if matches!(component, Component::Store(store) if !store.check) {
                source = source.set(&format!("components.{}.check=true", key(name)))?;
            }
        }
        // No guard heals a real fault, and a scorecard is about other trials.
        for (field, _) in [("guard", scenario.guard), ("scorecard", scenario.scorecard)].iter().filter(|(_, is)| *is) {
            source = source.set(&format!("{field}=false"))?;
        }
        let (objectives, duration) = (limits(scenario, &goals), scenario.duration);
        let mut subject = Subject { source, folder, given, keeps_faults: false, goals, objectives, duration, faults };
        subject.duration = duration.max(subject.duration_least(subject.faults.between.1));
        let load = |subject: &Subject| subject.load(&subject.control(&subject.case(Vec::new())));
        subject.keeps_faults = load(&subject).is_err();
        load(&subject).map(|_| subject)
    }

    /// The services for which nothing stands in, and which are therefore never taken away whole.
    pub fn single_points(&self) -> &[String] {
        &self.faults.single_points
    }

    /// The folder that the scenario's data files are relative to.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    /// Checks a text that was made of this subject.
    ///
    /// # Errors
    ///
    /// As [`scenarios::parse`].
    pub fn load(&self, text: &str) -> Result<Loaded, Diagnostics> {
        scenarios::parse(&Source::new(self.source.name(), text), &self.folder)
    }

    /// All that a case expects, in its order: goals come last.
    pub(crate) fn expected(&self) -> impl Iterator<Item = &Expect> {
        self.objectives.iter().chain(self.goals.iter().filter_map(|goal| goal.expect.as_ref()))
    }

    /// How long a run has to be to show whether the system recovers from faults that are over at `end`.
    fn duration_least(&self, end: u64) -> SimDuration {
        let steps = self.given.scenario.step() * 5;
        let needed = |expect: &Expect| match expect.during {
            During::Recovered(within) => within + (within / 4).max(steps),
            During::AfterFaults => steps,
            _ => SimDuration::ZERO,
        };
        SimDuration::from_secs(end + seconds(self.expected().map(needed).max().unwrap_or(SimDuration::ZERO)))
    }

    /// These faults in the system as it is.
    pub(crate) fn case(&self, schedule: Vec<ScheduledFault>) -> Case {
        Case { schedule, duration: self.duration, sizes: BTreeMap::new() }
    }

    /// The scenario of a case.
    pub(crate) fn text(&self, case: &Case) -> String {
        self.written(case, &case.schedule, self.expected().cloned())
    }

    /// The same customers without its faults, looked at at the same times.
    pub(crate) fn control(&self, case: &Case) -> String {
        let fixed = |expect: &Expect| match self.window(case, expect.during) {
            (from, until) if expect.during.follows_faults() => {
                Expect { during: During::Between(from, until), ..expect.clone() }
            }
            _ => expect.clone(),
        };
        self.written(case, &[], self.expected().map(fixed))
    }

    /// From when to when a part of the run is, in this case.
    pub(crate) fn window(&self, case: &Case, during: During) -> (SimDuration, SimDuration) {
        let (scenario, (from, until)) = (&self.given.scenario, self.faults.between);
        let first = SimDuration::from_secs(case.schedule.iter().map(|blow| blow.at).min().unwrap_or(from));
        let last = SimDuration::from_secs(case.schedule.iter().map(ScheduledFault::end).max().unwrap_or(until));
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

    fn written(&self, case: &Case, schedule: &[ScheduledFault], expected: impl Iterator<Item = Expect>) -> String {
        let (text, scenario) = (self.source.text(), &self.given.scenario);
        let outline = self.keeps_faults.then(|| Outline::parse(text).ok()).flatten();
        let own = (0..).map_while(|index| Some(text[outline.as_ref()?.span(&format!("faults[{index}]"))?].to_owned()));
        let mut edits: Vec<String> = case.sizes.iter().map(|(path, size)| format!("{path}={size}")).collect();
        if case.duration != scenario.duration {
            edits.extend([format!("duration=\"{}\"", case.duration), format!("sample_every=\"{}\"", scenario.step())]);
        }
        edits.push(format!("faults={}", list(own.chain(schedule.iter().map(ScheduledFault::written)))));
        edits.push(format!("expect={}", list(expected.map(|expect| goal::written(&expect)))));
        edited(text, &edits)
    }

    /// The same faults in runs that end sooner, the shortest first.
    pub(crate) fn shorter(&self, case: &Case) -> Vec<Case> {
        let least = seconds(self.duration_least(case.schedule.iter().map(ScheduledFault::end).max().unwrap_or(0)));
        let grain = if least < 120 { 10 } else { 60 };
        let durations = [1, 3, 9].map(|more| SimDuration::from_secs((least + more * grain).next_multiple_of(grain)));
        durations
            .into_iter()
            .filter(|less| *less < case.duration)
            .map(|duration| Case { duration, ..case.clone() })
            .collect()
    }

    /// The same faults with half the replicas of a service, half the nodes of a pool, or three members.
    pub(crate) fn smaller(&self, case: &Case) -> Vec<Case> {
        let scenario = &self.given.scenario;
        let services = scenario.services.iter().filter(|(_, service)| !scenario.is_scaled(service));
        let services = services.filter_map(|(name, service)| {
            let least = if scenario.keeps_data(service) { 3 * u32::from(scenario.shards_of(name)) } else { 2 };
            Some((format!("services.{}.replicas", key(name)), service.replicas?, least))
        });
        let pools = scenario.nodes.iter().map(|(name, pool)| (format!("nodes.{}.count", key(name)), pool.count, 2));
        let stores = scenario.components.iter().filter_map(|(name, component)| {
            Some((format!("components.{}.group.members", key(name)), component.group()?.members, 3))
        });
        let halved = |(path, given, least): (String, u32, u32)| {
            let mut smaller = case.clone();
            let size = smaller.sizes.entry(path).or_insert(given);
            *size = (*size > least).then_some(least.max(*size / 2))?;
            let loaded = self.load(&self.text(&smaller)).ok()?;
            self.faults.spares(&loaded.scenario, &case.schedule).then_some(smaller)
        };
        services.chain(pools).chain(stores).filter_map(halved).collect()
    }
}

/// A scenario with other values at places that it has.
pub(crate) fn edited(text: &str, edits: &[String]) -> String {
    let edit = |text: String, edit: &String| {
        // What cannot be said so stays as it is.
        let Ok(source) = Source::new("", &text).set(edit) else { return text };
        // A new field gets a line of its own.
        let field = edit.replacen('=', ": ", 1);
        source.text().replace(&format!(", {field}"), &format!(",\n    {field}"))
    };
    edits.iter().fold(text.to_owned(), edit)
}
