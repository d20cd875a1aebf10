//! The scenario that calibration starts from: its settings, its text, and which of its values may be replaced.
//!
//! This base scenario is imported from configuration, given with `--into`, or empty. A value may be replaced if its
//! line is marked `// guess` or `// measured:`.

mod endpoints;
mod guess_comment_scope;
mod service_matching;

use std::ops::Range;

use language::schema::{Scenario, Service};
use language::text::{Diagnostics, GUESS, Outline, Source, key};
use models::component::Component;

pub(crate) use self::endpoints::{BaseEndpoint, Role, Site};
use self::guess_comment_scope::SharedLines;
pub(crate) use self::service_matching::{Names, is_anonymous, words};

/// The start of the comment that gives the source of a measured value.
pub(crate) const MEASURED: &str = "// measured: ";
/// The prefix of the comment that calibration writes beside a proxy's measured service time. A later calibration
/// recognises proxies by this prefix.
pub(crate) const PROXY_TIME: &str = "proxy overhead";

pub(crate) struct Base<'a> {
    pub(crate) source: &'a Source,
    pub(crate) scenario: &'a Scenario,
    outline: Outline<'a>,
    pub(crate) shared_lines: SharedLines,
    /// The endpoints of the base scenario, indexed by service and then by endpoint, in the scenario's order.
    pub(crate) endpoints: Vec<Vec<BaseEndpoint<'a>>>,
}

impl<'a> Base<'a> {
    pub(crate) fn new(source: &'a Source, scenario: &'a Scenario) -> Result<Base<'a>, Diagnostics> {
        let outline = Outline::parse(source.text()).map_err(|problem| Diagnostics::locate(&[problem], source))?;
        let mut base = Base { source, scenario, outline, shared_lines: SharedLines::default(), endpoints: Vec::new() };
        base.shared_lines = SharedLines::new(&base);
        base.endpoints = endpoints::describe(&base);
        Ok(base)
    }

    /// The settings of a service in the base scenario, or `None` if the service appears only in the telemetry.
    pub(crate) fn service(&self, service: usize) -> Option<&'a Service> {
        self.scenario.services.get_index(service).map(|(_, settings)| settings)
    }

    pub(crate) fn endpoints_of(&self, service: usize) -> &[BaseEndpoint<'a>] {
        self.endpoints.get(service).map_or(&[], Vec::as_slice)
    }

    /// Whether a queue or a stream delivers to the service.
    pub(crate) fn is_consumer(&self, service: usize) -> bool {
        self.queues().any(|(_, to)| self.scenario.resolve(to).is_some_and(|(own, _)| own == service))
    }

    /// The name and the consumer's endpoint of each queue and stream.
    pub(crate) fn queues(&self) -> impl Iterator<Item = (&'a String, &'a String)> {
        self.scenario.components.iter().filter_map(|(name, component)| match component {
            Component::Queue(queue) => Some((name, &queue.to)),
            Component::Stream(stream) => Some((name, &stream.to)),
            _ => None,
        })
    }

    pub(crate) fn span(&self, path: &str) -> Option<Range<usize>> {
        self.outline.span(path)
    }

    pub(crate) fn text(&self, path: &str) -> Option<&'a str> {
        self.span(path).map(|span| &self.source.text()[span])
    }

    /// The rest of the line after `offset`.
    pub(crate) fn line_after(&self, offset: usize) -> &'a str {
        self.source.text()[offset..].lines().next().unwrap_or_default()
    }

    /// The line up to `offset`.
    pub(crate) fn line_before(&self, offset: usize) -> &'a str {
        self.source.text()[..offset].rsplit('\n').next().unwrap_or_default()
    }

    /// Returns the rest of the line after `span`, which may hold a `// guess` or `// measured:` comment. Empty if that
    /// comment belongs to another step on the line.
    pub(crate) fn marked_rest(&self, span: &Range<usize>) -> &'a str {
        if self.shared_lines.keeps(span, self.source.text()) { "" } else { self.line_after(span.end) }
    }

    /// Whether the value is marked `// guess`.
    pub(crate) fn is_guess(&self, path: &str) -> bool {
        self.span(path).is_some_and(|span| self.marked_rest(&span).trim_end().ends_with(GUESS))
    }

    /// Whether the value is marked as a guess or as an earlier measurement.
    pub(crate) fn is_open(&self, path: &str) -> bool {
        self.is_guess(path) || self.span(path).is_some_and(|span| self.marked_rest(&span).contains(MEASURED))
    }

    /// Whether a step is a `Branch` with guessed weights, such as the traffic split between a gateway's paths.
    pub(crate) fn is_guessed_branch(&self, path: &str) -> bool {
        let weight = format!("{path}[0].weight");
        self.span(&weight).is_some() && (self.is_open(path) || self.is_unknown(&weight))
    }

    /// Whether the setting at `path` is omitted, or is marked as guessed or measured. The mark counts only if the
    /// setting is on a line of its own, because it could otherwise refer to another value.
    pub(crate) fn is_unknown(&self, path: &str) -> bool {
        let is_alone = |span: Range<usize>| !self.line_before(span.start).contains(['(', ',']);
        self.span(path).is_none_or(|span| is_alone(span) && self.is_open(path))
    }
}

pub(crate) fn service_path(name: &str) -> String {
    format!("services.{}", key(name))
}

pub(crate) fn component_path(name: &str) -> String {
    format!("components.{}", key(name))
}

pub(crate) fn workload_path(name: &str) -> String {
    format!("workloads.{}", key(name))
}
