//! Names what the world has recorded as the kind of a link in a causal chain.

use models::requests::attribution::{Kind, Repeat};
use models::self_healing;
use sim_core::cause_kind::CauseKind;

/// The kind of link for what first delayed or failed a request.
pub(in crate::diagnosis) const fn of_degradation(kind: Kind) -> CauseKind {
    match kind {
        Kind::FullQueue | Kind::Queue | Kind::Shed | Kind::Contention => CauseKind::Overload,
        Kind::NoConnection => CauseKind::ConnectionLimit,
        Kind::SlowServer => CauseKind::SlowServer,
        Kind::Paused => CauseKind::PausedServer,
        Kind::LostNode => CauseKind::LostNode,
        Kind::Refused => CauseKind::ConnectionRefused,
        Kind::Reset => CauseKind::ConnectionReset,
        Kind::NoBackend => CauseKind::NoBackend,
        Kind::Error => CauseKind::Error,
        Kind::Wait => CauseKind::Wait,
        Kind::Rejected => CauseKind::Rejected,
        Kind::Network => CauseKind::Network,
        Kind::Distance => CauseKind::Distance,
        Kind::Unresolved => CauseKind::NameNotResolved,
        Kind::Certificate => CauseKind::ExpiredCertificate,
        Kind::OpenBreaker => CauseKind::OpenBreaker,
        Kind::Throttled => CauseKind::Throttled,
        Kind::Expired => CauseKind::ExpiredLimit,
        Kind::LongWork => CauseKind::LongWork,
    }
}

/// The kind of link for the reason why a pod or a container terminated.
pub(super) const fn of_termination(cause: self_healing::Cause) -> CauseKind {
    match cause {
        self_healing::Cause::Crash => CauseKind::Crash,
        self_healing::Cause::OutOfMemory => CauseKind::OutOfMemory,
        self_healing::Cause::StartupProbe => CauseKind::StartupProbe,
        self_healing::Cause::LivenessProbe => CauseKind::LivenessProbe,
        self_healing::Cause::NodeLost => CauseKind::NodeLost,
        self_healing::Cause::NodePressure => CauseKind::NodePressure,
        self_healing::Cause::Preempted => CauseKind::Preempted,
        self_healing::Cause::Drained => CauseKind::Drained,
        self_healing::Cause::Reclaimed => CauseKind::Reclaimed,
        self_healing::Cause::Killed => CauseKind::Killed,
        self_healing::Cause::MissingDependency => CauseKind::MissingDependency,
    }
}

/// The kind of link for calls that a caller sends again.
pub(super) const fn of_repeat(repeat: Repeat) -> CauseKind {
    match repeat {
        Repeat::Retry => CauseKind::Retries,
        Repeat::Hedge => CauseKind::Hedges,
        Repeat::Shadow => CauseKind::ShadowTraffic,
    }
}
