//! Runs and diagnoses scenarios whose results are known from theory, from upstream rules or by construction.

mod alerts;
mod attribution;
mod availability;
mod batched_calls;
mod call_graph;
mod check_validation;
mod checks;
mod client_behaviour;
mod components;
mod databases;
mod derived_metrics;
mod diagnosis;
mod failovers;
mod haproxy_behaviour;
mod hedges_and_breakers;
mod helpers;
mod hosted_components;
mod incident_triggers;
mod journeys;
mod large_systems;
mod model_ensembles;
mod model_servers;
mod nemeses;
mod probes;
mod production;
mod prometheus_series;
mod queue_orders;
mod random_scenarios;
mod recordings;
mod recovery;
mod region_and_startup_outages;
mod releases;
mod root_cause;
mod scripted_choices;

use gameday_test_support as support;
