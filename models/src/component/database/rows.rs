//! Row locks, transactions and two-phase commit.
//!
//! A write locks its row against other writes until it commits. Reads do not block, and see the previous value. A
//! transaction holds its locks until it ends. If it spans shards, each shard first **prepares** and then holds its
//! locks, even across a restart, until it learns the outcome. The coordinator logs its decision and **notifies** the
//! shards one by one. If it fails in between, the rows stay locked until it recovers.
//!
//! Source: measurements of two PostgreSQL servers with a presumed-abort coordinator.
//!
//! Not modelled: `SELECT FOR UPDATE`, and transaction isolation levels.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The id of a transaction.
pub type TransactionId = u64;

/// The holder of a row lock, or a writer that waits for one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// A single write outside any transaction, with its writer id.
    Write(u64),
    /// A transaction, with the writer id of one of its writes.
    Transaction(TransactionId, u64),
}

impl Owner {
    /// The id of the writer.
    fn writer(self) -> u64 {
        let (Owner::Write(writer) | Owner::Transaction(_, writer)) = self;
        writer
    }

    fn transaction(self) -> Option<TransactionId> {
        if let Owner::Transaction(id, _) = self { Some(id) } else { None }
    }

    fn is_same(self, other: Owner) -> bool {
        self.writer() == other.writer() || self.transaction().is_some_and(|id| other.transaction() == Some(id))
    }
}

/// The result of requesting a row lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lock {
    /// The lock is granted.
    Got,
    /// Another owner holds the lock, so the request is queued.
    Waits,
    /// The transaction must abort, because waiting would deadlock or a shard has lost its writes.
    Fails,
}

/// The shard and key of a row.
type Place = (u16, u64);

#[derive(Clone, Debug)]
struct Row {
    owner: Owner,
    waiting: VecDeque<Owner>,
}

/// A transaction's state on one shard: the keys that it has written there, and whether it is prepared.
#[derive(Clone, Debug, Default)]
struct Part {
    keys: Vec<u64>,
    is_prepared: bool,
}

#[derive(Clone, Debug, Default)]
struct Transaction {
    parts: BTreeMap<u16, Part>,
    /// The rows whose locks the transaction is waiting for.
    wants: Vec<Place>,
    /// Whether the transaction has aborted or must abort.
    is_broken: bool,
    /// Whether the coordinator has logged the decision to commit.
    is_committed: bool,
}

/// The row locks and open transactions of a database.
#[derive(Clone, Debug, Default)]
pub struct Rows {
    rows: BTreeMap<Place, Row>,
    transactions: BTreeMap<TransactionId, Transaction>,
}

impl Rows {
    /// Whether no row is locked.
    pub fn are_free(&self) -> bool {
        self.rows.is_empty()
    }

    /// Begins a transaction.
    pub fn begin(&mut self, id: TransactionId) {
        self.transactions.insert(id, Transaction::default());
    }

    /// Requests the lock on a row for a write.
    pub fn lock(&mut self, owner: Owner, shard: u16, key: u64) -> Lock {
        let place = (shard, key);
        if owner.transaction().is_some_and(|id| self.is_over(id)) {
            return Lock::Fails;
        }
        let Some(row) = self.rows.get_mut(&place) else {
            self.rows.insert(place, Row { owner, waiting: VecDeque::new() });
            self.take_part(owner, place);
            return Lock::Got;
        };
        if row.owner.is_same(owner) {
            return Lock::Got;
        }
        if let Some(id) = owner.transaction() {
            let before: Vec<Owner> = std::iter::once(row.owner).chain(row.waiting.iter().copied()).collect();
            let waiting = self.waiting_for(id);
            let transaction = self.transactions.get_mut(&id).expect("the transaction is open");
            if before.into_iter().filter_map(Owner::transaction).any(|other| other != id && waiting.contains(&other)) {
                transaction.is_broken = true;
                return Lock::Fails;
            }
            transaction.wants.push(place);
        }
        self.rows.get_mut(&place).expect("the entry was just looked up").waiting.push_back(owner);
        Lock::Waits
    }

