//! The health timeline: whether each part of the system was up, degraded or down in each step, with the evidence.
//!
//! - The system is degraded if at least 1% of client requests fail or are slow, and down at 50%.
//! - A service is judged in the same way by the calls to it. It is also down while no replica is ready. It is degraded
//!   while fewer than 75% are ready (the default availability threshold of a Kubernetes Deployment), or while its p95
//!   latency is over three times the baseline.
//! - A node pool is down while no node is ready, and degraded while any node is not ready.
//! - A component is down while its consensus group has no leader or no replica of its data is intact. It is degraded if
//!   it loses data, a replica is not intact, its hit ratio halves, or a lower-is-better reading rises tenfold.
//!
//! The baseline is the median over the run, or over its first tenth if that was worse. A state improves only after six
//! consecutive better steps. A part that is always slow is not detected, because it has no healthy baseline.

use language::layout::Layout;
use models::component::ComponentId;
use models::council::ConsensusGroupId;
use models::reading::Kind;
use sim_core::figure::Better;
use sim_core::order::Order;
use sim_core::results::Table;
use sim_core::{SimDuration, Time};

use super::{Replication, reading};
use crate::measure::StepFigures;
use crate::measure::cluster::LeaderMeter;
use crate::measure::reading::ReadingMeter;

/// The shares of requests that go badly from which on something is degraded, and down.
const BADLY: [f64; 2] = [0.01, 0.5];
/// The share of pods that are ready from which on a service is available.
const AVAILABLE: f64 = 0.75;
/// So many times as long as usual is slow.
const SLOW: f64 = 3.0;
/// From so few answers no percentile says anything.
const ANSWERS_MIN: u64 = 20;
/// A part is better once it has been so for this many steps.
const SETTLED: usize = 6;
/// So many times as much as usual is too much, if it is so much more as well.
const MUCH: (f64, f64) = (10.0, 10.0);

/// How something is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Up,
    Degraded,
    Down,
}

impl State {
    const fn label(self) -> &'static str {
        match self {
            State::Up => "up",
            State::Degraded => "degraded",
            State::Down => "down",
        }
    }
}

/// How something was in a step: how bad that is among others of its state, and what shows it.
type Finding = (State, f64, String);

/// All parts over time: each stretch in which one was the same, with what its worst step showed.
pub(super) fn table(layout: &Layout<'_>, replication: &Replication) -> Table {
    let (scenario, measure) = (layout.scenario, &replication.measure);
    let mut board = Board { steps: &measure.run.steps, rows: Vec::new() };
    let is_timed = scenario.workloads.keys().all(|name| scenario.limit(name).is_some());
    let usual = usual_of(&measure.run.steps.iter().filter_map(p95).collect::<Vec<_>>());
    board.add("run", "", |at| {
        // Where the file does not say how soon answers have to come, none is late.
        let StepFigures { late, .. } = measure.run.steps[at];
        let step = StepFigures { late: if is_timed { late } else { 0 }, ..measure.run.steps[at] };
        badly("requests", &step).into_iter().chain(slow(&step, usual)).collect()
    });
    for (index, name) in scenario.services.keys().enumerate() {
        let steps = &measure.services[index].calls.steps;
        let usual = usual_of(&steps.iter().filter_map(p95).collect::<Vec<_>>());
        let pods = super::cluster::pods_over_time(layout, index, &measure.cluster);
        board.add("service", name, |at| {
            let ready = counts_at(&pods, steps[at].end).and_then(|counts| missing("replicas", counts, AVAILABLE));
            badly("calls", &steps[at]).into_iter().chain(ready).chain(slow(&steps[at], usual)).collect()
        });
    }
    for (name, counts) in scenario.nodes.keys().zip(&measure.cluster.pools) {
        board.add("pool", name, |at| {
            let counts = counts_at(counts, measure.run.steps[at].end);
            counts.and_then(|counts| missing("nodes", counts, 1.0)).into_iter().collect()
        });
    }
    for (index, name) in scenario.components.keys().enumerate() {
        let told: Vec<(&ReadingMeter, Vec<f64>, f64)> = measure.components[index]
            .iter()
            .map(|meter| {
                let values = reading::over_time(meter, &measure.run.steps);
                let known: Vec<f64> = values.iter().copied().filter(|value| value.is_finite()).collect();
                let usual = if meter.reading.better == Better::Lower { usual_of(&known) } else { median(&known) };
                (meter, values, usual)
            })
            .collect();
        let leaders = measure.cluster.leaders.get(&ConsensusGroupId::Component(ComponentId(index as u16)));
        board.add("component", name, |at| {
            let step = &measure.run.steps[at];
            let told = told.iter().filter_map(|(meter, values, usual)| unusual(meter, *values.get(at)?, *usual));
            told.chain(leaders.and_then(|leaders| leaderless(leaders, step, replication.end))).collect()
        });
    }
    Table::new("health", "kind,subject,state,from_s,to_s,evidence", board.rows)
}

