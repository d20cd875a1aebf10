//! Reviews each target that a change touches, and combines the results.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_review::{Assumptions, Class, Proposal, Review, Side};
use gameday_studies::driver::Driver;
use gameday_studies::trials::runner::Error;
use gameday_syntax::composition::is_composing;
use import::changes::{Action, Change, Comparison};
use import::layout::Snapshot;
use import::layout::targets::{LoadError, Target};

use super::changed_files::ChangedFiles;
use super::neighbours::Neighbours;
use super::pairs::{Pair, Versions, newest};
use crate::boundary::check_links;
use crate::failure::{Failure, one_line};
use crate::locations::Locations;
use crate::targets::MAIN;
use crate::versions::{ensure_no_scenario, ensure_same_experiments, scenario, scenario_path};

const SIDES: [&str; 2] = ["in the old version", "in the new version"];

pub struct Reviewer<'a> {
    versions: &'a Versions<'a>,
    driver: Driver<'a>,
    review: Review,
    /// The name, the description and the review of each target that has one.
    reviews: Vec<(String, String, Review)>,
    /// The canonical paths of the files that the targets have read while they were rendered.
    read: BTreeSet<PathBuf>,
    /// The files and folders of the targets that could not be reviewed.
    failed: Vec<PathBuf>,
    /// The doubt about each target outside production that renders in neither version, and its files and folders.
    broken: Vec<(String, Vec<PathBuf>)>,
    /// The name and the changes of each production target that has been reviewed.
    production: Vec<(String, String)>,
    /// Whether the repository has a production target, and the user has not chosen others. Those for development then matter less.
    has_production: bool,
}

