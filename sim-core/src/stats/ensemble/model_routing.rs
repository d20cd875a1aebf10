//! Routing between a cheap, weak model and a strong model.
//!
//! Questions are grouped by topic or by the weak model's confidence. Sending only some groups to the strong model can
//! achieve most of its accuracy with a fraction of the calls. A router is defined by the order in which it sends groups
//! to the strong model. Ordering by accuracy gain gives the ideal (oracle) router. Ordering by confidence gives a
//! cascade, which calls the weak model first.

/// A group of questions that are routed to the same model.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Group {
    /// The group's fraction of all questions.
    pub share: f64,
    /// The weak model's accuracy on this group.
    pub weak: f64,
    /// The strong model's accuracy on this group.
    pub strong: f64,
}

/// Computes the trade-off of sending the first 0, 1, 2, ... groups to the strong model. Each entry holds the fraction
/// of questions that the strong model receives, and the overall accuracy.
pub fn escalate(groups: &[Group]) -> Vec<[f64; 2]> {
    let mut now = [0.0, groups.iter().map(|group| group.share * group.weak).sum()];
    let mut all = vec![now];
    for group in groups {
        now = [now[0] + group.share, now[1] + group.share * (group.strong - group.weak)];
        all.push(now);
    }
    all
}
