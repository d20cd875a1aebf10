//! Tests policies against naive reference implementations that store every call and recount each time.

use proptest::prelude::{Strategy, any, prop_assert_eq, proptest};
use proptest::{collection, option};
use sim_core::{Rate, Ratio, RequestRng, SimDuration, Time};

use super::limit::{FixedWindow, LimitSettings, SlidingWindow, TokenBucket};
use super::{Admit, Budget, Bulkhead, CallContext, CallState, Effect, Jitter, Settings, Settle};
use crate::ids::CallId;
use crate::outcome::Outcome;
use crate::policy::Retry;

/// The state of a test call through a single policy layer.
pub(super) struct TestCall {
    id: CallId,
    priority: u8,
    deadline: Time,
    rng: RequestRng,
    memo: CallState,
    effects: Vec<Effect>,
}

impl TestCall {
    pub(super) fn new(number: u64) -> TestCall {
        let id = CallId::from_word(number);
        let deadline = Time::MAX;
        let rng = RequestRng::new(number);
        let memo = CallState::default();
        TestCall { id, priority: 0, deadline, rng, memo, effects: Vec::new() }
    }

    pub(super) fn context(&mut self) -> CallContext<'_> {
        let TestCall { id, priority, deadline, rng, memo, effects } = self;
        CallContext { id: *id, caller: 0, priority: *priority, client: 0, key: 0, deadline, draws: rng, memo, effects }
    }
}

/// Generates non-decreasing call times in milliseconds.
fn instants() -> impl Strategy<Value = Vec<u64>> {
    collection::vec(0u64..60, 0..400).prop_map(|steps| {
        let mut now = 0;
        steps
            .into_iter()
            .map(|step| {
                now += step;
                now
            })
            .collect()
    })
}

fn at(millis: u64) -> Time {
    Time::ZERO + SimDuration::from_millis(millis)
}

proptest! {
    #[test]
    fn fixed_and_sliding_window_rate_limiters_match_a_naive_implementation(times in instants(), limit in 1u32..9, window in 1u64..300) {
        let (span, mut passed) = (SimDuration::from_millis(window), [Vec::new(), Vec::new()]);
        let mut fixed = FixedWindow { limit, window: span }.build();
        let mut sliding = SlidingWindow { limit, window: span, estimated: false }.build();
        for now in times {
            let within = [
                passed[0].iter().filter(|then: &&u64| **then / window == now / window).count(),
                passed[1].iter().filter(|then: &&u64| now - **then < window).count(),
            ];
            for ((limiter, passed), within) in [&mut fixed, &mut sliding].into_iter().zip(&mut passed).zip(within) {
                let allowed = within < limit as usize;
                prop_assert_eq!(limiter.ask(at(now)).is_some(), allowed);
                passed.extend(allowed.then_some(now));
            }
        }
    }

    #[test]
    fn the_token_bucket_matches_a_refilling_counter(times in instants(), size in 1u32..9, between in 1u64..100) {
        let rate = Rate::per_second(1_000.0 / between as f64);
        let mut bucket = TokenBucket { rate, size: Some(size) }.build();
        // The reference bucket counts its tokens as milliseconds of refill time, to avoid rounding. When it holds
        // exactly one token, the test accepts either decision.
        let (mut level, mut last) = (u64::from(size) * between, 0);
        for now in times {
            level = (level + now - last).min(u64::from(size) * between);
            last = now;
            let passes = bucket.ask(at(now)).is_some();
            if level != between {
                prop_assert_eq!(passes, level > between);
            }
            level = level.saturating_sub(if passes { between } else { 0 });
        }
    }

    #[test]
    fn the_bulkhead_matches_a_naive_priority_queue(
        steps in collection::vec((any::<bool>(), 0u8..4, 0usize..100), 0..300), at_once in 1u32..4, queue in 0u32..5,
    ) {
        let mut bulkhead = Bulkhead { at_once, queue, ..Bulkhead::default() }.build();
        // The reference model: the admitted calls, and the queued calls in order of arrival.
        let (mut inside, mut queued, mut number) = (Vec::<TestCall>::new(), Vec::<TestCall>::new(), 0);
        for (arrives, priority, which) in steps {
            let (mut expected, mut freed) = (Vec::new(), Vec::new());
            if arrives {
                number += 1;
                let mut call = TestCall { priority, ..TestCall::new(number) };
                let admitted = bulkhead.admit(Time::ZERO, &mut call.context());
                freed.append(&mut call.effects);
                let least = queued.iter().rev().map(|waiting| waiting.priority).min();
                if inside.len() < at_once as usize {
                    prop_assert_eq!(admitted, Admit::Pass);
                    inside.push(call);
                } else if queued.len() < queue as usize {
                    prop_assert_eq!(admitted, Admit::Hold(None));
                    queued.push(call);
                } else if least.is_some_and(|least| least < priority) {
                    prop_assert_eq!(admitted, Admit::Hold(None));
                    let last = queued.iter().rposition(|waiting| Some(waiting.priority) == least).expect("a queued call has this priority");
                    let mut gone = queued.remove(last);
                    expected.push(Effect::Frees(gone.id, Some(Outcome::Throttled)));
                    queued.push(call);
                    bulkhead.settle(Time::ZERO, &mut gone.context(), Outcome::Throttled);
                } else {
                    prop_assert_eq!(admitted, Admit::Reject(Outcome::Throttled));
                }
            } else if !inside.is_empty() {
                let mut done = inside.swap_remove(which % inside.len());
                bulkhead.settle(Time::ZERO, &mut done.context(), Outcome::Ok);
                freed.append(&mut done.effects);
                if let Some(most) = queued.iter().map(|waiting| waiting.priority).max() {
                    let next = queued.iter().position(|waiting| waiting.priority == most).expect("a queued call has this priority");
                    expected.push(Effect::Frees(queued[next].id, None));
                    inside.push(queued.remove(next));
                }
            }
            prop_assert_eq!(freed, expected);
        }
    }

    #[test]
    fn the_token_retry_budget_matches_a_naive_counter(
        calls in collection::vec(option::of(any::<bool>()), 0..400), tenths in 1u32..10, size in 2u32..9,
    ) {
        let budget = Budget::Tokens { per_call: Ratio::new(f64::from(tenths) / 10.0), size };
        let jitter = Jitter::None;
        let mut retry = Retry { attempts: 2, budget: Some(budget), jitter, ..Retry::default() }.build();
        let mut tenths_left = 10 * size;
        for (number, ends) in calls.into_iter().enumerate() {
            let mut call = TestCall::new(number as u64);
            prop_assert_eq!(retry.admit(Time::ZERO, &mut call.context()), Admit::Pass);
            tenths_left = (tenths_left + tenths).min(10 * size);
            let outcome = match ends {
                None => Outcome::Cancelled,
                Some(true) => Outcome::Ok,
                Some(false) => Outcome::Error,
            };
            let again = outcome == Outcome::Error && tenths_left > 10;
            let settled = retry.settle(Time::ZERO, &mut call.context(), outcome);
            prop_assert_eq!(matches!(settled, Settle::Retry { .. }), again);
            tenths_left -= if again { 10 } else { 0 };
        }
    }
}
