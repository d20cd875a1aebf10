//! What a proxy does besides choosing a server, as HAProxy: it sends each of them only so many requests at once and keeps the others in
//! a line of its own, and it finds out by itself who listens.
//!
//! A place at a server is taken from when a request sets out until its answer is back, on both ways too. Who waits in the line goes to
//! whichever server has room first; a hashing balancer lets it wait for its own, and HAProxy's random choice for anybody, even where
//! others are idle.
//!
//! The place stays taken when whoever asked has given up, until the server answers; and who gave up in the line is sent on all the same.
//!
//! Left out: a proxy that forgets those who have gone (`option abortonclose`), checks that ask a program how it is (`option httpchk`),
//! priorities in the line, and limits that grow with the load (`minconn`).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, SettingsError, SimDuration, forward_check};

use crate::support::refuse::refuse;

/// What the proxy in front of a service's servers does besides choosing one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Proxy {
    /// Requests that each server gets at once, those on their way included; the others wait in the proxy's own line (HAProxy
    /// `maxconn`). Default any number.
    pub maxconn: Option<u32>,
    /// How long one waits there before it ends with `QueueFull` (HAProxy `timeout queue`). Default 5s.
    pub queue_timeout: SimDuration,
    /// The proxy finds out by itself who listens, rather than from the cluster. Default none.
    pub check: Option<Checks>,
}

/// A proxy connects to each server again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Checks {
    /// How often. Default 2s.
    pub inter: SimDuration,
    /// Failures in a row that take a server out. Default 3.
    pub fall: u32,
    /// Successes in a row that take it in again. Default 2.
    pub rise: u32,
}

impl Default for Checks {
    fn default() -> Checks {
        Checks { inter: SimDuration::from_secs(2), fall: 3, rise: 2 }
    }
}

impl Default for Proxy {
    fn default() -> Proxy {
        Proxy { maxconn: None, queue_timeout: SimDuration::from_secs(5), check: None }
    }
}

impl Proxy {
    /// Says what is wrong with the settings, if anything.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.maxconn == Some(0), "maxconn", "no server would ever get a request");
        refuse!(
            self.maxconn.is_none() && self.queue_timeout != Proxy::default().queue_timeout,
            "queue_timeout",
            "nobody waits without maxconn"
        );
        refuse!(self.queue_timeout == SimDuration::ZERO, "queue_timeout", "who waits for no time does not wait");
        let Some(Checks { inter, fall, rise }) = self.check else { return Ok(()) };
        refuse!(inter == SimDuration::ZERO, "check.inter", "there is no time between two checks");
        refuse!(fall == 0 || rise == 0, "check", "it takes at least one check to find out");
        Ok(())
    }

    forward_check!(pub fn check(&self));
}

impl Checks {
    /// How long it takes to find out that a server listens, or does not; one that is `silent` lets each check wait in vain.
    pub(crate) fn lag(&self, listens: bool, silent: bool, draws: &mut impl Draw) -> SimDuration {
        let next = self.inter.scale(draws.unit());
        let more = u64::from(if listens { self.rise } else { self.fall }) - 1;
        // Who hears nothing waits for as long as there is between two checks, and the next begins as long after that.
        next + self.inter * if silent { 2 * more + 1 } else { more }
    }
}
