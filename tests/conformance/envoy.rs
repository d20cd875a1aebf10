//! Compares concurrency limits, outlier detection, priority levels and panic mode with recordings of Envoy.

mod outliers;

use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::text::Source;
use models::balance::{BackendId, Balancer, BuildContext, Choice, Outliers, Picked, Pool, Priorities, Settled};
use models::outcome::Outcome;
use models::place::{Place, RegionId};
use models::world::{Fact, World};
use serde::Deserialize;
use sim_core::{Observer, Ratio, RequestRng, Seed, Sim, SimDuration, Time};

pub(crate) use self::outliers::outliers;
use crate::case_result::Case;
use crate::case_settings_parser::Settings;
use crate::json_cases::numbered;

fn same(what: &str, got: f64, recorded: f64, off: f64) -> Result<(), String> {
    if (got - recorded).abs() <= off { Ok(()) } else { Err(format!("{what} is {got}, recorded {recorded}")) }
}

/// A pool that receives sequential requests, each of which completes instantly.
struct Bench {
    pool: Pool,
    now: Time,
    rng: RequestRng,
}

impl Bench {
    fn new(balancer: &Balancer, outliers: Outliers, regions: &[&str], servers: u32) -> Bench {
        let context =
            BuildContext { regions: regions.iter().map(|name| (*name).to_owned()).collect(), ..Default::default() };
        let mut pool = Pool::new(balancer.build(&context), None).with_outliers(Some(outliers));
        for region in 0..regions.len() as u16 {
            for server in 0..servers {
                let place = Place { region: RegionId(region), ..Place::default() };
                pool.add(1, place, u64::from(region) << 32 | u64::from(server));
            }
        }
        Bench { pool, now: Time::ZERO, rng: RequestRng::new(1) }
    }

    /// Sends a request to a backend that is not in `tried`. `respond` gives the outcome.
    fn send(&mut self, tried: &[BackendId], respond: impl Fn(BackendId) -> Outcome) -> Result<BackendId, String> {
        let mut choice = Choice::new(0, RegionId(0), tried, &mut self.rng);
        let picked: Picked = self.pool.pick(self.now, &mut choice).ok_or("no backend is available")?;
        let settled = Settled { outcome: respond(picked.backend), latency: SimDuration::ZERO, from: RegionId(0) };
        self.pool.settle(self.now, picked, settled);
        Ok(picked.backend)
    }
}

/// The number of servers in each region in the Envoy recordings.
const SERVERS: u32 = 20;
const REQUESTS: u32 = 40_000;

#[derive(Deserialize)]
struct PriorityCase {
    p0_healthy_of_20: Option<u32>,
    p1_healthy_of_20: Option<u32>,
    p0_share: Option<f64>,
    p0_panic: Option<bool>,
    p1_panic: Option<bool>,
    single_priority_healthy_of_20: Option<u32>,
    share_to_unhealthy: Option<f64>,
    locality_x_healthy_of_20: Option<u32>,
    locality_weights: Option<String>,
    x_share: Option<f64>,
}

/// Checks how traffic is split between two priority levels, healthy and unhealthy hosts, or two localities.
pub(crate) fn priorities(file: &str) -> Vec<Case> {
    numbered(file, "case", |case: &PriorityCase| {
        let level = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let (settings, healthy) = if let Some(first) = case.p0_healthy_of_20 {
            let levels = vec![level(&["x"]), level(&["y"])];
            (Priorities { levels, ..Default::default() }, vec![first, case.p1_healthy_of_20.ok_or("the other level?")?])
        } else if let Some(healthy) = case.single_priority_healthy_of_20 {
            (Priorities::default(), vec![healthy])
        } else {
            let weights = case.locality_weights.as_deref().ok_or("an unknown kind of case")?;
            let weight = |name: &str| {
                let (_, rest) = weights.split_once(&format!("{name}=")).ok_or("a weight is missing")?;
                let digits = rest.split(|digit: char| !digit.is_ascii_digit()).next().unwrap_or_default();
                digits.parse().map(|weight: u32| (name.to_owned(), weight)).map_err(|_| "a weight is no number")
            };
            let weights = [weight("x")?, weight("y")?].into();
            let healthy = case.locality_x_healthy_of_20.ok_or("how many are healthy?")?;
            (Priorities { weights, ..Default::default() }, vec![healthy, SERVERS])
        };
        let outliers = Outliers { in_a_row: 1, share_max: Ratio::ONE, ..Default::default() };
        let mut bench = Bench::new(&Balancer::Priorities(settings), outliers, &["x", "y"][..healthy.len()], SERVERS);
        let all: Vec<BackendId> = (0..SERVERS * healthy.len() as u32).map(BackendId).collect();
        let is_unhealthy = |id: BackendId| id.0 % SERVERS >= healthy[(id.0 / SERVERS) as usize];
        for unhealthy in all.iter().copied().filter(|id| is_unhealthy(*id)) {
            let others: Vec<BackendId> = all.iter().copied().filter(|id| *id != unhealthy).collect();
            bench.send(&others, |_| Outcome::Error)?;
        }
        let mut to_first = 0;
        let mut to_unhealthy = [0; 2];
        for _ in 0..REQUESTS {
            let backend = bench.send(&[], |_| Outcome::Ok)?;
            let region = (backend.0 / SERVERS) as usize;
            to_first += u32::from(region == 0);
            to_unhealthy[region] += u32::from(is_unhealthy(backend));
        }
        let share = |of: u32| f64::from(of) / f64::from(REQUESTS);
        for expected in case.p0_share.into_iter().chain(case.x_share) {
            same("the share of the first", share(to_first), expected, 0.015)?;
        }
        if let Some(expected) = case.share_to_unhealthy {
            same("the share of ill servers", share(to_unhealthy[0]), expected, 0.015)?;
        }
        for (level, panics) in [case.p0_panic, case.p1_panic].into_iter().enumerate() {
            if panics.is_some_and(|panics| panics != (to_unhealthy[level] > 0)) {
                return Err(format!("level {level}: {} requests reached ill servers", to_unhealthy[level]));
            }
        }
        Ok(())
    })
}

