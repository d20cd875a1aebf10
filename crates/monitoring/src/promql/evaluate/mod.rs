//! Evaluates a PromQL expression at an instant.

mod labels;
mod ranges;

use std::sync::Arc;

use sim_core::Time;

use super::binary::{self, GroupingLabels, Join, Operator};
use super::empty_result_causes::{self, Obstacles};
use super::expression::{Expression, Matching, Side};
use super::functions::{Evaluation, Function, Reads, SpecialFunction, seconds};
use super::histogram::Histograms;
use super::query_cache::{Groups, Part, QueryState};
use super::{EvaluationError, Item, Settings};
use crate::limits::Usage;
use crate::series::{Identity, Store, millis};

enum Value {
    Scalar(f64),
    Vector(Vec<Item>),
}

impl Value {
    fn vector(self) -> Vec<Item> {
        match self {
            Value::Scalar(value) => vec![Item { identity: Identity::NONE, value }],
            Value::Vector(vector) => vector,
        }
    }

    fn scalar(self) -> f64 {
        match self {
            Value::Scalar(value) => value,
            Value::Vector(_) => unreachable!("the parser requires a scalar here"),
        }
    }
}

pub(super) fn evaluate(
    expression: &Arc<Expression>,
    store: &mut Store,
    settings: &Settings,
    now: Time,
    QueryState { parts, obstacles, usage }: &mut QueryState,
) -> Result<Vec<Item>, EvaluationError> {
    usage.begin(store)?;
    parts.take_if(|(known, _)| !Arc::ptr_eq(known, expression));
    let (_, part) = parts.get_or_insert_with(|| (Arc::clone(expression), Part::new(expression, &mut 0)));
    Evaluator { store, settings, instant: millis(now), obstacles, usage }.vector(expression, part, millis(now))
}

struct Evaluator<'a> {
    store: &'a mut Store,
    settings: &'a Settings,
    /// The time at which the whole query is evaluated. The steps of a subquery are evaluated at earlier times.
    instant: i64,
    obstacles: &'a mut Obstacles,
    usage: &'a mut Usage,
}

