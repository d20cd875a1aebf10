name: bookings
services:
  haproxy:
    image: haproxy:2.6
    ports: ["80:80"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    depends_on: [api]
  api:
    image: example/bookings:2.3.0
    command: ["bookings", "api", "-listen", "0.0.0.0:8080"]
    expose: ["8080"]
    deploy:
      replicas: 2
    environment:
      DATABASE_URL: postgres://app@db:5432/postgres?sslmode=disable
      DB_MAX_OPEN_CONNS: "3"
      PAYMENTS_URL: http://payments:8080
      PAYMENTS_TIMEOUT: 250ms
      PAYMENTS_RETRIES: "2"
      PAYMENTS_RETRY_DELAY: 50ms
      OTEL_SERVICE_NAME: api
    env_file: telemetry.env
    depends_on: [db, payments]
  payments:
    image: example/bookings:2.3.0
    command: ["bookings", "payments", "-listen", "0.0.0.0:8080"]
    expose: ["8080"]
    environment:
      OTEL_SERVICE_NAME: payments
    env_file: telemetry.env
  db:
    image: postgres:18
    expose: ["5432"]
    environment:
      POSTGRES_USER: app
      POSTGRES_HOST_AUTH_METHOD: trust
