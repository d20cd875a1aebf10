//! Tests the mechanisms behind common production incidents against the rules of the real software that they model.

mod advice;
mod brokers;
mod causes;
mod connections;
mod containers;
mod cpu;
mod datastores;
mod event_loops;
mod faults;
mod gitops;
mod placement;
mod preloaded_caches;
mod product_limits;
mod regional_clusters;
mod stateful;
mod transport;
