//! Decides what a series measures, from its name or, for the result of an expression, from the name of its file.

use super::interval_amounts::Form;
use super::known_families::{self, COVERED_PREFIXES, Origin, Role};
use super::labels::{Labels, is_in};

const UNITS: [(&str, f64); 4] = [
    ("seconds second secs sec s", 1.0),
    ("milliseconds millis ms", 1e-3),
    ("microseconds micros us", 1e-6),
    ("nanoseconds nanos ns", 1e-9),
];
const REQUEST_WORDS: &str = "request requests req reqs rq http rpc grpc call calls response responses";
const RATE_WORDS: &str = "rate rates irate rps qps traffic throughput";
const ERROR_WORDS: &str = "error errors err errs fail fails failed failure failures 5xx exception exceptions";
const TIME_WORDS: &str = "duration durations latency latencies time times";
/// Words in a metric name that indicate outgoing requests, rather than those that the service receives.
const CLIENT_WORDS: &str = "client clients httpclient outgoing outbound egress upstream downstream external sent \
    dependency remote backend okhttp feign db database sql query redis cache kafka mongo mongodb elasticsearch s3 aws";
/// Words that rule a metric out as a request count or latency: they indicate sizes, gauges, phases of a request or
/// subsets of requests.
const OTHER_WORDS: &str = "size bytes length body tokens flight inflight active progress inprogress pending queue \
    queued waiting wait concurrent current open max min limit limits limited resource memory gc dns tls connect \
    connection connections session sessions retry retries retried slow timeout timeouts dropped rejected throttled \
    ratio percent percentage share utilization utilisation apdex avg average mean created info";
/// Words in a file name that do not name a service.
const FILLER_WORDS: &str = "cpu usage cores total all sum count value bucket buckets histogram median quantile \
    quantiles per by of prometheus metrics grafana data export";

/// What a metric family measures, where it comes from and how its values are read.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Kind {
    pub(super) role: Role,
    pub(super) origin: Origin,
    pub(super) form: Form,
    /// The unit of the family's durations, in seconds. `None` if neither its name nor its exporter implies one.
    pub(super) unit: Option<f64>,
    /// This metric family's order of preference among the families with the same `origin`.
    pub(super) rank: usize,
}

/// The role of one series within a counter, histogram or summary. Bounds and quantiles are stored as the bits of a
/// non-negative `f64`, so that they can be sorted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    /// A counter, or the count of a histogram or summary.
    Count,
    Sum,
    /// A cumulative bucket with its upper bound.
    Bucket(u64),
    /// A bucket of a native histogram with both its bounds.
    Native(u64, u64),
    Quantile(u64),
}

/// The classification of a usable series: its metric family, what that measures, and the series' role in it.
#[derive(Debug)]
pub(super) struct Class {
    pub(super) family: String,
    pub(super) kind: Kind,
    pub(super) part: Part,
}

/// Why a metric family is not imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unused {
    /// The series has no metric name, and its file name does not say what it measures.
    Unnamed,
    NoData,
    ClientSide,
    Unrelated,
}

fn words(name: &str) -> Vec<String> {
    name.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase).collect()
}

fn has(words: &[String], list: &str) -> bool {
    words.iter().any(|word| is_in(list, word))
}

/// Converts the name of a time unit to seconds, such as 0.001 for `ms`.
pub(super) fn unit_of(word: &str) -> Option<f64> {
    UNITS.iter().find(|(names, _)| is_in(names, word)).map(|(_, unit)| *unit)
}

/// Parses a word such as `p99`, `p999` or `median` to a quantile between 0 and 1.
fn quantile_of(word: &str) -> Option<f64> {
    let digits = if word == "median" { "50" } else { word.strip_prefix('p')? };
    let is_valid = digits.len() >= 2 && digits.bytes().all(|byte| byte.is_ascii_digit());
    format!("0.{digits}").parse().ok().filter(|quantile| is_valid && *quantile >= 0.25)
}

/// Removes the `le` or `quantile` label, and returns the histogram bucket or quantile that it identifies.
fn take_part(labels: &mut Labels) -> Result<Option<Part>, Unused> {
    let bits = |text: String| {
        let number = text.parse::<f64>().ok().filter(|number| !number.is_nan()).ok_or(Unused::Unrelated)?;
        Ok(number.max(0.0).abs().to_bits())
    };
    match (labels.take("le"), labels.take("quantile")) {
        (Some(bound), _) => Ok(Some(Part::Bucket(bits(bound)?))),
        (_, Some(quantile)) => Ok(Some(Part::Quantile(bits(quantile)?))),
        _ => Ok(None),
    }
}

/// Strips a suffix such as `_bucket` from a series name to give the metric family's name, as shown in import notes.
pub(super) fn family_of(name: &str) -> &str {
    ["_bucket", "_sum", "_count", "_created"].iter().find_map(|suffix| name.strip_suffix(suffix)).unwrap_or(name)
}

