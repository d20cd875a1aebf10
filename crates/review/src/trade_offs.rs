//! Weighs the drills in which a change is worse against those in which it is better.
//!
//! Readiness probes, for example, delay a restart by a few seconds, and stop a broken release. The most serious kind of
//! difference decides whether the change as a whole is worse. That order is the same in both directions, so a change and its
//! reverse are never both worse.

use std::collections::{BTreeMap, BTreeSet};

use sim_core::harm::Harm;

use super::comparison::Difference;
use super::drill::Kind;
use super::harm_metrics::Measure;
use super::results::{Effect, Finding, Review};

/// The weight of the requests that a bad release harms. It is low, because any slower rollout limits that harm.
const BAD_RELEASE_WEIGHT: f64 = 0.1;

/// The kinds of difference, most serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    RequestsWithoutFault,
    OtherWithoutFault,
    LostData,
    Blockage,
    HangingRequests,
    Requests,
    /// The pods of such a release are ready, so nothing stops it, and only the speed of the rollout makes a difference.
    RequestsInReleaseWithErrors,
    Other,
}

fn rank(difference: &Difference) -> Rank {
    match (&difference.measure, &difference.drill.kind) {
        (Measure::Requests, Kind::NoFault | Kind::AsWritten) => Rank::RequestsWithoutFault,
        (_, Kind::NoFault | Kind::AsWritten) => Rank::OtherWithoutFault,
        (Measure::Guarantees | Measure::Harm(Harm::LostWrites | Harm::DeadLetters | Harm::RepeatedOperations), _) => {
            Rank::LostData
        }
        (measure, _) if measure.is_blockage() => Rank::Blockage,
        (Measure::Hanging, _) => Rank::HangingRequests,
        (Measure::Requests, Kind::Fails) => Rank::RequestsInReleaseWithErrors,
        (Measure::Requests, _) => Rank::Requests,
        _ => Rank::Other,
    }
}

fn is_of_bad_release(difference: &Difference) -> bool {
    matches!(difference.drill.kind, Kind::Fails | Kind::Crashes)
}

fn weighted_size(difference: &Difference) -> f64 {
    difference.size() * if is_of_bad_release(difference) { BAD_RELEASE_WEIGHT } else { 1.0 }
}

/// Marks the regressions of a change that is better as a whole as trade-offs, and adds the largest one of each change to
/// the smaller margins.
pub(super) fn weigh(differences: &[Difference], review: &mut Review) {
    let mut balance = BTreeMap::<Rank, f64>::new();
    // What applying one change alone has shown is no difference between the two versions.
    for difference in differences.iter().filter(|difference| !difference.is_partial) {
        if matches!(difference.effect, Effect::Worse | Effect::Better) {
            *balance.entry(rank(difference)).or_default() += weighted_size(difference);
        }
    }
    if balance.into_values().find(|sum| *sum != 0.0).is_none_or(|sum| sum > 0.0) {
        return;
    }

    let mut seen = BTreeSet::new();
    for finding in review.findings.iter_mut().filter(|finding| finding.effect == Effect::Worse) {
        finding.effect = Effect::TradeOff;
        if seen.insert(finding.changes.clone()) {
            review.margins.push((loss(finding), finding.changes.clone()));
        }
    }
}

fn loss(finding: &Finding) -> String {
    let Finding { description, measure, base, head, .. } = finding;
    let amounts = match finding.is_share {
        true => format!("{measure} in {:.0}% of runs instead of {:.0}%", 100.0 * head, 100.0 * base),
        false => format!("{head} {measure} per run instead of {base}"),
    };
    format!("The change is better as a whole, but worse if {description}: {amounts}.")
}
