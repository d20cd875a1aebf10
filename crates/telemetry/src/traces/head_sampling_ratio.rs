//! Infers the head sampling ratio of traces, from the ratio that spans declare or from the range of their trace IDs.
//!
//! Not detected: tail sampling, samplers that hash the trace ID or draw a random number, and exports truncated by a
//! search's result limit.

use std::collections::BTreeMap;

use sim_core::order::Order;

use super::SamplingRatio;
use super::attributes::Attributes;
use super::convert::RawSpan;

/// The maximum number of trace IDs that are kept.
const MAX_IDS: usize = 4_096;
/// The minimum number of trace IDs needed to infer a ratio.
const MIN_IDS: usize = 30;
/// The lowest sampling ratio that is inferred from trace IDs. IDs in a narrower range are assumed to be sequential, not
/// sampled.
const MIN_RATIO: f64 = 1e-5;

const RATE_KEYS: [&str; 6] =
    ["SampleRate", "sampleRate", "sample_rate", "_sample_rate", "sampling.probability", "sampling.ratio"];

/// Accumulates the sampling ratios that spans declare in their attributes or trace state.
#[derive(Debug, Default)]
struct Statements {
    spans: u64,
    stated: u64,
    /// The estimated number of spans before sampling, according to the sampling ratios that the spans declare.
    population: f64,
    first: Option<SamplingRatio>,
    do_differ: bool,
}

impl Statements {
    fn add(&mut self, statement: Option<SamplingRatio>) {
        self.spans += 1;
        if let Some(statement) = statement.filter(|statement| statement.ratio > 1e-12 && statement.ratio <= 1.0) {
            self.stated += 1;
            self.population += 1.0 / statement.ratio;
            self.do_differ |= self.first.as_ref().is_some_and(|first| first.ratio != statement.ratio);
            self.first.get_or_insert(statement);
        }
    }

