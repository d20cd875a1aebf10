//! The released forms of the steps of an endpoint.

use gameday_algorithms::released::{NewVariant, Released};
use gameday_algorithms::{delegate_to_internal, released_serde, released_struct};
use gameday_spec::schema as internal;
use models::balance::{Balancer, PassiveHealth};
use models::outcome::{ErrorClass, Outcome};
use models::policy::CallPolicy;
use sim_core::{Distribution, Ratio};

use super::Key;

/// Declares `Step`. The values in the first block are the same in the internal enum, and those in the second are
/// converted. In the third, the fields in square brackets are converted.
macro_rules! step {
    (
        { $($same:ident($same_type:ty),)+ }
        { $($converted:ident($converted_type:ty),)+ }
        { $($name:ident [$($list:ident: $list_type:ty)?] { $($field:ident: $type:ty),+ },)+ }
    ) => {
        /// One step of an endpoint. Each variant is the step of that name in the scenario reference.
        #[derive(Clone, Debug, PartialEq)]
        #[allow(missing_docs, reason = "the scenario reference describes the variants")]
        pub enum Step {
            RecordedWork,
            $($same($same_type),)+
            $($converted($converted_type),)+
            $($name { $($list: $list_type,)? $($field: $type),+ },)+
        }

        impl Released for Step {
            type Internal = internal::Step;

            fn to_internal(&self) -> internal::Step {
                match self {
                    Step::RecordedWork => internal::Step::RecordedWork,
                    $(Step::$same(value) => internal::Step::$same(Clone::clone(value)),)+
                    $(Step::$converted(value) => internal::Step::$converted(value.to_internal()),)+
                    $(Step::$name { $($list,)? $($field),+ } => {
                        internal::Step::$name { $($list: $list.to_internal(),)? $($field: Clone::clone($field)),+ }
                    })+
                }
            }

            fn from_internal(step: &internal::Step) -> Result<Step, NewVariant> {
                Ok(match step {
                    internal::Step::RecordedWork => Step::RecordedWork,
                    $(internal::Step::$same(value) => Step::$same(Clone::clone(value)),)+
                    $(internal::Step::$converted(value) => Step::$converted(Released::from_internal(value)?),)+
                    $(internal::Step::$name { $($list,)? $($field),+ } => {
                        Step::$name { $($list: Released::from_internal($list)?,)? $($field: Clone::clone($field)),+ }
                    })+
                    #[allow(unreachable_patterns, reason = "the internal enum can gain variants")]
                    new => return Err(NewVariant::new("Step", new)),
                })
            }
        }
    };
}

step! {
    {
        Work(Distribution),
        Sleep(Distribution),
        Answer(Outcome),
        Fail(u16),
    }
    {
        Call(Call),
        All(Vec<Call>),
        Any(Vec<Call>),
        Branch(Vec<Way>),
        ByLength(Vec<Short>),
        Use(Usage),
        Balance(Box<BalancedCalls>),
        Mirror(Call),
    }
    {
        Quorum [of: Vec<Call>] { need: u16 },
        Fallback [of: Vec<Call>] { or_default: bool },
        Vote [of: Vec<Call>] { enough: Option<u16>, weights: Vec<f64>, average: bool },
        Cascade [of: Vec<Call>] { caught: Ratio, false_alarms: Ratio },
        Predict [] { accuracy: Ratio, correlation: Ratio },
        ByDifficulty [ways: Vec<Way>] { mistakes: Ratio },
        FallbackOn [of: Vec<Call>] { or_default: bool, on: Vec<ErrorClass> },
    }
}

released_serde!(Step);

released_struct! {
    /// Load balancing with failover across different services.
    #[non_exhaustive]
    BalancedCalls => internal::BalancedCalls {
        weights: Vec<u32>,
        backups: u32,
        max_conns: Vec<u32>,
        balancer: Balancer,
        health: Option<PassiveHealth>,
        attempts: Option<u32>,
        retry_on: Vec<ErrorClass>,
        default_on: Vec<ErrorClass>,
    }
    converted {
        of: Vec<Call>,
    }
}

released_struct! {
    /// A call to another endpoint.
    Call => internal::Call {
        to: String,
        times: u16,
        key: Key,
    }
    converted {
        policies: Vec<CallPolicy>,
    }
}

released_struct! {
    /// An operation on a component.
    Usage => internal::Usage {
        of: String,
        to: Option<String>,
    }
    converted {
        steps: Vec<Step>,
    }
}

released_struct! {
    /// One weighted branch of a `Branch` or `ByDifficulty` step.
    Way => internal::Way {
        weight: f64,
    }
    converted {
        steps: Vec<Step>,
    }
}

released_struct! {
    /// One branch of a `ByLength` step.
    Short => internal::Short {
        under: Option<u32>,
    }
    converted {
        steps: Vec<Step>,
    }
}

impl Step {
    delegate_to_internal! {
        /// The path of the step's call at `index`, given the step's own `path`.
        pub fn path_of_call(&self, path: &str, index: usize) -> String;
    }

    /// Returns the calls that the step makes itself, without those of nested steps.
    pub fn calls(&self) -> &[Call] {
        match self {
            Step::Call(call) | Step::Mirror(call) => std::slice::from_ref(call),
            Step::All(calls) | Step::Any(calls) => calls,
            Step::Balance(balanced) => &balanced.of,
            Step::Quorum { of, .. }
            | Step::Fallback { of, .. }
            | Step::FallbackOn { of, .. }
            | Step::Vote { of, .. }
            | Step::Cascade { of, .. } => of,
            Step::Work(_) | Step::RecordedWork | Step::Sleep(_) | Step::Predict { .. } | Step::Answer(_) => &[],
            Step::Branch(_) | Step::ByDifficulty { .. } | Step::ByLength(_) | Step::Use(_) | Step::Fail(_) => &[],
        }
    }

    /// The nested step lists, one per branch, each with its path. `path` is the step's own path.
    pub fn inside(&self, path: &str) -> Vec<(String, &[Step])> {
        match self {
            Step::Branch(ways) => numbered(path, ways.iter().map(|branch| &branch.steps)),
            Step::ByDifficulty { ways, .. } => {
                numbered(&format!("{path}.ways"), ways.iter().map(|branch| &branch.steps))
            }
            Step::ByLength(ways) => numbered(path, ways.iter().map(|branch| &branch.steps)),
            Step::Use(Usage { steps, .. }) => vec![(format!("{path}.steps"), steps)],
            _ => Vec::new(),
        }
    }
}

fn numbered<'a>(path: &str, ways: impl Iterator<Item = &'a Vec<Step>>) -> Vec<(String, &'a [Step])> {
    ways.enumerate().map(|(number, steps)| (format!("{path}[{number}].steps"), &steps[..])).collect()
}

/// Calls `visit` with each step and its path, including nested steps. `path` is the path of the list.
pub fn walk<'a>(path: &str, steps: &'a [Step], visit: &mut dyn FnMut(&str, &'a Step)) {
    for (index, step) in steps.iter().enumerate() {
        let path = format!("{path}[{index}]");
        visit(&path, step);
        step.inside(&path).into_iter().for_each(|(path, steps)| walk(&path, steps, visit));
    }
}
