//! Replays requests for one object, recorded against Varnish and nginx, and compares each response and the number of
//! origin requests.
//!
//! A scenario specifies an entry's lifetime directly, not through headers, so the recorded headers are converted by the
//! rules of each proxy. Cases that concern only headers are skipped.

use std::collections::{BTreeMap, BTreeSet};

use models::component::cache::{Cache, EntryState, Found, Store};
use serde::Deserialize;
use serde_json::json;
use sim_core::{SimDuration, Time};

use crate::caches::cache;
use crate::case_result::Case;

#[derive(Deserialize)]
struct File {
    cases: Vec<Recorded>,
}

#[derive(Deserialize)]
struct Recorded {
    id: String,
    kind: String,
    input: serde_json::Value,
    expected: serde_json::Value,
}

#[derive(Deserialize)]
struct Input {
    cache: String,
    origin: Origin,
    requests_at_ms: Vec<u64>,
}

#[derive(Deserialize)]
struct Origin {
    answer_takes_ms: u64,
    headers: BTreeMap<String, String>,
    #[serde(default)]
    fails_ms: Vec<(u64, u64)>,
    /// The HTTP status that the origin returns when it fails. If `None`, it fails without responding.
    with_status: Option<u16>,
}

#[derive(Deserialize)]
struct Expected {
    /// For each response: HTTP status, number of the origin response, latency in ms, and cache status.
    answers: Vec<(u16, Option<u64>, u64, String)>,
    origin_asked: Vec<serde_json::Value>,
}

/// Runs the `http-cache` cases, which replay request timelines recorded against Varnish and nginx.
pub(crate) fn http_cache(file: &str) -> Vec<Case> {
    let file: File = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let case = |recorded: Recorded| {
        if recorded.kind != "timeline" {
            return Case::left_out(recorded.id, "HTTP caching headers are not modelled");
        }
        Case::new(recorded.id, || {
            let input = crate::json_cases::parameters(&recorded.input)?;
            let expected = crate::json_cases::convert(recorded.expected).map_err(|error| error.to_string())?;
            compare(&input, &expected)
        })
    };
    file.cases.into_iter().map(case).collect()
}

const LONG: &str = "3650d";
const VARNISH_GRACE: u64 = 10;
const VARNISH_TTL: u64 = 120;

/// The caching behaviour that follows from a proxy's settings and the origin's headers.
struct Rules {
    settings: Cache,
    /// The freshness lifetime of a response in seconds, or `None` if it is not cacheable.
    lifetime: Option<u64>,
    /// Whether the proxy's clock counts whole seconds, so that an entry stays fresh until the end of its last second.
    whole_seconds: bool,
    /// The tolerance for latencies, in milliseconds.
    tolerance: u64,
}

