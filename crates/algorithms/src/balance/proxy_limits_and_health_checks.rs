//! HAProxy's connection limits, request queue and active health checks.
//!
//! The proxy limits concurrent requests per replica and queues the rest. A request holds its slot from when it is sent
//! until the response returns, network time included. A queued request goes to the first replica with a free slot. With
//! a hashing balancer, it waits for its own replica. With HAProxy's `random`, it queues for any replica when the
//! sampled one is at its limit, even if others are idle.
//!
//! If the client gives up, the slot stays occupied until the replica responds, and a queued request is still sent.
//!
//! With no server available, HAProxy responds with 503 at once (`assign_server` in `backend.c`). Knative's activator
//! and KEDA's HTTP interceptor queue the request until a replica is ready. [`Proxy::hold`] chooses between the two.
//!
//! Not modelled: dropping abandoned requests (`option abortonclose`), HTTP health checks (`option httpchk`), queue
//! priorities, and limits that grow with load (`minconn`).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Draw, SettingsError, SimDuration};

use crate::support::validation::refuse;

/// A proxy in front of a service, with connection limits, a request queue and active health checks as in HAProxy 2.6.
///
/// Limitations: HAProxy's `option abortonclose`, `option httpchk`, `minconn` and queue priorities are not modelled.
/// With `hold`, the queue has no length limit. With `maxconn` as well, the proxy still sends a held request whose
/// client has given up, which Knative's activator drops. Connection pools do not pass through the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Proxy {
    /// Maximum concurrent requests per replica, including those in transit. Further requests wait in the proxy's queue.
    /// Default: no limit. Upstream: HAProxy `maxconn`.
    pub maxconn: Option<u32>,
    /// Maximum time in the proxy's queue, after which a request fails with `QueueFull`. Default: 5s. Upstream: HAProxy
    /// `timeout queue`.
    pub queue_timeout: SimDuration,
    /// Active health checks, which the proxy uses instead of the cluster's readiness information. Default: none.
    /// Upstream: HAProxy `check`.
    pub check: Option<Checks>,
    /// Whether requests wait in the queue while the service has no ready replica.
    ///
    /// If true, the proxy acts like Knative's activator, whose timeout is 5min. Terminating pods are then also drained
    /// without losing requests, unless the service sets `routing.endpoint_lag`. If false, requests that find no replica
    /// fail at once with `NoBackend`, as in HAProxy.
    ///
    /// Default: true if the service's autoscaler can scale to zero and there is no `check`, otherwise false. Unless the
    /// autoscaler is `Kpa`, a default of true causes a warning.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<bool>,
}

/// Active TCP health checks: the proxy periodically connects to each replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Checks {
    /// Interval between health checks. Default: 2s. Upstream: HAProxy `inter`.
    pub inter: SimDuration,
    /// Number of consecutive failed checks that marks a replica down. Default: 3. Upstream: HAProxy `fall`.
    pub fall: u32,
    /// Number of consecutive successful checks that marks a replica up. Default: 2. Upstream: HAProxy `rise`.
    pub rise: u32,
}

impl Default for Checks {
    fn default() -> Checks {
        Checks { inter: SimDuration::from_secs(2), fall: 3, rise: 2 }
    }
}

impl Default for Proxy {
    fn default() -> Proxy {
        Proxy { maxconn: None, queue_timeout: SimDuration::from_secs(5), check: None, hold: None }
    }
}

impl Proxy {
    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.maxconn == Some(0), "maxconn", "must be at least 1");
        refuse!(
            self.maxconn.is_none() && self.hold != Some(true) && self.queue_timeout != Proxy::default().queue_timeout,
            "queue_timeout",
            "has no effect unless `maxconn` is set or `hold` is true"
        );
        refuse!(self.queue_timeout == SimDuration::ZERO, "queue_timeout", "must be longer than 0s");
        let Some(Checks { inter, fall, rise }) = self.check else { return Ok(()) };
        refuse!(inter == SimDuration::ZERO, "check.inter", "must be longer than 0s");
        refuse!(fall == 0 || rise == 0, "check", "`fall` and `rise` must be at least 1");
        Ok(())
    }
}

impl Checks {
    /// Returns the time until health checks detect that a replica has come up (`listens` is true) or gone down.
    /// `silent` means that the replica does not respond at all, so each check times out.
    pub fn lag(&self, listens: bool, silent: bool, rng: &mut impl Draw) -> SimDuration {
        let next = self.inter.scale(rng.unit());
        let more = u64::from(if listens { self.rise } else { self.fall }) - 1;
        // A check without a response times out after `inter`, and the next one starts `inter` after that.
        next + self.inter * if silent { 2 * more + 1 } else { more }
    }
}
