//! Every scenario of the library runs, loses no request, and tells its story in numbers; and the cluster in
//! small scenarios of its own.
//!
//! A story is asserted on the file as it is, or on a part of it where the whole takes minutes without
//! optimisation. The summaries in snapshots/ are of the glimpses in support/; after a change that is
//! meant to move them: `INSTA_UPDATE=always cargo test --release --test system library`.

mod alerts;
mod answers;
mod black_friday;
mod chaos;
mod clients;
mod cluster;
mod data;
mod every_file;
mod famous;
mod figures;
mod levers;
mod members;
mod outages;
mod people;
mod pools;
mod queues;
mod releases;
mod requests;
mod resilience;
mod scaling;
mod serving;
mod troubles;