    /// The transactions that wait for this one, directly or transitively. Usually there are none.
    fn waiting_for(&self, id: TransactionId) -> BTreeSet<TransactionId> {
        let mut found = BTreeSet::new();
        // Each entry in `next` is a transaction and the row on which it was found waiting. That row is skipped when the
        // transaction is visited, because the later waiters for the row are already in `found`.
        let mut next = vec![(id, None)];
        while let Some((id, known)) = next.pop() {
            let Some(Transaction { parts, wants, .. }) = self.transactions.get(&id) else { continue };
            let has = parts.iter().flat_map(|(shard, part)| part.keys.iter().map(|key| (*shard, *key)));
            for place in has.chain(wants.iter().copied().filter(|place| known != Some(*place))) {
                let Row { owner, waiting } = &self.rows[&place];
                let is_it = |owner: &Owner| owner.transaction() == Some(id);
                let first = if is_it(owner) { 0 } else { waiting.iter().position(is_it).map_or(0, |own| own + 1) };
                let behind = waiting.range(first..).filter_map(|owner| owner.transaction());
                next.extend(behind.filter(|other| found.insert(*other)).map(|other| (other, Some(place))));
            }
        }
        found
    }

    /// Whether a transaction can no longer acquire locks.
    fn is_over(&self, id: TransactionId) -> bool {
        self.transactions.get(&id).is_none_or(|transaction| transaction.is_broken || transaction.is_committed)
    }

    fn take_part(&mut self, owner: Owner, (shard, key): Place) {
        if let Some(transaction) = owner.transaction().and_then(|id| self.transactions.get_mut(&id)) {
            transaction.parts.entry(shard).or_default().keys.push(key);
        }
    }

    /// Releases the lock of a write outside a transaction. Returns the writers that get the lock next.
    pub fn release(&mut self, writer: u64, shard: u16, key: u64) -> Vec<u64> {
        let holds_lock = |row: &Row| row.owner == Owner::Write(writer);
        if self.rows.get(&(shard, key)).is_some_and(holds_lock) { self.free((shard, key)) } else { Vec::new() }
    }

    /// Passes a row lock to the next waiting writer. Returns that writer, and any other writers of the same transaction
    /// that are waiting for the row.
    fn free(&mut self, place: Place) -> Vec<u64> {
        let Some(next) = self.rows.get_mut(&place).and_then(|row| row.waiting.pop_front()) else {
            self.rows.remove(&place);
            return Vec::new();
        };
        self.remove_wait(next, place);
        // If the waiter's transaction has ended, give the lock to the individual write. The transaction would never
        // release it.
        let id = next.transaction().filter(|id| !self.is_over(*id));
        let row = self.rows.get_mut(&place).expect("the entry was just looked up");
        row.owner = if id.is_some() { next } else { Owner::Write(next.writer()) };
        let mut writers = vec![next.writer()];
        if let Some(transaction) = id.and_then(|id| self.transactions.get_mut(&id)) {
            transaction.parts.entry(place.0).or_default().keys.push(place.1);
            if transaction.wants.contains(&place) {
                transaction.wants.retain(|wanted| *wanted != place);
                let (own, others): (VecDeque<Owner>, _) = row.waiting.iter().partition(|owner| owner.is_same(next));
                row.waiting = others;
                writers.extend(own.into_iter().map(Owner::writer));
            }
        }
        writers
    }

    fn remove_wait(&mut self, owner: Owner, place: Place) {
        let transaction = owner.transaction().and_then(|id| self.transactions.get_mut(&id));
        if let Some(wants) = transaction.map(|transaction| &mut transaction.wants)
            && let Some(index) = wants.iter().position(|wanted| *wanted == place)
        {
            wants.swap_remove(index);
        }
    }

    /// Removes a writer from a row's queue. Returns false if it was not waiting.
    pub fn give_up(&mut self, writer: u64, shard: u16, key: u64) -> bool {
        let place = (shard, key);
        let Some(row) = self.rows.get_mut(&place) else { return false };
        let Some(index) = row.waiting.iter().position(|owner| owner.writer() == writer) else { return false };
        let owner = row.waiting.remove(index).expect("the entry was just looked up");
        self.remove_wait(owner, place);
        true
    }

    /// The shards that a transaction has written on.
    pub fn shards(&self, id: TransactionId) -> Vec<u16> {
        self.transactions.get(&id).map_or_else(Vec::new, |transaction| transaction.parts.keys().copied().collect())
    }

