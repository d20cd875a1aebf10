//! Reads Prometheus series.

use std::ops::Range;

use crate::{RequestStats, Resolver, ServiceName};

/// The series of all files.
#[derive(Debug, Default)]
pub struct Metrics {}

/// The CPU usage of a service.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct CpuUsage {
    /// The service.
    pub service: ServiceName,
    /// The mean number of busy cores, over all its replicas and without their sidecars.
    pub cores: f64,
    /// The mean number of pods or containers that reported; `None` if the series were aggregated.
    pub replicas: Option<f64>,
    /// The metric and its file.
    pub source: String,
}

impl Metrics {
    /// The period that the series cover, in seconds since 1970; `None` if there is only one sample of each.
    pub fn period(&self) -> Option<Range<f64>> {
        None
    }

    /// The requests in `window`, or in all samples without one. Each service has one metric family for its rate and one
    /// for its latency. Health checks and scrapes are left out.
    pub fn requests(&self, _window: Option<&Range<f64>>, _resolve: Resolver<'_>) -> Vec<RequestStats> {
        Vec::new()
    }

    /// The CPU usage of each service in `window`, or in all samples without one.
    pub fn cpu(&self, _window: Option<&Range<f64>>, _resolve: Resolver<'_>) -> Vec<CpuUsage> {
        Vec::new()
    }

    /// Sentences on what was assumed or not used, each without its full stop.
    pub fn notes(&self, _resolve: Resolver<'_>) -> Vec<String> {
        Vec::new()
    }
}

impl Metrics {
    pub(crate) fn start_file(&mut self, _file: &str) {}
    pub(crate) fn line(&mut self, _text: &str) -> bool {
        false
    }
    pub(crate) fn series(&mut self, _element: &serde_json::Value) -> bool {
        false
    }
    pub(crate) fn reply(&mut self, _envelope: &serde_json::Value) -> Result<(), String> {
        Ok(())
    }
    pub(crate) fn finish_file(&mut self) -> &'static str {
        ""
    }
}

pub(crate) fn is_line(_text: &str) -> bool {
    false
}

pub(crate) fn is_csv_header(_text: &str) -> bool {
    false
}
