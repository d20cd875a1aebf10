//! Checks that example programs from earlier releases still compile unchanged.
//!
//! The two `custom_balancer.rs` programs are built as Cargo examples, and `.ci/run` also runs them.

// The releases that wrote storage formats 1 and 2 have identical `mm1` and `phold` examples, so only one copy of each
// is compiled.
#[expect(dead_code, reason = "only compiled")]
#[path = "../fixtures/format-1/examples/mm1.rs"]
mod mm1;
#[expect(dead_code, reason = "only compiled")]
#[path = "../fixtures/format-1/examples/phold.rs"]
mod phold;

#[expect(dead_code, reason = "only compiled")]
#[path = "../fixtures/format-2/examples/outage_pictures.rs"]
mod outage_pictures;

use language::Loaded;
use models::balance::{BackendId, Backends, Balance, Choice};
use models::service::ServiceId;
use models::world::World;
use sim_core::{Draw, Time};

use crate::support;

/// A test balancer that picks at random from the backends cached by its last `changed` call.
struct Cached {
    open: Vec<BackendId>,
    can_duplicate: bool,
}

impl Balance for Cached {
    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, _: &Backends) -> Option<BackendId> {
        let untried: Vec<_> = self.open.iter().filter(|id| !choice.tried.contains(id)).collect();
        (!untried.is_empty()).then(|| *untried[choice.draws.below(untried.len())])
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.open = backends.open_ids().to_vec();
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        self.can_duplicate.then(|| Box::new(Cached { open: self.open.clone(), can_duplicate: true }) as _)
    }
}

#[test]
fn a_custom_balancer_without_duplicate_support_gives_the_same_results_in_a_canary_release() {
    let Loaded { scenario, inputs, .. } = support::load("bad-canary", &["duration=70s", "replications=1"]);
    let [shared, copied] = [false, true].map(|can_duplicate| {
        let prepare = |world: &mut World| {
            world.set_balancer(ServiceId(0), Box::new(Cached { open: Vec::new(), can_duplicate }));
            *world = world.clone();
        };
        gameday_analysis::run::run_with(&scenario, &inputs, &prepare, &(), &Default::default()).results
    });
    assert_eq!(shared.digest, copied.digest);
    assert!(shared.metric("run", "", "failed").unwrap().value > 0.0, "the bad version received requests");
}