impl Rules {
    fn new(proxy: &str, origin: &Origin) -> Result<Rules, String> {
        let headers = &origin.headers;
        if let Some(name) = headers.keys().find(|name| !["Cache-Control", "Age"].contains(&name.as_str())) {
            return Err(format!("the runner does not read the header {name}"));
        }
        let control = headers.get("Cache-Control").map_or("", String::as_str);
        let has_directive = |name: &str| control.split(',').any(|directive| directive.trim() == name);
        let seconds = |name: &str| {
            let mut directives = control.split(',').filter_map(|directive| directive.trim().split_once('='));
            directives.find(|(directive, _)| *directive == name).and_then(|(_, seconds)| seconds.parse::<u64>().ok())
        };
        let may_keep = !["no-store", "no-cache", "private"].into_iter().any(has_directive);
        let lifetime = seconds("s-maxage").or(seconds("max-age")).filter(|_| may_keep);
        let text = |seconds: Option<u64>| format!("{}s", seconds.unwrap_or(0));
        let [stale, failing] = ["stale-while-revalidate", "stale-if-error"].map(seconds);
        let mut settings = json!({ "entries": 10, "ttl": LONG });
        let mut set = |changes: serde_json::Value| {
            settings.as_object_mut().expect("a map").extend(changes.as_object().expect("a map").clone());
        };
        if proxy == "varnish" {
            let age: u64 = headers.get("Age").and_then(|age| age.parse().ok()).unwrap_or(0);
            let lifetime = if may_keep { Some(lifetime.unwrap_or(VARNISH_TTL)) } else { None };
            set(json!({ "coalesce": "Collapse", "stale_while_revalidate": text(stale.or(Some(VARNISH_GRACE))) }));
            let lifetime = lifetime.map(|all| all.saturating_sub(age)).filter(|left| *left > 0);
            return Ok(Rules { settings: cache(settings), lifetime, whole_seconds: false, tolerance: 120 });
        }
        // Since 1.19.3, nginx applies `stale-if-error` only if the origin does not respond. Serving stale content after
        // an error status needs `proxy_cache_use_stale`.
        let failing = failing.filter(|_| origin.with_status.is_none());
        set(json!({ "stale_while_revalidate": text(stale), "stale_if_error": text(failing) }));
        set(json!({ "background_update": stale.is_none_or(|stale| stale == 0) }));
        match proxy {
            "nginx plain" => {}
            "nginx lock" => set(json!({ "coalesce": { "Lock": { "timeout": "1s" } } })),
            "nginx stale updating, no background" => {
                set(json!({ "stale_while_revalidate": LONG, "background_update": false }));
            }
            "nginx stale+lock+background" => set(json!({
                "coalesce": { "Lock": {} }, "stale_while_revalidate": LONG, "stale_if_error": LONG, "background_update": true,
            })),
            other => return Err(format!("unknown cache {other:?}")),
        }
        let tolerance = if proxy.contains("lock") { 600 } else { 120 };
        let lifetime = lifetime.filter(|lifetime| *lifetime > 0);
        Ok(Rules { settings: cache(settings), lifetime, whole_seconds: true, tolerance })
    }

    fn good_until(&self, now: Time, lifetime: u64) -> Time {
        let lifetime = SimDuration::from_secs(lifetime);
        if !self.whole_seconds {
            return now + lifetime;
        }
        let second = SimDuration::from_secs(1).as_nanos();
        Time::from_nanos(now.as_nanos() / second * second) + lifetime + SimDuration::from_secs(1)
    }
}

/// A scheduled event. Origin responses sort before other events at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    /// The origin has responded to a request. `response` is `None` on failure.
    Fetched {
        request: u64,
        response: Option<u64>,
    },
    /// A waiting request checks the cache again.
    Rechecks(u64),
    Arrives(u64),
}

/// The first request ID used for background refreshes.
const FIRST_BACKGROUND_ID: u64 = 1_000;

struct Timeline<'a> {
    input: &'a Input,
    rules: Rules,
    store: Store,
    agenda: BTreeSet<(Time, Event)>,
    /// The sequence number of the origin response that is currently cached.
    cached: Option<u64>,
    fetches: u64,
    failed: u64,
    /// For each request, the sequence number of the origin response that it received, if any, and the time at which it
    /// was answered.
    answers: BTreeMap<u64, (Option<u64>, Time)>,
}

/// The simulated start time. It matches the recordings, which start 50 ms after a whole second.
const BEGIN: Time = Time::from_nanos(50_000_000);

