//! Mechanisms behind common production incidents, checked against their upstream rules.

mod advice;
mod brokers;
mod causes;
mod conformance;
mod connections;
mod containers;
mod cpu;
mod datastores;
mod event_loops;
mod faults;
mod gitops;
mod placement;
mod preloaded;
mod regional_clusters;
mod stateful;
mod wire;
