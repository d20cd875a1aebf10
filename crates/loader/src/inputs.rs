//! Loads the data files that a scenario refers to. Each is read once, and shared by all replications.

mod file_uses;
mod prometheus_rule_files;
mod scripts;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use indexmap::IndexMap;
use models::scale::Need;
use models::traffic::{Arrivals, BuildContext, Traces};
use monitoring::alertmanager::{Config, Silence};
use monitoring::anomaly::Anomalies;
use monitoring::promql::{Query, Selector, Settings};
use monitoring::rules::Rules;
use monitoring::watch::{Excess, Watch};
use sim_core::dist::{Distribution, Recordings};
use sim_core::{SimDuration, Time};

use self::file_uses::FileUse;
pub use self::file_uses::FileUses;
pub use self::prometheus_rule_files::rule_files;
use crate::csv_recordings::{self, Columns, FileError};
use crate::data_files::{CachedFiles, DataFiles};
use crate::schema::{Monitoring, SLO_PERIODS, Scenario, Step, Unknown, UnknownRange, Workload, walk};
use crate::series::{Demand, Exports};

/// The default Alertmanager configuration, for a scenario that has none.
const DEFAULT_ALERTMANAGER_CONFIG: &str = "
route: { receiver: on-call, group_by: [alertname] }
receivers: [{ name: on-call, pagerduty_configs: [{}] }]";

/// Reserved keys for the errors of SLOs and anomaly detectors. `failures` is keyed by file and column, and these take
/// the place of the column name.
const SLO: &str = "\0slo";
const DETECTOR: &str = "\0detector";

/// The contents of a scenario's data files, and the errors from reading them.
#[derive(Clone, Debug, Default)]
pub struct Inputs {
    /// The recorded traffic.
    pub traces: Traces,
    /// The recorded samples for empirical distributions.
    pub recordings: Recordings,
    /// The alert rules, anomaly detectors and Alertmanager, in their initial state.
    pub watch: Option<Watch>,
    /// The paths of all data files, as written in the scenario.
    pub files: BTreeSet<String>,
    /// What is read from each of these files.
    pub uses: FileUses,
    /// The unknowns that follow from the values marked `// guess`. A caller that varies those values itself clears it.
    pub guessed_unknowns: IndexMap<String, Unknown>,
    // The text of each script file, which is part of what identifies a stored run.
    scripts: BTreeMap<String, String>,
    // Read errors, keyed by file and column.
    failures: BTreeMap<(String, String), String>,
    // The scenario that results from each list of overrides that an action or fault applies, or the error if they are
    // invalid.
    changed: BTreeMap<Vec<String>, Result<Scenario, String>>,
    // The inputs at the ends of the unknown settings, which are part of what identifies a run.
    ends: Vec<Inputs>,
    // Where the files were read from, so that the ends of the unknowns can be loaded in the same way.
    origin: Option<CachedFiles>,
    // Whether files are only listed, and not read.
    is_listing: bool,
}

impl Inputs {
    /// Reads the files that `scenario` names, relative to `folder`. A file that cannot be read is
    /// remembered and reported by [`validate`](crate::validate::validate).
    pub fn read(scenario: &Scenario, folder: &Path) -> Inputs {
        Inputs::read_from(scenario, DataFiles::in_folder(folder))
    }

    pub(crate) fn read_from(scenario: &Scenario, folder: DataFiles<'_>) -> Inputs {
        let origin = CachedFiles::new(folder);
        Inputs::gather(Inputs { origin: Some(origin.clone()), ..Inputs::default() }, scenario, origin.get())
    }

    /// Lists the paths of the data files that `scenario` refers to, without opening them.
    pub fn files(scenario: &Scenario) -> BTreeSet<String> {
        Inputs::file_uses(scenario).files().cloned().collect()
    }

    /// Lists what `scenario` reads from each data file, without opening them.
    pub fn file_uses(scenario: &Scenario) -> FileUses {
        let listing = Inputs { is_listing: true, ..Inputs::default() };
        Inputs::gather(listing, scenario, DataFiles::in_folder(Path::new(""))).uses
    }

    /// Records that the scenario uses `file`. Returns true if files are only being listed, so it must not be read.
    fn lists(&mut self, file: &str, file_use: FileUse) -> bool {
        self.uses.insert(file, file_use);
        self.is_listing
    }

