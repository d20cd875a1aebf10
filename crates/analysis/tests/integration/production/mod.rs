//! Tests the mechanisms behind common production incidents against the rules of the real software that they model.

mod advice;
mod brokers;
mod causes;
mod connection_errors;
mod connections;
mod containers;
mod cpu;
mod datastores;
mod event_loops;
mod faults;
mod gitops;
mod preloaded_caches;
mod proxy_and_database_limits;
mod regional_clusters;
mod replica_routing;
mod stateful_sets;
