//! The released call policies.

use sim_core::strategy::CandidateChange;
use sim_core::{Draw, SettingsError, SimDuration};

use crate::metric_spec::Reading;
use crate::outcome::{ErrorClass, Outcome};
use crate::policy::{self, Budget, CapAt, Jitter, Memory, Policy, Settings};
use crate::script::ScriptedRetry;
use crate::{delegate_to_internal, released_default, released_family, released_struct, spec};

released_family! {
    /// A resilience policy on a call. Policies are listed outermost first.
    CallPolicy: Settings => spec::CallPolicy {
        Timeout(policy::Timeout),
        AdaptiveTimeout(policy::AdaptiveTimeout),
        Deadline(policy::Deadline),
        Retry(Retry) as converted,
        Hedge(policy::Hedge),
        CircuitBreaker(policy::CircuitBreaker),
        Bulkhead(policy::Bulkhead),
        AdaptiveConcurrency(policy::AdaptiveConcurrency),
        RateLimit(policy::RateLimit),
        Bundle(policy::Bundle),
        RetryScript(ScriptedRetry),
    }
    custom Custom { ConnectTimeout }
}

impl CallPolicy {
    delegate_to_internal! {
        /// Builds the policy for a call site, with one instance per caller if the settings require that.
        pub fn for_all_callers(&self) -> Box<dyn Policy>;
    }
}

released_struct! {
    /// Retries failed calls, with exponential backoff and jitter.
    Retry => spec::Retry {
        attempts: u32,
        first: SimDuration,
        factor: f64,
        max: SimDuration,
        jitter: Jitter,
        cap: CapAt,
        memory: Memory,
        budget: Option<Budget>,
        on: Vec<Outcome>,
        retry_on: Vec<ErrorClass>,
        same_server: u32,
        elsewhere: bool,
        retry_after: bool,
    }
    added { ..Default::default() }
}

released_default!(Retry);

impl Retry {
    delegate_to_internal! {
        /// Returns the backoff before retry number `retry` (from 1). `last` holds the previous backoff for decorrelated
        /// jitter, and is zero before the first retry.
        pub fn wait(&self, retry: u32, last: &mut SimDuration, rng: &mut impl Draw) -> SimDuration;
    }
}

impl Settings for Retry {
    delegate_to_internal! {
        fn check(&self) -> Result<(), String>;
        fn validate(&self) -> Result<(), SettingsError>;
        fn attempts_max(&self) -> u32;
        fn is_per_caller(&self) -> bool;
        fn readings(&self) -> &'static [Reading];
        fn levers(&self) -> Vec<CandidateChange>;
        fn build(&self) -> Box<dyn Policy>;
    }
}
