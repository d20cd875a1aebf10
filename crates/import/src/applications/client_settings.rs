//! Reads the timeouts, retries and pool sizes of an application's clients from its environment variables, which it
//! recognises by name.
//!
//! No standard defines these names, so only those that clearly belong to a client are read. Ambiguous names are
//! reported to the user instead. For example, `REQUEST_TIMEOUT` can be the server's own limit, and `MAX_RETRIES` can
//! count redeliveries.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use super::config_values::Kind;
use super::settings::Settings;
use crate::system::{ClientOption, ClientSetting, Clients, address_prefix, is_one_of, subject, words};
use crate::units;
use crate::value_origin::Origin;

/// The environment variable suffixes that identify each client option, after any unit such as `_MS` is removed. The
/// longest match applies.
const ENDINGS: [(ClientOption, &str); 8] = [
    (ClientOption::Timeout, "TIMEOUT"),
    (
        ClientOption::Retries,
        "RETRIES MAX_RETRIES NUM_RETRIES RETRIES_MAX RETRY MAX_RETRY RETRY_MAX RETRY_COUNT MAX_RETRY_COUNT RETRY_LIMIT \
         RETRY_TIMES",
    ),
    (
        ClientOption::Attempts,
        "ATTEMPTS MAX_ATTEMPTS TRIES MAX_TRIES RETRY_ATTEMPTS RETRY_MAX_ATTEMPTS MAX_RETRY_ATTEMPTS",
    ),
    (
        ClientOption::Backoff,
        "BACKOFF RETRY_BACKOFF INITIAL_BACKOFF RETRY_INITIAL_BACKOFF BACKOFF_BASE RETRY_BACKOFF_BASE RETRY_BASE \
         RETRY_BASE_DELAY RETRY_INITIAL_DELAY RETRY_INITIAL_INTERVAL",
    ),
    (ClientOption::RetryDelay, "RETRY_DELAY RETRY_WAIT RETRY_INTERVAL RETRY_SLEEP RETRY_PAUSE"),
    (
        ClientOption::BackoffMax,
        "MAX_BACKOFF BACKOFF_MAX RETRY_MAX_BACKOFF RETRY_BACKOFF_MAX RETRY_MAX_DELAY MAX_RETRY_DELAY \
         RETRY_MAX_INTERVAL",
    ),
    (
        ClientOption::PoolSize,
        "POOL POOL_SIZE POOL_MAX MAX_POOL POOL_MAX_SIZE MAX_POOL_SIZE MAXIMUM_POOL_SIZE POOL_SIZE_MAX POOL_LIMIT \
         CONNECTION_POOL_SIZE CONN_POOL_SIZE POOL_MAX_CONNECTIONS POOL_MAX_CONNS POOL_MAX_OPEN MAX_CONNS \
         MAX_OPEN_CONNS MAX_OPEN_CONNECTIONS CONNECTION_LIMIT",
    ),
    (
        ClientOption::PoolTimeout,
        "POOL_TIMEOUT POOL_ACQUIRE_TIMEOUT ACQUIRE_TIMEOUT POOL_WAIT_TIMEOUT POOL_WAIT POOL_MAX_WAIT \
         POOL_CONNECTION_TIMEOUT POOL_CHECKOUT_TIMEOUT CONNECTION_POOL_TIMEOUT WAIT_QUEUE_TIMEOUT",
    ),
];
/// A value above this is too large to be read as a pool size or a retry count.
const PLAUSIBLE_COUNT_MAX: u32 = 1_000_000;
/// The last word of each suffix in `ENDINGS`, for quickly rejecting unrelated variables.
static LAST_WORDS: LazyLock<BTreeSet<&str>> = LazyLock::new(|| {
    ENDINGS.iter().flat_map(|(_, all)| all.split(' ')).filter_map(|ending| ending.rsplit('_').next()).collect()
});
/// An environment variable with one of these words in its name configures the calls to all of a process's dependencies.
const GENERAL: &str = "DEPENDENCY DOWNSTREAM OUTBOUND OUTGOING UPSTREAM";
/// A timeout without a unit is read as seconds if it is at most this value. The next constant is the same limit for
/// retry backoffs.
const BARE_TIMEOUT_SECONDS_MAX: f64 = 120.0;
const BARE_BACKOFF_SECONDS_MAX: f64 = 10.0;