impl<'a> Reviewer<'a> {
    pub fn new(versions: &'a Versions<'a>, driver: Driver<'a>) -> Reviewer<'a> {
        let review = Review::default();
        Reviewer {
            versions,
            driver,
            review,
            reviews: Vec::new(),
            read: BTreeSet::new(),
            failed: Vec::new(),
            broken: Vec::new(),
            production: Vec::new(),
            has_production: false,
        }
    }

    /// Returns the review and, if the arguments name a scenario, the two versions. Adds the targets to `locations`.
    pub fn run(
        mut self,
        changed: &ChangedFiles,
        locations: &mut Locations,
    ) -> Result<(Review, Option<Proposal>), Failure> {
        let paths = &self.versions.paths;
        if paths.iter().any(|own| scenario_path(own).is_some()) {
            let proposal = self.of_scenarios()?;
            let description = paths[1][0].to_string_lossy();
            self.review.add_target((MAIN, &description), proposal.review(self.driver)?, false);
            return Ok((self.review, Some(proposal)));
        }
        let (all, is_named) = self.versions.pairs()?;
        let wanted = &self.versions.options.targets;
        let mut pairs = all.clone();
        pairs.retain(|pair| wanted.is_empty() || wanted.contains(&newest(pair).name));
        let paths = changed.paths();
        // A user who names or lists the targets has said which ones matter.
        let is_chosen = !wanted.is_empty() || !self.versions.projects[0].targets.is_empty();
        self.has_production = !is_chosen
            && pairs.iter().any(|pair| pair.iter().all(|own| own.as_ref().is_some_and(Target::is_production)));
        let watched = |pair: &Pair| Vec::from_iter(pair.iter().flatten().flat_map(Target::watched));
        let is_touched = |pair: &Pair| {
            watched(pair).iter().any(|own| paths.iter().any(|path| path.starts_with(own)))
                || pair[0].as_ref().map(Target::fingerprint) != pair[1].as_ref().map(Target::fingerprint)
        };
        let reads_other_files = |pair: &Pair| pair.iter().flatten().any(Target::reads_other_files);
        let neighbours = Neighbours::new(&all, &is_touched);
        for pair in &pairs {
            let is_touched = is_touched(pair);
            if !is_touched && pairs.len() > 1 && !reads_other_files(pair) {
                continue;
            } else if !is_named && self.driver.is_stopped() {
                self.review.stopped_early = true;
                self.review
                    .add_doubt(format!("The work was stopped early, so {} was not reviewed.", newest(pair).name));
                self.failed.extend(watched(pair));
            } else if !self.add(pair, &neighbours, is_touched, [pairs.len() == 1, is_named])? {
                self.failed.extend(watched(pair));
            }
        }
        self.review.notes.extend(neighbours.note());
        // Such a target must not block every change that it shares with production.
        for (doubt, watched) in &self.broken {
            let mut own = paths.iter().filter(|path| watched.iter().any(|own| path.starts_with(own)));
            match own.all(|path| self.read.contains(path)) {
                true => self.review.notes.push(doubt.clone()),
                false => self.review.add_doubt(doubt.clone()),
            }
        }
        self.read.extend(pairs.iter().flatten().flatten().flat_map(Target::declared_in).cloned());
        let is_one_of_many = self.reviews.len() > 1;
        for target in
            pairs.iter().map(newest).filter(|target| self.reviews.iter().any(|(name, ..)| *name == target.name))
        {
            locations.add_target(&target.name, self.likely_causes(target, &paths));
        }
        name_unassessed_targets(&mut self.reviews);
        for (name, description, review) in self.reviews {
            self.review.add_target((&name, &description), review, is_one_of_many);
        }
        for pair in &pairs {
            if let [Some(old), Some(new)] = pair {
                self.review.add_deployer_changes(
                    &new.name,
                    new.changes_without_effect(old),
                    new.broken_dependencies(old),
                    &self.versions.projects[1].accepted,
                    &self.versions.spent_ids(),
                    &self.versions.watch(),
                );
            }
        }
        for name in self.versions.reconfigured().filter(|_| changed.names.len() > 1) {
            self.review.add_doubt(format!(
                "gameday.ron renders {name} with other options, which can hide a change of its files."
            ));
        }
        changed.account(self.versions, &all, &self.read, &self.failed, &mut self.review);
        Ok((self.review, None))
    }

    /// The paths of `target` that can explain a result: first the `changed` files that it has read, then the other
    /// changed files among its own, and then those themselves.
    fn likely_causes(&self, target: &Target, changed: &[PathBuf]) -> Vec<PathBuf> {
        let mut watched = target.watched();
        watched.extend(target.declared_in().iter().cloned());

        let touched = changed.iter().filter(|path| watched.iter().any(|folder| path.starts_with(folder))).cloned();
        let (read, unread): (Vec<_>, Vec<_>) = touched.partition(|path| self.read.contains(path));
        [read, unread, watched].concat()
    }

    fn of_scenarios(&self) -> Result<Proposal, Failure> {
        let Versions { options, paths, .. } = self.versions;
        let side = |index: usize| -> Result<Side, Failure> {
            let Some(path) = scenario_path(&paths[index]) else {
                let snapshot = self.versions.named(index)?.load().context(SIDES[index])?;
                return Ok(Side::Configuration(Box::new(snapshot)));
            };
            let source = scenario(path, &options.overrides).context(SIDES[index])?.map_err(Failure::Invalid)?;
            Ok(Side::Scenario(source, path.parent().unwrap_or(Path::new("")).to_owned()))
        };
        let head = side(1)?;
        let mut proposal = self.proposal(MAIN, side(0)?, head)?;
        if let (Side::Scenario(old, _), Side::Scenario(new, _)) = (&proposal.base, &proposal.head) {
            ensure_same_experiments(old, new)?;
        }
        if matches!(proposal.head, Side::Scenario(..)) {
            proposal.overrides.retain(|own| !is_composing(own));
        }
        check_links(proposal.data_files())?;
        Ok(proposal)
    }

    fn proposal(&self, name: &str, base: Side, head: Side) -> Result<Proposal, Failure> {
        let Versions { options, projects, .. } = self.versions;
        let file = self.versions.assumptions(name);
        check_links(&file)?;
        let mut proposal = Proposal::new(base, head);
        let assumptions = file.map(|file| Assumptions::read(&file.to_string_lossy())).transpose();
        proposal.assumptions = assumptions.map_err(Failure::Invalid)?;
        (proposal.seed, proposal.cap, proposal.overrides) = (options.seed, options.cap, options.overrides.clone());
        (proposal.target, proposal.accepted) = (name.to_owned(), projects[1].accepted.clone());
        proposal.spent_ids = self.versions.spent_ids();
        proposal.watch = self.versions.watch();
        Ok(proposal)
    }

    /// Reviews one target. Returns false if it cannot be rendered, which is an error if it `is_named` by the arguments.
    fn add(
        &mut self,
        pair: &Pair,
        neighbours: &Neighbours<'_>,
        is_touched: bool,
        [is_only, is_named]: [bool; 2],
    ) -> Result<bool, Failure> {
        let target = newest(pair);
        let [old, new] = pair.each_ref().map(|own| own.as_ref().map_or(Err(LoadError::Empty), Target::load));
        let mut review = Review::default();
        let has_workloads = |side: &Snapshot| !side.imported.system.workloads.is_empty();
        let is_rendered = [&old, &new].iter().all(|side| matches!(side, Ok(_) | Err(LoadError::Empty)));
        if is_rendered {
            self.read.extend([&old, &new].into_iter().flatten().flat_map(Snapshot::read_files));
        }
        match (old, new) {
            (_, Err(error)) if is_named => return Err(anyhow::Error::from(error).context(SIDES[1]).into()),
            (Err(error), _) if is_named => return Err(anyhow::Error::from(error).context(SIDES[0]).into()),
            (Ok(mut old), Ok(mut new)) => {
                if is_named && !has_workloads(&new) {
                    self.versions.paths[1].iter().try_for_each(|path| ensure_no_scenario(path))?;
                }
                find_generated_values(pair, &mut old, &mut new);
                neighbours.add_to(pair, &mut old, &mut new);
                let Some(compared) = self.compare(pair, [old, new], [is_only, is_named])? else { return Ok(true) };
                review = compared;
            }
            (Err(LoadError::Empty), Err(LoadError::Empty)) => {
                // It has no objects of its own, but its keys decide how those of other targets are deployed.
                let [Some(old), Some(new)] = pair else { return Ok(true) };
                for what in new.unread_changes(old) {
                    review.add_doubt(format!("The rendering does not show a change of {what}."));
                }
                if review.doubts.is_empty() {
                    return Ok(true);
                }
            }
            _ if !is_touched && !is_only => return Ok(true),
            (Err(LoadError::Empty), Ok(new)) => {
                for (message, may_exist_elsewhere) in mistakes(&new) {
                    if !may_exist_elsewhere {
                        review.add_mistake(message);
                    }
                }
                review.notes.push(format!("{} is new, so only `gameday audit` can test it.", target.name));
            }
            (Ok(_), Err(LoadError::Empty)) => {
                review.add_doubt(format!(
                    "{} is no longer deployed, and clients outside these files can depend on it.",
                    target.name
                ));
            }
            (Ok(_), Err(LoadError::Rejected(reason))) => review.add_mistake(one_line(&reason)),
            (old, new) => {
                let is_broken =
                    [&old, &new].iter().all(|own| own.as_ref().is_err_and(|own| !matches!(own, LoadError::Empty)));
                let (side, error) = match new {
                    Ok(_) | Err(LoadError::Empty) => (0, old.expect_err("one version has failed")),
                    Err(error) => (1, error),
                };
                // A change that repairs the old version must not be blocked.
                if is_only && side == 1 {
                    return Err(anyhow::Error::from(error).context(SIDES[side]).into());
                }
                let doubt =
                    format!("{} was not reviewed {}: {}", target.name, SIDES[side], one_line(&error.to_string()));
                let is_redeclared =
                    pair[0].as_ref().map(Target::fingerprint) != pair[1].as_ref().map(Target::fingerprint);
                if is_broken && !is_redeclared && self.has_production && target.is_before_production() {
                    self.broken.push((doubt, pair.iter().flatten().flat_map(Target::watched).collect()));
                    return Ok(false);
                }
                review.add_doubt(doubt);
            }
        }
        self.reviews.push((target.name.clone(), target.description.clone(), review));
        Ok(is_rendered)
    }

    /// Compares two versions of a target. `None` if they need no review.
    fn compare(
        &mut self,
        pair: &Pair,
        [old, new]: [Snapshot; 2],
        [is_only, is_named]: [bool; 2],
    ) -> Result<Option<Review>, Failure> {
        let target = newest(pair);
        // A value that loses its quotes is no change, but can be a new mistake.
        let has_new_mistake = || !mistakes(&new).is_subset(&mistakes(&old));
        if !is_only && old.unfollowed_changes(&new).is_empty() && !has_new_mistake() {
            let comparison = Comparison::new(&old, &new);
            let changes = comparison
                .changes()
                .iter()
                .map(|own| format!("{:?}", (&own.field, own.action, &own.before, &own.after)));
            let seen = (target.short_name().to_owned(), changes.collect());
            if comparison.changes().is_empty() {
                return Ok(None);
            } else if target.is_production() {
                self.production.push(seen);
            } else if !comparison.broken_references().is_empty() {
                // A target can have the same edit as production with another value, so it needs its own review.
            } else if self.has_production && pair.iter().flatten().all(Target::is_local_compose) {
                let name = &target.name;
                let note = format!(
                    "{name} is taken to be for development, and was not simulated. Use --target {name} for that."
                );
                self.review.notes.push(note);
                return Ok(None);
            } else if self.production.contains(&seen) {
                self.review
                    .notes
                    .push(format!("{} has the same changes as production, and was not simulated.", target.name));
                return Ok(None);
            }
        }
        let is_empty = [&old, &new].iter().any(|side| side.imported.system.workloads.is_empty());
        let [old, new] = [old, new].map(|side| Side::Configuration(Box::new(side)));
        let proposal = self.proposal(&target.name, old, new)?;
        check_links(proposal.data_files())?;
        if is_empty && !is_named {
            return Ok(Some(proposal.review_without_drills()));
        }
        Ok(Some(match proposal.review(self.driver) {
            Err(Error::Invalid(errors)) if !is_only => {
                let mut review = proposal.review_without_drills();
                let reason = format!("It could not be simulated: {}.", errors.0[0].message);
                if proposal.has_modelled_change() {
                    review.add_doubt(reason);
                } else {
                    review.notes.push(reason);
                }
                review
            }
            review => review?,
        }))
    }
}

/// Renders the versions of `pair` again, if a value differs that Helm may generate on each render.
fn find_generated_values(pair: &Pair, old: &mut Snapshot, new: &mut Snapshot) {
    let may_be_generated = |change: &Change| change.action == Action::Changed && change.public_values.is_none();
    if !new.has_chart() || !Comparison::new(old, new).changes().iter().any(may_be_generated) {
        return;
    }
    for (target, snapshot) in pair.iter().flatten().zip([old, new]) {
        if !target.load().is_ok_and(|again| snapshot.find_generated_values(&again)) {
            return;
        }
    }
}

/// Names the target of each change that is not assessed in it, although it is in another target.
fn name_unassessed_targets(reviews: &mut [(String, String, Review)]) {
    let key = |change: &Change| (change.object.clone(), change.field.clone());
    let all = reviews.iter().flat_map(|(_, _, review)| &review.changes);
    let assessed = all.filter(|reviewed| reviewed.class != Class::NotAssessed);
    let assessed = BTreeSet::from_iter(assessed.map(|reviewed| key(&reviewed.change)));

    for (name, _, review) in reviews {
        for reviewed in &mut review.changes {
            if reviewed.class == Class::NotAssessed && assessed.contains(&key(&reviewed.change)) {
                let reason = reviewed.reason.take().unwrap_or_default();
                reviewed.reason = Some(format!("This entry is for the target {name}. {reason}").trim_end().to_owned());
            }
        }
    }
}

/// The message of each configuration error, and whether it only names an object that the cluster may have.
fn mistakes(snapshot: &Snapshot) -> BTreeSet<(String, bool)> {
    let draft = snapshot.imported.draft("");
    let mistakes = draft.omissions().iter().filter(|omission| omission.is_mistake());
    mistakes.map(|omission| (omission.message(), omission.may_exist_elsewhere())).collect()
}
