//! Mechanisms behind common production incidents, checked against their upstream rules.

mod brokers;
mod conformance;
mod connections;
mod containers;
mod cpu;
mod datastores;
mod faults;
mod placement;
mod stateful;
mod wire;
