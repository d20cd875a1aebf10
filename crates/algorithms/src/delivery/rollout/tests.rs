//! Tests of the rollout strategies against a minimal cluster that applies their plans.

use sim_core::stats::Histogram;
use sim_core::{Draw, Ratio, RequestRng};

use super::analysis::{Analysis, Check, ErrorRate, mann_whitney};
use super::bandit::{Bandit, Thompson};
use super::*;
use crate::kubernetes::amount::Amount;

/// A minimal cluster whose pods start at once and become available one sync later.
struct FakeCluster {
    rollout: Box<dyn RollOut>,
    now: Time,
    replicas: u32,
    replicas_before: u32,
    sets: [SetView; 2],
    weight: u32,
    error_rate: u64,
    /// Whether pods of the new version ever become available.
    starts: bool,
    /// The number of pods of the old version that are unavailable.
    stable_down: u32,
    plans: Vec<Plan>,
}

impl FakeCluster {
    fn new(rollout: &dyn Settings, replicas: u32) -> FakeCluster {
        let full = SetView { spec: replicas, pods: replicas, ready: replicas, available: replicas, ending: 0 };
        let sets = [full, SetView::default()];
        FakeCluster {
            rollout: rollout.build(),
            now: Time::ZERO,
            replicas,
            replicas_before: replicas,
            sets,
            weight: 0,
            error_rate: 0,
            starts: true,
            stable_down: 0,
            plans: Vec::new(),
        }
    }

    /// Reconciles the rollout `syncs` times, five seconds apart, with 100 requests to each version in each interval.
    fn run(&mut self, syncs: usize) -> &Plan {
        for _ in 0..syncs {
            let seen = |requests: u64, errors: u64| {
                let mut seen = Observed::default();
                (0..requests).for_each(|index| {
                    seen.record(
                        if index >= errors { Outcome::Ok } else { Outcome::Error },
                        SimDuration::from_millis(10),
                    )
                });
                seen
            };
            let stable = seen(100, 0);
            let canary = seen(100, self.error_rate);
            let [stable_set, canary_set] = self.sets;
            let view = View {
                replicas: self.replicas,
                replicas_before: std::mem::replace(&mut self.replicas_before, self.replicas),
                stable: stable_set,
                canary: canary_set,
                older: &[],
                weight: self.weight,
                stable_seen: &stable,
                canary_seen: &canary,
            };
            let plan = self.rollout.look(self.now, &view);
            for (index, (set, spec)) in self.sets.iter_mut().zip([plan.stable, plan.canary]).enumerate() {
                let available = match index {
                    0 => set.pods.min(spec).saturating_sub(self.stable_down),
                    _ if self.starts => set.pods.min(spec),
                    _ => 0,
                };
                *set = SetView { spec, pods: spec, ready: available, available, ending: 0 };
            }
            self.weight = plan.traffic.map_or(0, |traffic| traffic.canary);
            self.now = self.now + SimDuration::from_secs(5);
            self.plans.push(plan);
        }
        self.plans.last().expect("the rollout has produced a plan")
    }

    /// Returns the phases of the rollout so far, without repetitions.
    fn phases(&self) -> Vec<Phase> {
        let mut phases: Vec<Phase> = self.plans.iter().map(|plan| plan.phase).collect();
        phases.dedup();
        phases
    }
}

fn errors(max: f64) -> Vec<Check> {
    vec![Check::ErrorRate(ErrorRate { max: Some(Ratio::new(max)), above_stable: None })]
}

#[test]
fn rolling_update_completes_within_surge_and_unavailability_limits() {
    for (replicas, surge, unavailable) in [(10, 1, 0), (10, 0, 3), (7, 3, 2), (1, 0, 0), (40, 10, 10)] {
        let max_surge = Amount::Count(surge);
        let max_unavailable = Amount::Count(unavailable);
        let settings = Rolling { max_surge, max_unavailable, ..Rolling::default() };
        let mut cluster = FakeCluster::new(&settings, replicas);
        cluster.run(200);
        assert_eq!(cluster.phases().last(), Some(&Phase::Promoted), "{replicas} {surge} {unavailable}");
        let (surge, unavailable) = sync::fenceposts(max_surge, max_unavailable, replicas);
        for plan in &cluster.plans {
            assert!(plan.stable + plan.canary <= replicas + surge, "{plan:?}");
            assert!(plan.stable + plan.canary + unavailable >= replicas, "{plan:?}");
        }
    }
}

#[test]
fn scaling_in_the_middle_of_a_rolling_update_keeps_both_versions_in_proportion() {
    let mut cluster = FakeCluster::new(&Rolling::default(), 10);
    while cluster.sets[1].available < 5 {
        cluster.run(1);
    }
    // Scale down to the number of pods that the new version already has, before the update is complete.
    cluster.replicas = cluster.sets[1].available;
    let [stable, canary] = cluster.sets.map(|set| set.spec);
    let plan = cluster.run(1).clone();
    let share = |stable: u32, canary: u32| f64::from(canary) / f64::from(stable + canary);
    assert!((share(plan.stable, plan.canary) - share(stable, canary)).abs() < 0.1, "{plan:?}");
}

