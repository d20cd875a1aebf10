//! Mechanisms behind common production incidents, checked against their upstream rules.

mod advice;
mod brokers;
mod causes;
mod conformance;
mod connections;
mod containers;
mod cpu;
mod datastores;
mod faults;
mod imported;
mod placement;
mod stateful;
mod wire;