impl Timeline<'_> {
    fn arrival(&self, request: u64) -> Time {
        BEGIN + SimDuration::from_millis(self.input.requests_at_ms[request as usize])
    }

    fn fetch(&mut self, now: Time, request: u64) {
        let Origin { answer_takes_ms, fails_ms, .. } = &self.input.origin;
        let at = now.since(BEGIN).as_nanos() / 1_000_000;
        self.fetches += 1;
        let fails = fails_ms.iter().any(|(from, to)| (*from..*to).contains(&at));
        self.failed += u64::from(fails);
        let response = (!fails).then_some(self.fetches);
        self.agenda.insert((now + SimDuration::from_millis(*answer_takes_ms), Event::Fetched { request, response }));
    }

    fn handle_lookup(&mut self, now: Time, request: u64, found: Found) {
        match found {
            Found::Fresh(EntryState::Answer) | Found::Stale { fetch: false } => {
                _ = self.answers.insert(request, (self.cached, now))
            }
            Found::Stale { fetch: true } => {
                self.answers.insert(request, (self.cached, now));
                self.store.hand_over(1, Some(FIRST_BACKGROUND_ID + request));
                self.fetch(now, FIRST_BACKGROUND_ID + request);
            }
            Found::Missing => self.fetch(now, request),
            Found::Later(after) => _ = self.agenda.insert((now + after, Event::Rechecks(request))),
            Found::Coming => {}
            Found::Fresh(_) => unreachable!("failures are not remembered here"),
        }
    }

    fn fetched(&mut self, now: Time, request: u64, response: Option<u64>) {
        let woken = match (response, self.rules.lifetime) {
            (Some(_), Some(lifetime)) => {
                self.cached = response;
                self.store.fetched(now, 1, request, 1, self.rules.good_until(now, lifetime))
            }
            (Some(_), None) => self.store.release(1, request),
            (None, _) => self.store.failed(now, 1, request, EntryState::Failure),
        };
        if request < FIRST_BACKGROUND_ID {
            let response = if response.is_none() && self.store.has_old(now, 1) { self.cached } else { response };
            self.answers.insert(request, (response, now));
        }
        for request in woken.who {
            self.handle_lookup(now, request, woken.found);
        }
    }

    fn run(&mut self) {
        while let Some((now, event)) = self.agenda.pop_first() {
            match event {
                Event::Arrives(request) => {
                    let found = self.store.ask(now, 1, request);
                    self.handle_lookup(now, request, found);
                }
                Event::Rechecks(request) => {
                    let found = self.store.ask_again(now, 1, request, now.since(self.arrival(request)));
                    self.handle_lookup(now, request, found);
                }
                Event::Fetched { request, response } => self.fetched(now, request, response),
            }
        }
    }
}

/// Requests at most this many milliseconds apart count as simultaneous, so their order is ignored.
const BURST_GAP_MS: u64 = 10;

fn compare(input: &Input, expected: &Expected) -> Result<(), String> {
    let rules = Rules::new(&input.cache, &input.origin)?;
    let store = Store::new(&rules.settings);
    let tolerance = rules.tolerance;
    let agenda = BTreeSet::new();
    let answers = BTreeMap::new();
    let mut timeline = Timeline { input, rules, store, agenda, cached: None, fetches: 0, failed: 0, answers };
    timeline.agenda = (0..input.requests_at_ms.len() as u64)
        .map(|request| (timeline.arrival(request), Event::Arrives(request)))
        .collect();
    timeline.run();
    let failed = expected.origin_asked.iter().filter(|fetches| fetches.get(2).is_some()).count() as u64;
    let fetches = (timeline.fetches, timeline.failed);
    let theirs = (expected.origin_asked.len() as u64, failed);
    if fetches != theirs {
        return Err(format!("the origin is asked and fails {theirs:?} times, here {fetches:?}"));
    }
    let times = &input.requests_at_ms;
    let mut from = 0;
    while from < times.len() {
        let gap = (from + 1..times.len()).find(|at| times[*at] - times[*at - 1] > BURST_GAP_MS);
        let burst = from..gap.unwrap_or(times.len());
        let sorted = |mut answers: Vec<(Option<u64>, u64)>| {
            answers.sort_unstable();
            answers
        };
        let theirs = sorted(burst.clone().map(|at| (expected.answers[at].1, expected.answers[at].2)).collect());
        let ours = burst.clone().map(|at| {
            let (response, when) = timeline.answers[&(at as u64)];
            (response, when.since(timeline.arrival(at as u64)).as_nanos() / 1_000_000)
        });
        let ours = sorted(ours.collect());
        for ((response, took), (their_answer, they_took)) in ours.iter().zip(&theirs) {
            if response != their_answer || took.abs_diff(*they_took) > tolerance {
                return Err(format!("from {} ms on, answers and latencies are {theirs:?}, here {ours:?}", times[from]));
            }
        }
        from = burst.end;
    }
    Ok(())
}
