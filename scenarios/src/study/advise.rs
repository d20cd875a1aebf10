//! Finds mitigations for `gameday advise` by testing candidate changes on identical traffic.
//!
//! Each part of a scenario offers candidate changes. Those on the causal chain of the worst incident go first. Each is
//! tested alone, and successive halving drops the worse half until a few remain. These are also tested in pairs, and
//! ranking and selection picks the winner, as in [tuning](super::tune). If two effects differ little relative to the
//! largest gain, the cheaper change ranks first.
//!
//! The default goal is the percentage of good requests. It is the success rate if the scenario sets no latency
//! threshold and most responses are slow anyway, and p99 latency if nearly all requests are good. Data loss takes
//! priority over all of these, because request metrics count a lost but acknowledged write as a success.
//!
//! Not tested: three changes at once, and pairs in which neither change helps alone.

use std::io;
use std::sync::atomic::AtomicBool;

use language::Loaded;
use language::schema::{LIMIT_DEFAULT, Scenario, split_reference, walk};
use language::text::{Diagnostics, key};
use sim_core::SimDuration;
use sim_core::figure::{Attention, Metric, MetricValue};
use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::DegradedPeriod;
use sim_core::strategy::CandidateChange;
use sim_core::study::{Comparison, StudyResults};

use super::aims::{Goal, Limit};
use super::analyse::{against, analyse};
use super::cell::Fingerprint;
use super::execute::{Sample, Work};
use super::factor::{Factor, Level};
use super::plan::{Plan, PlannedPoint};
use super::prepare::Prepared;
use super::request::Request;
use super::tune::{FIRST_STAGE, Race, Search};

/// The goal where nobody names one.
const GOAL: &str = "max good_share";
/// Events that are worth waiting for: some minutes on two cores.
const EVENTS: u64 = 1_500_000_000;
/// The most replications of each candidate in the first round.
const FIRST_MAX: u64 = 10;
/// Changes that are tried with each other.
const PAIRED: usize = 4;
/// Candidates that are left to the selection.
const FINALISTS: usize = 8;
/// Values that are tried of a range without steps.
const SPREAD: u32 = 5;
/// Cures that are told.
const TOLD: usize = 5;
/// A difference below this share of the largest gain does not matter.
pub const INDIFFERENCE: f64 = 0.05;
/// Where at least so many are served well, in percent, hardly anybody is served badly.
const NEARLY_ALL: f64 = 99.9;

/// What would have helped.
#[derive(Clone, Debug, PartialEq)]
pub struct Advice {
    /// All that was tried; the first point is the scenario without a change.
    pub results: StudyResults,
    /// Which of its metrics the goal is about.
    pub metric: usize,
    /// What helps, the best first; a handful at most.
    pub cures: Vec<Mitigation>,
    /// The worst that customers met without a change, in the first replication.
    pub trouble: Option<DegradedPeriod>,
    /// How customers fare without a change.
    pub standing: Standing,
    /// In which time an answer is a good one, if that is the same for all customers.
    pub within: Option<SimDuration>,
    /// Changes that were tried alone, and how many there were.
    pub tried: (usize, usize),
    /// Pairs of the best that were tried.
    pub pairs: usize,
    /// Runs in all.
    pub runs: u64,
    /// The probability with which the best finalist was selected, if there were enough runs for that.
    pub probability: Option<f64>,
}

/// How customers fare without a change, where nobody has named a goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// All were served well: there is nothing to cure.
    Well,
    /// Nearly all were, so that changes are judged by how long people wait.
    NearlyWell,
    /// There is something to cure, or a goal was named.
    Curable,
}

/// A change that helps, or a pair of them.
#[derive(Clone, Debug, PartialEq)]
pub struct Mitigation {
    /// Its point in the results.
    pub point: usize,
    /// The overrides that make it.
    pub set: Vec<String>,
    /// It compared with no change, by the goal's figure.
    pub effect: Comparison,
    /// What it costs more than no change, in hours of a server.
    pub server_hours: f64,
}

