//! Runs and diagnoses scenarios whose results are known from theory, from upstream rules or by construction.

mod alerts;
mod call_graph;
mod check_validation;
mod checks;
mod components;
mod databases;
mod derived_metrics;
mod diagnosis;
mod hedges_and_breakers;
mod helpers;
mod large_systems;
mod model_ensembles;
mod model_servers;
mod outages;
mod probes;
mod production;
mod proxies;
mod random_scenarios;
mod recordings;
mod releases;
mod root_cause;
mod series;
mod triggers;

use gameday_test_support as support;
