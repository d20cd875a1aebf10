//! Whether a scenario means something: every name known, every number possible, no circles.
//!
//! The parser has checked types and units. What is found here is a list of [`Problem`]s, each with
//! the path of the value that is to blame.

mod actions;
mod alerts;
mod analyses;
mod capacity;
mod cluster;
mod components;
mod cycles;
mod expect;
mod faults;
mod nodes;
mod pipelines;
mod recorded_work;
mod releases;
mod scaling;
mod search;
mod targets;
mod waits;
mod workloads;

#[cfg(test)]
mod tests;

use indexmap::IndexMap;
use models::network::City;
use models::outcome::Outcome;
use models::policy::{Bundle, CallPolicy};
use models::scale::Autoscaler;
use monitoring::alertmanager::Matchers;
use monitoring::promql::Query;
use sim_core::dist::Distribution;
use sim_core::{Ratio, SettingsError, SimDuration};

use crate::bundles;
use crate::inputs::Inputs;
use crate::layout::{Layout, each_call};
use crate::schema::{
    BOUNDS_MILLIS, Call, Group, Key, Monitoring, Scenario, Service, Short, Slo, Step, Way, split_reference, walk,
};
use crate::text::{Code, Problem, did_you_mean, key};
pub use alerts::unmeasured;
pub use capacity::overloads;
pub use cycles::deadlocks;
use targets::replicas_max;

/// Everything that is wrong with `scenario`; `inputs` are the files that it names.
pub fn validate(scenario: &Scenario, inputs: &Inputs) -> Vec<Problem> {
    let layout = Layout::of(scenario);
    let mut check = Check { scenario, inputs, layout, problems: Vec::new(), compared: 0 };
    check.run();
    check.regions();
    check.cluster(&scenario.cluster());
    check.nodes();
    for (name, service) in &scenario.services {
        check.service(&format!("services.{}", key(name)), service);
        check.fits_some_node(name, service);
    }
    for (name, policies) in &scenario.bundles {
        check.bundle(name, policies);
    }
    for (name, workload) in &scenario.workloads {
        check.workload(&format!("workloads.{}", key(name)), workload);
    }
    check.components();
    check.faults();
    check.search();
    check.releases();
    check.pipelines();
    if check.problems.is_empty() {
        check.problems.extend(cycles::find(scenario));
    }
    if check.problems.is_empty() {
        check.analyses();
        check.recorded_work();
    }
    check.expectations();
    check.task();
    check.problems
}

struct Check<'a> {
    scenario: &'a Scenario,
    inputs: &'a Inputs,
    layout: Layout<'a>,
    problems: Vec<Problem>,
    /// Names that were compared with unknown ones.
    compared: usize,
}

