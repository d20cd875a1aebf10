//! An in-memory time series store.
//!
//! A run appends scrapes, and rules repeatedly read windows of them. Strings and label sets are therefore interned, the
//! buckets of a histogram are stored together, and the series of each selector are remembered.
//!
//! As in Prometheus, timestamps are whole milliseconds and out-of-order samples are dropped. A series that ends gets a
//! staleness marker; without one, its last value remains visible for five minutes. Samples are kept for ever, unless
//! [`Watch::limit_retention`](crate::watch::Watch::limit_retention) is called.

mod labels;
mod sample_block;
mod select;

use std::collections::BTreeMap;

use indexmap::IndexMap;
use sim_core::Time;

pub(crate) use self::labels::{Identity, Symbols};
pub use self::labels::{Labels, Symbol};
use self::sample_block::Block;
use self::select::{BOUND, Selections};
pub(crate) use self::select::{Found, SelectionId};
use crate::limits::STORED_MAX;
use crate::memo::Mixed;

/// A value at a time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Sample {
    /// The sample's timestamp, in milliseconds.
    pub(crate) time: i64,
    pub(crate) value: f64,
}

/// The bits of the NaN that Prometheus uses as a staleness marker.
const STALE_NAN: u64 = 0x7ff0_0000_0000_0002;

/// A series in its [`Store`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesId(u32);

/// Series of a [`Store`] that get their samples together: the buckets of a histogram, or a single series.
#[derive(Clone, Debug)]
pub struct SeriesGroup {
    series: Vec<SeriesId>,
    /// The index of the storage table that holds exactly these series, if there is one.
    table: Option<usize>,
}

/// The shared storage of series with consecutive IDs that differ only in the label `le`.
#[derive(Clone, Debug)]
struct Table {
    /// The ID of the table's first series.
    first: usize,
    block: Block,
    /// One block per series, used instead of `block` once any series has been appended to individually.
    split: Vec<Block>,
}

/// How long samples are kept, in milliseconds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Retention {
    pub(crate) all: i64,
    /// Longer retention times for individual metrics, by name.
    pub(crate) by_metric: BTreeMap<String, i64>,
}

/// All series of a run.
#[derive(Clone, Debug, Default)]
pub struct Store {
    pub(crate) symbols: Symbols,
    /// The labels of each series, indexed by series ID.
    identities: Vec<Identity>,
    /// Maps each series to the index of its table. Entries are in order of series ID.
    series: IndexMap<Identity, usize, Mixed>,
    tables: Vec<Table>,
    selections: Selections,
    /// The retention of series that are created from now on.
    pub(crate) retention: Option<Retention>,
    /// The number of values and timestamps in all blocks.
    stored: usize,
}

impl Store {
    /// Returns the series of `metric` with these labels, creating it if necessary.
    pub fn series(&mut self, metric: &str, labels: &[(&str, &str)]) -> SeriesId {
        let labels = self.intern(metric, labels);
        let identity = self.symbols.identify(&labels);
        self.find(identity)
    }

    /// Returns the series of `metric` with these labels, creating them if necessary. There is one series per `le` value
    /// in `bounds`, or a single series if `bounds` is empty.
    pub fn group(&mut self, metric: &str, labels: &[(&str, &str)], bounds: &[&str]) -> SeriesGroup {
        let mut labels = self.intern(metric, labels);
        let mut identities = Vec::with_capacity(bounds.len().max(1));
        for bound in bounds {
            labels.set(self.symbols.intern(BOUND), self.symbols.intern(bound));
            identities.push(self.symbols.identify(&labels));
        }
        if bounds.is_empty() {
            identities.push(self.symbols.identify(&labels));
        }
        let is_new = |(at, identity): (usize, &Identity)| {
            !self.series.contains_key(identity) && !identities[..at].contains(identity)
        };
        let table = identities.iter().enumerate().all(is_new).then(|| self.add_table(&identities));
        SeriesGroup { series: identities.into_iter().map(|identity| self.find(identity)).collect(), table }
    }

    fn intern(&mut self, metric: &str, labels: &[(&str, &str)]) -> Labels {
        let mut own = Labels::default();
        for (label, value) in [("__name__", metric)].iter().chain(labels) {
            own.set(self.symbols.intern(label), self.symbols.intern(value));
        }
        own
    }

