//! Selects the series that Prometheus rules query, and the bucket bounds of their histograms.

use std::collections::BTreeSet;

use monitoring::matcher::{Comparison, Matcher};
use monitoring::promql::Selector;
use sim_core::order::Order;

use super::catalogue::Source;
use super::{Exports, Labeller, Metric, Part};

/// The series that a run must scrape because Prometheus rules query them.
#[derive(Clone, Debug)]
pub struct Demand {
    exports: Exports,
    outputs: Vec<Output>,
}

/// A series name that Prometheus rules query, with the details needed to export it.
#[derive(Clone, Debug)]
pub struct Output {
    /// The name, such as `http_request_duration_seconds_bucket`.
    pub name: String,
    /// The name of the built-in metric family that supplies the values of this series.
    pub family: &'static str,
    /// The exporter of the metric family, such as cAdvisor or the service mesh.
    pub source: Source,
    /// Whether this series is a plain value, or a histogram's buckets, sum or count.
    pub part: Part,
    /// The number of histogram units per second, such as 1,000 for milliseconds.
    pub per_second: f64,
    /// For [`Part::Buckets`], each upper bound in seconds with its `le` label, in ascending order.
    pub bounds: Vec<(f64, String)>,
    /// The `le` label values that rules query but that are not exported. This happens if another rule spells the same
    /// bucket bound differently, such as "1" instead of "1.0".
    pub conflicts: Vec<String>,
    metric: usize,
    /// The rules' selectors for this name. A series is exported only if it matches at least one of them.
    pub(super) selectors: Vec<Selector>,
}

impl Demand {
    /// The series that match `selectors`. `with_basics` adds the request counts, CPU use, restarts and replica counts.
    pub fn of(exports: Exports, selectors: &[&Selector], with_basics: bool) -> Demand {
        let mut seen = BTreeSet::new();
        let is_first =
            |selector: &&Selector| seen.insert(selector.matchers().iter().map(Matcher::to_string).collect::<Vec<_>>());
        let selectors = &selectors.iter().copied().filter(is_first).collect::<Vec<_>>();
        let unused = exports.unused_sources(selectors);
        let mut outputs = Vec::new();
        for (index, metric) in exports.metrics.iter().enumerate() {
            let source = metric.group.source;
            let is_alternative = source == Source::CadvisorByService || exports.primary(metric).is_some();
            if is_alternative && unused.contains(&source) {
                continue;
            }
            for &(part, suffix) in metric.family.parts() {
                let name = format!("{}{suffix}", metric.name);
                let matching = selectors.iter().filter(|selector| selector.accepts_metric(&name));
                let mut selectors: Vec<Selector> = matching.map(|selector| (*selector).clone()).collect();
                let (bounds, conflicts) =
                    if part == Part::Buckets { bounds(metric, &selectors) } else { Default::default() };
                if with_basics && metric.family.is_basic && metric.name == metric.family.name {
                    selectors = vec![Selector::new(Vec::new())];
                }
                if !selectors.is_empty() {
                    let family = metric.family.name;
                    let per_second = metric.per_second();
                    let metric = index;
                    outputs.push(Output {
                        name,
                        family,
                        source,
                        part,
                        per_second,
                        bounds,
                        conflicts,
                        metric,
                        selectors,
                    });
                }
            }
        }
        Demand { exports, outputs }
    }

    /// The metrics of the scenario.
    pub fn exports(&self) -> &Exports {
        &self.exports
    }

    /// The series names that Prometheus rules query.
    pub fn outputs(&self) -> &[Output] {
        &self.outputs
    }

    /// Whether any rule queries a series from the exporter `source`.
    pub fn wants(&self, source: Source) -> bool {
        self.outputs.iter().any(|output| output.source == source)
    }

    /// Returns a message if `selector` names a bucket that is not exported because another rule spells its bound
    /// differently.
    pub(crate) fn conflict(&self, selector: &Selector) -> Option<String> {
        let bounds = || selector.labels().filter(|matcher| matcher.label == "le");
        let names = |label: &String| bounds().flat_map(named_bounds).any(|(_, named)| named == *label);
        self.outputs.iter().filter(|output| selector.accepts_metric(&output.name)).find_map(|output| {
            let bound = output.conflicts.iter().find(|label| names(label))?;
            Some(format!("{} has no le={bound:?}, because another rule spells that bound differently", output.name))
        })
    }

    /// Builds the labeller for the series of `output` from the service with this index. Returns `None` if no rule
    /// queries such a series.
    pub fn labeller(&self, output: &Output, service: Option<usize>) -> Option<Labeller> {
        let metric = &self.exports.metrics[output.metric];
        let service = service.map(|at| &self.exports.services[at]);
        if service.is_some_and(|service| !metric.applies_to(service)) {
            return None;
        }
        Labeller::new(output, &self.exports.labels(metric, service), service)
    }
}

impl Exports {
    /// Several exporters can have a metric of the same name. Returns the default one among those named like `metric`,
    /// or `None` if `metric` is itself the default.
    fn primary(&self, metric: &Metric) -> Option<&Metric> {
        let first = self.metrics.iter().find(|other| other.name == metric.name);
        first.filter(|first| first.group.source != metric.group.source)
    }