#[test]
fn rolling_update_stalls_if_new_pods_never_start_and_rolls_back_with_undo() {
    let deadline = SimDuration::from_secs(60);
    let settings = Rolling { progress_deadline: deadline, ..Rolling::default() };
    let mut cluster = FakeCluster::new(&settings, 8);
    cluster.starts = false;
    let plan = cluster.run(60).clone();
    assert_eq!((plan.phase, plan.reason), (Phase::Stalled, Some(Reason::ProgressDeadline)));
    assert!(plan.stable >= 6, "at most 25% may be unavailable: {plan:?}");
    let mut cluster = FakeCluster::new(&Rolling { undo: true, ..settings }, 8);
    cluster.starts = false;
    let plan = cluster.run(120).clone();
    assert_eq!((plan.phase, plan.stable, plan.canary), (Phase::RolledBack, 8, 0));
}

#[test]
fn good_canary_is_promoted_and_bad_canary_is_rolled_back() {
    let analysis = Analysis { checks: errors(0.02), interval: SimDuration::from_secs(10), ..Analysis::default() };
    let steps = vec![
        canary::Step::SetWeight(20),
        canary::Step::Analysis(analysis),
        canary::Step::SetWeight(60),
        canary::Step::Pause(SimDuration::from_secs(10)),
    ];
    for dynamic_stable_scale in [false, true] {
        let settings = Canary { steps: steps.clone(), dynamic_stable_scale, ..Canary::default() };
        let mut good = FakeCluster::new(&settings, 10);
        let plan = good.run(60).clone();
        assert!(plan.done && plan.phase == Phase::Promoted && (plan.stable, plan.canary) == (0, 10), "{plan:?}");
        let mut bad = FakeCluster::new(&settings, 10);
        bad.error_rate = 5;
        let plan = bad.run(60).clone();
        assert_eq!((plan.phase, plan.reason), (Phase::RolledBack, Some(Reason::ErrorRate)));
        assert!(plan.done && (plan.stable, plan.canary) == (10, 0) && plan.judged >= 200, "{plan:?}");
        assert!(bad.plans.iter().all(|plan| plan.traffic.is_none_or(|traffic| traffic.canary <= 20)));
    }
}

#[test]
fn bad_canary_loses_traffic_at_once_even_if_stable_pods_are_down() {
    let analysis = Analysis { checks: errors(0.02), interval: SimDuration::from_secs(10), ..Analysis::default() };
    let steps = vec![canary::Step::SetWeight(50), canary::Step::Pause(SimDuration::from_secs(600))];
    let settings = Canary { steps, analysis: Some(analysis), ..Canary::default() };
    let mut cluster = FakeCluster::new(&settings, 10);
    (cluster.error_rate, cluster.stable_down) = (50, 2);
    while cluster.run(1).reason != Some(Reason::ErrorRate) {
        assert!(cluster.plans.len() < 20, "{:?}", cluster.phases());
    }
    assert!(cluster.plans.iter().any(|plan| plan.traffic.is_some_and(|traffic| traffic.canary == 50)));
    assert_eq!(cluster.run(1).traffic, Some(Traffic::default()));
    // A canary whose pods have all died gets no traffic either.
    let mut cluster = FakeCluster::new(&settings, 10);
    cluster.run(4);
    (cluster.starts, cluster.stable_down) = (false, 2);
    cluster.run(1);
    assert_eq!(cluster.run(1).traffic, Some(Traffic::default()));
}

#[test]
fn blue_green_switches_all_traffic_at_once_in_both_directions() {
    let after = Analysis { checks: errors(0.02), interval: SimDuration::from_secs(10), ..Analysis::default() };
    let settings = BlueGreen { after: Some(after), ..BlueGreen::default() };
    for (error_rate, end) in [(0, Phase::Promoted), (10, Phase::RolledBack)] {
        let mut cluster = FakeCluster::new(&settings, 4);
        cluster.error_rate = error_rate;
        assert_eq!(cluster.run(60).phase, end);
        let weights = cluster.plans.iter().filter_map(|plan| plan.traffic).map(|traffic| traffic.canary);
        assert!(weights.clone().all(|weight| weight == 0 || weight == 100) && weights.max() == Some(100));
    }
}

#[test]
fn progressive_rollout_advances_only_while_checks_pass() {
    let settings = Progressive {
        checks: errors(0.02),
        step_weight: Some(20),
        max_weight: Some(50),
        interval: SimDuration::from_secs(10),
        ..Progressive::default()
    };
    let mut cluster = FakeCluster::new(&settings, 6);
    cluster.run(60);
    assert_eq!(cluster.phases(), [Phase::Progressing, Phase::Promoting, Phase::Finalising, Phase::Promoted]);
    let mut bad = FakeCluster::new(&settings, 6);
    bad.error_rate = 5;
    assert_eq!((bad.run(60).phase, bad.phases()), (Phase::RolledBack, vec![Phase::Progressing, Phase::RolledBack]));
}

