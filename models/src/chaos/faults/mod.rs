//! The types of fault, each in a file with its settings, its [properties](Settings::properties) and its behaviour.

mod api_server_overload;
mod bad_release;
mod bandwidth;
mod brown_out;
mod capacity_loss;
mod clock_skew;
mod cpu_stress;
mod crash;
mod delete_pods;
mod disconnect;
mod disk_stress;
mod dns_failure;
pub(crate) mod drain;
mod duplication;
mod errors;
mod expired_certificate;
mod flush_component_data;
mod latency;
mod lose_nodes;
mod lose_raft_members;
mod lose_region;
mod lose_zone;
mod memory_stress;
mod packet_loss;
mod partition;
mod pause;
mod reordering;
mod replace_nodes;
mod scripted_errors;
mod slow;
mod spot_interruption;
mod taint;

use gameday_algorithms::open_strategies;

pub use self::api_server_overload::GreedyAgents;
pub use self::bad_release::Deploy;
pub use self::bandwidth::Bandwidth;
pub use self::brown_out::BrownOut;
pub use self::capacity_loss::CapacityLoss;
pub use self::clock_skew::ClockSkew;
pub use self::cpu_stress::CpuStress;
pub use self::crash::Crash;
pub use self::delete_pods::DeletePods;
pub use self::disconnect::Disconnect;
pub use self::disk_stress::DiskStress;
pub use self::dns_failure::DnsFailure;
pub use self::drain::Drain;
pub use self::duplication::Duplication;
pub use self::errors::Errors;
pub use self::expired_certificate::ExpiredCertificate;
pub use self::flush_component_data::Flush;
pub use self::latency::Latency;
pub use self::lose_nodes::LoseNodes;
pub use self::lose_raft_members::{Disk, LoseMembers};
pub use self::lose_region::LoseRegion;
pub use self::lose_zone::LoseZone;
pub use self::memory_stress::MemoryStress;
pub use self::packet_loss::Loss;
pub use self::partition::Partition;
pub use self::pause::Pause;
pub use self::reordering::Reordering;
pub use self::replace_nodes::ReplaceNodes;
pub use self::scripted_errors::{Answer, Script};
pub use self::slow::{Slow, SlowResponse};
pub use self::spot_interruption::Reclaim;
pub use self::taint::TaintNodes;
use super::Settings;

open_strategies! {
    /// The type of fault to inject.
    ///
    /// Limitations: a fault on pods affects pods that start later only with `new_pods: true`. `BrownOut` and network
    /// faults always do, unless the target selects a random subset. No fault corrupts the contents of disks or caches,
    /// which are not simulated.
    pub enum Disruption: Settings {
        /// Container kill: the target pods' processes exit immediately and are restarted in place.
        Crash(Crash),
        /// Pod deletion: the target pods terminate gracefully and are replaced.
        DeletePods(DeletePods),
        /// Closes persistent connections while the replicas keep running, as after a proxy restart.
        Disconnect(Disconnect),
        /// Process pause (SIGSTOP, long garbage collection): work stops, requests queue and probes time out.
        Pause(Pause),
        /// Slowdown: CPU work (`Work` steps) takes longer by this factor.
        Slow(Slow),
        /// Error injection: a percentage of responses are errors.
        Errors(Errors),
        /// Scripted errors: each pod fails responses in a fixed sequence, such as only the first two.
        Script(Script),
        /// CPU stress: another process takes a percentage of the CPU.
        CpuStress(CpuStress),
        /// Memory stress: another process takes memory, which can cause OOM kills and evictions.
        MemoryStress(MemoryStress),
        /// Slow disks: I/O waits (`Sleep` steps) take longer by this factor.
        DiskStress(DiskStress),
        /// Clock skew: clocks are offset or drift, so replicas misjudge deadlines.
        ClockSkew(ClockSkew),
        /// Brownout: all pods of a service are slow and fail intermittently.
        BrownOut(BrownOut),
        /// Node failure: nodes lose power or network, and reboot when the fault ends.
        LoseNodes(LoseNodes),
        /// Zone outage (Chaos Gorilla): all nodes in a random zone fail, and no new ones are available there.
        LoseZone(LoseZone),
        /// Region outage (Chaos Kong): all nodes in a random region fail, and no new ones are available there.
        LoseRegion(LoseRegion),
        /// Loss of Raft members of the control plane or a store, leader first.
        LoseMembers(LoseMembers),
        /// API server overload: an agent on each node repeatedly lists pods until it is removed.
        GreedyAgents(GreedyAgents),
        /// Capacity loss: nodes fail, and no replacements are available until the fault ends.
        CapacityLoss(CapacityLoss),
        /// Node drain: cordons nodes and evicts their pods, subject to PodDisruptionBudgets, until the fault ends.
        Drain(drain::DrainFault),
        /// Spot interruption: the provider permanently reclaims nodes after a notice period.
        Reclaim(Reclaim),
        /// Network latency injection (Latency Monkey): delays the requests and responses that the target receives.
        Latency(Latency),
        /// Packet loss: lost messages are retransmitted with exponential backoff.
        Loss(Loss),
        /// Request duplication: requests are delivered and executed twice, and the second response is ignored.
        Duplication(Duplication),
        /// Message reordering: a percentage of messages is delayed, so that later ones overtake them.
        Reordering(Reordering),
        /// Network partition: blocks all messages in one or both directions until the fault ends.
        Partition(Partition),
        /// Bandwidth limit: messages share a rate-limited link with a finite buffer.
        Bandwidth(Bandwidth),
        /// DNS failure: a percentage of new calls fail because the service name does not resolve.
        DnsFailure(DnsFailure),
        /// Expired certificate or secret: new calls are refused until the fault ends.
        ExpiredCertificate(ExpiredCertificate),
        /// Bad deployment: starts one of the `releases` by name, such as "shop v2".
        Deploy(Deploy),
        /// Empties a component by name, such as "pages": flushes a cache, purges a queue or drops a database's tables.
        Flush(Flush),
    }
}
