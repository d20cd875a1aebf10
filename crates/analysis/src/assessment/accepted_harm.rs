//! Decides which lasting harm a scenario accepts, for a run and for an estimate over a period alike.

use gameday_loader::schema::{Allowance, During, Expect};
use sim_core::harm::Harm;
use sim_core::metric_value::Metric;

use crate::metrics::harm::SUBJECT_KIND;

/// Whether a check, if its metric counts `harm`, expects it or says how much of a harm that cannot be undone is
/// acceptable.
pub(crate) fn decides(expect: &Expect, harm: Harm) -> bool {
    expect.above.is_some() || harm.is_permanent() && expect.during == During::Whole
}

/// Whether `allow` names this `harm` to `subject`, or one of the `checked` metrics is its total.
pub(crate) fn accepts_all<'a>(
    allowances: &[Allowance],
    mut checked: impl Iterator<Item = &'a Metric>,
    harm: Harm,
    subject: &str,
) -> bool {
    let is_total = |metric: &Metric| {
        metric.name == harm.metric()
            && (metric.kind == "run" || metric.kind == SUBJECT_KIND && metric.subject == subject)
    };
    allowances.iter().any(|allowance| allowance.covers(harm, subject)) || checked.any(is_total)
}

/// The help of a condition about `harm` to `subject`, or to anything.
pub(crate) fn how_to_accept(harm: Harm, subject: Option<&str>) -> String {
    let named = subject.map_or(harm.id().to_owned(), |subject| format!("{subject}.{}", harm.id()));
    format!("if that is intended, add `allow: [Harm({named:?})]`")
}
