//! Connections: HTTP/1.1 keep-alive, HTTP/2 and gRPC channels, the connections of pools, and persistent clients.
//!
//! One table holds the connections of channels, pools and persistent clients. A *channel* is the set of connections
//! from one client process to one service. A channel's connections form *groups*: one for the whole service with L4
//! balancing, and one per replica with L7 balancing. A call occupies one *stream* of a connection, and HTTP/1.1 has a
//! single stream.
//!
//! The rules follow gRFCs A6 (transparent retry), A9 (maximum age, idle time) and A62 (failing fast), grpc-go's backoff
//! and DNS resolver, Envoy's connection pools, and nginx's upstream keepalive module and `ngx_drain_connections`. This
//! module holds only the settings and the state. The simulation logic that uses them is in `requests/connections`.
//!
//! Not modelled: the CPU cost of TLS, flow control, head-of-line blocking, the accept queue and port exhaustion.

mod interchangeable_groups;
mod leases;
mod resolver;
mod settings;
mod state;
mod stats;
mod table;
mod tried_addresses;

pub use interchangeable_groups::{ConnectError, Groups, Slot};
pub use leases::Leases;
pub use resolver::Resolver;
pub use settings::{
    BalancingLayer, Caller, ClientConnections, HttpProtocol, KeepalivePing, NameResolution, ReuseOrder,
    ServerConnections,
};
pub use state::{
    Address, ChannelKey, Client, Closure, Connection, ConnectionId, Deadline, GroupKey, Handshake, Owner, Timeouts,
};
pub use stats::ConnectionStats;
pub use table::{ConnectionTable, Stream};
pub use tried_addresses::Attempts;
