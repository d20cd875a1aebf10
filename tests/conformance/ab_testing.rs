//! Compares A/B test statistics, voting and model routers with results from scipy, statsmodels, exact sums and dynamic
//! programming.
//!
//! Not tested: the number of calls that published routers needed to reach a score, because the cases do not give the
//! quality of the two models.

use models::rollout::bandit::{Arm, Bandit, EpsilonGreedy, Thompson, Ucb1};
use serde::Deserialize;
use serde_json::{Value, json};
use sim_core::stats::ensemble::{Answers, Group, escalate, log_odds, majority, weighted_vote};
use sim_core::stats::experiment::sequential::{Rule, stops};
use sim_core::stats::experiment::{
    Aim, Difference, chi_square, mann_whitney, mann_whitney_exact, newcombe, pooled_z, rejects, sample_ratio, slope,
    welch,
};
use sim_core::stats::{Interval, Welford, normal_p_value, student_p_value};
use sim_core::{Draw, Ratio, RequestRng};

use crate::case_result::Case;
use crate::json_cases::{Plain, parameters, parameters_except};
use crate::nginx_and_haproxy_balancing::each_supported;

/// Runs each conformance case in `file`, choosing the statistical function to test by the case's `kind`.
pub(crate) fn experiments(file: &str) -> Vec<Case> {
    let name = |Plain { id, kind, .. }: &Plain| format!("{id} {kind}");
    let unsupported = |Plain { kind, .. }: &Plain| {
        (kind == "routing-published").then_some("the source does not give the accuracy of the two models")
    };
    each_supported(file, name, unsupported, |Plain { kind, input, expected, .. }| {
        // Each match arm returns the computed result, a relative tolerance and an absolute tolerance. The absolute
        // tolerance allows for expected values that are rounded to a few decimal places.
        let (found, error_max, rounding) = match kind.as_str() {
            "two-proportion-z" => (two_proportions(input)?, 1e-6, 0.0),
            "welch" => (welchs(input)?, 1e-6, 0.0),
            "mann-whitney" => (ranks(input)?, 1e-6, 0.0),
            "sample-size-proportions" => (size_for_shares(input)?, 0.0, 0.0),
            "sample-size-means" => (size_for_means(input)?, 0.0, 0.0),
            "exact-rejection-rate" => (rejection(input)?, 1e-6, 0.0),
            "cuped" => (cuped(input)?, 1e-6, 0.0),
            "sample-ratio-mismatch" => (ratio(input)?, 1e-6, 0.0),
            "shadow-comparison" => (shadow(input)?, 1e-6, 0.0),
            "group-sequential" => (bounds(input)?, 1e-4, 5e-9),
            "peeking" => (peeking(input)?, 1e-4, 5e-7),
            "group-sequential-power" => (power(input)?, 1e-4, 5e-7),
            "msprt" => (always_valid(input)?, 1e-6, 5e-9),
            "bandit" => return bandit(input, expected),
            "majority-vote" | "correlated-vote" => (votes(input)?, 1e-6, 0.0),
            "weighted-vote" => (weighted(input)?, 1e-6, 5e-9),
            "model-routing" => (routing(input)?, 1e-6, 0.0),
            "routing-by-class" => (by_class(input, expected)?, 1e-6, 0.0),
            "cascade" => (cascade(input)?, 1e-6, 0.0),
            _ => return Err(format!("unknown kind {kind}")),
        };
        agree("", expected, &found, &|wanted, found| {
            // The last term allows for rounding errors in sums that should be zero.
            (found - wanted).abs() <= error_max * wanted.abs() + rounding + 1e-14
        })
    })
}

