//! Reads the samples for PromQL instant selectors, range selectors and subqueries.

use sim_core::SimDuration;

use super::Evaluator;
use crate::promql::empty_result_causes::Obstacle;
use crate::promql::expression::Expression;
use crate::promql::functions::{Extrapolation, Function, Reads, Window, seconds};
use crate::promql::query_cache::Part;
use crate::promql::{EvaluationError, Item, LOOK_BACK, Selector, Windows};
use crate::series::{Found, Sample, SelectionId};

/// Reduces a window to a value.
type Reduce<'a> = &'a dyn Fn(&Window) -> Option<f64>;

impl Evaluator<'_> {
    /// The exclusive start time of a window.
    fn begin(&self, end: i64, length: i64) -> i64 {
        end - length - i64::from(self.settings.windows == Windows::Closed)
    }

    /// The end of a selector's window.
    fn end(&self, selector: &Selector, now: i64) -> i64 {
        (if selector.is_pinned { self.instant } else { now }) - selector.offset
    }

    /// Returns the ID of the set of series that match `selector`, and their count. `None` if no series matches.
    #[inline]
    fn select(&mut self, selector: &Selector, part: &mut Part) -> Option<(SelectionId, usize)> {
        if self.store.is_empty() {
            return None;
        }
        let selection = *part.selection.get_or_insert_with(|| self.store.selection(&selector.key));
        Some((selection, self.store.select(selection, &selector.matchers))).filter(|(_, count)| *count > 0)
    }

    /// Returns the value of the newest sample of each matching series, or that sample's timestamp if `is_time` is true.
    pub(super) fn latest(
        &mut self,
        selector: &Selector,
        part: &mut Part,
        now: i64,
        is_time: bool,
    ) -> Result<Vec<Item>, EvaluationError> {
        let Some((selection, count)) = self.select(selector, part) else { return Ok(Vec::new()) };
        self.usage.add(count, self.store)?;
        let to = self.end(selector, now);
        let from = self.begin(to, LOOK_BACK);
        let mut vector = Vec::with_capacity(count);
        self.store.visit(selection, |Found { block, columns, identities }| {
            let Some(row) = block.latest(from, to) else { return };
            for (&identity, &value) in identities.iter().zip(&block.row(row)[columns]) {
                vector.push(Item { identity, value: if is_time { seconds(block.time(row)) } else { value } });
            }
        });
        Ok(vector)
    }

    /// Applies `reduce` to the window of each series. `reads` specifies which samples it needs.
    pub(super) fn over(
        &mut self,
        range: &Expression,
        part: &mut Part,
        now: i64,
        reads: Reads,
        reduce: Reduce<'_>,
    ) -> Result<Vec<Item>, EvaluationError> {
        let Expression::Range { of: selector, length } = range else { return self.subquery(range, part, now, reduce) };
        let Some((selection, count)) = self.select(selector, part) else { return Ok(Vec::new()) };
        let to = self.end(selector, now);
        let from = to - length;
        let first = self.begin(to, *length);
        let mut vector = Vec::with_capacity(count);
        let mut samples = Vec::new();
        let mut read = count;
        self.store.visit(selection, |found| {
            let mut rows = found.block.between(first, to);
            match reads {
                _ if rows.is_empty() => return,
                Reads::Change { is_counter, is_rate } => {
                    read += changes(&found, rows, (from, to), (is_counter, is_rate), &mut vector);
                    return;
                }
                Reads::Newest => rows.start = rows.start.max(rows.end.saturating_sub(2)),
                Reads::All => {}
            }
            read += rows.len() * found.identities.len();
            for (&identity, column) in found.identities.iter().zip(found.columns) {
                samples.clear();
                samples.extend(found.block.samples(rows.clone(), column));
                vector
                    .extend(reduce(&Window { from, to, now, samples: &samples }).map(|value| Item { identity, value }));
            }
        });
        self.usage.add(read, self.store)?;
        Ok(vector)
    }

    fn subquery(
        &mut self,
        of: &Expression,
        part: &mut Part,
        now: i64,
        reduce: Reduce<'_>,
    ) -> Result<Vec<Item>, EvaluationError> {
        let Expression::Subquery { of: inner, length, step, offset, is_pinned } = of else {
            unreachable!("the parser requires a range here")
        };
        let step = step.unwrap_or(self.settings.default_step());
        let to = if *is_pinned { self.instant } else { now } - offset;
        let from = to - length;
        // Take the buffer out of the cache, so that an early return on error discards partly collected samples.
        let mut series = part.steps.take().unwrap_or_default();
        // Steps are aligned to multiples of the step size, regardless of the evaluation time.
        let mut at = self.begin(to, *length).div_euclid(step) * step + step;
        while at <= to {
            let vector = self.vector(inner, &mut part.operands[0], at)?;
            self.usage.add(vector.len().max(1), self.store)?;
            for Item { identity, value } in vector {
                series.push(identity, || identity, Sample { time: at, value });
            }
            at += step;
        }
        let mut vector = Vec::new();
        series.sort(&self.store.symbols);
        series.drain(|identity, samples| {
            vector.extend(reduce(&Window { from, to, now, samples }).map(|value| Item { identity, value }));
        });
        part.steps = Some(series);
        Ok(vector)
    }

    /// Records whether `range` is long enough to hold the samples that `function` needs. A series that started within
    /// the range is no evidence that the range is too short, because that series has had less time to collect samples.
    pub(super) fn examine_range(&mut self, range: &Expression, part: &mut Part, now: i64, function: &Function) {
        let (Expression::Range { of: selector, length }, false) = (range, part.has_worked) else { return };
        let Some((selection, _)) = self.select(selector, part) else { return };
        let to = self.end(selector, now);
        let from = self.begin(to, *length);
        let needed = function.samples_needed();
        let mut has_enough = false;
        let mut is_old_enough = false;
        self.store.visit(selection, |Found { block, .. }| {
            has_enough |= block.between(from, to).len() + block.ends_between(from, to) >= needed;
            is_old_enough |= block.began_by(from);
        });
        let too_few = || {
            let length = SimDuration::from_millis(length.unsigned_abs());
            Err(Obstacle::TooFewSamples { length, selector: selector.to_string() })
        };
        let finding = if has_enough { Some(Ok(())) } else { is_old_enough.then(too_few) };
        part.has_worked = self.obstacles.record(part.position, finding);
    }
}

/// Appends the `rate`, `increase` or `delta` of each series over `rows` to `vector`. Returns the number of extra
/// samples read to handle counter resets.
#[inline]
fn changes(
    Found { block, columns, identities }: &Found<'_>,
    rows: std::ops::Range<usize>,
    window: (i64, i64),
    (is_counter, is_rate): (bool, bool),
    vector: &mut Vec<Item>,
) -> usize {
    if rows.len() < 2 {
        return 0;
    }
    let first = rows.start;
    let last = rows.end - 1;
    let extrapolation = Extrapolation::new(window, (block.time(first), block.time(last)), rows.len(), is_rate);
    let decreases = if is_counter { block.decreases(&rows) } else { &[] };
    let values = block.row(first)[columns.clone()].iter().zip(&block.row(last)[columns.clone()]);
    vector.extend(identities.iter().zip(values).zip(columns.clone()).map(|((&identity, (first, last)), column)| {
        let mut increase = last - first;
        for row in decreases {
            let before = block.row(row - 1)[column];
            if block.row(*row)[column] < before {
                increase += before;
            }
        }
        Item { identity, value: extrapolation.apply(increase, *first, is_counter) }
    }));
    decreases.len() * identities.len()
}
