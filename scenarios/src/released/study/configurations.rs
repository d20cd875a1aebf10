//! The released types that hold the scenarios of a study.

use std::borrow::Cow;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use gameday_algorithms::released::{Released, all_to_internal, to_released};
use gameday_experiments::study::{self as internal, Plan};
use language::Loaded;
use language::text::Diagnostics;

use crate::Template;

#[derive(Clone, Debug, Default)]
pub struct Configurations(pub(super) internal::Configurations);

impl From<Vec<Loaded>> for Configurations {
    fn from(scenarios: Vec<Loaded>) -> Configurations {
        Configurations(all_to_internal(&scenarios).into())
    }
}

impl Configurations {
    pub fn of(
        template: &Arc<Template>,
        overrides: &[Vec<String>],
        stop: &AtomicBool,
    ) -> Result<Option<Configurations>, (usize, Diagnostics)> {
        Ok(internal::Configurations::of(&template.0, overrides, stop)?.map(Configurations))
    }

    pub fn add_file(&mut self, file: &str, common: &[String], own: &[String]) -> Result<(), Diagnostics> {
        self.0.add_file(file, common, own)
    }

    pub fn add_loaded(&mut self, loaded: Loaded) {
        self.0.add_loaded(loaded.to_internal());
    }

    pub fn remove(&mut self, point: usize) {
        self.0.remove(point);
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// # Panics
    ///
    /// If there is no such point, or its scenario has a variant that is newer than the released types.
    pub fn get(&self, point: usize) -> Cow<'_, Loaded> {
        Cow::Owned(to_released(&*self.0.get(point)))
    }

    pub fn iter(&self) -> impl Iterator<Item = Cow<'_, Loaded>> {
        (0..self.len()).map(|point| self.get(point))
    }
}

#[derive(Clone, Debug)]
pub struct Prepared {
    pub plan: Plan,
    pub scenarios: Vec<Loaded>,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Study {
    pub plan: Plan,
    pub configurations: Configurations,
}

impl From<Study> for Prepared {
    fn from(Study { plan, configurations }: Study) -> Prepared {
        Prepared { plan, scenarios: configurations.iter().map(Cow::into_owned).collect() }
    }
}

impl From<Prepared> for Study {
    fn from(Prepared { plan, scenarios }: Prepared) -> Study {
        Study { plan, configurations: scenarios.into() }
    }
}

#[derive(Clone, Debug)]
pub struct Candidates {
    pub(super) internal: internal::Candidates,
    pub(super) baseline: Loaded,
}

impl Candidates {
    pub fn plan(&self) -> &Plan {
        self.internal.plan()
    }

    pub fn baseline(&self) -> &Loaded {
        &self.baseline
    }
}
