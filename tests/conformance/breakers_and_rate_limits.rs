//! Compares circuit breakers and rate limiters with recordings of resilience4j and nginx, and with formulas.

use models::policy::concurrency::{Aimd, Estimate, EstimateSettings, Gradient2, Sample, Vegas};
use models::policy::limit::{Cycles, LeakyBucket, Limit, LimitSettings, Permits};
use models::policy::{Breaker, CircuitBreaker, State, Window};
use serde::Deserialize;
use serde_json::Value;
use sim_core::{Rate, Ratio, RequestRng, SimDuration, Time};

use crate::case_result::Case;
use crate::case_settings_parser::Settings;
use crate::csv_table::Row;
use crate::experiment_plan::Part;
use crate::json_cases::numbered;
use crate::metric_comparison::{Check, Expected};
use crate::steady_state_experiment::{Experiment, Metric};

fn at(millis: f64) -> Time {
    Time::from_nanos((millis * 1e6).round() as u64)
}

#[derive(Deserialize)]
struct BreakerCase {
    window_type: String,
    window: u32,
    minimum_calls: u32,
    failure_rate_threshold: f64,
    slow_rate_threshold: f64,
    slow_ms: u64,
    permitted_half_open: u32,
    open_wait_ms: u64,
    epoch_ms_at_0: f64,
    events: Vec<Vec<Value>>,
}

/// Replays call arrivals and completions, and compares the breaker's state after each.
pub(crate) fn breakers(file: &str) -> Vec<Case> {
    numbered(file, "timeline", |case: &BreakerCase| {
        let window = match case.window_type.as_str() {
            "count" => Window::Calls(case.window),
            "time_s" => Window::Seconds(case.window),
            other => return Err(format!("unknown window {other:?}")),
        };
        let settings = CircuitBreaker {
            window,
            minimum_calls: case.minimum_calls,
            failures: Ratio::new(case.failure_rate_threshold / 100.0),
            slow_calls: Ratio::new(case.slow_rate_threshold / 100.0),
            slow: SimDuration::from_millis(case.slow_ms),
            wait: SimDuration::from_millis(case.open_wait_ms),
            trials: case.permitted_half_open,
            ..CircuitBreaker::default()
        };
        let mut breaker = Breaker::new(settings, Time::ZERO);
        for event in &case.events {
            breaker_event(&mut breaker, case.epoch_ms_at_0, event).map_err(|error| format!("{event:?}: {error}"))?;
        }
        Ok(())
    })
}

fn breaker_event(breaker: &mut Breaker, epoch: f64, event: &[Value]) -> Result<(), String> {
    let number = |index: usize| event.get(index).and_then(Value::as_f64).ok_or("a number is missing");
    let now = at(epoch + number(0)?);
    let (shown, at) = match event[1].as_str() {
        Some("a") => (vec![f64::from(breaker.permits(now))], 3),
        Some(end) => {
            breaker.ended(now, end == "err", SimDuration::from_millis(number(3)? as u64));
            let [failed, slow] = breaker.rates().map_or([-1.0; 2], |rates| rates.map(f64::from));
            (vec![failed, slow, f64::from(breaker.calls())], 5)
        }
        None => return Err("what has happened?".to_owned()),
    };
    let state = match breaker.state() {
        State::Closed => "CLOSED",
        State::Open { .. } => "OPEN",
        State::HalfOpen { .. } => "HALF_OPEN",
    };
    if event[4].as_str() != Some(state) {
        return Err(format!("it is {state}"));
    }
    for (index, shown) in shown.into_iter().enumerate() {
        // Allow a small difference, because the recorded values are 32-bit floats.
        if (number(at + index)? - shown).abs() > 1e-5 {
            return Err(format!("it says {shown} at {}", at + index));
        }
    }
    Ok(())
}

#[derive(Deserialize)]
struct CyclesCase {
    limit_for_period: u32,
    refresh_ms: u64,
    timeout_ms: u64,
    events: Vec<(f64, u32, f64)>,
}

