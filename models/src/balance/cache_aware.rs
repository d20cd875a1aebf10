//! Texts that begin alike go to the same server: a language model there has read the beginning, and keeps it.
//!
//! The balancer remembers what it has sent where. The next text goes to whoever was sent the longest part of it, if that is
//! enough of it, and else to the least busy. So that one popular text does not bury a server under calls, the least busy gets the
//! next whatever it is once the calls are spread too unevenly. After sglang's router (0.3.2), recorded and read.
//!
//! Left out: that it forgets old texts when there are too many, and which of several equals its map of servers names first.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::rng::hash_words;
use sim_core::{Ratio, SettingsError, Time, forward_check};

use super::{BackendId, Backends, Balance, BuildContext, Choice, Settings};
use crate::support::refuse::refuse;

/// The server that has read most of the text, unless the calls are spread too unevenly.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CacheAware {
    /// A server has to know more than this share of a text. Default 30%.
    pub cache_threshold: Ratio,
    /// Calls are spread too unevenly if the busiest server has so many more than the idlest. Default 64.
    pub balance_abs_threshold: u32,
    /// And more than so many times as many. Default 1.5.
    pub balance_rel_threshold: f64,
    /// How much of their texts calls with the same key have in common. Default the `prefix` of the Llm that they use, as a share of an
    /// average prompt; all where there is none.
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
        refuse!(self.cache_threshold > Ratio::ONE, "cache_threshold", "nobody knows more than the whole text");
        refuse!(
            self.shared.is_some_and(|shared| shared > Ratio::ONE),
            "shared",
            "texts have no more in common than all"
        );
        let fits = self.balance_rel_threshold.is_finite() && self.balance_rel_threshold >= 1.0;
        refuse!(!fits, "balance_rel_threshold", "must be at least 1, found {}", self.balance_rel_threshold);
        Ok(())
    }

    forward_check!();

    fn build(&self, surroundings: &BuildContext) -> Box<dyn Balance> {
        Box::new(Router::new(CacheAware { shared: self.shared.or(surroundings.shared), ..*self }))
    }
}

/// A part of a text: the beginning of a document, and how long that is.
pub type Part = (u64, u32);

/// Length of a text of which only the key is known.
const LENGTH: u32 = 1_000;

/// What was sent where.
#[derive(Clone, Debug)]
pub struct Router {
    settings: CacheAware,
    /// By what comes before it in a text, the document, and the server: how much of that.
    sent: BTreeMap<(u64, u64, BackendId), u32>,
}

impl Router {
    /// One that has sent nothing.
    pub fn new(settings: CacheAware) -> Router {
        Router { settings, sent: BTreeMap::new() }
    }

    /// How much of the beginning of a text a server was sent.
    fn known(&self, text: &[Part], to: BackendId) -> u32 {
        let (mut before, mut known) = (0, 0);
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

    /// The servers that are as good as any for a text of this length, which begins with these parts. Each has so many calls.
    pub fn best(&self, text: &[Part], length: u32, servers: &[(BackendId, u32)]) -> Vec<BackendId> {
        let calls = || servers.iter().map(|(_, calls)| *calls);
        let (Some(least), Some(most)) = (calls().min(), calls().max()) else { return Vec::new() };
        let CacheAware { cache_threshold, balance_abs_threshold, balance_rel_threshold, .. } = self.settings;
        let is_uneven =
            most - least > balance_abs_threshold && f64::from(most) > f64::from(least) * balance_rel_threshold;
        if !is_uneven {
            let known: Vec<u32> = servers.iter().map(|(id, _)| self.known(text, *id)).collect();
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

    /// A text goes to this server.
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