impl Request {
    /// Prepares the scenario and every change worth trying of it, with those of `own`; what makes no sense is left out.
    ///
    /// # Errors
    ///
    /// What is wrong with the scenario as it is, with the goal or its limits.
    #[inline]
    pub fn advisable(&mut self, own: &[Factor], stop: &AtomicBool) -> Result<Prepared, Diagnostics> {
        self.goal.get_or_insert_with(|| GOAL.to_owned());
        let mut prepared = self.prepare(stop)?;
        prepared.plan.points[0].label = "without change".to_owned();
        let scenario = &prepared.scenarios[0].scenario;
        let hours: Vec<Metric> = scenario.services.keys().map(|name| hours_of(name)).collect();
        let levers = scenario
            .levers()
            .into_iter()
            .map(|CandidateChange { about, path, value, .. }| (about, format!("{path}={value}")));
        let spread = |factor: &Factor| (0..SPREAD).map(|at| factor.at(f64::from(at) / f64::from(SPREAD))).collect();
        let own = own.iter().flat_map(|factor| factor.grid().unwrap_or_else(|| spread(factor)));
        let own: Vec<String> = own.flat_map(|level| level.settings).collect();
        // What somebody asks for has to make sense; of the levers, what does not is left out.
        for set in &own {
            crate::load(&self.scenario, &[&self.set[..], std::slice::from_ref(set)].concat())?;
        }
        let own = own.into_iter().map(|set| (set.clone(), set));
        for (about, set) in own.chain(levers).collect::<Vec<_>>() {
            self.add(&mut prepared, about, vec![set]);
        }
        prepared.plan.metrics.extend(hours);
        if !prepared.plan.metrics.contains(&answered()) {
            prepared.plan.metrics.push(answered());
        }
        Ok(prepared)
    }

    /// Adds a change to what is tried, unless it makes no sense or is there already; its point.
    #[inline]
    fn add(&self, prepared: &mut Prepared, about: String, set: Vec<String>) -> Option<usize> {
        let loaded = crate::load(&self.scenario, &[&self.set[..], &set].concat()).ok()?;
        let fingerprint = Fingerprint::of(&loaded);
        let points = &mut prepared.plan.points;
        if loaded.scenario.seed != prepared.plan.seed || points.iter().any(|point| point.fingerprint == fingerprint) {
            return None;
        }
        let levels = vec![Level { label: about.clone(), settings: set }];
        points.push(PlannedPoint { label: about, levels, fingerprint });
        prepared.scenarios.push(loaded);
        Some(points.len() - 1)
    }

    /// Adds every two of these points that set different things; the new points.
    #[inline]
    fn add_pairs(&self, prepared: &mut Prepared, points: &[usize]) -> Vec<usize> {
        let mut added = Vec::new();
        for (at, one) in points.iter().enumerate() {
            for other in &points[at + 1..] {
                let [a, b] = [one, other].map(|point| &prepared.plan.points[*point].levels[0]);
                let meet = |a: &String, b: &String| path(a).starts_with(path(b)) || path(b).starts_with(path(a));
                if !a.settings.iter().any(|one| b.settings.iter().any(|other| meet(one, other))) {
                    let set = [&a.settings[..], &b.settings].concat();
                    added.extend(self.add(prepared, format!("{}, and {}", a.label, b.label), set));
                }
            }
        }
        added
    }