#[test]
fn mann_whitney_test_is_significant_only_if_the_distributions_differ() {
    let sample = |shift: u64, count: u64| {
        let mut sample = Histogram::default();
        (0..count).for_each(|index| sample.record(10_000 + 37 * (index * 7_919 % 101) + shift));
        sample
    };
    let none = mann_whitney::shift(&sample(0, 300), &sample(0, 300), 0.98);
    assert!(none.low <= 0.0 && none.high >= 0.0 && !none.is_high(0.25), "{none:?}");
    let up = mann_whitney::shift(&sample(2_000, 300), &sample(0, 300), 0.98);
    assert!((up.estimate - 2_000.0).abs() < 100.0 && up.is_high(0.25), "{up:?}");
    let few = mann_whitney::shift(&sample(300, 5), &sample(0, 5), 0.98);
    assert!(!few.is_high(0.25), "five samples are not significant: {few:?}");
}

/// Runs an A/B test. `good` holds the number of good responses per 1,000 for the old and the new version. `lost` of
/// every 1,000 requests to the new version never complete. Returns the final phase, its reason and the number of
/// requests to the new version.
fn run_ab_test(rollout: &dyn RollOut, good: [u64; 2], lost: u64, seed: u64) -> (Phase, Option<Reason>, u64) {
    let mut rng = RequestRng::new(seed);
    let full = SetView { spec: 4, pods: 4, ready: 4, available: 4, ending: 0 };
    let mut rollout = dyn_clone::clone_box(rollout);
    let mut now = Time::ZERO;
    let mut traffic = Traffic::default();
    loop {
        let mut seen = [Observed::default(), Observed::default()];
        for _ in 0..200 {
            let version = usize::from(rng.below(100) < traffic.canary as usize);
            if version == 0 || rng.below(1_000) >= lost as usize {
                let is_good = rng.below(1_000) < good[version] as usize;
                seen[version].record(if is_good { Outcome::Ok } else { Outcome::Error }, SimDuration::from_millis(10));
            }
        }
        let view = View {
            replicas: 4,
            replicas_before: 4,
            stable: full,
            canary: full,
            older: &[],
            weight: traffic.canary,
            stable_seen: &seen[0],
            canary_seen: &seen[1],
        };
        let plan = rollout.look(now, &view);
        if let Phase::Promoted | Phase::RolledBack = plan.phase {
            return (plan.phase, plan.reason, plan.judged);
        }
        traffic = plan.traffic.expect("the plan has a traffic split");
        now = plan.again.expect("an unfinished rollout has a next step");
    }
}

/// Returns A/B test settings sized to detect a difference of five percentage points from a baseline of 90%.
fn five_points() -> AbTest {
    AbTest { baseline: Ratio::new(0.9), effect: Ratio::new(0.05), ..AbTest::default() }
}

#[test]
fn ab_test_meets_its_false_positive_rate_and_power() {
    let found = |settings: &AbTest, good: [u64; 2]| {
        settings.validate().unwrap();
        let rollout = settings.build();
        let ends = (0..400).map(|seed| run_ab_test(&*rollout, good, 0, seed).1);
        ends.filter(|reason| !matches!(reason, Some(Reason::NoGain | Reason::Inconclusive))).count()
    };
    // Each accepted range is the expected count plus or minus four standard errors.
    let false_positives = found(&five_points(), [900, 900]);
    assert!((3..=37).contains(&false_positives), "expected 5% false positives: {false_positives}");
    let worse = found(&five_points(), [900, 850]);
    assert!((288..=352).contains(&worse), "expected 80% power for a five-point difference: {worse}");
    let false_positives = found(&AbTest { looks: None, ..five_points() }, [900, 900]);
    assert!(false_positives <= 20, "expected at most 5% false positives over 60 looks: {false_positives}");
}

#[test]
fn ab_test_promotes_only_a_better_version_that_passes_its_checks() {
    let end = |settings: &AbTest, good: [u64; 2], lost: u64| run_ab_test(&*settings.build(), good, lost, 1);
    let test = five_points();
    assert_eq!(end(&test, [850, 950], 0).0, Phase::Promoted);
    assert_eq!(end(&test, [950, 850], 0).1, Some(Reason::ErrorRate));
    assert_eq!(
        end(&test, [850, 950], 300).1,
        Some(Reason::SampleRatio),
        "unfinished requests cause a sample ratio mismatch"
    );
    let guarded = AbTest { checks: errors(0.01), ..test.clone() };
    assert_eq!(end(&guarded, [850, 950], 0).1, Some(Reason::ErrorRate), "a better variant must still pass its checks");
    // A bandit sends fewer requests to the worse version than a fixed split does.
    let (phase, reason, fewer) =
        end(&AbTest { bandit: Some(Bandit::Thompson(Thompson {})), ..test.clone() }, [950, 850], 0);
    let half = test.demands()[0].requests;
    assert_eq!((phase, reason), (Phase::RolledBack, Some(Reason::NoGain)));
    assert!(fewer < half / 2, "{fewer} of {half}");
}
