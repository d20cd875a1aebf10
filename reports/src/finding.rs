//! What a search tells of the run that it has found: why in words, and what happened when.

use sim_core::order::Order;
use sim_core::results::Results;

use crate::story::story;
use crate::words;

/// Of what the system did by itself, a timeline has so many lines; journal.csv has all.
const REACTIONS_MAX: usize = 12;

/// The sentences that stand on top of the run's report.
pub fn why(results: &Results) -> Vec<String> {
    let story = story(results);
    [story.headline].into_iter().chain(story.details).collect()
}

/// A figure in its unit.
pub fn quantity(value: f64, unit: &str) -> String {
    if value.is_infinite() { "never".to_owned() } else { words::quantity(value, unit) }
}

/// From the first fault on: faults, what the system did, and when customers were served badly; each with its time.
pub fn timeline(results: &Results) -> Vec<(String, String)> {
    let journal = results.tables.iter().filter(|table| table.name == "journal").flat_map(|table| &table.rows);
    let mut lines: Vec<(f64, String)> = Vec::new();
    let mut reactions = 0;
    for row in journal.skip_while(|row| row[1] != "strike") {
        let [at, what, of, how] = &row[..] else { continue };
        let how = if how.is_empty() { String::new() } else { format!(": {how}") };
        reactions += usize::from(what != "strike" && what != "mended");
        let line = match what.as_str() {
            "strike" => format!("{of} strikes{how}"),
            "mended" => format!("{of} is over"),
            _ if reactions <= REACTIONS_MAX => format!("{what} {of}{how}"),
            _ if reactions == REACTIONS_MAX + 1 => "(what else the system does is in a run's journal.csv)".to_owned(),
            _ => continue,
        };
        lines.push((at.parse().unwrap_or(0.0), line));
    }
    for trouble in &results.troubles {
        let who = &trouble.subject;
        lines.push((trouble.from_s.unwrap_or(0.0), format!("{who}: served badly from here")));
        lines.push(match trouble.to_s {
            Some(to) => (to, format!("{who}: served well again")),
            None => (results.simulated_seconds, format!("{who}: still served badly when the run ends")),
        });
    }
    lines.order_by(|a, b| a.0.total_cmp(&b.0));
    lines.into_iter().map(|(at, line)| (words::clock(at), line)).collect()
}