/// Compares every number in `expected` with the corresponding one in `found`.
fn agree(place: &str, expected: &Value, found: &Value, close: &dyn Fn(f64, f64) -> bool) -> Result<(), String> {
    match (expected, found) {
        (Value::Object(fields), _) => fields.iter().try_for_each(|(name, expected)| match found.get(name) {
            Some(found) => agree(&format!("{place} {name}"), expected, found, close),
            None => Err(format!("unknown name {name}")),
        }),
        (Value::Array(list), Value::Array(others)) if list.len() == others.len() => {
            let each = |(index, (expected, found)): (usize, (&Value, &Value))| {
                agree(&format!("{place}[{index}]"), expected, found, close)
            };
            list.iter().zip(others).enumerate().try_for_each(each)
        }
        _ if expected == found => Ok(()),
        _ if expected.as_f64().zip(found.as_f64()).is_some_and(|(expected, found)| close(expected, found)) => Ok(()),
        _ => Err(format!("{place}: {found} instead of {expected}")),
    }
}

/// The observations of an A/B test's control and variant groups.
#[derive(Deserialize)]
struct Arms<T> {
    control: T,
    variant: T,
}

fn two_proportions(input: &Value) -> Result<Value, String> {
    let Arms { control, variant } = parameters(input)?;
    let z = pooled_z(control, variant);
    let ends = |interval: Interval| [interval.low, interval.high];
    Ok(json!({
        "z_pooled": z,
        "p_two_sided": normal_p_value(z),
        "ci95_wald": ends(Difference::of_shares(control, variant).interval(0.95)),
        "ci95_newcombe": newcombe(control, variant, 0.95).map(ends),
    }))
}

fn welchs(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Arm {
        mean: f64,
        sd: f64,
        n: u64,
    }
    let Arms { control, variant } = parameters(input)?;
    let summary = |Arm { mean, sd, n }: Arm| Welford::new(n, mean, sd * sd);
    let (t, df) = welch(&summary(control), &summary(variant));
    Ok(json!({ "t": t, "df": df, "p_two_sided": student_p_value(df, t) }))
}

fn ranks(input: &Value) -> Result<Value, String> {
    let Arms::<Vec<f64>> { control, variant } = parameters(input)?;
    let (u, p) = mann_whitney(&control, &variant);
    let exact = mann_whitney_exact(u, control.len(), variant.len());
    Ok(json!({ "U_variant": u, "p_normal_with_continuity": p, "p_exact": exact }))
}

#[derive(Deserialize)]
struct Errors {
    alpha_two_sided: f64,
    power: f64,
}

impl From<Errors> for Aim {
    fn from(Errors { alpha_two_sided, power }: Errors) -> Aim {
        Aim { alpha: alpha_two_sided, power }
    }
}

fn size_for_shares(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Shares {
        p_control: f64,
        p_variant: f64,
    }
    let Shares { p_control, p_variant } = parameters_except(input, &["alpha_two_sided", "power"])?;
    let aim = Aim::from(parameters_except::<Errors>(input, &["p_control", "p_variant"])?);
    Ok(json!({
        "n_per_arm_unpooled": aim.shares(p_control, p_variant),
        "n_per_arm_pooled_null": aim.shares_pooled(p_control, p_variant),
        "n_per_arm_arcsine": aim.shares_by_arcs(p_control, p_variant),
    }))
}

fn size_for_means(input: &Value) -> Result<Value, String> {
    let effect = input["effect_in_sd"].as_f64().ok_or("there is no effect")?;
    let aim = Aim::from(parameters_except::<Errors>(input, &["effect_in_sd"])?);
    Ok(json!({ "n_per_arm_t": aim.means_by_student(effect), "n_per_arm_normal": aim.means(effect) }))
}

fn rejection(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Input {
        n_per_arm: u64,
        p_control: f64,
        p_variant: f64,
        alpha_two_sided: f64,
        test: String,
    }
    let Input { n_per_arm, p_control, p_variant, alpha_two_sided, test } = parameters(input)?;
    match test.as_str() {
        "pooled z" => Ok(json!({ "rejects": rejects(n_per_arm, p_control, p_variant, alpha_two_sided) })),
        _ => Err(format!("unknown test {test}")),
    }
}

