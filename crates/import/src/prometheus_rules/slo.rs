//! Generates burn-rate alerts from the SLO specifications of Sloth and OpenSLO, on the queries that they contain.
//!
//! Source: Sloth's `prometheus/v1` and `sloth.slok.dev/v1`, OpenSLO v1alpha and v1, and the multiwindow,
//! multi-burn-rate alerts of Google's SRE Workbook, which Sloth uses. Not modelled: plug-ins, threshold indicators,
//! time slices, indicators by reference, and OpenSLO's alert policies.

use super::{embed, quoted};
use crate::File;
use crate::system::System;
use crate::units::seconds;
use crate::yaml::{Node, ParseError};

const WINDOW: &str = "{{.window}}";
const THIRTY_DAYS: f64 = 30.0 * 86_400.0;
/// The burn-rate conditions: two for the paging alert, and then two for the ticket alert. Each is (short window, long
/// window, burn rate for a 30-day SLO).
const CONDITIONS: [[(&str, &str, f64); 2]; 2] =
    [[("5m", "1h", 14.4), ("30m", "6h", 6.0)], [("2h", "1d", 3.0), ("6h", "3d", 1.0)]];
const WINDOWS: [&str; 7] = ["5m", "30m", "1h", "2h", "6h", "1d", "3d"];

struct Objective {
    /// The name and value of the label that identifies this objective's time series.
    id: (&'static str, String),
    /// The query of the error ratio, with [`WINDOW`] in place of its range.
    error_ratio: String,
    /// The fraction of events that must be good.
    target: f64,
    period_seconds: f64,
    alert: String,
    /// The labels of the paging alert and of the ticket alert; `None` for a disabled alert.
    labels: [Option<Vec<(String, String)>>; 2],
}

pub(super) fn is_specification(document: &Node) -> bool {
    let version = document.key("apiVersion").peek().unwrap_or_default();
    let kind = document.key("kind").peek();
    (document.key("version").peek() == Some("prometheus/v1") && !document.key("slos").is_null())
        || (version.starts_with("sloth.slok.dev/") && kind == Some("PrometheusServiceLevel"))
        || (version.starts_with("openslo/") && kind == Some("SLO"))
}

/// Reads a Sloth or OpenSLO document and generates its rules. It skips an SLO whose rules are already in the input
/// files, `parsed`.
pub(super) fn read(document: &Node, parsed: &[(&File, Vec<Node>)], system: &mut System) -> Result<(), ParseError> {
    ["version", "apiVersion", "kind", "metadata"].into_iter().for_each(|key| document.key(key).accept());
    let specification = if document.key("spec").is_null() { document } else { document.key("spec") };
    let is_sloth = !specification.key("slos").is_null();
    let name = document.at("metadata.name").peek().unwrap_or("slo");
    let nodes = specification.key(if is_sloth { "slos" } else { "objectives" }).items()?;
    for (index, node) in nodes.iter().enumerate() {
        let objective =
            if is_sloth { sloth(specification, node)? } else { open_slo(specification, node, name, index)? };
        let Some(objective) = objective else { continue };
        let marker = format!("{}=\"{}\"", objective.id.0, objective.id.1);
        if !parsed.iter().any(|(file, _)| file.text.contains(&marker)) {
            embed(&objective.rules(), node, None, system);
        }
    }
    ["service", "description", "labels"].into_iter().for_each(|key| specification.key(key).accept());
    Ok(())
}

/// Looks up a field by either spelling: Sloth's files use snake case, and its Kubernetes objects use camel case.
fn either<'a>(node: &'a Node, snake: &str, camel: &str) -> &'a Node {
    if node.at(snake).is_null() { node.at(camel) } else { node.at(snake) }
}

/// Reads an SLO target as a fraction. `scale` is 100 for a percentage and 1 for a fraction.
fn target(node: &Node, scale: f64) -> Result<f64, ParseError> {
    let expected = format!("a target between 0 and {scale}");
    let fraction = |text: &str| text.parse().ok().map(|value: f64| value / scale).filter(|f| *f > 0.0 && *f <= 1.0);
    node.read(&expected, fraction)?.ok_or_else(|| node.error(&expected))
}

fn sloth(specification: &Node, slo: &Node) -> Result<Option<Objective>, ParseError> {
    let query = |snake, camel| either(slo.key("sli"), snake, camel).text().map(str::trim);
    let events = query("events.error_query", "events.errorQuery").zip(query("events.total_query", "events.totalQuery"));
    let raw = || query("raw.error_ratio_query", "raw.errorRatioQuery").map(str::to_owned);
    let Some(error_ratio) = events.map(|(errors, total)| format!("({errors}) / ({total})")).or_else(raw) else {
        slo.omit("its indicator needs a plug-in; import the rules that `sloth generate` writes");
        return Ok(None);
    };
    let service = specification.key("service").text_or("");
    let name = slo.key("name").text_or("");
    let alerting = slo.key("alerting");
    let alerts = [("page", "page_alert", "pageAlert"), ("ticket", "ticket_alert", "ticketAlert")];
    let labels = alerts.map(|(severity, snake, camel)| {
        let alert = either(alerting, snake, camel);
        let own = [("sloth_service", &*service), ("sloth_slo", &*name), ("sloth_severity", severity)];
        let given = [specification, slo, alerting, alert].map(|node| node.key("labels").entries().unwrap_or_default());
        let given =
            given.into_iter().flatten().map(|(label, value)| (label.as_str(), value.text().unwrap_or_default()));
        let all: std::collections::BTreeMap<&str, &str> = given.chain(own).collect();
        alert.key("annotations").accept();
        let all = all.into_iter().map(|(label, value)| (label.to_owned(), value.to_owned()));
        (!alerting.is_null() && !alert.key("disable").is_true()).then(|| all.collect())
    });
    [slo.key("description"), alerting.key("annotations")].into_iter().for_each(Node::accept);
    Ok(Some(Objective {
        id: ("sloth_id", format!("{service}-{name}")),
        error_ratio,
        target: target(slo.key("objective"), 100.0)?,
        period_seconds: THIRTY_DAYS,
        alert: alerting.key("name").text_or(&name),
        labels,
    }))
}