    /// Returns the series with these interned labels, creating it if necessary.
    pub(crate) fn find(&mut self, identity: Identity) -> SeriesId {
        let number = self.series.get_index_of(&identity).unwrap_or_else(|| {
            self.add_table(&[identity]);
            self.series.len() - 1
        });
        SeriesId(u32::try_from(number).expect("fewer than 2^32 series fit in memory"))
    }

    fn add_table(&mut self, identities: &[Identity]) -> usize {
        let retention = self.retention.as_ref().map_or(i64::MAX, |retention| {
            let own = retention.by_metric.get(self.symbols.text(identities[0].name));
            own.map_or(retention.all, |own| retention.all.max(*own))
        });
        let number = self.tables.len();
        let block = Block::new(identities.len(), retention);
        self.tables.push(Table { first: self.identities.len(), block, split: Vec::new() });
        self.identities.extend_from_slice(identities);
        self.series.extend(identities.iter().map(|identity| (*identity, number)));
        number
    }

    /// Appends a sample with the timestamp `now`.
    pub fn append(&mut self, series: SeriesId, now: Time, value: f64) {
        if self.is_full() {
            return;
        }
        let table = &mut self.tables[self.series[series.0 as usize]];
        let width = table.block.width();
        if width > 1 && table.split.is_empty() {
            let whole = std::mem::replace(&mut table.block, Block::new(width, 0));
            table.split = (0..width).map(|column| whole.column(column)).collect();
            self.stored = self.stored - whole.size() + table.split.iter().map(Block::size).sum::<usize>();
        }
        let block = table.split.get_mut(series.0 as usize - table.first).unwrap_or(&mut table.block);
        self.stored -= block.size();
        if value.to_bits() == STALE_NAN {
            block.end(millis(now));
        } else {
            block.push(millis(now), &[value]);
        }
        self.stored += block.size();
    }

    /// Marks the series as stale at `now`, because its target has disappeared or could not be scraped.
    pub fn end(&mut self, series: SeriesId, now: Time) {
        self.append(series, now, f64::from_bits(STALE_NAN));
    }

    /// Appends one of the `values` to each series of `group`.
    ///
    /// # Panics
    ///
    /// If the numbers of values and series differ.
    pub fn append_group(&mut self, group: &SeriesGroup, now: Time, values: &[f64]) {
        assert_eq!(values.len(), group.series.len(), "each series gets one value");
        match self.whole_table(group) {
            Some(table) => {
                let block = &mut self.tables[table].block;
                self.stored -= block.size();
                block.push(millis(now), values);
                self.stored += block.size();
            }
            None => group.series.iter().zip(values).for_each(|(series, value)| self.append(*series, now, *value)),
        }
    }

    /// [Ends](Store::end) each series of `group`.
    pub fn end_group(&mut self, group: &SeriesGroup, now: Time) {
        match self.whole_table(group) {
            Some(table) => self.tables[table].block.end(millis(now)),
            None => group.series.iter().for_each(|series| self.end(*series, now)),
        }
    }

    /// Returns the index of the table that stores `group`, if samples for all the group's series can be appended to it
    /// as one row.
    fn whole_table(&self, group: &SeriesGroup) -> Option<usize> {
        group.table.filter(|table| self.tables[*table].split.is_empty() && !self.is_full())
    }

    /// Converts interned labels to strings. The metric name is the label `__name__`.
    pub fn label_strings(&self, labels: &Labels) -> BTreeMap<String, String> {
        self.symbols.label_strings(labels)
    }

    pub(crate) fn label_strings_of(&self, identity: Identity) -> BTreeMap<String, String> {
        self.label_strings(&self.symbols.labels(identity))
    }

    /// Whether the store has exceeded its size limit. It then accepts no more samples, and queries fail.
    pub(crate) fn is_full(&self) -> bool {
        self.stored > STORED_MAX
    }

    /// The number of series and label sets, and the bytes of all strings.
    pub(crate) fn size(&self) -> (usize, usize) {
        let (sets, bytes) = self.symbols.size();
        (self.identities.len() + sets, bytes)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }
}

/// Converts a time to a Prometheus timestamp, in milliseconds.
pub(crate) fn millis(time: Time) -> i64 {
    i64::try_from(time.as_nanos() / 1_000_000).expect("any time in milliseconds fits in an i64")
}
