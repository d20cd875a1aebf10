//! The session behind `gameday play`: a scenario that is observed and edited while it runs.
//!
//! A session is a scenario's text and a simulation time. Every interactive action edits the text, and the displayed
//! state is always the first replication of that text, run up to that time. Nothing needs recording, because `gameday
//! run` reproduces the session from the text. Random streams are keyed by name, so adding a later event does not change
//! earlier results.
//!
//! An edit that would change results already shown starts a new branch. The previous branch keeps running for
//! comparison.
//!
//! The session never reads the wall clock. The caller says how far to advance and when its time budget is spent.

mod exercise;
mod fault_offers;
mod incidents;
mod page_requests;
mod scenario_edits;
mod session_json;
mod time_seeking;

use std::collections::BTreeSet;
use std::path::PathBuf;

pub use exercise::judge;
use gameday_analysis::Template;
use gameday_loader::inputs::Inputs;
use gameday_loader::text::{Code, Diagnostic, Diagnostics, Source};
use gameday_loader::{Loaded, OpenedFiles};
pub use scenario_edits::{Change, List};
use serde::Deserialize;
use sim_core::{SimDuration, Time};
use time_seeking::{Replay, Sample};

/// Interactive actions happen at a multiple of this duration.
const TIME_RESOLUTION: SimDuration = SimDuration::from_millis(1);

/// A command for a [`Session`].
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Advances by this many simulated seconds, or as far as the time budget allows.
    Advance(f64),
    /// Seeks forward or back to this time, in seconds. Later commands continue a seek that has not finished.
    GoTo(f64),
    /// Shows the branch with this index, and compares it with the branch shown before.
    Switch(usize),
    /// Adds a fault, operator action or release at the current time.
    Act {
        /// The scenario list that receives the entry.
        list: List,
        /// The name of the entry.
        name: String,
        /// The fields of the entry in RON, without `name` and `when`.
        fields: String,
    },
    /// Changes the scenario from the start of the run.
    Rewrite {
        /// The name of the new branch.
        name: String,
        /// The edits, applied in order and atomically.
        changes: Vec<Change>,
    },
}

/// A branch of the session: one version of the scenario and its results so far.
struct Branch {
    /// The change that created the branch.
    name: String,
    source: Source,
    loaded: Loaded,
    /// The furthest time to which this branch has been simulated. `samples` holds the chart data up to that time.
    reached: Time,
    samples: Vec<Sample>,
}

impl Branch {
    fn new(name: String, source: Source, loaded: Loaded) -> Branch {
        Branch { name, source, loaded, reached: Time::ZERO, samples: Vec::new() }
    }

    fn end(&self) -> Time {
        Time::ZERO + self.loaded.scenario.duration
    }
}

/// The files that a session can read.
enum Files {
    /// A folder, and those of its files that the scenario referenced when it was opened. Edits cannot read any others.
    OnDisk(PathBuf, BTreeSet<String>),
    InBrowser(OpenedFiles),
}

/// A scenario, its branches and the current simulation time.
pub struct Session {
    files: Files,
    /// The branches. The first is the original scenario.
    branches: Vec<Branch>,
    shown: Replay,
    compared: Option<Replay>,
    present: Time,
    /// Incremented whenever the displayed scenario text changes.
    revision: u64,
    takes_shortcuts: bool,
}

impl Session {
    /// Opens a scenario file at time zero.
    ///
    /// # Errors
    ///
    /// Returns the syntax and validation errors of [`load`](gameday_analysis::load).
    pub fn open(path: &str, overrides: &[String]) -> Result<Session, Diagnostics> {
        let source = gameday_analysis::built_in::read(path)?.set_all(overrides)?;
        let folder = gameday_analysis::folder_of(path).to_owned();
        let loaded = gameday_analysis::parse(&source, &folder)?;
        Ok(Session::new(Files::OnDisk(folder, loaded.inputs.files.clone()), source, loaded))
    }

    /// Opens `source` at time zero. It can read only the `opened` files and the built-in ones.
    ///
    /// # Errors
    ///
    /// Returns the syntax and validation errors of [`load`](gameday_analysis::load).
    pub fn open_among(source: Source, opened: OpenedFiles) -> Result<Session, Diagnostics> {
        let template = Template::among(source, &opened)?;
        Ok(Session::new(Files::InBrowser(opened), template.source().clone(), template.load(&[])?))
    }

    fn new(files: Files, source: Source, loaded: Loaded) -> Session {
        let shown = Replay::new(0, &loaded);
        let branches = vec![Branch::new("original scenario".to_owned(), source, loaded)];
        Session { files, branches, shown, compared: None, present: Time::ZERO, revision: 0, takes_shortcuts: true }
    }

    /// Sets whether an action continues from a checkpoint where it can, which is the default.
    #[must_use]
    pub fn with_shortcuts(self, takes_shortcuts: bool) -> Session {
        Session { takes_shortcuts, ..self }
    }

    /// The scenario text with which `gameday run` reproduces the displayed branch, as a single replication.
    pub fn text(&self) -> String {
        let Branch { source, loaded, .. } = self.branch();
        let once = source.set("replications=1").ok().filter(|_| loaded.scenario.replications > 1);
        once.as_ref().unwrap_or(source).text().to_owned()
    }

