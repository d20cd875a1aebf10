//! Reads the AnalysisTemplates of Argo Rollouts, and the analyses that refer to them.
//!
//! Source: Argo Rollouts 1.10. Queries are not evaluated. A query that looks like a success rate, an error rate or a
//! latency percentile is imported as the matching check, and marked as a guess. Other metrics are reported as not
//! modelled.

use std::collections::{BTreeMap, BTreeSet};

use super::Object;
use super::argo::ARGO;
use super::field_values::{OrDefault, count, from, number, seconds, unmodelled};
use crate::Reading;
use crate::system::{Analysis, Check, Schedule, System, Workload, namespaces_match};
use crate::value_origin::{Origin, Sourced};
use crate::yaml::{Node, ParseError};

/// The pseudo-namespace under which ClusterAnalysisTemplates are stored. No real namespace can have this name.
const CLUSTER_SCOPE: &str = "*";

/// All AnalysisTemplates, keyed by name and namespace, and a record of which ones a Rollout uses.
#[derive(Debug, Default)]
pub(super) struct Templates {
    all: BTreeMap<String, BTreeMap<String, Template>>,
    used: BTreeSet<(String, String)>,
}

#[derive(Clone, Debug)]
struct Template {
    arguments: Vec<(String, String)>,
    metrics: Vec<Metric>,
}

#[derive(Clone, Debug)]
struct Metric {
    origin: Origin,
    name: String,
    query: String,
    condition: String,
    /// Whether `condition` describes a failure rather than a success.
    is_failure: bool,
    schedule: Schedule,
}

fn scope(object: &Object<'_>) -> String {
    if object.kind() == "ClusterAnalysisTemplate" { CLUSTER_SCOPE.to_owned() } else { object.namespace() }
}

pub(super) fn template(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let spec = object.node.key("spec");
    let mut metrics = Vec::new();
    let dry = spec.key("dryRun").items()?;
    let is_dry = |node: &Node| {
        let mut names = dry.iter().filter_map(|item| item.key("metricName").text());
        names.any(|name| name == ".*" || Some(name) == node.key("name").peek())
    };
    for node in spec.key("metrics").items()? {
        match is_dry(node) {
            // Skip a dry-run metric without reporting it, because it cannot fail a release.
            true => node.accept(),
            false => metrics.push(metric(node)?),
        }
    }
    let template = Template { arguments: arguments(spec.key("args"))?, metrics };
    reading.kubernetes.templates.all.entry(object.own_name().to_owned()).or_default().insert(scope(object), template);
    Ok(())
}

/// If no Rollout uses this AnalysisTemplate, marks it as handled. It has no effect, so its fields need not be reported.
pub(super) fn close(object: &Object<'_>, reading: &Reading<'_>) {
    if !reading.kubernetes.templates.used.contains(&(object.own_name().to_owned(), scope(object))) {
        object.node.accept();
    }
}

/// Reads the analysis arguments that have a literal value. The rest only select series in queries, which are not
/// evaluated.
fn arguments(node: &Node) -> Result<Vec<(String, String)>, ParseError> {
    node.accept();
    let argument = |item: &Node| Some((item.key("name").peek()?.to_owned(), item.key("value").peek()?.to_owned()));
    Ok(node.items()?.iter().filter_map(argument).collect())
}

fn metric(node: &Node) -> Result<Metric, ParseError> {
    let provider = node.key("provider");
    provider.accept();
    let query = provider.entries()?.iter().find_map(|(_, provider)| provider.key("query").peek());
    let success = node.key("successCondition");
    let failure = node.key("failureCondition");
    if !failure.is_null() {
        unmodelled(success, "a measurement passes unless it meets failureCondition");
    }
    // Any setting may be a `{{args.…}}` reference. Report such a setting as not imported, and treat it as unset.
    let literal = |key: &str| {
        let setting = node.key(key);
        if !setting.peek().is_some_and(|text| text.contains("{{")) {
            return setting;
        }
        setting.omit("arguments are substituted only in conditions");
        setting.key("")
    };
    let interval = seconds(literal("interval"), from(1.0))?;
    let delay = node.key("initialDelay");
    let first = interval.as_ref().map_or(60.0, |interval| interval.value);
    match delay.peek().and_then(crate::units::seconds) == Some(first) {
        true => delay.accept(),
        false => unmodelled(delay, "the first measurement is taken after one interval"),
    }
    let count = count(literal("count"), from(0.0))?;
    let count = match (count, &interval) {
        (Some(count), _) if count.value > 0 => count.map(Some),
        (count, None) => count.map(|count| count.with(Some(1))).or_default_of(ARGO, Some(1)),
        (count, Some(_)) => count.map(|count| count.with(None)).or_default_of(ARGO, None),
    };
    let max_limit = count.value.map_or(f64::from(i32::MAX), f64::from);
    let schedule = Schedule {
        interval_seconds: interval,
        failure_limit: number(literal("failureLimit"), -1.0..=max_limit)?.map(|limit| limit.map(|limit| limit as i32)),
        inconclusive_limit: self::count(literal("inconclusiveLimit"), 0.0..=max_limit)?,
        success_limit: self::count(literal("consecutiveSuccessLimit"), from(1.0))?,
        count,
    };
    Ok(Metric {
        origin: node.origin(),
        name: node.key("name").text_or(""),
        query: query.unwrap_or_default().to_owned(),
        condition: failure.text().or_else(|| success.text()).unwrap_or_default().to_owned(),
        is_failure: !failure.is_null(),
        schedule,
    })
}

