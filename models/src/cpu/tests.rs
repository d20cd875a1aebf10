//! Checks the scheduler against the examples in the kernel's documentation, and against a naive scheduler.

use sim_core::{Draw, RequestRng, SimDuration, Time};

use super::cgroup::{CORE, Cgroup, Quota};
use super::scheduler::Scheduler;

/// A cgroup's CPU weight, the number of threads that it can run at once, and its CFS quota and period in milliseconds.
type Group = (u64, u64, Option<(u64, u64)>);
/// A job's start time, cgroup index and CPU time needed. Times are in milliseconds.
type Job = (u64, u32, f64);

fn at(millis: u64) -> Time {
    Time::ZERO + SimDuration::from_millis(millis)
}

/// Runs `jobs`, which must be sorted by start time. Returns each job's end time in milliseconds, and the scheduler's
/// final state.
fn simulate(cores: u64, groups: &[Group], jobs: &[Job]) -> (Vec<f64>, Scheduler<usize>) {
    let mut scheduler = Scheduler::new(cores * CORE);
    for &(weight, threads, quota) in groups {
        let quota = quota.map(|(runtime, period)| Quota {
            runtime: SimDuration::from_millis(runtime),
            period: SimDuration::from_millis(period),
            period_end: Time::ZERO,
        });
        scheduler.add(Cgroup::new(weight, threads * CORE, quota));
    }
    let mut ends = vec![f64::NAN; jobs.len()];
    let mut started = 0;
    let mut timer = scheduler.next();
    loop {
        let start = jobs.get(started).map(|(start, ..)| at(*start));
        let Some(now) = start.into_iter().chain(timer.map(|(due, _)| due)).min() else { return (ends, scheduler) };
        let slot = match timer {
            Some((due, slot)) if due == now => {
                if let Some(job) = scheduler.change(now, slot).pop_finished() {
                    ends[job] = now.as_secs_f64() * 1e3;
                }
                slot
            }
            _ => {
                let (_, slot, work) = jobs[started];
                scheduler.change(now, slot).push(started, SimDuration::from_nanos((work * 1e6) as u64));
                started += 1;
                slot
            }
        };
        scheduler.plan(now, slot, |_, _| {});
        timer = scheduler.next();
    }
}

/// A tick-by-tick reference for `simulate`. In each tick, each core runs a thread of the group that has had the least
/// CPU time relative to its weight.
fn simulate_naively(cores: u64, groups: &[Group], jobs: &[Job]) -> Vec<f64> {
    const TICKS: u64 = 200;
    let mut left: Vec<u64> = jobs.iter().map(|(.., work)| (work * TICKS as f64) as u64).collect();
    let mut ends = vec![f64::NAN; jobs.len()];
    let mut last_run = vec![0; jobs.len()];
    let mut spent = vec![0; groups.len()];
    let mut runtime = vec![0.0; groups.len()];
    let mut turns = 0;
    for tick in 0.. {
        if left.iter().all(|left| *left == 0) {
            break;
        }
        for (spent, (.., quota)) in spent.iter_mut().zip(groups) {
            if quota.is_some_and(|(_, period)| tick % (period * TICKS) == 0) {
                *spent = 0;
            }
        }
        let mut running = vec![0; groups.len()];
        let first_turn = turns + 1;
        let mut least = None;
        for _ in 0..cores {
            let can_run = |job: &usize| {
                let start = jobs[*job].0;
                let group = jobs[*job].1 as usize;
                let (_, threads, quota) = groups[group];
                let has_quota = quota.is_none_or(|(quota, _)| spent[group] < quota * TICKS);
                let is_waiting = start * TICKS <= tick && left[*job] > 0 && last_run[*job] < first_turn;
                is_waiting && running[group] < threads && has_quota
            };
            let key = |job: &usize| (runtime[jobs[*job].1 as usize], last_run[*job]);
            let next = (0..jobs.len()).filter(can_run).min_by(|a, b| key(a).partial_cmp(&key(b)).unwrap());
            let Some(job) = next else { break };
            let group = jobs[job].1 as usize;
            turns += 1;
            least = Some(runtime[group]);
            (last_run[job], left[job]) = (turns, left[job] - 1);
            (running[group], spent[group]) = (running[group] + 1, spent[group] + 1);
            runtime[group] += 1.0 / groups[group].0 as f64;
            if left[job] == 0 {
                ends[job] = (tick + 1) as f64 / TICKS as f64;
            }
        }
        // Cap the credit that a cgroup builds up while it is not running, as CFS does.
        let floor = least.map_or(0.0, |least| least - 4.0);
        runtime.iter_mut().for_each(|runtime: &mut f64| *runtime = runtime.max(floor));
    }
    ends
}

