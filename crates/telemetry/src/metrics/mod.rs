//! Reads Prometheus series from API replies, the exposition formats and Grafana's CSV exports.
//!
//! Each series is classified as it is read, and only those about requests or CPU time are kept. A query then splits the
//! families by service, removes duplicates, and chooses one family for the rate and one for the latency.
//! `docs/reference/import/metrics.md` lists the families and labels.
//!
//! Not read: gauges other than a machine's cores, exemplars, the protobuf exposition format and OTLP metrics.

mod classify;
mod cpu;
mod csv;
mod exposition;
mod family_selection;
mod group_by_service;
mod import_notices;
mod interval_amounts;
mod known_families;
mod labels;
mod latency;
mod latency_distribution;
mod prometheus_api;
mod row_times;
mod service_names;
mod stats;
mod store;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use classify::Unused;
pub(crate) use csv::export_header;
pub(crate) use exposition::is_line;
use family_selection::Choice;
use gameday_files::csv::Header;
use interval_amounts::Series;
use known_families::{Origin, Role};
use store::{Name, Store};

use crate::window::Window;
use crate::{RequestStats, Resolver, ServiceName};

/// The series of all files.
#[derive(Debug, Default)]
pub struct Metrics {
    store: Store,
    file: File,
    pub(crate) window: Window,
    /// The number of files that were finished.
    file_count: usize,
    /// The files in which a query for errors returned no series. Each maps to the service name that its file name
    /// suggests.
    without_errors: BTreeMap<String, String>,
    warnings: BTreeSet<String>,
}

/// The file that is being read.
#[derive(Debug, Default)]
struct File {
    name: String,
    /// The file's name without directories and extensions.
    stem: String,
    /// The series read from this file. Their timestamps are not yet converted to seconds.
    store: Store,
    /// The families that a `# TYPE` line declares as gauges.
    gauges: BTreeSet<String>,
    table: Option<csv::Table>,
    is_reply: bool,
    /// Whether the current reply has a series.
    has_series: bool,
    is_open_metrics: bool,
}

/// The CPU usage of a service.
#[derive(Clone, Debug, PartialEq)]
pub struct CpuUsage {
    /// The service.
    pub service: ServiceName,
    /// The mean number of busy cores, over all its replicas and without their sidecars.
    pub cores: f64,
    /// The mean number of pods or containers that reported; `None` if the series were aggregated.
    pub replicas: Option<f64>,
    /// Whether each series measures one process, so that other processes of a replica can be missing.
    pub is_of_processes: bool,
    /// The metric and its file.
    pub source: String,
}

impl Metrics {
    /// Whether series with this metric name could be used, given suitable labels.
    pub fn may_use(name: &str) -> bool {
        classify::may_use(name)
    }

    /// The period that the series cover, in seconds since 1970; `None` if there is only one sample of each.
    pub fn period(&self) -> Option<Range<f64>> {
        let families = self.store.families.values().filter(|family| family.kind.role != Role::Cores);
        let members = families.flat_map(|family| family.members.values());
        let ranges = members.filter_map(|parts| parts.main()?.range()).filter(|range| range.end > range.start);
        ranges.reduce(|a, b| a.start.min(b.start)..a.end.max(b.end))
    }

    /// Returns the request statistics in `window`, or over all samples if `window` is `None`. Each service has one
    /// metric family for its rate and one for its latency. Health checks and scrapes are left out, as are routes
    /// without requests.
    ///
    /// A family with a single sample of each series gives the same result in every window.
    pub fn requests(&self, window: Option<&Range<f64>>, resolve: Resolver<'_>) -> Vec<RequestStats> {
        let choices = family_selection::choices(&self.store, resolve, &mut BTreeSet::new());
        let of_service = |choice| stats::of_service(choice, window, self.has_no_errors(choice, &choices, resolve));
        choices.iter().flat_map(of_service).collect()
    }

    /// The CPU usage of each service in `window`, or over all samples if `window` is `None`.
    ///
    /// If no CPU series has a service label and only one service has requests, the usage is attributed to that service.
    /// Otherwise, series without a service label are reported under an empty name.
    pub fn cpu(&self, window: Option<&Range<f64>>, resolve: Resolver<'_>) -> Vec<CpuUsage> {
        let mut chosen = cpu::choices(&self.store, Role::Cpu, resolve, &mut BTreeSet::new());
        let unnamed = ServiceName::Unknown(String::new());
        if chosen.len() == 1
            && chosen.contains_key(&unnamed)
            && let [Choice { service: Some(only), .. }] =
                &family_selection::choices(&self.store, resolve, &mut BTreeSet::new())[..]
        {
            chosen = chosen.into_values().map(|group| (only.clone(), group)).collect();
        }
        chosen.into_iter().filter_map(|(service, group)| cpu::usage(service, &group, window)).collect()
    }

    /// The seconds between two samples of the CPU usage. If services differ, this is the longest.
    pub fn cpu_interval(&self, resolve: Resolver<'_>) -> f64 {
        let chosen = cpu::choices(&self.store, Role::Cpu, resolve, &mut BTreeSet::new());
        chosen.values().map(|group| group.timeline.step).fold(0.0, f64::max)
    }

