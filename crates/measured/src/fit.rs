//! From what was recorded to the figures of a scenario.
//!
//! Rates, mixes and calls are counted. How long work takes is not: a recording shows how long requests took, and under load
//! they have waited for a worker or a processor as well. So the scenario is run at the rates that were recorded, and its work
//! made shorter or longer until its requests take as long as the recorded ones did; what they wait in the run is what they
//! are taken to have waited. Errors are found in the same way, since a caller fails with whom it calls. This rests on what the
//! scenario says of workers and replicas. Where nobody knows the rate, waiting cannot be told from work and stays in it.
//!
//! Only guesses are replaced. What a recording has and the scenario has not is said.

use std::collections::BTreeMap;
use std::path::Path;

use scenarios::schema::Scenario;
use scenarios::text::{Diagnostics, Source, key};
use sim_core::Ratio;

use crate::edit::{Edited, significant};
use crate::rehearse::{Table, rehearse};
use crate::seen::Seen;
use crate::sight::{Sight, listed};
use crate::skeleton::skeleton;
use crate::work::{self, TOLERANCE};
use crate::{Recordings, calls, metrics, spans, traffic};

/// Runs at most, each with better figures than the one before.
const RUNS_MAX: usize = 10;
/// A scenario with measured figures, and how far to believe it.
#[derive(Clone, Debug)]
pub struct Fitted {
    /// The file.
    pub source: Source,
    /// What recordings have and the scenario has not, and what was left as it is; sentences.
    pub notes: Vec<String>,
    /// Endpoint by endpoint what was measured, and what the new scenario shows in a short run.
    pub rows: Vec<Row>,
}

/// An endpoint, measured and simulated.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// "service/endpoint".
    pub place: String,
    /// What the recordings say.
    pub measured: Figures,
    /// What the run says.
    pub simulated: Figures,
}

/// What both can say of an endpoint; none where it is not known.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Figures {
    /// Requests a second.
    pub rate: Option<f64>,
    /// The share that went well.
    pub ok: Option<f64>,
    /// How long half of the answers took at most, 95 % and 99 % of them; in seconds.
    pub latency: [Option<f64>; 3],
}

impl Figures {
    /// All of them by name.
    pub fn all(&self) -> [(&'static str, Option<f64>); 5] {
        let [p50, p95, p99] = self.latency;
        [("rate", self.rate), ("ok", self.ok), ("p50", p50), ("p95", p95), ("p99", p99)]
    }

    /// These, and of `others` what is not among them.
    fn or(self, others: Figures) -> Figures {
        let [p50, p95, p99] = [0, 1, 2].map(|at| self.latency[at].or(others.latency[at]));
        Figures { rate: self.rate.or(others.rate), ok: self.ok.or(others.ok), latency: [p50, p95, p99] }
    }

    fn of(seen: &Seen<String>, seconds: Option<f64>) -> Figures {
        // A quantile needs some requests beyond it.
        let quantile = |q: f64| {
            let is_known = seen.latency.count() as f64 * (1.0 - q) >= 3.0;
            is_known.then(|| seen.latency.quantile(q) as f64 / 1e9)
        };
        let is_counted = seen.ended > 0.0;
        Figures {
            rate: seconds.filter(|_| is_counted).map(|seconds| seen.ended / seconds),
            ok: is_counted.then(|| 1.0 - seen.failures()),
            latency: [0.5, 0.95, 0.99].map(quantile),
        }
    }
}

impl Recordings {
    /// Puts what was measured in place of a scenario's guesses; files that it names are relative to `folder`.
    ///
    /// # Errors
    ///
    /// What is wrong with the scenario.
    pub fn fit(&self, source: Source, folder: &Path) -> Result<Fitted, Diagnostics> {
        let visits = spans::visits(&self.spans);
        let metrics = metrics::summary(self.series.clone());
        let mut notes = Vec::new();
        let mut edited = Edited::new(source);
        let mut scenario = Scenario::from_source(edited.source())?;
        if scenario.services.is_empty() {
            let seen = [&visits.seen, &self.requests, &metrics.seen].into_iter().find(|seen| !seen.is_empty());
            let (services, workloads) = skeleton(seen.unwrap_or(&visits.seen), &visits.first);
            edited.set("services", &services, "")?;
            if scenario.workloads.is_empty() {
                edited.set("workloads", &workloads, "")?;
            }
            scenario = Scenario::from_source(edited.source())?;
        }
        let traced = Sight::new(&scenario, &visits.seen, self.named(&["spans"]), &mut notes);
        calls::correct(&mut edited, &traced, &mut notes)?;
        scenario = Scenario::from_source(edited.source())?;
        let logged = Sight::new(&scenario, &self.requests, self.named(&["requests"]), &mut notes);
        let scraped = Sight::new(&scenario, &metrics.seen, self.named(&["series", "samples"]), &mut notes);
        if !metrics.unknown.is_empty() {
            let names = listed(metrics.unknown.iter().cloned());
            notes.push(format!("{} has metrics that say nothing here: {names}", scraped.files));
        }
        let asked = if logged.table.is_empty() { &scraped } else { &logged };
        let seconds = asked.window().map(|(begin, end)| (end - begin) as f64);
        let is_loaded = traffic::set(&mut edited, &scenario, asked, (&traced, &visits.first), &mut notes)?;
        let sights = [&traced, &logged, &scraped];
        let busy = work::busy(&scenario, &metrics.cores, &scraped);
        let mut unknown = work::unknown(&mut edited, &scenario, sights, &busy, is_loaded);
        let mut errors = errors_of(&edited, &scenario, sights);
        let mut run = 0;
        let (fitted, simulated, length) = loop {
            let mut next = edited.clone();
            unknown.iter().try_for_each(|one| one.write(&mut next))?;
            for (service, (share, _, how)) in errors.iter().filter(|(_, (share, ..))| *share > 0.0) {
                let share = Ratio::new(significant(*share, 3));
                next.set(&format!("services.{}.error_rate", key(service)), &format!("\"{share}\""), how)?;
            }
            let loaded = scenarios::parse(next.source(), folder)?;
            let Some((simulated, length)) = rehearse(&loaded, seconds) else {
                notes.push(
                    "the scenario holds too much at once for a run: what was measured is more than it can do".into(),
                );
                break (next, Table::new(), 1.0);
            };
            run += 1;
            let mut is_near = true;
            for one in &mut unknown {
                is_near &= one.adjust(sights, &simulated);
            }
            for (service, (share, measured, _)) in &mut errors {
                let difference = *measured - failures(service, sights, Some(&simulated)).unwrap_or(0.0);
                *share = (*share + difference).clamp(0.0, 1.0);
                is_near &= difference.abs() < TOLERANCE;
            }
            if is_near || run == RUNS_MAX {
                break (next, simulated, length);
            }
        };
        notes.extend(unknown.iter().filter_map(|one| one.note(&edited)));
        let rows = rows([&logged, &traced, &scraped], &simulated, length);
        Ok(Fitted { source: fitted.finish(), notes, rows })
    }