    /// Returns the keys that a transaction has written on a shard.
    pub fn keys(&self, id: TransactionId, shard: u16) -> &[u64] {
        let part = self.transactions.get(&id).and_then(|transaction| transaction.parts.get(&shard));
        part.map_or(&[], |part| &part.keys)
    }

    /// Prepares a transaction on a shard. Returns false if the shard has lost its writes or the transaction must abort.
    pub fn prepare(&mut self, id: TransactionId, shard: u16) -> bool {
        let Some(transaction) = self.transactions.get_mut(&id) else { return false };
        let part = transaction.parts.get_mut(&shard);
        part.map(|part| part.is_prepared = true).is_some() && !transaction.is_broken
    }

    /// Returns the number of transactions that are prepared on a shard and await the coordinator's decision.
    pub fn in_doubt(&self, shard: u16) -> usize {
        let is_prepared =
            |transaction: &&Transaction| transaction.parts.get(&shard).is_some_and(|part| part.is_prepared);
        self.transactions.values().filter(is_prepared).count()
    }

    /// Logs the coordinator's decision to commit. Returns false if the transaction must abort.
    pub fn commit(&mut self, id: TransactionId) -> bool {
        let transaction = self.transactions.get_mut(&id).filter(|transaction| !transaction.is_broken);
        transaction.map(|transaction| transaction.is_committed = true).is_some()
    }

    /// Records the coordinator's decision to abort.
    pub fn abort(&mut self, id: TransactionId) {
        if let Some(transaction) = self.transactions.get_mut(&id) {
            transaction.is_broken = true;
        }
    }

    /// Whether the coordinator has logged the transaction as committed.
    pub fn is_committed(&self, id: TransactionId) -> bool {
        self.transactions.get(&id).is_some_and(|transaction| transaction.is_committed)
    }

    /// Notifies a shard that a transaction has ended, which releases its locks there. Returns the writers that get
    /// them.
    pub fn notify(&mut self, id: TransactionId, shard: u16) -> Vec<u64> {
        let Some(transaction) = self.transactions.get_mut(&id) else { return Vec::new() };
        let part = transaction.parts.remove(&shard).unwrap_or_default();
        if transaction.parts.is_empty() {
            self.transactions.remove(&id);
        }
        part.keys.into_iter().flat_map(|key| self.free((shard, key))).collect()
    }

    /// Handles a shard's loss of contact with a transaction's coordinator. The transaction's locks on the shard are
    /// released, unless it is prepared there. Returns the writers that get those locks.
    pub fn forget(&mut self, id: TransactionId, shard: u16) -> Vec<u64> {
        let part = self.transactions.get(&id).and_then(|transaction| transaction.parts.get(&shard));
        if part.is_some_and(|part| !part.is_prepared) { self.notify(id, shard) } else { Vec::new() }
    }

    /// Handles the exit of a shard's leader: unprepared transactions lose their writes and locks there. Returns the
    /// writers that get the locks.
    pub fn restart(&mut self, shard: u16) -> Vec<u64> {
        let mut free = Vec::new();
        for transaction in self.transactions.values_mut() {
            if transaction.parts.get(&shard).is_some_and(|part| !part.is_prepared) {
                transaction.is_broken = true;
                free.extend(transaction.parts.remove(&shard).into_iter().flat_map(|part| part.keys));
            }
        }
        free.into_iter().flat_map(|key| self.free((shard, key))).collect()
    }

