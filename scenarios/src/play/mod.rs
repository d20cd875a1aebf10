//! A session in the control room: a scenario that is watched, and changed, while it runs.
//!
//! A session is a scenario's text and a moment in it. Whatever is done by hand is an edit of the text, and the world on
//! show is always that text's first replication, run up to the moment. So nothing has to be recorded: `run` repeats the text.
//! Chance goes by names, so what is added for a later time leaves all before it as it was.
//!
//! An edit that would spoil what has been seen begins another future, and the one that it came from runs along for comparison.
//!
//! Left out: the wall clock. Who asks says how far to go, and when it has waited long enough.

mod edit;
mod pulse;
mod replay;
mod view;

use std::collections::BTreeSet;
use std::path::PathBuf;

use language::Loaded;
use language::inputs::Inputs;
use language::text::{Code, Diagnostic, Diagnostics, Source};
use serde::Deserialize;
use sim_core::{Span, Time};

pub use edit::{Change, List};
use replay::{Replay, Sample};

/// What is done by hand is done at a multiple of this.
const GRAIN: Span = Span::from_millis(1);

/// What can be asked of a session.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Command {
    /// Goes on by so many seconds, or as far as it gets in the time that it has.
    Advance(f64),
    /// Goes to this second, forward or back, however many commands it takes to get there.
    GoTo(f64),
    /// Shows the future of this number, and compares it with the one that was shown.
    Switch(usize),
    /// Lets something happen now.
    Act {
        /// Where it is written down.
        list: List,
        /// What it is called.
        name: String,
        /// Its fields but for `name` and `when`, as a file has them.
        fields: String,
    },
    /// Changes the scenario from its beginning.
    Rewrite {
        /// What the future is called that comes of it.
        name: String,
        /// Carried out in order, all or none.
        changes: Vec<Change>,
    },
}

/// One way for the day to go.
struct Future {
    /// What set it apart.
    name: String,
    source: Source,
    loaded: Loaded,
    /// How far it has been run, and what its charts show until there.
    reached: Time,
    samples: Vec<Sample>,
}

impl Future {
    #[inline]
    fn new(name: String, source: Source, loaded: Loaded) -> Future {
        Future { name, source, loaded, reached: Time::ZERO, samples: Vec::new() }
    }

    #[inline]
    fn end(&self) -> Time {
        Time::ZERO + self.loaded.scenario.duration
    }
}

/// A scenario, all that has been made of it, and the moment on show.
pub struct Session {
    folder: PathBuf,
    /// The files that the scenario named when it was opened: no edit reads others.
    files: BTreeSet<String>,
    /// The first is the file as it is.
    futures: Vec<Future>,
    shown: Replay,
    compared: Option<Replay>,
    present: Time,
    /// How often another text was shown.
    edition: u64,
}

impl Session {
    /// Opens a scenario file at its beginning.
    ///
    /// # Errors
    ///
    /// As [`load`](crate::load).
    #[inline]
    pub fn open(path: &str, overrides: &[String]) -> Result<Session, Diagnostics> {
        let (source, folder) = (crate::source(path, overrides)?, crate::folder_of(path).to_owned());
        let loaded = crate::parse(&source, &folder)?;
        let (files, shown) = (loaded.inputs.files.clone(), Replay::new(0, &loaded));
        let futures = vec![Future::new("as the file is".to_owned(), source, loaded)];
        Ok(Session { folder, files, futures, shown, compared: None, present: Time::ZERO, edition: 0 })
    }

    /// The scenario of which `run` repeats what is shown, and no other replication.
    #[inline]
    pub fn text(&self) -> String {
        let Future { source, loaded, .. } = self.future();
        let once = source.set("replications=1").ok().filter(|_| loaded.scenario.replications > 1);
        once.as_ref().unwrap_or(source).text().to_owned()
    }

    /// The warnings about a text that could take the scenario's place.
    ///
    /// # Errors
    ///
    /// What keeps it from that.
    #[inline]
    pub fn check(&self, text: &str) -> Result<Diagnostics, Diagnostics> {
        let source = Source::new(self.future().source.name(), text);
        Ok(crate::warnings_of(&self.load(&source)?, &source))
    }

