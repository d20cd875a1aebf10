name: orders

x-environment: &environment
  DATABASE_URL: postgresql://app@postgres:5432/postgres
  AMQP_URL: amqp://rabbitmq:5672/
  QUEUE_NAME: fulfilment
  OTEL_TRACES_EXPORTER: zipkin_json
  OTEL_EXPORTER_ZIPKIN_ENDPOINT: http://collector.example:9411/api/v2/spans
  OTEL_METRICS_EXPORTER: none
  OTEL_LOGS_EXPORTER: none

services:
  proxy:
    image: nginx:1.31
    ports: ["80:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: [api]
  api:
    image: example/orders:0.9.1
    command: opentelemetry-instrument uvicorn api:app --host 0.0.0.0 --port 8000 --no-access-log
    expose: ["8000"]
    environment:
      <<: *environment
      OTEL_SERVICE_NAME: api
      DB_POOL_SIZE: "10"
    depends_on: [postgres, rabbitmq]
  worker:
    image: example/orders:0.9.1
    command: opentelemetry-instrument python worker.py
    expose: ["9100"]
    deploy:
      replicas: 2
    environment:
      <<: *environment
      OTEL_SERVICE_NAME: worker
      DB_POOL_SIZE: "5"
      PREFETCH_COUNT: "2"
      METRICS_HOST: 0.0.0.0
      METRICS_PORT: "9100"
    depends_on: [postgres, rabbitmq]
  rabbitmq:
    image: rabbitmq:4.2
    expose: ["5672"]
  postgres:
    image: postgres:18
    expose: ["5432"]
    environment:
      POSTGRES_USER: app
      POSTGRES_HOST_AUTH_METHOD: trust
