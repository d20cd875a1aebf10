//! Gives the parts of valid scenarios awkward names. Each result must run, or be rejected with a source location.
//!
//! A mutant changes one token, so its other references to a name no longer resolve. Here a name changes everywhere.

use std::panic::catch_unwind;

use gameday_loader::text::Source;
use gameday_loader::validate::declared_names;
use rayon::prelude::*;
use sim_core::{Draw, Seed};

use super::fuzz::{attempt, valid_files};
use super::mutation::{NAMES, Tokens};
use super::seeds;
use crate::support;

const RENAMINGS: u64 = 3_000;
/// Words that gameday itself uses for the subjects of metrics and incidents.
const OWN_WORDS: &[&str] = &["run", "cluster", "probes", "control plane", "v1", "0", "harm", "latency"];

/// Replaces the whole word `old` in each string of `file`.
fn rename(file: &Tokens, old: &str, new: &str) -> Tokens {
    let is_word = |letter: char| letter.is_alphanumeric() || "_-".contains(letter);
    let renamed = |token: &String| {
        let mut text = token.clone();
        for (start, _) in token.rmatch_indices(old).filter(|_| token.starts_with('"')) {
            let end = start + old.len();
            if !token[..start].ends_with(is_word) && !token[end..].starts_with(is_word) {
                text.replace_range(start..end, new);
            }
        }
        text
    };
    Tokens(file.0.iter().map(renamed).collect())
}

/// One of the `files` with a new name for one of its parts: an awkward one, or one that clashes with another part.
fn renamed(files: &[Tokens], seed: u64) -> String {
    let mut rng = Seed::new(seed).stream("names");
    let mut pick = |count: usize| rng.next_u64() as usize % count;
    let file = &files[pick(files.len())];
    let loaded = gameday_analysis::parse(&Source::new("file.ron", file.0.concat()), &support::folder()).unwrap();
    let names = declared_names(&loaded.scenario);

    let old = names[pick(names.len())].name;
    let other = names[pick(names.len())].name;
    let new = match pick(4) {
        0 => OWN_WORDS[pick(OWN_WORDS.len())].to_owned(),
        1 => format!("{other}{}", ["", "[0]", " v2", ".latency", "/get"][pick(5)]),
        _ => NAMES[pick(NAMES.len())].to_owned(),
    };
    rename(file, old, &new).0.concat()
}

#[test]
fn a_scenario_with_awkward_names_either_runs_or_is_rejected_with_an_error_location() {
    let files = valid_files();
    let outcome = |seed: &u64| {
        let text = renamed(&files, *seed);
        catch_unwind(|| attempt(&text).is_ok()).unwrap_or_else(|_| panic!("seed {seed} panics:\n{text}"))
    };

    let seeds = seeds(RENAMINGS);
    let accepted = seeds.par_iter().filter(|seed| outcome(seed)).count();
    assert!(3 * accepted > seeds.len(), "only {accepted} of {} renamed scenarios are valid", seeds.len());
}
