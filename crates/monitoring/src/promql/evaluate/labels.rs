//! Evaluates the functions that set labels: `absent`, `count_values`, `label_replace` and `label_join`.

use regex_lite::Regex;

use super::Evaluator;
use crate::limits::VALUE_BYTES_MAX;
use crate::promql::expression::{Expression, Kind};
use crate::promql::functions::Reads;
use crate::promql::query_cache::Part;
use crate::promql::{EvaluationError, Item, format_number};
use crate::series::{Identity, Labels, Symbol, Symbols};

/// The new value of a label. `Ok(None)` leaves the label as it is, and `Err` has the length of a value that is too long
/// to build.
type NewValue = Result<Option<String>, usize>;

impl Evaluator<'_> {
    pub(super) fn absent(
        &mut self,
        of: &Expression,
        labels: &[(String, String)],
        part: &mut Part,
        now: i64,
    ) -> Result<Vec<Item>, EvaluationError> {
        let found = match of.kind() {
            Kind::Range => self.over(of, &mut part.operands[0], now, Reads::Newest, &|_| Some(1.0))?,
            _ => self.vector(of, &mut part.operands[0], now)?,
        };
        if !found.is_empty() {
            return Ok(Vec::new());
        }
        let symbols = &mut self.store.symbols;
        let mut own = Labels::default();
        for (label, value) in labels {
            own.set(symbols.intern(label), symbols.intern(value));
        }
        Ok(vec![Item { identity: symbols.identify(&own), value: 1.0 }])
    }

    pub(super) fn value_to_label(
        &mut self,
        of: &Expression,
        label: &str,
        part: &mut Part,
        now: i64,
    ) -> Result<Vec<Item>, EvaluationError> {
        let mut vector = self.vector(of, &mut part.operands[0], now)?;
        let label = self.store.symbols.intern(label);
        for item in &mut vector {
            item.identity = self.with_label(item.identity, label, Ok(Some(format_number(item.value))))?;
        }
        Ok(vector)
    }

    pub(super) fn label_replace(
        &mut self,
        of: &Expression,
        [label, to, from]: [&String; 3],
        pattern: &Regex,
        part: &mut Part,
        now: i64,
    ) -> Result<Vec<Item>, EvaluationError> {
        let from = self.store.symbols.intern(from);
        self.relabelled(of, label, part, now, &|symbols, identity| {
            let source = symbols.text(symbols.get(identity, from));
            let mut value = String::new();
            let Some(captures) = pattern.captures(source) else { return Ok(None) };
            // Refuse to expand if the result could exceed a few megabytes. Each `$` reference can insert the whole
            // source value.
            let longest = to.matches('$').count() * source.len();
            if longest > 100 * VALUE_BYTES_MAX {
                return Err(longest);
            }
            captures.expand(to, &mut value);
            Ok(Some(value))
        })
    }

    pub(super) fn label_join(
        &mut self,
        of: &Expression,
        [label, separator]: [&String; 2],
        from: &[String],
        part: &mut Part,
        now: i64,
    ) -> Result<Vec<Item>, EvaluationError> {
        let from: Vec<Symbol> = from.iter().map(|label| self.store.symbols.intern(label)).collect();
        self.relabelled(of, label, part, now, &|symbols, identity| {
            let values: Vec<&str> = from.iter().map(|label| symbols.text(symbols.get(identity, *label))).collect();
            let separators = separator.len() * values.len().saturating_sub(1);
            let length = values.iter().map(|value| value.len()).sum::<usize>() + separators;
            if length > VALUE_BYTES_MAX { Err(length) } else { Ok(Some(values.join(separator))) }
        })
    }

    /// Evaluates `of`, and sets `label` on each element to the result of calling `value` with that element's labels.
    fn relabelled(
        &mut self,
        of: &Expression,
        label: &str,
        part: &mut Part,
        now: i64,
        value: &dyn Fn(&Symbols, Identity) -> NewValue,
    ) -> Result<Vec<Item>, EvaluationError> {
        let mut vector = self.vector(of, &mut part.operands[0], now)?;
        let label = self.store.symbols.intern(label);
        let known = part.relabelled.get_or_insert_default();
        for Item { identity, .. } in &mut vector {
            *identity = match known.get(identity) {
                Some(known) => *known,
                None => {
                    let new = self.with_label(*identity, label, value(&self.store.symbols, *identity))?;
                    *known.get_or(*identity, || new)
                }
            };
        }
        part.distinct(vector)
    }

    fn with_label(&mut self, identity: Identity, label: Symbol, value: NewValue) -> Result<Identity, EvaluationError> {
        let length = value.as_ref().map_or_else(|length| *length, |value| value.as_ref().map_or(0, String::len));
        self.usage.check_value(length)?;
        let Ok(Some(value)) = value else { return Ok(identity) };
        let value = self.store.symbols.intern(&value);
        let identity = self.store.symbols.with(identity, &[(label, value)]);
        self.usage.add(0, self.store)?;
        Ok(identity)
    }
}