    /// Returns the overall sampling ratio, or `None` unless more than half of the spans declare a ratio.
    fn ratio(&self) -> Option<SamplingRatio> {
        let first = self.first.clone().filter(|_| 2 * self.stated > self.spans)?;
        Some(if self.do_differ {
            SamplingRatio { ratio: self.stated as f64 / self.population, ..first }
        } else {
            first
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Evidence {
    roots: Statements,
    children: Statements,
    resources: Statements,
    is_rate_limited: bool,
    /// A bounded sample of the 128-bit trace IDs (those with the lowest hashes), from which the sampling ratio can be
    /// inferred.
    ids: BTreeMap<u64, u128>,
}

impl Evidence {
    pub(super) fn observe(&mut self, raw: &RawSpan<'_>, hash: u64) {
        let attributes = &raw.attributes;
        let parameter = attributes.get(&["sampler.param"]);
        let ratio = match attributes.get(&["sampler.type"]).scalar() {
            b"const" => matches!(parameter.scalar(), b"true" | b"True" | b"1" | b"1.0").then_some(1.0),
            b"probabilistic" | b"traceidratio" => parameter.float(),
            b"ratelimiting" | b"lowerbound" => {
                self.is_rate_limited = true;
                None
            }
            _ => None,
        };
        // Prefer the threshold in the trace state: a Collector that samples again updates it, but not the sampler tags.
        let statement = threshold(&raw.trace_state.text())
            .map(|ratio| SamplingRatio { ratio, evidence: "the threshold in the trace state" })
            .or(ratio.map(|ratio| SamplingRatio { ratio, evidence: "the tag sampler.param" }))
            .or_else(|| rate_attribute(attributes));
        if raw.parent == 0 { &mut self.roots } else { &mut self.children }.add(statement);
        let has_room = self.ids.len() < MAX_IDS || self.ids.last_key_value().is_some_and(|(last, _)| hash < *last);
        // Skip IDs whose bits 64 to 95 are zero. These are 64-bit IDs or Datadog IDs. Both can have only 63 random
        // bits, and that limited range would be mistaken for sampling.
        if has_room && (raw.trace >> 64) as u32 != 0 {
            self.ids.insert(hash, raw.trace);
            if self.ids.len() > MAX_IDS {
                self.ids.pop_last();
            }
        }
    }

    pub(super) fn observe_resource(&mut self, attributes: &Attributes<'_>) {
        self.resources.add(rate_attribute(attributes));
    }

    fn stated(&self) -> Option<&Statements> {
        [&self.roots, &self.children, &self.resources].into_iter().find(|statements| statements.ratio().is_some())
    }

    pub(super) fn ratio(&self) -> Option<SamplingRatio> {
        let inferred = || Some(SamplingRatio { ratio: self.ratio_of_ids()?, evidence: "the range of the trace IDs" });
        self.stated().map_or_else(inferred, Statements::ratio)
    }

    pub(super) fn note(&self) -> Option<String> {
        let reason = if self.is_rate_limited {
            "a rate-limiting sampler chose some of the traces"
        } else if self.stated().map_or(self.roots.stated > 0, |statements| statements.do_differ) {
            "the traces were not all sampled at the same ratio"
        } else {
            return None;
        };
        Some(format!("{reason}, so their mix of requests can differ from the real one"))
    }

    /// Infers the sampling ratio from the range of the trace IDs. A `TraceIdRatioBased` sampler maps each ID to a
    /// number from 0 to 1, and keeps the trace only if that number is below the sampling ratio.
    fn ratio_of_ids(&self) -> Option<f64> {
        const HALF: f64 = (1_u64 << 63) as f64;
        let bound = |fraction: fn(u64, u64) -> f64| {
            upper_bound(self.ids.values().map(|id| fraction((id >> 64) as u64, *id as u64)).collect())
        };
        // The Python, Go and Ruby SDKs sample on the low 64 bits of the ID. Early versions of Go's use the high 64
        // bits.
        let low = bound(|_, low| low as f64 / HALF / 2.0);
        let high = bound(|high, _| high as f64 / HALF / 2.0);
        match (low, high) {
            // Infer no ratio if both halves of the IDs have a limited range. That comes from an ID generator with fewer
            // than 64 random bits per half, not from sampling.
            (Some(_), Some(_)) => None,
            (Some(ratio), None) | (None, Some(ratio)) => Some(ratio),
            // Try the other SDKs' mappings in turn: Java, .NET, JavaScript, then consistent probability sampling, which
            // keeps the IDs whose low 56 bits are largest.
            (None, None) => bound(|_, low| (low as i64).unsigned_abs() as f64 / HALF)
                .or_else(|| bound(|high, _| (high as i64).unsigned_abs() as f64 / HALF))
                .or_else(|| {
                    bound(|high, low| f64::from(((high ^ low) >> 32) as u32 ^ (high ^ low) as u32) / 4_294_967_296.0)
                })
                .or_else(|| bound(|_, low| (!low << 8) as f64 / HALF / 2.0)),
        }
    }
}

/// Estimates the upper bound of `fractions`, if they are uniformly distributed from 0 to a bound clearly below 1.
fn upper_bound(mut fractions: Vec<f64>) -> Option<f64> {
    fractions.order_by(f64::total_cmp);
    let count = fractions.len() as f64;
    let largest = *fractions.last()?;
    if fractions.len() < MIN_IDS || largest < MIN_RATIO || libm::pow(largest, count) > 1e-9 {
        return None;
    }
    // Reject fractions that are not uniform, by a Kolmogorov-Smirnov test at a significance level of about 0.01%.
    let distances =
        fractions.iter().enumerate().map(|(rank, value)| (value / largest - (rank as f64 + 0.5) / count).abs());
    if distances.fold(0.0, f64::max) > 2.2 / count.sqrt() {
        return None;
    }
    // With a probability of 99.9%, the true ratio is between `largest` and `limit`. Pick the number in that range with
    // the fewest decimal places, because configured ratios are usually round.
    let limit = largest * (1.0 + 7.0 / count);
    let mut rounded =
        (1..10).map(|digits| libm::pow(10.0, digits.into())).map(|scale| (largest * scale).ceil() / scale);
    rounded.find(|ratio| *ratio <= limit).filter(|ratio| *ratio < 1.0)
}

/// Reads the sampling ratio from a trace state such as `ot=th:e666`. The digits give the rejected share of traces as a
/// hexadecimal fraction: 0.e666 is 90%, so the ratio is 10%.
fn threshold(state: &str) -> Option<f64> {
    let entry = state.split(',').find_map(|entry| entry.trim().strip_prefix("ot="))?;
    let digits = entry.split(';').find_map(|field| field.strip_prefix("th:")).filter(|digits| digits.len() <= 14)?;
    let scale = 1_u64 << (4 * digits.len());
    Some((scale - u64::from_str_radix(digits, 16).ok()?) as f64 / scale as f64)
}

/// Reads a sample rate attribute. A rate N above 1 means one trace in N, as in Honeycomb.
fn rate_attribute(attributes: &Attributes<'_>) -> Option<SamplingRatio> {
    let rate = attributes.get(&RATE_KEYS).float()?;
    Some(SamplingRatio { ratio: if rate > 1.0 { 1.0 / rate } else { rate }, evidence: "the sample rate attribute" })
}