impl Check<'_> {
    fn push(&mut self, code: Code, path: &str, message: impl Into<String>) {
        self.problems.push(Problem::new(code, path, message));
    }

    fn invalid(&mut self, path: &str, message: impl Into<String>) {
        self.push(Code::InvalidValue, path, message);
    }

    fn advise(&mut self, code: Code, path: impl Into<String>, message: impl Into<String>, help: impl Into<String>) {
        self.problems.push(Problem::new(code, path, message).help(help));
    }

    /// Reports the error, if any, from validating the settings at `path`.
    fn model(&mut self, path: &str, result: Result<(), SettingsError>) {
        let Err(error) = result else { return };
        let dot = if path.is_empty() || error.path().is_empty() { "" } else { "." };
        self.invalid(&format!("{path}{dot}{}", error.path()), error.message());
    }

    /// Like `model`, for the settings of the `monitoring` crate, which return errors only as "field: message" text.
    fn monitoring_model(&mut self, path: &str, result: Result<(), String>) {
        let Err(text) = result else { return };
        let is_path = |field: &str| !field.is_empty() && !field.contains(' ');
        let (mut path, mut message) = (path.to_owned(), text.as_str());
        while let Some((field, rest)) = message.split_once(": ").filter(|(field, _)| is_path(field)) {
            path = format!("{path}.{field}");
            message = rest;
        }
        self.invalid(&path, message);
    }

    fn unknown<'b>(&mut self, path: &str, what: &str, name: &str, known: impl Iterator<Item = &'b str>) {
        let known: Vec<&str> = known.collect();
        let problem = Problem::new(Code::UnknownReference, path, format!("unknown {what} {name:?}"));
        // Where thousands of names are unknown among thousands, the first few show what is wrong.
        let is_worth_it = self.compared < COMPARED_MAX;
        self.compared += known.len();
        self.problems.push(if is_worth_it { problem.help(did_you_mean(name, known)) } else { problem });
    }

    /// Complains of a `name` that is none of `known`.
    fn named<T>(&mut self, path: &str, what: &str, name: &str, known: &IndexMap<String, T>) {
        if !known.contains_key(name) {
            self.unknown(path, what, name, known.keys().map(String::as_str));
        }
    }

    fn run(&mut self) {
        let scenario = self.scenario;
        if scenario.duration == SimDuration::ZERO {
            self.invalid("duration", "a run of no time shows nothing");
        } else if scenario.warm_up >= scenario.duration {
            let (warm_up, duration) = (scenario.warm_up, scenario.duration);
            self.invalid("warm_up", format!("the warm-up of {warm_up} leaves nothing of the {duration} to measure"));
        }
        if scenario.replications == 0 {
            self.invalid("replications", "zero replications yield nothing");
        } else if scenario.replications > REPLICATIONS_MAX {
            let replications = scenario.replications;
            self.invalid("replications", format!("{replications} replications are more than {REPLICATIONS_MAX}"));
        }
        self.steps_kept();
        if scenario.services.is_empty() {
            self.invalid("services", "a scenario needs a service");
        }
        if scenario.workloads.is_empty() {
            self.invalid("workloads", "a scenario needs a workload");
        }
        let endpoints = scenario.services.values().map(|service| service.endpoints.len()).sum();
        self.at_most("services", "endpoints", endpoints, ENDPOINTS_MAX);
        self.at_most("workloads", "workloads", scenario.workloads.len(), WORKLOADS_MAX);
        let zones = scenario.regions.values().map(|region| usize::from(region.zones)).sum();
        self.at_most("regions", "zones", zones, ZONES_MAX);
        let replicas = scenario.services.values().map(|service| replicas_max(service).min(REPLICAS_MAX) as usize).sum();
        self.at_most("services", "replicas", replicas, REPLICAS_TOTAL_MAX);
        let users = scenario.workloads.values().filter_map(|workload| workload.users.as_ref());
        self.at_most("workloads", "users", users.map(|users| users.count as usize).sum(), USERS_MAX);
        let clients = scenario.workloads.values().filter_map(|workload| workload.clients.as_ref());
        self.at_most("workloads", "clients", clients.map(|clients| clients.count as usize).sum(), USERS_MAX);
        if let Some(monitoring) = &scenario.monitoring {
            self.monitoring(monitoring);
        }
        let mut calls = 0;
        each_call(scenario, &mut |_, _, _| calls += 1);
        self.at_most("services", "calls written down", calls, CALL_SITES_MAX);
    }

    /// Whether there is room for all series: a point a step for each workload, region and service.
    fn steps_kept(&mut self) {
        let scenario = self.scenario;
        let (step, of) = (scenario.step(), scenario.workloads.len() + scenario.regions.len() + scenario.services.len());
        let steps = scenario.duration.as_nanos() / step.as_nanos().max(1);
        let most = STEPS_MAX.min(POINTS_MAX / of.max(1) as u64);
        if step == SimDuration::ZERO || steps > most {
            let path = if scenario.sample_every.is_some() { "sample_every" } else { "duration" };
            self.invalid(path, format!("a sample each {step} would make {steps} steps; at most {most} are kept here"));
        } else if steps * of.max(1) as u64 * u64::from(scenario.replications) > POINTS_TOTAL_MAX {
            let replications = scenario.replications;
            let message =
                format!("{replications} replications of {steps} steps each are more than memory is meant for");
            let help = "ask for fewer, or for a longer `sample_every`";
            self.advise(Code::InvalidValue, "replications", message, help);
        }
    }

    fn at_most(&mut self, path: &str, what: &str, count: usize, most: usize) {
        if count > most {
            self.invalid(path, format!("{count} {what} are more than the {most} of a scenario"));
        }
    }

    fn regions(&mut self) {
        let regions: Vec<_> = self.scenario.regions.clone().into_iter().collect();
        let network = self.scenario.network.clone().unwrap_or_default();
        let nowhere = regions.iter().find_map(|(name, region)| {
            let city = region.city.as_ref().filter(|city| City::named(city).is_none())?;
            Some((format!("regions.{}.city", key(name)), city))
        });
        match nowhere {
            Some((path, city)) => self.unknown(&path, "city", city, City::all().map(City::name)),
            None => self.model("", network.validate(&regions)),
        }
        self.recorded("network.same_node", &network.same_node);
        self.recorded("network.same_zone", &network.same_zone);
        self.recorded("network.same_region", &network.same_region);
        for (index, link) in network.wan.iter().enumerate() {
            self.recorded(&format!("network.wan[{index}].latency"), &link.latency);
        }
    }

    fn bundle(&mut self, name: &str, policies: &[CallPolicy]) {
        let path = format!("bundles.{}", key(name));
        self.policies(&path, policies);
        if let Some(at) = policies.iter().position(|policy| matches!(policy, CallPolicy::Bundle(_))) {
            self.invalid(&format!("{path}[{at}]"), "a bundle holds policies, not other bundles");
        }
    }

    fn service(&mut self, path: &str, service: &Service) {
        self.replicas(path, service);
        if service.workers == Some(0) {
            let (path, help) = (format!("{path}.workers"), "write None for no limit");
            self.advise(Code::InvalidValue, path, "zero workers serve nobody", help);
        }
        if service.discipline == (models::service::Discipline::Sharing { cores: 0 }) {
            self.invalid(&format!("{path}.discipline"), "zero cores do no work");
        }
        if let Some(outliers) = &service.outliers {
            let path = format!("{path}.outliers");
            self.model(&path, outliers.validate());
            let (most, replicas) = (outliers.share_max, replicas_max(service));
            if most.fraction() * f64::from(replicas) < 1.0 {
                let message = format!("{most} of {replicas} replicas is less than one: none would ever be left alone");
                self.advise(
                    Code::InvalidValue,
                    format!("{path}.share_max"),
                    message,
                    "let more be: `share_max: \"50%\"`",
                );
            }
            if service.health.is_some() {
                self.invalid(&path, "`health` says when a backend is left alone; remove one of the two");
            }
        }
        if let Some(proxy) = service.proxy {
            self.model(&format!("{path}.proxy"), proxy.validate());
        }
        if let Some(shedding) = service.shedding {
            self.model(&format!("{path}.shedding"), shedding.validate());
        }
        self.share(&format!("{path}.error_rate"), service.error_rate);
        self.model(&format!("{path}.balancer"), service.balancer.validate());
        for region in service.balancer.regions() {
            self.region(&format!("{path}.balancer"), region);
        }
        if let Some(memory) = &service.memory {
            self.model(&format!("{path}.memory"), memory.validate());
            self.memory(&format!("{path}.memory.limit"), memory.limit);
        }
        for (index, region) in service.regions.iter().enumerate() {
            self.region(&format!("{path}.regions[{index}]"), region);
        }
        self.autoscaler(&format!("{path}.autoscaler"), service, &service.autoscaler);
        self.pods(path, service);
        if service.endpoints.is_empty() {
            self.invalid(path, "a service without endpoints cannot be called");
        }
        for (name, steps) in &service.endpoints {
            // Where a step stands that no request comes to.
            let mut behind = String::new();
            walk(&format!("{path}.endpoints.{}", key(name)), steps, &mut |path, step| {
                if path == behind {
                    self.invalid(path, "no request comes here: the step before is the end");
                }
                if matches!(step, Step::Answer(_)) {
                    behind = following(path);
                }
                self.step(path, step);
            });
        }
    }

    fn replicas(&mut self, path: &str, service: &Service) {
        if service.replicas == Some(0) {
            self.none(&format!("{path}.replicas"), &service.autoscaler);
        }
        if service.replicas.is_some() && !service.groups.is_empty() {
            self.invalid(&format!("{path}.replicas"), "groups say how many replicas there are; remove this");
        }
        for (index, group) in service.groups.iter().enumerate() {
            self.group(&format!("{path}.groups[{index}]"), service, group);
        }
        if !service.groups.is_empty() && service.groups.iter().all(|group| group.weight == 0) {
            self.invalid(&format!("{path}.groups"), "all weights are zero: no replica would ever be chosen");
        }
        let replicas = service.replica_count();
        if replicas > REPLICAS_MAX {
            self.invalid(path, format!("{replicas} replicas are more than the {REPLICAS_MAX} of a service"));
        }
    }

    /// No replicas to begin with make sense where somebody brings the first.
    fn none(&mut self, path: &str, autoscaler: &Autoscaler) {
        if !autoscaler.wakes() {
            self.invalid(path, "zero replicas serve nobody");
        }
    }

    fn group(&mut self, path: &str, service: &Service, group: &Group) {
        if let Some(autoscaler) = &group.autoscaler {
            self.autoscaler(&format!("{path}.autoscaler"), service, autoscaler);
        }
        if group.replicas == 0 {
            self.none(&format!("{path}.replicas"), group.autoscaler.as_ref().unwrap_or(&service.autoscaler));
        }
        if !(group.speed.is_finite() && group.speed > 0.0) {
            let message = format!("a speed of {} never gets done; it is above 0", group.speed);
            self.invalid(&format!("{path}.speed"), message);
        }
        if let Some(error_rate) = group.error_rate {
            self.share(&format!("{path}.error_rate"), error_rate);
        }
        if let Some(region) = &group.region {
            self.region(&format!("{path}.region"), region);
        }
    }

    fn share(&mut self, path: &str, share: Ratio) {
        if share > Ratio::ONE {
            self.invalid(path, format!("{share} is more than all of them"));
        }
    }

    fn region(&mut self, path: &str, name: &str) {
        self.named(path, "region", name, &self.scenario.regions);
    }

    fn distribution(&mut self, path: &str, distribution: &Distribution) {
        self.model(path, distribution.validate());
        self.recorded(path, distribution);
    }

    fn recorded(&mut self, path: &str, distribution: &Distribution) {
        for recording in distribution.recordings() {
            if let Err(error) = self.inputs.failure(recording.file, recording.column.unwrap_or_default()) {
                self.push(Code::TraceFile, path, error);
            }
        }
    }

    fn step(&mut self, path: &str, step: &Step) {
        for (index, call) in step.calls().iter().enumerate() {
            self.call(&step.path_of_call(path, index), call);
        }
        match step {
            Step::Work(distribution) | Step::Sleep(distribution) => self.distribution(path, distribution),
            Step::RecordedWork | Step::Call(_) => {}
            Step::All(calls) | Step::Any(calls) => _ = self.made(path, calls),
            Step::Quorum { need, of } => {
                let made = self.made(&format!("{path}.of"), of);
                if !(1..=made).contains(&u32::from(*need)) {
                    let message = format!("{need} of {made} calls cannot be needed; 1 to {made} can");
                    self.invalid(&format!("{path}.need"), message);
                }
            }
            Step::Fallback { of, .. } => _ = self.made(&format!("{path}.of"), of),
            Step::Answer(outcome) => {
                if !matches!(outcome, Outcome::Ok | Outcome::Degraded | Outcome::Invalid | Outcome::Error) {
                    let message = format!("no program answers {outcome:?}; Ok, Degraded, Invalid or Error");
                    self.invalid(path, message);
                }
            }
            Step::Vote { of, enough, weights, .. } => self.vote(path, of, *enough, weights),
            Step::Cascade { of, caught, false_alarms } => {
                self.made(&format!("{path}.of"), of);
                self.answers(path, of);
                self.share(&format!("{path}.caught"), *caught);
                self.share(&format!("{path}.false_alarms"), *false_alarms);
            }
            Step::Predict { accuracy, correlation } => {
                self.share(&format!("{path}.accuracy"), *accuracy);
                self.share(&format!("{path}.correlation"), *correlation);
            }
            Step::Branch(ways) => self.ways(path, ways),
            Step::ByDifficulty { ways, mistakes } => {
                self.ways(&format!("{path}.ways"), ways);
                self.share(&format!("{path}.mistakes"), *mistakes);
            }
            Step::ByLength(ways) => self.lengths(path, ways),
            Step::Use(usage) => self.usage(path, usage),
        }
    }

    fn ways(&mut self, path: &str, ways: &[Way]) {
        for (number, way) in ways.iter().enumerate() {
            self.weight(&format!("{path}[{number}].weight"), way.weight);
        }
        self.weights(path, ways.iter().map(|way| way.weight), "no way would ever be taken");
    }

    /// The first way that is open to a prompt is taken, so each has to be open to longer ones than those before.
    fn lengths(&mut self, path: &str, ways: &[Short]) {
        if ways.is_empty() {
            self.invalid(path, "there is no way to go");
        }
        let mut last = Some(0);
        for (number, way) in ways.iter().enumerate() {
            let is_longer = last.is_some_and(|last| way.under.is_none_or(|under| under > last));
            if !is_longer {
                let message = "no prompt would ever go here: shorter ones go before; write the shortest first";
                self.invalid(&format!("{path}[{number}]"), message);
            }
            last = way.under;
        }
    }

    /// Who is asked a question answers it, rightly or wrongly; or asks others, who do.
    fn answers(&mut self, path: &str, of: &[Call]) {
        for (index, call) in of.iter().enumerate() {
            let Some((service, endpoint)) = self.scenario.resolve(&call.to) else { continue };
            let mut answers = false;
            walk("", &self.scenario.services[service].endpoints[endpoint], &mut |_, step| {
                answers |= matches!(step, Step::Predict { .. }) || !step.calls().is_empty();
            });
            if !answers {
                let message = format!("{} answers no question, and so is never wrong", call.to);
                let help = "give it a step `Predict(accuracy: \"80%\")`";
                self.advise(Code::InvalidValue, format!("{path}.of[{index}]"), message, help);
            }
        }
    }

    fn vote(&mut self, path: &str, of: &[Call], enough: Option<u16>, weights: &[f64]) {
        self.answers(path, of);
        let made = self.made(&format!("{path}.of"), of);
        if made > VOTERS_MAX {
            self.invalid(&format!("{path}.of"), format!("{made} votes are more than {VOTERS_MAX}"));
        }
        if let Some(enough) = enough.filter(|enough| !(1..=made).contains(&u32::from(*enough))) {
            let message = format!("{enough} of {made} answers cannot be enough; 1 to {made} can");
            self.invalid(&format!("{path}.enough"), message);
        }
        let path = format!("{path}.weights");
        if !weights.is_empty() && weights.len() != of.len() {
            self.invalid(&path, format!("{} weights for {} calls: each has one", weights.len(), of.len()));
        }
        weights.iter().for_each(|weight| self.weight(&path, *weight));
        if !weights.is_empty() {
            self.weights(&path, weights.iter().copied(), "nobody's vote would count");
        }
    }

    fn monitoring(&mut self, settings: &Monitoring) {
        let Monitoring { rules, alertmanager, slos, anomalies, scrape_interval, evaluation_interval, .. } = settings;
        self.monitoring_model(
            "monitoring.tracing",
            settings.tracing.as_ref().map_or(Ok(()), |tracing| tracing.check()),
        );
        self.monitoring_model("monitoring.logs", settings.logs.as_ref().map_or(Ok(()), |logs| logs.check()));
        for (name, slo @ Slo { objective, within, period, .. }) in slos {
            let path = format!("monitoring.slos.{}", key(name));
            let named = if slo.service.is_some() { format!("{path}.service") } else { path.clone() };
            self.named_service(&named, slo.service(name));
            let bounds = BOUNDS_MILLIS.map(SimDuration::from_millis);
            if within.is_some_and(|within| !bounds.contains(&within)) {
                let bounds = bounds.map(|bound| bound.to_string()).join(", ");
                self.invalid(&format!("{path}.within"), format!("latencies are counted by these bounds: {bounds}"));
            }
            if *objective == Ratio::ZERO || *objective >= Ratio::ONE {
                self.invalid(
                    &format!("{path}.objective"),
                    "more than 0% and less than 100%: something may always fail",
                );
            }
            if *period < SimDuration::from_secs(86_400) {
                self.invalid(&format!("{path}.period"), "windows of days look back on it; at least 1d");
            }
        }
        for (name, anomaly) in anomalies {
            let path = format!("monitoring.anomalies.{}", key(name));
            if let Err(refusal) = Query::parse(&anomaly.query) {
                self.invalid(&format!("{path}.query"), refusal.to_string());
            }
            self.monitoring_model(&format!("{path}.by"), anomaly.by.check());
            if !(anomaly.threshold > 0.0 && anomaly.threshold.is_finite()) {
                self.invalid(&format!("{path}.threshold"), "how many deviations are unusual: more than 0");
            }
        }
        for (field, interval) in [("scrape_interval", scrape_interval), ("evaluation_interval", evaluation_interval)] {
            if *interval < SimDuration::from_secs(1) {
                self.invalid(&format!("monitoring.{field}"), format!("{interval} is too short; at least 1s"));
            }
        }
        self.silences(settings);
        if settings.scrapes_lost > Ratio::ONE {
            self.invalid("monitoring.scrapes_lost", "at most 100%");
        }
        let rules = rules.iter().enumerate().map(|(index, file)| (format!("rules[{index}]"), file));
        let files = rules.chain(alertmanager.iter().map(|file| ("alertmanager".to_owned(), file)));
        for (field, file) in files {
            if let Err(error) = self.inputs.failure(file, "") {
                self.push(Code::TraceFile, &format!("monitoring.{field}"), error);
            }
        }
    }

    fn silences(&mut self, settings: &Monitoring) {
        for (index, silence) in settings.silences.iter().enumerate() {
            let path = |field: &str| format!("monitoring.silences[{index}].{field}");
            if !silence.matchers.contains(['=', '!']) {
                self.invalid(&path("matchers"), "say which alerts, such as \"alertname=InstanceDown\"");
            } else if let Err(wrong) = silence.matchers.parse::<Matchers>() {
                self.invalid(&path("matchers"), wrong);
            }
            if silence.lasts == SimDuration::ZERO {
                self.invalid(&path("lasts"), "in no time nothing is silenced");
            }
        }
    }

    /// How many calls are made at once.
    fn made(&mut self, path: &str, calls: &[Call]) -> u32 {
        let made: u32 = calls.iter().map(|call| self.scenario.times(call)).sum();
        if made == 0 {
            self.invalid(path, "there is nothing to call here");
        } else if made > u32::from(u16::MAX) {
            self.invalid(path, format!("{made} calls at once are more than {}", u16::MAX));
        }
        made
    }

    fn call(&mut self, path: &str, call: &Call) {
        self.endpoint(&format!("{path}.to"), &call.to);
        if call.times == 0 {
            self.invalid(&format!("{path}.times"), "zero calls are no call");
        }
        if let Key::Another(keys) = call.key {
            self.model(&format!("{path}.key"), keys.validate());
        }
        self.policies(&format!("{path}.policies"), &call.policies);
    }

    fn policies(&mut self, path: &str, policies: &[CallPolicy]) {
        for (index, policy) in policies.iter().enumerate() {
            let path = format!("{path}[{index}]");
            self.model(&path, policy.validate());
            if let CallPolicy::Bundle(Bundle(name)) = policy
                && self.scenario.bundle(name).is_none()
            {
                let known = bundles::KNOWN.iter().map(|known| known.name);
                let known = self.scenario.bundles.keys().map(String::as_str).chain(known);
                self.unknown(&path, "bundle", name, known);
            }
            if policy.needs_keys() && self.scenario.workloads.values().all(|workload| !workload.has_keys()) {
                let help = "give a workload some: `keys: Zipf(keys: 10000, exponent: 1.1)`";
                let message = "each request has a key of its own, and so would each have a limit of its own";
                self.advise(Code::InvalidValue, path, message, help);
            }
        }
        let count = self.scenario.opened(policies).len();
        if count > POLICIES_MAX {
            let message = format!("{count} policies around one call are more than {POLICIES_MAX}");
            self.invalid(path, message);
        }
    }

    fn weight(&mut self, path: &str, weight: f64) {
        if !(weight.is_finite() && weight >= 0.0) {
            self.invalid(path, format!("a weight is zero or more, not {weight}"));
        }
    }

    /// Weights together: some are above zero, and what they add up to is a number.
    fn weights(&mut self, path: &str, weights: impl Iterator<Item = f64>, or_else: &str) {
        let total: f64 = weights.sum();
        if total == 0.0 {
            self.invalid(path, format!("all weights are zero: {or_else}"));
        } else if total == f64::INFINITY {
            self.invalid(path, "the weights add up to more than a number can be; divide them all");
        }
    }

    fn named_service(&mut self, path: &str, name: &str) {
        self.named(path, "service", name, &self.scenario.services);
    }

    fn named_workload(&mut self, path: &str, name: &str) {
        self.named(path, "workload", name, &self.scenario.workloads);
    }

    fn endpoint(&mut self, path: &str, reference: &str) {
        let (service, endpoint) = split_reference(reference);
        let Some(found) = self.scenario.services.get(service) else {
            return self.named_service(path, service);
        };
        match endpoint {
            Some(endpoint) => {
                self.named(path, &format!("endpoint of {service:?},"), endpoint, &found.endpoints);
                if let Some(version) = self.scenario.version_with(service, endpoint) {
                    let message =
                        format!("only {:?} of {service:?} has {endpoint:?}, to answer another with", version.name);
                    self.advise(Code::InvalidValue, path, message, "name the one that all versions have");
                }
            }
            None if found.endpoints.len() != 1 => {
                let known: Vec<&str> = found.endpoints.keys().map(String::as_str).collect();
                let message = format!("which endpoint of {service:?}? It has {}", known.join(", "));
                self.advise(Code::UnknownReference, path, message, "write \"service/endpoint\"");
            }
            _ => {}
        }
    }
}

