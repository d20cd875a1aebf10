//! The traits of the strategies that a program can [register](crate::Registry).
//!
//! Most kinds have two traits. `Settings` is what a scenario states, and builds the strategy itself.

/// Load balancers.
pub mod balance {
    pub use models::balance::{
        BackendId, Backends, Balance, BuildContext, Choice, Follows, PassiveHealth, Picked, Settings, Settled, WhenFull,
    };
}

/// Autoscalers.
pub mod scale {
    pub use models::scale::constraint::Constraint;
    pub use models::scale::hpa::controller::Conditions;
    pub use models::scale::{
        Bounds, ContainerReading, Decision, Forecast, History, Limits, Need, PodReading, Reading, Reason, Scale,
        ScaleContext as ScaleSurroundings, Settings, Signal,
    };
}

/// Call policies, such as retries.
pub mod policy {
    pub use models::metric_spec::{Kind, Reading};
    pub use models::policy::{
        Admit, CallContext, CallState, Effect, FastPathHint, Policy, Report, Settings, Settle, To, Wake,
    };
}

/// Rollout strategies.
pub mod rollout {
    pub use models::rollout::analysis::{Demand, Measurement};
    pub use models::rollout::{Observed, Phase, Plan, Reason, RollOut, SetView, Settings, Traffic, View};
}

/// Stateful components.
pub mod component {
    /// The eviction policies of caches.
    pub mod cache {
        pub use models::component::cache::{Entries, EntryId, Evict, EvictionSettings, IncomingEntry, List};
    }
}

/// The scheduler's scoring of nodes.
pub mod schedule {
    pub use models::pod::Resources;
    pub use models::schedule::{ClassId, ClassSpec, Cluster, Placed, Score};
}

/// The schedules of faults that choose their own times, victims and strength.
pub mod nemesis {
    pub use models::nemesis::{Context, Fault, Nemesis, Settings, Victim};
}

/// The order in which a replica serves waiting requests.
pub mod queue_order {
    pub use models::queue_order::{Queue, QueueOrder, Request, Settings};
}

/// How a call ends.
pub mod outcome {
    pub use models::outcome::{ErrorDetail, Outcome};
}

/// Regions, zones and nodes.
pub mod place {
    pub use models::place::{NodeId, Place, RegionId, ZoneId};
}

/// What the settings of every registered strategy implement.
pub mod plugin {
    pub use models::plugin::CustomSettings;
}
