//! The settings of each scripted strategy. docs/reference/scripts.md lists the variables of their scripts.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::{SettingsError, SimDuration};

use super::{Parameter, Role, Script, Slot};
use crate::balance::{self, Balance, Balancer, BuildContext};
use crate::kubernetes::scale::{self, Bounds, Limits, Need, Scale, ScaleContext, Signal};
use crate::metric_spec::{Kind, Reading};
use crate::policy::{self, Policy};
use crate::queue_order::{self, QueueOrder};
use crate::support::validation::refuse;

/// The upper limit on `attempts`, the same as for `Retry`.
const ATTEMPTS_MAX: u32 = 1_000;

/// Declares the settings struct of a scripted strategy, with the given fields plus `code`, `file` and `params`.
#[macro_export]
macro_rules! scripted {
    ($(#[$about:meta])* pub struct $name:ident { $($fields:tt)* }) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            /// The script, in Rhai. Set either this or `file`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            code: Option<String>,
            /// The file with the script, such as "rule.rhai", relative to the scenario.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            file: Option<String>,
            /// Named constants that the script can read. Durations are converted to seconds, percentages to fractions,
            /// and rates to numbers per second. Default: none.
            #[serde(default)]
            params: BTreeMap<String, Parameter>,
            $($fields)*
            #[serde(skip)]
            slot: Slot,
        }

        impl $name {
            fn script_for(&self, role: Role) -> Script<'_> {
                let mut script = Script::new(role, &self.params, &self.slot);
                script.code = self.code.as_deref();
                script.file = self.file.as_deref();
                script
            }
        }
    };
}

scripted! {
    /// An autoscaler whose script returns the number of replicas.
    pub struct ScriptedAutoscaler {
        /// The minimum replica count. Default: 1.
        #[serde(default = "one")]
        pub min: u32,
        /// The maximum replica count.
        pub max: u32,
        /// The time between evaluations. Default: 15s.
        #[serde(default = "period_default")]
        pub period: SimDuration,
        /// Metrics of other services, queues or workloads that the script can read. Each key is the name of a script
        /// variable. Default: none.
        #[serde(default)]
        signals: BTreeMap<String, Signal>,
    }
}

fn one() -> u32 {
    1
}

fn period_default() -> SimDuration {
    SimDuration::from_secs(15)
}

impl ScriptedAutoscaler {
    /// Returns the autoscaler's script.
    pub fn script(&self) -> Script<'_> {
        Script { signals: self.signals.keys().map(String::as_str).collect(), ..self.script_for(Role::Autoscaler) }
    }

    /// Returns the script variables that the simulation must measure, as (variable name, signal). They are in the order
    /// of [`Reading::signals`](scale::Reading::signals).
    pub fn measured(&self) -> Vec<(&str, Signal)> {
        let own = [("rate", Signal::Rate(String::new())), ("in_flight", Signal::Waiting(String::new()))];
        let named = self.signals.iter().map(|(name, signal)| (name.as_str(), signal.clone()));
        own.into_iter().filter(|(name, _)| self.script().uses(name)).chain(named).collect()
    }

    /// Whether the script needs metrics of the pods.
    pub fn reads_pods(&self) -> bool {
        ["cpu", "memory"].iter().any(|name| self.script().uses(name))
    }
}

impl scale::Settings for ScriptedAutoscaler {
    fn validate(&self) -> Result<(), SettingsError> {
        Bounds { min: self.min, max: self.max }.validate()?;
        refuse!(self.period == SimDuration::ZERO, "period", "must be greater than 0s");
        self.signals.values().try_for_each(Signal::validate).map_err(|error| error.under("signals"))?;
        self.script().validate()
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: self.min, max: self.max, period: ("period", self.period) })
    }

    fn wakes(&self) -> bool {
        self.min > 0 || !self.reads_pods()
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        let of_pods = [("cpu", Need::RequestedCpu), ("memory", Need::Memory)];
        let of_pods = of_pods.into_iter().filter(|(name, _)| self.script().uses(name));
        let signal = |(name, signal): (&str, Signal)| {
            let path = if self.signals.contains_key(name) { format!("signals.{name}") } else { String::new() };
            (path, Need::Signal(signal))
        };
        of_pods.map(|(_, need)| (String::new(), need)).chain(self.measured().into_iter().map(signal)).collect()
    }

    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        self.script().program().autoscaler(self)
    }
}

scripted! {
    /// A load balancer whose script returns the replica for each call.
    pub struct ScriptedBalancer {}
}

impl balance::Settings for ScriptedBalancer {
    fn validate(&self) -> Result<(), SettingsError> {
        self.script_for(Role::Balancer).validate()
    }

    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        self.script_for(Role::Balancer).program().balancer()
    }
}

impl Balancer {
    /// Returns the scripts used by this balancer and by any balancers nested in it.
    pub fn scripts(&self) -> Vec<Script<'_>> {
        match self {
            Balancer::Script(own) => vec![own.script_for(Role::Balancer)],
            Balancer::Priorities(outer) => outer.inner.scripts(),
            Balancer::Geographic(outer) => outer.inner.scripts(),
            Balancer::GeoDns(outer) => outer.inner.scripts(),
            Balancer::Anycast(outer) => outer.inner.scripts(),
            Balancer::Tiers(tiers) => tiers.0.iter().flat_map(|tier| tier.balancer.scripts()).collect(),
            _ => Vec::new(),
        }
    }
}

scripted! {
    /// A retry policy whose script returns the delay before the next attempt of a failed call, or `false`.
    pub struct ScriptedRetry {
        /// The maximum number of attempts, including the first, whatever the script returns. Default: 10.
        #[serde(default = "attempts_default")]
        pub attempts: u32,
        /// Whether a retry avoids replicas that the call has already tried. Default: false.
        #[serde(default)]
        pub elsewhere: bool,
    }
}

fn attempts_default() -> u32 {
    10
}

impl ScriptedRetry {
    /// Returns the retry policy's script.
    pub fn script(&self) -> Script<'_> {
        self.script_for(Role::Retry)
    }
}

impl policy::Settings for ScriptedRetry {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(!(1..=ATTEMPTS_MAX).contains(&self.attempts), "attempts", "must be from 1 to {ATTEMPTS_MAX}");
        self.script().validate()
    }

    fn attempts_max(&self) -> u32 {
        self.attempts
    }

    fn is_per_caller(&self) -> bool {
        true
    }

    fn readings(&self) -> &'static [Reading] {
        &[Reading { name: "retries", kind: Kind::Count("calls"), better: Better::Lower }]
    }

    fn build(&self) -> Box<dyn Policy> {
        self.script().program().retry(self)
    }
}

scripted! {
    /// A check whose script returns whether the new version is healthy.
    pub struct ScriptedVerdict {}
}

impl ScriptedVerdict {
    /// Returns the check's script.
    pub fn script(&self) -> Script<'_> {
        self.script_for(Role::Verdict)
    }
}

scripted! {
    /// A queue order whose script returns the position of the request that is served next.
    pub struct ScriptedOrder {}
}

impl ScriptedOrder {
    /// Returns the order's script.
    pub fn script(&self) -> Script<'_> {
        self.script_for(Role::QueueOrder)
    }
}

impl queue_order::Settings for ScriptedOrder {
    fn validate(&self) -> Result<(), SettingsError> {
        self.script().validate()
    }

    fn build(&self) -> Box<dyn QueueOrder> {
        self.script().program().queue_order().expect("the interpreter builds queue orders")
    }
}