fn open_slo(specification: &Node, objective: &Node, name: &str, index: usize) -> Result<Option<Objective>, ParseError> {
    let indicator = specification.key("indicator");
    let ratio = if indicator.is_null() { objective.key("ratioMetrics") } else { indicator.at("spec.ratioMetric") };
    let method = specification.key("budgetingMethod").text().unwrap_or("Occurrences");
    let error_ratio = match ["good", "bad", "total"].map(|events| rate(ratio.key(events))) {
        [Some(good), _, Some(total)] if method == "Occurrences" => format!("1 - ({good}) / ({total})"),
        [_, Some(bad), Some(total)] if method == "Occurrences" => format!("({bad}) / ({total})"),
        _ => {
            objective.omit("only an inline ratio of Prometheus counters is read; add it to `monitoring.slos` by hand");
            return Ok(None);
        }
    };
    [ratio, indicator.key("metadata"), objective.key("displayName")].into_iter().for_each(Node::accept);
    let target = match objective.key("targetPercent") {
        percent if percent.is_null() => target(objective.key("target"), 1.0)?,
        percent => target(percent, 100.0)?,
    };
    let windows = either(specification, "timeWindows", "timeWindow");
    let period = windows.items()?.first().and_then(|window| match window.key("unit").peek() {
        Some("Day") => seconds(&format!("{}d", window.key("count").peek()?)),
        _ => seconds(window.key("duration").peek()?),
    });
    if period.is_some() {
        windows.accept();
    }
    let labels = ["page", "ticket"].map(|severity| Some(vec![("severity".to_owned(), severity.to_owned())]));
    let id = ("openslo_id", format!("{name}-{index}"));
    let alert = name.to_owned();
    Ok(Some(Objective { id, error_ratio, target, period_seconds: period.unwrap_or(THIRTY_DAYS), alert, labels }))
}

/// Builds a PromQL rate over [`WINDOW`] for an OpenSLO metric. The metric's query must already use the window variable,
/// or be a counter selector, optionally inside `sum()`. Otherwise, returns `None`.
fn rate(metric: &Node) -> Option<String> {
    let source = metric.at("metricSource.type").peek().or(metric.key("source").peek()).unwrap_or("prometheus");
    let query = either(metric, "query", "metricSource.spec.query").peek()?.trim();
    let selector = query.strip_prefix("sum(").and_then(|rest| rest.strip_suffix(')')).unwrap_or(query);
    let is_selector = selector.split('{').next().is_some_and(|name| !name.contains(['(', '[', ' ']))
        && selector.matches('{').count() <= 1;
    match source.eq_ignore_ascii_case("prometheus") {
        true if query.contains(".window") => Some(query.to_owned()),
        true if is_selector => Some(format!("sum(rate({selector}[{WINDOW}]))")),
        _ => None,
    }
}

impl Objective {
    /// The recording and alerting rules, as a rule file.
    fn rules(&self) -> String {
        let label = self.id.0;
        let id = quoted(&self.id.1);
        let ratio = self.error_ratio.replace("{{ .window", "{{.window").replace(".window }}", ".window}}");
        let mut rules: Vec<String> = Vec::new();
        for window in WINDOWS {
            let query = quoted(&ratio.replace(WINDOW, window));
            rules.push(format!(
                "{{record: \"slo:sli_error:ratio_rate{window}\", expr: {query}, labels: {{{label}: {id}}}}}"
            ));
        }
        for (labels, conditions) in self.labels.iter().zip(CONDITIONS) {
            let Some(labels) = labels else { continue };
            let conditions = conditions.map(|(short, long, burn_rate)| {
                let limit = burn_rate * self.period_seconds / THIRTY_DAYS * (1.0 - self.target);
                let limit = (limit * 1e12).round() / 1e12;
                let burns = |window| format!("slo:sli_error:ratio_rate{window}{{{label}={id}}} > {limit}");
                format!("({} and {})", burns(short), burns(long))
            });
            let labels: Vec<String> = labels.iter().map(|(name, value)| quoted(name) + ": " + &quoted(value)).collect();
            let alert = quoted(&self.alert);
            let query = quoted(&conditions.join(" or "));
            rules.push(format!("{{alert: {alert}, expr: {query}, labels: {{{}}}}}", labels.join(", ")));
        }
        format!("{{groups: [{{name: {id}, rules: [{}]}}]}}", rules.join(", "))
    }
}
