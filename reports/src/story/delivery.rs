//! Delivery in sentences: how often, how soon and how often in vain, and where that stands among teams.
//!
//! The clusters are those of DORA's report of 2024 (Accelerate State of DevOps, page 13). They are not in line: of high
//! performers a fifth of all changes fail, of medium ones a tenth; so a share belongs to the cluster whose own is nearest.

use sim_core::metric;
use sim_core::results::Results;

use crate::words;

const DAY: f64 = 86_400.0;

/// By the share of changes that fail, in percent.
const FAILURES: [(&str, f64); 4] = [("elite", 5.0), ("high", 20.0), ("medium", 10.0), ("low", 40.0)];

/// "shop: 7 deployments of 9 pushes, 1 h 2 min from push to production (elite); 14 % failed (medium), over after 12 min (elite);
/// 217 requests harmed." One for each pipeline.
pub(super) fn sentences(results: &Results) -> Vec<String> {
    let pipelines = results.of_kind("pipeline").filter(|figure| figure.metric.name == "pushes");
    pipelines.map(|pushes| sentence(results, &pushes.metric.subject, pushes.value)).collect()
}

fn sentence(results: &Results, name: &str, pushes: f64) -> String {
    let value = |metric: &str| results.figure("pipeline", name, metric).map(|figure| figure.value);
    let deployments = words::plural(value("deployments").unwrap_or(0.0), "deployment");
    let mut text = format!("{name}: {deployments} of {}", words::plural(pushes, "push").replace("pushs", "pushes"));
    if let Some(lead) = value(metric::LEAD_TIME) {
        let place = place(lead, [DAY, 7.0 * DAY, 30.0 * DAY]);
        text.push_str(&format!(", {} from push to production ({place})", words::lasting(lead)));
    }
    if let Some(rate) = value(metric::CHANGE_FAILURE_RATE) {
        let distance = |(_, of): &&(&str, f64)| (of - rate).abs();
        let nearest = FAILURES.iter().min_by(|one, other| distance(one).total_cmp(&distance(other)));
        let place = nearest.expect("there are clusters").0;
        text.push_str(&format!("; {} % failed ({place})", words::percentage(rate)));
    }
    if let Some(restore) = value("restore") {
        // High and medium performers both need up to a day.
        text.push_str(&format!(
            ", over after {} ({})",
            words::lasting(restore),
            place(restore, [DAY / 24.0, DAY, DAY])
        ));
    }
    let harmed = value("harmed").filter(|harmed| *harmed > 0.0);
    text.push_str(&harmed.map_or(String::new(), |harmed| format!("; {} harmed", words::plural(harmed, "request"))));
    text + ". In brackets: DORA's clusters of 2024."
}

/// The cluster of a time that shall be short, where each begins above these limits.
fn place(seconds: f64, limits: [f64; 3]) -> &'static str {
    ["elite", "high", "medium", "low"][limits.iter().filter(|limit| seconds >= **limit).count()]
}

#[cfg(test)]
mod tests {
    use sim_core::figure::MetricValue;

    use super::*;
    use crate::sample;

    #[test]
    fn a_pipeline_is_told_beside_others() {
        let figure = |name: &str, unit: &str, value| MetricValue::new("pipeline", "shop", name, unit, value);
        let figures = vec![
            figure("pushes", "pushes", 9.0),
            figure("deployments", "deployments", 7.0),
            figure("lead_time", "s", 3_720.0),
            figure("change_failure_rate", "%", 100.0 / 7.0),
            figure("restore", "s", 7_200.0),
            figure("harmed", "requests", 217.0),
        ];
        let told = sentences(&Results { figures, ..sample::quiet() });
        insta::assert_snapshot!(told.join("\n"), @"shop: 7 deployments of 9 pushes, 1 h 2 min from push to production (elite); 14.3 % failed (medium), over after 2 h (high); 217 requests harmed. In brackets: DORA's clusters of 2024.");
    }
}
