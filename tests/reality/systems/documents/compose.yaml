name: documents
services:
  gateway:
    image: nginx:1.31
    ports: ["80:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
  differ:
    image: example/differ:1.2.0
    command: opentelemetry-instrument uvicorn differ:app --host 0.0.0.0 --port 8000 --no-access-log
    expose: ["8000"]
    env_file: telemetry.env
    environment:
      OTEL_SERVICE_NAME: differ
      ARCHIVE_URL: http://archive:3000
      ARCHIVE_TIMEOUT_SECONDS: "60"
  archive:
    image: example/archive:1.2.0
    command: node -r @opentelemetry/auto-instrumentations-node/register archive.cjs
    expose: ["3000"]
    env_file: telemetry.env
    environment:
      HOST: 0.0.0.0
      PORT: "3000"
      OTEL_SERVICE_NAME: archive
      DATABASE_URL: postgres://app@db:5432/postgres
      DATABASE_POOL_SIZE: "20"
  folders:
    image: example/folders:1.2.0
    command: node -r @opentelemetry/auto-instrumentations-node/register folders.cjs
    expose: ["3000"]
    deploy:
      replicas: 2
    env_file: telemetry.env
    environment:
      HOST: 0.0.0.0
      PORT: "3000"
      OTEL_SERVICE_NAME: folders
      DATABASE_URL: postgres://app@db:5432/postgres
      DATABASE_POOL_SIZE: "20"
  db:
    image: postgres:18
    expose: ["5432"]
    environment:
      POSTGRES_USER: app
      POSTGRES_HOST_AUTH_METHOD: trust