    /// Tries what is [advisable](Request::advisable) and tells what helps; `None` if `work` was stopped before the first
    /// run. That gives all but the plan and its scenarios. After the first run `runs` is told how many are worth their
    /// time, and says how many there may be.
    ///
    /// # Errors
    ///
    /// If the store cannot be written.
    #[inline]
    pub fn advise(
        &self,
        mut prepared: Prepared,
        work: &Work<'_>,
        runs: &dyn Fn(u64) -> u64,
    ) -> io::Result<Option<Advice>> {
        let changes = prepared.plan.points.len() - 1;
        let mut samples = vec![Vec::new(); 1 + changes];
        let unchanged = Work { plan: &prepared.plan, scenarios: &prepared.scenarios, ..*work };
        unchanged.extend(&mut samples, &[0], 1)?;
        let Some(first) = samples[0].first() else { return Ok(None) };
        let runs = runs((EVENTS / first.events.max(1)).max(3 * samples.len() as u64));
        let each = (runs / (6 * samples.len() as u64)).clamp(1, FIRST_MAX) as u32;
        unchanged.extend(&mut samples, &[0], each)?;
        let scenario = &prepared.scenarios[0].scenario;
        let within = patience(scenario);
        let standing = match self.goal.as_deref() {
            Some(GOAL) => judge(&mut prepared.plan, scenario, &samples[0]),
            _ => Standing::Curable,
        };
        let trouble = if standing == Standing::Well { None } else { worst(&prepared.scenarios[0], work.stop) };
        let order = by_cause(&prepared.plan, scenario, trouble.as_ref());
        let alone = Work { plan: &prepared.plan, scenarios: &prepared.scenarios, ..*work };
        let mut trial = Trial { race: Race { work: &alone, samples }, runs };
        let (mut field, each) =
            if standing == Standing::Well { (Vec::new(), each) } else { trial.halve(order, each)? };
        // Pairs take half of what is left at most.
        let is_affordable = |count: &usize| (count * count) as u64 * u64::from(each) <= trial.left();
        let paired = (0..=PAIRED).rev().find(is_affordable).unwrap_or(0);
        let best: Vec<usize> = field.iter().copied().filter(|&point| trial.helps(point)).take(paired).collect();
        let mut samples = trial.race.samples;
        field.extend(self.add_pairs(&mut prepared, &best));
        samples.resize(prepared.plan.points.len(), Vec::new());
        let all = Work { plan: &prepared.plan, scenarios: &prepared.scenarios, ..*work };
        let mut trial = Trial { race: Race { work: &all, samples }, runs };
        trial.extend(&field, each)?;
        trial.sort(&mut field);
        field.truncate(FINALISTS);
        let probability = trial.select(&field)?;
        let (results, cures) = trial.tell()?;
        let tried = |points: &[Vec<Sample>]| points.iter().filter(|samples| !samples.is_empty()).count();
        let (alone, pairs) = trial.race.samples[1..].split_at(changes);
        Ok(Some(Advice {
            metric: trial.metric(),
            results,
            cures,
            trouble,
            standing,
            within,
            tried: (tried(alone), changes),
            pairs: tried(pairs),
            runs: trial.spent(),
            probability,
        }))
    }
}

/// The worst trouble of the first replication, with its causes; cells keep only figures.
#[inline]
fn worst(loaded: &Loaded, stop: &AtomicBool) -> Option<DegradedPeriod> {
    let once = Scenario { replications: 1, ..loaded.scenario.clone() };
    let run = crate::run::run(&once, &loaded.inputs, &(), stop);
    run.results.troubles.into_iter().next().filter(|_| !run.interrupted)
}

/// Orders the candidate changes: the user's own, then those along the causal chain from its root, then the rest.
#[inline]
fn by_cause(plan: &Plan, scenario: &Scenario, incident: Option<&DegradedPeriod>) -> Vec<usize> {
    let chain: Vec<&str> = incident
        .iter()
        .flat_map(|incident| incident.why.chain.iter().rev().map(|cause| &cause.at).chain([&incident.subject]))
        .map(String::as_str)
        .collect();
    let parts = parts_by_path(scenario);
    let mut order: Vec<usize> = (1..plan.points.len()).collect();
    order.order_by_key(|point| {
        let Level { label, settings } = &plan.points[*point].levels[0];
        // The user's own changes are labelled with their override.
        (!settings.contains(label)).then(|| {
            let part = part_of(&settings[0], &parts);
            chain.iter().position(|name| Some(*name) == part).unwrap_or(usize::MAX)
        })
    });
    order
}

/// The path and name of each service, component and workload. The path of a call has the name of the called service.
fn parts_by_path(scenario: &Scenario) -> Vec<(String, &str)> {
    let mut parts = Vec::new();
    for (name, service) in &scenario.services {
        let path = format!("services.{}", key(name));
        for (endpoint, steps) in &service.endpoints {
            walk(&format!("{path}.endpoints.{}", key(endpoint)), steps, &mut |path, step| {
                let calls = step.calls().iter().enumerate();
                parts.extend(calls.map(|(index, call)| (step.path_of_call(path, index), split_reference(&call.to).0)));
            });
        }
        parts.push((path, name.as_str()));
    }
    parts.extend(scenario.components.keys().map(|name| (format!("components.{}", key(name)), name.as_str())));
    parts.extend(scenario.workloads.keys().map(|name| (format!("workloads.{}", key(name)), name.as_str())));
    parts
}

