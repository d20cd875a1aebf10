//! The load of a scenario as a cycle that repeats, divided into stretches by what the load does.
//!
//! For example, a daily wave has about 25 stretches. A year of such days with one sale has thousands, but only a few
//! more classes of them, because equal stretches share a class.

mod arrivals;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use gameday_loader::inputs::Inputs;
use gameday_loader::schema::Scenario;
use sim_core::SimDuration;

pub(crate) use self::arrivals::Entry;
use self::table::Table;
use crate::minutes;

/// Each batch simulates the whole of a cycle up to this length.
const SHORT_CYCLE: SimDuration = minutes(30);
/// A batch that starts this long before a peak is as welcome as one that starts in it.
const LEAD: SimDuration = minutes(2);
/// Rates below this fraction of their peak are all alike.
const RATE_FLOOR: f64 = 1e-3;

pub(crate) struct Calendar {
    /// The length of the cycle. Zero if nothing varies.
    pub(crate) length: SimDuration,
    table: Arc<Table>,
    /// The stretches of one cycle, in order.
    pub(crate) stretches: Vec<Stretch>,
    /// The total length of the stretches of each class.
    pub(crate) classes: Vec<SimDuration>,
}

/// A part of the cycle in which the load and the scheduled replicas hardly change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stretch {
    pub(crate) start: SimDuration,
    pub(crate) length: SimDuration,
    /// Stretches of one class have the same load, the same load before them, and about the same length.
    pub(crate) class: usize,
    /// Whether the load or a schedule jumps at its start.
    pub(crate) is_abrupt: bool,
    /// Its part of the starts of batches that go to the peaks.
    peak_share: f64,
}

/// The mean arrivals per second of each workload. It is zero for a workload without a `rate`.
pub fn mean_rates(scenario: &Scenario, inputs: &Inputs) -> Vec<f64> {
    Table::new(scenario, inputs).means
}

impl Calendar {
    pub(crate) fn new(scenario: &Scenario, inputs: &Inputs) -> Calendar {
        let table = Arc::new(Table::new(scenario, inputs));
        let mut calendar = Calendar { length: table.length, table, stretches: Vec::new(), classes: Vec::new() };
        calendar.divide();
        calendar.classify();
        calendar
    }

    fn divide(&mut self) {
        let table = &self.table;
        let mut before = bands(table, table.edges.len() - 2);

        for step in 0..table.edges.len() - 1 {
            let own = bands(table, step);
            if own != before || step == 0 {
                let is_abrupt = own.iter().zip(&before).any(|(own, before)| own.abs_diff(*before) > 1);
                let start = table.edges[step];
                self.stretches.push(Stretch { start, length: SimDuration::ZERO, class: 0, is_abrupt, peak_share: 0.0 });
            }
            before = own;

            let stretch = self.stretches.last_mut().expect("the first step starts a stretch");
            let width = table.edges[step + 1] - table.edges[step];
            stretch.length += width;
            stretch.peak_share += width.as_secs_f64() * table.height(step);
        }

        let total: f64 = self.stretches.iter().map(|stretch| stretch.peak_share).sum();
        for stretch in &mut self.stretches {
            stretch.peak_share /= total;
        }
    }

    fn classify(&mut self) {
        let mut known = BTreeMap::new();
        let mut before = bands(&self.table, self.table.edges.len() - 2);

        for stretch in &mut self.stretches {
            let own = bands(&self.table, self.table.step_at(stretch.start));
            let size = (4.0 * libm::log2(stretch.length.as_nanos() as f64)) as u32;
            let key = (std::mem::replace(&mut before, own.clone()), own, size);

            stretch.class = *known.entry(key).or_insert(self.classes.len());
            self.classes.resize(known.len(), SimDuration::ZERO);
            self.classes[stretch.class] += stretch.length;
        }
    }

    /// Whether the cycle is too long for each batch, so that [tours](crate::tour) measure its calm time.
    pub(crate) fn is_long(&self) -> bool {
        self.length > SHORT_CYCLE
    }

    /// Whether a wave is too short for the table of the cycle.
    pub(crate) fn is_blurred(&self) -> bool {
        self.table.is_blurred
    }

    pub(crate) fn mean_rate(&self, workload: usize) -> f64 {
        self.table.means[workload]
    }

    /// The arrivals per second of a workload at a `point` of the cycle.
    pub(crate) fn rate_at(&self, workload: usize, point: SimDuration) -> f64 {
        self.table.rates[workload][self.table.step_at(point)]
    }

    /// The arrivals per second of all workloads.
    pub(crate) fn total_at(&self, point: SimDuration) -> f64 {
        self.table.total(self.table.step_at(point))
    }

    /// How far the load at `point` is above its mean, as a weight for sampling.
    pub(crate) fn height_at(&self, point: SimDuration) -> f64 {
        self.table.height(self.table.step_at(point))
    }