    fn gather(mut inputs: Inputs, scenario: &Scenario, folder: DataFiles<'_>) -> Inputs {
        inputs.read_scripts(scenario, folder);
        for workload in scenario.workloads.values() {
            inputs.read_traffic(&workload.arrivals, folder);
            let think = workload.users.iter().map(|users| &users.think);
            let wait = workload.clients.iter().map(|clients| &clients.wait);
            let think = think.chain(
                workload.visit.iter().flat_map(|visit| visit.distributions()).map(|(_, distribution)| distribution),
            );
            inputs.read_recordings(think.chain(wait), folder);
        }
        let network = scenario.network.iter();
        let network = network.flat_map(|network| {
            let near = [&network.same_node, &network.same_zone, &network.same_region];
            near.into_iter().chain(network.wan.iter().map(|link| &link.latency))
        });
        inputs.read_recordings(network, folder);
        let mut work = Vec::new();
        for service in scenario.services.values() {
            for steps in service.endpoints.values() {
                walk("", steps, &mut |_, step| {
                    if let Step::Work(distribution) | Step::Sleep(distribution) = step {
                        work.push(distribution);
                    }
                });
            }
            work.extend(service.pod.pull.iter().chain(&service.pod.startup).chain(&service.routing.endpoint_lag));
            work.extend(
                service.pod.containers.iter().flat_map(|container| container.work.iter().chain(&container.startup)),
            );
        }
        work.extend(scenario.cluster.iter().map(|cluster| &cluster.endpoint_lag));
        let versions = scenario.releases.iter().map(|release| &release.version);
        work.extend(versions.flat_map(|version| version.startup.iter().chain(&version.crash_after)));
        for pool in scenario.nodes.values() {
            work.push(&pool.provision);
            work.extend(pool.spot.iter().map(|spot| &spot.lifetime));
        }
        work.extend(scenario.faults.iter().filter_map(|fault| fault.what.distribution()));
        work.extend(scenario.faults.iter().filter_map(|fault| fault.random_duration()));
        work.extend(scenario.actions.iter().map(|action| &action.takes));
        let jobs = scenario.pipelines.values().flat_map(|pipeline| pipeline.jobs.values());
        work.extend(jobs.flat_map(|job| [&job.takes].into_iter().chain(&job.approval)));
        inputs.read_recordings(work.into_iter(), folder);
        if let Some(monitoring) = &scenario.monitoring {
            inputs.read_monitoring(scenario, monitoring, folder);
        }
        let changed = scenario.changed();
        changed.values().flatten().for_each(|changed| inputs.read_scripts(changed, folder));
        let changed_autoscalers = changed.values().flatten().flat_map(Scenario::autoscalers);
        for autoscaler in scenario.autoscalers().chain(changed_autoscalers) {
            for (_, need) in autoscaler.needs() {
                if let Need::History(history) = need {
                    inputs.read_counts(&history.file, &history.column, folder);
                }
            }
        }
        inputs.changed = changed;
        inputs.read_ends(scenario, folder);
        inputs.files = inputs.uses.files().cloned().collect();
        inputs
    }

    /// Reads the files at the ends of each unknown setting. Validation reports an end that is invalid.
    fn read_ends(&mut self, scenario: &Scenario, folder: DataFiles<'_>) {
        for unknown in scenario.unknowns.values() {
            let UnknownRange::Setting { path, best, worst, .. } = &unknown.range else { continue };
            for value in [best, worst] {
                let Ok(mut end) = scenario.with(&[format!("{path}={value}")]) else { continue };
                end.unknowns.clear();

                let uses = Inputs::file_uses(&end);
                if !self.is_listing && uses.files().next().is_some() {
                    self.ends.push(Inputs::read_from(&end, folder));
                }
                self.uses.extend(uses);
            }
        }
    }

    /// Loads the files, scripts and `Set` actions of `scenario`, which is an edited copy of the one that these inputs
    /// were read for.
    pub(crate) fn reload(&self, scenario: &Scenario) -> Inputs {
        match &self.origin {
            Some(origin) => Inputs::read_from(scenario, origin.get()),
            None => Inputs { changed: scenario.changed(), ..self.clone() },
        }
    }

    /// The names of all alerts that could fire.
    pub fn alerts(&self) -> Vec<String> {
        self.watch.iter().flat_map(Watch::names).map(str::to_owned).collect()
    }

    /// The scenario after an action or fault has applied the overrides in `values`.
    ///
    /// # Errors
    ///
    /// If an override is invalid, or if no action or fault sets these values.
    pub fn changed(&self, values: &[String]) -> Result<&Scenario, &str> {
        match self.changed.get(values) {
            Some(changed) => changed.as_ref().map_err(String::as_str),
            None => Err("no action or fault sets these values"),
        }
    }

    /// Each list of overrides that an action or fault applies.
    pub fn changes(&self) -> impl Iterator<Item = &Vec<String>> {
        self.changed.keys()
    }

