//! Replays recorded arrival times with nanosecond precision, optionally faster or from an offset.
//!
//! A recording can also supply each request's service time. The replay then reproduces the recorded traffic exactly,
//! and only the system differs. A faster replay shortens the gaps between requests but not their service times.

use std::sync::Arc;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::units::Ratio;
use sim_core::{Rng, SettingsError, SimDuration, Time};

use super::rate_curve::Clock;
use super::recordings::{TimeTrace, Works};
use super::{Arrive, BuildContext, Settings, clock};
use crate::support::validation::refuse;

/// Replay of recorded arrival times.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Times {
    /// Path of the CSV file, which must have a header.
    pub file: String,
    /// Name of the column with the arrival times. It must end in the unit (`_s`, `_ms`, `_us` or `_ns`). Default:
    /// `t_s`.
    #[serde(default = "column_default")]
    pub column: String,
    /// Name of the column with each request's service time, for `RecordedWork` steps. It must end in the unit. Default:
    /// none.
    #[serde(default)]
    pub work: Option<String>,
    /// Names of the columns with each request's prompt and output token counts, for language models, such as
    /// `("context_tokens", "generated_tokens")`. Default: none.
    #[serde(default)]
    pub tokens: Option<(String, String)>,
    /// Offset in the recording at which the run starts. Earlier arrivals are skipped. Default: 0s.
    #[serde(default)]
    pub from: SimDuration,
    /// Replay speed; 200% halves every gap between arrivals. Default: 100%.
    #[serde(default = "speed_default")]
    pub speed: Ratio,
    /// Whether the recording loops, with its gaps scaled to the workload's `rate`. For example, a recorded hour can
    /// follow a daily profile. Default: false.
    #[serde(default)]
    pub repeat: bool,
}

fn column_default() -> String {
    "t_s".to_owned()
}

fn speed_default() -> Ratio {
    Ratio::ONE
}

impl Times {
    /// The index of the first arrival at or after the `from` offset.
    fn first(&self, trace: &TimeTrace) -> usize {
        let from = Time::ZERO + self.from;
        trace.times.partition_point(|&time| time < from)
    }
}

const UNREAD: &str = "a recording of arrivals has not been read";

#[derive(Clone)]
struct Replay {
    trace: Arc<TimeTrace>,
    next: usize,
    from: Time,
    speed: f64,
}

impl Arrive for Replay {
    fn next(&mut self, _rng: &mut Rng) -> Option<Time> {
        let recorded = *self.trace.times.get(self.next)?;
        self.next += 1;
        Some(replayed(recorded, self.from, self.speed))
    }
}

/// Replays the recording in a loop, with its gaps scaled to the workload's rate profile.
#[derive(Clone)]
struct LoopedReplay {
    trace: Arc<TimeTrace>,
    first: usize,
    next: usize,
    clock: Clock,
}

impl Arrive for LoopedReplay {
    fn next(&mut self, _rng: &mut Rng) -> Option<Time> {
        let times = &self.trace.times[self.first..];
        let [begin, end] = [times[0], *times.last()?];
        let mean = end.since(begin).as_secs_f64() / (times.len() - 1) as f64;
        // No gap was recorded between the last arrival and the first. When the recording restarts, use the mean of the
        // recorded gaps instead.
        let gap = if self.next == 0 { mean } else { times[self.next].since(times[self.next - 1]).as_secs_f64() };
        self.next = (self.next + 1) % times.len();
        self.clock.advance(gap / mean)
    }
}

/// Converts a recorded arrival time to simulated time.
fn replayed(recorded: Time, from: Time, speed: f64) -> Time {
    let offset = recorded.since(from);
    // Skip scaling at normal speed, because floating-point arithmetic would round times beyond 2^53 ns (about 104
    // days).
    Time::ZERO + if speed == 1.0 { offset } else { offset.scale(1.0 / speed) }
}

impl Settings for Times {
    fn validate(&self, context: &BuildContext) -> Result<(), SettingsError> {
        let traces = &context.traces;
        refuse!(self.speed == Ratio::ZERO, "speed", "must be above 0%");
        let trace = traces.times(&self.file, &self.column);
        let unread = || SettingsError::at("file", format_args!("{:?} has not been read", self.file));
        let trace = trace.ok_or_else(unread)?;
        if let Some(work) = &self.work {
            traces.works(&self.file, work).ok_or_else(unread)?;
        }
        if let Some(tokens) = &self.tokens {
            traces.tokens(&self.file, tokens).ok_or_else(unread)?;
        }
        if self.repeat {
            refuse!(
                self.speed != Ratio::ONE,
                "speed",
                "cannot be combined with `repeat`; set the workload's `rate` instead"
            );
            let times = &trace.times[self.first(trace).min(trace.times.len())..];
            refuse!(times.first() == times.last(), "repeat", "requires at least two different arrival times");
            return Ok(());
        }
        let last = trace.times.last().map_or(SimDuration::ZERO, |last| last.since(Time::ZERO));
        refuse!(self.from > last, "from", "{} is after the last arrival of {:?}, at {last}", self.from, self.file);
        let first = trace.times[self.first(trace)].since(Time::ZERO);
        if context.end.is_some_and(|end| {
            replayed(trace.times[self.first(trace)], Time::ZERO + self.from, self.speed.fraction()) > end
        }) {
            let whole = SimDuration::from_secs(first.as_nanos() / 1_000_000_000);
            return Err(SettingsError::at(
                "from",
                format_args!(
                    "the first arrival of {:?} is at {whole}, after the run's end; write `from: \"{whole}\"`",
                    self.file
                ),
            ));
        }
        Ok(())
    }

    fn have_own_times(&self) -> bool {
        !self.repeat
    }

    fn bring_work(&self) -> bool {
        self.work.is_some()
    }

    fn bring_tokens(&self) -> bool {
        self.tokens.is_some()
    }

    /// Returns the recorded service times and token counts, starting at the first replayed request. Empty if the
    /// scenario names no such columns.
    ///
    /// Panics if the file has not been read; see [`Arrivals::validate`](super::Arrivals::validate).
    fn works(&self, BuildContext { traces, .. }: &BuildContext) -> Works {
        let mut works = Works::default();
        if let Some(work) = &self.work {
            works = traces.works(&self.file, work).expect(UNREAD).clone();
        }
        if let Some(tokens) = &self.tokens {
            works = works.with_tokens(traces.tokens(&self.file, tokens).expect(UNREAD));
        }
        if !self.bring_work() && !self.bring_tokens() {
            return works;
        }
        works.skip(self.first(traces.times(&self.file, &self.column).expect(UNREAD))).repeated(self.repeat)
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Arrive> {
        let trace = context.traces.times(&self.file, &self.column);
        let trace = Arc::clone(trace.expect(UNREAD));
        let next = self.first(&trace);
        if self.repeat {
            return Box::new(LoopedReplay { trace, first: next, next: 0, clock: clock(context) });
        }
        Box::new(Replay { trace, next, from: Time::ZERO + self.from, speed: self.speed.fraction() })
    }
}
