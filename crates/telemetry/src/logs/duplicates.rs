//! Finds requests that were logged more than once: in overlapping files, or by two proxies on their way.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::order::Order;

use super::Stream;
use super::record::Format;
use super::store::Entry;
use crate::ServiceName;

/// Bounds the search for duplicates: an entry is compared with at most this many entries that have the same line or ID.
const NEIGHBOURS: usize = 32;
/// The maximum difference between the timestamps of one request in two logs, in seconds.
const TOLERANCE: f64 = 1.5;

/// Why a log entry is dropped as a duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// Another file contains the same sequence of consecutive lines.
    Copy,
    /// Another proxy logged the same request ID.
    SameId,
    /// Another kind of proxy logged the same routes at the same times.
    SameTraffic,
}

/// For each log entry that is a duplicate, the reason and the index of the log stream that has the original.
pub(super) type Marks = Vec<Option<(Reason, u32)>>;

/// Sorts pairs of a key and an entry index. All callers share this one pair type to keep the compiled code small.
fn in_order(keyed: impl Iterator<Item = (u64, usize)>) -> Vec<(u64, usize)> {
    let mut keyed: Vec<(u64, usize)> = keyed.collect();
    keyed.sort_unstable();
    keyed
}

/// The lines that two log streams have in common, with the index of the first and last such line in each stream.
#[derive(Clone, Copy)]
struct Overlap {
    lines: u32,
    positions: [(u32, u32); 2],
    times: (f64, f64),
}

/// Marks log lines as duplicates if an earlier log stream also contains them.
///
/// Replicas can write identical lines by chance, so the common lines must form one consecutive block. That block must
/// begin where one of the two streams begins, and end where one of them ends.
pub(super) fn copies(entries: &[Entry], streams: usize) -> Marks {
    let mut marks = vec![None; entries.len()];
    let mut lengths = vec![0_u32; streams];
    let mut positions = Vec::with_capacity(entries.len());
    for entry in entries {
        positions.push(lengths[entry.stream as usize]);
        lengths[entry.stream as usize] += 1;
    }
    let order = in_order(entries.iter().enumerate().map(|(at, entry)| (entry.content, at)));
    let each_pair = |visit: &mut dyn FnMut(usize, usize)| {
        for group in order.chunk_by(|a, b| a.0 == b.0) {
            for (rank, (_, late)) in group.iter().enumerate() {
                let earlier = group[rank.saturating_sub(NEIGHBOURS)..rank].iter();
                earlier
                    .filter(|(_, at)| entries[*at].stream != entries[*late].stream)
                    .for_each(|(_, at)| visit(*at, *late));
            }
        }
    };
    let mut overlaps: BTreeMap<[u32; 2], Overlap> = BTreeMap::new();
    each_pair(&mut |early, late| {
        let time = entries[late].time;
        let empty = Overlap { lines: 0, positions: [(u32::MAX, 0); 2], times: (time, time) };
        let overlap = overlaps.entry([entries[early].stream, entries[late].stream]).or_insert(empty);
        overlap.lines += 1;
        overlap.times = (overlap.times.0.min(time), overlap.times.1.max(time));
        for (range, at) in overlap.positions.iter_mut().zip([early, late]) {
            *range = (range.0.min(positions[at]), range.1.max(positions[at]));
        }
    });
    overlaps.retain(|pair, overlap| {
        let [a, b] = overlap.positions;
        let lengths = pair.map(|stream| lengths[stream as usize]);
        let unshared_ends = a.0.min(b.0) + (lengths[0] - 1 - a.1).min(lengths[1] - 1 - b.1);
        let run = (a.1 - a.0).max(b.1 - b.0) + 1 + unshared_ends;
        // Require the overlap to span more than one timestamp, unless it covers both files entirely. Around a log
        // rotation, different requests in the same second can produce identical lines in both files.
        let is_long = overlap.times.1 > overlap.times.0 || lengths == [overlap.lines; 2];
        is_long && f64::from(overlap.lines) >= 0.95 * f64::from(run)
    });
    each_pair(&mut |early, late| {
        let first = &entries[early];
        let second = &entries[late];
        if first.has_id || overlaps.contains_key(&[first.stream, second.stream]) {
            marks[late].get_or_insert((Reason::Copy, first.stream));
        }
    });
    marks
}

