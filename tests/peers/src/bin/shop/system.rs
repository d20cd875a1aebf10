//! The shop's services, endpoints and workloads, with gameday's defaults.

use Step::{Call, Join, Lookup, Publish, RandomSleep, RandomWork, Sleep, Store, Work};

pub(crate) const MS: u64 = 1_000_000;
pub(crate) const SECOND: u64 = 1_000 * MS;
pub(crate) const KEYS: usize = 10_000;
pub(crate) const WORKERS: u32 = 32;
pub(crate) const PREFETCH: u32 = 8;

/// A zone, and a node within it.
pub(crate) type Place = (u8, u8);
pub(crate) const CLIENT: Place = (u8::MAX, 0);

/// Each service's replicas. Those that call each other are as far apart as gameday's scheduler puts them with seed 1.
pub(crate) const SERVICES: [(&str, &[Place]); 12] = [
    ("gateway", &[(0, 0), (1, 0), (2, 0)]),
    ("frontend", &[(2, 1), (1, 1), (0, 1)]),
    ("auth", &[(1, 2), (2, 2)]),
    ("catalog", &[(2, 3), (1, 3), (0, 3)]),
    ("search", &[(0, 2), (1, 1), (2, 2)]),
    ("recs", &[(0, 0), (2, 0)]),
    ("cart", &[(2, 1), (1, 0)]),
    ("checkout", &[(0, 2), (1, 2)]),
    ("stock", &[(2, 3), (0, 3)]),
    ("payment", &[(1, 3), (0, 1)]),
    ("mailer", &[(0, 0), (1, 0)]),
    ("postgres", &[(0, 3), (1, 1), (2, 0)]),
];
pub(crate) const MAILER: usize = 10;
pub(crate) const POSTGRES: usize = 11;
pub(crate) const REPLICAS_MAX: usize = 3;

/// Each workload's name, requests per second and endpoint.
pub(crate) const WORKLOADS: [(&str, f64, &Endpoint); 2] = [("browsers", 30.0, &BROWSE), ("buyers", 5.0, &BUY)];

/// The mean and coefficient of variation of each log-normal distribution, which the random steps refer to by index.
pub(crate) const LOG_NORMALS: [(u64, f64); 3] = [(40 * MS, 0.5), (25 * MS, 0.8), (180 * MS, 0.65)];

pub(crate) enum Step {
    Work(u64),
    RandomWork(usize),
    Sleep(u64),
    RandomSleep(usize),
    /// Starts a call, without waiting for it.
    Call(&'static Endpoint),
    /// Waits for the calls that have started.
    Join,
    /// Responds at once if the key is cached.
    Lookup,
    Store,
    Publish(&'static Endpoint),
}

/// An endpoint, with the policies that all its callers use.
pub(crate) struct Endpoint {
    pub(crate) service: usize,
    pub(crate) steps: &'static [Step],
    pub(crate) timeout: u64,
    pub(crate) attempts: u8,
    /// Whether the caller continues with a default if the call fails.
    pub(crate) is_optional: bool,
}

const fn once(service: usize, timeout: u64, steps: &'static [Step]) -> Endpoint {
    Endpoint { service, steps, timeout, attempts: 1, is_optional: false }
}

const fn retried(service: usize, steps: &'static [Step]) -> Endpoint {
    Endpoint { attempts: 2, ..once(service, 500 * MS, steps) }
}

const BROWSE: Endpoint = once(0, u64::MAX, &[Work(2 * MS), Call(&FRONTEND), Join]);
const BUY: Endpoint = once(0, u64::MAX, &[Work(2 * MS), Call(&AUTH), Join, Call(&CHECKOUT), Join]);
const FRONTEND: Endpoint =
    once(1, 2 * SECOND, &[RandomWork(0), Call(&CATALOG), Call(&SEARCH), Join, Call(&RECS), Join]);
const AUTH: Endpoint = retried(2, &[Work(5 * MS)]);
const CATALOG: Endpoint = retried(3, &[Work(8 * MS), Lookup, Call(&READ), Join, Store]);
const SEARCH: Endpoint = retried(4, &[RandomWork(1)]);
const RECS: Endpoint = Endpoint { is_optional: true, ..once(5, 200 * MS, &[Work(15 * MS)]) };
const CART: Endpoint = retried(6, &[Work(5 * MS), Call(&READ), Join]);
const CHECKOUT: Endpoint =
    once(7, 3 * SECOND, &[Work(30 * MS), Call(&CART), Join, Call(&STOCK), Join, Call(&PAYMENT), Join, Publish(&MAIL)]);
const STOCK: Endpoint = retried(8, &[Work(10 * MS), Call(&WRITE), Join]);
const PAYMENT: Endpoint = once(9, 2 * SECOND, &[Work(5 * MS), RandomSleep(2)]);
const MAIL: Endpoint = once(MAILER, u64::MAX, &[Work(10 * MS), Sleep(100 * MS)]);
const READ: Endpoint = retried(POSTGRES, &[Work(3 * MS)]);
const WRITE: Endpoint = once(POSTGRES, 400 * MS, &[Work(6 * MS)]);

pub(crate) fn network_latency(from: Place, to: Place) -> u64 {
    match (from.0 == to.0, from.1 == to.1) {
        (false, _) => 500_000,
        (true, false) => 100_000,
        (true, true) => 20_000,
    }
}
