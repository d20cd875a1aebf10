//! Checks how concurrent writes to replicas are resolved. The other replication cases are in `database_replication`.

use std::cmp::Ordering;

use models::component::database::CopyId;
use models::component::database::merge::{Conflicts, VersionVector, Versions, Write};
use serde::Deserialize;
use serde_json::{Value, json};
use sim_core::SimDuration;

use crate::case_result::Case;
use crate::database_replication;
use crate::json_cases::{Plain, expect, parameters, parameters_except};

#[derive(Deserialize)]
struct File {
    cases: Vec<Plain>,
}

/// Runs each case according to its kind.
pub(crate) fn replication(file: &str) -> Vec<Case> {
    let file: File = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let case = |Plain { id, kind, input, expected }: Plain| {
        let run: fn(&Value, &Value) -> Result<(), String> = match kind.as_str() {
            "version-vector" => version_vector,
            "last-writer-wins" => last_writer_wins,
            _ if kind.starts_with("replicated-type/") => replicated_type,
            "postgresql-commit" => database_replication::postgresql_commit,
            "postgresql-read-your-writes" => database_replication::postgresql_read_your_writes,
            "postgresql-failover" => database_replication::postgresql_failover,
            "quorum-overlap" => database_replication::quorum_overlap,
            "staleness-after-commit" => database_replication::staleness_after_commit,
            "staleness-real-delays" => database_replication::staleness_real_delays,
            "sloppy-quorum" => database_replication::sloppy_quorum,
            _ => return Case::new(id, || Err(format!("unknown kind {kind}"))),
        };

        let name = format!("{id}, {kind}");
        let is_statistical =
            ["quorum-overlap", "staleness-after-commit", "staleness-real-delays"].contains(&kind.as_str());
        if is_statistical {
            Case::sampled(name, || run(&input, &expected))
        } else {
            Case::new(name, || run(&input, &expected))
        }
    };
    file.cases.into_iter().map(case).collect()
}

fn version_vector(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        a: Vec<u64>,
        b: Vec<u64>,
    }
    let Input { a, b } = parameters(input)?;
    let vector = |counts: &[u64]| {
        let mut vector = VersionVector::default();
        for (count, by) in counts.iter().zip(0..) {
            (0..*count).for_each(|_| _ = vector.add(CopyId(by)));
        }
        vector
    };
    let mut first = vector(&a);
    let other = vector(&b);
    let relation = match first.partial_cmp(&other) {
        Some(Ordering::Equal) => "equal",
        Some(Ordering::Less) => "a before b",
        Some(Ordering::Greater) => "b before a",
        None => "concurrent",
    };
    expect(expected, "relation", relation)?;
    first.merge(&other);
    let merged: Vec<u64> = (0..a.len() as u16).map(|by| first.of(CopyId(by))).collect();
    expect(expected, "merged", merged)
}

/// Applies each replica's writes, and then exchanges them between all replicas.
fn last_writer_wins(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        clock_error_ms: Vec<i64>,
        /// Each write's time in ms, replica and value.
        writes: Vec<(i64, u16, i64)>,
    }
    let Input { clock_error_ms, writes } = parameters_except(input, &["rule"])?;
    let conflicts = Conflicts::LastWriterWins { clock_error: SimDuration::ZERO };
    let mut copies = vec![Versions::default(); clock_error_ms.len()];
    let mut lost = Vec::new();
    for (at, by, value) in &writes {
        let copy = usize::from(*by);
        lost.extend(conflicts.write(&mut copies[copy], CopyId(*by), at + clock_error_ms[copy], *value));
    }
    for _ in 0..2 {
        for (first, other) in pairs(copies.len()) {
            let received = copies[other].clone();
            lost.extend(conflicts.receive(&mut copies[first], &received));
        }
    }
    let newest = writes.iter().max_by_key(|(at, ..)| at).ok_or("the case has no write")?;
    let number = writes.iter().filter(|(_, by, _)| *by == newest.1).count() as u64;
    let is_newest_lost = lost.iter().any(|dot| dot.by == CopyId(newest.1) && dot.number == number);
    copies.iter().try_for_each(|copy| expect(expected, "value", copy.writes()[0].value))?;
    expect(expected, "newest_write_lost", is_newest_lost)
}

/// Checks replicated sets, registers and counters. A case lists the operations and merges at each replica.
fn replicated_type(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        r#type: String,
        replicas: usize,
        ops: Vec<Op>,
    }
    /// The operation, the replica that applies it, and the value or the replica to merge from.
    #[derive(Deserialize)]
    struct Op(String, u16, #[serde(default)] Option<i64>);
    let Input { r#type, replicas, ops } = parameters(input)?;
    let is_counter = r#type.ends_with("counter");
    let conflicts = if is_counter { Conflicts::Merge } else { Conflicts::Siblings };
    let mut copies = vec![Versions::default(); replicas];
    for Op(operation, at, value) in ops {
        let by = CopyId(at);
        let value = value.unwrap_or(1);
        let same = |write: &Write| write.value == value;
        let received = if operation == "merge" { copies[value as usize].clone() } else { Versions::default() };
        let known = &mut copies[usize::from(at)];
        match operation.as_str() {
            "merge" => known.merge(&received),
            "add" => known.write(by, 0, value, same),
            "remove" => known.remove(same),
            "write" | "inc" => _ = conflicts.write(known, by, 0, value),
            "dec" => _ = conflicts.write(known, by, 0, -value),
            other => return Err(format!("unknown operation {other}")),
        }
    }
    let found = copies.iter().map(|copy| {
        let mut values: Vec<i64> = copy.writes().iter().map(|write| write.value).collect();
        if is_counter {
            return json!(values.iter().sum::<i64>());
        }
        values.sort_unstable();
        // Remove duplicates, because two replicas may have added the same element.
        values.dedup();
        json!(values)
    });
    expect(expected, "value_at_each_replica", found.collect::<Vec<Value>>())
}

/// All ordered pairs of distinct indices below `count`.
fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).flat_map(move |first| (0..count).filter(move |other| *other != first).map(move |other| (first, other)))
}
