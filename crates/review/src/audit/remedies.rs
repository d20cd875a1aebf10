//! Audits each service: tries the remedies on it, and then looks for harm that none of them removes.

use gameday_studies::trials::results::Trial;
use gameday_studies::trials::runner::{Error, Halt};
use rayon::iter::{IndexedParallelIterator, IntoParallelIterator, ParallelIterator};

use super::bench::{Bench, Outcome};
use super::extent::Extent;
use super::results::{Audit, WeakPoint};
use super::treatment::Treated;
use super::versions::Subject;
use super::{Auditor, live_cluster};
use crate::drill::Kind;
use crate::harm_metrics::Measure;
use crate::results::Effect;

/// A rollout or a drain may cost a workload this fraction of its requests, if no remedy is known.
const OPERATION_SHARE: f64 = 0.01;

const NO_USUAL_REMEDY: &str = "None of the usual ones removes this harm. To search for another, give the scenario of \
                               this finding to `gameday advise`.";

impl Auditor<'_> {
    /// Audits the services `names` in parallel. `idle` is a run of the whole system on `bench`, without a fault.
    pub(super) fn audit_services(&mut self, names: &[&String], bench: &Bench<'_>, idle: &Trial) -> Result<(), Halt> {
        let services = Vec::from_iter(names.iter().copied().zip(Extent::of_each(names, bench, idle)));
        let scenario = bench.scenario();
        let audit = |(name, extent): (&String, Extent)| {
            let runner = &self.runner.fork();
            let background = self.background.clone();
            let idle_losses = self.idle_losses.clone();
            let (gaps, audit) = Default::default();
            let mut own =
                Auditor { runner, system: Some(bench), background, idle_losses, extent, gaps, audit, ..*self };
            let ended = runner.check_stop().and_then(|()| own.audit_service(name));
            if ended.is_ok() {
                own.announce_result(name, &scenario.services[name], &own.audit.findings);
            }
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
        let mut treated = self.treat(name, false)?;
        if let Some(Treated { remedied: Some(remedied), .. }) = &treated
            && self.objection(remedied)?.is_some()
        {
            treated = self.treat(name, true)?;
        }
        let Some(Treated { findings, remedied, alone: bench }) = treated else {
            self.doubt(format!("The drills of {name} could not be set up, so it was not audited."));
            return Ok(());
        };

        let is_explained = findings.iter().any(|own| own.remedy.is_none());
        self.audit.findings.extend(findings);
        self.audit.services.push(name.to_owned());
        let subject = remedied.as_ref().unwrap_or(self.subject);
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
            // The gap of its operator has been reported instead.
            if outcome.drill.operator_doubt(&self.subject.side).is_some() {
                continue;
            }
            let harm = |bench: &Bench<'_>, outcome: &Outcome, share_max: f64| {
                let fails = bench.worst_share(outcome) >= share_max && !is_explained;
                bench.blockage(outcome).or(fails.then_some(Measure::Requests))
            };
            // A slice differs from the whole system by sampling error, so it leaves a close case to the whole system.
            if harm(&bench, &outcome, share_max / 2.0).is_none() {
                continue;
            }

            let find = |bench: &Bench<'_>| -> Result<Option<WeakPoint>, Halt> {
                let outcome = bench.run(outcome.drill.clone())?;
                let measure = harm(bench, &outcome, share_max);
                Ok(measure.map(|measure| self.unexplained(bench, &outcome, &measure, (name, label))))
            };
            if let Some(point) = self.on_whole(subject, find).unwrap_or_else(|| find(&bench))? {
                self.audit.findings.push(WeakPoint { no_remedy: Some(NO_USUAL_REMEDY.to_owned()), ..point });
            }
        }
        self.audit_data(name)
    }

    /// The first regression that all drills of a review find in `remedied`, as a clause.
    pub(super) fn objection(&self, remedied: &Subject) -> Result<Option<String>, Halt> {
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
