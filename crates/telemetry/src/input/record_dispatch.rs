//! Passes the records of one file to the readers, and counts them.

use gameday_files::csv::Header;
use serde_json::Value;

use crate::error::ReadError;
use crate::logs::{self, Logs};
use crate::metrics::{self, Metrics};
use crate::window::Window;
use crate::{FileReport, ReadOptions, Telemetry};

pub(super) struct Records<'a> {
    pub(super) telemetry: &'a mut Telemetry,
    options: &'a ReadOptions,
    pub(super) report: FileReport,
    /// A fatal error, after which no more of the file is read.
    pub(super) error: Option<ReadError>,
    /// A message about unsupported content. It is reported as an error if the file has no records.
    pub(super) unsupported: Option<String>,
    /// Whether the file contains a valid Prometheus API reply, even one without series.
    pub(super) has_reply: bool,
    /// The line on which the current record starts.
    pub(super) line: u64,
    /// Whether a comment states that IIS wrote the file.
    is_iis: bool,
    has_started_logs: bool,
    has_started_metrics: bool,
}

impl<'a> Records<'a> {
    pub(super) fn new(telemetry: &'a mut Telemetry, file: &str, options: &'a ReadOptions) -> Self {
        for window in windows(telemetry) {
            *window = Window::new(options.window.as_ref());
        }
        Records {
            telemetry,
            options,
            report: FileReport { file: file.to_owned(), ..FileReport::default() },
            error: None,
            unsupported: None,
            has_reply: false,
            line: 1,
            is_iis: false,
            has_started_logs: false,
            has_started_metrics: false,
        }
    }

    fn logs(&mut self) -> &mut Logs {
        if !std::mem::replace(&mut self.has_started_logs, true) {
            self.error = self
                .telemetry
                .logs
                .start_file(file_name(&self.report.file), self.options)
                .err()
                .map(ReadError::Options);
        }
        self.telemetry.logs.set_line(self.line);
        &mut self.telemetry.logs
    }

    fn metrics(&mut self) -> &mut Metrics {
        if !std::mem::replace(&mut self.has_started_metrics, true) {
            self.telemetry.metrics.start_file(file_name(&self.report.file));
        }
        &mut self.telemetry.metrics
    }

    /// Counts one record of the kind `what` if it was recognised (`is_known`). Returns `is_known`.
    fn count(&mut self, is_known: bool, what: &'static str) -> bool {
        if is_known {
            self.report.count += 1;
            self.report.what = what;
        }
        is_known
    }

    pub(super) fn broken(&mut self, line: u64) {
        self.report.broken += 1;
        if self.report.broken == 1 {
            self.report.first_broken = line;
        }
    }

    /// Reads a whole CSV export that has this `header`.
    pub(super) fn export(&mut self, text: &str, header: &Header) {
        let mut rows = Vec::new();
        self.metrics().export(text, header, &mut |line, is_valid| rows.push((line, is_valid)));
        for (line, is_valid) in rows {
            if !self.count(is_valid, "samples") {
                self.broken(line);
            }
        }
    }

    /// Reads a line of text, and returns whether it was recognised.
    pub(super) fn line(&mut self, text: &str) -> bool {
        self.is_iis |= text.starts_with("#Software: Microsoft");
        if let Some(fields) = text.strip_prefix("#Fields:").filter(|_| self.options.log_format.is_none())
            && !(self.is_iis && self.logs().set_fields(fields))
        {
            let message = "a W3C log must be from IIS, with the fields date, time, cs-uri-stem and sc-status";
            self.unsupported = Some(message.to_owned());
        }
        if text.starts_with('#') {
            self.metrics().line(text);
            return true;
        }
        // Try the parser that accepted the previous line first, so that most lines are parsed only once.
        match self.report.what {
            "requests" => self.entry(text) || (metrics::is_line(text) && self.sample(text)),
            "samples" => self.sample(text) || (logs::is_line(text) && self.entry(text)),
            _ if self.options.log_format.is_some() => self.entry(text) || (metrics::is_line(text) && self.sample(text)),
            _ => (metrics::is_line(text) && self.sample(text)) || self.entry(text),
        }
    }

    fn entry(&mut self, text: &str) -> bool {
        let is_known = self.logs().line(text);
        self.count(is_known, "requests")
    }

    fn sample(&mut self, text: &str) -> bool {
        let is_known = self.metrics().line(text);
        self.count(is_known, "samples")
    }

    pub(super) fn log_object(&mut self, value: &Value) -> bool {
        let is_known = self.logs().object(value);
        self.count(is_known, "requests")
    }

    pub(super) fn series(&mut self, element: &Value) -> bool {
        let is_known = self.metrics().series(element);
        self.count(is_known, "series")
    }

    pub(super) fn reply(&mut self, envelope: &Value) {
        match self.metrics().reply(envelope) {
            Ok(()) => (self.has_reply, self.report.what) = (true, "series"),
            Err(error) => self.error = Some(ReadError::Reply { file: self.report.file.clone(), error }),
        }
    }

    /// Counts the spans of a document.
    pub(super) fn spans(&mut self, count: u64, format: &'static str) {
        if count == 0 {
            self.unsupported.get_or_insert_with(|| format!("the file is {format}, but has no spans"));
        } else {
            self.report.count += count;
            (self.report.what, self.report.format) = ("spans", format);
        }
    }

    /// Tells the log and metric readers that the file has ended, and records the detected format in the report.
    pub(super) fn finish(&mut self) {
        let log = self.has_started_logs.then(|| self.telemetry.logs.finish_file());
        let metrics = self.has_started_metrics.then(|| self.telemetry.metrics.finish_file());
        let format = match self.report.what {
            "spans" => None,
            "requests" => log,
            _ => metrics,
        };
        self.report.format = format.unwrap_or(self.report.format);
        self.report.period = windows(self.telemetry).iter().find_map(|window| window.covered());
        self.report.outside_window = windows(self.telemetry).iter().find_map(|window| window.missed());
    }
}

fn windows(telemetry: &mut Telemetry) -> [&mut Window; 3] {
    [&mut telemetry.traces.window, &mut telemetry.logs.window, &mut telemetry.metrics.window]
}

/// Strips the folders from a path, so that a generated scenario cites the file by the same name on any machine.
fn file_name(path: &str) -> &str {
    path.rsplit(['/', '\\']).next().unwrap_or(path)
}
