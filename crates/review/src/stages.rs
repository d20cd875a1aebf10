//! Runs the stages of a review, most important first, so that an interrupted review keeps its results.

use std::collections::{BTreeMap, BTreeSet};

use gameday_analysis::assessment::UNSCORED;
use gameday_loader::schema::{Scenario, split_reference};
use gameday_studies::drills::Part;
use gameday_studies::trials::results::check_name;
use gameday_studies::trials::rounded;
use gameday_studies::trials::runner::{Halt, TrialRunner};
use sim_core::condition::{Condition, ConditionKind};
use sim_core::harm::Harm;
use sim_core::order::Order;
use sim_core::stats::mean;

use super::comparison::{Background, Difference, DrillComparison};
use super::drill::{Drill, Kind};
use super::guess_ranges::unknowns;
use super::harm_metrics::Measure;
use super::regression_attribution::IntermediateVersions;
use super::results::{Class, Confirmation, Effect, Finding, GuessReport, Mistake, Resources, Review};
use super::scope::Scope;
use super::sensitivity::{Pair, has_own_load};
use super::shared_conditions::Candidate;
use super::testable_changes::TestableChanges;
use super::traffic_surge_size::Surge;
use super::{Case, trade_offs};

/// The number of seeds in the first round of a fault drill. The first value applies if the drill targets a changed
/// service, and the second if it targets a caller of a changed service.
const FIRST_SEEDS: (u32, u32) = (3, 2);
/// The number of fault drills that are run in one parallel batch.
const BATCH: usize = 8;
/// If more than this fraction of the old version's requests are bad even without a fault, it is too unhealthy to serve
/// as a baseline.
const BROKEN: f64 = 0.2;

