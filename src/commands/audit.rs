//! `gameday audit`: finds the weak points of one version of a system, and writes a tested patch for each. See
//! docs/guides/audit.md.

use std::path::Path;

use anyhow::bail;
use serde_json::json;
use sim_core::results::Verdict;

use super::review::{print, with_data_files};
use super::run::ci;
use crate::args::{AuditArgs, ReviewFormat};
use crate::console::Console;
use crate::exit::Exit;
use crate::interrupt::{self};
use crate::shell_command::quoted_path;
use crate::trials;
use gameday_repository::Failure;
use gameday_repository::audit::output::Detail;
use gameday_repository::audit::subjects::{Kind as SubjectKind, Selection};
use gameday_repository::audit::{Outcome, output, patch, run};
use gameday_store::Cells;
use gameday_store::format::marked;
use gameday_store::results_folder::Kind;

const DATA: &str = "audit.json";

pub(crate) fn audit(args: &AuditArgs, console: &Console) -> anyhow::Result<Exit> {
    interrupt::listen()?;
    let options = args.drills.options(&args.files, &args.target, &args.render);
    let selection = match Selection::of(&options)? {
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
    let cells = Cells::begin(&place, Kind::Audit)?;
    let answer = trials::run(&args.trials, &cells, console, |driver, reporter| {
        if let Some(text) = selection.announcement().filter(|_| args.target.is_empty()) {
            reporter.note(&text);
        }
        run(&selection, &options, driver, &|text| reporter.note(text))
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
    if is_stopped && verdict != Verdict::Fail {
        return Ok(Exit::Failure);
    }
    Ok(args.gate.exit(verdict, Exit::CheckFailed, console))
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
    let sarif = selection.locations(&args.files[0]).sarif(&report);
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
        folder.finish(Kind::Audit.manifest_with(interrupted), &|text| console.warning(text))?;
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
