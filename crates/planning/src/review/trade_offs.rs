//! Weighs the drills in which a change is worse against those in which it is better.
//!
//! Readiness probes, for example, delay a restart by a few seconds, and stop a broken release. The most serious kind of
//! difference decides whether the change as a whole is worse. That order is the same in both directions, so a change and its
//! reverse are never both worse.

use std::collections::BTreeMap;

use sim_core::harm::Harm;

use super::comparison::Difference;
use super::drill::Kind;
use super::harm_metrics::Measure;
use super::results::{Effect, Finding, Review};

/// A change passes despite its losses if it prevents this many bad requests for each one that it causes.
const GAIN_PER_LOSS: f64 = 3.0;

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

/// Marks the regressions of a change that is better as a whole as trade-offs. The review gets a doubt, unless each loss is
/// the small price of a gain.
pub(super) fn weigh(differences: &[Difference], review: &mut Review) {
    let all = Vec::from_iter(differences.iter().zip(&review.findings));
    let [losses, gains] = [Effect::Worse, Effect::Better]
        .map(|effect| Vec::from_iter(all.iter().copied().filter(|(own, _)| own.effect == effect)));
    let mut balance = BTreeMap::<Rank, f64>::new();
    // What applying one change alone has shown is no difference between the two versions.
    for (own, _) in losses.iter().chain(&gains).filter(|(own, _)| !own.is_partial) {
        *balance.entry(rank(own)).or_default() += weighted_size(own);
    }
    let Some((decisive, _)) = balance.into_iter().find(|(_, sum)| *sum != 0.0).filter(|(_, sum)| *sum < 0.0) else {
        return;
    };
    let counted = |own: &&(&Difference, &Finding)| !is_of_bad_release(own.0);
    let saved: f64 =
        gains.iter().filter(counted).filter(|(own, _)| rank(own) == Rank::Requests).map(|(own, _)| -own.size()).sum();
    let lost: f64 = losses.iter().map(|(own, _)| weighted_size(own)).sum();
    let is_price = |(loss, finding): &(&Difference, &Finding)| {
        let has_gain = |change: &usize| gains.iter().filter(counted).any(|(_, gain)| gain.changes.contains(change));
        matches!(rank(loss), Rank::Requests | Rank::RequestsInReleaseWithErrors)
            && !matches!(loss.drill.kind, Kind::Surge(_))
            && finding.changes.iter().all(has_gain)
    };
    let is_cheap = decisive == Rank::Blockage || saved >= GAIN_PER_LOSS * lost;
    if let Some((loss, _)) = losses.iter().find(|own| !is_cheap || !is_price(own)) {
        let doubt = format!("The change is better as a whole, but worse if {}.", loss.drill.describe());
        review.doubts.push(doubt);
    }
    review.findings.iter_mut().filter(|own| own.effect == Effect::Worse).for_each(|own| own.effect = Effect::TradeOff);
}