    /// The index of the stretch whose load is closest to this multiple of the mean, and at least half of that.
    pub(crate) fn stretch_near(&self, multiple: f64) -> usize {
        let wanted = multiple * self.table.means.iter().sum::<f64>();
        let distance = |index: &usize| (self.total_at(self.stretches[*index].start) - wanted).abs();
        let is_loaded = |index: &usize| self.total_at(self.stretches[*index].start) >= wanted / 2.0;
        let closest = (0..self.stretches.len())
            .filter(is_loaded)
            .min_by(|first, second| distance(first).total_cmp(&distance(second)));
        closest.expect("some stretch has the mean load")
    }

    /// The load at `point` as a multiple of the mean.
    pub(crate) fn relative_load(&self, point: SimDuration) -> f64 {
        (self.total_at(point) + 1e-12) / (self.table.means.iter().sum::<f64>() + 1e-12)
    }

    /// The time before `point` that has as many arrivals as `span` has at the mean load. It is at least `span`.
    pub(crate) fn span_before(&self, point: SimDuration, span: SimDuration) -> SimDuration {
        let mut elapsed = SimDuration::ZERO;
        let mut left = span.as_secs_f64();
        while self.is_long() && span >= minutes(1) && left > 0.0 && elapsed < span + self.length {
            elapsed += span / 8;
            left -= self.relative_load(self.before(point, elapsed)) * span.as_secs_f64() / 8.0;
        }
        elapsed.max(span)
    }

    /// The lowest and the highest rate of any workload in the `span` after `point`, relative to its rate at that point.
    pub(crate) fn range_ahead(&self, point: SimDuration, span: SimDuration) -> (f64, f64) {
        let table = &self.table;
        let first = table.step_at(point);
        let count = table.edges.len() - 1;
        let mut range = (1.0_f64, 1.0_f64);
        let mut left = span + (table.wrap(point) - table.edges[first]);

        for step in (first..first + count).map(|step| step % count) {
            for rates in &table.rates {
                let ratio = (rates[step] + 1e-12) / (rates[first] + 1e-12);
                range = (range.0.min(ratio), range.1.max(ratio));
            }
            left = left.saturating_sub(table.edges[step + 1] - table.edges[step]);
            if left == SimDuration::ZERO {
                break;
            }
        }
        range
    }

    /// The point of the cycle at this `quantile` of the starts of batches, with its likelihood ratio.
    ///
    /// Half of the starts are spread evenly, and a quarter go to the peaks. The last quarter also covers the time
    /// before the peaks in which a fault that `lasts` this long would run into them.
    pub(crate) fn start(&self, quantile: f64, lasts: SimDuration) -> (SimDuration, f64) {
        if !self.is_long() {
            return (self.length.scale(quantile), 1.0);
        }

        let leads = [LEAD, (LEAD + lasts).min(self.length)];
        let point = match quantile {
            ..0.5 => self.length.scale(2.0 * quantile),
            ..0.75 => self.near_peak(4.0 * quantile - 2.0, leads[0]),
            _ => self.near_peak(4.0 * quantile - 3.0, leads[1]),
        };

        let mut density = 0.5;
        for stretch in &self.stretches {
            for lead in leads {
                let span = stretch.length + lead;
                let offset = self.table.wrap(point + lead + self.length - stretch.start);
                let rounds = span.saturating_sub(offset).as_nanos().div_ceil(self.length.as_nanos());
                density += 0.25 * rounds as f64 * stretch.peak_share * self.length.as_secs_f64() / span.as_secs_f64();
            }
        }
        (point, 1.0 / density)
    }

    fn near_peak(&self, mut quantile: f64, lead: SimDuration) -> SimDuration {
        let mut index = 0;
        while index + 1 < self.stretches.len() && quantile >= self.stretches[index].peak_share {
            quantile -= self.stretches[index].peak_share;
            index += 1;
        }

        let Stretch { start, length, peak_share, .. } = self.stretches[index];
        self.table.wrap(start + self.length - lead + (length + lead).scale((quantile / peak_share).min(1.0)))
    }

    /// The point of the cycle that is `span` before `point`.
    pub(crate) fn before(&self, point: SimDuration, span: SimDuration) -> SimDuration {
        if point >= span { point - span } else { self.table.wrap(point + self.length - self.table.wrap(span)) }
    }
}

/// The band of each workload's rate in a step, followed by the scheduled replicas.
///
/// Harm rises steeply near the peak, so the first band covers 3% of the rate. The bands at half the peak cover 17%.
fn bands(table: &Table, step: usize) -> Vec<u32> {
    let mut bands = Vec::new();
    for (rates, peak) in table.rates.iter().zip(&table.peaks).filter(|(_, peak)| **peak > 0.0) {
        let depth = -libm::log((rates[step] / peak).max(RATE_FLOOR));
        bands.push((6.0 * depth.max(0.0).sqrt() + 2.0 * depth) as u32);
    }

    // Any change of a schedule is abrupt.
    bands.extend(table.schedules.iter().map(|replicas| replicas[step].saturating_mul(2)));
    bands
}
