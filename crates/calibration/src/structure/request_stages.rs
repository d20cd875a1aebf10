//! Splits a traced request into stages of outgoing calls and the time between them, and finds when the request holds a
//! database connection.
//!
//! Calls that overlap form one stage. A connection is acquired at its checkout from the pool, or at the start of a
//! transaction. It is held until it is released, the transaction ends, or the last query before the next checkout
//! finishes. If no spans show these events, each query holds a connection only while it runs.

use std::collections::{BTreeMap, BTreeSet};

use telemetry::traces::{DatabaseAction, Protocol, StoreKind};

use super::Traced;
use super::proxies::Targets;
use super::retries_and_timeouts::{LogicalCall, logical_calls};
use crate::span_grouping::{Request, resolution, seconds};

/// The time between a request's queries counts as holding the database connection only if it totals at least this many
/// seconds.
const HELD_MIN: f64 = 3e-4;

/// A summary of where one traced request spent its time, and which database connections it held.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timeline {
    /// The seconds that the request spent in its service, neither waiting for a call nor holding a connection.
    pub(crate) own: f64,
    /// The total time spent checking out connections, in seconds.
    pub(crate) checkout: f64,
    /// The start and end of the longest interval in which the request made no call.
    pub(crate) longest: (u64, u64),
    /// The (database index, start time, end time) of each connection that the request held.
    pub(crate) holds: Vec<(usize, u64, u64)>,
    pub(crate) has_parallel_queries: bool,
    /// A database that the request queries both before and after another call. Set only if no span shows whether the
    /// request keeps its connection during that call.
    pub(crate) interrupted: Option<usize>,
    /// Whether one of the request's awaited calls failed after all its retries.
    pub(crate) has_failed_call: bool,
}

/// The kind and target of a step, used to align the call sequences of different requests.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Token {
    Call(usize),
    /// Parallel calls to these distinct endpoints, sorted.
    Parallel(Vec<usize>),
    Detached(usize),
    /// A held connection, identified by the database service and the endpoint of the first query.
    Hold(usize, usize),
}

/// A step of one request.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) token: Token,
    /// The seconds that the request spent in its service between the previous step and this one.
    pub(super) gap: f64,
    /// For parallel calls, the (endpoint, start, end) of each call.
    pub(super) calls: Vec<(usize, u64, u64)>,
    /// For a held connection, `inner` has the steps that run while it is held, and `held` is the total time between
    /// those steps, in seconds.
    pub(super) inner: Vec<Item>,
    pub(super) held: f64,
}

#[derive(Clone, Debug)]
struct Stage {
    start: u64,
    end: u64,
    /// The (endpoint, start, end) of each call in this stage. Empty for a connection checkout.
    calls: Vec<(usize, u64, u64)>,
    database: Option<(usize, DatabaseAction)>,
    is_detached: bool,
}

/// Analyses one traced request. Returns its timing summary, its steps, and the seconds that it spent after the last
/// step.
pub(super) fn from_request(request: &Request, traced: &Traced<'_>, targets: &Targets) -> (Timeline, Vec<Item>, f64) {
    let calls = logical_calls(request, traced, targets);
    let stages = stages(request, &calls, traced);
    let has_failed_call = calls.iter().any(|call| !call.last().is_ok() && call.last().is_awaited);
    let mut timeline = Timeline { own: request.seconds(), has_failed_call, ..Timeline::default() };
    let mut gaps = Vec::new();
    let mut previous = request.start;
    for (start, end) in stages.iter().map(|stage| (stage.start, stage.end)).chain([(request.end, request.end)]) {
        gaps.push(seconds(previous, start));
        timeline.own -= seconds(start, end);
        if start.saturating_sub(previous) >= timeline.longest.1 - timeline.longest.0 {
            timeline.longest = (previous, start.max(previous));
        }
        previous = previous.max(end);
    }
    let mut items = Vec::new();
    let mut index = 0;
    let mut gap = 0.0;
    let last_held = last_held(&stages);
    timeline.interrupted = interrupted(&stages);
    while let Some(stage) = stages.get(index) {
        gap += gaps[index];
        let last = last_held[index];
        let held = &stages[index..=last.unwrap_or(index)];
        timeline.checkout += held
            .iter()
            .filter(|stage| stage.calls.is_empty())
            .map(|stage| seconds(stage.start, stage.end))
            .sum::<f64>();
        let mut inner: Vec<Item> = held.iter().filter_map(item).collect();
        if let (Some(last), Some((database, _)), Some(query)) =
            (last, stage.database, held.iter().find_map(|stage| stage.calls.first()))
        {
            let time: f64 = gaps[index + 1..=last].iter().sum();
            let time = if time < HELD_MIN { 0.0 } else { time };
            timeline.own -= time;
            timeline.holds.push((
                database,
                if stage.calls.is_empty() { stage.end } else { stage.start },
                stages[last].end,
            ));
            timeline.has_parallel_queries |= held.iter().any(|stage| stage.database.is_some() && stage.calls.len() > 1);
            inner =
                vec![Item { token: Token::Hold(database, query.0), gap: 0.0, calls: Vec::new(), inner, held: time }];
        }
        if let Some(first) = inner.first_mut() {
            first.gap = std::mem::take(&mut gap);
        }
        items.extend(inner);
        index += held.len();
    }
    timeline.own = timeline.own.max(0.0);
    (timeline, items, gap + gaps[stages.len()])
}

