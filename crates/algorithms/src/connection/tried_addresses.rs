//! Records the addresses that a call's earlier attempts used, so that retries and hedges can avoid them.

use super::Address;
use super::table::get_or_grow;
use crate::ids::CallId;

#[derive(Clone, Debug, Default)]
struct History {
    call: Option<CallId>,
    /// The address of the latest attempt, if the client selected it.
    latest: Option<Address>,
    avoided: Vec<Address>,
    /// If the server refused an attempt and gRPC resent it (a transparent retry), the attempt number of that retry.
    resent: Option<u32>,
}

/// The attempt history of each call, indexed by `CallId::index`. A later call that reuses the index replaces the
/// history.
#[derive(Clone, Default)]
pub struct Attempts(Vec<History>);

impl Attempts {
    fn history(&mut self, call: CallId) -> &mut History {
        let history = get_or_grow(&mut self.0, call.index());
        if history.call.replace(call) != Some(call) {
            (history.latest, history.resent) = (None, None);
            history.avoided.clear();
        }
        history
    }

    pub fn record(&mut self, call: CallId, to: Address) {
        self.history(call).latest = Some(to);
    }

    /// Makes later attempts of a call avoid the address of its latest one.
    pub fn avoid_latest(&mut self, call: CallId) {
        let history = self.history(call);
        history.avoided.extend(history.latest.take());
    }

    /// Copies the addresses that `call` avoids to its hedged request `fork`. With `elsewhere`, the hedge also avoids
    /// the address that `call` is using.
    pub fn fork(&mut self, call: CallId, fork: CallId, elsewhere: bool) {
        let History { latest, mut avoided, .. } = self.history(call).clone();
        avoided.extend(latest.filter(|_| elsewhere));
        self.history(fork).avoided = avoided;
    }

    /// The address of a call's latest attempt, if the client selected it.
    pub fn latest(&self, call: CallId) -> Option<Address> {
        self.0.get(call.index()).filter(|history| history.call == Some(call))?.latest
    }

    pub fn avoided(&self, call: CallId) -> &[Address] {
        match self.0.get(call.index()) {
            Some(history) if history.call == Some(call) => &history.avoided,
            _ => &[],
        }
    }

    /// Returns whether gRPC resends an attempt that the server has refused. It does so only once (gRFC A6).
    pub fn resend(&mut self, call: CallId, attempt: u32) -> bool {
        let history = self.history(call);
        let is_first = history.resent != Some(attempt);
        history.resent = is_first.then_some(attempt + 1);
        is_first
    }
}
