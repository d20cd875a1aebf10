//! Finds the settings that admit more calls for a while than they allow in the long run.

use gameday_loader::layout::each_call;
use gameday_loader::schema::Scenario;
use models::policy::limit::Limiter;
use models::policy::{Budget, CallPolicy};
use sim_core::{Rate, SimDuration};

/// The slowest drain of a bucket that an estimate waits for, as a fraction of its rate.
const EXCESS: f64 = 0.02;

/// The time after which every rate limit of `scenario` rejects an excess of calls.
pub(crate) fn exhaustion_time(scenario: &Scenario) -> SimDuration {
    let mut longest = SimDuration::ZERO;
    each_call(scenario, &mut |_, _, policies| {
        longest = policies.iter().map(of_policy).fold(longest, SimDuration::max);
    });
    longest
}

/// Whether a retry budget or a publisher's buffer can hide a fault until it runs out.
pub(crate) fn has_reserve(scenario: &Scenario) -> bool {
    let mut found = scenario.brokers().any(|(.., broker)| broker.has_publisher_buffer);
    each_call(scenario, &mut |_, _, policies| {
        for policy in policies {
            if let CallPolicy::Retry(retry) = policy {
                found |= matches!(retry.budget, Some(Budget::Tokens { .. } | Budget::Throttle { .. }));
            }
        }
    });
    found
}

fn of_policy(policy: &CallPolicy) -> SimDuration {
    let CallPolicy::RateLimit(limit) = policy else { return SimDuration::ZERO };
    let of_bucket =
        |size: u32, rate: Rate| SimDuration::from_secs_f64(f64::from(size) / (EXCESS * rate.as_per_second()));

    match &limit.by {
        Limiter::TokenBucket(bucket) => {
            of_bucket(bucket.size.unwrap_or(bucket.rate.as_per_second() as u32), bucket.rate)
        }
        Limiter::LeakyBucket(bucket) => of_bucket(bucket.burst, bucket.rate),
        Limiter::FixedWindow(limit) => limit.window * 2,
        Limiter::SlidingWindow(limit) => limit.window * 2,
        Limiter::Cycles(limit) => limit.period * 2,
    }
}
