//! Prefix-cache-aware routing for language models: prompts with a common prefix go to the replica that has cached it.
//!
//! The balancer records which prompts it sent to each replica. A new prompt goes to the replica with the longest
//! matching prefix if the match is long enough, and otherwise to the least loaded replica. When load is too unbalanced,
//! every prompt goes to the least loaded replica, so that one popular prefix cannot overload a replica.
//!
//! Source: SGLang's router 0.3.2, from its source code and recorded runs.
//!
//! Not modelled: eviction of old prompts from the router's memory, and the order in which its server map breaks ties.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::rng::hash_words;
use sim_core::{Ratio, SettingsError, Time};

use super::{BackendId, Backends, Balance, BuildContext, Choice, Settings};
use crate::support::validation::refuse;

/// Prefix-cache-aware routing: picks the replica with the longest matching prompt prefix, unless load is unbalanced.
///
/// Limitations: the router never forgets old prompts, and does not break ties in the same order as SGLang.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CacheAware {
    /// The minimum prefix match. A replica matches only if its cached prefix covers more than this percentage of the
    /// prompt. Default: 30%. Upstream: SGLang `cache_threshold`.
    pub cache_threshold: Ratio,
    /// Load is unbalanced if the busiest replica exceeds the least busy by more than this many calls in flight, and
    /// `balance_rel_threshold` is also exceeded. Default: 64. Upstream: SGLang `balance_abs_threshold`.
    pub balance_abs_threshold: u32,
    /// Load is unbalanced if the ratio of calls in flight between the busiest and the least busy replica is above this
    /// value, and `balance_abs_threshold` is also exceeded. Default: 1.5. Upstream: SGLang `balance_rel_threshold`.
    pub balance_rel_threshold: f64,
    /// Percentage of the prompt that calls with the same key have in common. Default: the `prefix` of the Llm component
    /// that they use, as a percentage of the mean prompt length, or 100% if there is none.
    pub shared: Option<Ratio>,
}

impl Default for CacheAware {
    fn default() -> CacheAware {
        CacheAware {
            cache_threshold: Ratio::new(0.3),
            balance_abs_threshold: 64,
            balance_rel_threshold: 1.5,
            shared: None,
        }
    }
}

impl Settings for CacheAware {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.cache_threshold > Ratio::ONE, "cache_threshold", "must be at most 100%");
        refuse!(self.shared.is_some_and(|shared| shared > Ratio::ONE), "shared", "must be at most 100%");
        let fits = self.balance_rel_threshold.is_finite() && self.balance_rel_threshold >= 1.0;
        refuse!(!fits, "balance_rel_threshold", "must be at least 1, found {}", self.balance_rel_threshold);
        Ok(())
    }

    fn build(&self, context: &BuildContext) -> Box<dyn Balance> {
        Box::new(Router::new(CacheAware { shared: self.shared.or(context.shared), ..*self }))
    }
}

/// A segment of a prompt, as (document ID, length). For example, `(7, 100)` is the prefix of document 7 that has length
/// 100.
pub type Part = (u64, u32);

/// The prompt length to assume when the balancer knows only a request's key and not its prompt.
const LENGTH: u32 = 1_000;

/// Routes prompts by a record of the prefixes that were sent to each backend.
#[derive(Clone, Debug)]
pub struct Router {
    settings: CacheAware,
    /// How much of each document has been sent to each backend, as a prefix length. The key is (hash of the text before
    /// the document, document ID, backend).
    sent: BTreeMap<(u64, u64, BackendId), u32>,
}

impl Router {
    /// Creates a router with no recorded prompts.
    pub fn new(settings: CacheAware) -> Router {
        Router { settings, sent: BTreeMap::new() }
    }

    /// The length of the longest prefix of `text` that was already sent to the backend.
    fn matched_prefix(&self, text: &[Part], to: BackendId) -> u32 {
        let mut before = 0;
        let mut known = 0;
        for &(document, length) in text {
            let sent = self.sent.get(&(before, document, to)).map_or(0, |sent| length.min(*sent));
            known += sent;
            if sent < length {
                break;
            }
            before = hash_words(&[before, document, u64::from(length)]);
        }
        known
    }

    /// Returns the best backend for a prompt, or several if they tie. The prompt begins with `text` and has a total
    /// length of `length`. `servers` lists each backend with its calls in flight.
    pub fn best(&self, text: &[Part], length: u32, servers: &[(BackendId, u32)]) -> Vec<BackendId> {
        let calls = || servers.iter().map(|(_, calls)| *calls);
        let (Some(least), Some(most)) = (calls().min(), calls().max()) else { return Vec::new() };
        let CacheAware { cache_threshold, balance_abs_threshold, balance_rel_threshold, .. } = self.settings;
        let is_uneven =
            most - least > balance_abs_threshold && f64::from(most) > f64::from(least) * balance_rel_threshold;
        if !is_uneven {
            let known: Vec<u32> = servers.iter().map(|(id, _)| self.matched_prefix(text, *id)).collect();
            let longest = known.iter().copied().max().unwrap_or(0);
            if f64::from(longest) > cache_threshold.fraction() * f64::from(length) {
                return servers
                    .iter()
                    .zip(known)
                    .filter(|(_, known)| *known == longest)
                    .map(|((id, _), _)| *id)
                    .collect();
            }
        }
        servers.iter().filter(|(_, calls)| *calls == least).map(|(id, _)| *id).collect()
    }

    /// Records that `text` was sent to the backend.
    pub fn send(&mut self, text: &[Part], to: BackendId) {
        let mut before = 0;
        for &(document, length) in text {
            let sent = self.sent.entry((before, document, to)).or_default();
            *sent = length.max(*sent);
            before = hash_words(&[before, document, u64::from(length)]);
        }
    }
}

impl Balance for Router {
    fn follows(&self) -> super::Follows {
        super::Follows::Connections
    }

    fn pick(&mut self, _: Time, choice: &mut Choice<'_>, backends: &Backends) -> Option<BackendId> {
        let servers = backends.candidates(choice.tried).map(|id| (id, backends.connections[id.index()]));
        let servers: Vec<(BackendId, u32)> = servers.collect();
        let text = [(choice.key, (f64::from(LENGTH) * self.settings.shared.unwrap_or(Ratio::ONE).fraction()) as u32)];
        let best = *self.best(&text, LENGTH, &servers).first()?;
        self.send(&text, best);
        Some(best)
    }

    fn renewed(&mut self, backend: BackendId) {
        self.sent.retain(|(_, _, to), _| *to != backend);
    }

    fn duplicate(&self) -> Option<Box<dyn Balance>> {
        Some(Box::new(self.clone()))
    }
}
