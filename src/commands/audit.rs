//! `gameday audit`: finds the weak points of one version of a system, and writes a tested patch for each. See
//! docs/guides/audit.md.

mod output;
mod patch;
mod subjects;
mod summary;

use std::path::{Path, PathBuf};

use anyhow::bail;
use gameday_review::Assumptions;
use gameday_review::audit::{self, Audit, Settings, Subject};
use gameday_studies::driver::Driver;
use gameday_studies::trials::runner::Error;
use gameday_syntax::composition::is_composing;
use import::layout::targets::LoadError;
use serde::Serialize;
use serde_json::json;
use sim_core::order::Order;
use sim_core::results::Verdict;

use self::output::Detail;
use self::subjects::{Kind as SubjectKind, Selection};
use super::review::reviewer::{Failure, one_line};
use super::review::{begin, print, with_data_files};
use super::run::ci;
use crate::args::{AuditArgs, ReviewFormat};
use crate::console::Console;
use crate::exit::Exit;
use crate::interrupt::{self};
use crate::project::{FILE, joined};
use crate::results_folder::Kind;
use crate::shell_command::quoted_path;
use crate::stored_results::marked;
use crate::study::Cells;
use crate::trials;

const DATA: &str = "audit.json";

/// The audits of all targets.
#[derive(Default, Serialize)]
struct Outcome {
    #[serde(flatten)]
    audit: Audit,
    targets: Vec<TargetOutcome>,
}

#[derive(Serialize)]
struct TargetOutcome {
    name: String,
    description: String,
    /// The services into which faults were injected.
    services: Vec<String>,
    /// Why the target could not be audited.
    error: Option<String>,
}

impl Outcome {
    fn verdict(&self) -> Verdict {
        match self.audit.findings.iter().any(|own| own.accepted.is_none()) {
            true => Verdict::Fail,
            false if self.audit.doubts.is_empty() => Verdict::Pass,
            false => Verdict::Inconclusive,
        }
    }

    fn add(&mut self, (name, description): (&str, &str), own: Result<Audit, String>, is_one_of_many: bool) {
        let error = own.as_ref().err().cloned();
        let failed = |reason| Audit { doubts: vec![format!("It was not audited: {reason}")], ..Audit::default() };
        let Audit { findings, doubts, notes, services, candidates, guesses, runs, stopped_early } =
            own.unwrap_or_else(failed);
        let named = |text: String| if is_one_of_many { format!("{name}: {text}") } else { text };
        self.audit.findings.extend(findings);
        self.audit.doubts.extend(doubts.into_iter().map(named));
        self.audit.notes.extend(notes.into_iter().map(named));
        if stopped_early {
            self.audit.candidates.extend(candidates.into_iter().map(named));
        }
        self.audit.guesses += guesses;
        self.audit.runs += runs;
        self.audit.stopped_early |= stopped_early;
        self.targets.push(TargetOutcome {
            name: name.to_owned(),
            description: description.to_owned(),
            services,
            error,
        });
    }
}

