//! `gameday review`: runs failure experiments (drills) on the old and new versions of a system, and reports what the
//! change makes worse. See docs/guides/review.md.

mod git;
mod output;
mod versions;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use planning::review::{Proposal, Review, Side, Verdict};
use planning::{Error, Runner};
use serde_json::json;
use sim_core::results;

use super::run::ci;
use crate::args::{ReviewArgs, ReviewFormat};
use crate::console::Console;
use crate::exit::{Exit, FailOn};
use crate::interrupt::{self, Budget};
use crate::progress::StudyReporter;
use crate::results_folder::{self, Folder, Kind};
use crate::shell_command::quoted_path;
use crate::stored_results::{Simulator, data_files, marked};
use crate::study::Cells;
use crate::threads;

/// The part of the wall-clock budget that is reserved for writing the results.
const RESERVED: Duration = Duration::from_millis(500);
const DATA: &str = "review.json";

pub(crate) fn review(args: &ReviewArgs, console: &Console) -> anyhow::Result<Exit> {
    ci::invalidate_junit(args.junit.as_deref())?;
    interrupt::listen()?;
    let place = args.out.clone().unwrap_or_else(|| Path::new("results").join("review"));
    ci::check_files(args.junit.as_deref(), args.github_summary.as_deref(), &place)?;
    versions::check_links(args.files.iter().chain(&args.values).chain(&args.env_file))?;
    versions::check_links(&args.assume)?;
    let checkout = args.base.as_deref().map(|base| git::Checkout::new(base, &args.files)).transpose()?;
    let proposal = match versions::proposal(args, checkout.as_ref())? {
        Ok(proposal) => proposal,
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    versions::check_links(proposal.data_files())?;
    let cells = begin(&place)?;
    let threads = threads::pool(args.threads)?;
    let limit = args.shard.is_none().then_some(args.budget);
    let budget = Budget::new(limit);
    let reporter = StudyReporter::new(args.progress, console.is_quiet()).within(limit);
    budget.reserve(RESERVED);
    let answer = budget.watch(|stop| threads.install(|| proposal.review(&Runner::new(&cells, &reporter, stop))));
    reporter.finish();
    let mut review = match answer {
        Ok(review) => review,
        Err(Error::Invalid(diagnostics)) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
        Err(error) => return Err(error.into()),
    };
    checkout.iter().for_each(|checkout| checkout.name_files(&mut review));
    publish(&review, &proposal, cells, args, console)?;
    if review.stopped_early {
        let cause = if interrupt::is_requested() { "interrupted" } else { "the budget ended" };
        console.note(&format!("{cause}: completed runs are in {}; repeat the command to resume", place.display()));
    }
    let verdict = match review.verdict {
        Verdict::Regression => results::Verdict::Fail,
        Verdict::NoRegression => results::Verdict::Pass,
        _ => results::Verdict::Inconclusive,
    };
    Ok(match FailOn::Failure.or_strict(args.fail_on_inconclusive).exit(verdict, Exit::Regression) {
        _ if interrupt::is_requested() => Exit::Interrupted,
        Exit::Pass if review.stopped_early => Exit::Failure,
        exit => exit,
    })
}

/// Opens the results folder, which keeps the completed runs.
fn begin(place: &Path) -> anyhow::Result<Cells> {
    let folder = Folder::begin(place, Kind::Review)?;
    let plan = marked(json!({ "gameday": env!("CARGO_PKG_VERSION"), "review": true }));
    let written = folder.write_now(results_folder::PLAN, format!("{plan:#}\n"));
    written.with_context(|| format!("cannot write to {}", place.display()))?;
    Ok(Cells { folder, simulator: Simulator::current() })
}

/// Returns the file names of the old and new scenarios that reproduce the finding at `index`.
fn scenario_files(index: usize) -> [PathBuf; 2] {
    ["old", "new"].map(|side| PathBuf::from(format!("finding-{}-{side}.ron", index + 1)))
}

/// Prints the review, and writes the results folder and the files for CI.
fn publish(
    review: &Review,
    proposal: &Proposal,
    cells: Cells,
    args: &ReviewArgs,
    console: &Console,
) -> anyhow::Result<()> {
    let place = cells.folder.place().to_owned();
    let command = |index| scenario_files(index).map(|file| quoted_path(&place.join(file))).join(" ");
    let commands: Vec<String> =
        (0..review.findings.len()).map(|index| format!("gameday compare {}", command(index))).collect();
    let report = output::report(review, &commands);
    let mut data = marked(json!(review));
    commands.iter().enumerate().for_each(|(index, command)| data["findings"][index]["command"] = json!(command));
    let data = format!("{data:#}\n");
    let markdown = report.markdown();
    console.result(&match args.format {
        ReviewFormat::Human => console.fit(|width, _| report.text(width, console.is_verbose())),
        ReviewFormat::Json => data.clone(),
        ReviewFormat::Markdown => markdown.clone(),
    })?;
    let _turn = cells.lock_results()?;
    let mut folder = cells.folder;
    if args.shard.is_none() || !folder.has_already(DATA, &data) {
        for (index, finding) in review.findings.iter().enumerate() {
            for ((side, text), file) in
                [&proposal.base, &proposal.head].iter().zip(&finding.scenarios).zip(scenario_files(index))
            {
                let text = with_data_files(side, text, &mut folder)?;
                folder.write(&file.to_string_lossy(), text)?;
            }
        }
        folder.write("review.md", &markdown)?;
        folder.write(DATA, &data)?;
        folder.finish(
            json!({ "gameday": env!("CARGO_PKG_VERSION"), "review": true, "interrupted": review.stopped_early }),
        )?;
    }
    let junit = args.junit.as_deref().map(|path| (path, report.junit(args.fail_on_inconclusive)));
    ci::write_files(junit, args.github_summary.as_deref().map(|path| (path, markdown)))
}

/// Copies the data files that a finding's scenario `text` uses into the results folder. Returns the scenario text with
/// the paths updated.
fn with_data_files(side: &Side, text: &str, folder: &mut Folder) -> anyhow::Result<String> {
    let Side::Scenario(source, place) = side else { return Ok(text.to_owned()) };
    let Ok(loaded) = gameday_analysis::parse(&language::text::Source::new(source.name(), text), place) else {
        return Ok(text.to_owned());
    };
    data_files::copy(&data_files::read(source.name(), &loaded)?, text.to_owned(), |name, bytes| {
        folder.write_new(name, bytes)
    })
}