pub(super) struct ReviewStages<'a> {
    case: &'a Case<'a>,
    intermediates: &'a IntermediateVersions<'a>,
    testable: &'a TestableChanges,
    /// The indices of the changes in which the two sides differ.
    modelled: &'a [usize],
    sides: [&'a Candidate; 2],
    scenarios: [&'a Scenario; 2],
    comparison: DrillComparison<'a>,
    /// Whether the new version fails without a fault, so that the other drills are not run.
    has_outage: bool,
}

impl<'a> ReviewStages<'a> {
    /// Prepares the review's simulations. Returns `None` if the two versions simulate the same system, or the new one
    /// is invalid.
    pub(super) fn new(
        case: &'a Case<'a>,
        runner: &'a TrialRunner<'a>,
        base: &'a Candidate,
        intermediates: &'a IntermediateVersions<'a>,
        testable: &'a TestableChanges,
    ) -> Option<ReviewStages<'a>> {
        let [old, new] =
            [base.scenario()?, intermediates.head.scenario().filter(|_| !intermediates.head.is_like(base))?];
        let mut comparison = DrillComparison::new(runner, case, [base, &intermediates.head])?;
        if !intermediates.conditions.splits.is_empty() {
            // A service that is split off shares its traffic with the original one, but does not mention it.
            comparison = comparison.undivided();
        }
        comparison.workloads.extend(intermediates.conditions.splits.iter().map(|split| split.workload.clone()));
        Some(ReviewStages {
            case,
            intermediates,
            testable,
            modelled: &testable.simulated,
            sides: [base, &intermediates.head],
            scenarios: [old, new],
            comparison,
            has_outage: false,
        })
    }

    pub(super) fn fill(mut self, review: &mut Review) -> Result<(), Halt> {
        let drills = self.plan(review)?;
        if self.case.is_quick && self.comparison.runner.takes_shortcuts() && !self.has_worse_drill(&drills)? {
            return self.add_blocked_updates(&drills, review);
        }
        let mut differences = Vec::new();
        let searched = self
            .search(&drills, &mut differences, review)
            .and_then(|()| self.confirm(&drills, &mut differences, review));
        let mut found: Vec<_> = differences.into_iter().zip(std::mem::take(&mut review.findings)).collect();
        found.order_by(|(a, _), (b, _)| a.effect.cmp(&b.effect).then(b.size().abs().total_cmp(&a.size().abs())));
        let mut differences: Vec<Difference>;
        (differences, review.findings) = found.into_iter().unzip();
        let blamed = searched.and_then(|()| self.blame(&drills, &differences, review));
        // Even in a review that is stopped early, a loss beside a larger gain is no regression.
        if !blamed.inspect_err(|_| trade_offs::weigh(&differences, review))? {
            return Ok(());
        }
        let found = differences.into_iter().zip(std::mem::take(&mut review.findings));
        (differences, review.findings) = found.filter(|(_, finding)| !self.is_artefact(finding)).unzip();
        let unmasked = self.masked(&mut differences, review);
        self.excuse_first_cpu_limits(&mut differences, review);
        trade_offs::weigh(&differences, review);
        unmasked?;
        for (difference, finding) in differences.iter().zip(&mut review.findings) {
            let is_wanted = finding.effect == Effect::Worse && !finding.changes.is_empty();
            if let Some(version) = is_wanted.then(|| self.intermediates.valid_without(&finding.changes)).flatten() {
                let runs = self.comparison.run(&version, &difference.drill, finding.seeds)?;
                finding.reverted = Some(rounded(mean(runs.values(&difference.measure))));
            }
        }
        self.guesses(&drills, &differences, review)?;

        // The verdict raises the class of the changes that a finding or a margin names.
        for index in self.modelled.iter().filter(|_| !self.has_outage) {
            let change = &mut review.changes[*index];
            if change.reason.is_none() && !review.drills.is_empty() {
                change.class = Class::NoWorse;
            }
        }
        Ok(())
    }

    /// Whether `finding` follows from other guesses of the import, or is a gain from a removed call.
    fn is_artefact(&self, finding: &Finding) -> bool {
        let suspects = if finding.changes.is_empty() { self.modelled } else { &finding.changes };
        match finding.effect {
            Effect::Better => suspects.iter().any(|index| self.testable.reasons.contains_key(index)),
            _ => !suspects.is_empty() && suspects.iter().all(|index| self.testable.guessed.contains(index)),
        }
    }

    /// Gives a reason to each change that affects only `untested` services.
    fn mark_untested(&self, untested: &BTreeSet<&String>, review: &mut Review) {
        for index in self.modelled.iter().filter(|_| !untested.is_empty()) {
            let Some(reverted) = self.intermediates.without(&[*index]) else { continue };
            let changed = Scope::between(&reverted, self.sides[1]).changed;
            if !changed.is_empty() && changed.iter().all(|name| untested.contains(name)) {
                let reason = format!("No drill compares the requests to {}.", changed.join(", "));
                review.changes[*index].reason.get_or_insert(reason);
            }
        }
    }

    /// Whether any of `drills` is worse. That takes fewer runs than finding the improvements too.
    fn has_worse_drill(&self, drills: &[Drill]) -> Result<bool, Halt> {
        let comparison = DrillComparison { is_one_sided: true, ..self.comparison.clone() };
        for drill in drills {
            // A surge has so many requests that one seed without harm is enough.
            if matches!(drill.kind, Kind::Surge(_)) && comparison.is_settled_by(self.sides[1], drill, 1)? {
                continue;
            }
            // Whether a drill uses the remedy of an audit depends on the kind of drill, and not on the seed.
            if comparison.is_unaffected(self.sides, drill)? {
                continue;
            }
            let found = comparison.compare(self.sides, drill, first_seeds(drill))?.unwrap_or_default();
            if found.iter().any(|own| own.effect == Effect::Worse) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Leaves it undecided whether a service's first CPU limit is too low for a surge. The surge is sized by the cores
    /// that the old pods could use, which are a guess.
    fn excuse_first_cpu_limits(&self, differences: &mut [Difference], review: &mut Review) {
        let has_limit =
            |side: usize, name: &str| Some(self.scenarios[side].services.get(name)?.pod.cpu_limit.is_some());
        let is_first = |own: &Part| [0, 1].map(|side| has_limit(side, own.name())) == [Some(false), Some(true)];
        for (difference, finding) in differences.iter_mut().zip(&mut review.findings) {
            // If no single change is responsible, any of them can be.
            let suspects = if finding.changes.is_empty() { self.modelled } else { &finding.changes };
            let is_due_to_resources = suspects.iter().all(|at| review.changes[*at].change.field.contains(".resources"));
            let is_guessed = has_own_load(&difference.drill) && difference.drill.subject.as_ref().is_some_and(is_first);
            if difference.effect == Effect::Worse && is_guessed && is_due_to_resources {
                (difference.effect, finding.effect) = (Effect::Undecided, Effect::Undecided);
            }
        }
    }

    /// Finds the changes behind each difference. Returns false if the review is quick and needs no more.
    fn blame(&self, drills: &[Drill], differences: &[Difference], review: &mut Review) -> Result<bool, Halt> {
        self.add_blocked_updates(drills, review)?;
        if self.case.is_quick && differences.iter().all(|own| own.effect != Effect::Worse) {
            return Ok(false);
        }
        for (difference, finding) in differences.iter().zip(&mut review.findings) {
            (finding.changes, finding.confirmed_by) =
                self.intermediates.blame(&self.comparison, self.modelled, difference)?;
        }
        Ok(true)
    }

    /// Adds a mistake for each update that the old pods block, although a rollout within the new version works. No
    /// comparison shows it if rollouts within the old version are blocked too.
    fn add_blocked_updates(&self, drills: &[Drill], review: &mut Review) -> Result<(), Halt> {
        let is_blocked = |side: usize, drill: &Drill| {
            let runs = self.comparison.run(self.sides[side], drill, FIRST_SEEDS.0)?;
            Ok(runs.values(&Measure::Harm(Harm::BlockedRollout)).iter().all(|own| *own > 0.0))
        };
        for update in drills.iter().filter(|drill| matches!(drill.kind, Kind::Update(_))) {
            let rollout = update.with_kind(Kind::Rollout);
            if is_blocked(1, update)? && is_blocked(0, &rollout)? && !is_blocked(1, &rollout)? {
                let message =
                    format!("if {}, the old pods block the rollout; delete them one at a time", update.describe());
                review.mistakes.push(Mistake::new(None, message, self.modelled.to_vec()));
            }
        }
        Ok(())
    }

    /// Looks for regressions that a larger regression hides. Each change that has not been blamed yet is applied alone
    /// to the old version and tested.
    fn masked(&self, differences: &mut Vec<Difference>, review: &mut Review) -> Result<(), Halt> {
        let mut drills: Vec<Drill> = Vec::new();
        for difference in differences.iter().filter(|difference| difference.effect == Effect::Worse) {
            drills.extend((!drills.contains(&difference.drill)).then(|| difference.drill.clone()));
        }
        let is_blamed = |index: &usize| {
            review.findings.iter().any(|finding| finding.changes.contains(index))
                || self.testable.guessed.contains(index)
        };
        let suspects: Vec<usize> =
            self.modelled.iter().copied().filter(|index| !drills.is_empty() && !is_blamed(index)).collect();
        for index in suspects {
            let others: Vec<usize> = self.modelled.iter().copied().filter(|other| *other != index).collect();
            let Some(alone) = self.intermediates.valid_without(&others) else { continue };
            let sides = [self.sides[0], &alone];
            let scope = Scope::between(self.sides[0], &alone);
            let is_near = |drill: &&Drill| drill.subject.iter().all(|subject| scope.includes(subject.name()));
            for drill in drills.iter().filter(is_near) {
                let found = self.comparison.compare(sides, drill, FIRST_SEEDS.0)?.unwrap_or_default();
                for difference in found.into_iter().filter(|difference| difference.effect == Effect::Worse) {
                    let mut finding = self.comparison.finding(sides, &difference)?;
                    (finding.changes, finding.confirmed_by) = (vec![index], Some(Confirmation::Applying));
                    review.findings.push(finding);
                    differences.push(Difference { is_partial: true, ..difference });
                }
            }
        }
        Ok(())
    }

    /// Runs the old and new versions without a fault as a baseline, and returns the fault drills to run.
    fn plan(&mut self, review: &mut Review) -> Result<Vec<Drill>, Halt> {
        let [old, new] = self.scenarios;
        let no_fault = Drill::of_system(Kind::NoFault);
        let seeds = if self.case.is_quick && self.comparison.runner.takes_shortcuts() { 1 } else { FIRST_SEEDS.0 };
        let idle = [
            self.comparison.run(self.sides[0], &no_fault, seeds)?,
            self.comparison.run(self.sides[1], &no_fault, seeds)?,
        ];
        let (requests, bad) = idle[0].traffic();
        self.comparison.background = Background::of(&idle[0]);
        let mut untested = BTreeSet::new();
        if requests == 0.0 {
            review.notes.push("The versions have no traffic in common, so no request was compared.".to_owned());
            untested.extend(new.services.keys());
        } else if bad / requests > BROKEN {
            let cause = idle[0].first().causes.first().map(|(_, claim)| format!(" ({claim})")).unwrap_or_default();
            let percent = 100.0 * bad / requests;
            review.doubts.push(format!(
                "The old version fails {percent:.0}% of its requests without any fault{cause}, which can hide a \
                 regression. Review against a version that works."
            ));
        }
        let whole = self.comparison.undivided().run(self.sides[0], &no_fault, 1)?;
        review.cost =
            Some([0, 1].map(|side| Resources::of(self.sides[side], &[idle[side].first(), whole.first()], &|_| true)));
        let gone = old.workloads.keys().filter(|name| !new.workloads.contains_key(*name));
        review.notes.extend(
            gone.map(|name| format!("The new version has no target for {name}, so those requests were not compared.")),
        );
        let scope = Scope::between(self.sides[0], self.sides[1]);
        let mut surges = Vec::<Surge>::new();
        for name in &scope.changed {
            let is_scaled =
                self.scenarios.iter().any(|side| side.services.get(name).is_some_and(|own| side.is_scaled(own)));
            let size = |base: &Candidate| Surge::size(self.comparison.runner, base, idle[0].first(), name, is_scaled);
            let drill = no_fault.with_subject(Part::Service(name.clone()));
            surges.extend(self.comparison.with_needed(self.sides[0], &drill, size)?);
            if idle[1].first().metric("service", name, "rate").is_none_or(|rate| rate == 0.0) {
                untested.insert(name);
            }
        }
        let own = (!self.comparison.is_imported).then(|| Drill::of_system(Kind::AsWritten));
        let has_cluster = self.case.base.has_cluster() && self.case.head.has_cluster();
        let mut drills = Drill::all(&scope, self.scenarios, has_cluster, &surges);
        // A fault has no counterpart in the old version if its target may replace a removed service, or if that target is a
        // new address outside the files, which is only guessed to be a dependency.
        let head = self.case.head.snapshot();
        let has_removed = old.services.keys().any(|name| !new.services.contains_key(name));
        for name in new.services.keys().filter(|name| !old.services.contains_key(*name)) {
            if has_removed || head.is_some_and(|files| files.place_of(name, None).is_none()) {
                drills.retain(|drill| drill.subject.as_ref().is_none_or(|subject| subject.name() != name));
                review.notes.push(format!("No fault was injected into {name}, which is new."));
                untested.insert(name);
            }
        }
        self.mark_untested(&untested, review);
        // A stand-in for a load balancer in several regions is not deployed from the files, so it has no releases.
        for (name, service) in &new.services {
            if service.groups.len() > 1 && head.is_some_and(|files| files.place_of(name, None).is_none()) {
                drills.retain(|drill| !(drill.is_release() && drill.subject == Some(Part::Service(name.clone()))));
            }
        }
        for files in self.case.base.snapshot().into_iter().chain(head) {
            drills.retain(|drill| !drill.operates_external_store(files));
        }
        // A component that an import adds is such a guess too.
        for name in new.components.keys().filter(|name| head.is_some() && !old.components.contains_key(*name)) {
            drills.retain(|drill| drill.subject.as_ref().is_none_or(|subject| subject.name() != name));
        }
        // A service that is split off has no counterpart either.
        let splits = &self.intermediates.conditions.splits;
        drills.retain(|drill| {
            drill.subject.as_ref().is_none_or(|own| splits.iter().all(|split| split.service != own.name()))
        });
        let updates = Vec::from_iter(drills.iter().filter_map(|drill| drill.as_update(self.sides)));
        Ok(updates.into_iter().chain([no_fault]).chain(own).chain(drills).collect())
    }

    /// Runs the fault `drills` on both versions. Each difference is added to `differences` and to the review's
    /// findings.
    fn search(&mut self, drills: &[Drill], differences: &mut Vec<Difference>, review: &mut Review) -> Result<(), Halt> {
        let changed = Scope::between(self.sides[0], self.sides[1]).changed;
        for batch in drills.chunks(BATCH) {
            let batch: Vec<(&Drill, u32)> = batch.iter().map(|drill| (drill, first_seeds(drill))).collect();
            self.comparison.warm(self.sides, &batch)?;
            for (drill, mut seeds) in batch {
                if drill.kind == Kind::AsWritten && !self.case.is_quick {
                    seeds = self.comparison.seeds_of_run(self.sides[1], drill, seeds)?;
                }
                let found = match self.comparison.compare(self.sides, drill, seeds)? {
                    Ok(found) => found,
                    Err(reason) => {
                        review
                            .doubts
                            .push(format!("The drill in which {} could not be run: {reason}.", drill.describe()));
                        continue;
                    }
                };
                review.drills.push(drill.name());
                self.add_doubts(drill, seeds, &changed, review)?;
                let is_broken =
                    drill.kind == Kind::NoFault && found.iter().any(|difference| self.is_outage(difference));
                self.add_findings(found, differences, review)?;
                if is_broken {
                    self.has_outage = true;
                    review
                        .notes
                        .push("The new version fails without any fault, so the other drills were not run.".to_owned());
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Confirms that no drill is worse, if that is the answer so far. The drills share the budget of one run.
    fn confirm(&self, drills: &[Drill], differences: &mut Vec<Difference>, review: &mut Review) -> Result<(), Halt> {
        if self.case.is_quick || differences.iter().any(|difference| difference.effect != Effect::Better) {
            return Ok(());
        }

        let comparison = DrillComparison { is_one_sided: true, ..self.comparison.clone() };
        for drill in drills.iter().filter(|drill| drill.kind != Kind::AsWritten) {
            let first = comparison.run(self.sides[1], drill, first_seeds(drill))?;
            let seeds = comparison.confirming_seeds(&first, self.sides.len() * drills.len());
            if seeds > first.seeds() {
                let mut found = comparison.compare(self.sides, drill, seeds)?.unwrap_or_default();
                found.retain(|difference| difference.effect == Effect::Worse);
                self.add_findings(found, differences, review)?;
            }
        }
        Ok(())
    }

    /// Adds each difference that was `found` to `differences` and to the findings, unless it is an artefact.
    fn add_findings(
        &self,
        found: Vec<Difference>,
        differences: &mut Vec<Difference>,
        review: &mut Review,
    ) -> Result<(), Halt> {
        for difference in found.into_iter().filter(|own| !self.is_invented(&own.measure)) {
            let drill = &difference.drill;
            if let Some(doubt) = drill.operator_doubt(self.case.head) {
                if difference.effect != Effect::Better && !review.doubts.contains(&doubt) {
                    review.doubts.push(doubt);
                }
                continue;
            }
            if !self.case.is_quick && self.both_versions().is_coincidence(&difference)? {
                let note = format!(
                    "An unclear difference was dropped, because it needs start-up times just as they are \
                     guessed: {}.",
                    drill.describe()
                );
                if !review.notes.contains(&note) {
                    review.notes.push(note);
                }
                continue;
            }
            review.findings.push(self.comparison.finding(self.sides, &difference)?);
            differences.push(difference);
        }
        Ok(())
    }

    /// Whether `measure` is the check of requests that the import has invented for a service, which the new version
    /// removes.
    fn is_invented(&self, measure: &Measure) -> bool {
        let Measure::Check { slo_of: Some(name), .. } = measure else { return false };
        let Some(base) = self.case.base.snapshot() else { return false };
        let [old, new] = self.scenarios;
        let Some(removed) = old.workloads.get(name).filter(|_| !new.workloads.contains_key(name)) else { return false };

        self.case.assumptions.is_none()
            || removed.targets().iter().all(|(_, to)| base.has_no_port(split_reference(to).0))
    }

    /// Adds what keeps the new version's runs of `drill` from being evidence.
    ///
    /// The scenario as written must meet all conditions of a pass. In a drill, only a gap of a `changed` service counts,
    /// because the drill is meant to do harm and may find no target. A setting that the import leaves out never counts.
    fn add_doubts(&self, drill: &Drill, seeds: u32, changed: &[String], review: &mut Review) -> Result<(), Halt> {
        let assessment = self.comparison.run(self.sides[1], drill, seeds)?.assessment();
        let is_as_written = drill.kind == Kind::AsWritten;

        let counts = |own: &&Condition| match &own.service {
            _ if is_as_written => true,
            _ if own.subject == UNSCORED => false,
            Some(service) => changed.contains(service),
            None => own.kind == ConditionKind::Gap && !self.comparison.is_imported,
        };
        let is_imported_gap =
            |own: &&Condition| own.subject.starts_with("not_modelled[") && self.comparison.is_imported;
        let doubts = assessment.doubts().filter(counts).filter(|condition| !is_imported_gap(condition));
        let mut doubts = Vec::from_iter(doubts.map(|own| format!("In the new version, {}.", own.describe())));
        if is_as_written && assessment.is_judged() {
            let checks = assessment.checks().iter().filter(|own| !own.is_acceptable());
            let all = assessment.replications();
            let checks = checks.map(|own| format!("{} is not met in {} of {all} runs", check_name(own), own.misses));
            let reason = checks.chain(assessment.objections().map(|(own, ..)| own.message.clone())).next();
            doubts.extend(reason.map(|reason| format!("The new version does not pass as written: {reason}.")));
        }
        for doubt in doubts {
            review.doubts.extend((!review.doubts.contains(&doubt)).then_some(doubt));
        }
        Ok(())
    }

    /// Whether the new version already fails many more requests than the old one without a fault. Every fault drill
    /// would then show the same regression.
    fn is_outage(&self, difference: &Difference) -> bool {
        let runs = self.comparison.run(self.sides[0], &difference.drill, 1).ok();
        let requests = runs.map_or(f64::MAX, |runs| runs.traffic().0);
        difference.effect == Effect::Worse
            && matches!(difference.measure, Measure::Requests | Measure::Harm(Harm::DegradedResponses))
            && difference.size() > BROKEN * requests
    }

    fn both_versions(&self) -> Pair<'_> {
        let sides = [(self.sides[0], self.case.base.folder()), (self.sides[1], self.case.head.folder())];
        Pair { comparison: &self.comparison, sides }
    }

    fn guesses(&self, drills: &[Drill], differences: &[Difference], review: &mut Review) -> Result<(), Halt> {
        let count =
            self.sides.iter().flat_map(|side| &side.loaded).map(|loaded| loaded.guesses.len()).max().unwrap_or(0);
        if count == 0 && unknowns(self.sides).is_empty() {
            return Ok(());
        }
        let mut regressions: BTreeMap<Option<usize>, Vec<&Difference>> = BTreeMap::new();
        for (difference, finding) in
            differences.iter().zip(&review.findings).filter(|(_, finding)| finding.effect == Effect::Worse)
        {
            let changes =
                finding.changes.iter().map(|index| Some(*index)).chain(finding.changes.is_empty().then_some(None));
            changes.for_each(|change| regressions.entry(change).or_default().push(difference));
        }
        let whole = self.both_versions();
        let report = review.guesses.insert(GuessReport { count, ..GuessReport::default() });
        for (change, own) in &regressions {
            // Compare with the new version without this change, so that other changes cannot make up for it.
            let without =
                change.filter(|_| self.modelled.len() > 1).and_then(|at| self.intermediates.valid_without(&[at]));
            let alone =
                without.as_ref().map(|old| Pair { sides: [(old, self.case.head.folder()), whole.sides[1]], ..whole });
            match alone {
                Some(alone) if alone.shows(own)? => alone.find_excuse(*change, own, report)?,
                _ => whole.find_excuse(*change, own, report)?,
            }
        }
        let is_excused = |change: Option<usize>| report.decisive.iter().any(|own| own.change == change);
        for finding in review.findings.iter_mut().filter(|own| own.effect == Effect::Worse) {
            let mut changes =
                finding.changes.iter().copied().map(Some).chain(finding.changes.is_empty().then_some(None));
            if changes.all(is_excused) {
                finding.effect = Effect::Undecided;
            }
        }
        if !regressions.is_empty() || !review.mistakes.is_empty() || self.case.is_quick {
            return Ok(());
        }
        // Select the fault drills to repeat with other values of the guessed inputs. Skip the drills that target
        // callers, and those in which the versions already differ, where every value would show the same trade-off.
        //
        // Also skip the drill that releases a failing version. Its result depends on a race with the probes, so any
        // change in timing looks better or worse for some value. An update has the old pod template with its guesses, which
        // would not vary.
        let is_open = |drill: &&Drill| {
            !drill.is_of_caller
                && !matches!(drill.kind, Kind::Fails | Kind::Update(_))
                && differences.iter().all(|difference| difference.drill != **drill)
        };
        let open: Vec<Drill> = drills.iter().filter(is_open).cloned().collect();
        // A change that alters the guesses would look worse with every value.
        if !self.testable.guessed.is_empty() && self.testable.baseline.is_none() {
            review.notes.push("The changes were tested with one value of each guess.".to_owned());
            return Ok(());
        }
        whole.find_hidden_regressions(&open, report)
    }
}

fn first_seeds(drill: &Drill) -> u32 {
    if drill.is_of_caller { FIRST_SEEDS.1 } else { FIRST_SEEDS.0 }
}