/// The path of the step behind that at `path`, which ends with its number.
fn following(path: &str) -> String {
    let (list, number) = path.rsplit_once('[').expect("steps are numbered");
    let number: usize = number.trim_end_matches(']').parse().expect("steps are numbered");
    format!("{list}[{}]", number + 1)
}

// Backstops against typing errors, far above any system that has been rehearsed.
const REPLICAS_MAX: u32 = 100_000;
const REPLICAS_TOTAL_MAX: usize = 1_000_000;
const REPLICATIONS_MAX: u32 = 100_000;
/// Steps of a series, and points of all series together.
const STEPS_MAX: u64 = 100_000;
const POINTS_MAX: u64 = 4_000_000;
/// Points over all replications, which are kept until the last is done; each takes some 100 bytes.
const POINTS_TOTAL_MAX: u64 = 40_000_000;
const ENDPOINTS_MAX: usize = 2_000;
const WORKLOADS_MAX: usize = 1_000;
const ZONES_MAX: usize = 1_000;
const USERS_MAX: usize = 1_000_000;
/// Places from which calls are made, by endpoints, workloads and probes: they are numbered with 16 bits.
const CALL_SITES_MAX: usize = 1 << 16;
/// Names that unknown ones are compared with, in all.
const COMPARED_MAX: usize = 100_000;
/// Policies around one call.
const POLICIES_MAX: usize = 32;
/// As many as can be counted.
const VOTERS_MAX: u32 = i16::MAX as u32;
