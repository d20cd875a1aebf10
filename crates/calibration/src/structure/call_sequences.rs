//! Combines the steps of many requests into one flow with counts and probabilities.
//!
//! The call sequences are aligned to a common template by their longest common subsequences. Each position in the
//! template is a slot, which records how often each request makes that call. Correlated slots become one branch, such
//! as a query and a cache write after a miss. Other slots vary independently.

use std::collections::BTreeMap;

use sim_core::order::Order;

use super::request_stages::{Item, Token};
use crate::distribution_fit::Shape;
use crate::duration_statistics::{median, sorted};
use crate::inferred_model::Node;
use crate::span_grouping::{resolution, seconds};

/// The maximum number of alternatives in one branch.
const WAYS_MAX: usize = 8;
/// How many positions ahead in a call sequence to search for a call that is correlated with the current one.
const REACH: usize = 12;
/// The maximum length of the aligned call sequence. Beyond it, a step is merged into any existing position with the
/// same kind of call.
const SLOTS_MAX: usize = 200;
/// Calls count as correlated if their chi-squared statistic exceeds its expected value by this many standard
/// deviations.
const DEPENDENCE_SIGMAS: f64 = 4.0;
/// An extra margin that is added to the chi-squared threshold, because the chi-squared distribution has a long tail if
/// it has few degrees of freedom.
const DEPENDENCE_MARGIN: f64 = 4.0;
/// If a call's repeat count takes too many distinct values, the counts are grouped into ranges at these quantiles.
const COUNT_QUANTILES: [f64; 8] = [0.15, 0.35, 0.55, 0.75, 0.9, 0.97, 0.995, 1.0];
/// To bound the cost of finding the peak concurrency of parallel calls, at most this many call start times are checked.
const STARTS_CHECKED_MAX: usize = 100;

/// One position in the common call sequence to which all requests of an endpoint are aligned.
struct Slot<'a> {
    token: &'a Token,
    /// For each request, how many times it makes a call or holds a connection at this position of the sequence.
    counts: Vec<usize>,
    items: Vec<&'a Item>,
}

/// Infers a common call sequence from the steps of many requests. Each node of the sequence is paired with the time
/// that all requests together spend in the service just before that node.
pub(super) fn infer(requests: &[&[Item]]) -> Vec<(Node, f64)> {
    let slots = align(requests);
    let kinds: Vec<Kind> = slots.iter().map(Kind::from_slot).collect();
    let mut nodes = Vec::new();
    let mut first = 0;
    while first < slots.len() {
        let last = last_dependent(&slots, first);
        let mut ways = ways(&slots[first..=last]);
        let expand = |counts: &[usize]| -> Vec<Node> {
            kinds[first..=last].iter().zip(counts).flat_map(|(kind, count)| kind.nodes(*count)).collect()
        };
        let group = match ways.len() {
            1 => expand(&ways.remove(0).1),
            _ => vec![Node::Branch(ways.iter().map(|(share, counts)| (*share, expand(counts))).collect())],
        };
        let mut gap: f64 = slots[first..=last].iter().flat_map(|slot| &slot.items).map(|item| item.gap).sum();
        nodes.extend(group.into_iter().map(|node| (node, std::mem::take(&mut gap))));
        first = last + 1;
    }
    nodes
}

/// Groups consecutive identical steps. Parallel steps are never grouped, because their count means the fan-out, not
/// repetitions.
fn runs(items: &[Item]) -> impl Iterator<Item = &[Item]> {
    items.chunk_by(|a, b| a.token == b.token && !matches!(a.token, Token::Parallel(_)))
}

fn align<'a>(requests: &[&'a [Item]]) -> Vec<Slot<'a>> {
    let mut sequences: BTreeMap<Vec<&Token>, Vec<usize>> = BTreeMap::new();
    for (index, items) in requests.iter().enumerate() {
        sequences.entry(runs(items).map(|run| &run[0].token).collect()).or_default().push(index);
    }
    let mut sequences: Vec<_> = sequences.into_iter().collect();
    sequences.order_by_key(|(_, requests)| usize::MAX - requests.len());
    let mut slots: Vec<Slot<'a>> = Vec::new();
    for (sequence, members) in sequences {
        let positions = merge(&mut slots, &sequence, requests.len());
        for index in members {
            for (run, position) in runs(requests[index]).zip(&positions) {
                slots[*position].counts[index] += run.len().max(run[0].calls.len());
                slots[*position].items.extend(run);
            }
        }
    }
    slots
}