    /// Lists the exporters to skip when several exporters have a metric of the same name. An exporter is skipped if no
    /// rule needs its version of any such metric.
    ///
    /// For example, `up == 0` refers only to the services' pods, unless a rule names the kubelet's job. Likewise, a
    /// container's series exists in two versions, with the `job` label of its service or of the kubelet. Exporting both
    /// would double every sum over them, so both are exported only if the rules need both.
    fn unused_sources(&self, selectors: &[&Selector]) -> Vec<Source> {
        let mut unused = vec![Source::Kubelet, Source::State, Source::Cadvisor];
        let mut needs_job_of_service = false;
        for (metric, primary) in self.metrics.iter().filter_map(|metric| Some((metric, self.primary(metric)?))) {
            let source = metric.group.source;
            for selector in selectors.iter().filter(|selector| !metric.parts_of(selector).is_empty()) {
                let [own, usual] = [metric, primary].map(|metric| self.matches(metric, Part::Value, selector).is_ok());
                let is_named =
                    selector.labels().any(|matcher| matcher.label == "job" && matcher.value.contains("kube"));
                if own && (is_named || !usual) {
                    unused.retain(|other| *other != source);
                }
                needs_job_of_service |= source == Source::Cadvisor && usual && !own;
            }
        }
        if !unused.contains(&Source::Cadvisor) && !needs_job_of_service {
            unused.push(Source::CadvisorByService);
        }
        unused
    }
}

impl Metric {
    fn per_second(&self) -> f64 {
        self.family.buckets.map_or(1.0, |buckets| buckets.per_second)
    }

    /// Returns the histogram's default bucket bounds in the metric's unit, each with its `le` label as Prometheus 3
    /// formats it, such as "1.0".
    fn default_bounds(&self) -> Vec<(f64, String)> {
        let bounds = self.family.buckets.map_or(&[][..], |buckets| buckets.bounds).iter();
        bounds.map(|bound| (*bound, format!("{bound:?}"))).chain([(f64::INFINITY, "+Inf".to_owned())]).collect()
    }
}

/// Whether any bucket of the histogram satisfies the `le` matcher. A bound that the matcher itself names always does,
/// because such bounds are added to the histogram.
pub(super) fn has_bound(metric: &Metric, matcher: &Matcher) -> bool {
    !named_bounds(matcher).is_empty() || metric.default_bounds().iter().any(|(_, label)| matcher.matches(label))
}

/// Extracts the bucket bounds named in an `le` matcher, each with a label value ("1" or "1.0") that the matcher
/// accepts.
fn named_bounds(matcher: &Matcher) -> Vec<(f64, String)> {
    let text = match matcher.comparison {
        Comparison::Equal => matcher.value.clone(),
        // Strip regex escapes and the optional fraction in `1(\.0)?`, which rules use to support both Prometheus 2 and
        // 3.
        Comparison::Like => matcher.value.replace("[.]", ".").replace('\\', "").replace("?:", "").replace("(.0)?", ""),
        Comparison::Unequal | Comparison::Unlike => return Vec::new(),
    };
    let bound = |word: &str| {
        let bound: f64 = word.parse().ok().filter(|bound: &f64| *bound >= 0.0 && bound.is_finite())?;
        [format!("{bound:?}"), word.to_owned()].into_iter().find(|label| matcher.matches(label)).map(|le| (bound, le))
    };
    text.split(['|', '(', ')', '^', '$']).filter_map(bound).collect()
}

/// Returns a histogram's bucket bounds in seconds, and the `le` values that are omitted because they spell an existing
/// bound differently, such as "1" and "1.0".
///
/// Both spellings are exported only if every rule selects buckets by `le`. Otherwise, `histogram_quantile` would add up
/// the two buckets, because their bounds are equal.
fn bounds(metric: &Metric, selectors: &[Selector]) -> (Vec<(f64, String)>, Vec<String>) {
    let is_bound = |matcher: &&Matcher| matcher.label == "le";
    let reads_all = selectors.iter().any(|selector| !selector.labels().any(|matcher| is_bound(&matcher)));
    let mut bounds = Vec::<(f64, String)>::new();
    let mut conflicts = Vec::new();
    let mut matchers: Vec<&Matcher> = selectors.iter().flat_map(Selector::labels).filter(is_bound).collect();
    // Process equality matchers first. Each needs one exact `le` spelling, and a regular expression can often reuse
    // that spelling.
    matchers.order_by_key(|matcher| matcher.comparison != Comparison::Equal);
    for matcher in matchers {
        for (bound, label) in named_bounds(matcher) {
            let same = || bounds.iter().filter(|(known, _)| known.total_cmp(&bound).is_eq());
            if same().any(|(_, known)| matcher.matches(known)) {
                continue;
            }
            if reads_all && same().next().is_some() { conflicts.push(label) } else { bounds.push((bound, label)) }
        }
    }
    let mut defaults = metric.default_bounds();
    defaults.retain(|(bound, _)| bounds.iter().all(|(named, _)| named.total_cmp(bound).is_ne()));
    bounds.extend(defaults);
    bounds.order_by(|a, b| a.0.total_cmp(&b.0));
    (bounds.into_iter().map(|(bound, label)| (bound / metric.per_second(), label)).collect(), conflicts)
}
