//! Which Chaos Mesh experiment corresponds to which fault. The import, the export and the reference all read this table.
//!
//! Source: Chaos Mesh 2.8, `api/v1alpha1` and `controllers/chaosimpl`.

/// What a Chaos Mesh experiment does to the pods that it selects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Action {
    #[default]
    ContainerKill,
    PodKill,
    PodFailure,
    Partition,
    Delay,
    Loss,
    Corrupt,
    Bandwidth,
    Cpu,
    Memory,
    HttpAbort,
    HttpDelay,
    HttpStatus,
    DnsError,
    DnsRandom,
    TimeOffset,
    IoLatency,
}

/// Each kind of experiment that has a counterpart, with the field that holds it in a Schedule or a Workflow.
pub const KINDS: [(&str, &str); 7] = [
    ("PodChaos", "podChaos"),
    ("NetworkChaos", "networkChaos"),
    ("StressChaos", "stressChaos"),
    ("HTTPChaos", "httpChaos"),
    ("DNSChaos", "dnsChaos"),
    ("TimeChaos", "timeChaos"),
    ("IOChaos", "ioChaos"),
];

impl Action {
    /// The kind of the experiment, and its `action` or the field that selects this behaviour.
    pub fn names(self) -> (&'static str, &'static str) {
        match self {
            Action::ContainerKill => ("PodChaos", "container-kill"),
            Action::PodKill => ("PodChaos", "pod-kill"),
            Action::PodFailure => ("PodChaos", "pod-failure"),
            Action::Partition => ("NetworkChaos", "partition"),
            Action::Delay => ("NetworkChaos", "delay"),
            Action::Loss => ("NetworkChaos", "loss"),
            Action::Corrupt => ("NetworkChaos", "corrupt"),
            Action::Bandwidth => ("NetworkChaos", "bandwidth"),
            Action::Cpu => ("StressChaos", "cpu"),
            Action::Memory => ("StressChaos", "memory"),
            Action::HttpAbort => ("HTTPChaos", "abort"),
            Action::HttpDelay => ("HTTPChaos", "delay"),
            Action::HttpStatus => ("HTTPChaos", "replace.code"),
            Action::DnsError => ("DNSChaos", "error"),
            Action::DnsRandom => ("DNSChaos", "random"),
            Action::TimeOffset => ("TimeChaos", "timeOffset"),
            Action::IoLatency => ("IOChaos", "latency"),
        }
    }

    /// The action of an experiment of this `kind` that has this `name`.
    pub(crate) fn named(kind: &str, name: &str) -> Option<Action> {
        CORRESPONDENCES.iter().map(|row| row.action).find(|action| action.names() == (kind, name))
    }

    /// Whether the action is over as soon as it has been applied.
    pub fn is_instant(self) -> bool {
        matches!(self, Action::ContainerKill | Action::PodKill)
    }
}

/// The directions in which a [`Correspondence`] applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The experiment becomes the fault, and the fault becomes the experiment.
    Both,
    /// Only the experiment becomes the fault.
    Import,
    /// Only the fault becomes the experiment.
    Export,
}

/// A fault and the closest experiment.
#[derive(Debug)]
pub struct Correspondence {
    /// The name of the fault in a scenario.
    pub fault: &'static str,
    /// The experiment.
    pub action: Action,
    /// Whether the import or the export uses this row.
    pub direction: Direction,
    /// How the real fault differs from the simulated one, in whole sentences. It is empty if they agree.
    pub difference: &'static str,
}

impl Correspondence {
    /// The row by which an experiment is imported.
    pub(crate) fn of_action(action: Action) -> &'static Correspondence {
        let mut imported = CORRESPONDENCES.iter().filter(|row| row.direction != Direction::Export);
        imported.find(|row| row.action == action).expect("every action is imported")
    }

    /// The rows by which the fault with this name can be exported, or the reason why there is none.
    ///
    /// # Errors
    ///
    /// If Chaos Mesh has no counterpart.
    pub fn of_fault(name: &str) -> Result<Vec<&'static Correspondence>, &'static str> {
        let exported = CORRESPONDENCES.iter().filter(|row| row.direction != Direction::Import);
        let rows: Vec<_> = exported.filter(|row| row.fault == name).collect();
        if !rows.is_empty() {
            return Ok(rows);
        }

        let listed = WITHOUT_COUNTERPART.iter().find(|(fault, _)| *fault == name);
        Err(listed.map_or("Chaos Mesh has no such fault", |(_, reason)| reason))
    }
}

const fn row(fault: &'static str, action: Action, direction: Direction, difference: &'static str) -> Correspondence {
    Correspondence { fault, action, direction, difference }
}

