//! etcd, Patroni and Redis as their products behave.
