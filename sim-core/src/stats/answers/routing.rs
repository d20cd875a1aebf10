//! Routing between a cheap, weak model and a strong model.
//!
//! Questions are grouped by subject or by the weak model's confidence. Sending the right groups to the strong model
//! achieves most of its accuracy with a fraction of its calls. The order of the groups defines the router: ordering by
//! accuracy gain is an oracle, and ordering by confidence is a cascade, which calls the weak model first.

/// Questions that go the same way.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Group {
    /// Their share of all.
    pub share: f64,
    /// The share of them that the weak model has right.
    pub weak: f64,
    /// The share that the strong one has right.
    pub strong: f64,
}

/// What comes of sending no group to the strong model, the first, the first two, and so on: the share of all
/// questions that it gets, and the share that is answered rightly.
pub fn escalate(groups: &[Group]) -> Vec<[f64; 2]> {
    let mut now = [0.0, groups.iter().map(|group| group.share * group.weak).sum()];
    let mut all = vec![now];
    for group in groups {
        now = [now[0] + group.share, now[1] + group.share * (group.strong - group.weak)];
        all.push(now);
    }
    all
}
