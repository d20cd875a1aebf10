//! Compares round-robin and least-connections balancing with recorded runs of nginx and HAProxy.

use std::collections::BTreeMap;

use models::balance::{
    BackendId, Balancer, BuildContext, Choice, FastWeightedRoundRobin, LeastConnections, PassiveHealth, Picked, Pool,
    Settled, SmoothWeightedRoundRobin, Ties,
};
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use serde::Deserialize;
use sim_core::{RequestRng, SimDuration, Time};

use crate::case_result::Case;
use crate::json_cases::flat;

/// A pool of servers named A, B, C and so on, with its clock.
struct Fixture {
    pool: Pool,
    now: Time,
    rng: RequestRng,
}

impl Fixture {
    fn new(balancer: &Balancer, health: Option<PassiveHealth>, weights: &[u32]) -> Fixture {
        let context = BuildContext { health: health.clone(), ..BuildContext::default() };
        let mut pool = Pool::new(balancer.build(&context), health);
        for (index, &weight) in weights.iter().enumerate() {
            pool.add(weight, Place::default(), index as u64);
        }
        Fixture { pool, now: Time::ZERO, rng: RequestRng::new(0) }
    }

    fn pick(&mut self, tried: &[BackendId]) -> Option<Picked> {
        self.pool.pick(self.now, &mut Choice::new(0, RegionId(0), tried, &mut self.rng))
    }

    /// Sends requests one at a time, and checks that the chosen servers match `sequence`.
    fn turns(&mut self, sequence: &str) -> Result<(), String> {
        let mut got = String::new();
        for _ in sequence.chars() {
            let picked = self.pick(&[]).ok_or("no server was picked")?;
            self.settle(picked, Outcome::Ok);
            got.push(letter(picked.backend));
        }
        same(got.as_str(), sequence)
    }

    /// Replays requests that start ("+") and end ("-") 10 ms apart, and checks the server chosen for each.
    fn replay(&mut self, events: &[(String, usize, String)]) -> Result<(), String> {
        let mut open = BTreeMap::new();
        for (number, (sign, request, server)) in events.iter().enumerate() {
            self.now = self.now + SimDuration::from_millis(10);
            if sign == "+" {
                let picked = self.pick(&[]).ok_or("no server was picked")?;
                open.insert(*request, picked);
                same(letter(picked.backend).to_string().as_str(), server.as_str())
                    .map_err(|error| format!("event {number}, request {request}: {error}"))?;
            } else {
                let picked = open.remove(request).ok_or_else(|| format!("request {request} is not open"))?;
                self.settle(picked, Outcome::Ok);
            }
        }
        Ok(())
    }

    fn settle(&mut self, picked: Picked, outcome: Outcome) {
        self.pool.settle(
            self.now,
            picked,
            Settled { outcome, latency: SimDuration::from_millis(1), from: RegionId(0) },
        );
    }
}

fn letter(id: BackendId) -> char {
    char::from(b'A' + u8::try_from(id.0).expect("fewer than 26 servers"))
}

fn same<T: PartialEq + std::fmt::Debug>(got: T, recorded: T) -> Result<(), String> {
    if got == recorded { Ok(()) } else { Err(format!("got {got:?}, recorded {recorded:?}")) }
}

#[derive(Deserialize)]
struct File<C> {
    cases: Vec<C>,
}

/// Parses a JSON file of conformance cases and runs each case.
pub(crate) fn each<C: for<'de> Deserialize<'de>>(
    file: &str,
    name: impl Fn(&C) -> String,
    run: impl Fn(&C) -> Result<(), String>,
) -> Vec<Case> {
    each_supported(file, name, |_| None, run)
}

/// Runs each case of a JSON file like [`each`], but skips any case for which `unsupported` returns a reason.
pub(crate) fn each_supported<C: for<'de> Deserialize<'de>>(
    file: &str,
    name: impl Fn(&C) -> String,
    unsupported: impl Fn(&C) -> Option<&'static str>,
    run: impl Fn(&C) -> Result<(), String>,
) -> Vec<Case> {
    let case = |case: &C| match unsupported(case) {
        Some(why) => Case::left_out(name(case), why),
        None => Case::new(name(case), || run(case)),
    };
    // Parse each case separately, so that a malformed case does not fail the whole file.
    let read = |(index, value)| match crate::json_cases::convert(value) {
        Ok(read) => case(&read),
        Err(error) => Case::new(format!("case {index}"), || Err(error.to_string())),
    };
    match crate::json_cases::parse::<File<serde_json::Value>>(file) {
        Ok(file) => file.cases.into_iter().enumerate().map(read).collect(),
        Err(error) => Case::unreadable(error),
    }
}