    /// The files that have such things, and what it is that they have.
    fn named(&self, kinds: &[&'static str]) -> (String, &'static str) {
        let files = self.files.iter().filter(|told| kinds.contains(&told.what));
        let names: Vec<&str> = files.map(|told| told.file.rsplit(['/', '\\']).next().unwrap_or(&told.file)).collect();
        (names.join(", "), if kinds[0] == "spans" { "spans" } else { "requests" })
    }
}

/// The share of errors that nobody has given, by service; what was measured, and of what.
fn errors_of(edited: &Edited, scenario: &Scenario, sights: [&Sight; 3]) -> BTreeMap<String, (f64, f64, String)> {
    let unknown = |name: &String| {
        let path = format!("services.{}.error_rate", key(name));
        let is_open = !edited.has(&path) || edited.is_open(&path);
        let measured = failures(name, sights, None).filter(|_| is_open)?;
        let sight = sights.into_iter().find(|sight| sight.of_service(name).next().is_some())?;
        let count: f64 = sight.of_service(name).map(|(_, seen)| seen.ended).sum();
        Some((name.clone(), (measured, measured, format!("errors of {}", sight.how(count)))))
    };
    scenario.services.keys().filter_map(unknown).collect()
}

/// The share of a service's requests that fail, as was measured or as a run shows it; by itself where that is known.
fn failures(service: &str, sights: [&Sight; 3], run: Option<&Table>) -> Option<f64> {
    let sight = sights.into_iter().find(|sight| sight.of_service(service).any(|(_, seen)| seen.ended > 0.0))?;
    let is_alone = sight.of_service(service).all(|(_, seen)| seen.failed_alone.is_some());
    let seen = sight.of_service(service).filter_map(|(place, seen)| run.map_or(Some(seen), |run| run.get(place)));
    let failed = |seen: &Seen<String>| if is_alone { seen.failed_alone.unwrap_or(0.0) } else { seen.failed };
    let (failed, ended) = seen.fold((0.0, 0.0), |sum, seen| (sum.0 + failed(seen), sum.1 + seen.ended));
    (ended > 0.0).then(|| failed / ended)
}

/// Each endpoint that was measured; customers' own view first.
fn rows(sights: [&Sight; 3], simulated: &Table, length: f64) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for sight in sights {
        let seconds = sight.window().map(|(begin, end)| (end - begin) as f64);
        for (place, seen) in &sight.table {
            let figures = Figures::of(seen, seconds.filter(|_| !seen.arrivals.is_empty()));
            match rows.iter_mut().find(|row| row.place == *place) {
                Some(row) => row.measured = row.measured.or(figures),
                None => {
                    let run = simulated.get(place).map(|run| Figures::of(run, Some(length)));
                    rows.push(Row { place: place.clone(), measured: figures, simulated: run.unwrap_or_default() });
                }
            }
        }
    }
    rows
}
