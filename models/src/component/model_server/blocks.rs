//! The paged KV cache of a language model, in blocks that each hold a fixed number of tokens.
//!
//! A block is allocated for its first token and freed when the request ends. A full block is **cached**: it keeps its
//! contents after it is freed, until it is reallocated, so a prompt with the same prefix need not be computed again.
//! Blocks without cached contents are reallocated first, then the least recently freed, starting from the end of each
//! request.
//!
//! Source: vLLM's block pool.
//!
//! Not modelled: sliding-window attention, multiple layer groups, and offloading blocks to disk or elsewhere.

use std::collections::BTreeSet;

/// The index of a block.
pub(super) type BlockId = u32;

/// The sentinel of the circular free list. It is never allocated.
const NULL: BlockId = 0;

/// Identifies the contents of a full block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Piece {
    /// Whether the text is shared by several requests, and the text's id.
    pub text: (bool, u64),
    /// The index of the block within the text.
    pub index: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Block {
    /// The block's neighbours in the free list, if it is free.
    before: BlockId,
    behind: BlockId,
    /// The number of requests that use the block.
    users: u32,
    /// The cached contents, and the sequence number at which they were cached.
    holds: Option<(Piece, u64)>,
}

/// All blocks of a server.
#[derive(Clone, Debug)]
pub(super) struct Blocks {
    /// The blocks that have been taken so far, and the next one. The others are created when they are needed.
    all: Vec<Block>,
    count: usize,
    free: usize,
    /// The cached blocks, ordered by contents and then by age. Several blocks may have the same contents.
    cached: BTreeSet<(Piece, u64, BlockId)>,
    came: u64,
}

impl Blocks {
    pub(super) fn new(count: u32) -> Blocks {
        let made = count.min(2);
        let beside = |id: u32| Block { before: (id + made - 1) % made, behind: (id + 1) % made, ..Block::default() };
        let count = count as usize;
        Blocks { all: (0..made).map(beside).collect(), count, free: count - 1, cached: BTreeSet::new(), came: 0 }
    }

    fn at(&mut self, id: BlockId) -> &mut Block {
        &mut self.all[id as usize]
    }

    /// Returns the number of free blocks.
    pub(super) fn free(&self) -> usize {
        self.free
    }

    /// Returns the number of allocated blocks.
    pub(super) fn used(&self) -> usize {
        self.count - 1 - self.free
    }

    fn leave_line(&mut self, id: BlockId) {
        let Block { before, behind, .. } = *self.at(id);
        self.at(before).behind = behind;
        self.at(behind).before = before;
        self.free -= 1;
    }

    fn join_line(&mut self, id: BlockId, before: BlockId) {
        let behind = self.at(before).behind;
        (self.at(id).before, self.at(id).behind) = (before, behind);
        self.at(before).behind = id;
        self.at(behind).before = id;
        self.free += 1;
    }

    /// Allocates the first block of the free list, evicting its cached contents.
    pub(super) fn take(&mut self) -> BlockId {
        let id = self.at(NULL).behind;
        assert!(id != NULL, "who takes a block has seen to it that one is free");
        if id as usize + 1 == self.all.len() && self.all.len() < self.count {
            self.all.push(Block::default());
            self.join_line(id + 1, id);
            // The new block was already counted as free before it was created.
            self.free -= 1;
        }
        self.leave_line(id);
        self.at(id).users = 1;
        if let Some((piece, since)) = self.at(id).holds.take() {
            self.cached.remove(&(piece, since, id));
        }
        id
    }

    /// Returns the oldest block that caches `key`, if any, and whether that block is free.
    pub(super) fn find(&self, piece: Piece) -> Option<(BlockId, bool)> {
        let (found, _, id) = self.cached.range((piece, 0, 0)..).next()?;
        (*found == piece).then(|| (*id, self.all[*id as usize].users == 0))
    }

    /// Adds a reference to a block returned by [`Blocks::find`].
    pub(super) fn share(&mut self, id: BlockId) {
        if self.at(id).users == 0 {
            self.leave_line(id);
        }
        self.at(id).users += 1;
    }

    /// Adds a full block to the prefix cache under `key`.
    pub(super) fn keep(&mut self, id: BlockId, piece: Piece) {
        self.came += 1;
        let since = self.came;
        self.at(id).holds = Some((piece, since));
        self.cached.insert((piece, since, id));
    }

    /// Empties the prefix cache.
    pub(super) fn forget(&mut self) {
        self.cached.clear();
        self.all.iter_mut().for_each(|block| block.holds = None);
    }

    /// Releases a request's blocks, which are given in token order.
    pub(super) fn give_back(&mut self, blocks: &[BlockId]) {
        let mut first = NULL;
        for &id in blocks.iter().rev() {
            let block = self.at(id);
            block.users -= 1;
            match *block {
                Block { users: 0, holds: None, .. } => {
                    self.join_line(id, first);
                    first = id;
                }
                Block { users: 0, .. } => {
                    let last = self.at(NULL).before;
                    self.join_line(id, last);
                }
                _ => {}
            }
        }
    }
}
