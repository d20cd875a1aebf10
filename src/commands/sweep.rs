//! `gameday sweep`: runs replications of a scenario for each combination of parameters. See docs/guides/sweeps.md.

use gameday_studies::study::{Request, Share, analyse};
use serde_json::json;

use crate::args::{Format, Shard, SweepArgs};
use crate::console::Console;
use crate::exit::Exit;
use crate::study::{Ended, Session, StudiedScenario, StudyFolder, conclude_sweep, default_folder, describe};
use crate::{interrupt, shell_command};
use gameday_store::results_folder::{self, Kind};

pub(crate) fn sweep(args: &SweepArgs, console: &Console) -> anyhow::Result<Exit> {
    let path = args.study.out.clone().unwrap_or_else(|| default_folder(&args.file));
    if !args.dry_run {
        results_folder::check(&path, Kind::Study)?;
    }
    let session = Session::begin(&args.study, console)?;
    let files = std::slice::from_ref(&args.file);
    let request = request(args);
    let scenario = request.as_ref().map_or_else(|_| StudiedScenario::unknown(), StudiedScenario::of);
    let prepared = request.and_then(|request| session.prepare(request, files));
    let prepared = match session.accept(prepared) {
        Ok(prepared) => prepared,
        Err(exit) => return Ok(exit),
    };
    if args.dry_run {
        let threads = session.threads.current_num_threads();
        let text = match args.study.format {
            Format::Json => format!("{:#}\n", json!(prepared.plan)),
            Format::Human => describe(&prepared, threads, session.stop),
        };
        // Print no estimate after Ctrl-C, because the interrupted timing runs would make it too low.
        if interrupt::is_requested() {
            return Ok(session.stopped(None));
        }
        console.result(&text)?;
        return Ok(Exit::Pass);
    }
    let place = StudyFolder::begin(&path, &prepared.plan, args.shard.is_some(), console)?;
    let share = match args.shard {
        Some(Shard::Part(share)) => share,
        Some(Shard::Auto) | None => Share::ALL,
    };
    match session.run(&prepared, &place.cells, share, |samples| analyse(&prepared.plan, samples))? {
        Ended::Results(results, samples) => conclude_sweep(
            (&prepared.plan, &samples, &results),
            (&scenario, place),
            (args.study.format, &args.gate),
            console,
        ),
        Ended::Missing(missing) => {
            console.note(&format!(
                "this shard is complete; {missing} runs of other shards are missing from {}\n\
                 when they finish, merge all their folders: gameday merge {} ...",
                path.display(),
                shell_command::quoted_path(&path)
            ));
            Ok(Exit::Pass)
        }
        Ended::Stopped => Ok(session.stopped(Some(&place))),
    }
}

/// Builds the study from the file and the command-line options.
fn request(args: &SweepArgs) -> Result<Request, gameday_loader::text::Diagnostics> {
    let mut request = Request::read(&args.file)?;
    request.set.extend(args.overrides.all());
    request.set.extend(args.over.overrides());
    args.param.iter().try_for_each(|param| request.vary(param))?;
    request.constraints.extend(args.constraint.iter().cloned());
    if let Some(design) = &args.design {
        request.design = design.clone();
    }
    request.compare = args.compare.clone().or(request.compare);
    Ok(request)
}
