//! The settings of scripted strategies: an autoscaler, a balancer, a retry decision and a canary verdict.
//!
//! This crate reads no files and contains no interpreter. The scenario loader compiles each [`Script`], and
//! [attaches](Script::attach) the [`Program`] from which the strategy is built.

mod parameter;
mod settings;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::{Arc, OnceLock};

use sim_core::SettingsError;

pub use self::parameter::Parameter;
pub use self::settings::{ScriptedAutoscaler, ScriptedBalancer, ScriptedRetry, ScriptedVerdict};
use crate::balance::Balance;
use crate::delivery::rollout::Observed;
use crate::kubernetes::scale::Scale;
use crate::policy::Policy;
use crate::support::refuse::refuse;

/// A script that has been compiled. It builds the strategy of its [`Role`].
pub trait Program: Send + Sync + RefUnwindSafe {
    /// Whether the script reads this variable, or calls a function of this name.
    fn uses(&self, variable: &str) -> bool;

    /// The autoscaler with these settings.
    fn autoscaler(&self, settings: &ScriptedAutoscaler) -> Box<dyn Scale>;

    /// The balancer.
    fn balancer(&self) -> Box<dyn Balance>;

    /// The retry policy with these settings.
    fn retry(&self, settings: &ScriptedRetry) -> Box<dyn Policy>;

    /// Whether the new version is healthy, given the requests to the stable and to the new one. `None` if undecided.
    fn verdict(&self, versions: &[Observed; 2], state: &mut SavedState) -> Option<bool>;
}

/// What a script keeps between two verdicts.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SavedState(pub Option<Arc<dyn State>>);

/// Plain data, in a form that only the interpreter knows.
pub trait State: Any + fmt::Debug + Send + Sync + RefUnwindSafe {}

/// What a script decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Role {
    /// The number of replicas.
    Autoscaler,
    /// The replica that gets a call.
    Balancer,
    /// Whether and when a failed call is retried.
    Retry,
    /// Whether a new version is healthy.
    Verdict,
}

/// What the settings of all scripted strategies have in common.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Script<'a> {
    /// The decision that the script makes.
    pub role: Role,
    /// The source code, if it is inline in the scenario.
    pub code: Option<&'a str>,
    /// The path of the source file, if the code is not inline.
    pub file: Option<&'a str>,
    /// The script's constants, by name.
    pub params: &'a BTreeMap<String, Parameter>,
    /// The names of the variables that the settings add to those of the role.
    pub signals: Vec<&'a str>,
    slot: &'a Slot,
}

/// The compiled program or its compile error. Clones of the settings share it, and equality ignores it.
#[derive(Clone, Default)]
struct Slot(Arc<OnceLock<Result<Arc<dyn Program>, String>>>);

impl PartialEq for Slot {
    fn eq(&self, _: &Slot) -> bool {
        true
    }
}

impl fmt::Debug for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl<'a> Script<'a> {
    /// Keeps the result of `compile`, which is called only if the script has none yet.
    pub fn attach(&self, compile: impl FnOnce() -> Result<Arc<dyn Program>, String>) {
        self.slot.0.get_or_init(compile);
    }

    pub(crate) fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.code.is_some() == self.file.is_some(), "", "set either `code` or `file`");
        let field = if self.code.is_some() { "code" } else { "file" };
        match self.slot.0.get() {
            Some(Ok(_)) => Ok(()),
            Some(Err(error)) => Err(SettingsError::at(field, format_args!("{error}"))),
            None => Err(SettingsError::at(field, format_args!("a script cannot be used here"))),
        }
    }

    fn compiled(&self) -> Option<&'a dyn Program> {
        Some(&**self.slot.0.get()?.as_ref().ok()?)
    }

    pub(crate) fn uses(&self, variable: &str) -> bool {
        self.compiled().is_some_and(|program| program.uses(variable))
    }

    pub(crate) fn program(&self) -> &'a dyn Program {
        self.compiled().expect("the settings have been validated")
    }
}