    /// The number of cores of the machine, if the metrics describe exactly one.
    pub fn machine_cores(&self) -> Option<u32> {
        let families = self.store.with_roles(&[Role::Cores]);
        let [machine] = Vec::from_iter(families.iter().flat_map(|family| family.members.values()))[..] else {
            return None;
        };
        machine.main()?.points.last().map(|(_, cores)| *cores as u32).filter(|cores| *cores > 0)
    }

    /// Returns notes for the user on what was assumed and which metrics were ignored. Each is a sentence without its
    /// full stop.
    pub fn notes(&self, resolve: Resolver<'_>) -> Vec<String> {
        import_notices::all(self, resolve)
    }

    /// Whether a service is known to have had no errors, because a query for errors covers it but returned no series
    /// for it.
    fn has_no_errors(&self, choice: &Choice<'_>, all: &[Choice<'_>], resolve: Resolver<'_>) -> bool {
        let covers = |subject: &str| {
            let named = Some(subject).filter(|subject| !subject.is_empty()).and_then(resolve);
            named.is_none_or(|name| choice.service == Some(ServiceName::Known(name)))
        };
        let is_query = |group: &&group_by_service::Group<'_>| group.family.kind.origin == Origin::Expression;
        let mut others = all.iter().filter_map(Choice::errors).filter(is_query).flat_map(|group| &group.members);
        self.without_errors.values().any(|subject| covers(subject))
            || choice.rate().as_ref().is_some_and(is_query)
                && choice.groups.iter().all(|group| group.family.kind.role != Role::Errors)
                && others.any(|member| covers(member.labels.get(labels::HINT).unwrap_or_default()))
    }

    /// Starts reading a file. The file name is used to classify query results that have no metric name.
    pub(crate) fn start_file(&mut self, file: &str) {
        let base = file.rsplit(['/', '\\']).next().unwrap_or(file).replace("99.9", "999");
        let stem = base.split('.').next().unwrap_or_default().to_owned();
        self.file = File { name: file.to_owned(), stem, ..File::default() };
    }

    /// Reads a whole CSV export that has this `header`. Calls `on_row` with each line and whether it is valid.
    pub(crate) fn export(&mut self, text: &str, header: &Header, on_row: &mut dyn FnMut(u64, bool)) {
        self.file.table = Some(csv::Table::read(text, header, on_row));
    }

    /// Reads a line of an exposition format, and returns whether it has a sample.
    pub(crate) fn line(&mut self, text: &str) -> bool {
        let file = &mut self.file;
        if text.trim_start().starts_with('#') {
            file.is_open_metrics |= text.trim() == "# EOF" || text.starts_with("# UNIT ");
            if let Some((name, "gauge" | "gaugehistogram")) = exposition::type_of(text) {
                file.gauges.insert(name.to_owned());
            }
            return false;
        }
        let Some(exposition::Sample { name, mut labels, value, timestamp }) = exposition::sample(text) else {
            return false;
        };
        let Some(class) = file.store.classify(Name::Metric(&name), &mut labels, false) else { return true };
        let is_gauge = file.gauges.contains(&name) || file.gauges.contains(classify::family_of(&name));
        if is_gauge && class.kind.origin == Origin::Guessed && !name.contains(':') {
            file.store.reject(&name, Unused::Unrelated);
            return true;
        }
        if timestamp.is_none() {
            // Label the series with its file, because scrapes of different replicas otherwise have identical labels.
            labels.set("__file__", &file.name);
            labels.set(labels::HINT, &classify::subject(&file.stem));
        }
        file.is_open_metrics |= timestamp.is_some_and(|timestamp| timestamp.fract() != 0.0);
        let series = Series {
            points: vec![(timestamp.unwrap_or(0.0), value)],
            is_instant: timestamp.is_none(),
            ..Series::default()
        };
        file.store.add(&class, labels, series, &file.name);
        true
    }

    /// Adds the series of the file to the others, and returns the name of its format.
    pub(crate) fn finish_file(&mut self) -> &'static str {
        let mut file = std::mem::take(&mut self.file);
        let is_text = !file.is_reply && file.table.is_none();
        let format = match file.table.take() {
            Some(table) => {
                table.finish(&mut file, &mut self.warnings);
                "Grafana CSV"
            }
            None if file.is_reply => "Prometheus JSON",
            None if file.is_open_metrics => "OpenMetrics",
            None => "Prometheus text",
        };
        // Read a timestamp as seconds or milliseconds, whichever gives a date between 1973 and 5138. If it is too small
        // for either, use the unit that the format specifies.
        let in_milliseconds = is_text && !file.is_open_metrics;
        let seconds = |time: f64| if time >= 1e11 || in_milliseconds && time < 1e8 { time / 1e3 } else { time };
        // A scrape without timestamps has the time 0.
        file.store.retain(&mut |time| time == 0.0 || self.window.admits(seconds(time)));
        self.store.merge(file.store, self.file_count, &seconds);
        self.file_count += 1;
        format
    }
}
