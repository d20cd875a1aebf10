name: stac
services:
  nginx:
    image: nginx:1.31
    restart: unless-stopped
    ports: ["80:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: [api]
  api:
    image: example/stac-fastapi-pgstac:7.2.0
    restart: unless-stopped
    command: opentelemetry-instrument uvicorn stac_fastapi.pgstac.app:create_app --factory --host 0.0.0.0 --port 8080
    expose: ["8080"]
    environment:
      PGHOST: db
      PGPORT: "5432"
      PGUSER: stac
      PGPASSWORD: unused
      PGDATABASE: stac
      DB_MIN_CONN_SIZE: "1"
      DB_MAX_CONN_SIZE: "10"
      ENABLE_TRANSACTIONS_EXTENSIONS: "true"
      OTEL_SERVICE_NAME: api
      OTEL_EXPORTER_OTLP_PROTOCOL: http/protobuf
      OTEL_EXPORTER_OTLP_ENDPOINT: http://collector.example:4318
      OTEL_METRICS_EXPORTER: none
      OTEL_LOGS_EXPORTER: none
    depends_on: [db]
  db:
    image: postgis/postgis:18-3.6
    restart: unless-stopped
    expose: ["5432"]
    environment:
      POSTGRES_USER: stac
      POSTGRES_DB: stac
      POSTGRES_HOST_AUTH_METHOD: trust
