//! Reads access logs.

use std::ops::Range;

use crate::{RequestStats, Resolver};

/// The entries of all access logs.
#[derive(Debug, Default)]
pub struct Logs {}

impl Logs {
    /// The period that the logs cover, in seconds since 1970, without entries that have outlying dates.
    pub fn period(&self) -> Option<Range<f64>> {
        None
    }

    /// The requests that arrived in `window`, without health checks, scrapes, upgraded connections and duplicates.
    pub fn requests(&self, _window: &Range<f64>, _resolve: Resolver<'_>) -> Vec<RequestStats> {
        Vec::new()
    }

    /// Sentences on what was assumed or not used, each without its full stop.
    pub fn notes(&self, _resolve: Resolver<'_>) -> Vec<String> {
        Vec::new()
    }
}

impl Logs {
    pub(crate) fn start_file(&mut self, _file: &str, _options: &crate::ReadOptions) -> Result<(), String> {
        Ok(())
    }
    pub(crate) fn line(&mut self, _text: &str) -> bool {
        false
    }
    pub(crate) fn object(&mut self, _value: &serde_json::Value) -> bool {
        false
    }
    pub(crate) fn finish_file(&mut self) -> &'static str {
        ""
    }
}

pub(crate) fn is_line(_text: &str) -> bool {
    false
}
