use proptest::prelude::*;
use sim_core::Seed;

use super::*;

const INTERVAL: SimDuration = SimDuration::from_millis(10);

fn context(counts: &[u64]) -> BuildContext {
    let mut context = BuildContext::default();
    let trace = CountTrace { interval: INTERVAL, counts: counts.to_vec() };
    context.traces.insert_counts("log.csv", "requests", trace);
    context
}

fn settings(scale: f64, from: SimDuration) -> Counts {
    Counts { file: "log.csv".to_owned(), column: "requests".to_owned(), scale: Ratio::new(scale), from }
}

/// Generates all arrival times, in nanoseconds, from the recorded request count of each interval.
fn arrivals(settings: &Counts, counts: &[u64], seed: u64) -> Vec<u64> {
    let mut rng = Seed::new(seed).stream("counts");
    let mut running = settings.build(&context(counts));
    std::iter::from_fn(|| running.next(&mut rng)).map(Time::as_nanos).collect()
}

/// How many arrivals each interval holds.
fn binned(arrivals: &[u64], intervals: usize) -> Vec<u64> {
    let mut bins = vec![0; intervals];
    arrivals.iter().for_each(|time| bins[(time / INTERVAL.as_nanos()) as usize] += 1);
    bins
}

/// The reference rate at `fraction` of the way through interval `index`, in arrivals per interval.
fn rate(counts: &[u64], index: usize, fraction: f64) -> f64 {
    let count = |index: isize| {
        let inside = usize::try_from(index).ok().and_then(|index| counts.get(index));
        *inside.unwrap_or(&counts[index.clamp(0, counts.len() as isize - 1) as usize]) as f64
    };
    let index = index as isize;
    let edge = |left: f64, right: f64| ((left + right) / 2.0).min(2.0 * left.min(right));
    let left = edge(count(index - 1), count(index));
    let right = edge(count(index), count(index + 1));
    let middle = 2.0 * count(index) - (left + right) / 2.0;
    if fraction < 0.5 {
        left + (middle - left) * fraction * 2.0
    } else {
        middle + (right - middle) * (fraction - 0.5) * 2.0
    }
}

fn counts() -> impl Strategy<Value = Vec<u64>> {
    prop::collection::vec(prop_oneof![2 => Just(0), 3 => 1..5_u64, 3 => 0..300_u64, 1 => 0..5_000_u64], 1..12)
}

proptest! {
    #[test]
    fn arrivals_are_sorted_and_match_the_recorded_count_of_every_interval(counts in counts(), seed: u64) {
        let arrivals = arrivals(&settings(1.0, SimDuration::ZERO), &counts, seed);
        prop_assert!(arrivals.is_sorted());
        prop_assert_eq!(binned(&arrivals, counts.len()), counts);
    }

    #[test]
    fn scaled_cumulative_counts_are_accurate_to_half_a_request(counts in counts(), scale in 0.0..3.0_f64) {
        let bins = binned(&arrivals(&settings(scale, SimDuration::ZERO), &counts, 1), counts.len());
        let (mut total, mut recorded) = (0, 0);
        for (bin, count) in bins.into_iter().zip(counts) {
            total += bin;
            recorded += count;
            prop_assert!((total as f64 - recorded as f64 * scale).abs() <= 0.5 + 1e-6);
            prop_assert!(count > 0 || bin == 0);
        }
    }

    #[test]
    fn the_rate_is_continuous_non_negative_and_integrates_to_the_recorded_count(counts in counts()) {
        let density = |index: usize| {
            let before = index.checked_sub(1).map_or(counts[index], |before| counts[before]);
            let after = counts.get(index + 1).copied().unwrap_or(counts[index]);
            Density::new(1.0, before, counts[index], after)
        };
        for index in (0..counts.len()).filter(|&index| counts[index] > 0) {
            let [first, second] = density(index).halves;
            let count = counts[index] as f64;
            prop_assert!((first.area + second.area - 1.0).abs() < 1e-12);
            for fraction in [0.0, 0.3, 0.5, 0.8, 1.0] {
                let got = if fraction < 0.5 {
                    first.rate + first.slope * fraction
                } else {
                    second.rate + second.slope * (fraction - 0.5)
                };
                let expected = rate(&counts, index, fraction);
                prop_assert!(expected > -1e-9);
                prop_assert!((got * count - expected).abs() < 1e-9 * (1.0 + expected), "{index} {fraction}");
            }
            if index + 1 < counts.len() {
                let jump = rate(&counts, index, 1.0) - rate(&counts, index + 1, 0.0);
                prop_assert!(jump.abs() < 1e-9 * count);
            }
        }
    }

    #[test]
    fn a_start_offset_skips_earlier_arrivals(counts in counts(), seed: u64, share in 0.0..1.0_f64) {
        let from = (INTERVAL * counts.len() as u64).scale(share);
        let whole = arrivals(&settings(1.0, SimDuration::ZERO), &counts, seed);
        let part = arrivals(&settings(1.0, from), &counts, seed);
        let intervals = |times: &[u64], from: u64| -> usize {
            let next = (from / INTERVAL.as_nanos() + 1) * INTERVAL.as_nanos();
            times.iter().filter(|&&time| time >= next).count()
        };
        let shifted: Vec<u64> = part.iter().map(|time| time + from.as_nanos()).collect();
        prop_assert!(shifted.is_sorted());
        prop_assert_eq!(intervals(&shifted, from.as_nanos()), intervals(&whole, from.as_nanos()));
        if from < INTERVAL {
            // If the start offset `from` lies in the first interval, both runs use the same random numbers. Their
            // arrivals from that offset on must then be identical.
            let kept: Vec<u64> = whole.into_iter().filter(|&time| time >= from.as_nanos()).collect();
            prop_assert_eq!(shifted, kept);
        }
    }
}