    /// Validates replacement text for the scenario, and returns its warnings.
    ///
    /// # Errors
    ///
    /// The diagnostics, if the text is not a valid scenario.
    pub fn check(&self, text: &str) -> Result<Diagnostics, Diagnostics> {
        let source = Source::new(self.branch().source.name(), text);
        Ok(gameday_analysis::warnings_of(&self.load(&source)?, &source))
    }

    /// Executes a command, then simulates until the current time is reached or `should_yield` returns true.
    ///
    /// # Errors
    ///
    /// The diagnostics, if the command would make the scenario invalid. The session is then unchanged.
    pub fn apply(&mut self, command: Command, should_yield: &dyn Fn() -> bool) -> Result<(), Diagnostics> {
        match command {
            Command::Advance(seconds) => {
                if self.catch_up(should_yield) {
                    let to = self.nearest_time(self.present.as_secs_f64() + seconds.max(0.0)).max(self.present);
                    self.shown.seek(&mut self.branches, to, should_yield);
                    self.present =
                        Time::from_nanos(self.shown.now().as_nanos().next_multiple_of(TIME_RESOLUTION.as_nanos()));
                }
            }
            Command::GoTo(seconds) => self.present = self.nearest_time(seconds),
            Command::Switch(branch) => self.switch(branch),
            Command::Act { list, name, fields } => {
                let source = scenario_edits::act(self.branch(), list, &name, &fields, self.present)?;
                let extends_branch = self.shown.branch > 0 && self.present >= self.branch().reached;
                self.adopt(source, (!extends_branch).then_some(name), self.takes_shortcuts)?;
            }
            Command::Rewrite { name, changes } => {
                let source =
                    changes.iter().try_fold(self.branch().source.clone(), |source, change| change.apply(&source))?;
                self.adopt(source, Some(name), false)?;
            }
        }
        self.catch_up(should_yield);
        Ok(())
    }

    /// Restarts the simulation from time zero. This is needed after a script error, which leaves an event half
    /// processed.
    pub fn restart(&mut self) {
        (self.shown, self.compared) = (Replay::new(self.shown.branch, &self.branch().loaded), None);
        self.present = Time::ZERO;
        self.revision += 1;
    }

    fn branch(&self) -> &Branch {
        &self.branches[self.shown.branch]
    }

    /// Rounds `seconds` to the nearest valid time within the run.
    fn nearest_time(&self, seconds: f64) -> Time {
        let ticks = (seconds / TIME_RESOLUTION.as_secs_f64()).round() as u64;
        Time::from_nanos(ticks.saturating_mul(TIME_RESOLUTION.as_nanos())).min(self.branch().end())
    }

    fn load(&self, source: &Source) -> Result<Loaded, Diagnostics> {
        let (folder, referenced) = match &self.files {
            Files::OnDisk(folder, referenced) => (folder, referenced),
            Files::InBrowser(opened) => return Template::among(source.clone(), opened)?.load(&[]),
        };

        let template = Template::new(source.clone(), folder)?;
        if let Some(file) = Inputs::files(template.scenario()).difference(referenced).next() {
            let message =
                format!("{file:?} is not read, because the scenario did not reference it when the session started");
            let help = "reference it in the scenario file and restart `gameday play`";
            return Err(Diagnostic::new(Code::TraceFile, source.name(), message).help(help).into());
        }
        template.load(&[])
    }

    /// Switches to new scenario text. It becomes a new branch if `branch` gives a name, and otherwise replaces the
    /// displayed one. It `may_resume` from a checkpoint only if the text is the same but for one more entry.
    fn adopt(&mut self, source: Source, branch: Option<String>, may_resume: bool) -> Result<(), Diagnostics> {
        let loaded = self.load(&source)?;
        let index = if branch.is_some() { self.branches.len() } else { self.shown.branch };
        let resumed = may_resume.then(|| self.shown.branch_off(&self.branch().loaded.scenario, index, &loaded));
        let replay = resumed.flatten().unwrap_or_else(|| Replay::new(index, &loaded));
        let mut new = Branch::new(branch.unwrap_or_else(|| self.branch().name.clone()), source, loaded);
        new.samples.extend(self.branch().samples.iter().take(replay.steps()));
        let old = std::mem::replace(&mut self.shown, replay);
        if index == old.branch {
            self.branches[index] = new;
        } else {
            self.branches.push(new);
            self.compared = Some(old);
        }
        self.revision += 1;
        Ok(())
    }

    fn switch(&mut self, number: usize) {
        let Some(branch) = self.branches.get(number).filter(|_| number != self.shown.branch) else { return };
        let kept = self.compared.take().filter(|replay| replay.branch == number);
        let replay = kept.unwrap_or_else(|| Replay::new(number, &branch.loaded));
        self.compared = Some(std::mem::replace(&mut self.shown, replay));
        self.revision += 1;
    }

    /// Advances the displayed and compared branches. Returns whether both have reached the current time.
    fn catch_up(&mut self, should_yield: &dyn Fn() -> bool) -> bool {
        self.present = self.present.min(self.branch().end());
        if !self.shown.seek(&mut self.branches, self.present, should_yield) {
            return false;
        }
        // Take the session's time from the simulation, which may have halted before the requested time.
        self.present = self.shown.now();
        self.compared.as_mut().is_none_or(|other| {
            let to = self.present.min(self.branches[other.branch].end());
            self.branches[other.branch].reached >= to || other.seek(&mut self.branches, to, should_yield)
        })
    }
}
