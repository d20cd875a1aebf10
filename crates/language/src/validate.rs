//! Semantic validation of a parsed scenario: references resolve, values are in range, and calls form no cycle.
//!
//! [`validate`] returns errors as a list of [`Problem`]s, each with the path of the invalid value. [`caveats`] returns
//! the warnings for a valid scenario.

use gameday_algorithms::released::Released;
use gameday_spec::validate as internal;
pub use gameday_spec::validate::{KnownGap, NestedUse, RECORDED_INJECTIONS_MAX};

use crate::inputs::Inputs;
use crate::internal_parts;
use crate::schema::Scenario;
use crate::text::Problem;

/// Declares functions that convert a scenario, with or without its inputs, and call their internal namesakes.
macro_rules! delegate {
    ($($(#[$attribute:meta])* $name:ident(scenario) -> $result:ty;)+) => {
        $($(#[$attribute])* pub fn $name(scenario: &Scenario) -> $result {
            internal::$name(&scenario.to_internal())
        })+
    };
    ($($(#[$attribute:meta])* $name:ident(scenario, inputs) -> $result:ty;)+) => {
        $($(#[$attribute])* pub fn $name(scenario: &Scenario, inputs: &Inputs) -> $result {
            let (scenario, inputs) = internal_parts(scenario, inputs);
            internal::$name(&scenario, &inputs)
        })+
    };
}

delegate! {
    /// Returns all errors in `scenario`. `inputs` holds the data files that it refers to.
    validate(scenario, inputs) -> Vec<Problem>;
    /// Whether each of the `faults` of `scenario` is valid. Nothing else is checked.
    valid_faults(scenario, inputs) -> Vec<bool>;
    /// Returns the warnings for a valid scenario. `gameday check` shows them, and so does every command that runs it.
    caveats(scenario, inputs) -> Vec<Problem>;
    /// Returns a warning for each service whose load exceeds its capacity. The scenario must be valid.
    overloads(scenario, inputs) -> Vec<Problem>;
    /// The faults that cannot act as they would in the real system, each with its index and the reason.
    fault_gaps(scenario, inputs) -> Vec<(usize, Problem)>;
}

delegate! {
    /// Returns a warning for each proxy that is assumed to hold requests while its service has zero replicas, although the
    /// scenario does not say so.
    assumed_holds(scenario) -> Vec<Problem>;
    /// Returns a warning for each service whose outlier detection can eject no replica. Envoy's and Istio's default limit of
    /// 10% has this effect below ten replicas.
    blocked_ejections(scenario) -> Vec<Problem>;
    /// Returns the calibration verdict, and a warning about limits that calibration could not determine. Empty if the
    /// scenario was not calibrated.
    calibration_caveats(scenario) -> Vec<Problem>;
    /// Returns warnings about connection settings. They cover idle timeouts that allow the keep-alive race, races that the
    /// run cannot show because it has no network latency, and balancer settings that a caller bypasses. The scenario must
    /// be valid.
    connection_hazards(scenario) -> Vec<Problem>;
    /// Returns a warning for each cycle of startup dependencies, and for each pool or lock that nested use can deadlock.
    /// The scenario must be valid.
    deadlocks(scenario) -> Vec<Problem>;
    /// Returns a warning for each StatefulSet whose releases update only some of its pods, because a successful release
    /// then says little about the new version. The scenario must be valid.
    held_releases(scenario) -> Vec<Problem>;
    /// Returns a warning for each service whose groups have different weights, which its balancer ignores.
    ignored_weights(scenario) -> Vec<Problem>;
    /// Returns a warning for each fault that can have no effect, or whose effect is only partly modelled. The scenario must
    /// be valid.
    ineffective_faults(scenario) -> Vec<Problem>;
    /// Returns a warning for each budget that allows no eviction even if the service has all its replicas ready. The
    /// scenario must be valid.
    strict_budgets(scenario) -> Vec<Problem>;
    /// Returns a warning for each scheduled release that its GitOps controller has no time to apply.
    unapplied_releases(scenario) -> Vec<Problem>;
    /// Returns a warning for each sidecar that is named like a database proxy but has no `egress`, so that no call would
    /// fail while it is down.
    undeclared_egress(scenario) -> Vec<Problem>;
    /// Returns a warning for each check on a shard's `size.max` metric, if the simulated shard does not grow as a real one
    /// would.
    unreliable_sizes(scenario) -> Vec<Problem>;
    /// Returns a warning for each service that sets `statuses`, if no policy or health check depends on a status. The
    /// scenario must be valid.
    unused_statuses(scenario) -> Vec<Problem>;
    /// Returns a warning if the scenario disagrees with its recording, or was not compared with it.
    failed_calibration(scenario) -> Option<Problem>;
    /// Returns a warning if the scenario's `not_modelled` field lists real settings that the simulation omits.
    not_modelled(scenario) -> Option<Problem>;
    /// Returns the highest ratio of simulated to recorded peak rate. It compares each workload and the total, for both
    /// sustained and instantaneous peaks. `None` if no rate was recorded.
    load_factor(scenario) -> Option<f64>;
}

/// The gaps of a valid scenario.
pub fn gaps(scenario: &Scenario, inputs: &Inputs) -> Vec<KnownGap> {
    internal::gaps(&internal_parts(scenario, inputs).0)
}

/// Returns the nesting depth and deadlock-free size of the pool or lock `component`, or `None` if no request acquires
/// it while already holding it.
pub fn nested_use(scenario: &Scenario, component: &str) -> Option<NestedUse> {
    internal::nested_use(&scenario.to_internal(), component)
}

/// Returns a warning for each reason why alerts cannot be evaluated, and for each unsupported Alertmanager setting.
/// The scenario must be valid.
pub fn unmeasured(inputs: &Inputs) -> Vec<Problem> {
    internal::unmeasured(&inputs.to_internal())
}

#[doc(hidden)]
pub fn ignored_min_ready(_: &Scenario) -> Vec<Problem> {
    Vec::new()
}
