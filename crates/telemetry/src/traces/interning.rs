//! Bounded tables of the distinct operations and processes.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use super::{Operation, Process, Protocol};

/// Once a table has this many entries, new operations and processes are stored with less detail, so that similar ones
/// merge.
const MAX_DETAILED: usize = 10_000;
/// Once a table has this many entries, new ones are stored without any of their strings, to bound memory.
const MAX_ENTRIES: usize = 12_000;
/// The maximum number of operations per kind, scope and callee, so that one source of unique names cannot fill the
/// table.
const MAX_PER_GROUP: u32 = 2_000;

fn hash(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[derive(Debug, Default)]
struct Table<T> {
    entries: Vec<T>,
    by_hash: BTreeMap<u64, u32>,
}

impl<T: Hash> Table<T> {
    fn find(&self, entry: &T) -> Option<u32> {
        self.by_hash.get(&hash(entry)).copied()
    }

    fn insert(&mut self, entry: T) -> u32 {
        *self.by_hash.entry(hash(&entry)).or_insert_with(|| {
            self.entries.push(entry);
            self.entries.len() as u32 - 1
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Operations {
    table: Table<Operation>,
    group_sizes: BTreeMap<u64, u32>,
    /// The number of times that an operation was stored with less detail because of a size limit.
    pub(super) merged: u64,
}

impl Operations {
    pub(super) fn all(&self) -> &[Operation] {
        &self.table.entries
    }

    /// Empties the table, and returns its operations.
    pub(super) fn take(&mut self) -> Vec<Operation> {
        self.group_sizes.clear();
        std::mem::take(&mut self.table).entries
    }

    pub(super) fn index(&mut self, mut operation: Operation) -> u32 {
        if let Some(index) = self.table.find(&operation) {
            return index;
        }
        if self.all().len() < MAX_DETAILED {
            let group = hash(&(operation.kind, &operation.scope, &operation.peer_service, &operation.peer_host));
            let size = self.group_sizes.entry(group).or_default();
            if *size < MAX_PER_GROUP {
                *size += 1;
                return self.table.insert(operation);
            }
        }
        self.merged += 1;
        remove_details(&mut operation);
        if self.all().len() >= MAX_ENTRIES && self.table.find(&operation).is_none() {
            let Operation { kind, name, is_monitoring, .. } = operation;
            operation = Operation { kind, name, is_monitoring, ..Operation::default() };
        }
        self.table.insert(operation)
    }
}

fn remove_details(operation: &mut Operation) {
    "*".clone_into(&mut operation.name);
    match &mut operation.protocol {
        Protocol::Http { route, .. } => "/*".clone_into(route),
        Protocol::Rpc { method: text } | Protocol::Messaging { destination: text, .. } => "*".clone_into(text),
        Protocol::Database { statement, .. } => *statement = 0,
        Protocol::Unknown => {}
    }
}

#[derive(Debug, Default)]
pub(super) struct Processes {
    table: Table<Process>,
    /// The number of times that a process was stored with less detail because the table was full.
    pub(super) merged: u64,
}

impl Processes {
    pub(super) fn all(&self) -> &[Process] {
        &self.table.entries
    }

    pub(super) fn index(&mut self, mut process: Process) -> u32 {
        if self.all().len() >= MAX_DETAILED && self.table.find(&process).is_none() {
            self.merged += 1;
            process = Process { service: process.service, language: process.language, ..Process::default() };
            if self.all().len() >= MAX_ENTRIES && self.table.find(&process).is_none() {
                process = Process::default();
            }
        }
        self.table.insert(process)
    }
}