/// Replays permit requests against a rate limiter that refills its permits once per period, and compares the waiting
/// time of each request.
pub(crate) fn cycles(file: &str) -> Vec<Case> {
    numbered(file, "timeline", |case: &CyclesCase| {
        let mut permits = Permits::new(Cycles {
            limit: case.limit_for_period,
            period: SimDuration::from_millis(case.refresh_ms),
            timeout: SimDuration::from_millis(case.timeout_ms),
        });
        for (now, wanted, expected) in &case.events {
            let wait = permits.reserve(at(*now), *wanted).map_or(-1.0, |wait| wait.as_secs_f64() * 1e3);
            if (wait - expected).abs() > 1e-6 {
                return Err(format!("at {now} ms: {wait} ms, not {expected} ms"));
            }
        }
        Ok(())
    })
}

#[derive(Deserialize)]
struct ConcurrencyCase {
    limit: String,
    samples: Vec<[u32; 4]>,
}

/// Builds an adaptive concurrency limiter from a description such as `aimd initial 50,backoff 0.5`.
fn estimate(text: &str) -> Result<Box<dyn Estimate>, String> {
    let (algorithm, rest) = text.split_once(' ').unwrap_or((text, ""));
    let mut text = Settings::new(rest.trim_start_matches("defaults").trim_matches(['(', ')', ' ']));
    let estimate = match algorithm {
        "aimd" => {
            let default = Aimd::default();
            let settings = Aimd {
                first: text.number("initial")?.unwrap_or(default.first),
                min: text.number("min")?.unwrap_or(default.min),
                max: text.number("max")?.unwrap_or(default.max),
                backoff: text.number("backoff")?.map_or(default.backoff, Ratio::new),
                slow: text.duration("timeout")?.unwrap_or(default.slow),
            };
            settings.build()
        }
        "gradient2" => {
            let default = Gradient2::default();
            let settings = Gradient2 {
                first: text.number("initial")?.unwrap_or(default.first),
                min: text.number("min")?.unwrap_or(default.min),
                max: text.number("max")?.unwrap_or(default.max),
                smoothing: text.number("smoothing")?.map_or(default.smoothing, Ratio::new),
                queue: text.number("queue")?.unwrap_or(default.queue),
                tolerance: text.number("tolerance")?.unwrap_or(default.tolerance),
                long_run: text.number("longWindow")?.unwrap_or(default.long_run),
            };
            settings.build()
        }
        "vegas" => {
            if text.text("probing") != Some("off") {
                return Err("probing is random, so only `probing off` can be replayed".to_owned());
            }
            let default = Vegas::default();
            let settings = Vegas {
                first: text.number("initial")?.unwrap_or(default.first),
                max: text.number("max")?.unwrap_or(default.max),
                smoothing: text.number("smoothing")?.map_or(default.smoothing, Ratio::new),
                forget: 0,
            };
            settings.build()
        }
        _ => return Err(format!("unknown limit {algorithm:?}")),
    };
    text.finish().map(|()| estimate)
}

/// Replays calls with their latency, concurrency and outcome, and compares the limit after each.
pub(crate) fn concurrency(file: &str) -> Vec<Case> {
    numbered(file, "timeline", |case: &ConcurrencyCase| {
        let mut estimate = estimate(&case.limit)?;
        let mut rng = RequestRng::new(1);
        for (index, &[micros, in_flight, dropped, expected]) in case.samples.iter().enumerate() {
            let sample = Sample { latency: SimDuration::from_micros(micros.into()), in_flight, dropped: dropped == 1 };
            estimate.ended(Time::ZERO, sample, &mut rng);
            let limit = estimate.limit(Time::ZERO, &mut rng);
            if limit != expected {
                return Err(format!("after sample {index} the limit is {limit}, not {expected}"));
            }
        }
        Ok(())
    })
}

#[derive(Deserialize)]
struct LeakyCase {
    limit_req: String,
    events: Vec<(f64, String, f64)>,
    /// How often the script that recorded this case predicted a different result from nginx's. The test ignores this
    /// field.
    #[serde(default, rename = "rule_mismatches")]
    _rule_mismatches: u32,
}

/// The tolerance for a recorded delay, in milliseconds.
const DELAY_TOLERANCE_MS: f64 = 2.5;

