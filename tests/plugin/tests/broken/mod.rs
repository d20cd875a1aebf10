//! Deliberately broken strategies, which the contract tests must reject.

use std::panic::catch_unwind;

use gameday::models::balance::{self, BackendId, Backends, Balance, BuildContext, Choice};
use gameday::models::component::cache::{Entries, EntryId, Evict, EvictionSettings, IncomingEntry};
use gameday::models::outcome::Outcome;
use gameday::models::place::NodeId;
use gameday::models::policy::{self, Admit, CallContext, Policy, Settle};
use gameday::models::schedule::{ClassId, Cluster, Score};
use gameday::sim_core::Time;
use gameday::{Registry, contract};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
struct Broken {}

impl balance::Settings for Broken {
    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        Box::new(Broken {})
    }
}

impl Balance for Broken {
    fn pick(&mut self, _: Time, _: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        backends.open_ids().first().copied()
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(Broken {}))
    }
}

impl policy::Settings for Broken {
    fn check(&self) -> Result<(), String> {
        Ok(())
    }

    fn build(&self) -> Box<dyn Policy> {
        Box::new(Broken {})
    }
}

impl Policy for Broken {
    fn admit(&mut self, _: Time, _: &mut CallContext<'_>) -> Admit {
        Admit::Hold(None)
    }

    fn settle(&mut self, _: Time, _: &mut CallContext<'_>, outcome: Outcome) -> Settle {
        Settle::Deliver(outcome)
    }
}

impl Score for Broken {
    fn score(&mut self, _: &Cluster, _: ClassId, nodes: &[NodeId], scores: &mut Vec<i64>) -> bool {
        scores.extend(nodes.iter().map(|_| 101));
        true
    }
}

impl EvictionSettings for Broken {
    fn build(&self, _capacity: u64, _entries: u64) -> Box<dyn Evict> {
        Box::new(Broken {})
    }
}

impl Evict for Broken {
    fn found(&mut self, _: &mut Entries, _: EntryId) {}

    fn evict(&mut self, _: &mut Entries, _: &IncomingEntry) {}
}

#[test]
fn each_contract_test_fails_for_a_strategy_that_breaks_it() {
    let registry = Registry::new("broken", "1").balancer::<Broken>("IgnoresTried").policy::<Broken>("HoldsForever");
    registry.score::<Broken>("TooHigh").eviction::<Broken>("EvictsNothing").install().unwrap();
    let cases: [(fn(), &str); 4] = [
        (|| contract::balancer("IgnoresTried"), "must pick a candidate"),
        (|| contract::policy("HoldsForever"), "every call must end"),
        (|| contract::score("TooHigh"), "0 to 100"),
        (|| contract::eviction("EvictsNothing"), "evict"),
    ];
    for (test, expected) in cases {
        let panic = catch_unwind(test).expect_err(expected);
        let message = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
        assert!(message.is_some_and(|message| message.contains(expected)), "{message:?}");
    }
}