/// Reads an analysis of a Rollout. Returns `None` if none of its metrics can be imported. If `must_end` is set and the
/// analysis has no limit on its number of measurements, a limit is guessed.
pub(super) fn analysis(
    node: &Node,
    must_end: bool,
    workload: &Workload,
    reading: &mut Reading<'_>,
) -> Result<Option<Analysis>, ParseError> {
    let own = arguments(node.key("args"))?;
    let mut found: Option<Analysis> = None;
    // Also accept a single `templateName` directly in the analysis, as early versions of Argo Rollouts do.
    let single = Some(node).filter(|node| !node.key("templateName").is_null());
    for reference in node.key("templates").items()?.iter().chain(single) {
        let Some(template) = find(reference, &workload.namespace, &mut reading.kubernetes.templates) else {
            reference.omit("its AnalysisTemplate is not in the files, so it never rolls a release back");
            continue;
        };
        for metric in template.metrics {
            let substitute =
                |text: String, (name, value): &(String, String)| text.replace(&format!("{{{{args.{name}}}}}"), value);
            let condition = metric.condition.replace("{{ ", "{{").replace(" }}", "}}");
            let condition = own.iter().chain(&template.arguments).fold(condition, substitute);
            add(&mut found, check(&metric, &condition), metric, &mut reading.system);
        }
    }
    if let Some(Analysis { schedule, .. }) = &mut found
        && must_end
        && schedule.count.value.is_none()
        && schedule.success_limit.is_none()
    {
        reading.system.note(&workload.name, "an analysis has an interval but no count, so the release waits for ever");
        let count = schedule.failure_limit.as_ref().map_or(0, |limit| limit.value.max(0) as u32);
        let count = count.max(schedule.inconclusive_limit.as_ref().map_or(0, |limit| limit.value)).saturating_add(5);
        reading.system.ledger.accept(&schedule.count.origin);
        schedule.count = Sourced::guess(Some(count), "an operator promotes the release");
    }
    Ok(found)
}

fn find(reference: &Node, namespace: &str, templates: &mut Templates) -> Option<Template> {
    let name = reference.key("templateName").text()?;
    let all = templates.all.get(name)?;
    let (scope, template) = match reference.key("clusterScope").is_true() {
        true => all.get_key_value(CLUSTER_SCOPE),
        false => all
            .get_key_value(namespace)
            .or_else(|| all.iter().find(|(scope, _)| *scope != CLUSTER_SCOPE && namespaces_match(scope, namespace))),
    }?;
    templates.used.insert((name.to_owned(), scope.clone()));
    Some(template.clone())
}

/// Adds a metric's check to `analysis`. All checks use the measurement schedule of the first metric.
fn add(analysis: &mut Option<Analysis>, check: Option<Check>, metric: Metric, system: &mut System) {
    let Metric { origin, schedule, .. } = metric;
    match (check, analysis) {
        (Some(check), analysis @ None) => {
            *analysis = Some(Analysis { checks: vec![Sourced::new(check, origin)], schedule });
            return;
        }
        (Some(check), Some(analysis)) => {
            if !analysis.schedule.is_like(&schedule) {
                system.ledger.omit(&origin, "it is measured with the interval and limits of the first metric");
            }
            analysis.checks.push(Sourced::new(check, origin));
        }
        (None, _) => system.ledger.omit(&origin, "only thresholds on error rates and latency percentiles are modelled"),
    }
    schedule.origins().for_each(|origin| system.ledger.accept(origin));
}

/// Guesses from a metric's query and `condition` whether it checks success rate, error rate or latency.
fn check(metric: &Metric, condition: &str) -> Option<Check> {
    let (is_above, bound) = comparison(condition)?;
    let is_minimum = is_above != metric.is_failure;
    let query: String = metric.query.to_lowercase().split_whitespace().collect();
    if let Some((_, rest)) = query.split_once("histogram_quantile(") {
        let quantile = rest.split(',').next()?.parse::<f64>().ok().filter(|quantile| (0.0..1.0).contains(quantile))?;
        let is_millis = ["millisecond", "_ms_", "*1000", "1000*"].iter().any(|unit| query.contains(unit));
        let seconds = if is_millis && !query.contains("/1000") { bound / 1e3 } else { bound };
        return (!is_minimum && seconds > 0.0).then_some(Check::Latency { quantile, seconds });
    }
    let text = format!("{} {query}", metric.name.to_lowercase());
    let has = |parts: &[&str]| parts.iter().any(|part| text.contains(part));
    let is_ratio = query.contains(")/") || query.contains("ratio");
    if !is_ratio || !has(&["success", "error", "fail", "status", "code"]) || has(&["duration_sum", "seconds_sum"]) {
        return None;
    }
    let is_percent = bound > 1.0 || has(&["*100", "100*"]);
    let share = if is_percent { bound / 100.0 } else { bound };
    (0.0..=1.0).contains(&share).then_some(Check::ErrorRate(if is_minimum { 1.0 - share } else { share }))
}

/// Parses a condition with a single numeric comparison. Returns whether the operator is `>` or `>=`, and the number.
fn comparison(condition: &str) -> Option<(bool, f64)> {
    let compare = |part: &str| {
        let (left, right) = part.split_once(['<', '>'])?;
        let bound = right.trim_matches(['=', ' ', ')', '}', '\n']).parse::<f64>().ok();
        (!left.contains("len(")).then_some(bound.map(|bound| (part[left.len()..].starts_with('>'), bound)))
    };
    let mut all = condition.split(['|', '&']).filter_map(compare);
    all.next().filter(|_| all.next().is_none() && condition.contains("result"))?
}
