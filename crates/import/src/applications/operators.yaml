# What the operators of data stores create from their resources. applications/operators.rs describes the format.

- group: postgresql.cnpg.io
  kind: Cluster
  replicas: $spec/instances
  storage_class: $spec/storage/storageClass
  container:
    image: cloudnative-pg/postgresql
    resources: $spec/resources
    env:
    - {name: POSTGRESQL_MAX_CONNECTIONS, value: $spec/postgresql/parameters/max_connections}
    - {name: POSTGRESQL_NUM_SYNCHRONOUS_REPLICAS, value: $spec/postgresql/synchronous/number $spec/minSyncReplicas}
  port: 5432
  services: [NAME-rw, NAME-ro, NAME-r]
  secret:
    name: NAME-app
    data: {host: NAME-rw, uri: "postgresql://NAME-rw:5432", jdbc-uri: "jdbc:postgresql://NAME-rw:5432"}

- group: acid.zalan.do
  kind: postgresql
  replicas: $spec/numberOfInstances
  storage_class: $spec/volume/storageClass
  container:
    image: spilo
    resources: $spec/resources
    env:
    - {name: POSTGRESQL_MAX_CONNECTIONS, value: $spec/postgresql/parameters/max_connections}
    # Spilo has no variable for each of these, so they are named after their fields.
    - {name: spec.patroni.ttl, value: $spec/patroni/ttl}
    - {name: spec.patroni.loop_wait, value: $spec/patroni/loop_wait}
    - {name: spec.patroni.retry_timeout, value: $spec/patroni/retry_timeout}
    - {name: spec.patroni.maximum_lag_on_failover, value: $spec/patroni/maximum_lag_on_failover}
  port: 5432
  services: [NAME, NAME-repl]

- group: kafka.strimzi.io
  kind: Kafka
  replicas: $spec/kafka/replicas
  storage_class: $spec/kafka/storage/class
  container:
    image: kafka
    resources: $spec/kafka/resources
    env:
    - {name: KAFKA_NUM_PARTITIONS, value: $spec/kafka/config/num.partitions}
    - {name: KAFKA_DEFAULT_REPLICATION_FACTOR, value: $spec/kafka/config/default.replication.factor}
    - {name: KAFKA_MIN_INSYNC_REPLICAS, value: $spec/kafka/config/min.insync.replicas}
  port: 9092
  services: [NAME-kafka-bootstrap, NAME-kafka-brokers]

- group: rabbitmq.com
  kind: RabbitmqCluster
  replicas: $spec/replicas
  storage_class: $spec/persistence/storageClassName
  container:
    image: rabbitmq
    resources: $spec/resources
  configuration: $spec/rabbitmq/additionalConfig
  port: 5672
  services: [NAME, NAME-nodes]
  secret:
    name: NAME-default-user
    data: {host: NAME, connection_string: "amqp://NAME:5672"}