/// The innermost of `parts` that the override `set` changes.
fn part_of<'a>(set: &str, parts: &[(String, &'a str)]) -> Option<&'a str> {
    let is_inside = |path: &str| set.strip_prefix(path).is_some_and(|rest| rest.starts_with(['.', '[', '=']));
    parts.iter().filter(|(path, _)| is_inside(path)).max_by_key(|(path, _)| path.len()).map(|(_, name)| *name)
}

/// Chooses what changes are judged by, where nobody has said, from the runs without one.
#[inline]
fn judge(plan: &mut Plan, scenario: &Scenario, samples: &[Sample]) -> Standing {
    let served = plan.goal.as_ref().expect("there is the usual one").metric.clone();
    let mean = |metric: &Metric| {
        samples.iter().map(|sample| sample.values[plan.index_of(metric)]).sum::<f64>() / samples.len() as f64
    };
    let losses =
        plan.metrics.iter().filter(|metric| metric.attention == Attention::Loss).map(|metric| (mean(metric), metric));
    if let Some((_, metric)) = losses.filter(|(lost, _)| *lost > 0.0).max_by(|a, b| a.0.total_cmp(&b.0)) {
        plan.goal = Some(Goal { metric: metric.clone(), least: true });
        return Standing::Curable;
    }
    let (good, ok) = (mean(&served), mean(&answered()));
    if good >= 100.0 {
        return Standing::Well;
    }
    let slowest = plan.metrics.iter().find(|metric| metric.label() == metric::LATENCY_ALL_P99).cloned();
    if let Some(metric) = slowest.filter(|_| good >= NEARLY_ALL) {
        plan.goal = Some(Goal { metric, least: true });
        let text = format!("{} > {NEARLY_ALL}%", served.label());
        plan.limits.push(Limit { metric: served, below: false, value: NEARLY_ALL, text });
        return Standing::NearlyWell;
    }
    let is_limited = scenario.workloads.keys().any(|name| scenario.limit(name).is_some());
    // It is slow by nature, or worse things happen than late answers.
    if !is_limited && ok >= 1.0 && (good < 1.0 || good < ok / 2.0 && ok - good < 100.0 - ok) {
        plan.goal = Some(Goal { metric: answered(), least: false });
    }
    Standing::Curable
}

/// In which time an answer is a good one, if that is the same for all customers.
#[inline]
fn patience(scenario: &Scenario) -> Option<SimDuration> {
    let mut limits = scenario.workloads.keys().map(|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT));
    let first = limits.next()?;
    limits.all(|limit| limit == first).then_some(first)
}

/// The path of an override.
#[inline]
fn path(set: &str) -> &str {
    set.split_once('=').map_or(set, |(path, _)| path)
}

/// The share of customers who are answered at all.
#[inline]
fn answered() -> Metric {
    MetricValue::new("run", "", metric::OK_SHARE, "%", 0.0).higher().metric
}

/// What the replicas of a service were there for, where their number can change.
#[inline]
fn hours_of(service: &str) -> Metric {
    MetricValue::new("service", service, metric::REPLICA_HOURS, "h", 0.0).lower().metric
}

/// A race with so many runs to spend. Its first point is the scenario without a change.
struct Trial<'a> {
    race: Race<'a>,
    runs: u64,
}