/// The log entries and lookup tables used to detect a request that several proxies logged.
pub(super) struct Hops<'a> {
    pub(super) entries: &'a [Entry],
    pub(super) streams: &'a [Stream],
    /// The service of each backend.
    pub(super) services: &'a [Option<ServiceName>],
    /// For each route index, the index of that route after similar routes have been merged.
    pub(super) routes: &'a [u16],
    /// The fraction of all requests that was sampled into `entries`.
    pub(super) share: f64,
}

impl Hops<'_> {
    /// Marks a request as a duplicate if another proxy's log has a more informative line for it, as judged by `rank`.
    pub(super) fn mark(&self, marks: &mut Marks) {
        let mut settled = self.mark_ids(marks);
        // Do not deduplicate between formats found in the same log. They come from one proxy, whose lines sometimes
        // lack the field that identifies the format.
        let mut logs: BTreeMap<(&str, u64), BTreeSet<Format>> = BTreeMap::new();
        for stream in self.streams {
            let formats = logs.entry((&stream.file, stream.container)).or_default();
            let pairs = formats.iter().map(|other| [stream.format.min(*other), stream.format.max(*other)]);
            settled.extend(pairs.filter(|pair| *pair != [Format::IstioOutbound, Format::IstioInbound]));
            formats.insert(stream.format);
        }
        let formats: BTreeSet<Format> = self.streams.iter().map(|stream| stream.format).collect();
        for outer in &formats {
            for inner in formats.iter().filter(|inner| outer < *inner && !settled.contains(&[*outer, **inner])) {
                self.mark_traffic([*outer, *inner], marks);
            }
        }
    }

    fn format(&self, at: usize) -> Format {
        self.streams[self.entries[at].stream as usize].format
    }

    fn service(&self, at: usize) -> Option<&ServiceName> {
        self.services[usize::from(self.entries[at].backend)].as_ref()
    }

    fn arrival(&self, at: usize) -> f64 {
        self.entries[at].time - f64::from(self.entries[at].lead) / 1e6
    }

    fn route(&self, at: usize) -> u16 {
        self.routes[usize::from(self.entries[at].route)]
    }

    /// The sort key for choosing which duplicate line to keep; lower wins. It prefers a line that names the service,
    /// has a latency and was logged nearer to the client.
    fn rank(&self, at: usize) -> (bool, bool, bool, Format, u32) {
        let stream = self.entries[at].stream;
        let is_known = matches!(self.service(at), Some(ServiceName::Known(_)));
        (
            !is_known,
            self.streams[stream as usize].origins.is_empty(),
            self.service(at).is_none(),
            self.format(at),
            stream,
        )
    }

    /// Whether two log lines may refer to the same service, given that different kinds of proxy name a service
    /// differently.
    fn can_share_service(&self, a: usize, b: usize) -> bool {
        let is_envoy = |at| self.format(at).name() == Format::Envoy.name();
        match (self.service(a), self.service(b)) {
            (Some(ServiceName::Known(first)), Some(ServiceName::Known(second))) => first == second,
            (Some(first), Some(second)) if self.format(a) == self.format(b) || (is_envoy(a) && is_envoy(b)) => {
                first == second
            }
            _ => true,
        }
    }

    /// Whether two log lines with the same request ID describe the same request. The ID alone does not prove this,
    /// because a service mesh passes it on to downstream calls.
    fn is_same_request(&self, a: usize, b: usize) -> bool {
        let first = &self.entries[a];
        let second = &self.entries[b];
        let is_sidecar = matches!(self.format(a), Format::IstioInbound | Format::IstioOutbound);
        let is_same_observer = first.stream == second.stream || (is_sidecar && self.format(a) == self.format(b));
        let is_same_target = if self.route(a) == self.route(b) {
            self.can_share_service(a, b)
        } else {
            self.service(a).is_some() && self.service(a) == self.service(b)
        };
        let slack = TOLERANCE + f64::from(first.latency.max(second.latency)) / 1e6;
        !is_same_observer && is_same_target && (self.arrival(a) - self.arrival(b)).abs() <= slack
    }

    /// Marks duplicates that have the same request ID, and returns the pairs of log formats that share IDs.
    fn mark_ids(&self, marks: &mut Marks) -> BTreeSet<[Format; 2]> {
        let with_id = self.entries.iter().enumerate().filter(|(at, entry)| entry.has_id && marks[*at].is_none());
        let order = in_order(with_id.map(|(at, entry)| (entry.key, at)));
        let mut linked = BTreeSet::new();
        for group in order.chunk_by(|a, b| a.0 == b.0).filter(|group| group.len() > 1) {
            let mut group: Vec<usize> = group.iter().map(|(_, at)| *at).collect();
            group.order_by_key(|at| self.rank(*at));
            let mut kept: Vec<usize> = Vec::new();
            for at in group {
                match kept.iter().take(8 * NEIGHBOURS).find(|better| self.is_same_request(**better, at)) {
                    Some(better) => {
                        marks[at] = Some((Reason::SameId, self.entries[*better].stream));
                        let a = self.format(at);
                        let b = self.format(*better);
                        linked.insert([a.min(b), a.max(b)]);
                    }
                    None => kept.push(at),
                }
            }
        }
        linked
    }

    /// Returns a sort key and an index for each unmarked log entry in `format`, sorted by route, outcome and arrival
    /// time.
    fn traffic(&self, format: Format, marks: &Marks) -> Vec<(u64, usize)> {
        let own = (0..self.entries.len()).filter(|at| self.format(*at) == format && marks[*at].is_none());
        in_order(own.map(|at| {
            let kind = u64::from(self.route(at)) << 1 | u64::from(self.entries[at].is_failure());
            (kind << 47 | ((self.arrival(at) * 1e3) as u64).min((1 << 47) - 1), at)
        }))
    }

    /// Marks duplicates between two log formats by matching requests on route and time. If most of one log's requests
    /// in the common period have a match, one proxy is assumed to be behind the other.
    fn mark_traffic(&self, formats: [Format; 2], marks: &mut Marks) {
        let [outer, inner] = formats.map(|format| self.traffic(format, marks));
        // Widen the time tolerance when the logs are sampled: each sample keeps different requests, so matches are
        // further apart.
        let tolerance = (1e3 * TOLERANCE / (self.share * self.share)).min(6e5) as u64;
        let mut pairs = Vec::new();
        let mut is_taken = vec![false; inner.len()];
        let mut next = 0;
        for (key, at) in &outer {
            while next < inner.len() && (is_taken[next] || inner[next].0 + tolerance < *key) {
                next += 1;
            }
            let mut near =
                (next..inner.len()).take(32 * NEIGHBOURS).take_while(|other| inner[*other].0 <= key + tolerance);
            if let Some(other) = near.find(|other| !is_taken[*other] && self.can_share_service(*at, inner[*other].1)) {
                is_taken[other] = true;
                pairs.push([*at, inner[other].1]);
            }
        }
        let span = |side: &[(u64, usize)]| {
            let times = side.iter().map(|(_, at)| self.arrival(*at));
            times.fold((f64::MAX, f64::MIN), |(start, end), time| (start.min(time), end.max(time)))
        };
        let a = span(&outer);
        let b = span(&inner);
        let common = a.0.max(b.0)..=a.1.min(b.1);
        let count = |side: &[(u64, usize)]| side.iter().filter(|(_, at)| common.contains(&self.arrival(*at))).count();
        let fewer = count(&outer).min(count(&inner));
        if fewer >= 5 && pairs.len() * 10 >= fewer * 9 {
            for [a, b] in pairs {
                let (better, worse) = if self.rank(a) <= self.rank(b) { (a, b) } else { (b, a) };
                marks[worse] = Some((Reason::SameTraffic, self.entries[better].stream));
            }
        }
    }
}
