//! Failover after a fixed delay, as performed by a managed service or an on-call operator.
//!
//! The most up-to-date follower is promoted.
//!
//! Not modelled: slower operator response at night. Use the scenario's `actions` for that.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{RequestRng, SimDuration, Time};

use super::{Promote, Settings, Verdict, View};

/// Promotes the most up-to-date follower after a fixed delay, for example `After("1min")`.
///
/// Limitations: the delay is the same by day and by night. Use `actions` to vary an operator's response time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct After(pub SimDuration);

impl Settings for After {
    fn build(&self) -> Box<dyn Promote> {
        Box::new(*self)
    }
}

impl Promote for After {
    fn look(&mut self, now: Time, view: &View<'_>, _rng: &mut RequestRng) -> Verdict {
        let at = view.lost_since + self.0;
        if now < at {
            return Verdict::Again(at);
        }
        let best = view.copies.iter().min_by_key(|copy| (copy.missing_writes, copy.id));
        best.map_or(Verdict::Again(Time::MAX), |copy| Verdict::Promote(copy.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::component::database::CopyId;
    use crate::component::database::failover::Candidate;

    #[test]
    fn the_most_up_to_date_follower_is_promoted_after_the_delay() {
        let mut failover = After(SimDuration::from_secs(60)).build();
        let mut look = |secs, lacking: &[u64]| {
            let copies = lacking.iter().zip(0..);
            let copies: Vec<Candidate> = copies
                .map(|(missing_writes, id)| Candidate { id: CopyId(id), missing_writes: *missing_writes, reaches: 1 })
                .collect();
            let view =
                View { lost_since: Time::ZERO, copies: &copies, all: copies.len() + 1, masters_reached: 0, masters: 1 };
            failover.look(Time::ZERO + SimDuration::from_secs(secs), &view, &mut RequestRng::new(0))
        };
        assert_eq!(look(0, &[4, 2, 2]), Verdict::Again(Time::ZERO + SimDuration::from_secs(60)));
        assert_eq!(look(60, &[]), Verdict::Again(Time::MAX));
        assert_eq!(look(75, &[4, 2, 2]), Verdict::Promote(CopyId(1)));
    }
}