/// Checks the order of servers in nginx's smooth weighted round robin, without failures.
pub(crate) fn nginx_swrr(file: &str) -> Vec<Case> {
    #[derive(Deserialize)]
    struct Turns {
        weights: Vec<u32>,
        requests: usize,
        sequence: String,
    }
    flat(
        file,
        &["matches_textbook_swrr"],
        |case: &Turns| format!("{:?}", case.weights),
        |case| {
            let mut fixture = smooth(&case.weights, PassiveHealth::default());
            same(case.sequence.chars().count(), case.requests)?;
            fixture.turns(&case.sequence)
        },
    )
}

fn smooth(weights: &[u32], health: PassiveHealth) -> Fixture {
    let balancer = Balancer::SmoothWeightedRoundRobin(SmoothWeightedRoundRobin::default());
    Fixture::new(&balancer, Some(health), weights)
}

/// Checks which servers each request tries in smooth weighted round robin when one refuses connections.
pub(crate) fn nginx_swrr_failures(file: &str) -> Vec<Case> {
    #[derive(Deserialize)]
    struct Failures {
        weights: Vec<u32>,
        max_fails: u32,
        fail_timeout_s: u64,
        closed: String,
        tries_per_request: Vec<String>,
    }
    flat(
        file,
        &[],
        |case: &Failures| format!("{:?}, {} closed, max_fails {}", case.weights, case.closed, case.max_fails),
        |case| {
            let fail_timeout = SimDuration::from_secs(case.fail_timeout_s);
            let health = PassiveHealth { max_fails: case.max_fails, fail_timeout, ..PassiveHealth::default() };
            let mut fixture = smooth(&case.weights, health);
            // Spread the requests evenly over 2 s, because the recorded requests were sent one at a time within that
            // period.
            let gap = SimDuration::from_secs(2) / (case.tries_per_request.len() as u64 + 1);
            let mut got = Vec::new();
            for _ in &case.tries_per_request {
                fixture.now = fixture.now + gap;
                let mut tried = Vec::new();
                let mut letters = String::new();
                while let Some(picked) = fixture.pick(&tried) {
                    let letter = letter(picked.backend);
                    letters.push(letter);
                    tried.push(picked.backend);
                    if !case.closed.contains(letter) {
                        fixture.settle(picked, Outcome::Ok);
                        break;
                    }
                    fixture.settle(picked, Outcome::Refused);
                }
                got.push(letters);
            }
            same(&got, &case.tries_per_request)
        },
    )
}

/// Compares least-connections and round-robin balancing with recordings of real proxies. In the least-connections
/// recordings, requests are held open so that they overlap.
pub(crate) fn leastconn(file: &str) -> Vec<Case> {
    #[derive(Deserialize)]
    struct Recorded {
        /// The proxy's name, version and algorithm, such as "haproxy 2.6.12 leastconn".
        proxy: String,
        weights: Vec<u32>,
        /// Each event is "+" (start) or "-" (end), the request number and the server.
        events: Option<Vec<(String, usize, String)>>,
        sequence: Option<String>,
    }
    flat(
        file,
        &[],
        |case: &Recorded| format!("{} {:?}", case.proxy, case.weights),
        |case| {
            let balancer = balancer(&case.proxy).ok_or_else(|| format!("unknown balancer {:?}", case.proxy))?;
            let mut fixture = Fixture::new(&balancer, None, &case.weights);
            match (&case.events, &case.sequence) {
                (Some(events), None) => fixture.replay(events),
                (None, Some(sequence)) => fixture.turns(sequence),
                _ => Err("a case needs either `events` or `sequence`".to_owned()),
            }
        },
    )
}

/// The balancer that models `proxy`, such as "haproxy 2.6.12 leastconn".
fn balancer(proxy: &str) -> Option<Balancer> {
    let least = |ties| Some(Balancer::LeastConnections(LeastConnections { ties }));
    let words: Vec<&str> = proxy.split_whitespace().collect();
    match (*words.first()?, *words.last()?) {
        ("nginx", "least_conn") => least(Ties::Nginx),
        ("haproxy", "leastconn") => least(Ties::HaProxy),
        ("haproxy", "roundrobin") => Some(Balancer::FastWeightedRoundRobin(FastWeightedRoundRobin::default())),
        ("nginx", _) => Some(Balancer::SmoothWeightedRoundRobin(SmoothWeightedRoundRobin::default())),
        _ => None,
    }
}
