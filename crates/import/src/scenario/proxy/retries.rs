//! Writes a proxy's retry policy.

use super::calls::TIMEOUT_SECONDS_MIN;
use crate::ron_output::{Entry, Ron, cite, element, field, fields, list, plain, text};
use crate::scenario::quantities::IDEMPOTENT_ONLY;
use crate::scenario::span;
use crate::system::{Failure, Forward, Reconnect};
use crate::value_origin::Origin;

/// The most attempts that a `Retry` accepts.
const ATTEMPTS_MAX: u32 = 1_000;

/// The conditions and limits for retrying a proxied request.
pub(super) struct Retries {
    pub(super) attempts: u32,
    pub(super) on: Vec<Failure>,
    pub(super) origins: Vec<Origin>,
    /// The wait before each retry, in seconds, if all retries go to the same server.
    same_server_seconds: Option<f64>,
    is_idempotent_only: bool,
}

pub(super) fn classes(failures: &[Failure]) -> Ron {
    list(failures.iter().map(|failure| element(plain(format!("{failure:?}")))).collect())
}

impl Retries {
    /// Derives the retry settings of `forward`, whose upstream has `addresses` server addresses.
    pub(super) fn new(forward: &Forward, addresses: u32) -> Retries {
        let tries = if forward.tries.value == 0 { ATTEMPTS_MAX } else { forward.tries.value.min(ATTEMPTS_MAX) };
        let origins = vec![forward.retry_on.origin.clone(), forward.tries.origin.clone()];
        // Before retrying the same server, HAProxy waits one second or the connect timeout, whichever is shorter.
        let stays = forward.reconnect.is_some_and(|to| to == Reconnect::SameServer || addresses == 1);
        let same_server_seconds = stays.then(|| forward.connect_timeout_seconds.value.min(1.0));
        let attempts = if stays { tries } else { tries.min(addresses) };
        let on = forward.retry_on.value.clone();
        let is_idempotent_only = forward.is_idempotent_only;
        let mut retries = Retries { attempts, on, origins, same_server_seconds, is_idempotent_only };
        retries.origins.extend(forward.retry_seconds.iter().map(|limit| limit.origin.clone()));
        // Convert the total retry time limit to a maximum number of attempts. Count only attempts that time out,
        // because other failures take almost no time.
        let limit = forward.retry_seconds.as_ref().map(|limit| limit.value).filter(|limit| *limit > 0.0);
        if let Some(limit) = limit.filter(|_| retries.on.contains(&Failure::Timeout)) {
            let timeouts = (limit / forward.timeout_seconds.value.max(TIMEOUT_SECONDS_MIN)).ceil() as u32;
            if timeouts <= 1 {
                retries.on.retain(|failure| *failure != Failure::Timeout);
                retries.on.extend((forward.connect_timeout_seconds.value < limit).then_some(Failure::ConnectFailure));
            } else if timeouts < retries.attempts {
                retries.attempts = timeouts;
                retries
                    .origins
                    .push(Origin::guess("this many attempts can time out within the time limit for retries"));
            }
        }
        if retries.on.is_empty() {
            retries.attempts = 1;
        }
        retries
    }

    pub(super) fn policy(&self) -> Vec<Entry> {
        if self.attempts < 2 {
            return self.origins.iter().map(cite).collect();
        }
        let mut settings = vec![field("attempts", plain(self.attempts))];
        match self.same_server_seconds {
            Some(wait) => settings.extend([
                field("first", span(wait)),
                field("factor", plain(1)),
                field("jitter", plain("None")),
                field("same_server", plain(self.attempts - 1)),
            ]),
            None => settings.extend([field("first", text("0s")), field("elsewhere", plain(true))]),
        }
        settings.push(field("retry_on", classes(&self.on)));
        let comment = self.is_idempotent_only.then(|| IDEMPOTENT_ONLY.to_owned());
        vec![element(fields("Retry", settings)).origins(&self.origins).comments(comment)]
    }
}
