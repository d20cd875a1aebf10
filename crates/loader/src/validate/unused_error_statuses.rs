//! Warns about configured error statuses that no policy or health check uses.

use models::outcome::ErrorClass;
use models::policy::CallPolicy;

use crate::layout::each_call;
use crate::schema::{Scenario, Step, walk};
use crate::text::{Code, Problem, key};

/// Returns a warning for each service that sets `statuses`, if no policy or health check depends on a status. The
/// scenario must be valid.
pub fn unused_statuses(scenario: &Scenario) -> Vec<Problem> {
    let mut is_used = scenario.services.values().any(|service| {
        service.outliers.is_some() || service.health.as_ref().is_some_and(|health| !health.statuses.is_empty())
    });
    let has_status = |class: &ErrorClass| {
        matches!(class, ErrorClass::GatewayError | ErrorClass::ServerError | ErrorClass::Status(_))
    };
    each_call(scenario, &mut |_, _, policies| {
        is_used |= policies.iter().any(|policy| match policy {
            CallPolicy::Retry(retry) => retry.retry_on.iter().any(has_status),
            CallPolicy::CircuitBreaker(breaker) => breaker.counts.iter().any(has_status),
            _ => false,
        });
    });
    for steps in scenario.services.values().flat_map(|service| service.endpoints.values()) {
        walk("", steps, &mut |_, step| match step {
            Step::FallbackOn { on, .. } => is_used |= on.iter().any(has_status),
            Step::Balance(calls) => {
                is_used |= calls.retry_on.iter().chain(&calls.default_on).any(has_status);
                is_used |= calls.health.as_ref().is_some_and(|health| !health.statuses.is_empty());
            }
            _ => {}
        });
    }
    let unused = scenario.services.iter().filter(|(_, service)| !is_used && !service.statuses.is_default());
    let warn = |name: &str| {
        let message = "`statuses` has no effect, because no policy or health check selects on a status";
        Problem::new(Code::Unmeasured, format!("services.{}.statuses", key(name)), message)
            .help("use a status in `retry_on` of a Retry, or in `counts` of a CircuitBreaker")
    };
    unused.map(|(name, _)| warn(name)).collect()
}