    /// Panics unless each row lock is held by a write in progress or by a transaction that has not ended. For tests.
    pub(super) fn check(&self, is_under_way: impl Fn(u64) -> bool) {
        for (place, Row { owner, waiting }) in &self.rows {
            let holds_lock = match *owner {
                Owner::Write(writer) => is_under_way(writer),
                Owner::Transaction(id, _) => {
                    let part = self.transactions.get(&id).and_then(|transaction| transaction.parts.get(&place.0));
                    part.is_some_and(|part| part.keys.contains(&place.1))
                }
            };
            assert!(holds_lock, "{place:?} is locked by {owner:?}, which has ended");
            assert!(
                waiting.iter().all(|owner| is_under_way(owner.writer())),
                "an ended writer still waits for {place:?}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_released_row_lock_passes_to_the_next_waiter() {
        let mut rows = Rows::default();
        let write = Owner::Write;
        assert_eq!(
            (rows.lock(write(1), 0, 7), rows.lock(write(2), 0, 7), rows.lock(write(3), 0, 7)),
            (Lock::Got, Lock::Waits, Lock::Waits)
        );
        // The same key on another shard is a different row.
        assert_eq!((rows.lock(write(4), 1, 7), rows.release(4, 1, 7)), (Lock::Got, vec![]));
        assert!(rows.give_up(2, 0, 7) && !rows.give_up(1, 0, 7));
        assert_eq!([2, 1, 3].map(|writer| rows.release(writer, 0, 7)), [vec![], vec![3], vec![]]);
        assert!(rows.are_free());
    }

    /// Creates `count` transactions, each of which locks the row whose key is its id.
    fn with_a_row_each(count: u64) -> Rows {
        let mut rows = Rows::default();
        (1..=count).for_each(|id| {
            rows.begin(id);
            assert_eq!(lock(&mut rows, id, id), Lock::Got);
        });
        rows
    }

    fn lock(rows: &mut Rows, id: TransactionId, key: u64) -> Lock {
        rows.lock(Owner::Transaction(id, 100 * id + key), 0, key)
    }

    #[test]
    fn a_deadlock_aborts_the_transaction_that_closes_the_cycle() {
        let mut rows = with_a_row_each(3);
        assert_eq!(
            (lock(&mut rows, 1, 2), lock(&mut rows, 2, 3), lock(&mut rows, 3, 1)),
            (Lock::Waits, Lock::Waits, Lock::Fails)
        );
        // The third transaction must abort, which lets the second continue.
        assert_eq!((lock(&mut rows, 3, 9), rows.notify(3, 0)), (Lock::Fails, vec![203]));
        assert_eq!(rows.shards(2), [0]);
    }

    #[test]
    fn deadlock_detection_includes_earlier_waiters_in_the_queue() {
        let mut rows = with_a_row_each(3);
        // Transaction 2 is ahead of transaction 3 in the queue for row 1, and then also requests row 3.
        assert_eq!((lock(&mut rows, 2, 1), lock(&mut rows, 3, 1)), (Lock::Waits, Lock::Waits));
        assert_eq!(lock(&mut rows, 2, 3), Lock::Fails);
    }

    #[test]
    fn a_transaction_does_not_wait_for_itself() {
        let mut rows = with_a_row_each(2);
        let twice = [201, 202].map(|writer| rows.lock(Owner::Transaction(2, writer), 0, 1));
        assert_eq!((twice, rows.notify(1, 0)), ([Lock::Waits; 2], vec![201, 202]));
    }

    #[test]
    fn a_lock_granted_after_an_abort_is_released_by_its_write() {
        let mut rows = with_a_row_each(2);
        assert_eq!(lock(&mut rows, 2, 1), Lock::Waits);
        rows.abort(2);
        assert!(rows.notify(2, 0).is_empty());
        assert_eq!((rows.notify(1, 0), rows.release(201, 0, 1)), (vec![201], vec![]));
        assert!(rows.are_free());
    }

    #[test]
    fn a_prepared_transaction_keeps_its_locks_until_the_coordinator_decides() {
        let mut rows = Rows::default();
        rows.begin(1);
        rows.lock(Owner::Transaction(1, 0), 0, 10);
        rows.lock(Owner::Transaction(1, 0), 1, 20);
        assert!(rows.prepare(1, 0));
        // Both shards restart. The first has prepared, and the second loses the transaction.
        assert!(rows.restart(0).is_empty() && rows.restart(1).is_empty());
        assert_eq!((rows.in_doubt(0), rows.in_doubt(1)), (1, 0));
        assert_eq!((rows.lock(Owner::Write(2), 0, 10), rows.lock(Owner::Write(3), 1, 20)), (Lock::Waits, Lock::Got));
        assert!(!rows.prepare(1, 1) && !rows.is_committed(1));
        assert_eq!(rows.notify(1, 0), [2]);
        assert!(rows.shards(1).is_empty());
    }
}