    /// The unknowns that `scenario` has not settled, with their names: its own, then the ranges of guessed values.
    pub fn open_unknowns<'a>(&'a self, scenario: &'a Scenario) -> Vec<(&'a String, &'a Unknown)> {
        let mut all = Vec::from_iter(scenario.unknowns.iter().chain(&self.guessed_unknowns));
        if !scenario.nodes.is_empty() {
            all.retain(|(_, unknown)| !matches!(unknown.range, UnknownRange::HostCores { .. }));
        }
        all
    }

    /// The context for building a workload's arrival process, in a run of `duration`.
    pub fn traffic_context(&self, workload: &Workload, duration: SimDuration) -> BuildContext {
        BuildContext { profile: workload.rate.clone(), traces: self.traces.clone(), end: Some(Time::ZERO + duration) }
    }

    /// Checks that the recorded arrivals were loaded. An error is a pair of the offending setting's name and a message.
    pub(crate) fn traffic(&self, arrivals: &Arrivals) -> Result<(), (&'static str, String)> {
        let read = |setting, file: &str, column: &str| self.failure(file, column).map_err(|error| (setting, error));
        match arrivals {
            Arrivals::Counts(counts) => read("file", &counts.file, &counts.column),
            Arrivals::Times(times) => {
                read("file", &times.file, &times.column)?;
                times.work.iter().try_for_each(|work| read("work", &times.file, work))?;
                times.tokens.iter().try_for_each(|(prompt, _)| read("tokens", &times.file, prompt))
            }
            _ => Ok(()),
        }
    }

    /// Returns the error from reading a column of a file, if there was one.
    pub(crate) fn failure(&self, file: &str, column: &str) -> Result<(), String> {
        self.failures.get(&(file.to_owned(), column.to_owned())).map_or(Ok(()), |failure| Err(failure.clone()))
    }

    fn read_monitoring(&mut self, scenario: &Scenario, monitoring: &Monitoring, folder: DataFiles<'_>) {
        let settings = Settings { evaluation_interval: monitoring.evaluation_interval, ..Settings::default() };
        // `entries[i]` is the source of `rules[i]`. The generated SLO rules come last, and have no entry.
        let mut rules = Vec::new();
        let mut entries = Vec::new();
        for entry in &monitoring.rules {
            if prometheus_rule_files::is_inline(entry) || !self.lists(entry, FileUse::Rules) {
                let read = prometheus_rule_files::read(entry, folder, settings).map(|read| rules.push(read));
                entries.extend(read.is_ok().then_some(entry));
                self.record_error(entry, "", read);
            }
        }
        let mut config: Config = DEFAULT_ALERTMANAGER_CONFIG.parse().expect("the default configuration is valid");
        if let Some(file) = &monitoring.alertmanager
            && !self.lists(file, FileUse::Alertmanager)
        {
            let read = csv_recordings::read_text(folder, file).map_err(String::from).and_then(|(text, may_quote)| {
                config = text.parse().map_err(|error| match may_quote {
                    true => format!("{file}: {error}"),
                    false => hidden(file),
                })?;
                Ok(())
            });
            self.record_error(file, "", read);
        }
        for (name, slo) in monitoring.slos.iter().filter(|(_, slo)| SLO_PERIODS.contains(&slo.period)) {
            let generated = Rules::parse(&slo.simulated_rules(name), settings).map(|generated| rules.push(generated));
            let invalid = |_| "its name or that of its service cannot be used in a Prometheus rule".to_owned();
            self.record_error(name, SLO, generated.map_err(invalid));
        }
        // Skip a detector with an invalid query here, because validation reports it.
        let anomalies = monitoring.anomalies.iter().filter_map(|(name, anomaly)| {
            let query = Query::parse(&anomaly.query).ok()?;
            Some(Anomalies::new(name.clone(), query, anomaly.by.clone(), anomaly.threshold, anomaly.silence))
        });
        let mut watch = Watch::new(settings, rules, anomalies.collect(), config);
        for silence in &monitoring.silences {
            let Ok(matchers) = silence.matchers.parse() else { continue };
            let starts_at = Time::ZERO + silence.at;
            watch.silence(Silence { matchers, starts_at, ends_at: starts_at + silence.lasts });
        }
        let demand = Demand::of(Exports::of(scenario), &watch.selectors().collect::<Vec<_>>(), false);
        let exported = |selector: &Selector| match demand.exports().covers(selector) {
            Ok(()) => demand.conflict(selector),
            Err(reason) => Some(reason.explain(selector)),
        };
        watch.restrict(&exported, Time::ZERO + monitoring.scrape_interval + monitoring.scrape_delay);
        self.check_work(&watch, &entries, monitoring, scenario.duration);
        self.watch = Some(watch);
    }

    /// Records an error for each part of `watch` that would be too expensive to evaluate in a run of `duration`.
    fn check_work(&mut self, watch: &Watch, entries: &[&String], monitoring: &Monitoring, duration: SimDuration) {
        // Skip these checks if the evaluation interval is invalid. Validation reports that once, instead of once per
        // rule group and SLO.
        if Monitoring::check_interval(monitoring.evaluation_interval, duration).is_err() {
            return;
        }
        for excess in watch.excesses(duration) {
            match (excess, &monitoring.alertmanager) {
                (Excess::Rules(at, problems), _) if at < entries.len() => {
                    self.record_error(entries[at], "", Err(prometheus_rule_files::describe(entries[at], &problems)));
                }
                (Excess::Detector(name, message), _) => self.record_error(&name, DETECTOR, Err(message)),
                (Excess::Alertmanager(message), Some(file)) => {
                    self.record_error(file, "", Err(format!("{file}: {message}")))
                }
                _ => {}
            }
        }
    }

    /// Returns the error from generating the alert rules of the SLO `name`, if there was one.
    pub(crate) fn slo_failure(&self, name: &str) -> Result<(), String> {
        self.failure(name, SLO)
    }

    /// Returns an error if the anomaly detector `name` would be too expensive to evaluate.
    pub(crate) fn detector_failure(&self, name: &str) -> Result<(), String> {
        self.failure(name, DETECTOR)
    }

    fn read_traffic(&mut self, arrivals: &Arrivals, folder: DataFiles<'_>) {
        match arrivals {
            Arrivals::Counts(counts) => self.read_counts(&counts.file, &counts.column, folder),
            Arrivals::Times(times) => {
                let file = &times.file;
                let column = &times.column;
                let durations = times.work.iter().chain([column]).map(|name| Columns::Times(Some(name.clone())));
                for columns in durations.chain(times.tokens.clone().map(Columns::Tokens)) {
                    self.uses.insert(file, FileUse::Recording(columns));
                }
                if self.is_listing {
                    return;
                }
                self.add_trace(folder, ("times", file, column), column, &|all| {
                    csv_recordings::read_times(folder, file, column).map(|times| all.insert_times(file, column, times))
                });
                if let Some(work) = &times.work {
                    self.add_trace(folder, ("work", file, work), work, &|all| {
                        csv_recordings::read_spans(folder, file, Some(work))
                            .map(|works| all.insert_works(file, work, works))
                    });
                }
                if let Some(tokens) = &times.tokens {
                    self.add_trace(folder, ("tokens", file, &tokens.0), &tokens.1, &|all| {
                        csv_recordings::read_tokens(folder, file, tokens)
                            .map(|read| all.insert_tokens(file, tokens, read))
                    });
                }
            }
            _ => {}
        }
    }

    fn read_counts(&mut self, file: &str, column: &str, folder: DataFiles<'_>) {
        if self.lists(file, FileUse::Recording(Columns::Counts(column.to_owned()))) {
            return;
        }
        self.add_trace(folder, ("counts", file, column), column, &|all| {
            csv_recordings::read_counts(folder, file, column).map(|counts| all.insert_counts(file, column, counts))
        });
    }

    /// Loads a recorded traffic trace by calling `read`. All variants of a scenario share the loaded trace.
    fn add_trace(
        &mut self,
        folder: DataFiles<'_>,
        (kind, file, column): (&str, &str, &str),
        last_column: &str,
        read: &dyn Fn(&mut Traces) -> Result<(), FileError>,
    ) {
        let traces = folder.cached(format_args!("{kind} {file:?} {column:?} {last_column:?}"), || {
            let mut traces = Traces::default();
            read(&mut traces).map(|()| traces)
        });
        let added = traces.map(|traces| self.traces.extend(traces));
        self.record_error(file, column, added.map_err(String::from));
    }

    /// Records the error, if any, from reading a column.
    fn record_error(&mut self, file: &str, column: &str, read: Result<(), String>) {
        self.failures.extend(read.err().map(|error| ((file.to_owned(), column.to_owned()), error)));
    }

    fn read_recordings<'a>(&mut self, distributions: impl Iterator<Item = &'a Distribution>, folder: DataFiles<'_>) {
        for recording in distributions.flat_map(Distribution::recordings) {
            if self.lists(recording.file, FileUse::Recording(Columns::Times(recording.column.map(str::to_owned)))) {
                continue;
            }
            let read = folder.cached(format_args!("durations {:?} {:?}", recording.file, recording.column), || {
                let spans = csv_recordings::read_spans(folder, recording.file, recording.column)?;
                let seconds: Vec<f64> = spans.into_iter().map(SimDuration::as_secs_f64).collect();
                let mut recordings = Recordings::default();
                recordings.insert(recording, &seconds).map(|()| recordings)
            });
            let read = read.map(|recordings| self.recordings.extend(recordings));
            self.record_error(recording.file, recording.column.unwrap_or_default(), read);
        }
    }
}

/// Builds the error message for an invalid file outside the scenario's folder. The message reveals nothing of the
/// file's content.
fn hidden(file: &str) -> String {
    format!("{file}: invalid content (details are hidden for files outside the scenario's folder)")
}
