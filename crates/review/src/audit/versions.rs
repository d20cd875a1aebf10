//! The audited system, with none or some of the remedies.

use std::path::PathBuf;

use gameday_loader::schema::Service;
use gameday_loader::text::{Source, key};
use gameday_syntax::tree::Item;
use import::changes::{Action, Change};
use import::layout::Snapshot;
use import::layout::targets::{Patch, Target};
use import::summary::Position;

use super::weaknesses::Weakness;
use crate::Side;
use crate::scenario_versions::LazyVersion;

/// A system to audit.
#[derive(Debug)]
pub struct Subject {
    pub(super) side: Side,
    pub(super) version: LazyVersion,
    target: Option<Target>,
}

/// A system with one more remedy.
pub(super) struct Remedied {
    pub(super) has_other_encoding: bool,
    pub(super) subject: Subject,
    pub(super) patch: Patch,
    pub(super) overrides: Vec<String>,
    pub(super) diff: String,
}

impl Subject {
    /// A scenario, and the folder of its data files.
    pub fn of_scenario(source: Source, folder: PathBuf) -> Subject {
        Subject { side: Side::Scenario(source, folder), version: LazyVersion::new(), target: None }
    }

    /// A target, and what it is imported as.
    pub fn of_target(target: Target, snapshot: Snapshot) -> Subject {
        Subject { side: Side::Configuration(Box::new(snapshot)), version: LazyVersion::new(), target: Some(target) }
    }

    /// Applies the remedy of `weakness` to the service `name`, if it suits it.
    pub(super) fn remedied(&self, (name, service): (&str, &Service), weakness: &Weakness) -> Option<Remedied> {
        match &self.side {
            Side::Configuration(snapshot) => {
                let own = self.target.as_ref()?.remedied(snapshot, name, weakness.remedy)?;
                let subject = Subject::of_target(own.target, own.snapshot);
                Some(Remedied {
                    subject,
                    patch: own.patch,
                    overrides: Vec::new(),
                    diff: own.diff,
                    has_other_encoding: own.has_other_encoding,
                })
            }
            Side::Scenario(source, folder) => {
                let overrides =
                    (weakness.overrides)(service).into_iter().map(|own| format!("services.{}.{own}", key(name)));
                let overrides = Some(Vec::from_iter(overrides)).filter(|own| !own.is_empty())?;
                let edited = Source::new(source.name(), source.clone().set_all(&overrides).ok()?.text());
                gameday_analysis::parse(&edited, folder).ok()?;
                let subject = Subject::of_scenario(edited, folder.clone());
                Some(Remedied {
                    subject,
                    patch: Patch::default(),
                    overrides,
                    diff: String::new(),
                    has_other_encoding: false,
                })
            }
        }
    }

    /// Where the service `name`, or the setting behind its `weakness`, is written. `None` if it is in no file.
    pub(super) fn position(&self, name: &str, weakness: Option<&Weakness>) -> Option<Position> {
        match &self.side {
            Side::Configuration(snapshot) => {
                Some(snapshot.position(&snapshot.place_of(name, weakness.map(|own| own.remedy))?))
            }
            Side::Scenario(source, _) => {
                // The lines of a composed scenario are not those of a file.
                let line = Item::parse(source).ok()?.at(&["services", name])?.line * usize::from(!source.is_composed());
                Some(Change::new(source.name(), line as u64, Action::Changed).position)
            }
        }
    }
}