struct Board<'a> {
    steps: &'a [StepFigures],
    rows: Vec<Vec<String>>,
}

impl Board<'_> {
    /// Adds a part; `look` says what was found of it in a step.
    fn add(&mut self, kind: &str, subject: &str, look: impl Fn(usize) -> Vec<Finding>) {
        let found: Vec<Finding> = (0..self.steps.len()).map(|at| together(look(at))).collect();
        let mut stretches: Vec<(State, Time, Time, &Finding)> = Vec::new();
        let mut state = State::Up;
        for (at, (step, one)) in self.steps.iter().zip(&found).enumerate() {
            let soon = found[at..].iter().take(SETTLED).map(|(state, ..)| *state).max().unwrap_or(State::Up);
            state = one.0.max(soon.min(state));
            match stretches.last_mut().filter(|(last, ..)| *last == state) {
                Some((_, _, to, worst)) => {
                    *to = step.end;
                    if (one.0, one.1) > (worst.0, worst.1) {
                        *worst = one;
                    }
                }
                None => {
                    let from = Time::from_nanos(step.end.as_nanos() - step.length.as_nanos());
                    stretches.push((state, from, step.end, one));
                }
            }
        }
        let row = |(state, from, to, (.., evidence)): (State, Time, Time, &Finding)| {
            let [from, to] = [from, to].map(|time| time.as_secs_f64().to_string());
            vec![kind.to_owned(), subject.to_owned(), state.label().to_owned(), from, to, evidence.clone()]
        };
        self.rows.extend(stretches.into_iter().map(row));
    }
}

/// All that was found in a step, the worst first.
fn together(mut found: Vec<Finding>) -> Finding {
    found.order_by(|a, b| b.0.cmp(&a.0).then(b.1.total_cmp(&a.1)));
    let (state, weight) = found.first().map_or((State::Up, 0.0), |(state, weight, _)| (*state, *weight));
    (state, weight, found.into_iter().map(|(.., evidence)| evidence).collect::<Vec<_>>().join("; "))
}

/// Requests that failed, were answered too late or never.
fn badly(what: &str, step: &StepFigures) -> Option<Finding> {
    let (bad, all) = (step.failed + step.late + step.never, step.ok + step.failed + step.never);
    let share = bad as f64 / all as f64;
    let state = if share >= BADLY[1] { State::Down } else { State::Degraded };
    // One alone is chance.
    (bad > 1 && share >= BADLY[0])
        .then(|| (state, share, format!("{}% of {what} failed or were slow", short(100.0 * share))))
}

/// Answers that took much longer than usual.
fn slow(step: &StepFigures, usual: f64) -> Option<Finding> {
    let p95 = p95(step).filter(|p95| *p95 > SLOW * usual)?;
    let evidence = format!("p95 latency {} ms (baseline {} ms)", short(p95 / 1e6), short(usual / 1e6));
    // How many requests go badly, or pods are missing, says more.
    Some((State::Degraded, 0.0, evidence))
}