const NODES_STAY_UP: &str = "Chaos Mesh cannot stop a node, so it cuts off the pods. Their nodes stay Ready, and \
    nothing evicts or replaces them. They keep their memory, and leave their Service only if a readiness probe fails.";
const FAILS_PROBES: &str = "Every HTTP probe on the same port fails too.";
const STRESSOR_SHARES_CPU: &str = "The stressor competes for the CPU, so a process with many busy threads loses less \
    than in the simulation.";

/// Every pair of a fault and an experiment.
pub const CORRESPONDENCES: &[Correspondence] = &[
    row("Crash", Action::ContainerKill, Direction::Both, ""),
    row(
        "Crash",
        Action::PodFailure,
        Direction::Both,
        "The containers get SIGTERM, and an idle container takes their place. A pod without a readiness probe therefore \
         stays in its Service, and refuses connections.",
    ),
    row("DeletePods", Action::PodKill, Direction::Both, ""),
    row(
        "Reclaim",
        Action::PodKill,
        Direction::Export,
        "The pods are deleted at once, whatever their disruption budgets say. Their nodes stay in the cluster.",
    ),
    row("Partition", Action::Partition, Direction::Both, ""),
    row(
        "Pause",
        Action::Partition,
        Direction::Export,
        "Chaos Mesh cannot pause a process, so it cuts off the pods. They accept no connection, and a restart does not \
         end the fault.",
    ),
    row("LoseNodes", Action::Partition, Direction::Export, NODES_STAY_UP),
    row("LoseZone", Action::Partition, Direction::Export, NODES_STAY_UP),
    row("LoseRegion", Action::Partition, Direction::Export, NODES_STAY_UP),
    row("CapacityLoss", Action::Partition, Direction::Export, NODES_STAY_UP),
    row("Latency", Action::Delay, Direction::Both, ""),
    row("Reordering", Action::Delay, Direction::Export, "Packets are reordered, and TCP restores their order."),
    row("Loss", Action::Loss, Direction::Both, ""),
    row("Loss", Action::Corrupt, Direction::Import, ""),
    row(
        "Bandwidth",
        Action::Bandwidth,
        Direction::Both,
        "Each pod has a limit of its own, whereas the simulated pods share one link and send messages of one size.",
    ),
    row("CpuStress", Action::Cpu, Direction::Both, STRESSOR_SHARES_CPU),
    row("Slow", Action::Cpu, Direction::Export, STRESSOR_SHARES_CPU),
    row("BrownOut", Action::Cpu, Direction::Export, STRESSOR_SHARES_CPU),
    row("MemoryStress", Action::Memory, Direction::Both, ""),
    row("Errors", Action::HttpStatus, Direction::Both, FAILS_PROBES),
    row("BrownOut", Action::HttpStatus, Direction::Export, FAILS_PROBES),
    row(
        "Errors",
        Action::HttpAbort,
        Direction::Import,
        "The connection is closed, whereas the simulated pod responds with an error.",
    ),
    row(
        "ExpiredCertificate",
        Action::HttpAbort,
        Direction::Export,
        "Open connections fail too, and so do HTTP probes.",
    ),
    row(
        "Latency",
        Action::HttpDelay,
        Direction::Import,
        "Only HTTP on one port is delayed, whereas the simulation also delays the responses to the pods' own calls.",
    ),
    row("DnsFailure", Action::DnsError, Direction::Both, ""),
    row(
        "DnsFailure",
        Action::DnsRandom,
        Direction::Import,
        "A call to a random address can hang, whereas the simulated call fails at once.",
    ),
    row("ClockSkew", Action::TimeOffset, Direction::Both, ""),
    row(
        "DiskStress",
        Action::IoLatency,
        Direction::Both,
        "Each file operation is delayed, whereas the simulation stretches the `Sleep` steps and the syncs of a store.",
    ),
];

/// The faults that are not exported, each with the reason.
pub const WITHOUT_COUNTERPART: &[(&str, &str)] = &[
    ("Drain", "Chaos Mesh cannot drain a node; use `kubectl drain`, which respects disruption budgets"),
    ("Deploy", "Chaos Mesh cannot release a version; use your deployment tool"),
    ("Flush", "Chaos Mesh cannot empty a cache, a queue or a database; use its own client"),
    ("LoseMembers", "the scenario has no selector for the members of a store or of the control plane"),
    ("Disconnect", "Chaos Mesh cannot close connections and leave their server running"),
    ("Duplication", "Chaos Mesh duplicates packets, which TCP discards, so no request runs twice"),
    ("Script", "Chaos Mesh cannot fail responses in a given order"),
    ("GreedyAgents", "Chaos Mesh cannot send requests to the API server"),
];
