//! Budgets for retries: when much fails, trying again makes it worse, so only some of it is tried again.
//!
//! A budget knows the calls of a client, or of all of them, and says whether one more attempt is within it. What is not is
//! not put off but dropped: the failure goes to the caller. Sources: Envoy's retry budget and `max_retries`; Brooker, "Fixing retries with token buckets and
//! circuit breakers" (2022), whose published program `retry-strategies-brooker` is from; gRPC's A6 (retry throttling);
//! Finagle's `RetryBudget`.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time, forward_check};

use crate::support::refuse::refuse;

/// How many retries there may be.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Budget {
    /// Each call brings a share of a token, a retry costs one: one for ten calls at "10%", and so many more in the beginning.
    Tokens {
        /// What a call brings.
        per_call: Ratio,
        /// The most that can be saved up, and what there is in the beginning.
        size: u32,
    },
    /// Each failure costs a token, each success brings a share of one; below half of them nothing is tried again (gRPC).
    Throttle {
        /// What a success brings.
        per_success: Ratio,
        /// The most there can be, and what there is in the beginning.
        size: u32,
    },
    /// So many retries for the calls of the last 10 s, and 10 a second more (Finagle).
    Share(Ratio),
    /// None while more than this share of all attempts so far has failed.
    Failures(Ratio),
    /// So many under way at once: this share of all calls that are, and some in any case (Envoy).
    AtOnce {
        /// The share. Default 20%.
        #[serde(default = "a_fifth")]
        share: Ratio,
        /// How many in any case. Default 3.
        #[serde(default = "three")]
        min: u32,
    },
}

fn a_fifth() -> Ratio {
    Ratio::new(0.2)
}

fn three() -> u32 {
    3
}

/// Slices of Finagle's ten seconds.
const SLICES: usize = 10;
const WINDOW: SimDuration = SimDuration::from_secs(10);
/// What a call brings there, and a retry costs at 100 %.
const UNIT: i64 = 1_000;
/// Retries that are there without any call.
const RESERVE: i64 = 100;

impl Budget {
    /// Whether the settings make sense; the error says what does not.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let (Budget::Tokens { per_call: share, .. }
        | Budget::Throttle { per_success: share, .. }
        | Budget::Share(share)
        | Budget::AtOnce { share, .. }
        | Budget::Failures(share)) = *self;
        refuse!(share > Ratio::ONE, "budget", "{share} is more than a retry for each call");
        if let Budget::AtOnce { min: 1.., .. } = self {
            return Ok(());
        }
        refuse!(share == Ratio::ZERO, "budget", "with 0% there are no retries; leave them out instead");
        let (Budget::Tokens { size, .. } | Budget::Throttle { size, .. }) = *self else { return Ok(()) };
        if size < 2 {
            let error = SettingsError::at("size", format_args!("{size} is too little for a single retry; at least 2"));
            return Err(error.under("budget"));
        }
        Ok(())
    }

    forward_check!(pub fn check(&self));

    /// What there is in the beginning.
    pub(super) fn open(self) -> BudgetBalance {
        let left = match self {
            Budget::Tokens { size, .. } | Budget::Throttle { size, .. } => i64::from(size) * UNIT,
            Budget::Share(_) | Budget::Failures(_) | Budget::AtOnce { .. } => 0,
        };
        BudgetBalance {
            budget: self,
            left,
            slices: [0; SLICES],
            slice: 0,
            attempts: 0,
            failures: 0,
            calls: 0,
            retries: 0,
        }
    }
}

/// What is left of a budget; tokens in thousandths.
#[derive(Clone, Copy, Debug)]
pub(super) struct BudgetBalance {
    budget: Budget,
    left: i64,
    /// What came and went in each slice of the last ten seconds, and which is the present one.
    slices: [i64; SLICES],
    slice: u64,
    attempts: u64,
    failures: u64,
    /// Under way, and how many of them have been sent again.
    calls: u32,
    retries: u32,
}

impl BudgetBalance {
    /// A call begins.
    pub(super) fn began(&mut self, now: Time) {
        self.calls += 1;
        match self.budget {
            Budget::Tokens { per_call, size } => {
                self.left = (self.left + units(per_call)).min(i64::from(size) * UNIT);
            }
            Budget::Share(_) => *self.slice(now) += UNIT,
            Budget::Throttle { .. } | Budget::Failures(_) | Budget::AtOnce { .. } => {}
        }
    }

    /// A call is over.
    pub(super) fn over(&mut self) {
        self.calls -= 1;
    }

    /// A retry has ended.
    pub(super) fn retried(&mut self) {
        self.retries -= 1;
    }

    /// An attempt has ended.
    pub(super) fn ended(&mut self, ok: bool) {
        self.attempts += 1;
        self.failures += u64::from(!ok);
        if let Budget::Throttle { per_success, size } = self.budget {
            let left = self.left + if ok { units(per_success) } else { -UNIT };
            self.left = left.clamp(0, i64::from(size) * UNIT);
        }
    }

    /// Whether one more attempt is within it, which is then spent.
    pub(super) fn spend(&mut self, now: Time) -> bool {
        let may = self.pays(now);
        self.retries += u32::from(may);
        may
    }

    fn pays(&mut self, now: Time) -> bool {
        match self.budget {
            Budget::Tokens { .. } => {
                let may = self.left > UNIT;
                self.left -= if may { UNIT } else { 0 };
                may
            }
            Budget::Throttle { size, .. } => 2 * self.left > i64::from(size) * UNIT,
            Budget::Share(share) => {
                let cost = (UNIT as f64 / share.fraction()) as i64;
                self.slice(now);
                let may = RESERVE * cost + self.slices.iter().sum::<i64>() >= cost;
                *self.slice(now) -= if may { cost } else { 0 };
                may
            }
            Budget::AtOnce { share, min } => self.retries < min.max((share.fraction() * f64::from(self.calls)) as u32),
            Budget::Failures(most) => self.failures as f64 <= most.fraction() * self.attempts as f64,
        }
    }

    /// The present slice; those that are more than ten seconds old are empty again.
    fn slice(&mut self, now: Time) -> &mut i64 {
        let present = now.as_nanos() / (WINDOW / SLICES as u64).as_nanos();
        for passed in (self.slice + 1..=present).rev().take(SLICES) {
            self.slices[passed as usize % SLICES] = 0;
        }
        self.slice = present;
        &mut self.slices[present as usize % SLICES]
    }
}

fn units(share: Ratio) -> i64 {
    (share.fraction() * UNIT as f64).round() as i64
}