/// So many there shall be, and so many are ready: fewer than this share is too few.
fn missing(what: &str, (wanted, ready): (u32, u32), enough: f64) -> Option<Finding> {
    let share = f64::from(ready) / f64::from(wanted);
    let state = if ready == 0 { State::Down } else { State::Degraded };
    (wanted > 0 && share < enough).then(|| (state, 1.0 - share, format!("{ready} of {wanted} {what} ready")))
}

/// What a component tells of itself, if it is far from what it usually is.
fn unusual(meter: &ReadingMeter, value: f64, usual: f64) -> Option<Finding> {
    let (name, kind, better) = (meter.reading.name, meter.reading.kind, meter.reading.better);
    let unit = match kind {
        Kind::Count(unit) | Kind::Loss(unit) => format!(" {unit}/s"),
        Kind::Level(unit) => format!(" {unit}"),
        Kind::Share => "%".to_owned(),
        Kind::Span => " ms".to_owned(),
    };
    let is_odd = match (kind, better) {
        (Kind::Loss(_), _) => value > 0.0,
        (Kind::Level(_), Better::Higher) => value < usual,
        (Kind::Share, Better::Higher) => value < 0.5 * usual,
        (_, Better::Lower) => value > MUCH.0 * usual + MUCH.1,
        _ => false,
    };
    let is_gone = better == Better::Higher && matches!(kind, Kind::Level(_)) && value == 0.0;
    let state = if is_gone { State::Down } else { State::Degraded };
    let weight = if value > usual { 1.0 - usual / value } else { 1.0 - value / usual };
    let name = name.replace('_', " ");
    is_odd.then(|| (state, weight, format!("{name} {}{unit} (baseline {}{unit})", short(value), short(usual))))
}

/// Members of a component that had no leader in a part of a step.
fn leaderless(leaders: &LeaderMeter, step: &StepFigures, end: Time) -> Option<Finding> {
    let from = Time::from_nanos(step.end.as_nanos() - step.length.as_nanos());
    let ends = leaders.log.0.iter().skip(1).map(|(at, _)| *at).chain([end]);
    let without = leaders.log.0.iter().zip(ends).filter(|((_, leader), _)| leader.is_none());
    let in_step =
        without.map(|((since, _), until)| until.min(step.end).since((*since).max(from).min(until.min(step.end))));
    let missing = in_step.fold(SimDuration::ZERO, |sum, span| sum + span);
    let share = missing.as_secs_f64() / step.length.as_secs_f64();
    let state = if share >= BADLY[1] { State::Down } else { State::Degraded };
    (missing > SimDuration::ZERO).then(|| (state, share, format!("no leader for {} s", short(missing.as_secs_f64()))))
}

fn p95(step: &StepFigures) -> Option<f64> {
    step.quantiles.filter(|_| step.ok >= ANSWERS_MIN).map(|[_, p95, _]| p95 as f64)
}

/// The last count at this time or before.
fn counts_at(counts: &[(Time, u32, u32)], time: Time) -> Option<(u32, u32)> {
    let next = counts.partition_point(|(at, ..)| *at <= time);
    counts[..next].last().map(|&(_, wanted, ready)| (wanted, ready))
}

/// What is usual of something of which less is better: the median, or that of the first tenth if it began with more.
fn usual_of(values: &[f64]) -> f64 {
    median(values).max(median(&values[..values.len().div_ceil(10)]))
}

/// The value in the middle, the lower one of two; infinite if there is none.
fn median(values: &[f64]) -> f64 {
    let mut values = values.to_vec();
    values.order_by(f64::total_cmp);
    values.get(values.len().saturating_sub(1) / 2).copied().unwrap_or(f64::INFINITY)
}

/// A number as people say it.
fn short(value: f64) -> String {
    if value >= 100.0 || value == 0.0 { format!("{value:.0}") } else { format!("{value:.1}") }
}
