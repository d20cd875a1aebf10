//! How people name figures, wherever they do: in `expect`, in studies, on the command line.
//!
//! A figure is its subject and its name: `web.latency.p99`. The run and the cluster need no mention (`ok_share`,
//! `cost`), `latency.` may be left out (`p99`), and where a workload and a service share a name, their kind tells them
//! apart: `services.web.p99`.

use language::text::{closest, did_you_mean};
use sim_core::figure::{Attention, Metric};

/// Figures that a message lists.
const LISTED_MAX: usize = 24;

/// Why a name means no figure, or more than one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Unclear {
    pub(crate) message: String,
    pub(crate) help: String,
}

impl From<Unclear> for String {
    fn from(Unclear { message, help }: Unclear) -> String {
        format!("{message}: {help}")
    }
}

/// Which of `known` is meant by `text`.
pub(crate) fn find(text: &str, known: &[Metric]) -> Result<usize, Unclear> {
    let meant: Vec<usize> = (0..known.len()).filter(|index| is_named(&known[*index], text)).collect();
    match meant[..] {
        [one] => Ok(one),
        [] => Err(unknown(text, known)),
        _ => {
            let longer = |index: &usize| {
                let Metric { kind, subject, name, .. } = &known[*index];
                format!("{kind}s.{subject}.{name}")
            };
            let longer: Vec<String> = meant.iter().map(longer).collect();
            let message = format!("{text:?} could be one of {}", meant.len());
            Err(Unclear { message, help: format!("write {}", longer.join(" or ")) })
        }
    }
}

fn is_named(Metric { kind, subject, name, .. }: &Metric, text: &str) -> bool {
    let whose = match subject.as_str() {
        "" => text.strip_prefix(kind.as_str()).and_then(|rest| rest.strip_prefix('.')).or(Some(text)),
        subject => {
            let of_kind = text.strip_prefix(kind.as_str()).map(|rest| rest.strip_prefix('s').unwrap_or(rest));
            let rest = of_kind.and_then(|rest| rest.strip_prefix('.')).filter(|rest| rest.starts_with(subject));
            rest.unwrap_or(text).strip_prefix(subject).and_then(|rest| rest.strip_prefix('.'))
        }
    };
    whose.is_some_and(|rest| rest == name || name.strip_prefix("latency.") == Some(rest))
}

/// Whose figure it is, in a word.
fn subject(metric: &Metric) -> &str {
    if metric.subject.is_empty() { &metric.kind } else { &metric.subject }
}

fn unknown(text: &str, known: &[Metric]) -> Unclear {
    let message = format!("unknown figure {text:?}");
    // A name may hold a dot; the longest subject that fits is meant.
    let fits = |subject: &&str| text.strip_prefix(subject).is_some_and(|rest| rest.starts_with('.'));
    if let Some(whose) = known.iter().map(subject).filter(fits).max_by_key(|subject| subject.len()) {
        let label = |metric: &Metric| format!("{whose}.{}", metric.name);
        let own: Vec<&Metric> = known.iter().filter(|metric| subject(metric) == whose).collect();
        let all: Vec<String> = own.iter().map(|metric| label(metric)).collect();
        let listed = own.iter().filter(|metric| metric.attention != Attention::Rare).take(LISTED_MAX);
        let listed = format!("known: {}", listed.map(|metric| label(metric)).collect::<Vec<_>>().join(", "));
        let near = closest(text, all.iter().map(String::as_str));
        return Unclear {
            message,
            help: near.map_or(listed.clone(), |near| format!("did you mean `{near}`? ({listed})")),
        };
    }
    let mut subjects: Vec<&str> = known.iter().map(subject).collect();
    // Figures come grouped by subject.
    subjects.dedup();
    let head = text.split('.').next().unwrap_or_default();
    let bare = known.iter().filter(|metric| metric.subject.is_empty()).map(|metric| metric.name.as_str());
    let bare: Vec<&str> = bare.clone().chain(bare.filter_map(|name| name.strip_prefix("latency."))).collect();
    match closest(text, bare.iter().copied()).filter(|_| closest(head, subjects.iter().copied()).is_none()) {
        Some(near) => Unclear { message, help: format!("did you mean `{near}`?") },
        None => {
            Unclear { message: format!("{message}: nothing is called {head:?}"), help: did_you_mean(head, subjects) }
        }
    }
}

#[cfg(test)]
mod tests {
    use sim_core::figure::MetricValue;

    use super::*;

    fn known() -> Vec<Metric> {
        let figures = [
            ("run", "", "latency.p99", "ms"),
            ("run", "", "ok_share", "%"),
            ("service", "web", "latency.p99", "ms"),
            ("service", "web", "waiting", "requests"),
            ("workload", "web", "latency.p99", "ms"),
            ("release", "web v2", "harmed", "requests"),
            ("fault", "Crash web", "detect.mean", "s"),
            ("cluster", "", "cost", "$"),
        ];
        figures.map(|(kind, subject, name, unit)| MetricValue::new(kind, subject, name, unit, 0.0).metric).into()
    }

    #[test]
    fn names_are_as_short_as_they_are_clear() {
        let known = known();
        let found = |text: &str| find(text, &known).map(|at| format!("{}:{}", known[at].kind, known[at].label()));
        for (text, meant) in [
            ("p99", "run:latency.p99"),
            ("latency.p99", "run:latency.p99"),
            ("run.latency.p99", "run:latency.p99"),
            ("web.waiting", "service:web.waiting"),
            ("service.web.p99", "service:web.latency.p99"),
            ("workloads.web.latency.p99", "workload:web.latency.p99"),
            ("web v2.harmed", "release:web v2.harmed"),
            ("Crash web.detect.mean", "fault:Crash web.detect.mean"),
            ("cost", "cluster:cost"),
            ("cluster.cost", "cluster:cost"),
        ] {
            assert_eq!(found(text).as_deref(), Ok(meant), "{text}");
        }
        let said = |text: &str| String::from(find(text, &known).unwrap_err());
        assert!(said("web.p99").contains("write services.web.latency.p99 or workloads.web.latency.p99"));
        assert!(said("latency.p9").contains("did you mean `latency.p99`"));
        assert!(said("web.latency.p9").contains("did you mean `web.latency.p99`"));
        assert!(said("wep.p99").contains("did you mean `web`"));
    }
}
