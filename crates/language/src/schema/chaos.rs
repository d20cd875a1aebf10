//! The released forms of faults, operator actions and their targets.

use std::sync::LazyLock;

use gameday_algorithms::released::without_loss;
use gameday_algorithms::{delegate_to_internal, released_default, released_struct};
use gameday_spec::schema::{self as internal, NameOrNumber};
use models::chaos::operator::{Act, OperatorAction};
use models::chaos::{Disruption, Schedule, Settings, Trigger};
use models::gitops::ChangeRoute;
use models::schedule::Labels;
use sim_core::{Distribution, Ratio, SimDuration};

use super::Scenario;
use crate::text::{Code, Diagnostic, Source};

released_struct! {
    /// A fault to inject: its type, target, schedule and duration.
    Fault => internal::Fault {
        name: Option<String>,
        status: Option<u16>,
    }
    converted {
        what: Disruption,
        target: Target,
        from: Target,
        when: Schedule,
        until: Option<Trigger>,
    }
    adapted {
        lasts: Option<SimDuration> => (to_duration, from_duration),
    }
    added { whole: false, new_pods: false }
}

fn to_duration(lasts: &Option<SimDuration>) -> Option<internal::FaultDuration> {
    lasts.map(Into::into)
}

fn from_duration(lasts: &Option<internal::FaultDuration>) -> Option<SimDuration> {
    lasts.as_ref()?.fixed()
}

impl Fault {
    delegate_to_internal! {
        /// The fault's `name`, or else a generated title such as "LoseNodes europe".
        pub fn title(&self) -> String;
    }

    /// Parses a fault without validating it.
    ///
    /// # Errors
    ///
    /// The first syntax or type error, or a setting that has no field in these types.
    pub fn from_source(source: &Source) -> Result<Fault, Diagnostic> {
        let fault = internal::Fault::from_source(source)?;
        without_loss(&fault).map_err(|message| Diagnostic::new(Code::UnknownField, source.name(), message))
    }
}

released_struct! {
    /// An operator action: a manual intervention during the run.
    Action => internal::Action {
        name: Option<String>,
        takes: Distribution,
        lasts: Option<SimDuration>,
        via: Option<ChangeRoute>,
    }
    converted {
        deed: OperatorAction,
        target: Target,
        when: Schedule,
        until: Option<Trigger>,
    }
}

released_struct! {
    /// Selects the pods, nodes or traffic that a fault or operator action affects.
    Target => internal::Target {
        service: Option<String>,
        labels: Labels,
        version: Option<String>,
        pod: Option<u32>,
        workload: Option<String>,
        component: Option<String>,
        region: Option<String>,
        pool: Option<String>,
        count: Option<u32>,
        percent: Option<Ratio>,
        container: Option<String>,
    }
    adapted {
        zone: Option<u16> => (by_number, number),
        node: Option<u32> => (by_number, number),
    }
    added { ..Default::default() }
}

released_default!(Target);

fn by_number<N: Copy>(number: &Option<N>) -> Option<NameOrNumber<N>> {
    number.map(NameOrNumber::Number)
}

fn number<N: Copy + std::fmt::Display>(place: &Option<NameOrNumber<N>>) -> Option<N> {
    place.as_ref()?.number()
}

/// The fields that faults and operator actions share.
#[derive(Clone)]
pub struct InjectionSpec<'a> {
    /// The path in the scenario file, such as `faults[0]`.
    pub path: String,
    /// The field that holds the type: `what` for a fault, `do` for an action.
    pub field: &'static str,
    /// The name of the type in scenario files.
    pub kind: &'static str,
    /// The settings of the fault or action.
    pub what: &'a dyn Settings,
    /// The action and the operator's response time; `None` for a fault.
    pub people: Option<(&'a dyn Act, &'a Distribution)>,
    /// The name given in the file, if any.
    pub name: Option<&'a str>,
    /// The target selector.
    pub target: &'a Target,
    /// The source of the affected network traffic.
    pub from: &'a Target,
    /// The injection schedule.
    pub when: &'a Schedule,
    /// The duration of each injection.
    pub lasts: Option<SimDuration>,
    /// The condition that ends an injection early.
    pub until: Option<&'a Trigger>,
}

/// The empty `from` selector for operator actions, which do not select network traffic.
static ANYWHERE: LazyLock<Target> = LazyLock::new(Target::default);

impl Scenario {
    /// All faults, followed by all operator actions.
    pub fn injections(&self) -> impl Iterator<Item = InjectionSpec<'_>> {
        let faults = self.faults.iter().enumerate().map(|(index, fault)| InjectionSpec {
            path: format!("faults[{index}]"),
            field: "what",
            kind: fault.what.name(),
            what: &*fault.what,
            people: None,
            name: fault.name.as_deref(),
            target: &fault.target,
            from: &fault.from,
            when: &fault.when,
            lasts: fault.lasts,
            until: fault.until.as_ref(),
        });
        let actions = self.actions.iter().enumerate().map(|(index, action)| InjectionSpec {
            path: format!("actions[{index}]"),
            field: "do",
            kind: action.deed.name(),
            what: &*action.deed,
            people: Some((&*action.deed, &action.takes)),
            name: action.name.as_deref(),
            target: &action.target,
            from: &ANYWHERE,
            when: &action.when,
            lasts: action.lasts,
            until: action.until.as_ref(),
        });
        faults.chain(actions)
    }

    #[doc(hidden)]
    pub fn strikes(&self) -> impl Iterator<Item = InjectionSpec<'_>> {
        self.injections()
    }
}