fn cuped(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Arm {
        before: Vec<f64>,
        during: Vec<f64>,
    }
    let Arms::<Arm> { control, variant } = parameters(input)?;
    let pairs =
        |arm: &Arm| arm.before.iter().zip(&arm.during).map(|(before, during)| [*before, *during]).collect::<Vec<_>>();
    let control = pairs(&control);
    let variant = pairs(&variant);
    let theta = slope(&[control.clone(), variant.clone()].concat());
    let less = |times: f64| {
        let rest = |arm: &[[f64; 2]]| arm.iter().map(|[before, during]| during - times * before).collect();
        Difference::of_means(&rest(&control), &rest(&variant))
    };
    let plain = less(0.0);
    let adjusted = less(theta);
    Ok(json!({
        "theta": theta,
        "difference_plain": plain.value,
        "difference_adjusted": adjusted.value,
        "se_plain": plain.error,
        "se_adjusted": adjusted.error,
    }))
}

fn ratio(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Input {
        counts: Vec<u64>,
        planned_ratio: Vec<f64>,
    }
    let Input { counts, planned_ratio } = parameters(input)?;
    let p = sample_ratio(&counts, &planned_ratio);
    Ok(json!({ "chi2": chi_square(&counts, &planned_ratio), "p": p, "mismatch_at_0.001": p < 0.001 }))
}

fn shadow(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Input {
        both_right: u64,
        only_old_right: u64,
        only_new_right: u64,
        both_wrong: u64,
    }
    let Input { both_right, only_old_right, only_new_right, both_wrong } = parameters(input)?;
    let answers = Answers { both: both_right, first: only_old_right, second: only_new_right, neither: both_wrong };
    let [old, new] = answers.accuracy();
    Ok(json!({
        "disagreement": answers.disagreement(),
        "accuracy_old": old,
        "accuracy_new": new,
        "kappa": answers.kappa(),
        "mcnemar_exact_p": answers.p_value(),
        "mcnemar_chi2_corrected": answers.chi_square(),
    }))
}

fn planned(input: &Value) -> Result<Vec<f64>, String> {
    #[derive(Deserialize)]
    struct Input {
        rule: String,
        looks: u32,
        alpha_two_sided: f64,
    }
    let Input { rule, looks, alpha_two_sided } = parameters_except(input, &["mean_of_final_z"])?;
    let rule = match rule.as_str() {
        "pocock" => Rule::Pocock,
        "obrien-fleming" => Rule::ObrienFleming,
        _ => return Err(format!("unknown rule {rule}")),
    };
    Ok(rule.bounds(looks, alpha_two_sided))
}

fn bounds(input: &Value) -> Result<Value, String> {
    let bounds = planned(input)?;
    Ok(json!({ "alpha_spent": stops(&bounds, 0.0), "z_bounds": bounds }))
}

fn power(input: &Value) -> Result<Value, String> {
    let mean = input["mean_of_final_z"].as_f64().ok_or("there is no mean")?;
    let stops = stops(&planned(input)?, mean);
    let found: f64 = stops.iter().sum();
    let looks = stops.iter().zip(1..).map(|(stops, look)| stops * f64::from(look)).sum::<f64>();
    let mean_looks = looks + (1.0 - found) * stops.len() as f64;
    Ok(json!({ "power": found, "stop_at_look": stops, "mean_looks": mean_looks }))
}

fn peeking(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Input {
        looks: usize,
        z_each_look: f64,
        equal_information: bool,
    }
    let Input { looks, z_each_look, equal_information } = parameters(input)?;
    if !equal_information {
        return Err("looks are equally far from each other".to_owned());
    }
    Ok(json!({ "false_alarm_rate": stops(&vec![z_each_look; looks], 0.0).iter().sum::<f64>() }))
}

fn always_valid(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Input {
        control: Vec<f64>,
        variant: Vec<f64>,
        sigma2: f64,
        tau2: f64,
    }
    let Input { control, variant, sigma2, tau2 } = parameters(input)?;
    let mut sum = 0.0;
    let mut p = 1.0_f64;
    let mut found = Vec::new();
    for (pair, (control, variant)) in control.iter().zip(&variant).enumerate() {
        sum += variant - control;
        let pairs = (pair + 1) as f64;
        let ratio = Difference { value: sum / pairs, error: (2.0 * sigma2 / pairs).sqrt() }.likelihood_ratio(tau2);
        p = p.min(1.0 / ratio);
        found.push((ratio, p));
    }
    Ok(json!({
        "likelihood_ratio": found.iter().map(|(ratio, _)| *ratio).collect::<Vec<f64>>(),
        "always_valid_p": found.iter().map(|(_, p)| *p).collect::<Vec<f64>>(),
        "first_pair_with_p_under_0.05": found.iter().position(|(_, p)| *p < 0.05).map(|pair| pair + 1),
    }))
}

