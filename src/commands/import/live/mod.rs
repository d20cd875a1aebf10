//! Fetches telemetry from servers into a folder, which the import then reads like any other. See docs/reference/import/live.md.

mod jaeger;
mod prometheus;
mod server;

use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::Context;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value;

use self::server::Server;
use super::window::date;
use super::{configuration, output};
use crate::args::ImportArgs;
use crate::console::Console;
use crate::progress::StepReporter;
use crate::shell_command::quoted_path;

/// Stores one JSON document of a source.
type Save<'a> = &'a mut dyn FnMut(&Value) -> anyhow::Result<()>;

/// Fetches the `period` from the servers in `args`, and returns the folder. If one fails, there is no folder.
pub(super) fn fetch(args: &ImportArgs, period: &Range<f64>, console: &Console) -> anyhow::Result<Option<PathBuf>> {
    let timeout = std::time::Duration::from_secs_f64(args.request_timeout.as_secs_f64());
    let server = |name, url: &Option<String>| url.as_ref().map(|url| Server::new(name, url, timeout, console));
    let metrics = server("Prometheus", &args.prometheus).transpose()?;
    let traces = server("Jaeger", &args.jaeger).transpose()?;
    if metrics.is_none() && traces.is_none() {
        return Ok(None);
    }
    let stem = format!("telemetry-{}", date(period.end).replace(['-', ':'], ""));
    let numbered = (1..).map(|number| if number == 1 { stem.clone() } else { format!("{stem}-{number}") });
    let mut unused = numbered.map(|name| configuration::folder(args).join(name)).filter(|path| !path.exists());
    let place = args.save.clone().or_else(|| unused.next()).unwrap_or_default();
    output::ensure_new(&place)?;
    let parent = Path::new(".").join(place.parent().unwrap_or(Path::new("")));
    let cannot = || format!("cannot write {}", place.display());
    fs::create_dir_all(&parent).with_context(cannot)?;
    let partial = tempfile::Builder::new().prefix(".gameday-fetch-").tempdir_in(parent).with_context(cannot)?;
    if let Some(server) = metrics {
        let labels = args.labels.as_deref().unwrap_or_default();
        write(&partial.path().join("prometheus.jsonl.gz"), &|save| {
            prometheus::fetch(&server, labels, period, &StepReporter::new(console.is_quiet()), save)
        })?;
    }
    if let Some(server) = traces {
        write(&partial.path().join("jaeger.jsonl.gz"), &|save| {
            jaeger::fetch(&server, &args.traces_of, period, &StepReporter::new(console.is_quiet()), save)
        })?;
    }
    fs::rename(partial.path(), &place).with_context(cannot)?;
    let (start, end, place_text) = (date(period.start), date(period.end), quoted_path(&place));
    console.note(&format!("saved {start} to {end} in {place_text}; to import it again offline, name that folder"));
    Ok(Some(place))
}

/// Writes each document that `fetch` saves as a line of a compressed file.
fn write(path: &Path, fetch: &dyn Fn(Save<'_>) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let cannot = "cannot save the telemetry";
    let mut file = GzEncoder::new(File::create(path).context(cannot)?, Compression::fast());
    fetch(&mut |document| file.write_all(format!("{document}\n").as_bytes()).context(cannot))?;
    file.finish().map(drop).context(cannot)
}
