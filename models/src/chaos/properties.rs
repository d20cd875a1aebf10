//! What validation and analysis know about a type of fault or operator action.

use sim_core::SimDuration;

use crate::requests::attribution::Kind;

/// The properties of a fault or operator action, which its [`Settings`](super::Settings) state.
#[derive(Clone, Debug, PartialEq)]
pub struct Properties {
    /// The ways in which it can cause harm. Root-cause analysis compares them with the symptoms of an incident.
    pub impacts: Vec<Impact>,
    /// What the scenario must have for the fault to take effect. Validation reports it if it is missing.
    pub needs: Option<Prerequisite>,
    /// Set if the fault lengthens the response time of its target. The run then measures by how much.
    pub slowdown: Option<Slowdown>,
    /// Set if the nodes that the fault hits stop working.
    pub node_loss: Option<NodeLoss>,
    /// The replication traffic that a network fault reaches. A run that depends on the rest is inconclusive.
    pub reaches: ReplicationReach,
    /// Whether the target responds with errors, whose HTTP status the fault's `status` sets.
    pub fails_responses: bool,
    /// Whether the target can be one container of a pod.
    pub affects_containers: bool,
    /// Whether `new_pods` can extend the fault to the pods that start later.
    pub extends_to_new_pods: bool,
    /// Whether it reaches the pods that start later even without `new_pods`.
    pub always_hits_new_pods: bool,
    /// Whether it takes resources from the node of its target, even if the target is idle.
    pub stresses_node: bool,
    /// Whether an autoscaler notices it when it queries the target for a metric. It does not notice a slow source.
    pub fails_metric_queries: bool,
    /// Set if `lasts` is the time that the target needs to restart. Pods have no default, and others this one.
    pub default_restart: Option<SimDuration>,
    /// Whether it evicts pods, subject to their disruption budgets.
    pub evicts_pods: bool,
    /// Whether it deletes pods gracefully, whatever their disruption budgets.
    pub deletes_pods: bool,
    /// Whether the target stays connected to its clients while it fails or is slow.
    pub keeps_connections_open: bool,
    /// Whether the target disappears without resetting its connections.
    pub is_silent: bool,
    /// Whether an operator action responds to a failure. A team chooses such an action, so a study treats it as a part
    /// of the design, and any other as a demand on the system.
    pub is_response: bool,
    /// The words that follow the type in the fault's default name, as in "Reclaim after 2min".
    pub qualifier: Option<String>,
}

impl Properties {
    /// The properties of a fault that has these `impacts`, and nothing else of note.
    pub fn causing(impacts: &[Impact]) -> Properties {
        Properties {
            impacts: impacts.to_vec(),
            needs: None,
            slowdown: None,
            node_loss: None,
            reaches: ReplicationReach::Nothing,
            fails_responses: false,
            affects_containers: false,
            extends_to_new_pods: false,
            always_hits_new_pods: false,
            stresses_node: false,
            fails_metric_queries: false,
            default_restart: None,
            evicts_pods: false,
            deletes_pods: false,
            keeps_connections_open: false,
            is_silent: false,
            is_response: false,
            qualifier: None,
        }
    }

    /// Whether calls fail with the symptom `kind`.
    pub fn fails_calls_with(&self, kind: Kind) -> bool {
        self.impacts.iter().any(|impact| matches!(impact, Impact::Failures(symptom, _) if *symptom == kind))
    }
}

impl Default for Properties {
    fn default() -> Properties {
        Properties::causing(&[Impact::Other])
    }
}

/// A way in which a fault or operator action can cause harm.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Impact {
    /// Work takes longer by this factor.
    Slowdown(f64),
    /// Traffic grows by this factor.
    Load(f64),
    /// This fraction of calls fails with this symptom.
    Failures(Kind, f64),
    /// Messages are delayed by this many seconds on average. The delay is infinite if it is not known.
    Delay(f64),
    /// This fraction of messages is lost.
    PacketLoss(f64),
    /// No message passes.
    Partition,
    /// Replicas or members stop working.
    Outage,
    /// The replica count of the service in [`Settings::names`](super::Settings::names) changes.
    Resize,
    /// Nodes are drained.
    Drain,
    /// A change whose symptoms cannot be predicted, such as new settings or lost data.
    Other,
}

/// A part of a scenario without which a fault has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prerequisite {
    /// The target uses CPU.
    Work,
    /// The target uses CPU, or shares it, or something reads its usage.
    Cpu,
    /// The target has `Sleep` steps.
    Sleep,
    /// Something depends on the clock of the target.
    Clock,
    /// The target has persistent connections.
    Connections,
    /// The target receives requests, from a caller or a queue.
    Requests,
    /// A workload or service calls the target, on a new connection.
    NewCalls,
    /// The target hosts a database with a single leader.
    Primary,
    /// The API server has a limited capacity.
    ApiCapacity,
}

/// How much longer the target of a fault takes to respond.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Slowdown {
    /// The fault's settings ask for this factor.
    Factor(f64),
    /// The factor depends on the load or the service time.
    Unstated,
}

/// For how long a fault takes its nodes away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeLoss {
    /// The nodes return when the fault ends.
    Temporary,
    /// The nodes never return.
    Permanent,
}

/// The replication traffic that a network fault affects in the simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplicationReach {
    /// Neither the messages of a Raft group nor those between the replicas of a database.
    Nothing,
    /// All but the heartbeats with which the replicas of a database decide on a failover.
    Data,
    /// All replication traffic that the real fault would affect.
    Everything,
}