/// Checks a multi-armed bandit policy by simulation, with a tolerance of 3.5 standard errors. After a mismatch, it
/// tries again with three times as many trials.
fn bandit(input: &Value, expected: &Value) -> Result<(), String> {
    #[derive(Deserialize)]
    struct Input {
        policy: String,
        arms: Vec<f64>,
    }
    let Input { policy, arms } = parameters(input)?;
    let bandit = match policy.as_str() {
        "thompson" => Bandit::Thompson(Thompson::default()),
        "ucb1" => Bandit::Ucb1(Ucb1::default()),
        _ => {
            let epsilon = policy.strip_prefix("epsilon-greedy-").and_then(|epsilon| epsilon.parse().ok());
            let epsilon = epsilon.ok_or_else(|| format!("unknown policy {policy}"))?;
            Bandit::EpsilonGreedy(EpsilonGreedy { epsilon: Ratio::new(epsilon) })
        }
    };
    let best = arms.iter().copied().fold(0.0, f64::max);
    let by_plays = expected.as_object().ok_or("nothing is expected")?;
    for (plays, expected) in by_plays {
        let plays: u32 = plays.parse().map_err(|_| format!("{plays} is no number of plays"))?;
        let look = |seed: u64, trials: u32| {
            let mut rng = RequestRng::new(seed);
            let mut regret = Welford::default();
            let mut first = Welford::default();
            for _ in 0..trials {
                let mut seen = vec![Arm::default(); arms.len()];
                for _ in 0..plays {
                    let arm = bandit.pick(&seen, &mut rng);
                    seen[arm].record(rng.chance(arms[arm]));
                }
                regret.record(seen.iter().zip(&arms).map(|(seen, mean)| seen.plays as f64 * (best - mean)).sum());
                first.record(seen[0].plays as f64);
            }
            for (name, found) in [("expected_regret", regret), ("expected_pulls_of_arm_1", first)] {
                let wanted = expected[name].as_f64().ok_or_else(|| format!("{name} is missing"))?;
                let error = found.standard_error().ok_or("one trial is none")?;
                if (found.mean() - wanted).abs() > 3.5 * error + 1e-8 {
                    return Err(format!("{name} of {plays}: {} +- {error} instead of {wanted}", found.mean()));
                }
            }
            Ok(())
        };
        look(1, 30_000).or_else(|_| look(2, 90_000))?;
    }
    Ok(())
}

fn votes(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Input {
        accuracy: f64,
        #[serde(default)]
        pairwise_correlation_of_correctness: f64,
        k: Vec<u32>,
    }
    let Input { accuracy, pairwise_correlation_of_correctness, k } =
        parameters_except(input, &["classifiers", "model"])?;
    let vote = |voters: &u32| majority(accuracy, pairwise_correlation_of_correctness, *voters);
    Ok(json!({ "accuracy": k.iter().map(vote).collect::<Vec<f64>>() }))
}

fn weighted(input: &Value) -> Result<Value, String> {
    let accuracies: Vec<f64> = parameters(&input["accuracies"])?;
    let weights: Vec<f64> = accuracies.iter().map(|accuracy| log_odds(*accuracy)).collect();
    Ok(json!({
        "best_single": accuracies.iter().copied().fold(0.0, f64::max),
        "plain_majority": weighted_vote(&accuracies, &vec![1.0; accuracies.len()]),
        "log_odds_vote": weighted_vote(&accuracies, &weights),
        "log_odds_weights": weights,
    }))
}

