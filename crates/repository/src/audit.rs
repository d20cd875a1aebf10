//! Audits the targets of a repository, or one scenario.

mod outcome;
pub mod output;
pub mod patch;
pub mod subjects;
mod summary;

use std::path::PathBuf;

use gameday_review::Assumptions;
use gameday_review::audit::{self, Settings, Subject};
use gameday_studies::driver::Driver;
use gameday_studies::trials::runner::Error;
use gameday_syntax::composition::is_composing;
use import::layout::targets::LoadError;
use sim_core::order::Order;

pub use self::outcome::{Outcome, TargetOutcome};
use self::subjects::{Kind as SubjectKind, Selection};
use crate::Options;
use crate::failure::{Failure, one_line};
use crate::project::{FILE, joined};

/// Audits the chosen targets. A target that fails ends the command only if it is the only one. `note` gets
/// lines of progress.
pub fn run(
    selection: &Selection,
    options: &Options,
    driver: Driver<'_>,
    note: &(dyn Fn(&str) + Sync),
) -> Result<Outcome, Failure> {
    let mut outcome = Outcome::default();
    let progress = |text: &str| {
        for line in text.lines() {
            note(&gameday_syntax::tree::one_line(line));
        }
    };
    let is_only = selection.chosen.len() == 1;
    for (index, own) in selection.chosen.iter().enumerate() {
        if driver.is_stopped() {
            outcome.audit.stopped_early = true;
            let names = Vec::from_iter(selection.chosen[index..].iter().map(SubjectKind::name));
            outcome.audit.notes.push(format!(
                "{} of the targets were not begun: {}. Choose among them with --target NAME, or raise --budget.",
                names.len(),
                audit::listed(&names)
            ));
            break;
        }
        let mut settings = settings(own.name(), selection, options)?;
        let subject = match own {
            SubjectKind::Scenario(source, folder) => {
                settings.overrides.retain(|own| !is_composing(own));
                Ok(Subject::of_scenario(source.clone(), folder.clone()))
            }
            SubjectKind::Target(target) => match target.load() {
                Ok(snapshot) if !snapshot.imported.system.workloads.is_empty() => {
                    Ok(Subject::of_target((**target).clone(), snapshot))
                }
                Ok(_) | Err(LoadError::Empty) => continue,
                Err(error) if is_only => return Err(anyhow::Error::from(error).into()),
                Err(error) => Err(one_line(&error.to_string())),
            },
        };
        let audit = match subject.map(|subject| audit::audit(&subject, &settings, driver, &progress)) {
            Ok(Err(Error::Invalid(errors))) if !is_only => Err(one_line(&errors.0[0].message)),
            Ok(audit) => Ok(audit?),
            Err(reason) => Err(reason),
        };
        outcome.add((own.name(), own.description()), audit, !is_only);
    }
    let audit = &mut outcome.audit;
    audit.findings.order_by(|a, b| b.severity().total_cmp(&a.severity()));
    audit.doubts.splice(
        0..0,
        audit.stopped_early.then(|| "The work was stopped early, so the audit is incomplete.".to_owned()),
    );
    if audit.doubts.is_empty()
        && audit.findings.is_empty()
        && outcome.targets.iter().all(|target| target.services.is_empty())
    {
        audit.doubts.push("The audited targets have no workload to test.".to_owned());
    }
    let is_own = |id: &&String| {
        outcome.targets.iter().any(|own| own.error.is_none() && id.starts_with(&format!("{}/", own.name)))
    };
    let accepted = selection.project.accepted.keys().filter(is_own).filter(|_| !audit.stopped_early);
    let stale = Vec::from_iter(accepted.filter(|id| audit.findings.iter().all(|own| own.id != **id)));
    audit.notes.extend(stale.into_iter().map(|id| format!("{FILE} accepts {id}, which was not found.")));
    Ok(outcome)
}

fn settings(name: &str, selection: &Selection, options: &Options) -> Result<Settings, Failure> {
    let own = selection.project.assumptions(name).map(|file| joined(&selection.folder, file));
    crate::boundary::check_links(&own)?;
    let file = options.assume.as_ref().map(PathBuf::from).or(own);
    let assumptions =
        file.map(|file| Assumptions::read(&file.to_string_lossy())).transpose().map_err(Failure::Invalid)?;
    Ok(Settings {
        target: name.to_owned(),
        assumptions,
        overrides: options.overrides.clone(),
        seed: options.seed,
        cap: options.cap,
        accepted: selection.project.accepted.clone(),
    })
}
