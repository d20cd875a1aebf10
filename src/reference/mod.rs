//! Generates the tables of `docs/reference/` from the schema, the command-line definition and the lists of codes.
//!
//! Each page has a hand-written introduction and a generated part between two marker comments. Only the generated part
//! is replaced, so the introductions are not compiled into the binary.

mod cli;
mod markdown;
pub(crate) mod metrics;
mod types;

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, bail};
use gameday_loader::catalog::{codes, definitions};
use import::chaos_mesh::{CORRESPONDENCES, Direction, WITHOUT_COUNTERPART};

use self::markdown::{code, escape, table};

const BEGIN: &str = "<!-- BEGIN GENERATED: do not edit; run `gameday reference docs/reference` -->";
const END: &str = "<!-- END GENERATED -->";

/// The file name and title of each reference page that describes scenario types. There is one page per topic.
const TOPICS: [(&str, &str); 13] = [
    ("scenario", "Scenario file"),
    ("services", "Services"),
    ("workloads", "Workloads"),
    ("policies", "Call policies"),
    ("kubernetes", "Kubernetes, regions and zones"),
    ("rollouts", "Rollouts and pipelines"),
    ("caches", "Caches"),
    ("databases", "Databases, pools, locks and stores"),
    ("queues", "Queues and streams"),
    ("llm", "LLM and model serving"),
    ("faults", "Faults and operator actions"),
    ("monitoring", "Monitoring and alerts"),
    ("study", "Study file"),
];

/// Updates the generated part of every page in `folder`. A missing page is created with only a title as introduction.
pub(crate) fn write(folder: &Path) -> anyhow::Result<()> {
    let definitions = definitions::all();
    let mut pages = vec![
        ("README", "Reference", types::index(&definitions)),
        ("metrics", "Metrics", metrics::page()),
        ("cli", "Command line", cli::page()),
        ("errors", "Error codes", error_codes()),
        ("chaos-mesh", "Chaos Mesh", chaos_mesh()),
    ];
    for (topic, title) in TOPICS {
        let series = if topic == "monitoring" { prometheus_series() } else { String::new() };
        pages.push((topic, title, series + &types::page(topic, &definitions)));
    }
    for (name, title, generated) in pages {
        let path = folder.join(format!("{name}.md"));
        let page = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => format!("# {title}\n"),
            read => read.with_context(|| format!("cannot read {}", path.display()))?,
        };
        let updated = with_generated(&page, &generated).with_context(|| path.display().to_string())?;
        if updated != page {
            fs::write(&path, updated).with_context(|| format!("cannot write {}", path.display()))?;
        }
    }
    Ok(())
}

/// Replaces the text between the marker comments in `page` with `generated`. Appends the markers if the page has none.
fn with_generated(page: &str, generated: &str) -> anyhow::Result<String> {
    let (before, after) = match (page.find(BEGIN), page.find(END)) {
        (None, None) => (page, "\n"),
        (Some(begin), Some(end)) if begin < end => (&page[..begin], &page[end + END.len()..]),
        _ => bail!("the page must have both markers, in this order: {BEGIN} {END}"),
    };
    Ok(format!("{}\n\n{BEGIN}\n\n{}\n\n{END}{after}", before.trim_end(), generated.trim_end()))
}

fn error_codes() -> String {
    let mut rows = Vec::new();
    for (diagnostic, about) in codes::diagnostics() {
        let severity = if diagnostic.is_warning() { "warning" } else { "error" };
        rows.push(vec![code(&diagnostic.to_string()), severity.to_owned(), escape(&about)]);
    }
    format!("## Codes\n\n{}", table(&["Code", "Severity", "Meaning"], &rows))
}

fn chaos_mesh() -> String {
    let mut rows = Vec::new();
    for row in CORRESPONDENCES {
        let (kind, action) = row.action.names();
        let direction = match row.direction {
            Direction::Both => "Both",
            Direction::Import => "Import",
            Direction::Export => "Export",
        };
        rows.push(vec![
            code(row.fault),
            format!("{kind} {}", code(action)),
            direction.to_owned(),
            escape(row.difference),
        ]);
    }
    let left_out: Vec<_> =
        WITHOUT_COUNTERPART.iter().map(|(fault, reason)| vec![code(fault), escape(reason)]).collect();

    format!(
        "## Faults and experiments\n\n{}## Faults that are not exported\n\n{}",
        table(&["Fault", "Experiment", "Direction", "How the real fault differs"], &rows),
        table(&["Fault", "Reason"], &left_out)
    )
}

fn prometheus_series() -> String {
    let labels = |labels: &str| if labels.is_empty() { String::new() } else { code(labels) };
    let mut text = "## Prometheus series\n".to_owned();
    let mut previous = Vec::new();
    for section in gameday_loader::series::sections() {
        let rows = section.metrics.iter().map(|(name, own, about)| vec![code(name), labels(own), escape(about)]);
        let rows: Vec<_> = rows.collect();
        let metrics = match rows == previous {
            true => "The same metrics as above.\n".to_owned(),
            false => table(&["Metric", "Further labels", "Description"], &rows),
        };
        text += &format!("\n### {}\n\nLabels: {}\n\n{metrics}", section.title, labels(&section.labels));
        previous = rows;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_generated_part_is_replaced() {
        let first = with_generated("# Title\n\nIntroduction.\n", "old\n").unwrap() + "\nFooter.\n";
        let second = with_generated(&first, "new\n").unwrap();
        assert_eq!(second, format!("# Title\n\nIntroduction.\n\n{BEGIN}\n\nnew\n\n{END}\n\nFooter.\n"));
        assert_eq!(with_generated(&second, "new\n").unwrap(), second);
    }

    #[test]
    fn a_page_with_a_missing_or_misordered_marker_is_rejected() {
        assert!(with_generated(&format!("{BEGIN}\nHand-written text."), "new").is_err());
        assert!(with_generated(&format!("{END}\n{BEGIN}"), "new").is_err());
    }

    #[test]
    fn every_topic_has_a_page() {
        for definition in definitions::all() {
            assert!(TOPICS.iter().any(|(topic, _)| *topic == definition.topic), "{}", definition.topic);
        }
    }
}