impl Trial<'_> {
    #[inline]
    fn spent(&self) -> u64 {
        self.race.samples.iter().map(|samples| samples.len() as u64).sum()
    }

    #[inline]
    fn left(&self) -> u64 {
        self.runs.saturating_sub(self.spent())
    }

    /// Runs `points` until each has had so many replications, or as many as can be afforded; whether all have.
    #[inline]
    fn extend(&mut self, points: &[usize], replications: u32) -> io::Result<bool> {
        let had = |point: &usize| self.race.samples[*point].len() as u32;
        let missing = |each: u32| points.iter().map(|point| u64::from(each.saturating_sub(had(point)))).sum::<u64>();
        let each = (0..=replications).rev().find(|each| missing(*each) <= self.left()).unwrap_or(0);
        Ok(self.race.extend(points, each)? && each == replications)
    }

    /// The best first; who was never run is left out.
    #[inline]
    fn sort(&self, points: &mut Vec<usize>) {
        points.retain(|&point| !self.race.samples[point].is_empty());
        points.order_by(|a, b| self.race.rank(*a).total_cmp(&self.race.rank(*b)).then(a.cmp(b)));
    }

    #[inline]
    fn helps(&self, point: usize) -> bool {
        self.race.violation(point) == 0.0 && self.race.rank(point) < self.race.rank(0)
    }

    #[inline]
    fn metric(&self) -> usize {
        let plan = self.race.work.plan;
        plan.index_of(&plan.goal.as_ref().expect("it has one by now").metric)
    }

    /// Runs the `field` `each` so often, then drops the worse half again and again, with half of the runs; who is left,
    /// the best first, and how often each was run.
    #[inline]
    fn halve(&mut self, mut field: Vec<usize>, mut each: u32) -> io::Result<(Vec<usize>, u32)> {
        // Some runs are kept, since a single one of each decides nothing.
        field.truncate(2 * self.left() as usize / 3);
        while self.extend(&field, each)? && field.len() > FINALISTS && self.left() >= self.runs / 2 {
            self.sort(&mut field);
            field.truncate(field.len().div_ceil(2).max(FINALISTS));
            each *= 2;
            self.extend(&[0], each)?;
        }
        self.sort(&mut field);
        Ok((field, each))
    }

    /// Finds the best of `finalists`, if there are enough runs for that; the probability that it was found.
    #[inline]
    fn select(&mut self, finalists: &[usize]) -> io::Result<Option<f64>> {
        let helpful: Vec<usize> = finalists.iter().copied().filter(|&point| self.helps(point)).collect();
        // Whoever is told is run as often as the best in the end.
        let all = helpful.len() + TOLD + 1;
        if helpful.is_empty()
            || self.left() < all as u64 * u64::from(FIRST_STAGE)
            || !self.extend(&helpful, FIRST_STAGE)?
        {
            return Ok(None);
        }
        let search = Search::default();
        let cap = self.most(&helpful) + (self.left() / all as u64) as u32;
        let search = Search { cap: cap.min(search.cap), ..search };
        let selected = self.race.select(&helpful, &search)?;
        Ok(selected.filter(|(_, rivals)| rivals.is_empty()).map(|_| search.probability))
    }

    /// What a run at `point` takes: what autoscalers had running, and what the file orders of the rest.
    #[inline]
    fn server_hours(&self, point: usize) -> f64 {
        let scenario = &self.race.work.scenarios[point].scenario;
        let hours = scenario.duration.saturating_sub(scenario.warm_up).as_secs_f64() / 3_600.0;
        let of = |(name, service): (&String, &crate::schema::Service)| match scenario.is_scaled(service) {
            true => self.race.mean(point, self.race.work.plan.index_of(&hours_of(name))),
            false => hours * service.all_groups().iter().map(|group| f64::from(group.replicas)).sum::<f64>(),
        };
        scenario.services.iter().map(of).sum()
    }

    /// The most replications that one of `points` has had.
    #[inline]
    fn most(&self, points: &[usize]) -> u32 {
        points.iter().map(|&point| self.race.samples[point].len() as u32).max().unwrap_or(0)
    }

    /// All figures, and what helps: told from the same customers, line by line.
    #[inline]
    fn tell(&mut self) -> io::Result<(StudyResults, Vec<Mitigation>)> {
        let all: Vec<usize> = (1..self.race.samples.len()).collect();
        let mut told: Vec<usize> = self.conclude(&all, usize::MAX).1.iter().map(|cure| cure.point).collect();
        if !told.is_empty() {
            told.insert(0, 0);
            self.extend(&told, self.most(&told).max(FIRST_STAGE))?;
        }
        // A single run decides nothing.
        told.retain(|&point| self.race.samples[point].len() > 1);
        let common = told.iter().map(|&point| self.race.samples[point].len()).min().unwrap_or(usize::MAX);
        told.retain(|&point| point != 0);
        Ok(self.conclude(&told, common))
    }

    /// All figures by the first `replications`, and which of `points` have helped.
    #[inline]
    fn conclude(&self, points: &[usize], replications: usize) -> (StudyResults, Vec<Mitigation>) {
        let mut plan = self.race.work.plan.clone();
        plan.groups.clear();
        let first = |samples: &Vec<Sample>| samples[..samples.len().min(replications)].to_vec();
        let results = analyse(&plan, &self.race.samples.iter().map(first).collect::<Vec<_>>());
        let goal = plan.goal.as_ref().expect("it has one by now");
        let metric = self.metric();
        let compared = |base: usize, others: &[usize]| against(&plan, &results, metric, base, others).comparisons;
        let gain = |one: &Comparison| goal.worth(one.difference);
        let surely = |one: &Comparison| one.interval.is_none_or(|(low, high)| low > 0.0 || high < 0.0);
        let is_allowed = |&point: &usize| !self.race.samples[point].is_empty() && self.race.violation(point) == 0.0;
        let allowed: Vec<usize> = points.iter().copied().filter(is_allowed).collect();
        let helpful = compared(0, &allowed).into_iter().filter(|effect| gain(effect) > 0.0 && surely(effect));
        let mut cures: Vec<Mitigation> = helpful
            .map(|effect| Mitigation {
                point: effect.other,
                set: plan.points[effect.other].levels[0].settings.clone(),
                server_hours: self.server_hours(effect.other) - self.server_hours(0),
                effect,
            })
            .collect();
        cures.order_by(|a, b| gain(&b.effect).total_cmp(&gain(&a.effect)));
        let matters = INDIFFERENCE * cures.first().map_or(0.0, |best| gain(&best.effect));
        // A pair is worth its second change only where it does better than either alone.
        let singles: Vec<Mitigation> = cures.iter().filter(|cure| cure.set.len() == 1).cloned().collect();
        let is_as_good = |one: &Mitigation, pair: &Mitigation| {
            let mut apart = compared(pair.point, &[one.point]).into_iter();
            pair.set.contains(&one.set[0]) && apart.all(|apart| !surely(&apart) || gain(&apart) >= -matters)
        };
        cures.retain(|cure| cure.set.len() == 1 || !singles.iter().any(|one| is_as_good(one, cure)));
        let mut told: Vec<Mitigation> = Vec::new();
        while let Some(best) = cures.first().filter(|_| told.len() < TOLD) {
            // Of what helps alike the cheapest and simplest, and what was offered first.
            let alike = cures.iter().filter(|cure| gain(&cure.effect) >= gain(&best.effect) - matters);
            let order = |a: &&Mitigation, b: &&Mitigation| {
                let cost = a.server_hours.max(0.0).total_cmp(&b.server_hours.max(0.0));
                cost.then(a.set.len().cmp(&b.set.len())).then(a.point.cmp(&b.point))
            };
            let next = alike.min_by(order).unwrap_or(best).clone();
            // Of several values of one setting one is enough.
            cures.retain(|cure| !cure.set.iter().map(|set| path(set)).eq(next.set.iter().map(|set| path(set))));
            told.push(next);
        }
        (results, told)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use language::text::Source;

    use super::*;

    #[test]
    fn a_change_belongs_to_the_part_that_its_path_names() {
        let text = r#"Scenario(
            name: "parts", duration: "1min",
            components: { "pages": Cache(entries: 10) },
            services: {
                "my shop": (endpoints: { "buy": [Use(of: "pages", steps: [All([(to: "db"), (to: "db2")])])] }),
                "db": (endpoints: { "read": [Work("1ms")] }),
                "db2": (endpoints: { "read": [Work("1ms")] }),
            },
            workloads: { "users": (to: "my shop/buy", rate: "1/s", keys: Uniform(keys: 10)) },
        )"#;
        let scenario = crate::parse(&Source::new("parts.ron", text), Path::new("")).unwrap().scenario;
        let parts = parts_by_path(&scenario);
        for (set, part) in [
            (r#"services."my shop".replicas=2"#, Some("my shop")),
            (r#"services."my shop".endpoints.buy[0].steps[0][1].policies=[]"#, Some("db2")),
            ("services.db2.queue=20", Some("db2")),
            ("components.pages=Cache()", Some("pages")),
            ("workloads.users.policies=[]", Some("users")),
            ("cluster.api.servers=9", None),
        ] {
            assert_eq!(part_of(set, &parts), part, "{set}");
        }
    }
}
