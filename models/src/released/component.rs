//! The released components.

use gameday_algorithms::released::{Released, to_released};
use gameday_algorithms::{delegate_to_internal, released_family, released_struct};
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration};

use crate::component::pool::HikariCp;
use crate::component::{self, AtFollower, BuildContext, ComponentModel, HarmSignal, Reading, Settings, Use};
use crate::consensus::RaftGroup;
use crate::spec;

released_family! {
    /// A stateful component that requests use, such as a cache, queue, connection pool or database.
    Component: Settings => spec::Component {
        Cache(component::Cache) as converted,
        Queue(component::Queue) as converted,
        Stream(component::Stream) as converted,
        Ledger(component::Ledger),
        Lock(component::Lock),
        Pool(Pool) as converted,
        PgBouncer(component::PgBouncer),
        Database(super::database::Database) as converted,
        Llm(component::Llm),
        Batcher(component::Batcher),
        Gpus(component::Gpus),
        Store(Store) as converted,
        Mesh(component::Mesh),
    }
}

released_struct! {
    /// A client-side connection pool, modelled on HikariCP.
    #[derive(Eq)]
    Pool => spec::Pool {
        to: String,
        max: u32,
        min: Option<u32>,
        timeout: SimDuration,
        idle_timeout: Option<SimDuration>,
        lifetime: SimDuration,
        round_trips: u32,
        connect: Option<String>,
        shared: bool,
        fail_fast: bool,
    }
    added { keeps_former_primary: None }
}

impl Pool {
    delegate_to_internal! {
        /// The time after which an idle connection is closed.
        pub fn effective_idle_timeout(&self) -> SimDuration;
        /// The number of connections that the pool keeps open.
        pub fn least(&self) -> u32;
    }
}

impl Settings for Pool {
    delegate_to_internal! {
        fn check(&self) -> Result<(), String>;
        fn validate(&self) -> Result<(), SettingsError>;
        fn levers(&self) -> Vec<CandidateChange>;
        fn uses(&self) -> &'static [Use];
        fn readings(&self) -> &'static [Reading];
        fn properties(&self) -> spec::ComponentProperties;
        fn build(&self, context: BuildContext) -> Box<dyn ComponentModel>;
    }

    fn calls(&self) -> Vec<(&'static str, &str)> {
        self.connect.iter().map(|to| ("connect", to.as_str())).collect()
    }

    fn connects_to(&self) -> Option<&str> {
        Some(&self.to)
    }
}

released_struct! {
    /// A key-value store replicated with Raft, modelled on etcd 3.4.
    Store => spec::Store {
        group: RaftGroup,
        at_follower: AtFollower,
        timeout: SimDuration,
        lease: SimDuration,
        check: bool,
        blocking_sync: bool,
    }
    added { ..Default::default() }
}

impl Default for Store {
    fn default() -> Store {
        to_released(&spec::Store::default())
    }
}

impl Settings for Store {
    delegate_to_internal! {
        fn check(&self) -> Result<(), String>;
        fn validate(&self) -> Result<(), SettingsError>;
        fn levers(&self) -> Vec<CandidateChange>;
        fn uses(&self) -> &'static [Use];
        fn readings(&self) -> &'static [Reading];
        fn harms(&self) -> Vec<HarmSignal>;
        fn properties(&self) -> spec::ComponentProperties;
        fn build(&self, context: BuildContext) -> Box<dyn ComponentModel>;
    }

    fn group(&self) -> Option<&RaftGroup> {
        Some(&self.group)
    }
}

impl HikariCp {
    /// Creates an empty pool with the given housekeeping interval.
    #[inline]
    pub fn new(settings: &Pool, housekeeping: SimDuration) -> HikariCp {
        HikariCp::of(&settings.to_internal(), housekeeping)
    }
}