/// Extracts client timeouts, retries and pool sizes from the environment variables that the server product does not use
/// itself.
pub(super) fn clients(settings: &mut Settings) -> Clients {
    let mut found = Vec::new();
    for at in 0..settings.inputs.len() {
        let input = &settings.inputs[at];
        let Some(name) = Some(input).filter(|input| input.kind == Kind::Variable && !input.is_used) else { continue };
        let Some((option, prefix, unit)) = split_name(&name.name) else { continue };
        let Some((holder, text)) = settings.resolve(at) else { continue };
        let Some((value, assumption)) = parse_value(option, unit, &input.name, &text) else { continue };
        let origins = [input.origin.clone(), settings.inputs[holder].origin.clone()];
        let origins = origins.into_iter().chain(assumption.map(Origin::Guess)).collect();
        // If `UPSTREAM_URL` exists, apply `UPSTREAM_TIMEOUT` only to that address rather than to all calls.
        let has_address = || settings.inputs.iter().any(|other| address_prefix(&other.name).as_ref() == Some(&prefix));
        let is_general = is_general(&prefix) && !has_address();
        found.push(ClientSetting { option, prefix, is_general, value, origins });
        settings.inputs[at].is_used = true;
    }
    Clients(found)
}

/// Splits an environment variable's name into the client option that it sets, the words before that option, and its
/// time unit in seconds, if any.
fn split_name(name: &str) -> Option<(ClientOption, Vec<String>, Option<f64>)> {
    let mut words = words(name);
    let unit = match words.last()?.as_str() {
        "MS" | "MSEC" | "MILLIS" | "MILLISECONDS" => Some(1e-3),
        "S" | "SEC" | "SECS" | "SECONDS" => Some(1.0),
        _ => None,
    };
    if unit.is_some() {
        words.pop();
        words.pop_if(|word| word == "IN");
    }
    // Return early: this runs for every variable, and most are not client settings.
    LAST_WORDS.get(words.last()?.as_str())?;
    let endings = ENDINGS.iter().flat_map(|(option, all)| all.split(' ').map(move |ending| (*option, ending)));
    let matching = endings.filter_map(|(option, ending)| {
        let start = words.len().checked_sub(ending.split('_').count())?;
        ending.split('_').eq(words[start..].iter().map(String::as_str)).then_some((start, option))
    });
    let (start, option) = matching.min_by_key(|(start, _)| *start)?;
    words.truncate(start);
    Some((option, words, unit))
}

fn is_general(prefix: &[String]) -> bool {
    let has = |terms| prefix.iter().any(|word| is_one_of(word, terms));
    // Exclude names such as `HTTP_READ_TIMEOUT`, which usually configure the server rather than a client.
    let is_client = has(GENERAL) || has("CLIENT") || (has("HTTP") && !has("READ RESPONSE SOCKET"));
    is_client && !has("GRPC") && subject(prefix).all(|word| is_one_of(word, GENERAL))
}

/// Parses a count or a time in seconds. Also returns a description of any assumption made.
fn parse_value(option: ClientOption, unit: Option<f64>, name: &str, text: &str) -> Option<(f64, Option<String>)> {
    let seconds_max = match option {
        ClientOption::Retries | ClientOption::Attempts | ClientOption::PoolSize => {
            let count = text.parse::<u32>().ok().filter(|count| unit.is_none() && *count <= PLAUSIBLE_COUNT_MAX)?;
            let is_unclear = name.to_ascii_uppercase().ends_with("RETRY_ATTEMPTS");
            let assumption = is_unclear.then(|| format!("{name} is assumed to include the first attempt"));
            return (count > 0 || option != ClientOption::PoolSize).then_some((count.into(), assumption));
        }
        ClientOption::Timeout | ClientOption::PoolTimeout => BARE_TIMEOUT_SECONDS_MAX,
        ClientOption::Backoff | ClientOption::RetryDelay | ClientOption::BackoffMax => BARE_BACKOFF_SECONDS_MAX,
    };
    let number = units::seconds(text).filter(|_| !text.is_empty())?;
    let assumed = |unit| Some(format!("{name} has no unit, and is assumed to be in {unit}"));
    let (seconds, assumption) = match unit {
        _ if text.parse::<f64>().is_err() || number == 0.0 => (number, None),
        Some(unit) => (number * unit, None),
        None if number <= seconds_max => (number, assumed("seconds")),
        None => (number / 1e3, assumed("milliseconds")),
    };
    // Ignore a pool timeout of 0, which means no wait in some libraries and no limit in others.
    (seconds >= 1e-6 || (seconds == 0.0 && option != ClientOption::PoolTimeout)).then_some((seconds, assumption))
}
