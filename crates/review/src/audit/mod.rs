//! Audits one version of a system: runs the drills of a review on it, and tests the usual remedy of each weak point.
//!
//! A missing best practice is a finding only if a drill does harm, and the remedy significantly reduces that harm. The
//! remedies of a service are applied on top of each other, and must then pass a review against the system without them.

mod bench;
mod extent;
mod live_cluster;
mod lost_data;
mod mistakes;
mod progress;
mod remedies;
mod results;
mod treatment;
mod versions;
mod weaknesses;

use std::collections::BTreeMap;

use gameday_loader::schema::split_reference;
use gameday_studies::driver::Driver;
use gameday_studies::trials::runner::{Assumed, Error, Halt, TrialRunner};
use import::layout::Snapshot;
use import::summary::Position;

use self::bench::{Bench, Outcome};
use self::extent::Extent;
use self::lost_data::Loss;
pub use self::progress::listed;
pub use self::results::{Audit, Exposure, TestedRemedy, WeakPoint};
pub use self::versions::Subject;
use self::weaknesses::Weakness;
use super::case::Case;
use super::comparison::Background;
use super::drill::{Drill, Kind};
use super::harm_metrics::Measure;
use super::scenario_versions::UNREADABLE;
use crate::assumptions::Assumptions;

/// Without a fault, a workload may lose this fraction of its requests.
const IDLE_SHARE: f64 = 0.02;

/// The settings of an audit.
#[derive(Debug)]
pub struct Settings {
    /// The name of the target, with which the id of each finding starts.
    pub target: String,
    /// The assumptions to apply.
    pub assumptions: Option<Assumptions>,
    /// Overrides, each written "path=value".
    pub overrides: Vec<String>,
    /// The base seed. It defaults to that of the scenario.
    pub seed: Option<u64>,
    /// The maximum number of seeds per drill.
    pub cap: u32,
    /// The reason for each accepted finding, by its id.
    pub accepted: BTreeMap<String, String>,
}

/// Audits `subject`. If the driver is stopped early, returns the findings so far.
///
/// `progress` gets the candidates before the first simulation, and a line for each service as its drills end.
///
/// # Errors
///
/// If the system is invalid, or if the store cannot be written.
pub fn audit(
    subject: &Subject,
    settings: &Settings,
    driver: Driver<'_>,
    progress: &(dyn Fn(&str) + Sync),
) -> Result<Audit, Error> {
    let runner = &TrialRunner::new(driver);
    let (system, background, idle_losses, extent, gaps, audit) = Default::default();
    let mut auditor =
        Auditor { subject, settings, runner, progress, system, background, idle_losses, extent, gaps, audit };
    let case = auditor.case(subject, subject);
    case.validate()?;
    let bench = Bench::new(&case, runner)?;
    match runner.assuming(Assumed::Guesses, || auditor.run(bench)) {
        Err(Halt::Store(error)) => return Err(Error::Store(error)),
        Err(Halt::Stopped) => auditor.audit.stopped_early = true,
        Ok(()) => {}
    }
    let mut known: Vec<&String> = Vec::new();
    for (occasion, gap) in &auditor.gaps {
        if known.iter().all(|known| !gap.contains(*known)) {
            known.push(gap);
            auditor.audit.doubts.extend(occasion.iter().map(|occasion| format!("{occasion}, {gap}.")));
        }
    }
    Ok(Audit { runs: runner.runs(), ..auditor.audit })
}

struct Auditor<'a> {
    subject: &'a Subject,
    settings: &'a Settings,
    runner: &'a TrialRunner<'a>,
    progress: &'a (dyn Fn(&str) + Sync),
    /// The whole of `subject`, which the audits of all services share. `None` before they begin.
    system: Option<&'a Bench<'a>>,
    background: Background,
    /// The data that the system loses without a fault.
    idle_losses: Vec<Loss>,
    /// What the audit of the current service leaves out.
    extent: Extent,
    /// Each gap with the occasion that exposes it. A mistake has none, because it is a finding already.
    gaps: Vec<(Option<String>, String)>,
    audit: Audit,
}

