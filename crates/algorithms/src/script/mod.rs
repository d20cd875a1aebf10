//! The settings of scripted strategies, such as an autoscaler or a balancer.
//!
//! This crate reads no files and contains no interpreter. The scenario loader compiles each [`Script`], and
//! [attaches](Script::attach) the [`Program`] from which the strategy is built.

mod parameter;
pub(crate) mod settings;

use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::panic::RefUnwindSafe;
use std::sync::{Arc, OnceLock};

use sim_core::SettingsError;

pub use self::parameter::Parameter;
pub use self::settings::{ScriptedAutoscaler, ScriptedBalancer, ScriptedOrder, ScriptedRetry, ScriptedVerdict};
use crate::balance::Balance;
use crate::delivery::rollout::Observed;
use crate::kubernetes::scale::Scale;
use crate::nemesis::Nemesis;
use crate::policy::Policy;
use crate::queue_order::QueueOrder;
use crate::support::validation::refuse;

/// A compiled script. Depending on its [`Role`], it builds an autoscaler, a balancer or a retry policy, or gives a
/// canary verdict.
pub trait Program: Send + Sync + RefUnwindSafe {
    /// Whether the script reads this variable, or calls a function of this name.
    fn uses(&self, variable: &str) -> bool;

    /// Builds an autoscaler that runs this script with these settings.
    fn autoscaler(&self, settings: &ScriptedAutoscaler) -> Box<dyn Scale>;

    /// Builds a load balancer that runs this script.
    fn balancer(&self) -> Box<dyn Balance>;

    /// Builds a retry policy that runs this script with these settings.
    fn retry(&self, settings: &ScriptedRetry) -> Box<dyn Policy>;

    /// Runs the script on the request metrics of the stable and the new version. Returns whether the new version is
    /// healthy, or `None` if the script is undecided.
    fn verdict(&self, versions: &[Observed; 2], state: &mut SavedState) -> Option<bool>;

    /// Builds a nemesis that runs this script. It gets its metrics and then its triggers in these `variables`.
    fn nemesis(&self, _variables: &[&str]) -> Option<Box<dyn Nemesis>> {
        None
    }

    /// Builds a queue order that runs this script. The default has none.
    fn queue_order(&self) -> Option<Box<dyn QueueOrder>> {
        None
    }
}

/// The state that a canary check's script keeps from one evaluation to the next.
#[derive(Clone, Debug, Default)]
pub struct SavedState(pub Option<Arc<dyn State>>);

/// A script's saved state. It is plain data, and only the interpreter knows its concrete type.
pub trait State: Any + fmt::Debug + Send + Sync + RefUnwindSafe {}

/// What a script decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The number of replicas.
    Autoscaler,
    /// The replica that gets a call.
    Balancer,
    /// Whether and when a failed call is retried.
    Retry,
    /// Whether a new version is healthy.
    Verdict,
    /// The waiting request that is served next.
    QueueOrder,
    /// When a fault strikes, whom it hits and how strong it is.
    Nemesis,
}

/// What the settings of all scripted strategies have in common.
#[derive(Clone, Debug)]
pub struct Script<'a> {
    /// The decision that the script makes.
    pub role: Role,
    /// The source code, if it is inline in the scenario.
    pub code: Option<&'a str>,
    /// The path of the source file, if the code is not inline.
    pub file: Option<&'a str>,
    /// The script's constants, by name.
    pub params: &'a BTreeMap<String, Parameter>,
    /// The names of the extra script variables that the `signals` setting defines.
    pub signals: Vec<&'a str>,
    slot: &'a Slot,
}

/// The compiled program or its compile error. Clones of the settings share it, and equality ignores it.
#[derive(Clone, Default)]
pub struct Slot(Arc<OnceLock<Result<Arc<dyn Program>, String>>>);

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
    pub fn new(role: Role, params: &'a BTreeMap<String, Parameter>, slot: &'a Slot) -> Script<'a> {
        Script { role, code: None, file: None, params, signals: Vec::new(), slot }
    }

    /// Compiles the script by calling `compile`, and stores the result. Does nothing if a result is already stored.
    pub fn attach(&self, compile: impl FnOnce() -> Result<Arc<dyn Program>, String>) {
        self.slot.0.get_or_init(compile);
    }

    pub fn validate(&self) -> Result<(), SettingsError> {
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

    pub fn program(&self) -> &'a dyn Program {
        self.compiled().expect("the settings have been validated")
    }
}
