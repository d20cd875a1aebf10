apiVersion: postgresql.cnpg.io/v1
kind: Cluster
metadata: {name: orders}
spec:
  instances: 3
  storage: {size: 1Gi}
  resources: {limits: {cpu: 2}}
  failoverDelay: 20
  postgresql:
    parameters: {max_connections: "250"}
    synchronous: {number: 1}
---
apiVersion: acid.zalan.do/v1
kind: postgresql
metadata: {name: users}
spec: {numberOfInstances: 2, teamId: shop}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: Kafka
metadata: {name: events}
spec:
  kafka:
    config: {num.partitions: 6, default.replication.factor: 3, min.insync.replicas: 2}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaNodePool
metadata: {name: brokers, labels: {strimzi.io/cluster: events}}
spec: {replicas: 3, roles: [controller, broker]}
---
apiVersion: rabbitmq.com/v1beta1
kind: RabbitmqCluster
metadata: {name: mails}
spec:
  replicas: 3
  rabbitmq:
    additionalConfig: |
      default_queue_type = quorum
      consumer_timeout = 60000
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: example/web
        ports: [{containerPort: 80}]
        env:
        - {name: ORDERS, valueFrom: {secretKeyRef: {name: orders-app, key: uri}}}
        - {name: USERS_HOST, value: users}
        - {name: KAFKA_BROKERS, value: 'events-kafka-bootstrap:9092'}
        - {name: AMQP_HOST, valueFrom: {secretKeyRef: {name: mails-default-user, key: host}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: billing-consumer}
spec:
  selector: {matchLabels: {app: billing-consumer}}
  template:
    metadata: {labels: {app: billing-consumer}}
    spec:
      containers:
      - name: billing
        image: example/billing
        env: [{name: KAFKA_BROKERS, value: 'events-kafka-bootstrap:9092'}]