/// Aligns `sequence` with the common call sequence in `slots`, inserting missing positions. Returns the position of
/// each of its steps.
fn merge<'a>(slots: &mut Vec<Slot<'a>>, sequence: &[&'a Token], requests: usize) -> Vec<usize> {
    let new = |token| Slot { token, counts: vec![0; requests], items: Vec::new() };
    let (aligned, rest) = sequence.split_at(if slots.len() < SLOTS_MAX { sequence.len().min(SLOTS_MAX) } else { 0 });
    // `common[i][j]` is the length of the longest common subsequence of `slots[i..]` and `aligned[j..]`.
    let mut common = vec![vec![0_u16; aligned.len() + 1]; slots.len() + 1];
    for slot in (0..slots.len()).rev() {
        for step in (0..aligned.len()).rev() {
            common[slot][step] = match slots[slot].token == aligned[step] {
                true => common[slot + 1][step + 1] + 1,
                false => common[slot + 1][step].max(common[slot][step + 1]),
            };
        }
    }
    let mut positions = Vec::new();
    let mut slot = 0;
    let mut added = 0;
    for (step, token) in aligned.iter().enumerate() {
        let is_left = |slot: usize| slot + 1 < common.len();
        while is_left(slot) && slots[slot + added].token != *token && common[slot + 1][step] >= common[slot][step + 1] {
            slot += 1;
        }
        positions.push(slot + added);
        if is_left(slot) && slots[slot + added].token == *token {
            slot += 1;
        } else {
            slots.insert(slot + added, new(token));
            added += 1;
        }
    }
    for token in rest {
        positions.push(slots.iter().position(|slot| slot.token == *token).unwrap_or_else(|| {
            slots.push(new(token));
            slots.len() - 1
        }));
    }
    positions
}

