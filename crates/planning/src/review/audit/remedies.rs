//! Audits each service: tries the remedies on it, and then looks for harm that none of them removes.

use std::collections::BTreeMap;

use gameday_experiments::drills::Part;
use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};

use super::bench::Bench;
use super::results::{Audit, TestedRemedy, WeakPoint};
use super::versions::{self, Subject};
use super::{Auditor, live_cluster, weaknesses};
use crate::review::drill::{Drill, Kind};
use crate::review::harm_metrics::Measure;
use crate::review::independent_groups::LeftOut;
use crate::review::results::{Effect, Resources};
use crate::variant_results::Trial;
use crate::variant_runner::{Error, Halt};

/// A rollout or a drain may cost a workload this fraction of its requests, if no remedy is known.
const OPERATION_SHARE: f64 = 0.01;

/// The findings of one service, and the system with their remedies if there are any.
type Treatment = (Vec<WeakPoint>, Option<Subject>);

impl Auditor<'_> {
    /// Audits the services `names` in parallel. `idle` is a run of the whole system on `bench`, without a fault.
    pub(super) fn audit_services(&mut self, names: &[&String], bench: &Bench<'_>, idle: &Trial) -> Result<(), Halt> {
        let mut scopes = BTreeMap::new();
        let mut scope_of = |name: &String| {
            let drill = Drill::of_system(Kind::NoFault).with_subject(Part::Service(name.clone()));
            // The review of a remedy also runs a scenario as it is written, and its events can concern any part.
            let left_out = if bench.has_events() { LeftOut::new() } else { bench.comparison.left_out(&drill) };
            let scope = |left_out: &LeftOut| {
                let left_out = bench.sides[0].without(left_out).map(|_| left_out.clone()).unwrap_or_default();
                (Resources::of(&bench.sides[0], &[idle], &|name| left_out.contains(name)), left_out)
            };
            scopes.entry(left_out).or_insert_with_key(scope).clone()
        };
        let services = Vec::from_iter(names.iter().map(|name| (*name, scope_of(name))));
        let audit = |(name, (others, left_out)): (&String, (Resources, LeftOut))| {
            let runner = &self.runner.fork();
            let background = self.background.clone();
            let mut own =
                Auditor { runner, background, left_out, others, gaps: Vec::new(), audit: Audit::default(), ..*self };
            let ended = runner.check_stop().and_then(|()| own.audit_service(name));
            (own.audit, own.gaps, ended)
        };
        let all: Vec<_> = services.into_par_iter().with_max_len(1).map(audit).collect();
        let mut result = Ok(());
        for (Audit { findings, doubts, services, .. }, gaps, ended) in all {
            self.audit.findings.extend(findings);
            self.audit.doubts.extend(doubts);
            self.audit.services.extend(services);
            self.gaps.extend(gaps);
            result = result.and(ended);
        }
        result
    }

    fn audit_service(&mut self, name: &str) -> Result<(), Halt> {
        let (mut findings, mut remedied) = self.treat(name, false)?;
        if remedied.as_ref().map(|own| self.objection(own)).transpose()?.flatten().is_some() {
            (findings, remedied) = self.treat(name, true)?;
        }
        let is_explained = findings.iter().any(|own| own.remedy.is_none());
        self.audit.findings.extend(findings);
        self.audit.services.push(name.to_owned());
        let subject = remedied.as_ref().unwrap_or(self.subject);
        let Some(bench) = self.bench(subject, subject) else { return Ok(()) };
        let checks = [
            (Kind::Rollout, "rollout-fails", OPERATION_SHARE),
            (Kind::Drain, "drain-fails", OPERATION_SHARE),
            (Kind::Zone, "zone-loss-fails", live_cluster::ZONE_SHARE),
            (Kind::AllKilled, "no-recovery", live_cluster::ZONE_SHARE),
        ];
        for (kind, label, share_max) in checks {
            // Compose recreates its containers, so there a rollout is expected to interrupt them.
            let is_expected = kind == Kind::Rollout && !subject.side.has_cluster();
            let Some(drill) = bench.drills(name, &[kind]).pop().filter(|_| !is_expected) else { continue };
            let outcome = bench.run(drill)?;
            if let Some(error) = outcome.runs.error() {
                self.doubt(format!("The drill in which {} could not be run: {error}.", outcome.drill.describe()));
                continue;
            }
            let gaps = Bench::gaps(&outcome).into_iter().filter(|(service, _)| service.as_deref() == Some(name));
            gaps.for_each(|(_, gap)| self.gap(&format!("If {}", outcome.drill.describe()), &gap));
            let share = bench.worst_share(&outcome);
            let fails = share >= share_max && !is_explained;
            if let Some(measure) = bench.blockage(&outcome).or(fails.then_some(Measure::Requests)) {
                let point = self.unexplained(&bench, &outcome, &measure, (name, label));
                self.audit.findings.push(point);
            }
        }
        Ok(())
    }

    /// Tries the remedies on the service `name` in turn. With `reviews_each`, each must pass a review before it is kept.
    fn treat(&self, name: &str, reviews_each: bool) -> Result<Treatment, Halt> {
        let (mut findings, mut remedied): Treatment = (Vec::new(), None);
        let Some(mut alone) = self.bench(self.subject, self.subject) else { return Ok((findings, remedied)) };
        for weakness in &weaknesses::ALL {
            let current = remedied.as_ref().unwrap_or(self.subject);
            let service = &alone.scenario().services[name];
            let mut harmful = Vec::new();
            for drill in alone.drills(name, weakness.drills).into_iter().filter(|_| (weakness.is_possible)(service)) {
                harmful.extend(Some(alone.run(drill)?).filter(|outcome| alone.is_harmful(outcome)));
            }
            let Some(first) = harmful.first() else { continue };
            let drills = Vec::from_iter(harmful.iter().map(|outcome| outcome.drill.clone()));
            let mut point = self.weak_point(name, weakness);
            let candidate = current.remedied((name, service), weakness);
            let bench = candidate.as_ref().and_then(|own| self.bench(current, &own.subject));
            let Some((candidate, bench)) = candidate.zip(bench) else {
                // One replica needs no remedy to prove that it is the cause.
                if weakness.name == weaknesses::ALL[0].name && current.side.has_cluster() {
                    let reason = "It is a StatefulSet or a data store, or has a volume, so a second copy needs more than a replica count.";
                    point.no_remedy = Some(reason.to_owned());
                    findings.push(WeakPoint { effect: Some(alone.exposure(first, &Measure::Requests).0), ..point });
                }
                continue;
            };
            let Some((exposure, after)) = bench.gain(&drills)? else { continue };
            point.effect = Some(exposure);
            if reviews_each && point.accepted.is_none() {
                point.no_remedy =
                    self.objection(&candidate.subject)?.map(|own| format!("The usual one fails a review: {own}."));
            }
            if point.accepted.is_none() && point.no_remedy.is_none() {
                let versions::Remedied { subject, patch, overrides, diff } = candidate;
                point.remedy = Some(TestedRemedy {
                    action: weakness.action,
                    confirm: weakness.confirm,
                    after,
                    cost: bench.cost(&self.others)?,
                    needs: findings.iter().filter(|own| own.remedy.is_some()).map(|own| own.id.clone()).collect(),
                    is_patch: !patch.is_empty(),
                    diff,
                    patch,
                    overrides,
                });
                alone = self.bench(&subject, &subject).unwrap_or(alone);
                remedied = Some(subject);
            }
            findings.push(point);
        }
        Ok((findings, remedied))
    }

    /// The first regression that all drills of a review find in `remedied`, as a clause.
    fn objection(&self, remedied: &Subject) -> Result<Option<String>, Halt> {
        match self.case(self.subject, remedied).review(self.runner) {
            Ok(review) if review.stopped_early => Err(Halt::Stopped),
            Ok(review) => {
                let worse = review.findings.iter().filter(|own| own.effect == Effect::Worse);
                let worse = worse.map(|own| format!("it is worse if {}", own.description));
                Ok(review.mistakes.iter().map(|own| own.message.clone()).chain(worse).next())
            }
            Err(Error::Store(error)) => Err(Halt::Store(error)),
            Err(error) => Ok(error.to_string().lines().next().map(str::to_owned)),
        }
    }
}
