//! The list of components that a scenario can name.

use gameday_algorithms::open_strategies;

use super::cache::settings::Cache;
use super::database::settings::Database;
use super::pool::client_side::Pool;
use super::queue::settings::Queue;
use super::raft_key_value_store::Store;
use super::stream::settings::Stream;
use super::{Batcher, Gpus, Ledger, Llm, Lock, Mesh, PgBouncer, Settings};

open_strategies! {
    /// A stateful component that requests use, such as a cache, queue, connection pool or database.
    pub enum Component: Settings {
        /// Cache of responses by request key. On a miss, the nested steps fetch the response.
        Cache(Cache),
        /// Message queue, as in RabbitMQ or SQS: consumers process messages and publishers do not wait.
        Queue(Queue),
        /// Partitioned log, as in Kafka: each partition is read in order by one member of a consumer group.
        Stream(Stream),
        /// Idempotency keys: a retried request gets the original response instead of repeating the operation.
        Ledger(Ledger),
        /// Mutex or semaphore: limits concurrent holders, while other requests wait in FIFO order.
        Lock(Lock),
        /// Client-side connection pool, modelled on HikariCP: requests wait when it is exhausted.
        Pool(Pool),
        /// Connection pooler between services and a database, modelled on PgBouncer.
        PgBouncer(PgBouncer),
        /// Sharded database hosted by the replicas of a service, with single-leader or quorum replication.
        Database(Database),
        /// Large language model (LLM) served on the GPUs of the replicas that use it, modelled on vLLM.
        Llm(Llm),
        /// Batched model inference, modelled on Triton's dynamic batcher.
        Batcher(Batcher),
        /// GPUs shared by several models, modelled on Ollama: models load on demand and are evicted for space.
        Gpus(Gpus),
        /// Key-value store replicated with Raft, modelled on etcd.
        Store(Store),
        /// Full mesh with one thread per peer: every replica fails once the fleet exceeds the thread limit.
        Mesh(Mesh),
    }
}