/// Counts the requests that have each distinct combination of call counts at these positions of the call sequence.
fn patterns(slots: &[Slot<'_>]) -> BTreeMap<Vec<usize>, usize> {
    let mut patterns = BTreeMap::new();
    for request in 0..slots[0].counts.len() {
        *patterns.entry(slots.iter().map(|slot| slot.counts[request]).collect()).or_default() += 1;
    }
    patterns
}

/// Finds the run of positions, starting at `first`, whose calls are correlated and so belong in the same branch.
/// Returns the last position of that run.
fn last_dependent(slots: &[Slot<'_>], first: usize) -> usize {
    let varies = |slot: &Slot<'_>| slot.counts.iter().any(|count| *count != slot.counts[0]);
    let mut last = first;
    let mut next = first + 1;
    while varies(&slots[first]) && next < slots.len().min(last + REACH) {
        if varies(&slots[next]) && are_dependent(&slots[first..=last], &slots[next]) {
            if patterns(&slots[first..=next]).len() > WAYS_MAX {
                break;
            }
            last = next;
        }
        next += 1;
    }
    last
}

/// Whether the call counts in `next` depend on those in `group`, by Pearson's chi-squared test with a threshold of
/// about four standard deviations.
fn are_dependent(group: &[Slot<'_>], next: &Slot<'_>) -> bool {
    let rows = patterns(group);
    let columns = patterns(std::slice::from_ref(next));
    let mut cells: BTreeMap<(Vec<usize>, usize), usize> = BTreeMap::new();
    for (request, count) in next.counts.iter().enumerate() {
        *cells.entry((group.iter().map(|slot| slot.counts[request]).collect(), *count)).or_default() += 1;
    }
    let term = |((row, column), count): (&(Vec<usize>, usize), &usize)| {
        (count * count) as f64 / (rows[row] * columns[&vec![*column]]) as f64
    };
    let statistic = next.counts.len() as f64 * (cells.iter().map(term).sum::<f64>() - 1.0);
    let freedom = ((rows.len() - 1) * (columns.len() - 1)) as f64;
    statistic > freedom + DEPENDENCE_SIGMAS * (2.0 * freedom).sqrt() + DEPENDENCE_MARGIN
}

/// Returns the alternatives of a branch, each as a probability and a call count per position. If a position has too
/// many distinct counts, they are grouped into ranges and averaged.
fn ways(slots: &[Slot<'_>]) -> Vec<(f64, Vec<usize>)> {
    let mut patterns = patterns(slots);
    let requests = slots[0].counts.len();
    if patterns.len() > WAYS_MAX {
        let mut counts = slots[0].counts.clone();
        counts.sort_unstable();
        patterns.clear();
        let mut start = 0;
        for share in COUNT_QUANTILES {
            let range = &counts[start..((share * requests as f64) as usize).max(start)];
            if !range.is_empty() {
                let mean = range.iter().sum::<usize>() as f64 / range.len() as f64;
                *patterns.entry(vec![mean.round() as usize]).or_default() += range.len();
            }
            start += range.len();
        }
    }
    patterns.into_iter().rev().map(|(counts, count)| (count as f64 / requests as f64, counts)).collect()
}

/// The step at one position of the inferred call sequence, before it is expanded to a given number of calls.
enum Kind {
    Repeated(Node),
    /// Parallel calls. Holds the called endpoints in order of start time, and the most calls that one request makes at
    /// once, if that is limited.
    Parallel(Vec<usize>, Option<usize>),
}

impl Kind {
    fn from_slot(slot: &Slot<'_>) -> Kind {
        match *slot.token {
            Token::Call(target) => Kind::Repeated(Node::Call(target)),
            Token::Detached(target) => Kind::Repeated(Node::Detached(target)),
            Token::Hold(database, _) => {
                let inner: Vec<&[Item]> = slot.items.iter().map(|item| &item.inner[..]).collect();
                let time = Shape::fit(&sorted(slot.items.iter().map(|item| item.held).collect()));
                let nodes = infer(&inner).into_iter().map(|(node, _)| node).collect();
                Kind::Repeated(Node::Hold { database, time, nodes })
            }
            Token::Parallel(_) => {
                let size = median(slot.items.iter().map(|item| item.calls.len() as f64).collect()) as usize;
                let typical = slot.items.iter().find(|item| item.calls.len() == size).unwrap_or(&slot.items[0]);
                Kind::Parallel(typical.calls.iter().map(|call| call.0).collect(), width(&slot.items))
            }
        }
    }

    fn nodes(&self, count: usize) -> Vec<Node> {
        let (targets, width) = match self {
            Kind::Repeated(node) => return vec![node.clone(); count],
            Kind::Parallel(targets, width) => (targets, width.unwrap_or(count).max(1)),
        };
        let calls: Vec<usize> = (0..count).map(|index| targets[index * targets.len() / count]).collect();
        let wave = |wave: &[usize]| {
            let mut times: BTreeMap<usize, usize> = BTreeMap::new();
            wave.iter().for_each(|target| *times.entry(*target).or_default() += 1);
            if let [only] = wave { Node::Call(*only) } else { Node::Parallel(times.into_iter().collect()) }
        };
        calls.chunks(width).map(wave).collect()
    }
}

/// Infers how many of its parallel calls a request makes at once. Returns such a limit only if running the calls in
/// batches of that size fits the measured time better than running them all at once.
fn width(stages: &[&Item]) -> Option<usize> {
    let peak = |stage: &&Item| {
        let running = |at: u64| stage.calls.iter().filter(|call| call.1 <= at && at + resolution(at) < call.2).count();
        stage.calls.iter().take(STARTS_CHECKED_MAX).map(|call| running(call.1)).max().unwrap_or(1).max(1)
    };
    let limited: Vec<f64> =
        stages.iter().filter(|stage| peak(stage) < stage.calls.len()).map(|stage| peak(stage) as f64).collect();
    let width = median(limited) as usize;
    let in_waves = |width: usize| -> f64 {
        let longest = |wave: &[(usize, u64, u64)]| wave.iter().map(|call| seconds(call.1, call.2)).fold(0.0, f64::max);
        stages.iter().flat_map(|stage| stage.calls.chunks(width)).map(longest).sum()
    };
    let length = |stage: &&Item| seconds(stage.calls[0].1, stage.calls.iter().map(|call| call.2).max().unwrap_or(0));
    let measured: f64 = stages.iter().map(length).sum();
    (width > 0 && (in_waves(width) - measured).abs() < (in_waves(usize::MAX) - measured).abs()).then_some(width)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Infers the call flow from test data, given as (sequence of called endpoints, number of requests with that
    /// sequence).
    fn flow(sequences: &[(&[usize], usize)]) -> Vec<Node> {
        let item =
            |target: &usize| Item { token: Token::Call(*target), gap: 0.0, calls: vec![], inner: vec![], held: 0.0 };
        let requests = sequences.iter().flat_map(|(calls, times)| vec![calls.iter().map(item).collect(); *times]);
        let requests: Vec<Vec<Item>> = requests.collect();
        infer(&requests.iter().map(Vec::as_slice).collect::<Vec<_>>()).into_iter().map(|(node, _)| node).collect()
    }

    #[test]
    fn calls_that_always_occur_in_the_same_traces_are_grouped_in_one_branch() {
        let miss = Node::Branch(vec![(0.3, vec![Node::Call(1), Node::Call(2)]), (0.7, vec![])]);
        assert_eq!(flow(&[(&[0, 3], 70), (&[0, 1, 2, 3], 30)]), [Node::Call(0), miss, Node::Call(3)]);
    }

    #[test]
    fn independent_calls_have_their_own_branches() {
        let half = |target| Node::Branch(vec![(0.5, vec![Node::Call(target)]), (0.5, vec![])]);
        assert_eq!(flow(&[(&[0, 1], 26), (&[0], 24), (&[1], 24), (&[], 26)]), [half(0), half(1)]);
    }

    #[test]
    fn mutually_exclusive_calls_become_alternatives_of_one_branch() {
        let either = Node::Branch(vec![(0.6, vec![Node::Call(0)]), (0.4, vec![Node::Call(1)])]);
        assert_eq!(flow(&[(&[0], 60), (&[1], 40)]), [either]);
    }

    #[test]
    fn inferred_flow_preserves_the_mean_call_count_of_a_loop() {
        let loops: Vec<Vec<usize>> = (1..=40).map(|count| vec![7; count]).collect();
        let nodes = flow(&loops.iter().map(|calls| (&calls[..], 5)).collect::<Vec<_>>());
        let [Node::Branch(ways)] = &nodes[..] else { panic!("{nodes:?}") };
        let mean: f64 = ways.iter().map(|(share, nodes)| share * nodes.len() as f64).sum();
        assert!(ways.len() <= WAYS_MAX && (mean - 20.5).abs() < 0.5, "{mean}");
    }
}
