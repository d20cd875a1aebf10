//! Chaos experiments.

use crate::value_origin::Origin;

/// An imported chaos experiment. It has one fault injection per targeted workload and per step of the experiment.
#[derive(Clone, Debug)]
pub(crate) struct Experiment {
    pub(crate) name: String,
    pub(crate) origin: Origin,
    /// The interval at which the experiment repeats.
    pub(crate) every_seconds: Option<f64>,
    pub(crate) injections: Vec<Injection>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Injection {
    pub(crate) what: Disruption,
    /// The affected pods or, for a network fault, the receivers of the affected messages. `None` means all pods.
    pub(crate) target: Option<Selection>,
    pub(crate) container: Option<String>,
    /// For a network fault, the workload that sends the affected messages. `None` means all senders.
    pub(crate) from: Option<String>,
    pub(crate) is_both_ways: bool,
    /// The start time, in seconds from the start of the experiment.
    pub(crate) start_seconds: f64,
    pub(crate) lasts_seconds: Option<f64>,
}

/// The pods that a fault targets: all pods of a workload, or a number or percentage of them.
#[derive(Clone, Debug)]
pub(crate) struct Selection {
    pub(crate) workload: String,
    pub(crate) count: Option<u32>,
    pub(crate) percent: Option<u32>,
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Disruption {
    #[default]
    Kill,
    Delete,
    Pause,
    /// CPU stress: `workers` busy loops, each demanding the fraction `load` of a core.
    Cpu {
        workers: u32,
        load: f64,
    },
    /// Memory stress: allocates `bytes`, plus the fraction `of_limit` of the memory limit.
    Memory {
        bytes: f64,
        of_limit: f64,
    },
    Delay {
        seconds: f64,
        jitter: f64,
    },
    /// The fraction of the packets that is lost.
    Loss(f64),
    Partition,
    /// A bandwidth limit: `rate` in bytes per second, and the `queue` size in bytes.
    Bandwidth {
        rate: f64,
        queue: Option<u32>,
    },
}
