name: superset

x-environment: &environment
  DATABASE_URL: postgresql://superset@db:5432/superset
  REDIS_URL: redis://redis:6379
  SUPERSET_CONFIG_PATH: /app/pythonpath/superset_config.py
  SUPERSET_SECRET_KEY: only-for-this-test-system-on-loopback
  SCARF_ANALYTICS: "false"
  OTEL_EXPORTER_OTLP_PROTOCOL: http/protobuf
  OTEL_EXPORTER_OTLP_ENDPOINT: http://collector.example:4318
  OTEL_METRICS_EXPORTER: none
  OTEL_LOGS_EXPORTER: none

services:
  nginx:
    image: nginx:1.31
    restart: unless-stopped
    ports: ["80:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: [superset]
  superset:
    image: example/superset:6.1.0
    restart: unless-stopped
    command: >-
      opentelemetry-instrument gunicorn --bind 0.0.0.0:8088 --workers 1 --worker-class gthread --threads 20
      --timeout 60 --keep-alive 2 "superset.app:create_app()"
    expose: ["8088"]
    volumes: ["./superset_config.py:/app/pythonpath/superset_config.py:ro"]
    environment:
      <<: *environment
      OTEL_SERVICE_NAME: superset
    depends_on: [db, redis]
  worker:
    image: example/superset:6.1.0
    restart: unless-stopped
    command: opentelemetry-instrument celery --app=superset.tasks.celery_app:app worker -O fair -l INFO --concurrency=2
    volumes: ["./superset_config.py:/app/pythonpath/superset_config.py:ro"]
    environment:
      <<: *environment
      OTEL_SERVICE_NAME: worker
    depends_on: [db, redis]
  redis:
    image: redis:8.8
    restart: unless-stopped
    expose: ["6379"]
  db:
    image: postgres:18
    restart: unless-stopped
    expose: ["5432"]
    environment:
      POSTGRES_USER: superset
      POSTGRES_DB: superset
      POSTGRES_HOST_AUTH_METHOD: trust