#[derive(Deserialize)]
struct LimitCase {
    config: String,
    concurrent: u32,
    reached_upstream_at_once: Option<u32>,
    rejected_at_once: Option<u32>,
    #[serde(alias = "ok")]
    final_200: Option<u32>,
    #[serde(alias = "e503")]
    final_503: Option<u32>,
    /// Retries that the limit rejected.
    overflow: Option<u32>,
    first_attempts: Option<u32>,
    retries_admitted: Option<u32>,
}

/// Counts of the attempts sent, refused and answered. In each array, element 0 counts the attempts before the server's
/// first response, and element 1 counts the later ones.
#[derive(Default)]
struct Counts {
    sent: [u32; 2],
    refused: [u32; 2],
    answered: u32,
}

/// How long the server holds each request before it responds. Requests arrive 10 ms apart, so they overlap.
const HELD: SimDuration = SimDuration::from_secs(10);

impl Observer<World> for Counts {
    fn fact(&mut self, now: Time, fact: &Fact) {
        let at_once = usize::from(now >= Time::ZERO + HELD);
        match fact {
            Fact::Sent { .. } => self.sent[at_once] += 1,
            Fact::Returned { customer: Some(_), outcome, .. } => match outcome {
                Outcome::Ok => self.answered += 1,
                _ => self.refused[at_once] += 1,
            },
            _ => {}
        }
    }
}

/// Translates Envoy's circuit breakers into policies. Also returns whether the case is about retries.
fn policies(config: &str) -> Result<(String, bool), String> {
    /// Envoy's default for connections and for pending requests.
    const DEFAULT_LIMIT: u32 = 1_024;
    let mut text = Settings::new(config);
    let mut policies = Vec::new();
    let percent = text.number::<f64>("retry_budget")?;
    let min = text.number("min_retry_concurrency")?;
    // A retry budget overrides `max_retries`.
    let budget = match (text.number::<u32>("max_retries")?, percent.is_some() || min.is_some()) {
        (_, true) => Some((percent.unwrap_or(20.0), min.unwrap_or(3))),
        (retries, false) => retries.map(|retries| (0.0, retries)),
    };
    if let Some((percent, min)) = budget {
        policies.push(format!("Retry(attempts: 2, first: \"0s\", budget: AtOnce(share: \"{percent}%\", min: {min}))"));
    }
    let connections = text.number("max_connections")?;
    let pending = text.number("max_pending_requests")?;
    if connections.is_some() || pending.is_some() {
        let connections = connections.unwrap_or(DEFAULT_LIMIT);
        let pending = pending.unwrap_or(DEFAULT_LIMIT);
        policies.push(format!("Bulkhead(at_once: {connections}, queue: {pending}, connect_time: \"1ms\")"));
    }
    if let Some(requests) = text.number::<u32>("max_requests")? {
        policies.push(format!("Bulkhead(at_once: {requests})"));
    }
    text.finish().map(|()| (policies.join(", "), budget.is_some()))
}

/// Holds requests open, and checks how many of them, or of their retries, reach the server.
pub(crate) fn limits(file: &str) -> Vec<Case> {
    numbered(file, "case", |case: &LimitCase| {
        let (policies, fails) = policies(&case.config)?;
        let count = case.concurrent;
        let held = HELD;
        let error_rate = if fails { "100%" } else { "0%" };
        let text = format!(
            "Scenario(name: \"limits\", duration: \"60s\", \
             services: {{ \"server\": (workers: None, error_rate: \"{error_rate}\", endpoints: {{ \"ask\": [Sleep(Constant(\"{held}\"))] }}) }}, \
             workloads: {{ \"clients\": (to: \"server/ask\", arrivals: Deterministic(), \
             rate: Steps([(\"0s\", \"100/s\"), (\"{}ms\", \"0/s\")]), policies: [{policies}]) }})",
            10 * count + 5,
        );
        let loaded = gameday_analysis::parse(&Source::new("limits", text), Path::new("."))
            .map_err(|errors| errors.render(false))?;
        let mut sim = Sim::new(assemble(&loaded.scenario, &loaded.inputs, Seed::new(1)), Counts::default());
        sim.prime(World::start);
        sim.run_until(Time::ZERO + SimDuration::from_secs(60));
        let Counts { sent, refused, answered } = *sim.observer();
        // In retry cases, count each retry that was sent as a success. The real upstream server accepted every retry,
        // whereas the simulated server fails all attempts.
        let (succeeded, failed) = if fails { (sent[1], count - sent[1]) } else { (answered, refused[0] + refused[1]) };
        let checks = [
            ("sent at once", sent[0], case.reached_upstream_at_once.or(case.first_attempts)),
            ("refused at once", refused[0], case.rejected_at_once),
            ("succeeded", succeeded, case.final_200),
            ("failed", failed, case.final_503),
            ("rejected retries", sent[0].saturating_sub(sent[1]), case.overflow),
            ("retries", sent[1], case.retries_admitted),
        ];
        for (what, got, recorded) in checks {
            recorded.map_or(Ok(()), |recorded| same(what, got.into(), recorded.into(), 0.0))?;
        }
        Ok(())
    })
}
