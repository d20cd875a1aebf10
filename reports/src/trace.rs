//! Writes sampled requests in the Chrome trace format, which Perfetto and chrome://tracing open.
//!
//! Each request is a process and each call is a slice. Slices on one track must nest, so a call is placed on its
//! caller's track unless another call of the same caller is in progress. Trace and span IDs follow W3C Trace Context.
//! They are derived from the request and call numbers, so they are the same in every run with the same seed.
//!
//! Source: "Trace Event Format" (Chromium), complete events ("ph": "X") and metadata. Times are in microseconds.

use std::io::{self, Write};

use serde::{Serialize, Serializer};
use serde_json::ser::Formatter;
use serde_json::{Value, json};
use sim_core::order::Order;
use sim_core::results::{Trace, TracedCall};
use sim_core::rng::hash_words;

/// Serialises `traces` as one JSON object in the Chrome trace format. The trace and span IDs depend on the run's
/// `seed`.
pub fn chrome(traces: &[Trace], seed: u64) -> String {
    let file = File { display_time_unit: "ms", trace_events: Events { traces, seed } };
    let mut bytes = Vec::new();
    let mut serializer = serde_json::Serializer::with_formatter(&mut bytes, EventPerLine { depth: 0 });
    file.serialize(&mut serializer).expect("JSON values can be written to memory");
    bytes.push(b'\n');
    String::from_utf8(bytes).expect("JSON is UTF-8")
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct File<'a> {
    display_time_unit: &'a str,
    trace_events: Events<'a>,
}

/// A list of trace events that is generated during serialisation, one trace at a time.
struct Events<'a> {
    traces: &'a [Trace],
    seed: u64,
}

impl Serialize for Events<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.traces.iter().enumerate().flat_map(|(at, trace)| events(trace, at + 1, self.seed)))
    }
}

/// Compact JSON with each element of the outermost list on its own line.
struct EventPerLine {
    /// The current nesting depth of JSON arrays.
    depth: usize,
}

impl Formatter for EventPerLine {
    fn begin_array<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.depth += 1;
        writer.write_all(b"[")
    }

    fn begin_array_value<W: ?Sized + Write>(&mut self, writer: &mut W, first: bool) -> io::Result<()> {
        writer.write_all(if first { b"" } else { b"," })?;
        writer.write_all(if self.depth == 1 { b"\n" } else { b"" })
    }

    fn end_array<W: ?Sized + Write>(&mut self, writer: &mut W) -> io::Result<()> {
        self.depth -= 1;
        writer.write_all(if self.depth == 0 { b"\n]" } else { b"]" })
    }
}

/// The trace id of W3C Trace Context: 32 hexadecimal digits, never all zero.
pub(crate) fn trace_id(trace: &Trace, seed: u64) -> String {
    let [high, low] = [1, 2].map(|half| hash_words(&[seed, trace.number, half]));
    format!("{high:016x}{:016x}", low.max(1))
}

/// The span id of W3C Trace Context: 16 hexadecimal digits, never all zero.
fn span_id(call: &TracedCall, seed: u64) -> String {
    format!("{:016x}", hash_words(&[seed, call.number]).max(1))
}

fn events(trace: &Trace, process: usize, seed: u64) -> Vec<Value> {
    let id = trace_id(trace, seed);
    let name = format!("{} {}", trace.workload, &id[..8]);
    let mut events = vec![json!({ "ph": "M", "name": "process_name", "pid": process, "args": { "name": name } })];
    for (call, track) in trace.calls.iter().zip(tracks(&trace.calls)) {
        let span = span_id(call, seed);
        let attempts = call.attempts.iter().map(|attempt| {
            json!({
                "sent_us": micros(attempt.sent_ns),
                "started_us": attempt.started_ns.map(micros),
                "waited_us": micros(attempt.waited_ns),
                "replica": attempt.replica,
            })
        });
        events.push(json!({
            "ph": "X",
            "name": call.target,
            "cat": call.outcome,
            "ts": micros(call.from_ns),
            "dur": micros(call.to_ns - call.from_ns),
            "pid": process,
            "tid": track,
            "args": {
                "outcome": call.outcome,
                "trace_id": id,
                "span_id": span,
                "parent_span_id": call.parent.map(|parent| span_id(&trace.calls[parent], seed)),
                "traceparent": format!("00-{id}-{span}-01"),
                "attempts": attempts.collect::<Vec<_>>(),
            },
        }));
    }
    events
}

fn micros(nanos: u64) -> f64 {
    nanos as f64 / 1e3
}

