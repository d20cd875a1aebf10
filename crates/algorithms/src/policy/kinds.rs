//! The list of call policies that a scenario can name.

use super::retry::Retry;
use super::{
    AdaptiveConcurrency, AdaptiveTimeout, Bulkhead, Bundle, CircuitBreaker, ConnectTimeout, Deadline, Hedge, Policy,
    RateLimit, Settings, Timeout, per_caller,
};
use crate::script::ScriptedRetry;

crate::plugin::open_strategies! {
    /// A resilience policy on a call. Policies are listed outermost first.
    ///
    /// Limitations: a restarted replica keeps the policy state that it had before, such as an open circuit breaker. All
    /// clients of a workload share the state of its policies; only the `users` of a closed workload can be distinct
    /// clients.
    pub enum CallPolicy: Settings {
        /// Fails the call with `timeout` after a duration. The replica is not notified and keeps working.
        Timeout(Timeout),
        /// A timeout that adapts to a multiple of a recent latency percentile.
        AdaptiveTimeout(AdaptiveTimeout),
        /// A timeout that propagates downstream, so that replicas drop expired calls.
        Deadline(Deadline),
        /// Retries failed calls, with exponential backoff and jitter.
        Retry(Retry),
        /// Hedged requests: sends another attempt when a call is slow or fails, and uses the first success.
        Hedge(Hedge),
        /// Fails calls immediately while a service has too many failures, and periodically allows trial calls.
        CircuitBreaker(CircuitBreaker),
        /// Limits concurrent calls, and queues or rejects the rest.
        Bulkhead(Bulkhead),
        /// Limits concurrent calls, and adjusts the limit to the observed latency.
        AdaptiveConcurrency(AdaptiveConcurrency),
        /// Limits the rate of calls, and delays or rejects the rest.
        RateLimit(RateLimit),
        /// A named stack of policies, from `bundles` or `gameday list bundles`.
        Bundle(Bundle),
        /// Your own retry rule: a script that returns the delay before the next attempt, or `false`.
        RetryScript(ScriptedRetry),
        /// Replaces the `connect_timeout` of the caller's connections for this call.
        ConnectTimeout(ConnectTimeout),
    }
}

impl CallPolicy {
    /// Builds the policy for a call site, with one instance per caller if the settings require that.
    pub fn for_all_callers(&self) -> Box<dyn Policy> {
        let policy = self.build();
        if self.is_per_caller() { Box::new(per_caller::PerCaller::new(policy)) } else { policy }
    }
}