impl Evaluator<'_> {
    fn vector(&mut self, expression: &Expression, part: &mut Part, now: i64) -> Result<Vec<Item>, EvaluationError> {
        self.value(expression, part, now).map(Value::vector)
    }

    #[inline]
    fn value(&mut self, expression: &Expression, part: &mut Part, now: i64) -> Result<Value, EvaluationError> {
        match expression {
            Expression::Number(value) => Ok(Value::Scalar(*value)),
            _ => self.computed(expression, part, now),
        }
    }

    fn computed(&mut self, expression: &Expression, part: &mut Part, now: i64) -> Result<Value, EvaluationError> {
        Ok(Value::Vector(match expression {
            Expression::Number(value) => return Ok(Value::Scalar(*value)),
            Expression::Empty => Vec::new(),
            Expression::Select(selector) => self.latest(selector, part, now, false)?,
            Expression::Range { .. } | Expression::Subquery { .. } => {
                unreachable!("the parser accepts ranges only as function arguments")
            }
            Expression::Negative(of) => match self.value(of, &mut part.operands[0], now)? {
                Value::Scalar(value) => return Ok(Value::Scalar(-value)),
                Value::Vector(vector) => part.unnamed(mapped(vector, |value| -value))?,
            },
            Expression::Call { function, arguments } => return self.call(function, arguments, part, now),
            Expression::Absent { of, labels } => self.absent(of, labels, part, now)?,
            Expression::ValueToLabel { of, label } => self.value_to_label(of, label, part, now)?,
            Expression::Replace { of, label, to, from, pattern } => {
                self.label_replace(of, [label, to, from], pattern, part, now)?
            }
            Expression::Join { of, label, separator, from } => {
                self.label_join(of, [label, separator], from, part, now)?
            }
            Expression::Aggregate { aggregation, number, of, grouping } => {
                let number = self.value(number, &mut part.operands[0], now)?.scalar();
                let vector = self.vector(of, &mut part.operands[1], now)?;
                let symbols = &mut self.store.symbols;
                let new = || Box::new((GroupingLabels::new(grouping, symbols), Groups::default()));
                let (counted, groups) = &mut **part.aggregated.get_or_insert_with(new);
                for item in &vector {
                    groups.push(item.identity, || counted.select(item.identity, symbols), *item);
                }
                let results = aggregation.apply(number, groups, vector);
                self.usage.add(0, self.store)?;
                results
            }
            Expression::Binary { operator, sides, is_bool, matching } => {
                return self.binary((*operator, *is_bool), sides, matching, part, now);
            }
        }))
    }

    fn binary(
        &mut self,
        rule @ (operator, is_bool): (Operator, bool),
        sides: &[Expression; 2],
        matching: &Matching,
        part: &mut Part,
        now: i64,
    ) -> Result<Value, EvaluationError> {
        let left = self.value(&sides[0], &mut part.operands[0], now)?;
        // Skip evaluating the right operand if the left is an empty vector, because the result is then empty. This is
        // common, as in `errors / total` without errors, or a join with nothing to match.
        let is_decided = operator != Operator::Or && matches!(&left, Value::Vector(left) if left.is_empty());
        let is_prepared = part.operands[1].is_scalar || part.join.is_some();
        if is_decided && is_prepared && is_pure(&sides[1], &mut part.operands[1]) {
            return Ok(left);
        }
        let (vector, number, side) = match (left, self.value(&sides[1], &mut part.operands[1], now)?) {
            (Value::Scalar(left), Value::Scalar(right)) => {
                let value = operator.value(is_bool, left, right);
                return Ok(Value::Scalar(value.expect("the parser requires bool in a scalar comparison")));
            }
            (Value::Vector(left), Value::Vector(right)) => {
                let symbols = &mut self.store.symbols;
                let join = part.join.get_or_insert_with(|| Box::new(Join::new(matching, symbols)));
                if !part.has_worked && !matches!(operator, Operator::Or | Operator::Unless) {
                    let finding = empty_result_causes::join(sides, [&left, &right], join, symbols);
                    part.has_worked = self.obstacles.record(part.position, finding);
                }
                let results = match operator.is_set_operator() {
                    true => join.apply_set_operator(operator, [left, right], symbols),
                    false => join.apply_to_vectors(rule, [left, right], matching, symbols)?,
                };
                self.usage.add(0, self.store)?;
                return Ok(Value::Vector(results));
            }
            (Value::Vector(vector), Value::Scalar(number)) => (vector, number, Side::Right),
            (Value::Scalar(number), Value::Vector(vector)) => (vector, number, Side::Left),
        };
        let results = binary::with_number(vector, number, side, rule);
        Ok(Value::Vector(if operator.is_comparison() && !is_bool { results } else { part.unnamed(results)? }))
    }

    fn call(
        &mut self,
        function: &Function,
        arguments: &[Expression],
        part: &mut Part,
        now: i64,
    ) -> Result<Value, EvaluationError> {
        // Fixed-size storage suffices: no function takes more than two scalars, or more than one vector or range.
        let mut numbers = [0.0; 2];
        let mut count = 0;
        let mut of = None;
        for (argument, operand) in arguments.iter().zip(&mut part.operands) {
            if operand.is_scalar {
                numbers[count] = self.value(argument, operand, now)?.scalar();
                count += 1;
            } else {
                of = Some((argument, operand));
            }
        }
        let numbers = &numbers[..count];
        let time = seconds(now);
        let vector = match (function.evaluation, of) {
            (Evaluation::Each(apply), of) => {
                let mut vector = match of {
                    Some((of, operand)) => self.vector(of, operand, now)?,
                    None => Value::Scalar(time).vector(),
                };
                // Only `clamp` takes two scalars. Its result is empty if the minimum exceeds the maximum.
                if numbers.len() == 2 && numbers[1] < numbers[0] {
                    vector.clear();
                }
                mapped(vector, |value| apply(value, numbers))
            }
            (Evaluation::Over(apply), Some((of, operand))) => {
                self.examine_range(of, operand, now, function);
                self.over(of, operand, now, function.reads, &|window| apply(window, numbers))?
            }
            (Evaluation::Special(SpecialFunction::Time), _) => return Ok(Value::Scalar(time)),
            (Evaluation::Special(SpecialFunction::ToVector), _) => Value::Scalar(numbers[0]).vector(),
            (Evaluation::Special(SpecialFunction::ToScalar), Some((of, operand))) => {
                let vector = self.vector(of, operand, now)?;
                return Ok(Value::Scalar(if let [only] = &vector[..] { only.value } else { f64::NAN }));
            }
            (Evaluation::Special(SpecialFunction::Timestamp), Some((Expression::Select(selector), operand))) => {
                self.latest(selector, operand, now, true)?
            }
            (Evaluation::Special(SpecialFunction::Timestamp), Some((of, operand))) => {
                mapped(self.vector(of, operand, now)?, |_| time)
            }
            (Evaluation::Special(SpecialFunction::HistogramQuantile), Some((of, operand))) => {
                let buckets = self.vector(of, operand, now)?;
                self.quantiles(numbers[0], buckets, part)
            }
            (Evaluation::Special(SpecialFunction::LastOverTime), Some((of, operand))) => {
                let last = self.over(of, operand, now, Reads::Newest, &|window| Some(window.samples.last()?.value));
                return last.map(Value::Vector);
            }
            (Evaluation::Special(SpecialFunction::Sort), Some((of, operand))) => return self.value(of, operand, now),
            (_, None) => unreachable!("the parser requires a vector or range here"),
        };
        part.unnamed(vector).map(Value::Vector)
    }

    fn quantiles(&mut self, q: f64, buckets: Vec<Item>, part: &mut Part) -> Vec<Item> {
        if buckets.is_empty() {
            return buckets;
        }
        let symbols = &mut self.store.symbols;
        let histograms = part.histograms.get_or_insert_with(|| Box::new(Histograms::new(symbols)));
        let (quantiles, ceiling) = histograms.quantiles(q, &buckets, symbols);
        self.obstacles.quantiles(ceiling, &quantiles);
        quantiles
    }
}

fn mapped(mut vector: Vec<Item>, map: impl Fn(f64) -> f64) -> Vec<Item> {
    vector.iter_mut().for_each(|item| item.value = map(item.value));
    vector
}

/// Whether an evaluation of `expression` would have no effect apart from its result, so that it can be skipped.
fn is_pure(expression: &Expression, part: &mut Part) -> bool {
    if !part.is_pure {
        let is_own_pure = match expression {
            Expression::Number(_) | Expression::Empty => true,
            // Treat a selector as skippable only if it names one metric. With several, dropping `__name__` could cause
            // a duplicate-series error, which skipping would hide.
            Expression::Select(selector) => part.selection.is_some() && selector.metric().is_some(),
            Expression::Range { of, .. } => part.has_worked && of.metric().is_some(),
            Expression::Call { function, .. } => {
                matches!(function.evaluation, Evaluation::Each(_) | Evaluation::Over(_))
            }
            Expression::Aggregate { .. } => part.aggregated.is_some(),
            Expression::Binary { .. } => part.operands.iter().any(|operand| operand.is_scalar),
            _ => false,
        };
        part.is_pure = is_own_pure
            && expression.operands().into_iter().zip(&mut part.operands).all(|(operand, part)| is_pure(operand, part));
    }
    part.is_pure
}