/// Decides from its metric name and labels what a series measures.
pub(super) fn named(name: &str, labels: &mut Labels, is_native: bool) -> Result<Class, Unused> {
    let part = take_part(labels)?;
    let segments: Vec<&str> = name.split(':').collect();
    let has_rate = |text: &str| words(text).iter().any(|word| word.trim_start_matches('i').starts_with("rate"));
    // A colon does not always mean a recording rule: some exporters put one after their namespace. Recognise raw
    // metrics by their suffix.
    let is_raw = |last: &str| (last.ends_with("_total") || family_of(last) != last) && !has_rate(last);
    let (metric, operations) = match segments[..] {
        [_, last] if is_raw(last) => return metric(name, part, labels, is_native),
        [_, metric] => (metric, ""),
        [_, metric, .., operations] => (metric, operations),
        _ => return metric(name, part, labels, is_native),
    };
    // The name is that of a recording rule, `level:metric:operations`. Classify it by its metric and operations.
    let all = words(&format!("{metric} {operations}"));
    let changes = |word: &String| ["increase", "ratio", "mean", "avg", "max"].iter().any(|it| word.starts_with(it));
    if words(operations).iter().any(changes) {
        return Err(Unused::Unrelated);
    }
    let quantile = all.iter().find_map(|word| Some((word, quantile_of(word)?)));
    let part = part.or(quantile.map(|(_, quantile)| Part::Quantile(quantile.to_bits())));
    let mut class = self::metric(metric, part, labels, is_native)
        .or_else(|unused| self::metric(&format!("{metric}_total"), part, labels, is_native).map_err(|_| unused))?;
    class.family = name.replacen(metric, family_of(metric), 1);
    if let Some((word, _)) = quantile {
        class.family = class.family.replace(word.as_str(), "pNN");
    }
    class.kind.form = if operations == "sum" && is_raw(metric) { Form::Counter } else { Form::Rate };
    class.kind.rank = class.kind.rank.saturating_add(10_000);
    Ok(class)
}

/// Whether [`named`] accepts this name as a counter, a histogram or a summary, with the labels that favour it.
pub(super) fn may_use(name: &str) -> bool {
    let name = name.replace('.', "_");
    let own = name.split('_').next().filter(|word| !is_in(COVERED_PREFIXES, word)).unwrap_or_default();
    ["", "1"].iter().any(|bound| {
        let mut labels = Labels::default();
        for (label, value) in [("le", *bound), ("direction", "inbound"), ("span_kind", "server"), ("job", own)] {
            labels.set(label, value);
        }
        named(&name, &mut labels, false).is_ok()
    })
}

fn metric(name: &str, part: Option<Part>, labels: &Labels, is_native: bool) -> Result<Class, Unused> {
    let family = family_of(name);
    let suffix = &name[family.len()..];
    let stem = family.strip_suffix("_total").unwrap_or(family);
    let with_unit = stem.rsplit_once('_').and_then(|(stem, last)| Some((stem, unit_of(last)?)));
    let (stem, unit) = with_unit.map_or((stem, None), |(stem, unit)| (stem, Some(unit)));
    let is_distribution = part.is_some() || is_native || suffix == "_sum";
    if suffix == "_created" || suffix == "_bucket" && part.is_none() {
        return Err(Unused::Unrelated);
    }
    let fits = |role| match role {
        Role::Latency => is_distribution || suffix == "_count",
        // Require a time unit or `_time` in the name: OpenTelemetry's bare `container_cpu_usage` is a gauge, not a
        // counter.
        Role::Cpu => !is_distribution && (unit.is_some() || stem.ends_with("_time")),
        _ => !is_distribution && unit.is_none(),
    };
    let rank = usize::MAX;
    let kind = match known_families::find(stem, &fits, &|label| labels.get(label).is_some()) {
        Some(known_families::Known { origin, role, unit: usual, rank }) => {
            Kind { role, origin, form: Form::Counter, unit: unit.or(Some(usual)), rank }
        }
        None => {
            let words = words(family);
            let unit = words.iter().rev().find_map(|word| unit_of(word));
            let role = guess(name, &words, labels, is_distribution)?;
            Kind { role, origin: Origin::Guessed, form: Form::Counter, unit, rank }
        }
    };
    let is_client = labels.get("direction").is_some_and(|direction| is_in("outbound outgoing egress", direction));
    if is_client && kind.origin != Origin::Upstream {
        return Err(Unused::ClientSide);
    }
    let part = part.unwrap_or(if suffix == "_sum" { Part::Sum } else { Part::Count });
    Ok(Class { family: if kind.role == Role::Latency { family } else { name }.to_owned(), kind, part })
}

