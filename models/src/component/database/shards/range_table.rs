//! The key space, divided into ranges that are each assigned to a shard.
//!
//! Records are either spread evenly over the key space or packed from its start. A range's record count therefore
//! follows from its bounds, and records are never counted individually.

/// The ranges of the key space, their shards, and the moves in progress.
#[derive(Clone, Debug)]
pub(super) struct Table {
    /// The segments, sorted by start. The first starts at 0, and each ends where the next starts.
    segments: Vec<Segment>,
    layout: Layout,
    records: u64,
    /// Whether each shard is draining: it gives up its ranges and receives none.
    pub(super) draining: Vec<bool>,
    /// The moves in progress.
    moves: Vec<Move>,
}

/// How records are distributed over the key space.
#[derive(Clone, Copy, Debug)]
pub(super) enum Layout {
    /// Records are packed from the start of the key space: the nth record is at position n.
    Sequential,
    /// Spread evenly over a key space of this length. Adjacent segments on the same shard are merged.
    Spread(u64),
    /// Spread evenly over all `u64` values.
    Hashed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Segment {
    start: u64,
    shard: u16,
}

/// A migration of records from one shard to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Move {
    /// The position at which the range starts.
    start: u64,
    /// The source shard, which holds the records until the copy completes.
    pub from: u16,
    /// The destination shard.
    pub to: u16,
    /// The number of records to copy.
    pub records: u64,
}

/// The amount of data on a shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Held {
    /// The number of records.
    pub records: u64,
    /// The number of key ranges or slot ranges.
    pub ranges: u64,
}

/// A contiguous range of the key space.
#[derive(Clone, Copy, Debug)]
pub struct Range {
    pub(super) start: u64,
    /// The shard that holds the range.
    pub shard: u16,
    /// The number of records in the range.
    pub records: u64,
}

impl Table {
    /// Creates a table from `(start, shard)` pairs. The last `empty` shards receive no data yet.
    pub(super) fn new(layout: Layout, records: u64, segments: Vec<(u64, u16)>, shards: u16, empty: u16) -> Table {
        let mut table = Table { segments: Vec::new(), layout, records, draining: Vec::new(), moves: Vec::new() };
        table.draining = (0..shards).map(|shard| shard >= shards - empty).collect();
        table.set_segments(layout, segments);
        table
    }

    /// Replaces the layout and all segments.
    pub(super) fn set_segments(&mut self, layout: Layout, segments: Vec<(u64, u16)>) {
        self.layout = layout;
        self.segments = segments.into_iter().map(|(start, shard)| Segment { start, shard }).collect();
        self.check();
    }

    fn index(&self, position: u64) -> usize {
        self.segments.partition_point(|segment| segment.start <= position) - 1
    }

    #[inline]
    pub(super) fn shard(&self, position: u64) -> u16 {
        self.segments[self.index(position)].shard
    }

    /// Returns the start of the segment that contains `position`.
    pub(super) fn start(&self, position: u64) -> u64 {
        self.segments[self.index(position)].start
    }

    pub(super) fn grow(&mut self, key: u64) -> bool {
        let is_new = key > self.records;
        self.records = self.records.max(key);
        is_new
    }

    /// Returns the number of records that lie before `position` in the key space.
    fn before(&self, position: u64) -> u64 {
        let share = |length: u128| (u128::from(self.records) * u128::from(position) / length) as u64;
        match self.layout {
            Layout::Sequential => position.min(self.records),
            Layout::Spread(length) => share(length.into()),
            Layout::Hashed => share(1 << 64),
        }
    }

    /// Returns the first position that has `records` records before it.
    fn after(&self, records: u64) -> u64 {
        let place = |length: u128| (u128::from(records) * length).div_ceil(self.records.into()) as u64;
        match self.layout {
            Layout::Sequential => records,
            Layout::Spread(length) => place(length.into()),
            Layout::Hashed => place(1 << 64),
        }
    }

    fn range(&self, index: usize) -> Range {
        let Segment { start, shard } = self.segments[index];
        let end = self.segments.get(index + 1).map_or(self.records, |next| self.before(next.start));
        Range { start, shard, records: end - self.before(start) }
    }

    /// Returns all ranges in key order, with their record counts.
    pub(super) fn ranges(&self) -> impl Iterator<Item = Range> + '_ {
        (0..self.segments.len()).map(|index| self.range(index))
    }

    /// Returns the amount of data on each shard.
    pub(super) fn held(&self) -> Vec<Held> {
        let mut all = vec![Held::default(); self.draining.len()];
        for range in self.ranges() {
            let held = &mut all[usize::from(range.shard)];
            held.records += range.records;
            held.ranges += 1;
        }
        all
    }

    /// Returns the shards that are not draining.
    pub(super) fn active_shards(&self) -> impl Iterator<Item = u16> + '_ {
        (0..self.draining.len() as u16).filter(|shard| !self.draining[usize::from(*shard)])
    }

    /// Splits the segment at `position`, unless there is already a boundary there.
    pub(super) fn cut(&mut self, position: u64) {
        let index = self.index(position);
        let Segment { start, shard } = self.segments[index];
        let ends = matches!(self.layout, Layout::Spread(length) if length == position);
        if start < position && !ends {
            self.segments.insert(index + 1, Segment { start: position, shard });
        }
    }

    /// Splits the range that begins at `start` after its first `records` records.
    pub(super) fn cut_after(&mut self, start: u64, records: u64) {
        self.cut(self.after(self.before(start) + records));
    }

    pub(super) fn is_moving(&self, start: u64) -> bool {
        self.moves.iter().any(|migration| migration.start == start)
    }

    /// Whether a shard is the source or destination of a move in progress.
    pub(super) fn is_busy(&self, shard: u16) -> bool {
        self.moves.iter().any(|migration| migration.from == shard || migration.to == shard)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.moves.is_empty()
    }

    /// Starts moving the segment that begins at `start` to shard `to`.
    pub(super) fn begin_move(&mut self, start: u64, to: u16) -> Move {
        let Range { shard: from, records, .. } = self.range(self.index(start));
        let migration = Move { start, from, to, records };
        self.moves.push(migration);
        migration
    }

    pub(super) fn moved(&mut self, finished: Move) {
        let index = self.moves.iter().position(|migration| *migration == finished).expect("the move was in progress");
        self.moves.remove(index);
        let index = self.index(finished.start);
        self.segments[index].shard = finished.to;
        // With hash slots (`Layout::Spread`), merge the moved segment with neighbours on the same shard. Other layouts
        // keep their key ranges separate.
        if let Layout::Spread(_) = self.layout {
            for border in [index + 1, index] {
                if border > 0
                    && self.segments.get(border).is_some_and(|next| next.shard == self.segments[border - 1].shard)
                {
                    self.segments.remove(border);
                }
            }
        }
    }

    /// Panics unless every position belongs to exactly one shard, and every moving segment is still on its source
    /// shard.
    pub(super) fn check(&self) {
        assert_eq!(self.segments.first().map(|segment| segment.start), Some(0), "the first segment must start at 0");
        assert!(self.segments.is_sorted_by(|previous, next| previous.start < next.start), "segments must be sorted");
        assert!(
            self.segments.iter().all(|segment| usize::from(segment.shard) < self.draining.len()),
            "each segment's shard must exist"
        );
        for Move { start, from, to, .. } in &self.moves {
            assert!(
                self.segments.contains(&Segment { start: *start, shard: *from }),
                "a moving segment must stay on its source shard"
            );
            assert!(from != to, "a move's source and target must differ");
        }
    }
}
