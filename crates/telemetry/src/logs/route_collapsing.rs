//! Collapses path segments that have many values, such as slugs, user names and a crawler's guesses.

use std::collections::BTreeMap;

use sim_core::order::Order;

use super::store::{Entry, Table};

/// A path segment with more distinct values than this is treated as a parameter and collapsed to `*`.
const MAX_VALUES: usize = 25;
/// The number of path segments after which a route is truncated.
const MAX_DEPTH: usize = 8;

/// The result of [`collapse`].
#[derive(Debug, Default)]
pub(super) struct Collapsed {
    pub(super) table: Table,
    /// For each original route, the index of its collapsed route in `table`.
    pub(super) numbers: Vec<u16>,
    /// An example for messages: the first route whose last path segment was collapsed for having too many distinct
    /// values.
    pub(super) example: Option<String>,
    /// The number of routes beyond the limit, which became `/*`.
    pub(super) over_limit: usize,
}

/// A route that is being rewritten.
struct Path<'a> {
    number: usize,
    count: u64,
    /// The path segments that have not been processed yet.
    rest: &'a str,
}

/// Collapses the routes of `entries`, and keeps the `limit` most frequent.
pub(super) fn collapse(routes: &[&str], entries: &[Entry], limit: usize) -> Collapsed {
    let mut counts = vec![0_u64; routes.len()];
    for entry in entries {
        counts[usize::from(entry.route)] += 1;
    }
    let paths = routes.iter().enumerate().map(|(number, rest)| Path { number, count: counts[number], rest });
    let mut collapsed = Collapsed { numbers: vec![0; routes.len()], ..Collapsed::default() };
    let mut groups = Vec::new();
    descend("", paths.filter(|path| path.count > 0).collect(), &mut groups, &mut collapsed.example);
    groups.order_by_key(|(_, paths)| std::cmp::Reverse(requests(paths)));
    collapsed.over_limit = groups.len().saturating_sub(limit);
    for (rank, (route, paths)) in groups.iter().enumerate() {
        let number = collapsed.table.number(if rank < limit { route } else { "/*" }, u16::MAX).unwrap_or(0);
        for path in paths {
            collapsed.numbers[path.number] = number;
        }
    }
    collapsed
}

fn requests(paths: &[Path<'_>]) -> u64 {
    paths.iter().map(|path| path.count).sum()
}

/// Recursively collapses the `paths` below `prefix`. Adds each resulting route to `groups`, with the original paths
/// that it covers.
fn descend<'a>(
    prefix: &str,
    paths: Vec<Path<'a>>,
    groups: &mut Vec<(String, Vec<Path<'a>>)>,
    example: &mut Option<String>,
) {
    let total = requests(&paths);
    let is_deepest = prefix.matches('/').count() >= MAX_DEPTH;
    let mut children: BTreeMap<&str, Vec<Path<'a>>> = BTreeMap::new();
    for mut path in paths {
        let rest = path.rest.strip_prefix('/').unwrap_or(path.rest);
        let (segment, rest) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        let is_cut = is_deepest && !segment.is_empty();
        path.rest = if is_cut { "" } else { rest };
        children.entry(if is_cut { "*" } else { segment }).or_default().push(path);
    }
    if let Some(ended) = children.remove("") {
        groups.push((if prefix.is_empty() { "/" } else { prefix }.to_owned(), ended));
    }
    if children.len() > MAX_VALUES {
        // Keep a segment as a separate route if it gets at least `1 / one_in` of the requests. For example, `/users/me`
        // is kept while other user names are collapsed.
        let one_in = if is_namespace(prefix) { 1_000 } else { 5 };
        let mut rare = Vec::new();
        children.retain(|_, paths| {
            let count = requests(paths);
            let stays = count >= 3 && count * one_in >= total;
            if !stays {
                rare.append(paths);
            }
            stays
        });
        if !rare.is_empty() {
            example.get_or_insert_with(|| format!("{prefix}/*"));
            children.entry("*").or_default().append(&mut rare);
        }
    }
    for (segment, paths) in children {
        descend(&format!("{prefix}/{segment}"), paths, groups, example);
    }
}

/// Whether the path segment after `prefix` probably names an endpoint and not a parameter. This holds at the root, and
/// after an API prefix, a version or a gRPC service name.
fn is_namespace(prefix: &str) -> bool {
    let last = prefix.rsplit('/').next().unwrap_or(prefix);
    let is_version = last.strip_prefix('v').is_some_and(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    matches!(last, "" | "api" | "rest" | "rpc") || is_version || last.contains('.')
}
