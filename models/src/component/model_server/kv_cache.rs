//! The paged KV cache of a language model, in blocks that each hold a fixed number of tokens.
//!
//! A block is allocated for its first token and freed when the request ends. A full block is **cached**: it keeps its
//! contents after it is freed, until it is reallocated, so a prompt with the same prefix need not be computed again.
//! Blocks without cached contents are reallocated first, and then cached blocks in the order in which they were freed.
//! A request's blocks are freed from last to first.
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
pub(super) struct BlockKey {
    /// The text that the block's tokens belong to: `(true, prefix id)` for a shared prompt prefix, or `(false, request
    /// number)` for text that is unique to one request.
    pub text: (bool, u64),
    /// The index of the block within the text.
    pub index: u32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Block {
    /// The block's neighbours in the free list, if it is free.
    prev: BlockId,
    next: BlockId,
    /// The number of requests that use the block.
    ref_count: u32,
    /// The cached contents, and the sequence number at which they were cached.
    holds: Option<(BlockKey, u64)>,
}

/// All KV cache blocks of one inference server.
#[derive(Clone, Debug)]
pub(super) struct Blocks {
    /// The blocks that have ever been allocated, plus one spare. Further blocks are created on demand.
    all: Vec<Block>,
    count: usize,
    free: usize,
    /// The cached blocks, ordered by contents and then by age. Several blocks may have the same contents.
    cached: BTreeSet<(BlockKey, u64, BlockId)>,
    cache_counter: u64,
}

impl Blocks {
    pub(super) fn new(count: u32) -> Blocks {
        let made = count.min(2);
        let beside = |id: u32| Block { prev: (id + made - 1) % made, next: (id + 1) % made, ..Block::default() };
        let count = count as usize;
        Blocks {
            all: (0..made).map(beside).collect(),
            count,
            free: count - 1,
            cached: BTreeSet::new(),
            cache_counter: 0,
        }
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

    fn unlink_free(&mut self, id: BlockId) {
        let Block { prev, next, .. } = *self.at(id);
        self.at(prev).next = next;
        self.at(next).prev = prev;
        self.free -= 1;
    }

    fn link_free(&mut self, id: BlockId, prev: BlockId) {
        let next = self.at(prev).next;
        (self.at(id).prev, self.at(id).next) = (prev, next);
        self.at(prev).next = id;
        self.at(next).prev = id;
        self.free += 1;
    }

    /// Allocates the first block of the free list, evicting its cached contents.
    pub(super) fn take(&mut self) -> BlockId {
        let id = self.at(NULL).next;
        assert!(id != NULL, "a block must be free");
        if id as usize + 1 == self.all.len() && self.all.len() < self.count {
            self.all.push(Block::default());
            self.link_free(id + 1, id);
            // Undo the increment in `link_free`, because `free` already counts the blocks that have not been created
            // yet.
            self.free -= 1;
        }
        self.unlink_free(id);
        self.at(id).ref_count = 1;
        if let Some((key, since)) = self.at(id).holds.take() {
            self.cached.remove(&(key, since, id));
        }
        id
    }

    /// Returns the oldest block that caches `key`, if any, and whether that block is free.
    pub(super) fn find(&self, key: BlockKey) -> Option<(BlockId, bool)> {
        let (found, _, id) = self.cached.range((key, 0, 0)..).next()?;
        (*found == key).then(|| (*id, self.all[*id as usize].ref_count == 0))
    }

    /// Adds a reference to a block returned by [`Blocks::find`].
    pub(super) fn share(&mut self, id: BlockId) {
        if self.at(id).ref_count == 0 {
            self.unlink_free(id);
        }
        self.at(id).ref_count += 1;
    }

    /// Adds a full block to the prefix cache under `key`.
    pub(super) fn cache(&mut self, id: BlockId, key: BlockKey) {
        self.cache_counter += 1;
        let since = self.cache_counter;
        self.at(id).holds = Some((key, since));
        self.cached.insert((key, since, id));
    }

    /// Empties the prefix cache.
    pub(super) fn clear_cache(&mut self) {
        self.cached.clear();
        self.all.iter_mut().for_each(|block| block.holds = None);
    }

    /// Releases a request's blocks, which are given in token order.
    pub(super) fn release(&mut self, blocks: &[BlockId]) {
        let mut first = NULL;
        for &id in blocks.iter().rev() {
            let block = self.at(id);
            block.ref_count -= 1;
            match *block {
                Block { ref_count: 0, holds: None, .. } => {
                    self.link_free(id, first);
                    first = id;
                }
                Block { ref_count: 0, .. } => {
                    let last = self.at(NULL).prev;
                    self.link_free(id, last);
                }
                _ => {}
            }
        }
    }
}
