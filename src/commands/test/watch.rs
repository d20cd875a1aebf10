//! `gameday test --watch`: runs the tests again whenever one of their files changes.
//!
//! The files are polled, which works on every file system and costs little for a project's few scenarios.
#![allow(clippy::disallowed_types, reason = "modification times only decide when to run again")]

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use gameday_suite::discover;

use super::Session;
use crate::exit::Exit;

const POLL: Duration = Duration::from_millis(300);

pub(super) fn watch(session: &Session<'_>) -> anyhow::Result<Exit> {
    let mut inputs = Vec::new();
    loop {
        // A file that changes during the run must cause another, so its state is taken before the simulations.
        let mut before = state(session, &inputs);
        let mut add = |file: PathBuf| _ = before.entry(file).or_insert_with_key(stamp);
        if let Err(error) = session.run(&mut add) {
            session.console.error(&error);
        }
        inputs = before.keys().cloned().collect();
        session.console.note("waiting for changes; press Ctrl-C to stop");
        while state(session, &inputs) == before && !session.stop.load(Ordering::Relaxed) {
            std::thread::sleep(POLL);
        }
        if session.stop.load(Ordering::Relaxed) {
            return Ok(Exit::Interrupted);
        }
    }
}

/// The modification time and the size of a file, if it exists.
type Stamp = Option<(SystemTime, u64)>;

fn stamp(file: &PathBuf) -> Stamp {
    let metadata = std::fs::metadata(file).ok()?;
    Some((metadata.modified().ok()?, metadata.len()))
}

fn state(session: &Session<'_>, inputs: &[PathBuf]) -> BTreeMap<PathBuf, Stamp> {
    let scenarios = discover::files(&session.args.paths).unwrap_or_default();
    scenarios.iter().chain(inputs).map(|file| (file.clone(), stamp(file))).collect()
}