/// Assigns each call to a track (a row in the trace viewer), so that overlapping calls on a track are always nested.
fn tracks(calls: &[TracedCall]) -> Vec<usize> {
    // The open calls of each track, innermost last.
    let mut stacks: Vec<Vec<usize>> = Vec::new();
    let mut tracks = vec![0; calls.len()];
    let mut order: Vec<usize> = (0..calls.len()).collect();
    // The sort is stable, so a caller comes before a call that starts at the same instant.
    order.order_by_key(|&call| calls[call].from_ns);
    for call in order {
        for stack in &mut stacks {
            while stack
                .last()
                .is_some_and(|&top| calls[top].to_ns <= calls[call].from_ns && Some(top) != calls[call].parent)
            {
                stack.pop();
            }
        }
        let fits = |stack: &Vec<usize>| match stack.last() {
            None => true,
            Some(&top) => Some(top) == calls[call].parent && calls[top].to_ns >= calls[call].to_ns,
        };
        // Place the call on its caller's track if it fits there, or else on a free track.
        let above = stacks.iter().position(|stack| !stack.is_empty() && fits(stack));
        let track = above.or_else(|| stacks.iter().position(fits)).unwrap_or_else(|| {
            stacks.push(Vec::new());
            stacks.len() - 1
        });
        stacks[track].push(call);
        tracks[call] = track;
    }
    tracks
}

#[cfg(test)]
mod tests {
    use sim_core::results::Attempt;

    use super::*;

    fn call(number: u64, parent: Option<usize>, target: &str, from: u64, to: u64) -> TracedCall {
        let attempt =
            Attempt { sent_ns: from * 1_000, started_ns: Some(from * 1_000 + 500), waited_ns: 250, replica: Some(3) };
        TracedCall {
            number,
            parent,
            target: target.to_owned(),
            from_ns: from * 1_000,
            to_ns: to * 1_000,
            outcome: "ok".to_owned(),
            attempts: vec![attempt],
        }
    }

    /// Builds the trace of a page request that makes three parallel calls. One of those makes two sequential calls.
    fn fan_out() -> Trace {
        let calls = vec![
            call(1, None, "page/show", 0, 100),
            call(2, Some(0), "a/get", 10, 90),
            call(3, Some(1), "d/get", 20, 40),
            call(4, Some(1), "d/get", 40, 60),
            call(5, Some(0), "b/get", 10, 50),
            call(6, Some(0), "c/get", 10, 30),
            call(7, Some(0), "e/get", 92, 100),
        ];
        Trace { number: 7, workload: "crowd".to_owned(), calls }
    }

    #[test]
    fn overlapping_calls_on_one_trace_viewer_track_are_nested() {
        let trace = fan_out();
        let tracks = tracks(&trace.calls);
        assert_eq!(tracks, [0, 0, 0, 0, 1, 2, 0]);
        for (a, track_a) in trace.calls.iter().zip(&tracks) {
            for (b, track_b) in trace.calls.iter().zip(&tracks) {
                let apart = a.to_ns <= b.from_ns || b.to_ns <= a.from_ns;
                let within =
                    (a.from_ns <= b.from_ns && b.to_ns <= a.to_ns) || (b.from_ns <= a.from_ns && a.to_ns <= b.to_ns);
                assert!(track_a != track_b || apart || within);
            }
        }
    }

    #[test]
    fn events_carry_w3c_trace_and_span_ids() {
        let text = chrome(&[fan_out()], 42);
        let object: Value = serde_json::from_str(&text).expect("JSON");
        let events = object["traceEvents"].as_array().expect("a list");
        assert_eq!(events.len(), 8);
        let [root, child] = [1, 2].map(|at| &events[at]["args"]);
        let hexadecimal = |value: &Value, digits: usize| {
            value.as_str().is_some_and(|id| id.len() == digits && id.bytes().all(|digit| digit.is_ascii_hexdigit()))
        };
        assert!(hexadecimal(&root["trace_id"], 32) && hexadecimal(&root["span_id"], 16));
        assert_eq!((&child["trace_id"], &child["parent_span_id"]), (&root["trace_id"], &root["span_id"]));
        assert_eq!(root["parent_span_id"], Value::Null);
        insta::assert_snapshot!(text.lines().nth(3).unwrap_or_default(), @r#"{"ph":"X","name":"a/get","cat":"ok","ts":10.0,"dur":80.0,"pid":1,"tid":0,"args":{"outcome":"ok","trace_id":"383d308626efa9f03da80056e267a8e6","span_id":"725395388690ae46","parent_span_id":"f34fe9248c9342e5","traceparent":"00-383d308626efa9f03da80056e267a8e6-725395388690ae46-01","attempts":[{"sent_us":10.0,"started_us":10.5,"waited_us":0.25,"replica":3}]}},"#);
        assert_ne!(text, chrome(&[fan_out()], 43), "another run, other ids");
        assert_eq!(chrome(&[], 1).replace('\n', ""), "{\"displayTimeUnit\":\"ms\",\"traceEvents\":[]}");
    }
}
