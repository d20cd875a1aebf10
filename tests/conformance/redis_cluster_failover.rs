//! Compares how long a Redis Cluster shard is without a master, in simulation and in recorded runs of a real cluster.
//!
//! A few recorded runs say little about the extremes, so a correct model would often fall outside their range. On
//! average, the range of n runs contains a fraction (n - 1) / (n + 1) of all other runs. The test widens the recorded
//! range by 15%, and requires at least that fraction of the simulated runs to be within it. Conversely, every recorded
//! run must be within the simulated range.

use std::collections::BTreeMap;

use models::component::database::CopyId;
use models::component::database::failover::{Candidate, RedisCluster, Settings, Verdict, View};
use serde::Deserialize;
use sim_core::rng::hash_words;
use sim_core::{RequestRng, SimDuration, Time};

use crate::case_result::Case;

const RUNS: u64 = 1000;
const WIDENED: f64 = 0.15;

#[derive(Deserialize)]
struct File {
    runs: Vec<Run>,
}

#[derive(Deserialize)]
struct Run {
    node_timeout_ms: u64,
    fail_flag_s: f64,
    new_master_serves_s: f64,
}

/// Builds two cases for each node timeout: the time until the master is declared failed, and the time until its
/// replacement serves requests.
pub(crate) fn redis_failover(file: &str) -> Vec<Case> {
    let file: File = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let mut recorded: BTreeMap<u64, (Vec<f64>, Vec<f64>)> = BTreeMap::new();
    for run in &file.runs {
        let (failed, serves) = recorded.entry(run.node_timeout_ms).or_default();
        failed.push(run.fail_flag_s);
        serves.push(run.new_master_serves_s);
    }
    let cases = recorded.into_iter().flat_map(|(timeout, (failed, serves))| {
        let (our_failed, our_serves) = (0..RUNS).map(|number| fail_over(timeout, number)).unzip();
        [("failed", failed, our_failed), ("serves", serves, our_serves)]
            .map(|(what, recorded, ours)| Case::new(format!("{what}, {timeout} ms"), || agree(&recorded, ours)))
    });
    cases.collect()
}

/// Simulates the death of one of three masters, each with a replica. Returns the seconds until it is declared failed,
/// and until its replacement serves requests.
fn fail_over(timeout_ms: u64, number: u64) -> (f64, f64) {
    let node_timeout = SimDuration::from_millis(timeout_ms);
    let settings = RedisCluster { node_timeout, replica_validity_factor: 10, require_full_coverage: true };
    let mut election = settings.build();
    let mut rng = RequestRng::new(hash_words(&[number]));
    let mut now = Time::ZERO;
    let mut failed = None;
    loop {
        let copies = [Candidate { id: CopyId(0), missing_writes: 0, reaches: 1 }];
        let view =
            View { lost_since: Time::ZERO, copies: &copies, all: copies.len() + 1, masters_reached: 2, masters: 3 };
        let verdict = election.look(now, &view, &mut rng);
        if election.stops_all(now) {
            failed.get_or_insert(now);
        }
        match verdict {
            Verdict::Again(at) => now = at,
            Verdict::Promote(_) => {
                let failed = failed.expect("no replica is promoted before the master is declared failed");
                return (failed.as_secs_f64(), now.as_secs_f64());
            }
            Verdict::Never => unreachable!("the only replica has all that its master had"),
        }
    }
}

fn agree(recorded: &[f64], mut ours: Vec<f64>) -> Result<(), String> {
    ours.sort_unstable_by(f64::total_cmp);
    let least = ours[0];
    let most = ours[ours.len() - 1];
    if let Some(outlier) = recorded.iter().find(|time| !(least..=most).contains(time)) {
        return Err(format!("{outlier} s was recorded, and ours are from {least} s to {most} s"));
    }
    let low = recorded.iter().copied().fold(f64::INFINITY, f64::min) * (1.0 - WIDENED);
    let high = recorded.iter().copied().fold(0.0, f64::max) * (1.0 + WIDENED);
    let inside = ours.iter().filter(|time| (low..=high).contains(*time)).count() as f64 / ours.len() as f64;
    let runs = recorded.len() as f64;
    let needed = (runs - 1.0) / (runs + 1.0);
    if inside >= needed {
        Ok(())
    } else {
        Err(format!("only {:.1} % of ours are from {low:.3} s to {high:.3} s", inside * 100.0))
    }
}
