//! The Kubernetes HorizontalPodAutoscaler (HPA), `autoscaling/v2`.
//!
//! By default, every 15 s each metric proposes `ceil(replicas * usage / target)`, unless usage is within 10% of its
//! target. The highest proposal applies. A five-minute stabilisation window keeps a short dip from removing replicas,
//! and rate limits keep a spike from adding too many at once.
//!
//! Source: kubernetes/kubernetes `pkg/controller/podautoscaler`, whose table tests are replayed by the `hpa-*`
//! conformance tests. The controller's defaults are from `config/v1alpha1/defaults.go`, and the API server's from
//! `pkg/apis/autoscaling/v2`.
//!
//! The modules, from the lowest level to the highest: [`usage`] (the usage ratio), [`groups`] (which pods count),
//! [`calculator`] (one metric), [`history`] (stabilisation), [`behavior`], [`changes`] and [`rates`] (rate limits), and
//! [`controller`] (the reconcile loop).
//!
//! A utilisation metric needs the [`requests`] of every container that it covers. Not modelled: pod-level requests.

pub mod behavior;
pub mod calculator;
pub mod changes;
pub mod controller;
pub mod groups;
pub mod history;
pub mod measure;
mod metric;
pub mod rates;
pub mod requests;
pub(crate) mod settings;
pub mod usage;

pub(super) use metric::target;
pub use metric::{Metric, ResourceMetric};

pub use self::settings::Hpa;

/// The target CPU utilisation of an HPA that has no metrics configured, as a percentage of the CPU request.
pub const CPU_UTILIZATION: i32 = 80;

#[cfg(test)]
mod tests;