fn routing(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Input {
        both_right: u64,
        only_strong_right: u64,
        only_weak_right: u64,
        both_wrong: u64,
    }
    // Ignore `questions`, `strong` and `weak`, which only name the benchmark and the two models.
    let Input { both_right, only_strong_right, only_weak_right, both_wrong } =
        parameters_except(input, &["questions", "strong", "weak"])?;
    let answers = Answers { both: both_right, first: only_weak_right, second: only_strong_right, neither: both_wrong };
    let [weak, strong] = answers.accuracy();
    // Random routing sends a fraction of the questions to the strong model, regardless of their difficulty.
    let random =
        |share: f64| escalate(&[Group { share, weak, strong }, Group { share: 1.0 - share, weak, strong }])[1][1];
    // An oracle sends a question to the strong model only if the strong model gets it right and the weak one does not.
    let share = only_strong_right as f64 / answers.count() as f64;
    let rest = Group { share: 1.0 - share, weak: weak / (1.0 - share), strong: 0.0 };
    let [strong_calls, accuracy] = escalate(&[Group { share, weak: 0.0, strong: 1.0 }, rest])[1];
    Ok(json!({
        "weak_accuracy": weak,
        "strong_accuracy": strong,
        "random_routing_accuracy": { "0.2": random(0.2), "0.5": random(0.5), "0.8": random(0.8) },
        "perfect_routing": { "strong_calls": strong_calls, "accuracy": accuracy },
        "disagreement": answers.disagreement(),
    }))
}

/// Routes questions by class, and computes the accuracy for each fraction of calls to the strong model that `expected`
/// lists. Copies the header row from `expected`.
fn by_class(input: &Value, expected: &Value) -> Result<Value, String> {
    let classes: std::collections::BTreeMap<String, [u64; 4]> = parameters(&input["classes"])?;
    let mut classes: Vec<[u64; 4]> = classes.into_values().collect();
    let count = |class: &[u64; 4]| class.iter().sum::<u64>() as f64;
    let all: f64 = classes.iter().map(count).sum();
    // Compute each gain with a single division, so that equal gains compare exactly equal and the stable sort keeps
    // them in name order.
    let gain = |class: &[u64; 4]| (class[1] as f64 - class[2] as f64) / count(class);
    classes.sort_by(|left, right| gain(right).total_cmp(&gain(left)));
    let group = |class: &[u64; 4]| {
        let [both, second, first, neither] = *class;
        let [weak, strong] = Answers { both, first, second, neither }.accuracy();
        Group { share: count(class) / all, weak, strong }
    };
    let found = escalate(&classes.iter().map(group).collect::<Vec<Group>>());
    let points = expected["frontier"].as_array().ok_or("there is no frontier")?;
    let point = |point: &Value| match point[0].as_u64() {
        Some(classes) => {
            let [calls, accuracy] = found.get(classes as usize).copied().unwrap_or_default();
            json!([classes, calls, accuracy])
        }
        None => point.clone(),
    };
    Ok(json!({ "frontier": points.iter().map(point).collect::<Vec<Value>>() }))
}

fn cascade(input: &Value) -> Result<Value, String> {
    #[derive(Deserialize)]
    struct Bucket {
        confidence: f64,
        share: f64,
        cheap_right: f64,
        dear_right: f64,
    }
    #[derive(Deserialize)]
    struct Input {
        buckets: Vec<Bucket>,
        cheap_call_costs: f64,
        dear_call_costs: f64,
    }
    let Input { mut buckets, cheap_call_costs, dear_call_costs } = parameters_except(input, &["rule"])?;
    buckets.sort_by(|left, right| left.confidence.total_cmp(&right.confidence));
    let group = |bucket: &Bucket| Group { share: bucket.share, weak: bucket.cheap_right, strong: bucket.dear_right };
    let found = escalate(&buckets.iter().map(group).collect::<Vec<Group>>()).into_iter().enumerate();
    let point = |(escalated, [calls, accuracy]): (usize, [f64; 2])| {
        json!([escalated, cheap_call_costs + calls * dear_call_costs, accuracy])
    };
    Ok(json!({ "escalated_buckets_cost_accuracy": found.map(point).collect::<Vec<Value>>() }))
}
