//! Tests how alert outcomes appear in the terminal, the JSON, the report and the GitHub summary.

use super::ERRORS;

#[test]
fn a_blank_line_ends_every_table_of_the_github_summary() {
    let mut results = super::run(&[ERRORS], &[r#"expect=[(metric: "Errors.rang", above: 0)]"#]);
    for kind in ["component", "shard"] {
        results.figures.push(sim_core::metric_value::MetricValue::new(kind, "orders", "writes", "writes", 3.0));
    }
    let text = reports::markdown::summary(&results, "gameday run");
    assert!(text.contains("| component |") && text.contains("| shard |"), "{text}");
    let lines: Vec<&str> = text.lines().collect();
    for three in lines.windows(3) {
        assert!(!three[0].starts_with('|') || three[1].starts_with('|') || three[1].is_empty(), "{three:?}");
        assert!(!three[2].starts_with("|---") || three[0].is_empty(), "{three:?}");
    }
}
