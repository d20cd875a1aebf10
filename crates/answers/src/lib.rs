//! Turns the results of runs and studies into the answers of their commands: verdicts, sentences and JSON. `reports`
//! lays them out.

pub mod advise;
pub mod availability;
pub mod compare;
pub mod incident_facts;
pub mod study;
pub mod summary;
