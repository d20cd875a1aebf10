//! Automatic model selection: a multi-armed bandit sends most calls to the model with the most good responses.
//!
//! A response is good if it is correct and arrives within the latency limit. A caller sees failures and latency at
//! once, but learns whether a prediction was correct only from feedback, such as a label or a user's rating. Only a
//! percentage of the calls is therefore scored. A response that arrives in time is scored after a delay. Only the
//! latest scores count, so the bandit adapts when a model gets better or worse.
//!
//! Sources: the selection policies of Clipper (Crankshaw et al., 2017) and Seldon Core's bandit routers; Garivier and
//! Moulines (2011) for the sliding window.
//!
//! Not modelled: training and hyperparameter search, choices that depend on the request, and the cost of a model.

use std::collections::VecDeque;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::{BackendId, Backends, Balance, BuildContext, Choice, Picked, Settings, Settled};
use crate::delivery::rollout::bandit::{Arm, Bandit, Thompson};
use crate::outcome::Outcome;
use crate::support::validation::refuse;

const WINDOW_MAX: u32 = 1_000_000;

/// Automatic model selection. A multi-armed bandit learns which of a `Balance` step's alternative calls most often
/// returns a correct response in time.
///
/// Limitations: it selects among models that are already deployed. Training and hyperparameter search are not modelled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct BestModel {
    /// The bandit algorithm. Default: `Thompson()`.
    pub bandit: Bandit,
    /// The latency limit of a good response. If omitted, every correct response is good, and a model that hangs is
    /// noticed only by a `Timeout` on its call.
    pub within: Option<SimDuration>,
    /// The percentage of calls that are scored, for example by a label or a user's rating. Default: 100%.
    pub feedback: Ratio,
    /// The time until it is known whether a response was correct. Failures and late responses count at once. Default: 0s.
    pub delay: SimDuration,
    /// The size of the sliding window: the choice is based on this many of the most recent scores, counted over all
    /// models. Default: 2000.
    pub window: u32,
}

impl Default for BestModel {
    fn default() -> BestModel {
        let bandit = Bandit::Thompson(Thompson {});
        BestModel { bandit, within: None, feedback: Ratio::ONE, delay: SimDuration::ZERO, window: 2_000 }
    }
}

impl Settings for BestModel {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            self.feedback == Ratio::ZERO || self.feedback > Ratio::ONE,
            "feedback",
            "must be greater than 0% and at most 100%, found {}",
            self.feedback
        );
        refuse!(
            !(1..=WINDOW_MAX).contains(&self.window),
            "window",
            "must be between 1 and {WINDOW_MAX}, found {}",
            self.window
        );
        refuse!(self.within == Some(SimDuration::ZERO), "within", "must be greater than 0s");
        self.bandit.validate().map_err(|error| error.under("bandit"))
    }

    fn build(&self, _: &BuildContext) -> Box<dyn Balance> {
        let (models, delayed, scores, candidates) = Default::default();
        Box::new(Selector { settings: self.clone(), models, delayed, scores, candidates })
    }
}

#[derive(Clone)]
struct Selector {
    settings: BestModel,
    models: Vec<Model>,
    /// Scores whose feedback has not arrived yet, as (arrival time, model, whether the response was good).
    delayed: VecDeque<(Time, BackendId, bool)>,
    /// The scores in the window, oldest first.
    scores: VecDeque<(BackendId, bool)>,
    /// The bandit arms of the models that the current call may use. The buffer is reused to avoid allocations.
    candidates: Vec<Arm>,
}

#[derive(Clone, Default)]
struct Model {
    arm: Arm,
    /// The send times of this model's calls that are in flight and have not yet exceeded the latency limit.
    sent: VecDeque<Time>,
    /// A running total that grows by the `feedback` fraction with each call. Whenever it reaches 1, that call is scored
    /// and 1 is subtracted.
    credit: f64,
}

impl Selector {
    /// Decides whether to score this call to `model`, so that the fraction `feedback` of its calls is scored.
    fn is_sampled(&mut self, model: BackendId) -> bool {
        let credit = &mut self.models[model.index()].credit;
        *credit += self.settings.feedback.fraction();
        let is_sampled = *credit >= 1.0;
        *credit -= f64::from(u8::from(is_sampled));
        is_sampled
    }

    fn record(&mut self, model: BackendId, is_good: bool) {
        self.models[model.index()].arm.record(is_good);
        self.scores.push_back((model, is_good));
    }

    /// Scores calls in flight as bad once they exceed the latency limit, because they may never complete.
    fn expire(&mut self, now: Time) {
        let Some(limit) = self.settings.within else { return };
        for model in (0..self.models.len() as u32).map(BackendId) {
            while self.models[model.index()].sent.pop_front_if(|sent| now.since(*sent) > limit).is_some() {
                if self.is_sampled(model) {
                    self.record(model, false);
                }
            }
        }
    }

    fn learn(&mut self, now: Time) {
        self.expire(now);
        while let Some((_, model, is_good)) = self.delayed.pop_front_if(|(known, ..)| *known <= now) {
            self.record(model, is_good);
        }
        let excess = self.scores.len().saturating_sub(self.settings.window as usize);
        for (model, was_good) in self.scores.drain(..excess) {
            let arm = &mut self.models[model.index()].arm;
            arm.plays -= 1;
            arm.wins -= u64::from(was_good);
        }
    }
}

impl Balance for Selector {
    fn pick(&mut self, now: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        self.learn(now);
        self.candidates.clear();
        self.candidates.extend(backends.candidates(choice.tried).map(|id| self.models[id.index()].arm));
        if self.candidates.is_empty() {
            return None;
        }
        backends.candidates(choice.tried).nth(self.settings.bandit.pick(&self.candidates, choice.draws))
    }

    fn sent(&mut self, now: Time, picked: Picked, _: &Backends) {
        self.models[picked.backend.index()].sent.extend(self.settings.within.map(|_| now));
    }

    fn settled(&mut self, now: Time, Picked { backend: model, .. }: Picked, settled: &Settled, _: &Backends) {
        // Ignore a call that exceeded the latency limit: `expire` is responsible for scoring it.
        if self.settings.within.is_some_and(|limit| settled.latency > limit) {
            return;
        }
        let sent = &mut self.models[model.index()].sent;
        sent.remove(sent.partition_point(|sent| now.since(*sent) > settled.latency));
        // Do not score cancelled or invalid calls: they say nothing about the model's quality.
        if matches!(settled.outcome, Outcome::Cancelled | Outcome::Invalid) || !self.is_sampled(model) {
            return;
        }
        match settled.outcome.is_ok() {
            true => self.delayed.push_back((now + self.settings.delay, model, settled.outcome == Outcome::Ok)),
            false => self.record(model, false),
        }
    }

    fn changed(&mut self, _: Time, backends: &Backends) {
        self.models.resize(backends.len(), Model::default());
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
