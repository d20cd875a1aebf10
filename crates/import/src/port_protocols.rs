//! Recognises the protocols of ports by their names.

use crate::system::Protocol;

/// Whether an `appProtocol`, or the name of a port in Istio's form `protocol[-suffix]`, stands for gRPC or HTTP/2.
pub(crate) fn is_multiplexed(name: &str) -> bool {
    Protocol::named(name).is_some_and(Protocol::is_multiplexed)
}
