//! MongoDB's balancer, which chooses the source and destination shards of a range migration.
//!
//! Ranges on draining shards move first, to the emptiest shard. Otherwise a range moves from the fullest shard to the
//! emptiest, if one is above the mean and the other below it. A shard takes part in one migration at a time. Before
//! MongoDB 6.0.3, shards are compared by their number of ranges (chunks), with no minimum difference. Since then, they
//! are compared by data size, and must differ by at least three times the range size.

/// The state of a shard, as the balancer sees it.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    /// The shard's size in chunks or records, depending on the balancer policy.
    pub amount: u64,
    /// Whether the shard has no ranges, not even an empty one.
    pub is_empty: bool,
    /// Whether the shard is being drained of all its ranges.
    pub drains: bool,
    /// Whether the shard is the source or destination of a running migration.
    pub is_busy: bool,
}

/// Returns the source and destination of the next migration. Unless the source is draining, their sizes must differ by
/// at least `least`.
pub fn migration(loads: &[Load], least: u64) -> Option<(u16, u16)> {
    // Ties go to the shard with the lowest index.
    let idle = || loads.iter().enumerate().filter(|(_, load)| !load.is_busy);
    let (to, emptiest) = idle().filter(|(_, load)| !load.drains).min_by_key(|(_, load)| load.amount)?;
    if let Some((from, _)) = idle().find(|(_, load)| load.drains && !load.is_empty) {
        return Some((from as u16, to as u16));
    }
    let (from, fullest) = idle().rev().max_by_key(|(_, load)| load.amount)?;
    // Leave shards that are fully drained, or not in service yet, out of the mean.
    let counted = loads.iter().filter(|load| !load.drains || !load.is_empty);
    let (sum, count) = counted.fold((0, 0), |(sum, count), load| (sum + load.amount, count + 1));
    let mean = (2 * sum + count) / (2 * count);
    let is_uneven = fullest.amount > mean && emptiest.amount < mean && fullest.amount - emptiest.amount >= least;
    is_uneven.then_some((from as u16, to as u16))
}