/// Finds a database that the request queries both before and after another call, with no span that shows whether it
/// holds the connection meanwhile.
fn interrupted(stages: &[Stage]) -> Option<usize> {
    use DatabaseAction::{Begin, Checkout, End, Release};
    // For each database, the last stage that queries it, and whether any span shows a transaction or a connection.
    let mut previous = BTreeMap::new();
    let mut shown = BTreeSet::new();
    let mut found = BTreeSet::new();
    for (index, stage) in stages.iter().filter(|stage| !stage.is_detached).enumerate() {
        let Some((database, action)) = stage.database else { continue };
        if matches!(action, Begin | Checkout | End | Release) {
            shown.insert(database);
        } else if previous.insert(database, index).is_some_and(|previous| previous + 1 < index) {
            found.insert(database);
        }
    }
    found.difference(&shown).next().copied()
}

fn item(stage: &Stage) -> Option<Item> {
    let (token, calls) = match stage.calls[..] {
        [] => return None,
        [(target, ..)] if stage.is_detached => (Token::Detached(target), Vec::new()),
        [(target, ..)] => (Token::Call(target), Vec::new()),
        _ => {
            let targets: BTreeSet<usize> = stage.calls.iter().map(|call| call.0).collect();
            (Token::Parallel(targets.into_iter().collect()), stage.calls.clone())
        }
    };
    Some(Item { token, gap: 0.0, calls, inner: Vec::new(), held: 0.0 })
}

fn stages(request: &Request, calls: &[LogicalCall<'_>], traced: &Traced<'_>) -> Vec<Stage> {
    let of_call = |call: &LogicalCall<'_>| {
        let first = call.first();
        let last = call.last();
        let service = first.callee.map(|callee| traced.requests[callee as usize].service as usize);
        let database = match traced.operation(first.operation).protocol {
            Protocol::Database { store: StoreKind::Database, action, .. } if last.is_awaited => {
                service.zip(Some(action))
            }
            _ => None,
        };
        let end = if last.is_awaited { last.end } else { first.start };
        Stage {
            start: first.start,
            end,
            calls: vec![(call.target, first.start, end)],
            database,
            is_detached: !last.is_awaited,
        }
    };
    let checkouts = request.calls.iter().filter_map(|call| {
        let is_database =
            matches!(traced.operation(call.operation).protocol, Protocol::Database { store: StoreKind::Database, .. });
        let database = Some((call.database.filter(|_| is_database)? as usize, DatabaseAction::Checkout));
        Some(Stage { start: call.start, end: call.end, calls: Vec::new(), database, is_detached: false })
    });
    let mut all: Vec<Stage> = checkouts.chain(calls.iter().map(of_call)).collect();
    all.sort_by_key(|stage| stage.start);
    // If the first database span is a release, treat releases as checkouts: Go's database/sql resets a connection when
    // taking it from the pool, not when returning it.
    if all.iter().find_map(|stage| stage.database).is_some_and(|(_, action)| action == DatabaseAction::Release) {
        let actions = all.iter_mut().filter_map(|stage| stage.database.as_mut()).map(|(_, action)| action);
        actions
            .filter(|action| **action == DatabaseAction::Release)
            .for_each(|action| *action = DatabaseAction::Checkout);
    }
    let mut stages: Vec<Stage> = Vec::new();
    let mut awaited = usize::MAX;
    for stage in all {
        // Ignore overlap within the timestamp error, since coarse timestamps make sequential calls seem to overlap.
        let error = resolution(stage.start);
        let overlaps = |last: &&mut Stage| {
            stage.start + error < last.end || stage.start == last.start && stage.end > stage.start + error
        };
        match stages.get_mut(awaited).filter(overlaps).filter(|_| !stage.is_detached) {
            Some(last) => {
                last.end = last.end.max(stage.end);
                last.database = last.database.or(stage.database);
                last.calls.extend(stage.calls);
            }
            None => {
                awaited = if stage.is_detached { awaited } else { stages.len() };
                stages.push(stage);
            }
        }
    }
    stages
}

/// The next events in a request's use of one database, up to its next connection checkout. Each field is the index of a
/// stage. `release`, `begin` and `end` are the next connection release, transaction start and transaction end. `last`
/// is the last use of the database.
#[derive(Clone, Copy, Default)]
struct Later {
    release: Option<usize>,
    begin: Option<usize>,
    end: Option<usize>,
    last: Option<usize>,
}

/// Finds how long connections are held. For each stage that acquires a connection, returns the index of the last stage
/// that still holds that connection. The entry is `None` if the stage uses no database.
fn last_held(stages: &[Stage]) -> Vec<Option<usize>> {
    let mut lasts = vec![None; stages.len()];
    let mut by_database = BTreeMap::<usize, Later>::new();
    for (index, stage) in stages.iter().enumerate().rev() {
        let Some((database, action)) = stage.database else { continue };
        let later = by_database.entry(database).or_default();
        let last = match action {
            DatabaseAction::Release => None,
            DatabaseAction::Checkout => later.release.or(later.last),
            DatabaseAction::Begin => later.release.or(later.end),
            // If a commit follows with no BEGIN span before it, assume that this query began the transaction, and hold
            // the connection until the commit.
            _ => later.release.or(later.end.filter(|end| later.begin.is_none_or(|begin| begin > *end))),
        };
        lasts[index] = Some(last.unwrap_or(index));
        later.last.get_or_insert(index);
        match action {
            DatabaseAction::Checkout => *later = Later::default(),
            DatabaseAction::Release => later.release = Some(index),
            DatabaseAction::Begin => later.begin = Some(index),
            DatabaseAction::End => later.end = Some(index),
            _ => {}
        }
    }
    lasts
}