pub(crate) fn audit(args: &AuditArgs, console: &Console) -> anyhow::Result<Exit> {
    interrupt::listen()?;
    let selection = match Selection::of(args)? {
        Ok(selection) => selection,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    if args.list {
        console.result(&selection.list())?;
        return Ok(Exit::Pass);
    }
    let place = args.out.clone().unwrap_or_else(|| Path::new("results").join("audit"));
    ci::check_files(None, args.github_summary.as_deref(), &place)?;
    args.patch.as_deref().map_or(Ok(()), patch::check_replaceable)?;
    let cells = begin(&place, Kind::Audit)?;
    let answer = trials::run(&args.trials, &cells, console, |driver, reporter| {
        if let Some(text) = selection.announcement().filter(|_| args.target.is_empty()) {
            reporter.note(&text);
        }
        run(&selection, args, driver, &|text| reporter.note(text))
    })?;
    let outcome = match answer {
        Ok(outcome) => outcome,
        Err(Failure::Invalid(diagnostics)) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
        Err(Failure::Other(error)) => return Err(error),
    };
    let verdict = outcome.verdict();
    let is_stopped = outcome.audit.stopped_early;
    let is_empty = outcome.targets.iter().all(|own| own.error.is_some());
    publish(outcome, &selection, cells, args, console)?;
    if is_stopped {
        console.note(&trials::how_to_resume(&place));
    } else if is_empty {
        bail!("no target could be audited");
    }
    if interrupt::is_requested() {
        return Ok(Exit::Interrupted);
    }
    Ok(match args.gate.exit(verdict, Exit::CheckFailed, console) {
        Exit::Pass if is_stopped => Exit::Failure,
        exit => exit,
    })
}

/// Audits the chosen targets. A target that fails ends the command only if it is the only one.
fn run(
    selection: &Selection,
    args: &AuditArgs,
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
        let mut settings = settings(own.name(), selection, args)?;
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

fn settings(name: &str, selection: &Selection, args: &AuditArgs) -> Result<Settings, Failure> {
    let own = selection.project.assumptions(name).map(|file| joined(&selection.folder, file));
    crate::targets::check_links(&own)?;
    let file = args.assume.as_ref().map(PathBuf::from).or(own);
    let assumptions =
        file.map(|file| Assumptions::read(&file.to_string_lossy())).transpose().map_err(Failure::Invalid)?;
    Ok(Settings {
        target: name.to_owned(),
        assumptions,
        overrides: args.overrides.all(),
        seed: args.seed.number,
        cap: args.cap,
        accepted: selection.project.accepted.clone(),
    })
}

/// Prints the audit, and writes the results folder and the patch.
fn publish(
    mut outcome: Outcome,
    selection: &Selection,
    cells: Cells,
    args: &AuditArgs,
    console: &Console,
) -> anyhow::Result<()> {
    let diff = patch::complete(&mut outcome.audit.findings, selection);
    let place = cells.folder.place().to_owned();
    let file = |index: usize| format!("finding-{}.ron", index + 1);
    let findings = &outcome.audit.findings;
    let command = |index: usize| {
        findings[index].effect.as_ref().map(|_| format!("gameday run {}", quoted_path(&place.join(file(index)))))
    };
    let commands = Vec::from_iter((0..findings.len()).map(command));
    let report = output::report(&outcome, &commands, &selection.others, Detail::Full);
    let is_brief = matches!(args.format, ReviewFormat::Human) && !console.is_verbose();
    let brief = is_brief.then(|| output::report(&outcome, &commands, &selection.others, Detail::Brief));
    let mut data = marked(json!(outcome));
    data["verdict"] = json!(outcome.verdict().label());
    commands.iter().enumerate().for_each(|(index, command)| data["findings"][index]["command"] = json!(command));
    let data = format!("{data:#}\n");
    let sarif = selection.locations(args).sarif(&report);
    print(brief.as_ref().unwrap_or(&report), &data, &sarif, args.format, console)?;
    let _turn = cells.lock_results()?;
    let mut folder = cells.folder;
    let markdown = report.markdown();
    if !args.trials.sharing.is_shared() || !folder.has_already(DATA, &data) {
        for (index, finding) in findings.iter().enumerate() {
            let Some(effect) = &finding.effect else { continue };
            let text = match &selection.chosen[0] {
                SubjectKind::Scenario(source, place) => {
                    with_data_files(source.name(), place, &effect.scenario, &mut folder)?
                }
                SubjectKind::Target(_) => effect.scenario.clone(),
            };
            folder.write(&file(index), text)?;
        }
        let files = [("audit.md", &markdown), ("audit.sarif", &sarif), ("report.html", &report.html()), (DATA, &data)];
        files.into_iter().try_for_each(|(name, text)| folder.write(name, text))?;
        let interrupted = outcome.audit.stopped_early;
        folder.finish(
            json!({ "gameday": env!("CARGO_PKG_VERSION"), "audit": true, "interrupted": interrupted }),
            console,
        )?;
    }
    args.patch.as_deref().map_or(Ok(()), |path| patch::write(path, &diff))?;
    console.report(&place.join("report.html"));
    match &args.patch {
        Some(path) if diff.is_empty() => {
            console.note(&format!("{} is empty, because no remedy patches a file", path.display()));
        }
        Some(path) => console.next(&format!("git apply {}", quoted_path(path))),
        None if diff.is_empty() => {}
        None => console.next(&format!("repeat the audit with {}", output::PATCH_OPTION)),
    }
    ci::write_files(None, args.github_summary.as_deref().map(|path| (path, markdown)))
}