#[test]
fn quotas_match_the_kernel_documentation_examples() {
    for (quota, period, cores) in [(250, 250, 1.0), (1_000, 500, 2.0), (10, 50, 0.2)] {
        let (ends, scheduler) = simulate(8, &[(1, 8, Some((quota, period)))], &[(0, 0, 20_000.0); 8]);
        let used = 8.0 * 20_000.0 / ends[7];
        assert!((used / cores - 1.0).abs() < 0.01, "{quota} ms per {period} ms gives {used} cores");
        // A CPU-bound group is throttled in every period but its last.
        let counters = scheduler.group(0).latest_counters();
        assert_eq!(counters.throttled_periods + 1, counters.periods);
    }
}

#[test]
fn threads_run_at_full_speed_until_they_have_spent_the_quota_together() {
    let end = |jobs: &[Job]| simulate(8, &[(1, 8, Some((20, 100)))], jobs).0.last().unwrap().round();
    assert_eq!(end(&[(0, 0, 5.0)]), 5.0);
    assert_eq!(end(&[(0, 0, 20.0)]), 20.0);
    assert_eq!(end(&[(0, 0, 50.0)]), 210.0);
    assert_eq!(end(&[(80, 0, 50.0)]), 210.0);
    assert_eq!(end(&[(0, 0, 6.0); 4]), 101.0);
    // Unused quota does not carry over from idle periods.
    assert_eq!(end(&[(1_000, 0, 30.0)]), 1_110.0);
}

#[test]
fn cpu_unused_by_one_cgroup_goes_to_the_others_by_weight() {
    let jobs: Vec<Job> = [(0, 0, 300.0)].into_iter().chain([(0, 1, 150.0); 4]).chain([(0, 2, 75.0); 4]).collect();
    let (ends, _) = simulate(4, &[(100, 8, None), (2, 8, None), (1, 8, None)], &jobs);
    assert!(ends.iter().all(|end| (end - 300.0).abs() < 0.01), "{ends:?}");
}

#[test]
fn completion_time_saturates_instead_of_overflowing() {
    let mut scheduler = Scheduler::new(CORE);
    let slot = scheduler.add(Cgroup::new(1, u64::MAX, None));
    (0..2).for_each(|job| scheduler.change(Time::ZERO, slot).push(job, SimDuration::from_nanos(u64::MAX - 1)));
    scheduler.plan(Time::ZERO, slot, |_, _| {});
    assert_eq!(scheduler.next(), Some((Time::MAX, slot)));
}

#[test]
fn random_workloads_match_a_naive_scheduler() {
    let mut compared = 0;
    let mut different = Vec::new();
    for seed in 0..60 {
        let mut rng = RequestRng::new(seed);
        let mut below = |limit: u64| (rng.unit() * limit as f64) as u64;
        let cores = 1 + below(4);
        let groups: Vec<Group> = (0..1 + below(4))
            .map(|_| (1 + below(8), 1 + below(4), (below(2) == 0).then(|| (5 + below(30), 20))))
            .collect();
        let mut start = 0;
        let mut job = |_| {
            start += below(8);
            (start, below(groups.len() as u64) as u32, (200 + below(3_000)) as f64 / 200.0)
        };
        let jobs: Vec<Job> = (0..12).map(&mut job).collect();
        let ends = simulate(cores, &groups, &jobs).0;
        let naive = simulate_naively(cores, &groups, &jobs);
        compared += jobs.len();
        let differ = |(end, naive): &(f64, f64)| end.is_nan() || (end - naive).abs() > 0.5;
        different.extend(ends.into_iter().zip(naive).filter(differ).map(|ends| (seed, ends)));
    }
    // Allow 1% of the jobs to differ by less than one CFS period. A job that exceeds the remaining quota by just one
    // tick has to wait for the next period.
    assert!(different.len() * 100 <= compared, "{different:?}");
    assert!(different.iter().all(|(_, (end, naive))| (end - naive).abs() < 20.0), "{different:?}");
}