impl<'a> Auditor<'a> {
    fn case<'b>(&'b self, base: &'b Subject, head: &'b Subject) -> Case<'b> {
        let Settings { assumptions, overrides, seed, cap, .. } = self.settings;
        Case {
            base: &base.side,
            head: &head.side,
            lazy_versions: [&base.version, &head.version],
            assumptions: assumptions.as_ref(),
            overrides,
            seed: *seed,
            cap: *cap,
            is_quick: true,
            left_out: Some(&self.extent.left_out),
        }
    }

    /// Two versions under the same conditions. `None` if a remedy has made one invalid.
    fn bench(&self, base: &Subject, head: &Subject) -> Option<Bench<'a>> {
        self.bench_of(&self.case(base, head))
    }

    /// The same with all connected services. `None` also if [`Auditor::bench`] has them already.
    fn whole_bench(&self, base: &Subject, head: &Subject) -> Option<Bench<'a>> {
        let case = Case { left_out: Some(&self.extent.unconnected), ..self.case(base, head) };
        self.extent.is_slice().then(|| self.bench_of(&case)).flatten()
    }

    /// Calls `work` with all connected services of `version`. Returns `None` if [`Auditor::bench`] has them already.
    fn on_whole<T>(&self, version: &Subject, work: impl FnOnce(&Bench<'_>) -> T) -> Option<T> {
        match self.system {
            Some(system) if self.extent.is_slice() && std::ptr::eq(version, self.subject) => Some(work(system)),
            _ => self.whole_bench(version, version).as_ref().map(work),
        }
    }

    fn bench_of(&self, case: &Case<'_>) -> Option<Bench<'a>> {
        let mut bench = Bench::new(case, self.runner).ok()?;
        bench.comparison.background = self.background.clone();
        Some(bench)
    }

    fn run(&mut self, mut bench: Bench<'_>) -> Result<(), Halt> {
        self.add_mistakes(&bench);
        if bench.has_events() && self.subject.side.snapshot().is_none() {
            let doubt =
                "The scenario's own faults, actions and releases were not audited. Test them with `gameday run`.";
            self.doubt(doubt.to_owned());
        }
        let own = bench.scenario().services.keys().filter(|name| self.subject.position(name, None).is_some());
        let own = own.filter(|name| !self.subject.side.snapshot().is_some_and(|own| own.is_scaled_to_zero(name)));
        let own = Vec::from_iter(own.cloned());
        self.announce_candidates(bench.scenario(), &own);

        let idle = bench.run(Drill::of_system(Kind::NoFault))?;
        if let Some(error) = idle.runs.error() {
            self.doubt(format!("The system could not be simulated: {error}."));
            return Ok(());
        }
        Bench::gaps(&idle).into_iter().for_each(|(_, gap)| self.gap("Even without a fault", &gap));
        self.audit_without_fault(&bench)?;
        self.background = Background::of(&idle.runs);
        bench.comparison.background = self.background.clone();
        self.audit_nodes_and_zones(&bench)?;
        let is_invented = |name: &str| {
            let mut targets = bench.scenario().workloads.values().flat_map(|own| own.targets());
            self.subject.side.snapshot().is_some_and(|own| own.has_no_port(name))
                && targets.any(|(_, to)| split_reference(to).0 == name)
                && self.settings.assumptions.is_none()
        };
        let is_used = |name: &&String| {
            !is_invented(name) && idle.runs.first().metric("service", name, "rate").is_some_and(|rate| rate > 0.0)
        };
        let (used, unused): (Vec<&String>, Vec<&String>) = own.iter().partition(is_used);
        if !unused.is_empty() {
            let names = Vec::from_iter(unused.iter().map(|name| name.as_str()));
            (self.progress)(&format!("Not tested, for lack of requests: {}", listed(&names)));
            let names = names.join(", ");
            self.doubt(format!(
                "No request reaches {names}, so no fault was injected there. Give the calls with --assume."
            ));
        }
        self.audit_services(&used, &bench, idle.runs.first())
    }

    /// Reports the data that is lost and the requests that fail without a fault.
    ///
    /// Requests do not count if a mistake may be the cause. A mistake is reported by itself, and a reference to an object
    /// that is deployed elsewhere makes requests fail in the simulation only.
    fn audit_without_fault(&mut self, bench: &Bench<'_>) -> Result<(), Halt> {
        let affected = mistakes::affected_workloads(bench.scenario(), &bench.sides[0].mistakes);
        let mut idle = bench.run(Drill::of_system(Kind::NoFault))?;
        self.idle_losses = idle.losses();
        for loss in &self.idle_losses {
            self.audit.findings.push(self.lost_data(bench, &idle, "system", loss));
        }

        idle.runs.workloads.retain(|name| !affected.contains(name));

        if bench.worst_share(&idle) > IDLE_SHARE {
            let point = self.unexplained(bench, &idle, &Measure::Requests, ("system", "fails-without-fault"));
            (self.progress)(&format!("{}: confirmed {}", point.subject, point.kind));
            self.audit.findings.push(point);
        }
        Ok(())
    }

    /// Adds the mistakes in the configuration, and what could not be read.
    fn add_mistakes(&mut self, bench: &Bench<'_>) {
        let side = &self.subject.side;
        self.audit.guesses = bench.sides[0].loaded.as_ref().map_or(0, |loaded| loaded.guesses.len());
        for flaw in bench.sides[0].mistakes.iter().chain(&side.unread()) {
            let position = side.position(flaw);
            // Whatever other pods a budget may select, it leaves those in the files unprotected.
            let is_budget = flaw.kind.starts_with("PodDisruptionBudget ");
            if flaw.kind == UNREADABLE {
                let place = position.map(|own| own.to_string()).unwrap_or_default();
                self.doubt(format!("{place} cannot be read, so it was not audited."));
            } else if !flaw.may_exist_elsewhere || is_budget {
                self.gaps.push((None, flaw.message.clone()));
                let field = flaw.kind.rsplit([' ', '.']).next().unwrap_or_default();
                self.report(&format!("{}.{field}", flaw.name), "mistake", sentence(&flaw.message), None, position);
            }
        }
        let missing = side.snapshot().map(Snapshot::missing_settings).unwrap_or_default();
        if !missing.is_empty() {
            self.doubt(format!("The target was rendered without {}.", missing.join("; ")));
        }
        if let Some(file) = side.snapshot().filter(|_| !side.has_cluster()).and_then(Snapshot::other_deployment) {
            self.doubt(format!("Production may be deployed from {file}, which gameday cannot read."));
        }
        self.audit.notes.extend(bench.sides[0].unused.iter().map(|text| format!("{text}.")));
    }

    fn point(&self, subject: &str, kind: &'static str, cause: String, position: Option<Position>) -> WeakPoint {
        let id = format!("{}/{subject}/{kind}", self.settings.target);
        let accepted = self.settings.accepted.get(&id).cloned();
        WeakPoint {
            id,
            kind,
            subject: subject.to_owned(),
            cause,
            position,
            effect: None,
            remedy: None,
            no_remedy: None,
            accepted,
        }
    }

    fn weak_point(&self, name: &str, weakness: &Weakness) -> WeakPoint {
        self.point(
            name,
            weakness.name,
            format!("{name} {}.", weakness.cause),
            self.subject.position(name, Some(weakness)),
        )
    }

    /// A finding that is none of the known weaknesses, with the root cause of its worst run.
    fn unexplained(
        &self,
        bench: &Bench<'_>,
        outcome: &Outcome,
        measure: &Measure,
        (name, kind): (&str, &'static str),
    ) -> WeakPoint {
        let (exposure, cause) = bench.exposure(outcome, measure);
        let what = if exposure.is_share { "is blocked" } else { "has failed or slow requests" };
        let cause = cause.map(|cause| format!(", because {cause}")).unwrap_or_default();
        let cause = sentence(&format!("The drill \"{}\" of {name} {what}{cause}", exposure.drill));
        WeakPoint { effect: Some(exposure), ..self.point(name, kind, cause, self.subject.position(name, None)) }
    }

    fn report(
        &mut self,
        subject: &str,
        kind: &'static str,
        cause: String,
        effect: Option<Exposure>,
        position: Option<Position>,
    ) {
        self.audit.findings.push(WeakPoint { effect, ..self.point(subject, kind, cause, position) });
    }

    fn doubt(&mut self, doubt: String) {
        self.audit.doubts.push(doubt);
    }

    /// Records a gap. It is reported once, with the first `occasion` that exposes it.
    fn gap(&mut self, occasion: &str, gap: &str) {
        self.gaps.push((Some(occasion.to_owned()), gap.to_owned()));
    }
}

fn sentence(text: &str) -> String {
    format!("{}.", text.trim_end_matches('.'))
}
