//! Small scenarios whose results are known from theory or by construction.

mod call_graph;
mod checks;
mod components;
mod databases;
mod derived_metrics;
mod ensembles;
mod expectations;
mod model_servers;
mod outages;
mod probes;
mod proxies;
mod recordings;
mod releases;
mod requests;
mod root_cause;
mod scorecard;
mod studies;
mod support;
mod triggers;