    /// Carries out a command, and simulates until the present is reached or `enough` says so.
    ///
    /// # Errors
    ///
    /// What would be wrong with the scenario; the session is as it was then.
    #[inline]
    pub fn obey(&mut self, command: Command, enough: &dyn Fn() -> bool) -> Result<(), Diagnostics> {
        match command {
            Command::Advance(seconds) => {
                if self.catch_up(enough) {
                    let to = self.moment(self.present.as_secs_f64() + seconds.max(0.0)).max(self.present);
                    self.shown.seek(&mut self.futures, to, enough);
                    self.present = Time::from_nanos(self.shown.now().as_nanos().next_multiple_of(GRAIN.as_nanos()));
                }
            }
            Command::GoTo(seconds) => self.present = self.moment(seconds),
            Command::Switch(future) => self.switch(future),
            Command::Act { list, name, fields } => {
                let source = edit::act(self.future(), list, &name, &fields, self.present)?;
                let is_news = self.shown.future > 0 && self.present >= self.future().reached;
                self.adopt(source, (!is_news).then_some(name))?;
            }
            Command::Rewrite { name, changes } => {
                let source = changes.iter().try_fold(self.future().source.clone(), |source, one| one.apply(&source))?;
                self.adopt(source, Some(name))?;
            }
        }
        self.catch_up(enough);
        Ok(())
    }

    #[inline]
    fn future(&self) -> &Future {
        &self.futures[self.shown.future]
    }

    /// The moment of the run that is nearest to so many seconds.
    #[inline]
    fn moment(&self, seconds: f64) -> Time {
        let grains = (seconds / GRAIN.as_secs_f64()).round() as u64;
        Time::from_nanos(grains.saturating_mul(GRAIN.as_nanos())).min(self.future().end())
    }

    #[inline]
    fn load(&self, source: &Source) -> Result<Loaded, Diagnostics> {
        let scenario = language::schema::Scenario::from_source(source)?;
        if let Some(file) = Inputs::files(&scenario).difference(&self.files).next() {
            let message = format!("{file:?} is not read: the scenario did not name it when the control room opened");
            let help = "name it in the scenario's file, and start `gameday play` again";
            return Err(Diagnostic::new(Code::TraceFile, source.name(), message).help(help).into());
        }
        crate::check(scenario, source, &self.folder)
    }

    /// Shows another text: as a `branch` of this name, or else in the place of what is shown.
    #[inline]
    fn adopt(&mut self, source: Source, branch: Option<String>) -> Result<(), Diagnostics> {
        let loaded = self.load(&source)?;
        if let Some(name) = branch {
            self.futures.push(Future::new(name, source, loaded));
            self.switch(self.futures.len() - 1);
        } else {
            self.shown = Replay::new(self.shown.future, &loaded);
            self.futures[self.shown.future] = Future::new(self.future().name.clone(), source, loaded);
            self.edition += 1;
        }
        Ok(())
    }

    #[inline]
    fn switch(&mut self, number: usize) {
        let Some(future) = self.futures.get(number).filter(|_| number != self.shown.future) else { return };
        let kept = self.compared.take().filter(|replay| replay.future == number);
        let replay = kept.unwrap_or_else(|| Replay::new(number, &future.loaded));
        self.compared = Some(std::mem::replace(&mut self.shown, replay));
        self.edition += 1;
    }

    /// Whether both futures have come as far as the present.
    #[inline]
    fn catch_up(&mut self, enough: &dyn Fn() -> bool) -> bool {
        self.present = self.present.min(self.future().end());
        if !self.shown.seek(&mut self.futures, self.present, enough) {
            return false;
        }
        // A world that has halted gets no further.
        self.present = self.shown.now();
        self.compared.as_mut().is_none_or(|other| {
            let to = self.present.min(self.futures[other.future].end());
            self.futures[other.future].reached >= to || other.seek(&mut self.futures, to, enough)
        })
    }
}
