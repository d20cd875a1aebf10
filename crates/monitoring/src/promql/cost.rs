//! Works out from a query alone how many subquery steps it takes, and how far back it reads.

use super::expression::Expression;
use super::{LOOK_BACK, Query, Settings};
use crate::series::Retention;

impl Query {
    /// The number of subquery steps in one evaluation.
    pub(crate) fn steps(&self, settings: &Settings) -> u64 {
        steps(&self.expression, settings.default_step())
    }

    /// Extends `retention` to cover every sample that the query reads when it is evaluated `delay` milliseconds in the
    /// past.
    pub(crate) fn retain(&self, delay: i64, retention: &mut Retention) {
        retain(&self.expression, delay, retention);
    }
}

fn steps(expression: &Expression, default_step: i64) -> u64 {
    let operands = expression.operands().into_iter();
    let inner = operands.map(|operand| steps(operand, default_step)).fold(0, u64::saturating_add);
    match expression {
        Expression::Subquery { length, step, .. } => {
            length.unsigned_abs().div_ceil(step.unwrap_or(default_step).unsigned_abs()).saturating_mul(inner.max(1))
        }
        _ => inner,
    }
}

/// Extends `retention` to cover the samples that `expression` reads when it is evaluated up to `age` milliseconds in
/// the past.
fn retain(expression: &Expression, age: i64, retention: &mut Retention) {
    let (selector, length) = match expression {
        Expression::Select(selector) => (selector, LOOK_BACK),
        Expression::Range { of, length } => (of, *length),
        Expression::Subquery { of, length, offset, .. } => return retain(of, age + length + offset.max(&0), retention),
        _ => return expression.operands().into_iter().for_each(|operand| retain(operand, age, retention)),
    };
    let kept = match selector.metric() {
        Some(metric) => retention.by_metric.entry(metric.to_owned()).or_default(),
        None => &mut retention.all,
    };
    // Add 1 ms, because a closed window (Prometheus 2) includes the sample at its start.
    *kept = (*kept).max(age + selector.offset.max(0) + length + 1);
}
