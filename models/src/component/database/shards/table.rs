//! The key space, divided into ranges that are each assigned to a shard.
//!
//! Records are either spread evenly over the key space or packed from its start. A range's record count therefore
//! follows from its bounds, and records are never counted individually.

/// The ranges of the key space, their shards, and the moves in progress.
#[derive(Clone, Debug)]
pub(super) struct Table {
    /// In the order of their beginnings; the first begins at 0, and each ends where the next begins.
    pieces: Vec<Piece>,
    line: Line,
    records: u64,
    /// By shard: whether it gives away what it has and takes nothing.
    pub(super) draining: Vec<bool>,
    /// What is being copied.
    moves: Vec<Move>,
}

/// Where records are on the line.
#[derive(Clone, Copy, Debug)]
pub(super) enum Line {
    /// The nth record at position n.
    InARow,
    /// Evenly on a line of this length, of which neighbours on one shard are one piece.
    Spread(u64),
    /// Evenly on all numbers.
    Hashed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Piece {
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
    /// The line with pieces that begin at these positions, on these shards; the last `empty` shards take nothing yet.
    pub(super) fn new(line: Line, records: u64, pieces: Vec<(u64, u16)>, shards: u16, empty: u16) -> Table {
        let mut table = Table { pieces: Vec::new(), line, records, draining: Vec::new(), moves: Vec::new() };
        table.draining = (0..shards).map(|shard| shard >= shards - empty).collect();
        table.lay(line, pieces);
        table
    }

    /// Lays all pieces anew.
    pub(super) fn lay(&mut self, line: Line, pieces: Vec<(u64, u16)>) {
        self.line = line;
        self.pieces = pieces.into_iter().map(|(start, shard)| Piece { start, shard }).collect();
        self.check();
    }

    fn index(&self, position: u64) -> usize {
        self.pieces.partition_point(|piece| piece.start <= position) - 1
    }

    #[inline]
    pub(super) fn shard(&self, position: u64) -> u16 {
        self.pieces[self.index(position)].shard
    }

    /// Where the piece begins that has this position.
    pub(super) fn start(&self, position: u64) -> u64 {
        self.pieces[self.index(position)].start
    }

    pub(super) fn grow(&mut self, key: u64) -> bool {
        let is_new = key > self.records;
        self.records = self.records.max(key);
        is_new
    }

    /// How many records are before a position.
    fn before(&self, position: u64) -> u64 {
        let share = |length: u128| (u128::from(self.records) * u128::from(position) / length) as u64;
        match self.line {
            Line::InARow => position.min(self.records),
            Line::Spread(length) => share(length.into()),
            Line::Hashed => share(1 << 64),
        }
    }

    /// The first position with so many records before it.
    fn after(&self, records: u64) -> u64 {
        let place = |length: u128| (u128::from(records) * length).div_ceil(self.records.into()) as u64;
        match self.line {
            Line::InARow => records,
            Line::Spread(length) => place(length.into()),
            Line::Hashed => place(1 << 64),
        }
    }

    fn range(&self, index: usize) -> Range {
        let Piece { start, shard } = self.pieces[index];
        let end = self.pieces.get(index + 1).map_or(self.records, |next| self.before(next.start));
        Range { start, shard, records: end - self.before(start) }
    }

    /// All pieces with their records, in their order.
    pub(super) fn ranges(&self) -> impl Iterator<Item = Range> + '_ {
        (0..self.pieces.len()).map(|index| self.range(index))
    }

    /// What each shard keeps.
    pub(super) fn held(&self) -> Vec<Held> {
        let mut all = vec![Held::default(); self.draining.len()];
        for range in self.ranges() {
            let held = &mut all[usize::from(range.shard)];
            held.records += range.records;
            held.ranges += 1;
        }
        all
    }

    /// The shards that take keys.
    pub(super) fn takers(&self) -> impl Iterator<Item = u16> + '_ {
        (0..self.draining.len() as u16).filter(|shard| !self.draining[usize::from(*shard)])
    }

    /// Cuts the line at a position, unless it ends there.
    pub(super) fn cut(&mut self, position: u64) {
        let index = self.index(position);
        let Piece { start, shard } = self.pieces[index];
        let ends = matches!(self.line, Line::Spread(length) if length == position);
        if start < position && !ends {
            self.pieces.insert(index + 1, Piece { start: position, shard });
        }
    }

    /// Cuts a range behind so many of its records.
    pub(super) fn cut_behind(&mut self, start: u64, records: u64) {
        self.cut(self.after(self.before(start) + records));
    }

    pub(super) fn is_moving(&self, start: u64) -> bool {
        self.moves.iter().any(|one| one.start == start)
    }

    /// Whether a shard gives or gets something.
    pub(super) fn is_busy(&self, shard: u16) -> bool {
        self.moves.iter().any(|one| one.from == shard || one.to == shard)
    }

    pub(super) fn is_still(&self) -> bool {
        self.moves.is_empty()
    }

    /// The piece that begins here begins to move.
    pub(super) fn begin_move(&mut self, start: u64, to: u16) -> Move {
        let Range { shard: from, records, .. } = self.range(self.index(start));
        let one = Move { start, from, to, records };
        self.moves.push(one);
        one
    }

    pub(super) fn moved(&mut self, what: Move) {
        let index = self.moves.iter().position(|one| *one == what).expect("what has moved was moving");
        self.moves.remove(index);
        let index = self.index(what.start);
        self.pieces[index].shard = what.to;
        // Slots have no borders but those between shards; ranges do.
        if let Line::Spread(_) = self.line {
            for border in [index + 1, index] {
                if border > 0 && self.pieces.get(border).is_some_and(|next| next.shard == self.pieces[border - 1].shard)
                {
                    self.pieces.remove(border);
                }
            }
        }
    }

    /// Panics unless every position is on one shard, and what moves is there.
    pub(super) fn check(&self) {
        assert_eq!(self.pieces.first().map(|piece| piece.start), Some(0), "the line begins at 0");
        assert!(self.pieces.is_sorted_by(|one, next| one.start < next.start), "pieces follow each other");
        assert!(self.pieces.iter().all(|piece| usize::from(piece.shard) < self.draining.len()), "all shards are there");
        for Move { start, from, to, .. } in &self.moves {
            assert!(self.pieces.contains(&Piece { start: *start, shard: *from }), "what moves lives where it lived");
            assert!(from != to, "nothing moves to where it is");
        }
    }
}
