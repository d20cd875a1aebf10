//! The scenario types of this crate that can grow. The types with the same names in the other modules are their
//! [released](crate::released) forms.

pub use crate::policy::kinds::CallPolicy;
pub use crate::policy::retry::Retry;
pub use crate::scale::hpa::settings::Hpa;
pub use crate::scale::kinds::Autoscaler;
pub use crate::scale::metric_source::{CountedMessages, MetricFallback, MetricSource};
pub use crate::scale::queue_length::QueueLength;
pub use crate::script::settings::ScriptedOrder;
pub use crate::traffic::kinds::Arrivals;
pub use crate::traffic::visit::{JourneyStep, OnError, StepKey, Visit};