/// Guesses from its name what a metric family measures, if it is not a well-known one.
fn guess(name: &str, words: &[String], labels: &Labels, is_distribution: bool) -> Result<Role, Unused> {
    if name.ends_with("process_cpu_seconds_total") || name.ends_with("_cpu_usage_seconds_total") {
        return if name.starts_with("node_") { Err(Unused::Unrelated) } else { Ok(Role::Cpu) };
    }
    // Ignore leading words that are the service's own name, such as `cache` in `cache_http_requests_total`.
    let is_own = |word: &String| labels.all("job service app").iter().any(|name| self::words(name).contains(word));
    let is_covered = words.first().is_some_and(|word| is_in(COVERED_PREFIXES, word) && !is_own(word))
        || name.starts_with("nginx_ingress_");
    let words = &words[words.iter().take_while(|word| is_own(word) && !is_in(REQUEST_WORDS, word)).count()..];
    if !has(words, REQUEST_WORDS) || has(words, OTHER_WORDS) || has(words, "cpu") {
        return Err(Unused::Unrelated);
    }
    if has(words, CLIENT_WORDS) && (!is_covered || name.starts_with("grpc_client")) {
        return Err(Unused::ClientSide);
    }
    let is_time = has(words, TIME_WORDS) || words.iter().any(|word| unit_of(word).is_some());
    let is_counter = ["_total", "_count", "_requests"].iter().any(|suffix| name.ends_with(suffix));
    match (is_time, has(words, ERROR_WORDS)) {
        _ if is_covered => Err(Unused::Unrelated),
        (true, false) if is_distribution || name.ends_with("_count") => Ok(Role::Latency),
        (false, true) if is_counter && !is_distribution => Ok(Role::Errors),
        (false, false) if is_counter && !is_distribution => Ok(Role::Requests),
        _ => Err(Unused::Unrelated),
    }
}

/// Classifies a PromQL query result, which has no metric name, by its `title`: the stem of its file name or its column
/// heading.
pub(super) fn nameless(title: &str, labels: &mut Labels, is_native: bool) -> Result<Class, Unused> {
    let words = words(&title.replace("99.9", "999"));
    let named = words.iter().find_map(|word| quantile_of(word)).map(|quantile| Part::Quantile(quantile.to_bits()));
    let part = take_part(labels)?.or(named.filter(|_| !is_native));
    let is_time = has(&words, TIME_WORDS) || has(&words, "seconds milliseconds ms") && !has(&words, "per");
    let contains = |parts: &[&str]| parts.iter().any(|part| words.iter().any(|word| word.contains(part)));
    let role = match () {
        () if has(&words, OTHER_WORDS) || contains(&["throttl"]) => return Err(Unused::Unnamed),
        () if has(&words, "client outgoing outbound egress") => return Err(Unused::ClientSide),
        () if has(&words, "cpu") && (part.is_some() || has(&words, REQUEST_WORDS)) => return Err(Unused::Unnamed),
        () if has(&words, "cpu") => Role::Cpu,
        () if part.is_some() || is_native => Role::Latency,
        () if is_time && !has(&words, "count") => return Err(Unused::Unnamed),
        () if has(&words, ERROR_WORDS) || contains(&["error", "fail"]) => Role::Errors,
        () if has(&words, REQUEST_WORDS) || has(&words, RATE_WORDS) || contains(&["request"]) => Role::Requests,
        () => return Err(Unused::Unnamed),
    };
    let is_in_ms = labels.first("destination_workload destination_service_name envoy_cluster_name").is_some();
    let unit = words.iter().find_map(|word| unit_of(word)).or(is_in_ms.then_some(1e-3));
    let unit = unit.filter(|_| role == Role::Latency);
    // Put all quantiles with the same unit into one family, because each quantile is exported to a separate file.
    let family = if matches!(part, Some(Part::Quantile(_))) { format!("quantiles {unit:?}") } else { title.to_owned() };
    let kind = Kind { role, origin: Origin::Expression, form: Form::Rate, unit, rank: 0 };
    Ok(Class { family, kind, part: part.unwrap_or(Part::Count) })
}

/// Extracts a possible service name from a file name or column heading, by dropping the words that say what is
/// measured.
pub(super) fn subject(title: &str) -> String {
    let lists = [REQUEST_WORDS, RATE_WORDS, ERROR_WORDS, TIME_WORDS, FILLER_WORDS];
    let mut words = words(&title.replace("99.9", "999"));
    words.retain(|word| !lists.iter().any(|list| is_in(list, word)) && quantile_of(word).or(unit_of(word)).is_none());
    words.join("-")
}

/// Whether a file name or column heading says what is measured, such as requests or bytes, even if that cannot be
/// imported.
pub(super) fn names_quantity(title: &str) -> bool {
    let words = words(title);
    [REQUEST_WORDS, RATE_WORDS, ERROR_WORDS, TIME_WORDS, OTHER_WORDS, "cpu"].iter().any(|list| has(&words, list))
        || words.iter().any(|word| quantile_of(word).is_some())
}