/// Divides each interval into 50 bins, and compares the arrivals per bin with the expected rate by Pearson's chi-square
/// test. Each interval's count is fixed, which leaves 49 degrees of freedom per interval.
#[test]
fn arrivals_within_an_interval_follow_the_interpolated_rate() {
    const CELLS: usize = 50;
    let counts = [40, 400, 300, 0, 7, 7, 2_000];
    let runs = 400;
    let mut cells = vec![0.0; CELLS * counts.len()];
    for seed in 0..runs {
        for time in arrivals(&settings(1.0, SimDuration::ZERO), &counts, seed) {
            cells[(time as usize * CELLS) / INTERVAL.as_nanos() as usize] += 1.0;
        }
    }
    let mut chi_square = 0.0;
    for (cell, &observed) in cells.iter().enumerate() {
        let fraction = (cell % CELLS) as f64 / CELLS as f64;
        // The rate at a bin's midpoint gives its exact expected count, because the rate changes slope only at bin
        // boundaries.
        let expected = rate(&counts, cell / CELLS, fraction + 0.5 / CELLS as f64) / CELLS as f64 * runs as f64;
        if expected > 0.0 {
            chi_square += (observed - expected) * (observed - expected) / expected;
        } else {
            assert_eq!(observed, 0.0);
        }
    }
    // With 6 non-empty intervals of 49 degrees of freedom each, chi-square has mean 294 and standard deviation 24.
    // Allow about three deviations.
    assert!((294.0 - 75.0..294.0 + 75.0).contains(&chi_square), "{chi_square}");
}

/// If 20 arrivals at a constant rate are independent, the number in the first half of their interval is binomial.
#[test]
fn arrivals_within_an_interval_are_independent() {
    let runs = 10_000;
    let mut sum = 0.0;
    let mut squares = 0.0;
    for seed in 0..runs {
        let half = INTERVAL.as_nanos() / 2;
        let early =
            arrivals(&settings(1.0, SimDuration::ZERO), &[20], seed).iter().filter(|&&time| time < half).count();
        sum += early as f64;
        squares += (early * early) as f64;
    }
    let mean = sum / runs as f64;
    let variance = squares / runs as f64 - mean * mean;
    assert!((mean - 10.0).abs() < 0.08, "{mean}");
    assert!((variance - 5.0).abs() < 0.25, "{variance}");
}

#[test]
fn a_start_offset_beyond_the_recording_is_rejected() {
    let context = context(&[1, 2]);
    assert_eq!(settings(1.0, SimDuration::from_millis(19)).validate(&context), Ok(()));
    let error = settings(1.0, SimDuration::from_millis(20)).validate(&context).unwrap_err().to_string();
    assert_eq!(error, "from: must be before the end of \"log.csv\" (20ms)");
}
