//! `gameday review`: runs failure experiments (drills) on the old and new versions of a system, and reports what the
//! change makes worse. See docs/guides/review.md.

use std::path::{Path, PathBuf};

use gameday_review::{Proposal, Review, Side};
use reports::review::Report;
use serde_json::json;

use super::run::ci;
use crate::args::{ReviewArgs, ReviewFormat};
use crate::console::Console;
use crate::exit::{Exit, Judgement};
use crate::interrupt::{self};
use crate::shell_command::quoted_path;
use crate::trials;
use gameday_repository::Failure;
use gameday_repository::boundary::check_links;
use gameday_repository::locations::Locations;
use gameday_repository::review::{ChangedFiles, Checkout, Reviewer, Versions, output};
use gameday_store::Cells;
use gameday_store::data_files;
use gameday_store::format::marked;
use gameday_store::results_folder::{Folder, Kind};

const DATA: &str = "review.json";

pub(crate) fn review(args: &ReviewArgs, console: &Console) -> anyhow::Result<Exit> {
    ci::invalidate_junit(args.junit.as_deref())?;
    interrupt::listen()?;
    let place = args.out.clone().unwrap_or_else(|| Path::new("results").join("review"));
    ci::check_files(args.junit.as_deref(), args.github_summary.as_deref(), &place)?;
    check_links(args.files.iter().chain(&args.render.values).chain(&args.render.env_file))?;
    let checkout = args.base.as_deref().map(|base| Checkout::new(base, &args.files)).transpose()?;
    if checkout.as_ref().is_some_and(|checkout| checkout.lacks_merge_base) {
        console.warning(
            "this clone lacks the commit at which the branch left its base, so the review compares with the tip of the \
             base, and takes its newer commits for changes; run `git fetch --unshallow`",
        );
    }
    let options = args.drills.options(&args.files, &args.target, &args.render);
    let versions = Versions::new(&options, checkout.as_ref())?;
    let changed = match &checkout {
        Some(checkout) => checkout.changed_files()?,
        None => ChangedFiles::between(&args.files[0], &args.files[1]),
    };
    let changed = changed.without(&place);
    let mut locations = Locations::new(&versions.paths[1][0]).with_changed(changed.paths());
    let cells = Cells::begin(&place, Kind::Review)?;
    let answer = trials::run(&args.trials, &cells, console, |driver, _| {
        Reviewer::new(&versions, driver).run(&changed, &mut locations)
    })?;
    let (mut review, scenarios) = match answer {
        Ok(answer) => answer,
        Err(Failure::Invalid(diagnostics)) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
        Err(Failure::Other(error)) => return Err(error),
    };
    checkout.iter().for_each(|checkout| checkout.name_files(&mut review));
    publish(&review, scenarios.as_ref(), &locations, cells, args, console)?;
    if review.stopped_early {
        console.note(&trials::how_to_resume(&place));
    }
    if interrupt::is_requested() {
        return Ok(Exit::Interrupted);
    }
    let verdict = output::verdict(&review);
    if review.stopped_early {
        return Ok(if args.gate.fail_on().rejects(verdict.into()) { Exit::Regression } else { Exit::Failure });
    }
    Ok(args.gate.exit(verdict, Exit::Regression, console))
}

/// Returns the file names of the old and new scenarios that reproduce the finding at `index`.
fn scenario_files(index: usize) -> [PathBuf; 2] {
    ["old", "new"].map(|side| PathBuf::from(format!("finding-{}-{side}.ron", index + 1)))
}

/// Prints the review, and writes the results folder and the files for CI.
fn publish(
    review: &Review,
    scenarios: Option<&Proposal>,
    locations: &Locations,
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
    let sarif = locations.sarif(&report);
    print(&report, &data, &sarif, args.format, console)?;
    let _turn = cells.lock_results()?;
    let mut folder = cells.folder;
    let page = folder.place().join("report.html");
    if !args.trials.sharing.is_shared() || !folder.has_already(DATA, &data) {
        for (index, finding) in review.findings.iter().enumerate() {
            let sides = scenarios.map_or([None; 2], |own| [Some(&own.base), Some(&own.head)]);
            for ((side, text), file) in sides.into_iter().zip(&finding.scenarios).zip(scenario_files(index)) {
                let text = match side {
                    Some(Side::Scenario(source, place)) => with_data_files(source.name(), place, text, &mut folder)?,
                    _ => text.clone(),
                };
                folder.write(&file.to_string_lossy(), text)?;
            }
        }
        folder.write("review.md", &markdown)?;
        folder.write("review.sarif", &sarif)?;
        folder.write("report.html", report.html())?;
        folder.write(DATA, &data)?;
        folder.finish(Kind::Review.manifest_with(review.stopped_early), &|text| console.warning(text))?;
    }
    console.report(&page);
    let is_strict = args.gate.fail_on().rejects(Judgement::Inconclusive);
    let junit = args.junit.as_deref().map(|path| (path, report.junit(is_strict)));
    ci::write_files(junit, args.github_summary.as_deref().map(|path| (path, markdown)))
}

/// Prints a report in `format`. `data` is its JSON, and `sarif` its SARIF log.
pub(super) fn print(
    report: &Report,
    data: &str,
    sarif: &str,
    format: ReviewFormat,
    console: &Console,
) -> anyhow::Result<()> {
    console.result(&match format {
        ReviewFormat::Human => console.fit(|width, _| report.text(width, console.is_verbose())),
        ReviewFormat::Json => data.to_owned(),
        ReviewFormat::Markdown => report.markdown(),
        ReviewFormat::Sarif => sarif.to_owned(),
        ReviewFormat::Html => report.html(),
    })
}

/// Copies the data files that a finding's scenario `text` uses from `place` into the results folder. Returns the scenario
/// text with the paths updated.
pub(super) fn with_data_files(name: &str, place: &Path, text: &str, folder: &mut Folder) -> anyhow::Result<String> {
    let Ok(loaded) = gameday_analysis::parse(&gameday_loader::text::Source::new(name, text), place) else {
        return Ok(text.to_owned());
    };
    data_files::copy(&data_files::read(name, &loaded)?, text.to_owned(), |name, bytes| folder.write_new(name, bytes))
}