/// Parses the arguments of nginx's `limit_req`, such as `rate=10r/s burst=5 nodelay`.
fn limit_req(text: &str) -> Result<LeakyBucket, String> {
    let mut settings = LeakyBucket { rate: Rate::per_second(1.0), burst: 0, at_once: false, delay: None };
    for word in text.split_whitespace() {
        let number = |text: &str| text.parse::<u32>().map_err(|error| format!("{word}: {error}"));
        match word.split_once('=') {
            None if word == "nodelay" => settings.at_once = true,
            Some(("burst", burst)) => settings.burst = number(burst)?,
            Some(("delay", delay)) => settings.delay = Some(number(delay)?),
            Some(("rate", rate)) => {
                settings.rate = match rate.split_once("r/") {
                    Some((count, "s")) => Rate::per_second(number(count)?.into()),
                    Some((count, "m")) => Rate::per_second(f64::from(number(count)?) / 60.0),
                    _ => return Err(format!("invalid rate {rate}")),
                };
            }
            _ => return Err(format!("unknown setting {word}")),
        }
    }
    Ok(settings)
}

/// Compares which requests nginx's rate limiter accepted or rejected, and how long it delayed them. The nginx log has
/// millisecond resolution, so an arrival may be shifted by 1 ms to make it match. After each request, the replay
/// continues from the outcome that nginx recorded.
pub(crate) fn leaky(file: &str) -> Vec<Case> {
    numbered(file, "timeline", |case: &LeakyCase| {
        let mut bucket = limit_req(&case.limit_req)?.build();
        for (now, verdict, held) in &case.events {
            let expected = (verdict == "pass").then_some(*held);
            let agrees = |mut bucket: Box<dyn Limit>, off: f64| {
                let wait = bucket.ask(at((now + off).max(0.0))).map(|wait| wait.as_secs_f64() * 1e3);
                let is_same = match (wait, expected) {
                    (Some(wait), Some(held)) => (wait - held).abs() <= DELAY_TOLERANCE_MS,
                    (wait, expected) => wait.is_some() == expected.is_some(),
                };
                is_same.then_some(bucket)
            };
            let next = [0.0, -1.0, 1.0].into_iter().find_map(|off| agrees(bucket.clone(), off));
            bucket = next.ok_or_else(|| format!("at {now} ms the recording says {verdict}, held for {held} ms"))?;
        }
        Ok(())
    })
}

/// Builds an experiment with Poisson arrivals, in which a request succeeds immediately if the rate limiter `by` admits
/// it.
fn limited(by: &str, rate: f64, length: f64) -> Experiment {
    Experiment {
        services: "\"server\": (workers: None, endpoints: { \"ask\": [] })".to_owned(),
        to: "server/ask".to_owned(),
        policies: format!("RateLimit(by: {by})"),
        rate,
        fan_out: 1,
        fill: None,
        settle: 0.1 * length,
        length,
        replications: 16,
        controls: Vec::new(),
        twin: None,
    }
}

fn refused(row: &Row) -> Result<Vec<Check>, String> {
    row.skip(&["admitted_per_token_interval", "admitted_per_window"]);
    let refused = row.number("P_reject")?;
    let check = Check::new("P_reject", Metric::Failed, refused, 0.02 * refused.max(0.01));
    // If rejections are rare, assume that their count has ten times the variance of a Poisson count. They come in
    // bursts, while the limiter's window is full.
    let is_rare = refused < 1e-4;
    Ok(vec![if is_rare { Check { expected: Expected::Rare(refused, 10.0), ..check } } else { check }])
}

/// Plans a check of the rejection rate of a token bucket that has the row's size and refills at 100 tokens per second.
pub(crate) fn token_bucket(row: &Row) -> Result<Vec<Part>, String> {
    let size = row.count("bucket_size_tokens")?;
    let load = row.number("arrivals_per_token (lambda/r)")?;
    let by = format!("TokenBucket(rate: \"100/s\", size: {size})");
    Ok(vec![(limited(&by, 100.0 * load, 200.0), refused(row)?)])
}

/// Plans a check of the rejection rate of a fixed-window or sliding-window rate limiter.
pub(crate) fn window(row: &Row) -> Result<Vec<Part>, String> {
    let limit = row.count("limit")?;
    let window = row.number("window_s")?;
    let kind = match row.text("limiter")? {
        "fixed window" => "FixedWindow",
        "sliding log" => "SlidingWindow",
        other => return Err(format!("unknown limiter {other:?}")),
    };
    let rate = row.number("offered/limit")? * f64::from(limit) / window;
    let by = format!("{kind}(limit: {limit}, window: \"{window}s\")");
    Ok(vec![(limited(&by, rate, 20_000.0 / rate), refused(row)?)])
}
